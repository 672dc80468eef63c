"""Serializes the keys and events of an event store.

The methods are coroutines because serializers may be. The blocking store runs them with `at_once`.
"""

import dataclasses
import json
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from ._callbacks import refuse_coroutine
from ._event_classes import describe, is_event_class
from ._event_json import EventTypes, TypedJson, encode_untyped
from ._record_classes import iterates_over_fields
from ._serdes import awaited
from .error import (
    KeyDeserializationError,
    KeySerializationError,
    ValueDeserializationError,
    ValueSerializationError,
)
from .serialization import MessageField, SerializationContext

#: A serializer or deserializer, as in `wellhead.serialization` and `wellhead.schema_registry`.
Serde = Callable[[Any, SerializationContext], Any]
Headers = Mapping[str, str | bytes | None] | Iterable[tuple[str, str | bytes | None]]
#: An event's value and headers, and its type, id and content type if it has any.
Encoded = tuple[bytes | None, Any, tuple[str | None, str | None, str | None] | None]

_CONTENT_TYPES = {"json": "application/json", "text": "text/plain; charset=utf-8", "raw": None}


@dataclasses.dataclass(frozen=True)
class NewEvent:
    """An event to append, with an id or a type.

    A conditional append with ids can be repeated, and is stored once. `type` is for a value that
    has no class, such as a dict.
    """

    value: Any
    _: dataclasses.KW_ONLY
    id: str | uuid.UUID | None = None
    type: str | None = None


class RecordedEvent(NamedTuple):
    """An event with the metadata of its record. The timestamp is in milliseconds."""

    value: Any
    partition: int
    offset: int
    timestamp: int
    headers: list[tuple[str, bytes | None]]

    @property
    def type(self) -> str | None:
        """The header `ce_type`."""
        return _text_header(self.headers, "ce_type")

    @property
    def id(self) -> str | None:
        """The header `ce_id`."""
        return _text_header(self.headers, "ce_id")


@dataclasses.dataclass
class EventCodec:
    topic: str
    format: str
    types: dataclasses.InitVar[EventTypes | None]
    fallback: Callable[[RecordedEvent], Any] | None
    key_serializer: Serde | None
    key_deserializer: Serde | None
    serializer: Serde | None
    deserializer: Serde | None

    def __post_init__(self, types: EventTypes | None) -> None:
        if self.format not in _CONTENT_TYPES:
            raise ValueError(f"format: {self.format!r} is not one of {', '.join(_CONTENT_TYPES)}")
        if types is not None and (self.format != "json" or self.serializer or self.deserializer):
            raise ValueError(
                "types needs the format 'json', without a value serializer or deserializer. "
                "For another encoding, append NewEvent(value, type=...)"
            )
        if self.fallback is not None and not callable(self.fallback):
            raise TypeError("fallback must be a function that takes a RecordedEvent")
        self._typed = None if types is None else TypedJson(types)
        self._content_type = None if self.serializer else _CONTENT_TYPES[self.format]

    def require_sync(self) -> None:
        for serde in self.key_serializer, self.key_deserializer, self.serializer, self.deserializer:
            refuse_coroutine(serde, "a serializer or deserializer", "use AsyncEventStore")
        refuse_coroutine(self.fallback, "fallback", "use AsyncEventStore")

    async def encode_key(self, key: Any) -> bytes:
        if self.key_serializer is not None:
            context = SerializationContext(self.topic, MessageField.KEY)
            try:
                key = await awaited(self.key_serializer(key, context))
            except Exception as e:
                raise KeySerializationError(e) from e
        elif type(key) is int or isinstance(key, uuid.UUID):
            key = str(key)
        return _to_bytes(key, "a key must be str, bytes, int or UUID")

    async def decode_key(self, key: bytes | None) -> Any:
        if key is None:
            return None
        if self.key_deserializer is None:
            try:
                return key.decode()
            except UnicodeDecodeError:
                return key
        try:
            context = SerializationContext(self.topic, MessageField.KEY)
            return await awaited(self.key_deserializer(key, context))
        except Exception as e:
            raise KeyDeserializationError(e) from e

    async def encode(self, events: Iterable[Any], headers: Headers) -> list[Encoded]:
        if type(events) is not list and _is_single_event(events):
            raise TypeError(
                f"expected a list of events, not {type(events).__name__}: write [event] for a "
                "single one, and convert a row or a data frame to dicts"
            )
        shared: list[Any] = list(headers.items() if isinstance(headers, Mapping) else headers)
        records: list[Encoded] = []
        for event in events:
            event_id = given_type = class_name = None
            if isinstance(event, NewEvent):
                event, event_id, given_type = event.value, _id_text(event.id), event.type
                if given_type is not None and self._typed is not None:
                    raise TypeError("a store with types takes an event's type from its class")
            value, own_headers = event, shared
            try:
                if event is None:
                    pass
                elif self.serializer is not None:
                    context = SerializationContext(self.topic, MessageField.VALUE, list(shared))
                    value = await awaited(self.serializer(event, context))
                    own_headers = context.headers  # type: ignore[assignment]
                elif self._typed is not None:
                    value, given_type = self._typed.encode(event)
                elif self.format == "json":
                    value, class_name = encode_untyped(event)
                if value is not None:
                    value = _to_bytes(value, "a serialized event must be str or bytes")
            except Exception as e:
                raise ValueSerializationError(e) from e
            if class_name and given_type is None and all(h[0] != "ce_type" for h in shared):
                given_type = class_name
            attributes = None
            if given_type is not None or event_id is not None:
                is_described = given_type is not None and value is not None
                attributes = given_type, event_id, self._content_type if is_described else None
            if records and self._typed is not None and any(h[0] == "ce_id" for h in shared):
                raise ValueError("events cannot share the header ce_id: use NewEvent(event, id=...)")
            records.append((value, own_headers, attributes))
        return records

    async def decode(self, row: tuple[bytes | None, int, int, int, Any]) -> RecordedEvent:
        value, partition, offset, timestamp, headers = row
        event: Any = value
        try:
            if value is None:
                pass
            elif self.deserializer is not None:
                context = SerializationContext(self.topic, MessageField.VALUE, headers)
                event = await awaited(self.deserializer(value, context))
            elif self._typed is not None:
                event = self._typed.decode(value, _text_header(headers, "ce_type"))
            elif self.format != "raw":
                event = json.loads(value) if self.format == "json" else value.decode()
        except Exception as e:
            if self.fallback is None:
                reason = (
                    f"cannot decode the event at offset {offset} of {self.topic} [{partition}]: "
                    f"{describe(e)}. To read past it, open the store with a fallback"
                )
                raise ValueDeserializationError(ValueError(reason)) from e
            event = await awaited(self.fallback(RecordedEvent(*row)))
        return RecordedEvent(event, partition, offset, timestamp, headers)


def _is_single_event(events: Any) -> bool:
    """A model iterates over its fields, unless its class defines what to iterate over."""
    if is_event_class(type(events)):
        iterate = getattr(type(events), "__iter__", None)
        return getattr(iterate, "__module__", "pydantic").partition(".")[0] == "pydantic"
    return isinstance(events, (str, bytes, bytearray, memoryview)) or iterates_over_fields(events)


def _id_text(event_id: Any) -> str | None:
    if event_id is None or isinstance(event_id, str):
        return event_id
    if isinstance(event_id, uuid.UUID):
        return str(event_id)
    raise TypeError(f"an event's id must be str or UUID, not {type(event_id).__name__}")


def _text_header(headers: list[tuple[str, bytes | None]], name: str) -> str | None:
    value = dict(headers).get(name)
    return None if value is None else value.decode(errors="replace")


def _to_bytes(value: Any, requirement: str) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"{requirement}, not {type(value).__name__}")
