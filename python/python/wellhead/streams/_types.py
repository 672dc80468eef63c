"""The types of columns, as Python writes them."""

import datetime as _dt
import decimal
import enum
import typing
from collections import abc
from typing import Any, Dict, List, Mapping, Tuple, Union

from .._record_classes import (
    TEXT_CLASSES,
    annotations_of,
    is_record_class,
    is_root_model,
    pydantic_base_type,
)


class Type(str):
    """A column type. Python types are accepted wherever a Type is."""

    BOOL: "Type"
    INT: "Type"
    FLOAT: "Type"
    STRING: "Type"
    BYTES: "Type"
    #: Milliseconds since 1970, UTC.
    TIMESTAMP: "Type"
    #: JSON of any shape, kept as text.
    JSON: "Type"
    #: What a list, struct or map was made of, which may have defaults.
    _inner: Any = None

    @staticmethod
    def list_of(item: Any) -> "Type":
        """A list with elements of this type."""
        return _container(f"list<{type_name(item)}>", item)

    @staticmethod
    def struct_of(members: "SchemaLike") -> "Type":
        """A struct with these field types. In a schema, a plain mapping means the same."""
        quoted = {name.replace('"', '""'): type_name(t) for name, t in columns_of(members).items()}
        listed = ", ".join(f'"{name}": {t}' for name, t in quoted.items())
        return _container(f"struct<{listed}>", members)

    @staticmethod
    def map_of(key: Any, value: Any) -> "Type":
        """A map with keys of type str, int or bool. `dict[K, V]` means JSON instead."""
        return _container(f"map<{type_name(key)}, {type_name(value)}>", value)


def _container(name: str, inner: Any) -> Type:
    container = Type(name)
    container._inner = inner
    return container


Type.BOOL, Type.INT, Type.FLOAT, Type.STRING = Type("bool"), Type("int"), Type("float"), Type("string")
Type.BYTES, Type.TIMESTAMP, Type.JSON = Type("bytes"), Type("timestamp"), Type("json")

#: A type for each column, or a dataclass, pydantic model, TypedDict or NamedTuple.
SchemaLike = Union[Mapping[str, Any], type]

_PYTHON: Dict[Any, Type] = {
    bool: Type.BOOL,
    int: Type.INT,
    float: Type.FLOAT,
    str: Type.STRING,
    bytes: Type.BYTES,
    _dt.datetime: Type.TIMESTAMP,
    decimal.Decimal: Type("decimal"),
    _dt.date: Type.TIMESTAMP,
    **dict.fromkeys(TEXT_CLASSES, Type.STRING),
    dict: Type.JSON,
    Any: Type.JSON,
}
_LISTS = (list, set, frozenset, abc.Sequence, abc.MutableSequence, abc.Set)


def type_name(t: Any, enclosing: tuple[type, ...] = ()) -> str:
    """The engine's name for an annotation or a `Type`. The engine validates a text.

    `enclosing` has the record classes that contain `t`.
    """
    if isinstance(t, str):
        return str(t)
    if isinstance(t, Mapping):
        return str(Type.struct_of(t))
    if (origin := typing.get_origin(t)) is not None:
        return _generic_type_name(origin, typing.get_args(t), enclosing)
    if t in enclosing:
        return str(Type.JSON)  # A struct cannot be recursive.
    if is_root_model(t):
        return type_name(annotations_of(t)["root"], (*enclosing, t))
    if is_record_class(t):
        return str(Type.struct_of(_record_columns(t, enclosing)))
    if isinstance(t, enum.EnumMeta):
        return _common_type([type(member.value) for member in list[Any](t)], enclosing)
    if t in (*_LISTS, tuple):
        return "list<json>"
    for base in getattr(t, "__mro__", [t]):
        if isinstance(base, abc.Hashable) and base in _PYTHON:
            return str(_PYTHON[base])
    # A NewType, a `type` statement, or a type of pydantic.
    alias = getattr(t, "__supertype__", None) or getattr(t, "__value__", None)
    if alias := alias or pydantic_base_type(t):
        return type_name(alias, (*enclosing, t))
    raise TypeError(
        f"{t!r} is not a column type: expected bool, int, float, Decimal, str, bytes, datetime, "
        "UUID, an enum, a dataclass, dict (for JSON) or list[...]"
    )


def _generic_type_name(origin: Any, args: tuple[Any, ...], enclosing: tuple[type, ...]) -> str:
    if origin is typing.Annotated:
        declared = [str(extra) for extra in args[1:] if isinstance(extra, Type)]
        name = declared[-1] if declared else type_name(args[0], enclosing)
        return _decimal_type(args[1:]) if name == "decimal" else name
    if origin is Union:
        return _common_type(args, enclosing)
    if origin is typing.Literal:
        return _common_type([type(value) for value in args], enclosing)
    if origin in (*_LISTS, tuple):
        return f"list<{_common_type([a for a in args if a is not ...], enclosing)}>"
    if origin in (abc.Mapping, abc.MutableMapping):
        return str(Type.JSON)
    if origin in (typing.Required, typing.NotRequired, typing.ReadOnly, typing.Final):
        return type_name(args[0], enclosing)
    return type_name(origin, enclosing)


def _common_type(alternatives: abc.Iterable[Any], enclosing: tuple[type, ...]) -> str:
    """The type that holds all alternatives. Every column may be null."""
    names = {type_name(t, enclosing) for t in alternatives if t is not type(None)}
    if names == {"int", "float"}:
        return "float"
    return names.pop() if len(names) == 1 else str(Type.JSON)


def _decimal_type(constraints: abc.Iterable[Any]) -> str:
    """Applies pydantic's `max_digits` and `decimal_places`."""
    for constraint in constraints:
        if (scale := getattr(constraint, "decimal_places", None)) is not None:
            return f"decimal({getattr(constraint, 'max_digits', None) or 38},{scale})"
    return "decimal"


def _record_columns(cls: Any, enclosing: tuple[type, ...]) -> Dict[str, Any]:
    columns = {}
    for name, annotation in annotations_of(cls).items():
        try:
            columns[name] = type_name(annotation, (*enclosing, cls))
        except TypeError as e:
            raise TypeError(f"{cls.__name__}.{name}: {e}") from None
    return columns


def columns_of(schema: SchemaLike) -> Dict[str, Any]:
    """The type of each column of a mapping or a record class."""
    if isinstance(schema, type) and is_root_model(schema):
        if not is_record_class(root := annotations_of(schema)["root"]):
            raise TypeError(f"{schema.__name__} is not a schema: its root has no named fields")
        return columns_of(root)
    if is_record_class(schema):
        return _record_columns(schema, ())
    is_alias = isinstance(schema, typing.TypeAliasType) or typing.get_origin(schema) is not None
    if isinstance(schema, type) or is_alias or is_record_class(type(schema)):
        raise TypeError(
            f"{schema!r} is not a schema: expected a dict of column types, or the class of a "
            "dataclass, pydantic 2 model, TypedDict or NamedTuple"
        )
    return dict(schema)


def fields(schema: SchemaLike) -> List[Dict[str, str]]:
    return [{"name": str(name), "type": type_name(t)} for name, t in columns_of(schema).items()]


Columns = List[Tuple[str, str]]
