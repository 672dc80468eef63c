"""Aggregate and scalar functions: `from wellhead.streams import functions as F`.

Pass aggregates to `agg()`. They take a column name, an expression or a SQL string, and ignore
nulls. Importing `sum`, `min` or `max` by name shadows the Python built-in.
"""

from typing import Any, Collection, Optional

from ._expr import Expr, call, col, column_expr, expr, lit, when

__all__ = [
    "Aggregation", "approx_count_distinct", "approx_quantile", "bool_and", "bool_or", "call",
    "coalesce", "col", "collect", "concat", "count", "count_distinct", "earliest_by_offset", "expr",
    "first", "greatest", "hash", "last", "latest_by_offset", "least", "lit", "max", "mean",
    "median", "min", "quantile", "reduce", "stddev", "string_agg", "sum", "variance", "when",
]


class Aggregation:
    """One column of an aggregate."""

    __slots__ = ("_json", "_name", "_of")

    def __init__(self, json: Any, name: Optional[str] = None, of: Any = None) -> None:
        self._json = json
        self._name = name
        #: What it is over, as it was given: only the rows that it goes over know which texts are
        #: columns.
        self._of = of

    def alias(self, name: str) -> "Aggregation":
        """Returns a copy with this output column name."""
        return Aggregation(self._json, name, self._of)

    def _over(self, columns: Collection[str]) -> Any:
        """What the plan has of it, over rows with these columns."""
        if self._of is None:
            return self._json
        return {**self._json, "arg": column_expr(self._of, columns)._json}

    def __repr__(self) -> str:
        return f"<aggregation {self._json['function']}>"


def _aggregation(function: str, of: Any, **more: Any) -> Aggregation:
    return Aggregation({"function": function, **more}, of=lit(None) if of is None else of)


def count(of: Any = None) -> Aggregation:
    """The number of rows, or of non-null values in a column."""
    return Aggregation({"function": "count"}) if of is None else _aggregation("count", of)


def sum(of: Any) -> Aggregation:
    """The sum of the values that are not null."""
    return _aggregation("sum", of)


def min(of: Any) -> Aggregation:
    """The least value."""
    return _aggregation("min", of)


def max(of: Any) -> Aggregation:
    """The greatest value."""
    return _aggregation("max", of)


def mean(of: Any) -> Aggregation:
    """The average of the values that are not null."""
    return _aggregation("mean", of)


def first(of: Any) -> Aggregation:
    """The value with the earliest event time."""
    return _aggregation("first", of)


def last(of: Any) -> Aggregation:
    """The value with the latest event time."""
    return _aggregation("last", of)


def earliest_by_offset(of: Any) -> Aggregation:
    """The first non-null value to arrive, whatever its event time."""
    return _aggregation("earliest_by_offset", of)


def latest_by_offset(of: Any) -> Aggregation:
    """The last non-null value to arrive, whatever its event time."""
    return _aggregation("latest_by_offset", of)


def collect(of: Any) -> Aggregation:
    """All values as a list."""
    return _aggregation("collect", of)


def count_distinct(of: Any) -> Aggregation:
    """The exact number of distinct values. It keeps each of them."""
    return _aggregation("count_distinct", of)


def quantile(of: Any, q: float) -> Aggregation:
    """The exact quantile `q` (0 to 1), interpolated like `percentile_cont`. Keeps every value."""
    return _aggregation("quantile", of, param=float(q))


def approx_count_distinct(of: Any) -> Aggregation:
    """Estimates the number of distinct values in 4 KiB per group; the standard error is 1.6 %."""
    return _aggregation("approx_count_distinct", of)


def approx_quantile(of: Any, q: float) -> Aggregation:
    """Estimates the quantile `q` (0 to 1) within 1 %, in bounded memory."""
    return _aggregation("approx_quantile", of, param=float(q))


def median(of: Any) -> Aggregation:
    """The exact median, interpolated for an even count. It keeps every value."""
    return _aggregation("median", of)


def stddev(of: Any) -> Aggregation:
    """The sample standard deviation, or null for fewer than two values."""
    return _aggregation("stddev", of)


def variance(of: Any) -> Aggregation:
    """The sample variance, or null for fewer than two values."""
    return _aggregation("variance", of)


def bool_and(of: Any) -> Aggregation:
    """Whether a condition holds for all rows."""
    return _aggregation("bool_and", of)


def bool_or(of: Any) -> Aggregation:
    """Whether a condition holds for some row."""
    return _aggregation("bool_or", of)


def string_agg(of: Any, separator: str = ",") -> Aggregation:
    """Concatenates strings with `separator`."""
    return _aggregation("string_agg", of, reduce=lit(separator)._json)


def reduce(of: Any, by: Any) -> Aggregation:
    """Folds the values by an expression over `acc` and `value`: `reduce("n", "greatest(acc, value)")`. The first value is the first `acc`."""
    return _aggregation("reduce", of, reduce=column_expr(by, ("acc", "value"))._json)


def coalesce(*values: Any) -> Expr:
    """The first non-null argument. Strings are literals here; use `col(...)` for a column."""
    return call("coalesce", *values)


def greatest(*values: Any) -> Expr:
    """The largest argument, ignoring nulls."""
    return call("greatest", *values)


def least(*values: Any) -> Expr:
    """The smallest argument, ignoring nulls."""
    return call("least", *values)


def concat(*values: Any) -> Expr:
    """Concatenates strings, ignoring nulls."""
    return call("concat", *values)


def hash(*values: Any) -> Expr:
    """A 64-bit hash that is stable across machines and versions."""
    return call("hash", *values)
