"""Query parameters, as the JSON that the SQL session reads."""

import base64
import datetime
import decimal
import json
import numbers
import sys
import warnings
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .streams._times import is_moment, is_span, moment_ms

#: The values of `?` and `$1` in order, or those of `$name`.
Parameters = Sequence[Any] | Mapping[str, Any] | None
#: A datetime (UTC if naive), a date, ISO 8601 text, or epoch milliseconds.
AsOf = datetime.date | str | int | None

_to_json = json.JSONEncoder(check_circular=False).encode


def as_of_ms(as_of: AsOf) -> int | None:
    if as_of is None:
        return None
    _warn_if_ambiguous(as_of)
    time: Any = as_of
    if isinstance(time, str):
        time = datetime.datetime.fromisoformat(time)
    if is_moment(time):
        time = moment_ms(time)
    if isinstance(time, bool) or not isinstance(time, numbers.Integral):
        raise TypeError(f"as_of must be a datetime, ISO 8601 text or milliseconds, not {as_of!r}")
    return int(time)


def _warn_if_ambiguous(as_of: AsOf) -> None:
    """`datetime.now()` and `int(time.time())` are valid, but do not mean the current time."""
    is_naive = isinstance(as_of, datetime.datetime) and as_of.tzinfo is None
    if is_naive and datetime.datetime.now().astimezone().utcoffset():
        advice = "has no time zone and is read as UTC: for local time, call astimezone()"
    elif isinstance(as_of, int) and 10**9 <= as_of < 2**32:
        advice = "is read as milliseconds, which is in 1970: multiply seconds by 1000"
    else:
        return
    warnings.warn(f"as_of={as_of} {advice}", RuntimeWarning, stacklevel=4)


def encode(params: Parameters) -> str:
    return _encode(params, _value)


def encode_for_connection(params: Parameters) -> str:
    return _encode(params, _value_for_connection)


def _encode(params: Parameters, convert: Callable[[Any], Any]) -> str:
    if params is None or isinstance(params, (list, tuple)):
        return _to_json(list(map(convert, params or ())))
    if isinstance(params, Mapping):
        return _to_json({name: convert(value) for name, value in params.items()})
    raise TypeError(f"params must be a list, a tuple or a dict, not {type(params).__name__}")


def _value_for_connection(value: Any) -> Any:
    """A naive datetime has no time zone, and the days of a timedelta are calendar days."""
    # The commonest types skip the slower tests below.
    kind = type(value)
    if kind is str or kind is int and value.bit_length() < 64:
        return value
    if kind is float:
        return {"float": repr(value)}

    if isinstance(value, datetime.datetime) and moment_ms(value) is not None:
        return {"timestamp": datetime.datetime.isoformat(value)}
    if isinstance(value, datetime.timedelta):
        return {"interval": f"{value.days} days {value.seconds}.{value.microseconds:06} seconds"}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [_value_for_connection(element) for element in value]
    if kind.__module__ == "numpy" and getattr(getattr(value, "dtype", None), "kind", "") == "M":
        # In nanoseconds, `tolist` would give integers.
        if value.ndim:
            return [_value_for_connection(element) for element in value]
        if isinstance(moment := value.astype("M8[us]").item(), datetime.datetime):
            return _value_for_connection(moment)
    return _value(value)


def _value(value: Any) -> Any:
    if value is None or isinstance(value, (bool, str)):
        return value
    if value is getattr(sys.modules.get("pandas"), "NA", None):
        return None
    if isinstance(value, datetime.date) and not isinstance(value, datetime.datetime):
        return {"date": value.isoformat()}
    if is_moment(value):
        ms = moment_ms(value)
        if ms is not None and isinstance(value, datetime.datetime) and value.microsecond % 1000:
            # A data frame's column may have these digits too.
            return {"timestamp": datetime.datetime.isoformat(value)}
        return None if ms is None else {"timestamp": str(ms)}
    if is_span(value):
        span = value if isinstance(value, datetime.timedelta) else value.astype("m8[us]").item()
        return None if span is None else {"interval": f"{span.total_seconds():f} seconds"}
    if isinstance(value, datetime.time):
        return {"time": value.isoformat()}
    if isinstance(value, numbers.Integral):
        return {"int" if -(1 << 63) <= int(value) < 1 << 63 else "decimal": str(int(value))}
    if isinstance(value, numbers.Real):
        return {"float": repr(float(value))}
    if isinstance(value, decimal.Decimal):
        return {"decimal": format(value, "f")}
    if isinstance(value, (bytes, bytearray, memoryview)):
        return {"bytes": base64.b64encode(value).decode()}
    if isinstance(value, uuid.UUID):
        return str(value)
    if isinstance(value, (dict, frozendict)):
        return {"json": json.dumps(value)}
    if isinstance(value, (list, tuple, set, frozenset, range)):
        return [_value(element) for element in value]
    if hasattr(value, "tolist"):  # numpy and pandas
        return _value(value.tolist())
    raise TypeError(f"a parameter cannot be a {type(value).__name__}")
