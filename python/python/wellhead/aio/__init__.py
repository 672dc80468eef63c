"""The clients for asyncio.

The event loop watches a file descriptor for delivery reports and records, so no thread waits for
them. Only infrequent requests use a thread: committed(), list_topics() and a synchronous commit().
`AIOProducer` and `AIOConsumer` have confluent-kafka's names and signatures.
"""

from ._consumer import AIOConsumer, AsyncConsumer
from ._event_store import AsyncEventStore, AsyncFollower
from ._producer import AIOProducer, AsyncProducer
from ._queue import AsyncJobQueue
from ._serdes import AsyncDeserializingConsumer, AsyncSerializingProducer
from ._share import AsyncShareConsumer

__all__ = [
    "AIOConsumer",
    "AIOProducer",
    "AsyncConsumer",
    "AsyncDeserializingConsumer",
    "AsyncEventStore",
    "AsyncFollower",
    "AsyncJobQueue",
    "AsyncProducer",
    "AsyncSerializingProducer",
    "AsyncShareConsumer",
]
