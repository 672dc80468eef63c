"""Nexmark beside Apache Flink, in events per CPU second. The sides' results must be equal."""

import re
from functools import partial
from typing import Any

from common import Figures, section
from nexmark_queries import GENERATORS, OMITTED, QUERIES, SOURCES, START_MS, TAIL_MS, Query
from settings import scaled, shortened
from sql_engines import APPLICATION, CHECKPOINT_INTERVAL_S, FLINK, STORED, Job, Source
from sql_suite import RUN_S, Case, Outcome, Suite, measure_queries

WARM_UP_SHARE = 0.1


def generate(suite: Suite, name: str, events: int) -> Source:
    """The part of this many events that belongs to one source."""
    kind, columns = SOURCES[name]
    source = Source(kind, name, columns, f"{name}-{events}")
    if source.topic not in suite.inputs:
        suite.db.execute(f"""
            CREATE OR REPLACE MACRO pick(i, salt, n) AS (hash(i * 8 + salt) % n)::BIGINT;
            CREATE OR REPLACE VIEW events AS
            SELECT i, {START_MS} + i + if(i < {events}, 0, {TAIL_MS}) AS ms, md5(i::TEXT) AS extra
            FROM range({events + 50}) AS t(i)""")
        key = "json_object('id', id) || '\t' ||" if kind == "TABLE" else ""
        lines = f"SELECT {key} to_json(event) FROM ({GENERATORS[name]}) AS event"
        suite.produce(source.topic, lines, has_keys=bool(key))
    return source


def job(suite: Suite, query: Query, events: int) -> Job:
    names = [name for name in SOURCES if re.search(rf"(FROM|JOIN|TABLE) {name}\b", query.sql)]
    sources = [generate(suite, name, events) for name in names]
    return Job(sources, [], query.sql, query.kind, query.upsert_key)


def check_outputs(db: Any, name: str, sides: list[str], end_ms: int) -> int:
    """Returns the number of result rows. Exits unless all sides have the same ones."""
    *others, reference = sides
    sample = db.execute(f"SELECT json_keys(v) FROM {reference} LIMIT 1").fetchone()
    columns = sample[0] if sample else ["none"]

    def normalized(column: str) -> str:
        # Wellhead writes key columns only to the key, and a single one without its name.
        text = f"coalesce(fields[{columns.index(column) + 1}], k->>'{column}', k)"
        if column.startswith("window_") or column == "ms":
            return f"coalesce(try_cast({text} AS BIGINT), epoch_ms({text}::TIMESTAMP)) AS {column}"
        return f"round({text}::DOUBLE, 3)" if column in ("euros", "mean") else text

    # At the end of its input, Flink also emits the tail's rows that wait for a watermark.
    time = "ms" if "SYSTEM_TIME" in QUERIES[name].sql else "window_start"
    closed = f"WHERE {time} < {end_ms}" if time in columns else ""
    select = "SELECT " + ", ".join(map(normalized, columns))
    counts: dict[str, int] = {}
    for side in sides:
        rows = f"{select} FROM (SELECT k, json_extract_string(v, {columns}) AS fields FROM {side})"
        db.execute(f"CREATE OR REPLACE TEMP TABLE {side} AS FROM ({rows}) {closed}")
        (counts[side],) = db.fetchone()
    for side in others:
        # Two multisets are equal if the smaller one contains the other.
        a, b = sorted((side, reference), key=counts.__getitem__, reverse=True)
        if extra := db.execute(f"FROM {a} EXCEPT ALL FROM {b} LIMIT 3").fetchall():
            raise SystemExit(f"{name}: {a} has these rows of {columns}, but not {b}: {extra}")
    if not counts[reference]:
        raise SystemExit(f"{name}: no side has a result")
    return counts[reference]


def measure_query(suite: Suite, name: str) -> Outcome:
    query = QUERIES[name]
    events = scaled(query.events)
    sizes = (events, round(shortened(query.events) * WARM_UP_SHARE), 0)
    case = Case(name, f"{name}: {query.title}", events, *(job(suite, query, n) for n in sizes))
    # The last side names the columns, and an application's tables also have unselected keys.
    sides = [side for side in (APPLICATION, STORED, FLINK) if side in suite.engines]
    check = partial(check_outputs, suite.db, name, sides, START_MS + events)
    return suite.measure(case, check)


def nexmark(f: Figures, names: list[str]) -> None:
    table = measure_queries(f, "nexmark", names, measure_query)
    sides = (
        "Thousands of events per CPU second of the engine and the broker together. All sides run "
        "the same SQL, from JSON topics with one partition to a JSON topic of one Wellhead broker "
        "(fsync). **stored** is a stored query with the default settings: exactly-once, with a "
        "memory budget. **flink** is exactly-once too, with its state on the heap, a checkpoint "
        f"every {shortened(CHECKPOINT_INTERVAL_S)} s, and a parallelism of 1. **application** is "
        "`app.sql` in Python, on one core: at least once, without a budget."
    )
    method = (
        f"A run repeats its job until it has been busy for {shortened(RUN_S)} s. The CPU time of "
        "a job with 50 events is subtracted. Flink runs in a warm JVM, but compiles each job's "
        "generated code again. The committed results of the first round must be equal. The events "
        "include the bids, 92 % of them, even if a query skips those. Published Nexmark figures "
        "use neither topics nor JSON, and are not comparable."
    )
    omitted = " ".join(f"{name} is omitted: {reason}." for name, reason in OMITTED.items())
    section("Nexmark", [sides, "", method, "", omitted, "", *table])
