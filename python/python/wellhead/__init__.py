"""Wellhead: an embeddable, durable Kafka-protocol broker, with clients for any Kafka cluster.

The clients follow the API of confluent-kafka, so most programs run with `import wellhead as
confluent_kafka`. Additions include `Broker` (the embedded broker), `Consumer.batches()` (Arrow
batches), `EventStore`, `JobQueue`, `wellhead.aio` (asyncio) and `wellhead.streams`.
"""

import atexit as _atexit
import importlib as _importlib
import os as _os
from typing import TYPE_CHECKING as _TYPE_CHECKING
from typing import Any as _Any

from . import _main_only as _main_only  # first: it may refuse
from . import _live, _wellhead
from ._broker import Broker
from ._clients import Consumer, ConsumerGroupMetadata, Producer
from ._model import (
    AcknowledgeType,
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    ElectionType,
    IsolationLevel,
    Messages,
    Node,
    ThrottleEvent,
    TopicCollection,
    TopicPartitionInfo,
    Uuid,
)
from ._partitioners import consistent, fnv1a, murmur2
from ._share import ShareConsumer
from ._wellhead import Batch, KafkaError, KafkaException, Message, TopicPartition, Version
from ._workers import Reject
from .admin import AdminClient
from .cimpl import (
    OFFSET_BEGINNING,
    OFFSET_END,
    OFFSET_INVALID,
    OFFSET_STORED,
    TIMESTAMP_CREATE_TIME,
    TIMESTAMP_LOG_APPEND_TIME,
    TIMESTAMP_NOT_AVAILABLE,
    ConcurrentModificationException,
    IllegalStateException,
    libversion,
    version,
)
from .deserializing_consumer import DeserializingConsumer
from .deserializing_share_consumer import DeserializingShareConsumer
from .serializing_producer import SerializingProducer

# These load on their first use, so that a producer's start does not wait for them.
lazy from . import dbapi as dbapi
lazy from ._connection import Connection, connect
lazy from ._console import Console
lazy from ._event_codec import NewEvent
lazy from ._event_follower import Appended, Erased, Follower
lazy from ._event_store import (
    ANY,
    NEW,
    Erasure,
    EventStore,
    ForeignVersion,
    History,
    OutcomeUnknown,
    RecordedEvent,
    StaleVersion,
    VersionConflict,
)
lazy from ._load import Loaded, load
lazy from ._queue import JobId, JobQueue
lazy from ._table import table
lazy from ._topic_table import TopicTable
lazy from .aio import (
    AsyncConsumer,
    AsyncEventStore,
    AsyncJobQueue,
    AsyncProducer,
    AsyncShareConsumer,
)

if _TYPE_CHECKING:  # freezers such as PyInstaller follow this statement, too
    from . import _frozen as _frozen

__version__: str = _wellhead.__version__
#: The git commit that this build was made from, or "unknown".
__commit__: str = _wellhead.__commit__

__all__ = [
    "ANY",
    "AcknowledgeType",
    "AdminClient",
    "Appended",
    "AsyncConsumer",
    "AsyncEventStore",
    "AsyncJobQueue",
    "AsyncProducer",
    "AsyncShareConsumer",
    "Batch",
    "Broker",
    "ConcurrentModificationException",
    "Connection",
    "Console",
    "Consumer",
    "ConsumerGroupMetadata",
    "ConsumerGroupState",
    "ConsumerGroupTopicPartitions",
    "ConsumerGroupType",
    "DeserializingConsumer",
    "DeserializingShareConsumer",
    "ElectionType",
    "Erased",
    "Erasure",
    "EventStore",
    "Follower",
    "ForeignVersion",
    "History",
    "IllegalStateException",
    "IsolationLevel",
    "JobId",
    "JobQueue",
    "KafkaError",
    "KafkaException",
    "Loaded",
    "Message",
    "Messages",
    "NEW",
    "NewEvent",
    "Node",
    "OFFSET_BEGINNING",
    "OFFSET_END",
    "OFFSET_INVALID",
    "OFFSET_STORED",
    "OutcomeUnknown",
    "Producer",
    "RecordedEvent",
    "Reject",
    "SerializingProducer",
    "ShareConsumer",
    "StaleVersion",
    "TIMESTAMP_CREATE_TIME",
    "TIMESTAMP_LOG_APPEND_TIME",
    "TIMESTAMP_NOT_AVAILABLE",
    "ThrottleEvent",
    "TopicCollection",
    "TopicPartition",
    "TopicPartitionInfo",
    "TopicTable",
    "Uuid",
    "Version",
    "VersionConflict",
    "connect",
    "consistent",
    "fnv1a",
    "libversion",
    "load",
    "murmur2",
    "table",
    "version",
]


def _forked() -> None:
    """A fork's child makes its own clients; one from before says so there instead of hanging."""
    _wellhead._forked()
    _live.forked()


if hasattr(_os, "register_at_fork"):
    _os.register_at_fork(after_in_child=_forked)

# Ends what still lives: producers send what is queued (for a few seconds at most), consumers leave
# their groups, brokers close.
_atexit.register(_live.end)


def load_ipython_extension(shell: _Any) -> None:
    """Implements `%load_ext wellhead`. See `wellhead.notebook`."""
    # By name: a frozen program is to have no IPython, pandas and matplotlib because of this.
    _importlib.import_module(".notebook", __name__).load(shell)


def unload_ipython_extension(shell: _Any) -> None:
    _importlib.import_module(".notebook", __name__).unload(shell)
