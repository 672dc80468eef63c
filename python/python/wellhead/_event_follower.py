"""Followers of an event store, and the changes that they deliver."""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from typing import Any, Self

from ._event_codec import EventCodec, RecordedEvent
from ._serdes import at_once
from ._wellhead import _Follower


@dataclass(frozen=True)
class Appended:
    """A committed event, with its key and the metadata of its record."""

    key: Any
    event: Any
    record: RecordedEvent


@dataclass(frozen=True)
class Erased:
    """The key's earlier events were erased. Delete what you have derived from them."""

    key: Any


@contextmanager
def sole_caller(lock: threading.Lock) -> Iterator[None]:
    """Two callers would both decode one change, and then take two."""
    if not lock.acquire(blocking=False):
        raise RuntimeError("another thread or task is using this follower; give each its own")
    try:
        yield
    finally:
        lock.release()


async def take_change(native: _Follower, codec: EventCodec) -> Appended | Erased | None:
    """A change that cannot be decoded is not taken, so the position stays before it."""
    if (next_change := native.peek()) is None:
        return None
    try:
        key, row = await codec.decode_key(next_change[0]), next_change[1]
        record = None if row is None else await codec.decode(row)
    except Exception:
        native.rewind()
        raise
    change = Erased(key) if record is None else Appended(key, record.value, record)
    return change if native.pop() else None


class Follower:
    """An endless iterator over changes, from `EventStore.follow()`. It serves one thread.

    After an exception, the next call continues at the same position.
    """

    def __init__(
        self,
        codec: EventCodec,
        errors: Callable[[], AbstractContextManager[None]],
        native: _Follower,
    ) -> None:
        self._codec, self._errors, self._native = codec, errors, native
        self._lock = threading.Lock()

    @property
    def position(self) -> str:
        """The position after the changes that were returned. Save it with their effects."""
        return self._native.position()

    def poll(self, timeout: float | None = None) -> Appended | Erased | None:
        """Returns the next change, or None after `timeout` seconds or once it is closed."""
        with sole_caller(self._lock):
            with self._errors():
                is_ready = self._native.wait(timeout)
            return at_once(take_change(self._native, self._codec)) if is_ready else None

    def close(self) -> None:
        """Stops reading, and ends the iteration. Any thread may call it."""
        self._native.close()

    def __iter__(self) -> Iterator[Appended | Erased]:
        return self

    def __next__(self) -> Appended | Erased:
        if (change := self.poll()) is None:
            raise StopIteration
        return change

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
