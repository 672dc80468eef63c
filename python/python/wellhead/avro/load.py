"""Parses schemas with the `avro` library."""

from typing import Any

from ..schema_registry._extra import needs
from .error import ClientError

with needs("avro"):
    import avro.errors as _errors
    import avro.schema as _schema


def _hash(self: Any) -> int:
    return hash(str(self))


# Programs keep schemas in dicts; some versions of the library forget that equal ones need a hash.
for _kind in (_schema.RecordSchema, _schema.PrimitiveSchema, _schema.UnionSchema):
    if _kind.__hash__ is None:
        _kind.__hash__ = _hash


def loads(schema_str: str) -> Any:
    """Parses a schema from a string."""
    try:
        return _schema.parse(schema_str)
    except _errors.AvroException as e:
        raise ClientError(f"Schema parse failed: {e}") from e


def load(fp: str) -> Any:
    """Parses the schema in the file at this path."""
    with open(fp, encoding="utf-8") as f:
        return loads(f.read())
