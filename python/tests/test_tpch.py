"""The 22 TPC-H queries as stored queries, against DuckDB, under inserts, updates and deletes.

The texts and data come from the crate tpchgen, through tests/tpch. WELLHEAD_TPCH_SCALE sets the
scale factor. A query first reads a backlog, and then follows live changes of its tables.
"""

import json
import os
import random
import re
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import duckdb
import pyarrow
import pytest
from tpch_schema import LIMITS, TABLES, columns, declaration

import wellhead

GENERATOR = Path(os.environ.get("WELLHEAD_BIN", "wellhead")).with_name("wellhead-tpch")
pytestmark = pytest.mark.skipif(not GENERATOR.exists(), reason="tests/tpch is not built")
SCALE = os.environ.get("WELLHEAD_TPCH_SCALE", "0.0004")

SALES = """lineitem JOIN part ON p_partkey = l_partkey JOIN supplier ON s_suppkey = l_suppkey
    JOIN orders ON o_orderkey = l_orderkey JOIN customer ON c_custkey = o_custkey
    JOIN nation s ON s.n_nationkey = s_nationkey JOIN nation c ON c.n_nationkey = c_nationkey
    JOIN region ON r_regionkey = c.n_regionkey"""
YEAR = "year(o_orderdate) || '-01-01'"
#: Candidates for the substitution parameters. The usual values select nothing at a small scale.
PARAMETERS = {
    1: "90",
    2: "p_size, split_part(p_type, ' ', 3), r_name FROM sales WHERE s.n_regionkey = r_regionkey",
    3: "c_mktsegment, o_orderdate + 1 FROM sales WHERE year(o_orderdate) = 1995",
    4: "'1993-07-01'",
    5: f"r_name, {YEAR} FROM sales WHERE c_nationkey = s_nationkey",
    6: "'1994-01-01', 0.06, 24",
    7: "s.n_name, c.n_name FROM sales WHERE c_nationkey <> s_nationkey",
    8: "s.n_name, r_name, p_type FROM sales WHERE year(o_orderdate) IN (1995, 1996)",
    9: "'green'",
    10: "'1993-10-01'",
    11: f"s.n_name, {0.00001 / float(SCALE):.8f} FROM sales",
    12: "'MAIL', 'SHIP', '1994-01-01'",
    13: "'special', 'requests'",
    14: "'1995-09-01'",
    15: f"{YEAR} FROM orders",
    16: "'Brand#45', 'MEDIUM POLISHED', 49, 14, 23, 45, 19, 3, 36, 9",
    17: "p_brand, p_container FROM part",
    18: "200",
    19: """p_brand, p_brand, p_brand, l_quantity, l_quantity, l_quantity FROM sales
        WHERE p_size <= 15 AND l_shipmode = 'AIR' AND l_shipinstruct = 'DELIVER IN PERSON'""",
    20: f"split_part(p_name, ' ', 1), {YEAR}, s.n_name FROM sales",
    21: "s.n_name FROM sales",
    22: "13, 31, 23, 29, 30, 18, 17",
}

Row = dict[str, str]
#: The rows of each table, by record key.
Snapshot = dict[str, dict[str, Row]]


def snapshots(folder: Path) -> list[Snapshot]:
    """The second is the generated data. The first lacks rows, and both others have changed rows."""
    rng = random.Random(1)
    before: Snapshot = {}
    full: Snapshot = {}
    after: Snapshot = {}
    for table in TABLES:
        names, key = columns(table), columns(table, "*")
        lines = (folder / f"{table}.tbl").read_text().splitlines()
        rows = [dict(zip(names, line.split("|"))) for line in lines]
        full[table] = {json.dumps({k: int(row[k]) for k in key}): row for row in rows}
        for snapshot in (before, after):
            changed = snapshot[table] = dict(full[table])
            picked = rng.sample(list(changed), 2 * max(1, len(rows) // 20))
            for deleted, updated in zip(picked[::2], picked[1::2]):
                del changed[deleted]
                changed[updated] = rng.choice(rows) | {k: changed[updated][k] for k in key}
    # The subquery of Q16 would be empty at a small scale.
    supplier, row = next(iter(after["supplier"].items()))
    after["supplier"][supplier] = row | {"s_comment": "Customer Complaints"}
    return [before, full, after]


def in_duckdb(snapshot: Snapshot) -> duckdb.DuckDBPyConnection:
    db = duckdb.connect(config={"threads": 1})
    for table, rows in snapshot.items():
        db.register("input", pyarrow.Table.from_pylist(list(rows.values())))
        db.execute(f"{declaration(table)}; INSERT INTO {table} FROM input")
    return db


@dataclass
class Query:
    views: list[str]
    select: str

    def expected(self, db: duckdb.DuckDBPyConnection) -> list[tuple[Any, ...]]:
        for view in self.views:
            db.execute(view.replace("create", "create or replace"))
        return db.execute(self.select).fetchall()


def instantiate(number: int, template: str, databases: list[duckdb.DuckDBPyConnection]) -> Query:
    """The query with the first parameters for which at least two snapshots have a result."""
    candidates = f"SELECT DISTINCT {PARAMETERS[number].replace('sales', SALES)} ORDER BY ALL"
    for values in databases[1].execute(candidates).fetchall():
        text = re.sub(r":(\d+)", r"{\1}", template.replace(":s", "0")).format(None, *values)
        # Neither DuckDB nor PostgreSQL has a precision of days.
        text = text.replace("day (3)", "day")
        *views, select = (s for s in text.split(";") if "select" in s)
        query = Query(views, select + (f" limit {LIMITS[number]}" if number in LIMITS else ""))
        if sum(any(any(row) for row in query.expected(db)) for db in databases) >= 2:
            return query
    raise AssertionError(f"Q{number} selects nothing at scale {SCALE}")


def write_changes(producer: wellhead.Producer, old: Snapshot, new: Snapshot) -> None:
    for table, rows in new.items():
        integers = columns(table, "*") | columns(table, "#")
        for key in old.get(table, {}) | rows:
            if (row := rows.get(key)) != old.get(table, {}).get(key):
                value = row and json.dumps(row | {name: int(row[name]) for name in integers})
                producer.produce(table, value or None, key=key)
        assert producer.flush(300) == 0


def assert_same(rows: list[tuple[Any, ...]], expected: list[tuple[Any, ...]]) -> None:
    """DuckDB divides decimals as floats. Everything else is exact."""
    first = expected[0] if expected else ()
    inexact = [n for n, value in enumerate(first) if isinstance(value, float)]
    exact = [n for n in range(len(first)) if n not in inexact]
    got, want = (
        sorted(([row[n] for n in exact], [float(row[n]) for n in inexact]) for row in side)
        for side in (rows, expected)
    )
    assert got == [(values, pytest.approx(floats, rel=1e-9, abs=1e-6)) for values, floats in want]


Workload = tuple[Path, list[Snapshot], list[duckdb.DuckDBPyConnection]]


@pytest.fixture(scope="module")
def workload(tmp_path_factory: pytest.TempPathFactory) -> Workload:
    folder = tmp_path_factory.mktemp("tpch")
    subprocess.run([GENERATOR, SCALE], cwd=folder, check=True)
    states = snapshots(folder)
    return folder, states, [in_duckdb(state) for state in states]


@pytest.mark.filterwarnings("ignore:ORDER BY without LIMIT has no effect")
@pytest.mark.parametrize("number", PARAMETERS)
def test_query_equals_duckdb(number: int, workload: Workload) -> None:
    folder, states, databases = workload
    query = instantiate(number, (folder / f"{number}.sql").read_text(), databases)
    script = ";".join([*query.views, f"CREATE MATERIALIZED VIEW result AS {query.select}"])
    tables = [table for table in TABLES if re.search(rf"\b{table}\b", script)]
    with (
        tempfile.TemporaryDirectory() as data,
        wellhead.Broker(data, listen="127.0.0.1:0") as broker,
        wellhead.connect(broker, timeout=600) as client,
        wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer,
    ):
        for table in tables:
            client.execute(f"{declaration(table)} WITH (partitions = 2, key_format = 'json')")
        for old, new, db in zip([{}, *states], states, databases):
            write_changes(producer, old, {table: new[table] for table in tables})
            if not old:
                client.execute(script)
            assert_same(client.execute("SELECT * FROM result").fetchall(), query.expected(db))
