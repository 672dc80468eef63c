"""`live` and `plot`: what changes, shown in its place for as long as the cell runs.

Owns: when a view ends (an interrupt, a time, a number of rows), that its last state stays on the
screen, and that what it opened is closed by then.
"""

import io
import sys
import time
from typing import Any, Callable, Optional, Sequence, Union

from .._broker import Bootstrap
from .._parameters import encode
from .._progress import notebook_display
from .._session import Session
from .._topic_table import TopicTable, _Cluster, quoted
from .._wellhead import _placeholders, _Script
from ._answer import SHOWN, QueryResult
from ._follow import Polled, Rows


class Shown(QueryResult):
    """An answer that is on the screen already."""

    #: It is looked at from its end, as a log is.
    from_end = False

    def _ipython_display_(self) -> None:
        pass


def _now(looked_at: Any) -> Shown:
    answer = Shown(looked_at.table(), looked_at.told(), looked_at.warnings)
    answer.from_end = looked_at.from_end
    return answer


def live(
    what: Any,
    *,
    seconds: Optional[float] = None,
    rows: Optional[int] = None,
    every: float = 0.5,
    bootstrap: Optional[Bootstrap] = None,
    **tables: Any,
) -> QueryResult:
    """Displays a table as it changes, and returns its last state.

        wellhead.notebook.live("SELECT item, sum(price) FROM orders GROUP BY item EMIT CHANGES")

    `what` is a continuous query, a topic name, a table of a running streams application, or a
    function that returns a table. The view refreshes at intervals of `every` seconds until the cell
    is interrupted or the `seconds` or `rows` limit is reached. `tables` binds names in the query,
    and `params=` its placeholders, as in `wellhead.sql`.
    """
    return follow(opened(what, bootstrap, tables), _Table(), seconds, rows, every)


def plot(
    what: Any,
    x: Optional[str] = None,
    y: Union[None, str, Sequence[str]] = None,
    *,
    kind: Optional[str] = None,
    draw: Optional[Callable[[Any, QueryResult], Any]] = None,
    seconds: Optional[float] = None,
    rows: Optional[int] = None,
    every: float = 0.5,
    bootstrap: Optional[Bootstrap] = None,
    **tables: Any,
) -> QueryResult:
    """Like `live`, but displays a plot.

    `x` defaults to the first column, and `y` (one column or several) to all numeric columns. `kind`
    is "line", "bar" or "scatter". For a custom matplotlib plot, pass `draw(axes, result)`.
    """
    picture = _Picture(x, y, kind, draw)
    return follow(opened(what, bootstrap, tables), picture, seconds, rows, every)


def opened(what: Any, bootstrap: Optional[Bootstrap], tables: Any, timeout: float = 30.0) -> Any:
    """Whatever can be looked at again and again."""
    if isinstance(what, TopicTable):
        what, tables = "it", {"it": what}
    if isinstance(what, str):
        one_word = not any(c.isspace() for c in what.strip())
        text = f"SELECT * FROM {quoted(what.strip())}" if one_word else what
        params = encode(tables.pop("params", None) if _placeholders(text) else None)
        script = _Script(text, params)
        if script.one_off() is not None:
            script = _Script(text.rstrip("; \n") + "\nEMIT CHANGES", params)
        return Rows(script, Session(_Cluster(bootstrap, {}), tables, timeout))
    if callable(what):
        return Polled(what)
    if hasattr(what, "frame"):  # a table of streams
        return Polled(what.frame)
    raise TypeError(f"a live view needs a query, a topic or a table, not {type(what).__name__}")


def follow(
    looked_at: Any, screen: Any, seconds: Optional[float], rows: Optional[int], every: float
) -> QueryResult:
    """Shows what changes until somebody or something ends it."""
    if every <= 0:
        looked_at.close()
        raise ValueError("every must be more than 0 seconds")
    end = None if seconds is None else time.monotonic() + seconds
    if rows is not None:
        looked_at.limit(max(rows, 0))
    try:
        try:
            shown, fresh = 0.0, True
            while not looked_at.ended:
                left = every if end is None else end - time.monotonic()
                if left <= 0:
                    break
                fresh |= looked_at.look(min(left, every))
                if fresh and time.monotonic() - shown >= every:
                    answer = _now(looked_at)
                    screen.show(answer)
                    shown, fresh = time.monotonic(), False
        except KeyboardInterrupt:
            pass  # that is how it ends
        answer = _now(looked_at)
        screen.show(answer)
        return answer
    finally:
        looked_at.close()


class _Table:
    """A table in its place; elsewhere it is printed when it ends."""

    def __init__(self) -> None:
        self._display = notebook_display()
        self._handle: Any = None

    def show(self, answer: Shown) -> None:
        said = _part(answer)
        if self._display is None:
            if sys.stdout.isatty():
                print(said, end="\n\n", flush=True)
        elif self._handle is None:
            self._handle = self._display(said, display_id=True)
        else:
            self._handle.update(said)


def _part(answer: Shown) -> QueryResult:
    """The rows that are shown: the first ones, of a stream the last ones."""
    hidden = len(answer) - SHOWN
    if hidden <= 0 or not answer.from_end:
        return QueryResult(answer.to_arrow(), answer.dropped_records, answer.warnings)
    part = QueryResult(answer.to_arrow().slice(hidden), answer.dropped_records, answer.warnings)
    part.caption = f"the last {SHOWN} of {len(answer):,} rows"
    return part


class _Picture:
    """A plot in its place."""

    def __init__(
        self,
        x: Optional[str],
        y: Union[None, str, Sequence[str]],
        kind: Optional[str],
        draw: Optional[Callable[[Any, QueryResult], Any]],
    ) -> None:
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
        self._handle: Any = None
        self._columns = (x, [y] if isinstance(y, str) else y)
        self._kind = kind
        self._draw = draw or self._plain

    def _plain(self, axes: Any, answer: QueryResult) -> None:
        x, y = self._columns
        types = answer.to_arrow().schema
        across = x or answer.columns[0]
        numbers = [f.name for f in types if _number(f.type) and f.name != across]
        xs = answer[across]
        kind = self._kind or ("bar" if xs and isinstance(xs[0], str) else "line")
        for name in y or numbers:
            ys = [None if v is None else float(v) for v in answer[name]]
            if kind == "bar":
                axes.bar([str(v) for v in xs], [v or 0 for v in ys], label=name)
            elif kind == "scatter":
                axes.scatter(xs, ys, label=name)
            else:
                axes.plot(xs, ys, label=name)
        axes.set_xlabel(across)
        if y or numbers:
            axes.legend()

    def show(self, answer: QueryResult) -> None:
        from IPython.display import Image  # type: ignore[import-not-found,unused-ignore]

        self._figure.clear()
        if len(answer):
            self._draw(self._figure.add_subplot(), answer)
        out = io.BytesIO()
        self._figure.savefig(out, format="png")
        made: Any = Image
        picture = made(data=out.getvalue(), format="png")
        if self._handle is None:
            self._handle = self._display(picture, display_id=True)
        else:
            self._handle.update(picture)


def _number(type: Any) -> bool:
    import pyarrow.types as types  # type: ignore[import-untyped,import-not-found,unused-ignore]

    return bool(types.is_integer(type) or types.is_floating(type) or types.is_decimal(type))
