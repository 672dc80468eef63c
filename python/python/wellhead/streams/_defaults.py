"""The defaults of a schema's record classes, which a JSON source gives to omitted fields.

The engine applies them without calling Python, so only constant ones can be part of the plan.
"""

import datetime
import json
import types
import typing
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any

from .._log_once import warn_once
from .._record_classes import (
    Factory,
    annotations_of,
    defaults_of,
    is_record_class,
    is_root_model,
    to_builtin,
)
from ._frame import json_default
from ._times import datetime_of_ms, is_moment, moment_ms
from ._types import SchemaLike, type_name

#: Calling these gives the same value each time.
_CONSTANT_CLASSES = (bool, int, float, str, bytes, Decimal, list, tuple, dict, set, frozenset)
_CONSTANT_NAMES = frozenset(cls.__name__ for cls in _CONSTANT_CLASSES)

_Path = tuple[str, ...]


def defaults_json(topic: str, schema: SchemaLike, keys: Mapping[str, Any]) -> list[dict[str, Any]]:
    """The source's `defaults` in the plan."""
    constants, others = [], []
    for path, default in _defaults_in(schema, (), ()):
        if path[0] in keys:
            continue
        try:
            constants.append({"path": list(path), "json": _to_json(default)})
        except TypeError, ValueError:
            others.append(".".join(path))
    if others:
        warn_once(
            f"topic {topic}: the default of {', '.join(others)} is no constant that JSON can hold, "
            "so a record that omits the field has null there. Replace the null with fill_null()"
        )
    return constants


def _defaults_in(
    annotation: Any, path: _Path, enclosing: tuple[type, ...]
) -> Iterator[tuple[_Path, Any]]:
    """The defaults of the structs in a column of this type. A `json` column has none."""
    record = _record_in(annotation, enclosing)
    if record is None or type_name(record, enclosing) not in type_name(annotation, enclosing):
        return
    if isinstance(record, Mapping):
        columns, enclosing = record, ()
    else:
        columns, enclosing = annotations_of(record), (*enclosing, record)
        yield from (((*path, name), default) for name, default in defaults_of(record).items())
    for name, inner in columns.items():
        yield from _defaults_in(inner, (*path, str(name)), enclosing)


def _record_in(annotation: Any, enclosing: tuple[Any, ...]) -> Any:
    """The record class or mapping of columns inside lists, unions and aliases, if there is one."""
    if isinstance(annotation, Mapping):
        return annotation
    if annotation in enclosing or typing.get_origin(annotation) is typing.Literal:
        return None
    if is_root_model(annotation) and isinstance(annotation, type):
        parts = [annotations_of(annotation)["root"]]
    elif is_record_class(annotation):
        return annotation
    elif is_record_class(origin := typing.get_origin(annotation)):
        parts = [origin]
    else:
        aliases = ("__supertype__", "__value__", "_inner")
        parts = [*typing.get_args(annotation), *(getattr(annotation, a, None) for a in aliases)]
    found = (_record_in(part, (*enclosing, annotation)) for part in parts if part is not None)
    return next((record for record in found if record is not None), None)


def _to_json(default: Any) -> str:
    if isinstance(default, Factory):
        default = _constant_of(default.function)
    if isinstance(default, (set, frozenset)):
        default = sorted(default, key=repr)  # Every process must have the same plan.
    return json.dumps(to_builtin(default), allow_nan=False, default=_json_default)


def _constant_of(factory: Any) -> Any:
    if is_record_class(factory) and not is_root_model(factory):
        return {}  # Its own defaults fill it.
    if isinstance(factory, types.FunctionType):
        code = factory.__code__
        is_constant = not code.co_freevars and _CONSTANT_NAMES.issuperset(code.co_names)
    else:
        is_constant = factory in _CONSTANT_CLASSES
    if not is_constant:
        raise ValueError("the default is computed")
    return factory()


def _json_default(value: Any) -> Any:
    """A time is text, because a source may count its numbers in another unit."""
    if is_moment(value) and (milliseconds := moment_ms(value)) is not None:
        time = datetime_of_ms(milliseconds)
        return time.isoformat() if isinstance(time, datetime.datetime) else time
    return json_default(value)
