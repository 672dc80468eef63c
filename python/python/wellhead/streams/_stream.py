"""Streams and tables: what a program says about its rows. Every call adds to the plan of the app; nothing runs before `App.start`."""

from typing import (
    TYPE_CHECKING,
    Any,
    Callable,
    Dict,
    Iterator,
    List,
    Mapping,
    Optional,
    Self,
    Sequence,
    Tuple,
    Union,
)

from .._wellhead import _Frame
from . import _find, _ordered, _process
from ._expr import Expr, call, column_expr, condition_json, lit, named
from ._formats import FormatLike, sink_format
from ._frame import Frame, native
from ._process import State
from ._times import Duration, ms
from ._types import SchemaLike, fields
from ._windows import Window, window_json
from .functions import Aggregation

if TYPE_CHECKING:
    from ._app import App
    from ._live_view import LiveView

#: A column or what is computed of columns: an expression, a column's name, or SQL.
ColumnLike = Union[Expr, str]
_EMITS = ("every", "changes", "final")


def _emit(emit: str) -> str:
    if emit not in _EMITS:
        raise ValueError(f"emit: {emit!r} is not one of {', '.join(_EMITS)}")
    return emit


class _Rows:
    """What streams and tables have in common."""

    def __init__(self, app: "App", node: int) -> None:
        self._app = app
        self._node = node

    @property
    def _shape(self) -> Any:
        return self._app._plan.shapes[self._node]

    @property
    def schema(self) -> Dict[str, str]:
        """The type of each column, with key columns first."""
        return dict(self._shape.columns)

    @property
    def columns(self) -> List[str]:
        """The column names, with key columns first."""
        return list(self._shape.names)

    @property
    def key(self) -> List[str]:
        """The names of the key's columns."""
        return list(self._shape.key)

    def __repr__(self) -> str:
        text = [f"{n} {t}" for n, t in self._shape.columns]
        k = self._shape.key_len
        return f"<{type(self).__name__} {self._node} [{', '.join(text[:k])}] {', '.join(text[k:])}>"

    def _push(self, op: Any, *more: "_Rows", name: Optional[str] = None) -> int:
        for other in more:
            if other._app is not self._app:
                raise ValueError("both sides must belong to one App")
        return self._app._plan.push(op, [self._node, *(m._node for m in more)], name)

    def _named(self, given: Sequence[Any], more: Dict[str, Any]) -> List[Tuple[str, Any]]:
        return named(given, more, self._shape.names)

    def _same(self, op: Any) -> Self:
        return type(self)(self._app, self._push(op))

    def filter(self, *conditions: Any) -> Self:
        """Keeps the rows that meet all conditions: `filter(col("price") > 100, "side = 'buy'")`.

        A string is parsed as SQL. A null condition counts as false.
        """
        if not conditions:
            raise ValueError("filter() needs a condition")
        have = self._shape.names
        out = condition_json(conditions[0], have)
        for c in conditions[1:]:
            out = {"call": {"name": "and", "args": [out, condition_json(c, have)]}}
        return self._same({"filter": {"when": out}})

    def select(self, *columns: ColumnLike, **more: Any) -> Self:
        """Keeps the key and these columns: `select("price", total=col("price") * col("qty"))`.

        A string is a column name or a SQL expression. Use `lit("...")` for a string literal.
        """
        key = self._shape.key
        out = [(n, e) for n, e in self._named(columns, more) if not (n in key and e == {"col": n})]
        return self._same({"select": {"columns": out, "keep": False}})

    def with_columns(self, *columns: ColumnLike, **more: Any) -> Self:
        """Adds columns, replacing any that have the same name."""
        return self._same({"select": {"columns": self._named(columns, more), "keep": True}})

    def drop(self, *columns: str) -> Self:
        """Removes these columns."""
        have = self._shape.names[self._shape.key_len :]
        for c in columns:
            if c not in have:
                raise ValueError(f"there is no column {c!r} among {', '.join(have)} (columns of the key cannot be dropped)")
        return self._same({"select": {"columns": [(n, {"col": n}) for n in have if n not in columns], "keep": False}})

    def foreach(self, fn: Callable[[Frame], Any], name: Optional[str] = None) -> Self:
        """Calls `fn(frame)` for each batch, and passes the rows on unchanged.

        `fn` may be async. The application waits for each call, and commits only the batches whose
        call has finished. An exception stops the application.
        """
        plan = self._app._plan
        run = plan.loop.for_effect(fn, "the function of foreach()")

        def called(frame: _Frame) -> None:
            run(Frame(frame))

        plan.open()
        function = plan.function(plan.foreach, fn, called)
        return self._same({"foreach": {"function": function}})

    def group_by(self, *columns: ColumnLike, **more: Any) -> "Grouped":
        """Groups rows: `group_by("carrier")` or `group_by(hour=col("ts").dt.truncate("hour"))`.

        Continue with `.window(...)` or `.agg(...)`.
        """
        by = self._named(columns, more)
        if not by:
            raise ValueError("group_by() needs at least one column")
        computed = [(n, e) for n, e in by if e != {"col": n}]
        rows: _Rows = self
        if computed:
            rows = self._same({"select": {"columns": computed, "keep": True}})
        return Grouped(rows, [n for n, _ in by])

    def top_n(
        self,
        n: int,
        order_by: _ordered.OrderLike,
        *,
        by: _ordered.Names = (),
        function: str = "row_number",
        column: Optional[str] = None,
        ttl: Optional[Duration] = None,
        grace: Duration = "0s",
        final: bool = False,
        name: Optional[str] = None,
    ) -> "Table":
        """Returns the first `n` rows of each group: `top_n(3, desc("price"), by="item")`.

        `function`: "row_number", or "rank" or "dense_rank", which keep ties.
        `column`: the name of a column for the function's value.
        `ttl`: a group's state expires after this much event time without a row.
        `grace`, `final`: if `by` has `window_start` or `window_end`, the allowed lateness, and
            whether to emit each window once, when it closes.
        """
        rank = _ordered.group_json(by, ttl, grace)
        rank["order"] = _ordered.order_json(order_by, self.columns)
        rank.update(limit=n, function=function, column=column, emit_final=final)
        return Table(self._app, self._push({"rank": rank}, name=name))

    def join_unbounded(
        self,
        other: Union["Stream", "Table"],
        *,
        how: str = "inner",
        condition: Optional[ColumnLike] = None,
        ttl: Optional[Duration] = None,
        grace: Duration = "0s",
        prefix: str = "right_",
        name: Optional[str] = None,
    ) -> Any:
        """Joins all rows with equal keys that meet `condition`, without a window.

        Rows stay in the state for `ttl` of event time, or for ever. An inner join of streams
        returns a Stream. Other joins ("left", "outer") can retract rows, and return a Table.
        """
        join = {
            "how": how,
            "condition": None if condition is None else condition_json(condition, self.columns),
            "ttl_ms": None if ttl is None else ms(ttl, "ttl"),
            "grace_ms": ms(grace, "grace"),
            "prefix": prefix,
        }
        return self._app._rows(self._push({"unbounded_join": join}, other, name=name))

    def to(
        self,
        topic: str,
        *,
        key: Union[None, str, Sequence[str]] = None,
        columns: Optional[Sequence[str]] = None,
        format: FormatLike = "json",
        key_format: Optional[FormatLike] = None,
        partitions: Optional[int] = None,
        emit: Optional[str] = None,
    ) -> Self:
        """Writes the rows to a topic, creating it if necessary, and returns this object.

        `key`: the columns of the record key. Defaults to the current key. One column is written as
            text and several as JSON, unless `key_format` is set.
        `columns`: the columns of the value. Defaults to all but metadata, such as `_headers`.
        `partitions`: the partition count of a new topic. Defaults to that of the input.
        `emit`: sets the emit mode of the upstream aggregate; see `agg()`.
        """
        if emit is not None:
            self._set_emit(emit)
        where = self._app._plan.registry
        sink: Dict[str, Any] = {"topic": topic}
        sink["format"] = sink_format(format, "format", topic, "value", where)
        if key is not None:
            sink["key"] = [key] if isinstance(key, str) else list(key)
        if key_format is not None:
            sink["key_format"] = sink_format(key_format, "key_format", topic, "key", where)
        if columns is not None:
            sink["columns"] = [columns] if isinstance(columns, str) else list(columns)
        if partitions is not None:
            sink["partitions"] = partitions
        self._app._sinks[topic] = self._app._plan.shapes[self._push({"sink": sink})], sink
        return self

    def _set_emit(self, emit: str) -> None:
        plan, at = self._app._plan, self._node
        while "aggregate" not in plan.nodes[at]["op"]:
            op = plan.nodes[at]["op"]
            if (op if isinstance(op, str) else next(iter(op))) not in ("filter", "select", "foreach", "to_stream", "select_key", "repartition"):
                raise ValueError("emit applies only to the rows of an aggregate")
            at = plan.nodes[at]["inputs"][0]
        chosen = self._app._emits.get(at)
        if chosen is not None and chosen != _emit(emit):
            raise ValueError(
                f"the aggregate has emit={chosen!r} already, which applies to all its outputs; "
                "create another aggregate"
            )
        plan.change(at, "emit", _emit(emit))
        self._app._emits[at] = emit


class Stream(_Rows):
    """An unbounded sequence of rows, ordered within each partition, like a KStream."""

    def select_key(self, *columns: ColumnLike, **more: Any) -> "Stream":
        """Changes the key. Rows are repartitioned when a later operator requires it.

        The old key columns are dropped. A value column that becomes a key column under the same
        name is removed from the value.
        """
        by = self._named(columns, more)
        if not by:
            raise ValueError("select_key() needs at least one column")
        return Stream(self._app, self._push({"select_key": {"columns": by}}))

    def explode(self, column: str) -> "Stream":
        """Emits one row per element of a list column. Null and empty lists emit nothing."""
        return Stream(self._app, self._push({"explode": {"column": column}}))

    def flat_map(self, **column: Any) -> "Stream":
        """Emits one row per element of a list: `flat_map(word=col("line").str.split(" "))`."""
        if len(column) != 1:
            raise ValueError('flat_map() takes one column, as flat_map(word=col("line").str.split(" "))')
        return self.with_columns(**column).explode(next(iter(column)))

    def map_batches(self, fn: Callable[[Frame], Any], schema: SchemaLike) -> "Stream":
        """Replaces each batch with the result of `fn(frame)`, which may be async.

        `fn` returns the value columns in `schema`: as a dict of lists, a list of dicts, dataclasses
        or models, a `Frame`, or a pyarrow, Polars or pandas table. Other columns are ignored. If it
        changes the number of rows, it must also return the key columns and `_timestamp`. JSON
        columns are passed as strings.

        `fn` must be stateless, because batches can be reprocessed after a crash. An exception stops
        the application, and is reported by `App.stop()`, `App.wait()` and `App.error`.
        """
        plan = self._app._plan
        plan.open()
        columns = fields(schema)
        types = [(str(f["name"]), str(f["type"])) for f in columns]
        declared = {n for n, _ in types}
        types += [(n, t) for n, t in self._shape.columns[: self._shape.key_len] if n not in declared]
        types.append(("_timestamp", "timestamp"))
        run = plan.loop.for_value(fn, "the function of map_batches()")

        def called(frame: _Frame) -> _Frame:
            return native(run(Frame(frame)), types)

        function = plan.function(plan.map, fn, called)
        return Stream(self._app, self._push({"map": {"function": function, "fields": columns}}))

    def process(
        self,
        fn: Callable[[Frame, State], Any],
        schema: SchemaLike,
        *,
        timers: Optional[Callable[[Frame, str, State], Any]] = None,
        name: Optional[str] = None,
    ) -> "Stream":
        """Calls the stateful processor `fn(frame, state)`, which may be async, for each batch.

        `fn` returns rows as in `map_batches`, or None. `state` stores bytes and sets timers per
        key; see `State`. Rows are repartitioned by key first, and `name` names the changelog.

        `timers(frame, clock, state)` receives the keys whose timers are due, with the scheduled
        times in `_timestamp`. `clock` is "event" or "wall". It returns rows with the key columns
        and `_timestamp`, or None. Timers fire after the batch that makes them due.
        """
        plan = self._app._plan
        plan.open()
        columns = fields(schema)
        types = [(str(f["name"]), str(f["type"])) for f in columns]
        declared = {n for n, _ in types}
        types += [(n, t) for n, t in self._shape.columns[: self._shape.key_len] if n not in declared]
        types.append(("_timestamp", "timestamp"))
        run = plan.loop.for_value(fn, "the function of process()")
        timers = None if timers is None else plan.loop.for_value(timers, "timers")
        function = plan.function(plan.process, fn, _process.called(run, timers, types))
        return Stream(self._app, self._push({"process": {"function": function, "fields": columns}}, name=name))

    def over(
        self,
        by: _ordered.Names = (),
        *,
        preceding: Union[int, Duration, None] = None,
        grace: Duration = "0s",
        ttl: Optional[Duration] = None,
        name: Optional[str] = None,
        **columns: _ordered.WindowFunction,
    ) -> "Stream":
        """Adds columns that are computed from a group's rows so far, in event-time order.

            trades.over("symbol", preceding="1m", mean=mean("price"), previous=lag("price"))

        `preceding`: the frame of the aggregates before the row: a number of rows, a duration, or
            None for all rows.
        `grace`: how long a row waits for earlier ones. See `late`.
        `ttl`: a group's state expires after this much event time without a row.
        """
        over, frame = _ordered.group_json(by, ttl, grace), _ordered.frame_json(preceding)
        over["order"] = [{"expr": {"col": "_timestamp"}}]
        over["columns"] = _ordered.columns_json(columns, frame, self.columns)
        return Stream(self._app, self._push({"over": over}, name=name))

    def deduplicate(
        self, *by: str, ttl: Optional[Duration] = None, name: Optional[str] = None
    ) -> "Stream":
        """Keeps the first row to arrive for each value of the columns `by`.

        A value is remembered for `ttl` of event time, or for ever.
        """
        if not by:
            raise ValueError("deduplicate() needs at least one column")
        over = {**_ordered.group_json(by, ttl), "limit": 1}
        return Stream(self._app, self._push({"over": over}, name=name))

    def assign_windows(self, window: Window) -> "Stream":
        """Adds `window_start` and `window_end`. Hopping windows repeat the row for each window."""
        window_json(window)
        return self._same({"assign_windows": {"window": window._json}})

    def processing_time(self) -> "Stream":
        """Sets each row's time to the wall clock, which then also closes later windows."""
        return self._same({"processing_time": {"column": None}})

    def late(self) -> "Stream":
        """Returns the input rows that were too late for this `over` or stream join."""
        return self._same("late")

    def merge(self, *others: "Stream") -> "Stream":
        """Merges streams that have the same columns."""
        return Stream(self._app, self._push("merge", *others))

    def branch(self, *conditions: Any) -> List["Stream"]:
        """Splits the stream into one stream per condition.

        A row goes to the first match, or is dropped if none matches. Use `True` as a default.
        """
        out = []
        before: Optional[Expr] = None
        for c in conditions:
            this = Expr(condition_json(c, self._shape.names)) if not isinstance(c, bool) else lit(c)
            out.append(self.filter(this if before is None else this & ~before))
            known = call("coalesce", this, False)
            before = known if before is None else before | known
        return out

    def dead_letters(self) -> "Stream":
        """Returns a stream of this source's unreadable records.

        Its columns are `key` and `value` (bytes), `reason`, `topic`, `partition` and `offset`.
        """
        return Stream(self._app, self._push("dead_letters"))

    def to_table(self, name: Optional[str] = None) -> "Table":
        """Returns a table of the latest row per key."""
        return Table(self._app, self._push("to_table", name=name))

    def repartition(self, partitions: Optional[int] = None, name: Optional[str] = None) -> "Stream":
        """Repartitions by key. Several processes use a topic with `partitions` partitions."""
        return Stream(self._app, self._push({"repartition": {"partitions": partitions}}, name=name))

    def join(
        self,
        other: Union["Stream", "Table", "GlobalTable"],
        *,
        on: Union[None, ColumnLike, Sequence[ColumnLike]] = None,
        how: str = "inner",
        within: Optional[Duration] = None,
        before: Optional[Duration] = None,
        after: Optional[Duration] = None,
        grace: Optional[Duration] = None,
        prefix: str = "right_",
        name: Optional[str] = None,
    ) -> "Stream":
        """Joins this stream with a stream, a table or a global table.

        Stream: matches rows with equal keys whose times are `within` of each other, or whose right
            row is at most `before` earlier or `after` later. `grace` is the allowed lateness. `how`
            is inner, left or outer.
        Table: looks up the current row for the key. With `grace`, rows are buffered that long and
            see the table as of their event time. `how` is inner or left.
        Global table: looks up the columns `on`. `how` is inner or left.

        `on` names the join columns if they are not the key; a stream is rekeyed by them. `prefix`
        is added to right columns whose names conflict.
        """
        join: Dict[str, Any] = {"how": how, "prefix": prefix}
        by = None if on is None else [on] if isinstance(on, (str, Expr)) else list(on)
        left: Stream = self
        right: _Rows = other
        times = {"within": within, "before": before, "after": after}
        if isinstance(other, Stream):
            if all(t is None for t in times.values()):
                raise ValueError(
                    'a stream-stream join needs a window: pass within="10s" (or before=, after=)'
                )
            if by is not None:
                left, right = left._keyed(by), other._keyed(by)
            around = 0 if within is None else ms(within, "within")
            join["before_ms"] = around if before is None else ms(before, "before")
            join["after_ms"] = around if after is None else ms(after, "after")
        else:
            for word, t in times.items():
                if t is not None:
                    raise ValueError(
                        f"{word} applies only to a join of two streams; a table holds one row per "
                        "key"
                    )
            if by is not None and isinstance(other, GlobalTable):
                join["on"] = [column_expr(e, self.columns)._json for e in by]
            elif by is not None:
                left = left._keyed(by)
        if grace is not None:
            join["grace_ms"] = ms(grace, "grace")
        return Stream(self._app, left._push({"join": join}, right, name=name))

    def _keyed(self, by: Sequence[ColumnLike]) -> "Stream":
        wanted = self._named(by, {})
        if [n for n, _ in wanted] == self._shape.key and all(e == {"col": n} for n, e in wanted):
            return self
        return self.select_key(*by)


class _Kept(_Rows):
    """What can be asked for its rows while the program runs, by its methods or as a table of
    another engine: it speaks Arrow, so that `duckdb.sql("SELECT ... FROM totals")` and
    `polars.DataFrame(totals)` read it.

    A query sees what has been processed so far, committed or not. Each process contributes a
    snapshot between two batches, and pauses meanwhile, so read a large table in pages.
    """

    def frame(self, timeout: Optional[float] = 10.0) -> Frame:
        """Returns the rows of the table, sorted by key (an interactive query).

        It has the rows of all processes, or only this one's if the app has `query_scope="local"`.

        Waits up to `timeout` seconds for the current batch to finish. A derived table (a filter,
        projection or table join) is computed on demand. Raises KafkaException if the application is
        not running.
        """
        return self._app.table_view(self, timeout)

    def __arrow_c_schema__(self) -> object:
        types = [*self._shape.columns, ("_timestamp", "timestamp")]
        return native({name: [] for name, _ in types}, types).__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: Optional[object] = None) -> object:
        return self.frame().__arrow_c_stream__(requested_schema)

    def _ask(self, timeout: Optional[float]) -> Callable[[str], Frame]:
        return lambda keys: Frame(self._app._running().find(self._node, keys, timeout))

    def get(self, *key: Any, timeout: Optional[float] = 10.0) -> Optional[Dict[str, Any]]:
        """Returns the row for a key, or None: `t.get("UA")` or `t.get("UA", window_start)`.

        A closed window is retained until the next one is complete. To keep all windows, use
        `t.to_stream().to_table()`.
        """
        return _find.get(self._ask(timeout), self._shape, key)

    def range(self, first: Any = None, last: Any = None, timeout: Optional[float] = 10.0) -> Frame:
        """Returns the rows from key `first` to key `last`, inclusive and sorted by key.

        None means unbounded. For a composite key, pass a tuple or a prefix of one: `t.range(("UA",
        since), ("UA", until))` selects a key's windows by start time.
        """
        return _find.between(self._ask(timeout), self._shape, first, last)

    def scan(self, page: int = 10_000, timeout: Optional[float] = 10.0) -> Iterator[Frame]:
        """Yields all rows in key order, in frames of up to `page` rows.

        Processing continues between pages, so they do not form one snapshot.
        """
        return _find.pages(self._ask(timeout), self._shape, page)


class Table(_Kept):
    """A continuously updated table with the latest row per key, like a KTable."""

    def to_stream(self) -> Stream:
        """Returns the table's changes: a row per update and a tombstone per deletion."""
        return Stream(self._app, self._push("to_stream"))

    def late(self) -> Stream:
        """Returns the input rows of a windowed aggregate that arrived after their window closed."""
        return Stream(self._app, self._push("late"))

    def dead_letters(self) -> Stream:
        """Returns a stream of this source's unreadable records.

        Its columns are `key` and `value` (bytes), `reason`, `topic`, `partition` and `offset`.
        """
        return Stream(self._app, self._push("dead_letters"))

    def join(
        self,
        other: "Table",
        *,
        on: Union[None, ColumnLike, Sequence[ColumnLike]] = None,
        how: str = "inner",
        prefix: str = "right_",
        name: Optional[str] = None,
    ) -> "Table":
        """Joins two tables, and updates the result when either changes.

        By default it joins on their keys (inner, left or outer). `on` names this table's
        foreign-key columns instead (inner or left).
        """
        join: Dict[str, Any] = {"how": how, "prefix": prefix}
        if on is not None:
            by = [on] if isinstance(on, (str, Expr)) else on
            join["on"] = [column_expr(e, self.columns)._json for e in by]
        return Table(self._app, self._push({"join": join}, other, name=name))

    def to_arrow(self) -> Any:
        """Returns `frame()` as a `pyarrow.Table`."""
        return self.frame().to_arrow()

    def to_polars(self) -> Any:
        """Returns `frame()` as a `polars.DataFrame`."""
        return self.frame().to_polars()

    def to_pandas(self) -> Any:
        """Returns `frame()` as a `pandas.DataFrame`."""
        return self.frame().to_pandas()

    def to_pylist(self) -> List[Dict[str, Any]]:
        """Returns `frame()` as a list of dicts."""
        return self.frame().to_pylist()

    def live(self, every: float = 0.5, rows: int = 20) -> "LiveView":
        """Returns a `LiveView` that refreshes at intervals of `every` seconds."""
        from ._live_view import LiveView

        return LiveView(self.frame, every, rows)


class GlobalTable(_Kept):
    """A table that every process holds in full, for the right side of a join."""


class Grouped:
    """Grouped rows. Optionally call `.window(...)`, and then `.agg(...)`."""

    def __init__(self, rows: _Rows, by: List[str], window: Optional[Window] = None, grace: int = 0) -> None:
        self._rows = rows
        self._by = by
        self._window = window
        self._grace = grace

    def window(self, window: Window, grace: Duration = "0s") -> "Grouped":
        """Also groups by event-time window.

        A row that arrives more than `grace` after its window's end is late; see `Table.late`.
        """
        window_json(window)
        return Grouped(self._rows, self._by, window, ms(grace, "grace"))

    def agg(
        self, *aggregations: Union[Aggregation, Mapping[str, Aggregation]], emit: Optional[str] = None, name: Optional[str] = None, **columns: Aggregation
    ) -> Table:
        """Aggregates to a table with one row per group and window: `agg(total=sum("price"))`.

        `emit`: "changes" (the default) emits each changed group once per input batch, "every" emits
            once per input row, and "final" emits once when the window closes.
        `name`: the name of the state store and its changelog.

        For a column called `emit` or `name`, pass a dict or `count().alias("name")`.
        """
        out: List[Tuple[str, Any]] = []
        for a in aggregations:
            if isinstance(a, Mapping):
                out += [(n, self._over(n, v)) for n, v in a.items()]
            elif isinstance(a, Aggregation) and a._name is not None:
                out.append((a._name, self._over(a._name, a)))
            else:
                raise ValueError(f"{a!r} needs a name: write name={a!r} or .alias(...)")
        out += [(n, self._over(n, v)) for n, v in columns.items()]
        aggregate: Dict[str, Any] = {"by": self._by, "columns": out, "grace_ms": self._grace, "emit": "changes" if emit is None else _emit(emit)}
        if self._window is not None:
            aggregate["window"] = self._window._json
        node = self._rows._push({"aggregate": aggregate}, name=name)
        if emit is not None:
            self._rows._app._emits[node] = emit
        return Table(self._rows._app, node)

    def count(self, name: str = "count", **options: Any) -> Table:
        """`agg(count=count())`."""
        from .functions import count

        return self.agg({name: count()}, **options)

    def _over(self, name: str, a: Any) -> Any:
        if not isinstance(a, Aggregation):
            raise TypeError(f"{name}={a!r} is not an aggregation like count() or sum({name!r})")
        return a._over(self._rows._shape.names)
