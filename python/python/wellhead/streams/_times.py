"""Durations and moments, as Python, numpy and pandas write them. The engine counts both in
milliseconds.

Owns: what counts as one of them, and that a time is never read in a unit that it does not have.
numpy is not needed, and not loaded.
"""

import datetime as _dt
import math
import operator
import re
import sys
from fractions import Fraction
from typing import Any, Optional, Union

_UNITS = {
    "ms": 1,
    "s": 1000,
    "sec": 1000,
    "m": 60_000,
    "min": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
    "w": 604_800_000,
}
for _word, _unit in (
    ("millisecond", "ms"),
    ("second", "s"),
    ("minute", "m"),
    ("hour", "h"),
    ("day", "d"),
    ("week", "w"),
):
    _UNITS[_word] = _UNITS[_word + "s"] = _UNITS[_unit]
_PART = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*([a-z]+)\s*", re.IGNORECASE)
#: The units that mean months in pandas.
_MONTH_LIKE = {"M": "minutes", "MS": "milliseconds"}

#: What numpy calls its units, in milliseconds. Months and years have no length of their own.
_NUMPY = {"W": 604_800_000, "D": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1000, "ms": 1}
_FINER = {"us": 3, "ns": 6, "ps": 9, "fs": 12, "as": 15}

#: "10s", "1h30m", "250ms", or a timedelta: Python's, pandas' or numpy's.
Duration = Union[str, _dt.timedelta]

EPOCH = _dt.datetime(1970, 1, 1, tzinfo=_dt.timezone.utc)


def _is_numpy(value: Any, name: str) -> bool:
    return type(value).__name__ == name and type(value).__module__ == "numpy"


def is_moment(value: Any) -> bool:
    """A datetime or a date, of numpy and pandas as well."""
    return isinstance(value, _dt.date) or _is_numpy(value, "datetime64")


def is_span(value: Any) -> bool:
    """A timedelta, of numpy and pandas as well."""
    return isinstance(value, _dt.timedelta) or _is_numpy(value, "timedelta64")


def _numpy_ms(value: Any) -> int:
    """Whole milliseconds; what is finer is cut off towards the past."""
    return math.floor(_numpy_exact(value))


def _numpy_exact(value: Any) -> Fraction:
    """Milliseconds."""
    numpy = sys.modules["numpy"]
    unit, count = numpy.datetime_data(value.dtype)
    if unit in ("Y", "M") and _is_numpy(value, "datetime64"):
        value, unit, count = value.astype("datetime64[D]"), "D", 1
    one = Fraction(1, 10 ** _FINER[unit]) if unit in _FINER else _NUMPY.get(unit)
    if one is None:
        raise ValueError(
            f"{value!r} has no fixed length: its unit is "
            f"{'missing' if unit == 'generic' else 'a calendar unit'}"
        )
    return int(value.astype("int64")) * int(count) * Fraction(one)


def moment_ms(value: Any) -> Optional[int]:
    """What `is_moment` says yes to, in milliseconds since 1970; None for "not a time". Without a
    zone it is UTC."""
    if value != value:
        return None
    if not isinstance(value, _dt.date):
        return _numpy_ms(value)
    if not isinstance(value, _dt.datetime):
        value = _dt.datetime(value.year, value.month, value.day)
    if value.tzinfo is None:
        value = value.replace(tzinfo=_dt.timezone.utc)
    return int((value - EPOCH) // _dt.timedelta(milliseconds=1))


def _whole(value: Any) -> bool:
    """Whether a span that has a length has whole milliseconds."""
    if isinstance(value, _dt.timedelta):
        return not value % _dt.timedelta(milliseconds=1)
    return _numpy_exact(value).denominator == 1


def span_ms(value: Any) -> Optional[int]:
    """What `is_span` says yes to, in milliseconds; None for "not a time"."""
    if value != value:
        return None
    return (
        int(value // _dt.timedelta(milliseconds=1))
        if isinstance(value, _dt.timedelta)
        else _numpy_ms(value)
    )


def datetime_of_ms(value: int) -> Union[_dt.datetime, int]:
    """The time in UTC; the number itself where Python has no such year."""
    try:
        return EPOCH + _dt.timedelta(milliseconds=value)
    except OverflowError:
        return value


def ms(value: Any, what: str) -> int:
    """A duration in milliseconds. A plain number is refused: nobody could read its unit."""
    if is_span(value):
        try:
            length = span_ms(value)
        except ValueError as e:
            raise ValueError(f"{what}: {e}") from None
        if length is None:
            raise ValueError(f"{what}: {value!r} is not a duration")
        if not _whole(value):
            raise ValueError(f"{what}: {value!r} is not a whole number of milliseconds")
        return length
    if not isinstance(value, str):
        raise TypeError(
            f'{what}: a duration must be a timedelta or a string like "10s", "500ms" or "1h30m", '
            f"not {value!r}"
        )
    total = _text_ms(value, what)
    if abs(total - round(total)) > 1e-3:
        raise ValueError(f'{what}: "{value}" is not a whole number of milliseconds')
    if (part := _PART.fullmatch(value)) and part[2] in _MONTH_LIKE:
        raise ValueError(
            f'{what}: "{value}" means months in pandas, and a month has no fixed length. For '
            f'{_MONTH_LIKE[part[2]]}, write "{value.lower()}"; for months, group by '
            'col(...).dt.truncate("month")'
        )
    return round(total)


def _text_ms(value: str, what: str) -> float:
    at, total = 0, 0.0
    while at < len(value):
        m = _PART.match(value, at)
        if m is None or m.group(2).lower() not in _UNITS:
            at = -1
            break
        total += float(m.group(1)) * _UNITS[m.group(2).lower()]
        at = m.end()
    if at <= 0:
        raise ValueError(
            f'{what}: "{value}" is not a duration like "10s", "500ms" or "1h30m" (ms, s, m, h, d, '
            "w)"
        )
    return total


def time_ms(value: Any, what: str = "time") -> int:
    """A moment: milliseconds since 1970, a datetime or a date."""
    if is_moment(value):
        at = moment_ms(value)
        if at is None:
            raise ValueError(f"{what}: {value!r} is not a valid time")
        return at
    if not isinstance(value, bool) and not is_span(value):
        try:
            return int(operator.index(value))
        except TypeError:
            pass
    raise TypeError(f"{what}: expected milliseconds since 1970 or a datetime, not {value!r}")
