"""`AIOProducer`, under the name that confluent-kafka has for its module."""

from ._producer import AIOProducer

__all__ = ["AIOProducer"]
