"""The idle CPU time and memory of a node with stored queries."""

import time

from common import OURS, Figures, Wellhead, section, spread, table
from harness import Result, catch_up, cpu_seconds
from settings import scaled

QUERIES = 100
SETTLE_S, IDLE_S = 10, 10


def start_queries(address: str, count: int) -> None:
    """Stores counts by key, and waits until each has processed a record."""
    from wellhead import connect

    query = "WITH (memory = '32 MiB') AS SELECT k, count(*) AS n FROM events GROUP BY k"
    with connect(address, timeout=120) as db:
        db.execute("CREATE STREAM events (k text KEY, v bigint) WITH (partitions = 1)")
        for n in range(count):
            db.execute(f"CREATE MATERIALIZED VIEW totals_{n} {query}")
        db.execute("INSERT INTO events VALUES ('a', 1)")
        for n in range(count):
            catch_up(db, f"totals_{n}")
        running = sum(row["state"] == "running" for row in db.execute("SHOW QUERIES").to_pylist())
    if running != count:
        raise SystemExit(f"only {running} of {count} stored queries are running")


def idle_cost(node: Wellhead) -> Result:
    assert node.process
    before, seconds = cpu_seconds(node.process.pid), scaled(IDLE_S)
    time.sleep(seconds)
    cpu_ms = (cpu_seconds(node.process.pid) - before) * 1000 / seconds
    return {"cpu_ms": cpu_ms, "memory_mb": node.rss_mb()[1]}


def idle_queries(f: Figures) -> None:
    with Wellhead() as empty, Wellhead() as loaded:
        nodes = {0: empty, QUERIES: loaded}
        start_queries(loaded.address, QUERIES)
        time.sleep(scaled(SETTLE_S))
        for count, node in [*nodes.items()] * f.rounds:
            f.note("idle", OURS, queries=count, **idle_cost(node))
    rows = [
        [count, *(spread(f.values("idle", key, queries=count)) for key in ("cpu_ms", "memory_mb"))]
        for count in nodes
    ]
    text = "One node whose stored queries, counts by key, have no new input."
    head = ["stored queries", "CPU ms per second", "resident MB"]
    section("Idle stored queries", [text, "", *table(head, rows)])
