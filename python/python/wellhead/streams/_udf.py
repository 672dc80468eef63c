"""Python functions as scalar functions of SQL."""

import enum
import inspect
import typing
from collections.abc import Awaitable, Callable, Sequence
from datetime import date, time
from typing import Any
from uuid import UUID

from .._callback_loop import CallbackLoop
from .._record_classes import is_record_class
from .._serdes import awaited
from .._wellhead import _Frame
from ._frame import Frame, native
from ._types import type_name

Function = Callable[..., Any]


def _check_parameter(annotation: Any, function: str) -> None:
    """Refuses an annotation that promises the function an object which it would not get."""
    for argument in typing.get_args(annotation):
        if typing.get_origin(annotation) is not dict:
            _check_parameter(argument, function)
    is_record = is_record_class(annotation) and not issubclass(annotation, dict)
    if is_record or isinstance(annotation, enum.EnumMeta) or annotation in (UUID, date, time):
        raise TypeError(
            f"{function} would get a plain {type_name(annotation)}, not a {annotation.__name__}: "
            "declare its types with args=, and convert the value in the function"
        )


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
            for annotation in args:
                _check_parameter(annotation, name)
        if returns is None:
            returns = declared.return_annotation
    if any(annotation is inspect.Signature.empty for annotation in (*args, returns)):
        raise TypeError(f"annotate the parameters and result of {name}, or pass args= and returns=")
    return {"name": name, "args": list(map(type_name, args)), "returns": type_name(returns)}


def callback(
    fn: Function, returns: str, nulls: bool, arrow: bool, loop: CallbackLoop
) -> Callable[[_Frame], _Frame]:
    """Wraps `fn` as a function from a batch of arguments to a batch of one column."""
    result = [("result", returns)]

    def by_row(batch: _Frame) -> _Frame:
        frame = Frame(batch)
        rows = frame.rows() if frame.column_names else [()] * len(frame)
        values = [fn(*row) if nulls or None not in row else None for row in rows]
        if any(issubclass(kind, Awaitable) for kind in set(map(type, values))):
            values = loop.resolve(_await_each(values))
        return native({"result": values}, result)

    def by_column(batch: _Frame) -> _Frame:
        from .._large import pyarrow

        column = loop.resolve(fn(*Frame(batch).to_arrow().columns))
        return native(pyarrow.table({"result": column}), result)

    return by_column if arrow else by_row


async def _await_each(values: list[Any]) -> list[Any]:
    return [await awaited(value) for value in values]
