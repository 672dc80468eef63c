"""Idioms of Python and pandas in a streams program: each works, or names its alternative."""

import operator
from collections.abc import Callable
from typing import Any

import pytest

from wellhead.streams import App, Frame, Stream, TestDriver, col, lit, tumble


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
    for method in (rows.filter, rows.branch, rows.group_by, lambda f: rows.with_columns(y=f)):
        with pytest.raises(TypeError, match="not the function <lambda>: write col.*map_batches"):
            method(lambda row: row["x"] > 1)


@pytest.mark.parametrize("text", ["2024-01-05", "2024/1/5", "05/01/2024", "2024-01-05 10:00:00"])
def test_a_date_is_no_arithmetic(text: str) -> None:
    with pytest.raises(ValueError, match=rf"looks like a date.*lit\('{text}'\)"):
        output(lambda rows: rows.with_columns(x=text))
    assert output(lambda rows: rows.with_columns(x=lit(text))) == [text] * 3
    assert App("idioms").stream("in", {text: int}).select(text).columns == [text]


@pytest.mark.parametrize(
    "text, number, warns",
    [("2024-01", 2023, True), ("0150", 150, True), ("2024 - 1 - 5", 2018, False), ("0", 0, False)],
)
def test_a_code_that_becomes_a_number(text: str, number: int, warns: bool, caplog: Any) -> None:
    assert output(lambda rows: rows.with_columns(x=text)) == [number] * 3
    assert (f"write lit('{text}') for the text" in caplog.text) == warns


def test_a_duration_that_looks_like_months_is_refused() -> None:
    for text in "3M", "3MS":
        with pytest.raises(ValueError, match=f'means months in pandas.*write "{text.lower()}"'):
            tumble(text)
    for text, size_ms in ("3m", 180_000), ("3ms", 3), ("1H3M", 3_780_000):
        assert repr(tumble(text)) == f"<tumbling window size_ms={size_ms}>"


def test_a_batch_yields_its_rows() -> None:
    def keep_twos(batch: Frame) -> list[dict[str, Any]]:
        return [row for row in batch if row["x"] == 2]

    assert output(lambda rows: rows.map_batches(keep_twos, {"x": int})) == [2]


def test_a_column_is_not_compared_as_a_whole() -> None:
    batch = Frame.from_dict({"item": ["tea"]}, {"item": str})
    column = batch["item"]
    for other in ("tea", 1, ["tea"], batch["item"]):
        for compare in (operator.eq, operator.ne):
            with pytest.raises(TypeError, match="column 'item' cannot be compared as a whole"):
                compare(column, other)
    assert column in [None, column] and column in {column}
