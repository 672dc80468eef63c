"""The module of PEP 249: connections, their results and their exceptions.

`wellhead.connect` is the same function. Parameters are `?`, `$1` or `$name`.
"""

import datetime
from typing import Any

from ._connection import Connection, connect
from ._cursor import Column, Cursor
from ._dbapi_errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
)
from ._dbapi_errors import Warning as Warning
from ._subscription import Change, Subscription

__all__ = [
    "Change",
    "Column",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Subscription",
    "connect",
]

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"


class _TypeObject:
    """Equals the `type_code` of these SQL types, whatever their precision or unit."""

    def __init__(self, *prefixes: str) -> None:
        self._prefixes = prefixes

    def __eq__(self, other: Any) -> bool:
        if not isinstance(other, str):
            return other is self
        return other.partition("(")[0].partition(" ")[0] in self._prefixes

    __hash__ = object.__hash__


STRING = _TypeObject("string")
BINARY = _TypeObject("bytes")
NUMBER = _TypeObject("int", "float", "decimal")
DATETIME = _TypeObject("timestamp", "timestamptz", "date", "time", "interval")
ROWID = _TypeObject()

Date, Time, Timestamp, Binary = datetime.date, datetime.time, datetime.datetime, bytes


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(ticks, datetime.timezone.utc)


def DateFromTicks(ticks: float) -> datetime.date:
    return TimestampFromTicks(ticks).date()


def TimeFromTicks(ticks: float) -> datetime.time:
    return TimestampFromTicks(ticks).time()
