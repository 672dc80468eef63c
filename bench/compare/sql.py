"""Questions over the flights of 2013: `wellhead sql` over topics beside DuckDB over Parquet.

The topics hold the rows of the CSV files as lines of JSON, DuckDB has them as its own Parquet files: it need not parse, which is what a
column store is for. Each question is a process of its own on both sides, from its start to its last row, A B A B. The answers have to be
the same rows."""

import json
import math
import sys

from common import BUILD, REPO, Wellhead, machine, number, run, section, spread, table, timed, warn

FILES = ("flights", "weather", "planes", "airlines")
QUESTIONS = {
    # What a process costs before it is asked anything: Python's start is in the figures of DuckDB.
    "nothing": "SELECT 1 AS n",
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


ASK = """
import duckdb, json, sys
folder, question = sys.argv[1:]
c = duckdb.connect()
c.sql("SET enable_progress_bar = false")
for t in %r:
    c.sql(f"CREATE VIEW {t} AS SELECT * FROM '{folder}/{t}.parquet'")
r = c.sql(question)
for row in r.fetchall():
    print(json.dumps(dict(zip(r.columns, row)), default=str))
""" % (FILES,)
PREPARE = """
import duckdb, sys
data, folder = sys.argv[1:]
duckdb.sql("SET enable_progress_bar = false")  # a slow machine would have it among the answers
for t in %r:
    rows = f"SELECT * FROM read_csv('{data}/{t}.csv', nullstr='NA', sample_size=-1)"
    duckdb.sql(f"COPY ({rows}) TO '{folder}/{t}.parquet'")
    duckdb.sql(f"COPY ({rows}) TO '{folder}/{t}.json' (FORMAT json)")
    named = {"BIGINT": "int", "DOUBLE": "float", "TIMESTAMP": "timestamp", "VARCHAR": "string"}
    columns = ", ".join(f"{n} {named.get(str(k), 'string')}" for n, k, *_ in duckdb.sql(f"DESCRIBE {rows}").fetchall())
    print(f"CREATE STREAM {t} ({columns});")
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


def measure(f, names):
    data, python = BUILD / "flights", sys.executable
    run([sys.executable, REPO / "examples" / "flights" / "data.py", data])
    declared = run([python, "-c", PREPARE, data, data])
    asked = {n: q for n, q in QUESTIONS.items() if not names or n in names}
    with Wellhead(**{"wellhead.durability": "page-cache"}) as broker:
        for t in FILES:
            run([broker.binary, "topic", "create", t, "-b", broker.address])
            run([broker.binary, "produce", t, data / f"{t}.json", "-b", broker.address])
        for name, question in asked.items():
            commands = {
                "wellhead": [broker.binary, "sql", "--json", "-b", broker.address, "-e", declared + question],
                "duckdb": [python, "-c", ASK, data, question],
            }
            answers = {}
            for _ in range(f.rounds):
                for side, command in commands.items():
                    out, seconds, cpu = timed(command)
                    answers[side] = rows(out)
                    f.note(f"sql: {name}", side, seconds=seconds, cpu=cpu)
            if not same(answers["wellhead"], answers["duckdb"]):
                warn(f"{name}: the answers differ: {answers}")
                f.aim(False, f"{name}: the same answer")
    lines = [
        f"The flights of 2013 (336,776 rows, with planes, airlines and weather): `wellhead sql` reads them from topics as JSON, DuckDB as Parquet. "
        f"Each query is a separate process, timed from its start to its last row; medians of {f.rounds} alternating runs, with the range "
        f"in brackets. \"nothing\" is SELECT 1: the startup cost, which for DuckDB includes Python. {machine()}.",
        "",
    ]
    of = lambda name, side, value: spread(f.values(f"sql: {name}", value, side=side), 1000 if value == "seconds" else 1)  # noqa: E731
    head = ["question", "wellhead ms", "duckdb ms", "wellhead CPU s", "duckdb CPU s"]
    body = [[n, of(n, "wellhead", "seconds"), of(n, "duckdb", "seconds"), of(n, "wellhead", "cpu"), of(n, "duckdb", "cpu")] for n in asked]
    total = [sum(f.median(f"sql: {n}", "seconds", side=s) or 0 for n in asked) * 1000 for s in ("wellhead", "duckdb")]
    section("sql", "One-off queries", lines + table(head, [*body, ["all", *(number(t) for t in total), "", ""]]))
