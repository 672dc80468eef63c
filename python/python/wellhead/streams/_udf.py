"""Python functions as scalar functions of SQL."""

import inspect
import types
import typing
from collections.abc import Callable, Sequence
from typing import Any

from .._wellhead import _Frame
from ._frame import Frame, native
from ._types import type_name

Function = Callable[..., Any]


def _column_type(annotation: Any) -> str:
    if isinstance(annotation, types.UnionType):
        annotation = typing.Union[typing.get_args(annotation)]
    return type_name(annotation)


def signature(
    fn: Function, name: str | None, args: Sequence[Any] | None, returns: Any
) -> dict[str, Any]:
    """The catalog's entry for `fn`. What is not given comes from its name and annotations."""
    name = name or str(getattr(fn, "__name__", ""))
    if not name.isidentifier():
        raise ValueError(f"{name!r} cannot be the name of a SQL function: pass name=")
    if args is None or returns is None:
        declared = inspect.signature(fn, eval_str=True)
        if args is None:
            args = [parameter.annotation for parameter in declared.parameters.values()]
        if returns is None:
            returns = declared.return_annotation
    if any(annotation is inspect.Signature.empty for annotation in (*args, returns)):
        raise TypeError(f"annotate the parameters and result of {name}, or pass args= and returns=")
    return {"name": name, "args": list(map(_column_type, args)), "returns": _column_type(returns)}


def callback(fn: Function, returns: str, nulls: bool, arrow: bool) -> Callable[[_Frame], _Frame]:
    """Wraps `fn` as a function from a batch of arguments to a batch of one column."""
    result = [("result", returns)]

    def by_row(batch: _Frame) -> _Frame:
        frame = Frame(batch)
        rows = frame.rows() if frame.column_names else [()] * len(frame)
        values = [fn(*row) if nulls or None not in row else None for row in rows]
        return native({"result": values}, result)

    def by_column(batch: _Frame) -> _Frame:
        from .._large import pyarrow

        return native(pyarrow.table({"result": fn(*Frame(batch).to_pyarrow().columns)}), result)

    return by_column if arrow else by_row
