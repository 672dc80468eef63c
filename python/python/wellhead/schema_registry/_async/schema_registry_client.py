"""Another name that confluent-kafka has for `schema_registry.schema_registry_client`."""

from ..schema_registry_client import *  # noqa: F403
