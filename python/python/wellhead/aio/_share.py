"""`AsyncShareConsumer`: a share group member for asyncio."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from .. import _serdes
from .._model import Messages
from .._share import CLOSE_TIMEOUT_S, WAIT_MAX_S, CommitResults, ShareConsumerBase
from .._wellhead import Message
from .._workers import JOB_TIMEOUT_S, TICK_S, Job, check_pool
from ._watch import Watch, awaited, in_thread

S = TypeVar("S", bound="AsyncShareConsumer")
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
        deadline = clock() + (timeout if timeout >= 0 else float("inf"))
        await asyncio.sleep(0)
        while not (messages := self._poll_now(max_records)) and clock() < deadline:
            with self._readable.here() as waiter:
                await waiter.news(min(deadline - clock(), WAIT_MAX_S))
        return messages

    async def run(
        self,
        handler: Handler,
        *,
        workers: int = 1,
        job_timeout: float = JOB_TIMEOUT_S,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Like `ShareConsumer.run()`, with up to `workers` tasks.

        A job that exceeds `job_timeout` is cancelled. Setting `stop` lets the running jobs finish,
        while cancelling this call cancels and releases them.
        """
        check_pool(self, workers, job_timeout)
        if not callable(handler):
            raise TypeError("expected a coroutine function")
        running: dict[asyncio.Task[None], Job] = {}
        try:
            while not (stopping := stop and stop.is_set()) or running:
                if stopping or len(running) == workers:
                    await asyncio.wait(running, timeout=TICK_S, return_when=asyncio.FIRST_COMPLETED)
                    self._serve_events()
                else:
                    for message in await self.poll(TICK_S, workers - len(running)):
                        job = Job(self, message, job_timeout)
                        running[asyncio.create_task(_process(job, handler))] = job
                for task, job in list(running.items()):
                    if task.done():
                        del running[task]
                    elif not job.finished:
                        job.maintain()
                        if job.finished:
                            task.cancel()
        finally:
            for task, job in running.items():
                # First, so that a handler that swallows its cancellation accepts nothing.
                job.finish(asyncio.CancelledError())
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)
        await self.commit_sync()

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
                self._serve_events()

    async def __aenter__(self: S) -> S:
        return self

    async def __aexit__(self, exc_type: Any, exc_value: Any, exc_traceback: Any) -> None:
        await self.close()

    def _invoke(self, callback: Callable[..., Any], *args: Any) -> None:
        awaited(callback)(*args)


async def _process(job: Job, handler: Handler) -> None:
    try:
        await _serdes.awaited(handler(job.message))
    except BaseException as e:
        job.finish(e)
        if not isinstance(e, Exception):
            raise
    else:
        job.finish(None)
