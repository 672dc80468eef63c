"""An alias of `schema_registry.serde`, as in confluent-kafka."""

from ..serde import *  # noqa: F403
