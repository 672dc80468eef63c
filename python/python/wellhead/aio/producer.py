"""confluent-kafka's import path for `AIOProducer`."""

from ._producer import AIOProducer

__all__ = ["AIOProducer"]
