"""`TopicTable`: a topic as a table of DuckDB, polars, pandas, pyarrow or datafusion."""

import json
import logging
from functools import cached_property, partial
from types import SimpleNamespace
from typing import Any, Callable, Dict, List, Mapping, Optional, Sequence, Tuple

from ._broker import (
    Bootstrap,
    Broker,
    borrow,
    give_back,
    nearest_cluster,
    registry_of,
    resolve_bootstrap,
)
from ._conf import _text, resolve_paths
from ._progress import counted, running
from ._dropped import DroppedRecords, left_out
from ._wellhead import (
    KafkaException,
    TopicPartition,
    _Cancellation,
    _configure_registry,
    _plan_check,
    _read_warnings,
    _Table,
    _Told,
)
from .admin import AdminClient, OffsetSpec

#: What every record has beside its own columns. A declared column hides one of that name.
OF_EVERY_RECORD = {
    "_timestamp": "timestamp",
    "_topic": "string",
    "_partition": "int",
    "_offset": "int",
}


class _Cluster:
    """Where a table's topic is. A broker that was opened for it closes with the last table that
    uses it."""

    def __init__(self, bootstrap: Optional[Bootstrap], config: Mapping[str, Any]) -> None:
        self._bootstrap = None if bootstrap is None else resolve_bootstrap(bootstrap)
        given = resolve_paths(config)
        self._registry: Optional[str] = given.pop("schema.registry.url", None)
        self._config = [(str(k), _text(v)) for k, v in given.items() if v is not None]
        url = self._registry or registry_of(bootstrap if isinstance(bootstrap, Broker) else "")
        self._config = _configure_registry(url or "", self._config)
        self._address: Optional[str] = None
        self._broker: Optional[Broker] = None

    def _named(self) -> Bootstrap:
        return nearest_cluster() if self._bootstrap is None else self._bootstrap

    def client(self) -> List[Tuple[str, str]]:
        """The properties of a client that reads it."""
        if self._address is None:
            self._address, self._broker = borrow(self._named())
        return [("bootstrap.servers", self._address), *self._config]

    def registry(self) -> Optional[str]:
        """Where the schemas of its topics are, if that is known."""
        return self._registry or registry_of(self._named())

    def properties(self, address: Optional[str] = None) -> List[Tuple[str, str]]:
        """The properties of a SQL session. `address` is from a caller that holds the broker."""
        client = [("bootstrap.servers", address), *self._config] if address else self.client()
        url = self.registry()
        return client if url is None else [*client, ("schema.registry.url", url)]

    # At the interpreter's end the name may be gone before the last table is.
    def __del__(self, give_back: Callable[[Optional[Broker]], None] = give_back) -> None:
        give_back(getattr(self, "_broker", None))


class _Wish:
    """A schema's capsule as what the border reads."""

    def __init__(self, schema: object) -> None:
        self._schema = schema

    def __arrow_c_schema__(self) -> object:
        return self._schema


class _Topic:
    """A topic whose schema is declared, or resolved on first use."""

    def __init__(self, cluster: _Cluster, resolve: Callable[[], Dict[str, Any]]) -> None:
        self.cluster = cluster
        #: What its last reading left out.
        self.told = _Told()
        self._resolve = resolve

    @cached_property
    def relation(self) -> Dict[str, Any]:
        """Its `source`, and what `resolve` in src/relation.rs adds if a connection resolved it."""
        return self._resolve()

    @property
    def is_view(self) -> bool:
        return self.relation["source"] is None

    @property
    def as_of_ms(self) -> Optional[int]:
        return self.relation.get("as_of_ms")

    @cached_property
    def _stored(self) -> Dict[str, str]:
        if self.is_view:
            return dict(self.relation["columns"])
        plan = {"nodes": [{"op": {"source": self.source}, "inputs": []}]}
        return dict(_plan_check(json.dumps(plan))[1])

    def records(self, timeout: float) -> int:
        """How many offsets the topic holds; 0 where that is not to be had."""
        if self.is_view:
            return 0
        topic = self.source["topic"]
        try:
            with AdminClient(dict(self.cluster.client())) as admin:
                parts = admin.list_topics(topic, timeout=timeout).topics[topic].partitions
                ends = [
                    admin.list_offsets({TopicPartition(topic, p): of for p in parts})
                    for of in (OffsetSpec.latest(), OffsetSpec.earliest())
                ]
                last, first = (sum(o.result(timeout).offset for o in e.values()) for e in ends)
                return int(last - first)
        except (KafkaException, RuntimeError, TimeoutError):
            return 0

    @property
    def source(self) -> Dict[str, Any]:
        """The source of a plan."""
        if self.is_view:
            raise ValueError(f"{self.relation['name']} is a view: select from it by its name")
        return dict(self.relation["source"])

    @property
    def columns(self) -> Dict[str, str]:
        """The columns of `*`, with their SQL types."""
        listed = self.relation.get("columns") or self._stored.items()
        return {name: type for name, type in listed if name in self._stored}

    @property
    def hidden(self) -> Dict[str, str]:
        """The stored columns that `*` omits."""
        shown = self.columns
        return {name: type for name, type in self._stored.items() if name not in shown}


class TopicTable:
    """A topic as an Arrow stream. Create one with `wellhead.table`.

    Each query streams the topic again. DuckDB finds the table by its variable name. You can also
    pass it to `polars.DataFrame`, `pyarrow.table`, `pandas.DataFrame.from_arrow` or
    `datafusion.SessionContext().from_arrow`.
    """

    def __init__(self, topic: _Topic, columns: Sequence[str], timeout: float) -> None:
        self._topic = topic
        self._wanted = columns
        self._timeout = timeout
        #: Its records, once somebody waited for them long enough to ask.
        self._records: Optional[int] = None

    @property
    def columns(self) -> List[str]:
        """The column names: key columns and then value columns, or those passed to `select`."""
        out: List[str] = []
        for c in self._wanted:
            out += self._topic.columns if c == "*" else [c]
        return out

    @property
    def schema(self) -> Dict[str, str]:
        """The type name of each column."""
        types = {**OF_EVERY_RECORD, **self._topic.hidden, **self._topic.columns}
        return {c: types[c] for c in self.columns}

    def select(self, *columns: str) -> "TopicTable":
        """Returns a table that decodes only these columns.

        `*` means all key and value columns. `_timestamp`, `_partition`, `_offset` and `_topic` must
        be requested by name:

            polars.DataFrame(orders.select("*", "_timestamp"))
        """
        have = {**self._topic.columns, **self._topic.hidden, **OF_EVERY_RECORD}
        made = TopicTable(self._topic, columns, self._timeout)
        for c in made.columns:
            if c not in have:
                raise ValueError(f"there is no column {c!r} among {', '.join(have)}")
        if not columns or len(set(made.columns)) < len(made.columns):
            raise ValueError("select() needs at least one column, and no duplicates")
        return made

    @property
    def latest_by(self) -> Optional[List[str]]:
        """The key columns if the table has only the latest row per key, otherwise None."""
        source = self._topic.relation["source"] or {"kind": "stream"}
        return None if source["kind"] == "stream" else [f["name"] for f in source.get("key", ())]

    @property
    def name(self) -> str:
        """The name of the topic."""
        topic = self._topic
        return str(topic.relation["name"] if topic.is_view else topic.source["topic"])

    def share(self, reading: Any) -> Optional[float]:
        """Internal: the fraction of the topic that a scan has read, for progress reports."""
        if self._records is None:
            self._records = self._topic.records(self._timeout)
        return reading.rows / self._records if self._records else None

    @property
    def cheapest(self) -> str:
        """Internal: a column that needs no decoding, for queries that only count rows."""
        return self.columns[0] if self._topic.is_view else "_partition"

    def dropped_records(self, *, strict: bool = False) -> List[DroppedRecords]:
        """Reports the unreadable records that the last scan skipped.

        They are also logged as warnings to the `wellhead` logger. With `strict`, raises
        KafkaException if there are any.
        """
        return left_out(self._topic.told.json(), strict)

    def dataset(self) -> Any:
        """Returns a `pyarrow.dataset.Dataset`, so that a query decodes only the columns it uses.

            orders = wellhead.table("orders").dataset()
            duckdb.sql("SELECT sum(price) FROM orders")
        """
        from ._dataset import TopicDataset

        return TopicDataset(self)

    def to_arrow(self) -> Any:
        """Reads the topic into a `pyarrow.Table`."""
        from ._large import pyarrow

        def read(scan: Any) -> Any:
            rows = pyarrow.RecordBatchReader.from_stream(scan)
            return counted(self.name, rows, self.share).read_all()

        return self._read(read)

    def to_pandas(self) -> Any:
        """Reads the topic into a DataFrame, with the index of the frame that `load` wrote."""
        from ._pandas import to_pandas

        return to_pandas(self.to_arrow())

    def to_polars(self) -> Any:
        """Reads the topic into a Polars DataFrame."""
        from ._large import polars

        return self._read(polars.DataFrame)

    def _read(self, read: Callable[[Any], Any]) -> Any:
        """Passes `read` a scan that Ctrl-C stops."""
        from ._interrupt import interruptibly

        self._begin_query()
        if self._topic.is_view:
            with running(f"the scan of {self.name}"):
                return read(self._view().to_arrow())
        cancellation = _Cancellation()
        scan = SimpleNamespace(__arrow_c_stream__=partial(self._scan, cancellation=cancellation))
        with running(f"the scan of {self.name}"):
            return interruptibly(lambda: read(scan), cancellation)

    def to_pylist(self) -> List[Dict[str, Any]]:
        """Reads the topic into a list of rows."""
        return list(self.to_arrow().to_pylist())

    def __arrow_c_schema__(self) -> object:
        if self._topic.is_view:
            return self._view(" LIMIT 0").to_arrow().schema.__arrow_c_schema__()
        return self._native().__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: Optional[object] = None) -> object:
        self._begin_query()
        return self._scan(requested_schema)

    def _begin_query(self) -> None:
        self._topic.told.begin_query()
        self._warn_if_stale()

    def _warn_if_stale(self) -> None:
        """Logs a warning if a stored query that feeds the topic is stopped or behind."""
        topic = self._topic
        # Resolving the name has the same warnings, and a view's query fails instead.
        is_resolved_now = "relation" not in vars(topic) and "columns" in topic.relation
        if is_resolved_now or topic.is_view:
            return
        for warning in _read_warnings(topic.cluster.client(), self.name, self._timeout):
            logging.getLogger("wellhead").warning(warning)

    def _scan(
        self, requested_schema: Optional[object] = None, cancellation: _Cancellation | None = None
    ) -> object:
        if self._topic.is_view:
            return self._view().__arrow_c_stream__(requested_schema)
        wish = None if requested_schema is None else _Wish(requested_schema)
        return self._native().stream(self, wish, cancellation or _Cancellation())

    def _native(self) -> _Table:
        client = self._topic.cluster.client()
        relation = self._topic.relation
        precise, types = self._with_microseconds()
        source = json.dumps(precise), self._topic.as_of_ms
        columns = [(c, t, relation.get("zones", {}).get(c)) for c, t in types.items()]
        pandas = relation.get("pandas") if "*" in self._wanted else None
        told, has_null_keys = self._topic.told, relation.get("is_sql_table", False)
        return _Table(source, columns, pandas, client, self._timeout, told, has_null_keys)

    def _with_microseconds(self) -> tuple[dict[str, Any], dict[str, str]]:
        """The source and the column types with which times keep their microseconds."""
        source, types = self._topic.source, self.schema
        precise = set(self._topic.relation.get("microseconds", ()))
        if not precise:
            return source, types
        if "_timestamp" in types or self._topic.as_of_ms is not None:
            precise.discard(source.get("time"))
        precise &= {f["name"] for f in source["fields"] if types.get(f["name"]) == "timestamp"}
        if source.get("time") in precise:
            del source["time"]
        source["fields"] = [
            f | {"type": "timestamptz[us]"} if f["name"] in precise else f for f in source["fields"]
        ]
        return source, types | dict.fromkeys(precise, "timestamptz[us]")

    def _view(self, limit: str = "") -> Any:
        """A streamed cursor."""
        return self._topic.relation["select"](self.columns, limit)

    def __repr__(self) -> str:
        text = ", ".join(f"{n} {t}" for n, t in self.schema.items())
        return f"<table {self.name}: {text}>"


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
