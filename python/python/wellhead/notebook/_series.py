"""Splits a result into the series of a plot: one for each group and value column."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped,import-not-found,unused-ignore]

from ..streams._frame import _cell

#: The number of distinct colours.
SERIES_MAX = 20
#: Text that starts with a year and a month, and so sorts by time.
_ISO_DATE = re.compile(r"\d{4}-\d\d(?!\d)")


@dataclass
class Series:
    label: str
    points: list[tuple[Any, float]]


@dataclass
class Chart:
    x: str
    y: list[str]
    by: list[str]
    kind: str
    #: The values of `x` along the axis. Empty if the axis is continuous.
    categories: list[Any]
    #: The `SERIES_MAX` longest, of `total`.
    series: list[Series]
    total: int


def chart(
    table: Any,
    key: Sequence[str],
    x: str | None,
    y: list[str] | None,
    by: list[str] | None,
    kind: str | None,
) -> Chart:
    """Chooses whatever is None. `key` has the key columns of a live table."""
    types = {field.name: field.type for field in table.schema}
    x = x or table.column_names[0]
    for name in [x, *(y or ()), *(by or ())]:
        if name not in types:
            raise ValueError(f"there is no column {name!r} among {', '.join(types)}")
    kind = kind or ("bar" if _is_label(types[x]) else "line")
    numbers = [n for n in types if _is_number(types[n]) and n not in (x, *key, *(by or ()))]
    if by is None:
        values = y or numbers[-1:]
        others = [n for n in types if n not in (x, *values) and not pa.types.is_nested(types[n])]
        by = _group_columns(table, x, others, key, kind)
    y = y or [name for name in numbers if name not in by]

    xs, series = table[x].to_pylist(), []
    groups = _groups(table, by)
    longest = set(sorted(groups, key=lambda group: -len(groups[group]))[:SERIES_MAX])
    columns = {name: _floats(table, name) for name in y}
    for group in filter(longest.__contains__, groups):
        for name in y:
            parts = [*group, name] if len(y) > 1 or not by else group
            points = [(xs[row], columns[name][row]) for row in groups[group]]
            series.append(Series(", ".join(parts), points))
    categories = list(dict.fromkeys(map(label, xs))) if kind == "bar" else _text_axis(xs)
    return Chart(x, y, by, kind, categories, series[:SERIES_MAX], len(groups) * len(y))


def label(value: Any) -> str:
    return "null" if value is None else _cell(value)


def _text_axis(xs: list[Any]) -> list[str]:
    """Dates are sorted, and other text keeps the order of the result."""
    texts = list(dict.fromkeys(x for x in xs if isinstance(x, str)))
    return sorted(texts) if all(map(_ISO_DATE.match, texts)) else texts


def _group_columns(
    table: Any, x: str, others: list[str], key: Sequence[str], kind: str
) -> list[str]:
    """Keys and labels, and then numbers or times while a value of `x` repeats in a series."""

    def distinct(*names: str) -> int:
        return int(table.group_by(list(names)).aggregate([]).num_rows)

    by: list[str] = []
    keys = [name for name in others if name in key]
    labels = [name for name in others if _is_label(table[name].type) and name not in key]
    for name in keys:
        if distinct(x, *by, name) > distinct(x, *by):
            by.append(name)
    for name in [n for n in keys if n not in by and not n.startswith("window_")] + labels:
        separates = distinct(x, *by, name) > distinct(x, *by)
        # Events of several sources may never share a time. An id has one row for each value.
        interleaves = not by and kind != "bar" and 1 < distinct(name) < len(table)
        is_id = distinct(name) == len(table) and distinct(x) > 1
        if separates and not is_id or interleaves and distinct(name) <= SERIES_MAX:
            by.append(name)
    if distinct(x, *by) == len(table) or kind == "scatter":
        return by
    rest = [n for n in others if n not in by and not pa.types.is_floating(table[n].type)]
    return by + [n for n in rest if distinct(n) < distinct(x, *by, n) == len(table)][:1]


def _groups(table: Any, by: list[str]) -> dict[tuple[str, ...], list[int]]:
    """The row numbers of each group. The groups are sorted, so a refresh keeps their colours."""
    columns = [table[name].to_pylist() for name in by]
    groups: dict[tuple[str, ...], list[int]] = {}
    for row in range(len(table)):
        groups.setdefault(tuple(label(column[row]) for column in columns), []).append(row)

    def order(group: tuple[str, ...]) -> list[tuple[float | Decimal, str]]:
        values = [column[groups[group][0]] for column in columns]
        return [(v if isinstance(v, (int, float, Decimal)) else 0, label(v)) for v in values]

    return {group: groups[group] for group in sorted(groups, key=order)}


def _floats(table: Any, name: str) -> list[float]:
    try:
        return [float("nan" if value is None else value) for value in table[name].to_pylist()]
    except (TypeError, ValueError):
        raise ValueError(f"{name} is not numeric: to group by it, use --by or by=") from None


def _is_number(type: Any) -> bool:
    return any(f(type) for f in (pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal))


def _is_label(type: Any) -> bool:
    return not (_is_number(type) or pa.types.is_temporal(type))
