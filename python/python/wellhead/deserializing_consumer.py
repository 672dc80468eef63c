"""`DeserializingConsumer`: a consumer whose keys and values come through deserializers."""

from typing import Any, Dict, Iterator, List, Optional

from ._callbacks import sync_value
from ._clients import Consumer
from ._serdes import Serdes, at_once
from ._wellhead import Message
from .error import ConsumeError, KeyDeserializationError, ValueDeserializationError
from .serialization import MessageField, SerializationContext


class DeserializingConsumer(Consumer):
    """A Consumer configured with `key.deserializer` and `value.deserializer`.

    Alternatively set `key.deserializer.builder` and `value.deserializer.builder`. The deserializers
    that they build are closed with the consumer.
    """

    def __init__(self, conf: Dict[str, Any]) -> None:
        self._serdes = Serdes("deserializer", conf)
        self._serdes.require_sync()
        at_once(self._serdes.open(self, super().__init__, "set_cluster_id_resolver"))
        self._key_deserializer, self._value_deserializer = self._serdes.pair

    def poll(self, timeout: float = -1) -> Optional[Message]:
        """Returns the next deserialized message, or None. Raises ConsumeError for an error."""
        message = super().poll(timeout)
        if message is None:
            return None
        error = message.error()
        if error is not None:
            raise ConsumeError(error, kafka_message=message)
        return self._deserialize(message)

    def __iter__(self) -> Iterator[Message]:
        """Yields deserialized messages until the consumer is closed."""
        return map(self._deserialize, super().__iter__())

    def consume(self, num_messages: int = 1, timeout: float = -1) -> List[Message]:
        """Returns a list of deserialized messages. Error messages stay in the list."""
        return [m if m.error() is not None else self._deserialize(m) for m in super().consume(num_messages, timeout)]

    def _deserialize(self, message: Message) -> Message:
        return _deserialize(message, self._key_deserializer, self._value_deserializer)

    def close(self) -> None:
        """Closes the consumer, and then the deserializers that its builders created."""
        super().close()
        at_once(self._serdes.close())


def _deserialize(message: Message, key_deserializer: Any, value_deserializer: Any) -> Message:
    """The key goes first, since the value may depend on it. A failure keeps the message's bytes."""
    ctx = SerializationContext(message.topic() or "", MessageField.KEY, message.headers())
    key, value = message.key(), message.value()
    if key_deserializer is not None:
        try:
            key = sync_value(key_deserializer(key, ctx), "key.deserializer")
        except Exception as e:
            raise KeyDeserializationError(e, message) from e
    ctx.field = MessageField.VALUE
    if value_deserializer is not None:
        try:
            value = sync_value(value_deserializer(value, ctx), "value.deserializer")
        except Exception as e:
            raise ValueDeserializationError(e, message) from e
    message.set_key(key)
    message.set_value(value)
    return message
