"""confluent-kafka's import path for `wildcard_match`."""

from ._rules import wildcard_match

__all__ = ["wildcard_match"]
