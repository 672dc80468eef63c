"""Stream processing in this process, over the embedded broker or any Kafka cluster.

    import wellhead.streams as ws
    from wellhead.streams import col, count, tumble

    app = ws.App("fraud", "embedded://./data")
    bids = app.stream("bids", schema={"auction": int, "price": float, "at": "timestamp"}, time="at")
    high = bids.filter(col("price") > 100)
    hot = high.group_by("auction").window(tumble("10s"), grace="1s").agg(n=count())
    hot.to("hot-items", emit="final")
    with app:
        app.wait_running()
        hot.to_polars()

These calls build a topology, which the columnar Rust engine runs on a background thread. The engine
evaluates expressions itself, and passes whole batches to Python functions (`map_batches`).
`TestDriver` runs a topology without a broker. See docs/reference/streams.md.
"""

from .._dropped import DroppedRecords
from . import functions as functions
from ._app import App, Diff
from ._driver import Record, TestDriver
from ._expr import Expr, When, call, col, expr, lit, when
from ._formats import (
    avro,
    connect_json,
    csv,
    debezium,
    framed_json,
    protobuf,
    registry,
    timestamp_units,
)
from ._frame import Column, Frame
from ._live_view import LiveView
from ._ordered import asc, desc, lag, row_number
from ._process import State
from ._stream import GlobalTable, Grouped, Stream, Table
from ._types import Type
from ._windows import Window, hop, session, sliding, tumble
from .functions import (
    Aggregation,
    approx_count_distinct,
    approx_quantile,
    bool_and,
    bool_or,
    coalesce,
    collect,
    count,
    count_distinct,
    earliest_by_offset,
    first,
    last,
    latest_by_offset,
    mean,
    median,
    quantile,
    reduce,
    stddev,
    string_agg,
    variance,
)

# Not in __all__: `from wellhead.streams import *` must not hide Python's own.
from .functions import max as max
from .functions import min as min
from .functions import sum as sum

__all__ = [
    "Aggregation",
    "App",
    "Column",
    "Diff",
    "Expr",
    "Frame",
    "GlobalTable",
    "Grouped",
    "DroppedRecords",
    "LiveView",
    "Record",
    "State",
    "Stream",
    "Table",
    "TestDriver",
    "Type",
    "When",
    "Window",
    "approx_count_distinct",
    "approx_quantile",
    "asc",
    "avro",
    "bool_and",
    "bool_or",
    "call",
    "coalesce",
    "col",
    "collect",
    "connect_json",
    "count",
    "count_distinct",
    "csv",
    "debezium",
    "desc",
    "earliest_by_offset",
    "expr",
    "first",
    "framed_json",
    "functions",
    "hop",
    "lag",
    "last",
    "latest_by_offset",
    "lit",
    "mean",
    "median",
    "protobuf",
    "quantile",
    "reduce",
    "registry",
    "row_number",
    "session",
    "sliding",
    "stddev",
    "string_agg",
    "timestamp_units",
    "tumble",
    "variance",
    "when",
]
