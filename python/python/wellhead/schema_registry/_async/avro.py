"""Another name that confluent-kafka has for `schema_registry.avro`."""

from ..avro import *  # noqa: F403
