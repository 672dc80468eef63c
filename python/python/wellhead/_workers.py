"""The worker pool of a share consumer: turns a handler's outcome into an acknowledgement."""

import threading
import time
import traceback
from collections.abc import Awaitable, Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING

from ._errors import IllegalStateException
from ._model import AcknowledgeType
from ._wellhead import KafkaException, Message

if TYPE_CHECKING:
    from ._share import ShareConsumer, ShareConsumerBase

JOB_TIMEOUT_S = 900.0
#: How often a pool renews locks and checks whether to stop.
TICK_S = 0.1
_RENEWALS_PER_LOCK = 3


class Reject(Exception):
    """Raised by a handler to send its job to the dead-letter topic without another attempt."""


def check_pool(consumer: "ShareConsumerBase", workers: int, job_timeout: float) -> None:
    if not consumer._native.is_explicit():
        raise ValueError("run() needs share.acknowledgement.mode=explicit")
    if workers < 1 or not job_timeout > 0:
        raise ValueError("workers and job_timeout must be positive")


class Job:
    """A message that is being processed. Only its first outcome counts."""

    def __init__(self, consumer: "ShareConsumerBase", message: Message, timeout: float) -> None:
        self.message = message
        self._consumer, self._timeout = consumer, timeout
        self._started = self._renewed = time.monotonic()
        self._lock = threading.Lock()
        self.finished = False

    def maintain(self) -> None:
        """Renews the lock when that is due, and releases the message after the timeout."""
        if self.finished:
            return
        now = time.monotonic()
        if now - self._started >= self._timeout:
            self.finish(TimeoutError(f"the job did not finish within {self._timeout:g} s"))
        elif now - self._renewed >= (self._consumer.lock_timeout() or 0) / _RENEWALS_PER_LOCK:
            self._renewed = now
            try:
                self._acknowledge(AcknowledgeType.RENEW)
            except KafkaException as e:
                self._consumer._logger.warning("cannot renew the lock of %r: %s", self.message, e)

    def finish(self, error: BaseException | None) -> None:
        kind, reason = AcknowledgeType.ACCEPT, None
        if isinstance(error, Reject):
            kind, reason = AcknowledgeType.REJECT, str(error)
        elif error is not None:
            kind = AcknowledgeType.RELEASE
            reason = "".join(traceback.format_exception_only(error)).strip()
        with self._lock:
            if self.finished:
                return
            # An exception's text may have surrogates, which are not UTF-8.
            self._acknowledge(kind, reason and reason.encode(errors="replace").decode())
            self.finished = True
        if error is not None:
            self._consumer._logger.warning(
                "%r failed in attempt %s: %s",
                *(self.message, self.message.delivery_count(), reason),
                exc_info=None if kind == AcknowledgeType.REJECT else error,
            )

    def _acknowledge(self, kind: AcknowledgeType, reason: str | None = None) -> None:
        # The handler may have acknowledged the message, or closing has released it.
        with suppress(IllegalStateException):
            self._consumer.acknowledge(self.message, kind, reason)


class ThreadPool:
    """Polls only as many messages as there are idle threads, so that none waits under a lock."""

    def __init__(
        self,
        consumer: "ShareConsumer",
        handler: Callable[[Message], object],
        workers: int,
        job_timeout: float,
    ) -> None:
        import inspect  # slow to load

        check_pool(consumer, workers, job_timeout)
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise TypeError("expected a function; a coroutine needs AsyncShareConsumer.run()")
        self._consumer, self._handler = consumer, handler
        self._workers, self._job_timeout = workers, job_timeout
        self._queue: SimpleQueue[Job | None] = SimpleQueue()
        self._changed = threading.Condition()
        #: The jobs that occupy a thread, including those that timed out.
        self._running: set[Job] = set()

    def run(self, stop: threading.Event | None, on_idle: Callable[[], object] | None) -> None:
        try:
            for _ in range(self._workers):
                # Daemon threads, so that a hung handler cannot block the exit.
                threading.Thread(target=self._work, name="wellhead-worker", daemon=True).start()
            while not (stop and stop.is_set()):
                received = self._dispatch()
                if not self._maintain() and not received and on_idle and on_idle():
                    break
        finally:
            for _ in range(self._workers):
                self._queue.put(None)
            while not self._consumer._closed() and self._maintain():
                self._wait_until(lambda: not self._running)
        # Failed acknowledgements are logged, and their jobs are delivered again.
        self._consumer.commit_sync()

    def _dispatch(self) -> bool:
        """Returns whether it started any job."""
        if not self._wait_until(lambda: len(self._running) < self._workers):
            self._consumer._serve_events()
            return False
        messages = self._consumer.poll(TICK_S, self._workers - len(self._running))
        for message in messages:
            job = Job(self._consumer, message, self._job_timeout)
            with self._changed:
                self._queue.put(job)
                self._running.add(job)
        return bool(messages)

    def _wait_until(self, condition: Callable[[], bool]) -> bool:
        with self._changed:
            return self._changed.wait_for(condition, TICK_S)

    def _maintain(self) -> bool:
        """Returns whether any job is unfinished."""
        with self._changed:
            jobs = list(self._running)
        for job in jobs:
            job.maintain()
        return not all(job.finished for job in jobs)

    def _work(self) -> None:
        while (job := self._queue.get()) is not None:
            try:
                if (error := job.message.error()) is not None:
                    raise KafkaException(error)
                if isinstance(self._handler(job.message), Awaitable):
                    raise TypeError("the handler returned an awaitable, which was not run")
            except BaseException as e:
                job.finish(e)
            else:
                job.finish(None)
            finally:
                with self._changed:
                    self._running.discard(job)
                    self._changed.notify()
