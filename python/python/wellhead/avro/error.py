"""Exceptions of the legacy Avro client."""

from typing import Optional


class ClientError(Exception):
    """The registry rejected a request, or a schema is invalid."""

    def __init__(self, message: str, http_code: Optional[int] = None) -> None:
        super().__init__(message)
        self.message = message
        self.http_code = http_code

    def __repr__(self) -> str:
        return f"ClientError(error={self.message})"
