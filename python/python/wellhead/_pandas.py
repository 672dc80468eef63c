"""Converts an Arrow table to pandas, where pyarrow's defaults would change its values."""

from typing import Any

from ._large import pyarrow

#: A float holds every integer below this one.
_EXACT_INT_MAX = 2**53
_DAY_US = 86_400_000_000


def to_pandas(table: Any) -> Any:
    """Intervals without months become timedeltas, and long integers beside nulls `Int64`."""
    for at, field in enumerate(table.schema):
        if pyarrow.types.is_interval(field.type):
            table = table.set_column(at, field.name, _durations(table[at]))
    frame = table.to_pandas()
    for name in frame.columns:
        is_widened = table[name].type == pyarrow.int64() and table[name].null_count
        if is_widened and frame[name].abs().max() >= _EXACT_INT_MAX:
            frame[name] = table[name].to_pandas(integer_object_nulls=True).astype("Int64").array
    return frame


def _durations(intervals: Any) -> Any:
    values = intervals.to_pylist()
    if any(v and v.months for v in values):
        return intervals
    micros = [v and v.days * _DAY_US + v.nanoseconds // 1000 for v in values]
    return pyarrow.array(micros, pyarrow.duration("us"))
