"""`AsyncShareConsumer`: a share group member for asyncio."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from typing import Any, Self

from .._callbacks import complete, refuse_generator
from .._model import Messages
from .._share import CLOSE_TIMEOUT_S, WAIT_MAX_S, Callback, CommitResults, ShareConsumerBase
from .._sigterm import Sigterm
from .._wellhead import Message
from .._workers import JOB_TIMEOUT_S, TICK_S, Executor, seconds
from ._watch import Watch, awaited, in_thread

Handler = Callable[[Message], Awaitable[object]]


class AsyncShareConsumer(ShareConsumerBase):
    """Like `ShareConsumer`. `acknowledge()` does not block, so it is not a coroutine."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._readable = Watch(self._native.event_fd())

    async def subscribe(self, topics: Sequence[str]) -> None:
        """Joins the group and replaces the subscription."""
        self._subscribe(topics)

    async def unsubscribe(self) -> None:
        self._subscribe([])

    async def poll(self, timeout: float = -1, max_records: int | None = None) -> Messages:
        """Like `ShareConsumer.poll()`. Cancelling it loses no message."""
        clock = asyncio.get_running_loop().time
        await asyncio.sleep(0)
        grace = self._native.take_poll_grace()
        deadline = clock() + (max(timeout, grace) if timeout >= 0 else float("inf"))
        while not (messages := self._poll_now(max_records)) and clock() < deadline:
            with self._readable.here() as waiter:
                await waiter.news(min(deadline - clock(), WAIT_MAX_S))
        return messages

    async def run(
        self,
        handler: Handler,
        *,
        workers: int = 1,
        job_timeout: float | timedelta = JOB_TIMEOUT_S,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Like `ShareConsumer.run()`, with up to `workers` tasks.

        A job that exceeds `job_timeout` or loses its lock is cancelled. `stop` or SIGTERM lets the
        running jobs finish, while cancelling this call cancels and releases them.
        """
        await _TaskExecutor(self, handler, workers, seconds(job_timeout)).run(stop)

    async def commit_sync(self, timeout: float = 60) -> CommitResults:
        """Waits until the acknowledgements are durable. Check each partition's exception."""
        return self._commit_results(await in_thread(self._native.commit, timeout))

    async def close(self) -> None:
        """Like `ShareConsumer.close()`."""
        if not self._closed():
            try:
                await in_thread(self._native.close, CLOSE_TIMEOUT_S)
            finally:
                self._readable.wake_all()
                self._serve_final_events()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exc_type: Any, exc_value: Any, exc_traceback: Any) -> None:
        await self.close()

    def _checked(self, callback: Callback | None, name: str) -> Callback | None:
        refuse_generator(callback, name)
        wrapped: Callback | None = awaited(callback)
        return wrapped


class _TaskExecutor(Executor):
    """Runs each job of the native pool as a task."""

    def __init__(
        self, consumer: AsyncShareConsumer, handler: Handler, workers: int, job_timeout: float
    ) -> None:
        if not callable(handler):
            raise TypeError("expected a coroutine function")
        refuse_generator(handler, "handler")
        super().__init__(consumer, workers, job_timeout)
        self._handler, self._job_timeout = handler, job_timeout
        #: Each task's job, or None once the task is cancelled.
        self._tasks: dict[asyncio.Task[Any], Message | None] = {}
        self._exit: SystemExit | None = None

    async def run(self, stop: asyncio.Event | None) -> None:
        watch, stopping = Watch(self._pool.event_fd()), False
        with Sigterm() as sigterm, watch.here() as waiter:
            try:
                while True:
                    if not stopping and (sigterm.received or (stop and stop.is_set())):
                        stopping = True
                        self._pool.stop()
                    if not self._poll(self._start):
                        break
                    await waiter.news(TICK_S)
            finally:
                watch.end(waiter)  # before the descriptor is closed
                self._pool.close()
                self._on_cancelled([])
                if self._tasks:
                    await asyncio.wait(self._tasks, timeout=self._job_timeout)
                if self._exit is not None:
                    raise self._exit

    def _start(self, job: Message) -> None:
        task = asyncio.create_task(self._process(job))
        self._tasks[task] = job
        task.add_done_callback(self._tasks.pop)

    def _on_cancelled(self, causes: list[str]) -> None:
        super()._on_cancelled(causes)
        for task, job in self._tasks.items():
            # After `cancelled()`, a handler that swallows its cancellation accepts nothing.
            if job is not None and job.cancelled():
                self._tasks[task] = None
                task.cancel()

    async def _process(self, job: Message) -> None:
        try:
            await complete(self._handler(job), "handler")
        except SystemExit as e:
            # If it left the task, the event loop would cancel the other jobs.
            self._exit = e
            self._pool.stop()
            self._fail(job, e)
        except BaseException as e:
            self._fail(job, e)
            if not isinstance(e, Exception):
                raise
        else:
            self._pool.finish(job)
