"""Idioms of Python and pandas in a streams program: each works, or names its alternative."""

from collections.abc import Callable
from typing import Any

import pytest

from wellhead.streams import App, Stream, TestDriver, col, lit


def output(build: Callable[[Stream], Stream]) -> list[Any]:
    """The column x after `build`, for the inputs 1, 2 and null."""
    app = App("idioms")
    build(app.stream("in", {"x": int})).to("out")
    driver = TestDriver(app)
    driver.pipe_all("in", [{"x": 1}, {"x": 2}, {"x": None}])
    return [row["x"] for row in driver.values("out")]


@pytest.mark.parametrize(
    "condition, kept",
    [
        (col("x") != None, [1, 2]),  # noqa: E711
        (col("x") == None, [None]),  # noqa: E711
        (col("x").is_in(iter([1, None])), [1, None]),
        (~col("x").is_in([1, None]), [2]),
        (col("x").is_in([None]), [None]),
        (col("x") != lit(None), []),
    ],
)
def test_none_matches_null(condition: Any, kept: list[Any]) -> None:
    assert output(lambda rows: rows.filter(condition)) == kept


def test_a_function_is_no_expression() -> None:
    rows = App("idioms").stream("in", {"x": int})
    for operator in (rows.filter, rows.branch, rows.group_by, lambda f: rows.with_columns(y=f)):
        with pytest.raises(TypeError, match="not the function <lambda>: write col.*map_batches"):
            operator(lambda row: row["x"] > 1)
