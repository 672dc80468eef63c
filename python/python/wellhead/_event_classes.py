"""Converts event classes to JSON data and back: dataclasses, pydantic models and named tuples.

pydantic converts its own classes. For the others, the annotations say what to rebuild. Whether a
conversion is faithful is decided in one way, by comparing the rebuilt event with the original.
"""

import base64
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import typing
from annotationlib import Format, get_annotations
from collections import abc
from typing import Any

from ._record_classes import TEXT_CLASSES, annotations_of, is_record_class
from ._wellhead import Version

_TIMES = (datetime.date, datetime.time)
_TEXTS = (*TEXT_CLASSES, decimal.Decimal, Version)
_WRAPPERS = (typing.Annotated, typing.Final, typing.Required, typing.NotRequired, typing.ReadOnly)

_annotations_of = functools.lru_cache(maxsize=1024)(annotations_of)


def is_event_class(cls: Any) -> bool:
    """A TypedDict is none, because its instances are plain dicts."""
    return is_record_class(cls) and not hasattr(cls, "__required_keys__")


def is_pydantic(cls: type) -> bool:
    return "__pydantic_validator__" in vars(cls)


def fields_of(event: Any) -> dict[str, Any]:
    """The values of an event by attribute name, with a pydantic model's extra ones."""
    cls = type(event)
    if dataclasses.is_dataclass(cls):
        return {field.name: getattr(event, field.name) for field in dataclasses.fields(cls)}
    if isinstance(event, tuple):
        return dict(zip(cls._fields, event))
    return {name: getattr(event, name) for name in cls.model_fields} | (event.model_extra or {})


def to_data(value: Any) -> Any:
    """The JSON data of a value. Equal sets give equal data, so that a repeated append is equal."""
    cls: Any = type(value)
    if isinstance(value, enum.Enum):
        return to_data(value.value)
    if value is None or isinstance(value, (str, int, float)):
        return value
    if is_pydantic(cls):
        dump = cls.__pydantic_serializer__.to_python
        return dump(value, mode="json", by_alias=True, round_trip=True)
    if is_event_class(cls):
        value = fields_of(value)
    if isinstance(value, abc.Mapping):
        return {_key_to_text(key): to_data(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_data(item) for item in value]
    if isinstance(value, (set, frozenset)):
        return sorted(map(to_data, value), key=json.dumps)
    if isinstance(value, _TIMES):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, _TEXTS):
        return str(value)
    raise TypeError(f"JSON cannot represent {cls.__name__}")


def _key_to_text(key: Any) -> str:
    data = to_data(key)
    return data if isinstance(data, str) else json.dumps(data)


def from_data(annotation: Any, data: Any, path: str) -> Any:
    """Rebuilds a value. A ValueError names the `path` of the field that does not fit."""
    origin, args = typing.get_origin(annotation), typing.get_args(annotation)
    cls = origin or annotation
    if annotation in (Any, object) or isinstance(annotation, typing.TypeVar):
        return data
    if origin in _WRAPPERS:
        return from_data(args[0], data, path)
    if hasattr(annotation, "__supertype__"):  # NewType
        return from_data(annotation.__supertype__, data, path)
    if isinstance(annotation, typing.TypeAliasType):
        return from_data(annotation.__value__, data, path)
    if origin is typing.Literal:
        for choice in args:
            if to_data(choice) == data:
                return choice
    elif origin is typing.Union:
        return _from_union(args, data, path)
    elif is_record_class(cls):
        return _from_record(cls, data, path)
    elif not isinstance(cls, type):
        raise ValueError(f"{path} has the unsupported annotation {annotation!r}")
    elif issubclass(cls, (str, bytes, enum.Enum, *_TEXTS)) or not issubclass(cls, abc.Iterable):
        try:
            return _from_scalar(cls, data)
        except (ArithmeticError, TypeError, ValueError):
            pass
    elif isinstance(data, dict if issubclass(cls, abc.Mapping) else list):
        return _from_collection(cls, args, data, path)
    name = annotation.__name__ if origin is None else annotation
    raise ValueError(f"{path} must be {name}, which its JSON {type(data).__name__} is not")


def _from_scalar(cls: Any, data: Any) -> Any:
    if issubclass(cls, enum.Enum):
        members = [member for member in cls if to_data(member) == data]
        return members[0] if members else cls(data)  # Flags can be combined.
    if isinstance(data, cls) or cls is float and isinstance(data, int):
        return data
    if issubclass(cls, _TIMES):
        return cls.fromisoformat(data)
    if cls is datetime.timedelta:
        return cls(seconds=data)
    if cls is bytes:
        return base64.b64decode(data, validate=True)
    if cls is decimal.Decimal and type(data) in (int, float):
        return cls(str(data))
    for base, subclasses in (str, (str, *_TEXTS)), (int, int), (float, float):
        if type(data) is base and issubclass(cls, subclasses) and cls is not bool:
            return cls(data)
    raise TypeError


def _from_union(choices: tuple[Any, ...], data: Any, path: str) -> Any:
    """Prefers the choice that has all of the data, since a class ignores unknown fields."""
    values, errors = [], []
    for choice in choices:
        try:
            values.append(from_data(choice, data, path))
        except ValueError as e:
            errors.append(e)
    if not values:
        raise errors[0]
    if len(values) == 1:
        return values[0]
    return next((value for value in values if to_data(value) == data), values[0])


def _from_collection(cls: Any, args: tuple[Any, ...], data: Any, path: str) -> Any:
    if isinstance(data, dict):
        key, item = (*args, Any, Any)[:2]
        pairs = {
            _from_key(key, k, path): from_data(item, v, f"{path}[{k!r}]") for k, v in data.items()
        }
        return pairs if isinstance(pairs, cls) or hasattr(cls, "default_factory") else cls(pairs)
    if cls is not tuple or not args or args[-1] is ...:
        args = (args[0] if args else Any,) * len(data)
    if len(args) != len(data):
        raise ValueError(f"{path} must have {len(args)} items, not {len(data)}")
    items = [from_data(arg, item, f"{path}[{i}]") for i, (arg, item) in enumerate(zip(args, data))]
    if isinstance(items, cls):
        return items
    return set(items) if issubclass(set, cls) else cls(items)


def _from_key(annotation: Any, text: str, path: str) -> Any:
    try:
        return from_data(annotation, text, f"a key of {path}")
    except ValueError as error:
        try:
            return from_data(annotation, json.loads(text), path)
        except ValueError:
            raise error from None


def _from_record(cls: Any, data: Any, path: str) -> Any:
    if is_pydantic(cls):
        return cls.__pydantic_validator__.validate_json(json.dumps(data))
    if issubclass(cls, tuple):
        # Release 0.5 wrote an array without types, and `collections.namedtuple` has no annotations.
        if isinstance(data, list) and len(data) <= len(cls._fields):
            data = dict(zip(cls._fields, data))
        # FORWARDREF leaves an undefined name for `annotations_of` to report.
        is_annotated = any(get_annotations(base, format=Format.FORWARDREF) for base in cls.__mro__)
        annotations = _annotations_of(cls) if is_annotated else dict.fromkeys(cls._fields, Any)
    else:
        annotations = _annotations_of(cls)
    if not isinstance(data, dict):
        raise ValueError(f"{path} must be a JSON object")
    values = {
        name: from_data(annotation, data[name], f"{path}.{name}")
        for name, annotation in annotations.items()
        if name in data
    }
    fields = dataclasses.fields(cls) if dataclasses.is_dataclass(cls) else ()
    later = {f.name: values.pop(f.name) for f in fields if not f.init and f.name in values}
    try:
        record = cls(**values)
    except TypeError as e:
        raise ValueError(f"{path}: {e}") from e
    for name, value in later.items():
        object.__setattr__(record, name, value)
    return record


def find_change(event: Any, data: Any) -> str | None:
    """Says what would differ if the event's class rebuilt it from `data`. It quotes no value."""
    name = type(event).__name__
    try:
        return _difference(event, from_data(type(event), data, name), name)
    except (TypeError, ValueError) as e:
        return f"{name} could not be read back: {describe(e)}"


def describe(error: Exception) -> str:
    """An error's text, without the values that pydantic quotes."""
    errors = getattr(error, "errors", None)
    if type(error).__name__ != "ValidationError" or not callable(errors):
        return str(error)
    return "; ".join(f"{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in errors())


def _difference(given: Any, read: Any, path: str) -> str | None:
    parts: abc.Iterable[tuple[Any, Any, str]] = ()
    if type(given) is not type(read) and not _is_interchangeable(given, read):
        return f"{path} would be read back as {type(read).__name__}, not {type(given).__name__}"
    if is_event_class(type(given)):
        private = "__pydantic_private__"
        ours, theirs = (fields_of(e) | (getattr(e, private, None) or {}) for e in (given, read))
        parts = ((value, theirs.get(name), f"{path}.{name}") for name, value in ours.items())
    elif isinstance(given, abc.Mapping):
        if given.keys() != read.keys():
            return f"{path} would be read back with other keys"
        parts = ((value, read[key], f"{path}[{key!r}]") for key, value in given.items())
    elif isinstance(given, (list, tuple)) and len(given) == len(read):
        parts = ((a, b, f"{path}[{i}]") for i, (a, b) in enumerate(zip(given, read)))
    # Two aware times in different zone objects are unequal while a clock is set back.
    elif given != read and not (isinstance(given, _TIMES) and to_data(given) == to_data(read)):
        return f"{path} would be read back with another value"
    return next(filter(None, (_difference(*part) for part in parts)), None)


def _is_interchangeable(given: Any, read: Any) -> bool:
    kinds = (int, float, decimal.Decimal), abc.Mapping, abc.Set, datetime.datetime
    is_same_kind = any(isinstance(given, kind) and isinstance(read, kind) for kind in kinds)
    return is_same_kind and not isinstance(given, enum.Enum)
