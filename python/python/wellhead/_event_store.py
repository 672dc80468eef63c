"""`EventStore`: reads one key's history, and appends to it only if it has not changed."""

import datetime
import enum
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple, Self

from ._broker import Bootstrap, nearest_cluster
from ._conf import _text, resolve_paths
from ._event_codec import EventCodec, Headers, Serde
from ._event_codec import RecordedEvent as RecordedEvent
from ._event_follower import Follower
from ._event_json import EventTypes
from ._reopen import Reopening
from ._serdes import at_once
from ._wellhead import KafkaError, KafkaException, Version, _EventStore, _Follower, _Operation
from .admin import AdminClient

_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


class Expected(enum.Enum):
    NEW = "the key has no events"
    ANY = "the append is unconditional"


NEW: Final = Expected.NEW
ANY: Final = Expected.ANY


class VersionConflict(KafkaException):
    """The key has changed, so nothing was appended. Read it and decide again."""


class ForeignVersion(KafkaException):
    """The version belongs to another key or topic, or to a deleted topic of the same name."""


class StaleVersion(KafkaException):
    """The version is no longer part of the log, as after a restore. Discard its snapshot."""


class OutcomeUnknown(KafkaException):
    """The events may be committed, now or later. Read the key before repeating the command."""


_EXCEPTIONS: dict[int, type[KafkaException]] = {
    KafkaError.VERSION_CONFLICT: VersionConflict,
    KafkaError.FOREIGN_VERSION: ForeignVersion,
    KafkaError.STALE_VERSION: StaleVersion,
    KafkaError.APPEND_OUTCOME_UNKNOWN: OutcomeUnknown,
}


def _specific(error: KafkaException) -> KafkaException:
    return _EXCEPTIONS.get(error.args[0].code(), KafkaException)(*error.args)


@contextmanager
def specific_errors() -> Iterator[None]:
    try:
        yield
    except KafkaException as e:
        raise _specific(e) from None


class _EventsAndVersion(NamedTuple):
    events: list[Any]
    version: Version


class History(_EventsAndVersion):
    """The result of a read, which unpacks as `events, version`."""

    #: Retention, compaction or `delete_records` may have removed some of the requested events.
    partial: bool
    #: `limit` has left out later events. The version continues the read, and fails an append.
    more: bool = False
    #: The same events, with their metadata.
    records: list[RecordedEvent]

    def __repr__(self) -> str:
        return f"History(events={self.events!r}, version={self.version!r}, partial={self.partial})"


@dataclass(frozen=True)
class Erasure:
    """The result of `EventStore.erase()`."""

    #: The key had events just before.
    existed: bool
    #: The topics that stored queries have derived from the store. They may still hold its data.
    derived_topics: list[str]
    #: The stored sinks that have written the store or those topics to other systems.
    sinks: list[str]


class StoreClients:
    """What a store has open in one process."""

    def __init__(
        self,
        config: Mapping[str, Any],
        options: tuple[Any, ...],
        address: str,
        resources: ExitStack,
    ) -> None:
        admin = resources.enter_context(AdminClient({**config, "bootstrap.servers": address}))
        self._admin, self._options = admin, options
        self._native: _EventStore | None = None

    async def wait(self, operation: _Operation) -> Any:
        return operation.wait()

    async def run(self, operation: _Operation) -> Any:
        try:
            return await self.wait(operation)
        except KafkaException as e:
            raise _specific(e) from None
        finally:
            operation.cancel()

    async def store(self) -> _EventStore:
        if self._native is None:
            native = await self.run(_EventStore.open(self._admin._admin, *self._options))
            self._native = self._native or native
        return self._native


class BaseEventStore:
    """What the blocking and the asyncio store share. Their clients differ in `wait`."""

    _clients_type: Callable[..., StoreClients] = StoreClients

    def __init__(
        self,
        topic: str,
        bootstrap: Bootstrap | None = None,
        *,
        types: EventTypes | None = None,
        fallback: Callable[[RecordedEvent], Any] | None = None,
        format: str = "json",
        key_serializer: Serde | None = None,
        key_deserializer: Serde | None = None,
        value_serializer: Serde | None = None,
        value_deserializer: Serde | None = None,
        create: bool = True,
        partitions: int = -1,
        replication_factor: int = -1,
        topic_config: Mapping[str, Any] | None = None,
        config: Mapping[str, Any] | None = None,
        timeout: float = 30.0,
    ) -> None:
        self.topic, self._timeout = topic, timeout
        serdes = key_serializer, key_deserializer, value_serializer, value_deserializer
        self._codec = EventCodec(topic, format, types, fallback, *serdes)
        config = config or {}
        configs = [(name, _text(value)) for name, value in (topic_config or {}).items()]
        options = topic, create, partitions, replication_factor, configs, timeout
        cluster = bootstrap or config.get("bootstrap.servers") or nearest_cluster()
        open_clients = partial(self._clients_type, resolve_paths(config), options)
        self._clients = Reopening("EventStore", cluster, open_clients)
        try:
            self._initialize()
        except BaseException:
            self._clients.close()
            raise

    def _initialize(self) -> None:
        pass

    async def _read(
        self,
        key: Any,
        after: Version | None,
        last: int | None,
        limit: int | None,
        timeout: float | None,
    ) -> History:
        if last is not None and last < 0:
            raise ValueError(f"last must not be negative: {last}")
        if limit is not None and limit < 1:
            raise ValueError(f"limit must be at least 1: {limit}")
        clients = self._clients.get()
        native, key = await clients.store(), await self._codec.encode_key(key)
        timeout = self._timeout if timeout is None else timeout
        read = native.read(key, after, last, limit, timeout)
        rows, version, is_partial, more = await clients.run(read)
        records = [await self._codec.decode(row) for row in rows]
        history = History([record.value for record in records], version)
        history.partial, history.more, history.records = is_partial, more, records
        return history

    async def _follow(self, key: Any, after: str | Version | None) -> _Follower:
        native = await self._clients.get().store()
        key = None if key is None else await self._codec.encode_key(key)
        with specific_errors():
            return native.follow(key, str(after) if after else None, self._timeout)

    async def _append(
        self,
        key: Any,
        events: Iterable[Any],
        expected: Version | Expected,
        headers: Headers | None,
        timestamp: int | datetime.datetime,
        timeout: float | None,
    ) -> Version:
        if not isinstance(expected, (Version, Expected)):
            raise TypeError(f"expected must be a wellhead.Version, NEW or ANY, not {expected!r}")
        timestamp = timestamp if type(timestamp) is int else _milliseconds(timestamp)
        clients = self._clients.get()
        native, key = await clients.store(), await self._codec.encode_key(key)
        records = await self._codec.encode(events, headers or ())
        version = expected if isinstance(expected, Version) else None
        timeout = self._timeout if timeout is None else timeout
        operation = native.append(key, records, timestamp, version, expected is ANY, timeout)
        appended: Version = await clients.run(operation)
        return appended

    async def _erase(self, key: Any, timeout: float | None) -> Erasure:
        clients = self._clients.get()
        native, key = await clients.store(), await self._codec.encode_key(key)
        operation = native.erase(key, self._timeout if timeout is None else timeout)
        return Erasure(*await clients.run(operation))


def _milliseconds(timestamp: int | datetime.datetime) -> int:
    if isinstance(timestamp, float):
        raise TypeError("timestamp must be a datetime or whole milliseconds, not float seconds")
    if not isinstance(timestamp, datetime.datetime):
        return timestamp
    if timestamp.utcoffset() is None:
        raise ValueError("timestamp needs a time zone; use datetime.now(timezone.utc)")
    if (milliseconds := (timestamp - _EPOCH) // datetime.timedelta(milliseconds=1)) < 1:
        raise ValueError(f"timestamp must be after the start of 1970: {timestamp}")
    return milliseconds


class EventStore(BaseEventStore):
    """The events of a topic, by key. One store serves any number of threads.

        with wellhead.EventStore("accounts", "embedded://./data") as store:
            events, version = store.read("ann")
            store.append("ann", [{"cents": 100}], expected=version)

    `bootstrap` is `embedded://DIRECTORY`, a `Broker`, or a cluster's `HOST:PORT`, and `config` has
    client properties. A missing topic is created with `partitions`, `replication_factor` and
    `topic_config`. `timeout` limits each call with its retries, in seconds.

    `types` lists the classes of the events, or maps stored names to them. Without it, `format` is
    "json", "text" or "raw", unless serializers replace it. `fallback(record)` gets each record that
    cannot be decoded, with its value as bytes, and returns the event to use instead.

    A forked child reconnects when it first uses the store. See docs/reference/event-store.md.
    """

    def read(
        self,
        key: Any,
        *,
        after: Version | None = None,
        last: int | None = None,
        limit: int | None = None,
        timeout: float | None = None,
    ) -> History:
        """Returns a key's committed events, oldest first, and its version.

        `after` omits the events up to that version. `last` keeps only that many of the latest, or
        `limit` that many of the first.
        """
        return at_once(self._read(key, after, last, limit, timeout))

    def pages(
        self, key: Any, *, after: Version | None = None, limit: int = 1000
    ) -> Iterator[History]:
        """Reads a key in pages of at most `limit` events. The last one has its current version."""
        while True:
            page = self.read(key, after=after, limit=limit)
            after, more = page.version, page.more
            yield page
            if not more:
                return

    def follow(self, key: Any = None, *, after: str | Version | None = None) -> Follower:
        """Delivers the committed events of one key or of all, and then waits for new ones.

        `after` is a follower's `position`, or a version of the key. The default is the start.
        """
        return Follower(self._codec, specific_errors, at_once(self._follow(key, after)))

    def append(
        self,
        key: Any,
        events: Iterable[Any],
        *,
        expected: Version | Expected,
        headers: Headers | None = None,
        timestamp: int | datetime.datetime = 0,
        timeout: float | None = None,
    ) -> Version:
        """Appends all events or none, and returns the new version once they are committed.

        `expected` is a version, `NEW` or `ANY`; a key in another state raises `VersionConflict`.
        After `OutcomeUnknown` or Ctrl-C the events may be committed; after any other error they
        are not. Each event gets `headers` and `timestamp`, which is an aware datetime or
        milliseconds (0: the current time). `NewEvent` gives an event an id.
        """
        return at_once(self._append(key, events, expected, headers, timestamp, timeout))

    def erase(self, key: Any, *, timeout: float | None = None) -> Erasure:
        """Erases all events of a key for good. It needs the ACLs Delete, Read and Write.

        Reads omit the events at once, and the brokers then remove their bytes. The key itself stays
        in a marker. After `OutcomeUnknown`, call it again.
        """
        return at_once(self._erase(key, timeout))

    def close(self) -> None:
        """Fails the calls in progress, and closes the embedded broker if the store opened it."""
        self._clients.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _initialize(self) -> None:
        self._codec.require_sync()
        at_once(self._clients.get().store())
