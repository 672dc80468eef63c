"""Reads record classes: dataclasses, pydantic 2 models, TypedDicts and NamedTuples.

pydantic is recognized by its attributes, and never imported.
"""

import dataclasses
import datetime
import enum
import ipaddress
import pathlib
import sys
import typing
import uuid
from collections.abc import ItemsView, Mapping
from typing import Any

#: Classes whose column value is their `str()`.
TEXT_CLASSES = (
    uuid.UUID,
    datetime.time,
    pathlib.PurePath,
    ipaddress.IPv4Address,
    ipaddress.IPv6Address,
    ipaddress.IPv4Network,
    ipaddress.IPv6Network,
)


def is_record_class(cls: Any) -> bool:
    return isinstance(cls, type) and (
        dataclasses.is_dataclass(cls)
        or hasattr(cls, "model_fields")
        or hasattr(cls, "__required_keys__")
        or (issubclass(cls, tuple) and hasattr(cls, "_fields"))
    )


def is_root_model(cls: Any) -> bool:
    """Whether pydantic writes an instance as the value of its only field, `root`."""
    return bool(getattr(cls, "__pydantic_root_model__", False))


def annotations_of(cls: Any) -> dict[str, Any]:
    """The annotation of each field, by column name."""
    if hasattr(cls, "model_fields"):
        cls.model_rebuild(raise_errors=False)  # resolves forward references
    elif _pydantic_fields(cls) is not None:
        sys.modules["pydantic.dataclasses"].rebuild_dataclass(cls, raise_errors=False)
    if (fields := _pydantic_fields(cls)) is not None:
        return {_column_name(n, field): field.rebuild_annotation() for n, field in fields.items()}
    try:
        nested = {name: v for name, v in vars(cls).items() if isinstance(v, type)}
        hints = typing.get_type_hints(cls, None, {cls.__name__: cls, **nested}, include_extras=True)
    except NameError as e:
        raise TypeError(
            f"cannot resolve the annotations of {cls.__name__}: {e}. Define or import that type "
            "at the top level of the module"
        ) from e
    if dataclasses.is_dataclass(cls):
        return {field.name: hints[field.name] for field in dataclasses.fields(cls)}
    if not hints:
        raise TypeError(f"{cls.__name__} has no annotated fields, so it cannot be a schema")
    return hints


@dataclasses.dataclass(frozen=True)
class Factory:
    """A default that a function makes for each instance."""

    function: Any


def defaults_of(cls: Any) -> dict[str, Any]:
    """The default or the `Factory` of each column, unless it is None."""
    defaults: dict[str, Any] = {}
    if (fields := _pydantic_fields(cls)) is not None:
        for name, field in fields.items():
            if field.default_factory is not None:
                defaults[_column_name(name, field)] = Factory(field.default_factory)
            elif not field.is_required():
                defaults[_column_name(name, field)] = field.default
    elif dataclasses.is_dataclass(cls):
        for field in dataclasses.fields(cls):
            if field.default_factory is not dataclasses.MISSING:
                defaults[field.name] = Factory(field.default_factory)
            elif field.default is not dataclasses.MISSING:
                defaults[field.name] = field.default
    else:
        defaults = getattr(cls, "_field_defaults", {})
    return {column: default for column, default in defaults.items() if default is not None}


def iterates_over_fields(value: Any) -> bool:
    """Whether it is a row or a data frame, whose iteration gives cells or columns, not records."""
    if isinstance(value, (Mapping, ItemsView)):
        return True
    # A named tuple, a row of SQLAlchemy or Spark, and a frame of pandas, Polars or Arrow.
    if any(hasattr(type(value), name) for name in ("_fields", "asDict", "columns")):
        return True
    if any(base.__name__ == "void" for base in type(value).__mro__):  # numpy's structured row
        return True
    # A pandas row or a database driver's. A pandas column has numbers as its keys.
    keys = list(value.keys()) if hasattr(type(value), "keys") else []
    return bool(keys) and all(isinstance(key, str) for key in keys)


def to_builtin(value: Any) -> Any:
    """Replaces records with dicts, and enums, UUIDs and the like with their column values."""
    cls: Any = type(value)
    if isinstance(value, enum.Enum):
        return to_builtin(value.value)
    if isinstance(value, TEXT_CLASSES) or cls.__module__ == "pydantic.networks":
        return str(value)
    if (fields := _pydantic_fields(cls)) is not None:
        if is_root_model(cls):
            return to_builtin(value.root)
        value = {_column_name(name, field): getattr(value, name) for name, field in fields.items()}
    elif dataclasses.is_dataclass(cls):
        value = {field.name: getattr(value, field.name) for field in dataclasses.fields(cls)}
    elif is_record_class(cls):
        value = value._asdict()
    if isinstance(value, dict):
        return {to_builtin(k): to_builtin(v) for k, v in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [to_builtin(item) for item in value]
    return value


def pydantic_base_type(cls: Any) -> type | None:
    """The plain type behind one of pydantic's, such as AwareDatetime or HttpUrl."""
    if "pydantic" not in sys.modules or not hasattr(cls, "__get_pydantic_core_schema__"):
        return None
    schema = sys.modules["pydantic"].TypeAdapter(cls).json_schema()
    if schema.get("contentMediaType") == "application/json":
        return dict
    if schema.get("format") in ("date", "date-time"):
        return datetime.datetime
    return {"string": str, "integer": int, "number": float}.get(schema.get("type"), dict)


def _pydantic_fields(cls: Any) -> dict[str, Any] | None:
    """The fields of a pydantic model or of a pydantic dataclass."""
    if hasattr(cls, "model_fields"):
        return typing.cast(dict[str, Any], cls.model_fields)
    if (fields := vars(cls).get("__pydantic_fields__")) is None:
        return None
    return {name: field for name, field in fields.items() if not field.init_var}


def _column_name(name: str, field: Any) -> str:
    """The name that pydantic writes with `by_alias=True`, unless it reads only other aliases."""
    written: str = field.serialization_alias or name
    choices = getattr(field.validation_alias, "choices", [field.validation_alias])
    read = [alias for alias in choices if isinstance(alias, str)]
    return read[0] if read and written not in read else written
