"""The files that a Protobuf schema may import without a registry, as statements for freezers.

Nothing loads this module: `protobuf` loads each file by its name, when a schema wants it."""

# mypy: disable-error-code="import-untyped"

# mypy: ignore-errors

from google.protobuf import (
    any_pb2,
    api_pb2,
    descriptor_pb2,
    duration_pb2,
    empty_pb2,
    field_mask_pb2,
    source_context_pb2,
    struct_pb2,
    timestamp_pb2,
    type_pb2,
    wrappers_pb2,
)
from google.type import (
    calendar_period_pb2,
    color_pb2,
    date_pb2,
    datetime_pb2,
    dayofweek_pb2,
    decimal_pb2,
    expr_pb2,
    fraction_pb2,
    interval_pb2,
    latlng_pb2,
    localized_text_pb2,
    money_pb2,
    month_pb2,
    phone_number_pb2,
    postal_address_pb2,
    quaternion_pb2,
    timeofday_pb2,
)

from .confluent import meta_pb2
from .confluent.type import decimal_pb2 as confluent_decimal_pb2
from .confluent.type import variant_pb2
from .confluent.types import decimal_pb2 as old_decimal_pb2
