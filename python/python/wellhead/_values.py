"""Converts the physical values of a connection's results to Python's own."""

import datetime
import functools
import json
import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from ._wellhead import _Frame, _Rows
from .streams._times import datetime_of_ms

Row = tuple[Any, ...]
Convert = Callable[[Any], Any]

# The parts of an interval's text, such as `1 year -2 days +04:05:06.5`.
_DATE_FIELD = re.compile(r"([-+]?\d+) (year|mon|day)")
_CLOCK = re.compile(r"([-+]?)(\d+):(\d\d):(\d\d)\.?(\d*)")
_DAYS = {"year": 365, "mon": 30, "day": 1}


class Rows:
    """The rows of a result, which are converted when they are read."""

    def __init__(self, native: _Rows) -> None:
        self.native = native
        self._frame: _Frame = native.physical()
        self.names = self._frame.names()
        types, structures = zip(*native.types())
        self.types = list(map(_public_name, types))
        self._converters = list(map(_converter_of, structures))

    def __len__(self) -> int:
        return len(self._frame)

    def read(self, start: int, count: int) -> list[Row]:
        columns = []
        for index, convert in enumerate(self._converters):
            values = self._frame.values(index, start, count)
            columns.append(values if convert is None else map(convert, values))
        return list(zip(*columns))


def _public_name(name: str) -> str:
    return name.replace("[us]", "").replace("pg_uuid", "uuid").replace("pg_numeric", "decimal")


def _date(ms: int) -> datetime.date | int:
    time = datetime_of_ms(ms)
    return time.date() if isinstance(time, datetime.datetime) else time


def _interval(text: str) -> datetime.timedelta:
    """As in psycopg, a month counts as 30 days and a year as 365."""
    days = sum(int(count) * _DAYS[unit] for count, unit in _DATE_FIELD.findall(text))
    sign, hours, minutes, seconds, fraction = (_CLOCK.findall(text) or [("",) * 5])[0]
    clock = datetime.timedelta(
        hours=int(hours or 0),
        minutes=int(minutes or 0),
        seconds=int(seconds or 0),
        microseconds=int(fraction.ljust(6, "0")),
    )
    return datetime.timedelta(days) + (-clock if sign == "-" else clock)


_SCALARS: dict[str, Convert] = {
    "pg_numeric": Decimal,
    "interval[us]": _interval,
    "timestamp": datetime_of_ms,
    "date": _date,
    "time": datetime.time.fromisoformat,
    "duration": lambda ms: datetime.timedelta(milliseconds=ms),
    "json": json.loads,
}


@functools.lru_cache(maxsize=256)
def _converter_of(structure: str) -> Convert | None:
    return _converter(json.loads(structure))


def _converter(structure: list[Any]) -> Convert | None:
    """None if the physical values are already right."""
    kind, *parts = structure
    convert = _nested_converter(kind, parts) if parts else _SCALARS.get(kind)
    if convert is None:
        return None
    return lambda value: None if value is None else convert(value)


def _nested_converter(kind: str, parts: list[Any]) -> Convert | None:
    if kind == "struct":
        members = {name: _converter(part) for name, part in parts[0].items()}
        needed = {name: convert for name, convert in members.items() if convert}
        if not needed:
            return None
        return lambda row: row | {name: convert(row[name]) for name, convert in needed.items()}

    converters = list(map(_converter, parts))
    if not any(converters):
        return None
    *_, of_value = of_parts = [convert or (lambda value: value) for convert in converters]
    if kind == "list":
        return lambda values: list(map(of_value, values))
    return lambda entries: {of_parts[0](key): of_value(value) for key, value in entries.items()}
