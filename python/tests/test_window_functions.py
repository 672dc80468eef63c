"""Window functions and unbounded joins against DuckDB, with nulls, ties, updates and deletions.

A seed decides the rows, their disorder, the batches and the restarts.
WELLHEAD_SEED=FROM..TO runs others.
"""

import functools
import random
import zlib
from typing import Any

import duckdb
import pyarrow
import pytest
from sql_oracle import Batch, assert_same, run_continuous, windows
from testkit import seeds

import wellhead.streams as ws

SEEDS = seeds(range(1, 2))
PARTITIONS = {"a": 3, "b": 2, "t": 2}
COLUMNS = "id int, g string, v int, ts timestamp"
DECLARE = f"""
    CREATE STREAM a ({COLUMNS}, WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE);
    CREATE STREAM b ({COLUMNS}, WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE);
    CREATE TABLE t (k int KEY, {COLUMNS});
"""
TUMBLE, HOP = windows("a", "ts", 5), windows("a", "ts", 6, 2)
AGGREGATES = """count(*) OVER w AS n, sum(v) OVER w AS s, min(v) OVER w AS lo, avg(v) OVER w AS m,
    count(DISTINCT v) OVER w AS d, max(id) FILTER (WHERE v > 3) OVER w AS f"""
POSITIONAL = """lag(v) OVER w AS p, lag(v, 3, -id) OVER w AS q, row_number() OVER w AS r,
    first_value(v) OVER w AS x, last_value(v IGNORE NULLS) OVER w AS y, list(v) OVER w AS l"""

QUERIES = [
    *(
        f"""SELECT id, g, {function}() OVER (PARTITION BY g ORDER BY {order}) AS n
            FROM {source} QUALIFY n <= 3"""
        for source in "at"
        for function, order in [
            ("row_number", "v DESC, id"),
            ("rank", "v DESC NULLS LAST"),
            ("dense_rank", "v"),
        ]
    ),
    """SELECT id, n FROM (SELECT *, row_number() OVER (ORDER BY g DESC, id) AS n FROM a)
       WHERE n BETWEEN 3 AND 9 AND v > 1""",
    "SELECT id FROM a QUALIFY row_number() OVER (PARTITION BY g, v % 2 ORDER BY ts, id) = 1",
    "SELECT id, g AS h FROM a QUALIFY row_number() OVER (PARTITION BY g ORDER BY ts DESC, id) = 1",
    "SELECT id FROM a QUALIFY rank() OVER (PARTITION BY v ORDER BY ts) < 3",
    """SELECT n, sum(id) AS s FROM (
           SELECT id, rank() OVER (PARTITION BY g ORDER BY v) AS n FROM t QUALIFY n < 4)
       GROUP BY n""",
    f"""SELECT id, window_end FROM {HOP}
        QUALIFY row_number() OVER (PARTITION BY window_end, g ORDER BY v, id) <= 2""",
    f"SELECT id FROM {TUMBLE} QUALIFY v = max(v) OVER (PARTITION BY window_start)",
    f"""SELECT g, window_end, count(*) AS n, sum(count(*)) OVER (PARTITION BY window_end) AS total
        FROM {HOP} WHERE g IS NOT NULL GROUP BY g, window_start, window_end
        QUALIFY rank() OVER (PARTITION BY window_end ORDER BY count(*) DESC) = 1""",
    f"""SELECT window_end, count(*) - lag(count(*)) OVER (ORDER BY window_end) AS change
        FROM {TUMBLE} GROUP BY window_start, window_end""",
    *(
        f"SELECT id, {functions} FROM {source} WINDOW w AS ({window})"
        for source, functions, window in [
            ("a", AGGREGATES, "PARTITION BY g ORDER BY ts"),
            ("a", AGGREGATES, "PARTITION BY g ORDER BY ts RANGE INTERVAL '1' SECOND PRECEDING"),
            ("a", AGGREGATES, "ORDER BY ts, id DESC ROWS 4 PRECEDING"),
            # FLINK-19449: LAG returned the current row's value on a stream.
            ("a", POSITIONAL, "PARTITION BY g ORDER BY ts, id ROWS 2 PRECEDING"),
            ("a", POSITIONAL, "PARTITION BY v ORDER BY ts, id ROWS UNBOUNDED PRECEDING"),
            ("a", "rank() OVER w AS r, dense_rank() OVER w AS d", "ORDER BY ts"),
            (
                "a",
                "sum(v) OVER w AS s, count(v) OVER (PARTITION BY g ORDER BY ts) n",
                "ORDER BY ts",
            ),
            ("t", AGGREGATES, "PARTITION BY g ORDER BY v"),
            ("t", f"{POSITIONAL}, lead(v, 2) OVER w AS z", "ORDER BY id ROWS 1 PRECEDING"),
            ("t", "sum(v) OVER w AS s, rank() OVER (w ORDER BY v) AS r", "PARTITION BY g"),
        ]
    ),
    # RisingWave #2420: an outer join took a deleted row for a match.
    *(
        f"""SELECT x.id AS l, y.id AS r, x.v AS lv, y.g AS rg
            FROM {left} x {how} JOIN {right} y ON x.g = y.g AND x.v = y.v AND x.id < y.id"""
        for how in ["INNER", "LEFT", "FULL"]
        for left, right in ["ab", "ta", "tt"]
    ),
    """SELECT a.id, count(t.id) AS n FROM a LEFT JOIN b ON a.id + 1 = b.id
       LEFT JOIN t ON b.v = t.v GROUP BY a.id""",
]


@functools.cache
def world(seed: int) -> tuple[list[Batch], duckdb.DuckDBPyConnection]:
    r = random.Random(seed)
    batches: list[Batch] = []
    tables: dict[str, dict[int, Any]] = {topic: {} for topic in PARTITIONS}
    serial = 0
    for step in range(45):
        topic = "abt"[step % 3]
        records: dict[int, list[Any]] = {}
        for _ in range(r.choice([1, 4, 20])):
            serial += 1
            time = 1_000_000 + (step + r.randrange(6)) * 500
            g, v = r.choice(["x", "xy", "z", None]), r.choice([*range(6), None])
            row: Any = {"id": serial, "g": g, "v": v, "ts": time}
            key = r.randrange(40) if topic == "t" else serial
            tables[topic][key] = row = None if topic == "t" and r.random() < 0.2 else row
            partition = zlib.crc32(str(key).encode()) % PARTITIONS[topic]
            records.setdefault(partition, []).append((row, str(key).encode(), time))
        batches += [(topic, *part) for part in records.items()]
        batches += [None] * (r.random() < 0.1)
    db = duckdb.connect(config={"threads": 1})
    db.execute("SET default_null_order = 'nulls_last_on_asc_first_on_desc'")
    for topic, rows in tables.items():
        db.register("input", pyarrow.Table.from_pylist([row for row in rows.values() if row]))
        db.execute(f"CREATE TABLE {topic} AS SELECT * REPLACE (epoch_ms(ts) AS ts) FROM input")
    return batches, db


@pytest.mark.parametrize("sql", QUERIES, ids=range(len(QUERIES)))
@pytest.mark.parametrize("seed", SEEDS)
def test_results_equal_duckdb(seed: int, sql: str) -> None:
    batches, db = world(seed)
    app = ws.App("windows", "localhost:1")
    assert_same(run_continuous(app, DECLARE + sql, PARTITIONS, batches), db, sql)


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        ("row_number() OVER (ORDER BY v)", "bound the rank"),
        ("lead(v) OVER (ORDER BY ts)", "materialized view"),
        ("sum(v) OVER (PARTITION BY g)", "materialized view"),
        ("sum(v) OVER (ORDER BY ts ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING)", "materialized view"),
        ("sum(v) OVER (ORDER BY ts GROUPS 1 PRECEDING)", "materialized view"),
        ("lag(v) IGNORE NULLS OVER (ORDER BY ts)", "materialized view"),
        ("lag(v, id) OVER (ORDER BY ts)", "constant offset"),
        ("ntile(2) OVER (ORDER BY ts)", "materialized view"),
        ("abs(v) OVER (ORDER BY ts)", "abs"),
        ("sum(v) OVER w", "no window w"),
        ("lag(lag(v) OVER ()) OVER ()", "nested"),
    ],
)
def test_refusals_name_the_feature_and_its_position(call: str, reason: str) -> None:
    with pytest.raises(Exception, match=reason) as refusal:
        ws.App("windows", "localhost:1").sql(f"{DECLARE}CREATE STREAM o AS SELECT {call} FROM a")
    assert "line 5" in str(refusal.value)
