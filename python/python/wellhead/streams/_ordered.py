"""Sort keys, window functions and frames, for `top_n` and `over`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ._expr import Expr, column_expr, lit
from ._times import Duration, ms
from .functions import Aggregation

Json = dict[str, Any]
Names = str | Sequence[str]


@dataclass(frozen=True, eq=False)
class SortKey:
    """A result of `asc` or `desc`."""

    column: Expr | str
    descending: bool
    nulls_first: bool


OrderLike = SortKey | Expr | str | Sequence[SortKey | Expr | str]


def asc(column: Expr | str, *, nulls_first: bool = False) -> SortKey:
    """Sorts by a column or an expression, from the lowest value."""
    return SortKey(column, False, nulls_first)


def desc(column: Expr | str, *, nulls_first: bool = False) -> SortKey:
    """Sorts by a column or an expression, from the highest value."""
    return SortKey(column, True, nulls_first)


@dataclass(frozen=True, eq=False)
class RowNumber:
    """The result of `row_number`."""


@dataclass(frozen=True, eq=False)
class Lag:
    """A result of `lag`."""

    column: Expr | str
    offset: int
    default: Expr | None


WindowFunction = Aggregation | RowNumber | Lag


def row_number() -> RowNumber:
    """For `over`: the row's position in its group, from 1."""
    return RowNumber()


def lag(column: Expr | str, offset: int = 1, default: Any = None) -> Lag:
    """For `over`: the value `offset` rows earlier in the group, or else `default`."""
    if default is not None and not isinstance(default, Expr):
        default = lit(default)
    return Lag(column, offset, default)


def group_json(by: Names, ttl: Duration | None, grace: Duration = "0s") -> Json:
    """The fields that the plan's `rank` and `over` nodes share."""
    return {
        "by": [by] if isinstance(by, str) else list(by),
        "ttl_ms": None if ttl is None else ms(ttl, "ttl"),
        "grace_ms": ms(grace, "grace"),
    }


def order_json(order: OrderLike, names: Collection[str]) -> list[Json]:
    given = [order] if isinstance(order, (SortKey, Expr, str)) else order
    return [
        {
            "expr": column_expr(key.column, names)._json,
            "descending": key.descending,
            "nulls_first": key.nulls_first,
        }
        for key in (k if isinstance(k, SortKey) else asc(k) for k in given)
    ]


def frame_json(preceding: int | Duration | None) -> Json:
    if preceding is None or isinstance(preceding, int):
        return {"rows": {"preceding": preceding}}
    return {"range": {"preceding_ms": ms(preceding, "preceding")}}


def columns_json(
    columns: Mapping[str, WindowFunction], frame: Json, names: Collection[str]
) -> list[tuple[str, Json | str]]:
    def function_json(name: str, function: object) -> Json | str:
        if isinstance(function, RowNumber):
            return "row_number"
        if isinstance(function, Aggregation):
            return {"aggregate": {"agg": function._over(names), "frame": frame}}
        if isinstance(function, Lag):
            expr = column_expr(function.column, names)._json
            default = None if function.default is None else function.default._json
            return {"lag": {"expr": expr, "offset": function.offset, "default": default}}
        raise TypeError(f"{name}={function!r} is not an aggregation, lag() or row_number()")

    if not columns:
        raise ValueError('over() needs at least one column, such as total=sum("price")')
    return [(name, function_json(name, function)) for name, function in columns.items()]
