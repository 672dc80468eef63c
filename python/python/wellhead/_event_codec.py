"""Serializes the keys and events of an event store.

The methods are coroutines because serializers may be. The blocking store runs them with `at_once`.
"""

import dataclasses
import datetime
import decimal
import enum
import json
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ._callbacks import refuse_coroutine
from ._serdes import awaited
from .error import KeySerializationError, ValueDeserializationError, ValueSerializationError
from .serialization import MessageField, SerializationContext

#: A serializer or deserializer, as in `wellhead.serialization` and `wellhead.schema_registry`.
Serde = Callable[[Any, SerializationContext], Any]
Headers = Mapping[str, str | bytes | None] | Iterable[tuple[str, str | bytes | None]]


class EventCodec:
    def __init__(
        self,
        topic: str,
        format: str,
        key_serializer: Serde | None,
        value_serializer: Serde | None,
        value_deserializer: Serde | None,
    ) -> None:
        if format not in _FORMATS:
            raise ValueError(f"format: {format!r} is not one of {', '.join(_FORMATS)}")
        self._topic = topic
        self._key_serializer = key_serializer
        self._serializer = value_serializer or _FORMATS[format][0]
        self._deserializer = value_deserializer or _FORMATS[format][1]

    def require_sync(self) -> None:
        for serde in self._key_serializer, self._serializer, self._deserializer:
            refuse_coroutine(serde, "a serializer or deserializer", "use AsyncEventStore")

    async def encode_key(self, key: Any) -> bytes:
        if self._key_serializer is not None:
            context = SerializationContext(self._topic, MessageField.KEY)
            try:
                key = await awaited(self._key_serializer(key, context))
            except Exception as e:
                raise KeySerializationError(e) from e
        return _to_bytes(key, "a key")

    async def encode(
        self, events: Iterable[Any], headers: Headers
    ) -> list[tuple[bytes | None, Any]]:
        """Returns each event's value and headers, to which a serializer may add."""
        if isinstance(events, (str, bytes, bytearray, Mapping)):
            raise TypeError("expected a list of events; write [event] for a single one")
        shared: list[Any] = list(headers.items() if isinstance(headers, Mapping) else headers)
        records: list[tuple[bytes | None, Any]] = []
        for event in events:
            context = SerializationContext(self._topic, MessageField.VALUE, list(shared))
            try:
                value = None if event is None else await awaited(self._serializer(event, context))
                value = None if value is None else _to_bytes(value, "a serialized event")
            except Exception as e:
                raise ValueSerializationError(e) from e
            records.append((value, context.headers))
        return records

    async def decode(self, value: bytes | None, partition: int, offset: int, headers: Any) -> Any:
        context = SerializationContext(self._topic, MessageField.VALUE, headers)
        try:
            return None if value is None else await awaited(self._deserializer(value, context))
        except Exception as e:
            reason = f"cannot decode the event at offset {offset} of {self._topic} [{partition}]"
            raise ValueDeserializationError(ValueError(f"{reason}: {e}")) from e


def _to_bytes(value: Any, what: str) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"{what} must be str or bytes, not {type(value).__name__}")


def _to_json(event: Any, _context: SerializationContext) -> str:
    if isinstance(event, (str, bytes, bytearray, memoryview)):
        raise TypeError("pass the event as a dict, or open the store with format='text' or 'raw'")
    return _JSON.encode(event)


def _json_default(value: Any) -> Any:
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.asdict(value)
    if hasattr(type(value), "model_fields"):
        return value.model_dump(mode="json", by_alias=True)
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    raise TypeError(f"JSON cannot represent {type(value).__name__}; pass a value_serializer")


_JSON = json.JSONEncoder(ensure_ascii=False, allow_nan=False, default=_json_default)
_FORMATS: dict[str, tuple[Serde, Serde]] = {
    "json": (_to_json, lambda value, _: json.loads(value)),
    "text": (lambda event, _: event, lambda value, _: value.decode()),
    "raw": (lambda event, _: event, lambda value, _: value),
}
