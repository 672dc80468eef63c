"""The statements of standard_sql.txt as continuous queries, against DuckDB.

The inputs have nulls, duplicates, updates and deletes, in several partitions. Results are compared
before any input and after every batch. WELLHEAD_SEED draws other rows.
"""

import json
import random
import re
from collections import Counter
from itertools import product
from pathlib import Path
from typing import Any
from zlib import crc32

import duckdb
import pytest
from sql_oracle import comparable
from testkit import first_seed

import wellhead.streams as ws

TEXT = Path(__file__).with_name("standard_sql.txt").read_text().replace("\n  ", " ")
CASES = [line for line in TEXT.splitlines() if line and not line.startswith("#")]
COLUMNS = "g bigint, x bigint, tags bigint[], ts timestamp"
KINDS = {"a": "TABLE", "b": "TABLE", "s": "STREAM"}
PARTITIONS, BATCHES = 2, 5


def draw_row(rng: random.Random, key: int) -> dict[str, Any]:
    return {
        "g": rng.choice([None, 0, 1, 1, 2, 3]),
        "x": rng.choice([None, *range(6)]),
        "tags": [rng.randrange(4) for _ in range(rng.randrange(3))],
        "ts": rng.randrange(9) * 1000 + key,
    }


#: The records of each topic, and DuckDB's tables after them.
Step = tuple[dict[str, list[tuple[Any, int, int]]], duckdb.DuckDBPyConnection]


@pytest.fixture(scope="module")
def steps() -> list[Step]:
    rng = random.Random(first_seed(1))
    contents: dict[str, dict[int, Any]] = {name: {} for name in KINDS}
    steps: list[Step] = []
    for step in range(BATCHES + 1):
        steps.append(({}, duckdb.connect(config={"threads": 1})))
        records, db = steps[-1]
        for name, rows in contents.items():
            if step == BATCHES and name == "b":
                changes = dict.fromkeys(rows)
            elif KINDS[name] == "STREAM":
                changes = {key: draw_row(rng, key) for key in range(len(rows), 3 * step)}
            else:
                keys = rng.sample(range(10), 6 if step else 0)
                changes = {k: draw_row(rng, k) if rng.random() < 0.8 else None for k in keys}
            rows.update(changes)
            records[name] = [(row, key, step) for key, row in changes.items()]
            db.execute(f"CREATE TABLE {name} (id bigint, {COLUMNS})")
            for values in ([key, *row.values()] for key, row in rows.items() if row):
                db.execute(f"INSERT INTO {name} VALUES (?, ?, ?, ?, epoch_ms(?::bigint))", values)
    return steps


@pytest.mark.parametrize("case", CASES)
def test_result_equals_duckdb(case: str, steps: list[Step]) -> None:
    ours, _, theirs = case.partition(" | ")
    app = ws.App("standard")
    app.sql(";".join(f"CREATE {k} {name} (id bigint KEY, {COLUMNS})" for name, k in KINDS.items()))
    result = app.sql(ours)
    result.to("result")
    topics = sorted(set(re.findall(r"\d (?:stream|table) ([abs])\b", app.describe())))
    driver = ws.TestDriver(app, partitions=dict.fromkeys(topics, PARTITIONS))
    rows: dict[str | int, Any] = {}
    compared = 0
    for step, (records, db) in enumerate(steps):
        if step == BATCHES // 2:
            driver.restart()
        for topic, partition in product(topics, range(PARTITIONS)):
            own = [r for r in records[topic] if crc32(b"%d" % r[1]) % PARTITIONS == partition]
            driver.pipe_all(topic, own, partition=partition)
        for record in driver.read_all("result"):
            rows[json.dumps(record.key) if isinstance(result, ws.Table) else len(rows)] = (
                record.value
            )
        cursor = db.execute(theirs or ours.removeprefix("CREATE TABLE t AS"))
        names = [column[0] for column in cursor.description]
        want = Counter(tuple(map(comparable, row)) for row in cursor.fetchall())
        got = Counter(tuple(comparable(row[n]) for n in names) for row in rows.values() if row)
        assert got == want, f"after batch {step}: extra {got - want}, missing {want - got}"
        compared += len(want)
    assert compared, "the query selects nothing"


def test_a_scalar_subquery_with_several_rows_is_null_and_reported() -> None:
    app = ws.App("standard")
    app.sql("""CREATE TABLE a (id int KEY, g int);
        CREATE TABLE t AS SELECT id, (SELECT id FROM a o WHERE o.g = a.g) AS v FROM a""")
    driver = ws.TestDriver(app)
    driver.pipe_all("a", [({"g": 7}, key, 0) for key in (1, 2)])
    assert driver.values("t")[-1]["v"] is None
    assert "more than one row" in str(driver.dropped_records())
