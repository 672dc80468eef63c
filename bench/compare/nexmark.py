"""Nexmark beside Apache Flink, in events per CPU second. The engines' results must be equal."""

import itertools
import os
import statistics
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import common
import saturation
from broker import drop
from common import BUILD, HERE, OURS, Figures, Wellhead, section, spread, table
from harness import resident, wellhead
from nexmark_queries import COLUMNS, GENERATORS, QUERIES, START_MS, TAIL_MS, Query
from settings import OPTIONS, scaled

# Runs a query from the topics with this prefix into an output topic; returns the CPU seconds.
Engine = Callable[[Query, str, str], float]

FLINK = "flink"
FLINK_KAFKA = """'properties.bootstrap.servers' = '{address}',
    'properties.receive.buffer.bytes' = '-1', 'properties.send.buffer.bytes' = '-1'"""
FLINK_SOURCE = """'scan.bounded.mode' = 'latest-offset',
    'properties.max.poll.records' = '10000', 'properties.fetch.max.wait.ms' = '10'"""
FLINK_SINK = "'properties.batch.size' = '262144', 'properties.linger.ms' = '20'"
EVENTS = {"all": 1_000_000, "no-bids": 8_000_000, "empty": 0}
TOO_SHORT = "too short to measure"
WATERMARK = "WATERMARK FOR ts AS ts - INTERVAL '4' SECOND"
TOPIC_NUMBERS = itertools.count()


def generate(db: Any, broker: Wellhead, prefix: str, events: int) -> None:
    db.execute(f"""
        CREATE OR REPLACE MACRO pick(i, salt, n) AS (hash(i * 8 + salt) % n)::BIGINT;
        CREATE OR REPLACE VIEW events AS
        SELECT i, {START_MS} + i + if(i < {events}, 0, {TAIL_MS}) AS ms, md5(i::TEXT) AS extra
        FROM range({events + 50}) AS t(i)""")
    for name, rows in GENERATORS.items():
        common.topic(broker, f"{prefix}-{name}", 1)
        if (prefix, name) == ("no-bids", "bid"):
            continue
        path = broker.folder / "events.json"
        db.execute(f"COPY ({rows}) TO '{path}'")
        wellhead(broker.address, "produce", f"{prefix}-{name}", path)


def run_wellhead(address: str, query: Query, prefix: str, output: str) -> float:
    script = [
        f"CREATE STREAM {name} ({columns}, ms BIGINT, extra STRING, ts AS to_timestamp(ms), "
        f"{WATERMARK}) WITH (topic = '{prefix}-{name}')"
        for name, columns in COLUMNS.items()
    ]
    script += [f"CREATE {query.kind} {output} WITH (key_format = 'json') AS {query.sql}"]
    one_core = ["taskset", "-c", min(os.sched_getaffinity(0))]
    command = [*one_core, Wellhead.binary, "-b", address, "sql", "-e", ";".join(script)]
    return float(common.timed(command)[2])


def run_flink(
    request: Callable[[str], float], address: str, query: Query, prefix: str, output: str
) -> float:
    kafka = FLINK_KAFKA.format(address=address) + ", 'value.format' = 'json'"
    script = [
        f"""CREATE TABLE {name} ({columns}, ms BIGINT, extra STRING, ts AS TO_TIMESTAMP_LTZ(ms, 3),
        {WATERMARK}) WITH ('connector' = 'kafka', 'topic' = '{prefix}-{name}', {kafka},
        'scan.startup.mode' = 'earliest-offset', {FLINK_SOURCE})"""
        for name, columns in COLUMNS.items()
    ]
    key, connector = "", "'kafka'"
    if query.upsert_key:
        key = f"(PRIMARY KEY ({query.upsert_key}) NOT ENFORCED)"
        connector = "'upsert-kafka', 'key.format' = 'json'"
        script = [create.replace("BIGINT", "BIGINT NOT NULL") for create in script]
    script += [
        f"""CREATE TABLE {output} {key} WITH ('connector' = {connector}, 'topic' = '{output}',
        {kafka}, {FLINK_SINK}) AS {query.sql}"""
    ]
    return request(" ".join(";".join(script).split()))


def flink_command(jars: Path) -> list[str]:
    classes, source = BUILD / "classes", HERE / FLINK / "Nexmark.java"
    common.run(["javac", "-proc:none", "-cp", f"{jars}/*", "-d", classes, source])
    jvm = [
        "-Xms2g",
        "-Xmx4g",
        "-XX:+UseParallelGC",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
    ]
    return ["java", *jvm, "-cp", f"{classes}:{jars}/*", "Nexmark"]


def load_output(db: Any, broker: Wellhead, side: str, topic: str, is_table: bool) -> None:
    """Loads a result as the table `side`: a stream's rows, or the last row of each key."""
    path = broker.folder / "output.tsv"
    with path.open("w") as file:
        consume = ["-b", broker.address, "consume", topic, "-e", "-f", r"%o\t%k\t%s\n"]
        subprocess.run([str(Wellhead.binary), *consume], stdout=file, check=True)
    rows = f"""read_csv('{path}', delim = '\t', quote = '', auto_detect = false,
        columns = {{n: 'BIGINT', k: 'TEXT', v: 'TEXT'}})"""
    latest = "QUALIFY n = max(n) OVER (PARTITION BY k)" if is_table else ""
    db.execute(f"CREATE OR REPLACE TABLE {side} AS FROM (FROM {rows} {latest}) WHERE v IS NOT NULL")


def check_outputs(db: Any, name: str, end_ms: int) -> int:
    """Returns the number of result rows. Exits unless both engines have the same ones."""
    sample = db.execute(f"SELECT json_keys(v) FROM {FLINK} LIMIT 1").fetchone()
    columns = sample[0] if sample else ["none"]

    def normalized(column: str) -> str:
        # Wellhead writes key columns only to the key, and a single one without its name.
        text = f"coalesce(v->>'{column}', k->>'{column}', k)"
        if column.startswith("window_"):
            return f"coalesce(try_cast({text} AS BIGINT), epoch_ms({text}::TIMESTAMP)) AS {column}"
        return f"round({text}::DOUBLE, 3)" if column in ("euros", "mean") else text

    # At the end of its input, Flink also closes the windows of the tail.
    closed = f"WHERE window_start < {end_ms}" if "window_start" in columns else ""
    select = "SELECT " + ", ".join(map(normalized, columns))
    ours, flink = (f"FROM ({select} FROM {side}) {closed}" for side in (OURS, FLINK))
    db.execute(f"CREATE OR REPLACE TABLE a AS {ours}; CREATE OR REPLACE TABLE b AS {flink}")
    for side, difference in ((OURS, "a EXCEPT ALL FROM b"), (FLINK, "b EXCEPT ALL FROM a")):
        if extra := db.execute(f"FROM {difference} LIMIT 3").fetchall():
            raise SystemExit(f"{name}: only {side} has these rows of {columns}: {extra}")
    count: int = db.execute("SELECT count(*) FROM a").fetchone()[0]
    if not count:
        raise SystemExit(f"{name}: neither engine has a result")
    return count


def measure_query(
    f: Figures, db: Any, broker: Wellhead, engines: dict[str, Engine], name: str
) -> list[object]:
    query = QUERIES[name]
    source = "all" if "bid" in query.sql else "no-bids"
    events = scaled(EVENTS[source])

    def once(side: str, prefix: str, keep: bool = False) -> float:
        output = f"result_{next(TOPIC_NUMBERS)}"
        common.topic(broker, output, 1)
        cpu_s = engines[side](query, prefix, output)
        if keep:
            is_table = query.kind == "TABLE" if side == OURS else bool(query.upsert_key)
            load_output(db, broker, side, output, is_table)
        drop(broker, output)
        return cpu_s

    for side in engines:
        once(side, source, keep=True)
    rows = f"{check_outputs(db, name, START_MS + events):,}" if FLINK in engines else "unchecked"
    start_s = {side: min(once(side, "empty") for _ in range(2)) for side in engines}
    for side in [*engines] * f.rounds:
        cpu_s = once(side, source) - start_s[side]
        reason = TOO_SHORT if cpu_s < start_s[side] / 2 else None
        rate = saturation.mark(events / max(cpu_s, 0.001), reason)
        f.note(name, side, rate=rate, start_s=start_s[side])
    ratio = f.ratio(name, "rate", {"side": OURS}, {"side": FLINK})
    f.at_least(f"Nexmark {name} beside Flink", ratio, 1)
    rates = [spread(f.values(name, "rate", side=side), 1e-3) for side in (OURS, FLINK)]
    return [f"{name}: {query.title}", rows, *rates, spread([ratio]) if ratio else ""]


def nexmark(f: Figures, names: list[str]) -> None:
    import duckdb

    properties = {"log.retention.ms": -1, "wellhead.durability": "page-cache"}
    with Wellhead(**properties) as broker, duckdb.connect() as db, ExitStack() as stack:
        for prefix, events in EVENTS.items():
            generate(db, broker, prefix, scaled(events))
        engines: dict[str, Engine] = {OURS: partial(run_wellhead, broker.address)}
        if OPTIONS.has_rivals and (jars := common.jars(FLINK, FLINK)):
            request = stack.enter_context(resident(*flink_command(jars)))
            engines[FLINK] = partial(run_flink, request, broker.address)
            for _ in range(min(scaled(6), 6) - 1):
                engines[FLINK](QUERIES["q2"], "all", "warm_up")
        rows = [measure_query(f, db, broker, engines, name) for name in names]
    text = (
        f"Thousands of events per CPU second of the engine, over {EVENTS['all']:,} events "
        f"({EVENTS['no-bids']:,} for the queries that skip the bids, 92 % of them). Both run the "
        "same SQL with a parallelism of 1, from JSON topics to a JSON topic of one broker. "
        "The CPU time of a job with 50 events is subtracted. Flink runs in one warm JVM, but "
        "compiles each job's generated code again. Wellhead writes changelogs, and Flink no "
        "checkpoints. The results of the warm-up runs must be equal. Published Nexmark "
        "figures use neither topics nor JSON, and are not comparable."
    )
    ratios = [f.ratio(name, "rate", {"side": OURS}, {"side": FLINK}) for name in names]
    if all(ratios):
        rows.append(["geometric mean", "", "", "", spread([statistics.geometric_mean(ratios)])])
    head = ["query", "result rows", OURS, FLINK, "ratio"]
    section("Nexmark", [text, "", *table(head, rows)])
