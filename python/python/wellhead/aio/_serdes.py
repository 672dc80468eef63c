"""`AsyncSerializingProducer` and `AsyncDeserializingConsumer`: objects in place of bytes, for asyncio. Whatever turns them may be a coroutine
function. Builders are awaited with the client: `producer = await AsyncSerializingProducer(conf)`, or `async with`."""

import asyncio
from typing import Any, AsyncIterator, Dict, Generator, List, Optional, Self

from .._conf import resolve_paths
from .._serdes import Serdes, awaited
from .._wellhead import Message
from ..error import ConsumeError, KeyDeserializationError, KeySerializationError, ValueDeserializationError, ValueSerializationError
from ..serialization import MessageField, SerializationContext
from ._consumer import AIOConsumer
from ._producer import AIOProducer

#: What a serializer that can await gets to ask for the cluster's id; one that cannot would hold the event loop.
_SETTER = "set_async_cluster_id_resolver"


class _Awaited:
    """A client that is made when it is awaited first, as its builders may have to wait."""

    _KIND = ""

    def __init__(self, conf: Dict[str, Any], **kwargs: Any) -> None:
        self._serdes = Serdes(self._KIND, resolve_paths(conf))
        self._kwargs = kwargs
        self._opened = False

    def __await__(self) -> Generator[Any, None, Self]:
        return self._begin().__await__()

    async def _begin(self) -> Self:
        if not self._opened:
            await self._serdes.open(self, super().__init__, _SETTER, **self._kwargs)
            self._opened = True
        return self

    async def __aenter__(self) -> Self:
        return await self


class AsyncSerializingProducer(_Awaited, AIOProducer):
    """An AIOProducer with `key.serializer` and `value.serializer`, or their builders, in its configuration. Await it before its first use."""

    _KIND = "serializer"

    async def produce(  # type: ignore[override]
        self, topic: str, key: Any = None, value: Any = None, partition: int = -1, timestamp: int = 0, headers: Any = None, on_delivery: Any = None
    ) -> "asyncio.Future[Message]":
        """Serializes and queues a record. Note that `key` comes before `value`."""
        ctx = SerializationContext(topic, MessageField.KEY, headers)
        for_key, for_value = self._serdes.pair
        if for_key is not None:
            try:
                key = await awaited(for_key(key, ctx))
            except Exception as e:
                raise KeySerializationError(e) from e
        ctx.field = MessageField.VALUE
        if for_value is not None:
            try:
                value = await awaited(for_value(value, ctx))
            except Exception as e:
                raise ValueSerializationError(e) from e
        return await super().produce(topic, value, key, partition, timestamp, headers, on_delivery)

    async def send(self, topic: str, key: Any = None, value: Any = None, **kwargs: Any) -> Message:  # type: ignore[override]
        """Serializes a record and waits for its delivery. Note that `key` comes before `value`."""
        return await (await self.produce(topic, key, value, **kwargs))

    async def close(self, timeout: float = -1) -> None:
        """Closes the producer, and then the serializers that its builders created."""
        if self._opened:
            await super().close(timeout)
        await self._serdes.close()


class AsyncDeserializingConsumer(_Awaited, AIOConsumer):
    """An AIOConsumer with `key.deserializer` and `value.deserializer`, or their builders, in its configuration. Await it before its first
    use."""

    _KIND = "deserializer"

    async def poll(self, timeout: float = -1) -> Optional[Message]:
        """Returns the next deserialized message, or None. Raises ConsumeError for an error."""
        message = await super().poll(timeout)
        if message is None:
            return None
        error = message.error()
        if error is not None:
            raise ConsumeError(error, kafka_message=message)
        return await self._deserialize(message)

    async def _messages(self) -> AsyncIterator[Message]:
        async for message in super()._messages():
            yield await self._deserialize(message)

    async def consume(self, num_messages: int = 1, timeout: float = -1) -> List[Message]:
        """Returns a list of deserialized messages. Error messages stay in the list."""
        messages = await super().consume(num_messages, timeout)
        return [m if m.error() is not None else await self._deserialize(m) for m in messages]

    async def _deserialize(self, message: Message) -> Message:
        """As DeserializingConsumer's."""
        ctx = SerializationContext(message.topic() or "", MessageField.KEY, message.headers())
        (of_key, of_value), key, value = self._serdes.pair, message.key(), message.value()
        if of_key is not None:
            try:
                key = await awaited(of_key(key, ctx))
            except Exception as e:
                raise KeyDeserializationError(e, message) from e
        ctx.field = MessageField.VALUE
        if of_value is not None:
            try:
                value = await awaited(of_value(value, ctx))
            except Exception as e:
                raise ValueDeserializationError(e, message) from e
        message.set_key(key)
        message.set_value(value)
        return message

    async def close(self) -> None:
        """Closes the consumer, and then the deserializers that its builders created."""
        if self._opened:
            await super().close()
        await self._serdes.close()
