"""`SerializingProducer`: a producer whose keys and values go through serializers."""

from typing import Any, Callable, Dict, Optional

from ._clients import Producer
from ._serdes import Serdes, at_once
from .error import KeySerializationError, ValueSerializationError
from .serialization import MessageField, SerializationContext


class SerializingProducer(Producer):
    """A Producer configured with `key.serializer` and `value.serializer`.

    Alternatively set `key.serializer.builder` and `value.serializer.builder`. The serializers that
    they build are closed with the producer.
    """

    def __init__(self, conf: Dict[str, Any]) -> None:
        self._serdes = Serdes("serializer", conf)
        self._serdes.require_sync()
        at_once(self._serdes.open(self, super().__init__, "set_cluster_id_resolver"))
        self._key_serializer, self._value_serializer = self._serdes.pair

    def produce(  # type: ignore[override]
        self,
        topic: str,
        key: Any = None,
        value: Any = None,
        partition: int = -1,
        on_delivery: Optional[Callable[..., Any]] = None,
        timestamp: int = 0,
        headers: Any = None,
    ) -> None:
        """Serializes and queues a record. Note that `key` comes before `value`."""
        ctx = SerializationContext(topic, MessageField.KEY, headers)
        if self._key_serializer is not None:
            try:
                key = self._key_serializer(key, ctx)
            except Exception as e:
                raise KeySerializationError(e) from e
        ctx.field = MessageField.VALUE
        if self._value_serializer is not None:
            try:
                value = self._value_serializer(value, ctx)
            except Exception as e:
                raise ValueSerializationError(e) from e
        super().produce(topic, value, key, headers=headers, partition=partition, timestamp=timestamp, on_delivery=on_delivery)

    def close(self, timeout: float = -1.0) -> bool:
        """Closes the producer, and then the serializers that its builders created."""
        done = super().close(timeout)
        at_once(self._serdes.close())
        return done

    def _leave(self, patience: float) -> None:
        super()._leave(patience)
        at_once(self._serdes.close())
