"""`live` and `plot`: what changes, shown in its place for as long as the cell runs.

Owns: when a view ends (an interrupt, a time, a number of rows), that its last state stays on the
screen, and that what it opened is closed by then.
"""

import json
import sys
import time
from contextlib import ExitStack
from typing import Any, Callable, Optional, Sequence

from .. import _large
from .._broker import Bootstrap, nearest_cluster
from .._connection import Connection
from .._dbapi_errors import translated
from .._parameters import Parameters, encode_for_connection
from .._progress import notebook_display
from .._topic_table import TopicTable, quoted
from ._answer import SHOWN, QueryResult
from ._follow import Polled, Rows
from ._plot import Columns, Plot


class Shown(QueryResult):
    """An answer that is on the screen already."""

    #: It is looked at from its end, as a log is.
    from_end = False

    #: The key columns of a table.
    key: Sequence[str] = ()
    #: The execution count of the cell that shows it.
    _cell: Optional[int] = None

    def _ipython_display_(self) -> None:
        if self._cell != _execution_count():
            _large.ipython_display.display(_part(self))


def _execution_count() -> Optional[int]:
    ipython = sys.modules.get("IPython")
    return getattr(ipython and ipython.get_ipython(), "execution_count", None)


def _now(looked_at: Any) -> Shown:
    answer = Shown(looked_at.table(), [*looked_at.dropped(), *looked_at.warnings])
    answer.from_end, answer.key = looked_at.from_end, looked_at.key
    answer._cell = _execution_count()
    return answer


def plot_once(result: QueryResult, picture: Plot) -> QueryResult:
    """Displays the plot of a complete result, instead of its rows."""
    shown = Shown(result.to_arrow(), result.warnings)
    shown._cell = _execution_count()
    picture.show(shown)
    return shown


def live(
    what: Any,
    *,
    seconds: Optional[float] = None,
    rows: Optional[int] = None,
    every: float = 0.5,
    bootstrap: Optional[Bootstrap] = None,
    params: Parameters = None,
) -> QueryResult:
    """Displays a table as it changes, and returns its last state.

        wellhead.notebook.live("SELECT item, sum(price) FROM orders GROUP BY item EMIT CHANGES")

    `what` is a continuous query, a topic name, a table of a running streams application, or a
    function that returns a table. The view refreshes at intervals of `every` seconds until the cell
    is interrupted or the `seconds` or `rows` limit is reached. `params` has the values of the
    query's placeholders.
    """
    return follow(opened(what, bootstrap, params), _Table(), seconds, rows, every)


def plot(
    what: Any,
    x: Optional[str] = None,
    y: Columns = None,
    *,
    by: Columns = None,
    kind: Optional[str] = None,
    draw: Optional[Callable[[Any, QueryResult], Any]] = None,
    seconds: Optional[float] = None,
    rows: Optional[int] = None,
    every: float = 0.5,
    bootstrap: Optional[Bootstrap] = None,
    params: Parameters = None,
) -> QueryResult:
    """Like `live`, but displays a plot. `what` may also be the result of a cell.

    `x` defaults to the first column, and `y` (one column or several) to the other numeric columns.
    Each value of the `by` columns gets its own series. They default to those that group the rows,
    and `by=[]` draws one series. `kind` is "line", "bar" or "scatter". For a custom matplotlib
    plot, pass `draw(axes, result)`.
    """
    picture = Plot(x, y, by, kind, draw)
    if isinstance(what, QueryResult):
        return plot_once(what, picture)
    return follow(opened(what, bootstrap, params), picture, seconds, rows, every)


def started(connection: Connection, script: str, params: Parameters) -> Optional[Rows]:
    """None, and runs nothing, unless the script ends with a query with EMIT."""
    with translated():
        query = connection._open().follow(script, encode_for_connection(params))
    return None if query is None else Rows(query, connection)


def _of_topic(table: TopicTable) -> Rows:
    topic = table._topic
    if topic.as_of_ms is not None:
        raise ValueError(f"{table.name} has as_of, so it does not change")
    columns = ", ".join(name if name == "*" else quoted(name) for name in table._wanted)
    query = f"SELECT {columns} FROM {quoted(table.name)}"
    if topic.is_view:
        return _of_text(topic.relation["connect"](), query, None)

    # The table's own options apply, whatever the cluster has declared under that name.
    def start(connection: Connection) -> Rows:
        source, types = json.dumps(topic.source), list(topic.columns.items())
        connection._open().declare_topic(table.name, source, types)
        return _of_text(connection, query, None)

    return _on_new_connection(dict(topic.cluster.properties()), start)


def _on_new_connection(address: Any, start: Callable[[Connection], Rows]) -> Rows:
    """The connection closes with the rows."""
    with ExitStack() as resources:
        rows = start(resources.enter_context(Connection(address)))
        rows.resources = resources.pop_all()
    return rows


def _of_text(connection: Connection, text: str, params: Parameters) -> Rows:
    if not any(c.isspace() for c in text.strip()):
        text = f"SELECT * FROM {quoted(text.strip())}"
    rows = started(connection, text, params)
    rows = rows or started(connection, text.rstrip("; \n") + "\nEMIT CHANGES", params)
    if rows is None:
        raise ValueError("a live view needs a SELECT statement")
    return rows


def opened(what: Any, bootstrap: Optional[Bootstrap], params: Parameters) -> Any:
    """Whatever can be looked at again and again."""
    if isinstance(what, TopicTable):
        return _of_topic(what)
    if isinstance(what, str):
        at = nearest_cluster() if bootstrap is None else bootstrap
        if isinstance(at, Connection):
            return _of_text(at, what, params)
        return _on_new_connection(at, lambda connection: _of_text(connection, what, params))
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
        return QueryResult(answer.to_arrow(), answer.warnings)
    part = QueryResult(answer.to_arrow().slice(hidden), answer.warnings)
    part.caption = f"the last {SHOWN} of {len(answer):,} rows"
    return part
