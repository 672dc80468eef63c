"""Finds the columns of decimals and of bytes in rows that are loaded as JSON, which has neither."""

from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any

HeldRows = Callable[[], Iterable[Mapping[str, Any]]]

#: Only a column that has such a value in the first rows is examined further.
SAMPLE_ROWS = 100
_DIGITS_MAX = 38
_BYTES = (bytes, bytearray, memoryview)


def exact_types(rows: HeldRows, are_all: bool) -> dict[str, str]:
    """The type of each column that has only decimals, or only bytes."""
    sample = [item for row in islice(rows(), SAMPLE_ROWS) for item in row.items()]
    names = {name for name, value in sample if _is_decimal(value) or isinstance(value, _BYTES)}

    # The option that sets a type cannot spell every name.
    names = {name for name in names if str(name).replace("_", "").isalnum()}
    columns = ((name, [row.get(name) for row in rows()]) for name in sorted(names, key=str))
    types = {name: _type(values, are_all) for name, values in columns}
    return {name: type_ for name, type_ in types.items() if type_}


def _type(values: list[Any], are_all: bool) -> str | None:
    values = [value for value in values if value is not None]
    if all(isinstance(value, _BYTES) for value in values):
        return "bytes"
    if not all(_is_decimal(value) and value.is_finite() for value in values):
        return None
    if not are_all:
        return "pg_numeric"  # later values may have any scale

    scale = max(0, *(-value.as_tuple().exponent for value in values))
    whole = max(value.adjusted() + 1 for value in values)
    return f"decimal({_DIGITS_MAX},{scale})" if max(whole, 0) + scale <= _DIGITS_MAX else None


def _is_decimal(value: Any) -> bool:
    """The module `decimal` is only loaded by those who have one."""
    return hasattr(value, "as_tuple")
