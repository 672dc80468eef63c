"""Schemas as the library `avro` has them, from a text or a file."""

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
    """A schema from its text."""
    try:
        return _schema.parse(schema_str)
    except _errors.AvroException as e:
        raise ClientError(f"Schema parse failed: {e}") from e


def load(fp: str) -> Any:
    """A schema from the file of that name."""
    with open(fp, encoding="utf-8") as f:
        return loads(f.read())
