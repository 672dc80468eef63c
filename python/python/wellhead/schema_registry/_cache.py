"""What a client remembers of a registry. Threads may share it.

A schema never changes under its id, so that those stay as long as the client. What is the latest
version does change: that is forgotten after a while, or when it was not asked for in long."""

import threading
import time
from collections import OrderedDict
from typing import Any, Dict, Generic, Hashable, Optional, Tuple, TypeVar

from .._fork import PerProcess
from ._model import RegisteredSchema, Schema

V = TypeVar("V")


class Recent(Generic[V]):
    """The last `capacity` values that were used, each for `ttl` seconds at most."""

    def __init__(self, capacity: int, ttl: Optional[float] = None) -> None:
        self._capacity = max(capacity, 1)
        self._ttl = ttl
        self._lock = PerProcess(threading.Lock)
        self._kept: "OrderedDict[Hashable, Tuple[float, V]]" = OrderedDict()

    def get(self, key: Hashable) -> Optional[V]:
        with self._lock.own():
            found = self._kept.get(key)
            if found is None:
                return None
            since, value = found
            if self._ttl is not None and time.monotonic() - since >= self._ttl:
                del self._kept[key]
                return None
            self._kept.move_to_end(key)
            return value

    def put(self, key: Hashable, value: V) -> None:
        with self._lock.own():
            self._kept[key] = (time.monotonic(), value)
            self._kept.move_to_end(key)
            if len(self._kept) > self._capacity:
                self._kept.popitem(last=False)

    def drop_subject(self, subject: str) -> None:
        """Forgets what is kept under a subject, or under a tuple that begins with it."""
        with self._lock.own():
            for key in list(self._kept):
                if (key[0] if isinstance(key, tuple) else key) == subject:
                    del self._kept[key]

    def clear(self) -> None:
        with self._lock.own():
            self._kept.clear()


class SchemaCache:
    """Schemas by subject and id, by guid, and by their text. No subject is a subject, too.

    `fmt` is the form that was asked for: the text of a schema is another in each."""

    def __init__(self) -> None:
        self._lock = PerProcess(threading.Lock)
        self.clear()

    def clear(self) -> None:
        with self._lock.own():
            self._schemas: Dict[Tuple[Any, ...], Tuple[Optional[str], Schema]] = {}
            self._guids: Dict[Tuple[str, Optional[str]], Schema] = {}
            self._ids: Dict[Tuple[Optional[str], Schema], int] = {}
            self._registered: Dict[Tuple[Any, ...], RegisteredSchema] = {}

    def set_schema(
        self,
        subject: Optional[str],
        id: Optional[int],
        guid: Optional[str],
        schema: Schema,
        fmt: Optional[str] = None,
    ) -> None:
        with self._lock.own():
            if id is not None:
                self._schemas[subject, id, fmt] = (guid, schema)
                self._ids[subject, schema] = id
            if guid is not None:
                self._guids[guid, fmt] = schema

    def set_registered_schema(
        self, schema: Schema, registered: RegisteredSchema, fmt: Optional[str] = None
    ) -> None:
        """`schema` is the text that was asked for, which may differ from the registry's."""
        subject, id = registered.subject, registered.schema_id
        self.set_schema(subject, id, registered.guid, schema, fmt)
        with self._lock.own():
            self._registered[subject, "id", id, fmt] = registered
            self._registered[subject, "version", registered.version, fmt] = registered
            self._registered[subject, "schema", schema, None] = registered

    def by_id(
        self, subject: Optional[str], id: int, fmt: Optional[str] = None
    ) -> Optional[Tuple[Optional[str], Schema]]:
        return self._schemas.get((subject, id, fmt))

    def by_guid(self, guid: str, fmt: Optional[str] = None) -> Optional[Schema]:
        return self._guids.get((guid, fmt))

    def id_of(self, subject: str, schema: Schema) -> Optional[int]:
        return self._ids.get((subject, schema))

    def registered(
        self, subject: str, by: str, key: Any, fmt: Optional[str] = None
    ) -> Optional[RegisteredSchema]:
        """By `id`, `version` or `schema`."""
        return self._registered.get((subject, by, key, fmt))

    def drop(self, subject: str, version: Optional[int] = None) -> None:
        """Forgets a subject, or one version of it."""
        with self._lock.own():
            gone = [r for k, r in self._registered.items() if k[0] == subject]
            ids = {r.schema_id for r in gone if version is None or r.version == version}

            def stays(at: Optional[str], id: Optional[int]) -> bool:
                return at != subject or (version is not None and id not in ids)

            self._schemas = {k: v for k, v in self._schemas.items() if stays(k[0], k[1])}
            self._ids = {k: id for k, id in self._ids.items() if stays(k[0], id)}
            self._registered = {
                k: r for k, r in self._registered.items() if stays(k[0], r.schema_id)
            }


class ParsedSchemaCache:
    """A thread-safe cache of parsed schemas."""

    def __init__(self) -> None:
        self.parsed_schemas: Dict[Schema, Any] = {}

    def set(self, schema: Schema, parsed_schema: Any) -> None:
        self.parsed_schemas[schema] = parsed_schema

    def get_parsed_schema(self, schema: Schema) -> Any:
        """Returns the parsed schema, or None if it is not cached."""
        return self.parsed_schemas.get(schema)

    def clear(self) -> None:
        self.parsed_schemas.clear()
