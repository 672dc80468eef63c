"""`App`: a program of streams and tables, and its life."""

import contextlib
import json
import os
import sys
import time as _time
from collections.abc import Callable, Sequence
from typing import Any, Dict, List, Mapping, NamedTuple, Optional, Self, Tuple, Type, TypeVar, Union

from .. import _live
from .._broker import Broker, borrow, give_back, registry_of, resolve_bootstrap, same_cluster
from .._callbacks import refuse_generator
from .._conf import _text, resolve_paths
from .._sigterm import Sigterm
from .._dropped import DroppedRecords, left_out
from .._wellhead import (
    KafkaError,
    KafkaException,
    _App,
    _configure_registry,
    _Frame,
    _plan_describe,
    _plan_diff,
)
from . import _udf
from ._formats import FormatLike
from ._frame import Frame
from ._plan import PlanBuilder, Shape
from ._source import KeyLike, source_json
from ._stream import GlobalTable, Stream, Table, _Rows
from ._times import Duration, ms
from ._types import SchemaLike

F = TypeVar("F", bound=Callable[..., Any])
R = TypeVar("R", bound=_Rows)

_SIGTERM_CHECK_INTERVAL_S = 0.1


class Diff(NamedTuple):
    """How a new plan affects the state stores and internal topics of an old one.

    `kept` stores keep their state. `added` and `changed` stores are migrated or rebuilt at startup.
    `orphaned` stores are no longer read.
    """

    #: In both: the new plan goes on with their state.
    kept: List[str]
    #: Only in the new plan: they are migrated or rebuilt at the start.
    added: List[str]
    #: Only in the old plan: nobody reads them any more.
    orphaned: List[str]
    #: In both, with other columns: they are migrated or rebuilt at the start.
    changed: List[str]


class App:
    """A stream processing application that runs on a thread of this process.

    `application_id`: the consumer group, and the prefix of internal topics. Processes with the same
        ID share the work.
    `bootstrap`: `host:port`, a `wellhead.Broker`, or `embedded://./data`, which opens and closes a
        broker on that directory unless this process already has one.
    `config` and keywords: properties, with dots or underscores. They include `commit_interval_ms`
        (1000), `state_dir`, `snapshot_interval_ms`, `replication_factor`, `create_sources` (False),
        `schema_registry_url` (the embedded broker's) and client properties. Those that the engine
        controls, such as `enable_auto_commit`, are ignored with a warning. Output is at-least-once
        unless you set `processing_guarantee="exactly_once_v2"`.

    An invalid operator raises ValueError when it is added, and an invalid property in `start`.
    `with app:` starts and stops the application. Callbacks cannot call the app's methods, because
    that would deadlock.
    """

    def __init__(
        self, application_id: str, bootstrap: Union[str, Broker] = "localhost:9092", config: Optional[Mapping[str, Any]] = None, **properties: Any
    ) -> None:
        self.application_id = application_id
        self._bootstrap = resolve_bootstrap(bootstrap)
        given: Dict[str, Any] = dict(config or {})
        for key, value in properties.items():
            given[key if "." in key else key.replace("_", ".")] = value
        given = resolve_paths(given)
        registry = given.pop("schema.registry.url", None)
        self._config = [(str(k), _text(os.fspath(v) if isinstance(v, os.PathLike) else v)) for k, v in given.items() if v is not None]
        self._plan = PlanBuilder()
        self._plan.registry = lambda: registry or registry_of(self._bootstrap)
        url = registry or registry_of(bootstrap if isinstance(bootstrap, Broker) else "")
        self._config = _configure_registry(url or "", self._config)
        self._sources: Dict[str, Tuple[Any, _Rows]] = {}
        #: By topic: the rows' shape and the sink, for tests that read what was written.
        self._sinks: Dict[str, Tuple[Shape, Dict[str, Any]]] = {}
        self._emits: Dict[int, str] = {}
        self._broker: Optional[Broker] = None
        self._run: Optional[_App] = None
        self._ended = True

    # The plan.

    def stream(
        self,
        topic: str,
        schema: Optional[SchemaLike] = None,
        *,
        key: KeyLike = None,
        format: FormatLike = "json",
        key_format: Optional[FormatLike] = None,
        time: Optional[str] = None,
        idle_after: Optional[Duration] = None,
        from_latest: bool = False,
        strict: bool = False,
        name: Optional[str] = None,
    ) -> Stream:
        """Reads a topic as a stream.

        `schema`: the value's columns, as in `{"price": float, "at": "timestamp"}`, or a dataclass,
            pydantic model, TypedDict or NamedTuple. Other fields are ignored. The formats "text",
            "raw", "int64", "int32" and "double" default to one column, `value`. Without a schema,
            `topic` may also be a name defined in SQL.
        `key`: the columns of the record key, or one name for a text key. Types come from `schema`
            if it lists them. By default keys are not read.
        `time`: the event time column. Defaults to the record timestamp.
        `idle_after`: after this long without records, event time follows the wall clock.
        `from_latest`: start at the end, not the beginning, if the group has no committed offset.
        `strict`: fail on an unreadable record instead of sending it to `dead_letters()`.
        `name`: the stream's name in `sql`. Defaults to the topic name.
        """
        known = self._named(Stream, topic, schema, format)
        if known is not None:
            return known
        made = self._source("stream", topic, schema, key, format, key_format, time, idle_after, from_latest, strict)
        assert isinstance(made, Stream)
        if name is not None:
            self.name(name, made)
        return made

    def table(
        self,
        topic: str,
        schema: Optional[SchemaLike] = None,
        *,
        key: KeyLike = "key",
        format: FormatLike = "json",
        key_format: Optional[FormatLike] = None,
        time: Optional[str] = None,
        strict: bool = False,
        name: Optional[str] = None,
    ) -> Table:
        """Reads a topic as a table of the latest record per key. A null value deletes its key.

        The arguments are as in `stream`.
        """
        known = self._named(Table, topic, schema, format)
        if known is not None:
            return known
        made = self._source("table", topic, schema, key, format, key_format, time, None, False, strict)
        assert isinstance(made, Table)
        if name is not None:
            self.name(name, made)
        return made

    def global_table(
        self,
        topic: str,
        schema: Optional[SchemaLike] = None,
        *,
        key: KeyLike = "key",
        format: FormatLike = "json",
        key_format: Optional[FormatLike] = None,
        strict: bool = False,
        name: Optional[str] = None,
    ) -> GlobalTable:
        """Like `table`, but every process reads all partitions, so a join can look up any key."""
        known = self._named(GlobalTable, topic, schema, format)
        if known is not None:
            return known
        made = self._source("global", topic, schema, key, format, key_format, None, None, False, strict)
        assert isinstance(made, GlobalTable)
        if name is not None:
            self.name(name, made)
        return made

    def sql(self, text: str, params: Any = None, **names: _Rows) -> Any:
        """Adds SQL statements to the topology, and returns the result of the last one.

            big = bids.filter("price > 100")
            app.sql("SELECT auction, count(*) FROM big GROUP BY auction, TUMBLE('10s')", big=big)

        The SQL is PostgreSQL's, as on a connection, but every query is continuous. SELECT and
        CREATE ... AS return a Stream or Table, SHOW and DESCRIBE a list of (name, description), and
        EXPLAIN a string. Other statements return None.

        Statements can use this call's keyword arguments, names registered with `name`, the app's
        source topics, and the results of earlier statements, which `app.stream("x")` and
        `app.table("x")` also return. See docs/reference/sql.md.

        `params` has the values of `?` and `$1` as a list, or those of `$name` as a dict.

        An invalid statement raises ValueError with its line and column. The statements before it
        stay in effect.
        """
        from .._parameters import encode

        if isinstance(params, _Rows):
            names["params"], params = params, None
        for n, rows in names.items():
            self._mine(n, rows)
        nodes = {n: rows._node for n, rows in names.items()}
        answers = self._plan.sql(text, nodes, encode(params))
        for at, node in enumerate(self._plan.nodes):
            op = node["op"]
            if isinstance(op, dict) and "sink" in op and op["sink"]["topic"] not in self._sinks:
                self._sinks[op["sink"]["topic"]] = self._plan.shapes[at], op["sink"]
            if isinstance(op, dict) and "source" in op and op["source"]["topic"] not in self._sources:
                self._sources[op["source"]["topic"]] = (op["source"], self._rows(at))
        if not answers:
            return None
        last = answers[-1]
        if "rows" in last:
            return [(n, what) for n, what in last["rows"]]
        if "text" in last:
            return last["text"]
        made = last.get("query", last.get("made"))
        return None if made is None else self._rows(made["node"] if isinstance(made, dict) else made)

    def name(self, name: str, rows: _Rows) -> None:
        """Registers a stream or table under a name for later SQL statements."""
        self._mine(name, rows)
        before = self._plan.catalog
        self._plan.catalog = before + [{"name": name, "node": rows._node}]
        try:
            self._plan.sql("", {})
        except BaseException:
            self._plan.catalog = before
            raise

    def register_function(
        self,
        fn: F,
        name: Optional[str] = None,
        *,
        args: Optional[Sequence[Any]] = None,
        returns: Any = None,
        nulls: bool = False,
        arrow: bool = False,
    ) -> F:
        """Makes `fn` a scalar function of this app's later SQL statements, and returns it.

            @app.register_function
            def host(url: str) -> str: ...

        `name`, `args` and `returns`: its SQL name and types. They default to the function's own
            name and annotations.
        `nulls`: also call it if an argument is null. By default the result is then null.
        `arrow`: call it once per batch, with a pyarrow array per argument, nulls included.

        `fn` must be deterministic, because a row is evaluated again when it is retracted or
        reprocessed. It may be async. An exception stops the application.
        """
        plan = self._plan
        signature = _udf.signature(fn, name, args, returns)
        if not arrow and _Frame.type_parts(signature["returns"])[0] != "list":
            refuse_generator(fn, signature["name"])
        if signature["name"] in plan.map:
            raise ValueError(f"there is already a function {signature['name']}: pass another name")
        plan.signatures.append(signature)
        try:
            plan.sql("", {})
        except BaseException:
            plan.signatures.pop()
            raise
        callback = _udf.callback(fn, signature["returns"], nulls, arrow, plan.loop)
        plan.map[signature["name"]] = callback
        return fn

    def _mine(self, name: str, rows: Any) -> None:
        if not isinstance(rows, _Rows):
            raise TypeError(f"{name}={rows!r} is not a stream or table")
        if rows._app is not self:
            raise ValueError(f"{name} belongs to another App")

    def _rows(self, at: int) -> Any:
        shape = self._plan.shapes[at]
        made: Dict[str, Type[_Rows]] = {"stream": Stream, "table": Table, "global": GlobalTable}
        return made[shape.kind](self, at)

    def _named(self, kind: Type[R], name: str, schema: Any, format: Any) -> Optional[R]:
        """What SQL knows by a name, where no schema says that a topic is meant."""
        if schema is not None or format != "json" or not any(e["name"] == name for e in self._plan.catalog):
            return None
        quoted = name.replace('"', '""')
        rows = self.sql(f'SELECT * FROM "{quoted}"')
        if not isinstance(rows, kind):
            raise ValueError(f"{name} is {rows!r}, not a {kind.__name__}")
        return rows

    def _source(
        self,
        kind: str,
        topic: str,
        schema: Optional[SchemaLike],
        key: KeyLike,
        format: FormatLike,
        key_format: Optional[FormatLike],
        time: Optional[str],
        idle_after: Optional[Duration],
        from_latest: bool,
        strict: bool,
    ) -> _Rows:
        source = source_json(topic, kind, schema, key, format, key_format, self._plan.registry)
        if time is not None:
            source["time"] = time
        if idle_after is not None:
            source["idle_after_ms"] = ms(idle_after, "idle_after")
        if from_latest:
            source["from_latest"] = True
        if strict:
            source["strict"] = True
        known = self._sources.get(topic)
        if known is not None:
            if known[0] == source:
                return known[1]
            raise ValueError(
                f"the topic {topic} is already a source with different options: reuse that stream "
                "or table"
            )
        made: Dict[str, Type[_Rows]] = {"stream": Stream, "table": Table, "global": GlobalTable}
        rows = made[kind](self, self._plan.push({"source": source}, []))
        self._sources[topic] = (source, rows)
        return rows

    def describe(self) -> str:
        """Describes the topology: its subtopologies, repartitions and state stores."""
        return _plan_describe(self._plan.json())

    def plan_json(self) -> str:
        """Returns the language-independent plan as JSON. Save it to `diff` a later version."""
        return self._plan.json()

    def diff(self, old: str) -> Diff:
        """Reports how upgrading from `old`, a result of `plan_json`, affects the state stores."""
        return Diff(**json.loads(_plan_diff(self._plan.json(), old)))

    # Its life.

    def start(self) -> Self:
        """Starts the application in the background and freezes its topology. See `wait_running`.

        A stopped application can be started again. Raises KafkaException if the embedded broker
        cannot be opened.
        """
        if not self._ended:
            if hasattr(sys, "ps1") and self.state != "failed":  # a cell that is run again
                return self
            raise RuntimeError("the application has already been started")
        self._take_over(
            ", and the new instance resumes from its last commit. An edited filter or function "
            "applies only to new records: to compute everything again, call reset() before start()"
        )
        address = self._address()
        try:
            config = [("application.id", self.application_id), ("bootstrap.servers", address)]
            self._run = _App(self._plan.json(), dict(self._plan.map), dict(self._plan.foreach), dict(self._plan.process), config + self._config)
        except BaseException:
            self._close()
            raise
        self._plan.frozen = True
        self._ended = False
        _live.apps.add(self)
        return self

    def _address(self) -> str:
        if self._broker is None:
            address, self._broker = borrow(self._bootstrap)
            return address
        return self._broker.bootstrap_servers

    def _take_over(self, consequence: str) -> None:
        """Who runs a notebook's cell again, or types it again, means the program that is there and
        not another member of its group."""
        if not hasattr(sys, "ps1"):
            return
        for other in list(_live.apps):
            same = other.application_id == self.application_id
            if same and same_cluster(other._bootstrap, self._bootstrap):
                print(
                    f"wellhead: {self.application_id!r} was already running in this session. It "
                    f"was stopped{consequence}.",
                    file=sys.stderr,
                )
                with contextlib.suppress(KafkaException):  # one that had failed
                    other.stop()

    @property
    def bootstrap_servers(self) -> str:
        """The address of the application's cluster. Opens the embedded broker if necessary."""
        return self._address()

    def _running(self) -> _App:
        if self._plan.loop.is_current():
            text = "an async function cannot call its own application, which is waiting for it"
            raise KafkaException(KafkaError(KafkaError._STATE, text))
        if self._run is None:
            raise KafkaException(KafkaError(KafkaError._STATE, "the application has not been started: call start()"))
        return self._run

    def wait_running(self, timeout: Optional[float] = 30.0) -> Self:
        """Waits until state is restored and processing has begun.

        Raises KafkaException if the application fails, or after `timeout` seconds (None: no limit).
        """
        if not self._running().wait_running(timeout):
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"the application is not running after {timeout} s: it is {self.state}"))
        return self

    def wait(self, timeout: Optional[float] = None) -> bool:
        """Returns True when the application stops, or False after `timeout` seconds.

        Raises KafkaException if the application failed. SIGTERM stops the application; a wait with
        a timeout then raises SystemExit.
        """
        deadline = float("inf") if timeout is None or timeout < 0 else _time.monotonic() + timeout
        with Sigterm() as sigterm:
            ended = False
            while not (ended or sigterm.received) and (left := deadline - _time.monotonic()) > 0:
                ended = self._running().wait_ended(min(left, _SIGTERM_CHECK_INTERVAL_S))
            if sigterm.received:
                self.stop(None)
        if deadline != float("inf"):
            sigterm.exit_if_received()
        return ended or sigterm.received or self._running().wait_ended(0)

    def stop(self, timeout: Optional[float] = 30.0) -> None:
        """Commits, leaves the group and stops. Does nothing if already stopped or never started.

        Raises KafkaException after `timeout` seconds, or if the application had failed. If a
        callback raised, the message has its traceback and `__cause__` is its exception.
        """
        if self._ended:
            return
        try:
            self._running().stop(timeout)
        finally:
            self._ended = self._running().state() in ("stopped", "failed")
            if self._ended:
                _live.apps.discard(self)
                self._close()

    def reset(self, timeout: float = 30.0) -> List[str]:
        """Deletes the application's offsets and state, so that it starts as a new one.

        Returns the changelog and repartition topics that were deleted; none if it never ran. Input
        and output topics are kept. Each request may take `timeout` seconds. Raises RuntimeError
        while this object runs, and KafkaException while another process of the application does.
        """
        if not self._ended:
            raise RuntimeError("the application is running: call stop() before reset()")
        self._take_over(" for the reset")
        address, broker = borrow(self._bootstrap)
        try:
            config = [("application.id", self.application_id), ("bootstrap.servers", address)]
            return _App.reset(config + self._config, timeout)
        finally:
            give_back(broker)

    def _close(self) -> None:
        broker, self._broker = self._broker, None
        give_back(broker)

    def run(self) -> None:
        """Runs the application until it stops. Raises KafkaException if it fails.

        On Ctrl-C or SIGTERM it finishes the current batch, commits, leaves the group and returns.
        """
        with Sigterm():
            self.start()
            try:
                with contextlib.suppress(KeyboardInterrupt):
                    self.wait()
            finally:
                self.stop(None)

    def __enter__(self) -> Self:
        if self._ended:
            self.start()
        return self

    def __exit__(self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any) -> None:
        try:
            self.stop()
        except Exception:
            if exc_type is None:  # what went wrong inside says more
                raise

    @property
    def state(self) -> str:
        """`new`, `starting`, `restoring`, `waiting` (outage), `running`, `stopped` or `failed`."""
        return "new" if self._run is None else self._run.state()

    @property
    def error(self) -> Optional[BaseException]:
        """The exception that made the application fail, or None."""
        return None if self._run is None else self._run.failure()

    def commit(self, timeout: Optional[float] = 30.0) -> None:
        """Commits now and waits for the result.

        Raises KafkaException if the group rejects the commit, as it does during a rebalance. The
        application then continues and reprocesses the uncommitted records.
        """
        self._running().commit(timeout)

    def catch_up(self, timeout: Optional[float] = 30.0) -> None:
        """Waits until all current input has been processed, written and committed."""
        self._running().catch_up(timeout)

    def metrics(self, timeout: Optional[float] = 10.0) -> Dict[str, int]:
        """Returns metrics such as records_in, records_out, dead, late, skipped, tasks, commits,
        state_bytes and restore_ms.
        """
        found: Dict[str, int] = json.loads(self._running().metrics(timeout))
        return found

    def dropped_records(
        self, *, strict: bool = False, timeout: Optional[float] = 10.0
    ) -> List[DroppedRecords]:
        """Reports the unreadable, late and skipped records of this process since `start`.

        It also works after `stop`. The same information goes to the `wellhead` logger. With
        `strict`, raises KafkaException if any record was dropped that the topology does not handle
        with `dead_letters()` or `late()`.
        """
        return left_out(self._running().told(timeout), strict)

    def table_view(self, table: _Rows, timeout: Optional[float] = 10.0) -> Frame:
        """Returns the rows of a table, sorted by key. See `Table.frame`."""
        if table._app is not self:
            raise ValueError("the table belongs to another App")
        return Frame(self._running().table(table._node, timeout))

    def __repr__(self) -> str:
        return f"<App {self.application_id!r} {self.state}, {len(self._plan.nodes)} operators>"
