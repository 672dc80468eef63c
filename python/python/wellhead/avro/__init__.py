"""The legacy `AvroProducer` and `AvroConsumer`. Requires `wellhead[avro]`.

New code should use `SerializingProducer` with `wellhead.schema_registry.avro`.
"""

import warnings
from typing import Any, Dict, Optional, Tuple

from .._clients import Consumer, Producer
from .._wellhead import Message
from .cached_schema_registry_client import CachedSchemaRegistryClient
from .error import ClientError
from .load import load, loads
from .serializer import KeySerializerError, SerializerError, ValueSerializerError
from .serializer.message_serializer import MessageSerializer

__all__ = [
    "AvroConsumer",
    "AvroProducer",
    "CachedSchemaRegistryClient",
    "ClientError",
    "KeySerializerError",
    "MessageSerializer",
    "SerializerError",
    "ValueSerializerError",
    "load",
    "loads",
]

_PREFIX = "schema.registry."


def _split(config: Dict[str, Any], registry: Any) -> Tuple[Any, Dict[str, Any]]:
    """The registry's client, and what is left for Kafka's."""
    conf = {k[len(_PREFIX) :]: v for k, v in config.items() if k.startswith(_PREFIX)}
    rest = {k: v for k, v in config.items() if not k.startswith(_PREFIX)}
    if registry is not None:
        if conf.get("url") is not None:
            raise ValueError("Cannot pass schema_registry along with schema.registry.url config")
        return registry, rest
    if conf.get("basic.auth.credentials.source") == "SASL_INHERIT":
        conf["sasl.mechanism"] = config.get("sasl.mechanism", config.get("sasl.mechanisms", ""))
        conf["sasl.username"] = config.get("sasl.username", "")
        conf["sasl.password"] = config.get("sasl.password", "")
    if "auto.register.schemas" in rest:
        conf["auto.register.schemas"] = rest.pop("auto.register.schemas")
    return CachedSchemaRegistryClient(conf), rest


def _old(name: str, instead: str) -> None:
    text = f"{name} has been deprecated. Use {instead} instead."
    warnings.warn(text, DeprecationWarning, stacklevel=3)


class AvroProducer(Producer):
    """Produces Avro records. Create schemas with `loads` or `load`."""

    def __init__(
        self,
        config: Dict[str, Any],
        default_key_schema: Any = None,
        default_value_schema: Any = None,
        schema_registry: Any = None,
        **kwargs: Any,
    ) -> None:
        _old("AvroProducer", "AvroSerializer")
        registry, rest = _split(config, schema_registry)
        super().__init__({**rest, **kwargs})
        self._serializer = MessageSerializer(registry)
        self._key_schema = default_key_schema
        self._value_schema = default_value_schema

    def produce(self, **kwargs: Any) -> None:  # type: ignore[override]
        """Like Producer.produce. `key_schema` and `value_schema` override the default schemas."""
        key_schema = kwargs.pop("key_schema", self._key_schema)
        value_schema = kwargs.pop("value_schema", self._value_schema)
        topic = kwargs.pop("topic", None)
        if not topic:
            raise ClientError("Topic name not specified.")
        value, key = kwargs.pop("value", None), kwargs.pop("key", None)
        encode = self._serializer.encode_record_with_schema
        if value is not None:
            if not value_schema:
                raise ValueSerializerError("Avro schema required for values")
            value = encode(topic, value_schema, value)
        if key is not None:
            if not key_schema:
                raise KeySerializerError("Avro schema required for key")
            key = encode(topic, key_schema, key, True)
        super().produce(topic, value, key, **kwargs)


class AvroConsumer(Consumer):
    """Consumes Avro records."""

    def __init__(
        self,
        config: Dict[str, Any],
        schema_registry: Any = None,
        reader_key_schema: Any = None,
        reader_value_schema: Any = None,
        **kwargs: Any,
    ) -> None:
        _old("AvroConsumer", "AvroDeserializer")
        registry, rest = _split(config, schema_registry)
        super().__init__({**rest, **kwargs})
        self._serializer = MessageSerializer(registry, reader_key_schema, reader_value_schema)

    def poll(self, timeout: Optional[float] = None) -> Optional[Message]:
        """Like Consumer.poll, with the key and value decoded."""
        message = super().poll(-1 if timeout is None else timeout)
        if message is None or message.error() is not None:
            return message
        try:
            value = self._serializer.decode_message(message.value())
            key = self._serializer.decode_message(message.key(), is_key=True)
        except SerializerError as e:
            at = f"{message.topic()} [{message.partition()}] offset {message.offset()}"
            raise SerializerError(f"Message deserialization failed for message at {at}: {e}") from e
        message.set_value(value)
        message.set_key(key)
        return message
