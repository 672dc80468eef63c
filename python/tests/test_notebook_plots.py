"""The series of a plot."""

from decimal import Decimal

import pyarrow as pa
import pytest
from matplotlib.figure import Figure

from wellhead import load
from wellhead.notebook import plot
from wellhead.notebook._plot import draw
from wellhead.notebook._series import chart

GRID = {"x": [2, 2, 1, 1], "g": list("abab"), "y": [1, 2, 3, 4]}


def drawn(columns, y=None, by=None, kind=None, key=()):
    axes = Figure().add_subplot()
    draw(axes, chart(pa.table(columns), key, None, y, by, kind))
    return axes


@pytest.mark.parametrize(
    "changed, options, want",
    [
        ({}, {}, {"a": [3, 1], "b": [4, 2]}),
        ({"g": [10, 9, 10, 9]}, {}, {"9": [4, 2], "10": [3, 1]}),
        ({"g": [Decimal(10), Decimal(9)] * 2}, {}, {"9": [4, 2], "10": [3, 1]}),
        ({"g": [0.5, 1, 0.5, 1]}, {"key": ["g", "x"]}, {"0.5": [3, 1], "1": [4, 2]}),
        ({"g": ["a", None] * 2}, {}, {"a": [3, 1], "null": [4, 2]}),
        ({"x": [1, 2, 3, 4]}, {}, {"a": [1, 3], "b": [2, 4]}),
        ({"x": [1, 2, 3, 4], "g": list("wxyz")}, {}, {"y": [1, 2, 3, 4]}),
        ({"window_end": [3, 3, 2, 2]}, {"key": ["window_end", "g"]}, {"a": [3, 1], "b": [4, 2]}),
        ({"z": [0] * 4}, {}, {"a, y": [3, 1], "a, z": [0, 0], "b, y": [4, 2], "b, z": [0, 0]}),
        ({}, {"by": []}, {"y": [3, 4, 1, 2]}),
    ],
)
def test_a_sorted_line_per_group(changed, options, want):
    lines = drawn(GRID | changed, **options).lines
    assert [(line.get_label(), list(line.get_ydata())) for line in lines] == list(want.items())


@pytest.mark.parametrize(
    "columns",
    [GRID, {"x": ["p", "q"], "y": [1, 3], "z": [2, 4]}, {"x": list("pqpp"), "y": [1, 4, 2, 3]}],
)
def test_bars_do_not_overlap(columns):
    bars = sorted(drawn(columns, kind="bar").patches, key=lambda bar: bar.get_x())
    assert [bar.get_height() for bar in bars] == [1, 2, 3, 4]
    assert all(a.get_x() + a.get_width() <= b.get_x() + 1e-9 for a, b in zip(bars, bars[1:]))


@pytest.mark.parametrize(
    "xs, groups, axis",
    [
        (["Jan", "Feb", "Feb", "Mar"], "baba", ["Jan", "Feb", "Mar"]),
        (["2024-03", "2024-02", "2024-01", "2024-02"], "aabb", ["2024-01", "2024-02", "2024-03"]),
    ],
)
def test_lines_share_the_order_of_a_text_axis(xs, groups, axis):
    axes = drawn({"x": xs, "g": list(groups), "y": range(4)}, by=["g"], kind="line")
    assert [tick.get_text() for tick in axes.get_xticklabels()] == axis
    assert [list(line.get_xdata(orig=False)) for line in axes.lines] == [[1, 2], [0, 1]]


def test_omitted_series_and_wrong_columns_are_named():
    many = {"x": [1] * 30, "g": [f"g{n}" for n in range(30)], "y": range(30)}
    assert drawn(many).get_title() == "20 of 30 series"
    assert not drawn(pa.table(GRID).slice(0, 0), kind="bar").patches
    with pytest.raises(ValueError, match="no column 'h' among x, g, y"):
        drawn(GRID, by=["h"])
    with pytest.raises(ValueError, match="g is not numeric"):
        drawn(GRID, y=["g"])


def test_async_callbacks_are_refused():
    async def callback(*_):
        pass

    with pytest.raises(TypeError, match="draw.*plain function"):
        plot("orders", draw=callback)
    with pytest.raises(TypeError, match="progress.*plain function"):
        load([], dry_run=True, progress=callback)
