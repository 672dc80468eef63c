"""What a topic holds, as the plan writes it down: the arguments of `App.stream`, `App.table` and
`wellhead.table`."""

from typing import Any, Dict, Mapping, Optional, Sequence, Union

from .._log_once import warn_once
from .._record_classes import fields_with_defaults
from ._formats import ONE_COLUMN, FormatLike, Where, format_json, format_name, look_up, of_registry
from ._types import SchemaLike, columns_of, fields, type_name

#: The key's columns: a name (a text column), names, or a type for each name.
KeyLike = Union[None, str, Sequence[str], SchemaLike]


def source_json(
    topic: str,
    kind: str,
    schema: Optional[SchemaLike],
    key: KeyLike,
    format: FormatLike,
    key_format: Optional[FormatLike],
    where: Where = lambda: None,
) -> Dict[str, Any]:
    """A source of the plan. `kind` is stream, table or global. `where` knows the registry."""
    if isinstance(key, type):
        key = columns_of(key)
    written = format_json(format)
    registered = of_registry(written, topic, "value", where)
    if registered is not None:
        written, known = look_up(registered, schema is not None, "value")
        schema = known if schema is None else schema
        if not schema:
            raise ValueError(f"{topic}: its schema defines no columns; list them with schema=")
    if schema is None:
        one = ONE_COLUMN.get(format_name(written))
        if one is None:
            example = '{"price": float, "at": "timestamp"}'
            raise ValueError(f"{topic}: the schema is missing; for example: {example}")
        schema = {"value": one}
    values = columns_of(schema)
    keys: Dict[str, Any] = {}
    if key_format is not None:
        key_format = format_json(key_format, "key_format")
        registered = of_registry(key_format, topic, "key", where)
        if registered is not None:
            name = key if isinstance(key, str) else "key"
            key_format, known = look_up(registered, isinstance(key, Mapping), name)
            if not isinstance(key, Mapping):
                named = [key] if isinstance(key, str) else key or known
                # The default name stands for all that the key's schema has.
                key = {n: known[n] for n in named} if set(named) <= set(known) else known
    if isinstance(key, Mapping):
        keys = dict(key)
    elif key is not None:
        for name in [key] if isinstance(key, str) else key:
            keys[name] = values.get(name, str)
    values = {n: t for n, t in values.items() if n not in keys}
    source: Dict[str, Any] = {"topic": topic, "kind": kind, "fields": fields(values)}
    source["format"] = written
    if format_name(written) in ("json", "framed_json"):
        _warn_of_defaults(topic, schema)
    if keys:
        source["key"] = fields(keys)
        if key_format is None:
            bytes_alone = type_name(next(iter(keys.values()))) == "bytes"
            key_format = "json" if len(keys) > 1 else "raw" if bytes_alone else "text"
        source["key_format"] = format_json(key_format, "key_format")
    return source


def _warn_of_defaults(topic: str, schema: SchemaLike) -> None:
    if names := fields_with_defaults(schema):
        warn_once(
            f"topic {topic}: the defaults of {', '.join(names)} do not apply, so a field that a "
            "record omits is null. Replace the null with fill_null() or coalesce(). A schema "
            "without defaults avoids this warning"
        )
