"""`DeserializingShareConsumer`: a share consumer that deserializes keys and values."""

import threading
from typing import Any

from ._serdes import Serdes, at_once
from ._share import ShareConsumer
from ._wellhead import Message
from .deserializing_consumer import _deserialize
from .error import KeyDeserializationError, ValueDeserializationError


class DeserializingShareConsumer(ShareConsumer):
    """A ShareConsumer configured with `key.deserializer` and `value.deserializer`.

    A message that cannot be deserialized keeps its bytes and has an `error()`. `run()` releases it
    without calling the handler.
    """

    def __init__(self, conf: dict[str, Any]) -> None:
        self._serdes = Serdes("deserializer", conf)
        self._serdes.require_sync()
        # A pool deserializes in its threads, and a deserializer need not be thread-safe.
        self._deserializing = threading.Lock()
        super().__init__(at_once(self._serdes.build()))

    def _prepare(self, messages: list[Message]) -> None:
        for message in messages:
            try:
                with self._deserializing:
                    _deserialize(message, *self._serdes.pair)
            except (KeyDeserializationError, ValueDeserializationError) as e:
                message.set_error(e.args[0])

    def close(self) -> None:
        try:
            super().close()
        finally:
            at_once(self._serdes.close())
