"""What a topic holds, as the plan writes it down: the arguments of `App.stream`, `App.table` and
`wellhead.table`."""

from typing import Any, Dict, Mapping, Optional, Sequence, Union

from ._defaults import defaults_json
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
    if _is_json(written) and (defaults := defaults_json(topic, schema, keys)):
        source["defaults"] = defaults
    if keys:
        source["key"] = fields(keys)
        if key_format is None:
            bytes_alone = type_name(next(iter(keys.values()))) == "bytes"
            key_format = "json" if len(keys) > 1 else "raw" if bytes_alone else "text"
        source["key_format"] = format_json(key_format, "key_format")
    return source


def _is_json(format: Any) -> bool:
    """Whether a record may omit fields. Other formats have their own schema or a fixed order."""
    if isinstance(format, Mapping) and "time_units" in format:
        return _is_json(format["time_units"]["of"])
    if isinstance(format, Mapping) and "registered" in format:
        return str(format["registered"].get("kind") or "json").lower() == "json"
    return format_name(format) in ("json", "framed_json")
