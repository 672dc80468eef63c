"""Serializers and deserializers for record keys and values."""

import struct
from enum import Enum
from typing import Any, Callable, Dict, Optional, Sequence, Tuple, Union

from .._wellhead import KafkaException

__all__ = [
    "Deserializer",
    "DeserializerBuilder",
    "DoubleDeserializer",
    "DoubleSerializer",
    "IntegerDeserializer",
    "IntegerSerializer",
    "MessageField",
    "SerializationContext",
    "SerializationError",
    "Serializer",
    "SerializerBuilder",
    "StringDeserializer",
    "StringSerializer",
]

HeadersType = Union[Dict[str, Union[str, bytes, None]], Sequence[Tuple[str, Union[str, bytes, None]]]]


class MessageField(str, Enum):
    """The part of a message that is being serialized."""

    NONE = "none"
    KEY = "key"
    VALUE = "value"

    def __str__(self) -> str:
        return str(self.value)


class SerializationContext:
    """The topic, message field and headers of the data being serialized or deserialized."""

    def __init__(self, topic: str, field: MessageField, headers: Optional[HeadersType] = None) -> None:
        self.topic = topic
        self.field = field
        self.headers = headers


class SerializationError(KafkaException):
    """Serialization or deserialization failed."""


class _Serde:
    """What the clients tell both kinds."""

    def set_cluster_id_resolver(self, resolver: Callable[[], Any]) -> None:
        """Sets the function that returns the Kafka cluster ID, on which subjects may depend."""

    def close(self) -> None:
        """Releases resources."""


class Serializer(_Serde):
    """Converts an object to bytes. None stays None."""

    def __call__(self, obj: Any, ctx: Optional[SerializationContext] = None) -> Optional[bytes]:
        raise NotImplementedError


class Deserializer(_Serde):
    """Converts bytes to an object. None stays None."""

    def __call__(self, value: Optional[bytes], ctx: Optional[SerializationContext] = None) -> Any:
        raise NotImplementedError


class SerializerBuilder:
    """Builds a serializer when a client is created. The client closes it."""

    def build(self, conf: Dict[str, Any], is_key: bool) -> Tuple[Serializer, Dict[str, Any]]:
        """Returns the serializer and the client properties that it did not use."""
        raise NotImplementedError


class DeserializerBuilder:
    """Builds a deserializer when a client is created. The client closes it."""

    def build(self, conf: Dict[str, Any], is_key: bool) -> Tuple[Deserializer, Dict[str, Any]]:
        """Returns the deserializer and the client properties that it did not use."""
        raise NotImplementedError


class StringSerializer(Serializer):
    """str to bytes, as UTF-8 unless another codec is named."""

    def __init__(self, codec: str = "utf_8") -> None:
        self.codec = codec

    def __call__(self, obj: Optional[str], ctx: Optional[SerializationContext] = None) -> Optional[bytes]:
        if obj is None:
            return None
        try:
            return obj.encode(self.codec)
        except (UnicodeEncodeError, AttributeError) as e:
            raise SerializationError(str(e)) from e


class StringDeserializer(Deserializer):
    """Decodes text, by default as UTF-8."""

    def __init__(self, codec: str = "utf_8") -> None:
        self.codec = codec

    def __call__(self, value: Optional[bytes], ctx: Optional[SerializationContext] = None) -> Optional[str]:
        if value is None:
            return None
        try:
            return value.decode(self.codec)
        except (UnicodeDecodeError, AttributeError) as e:
            raise SerializationError(str(e)) from e


def _pack(layout: str, obj: Any) -> Optional[bytes]:
    if obj is None:
        return None
    try:
        return struct.pack(layout, obj)
    except struct.error as e:
        raise SerializationError(str(e)) from e


def _unpack(layout: str, value: Optional[bytes]) -> Any:
    if value is None:
        return None
    try:
        return struct.unpack(layout, value)[0]
    except struct.error as e:
        raise SerializationError(str(e)) from e


class IntegerSerializer(Serializer):
    """Encodes an int as 4 big-endian bytes, like Java's IntegerSerializer."""

    def __call__(self, obj: Optional[int], ctx: Optional[SerializationContext] = None) -> Optional[bytes]:
        return _pack(">i", obj)


class IntegerDeserializer(Deserializer):
    """Reads a big-endian 32-bit integer."""

    def __call__(self, value: Optional[bytes], ctx: Optional[SerializationContext] = None) -> Optional[int]:
        found: Optional[int] = _unpack(">i", value)
        return found


class DoubleSerializer(Serializer):
    """Encodes a float as 8 big-endian bytes, like Java's DoubleSerializer."""

    def __call__(self, obj: Optional[float], ctx: Optional[SerializationContext] = None) -> Optional[bytes]:
        return _pack(">d", obj)


class DoubleDeserializer(Deserializer):
    """Reads a big-endian 64-bit float."""

    def __call__(self, value: Optional[bytes], ctx: Optional[SerializationContext] = None) -> Optional[float]:
        found: Optional[float] = _unpack(">d", value)
        return found
