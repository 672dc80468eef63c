"""confluent/type/decimal.proto: an exact decimal number."""

from .._files import file, message

DESCRIPTOR = file("confluent/type/decimal.proto")
Decimal = message(DESCRIPTOR, "Decimal", __name__)
