"""Tables as of a time: the rows equal DuckDB's, or the query is refused."""

import datetime
import random
import time
from collections.abc import Callable, Iterator
from typing import Any

import duckdb
import pyarrow as pa
import pytest
from one_off import ENGINES, Node, Record, start_node, text_rows

import wellhead
from wellhead import dbapi

DAY_MS = 86_400_000
NOW_MS = int(time.time() * 1000)
AS_OF = "FOR SYSTEM_TIME AS OF"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with start_node(tmp_path_factory.mktemp("data")) as started:
        yield started


@pytest.fixture(scope="module")
def oracle(node: Node) -> Any:
    """Writes the topic `log`, with unordered times, tombstones and transactions."""
    rng = random.Random(71)

    def record(n: int) -> Record:
        value = {"n": n, "seen": rng.randint(1, 100)} if rng.random() < 0.8 else None
        return f"k{rng.randrange(40)}", value, rng.randint(1, 100)

    records = [record(n) for n in range(300)]
    # The cleaner never gets to the active segment.
    node.create("log", 3, cleanup_policy="compact", segment_ms=2 * NOW_MS)
    node.write("log", records[:200])
    node.transact("log", [record(-1) for _ in range(30)], records[200:])
    rows = [
        {"id": i, "k": key, "stamp": ms, **(value or {"n": None, "seen": ms})}
        for i, (key, value, ms) in enumerate(records)
    ]
    return duckdb.connect().register("log", pa.Table.from_pylist(rows))


def past(time_ms: int, column: str = "stamp") -> str:
    latest = "row_number() OVER (PARTITION BY k ORDER BY id DESC) = 1 AND n IS NOT NULL"
    return f"(SELECT k, n FROM log WHERE {column} <= {time_ms} QUALIFY {latest})"


DECLARATIONS = f"""
    CREATE TEMP TABLE t (k text PRIMARY KEY, n bigint) WITH (topic = 'log');
    CREATE TEMP TABLE e (k text PRIMARY KEY, n bigint, seen timestamptz, twice AS n * 2)
        WITH (topic = 'log', timestamp = 'seen');
    CREATE TEMP STREAM s (k text KEY, n bigint) WITH (topic = 'log');
    CREATE TEMP VIEW odd AS SELECT k, n FROM t WHERE n % 2 = 1;
    CREATE TEMP VIEW early AS SELECT k, n FROM t {AS_OF} 20;
"""
TABLES = {
    "never": (f"t {AS_OF} DATE '1970-01-01'", past(0)),
    "t10": (f"t {AS_OF} TIMESTAMP '1970-01-01 00:00:00.010'", past(10)),
    "t50": (f"t {AS_OF} $1", past(50)),
    "yesterday": (f"t {AS_OF} now() - INTERVAL '1' DAY", past(100)),
    "t": ("t", past(100)),
    "e30": (f"e {AS_OF} '1970-01-01T00:00:00.030Z'", past(30, "seen")),
    "odd70": (f"odd {AS_OF} 70", f"(FROM {past(70)} WHERE n % 2 = 1)"),
    "early": ("early", past(20)),
    "s": ("s", "(FROM log WHERE n IS NOT NULL)"),
    "topic": ("_topic", "'log'"),
}
QUERIES = [
    "SELECT k, n, {topic} FROM {t50} WHERE n > 100",
    "SELECT k, n FROM {e30} UNION ALL SELECT k, n FROM {never} UNION ALL SELECT * FROM {yesterday}",
    "SELECT a.n, b.n, c.n FROM {t10} a FULL JOIN {t50} b ON a.k = b.k LEFT JOIN {t} c ON c.k = b.k",
    "SELECT k, n FROM {odd70} WHERE k IN (SELECT k FROM {early})",
    "SELECT a.n, b.n FROM {s} a JOIN {t50} AS b ON a.k = b.k WHERE b.k IN ('k1', 'k2', 'k3')",
]


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("query", QUERIES)
def test_rows_equal_those_of_duckdb(node: Node, oracle: Any, engine: str, query: str) -> None:
    ours, theirs = (query.format(**{k: v[side] for k, v in TABLES.items()}) for side in (0, 1))
    expected = text_rows(oracle.sql(theirs).fetchall())
    rows = node.rows(engine, DECLARATIONS + ours, *[50] * ("$1" in ours))
    assert expected and sorted(rows, key=str) == sorted(expected, key=str)


def test_the_argument_of_table(node: Node, oracle: Any) -> None:
    moment = datetime.datetime(1970, 1, 1, microsecond=40_000)
    for as_of, time_ms in [(0, 0), (moment, 40), ("1970-01-01T00:00:00.060Z", 60)]:
        table = wellhead.table("log", bootstrap=node.broker, as_of=as_of).select("key", "n")
        found = sorted((row["key"], row["n"]) for row in table.to_pylist())
        assert found == sorted(oracle.sql(past(time_ms)).fetchall())
    with pytest.raises(TypeError, match="as_of must be"):
        wellhead.table("log", bootstrap=node.broker, as_of=True)


def test_local_times_and_seconds_cause_a_warning(node: Node, oracle: Any) -> None:
    with pytest.warns(RuntimeWarning, match="multiply seconds"):
        wellhead.table("log", bootstrap=node.broker, as_of=NOW_MS // 1000)
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", "EST5")
            time.tzset()
            with pytest.warns(RuntimeWarning, match="read as UTC"):
                wellhead.table("log", bootstrap=node.broker, as_of=datetime.datetime(2026, 1, 1))
    finally:
        time.tzset()


@pytest.mark.parametrize(
    ("rest", "error"),
    [
        (f"s {AS_OF} 5", "WHERE _timestamp"),
        (f"t {AS_OF} n", "needs a constant timestamp"),
        (f"t {AS_OF} _timestamp", "needs a constant timestamp"),
        (f"t {AS_OF} NULL", "needs a timestamp, but it is null"),
        (f"t {AS_OF} 'soon'", "soon"),
        (f"t {AS_OF} 5 {AS_OF} 6", "once"),
        (f"s JOIN (SELECT * FROM t) {AS_OF} 5 b ON true", "must follow the name"),
        (f"s JOIN t {AS_OF} TIMESTAMP 'soon' ON true", "soon"),
        (f"s JOIN t {AS_OF} (SELECT max(n) FROM t) ON true", "needs a constant timestamp"),
        ("t FOR SYSTEM_TIME ALL", "declare its topic as a stream"),
    ],
)
def test_invalid_clauses(node: Node, oracle: Any, rest: str, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        node.run("datafusion", f"{DECLARATIONS} SELECT 1 FROM {rest}")


def test_a_past_table_cannot_be_followed(node: Node, oracle: Any) -> None:
    with wellhead.connect(node.broker) as db:
        db.execute(DECLARATIONS)
        with pytest.raises(dbapi.NotSupportedError, match="use a SELECT without EMIT"):
            db.subscribe("SELECT 1 FROM early")


def ago(days: float) -> int:
    return NOW_MS - int(days * DAY_MS)


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


class Table:
    """Each record has its own segment. `a9` is a row of `a` from 9 days ago, `A9` a tombstone."""

    def __init__(self, node: Node, topic: str, rows: str, **configs: object) -> None:
        self.node, self.topic = node, topic
        node.create(topic, segment_ms=1000, min_cleanable_dirty_ratio=0, **configs)
        self.write(rows)

    def write(self, rows: str) -> None:
        for row in rows.split():
            value = None if row[0].isupper() else {"v": row}
            self.node.write(self.topic, [(row[0].lower(), value, ago(float(row[1:])))])

    def compact(self, offsets: str) -> None:
        self.node.alter(self.topic, "cleanup.policy", "compact")
        wait_until(lambda: self.node.command("consume", self.topic, "-e", "-f", "%o") == offsets)

    def at(self, days: float, where: str = "true", engine: str = "streams") -> str:
        sql = f"""CREATE TEMP TABLE t (k text PRIMARY KEY, v text) WITH (topic = '{self.topic}');
            SELECT v FROM t {AS_OF} {ago(days)} WHERE {where} ORDER BY v"""
        try:
            return " ".join(str(v) for (v,) in self.node.rows(engine, sql))
        except ValueError as e:
            return str(e)


def test_no_setting_restores_what_compaction_has_removed(node: Node, topic: str) -> None:
    table = Table(node, topic, "a40 b39 b38 a5 c4")
    assert table.at(10) == "a40 b38"
    table.compact("234")
    for engine in ENGINES:
        assert "compaction may have removed" in table.at(10, engine=engine)
    for name, value in [("min.compaction.lag.ms", 30 * DAY_MS), ("cleanup.policy", "delete")]:
        node.alter(topic, name, value)
        assert "compaction may have removed" in table.at(10)
    assert (table.at(10, "k = 'b'"), table.at(3)) == ("b38", "a5 b38 c4")
    with pytest.raises(pa.ArrowException, match="compaction may have removed"):
        wellhead.table(topic, bootstrap=node.broker, as_of=ago(10)).to_arrow()


def test_a_lag_that_has_always_held_keeps_its_history(node: Node, topic: str) -> None:
    # This leaves the same records as the test above. Only the cleaner's offset differs.
    table = Table(node, topic, "b40 b39 b38 a5 c4", min_compaction_lag_ms=30 * DAY_MS)
    table.compact("234")
    wait_until(lambda: table.at(10) == "b38")
    assert "compaction may have removed" in table.at(38.5)


def test_an_expired_tombstone_hides_no_row(node: Node, topic: str) -> None:
    table = Table(node, topic, "b50 c49 a40 A5 b4", delete_retention_ms=0)
    table.compact("0134")
    table.write("b3")
    table.compact("145")
    node.alter(topic, "min.compaction.lag.ms", 30 * DAY_MS)
    assert "compaction may have removed" in table.at(10, "k = 'a'")


def test_deleted_records_are_never_taken_for_absent_rows(node: Node, topic: str) -> None:
    table = Table(node, topic, "a9 b8 b2")
    for offset, of_b in [(1, "b8"), (3, "retention")]:
        before = wellhead.TopicPartition(topic, 0, offset)
        node.admin.delete_records([before])[before].result(60)
        for engine in ENGINES:
            assert f"before offset {offset}" in table.at(5, engine=engine)
            assert of_b in table.at(5, "k = 'b'", engine)


def at(db: wellhead.Connection, table: str, time_ms: int, where: str = "true") -> list[Any]:
    return db.execute(f"SELECT * FROM {table} {AS_OF} ? WHERE {where}", [time_ms]).fetchall()


def test_stored_tables(node: Node) -> None:
    define = "CREATE OR REPLACE MATERIALIZED VIEW totals WITH (history = '{}') AS "
    define += "SELECT k, {}(n) AS n FROM payments GROUP BY k"
    with wellhead.connect(node.broker) as db:
        db.execute("CREATE STREAM payments (k text KEY, n bigint) WITH (partitions = 2)")
        db.execute(define.format("30 days", "sum"))
        for days in (9, 7, 5):
            node.write("payments", [("ann", {"n": days}, ago(days))])
            db.execute("SELECT count(*) FROM totals")
        assert node.setting("totals", "min.compaction.lag.ms") == str(30 * DAY_MS)
        db.execute(define.format("60 days", "sum"))
        assert node.setting("totals", "min.compaction.lag.ms") == str(60 * DAY_MS)
        for days, found in [(10, []), (8, [("ann", 9)]), (6, [("ann", 16)])]:
            assert at(db, "totals", ago(days), "k = 'ann'") == found

        db.execute(define.format("60 days", "count"))
        assert at(db, "totals", ago(4), "k = 'ann'") == [("ann", 3)]
        with pytest.raises(dbapi.ProgrammingError, match="edited or rebuilt"):
            at(db, "totals", ago(6), "k = 'ann'")

        # A new type refills the topic, which writes the history again.
        db.execute(define.format("60 days", "sum").replace("(n)", "(n)::text"))
        assert at(db, "totals", ago(6), "k = 'ann'") == [("ann", "16")]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("group", ["k", "shop"])
def test_an_aggregate_of_a_backlog_is_exact_or_refused(node: Node, group: str) -> None:
    source, table, rng = f"sales_{group}", f"by_{group}", random.Random(71)
    events = [
        (rng.choice("abcdef"), {"shop": rng.choice("abc"), "n": rng.randrange(99)}, ago(20) + i)
        for i in range(200)
    ]
    select = f"SELECT {group} AS g, sum(n) + 1 AS n, max(n) AS top FROM {source}"
    with wellhead.connect(node.broker) as db:
        db.execute(f"CREATE STREAM {source} (k text KEY, shop text, n int) WITH (partitions = 3)")
        node.write(source, events[:100])
        db.execute(f"""
            CREATE MATERIALIZED VIEW {table} WITH (history = '30 days') AS {select} GROUP BY 1;
            SELECT count(*) FROM {table};
            PAUSE {table}""")
        node.write(source, [*events[100:], ("a", {"shop": "a", "n": 0}, ago(20) + 160)])
        db.execute(f"RESUME {table}")
        for time_ms in (ago(20) + i for i in (0, 50, 159, 199)):
            exact = f"{select} WHERE _timestamp <= to_timestamp_millis({time_ms}) GROUP BY 1"
            assert sorted(at(db, table, time_ms)) == sorted(db.execute(exact))
        assert at(db, table, ago(20) + 160, "g = 'b'")
        with pytest.raises(dbapi.ProgrammingError, match=r"no version for the.*WHERE _timestamp"):
            at(db, table, ago(20) + 160)


@pytest.mark.filterwarnings("error")
def test_merged_versions_cause_a_warning(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    warning, history = "may have missing or stale rows", "WITH (history = '30 days')"
    counts = "AS SELECT page, count(*) AS n FROM hits GROUP BY page"
    with wellhead.connect(node.broker) as db:
        db.execute("CREATE STREAM hits (page text) WITH (partitions = 2)")
        node.write("hits", [("k", {"page": "a"}, NOW_MS - ms) for ms in (9, 7)])
        db.execute(f"""CREATE MATERIALIZED VIEW plain {counts};
            CREATE MATERIALIZED VIEW filtered {history} {counts} HAVING count(*) > 1;
            SELECT count(*) FROM plain, filtered;
            CREATE OR REPLACE MATERIALIZED VIEW plain {history} {counts};
            CREATE MATERIALIZED VIEW chained {history} AS SELECT page, n FROM plain""")
        node.write("hits", [("k", {"page": "a"}, NOW_MS - ms) for ms in (5, 3)])
        assert at(db, "plain", NOW_MS - 4, "page = 'a'") == [("a", 3)]
        for table, ms in [("plain", 8), ("filtered", 4), ("chained", 4)]:
            with pytest.warns(dbapi.Warning, match=warning):
                at(db, table, NOW_MS - ms)
    sql = f"SELECT sum(n) FROM plain {AS_OF} {NOW_MS - 8}"
    for engine in ENGINES:
        assert warning in str(node.run(engine, sql)["warnings"])
    caplog.clear()
    wellhead.table("plain", bootstrap=node.broker, as_of=NOW_MS - 8).to_arrow()
    wait_until(lambda: warning in caplog.text)


def test_a_declaration_sets_the_lag(node: Node, topic: str) -> None:
    create = f'CREATE OR REPLACE TABLE "{topic}" (k text PRIMARY KEY, n int) WITH (history = '
    with wellhead.connect(node.broker) as db:
        for days in (2, 3):
            db.execute(f"{create} '{days} days')")
            assert node.setting(topic, "min.compaction.lag.ms") == str(days * DAY_MS)
        node.alter(topic, "cleanup.policy", "delete")
        db.execute(f"{create} '4 days')")
        assert node.setting(topic, "retention.ms") == "-1"
        node.alter(topic, "retention.ms", 7 * DAY_MS)
        with pytest.raises(dbapi.ProgrammingError, match="retention deletes its rows"):
            db.execute(f"{create} '9 days')")
