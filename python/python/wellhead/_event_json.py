"""The format "json" of an event store, with and without `types`.

With types, an event must come back equal. Without, it is read as a dict, in which dates and the
like are text, so only an encoding that loses information is refused.
"""

import dataclasses
import datetime
import decimal
import enum
import json
import math
import uuid
from collections.abc import Iterable, Mapping
from typing import Any

from ._event_classes import fields_of, find_change, from_data, is_event_class, is_pydantic, to_data
from ._wellhead import Version

#: Classes, or classes by their stored names.
EventTypes = Iterable[type] | Mapping[str, type]

_SCALARS = frozenset({str, int, float, bool, type(None)})


class TypedJson:
    def __init__(self, types: EventTypes) -> None:
        if isinstance(types, type) or not isinstance(types, Iterable):
            raise TypeError("types must be a list of classes, or a dict of them by stored name")
        is_named = isinstance(types, Mapping)
        self._classes: dict[str, type] = {}
        self._names: dict[type, str] = {}
        for name, cls in types.items() if isinstance(types, Mapping) else ((c, c) for c in types):
            if not is_event_class(cls):
                raise TypeError(f"types: {cls!r} is not a dataclass, pydantic model or named tuple")
            stored = name if is_named else cls.__name__
            if not isinstance(stored, str) or not stored:
                raise TypeError(f"types: the stored name of {cls.__name__} must be a nonempty str")
            if self._classes.setdefault(stored, cls) is not cls:
                raise ValueError(f"types: two classes are named {stored}; name them in a dict")
            self._names.setdefault(cls, stored)

    def encode(self, event: Any) -> tuple[str, str]:
        """Returns the event's JSON and its type."""
        if (name := self._names.get(type(event))) is None:
            raise TypeError(f"{type(event).__name__} is not among the store's types")
        text = _JSON.encode(to_data(event))
        if change := find_change(event, json.loads(text)):
            raise ValueError(f"{change}. Annotate the field exactly, or store it in another form")
        return text, name

    def decode(self, value: bytes, event_type: str | None) -> Any:
        if event_type is None:
            raise ValueError("it has no type (the header ce_type)")
        if (cls := self._classes.get(event_type)) is None:
            raise ValueError(f"its type {event_type!r} is not among the store's types")
        return from_data(cls, json.loads(value), cls.__name__)


def encode_untyped(event: Any) -> tuple[str, str | None]:
    """Returns the event's JSON, and the name of its class if it has one."""
    if isinstance(event, (str, bytes, bytearray, memoryview)):
        raise TypeError("pass the event as a dict, or open the store with format='text' or 'raw'")
    if _is_plain(event):
        return _JSON.encode(event), None
    text = _JSON.encode(_with_names(event))
    name = type(event).__name__ if is_event_class(type(event)) else None
    if loss := _find_loss(event, json.loads(text), name or "event"):
        raise ValueError(f"{loss}. Store it in another form")
    return text, name


def _is_plain(value: Any) -> bool:
    """Whether it consists only of JSON's own types."""
    if type(value) is dict:
        for key, item in value.items():
            if type(key) is not str or type(item) not in _SCALARS and not _is_plain(item):
                return False
        return True
    if type(value) is list:
        return _SCALARS.issuperset(map(type, value)) or all(map(_is_plain, value))
    return type(value) in _SCALARS


def _with_names(value: Any) -> Any:
    """Replaces named tuples and other rows with dicts, since `json` would write them as arrays."""
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        value = fields_of(value)
    elif isinstance(value, (list, tuple)) and hasattr(value, "keys"):
        value = dict(zip(value.keys(), value))
    if isinstance(value, dict):
        return {key: _with_names(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_with_names(item) for item in value]
    return value


def _find_loss(value: Any, data: Any, path: str) -> str | None:
    """Says what `data` lacks of `value`, unless a class around it would restore that."""
    parts: Iterable[tuple[Any, Any, str]] = ()
    if hasattr(type(value), "get_secret_value") and data != value.get_secret_value():
        return f"{path} is a secret, which would be stored masked"
    if isinstance(value, float) and not math.isfinite(value) and data is None:
        return f"{path} is {value}, which would be stored as null"
    if is_event_class(type(value)):
        loss = _find_loss_in_fields(value, data, path)
        return loss if loss and find_change(value, data) else None
    if isinstance(value, Mapping) and isinstance(data, dict):
        for key in value:
            if not isinstance(key, str):
                return f"{path} has a key of type {type(key).__name__}, which would become a str"
        parts = ((item, data.get(key), f"{path}[{key!r}]") for key, item in value.items())
    elif isinstance(value, (list, tuple, set, frozenset)) and isinstance(data, list):
        parts = ((a, b, f"{path}[{i}]") for i, (a, b) in enumerate(zip(value, data)))
    return next(filter(None, (_find_loss(*part) for part in parts)), None)


def _find_loss_in_fields(event: Any, data: Any, path: str) -> str | None:
    cls = type(event)
    if getattr(cls, "__pydantic_root_model__", False):
        return _find_loss(event.root, data, path)
    if not isinstance(data, dict):
        return _find_loss(list(event), data, path) if isinstance(event, tuple) else None
    declared = getattr(cls, "__pydantic_fields__", None) or getattr(cls, "model_fields", {})
    for name, value in fields_of(event).items():
        alias = getattr(declared.get(name), "serialization_alias", None)
        key = alias if is_pydantic(cls) and alias in data else name
        if key not in data:
            return f"{path}.{name} would not be stored"
        if loss := _find_loss(value, data[key], f"{path}.{name}"):
            return loss
    return None


def _json_default(value: Any) -> Any:
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return _with_names(dataclasses.asdict(value))
    if hasattr(type(value), "model_fields"):
        return value.model_dump(mode="json", by_alias=True)
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, (decimal.Decimal, uuid.UUID, Version)):
        return str(value)
    raise TypeError(f"JSON cannot represent {type(value).__name__}; pass a value_serializer")


_JSON = json.JSONEncoder(ensure_ascii=False, allow_nan=False, default=_json_default)
