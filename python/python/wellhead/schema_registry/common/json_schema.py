"""JSON Schema and rule helpers.

`ref_registry` and `ref_resolver` are objects of the `referencing` library.
"""

# mypy: disable-error-code="import-untyped"

from decimal import Decimal
from typing import Any, Dict, List, Optional, Set, Union

from .._extra import needs
from .._fields import JSON_TYPES, FieldType, JSONFields
from .._rules import FieldTransform, RuleContext, by_kind
from .._validation import ValidationRuleError, ValidationRuleExecutor, violations

with needs("json"):
    import jsonschema.validators as _validators
    import referencing.jsonschema as _drafts

__all__ = [
    "DEFAULT_SPEC",
    "JsonMessage",
    "JsonSchema",
    "get_inline_tags",
    "get_type",
    "transform",
    "validate_message",
]

JSON_TYPE = "JSON"
JsonMessage = Union[None, str, float, int, Decimal, bool, List[Any], Dict[str, Any]]
JsonSchema = Union[bool, Dict[str, Any]]
#: The draft of a reference that names none.
DEFAULT_SPEC = _drafts.DRAFT7


def _fields(schema: JsonSchema, registry: Any, resolver: Any) -> JSONFields:
    kind = _validators.validator_for(schema)
    return JSONFields(kind(schema, registry=registry, _resolver=resolver))


def transform(
    ctx: RuleContext,
    schema: JsonSchema,
    ref_registry: Any,
    ref_resolver: Any,
    path: str,
    message: JsonMessage,
    field_transform: FieldTransform,
) -> Any:
    """Returns a copy of the message with `field_transform` applied to the rule's fields."""
    return _fields(schema, ref_registry, ref_resolver)(ctx, by_kind(field_transform), message, path)


def validate_message(
    executor: Optional[ValidationRuleExecutor],
    schema: Optional[JsonSchema],
    ref_registry: Any,
    ref_resolver: Any,
    message: JsonMessage,
    fail_fast: bool = False,
) -> List[ValidationRuleError]:
    """Returns the message's violations of the schema's inline validation rules."""
    fields = _fields(schema or {}, ref_registry, ref_resolver)
    return violations(executor, fields.checks(message), fail_fast)


def get_type(schema: JsonSchema) -> FieldType:
    """Returns the field type: MAP for an object without properties, NULL if unspecified."""
    if isinstance(schema, bool):
        return FieldType.COMBINED
    if "enum" in schema or "const" in schema:
        return FieldType.ENUM
    kinds = {**JSON_TYPES, "array": FieldType.ARRAY, "object": FieldType.MAP}
    kind = kinds.get(str(schema.get("type")), FieldType.NULL)
    members = schema.get("properties") and kind in (FieldType.MAP, FieldType.NULL)
    return FieldType.RECORD if members else kind


def get_inline_tags(schema: Dict[str, Any]) -> Set[str]:
    """Returns the `confluent:tags` of a field."""
    return set(schema.get("confluent:tags") or [])
