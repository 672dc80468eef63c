"""confluent/type/variant.proto: a value of any type, in Parquet's form."""

from .._files import file, message

DESCRIPTOR = file("confluent/type/variant.proto")
Variant = message(DESCRIPTOR, "Variant", __name__)
