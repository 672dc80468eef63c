"""Exceptions of the schema registry client."""

from typing import Any, Optional

from ._extra import needs

__all__ = ["OAuthTokenError", "RegistryUnreachableError", "SchemaRegistryError"]


def __getattr__(name: str) -> Any:
    # What fastavro says of a schema that is none: programs look for its errors here.
    if name in ("SchemaParseException", "UnknownType"):
        with needs("avro"):
            import fastavro.schema
        return getattr(fastavro.schema, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


class SchemaRegistryError(Exception):
    """The registry rejected a request. `error_code` is its code or -1; `hint` suggests a fix."""

    UNKNOWN = -1

    def __init__(
        self,
        http_status_code: int,
        error_code: int,
        error_message: str,
        hint: Optional[str] = None,
    ) -> None:
        super().__init__(http_status_code, error_code, error_message, hint)
        self.http_status_code = http_status_code
        self.error_code = error_code
        self.error_message = error_message
        self.hint = hint

    def __str__(self) -> str:
        codes = f"(HTTP status code {self.http_status_code}, SR code {self.error_code})"
        return f"{self.error_message} {codes}" + (f": {self.hint}" if self.hint else "")

    def __repr__(self) -> str:
        return str(self)


class RegistryUnreachableError(SchemaRegistryError, ConnectionError):
    """No registry URL responded. The cause is the last network error."""

    def __init__(self, message: str) -> None:
        super().__init__(0, SchemaRegistryError.UNKNOWN, message)

    def __str__(self) -> str:
        return self.error_message


class RuleError(Exception):
    """A rule could not be run."""


class OAuthTokenError(Exception):
    """The identity provider did not return a token."""

    def __init__(
        self,
        message: str,
        status_code: Optional[int] = None,
        response_text: Optional[str] = None,
    ) -> None:
        super().__init__(message, status_code, response_text)
        self.message = message
        self.status_code = status_code
        self.response_text = response_text

    def __str__(self) -> str:
        if self.status_code is None:
            return self.message
        return f"{self.message} (HTTP {self.status_code}): {self.response_text}"
