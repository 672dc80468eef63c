"""The 20 flight queries: `wellhead shell` over topics of JSON, beside DuckDB over Parquet and
over the same JSON lines.

Each run is a new process. The figure is CPU time without start-up, and Wellhead's includes the
broker's.

`time_range` repeats a query of the last 1 % of a growing topic, beside a full scan."""

import json
import math
import os
import shutil
import statistics
import sys
import time
from datetime import UTC, datetime

from common import BUILD, REPO, Figures, Wellhead, run, section, spread, table, timed, warn
from settings import scaled

STARTUP = "SELECT 1 AS n"
SIDES = ("wellhead", "wellhead, cached", "duckdb, Parquet", "duckdb, JSON")
FILES = ("flights", "weather", "planes", "airlines")
QUERIES = {
    "count": "SELECT count(*) AS n FROM flights",
    "sum by carrier": "SELECT carrier, sum(distance) AS miles FROM flights GROUP BY carrier ORDER BY carrier",
    "delay by month": "SELECT month, avg(dep_delay) AS delay, max(dep_delay) AS worst FROM flights GROUP BY month ORDER BY month",
    "filter": "SELECT count(*) AS n FROM flights WHERE dep_delay > 60 AND origin = 'JFK'",
    "top destinations": "SELECT dest, count(*) AS n FROM flights GROUP BY dest ORDER BY n DESC, dest LIMIT 10",
    "distinct": "SELECT count(DISTINCT tailnum) AS planes FROM flights",
    "sort": "SELECT carrier, flight, arr_delay FROM flights WHERE arr_delay IS NOT NULL ORDER BY arr_delay DESC, carrier, flight LIMIT 20",
    "many groups": "SELECT tailnum, count(*) AS n FROM flights GROUP BY tailnum ORDER BY n DESC, tailnum LIMIT 10",
    "join small": "SELECT a.name, count(*) AS n FROM flights f JOIN airlines a ON f.carrier = a.carrier GROUP BY a.name ORDER BY a.name",
    "join planes": "SELECT p.manufacturer, count(*) AS n FROM flights f JOIN planes p ON f.tailnum = p.tailnum "
    "GROUP BY p.manufacturer ORDER BY n DESC, p.manufacturer LIMIT 10",
    "left join": "SELECT count(*) AS unknown FROM flights f LEFT JOIN planes p ON f.tailnum = p.tailnum WHERE p.tailnum IS NULL",
    "join weather": "SELECT w.origin, count(*) AS n FROM flights f JOIN weather w ON f.origin = w.origin AND f.month = w.month "
    "AND f.day = w.day AND f.hour = w.hour WHERE w.visib < 3 GROUP BY w.origin ORDER BY w.origin",
    "subquery": "SELECT count(*) AS n FROM flights WHERE distance > (SELECT avg(distance) FROM flights)",
    "with": "WITH d AS (SELECT month, day, avg(dep_delay) AS delay FROM flights GROUP BY month, day) "
    "SELECT month, max(delay) AS worst FROM d GROUP BY month ORDER BY month",
    "window": "SELECT carrier, n, rank() OVER (ORDER BY n DESC, carrier) AS place FROM "
    "(SELECT carrier, count(*) AS n FROM flights GROUP BY carrier) c ORDER BY place",
    "running sum": "SELECT month, sum(n) OVER (ORDER BY month) AS so_far FROM "
    "(SELECT month, count(*) AS n FROM flights GROUP BY month) m ORDER BY month",
    "union": "SELECT origin AS place, count(*) AS n FROM flights GROUP BY origin UNION ALL "
    "SELECT origin, count(*) FROM weather GROUP BY origin ORDER BY place, n",
    "case": "SELECT CASE WHEN arr_delay > 15 THEN 'late' WHEN arr_delay IS NULL THEN 'never' ELSE 'on time' END AS was, count(*) AS n "
    "FROM flights GROUP BY was ORDER BY was",
    "text": "SELECT upper(substr(dest, 1, 1)) AS letter, count(*) AS n FROM flights GROUP BY letter ORDER BY letter",
    "having": "SELECT carrier, avg(arr_delay) AS delay FROM flights GROUP BY carrier HAVING count(*) > 10000 ORDER BY carrier",
}


# Python's start-up varies by more than a query takes, so the process subtracts its own.
DUCKDB = """
import duckdb, json, sys, time
folder, form, startup, query = sys.argv[1:]
c = duckdb.connect()
c.sql("SET enable_progress_bar = false")
for t in %r:
    source = f"'{folder}/{t}.parquet'"
    if form == "JSON":  # with declared columns, so that it samples nothing
        columns = {name: kind for name, kind, *_ in c.sql(f"DESCRIBE FROM {source}").fetchall()}
        source = f"read_ndjson('{folder}/{t}.json', columns = {columns})"
    c.sql(f"CREATE VIEW {t} AS SELECT * FROM {source}")
c.execute(startup).fetchall()
started = time.process_time()
result = c.execute(query).fetchall()
cpu = time.process_time() - started
for row in result:
    print(json.dumps(dict(enumerate(row)), default=str))
print(json.dumps({"cpu_ms": cpu * 1000, "startup_ms": started * 1000}))
""" % (FILES,)
PREPARE = """
import duckdb, sys
folder = sys.argv[1]
duckdb.sql("SET enable_progress_bar = false")  # a slow machine would have it among the answers
for t in %r:
    duckdb.sql(f"CREATE TABLE {t} AS FROM read_csv('{folder}/{t}.csv', nullstr='NA', sample_size=-1)")
    rows = f"SELECT * FROM {t}"
    duckdb.sql(f"COPY ({rows}) TO '{folder}/{t}.parquet'")
    duckdb.sql(f"COPY ({rows}) TO '{folder}/{t}.json' (FORMAT json)")
    named = {"BIGINT": "bigint", "DOUBLE": "double precision", "TIMESTAMP": "timestamptz(3)"}
    columns = ", ".join(f"{n} {named.get(str(k), 'text')}" for n, k, *_ in duckdb.sql(f"DESCRIBE {rows}").fetchall())
    print(f"CREATE TEMPORARY STREAM {t} ({columns});")
""" % (FILES,)


def rows(text):
    return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


def same(a, b):
    """Sums of floats depend on the order in which they are added."""
    def near(x, y):
        if isinstance(x, float) or isinstance(y, float):
            return x is not None and y is not None and math.isclose(x, y, rel_tol=1e-9)
        return x == y

    return len(a) == len(b) and all(len(x) == len(y) and all(near(p, q) for p, q in zip(x.values(), y.values())) for x, y in zip(a, b))


def run_wellhead(broker, script, mode="off"):
    """The rows, and the CPU seconds of the command and the broker."""
    broker_clock = (~broker.process.pid << 3) | 2  # clock_getcpuclockid; /proc counts only ticks
    cache = {"WELLHEAD_SQL_CACHE_DIR": str(broker.folder / "cache"), "WELLHEAD_SQL_CACHE_SIZE": ""}
    cache["WELLHEAD_SQL_CACHE"] = mode
    command = [broker.binary, "shell", "--json", "-b", broker.address, "-c", script]
    before = time.clock_gettime(broker_clock)
    out, _, cpu = timed(command, env={**os.environ, **cache})
    return rows(out), cpu + time.clock_gettime(broker_clock) - before


def measure_query(f, broker, data, declarations, name):
    """One run of each side."""
    query = QUERIES[name]
    shutil.rmtree(broker.folder / "cache", ignore_errors=True)
    run_wellhead(broker, declarations + query, "on")
    runs = [run_wellhead(broker, declarations + query, mode) for mode in ("off", "on")]
    startup = statistics.median(run_wellhead(broker, declarations + STARTUP)[1] for _ in range(3))
    for form in ("JSON", "Parquet"):
        *want, times = rows(run([sys.executable, "-c", DUCKDB, data, form, STARTUP, query]))
        f.note(f"sql: {name}", f"duckdb, {form}", **times)
    for side, (result, cpu) in zip(SIDES, runs):
        f.note(f"sql: {name}", side, cpu_ms=(cpu - startup) * 1000, startup_ms=startup * 1000)
        if not want or not same(result, want):
            warn(f"{name} ({side}): {result} differs from DuckDB's {want}")
            f.aim(False, f"{name} ({side}): the same result as DuckDB")


def measure(f, names):
    data = BUILD / "flights"
    run([sys.executable, REPO / "examples" / "flights" / "data.py", data])
    declarations = run([sys.executable, "-c", PREPARE, data])
    selected = [name for name in QUERIES if not names or name in names]
    with Wellhead(**{"wellhead.durability": "page-cache"}) as broker:
        for t in FILES:
            run([broker.binary, "topic", "create", t, "-b", broker.address])
            run([broker.binary, "produce", t, data / f"{t}.json", "-b", broker.address])
        for _ in range(f.rounds):
            for name in selected:
                measure_query(f, broker, data, declarations, name)
    report(f, selected)


def report(f, names):
    def values(side, value="cpu_ms"):
        return [f.values(f"sql: {name}", value, side=side) for name in names]

    totals = [[sum(one_round) for one_round in zip(*values(side))] for side in SIDES]
    for side, sums in zip(SIDES, totals):
        for cpu_ms in sums:
            f.note("sql", side, cpu_ms=cpu_ms)
    body = [[name, *map(spread, runs)] for name, *runs in zip(names, *map(values, SIDES))]
    body.append(["all", *map(spread, totals)])
    startups = [[ms for runs in values(side, "startup_ms") for ms in runs] for side in SIDES]
    body.append(["start-up (subtracted)", *map(spread, startups)])
    text = (
        "The flights of 2013 (336,776 rows, with planes, airlines and weather): "
        "`wellhead shell` reads topics of JSON, and DuckDB reads Parquet or the same JSON lines. "
        "Each run is a new process. "
        "The scan cache is off by default; a cached query "
        "is repeated with it on. Figures are CPU milliseconds, including the broker's, without "
        "start-up: declaring the tables and running SELECT 1, and for DuckDB loading Python. "
        "The results must equal DuckDB's."
    )
    section("One-off queries", [text, "", *table(["query", *SIDES], body)])


EVENTS = "CREATE TEMPORARY STREAM events (ts timestamptz(3), page text, ms bigint);"
EVENTS_START_MS = 1_700_000_000_000
EVENTS_PARTITIONS = 4
# The queries of one process. They differ only in their bound.
REPETITIONS = 20
FULL, FULL_CACHED = "all rows", "all rows, cache on"
FIRST, SAME_PROCESS, NEW_PROCESS = (
    "last 1 %, first query of a process",
    "last 1 %, later query of a process",
    "last 1 %, new process, cache on",
)


def append_events(broker: Wellhead, numbers: range) -> None:
    """Event n is n ms after the start. The partitions take turns."""
    path = broker.folder / "events.json"
    for partition in range(EVENTS_PARTITIONS):
        with path.open("w") as file:
            for n in numbers[partition::EVENTS_PARTITIONS]:
                event = {"ts": EVENTS_START_MS + n, "page": f"/{n % 5}", "ms": n % 997}
                event |= {"user": f"user-{n % 9973}", "country": "DE", "status": 200}
                print(json.dumps(event), file=file)
        run([broker.binary, "produce", "events", path, "-p", partition, "-b", broker.address])


def query_events(f: Figures, broker: Wellhead, mode: str, *selections: range) -> float:
    """The CPU seconds of one process that queries each range, all of which end with the topic."""
    script, want = EVENTS, []
    for numbers in selections:
        start = datetime.fromtimestamp((EVENTS_START_MS + numbers.start) / 1000, UTC)
        condition = f"WHERE ts >= '{start}'" if numbers.start else ""
        script += f"SELECT page, count(*) AS n, sum(ms) AS ms FROM events {condition} "
        script += "GROUP BY page ORDER BY page;"
        pages = {f"/{numbers[i] % 5}": numbers[i::5] for i in range(min(5, len(numbers)))}
        for page, own in sorted(pages.items()):
            want.append({"page": page, "n": len(own), "ms": sum(n % 997 for n in own)})

    result, cpu = run_wellhead(broker, script, mode)
    if result != want:
        warn(f"{script} (cache {mode}): {result} differs from {want}")
        f.aim(False, f"time_range (cache {mode}): the expected result")
    return float(cpu)


def time_range(f: Figures) -> None:
    count = initial = scaled(2_000_000)
    with Wellhead(**{"wellhead.durability": "page-cache"}) as broker:
        create = ["topic", "create", "events", "--partitions", EVENTS_PARTITIONS]
        run([broker.binary, *create, "-b", broker.address])
        append_events(broker, range(count))
        query_events(f, broker, "on", range(1, count))

        for _ in range(f.rounds):
            added = range(count, count + initial // 1000 + 1)
            append_events(broker, added)
            count = added.stop
            recent = [range(count * 99 // 100 + i, count) for i in range(REPETITIONS + 1)]

            runs = [run_wellhead(broker, EVENTS + STARTUP)[1] for _ in range(3)]
            startup = statistics.median(runs)
            cpu = {NEW_PROCESS: query_events(f, broker, "on", recent[0]) - startup}
            cpu[FIRST] = query_events(f, broker, "off", recent[0]) - startup
            later = query_events(f, broker, "off", *recent) - startup - cpu[FIRST]
            cpu[SAME_PROCESS] = later / REPETITIONS
            cpu[FULL] = query_events(f, broker, "off", range(count)) - startup
            cpu[FULL_CACHED] = query_events(f, broker, "on", range(count)) - startup
            for side, seconds in cpu.items():
                f.note("time_range", side, cpu_ms=seconds * 1000)
    report_time_range(f, initial)


def report_time_range(f: Figures, count: int) -> None:
    body = []
    for side in (FULL, FULL_CACHED, FIRST, SAME_PROCESS, NEW_PROCESS):
        share = f.ratio("time_range", "cpu_ms", {"side": side}, {"side": FULL})
        body.append([side, spread(f.values("time_range", "cpu_ms", side=side)), f"{share:.2f}"])
        if side in (SAME_PROCESS, NEW_PROCESS):
            f.at_most(side, share, 0.1, "of a full scan")
    text = (
        f"`wellhead shell` groups {count:,} JSON events in {EVENTS_PARTITIONS} partitions. The topic "
        "grows by 0.1 % before each round, and the time bound moves from query to query. The scan "
        "cache is off unless a row says otherwise. Figures are CPU milliseconds, including the "
        "broker's, without start-up. Each result must equal the one computed from the events."
    )
    head = ["query", "CPU ms", "share of a full scan"]
    section("One-off queries of a time range", [text, "", *table(head, body)])
