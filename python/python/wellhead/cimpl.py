"""confluent-kafka's import path for the types of its C extension."""

from typing import Any, Callable, List, Optional, Tuple

from . import _constants, _wellhead
from ._clients import Consumer as Consumer
from ._clients import Producer as Producer
from ._constants import OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED
from ._errors import IllegalStateException
from ._model import Uuid
from ._partitioners import consistent, fnv1a, murmur2
from ._share import AcknowledgementCommitCallback as AcknowledgementCommitCallback
from ._share import ShareConsumer as ShareConsumer
from ._wellhead import KafkaError, KafkaException, Message, TopicPartition
from .admin import NewPartitions as NewPartitions
from .admin import NewTopic as NewTopic

TIMESTAMP_NOT_AVAILABLE: int = 0
TIMESTAMP_CREATE_TIME: int = 1
TIMESTAMP_LOG_APPEND_TIME: int = 2

#: What `on_delivery` is.
DeliveryCallback = Callable[[Optional[KafkaError], Message], None]
#: What `on_assign`, `on_revoke` and `on_lost` are: they get the consumer and its partitions.
RebalanceCallback = Callable[[Any, List[TopicPartition]], None]


class ConcurrentModificationException(RuntimeError):
    """Two threads used an object that allows only one at a time."""


def version() -> str:
    """The version of this package."""
    return str(_wellhead.__version__)


def libversion() -> Tuple[str, int]:
    """The engine's version as text and as a number: a byte each for major, minor, patch, 0xff."""
    text = str(_wellhead.__version__)
    number = 0
    for part in (text.split("-")[0].split(".") + ["0", "0"])[:3]:
        number = number << 8 | (int(part) & 0xFF)
    return text, number << 8 | 0xFF


def __getattr__(name: str) -> Any:
    if hasattr(_constants, name):
        return getattr(_constants, name)
    raise AttributeError(f"module 'wellhead.cimpl' has no attribute {name!r}")


__all__ = [
    "ConcurrentModificationException",
    "DeliveryCallback",
    "IllegalStateException",
    "KafkaError",
    "KafkaException",
    "Message",
    "OFFSET_BEGINNING",
    "OFFSET_END",
    "OFFSET_INVALID",
    "OFFSET_STORED",
    "RebalanceCallback",
    "TIMESTAMP_CREATE_TIME",
    "TIMESTAMP_LOG_APPEND_TIME",
    "TIMESTAMP_NOT_AVAILABLE",
    "TopicPartition",
    "Uuid",
    "consistent",
    "fnv1a",
    "libversion",
    "murmur2",
    "version",
]
