"""Another name that confluent-kafka has for `schema_registry.serde`."""

from ..serde import *  # noqa: F403
