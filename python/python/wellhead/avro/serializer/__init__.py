"""Exceptions of the legacy Avro serializer."""


class SerializerError(Exception):
    """A message has no schema or does not match it."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message

    def __repr__(self) -> str:
        return f"{type(self).__name__}(error={self.message})"


class KeySerializerError(SerializerError):
    """A SerializerError for a key."""


class ValueSerializerError(SerializerError):
    """A SerializerError for a value."""
