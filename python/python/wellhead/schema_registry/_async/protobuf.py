"""Another name that confluent-kafka has for `schema_registry.protobuf`."""

from ..protobuf import *  # noqa: F403
