"""Avro schema and rule helpers.

Also registers the logical type `variant` with fastavro, which reads and writes it as a `Variant`.
"""

import copy
import json
from decimal import Decimal
from typing import Any, Dict, List, Optional, Set, Tuple, Union

from .._extra import needs
from .._fields import AvroFields, FieldType
from .._model import Schema
from .._rules import FieldTransform, RuleContext, by_kind
from .._validation import ValidationRuleError, ValidationRuleExecutor, violations
from ..confluent.type.variant_utils import Variant

with needs("avro"):
    import fastavro.read as _read
    import fastavro.repository as _repository
    import fastavro.schema
    import fastavro.write as _write

_schemas: Any = fastavro.schema  # its own types want a subclass where any repository does

__all__ = [
    "AvroMessage",
    "AvroSchema",
    "LocalSchemaRepository",
    "get_inline_tags",
    "get_type",
    "parse_schema_with_repo",
    "transform",
    "validate_message",
]

AVRO_TYPE = "AVRO"
AvroMessage = Union[
    None, str, float, int, Decimal, bool, bytes, List[Any], Dict[str, Any], Tuple[Any, ...]
]
AvroSchema = Union[str, List[Any], Dict[str, Any]]


class LocalSchemaRepository:
    """Resolves referenced schemas for fastavro."""

    def __init__(self, schemas: Dict[str, Any]) -> None:
        self.schemas = schemas

    def load(self, subject: str) -> Any:
        """Returns the schema with this name."""
        if not isinstance(subject, str) or subject not in self.schemas:
            raise _repository.SchemaRepositoryError(f"the schema has no reference named {subject}")
        return self.schemas[subject]


def _schema_loads(schema_str: str) -> Schema:
    """A text as a schema. Registries want the name of a plain type in an object."""
    text = schema_str.strip()
    return Schema(text if text[:1] in "{[" else f'{{"type":{text}}}', AVRO_TYPE)


def parse_schema_with_repo(schema_str: str, named_schemas: Dict[str, AvroSchema]) -> Any:
    """Parses a schema with fastavro, resolving references from `named_schemas`."""
    named = {**copy.deepcopy(named_schemas), "$root": json.loads(schema_str)}
    return _schemas.load_schema("$root", repo=LocalSchemaRepository(named))


def transform(
    ctx: RuleContext, schema: AvroSchema, message: AvroMessage, field_transform: FieldTransform
) -> Any:
    """Returns a copy of the message with `field_transform` applied to the rule's fields."""
    return AvroFields(schema)(ctx, by_kind(field_transform), message)


def validate_message(
    executor: Optional[ValidationRuleExecutor],
    schema: Optional[AvroSchema],
    message: AvroMessage,
    fail_fast: bool = False,
) -> List[ValidationRuleError]:
    """Returns the message's violations of the schema's inline validation rules."""
    return violations(executor, AvroFields(schema).checks(message), fail_fast)


def get_type(schema: AvroSchema) -> FieldType:
    """Returns the field type of a schema. A bare record name gives NULL."""
    kind = schema.get("type") if isinstance(schema, dict) else schema
    if isinstance(kind, list):
        return FieldType.COMBINED
    return FieldType.__members__.get(str(kind).upper(), FieldType.NULL)


def get_inline_tags(schema: AvroSchema) -> Dict[str, Set[str]]:
    """Returns the `confluent:tags` of each field, keyed by full name."""
    return _tags(schema, "", {})


def _tags(schema: Any, namespace: str, found: Dict[str, Set[str]]) -> Dict[str, Set[str]]:
    if isinstance(schema, list):
        for branch in schema:
            _tags(branch, namespace, found)
    elif isinstance(schema, dict):
        name, within = schema.get("name", ""), schema.get("namespace", namespace)
        name = f"{within}.{name}" if within and "." not in name else name
        for field in schema.get("fields", []):
            if "confluent:tags" in field:
                found[f"{name}.{field['name']}"] = set(field["confluent:tags"])
            _tags(field["type"], name.rpartition(".")[0], found)
        _tags([schema.get("items"), schema.get("values")], namespace, found)
    return found


def _read_variant(data: Any, *schemas: Any) -> Variant:
    return Variant(data["value"], data["metadata"])


def _write_variant(data: Any, schema: Any) -> Any:
    if not hasattr(data, "standalone_value_bytes"):
        return data
    return {"metadata": data.metadata, "value": data.standalone_value_bytes()}


_read.LOGICAL_READERS["record-variant"] = _read_variant
_write.LOGICAL_WRITERS["record-variant"] = _write_variant
