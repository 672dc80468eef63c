"""Helpers for Protobuf descriptors, Confluent's types and rules."""

from decimal import Decimal
from typing import Any, List, Optional, Set

from .._fields import FieldType, ProtobufFields, is_map_field, protobuf_meta, protobuf_type
from .._rules import FieldTransform, RuleContext, by_kind
from .._validation import ValidationRuleError, ValidationRuleExecutor, violations
from ..confluent.type.decimal_utils import from_proto_decimal, scaled
from ..confluent.type.variant_utils import Variant

__all__ = [
    "decimal_to_protobuf",
    "get_inline_tags",
    "get_type",
    "is_map_field",
    "protobuf_to_decimal",
    "protobuf_to_variant",
    "transform",
    "validate_message",
    "variant_to_protobuf",
]

PROTOBUF_TYPE = "PROTOBUF"


def transform(
    ctx: RuleContext, descriptor: Any, message: Any, field_transform: FieldTransform
) -> Any:
    """Returns a copy of the message with `field_transform` applied to the rule's fields."""
    if message is None:
        return None
    return ProtobufFields(lambda name: descriptor)(ctx, by_kind(field_transform), message)


def validate_message(
    executor: Optional[ValidationRuleExecutor],
    descriptor: Any,
    message: Any,
    fail_fast: bool = False,
) -> List[ValidationRuleError]:
    """Returns the message's violations of the schema's inline validation rules."""
    if descriptor is None or message is None:
        return []
    return violations(executor, ProtobufFields(lambda name: descriptor).checks(message), fail_fast)


def get_type(fd: Any) -> FieldType:
    """Returns the type of a field, or the element type of a repeated field."""
    return protobuf_type(fd)


def get_inline_tags(fd: Any) -> Set[str]:
    """Returns the tags in a field's `confluent.field_meta` option."""
    return set(protobuf_meta(fd).tags)


def decimal_to_protobuf(value: Decimal, scale: int) -> Any:
    """A confluent.type.Decimal with `scale` digits after the point."""
    return scaled(value, scale)


def protobuf_to_decimal(value: Any) -> Decimal:
    """Converts a confluent.type.Decimal to a Decimal."""
    return from_proto_decimal(value)


def variant_to_protobuf(value: Variant) -> Any:
    """Converts a Variant to a confluent.type.Variant."""
    from ..confluent.type import variant_pb2

    return variant_pb2.Variant(metadata=value.metadata, value=value.standalone_value_bytes())


def protobuf_to_variant(value: Any) -> Variant:
    """Converts a confluent.type.Variant to a Variant."""
    return Variant(value.value, value.metadata)
