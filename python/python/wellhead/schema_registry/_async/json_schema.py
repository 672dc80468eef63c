"""Another name that confluent-kafka has for `schema_registry.json_schema`."""

from ..json_schema import *  # noqa: F403
