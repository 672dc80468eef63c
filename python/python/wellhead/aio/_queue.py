"""`AsyncJobQueue`: the job queue for asyncio."""

import asyncio
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import AsyncExitStack, ExitStack
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Self, TypeVar

from .._clients import Producer
from .._put import JobId, JobValue, Put
from .._queue import _BaseJobQueue, QueueClients, check_handlers, check_many, end_condition
from .._sigterm import Sigterm
from .._workers import JOB_TIMEOUT_S, TICK_S, seconds
from ..admin import RedriveReport, SharePartitionOffset
from ._share import AsyncShareConsumer, Handler, _TaskExecutor
from ._watch import Watch, in_thread

T = TypeVar("T")


class _WatchedClients(QueueClients):
    def __init__(self, config: Mapping[str, Any], address: str, resources: ExitStack) -> None:
        super().__init__(config, address, resources)
        self.reports = _Reports(self.producer)


class _Reports(Watch):
    """Runs the producer's callbacks when it has reports, and wakes the calls that wait."""

    def __init__(self, producer: Producer) -> None:
        super().__init__(producer._event_fd(), self._poll)
        self._producer = producer

    def _poll(self) -> None:
        try:
            if not self._producer._closed():
                self._producer.poll(0)
        finally:
            self.wake_all()


class AsyncJobQueue(_BaseJobQueue):
    """A `JobQueue` for any number of tasks. Its handlers are coroutine functions.

    It creates the queue in `async with`, when it is awaited, or in its first call. Cancelling a
    `put()` withdraws the job unless it was sent, so its outcome is unknown.
    """

    _clients_type = _WatchedClients

    async def put(
        self,
        value: JobValue,
        *,
        key: str | bytes | None = None,
        headers: Mapping[str, str | bytes] | None = None,
        delay: float | timedelta | datetime = 0,
        timeout: float | timedelta | None = None,
    ) -> JobId:
        """See `JobQueue.put()`."""
        return (await self._put([value], key, headers, delay, timeout))[0]

    async def put_many(
        self,
        values: Iterable[JobValue],
        *,
        key: str | bytes | None = None,
        headers: Mapping[str, str | bytes] | None = None,
        delay: float | timedelta | datetime = 0,
        timeout: float | timedelta | None = None,
    ) -> list[JobId]:
        """See `JobQueue.put_many()`."""
        check_many(values)
        return await self._put(values, key, headers, delay, timeout)

    async def work(
        self,
        handler: Handler,
        *,
        workers: int = 1,
        job_timeout: float | timedelta = JOB_TIMEOUT_S,
        until_empty: bool = False,
        until_idle: bool = False,
        stop: asyncio.Event | None = None,
    ) -> None:
        """See `JobQueue.work()` and `AsyncShareConsumer.run()`."""
        await AsyncJobQueue.work_many(
            {self: handler},
            workers=workers,
            job_timeout=job_timeout,
            until_empty=until_empty,
            until_idle=until_idle,
            stop=stop,
        )

    @staticmethod
    async def work_many(
        handlers: Mapping["AsyncJobQueue", Handler],
        *,
        workers: int = 1,
        job_timeout: float | timedelta = JOB_TIMEOUT_S,
        until_empty: bool = False,
        until_idle: bool = False,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Like `work()`, with a handler for each queue. Each queue gets up to `workers` tasks."""
        check_handlers(handlers, AsyncJobQueue)
        for queue in handlers:
            await queue._prepare_work()
        on_idle = end_condition(handlers, until_empty, until_idle)
        with Sigterm() as sigterm:
            async with AsyncExitStack() as consumers:
                executors = []
                for queue, handler in handlers.items():
                    consumer = AsyncShareConsumer(queue.consumer_config)
                    await consumers.enter_async_context(consumer)
                    await consumer.subscribe([queue.name])
                    executors.append(
                        _TaskExecutor(consumer, handler, workers, seconds(job_timeout))
                    )
                await _run_all(executors, stop, on_idle)
        if on_idle is not None:
            sigterm.exit_if_received()

    async def status(self) -> list[SharePartitionOffset]:
        """See `JobQueue.status()`."""
        await self._open()
        return await self._call(self._status)

    async def redrive(
        self, max_records: int | None = None, *, dry_run: bool = False
    ) -> RedriveReport:
        """See `JobQueue.redrive()`."""
        await self._open()
        return await self._call(self._redrive, max_records, dry_run)

    async def close(self) -> None:
        """See `JobQueue.close()`."""
        await in_thread(self._clients.close)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Self:
        try:
            await self._open()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await in_thread(self._clients.close, *exception)

    async def _call(self, call: Callable[..., T], *args: Any) -> T:
        result: T = await in_thread(call, *args)
        return result

    async def _finish(self, put: Put, clients: _WatchedClients) -> None:
        with clients.reports.here() as here:
            try:
                while not put.advance():
                    await here.news(TICK_S)
            except asyncio.CancelledError:
                put.withdraw()
                clients.has_abandoned_jobs = True
                raise


async def _run_all(
    executors: list[_TaskExecutor], stop: asyncio.Event | None, on_idle: Callable[[], bool] | None
) -> None:
    """When one of them ends, the others finish their running jobs."""
    ending = asyncio.Event()
    runs = [asyncio.create_task(_outcome(partial(e.run, ending))) for e in executors]
    try:
        while not (stop and stop.is_set()):
            ended, _ = await asyncio.wait(runs, timeout=TICK_S, return_when=asyncio.FIRST_COMPLETED)
            is_idle = all(executor.is_idle() for executor in executors)
            if ended or (on_idle is not None and is_idle and await in_thread(on_idle)):
                break
    except asyncio.CancelledError:
        for run in runs:
            run.cancel()
        raise
    finally:
        ending.set()
        errors = await asyncio.gather(*runs, return_exceptions=True)
    for error in filter(None, errors):
        raise error


async def _outcome(run: Callable[[], Any]) -> SystemExit | None:
    """A handler's SystemExit must not leave a task, or the event loop cancels the other jobs."""
    try:
        await run()
    except SystemExit as e:
        return e
    return None
