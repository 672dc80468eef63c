"""`EventStore`: reads one key's history, and appends to it only if it has not changed."""

import enum
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Any, Final, NamedTuple, TypeVar

from ._broker import Bootstrap, borrow, give_back, nearest_cluster
from ._conf import _text
from ._event_codec import EventCodec, Headers, Serde
from ._serdes import at_once
from ._wellhead import KafkaError, KafkaException, Version, _EventStore, _Operation
from .admin import AdminClient

S = TypeVar("S", bound="EventStore")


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


class RecordedEvent(NamedTuple):
    """An event with the metadata of its record. The timestamp is in milliseconds."""

    value: Any
    partition: int
    offset: int
    timestamp: int
    headers: list[tuple[str, bytes | None]]


class _EventsAndVersion(NamedTuple):
    events: list[Any]
    version: Version


class History(_EventsAndVersion):
    """The result of a read, which unpacks as `events, version`."""

    #: Retention, compaction or `delete_records` may have removed some of the requested events.
    partial: bool
    #: The same events, with their metadata.
    records: list[RecordedEvent]

    def __repr__(self) -> str:
        return f"History(events={self.events!r}, version={self.version!r}, partial={self.partial})"


class BaseEventStore:
    """What the blocking and the asyncio store share. They differ in `_wait`."""

    def __init__(
        self,
        topic: str,
        bootstrap: Bootstrap | None = None,
        *,
        format: str = "json",
        key_serializer: Serde | None = None,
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
        serdes = key_serializer, value_serializer, value_deserializer
        self._codec = EventCodec(topic, format, *serdes)
        self._native: _EventStore | None = None
        config = config or {}
        configs = [(name, _text(value)) for name, value in (topic_config or {}).items()]
        options = create, partitions, replication_factor, configs, timeout
        with ExitStack() as resources:
            cluster = bootstrap or config.get("bootstrap.servers") or nearest_cluster()
            address, broker = borrow(cluster)
            resources.callback(give_back, broker)
            self._admin = AdminClient({**config, "bootstrap.servers": address})
            resources.callback(self._admin.close)
            self._start_open = partial(_EventStore.open, self._admin._admin, topic, *options)
            self._initialize()
            self._resources = resources.pop_all()

    def _initialize(self) -> None:
        raise NotImplementedError

    async def _wait(self, operation: _Operation) -> Any:
        raise NotImplementedError

    async def _run(self, operation: _Operation) -> Any:
        try:
            return await self._wait(operation)
        except KafkaException as e:
            raise _EXCEPTIONS.get(e.args[0].code(), KafkaException)(*e.args) from None
        finally:
            operation.cancel()

    async def _open(self) -> _EventStore:
        self._admin._check("EventStore")
        native: _EventStore = self._native or await self._run(self._start_open())
        self._native = self._native or native
        return self._native

    async def _read(
        self, key: Any, after: Version | None, last: int | None, timeout: float | None
    ) -> History:
        if last is not None and last < 0:
            raise ValueError(f"last must not be negative: {last}")
        native, key = await self._open(), await self._codec.encode_key(key)
        operation = native.read(key, after, last, self._timeout if timeout is None else timeout)
        rows, version, is_partial = await self._run(operation)
        records = []
        for value, partition, offset, timestamp, headers in rows:
            event = await self._codec.decode(value, partition, offset, headers)
            records.append(RecordedEvent(event, partition, offset, timestamp, headers))
        history = History([record.value for record in records], version)
        history.partial, history.records = is_partial, records
        return history

    async def _append(
        self,
        key: Any,
        events: Iterable[Any],
        expected: Version | Expected,
        headers: Headers | None,
        timestamp: int,
        timeout: float | None,
    ) -> Version:
        if not isinstance(expected, (Version, Expected)):
            raise TypeError(f"expected must be a wellhead.Version, NEW or ANY, not {expected!r}")
        native, key = await self._open(), await self._codec.encode_key(key)
        records = await self._codec.encode(events, headers or ())
        version = expected if isinstance(expected, Version) else None
        timeout = self._timeout if timeout is None else timeout
        operation = native.append(key, records, timestamp, version, expected is ANY, timeout)
        appended: Version = await self._run(operation)
        return appended


class EventStore(BaseEventStore):
    """The events of a topic, by key. One store serves any number of threads.

        with wellhead.EventStore("accounts", "embedded://./data") as store:
            events, version = store.read("ann")
            store.append("ann", [{"cents": 100}], expected=version)

    `bootstrap` is `embedded://DIRECTORY`, a `Broker`, or a cluster's `HOST:PORT`, and `config` has
    client properties. A missing topic is created with `partitions`, `replication_factor` and
    `topic_config`. `format` is "json", "text" or "raw", unless serializers replace it. `timeout`
    limits each call with its retries, in seconds. See docs/reference/event-store.md.
    """

    def read(
        self,
        key: Any,
        *,
        after: Version | None = None,
        last: int | None = None,
        timeout: float | None = None,
    ) -> History:
        """Returns a key's committed events, oldest first, and its version.

        `after` omits the events up to that version, and `last` keeps only that many of the latest.
        """
        return at_once(self._read(key, after, last, timeout))

    def append(
        self,
        key: Any,
        events: Iterable[Any],
        *,
        expected: Version | Expected,
        headers: Headers | None = None,
        timestamp: int = 0,
        timeout: float | None = None,
    ) -> Version:
        """Appends all events or none, and returns the new version once they are committed.

        `expected` is a version, `NEW` or `ANY`; a key in another state raises `VersionConflict`.
        After `OutcomeUnknown` or Ctrl-C the events may be committed; after any other error they
        are not. Each event gets `headers` and `timestamp`, in milliseconds (0: the current time).
        """
        return at_once(self._append(key, events, expected, headers, timestamp, timeout))

    def close(self) -> None:
        """Fails the calls in progress, and closes the embedded broker if the store opened it."""
        self._resources.close()

    def __enter__(self: S) -> S:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _initialize(self) -> None:
        self._codec.require_sync()
        at_once(self._open())

    async def _wait(self, operation: _Operation) -> Any:
        return operation.wait()
