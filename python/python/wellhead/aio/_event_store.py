"""`AsyncEventStore`: the event store for asyncio."""

import asyncio
from collections.abc import Generator, Iterable
from functools import partial
from typing import Any, TypeVar

from .._event_codec import Headers
from .._event_store import BaseEventStore, Expected, History
from .._wellhead import Version, _Operation, _WakeQueue
from ._watch import Watch, _settle, in_loop, in_thread

S = TypeVar("S", bound="AsyncEventStore")


class AsyncEventStore(BaseEventStore):
    """An `EventStore` for any number of tasks. Its serializers may be coroutine functions.

    It connects in `async with`, when it is awaited, or in its first call. Cancelling an append
    stops its retries, and leaves its outcome unknown.
    """

    async def read(
        self,
        key: Any,
        *,
        after: Version | None = None,
        last: int | None = None,
        timeout: float | None = None,
    ) -> History:
        """See `EventStore.read()`."""
        return await self._read(key, after, last, timeout)

    async def append(
        self,
        key: Any,
        events: Iterable[Any],
        *,
        expected: Version | Expected,
        headers: Headers | None = None,
        timestamp: int = 0,
        timeout: float | None = None,
    ) -> Version:
        """See `EventStore.append()`."""
        return await self._append(key, events, expected, headers, timestamp, timeout)

    async def close(self) -> None:
        """See `EventStore.close()`."""
        await in_thread(self._resources.close)

    def __await__(self: S) -> Generator[Any, None, S]:
        return self.__aenter__().__await__()

    async def __aenter__(self: S) -> S:
        try:
            await self._open()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _initialize(self) -> None:
        self._queue = _WakeQueue()
        self._waiters: dict[int, asyncio.Future[None]] = {}
        self._watch = Watch(self._queue.fileno(), partial(_wake, self._queue, self._waiters))

    async def _wait(self, operation: _Operation) -> Any:
        token = id(operation)
        with self._watch.here() as here:
            try:
                while True:
                    waiter = self._waiters[token] = here.loop.create_future()
                    if (result := operation.poll(self._queue, token)) is not None:
                        return result
                    await waiter
            finally:
                self._waiters.pop(token, None)


def _wake(queue: _WakeQueue, waiters: dict[int, asyncio.Future[None]]) -> None:
    loop = asyncio.get_running_loop()
    for waiter in filter(None, map(waiters.get, queue.take())):
        if waiter.get_loop() is loop:
            _settle(waiter)
        else:
            in_loop(waiter.get_loop(), _settle, waiter)
