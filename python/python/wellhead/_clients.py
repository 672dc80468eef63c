"""`Producer` and `Consumer`: the configuration and what is not per record, over the classes of the
engine's border."""

import select
from typing import Any, Iterator, NamedTuple, Optional, Sequence, Type, TypeVar

from . import _live, _oauth
from ._conf import Conf, check_credentials
from ._wellhead import (
    Batch,
    KafkaError,
    KafkaException,
    Message,
    TopicPartition,
    _Consumer,
    _Producer,
)
from .admin._metadata import ClusterMetadata, cluster

P = TypeVar("P", bound="Producer")
C = TypeVar("C", bound="Consumer")


def _transactional() -> KafkaException:
    return KafkaException(
        KafkaError(
            KafkaError._NOT_CONFIGURED,
            "The Transactional API requires transactional.id to be configured",
        )
    )


class Producer(_Producer):
    """Sends records to topics.

    Create one with `Producer({"bootstrap.servers": ...})` or `Producer(bootstrap_servers=...)`.
    `produce()` queues a record and returns immediately. Delivery callbacks run inside `poll()` or
    `flush()`. Before exiting, call `flush()` or `close()`, or use a `with` block.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        conf = Conf(args, kwargs)
        self._transactional_id = conf.get("transactional.id")
        cb = conf.callbacks
        self._open(
            conf.pairs,
            cb["on_delivery"],
            (cb["stats_cb"], cb["throttle_cb"]),
            conf.stats_interval_ms,
            conf.logger,
            cb["error_cb"],
        )
        _oauth.serve(conf, self)
        conf.announce("producer")
        _live.producers.add(self)

    def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        """Returns the cluster's metadata, for all topics or for one."""
        return cluster(self._metadata(topic, timeout))

    def cluster_id(self, timeout: float = -1) -> str:
        return self._metadata(None, timeout)[0] or ""

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections.

        Other mechanisms ignore them.
        """
        check_credentials(username, password)
        self._set_credentials(username, password)

    def _transaction(self) -> None:
        if self._closed():
            raise RuntimeError("Producer has been closed")
        if not self._transactional_id:
            raise _transactional()
        raise KafkaException(
            KafkaError(KafkaError._NOT_IMPLEMENTED, "transactions are not implemented")
        )

    def init_transactions(self, timeout: float = -1) -> None:
        self._transaction()

    def begin_transaction(self) -> None:
        self._transaction()

    def commit_transaction(self, timeout: float = -1) -> None:
        self._transaction()

    def abort_transaction(self, timeout: float = -1) -> None:
        self._transaction()

    def send_offsets_to_transaction(
        self, positions: Sequence[TopicPartition], group_metadata: Any, timeout: float = -1
    ) -> None:
        self._transaction()

    def __enter__(self: P) -> P:
        return self

    def __exit__(
        self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any
    ) -> None:
        if exc_type is None:
            self.close()
        else:
            self._leave(_live.EXIT_FLUSH_S)


class ConsumerGroupMetadata(NamedTuple):
    """Identifies a consumer's membership in its group."""

    group_id: str
    generation_id: int
    member_id: str
    group_instance_id: Optional[str]


class Consumer(_Consumer):
    """Reads records from chosen partitions (`assign`) or in a consumer group (`subscribe`).

    `poll()` returns one message, `consume()` a list, and `batches()` Arrow batches. The consumer is
    also iterable. Offsets are committed in the background (enable.auto.commit) or by `commit()`.
    Call `close()`, or use a `with` block, so that the group rebalances immediately.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        conf = Conf(args, kwargs)
        cb = conf.callbacks
        self._open(
            conf.pairs,
            cb["on_commit"],
            cb["error_cb"],
            (cb["stats_cb"], cb["throttle_cb"]),
            conf.stats_interval_ms,
            conf.logger,
        )
        # After the properties were read: a misspelt group.id is told by its own name.
        if not conf.get("group.id"):
            self._end(0)
            raise ValueError("Failed to create consumer: group.id must be set")
        _oauth.serve(conf, self)
        conf.announce("consumer")
        _live.consumers.add(self)

    def __iter__(self) -> Iterator[Message]:
        """Yields messages until the consumer is closed.

        Transient errors go to `error_cb` or the log. Other errors are raised.
        """
        arrived = select.poll()
        arrived.register(self._event_fd(), select.POLLIN)
        while True:
            message = self._next_now()
            if message is not None:
                yield message
            elif self._closed():
                return
            else:
                # Not for ever: the log, statistics and other threads' close are looked for.
                arrived.poll(1000)

    def batches(
        self, max_rows: int = 32768, timeout: Optional[float] = None, linger: float = 0.1
    ) -> Iterator[Batch]:
        """Yields records as Arrow batches, for pyarrow, Polars, pandas or DuckDB.

        A batch is returned when it has `max_rows` records, or `linger` seconds after its first
        record. Iteration ends after `timeout` seconds without a record (None: never).

        A batch counts as processed when you request the next one or call `commit()`. A batch that
        is interrupted by an exception, a `break` or a crash is read again.
        """
        while (batch := self._next_batch(max_rows, timeout, linger)) is not None:
            yield batch

    def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        """Returns the cluster's metadata, for all topics or for one."""
        return cluster(self._metadata(topic, timeout))

    def cluster_id(self, timeout: float = -1) -> str:
        return self._metadata(None, timeout)[0] or ""

    def consumer_group_metadata(self) -> Optional[ConsumerGroupMetadata]:
        found = self._group_metadata()
        return None if found is None else ConsumerGroupMetadata(*found)

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections.

        Other mechanisms ignore them.
        """
        check_credentials(username, password)
        self._set_credentials(username, password)

    def __enter__(self: C) -> C:
        return self

    def __exit__(
        self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any
    ) -> None:
        if exc_type is not None and issubclass(exc_type, Exception) and not self._closed():
            self._work_failed()
        self.close()
