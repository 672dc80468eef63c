"""confluent/type/decimal.proto: a number with all of its digits."""

from .._files import file, message

DESCRIPTOR = file("confluent/type/decimal.proto")
Decimal = message(DESCRIPTOR, "Decimal", __name__)
