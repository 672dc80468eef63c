"""`table`: opens a topic with the caller's schema, or with that of a connection."""

import json
import logging
from typing import TYPE_CHECKING, Any, Dict, List, Mapping, Optional

from ._broker import Bootstrap, nearest_cluster
from ._connection import Connection
from ._dbapi_errors import Error
from ._parameters import AsOf, as_of_ms
from ._topic_table import TopicTable, _Cluster, _Topic, quoted
from ._wellhead import KafkaError, KafkaException
from .admin import AdminClient

if TYPE_CHECKING:
    from .streams._formats import FormatLike
    from .streams._source import KeyLike
    from .streams._types import SchemaLike


def table(
    topic: str,
    schema: "Optional[SchemaLike]" = None,
    *,
    bootstrap: Optional[Bootstrap] = None,
    key: "KeyLike" = None,
    format: "Optional[FormatLike]" = None,
    key_format: "Optional[FormatLike]" = None,
    time: Optional[str] = None,
    latest: bool = False,
    as_of: AsOf = None,
    strict: bool = False,
    timeout: float = 30.0,
    config: Optional[Mapping[str, Any]] = None,
    **properties: Any,
) -> TopicTable:
    """Returns a topic as a table for DuckDB, Polars, pandas, pyarrow or DataFusion.

        orders = wellhead.table("orders", bootstrap="localhost:9092")
        duckdb.sql("SELECT item, sum(price) FROM orders GROUP BY item")
        polars.DataFrame(orders)

    `bootstrap`: `host:port`, a `Broker`, a `Connection`, or `embedded://./data`, which opens a
        broker on that directory if necessary. Defaults to this process's only broker, then
        $WELLHEAD_BOOTSTRAP, then localhost:9092. A connection lends its properties, and also its
        temporary names unless you pass further properties.
    `schema`, `key`, `format`, `key_format`, `time`: as in `streams.App.stream`. Without a schema,
        the name resolves as in SQL: by the catalog, a stored schema, the registry or inference.
    `latest`: keep only the latest record per key, like `streams.App.table`. A name that resolves to
        a table is always read so; pass a `schema` to read all its updates.
    `as_of`: the latest row per key as of a time: a datetime (UTC if naive), ISO 8601 text or epoch
        milliseconds. Reading fails if compaction or retention may have removed those rows.
    `strict`: fail on an unreadable record. By default it is skipped, logged, and reported by
        `dropped_records()`. Also fail, instead of warning, if an open transaction hides records.
    `timeout`: seconds to wait for the cluster.

    Records with a schema ID are decoded using `schema_registry_url`, or the embedded broker's
    registry. Other keywords are client properties.
    """
    from .streams._source import source_json

    def declare(name: str, columns: Any, keys: Any, written: Any) -> Dict[str, Any]:
        return source_json(name, "stream", columns, keys, written, key_format, cluster.registry)

    def resolve() -> Dict[str, Any]:
        if schema is not None or format not in (None, "json"):
            relation: Dict[str, Any] = {"source": declare(topic, schema, key, format or "json")}
        else:
            relation = _resolve(cluster, own, topic, timeout, time_ms)
        source = relation["source"]
        if source is None:
            if key or key_format or time or latest or strict:
                raise ValueError(f"{topic} is a view, which takes no key, time, latest or strict")
            return relation
        if "columns" in relation and (key is not None or key_format is not None):
            old, values = _types(source.get("key", [])), _types(source["fields"])
            keys = key or (None if key_format == "registry" else old)
            _replace_key(relation, declare(source["topic"], {**old, **values}, keys, "json"))
        relation["is_sql_table"] = source["kind"] != "stream"
        relation["as_of_ms"] = time_ms
        if time_ms is not None and source["kind"] == "stream" and not source.get("key"):
            raise ValueError(f"as_of needs a table, but {topic} has no key: pass key=")
        if latest or time_ms is not None or source["kind"] == "global":
            source["kind"] = "table"
        if time is not None:
            source["time"] = time
        if strict:
            source["strict"] = True
        return relation

    time_ms = as_of_ms(as_of)
    given = dict(config or {})
    for name, value in properties.items():
        given[name if "." in name else name.replace("_", ".")] = value
    own = None
    if isinstance(named := nearest_cluster() if bootstrap is None else bootstrap, Connection):
        # It knows its temporary names, but cannot take other properties.
        own = None if given else named
        bootstrap, given = named, named._config | given
    cluster = _Cluster(bootstrap, given)
    return TopicTable(_Topic(cluster, resolve), ["*"], timeout)


def _resolve(
    cluster: _Cluster, own: Connection | None, name: str, timeout: float, time_ms: int | None
) -> Dict[str, Any]:
    properties = dict(cluster.properties())

    def connect() -> Connection:
        if own is not None and not own.closed:
            return own
        return Connection(properties, timeout=timeout)

    try:
        connection = connect()
    except Error as e:
        raise (e.__context__ or e) from None  # the KafkaException or ValueError, as from a scan
    try:
        relation, warnings = connection._open().relation(quoted(name))
    finally:
        if connection is not own:
            connection.close()
    for warning in warnings:
        logging.getLogger("wellhead").warning(warning)
    if relation is None:
        with AdminClient({**dict(cluster.client()), "allow.auto.create.topics": False}) as admin:
            error = admin.list_topics(name, timeout).topics[name].error
        code = KafkaError.UNKNOWN_TOPIC_OR_PART if error is None else error.code()
        raise KafkaException(KafkaError(code, f"topic {name} does not exist"))

    def select(columns: List[str], limit: str) -> Any:
        query = f"SELECT {', '.join(map(quoted, columns))} FROM {quoted(name)}"
        if time_ms is not None:
            query += f" FOR SYSTEM_TIME AS OF {time_ms}"
        return connect().stream(query + limit)

    return {**json.loads(relation), "select": select, "connect": connect}


def _replace_key(relation: Dict[str, Any], declared: Dict[str, Any]) -> None:
    source = relation["source"]
    source.update(key=declared.get("key", []), key_format=declared.get("key_format", "text"))
    key = _types(source["key"])
    source["fields"] = [f for f in source["fields"] if f["name"] not in key]
    relation["columns"] = [*key.items(), *(c for c in relation["columns"] if c[0] not in key)]


def _types(fields: List[Dict[str, str]]) -> Dict[str, str]:
    return {f["name"]: f["type"] for f in fields}
