"""`AsyncEventStore`: the event store for asyncio."""

import asyncio
import datetime
import threading
from collections.abc import AsyncIterator, Generator, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Self, cast

from .._event_codec import Headers
from .._event_follower import Appended, Erased, sole_caller, take_change
from .._event_store import (
    BaseEventStore,
    Erasure,
    Expected,
    History,
    StoreClients,
    specific_errors,
)
from .._wellhead import Version, _Follower, _Operation, _WakeQueue
from ._watch import Turns, Watch, _settle, in_loop, in_thread


class _WatchedClients(StoreClients):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._queue = _WakeQueue()
        self._waiters: dict[int, asyncio.Future[None]] = {}
        self._watch = Watch(self._queue.fileno(), partial(_wake, self._queue, self._waiters))

    async def wait(self, operation: _Operation | _Follower) -> Any:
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


class AsyncEventStore(BaseEventStore):
    """An `EventStore` for any number of tasks. Its serializers may be coroutine functions.

    It connects in `async with`, when it is awaited, or in its first call. Cancelling an append
    stops its retries, and leaves its outcome unknown.
    """

    _clients_type = _WatchedClients

    async def read(
        self,
        key: Any,
        *,
        after: Version | None = None,
        last: int | None = None,
        limit: int | None = None,
        timeout: float | None = None,
    ) -> History:
        """See `EventStore.read()`."""
        return await self._read(key, after, last, limit, timeout)

    async def pages(
        self, key: Any, *, after: Version | None = None, limit: int = 1000
    ) -> AsyncIterator[History]:
        """See `EventStore.pages()`."""
        while True:
            page = await self.read(key, after=after, limit=limit)
            after, more = page.version, page.more
            yield page
            if not more:
                return

    def follow(self, key: Any = None, *, after: str | Version | None = None) -> "AsyncFollower":
        """See `EventStore.follow()`."""
        return AsyncFollower(self, key, after)

    async def append(
        self,
        key: Any,
        events: Iterable[Any],
        *,
        expected: Version | Expected,
        headers: Headers | None = None,
        timestamp: int | datetime.datetime = 0,
        timeout: float | None = None,
    ) -> Version:
        """See `EventStore.append()`."""
        return await self._append(key, events, expected, headers, timestamp, timeout)

    async def erase(self, key: Any, *, timeout: float | None = None) -> Erasure:
        """See `EventStore.erase()`."""
        return await self._erase(key, timeout)

    async def close(self) -> None:
        """See `EventStore.close()`."""
        await in_thread(self._clients.close)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Self:
        try:
            await self._clients.get().store()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class AsyncFollower:
    """A `Follower` for `async for`, from `AsyncEventStore.follow()`. It serves one task.

    Cancelling a call loses no change.
    """

    def __init__(self, store: AsyncEventStore, key: Any, after: str | Version | None) -> None:
        self._store, self._key, self._after = store, key, after
        self._native: _Follower | None = None
        self._is_closed, self._turns, self._lock = False, Turns(), threading.Lock()

    @property
    def position(self) -> str:
        """See `Follower.position`."""
        return str(self._after or "") if self._native is None else self._native.position()

    async def poll(self, timeout: float | None = None) -> Appended | Erased | None:
        """See `Follower.poll()`."""
        with sole_caller(self._lock):
            if self._native is None and not self._is_closed:
                self._native = await self._store._follow(self._key, self._after)
            if self._native is None or self._is_closed:
                return None
            with specific_errors():
                await self._wait(self._native, None if timeout is None or timeout < 0 else timeout)
            return await take_change(self._native, self._store._codec)

    async def _wait(self, native: _Follower, timeout: float | None) -> None:
        if self._turns.due(asyncio.get_running_loop()):
            await asyncio.sleep(0)
        if not native.wait(0):
            clients = cast(_WatchedClients, self._store._clients.get())
            with suppress(TimeoutError):
                await asyncio.wait_for(clients.wait(native), timeout)

    async def close(self) -> None:
        """Stops reading, and ends the iteration. Any task may call it."""
        self._is_closed = True
        if self._native is not None:
            self._native.close()

    def __aiter__(self) -> AsyncIterator[Appended | Erased]:
        return self

    async def __anext__(self) -> Appended | Erased:
        if (change := await self.poll()) is None:
            raise StopAsyncIteration
        return change

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


def _wake(queue: _WakeQueue, waiters: dict[int, asyncio.Future[None]]) -> None:
    loop = asyncio.get_running_loop()
    for waiter in filter(None, map(waiters.get, queue.take())):
        if waiter.get_loop() is loop:
            _settle(waiter)
        else:
            in_loop(waiter.get_loop(), _settle, waiter)
