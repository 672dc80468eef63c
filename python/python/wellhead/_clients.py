"""`Producer` and `Consumer`: the configuration and what is not per record, over the classes of the
engine's border."""

import select
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Iterator, NamedTuple, Optional, Self, Sequence, Type

from . import _live, _oauth
from ._callbacks import require_sync, synchronous
from ._conf import Conf, check_credentials
from ._sigterm import IteratorSigterm
from ._transaction import STEP_MAX_S, Deadline, Step, rewinding, timed_out
from ._wellhead import Batch, KafkaException, Message, TopicPartition, _Consumer, _Producer
from .admin._metadata import ClusterMetadata, cluster

_SIGTERM_CHECK_INTERVAL_S = 1.0


def _synchronous_callbacks(conf: Conf) -> dict[str, Any]:
    names = "error_cb", "stats_cb", "throttle_cb", "on_commit"
    # The native producer checks the results of on_delivery, which runs for each record.
    require_sync(conf.callbacks["on_delivery"], "on_delivery")
    return conf.callbacks | {name: synchronous(conf.callbacks[name], name) for name in names}


class Producer(_Producer):
    """Sends records to topics.

    Create one with `Producer({"bootstrap.servers": ...})` or `Producer(bootstrap_servers=...)`.
    `produce()` queues a record and returns immediately. Delivery callbacks run inside `poll()` or
    `flush()`. Before exiting, call `flush()` or `close()`, or use a `with` block.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        conf = Conf(args, kwargs)
        cb = self._adapt_callbacks(conf)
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

    def _adapt_callbacks(self, conf: Conf) -> dict[str, Any]:
        return _synchronous_callbacks(conf)

    def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        """Returns the cluster's metadata, for all topics or for one."""
        return cluster(self._metadata(topic, timeout))

    def cluster_id(self, timeout: float = -1) -> str:
        """Returns the cluster's ID."""
        return self._metadata(None, timeout)[0] or ""

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections.

        Other mechanisms ignore them.
        """
        check_credentials(username, password)
        self._set_credentials(username, password)

    @contextmanager
    def transaction(
        self, timeout: float = -1, *, rewind: "Consumer | None" = None
    ) -> Iterator[Self]:
        """Runs a `with` block in a transaction: commits at its end, or aborts if it raises.

        It initializes the producer if needed, and also aborts if the commit fails with an abortable
        error. `timeout` limits the initialization and the commit. A commit that times out or is
        interrupted may still succeed. `commit_transaction()` returns its outcome; otherwise the
        next block waits for it.

        `rewind` is the consumer whose offsets the block sends. After any failure, it returns to its
        committed offsets, or else to where it began to read.
        """
        with rewinding(rewind):
            self.init_transactions(timeout)
            self.begin_transaction()
            committing = False
            try:
                yield self
                committing = True
                self.commit_transaction(timeout)
            except BaseException as e:
                if self._exit_block(committing and timed_out(e)):
                    # A slow abort continues in the background. The next call reports a failed one.
                    with suppress(KafkaException):
                        self.abort_transaction(_live.EXIT_FLUSH_S)
                raise

    def _exit_block(self, commit_continues: bool) -> bool:
        """Lets the next block finish a failed one's transaction. Returns whether to abort now."""
        if self._closed():
            return False
        self._detach_transaction()
        return not commit_continues

    def init_transactions(self, timeout: float = -1) -> None:
        """Fences earlier producers with this transactional.id, and completes their transactions.

        The default timeout is twice transaction.timeout.ms. After an error of any transactional
        call, repeat the call if the error is `retriable()`, abort if it `txn_requires_abort()`,
        and close the producer if it is `fatal()`.
        """
        self._wait_for(self._init_transactions, self._init_deadline(timeout))

    def send_offsets_to_transaction(
        self, positions: Sequence[TopicPartition], group_metadata: Any, timeout: float = -1
    ) -> None:
        """Adds a consumer's offsets to the transaction.

        `positions` has the next offsets to read, as from `consumer.position()`, and
        `group_metadata` comes from `consumer.consumer_group_metadata()`.
        """
        step = partial(self._send_offsets, list(positions), group_metadata)
        self._wait_for(step, Deadline(timeout))

    def commit_transaction(self, timeout: float = -1) -> None:
        """Flushes, runs the delivery callbacks, and commits. It fails if any record failed."""
        deadline = Deadline(timeout)
        if self._transaction_timeout():
            # A callback that raises must do so while the transaction can still be aborted.
            self.flush(timeout)
        self._wait_for(self._commit_transaction, deadline)

    def abort_transaction(self, timeout: float = -1) -> None:
        """Aborts, and runs the delivery callbacks. Queued records fail with _PURGE_QUEUE."""
        self._wait_for(self._abort_transaction, Deadline(timeout))
        self.flush(0)

    def _init_deadline(self, timeout: float) -> Deadline:
        return Deadline(timeout if timeout >= 0 else 2 * self._transaction_timeout())

    def _wait_for(self, step: Step, deadline: Deadline) -> None:
        while not deadline.attempt(step, STEP_MAX_S):
            self.poll(0)

    def __enter__(self) -> Self:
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
        cb = self._adapt_callbacks(conf)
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

    def _adapt_callbacks(self, conf: Conf) -> dict[str, Any]:
        return _synchronous_callbacks(conf)

    def __iter__(self) -> Iterator[Message]:
        """Yields messages until the consumer is closed.

        Transient errors go to `error_cb` or the log. Other errors are raised. After SIGTERM, the
        request for the next message raises SystemExit.
        """
        arrived = select.poll()
        arrived.register(self._event_fd(), select.POLLIN)
        with IteratorSigterm() as sigterm:
            while True:
                if sigterm.received:
                    sigterm.exit()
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
        is interrupted by an exception, a `break` or a crash is read again. Without a `timeout`, the
        first request after SIGTERM raises SystemExit.
        """
        if timeout is not None and timeout >= 0:
            while (batch := self._next_batch(max_rows, timeout, linger)) is not None:
                yield batch
            return
        with IteratorSigterm() as sigterm:
            while True:
                if sigterm.received:
                    self._some_now()  # marks the last batch as processed
                    sigterm.exit()
                batch = self._next_batch(max_rows, _SIGTERM_CHECK_INTERVAL_S, linger)
                if batch is not None:
                    yield batch
                elif self._closed():
                    return

    def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        """Returns the cluster's metadata, for all topics or for one."""
        return cluster(self._metadata(topic, timeout))

    def cluster_id(self, timeout: float = -1) -> str:
        """Returns the cluster's ID."""
        return self._metadata(None, timeout)[0] or ""

    def consumer_group_metadata(self) -> Optional[ConsumerGroupMetadata]:
        """Returns this member's identity, for `Producer.send_offsets_to_transaction()`.

        From then on, rebalances wait for `poll()`, so that they do not interrupt a transaction.
        """
        self._rebalance_in_poll()
        found = self._group_metadata()
        return None if found is None else ConsumerGroupMetadata(*found)

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections.

        Other mechanisms ignore them.
        """
        check_credentials(username, password)
        self._set_credentials(username, password)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any
    ) -> None:
        if exc_type is not None and issubclass(exc_type, Exception) and not self._closed():
            self._work_failed()
        self.close()
