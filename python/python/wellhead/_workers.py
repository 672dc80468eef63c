"""Runs the handlers of the native worker pool, which decides when jobs start, time out and end."""

import select
import threading
import time
import traceback
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from datetime import timedelta
from queue import SimpleQueue
from typing import TYPE_CHECKING

from ._callbacks import check_result, require_sync
from ._sigterm import Sigterm
from ._wellhead import KafkaException, Message, _WorkerPool

if TYPE_CHECKING:
    from ._share import ShareConsumerBase

JOB_TIMEOUT_S = 900.0
#: How often a pool checks whether to stop.
TICK_S = 0.1


class Reject(Exception):
    """Raised by a handler to send its job to the dead-letter topic without another attempt."""


class Executor:
    """The part that threads and asyncio share."""

    def __init__(self, consumer: "ShareConsumerBase", workers: int, job_timeout: float) -> None:
        self._consumer = consumer
        self._pool = _WorkerPool(consumer._native, workers, job_timeout)

    def is_idle(self) -> bool:
        return self._pool.is_idle()

    def _poll(self, start: Callable[[Message], object]) -> bool:
        """Starts the new jobs and serves the events. Returns False once the pool has stopped."""
        if (polled := self._pool.poll(start)) is None:
            return False
        cancellations, (_, results, errors) = polled
        if cancellations:
            self._on_cancelled(cancellations)
        self._consumer._run_callbacks(results, errors)
        return True

    def _on_cancelled(self, causes: list[str]) -> None:
        for cause in causes:
            self._consumer._logger.warning("%s", cause)

    def _fail(self, job: Message, error: BaseException) -> None:
        rejected, reason = isinstance(error, Reject), type(error).__name__
        try:
            reason = (
                str(error) if rejected else "".join(traceback.format_exception_only(error)).strip()
            )
            if not job.cancelled():
                self._consumer._logger.warning(
                    "%r failed in attempt %s: %s",
                    *(job, job.delivery_count(), reason),
                    exc_info=None if rejected else error,
                )
        except Exception:  # a broken __str__ or log handler must not end the worker's thread
            traceback.print_exc()
        # An exception's text may have surrogates, which are not UTF-8.
        self._pool.finish(job, reason.encode(errors="replace").decode(), rejected)


class ThreadExecutor(Executor):
    """Keeps a thread for each handler that has not returned."""

    def __init__(
        self,
        consumer: "ShareConsumerBase",
        handler: Callable[[Message], object],
        workers: int,
        job_timeout: float,
    ) -> None:
        if not callable(handler):
            raise TypeError("handler must be callable")
        require_sync(handler, "handler", "use AsyncShareConsumer.run() or AsyncJobQueue")
        super().__init__(consumer, workers, job_timeout)
        self._handler = handler
        self._jobs: SimpleQueue[Message | None] = SimpleQueue()
        self._threads = 0

    def _dispatch(self) -> bool:
        working = self._poll(self._jobs.put)
        while working and self._threads < self._pool.handlers():
            # Daemon threads, so that a hung handler cannot block the exit.
            threading.Thread(target=self._work, name="wellhead-worker", daemon=True).start()
            self._threads += 1
        return working

    def _close(self) -> None:
        self._pool.close()
        self._jobs.put(None)

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            try:
                self._call_handler(job)
            except BaseException as e:
                self._fail(job, e)
            else:
                self._pool.finish(job)
        self._jobs.put(None)

    def _call_handler(self, job: Message) -> None:
        self._consumer._prepare([job])
        if (error := job.error()) is not None:
            raise KafkaException(error)
        if (result := self._handler(job)) is not None:
            check_result(result, "handler")
            if isinstance(result, Awaitable):
                raise TypeError("handler returned a task or future: wait for it before returning")


def run_executors(
    executors: list[ThreadExecutor],
    stop: threading.Event | None,
    on_idle: Callable[[], object] | None,
) -> None:
    """When one of them stops or fails, the others finish their running jobs."""
    with Sigterm() as sigterm:
        try:
            idle_since, readable = time.monotonic(), _events_of(executors)
            while not (sigterm.received or (stop and stop.is_set())):
                if not all(executor._dispatch() for executor in executors):
                    break
                if on_idle is None or not all(executor.is_idle() for executor in executors):
                    idle_since = time.monotonic()
                elif time.monotonic() - idle_since >= TICK_S:
                    check_result(finished := on_idle(), "on_idle")
                    if finished:
                        break
                    idle_since = time.monotonic()
                readable.poll(TICK_S * 1000)
        finally:
            _drain(executors)


def _drain(executors: list[ThreadExecutor]) -> None:
    """Raises the first failure when all have stopped. Ctrl-C ends the wait."""
    failures: list[Exception] = []

    def is_working(executor: ThreadExecutor) -> bool:
        try:
            return executor._dispatch()
        except Exception as e:
            failures.append(e)
            executor._close()
            return False

    with ExitStack() as closing:
        for executor in executors:
            closing.callback(executor._close)
            executor._pool.stop()
        while executors := list(filter(is_working, executors)):
            _events_of(executors).poll(TICK_S * 1000)
    if failures:
        raise failures[0]


def _events_of(executors: list[ThreadExecutor]) -> "select.poll":
    readable = select.poll()
    for executor in executors:
        readable.register(executor._pool.event_fd(), select.POLLIN)
    return readable


def seconds(duration: float | timedelta) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if not hasattr(duration, "__float__"):
        raise TypeError(f"expected seconds or a timedelta, not {duration!r}")
    return float(duration)
