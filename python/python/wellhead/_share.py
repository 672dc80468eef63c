"""`ShareConsumer`: reads topics as job queues, in a share group (KIP-932)."""

import logging
import select
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Any, Self

from . import _live, _oauth, _workers
from ._callbacks import require_sync, synchronous
from ._conf import Conf, check_credentials
from ._errors import IllegalStateException
from ._model import AcknowledgeType, Messages
from ._wellhead import KafkaError, KafkaException, Message, TopicPartition, _ShareConsumer

#: Receives the acknowledged offsets of a partition, and the exception if they failed.
AcknowledgementCommitCallback = Callable[
    [dict[TopicPartition, set[int]], KafkaException | None], None
]
Callback = Callable[..., Any]
CommitResults = dict[TopicPartition, KafkaException | None]

CLOSE_TIMEOUT_S = 30.0
#: The longest wait between checks for log lines, and for a close by another thread.
WAIT_MAX_S = 1.0
_MAX_POLL_RECORDS = 500
_DENIED = (KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.GROUP_AUTHORIZATION_FAILED)


class ShareConsumerBase:
    """The non-blocking methods of `ShareConsumer` and `AsyncShareConsumer`."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        conf = Conf(args, kwargs)
        if not conf.get("group.id"):
            raise ValueError("Failed to create share consumer: group.id must be set")
        if conf.callbacks["on_commit"] is not None:
            raise ValueError("on_commit is not supported: use set_acknowledgement_commit_callback")
        self._error_cb = self._checked(conf.callbacks["error_cb"], "error_cb")
        self._native = _ShareConsumer(conf.pairs, conf.logger)
        self._logger = conf.logger or logging.getLogger("wellhead")
        self._on_acknowledged: AcknowledgementCommitCallback | None = None
        self._max_records = int(float(conf.get("max.poll.records") or _MAX_POLL_RECORDS))
        for name in ("stats_cb", "throttle_cb"):
            if conf.callbacks[name] is not None:
                self._logger.warning("a share consumer never calls %s", name)
        _oauth.serve(conf, self)
        conf.announce("share consumer")
        _live.share_consumers.add(self)

    def subscription(self) -> list[str]:
        """Returns the subscribed topics."""
        return self._native.subscription()

    def acknowledge(
        self,
        message: Message,
        ack_type: AcknowledgeType = AcknowledgeType.ACCEPT,
        reason: str | None = None,
    ) -> None:
        """Accepts, releases or rejects a message, or renews its lock. It is thread-safe.

        The acknowledgement is sent in the background; `commit_sync()` waits for it. `reason` is
        added to the message's dead letter.
        """
        self._native.acknowledge(message, ack_type, reason)

    def acknowledge_offset(
        self,
        topic: str,
        partition: int,
        offset: int,
        ack_type: AcknowledgeType = AcknowledgeType.ACCEPT,
    ) -> None:
        """Like `acknowledge()`, for the latest delivery of the record at this offset."""
        if partition < 0 or offset < 0:
            raise ValueError("partition and offset must not be negative")
        self._native.acknowledge_offset(topic, partition, offset, ack_type)

    def release_unacknowledged(self) -> None:
        """Releases all polled messages that have no acknowledgement.

        In implicit mode, call it after catching an exception, or the next poll accepts them.
        """
        self._native.release_unacknowledged()

    def commit_async(self) -> None:
        """Starts a commit. Its results go to the acknowledgement commit callback."""
        self._native.commit_async()

    def set_acknowledgement_commit_callback(
        self, callback: AcknowledgementCommitCallback | None
    ) -> None:
        """Sets a function that `poll()`, `commit_sync()` and `close()` call with each result.

        It is not called for successful renewals.
        """
        if callback is not None and not callable(callback):
            raise TypeError("callback must be callable or None")
        self._on_acknowledged = self._checked(callback, "the acknowledgement commit callback")
        self._native.set_acknowledgement_events(callback is not None)

    def lock_timeout(self) -> float | None:
        """The seconds for which a message stays locked, or None before the first fetch."""
        return self._native.lock_timeout()

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections."""
        check_credentials(username, password)
        self._native.set_credentials(username, password)

    def _set_token(self, value: str, expires: float, extensions: list[tuple[str, str]]) -> None:
        self._native.set_token(value, expires, extensions)

    def _closed(self) -> bool:
        return self._native.closed()

    def _subscribe(self, topics: Sequence[str]) -> None:
        if isinstance(topics, str) or not isinstance(topics, Sequence):
            raise TypeError("expected list of topic unicode strings")
        self._native.subscribe(list(topics))

    def _poll_now(self, max_records: int | None) -> Messages:
        if max_records is not None and max_records < 1:
            raise ValueError("max_records must be at least 1")
        messages: list[Message] = []
        try:
            messages, results, errors = self._native.poll(max_records or self._max_records)
            self._run_callbacks(results, errors)
            self._prepare(messages)
            return Messages(messages)
        except BaseException:
            # The application will not see these messages, so no later poll may accept them.
            with suppress(IllegalStateException):
                for message in messages:
                    self._native.release_unprocessed(message)
                if not self._native.is_explicit():
                    self.release_unacknowledged()
            raise

    def _prepare(self, messages: list[Message]) -> None:
        """Lets a subclass change messages before they are returned."""

    def _checked(self, callback: Callback | None, name: str) -> Callback | None:
        return synchronous(callback, name)

    def _run_callbacks(self, results: list[Any], errors: list[KafkaError]) -> None:
        self._native.forward_logs(self._logger)
        for topic, partition, offsets, failure in results:
            if self._on_acknowledged is not None:
                acknowledged = {TopicPartition(topic, partition): set(offsets)}
                self._on_acknowledged(acknowledged, _exception(failure))
        for error in errors:
            if error.code() in _DENIED:
                raise KafkaException(error)
            if self._error_cb is not None:
                self._error_cb(error)
            else:
                self._logger.warning("%s", error.str())

    def _serve_final_events(self) -> None:
        # A denial is already logged, and the native close raises a failed acknowledgement.
        _, results, errors = self._native.take_events()
        self._run_callbacks(results, [error for error in errors if error.code() not in _DENIED])

    def _commit_results(self, rows: list[tuple[str, int, KafkaError | None]]) -> CommitResults:
        self._run_callbacks(*self._native.take_events()[1:])
        return {TopicPartition(topic, partition): _exception(e) for topic, partition, e in rows}


class ShareConsumer(ShareConsumerBase):
    """A member of a share group. Each record is locked for one member, which acknowledges it.

    With `share.acknowledgement.mode=implicit`, the default, `poll()` and the commit methods accept
    all earlier messages. With `explicit`, only `acknowledge()` and `run()` accept any. Closing the
    consumer releases the unacknowledged ones in both modes.
    """

    def subscribe(self, topics: Sequence[str]) -> None:
        """Joins the group and replaces the subscription."""
        self._subscribe(topics)

    def unsubscribe(self) -> None:
        """Clears the subscription."""
        self._subscribe([])

    def poll(self, timeout: float = -1, max_records: int | None = None) -> Messages:
        """Returns up to `max_records` messages (default: max.poll.records).

        The result is empty after `timeout` seconds (negative: no timeout). A queue's locks are
        renewed automatically, for up to max.poll.interval.ms without progress.
        """
        deadline = time.monotonic() + (timeout if timeout >= 0 else float("inf"))
        while not (messages := self._poll_now(max_records)):
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                break
            readable = select.poll()
            readable.register(self._native.event_fd(), select.POLLIN)
            readable.poll(min(remaining, WAIT_MAX_S) * 1000)
        return messages

    def run(
        self,
        handler: Callable[[Message], object],
        *,
        workers: int = 1,
        job_timeout: float | timedelta = _workers.JOB_TIMEOUT_S,
        stop: threading.Event | None = None,
        on_idle: Callable[[], object] | None = None,
    ) -> None:
        """Calls `handler` for each message in a pool of threads. It needs explicit mode.

        A message is accepted if the handler returns, rejected if it raises `Reject`, and released
        if it raises anything else. Its lock is renewed for `job_timeout` seconds, and then it is
        released and its thread is replaced. A long handler can check `job.cancelled()`.

        `stop`, SIGTERM or Ctrl-C ends the pool after the running jobs. `on_idle` is called
        repeatedly while there are no jobs, and ends the pool by returning True.
        """
        require_sync(on_idle, "on_idle", "use a plain function")
        timeout_s = _workers.seconds(job_timeout)
        executor = _workers.ThreadExecutor(self, handler, workers, timeout_s)
        _workers.run_executors([executor], stop, on_idle)

    def commit_sync(self, timeout: float = 60) -> CommitResults:
        """Waits until the acknowledgements are durable. Check each partition's exception."""
        return self._commit_results(self._native.commit(timeout))

    def close(self) -> None:
        """Sends pending acknowledgements, releases all other messages and leaves the group.

        Raises KafkaException if an acknowledgement failed and no other call has reported that.
        """
        if not self._closed():
            try:
                self._native.close(CLOSE_TIMEOUT_S)
            finally:
                self._serve_final_events()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exc_type: Any, exc_value: Any, exc_traceback: Any) -> None:
        self.close()


def _exception(error: KafkaError | None) -> KafkaException | None:
    return None if error is None else KafkaException(error)
