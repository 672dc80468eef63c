"""The types of columns, as Python writes them."""

import datetime as _dt
import decimal
import typing
from typing import Any, Dict, List, Mapping, Tuple, Union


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

    @staticmethod
    def list_of(item: Any) -> "Type":
        return Type(f"list<{type_name(item)}>")

    @staticmethod
    def struct_of(members: Mapping[str, Any]) -> "Type":
        """A struct with these field types. In a schema, a plain mapping means the same."""
        quoted = {name.replace('"', '""'): type_name(t) for name, t in members.items()}
        return Type("struct<" + ", ".join(f'"{name}": {t}' for name, t in quoted.items()) + ">")

    @staticmethod
    def map_of(key: Any, value: Any) -> "Type":
        """A map with keys of type str, int or bool. `dict[K, V]` means JSON instead."""
        return Type(f"map<{type_name(key)}, {type_name(value)}>")


Type.BOOL, Type.INT, Type.FLOAT, Type.STRING = Type("bool"), Type("int"), Type("float"), Type("string")
Type.BYTES, Type.TIMESTAMP, Type.JSON = Type("bytes"), Type("timestamp"), Type("json")

#: What a schema is: a type for each column.
SchemaLike = Mapping[str, Any]

_PYTHON: Dict[Any, Type] = {
    bool: Type.BOOL,
    int: Type.INT,
    float: Type.FLOAT,
    str: Type.STRING,
    bytes: Type.BYTES,
    _dt.datetime: Type.TIMESTAMP,
    decimal.Decimal: Type("decimal"),
    dict: Type.JSON,
    Any: Type.JSON,
}


def type_name(t: Any) -> str:
    """The engine's name of a type: of a Python type, a text or a `Type`. What a text means the engine says."""
    if isinstance(t, str):
        return str(t)
    if isinstance(t, Mapping):
        return str(Type.struct_of(t))
    known = _PYTHON.get(t)
    if known is not None:
        return str(known)
    origin = typing.get_origin(t)
    if origin in (list, typing.List):
        (item,) = typing.get_args(t) or (Any,)
        return f"list<{type_name(item)}>"
    if origin is dict:
        return str(Type.JSON)
    if origin is Union:
        items = [a for a in typing.get_args(t) if a is not type(None)]
        if len(items) == 1:
            return type_name(items[0])  # every column may be null
    if t is list:
        return "list<json>"
    raise TypeError(
        f"{t!r} is not a column type: expected bool, int, float, Decimal, str, bytes, datetime, "
        "dict (for JSON) or list[...]"
    )


def fields(schema: SchemaLike) -> List[Dict[str, str]]:
    return [{"name": str(name), "type": type_name(t)} for name, t in dict(schema).items()]


Columns = List[Tuple[str, str]]
