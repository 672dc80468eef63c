"""An alias of `schema_registry.schema_registry_client`, as in confluent-kafka."""

from ..schema_registry_client import *  # noqa: F403
