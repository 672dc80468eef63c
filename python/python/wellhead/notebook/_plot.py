"""Draws a result with matplotlib, and updates the image in its cell."""

import datetime
import io
import math
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from .._callbacks import synchronous
from .._progress import Line, notebook_display
from ._answer import QueryResult
from ._series import Chart, chart, label

Columns = str | Sequence[str] | None

#: Further bars share the labels of the x axis.
TICKS_MAX = 30
#: The characters that fit side by side on the x axis.
AXIS_CHARACTERS = 80
#: A longer line has no markers.
MARKERS_MAX = 60
LEGEND_ROWS = 12


class Plot:
    def __init__(
        self,
        x: str | None,
        y: Columns,
        by: Columns,
        kind: str | None,
        draw: Callable[[Any, QueryResult], Any] | None,
    ) -> None:
        self._draw = synchronous(draw, "draw", "use a plain function")
        display = notebook_display()
        if display is None:
            raise RuntimeError("a live plot needs a notebook")
        if kind not in (None, "line", "bar", "scatter"):
            raise ValueError(f"kind must be line, bar or scatter, not {kind!r}")
        try:
            # Not pyplot: a figure that it does not know is neither shown twice nor left open.
            from matplotlib.figure import Figure  # type: ignore[import-not-found,unused-ignore]
        except ImportError as e:
            raise ImportError(f'{e}: pip install "wellhead[notebook]"') from e
        self._figure = Figure(figsize=(9, 4), layout="constrained")
        self._display: Callable[..., Any] = display
        self._handles: dict[str, Any] = {}
        self._options = (x, _names(y), _names(by), kind)

    def show(self, result: QueryResult) -> None:
        from IPython.display import Image  # type: ignore[import-not-found,unused-ignore]

        self._figure.clear()
        if self._draw is None:
            key = getattr(result, "key", ())
            draw(self._figure.add_subplot(), chart(result.to_arrow(), key, *self._options))
        elif len(result):
            self._draw(self._figure.add_subplot(), result)
        png = io.BytesIO()
        self._figure.savefig(png, format="png")
        image: Any = Image
        self._update("image", image(data=png.getvalue(), format="png"))
        if result.warnings:
            self._update("notes", Line("\n".join(result.warnings)))

    def _update(self, part: str, value: object) -> None:
        if part in self._handles:
            self._handles[part].update(value)
        else:
            self._handles[part] = self._display(value, display_id=True)


def draw(axes: Any, chart: Chart) -> None:
    import matplotlib  # type: ignore[import-not-found,unused-ignore]

    if len(chart.series) > 10:
        axes.set_prop_cycle(color=[matplotlib.colormaps["tab20"](n) for n in range(20)])
    # A dollar sign in a value is no formula.
    with matplotlib.rc_context({"text.parse_math": False}):
        artists = _bars(axes, chart) if chart.kind == "bar" else _points(axes, chart)
        has_zone = any(getattr(x, "tzinfo", None) for s in chart.series for x, _ in s.points)
        axes.set_xlabel(f"{chart.x} (UTC)" if has_zone else chart.x)
        axes.set_ylabel(", ".join(chart.y))
        if chart.total > len(artists):
            axes.set_title(f"{len(artists)} of {chart.total:,} series")
        if artists and (chart.by or len(artists) > 1):
            axes.legend(
                artists,
                [series.label for series in chart.series],
                title=", ".join(chart.by),
                loc="upper left",
                bbox_to_anchor=(1, 1),
                ncols=math.ceil(len(artists) / LEGEND_ROWS),
            )


def _bars(axes: Any, chart: Chart) -> list[Any]:
    """The bars of a category stand side by side, also those of one series."""
    places = {category: at for at, category in enumerate(chart.categories)}
    width, artists = 0.8 / max(len(chart.series), 1), []
    for nth, series in enumerate(chart.series):
        slots = [places[label(x)] for x, _ in series.points]
        counts, xs = Counter(slots), []
        edges = {slot: slot - 0.4 + nth * width for slot in counts}
        widths = [width / counts[slot] for slot in slots]
        for slot, share in zip(slots, widths):
            xs.append(edges[slot] + share / 2)
            edges[slot] += share
        artists.append(axes.bar(xs, [y for _, y in series.points], widths, label=series.label))
    ticks = chart.categories[:: math.ceil(len(places) / TICKS_MAX) or 1]
    is_crowded = len(ticks) * max(map(len, ticks), default=0) > AXIS_CHARACTERS
    style = {"rotation": 30, "ha": "right"} if is_crowded else {}
    axes.set_xticks([places[tick] for tick in ticks], ticks, **style)
    return artists


def _points(axes: Any, chart: Chart) -> list[Any]:
    from matplotlib import dates

    places = {category: at for at, category in enumerate(chart.categories)}
    if places:
        # Otherwise matplotlib orders the axis by the first series that has each value.
        axes.xaxis.update_units(chart.categories)
    artists = []
    for series in chart.series:
        points = [point for point in series.points if point[0] is not None]
        points.sort(key=lambda point: places[point[0]] if places else point[0])
        xs, ys = [x for x, _ in points], [y for _, y in points]
        if chart.kind == "scatter":
            artists.append(axes.scatter(xs, ys, s=16, label=series.label))
        else:
            marker = "." if len(xs) <= MARKERS_MAX else ""
            artists += axes.plot(xs, ys, marker=marker, label=series.label)
    first = next((x for series in chart.series for x, _ in series.points if x is not None), None)
    if isinstance(first, int):
        axes.locator_params(axis="x", integer=True)
    elif isinstance(first, datetime.date):
        module: Any = dates
        locator = module.AutoDateLocator(tz=datetime.timezone.utc)
        axes.xaxis.set_major_locator(locator)
        axes.xaxis.set_major_formatter(module.ConciseDateFormatter(locator, datetime.timezone.utc))
    return artists


def _names(columns: Columns) -> list[str] | None:
    return None if columns is None else [columns] if isinstance(columns, str) else list(columns)
