"""confluent/meta.proto: options for schema metadata."""

from ._files import file, message

DESCRIPTOR = file("confluent/meta.proto")
Meta = message(DESCRIPTOR, "Meta", __name__)
file_meta = DESCRIPTOR.extensions_by_name["file_meta"]
message_meta = DESCRIPTOR.extensions_by_name["message_meta"]
field_meta = DESCRIPTOR.extensions_by_name["field_meta"]
enum_meta = DESCRIPTOR.extensions_by_name["enum_meta"]
enum_value_meta = DESCRIPTOR.extensions_by_name["enum_value_meta"]
