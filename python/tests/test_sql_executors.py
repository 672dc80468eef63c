"""The package's DataFusion and that of the standalone command run the same vectors."""

import datetime
import decimal
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any, Callable, List, Tuple

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import wellhead

pytest.importorskip("datafusion")

CORE = Path(__file__).parents[2] / "core"
PACKAGE = [sys.executable, "-m", "wellhead"]
Rows = List[List[Any]]
Run = Callable[[str, List[str]], Tuple[List[Rows], str]]


def lines_of(path: str) -> List[str]:
    """An indented line continues the one before it."""
    lines = (CORE / path).read_text().replace("\n  ", " ").splitlines()
    return [line for line in lines if line and not line.startswith("#")]


@pytest.fixture(params=["package", "standalone"])
def command(request: pytest.FixtureRequest) -> List[str]:
    if request.param == "package":
        return PACKAGE
    return [os.environ.get("WELLHEAD_BIN") or pytest.skip("WELLHEAD_BIN names the command")]


@pytest.fixture
def run(command: List[str], tmp_path: Path) -> Run:
    """Returns the rows of each query, and the warnings."""

    def run(setup: str, queries: List[str]) -> Tuple[List[Rows], str]:
        script = setup + "".join(f";\nDESCRIBE SELECT 0 AS next_query; {q}" for q in queries)
        args = [*command, "sql", "--json", "--data", "data", "-f", "-"]
        done = subprocess.run(args, input=script, cwd=tmp_path, capture_output=True, text=True)
        results = re.split(r".*next_query.*\n", done.stdout)[1:]
        assert done.returncode == 0, (queries[len(results) - 1], done.stderr)
        rows = [[list(json.loads(row).values()) for row in r.splitlines()] for r in results]
        return rows, done.stderr

    return run


def arrow_types() -> Any:
    """Types that streams lack."""
    midnight_us = 1_704_067_200_000_000
    return pa.table({
        "i32": pa.array([1, 2], "int32"),
        "f32": pa.array([0.1, 2], "float32"),
        "u64": pa.array([1, 2**63 + 1], "uint64"),
        "d": [datetime.date(2024, 1, 1), datetime.date(2024, 1, 2)],
        "us": pa.array([midnight_us + 1, midnight_us + 900], pa.timestamp("us")),
        "oslo": pa.array([midnight_us * 1000, None], pa.timestamp("ns", "Europe/Oslo")),
        "tm": [datetime.time(10, 30), None],
        "dur": [datetime.timedelta(1), None],
        "st": [{"a": 1, "ts": datetime.date(2020, 1, 1)}, None],
        "li": pa.array([[1], []], pa.list_(pa.int32())),
        "emb": pa.array([[1], [2]], pa.list_(pa.float32(), 1)),
        "cat": pa.array(["a", "b"]).dictionary_encode(),
        "no": [None, None],
    })  # fmt: skip


def test_one_off_vectors(run: Run, tmp_path: Path) -> None:
    pq.write_table(arrow_types(), tmp_path / "w.parquet")
    (tmp_path / "a.csv").write_text("day,v\n2024-01-02,1.5\n")
    setup, *lines = lines_of("query/vectors/one_off.txt")
    expected = {query: json.loads(rows) for query, rows in (line.split(" => ") for line in lines)}
    assert dict(zip(expected, run(setup, list(expected))[0])) == expected


# core/datafusion/tests runs the next two in the standalone command's engine.
@pytest.mark.parametrize("command", [PACKAGE])
def test_clauses(run: Run) -> None:
    source = (CORE / "datafusion/tests/queries/clauses.rs").read_text()
    (setup,) = re.findall(r'STREAMS: &str = "(.*?)";', source, re.S)
    for i, topic in enumerate(["s", "u", "c", "shop.orders"]):
        setup = f"CREATE STREAM t{i} (n int) WITH (topic = '{topic}', partitions = 1); {setup}"
    for topic, k, n, at in re.findall(r'\("(\w)", "(\w)", (\d+), ([\d_]+)\)', source):
        setup += f"INSERT INTO {topic} VALUES ('{k}', {n}, {int(at)});"
    cases = [line.split(" | ") for line in lines_of("datafusion/tests/queries/clauses.txt")]
    expected = {case[0]: case[-1] for case in cases if not case[-1].startswith("!")}
    results, _ = run(setup + "INSERT INTO c VALUES ('a', 5)", list(expected))
    texts = [[",".join(json.dumps(v).strip('"') for v in row) for row in rows] for rows in results]
    assert {query: " ".join(sorted(rows)) for query, rows in zip(expected, texts)} == expected


@pytest.mark.parametrize("command", [PACKAGE])
@pytest.mark.parametrize("name", ["meaning.tsv", "functions.tsv"])
def test_expressions(run: Run, tmp_path: Path, name: str) -> None:
    columns, *lines = [line.split("\t") for line in lines_of(f"streams/vectors/{name}")]
    with wellhead.Broker(tmp_path / "data") as broker:
        with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
            for _, row in lines[:4]:
                producer.produce("t", row, partition=0)
    # Queries do not distinguish negative zero.
    expected = {
        line[0]: [json.loads(value.replace('"-0.0"', '"0.0"')) for value in line[2:6]]
        for line in lines[4:]
    }
    query = f"SELECT {', '.join(f'{e} AS x{i}' for i, e in enumerate(expected))} FROM t"
    (rows,), _ = run(f"CREATE STREAM t ({', '.join(columns[1:])})", [query])
    assert dict(zip(expected, map(list, zip(*rows)))) == expected


def test_exports_pushdown_and_warnings(run: Run, tmp_path: Path) -> None:
    setup = f"""
        CREATE STREAM raw (k string KEY, n json, j json, at timestamp) WITH (partitions = 1);
        CREATE STREAM t (k string KEY, n int, j json, at timestamp) WITH (topic = 'raw');
        CREATE VIEW v AS SELECT upper(k) AS key, n FROM t;
        INSERT INTO raw VALUES ('bad', '[]', null, null), ('a', '{2**63 - 1}', '[1]', 1000),
            ('a', '1', null, null)"""
    copy = "COPY (SELECT j, at FROM t WHERE k = 'a') TO"
    results, warnings = run(setup, [
        "SELECT sum(n) FROM v WHERE key = 'A'",
        "SELECT count(*) FROM t WHERE _offset > 0 AND CAST(k AS int) = 1",
        "SELECT count(*) FROM t WHERE k = 'a' AND n <> 1 AND 1 / (n - 1) > 0",
        f"{copy} 'out.json'",
        f"{copy} 'out.csv.gz' (NULL '-')",
    ])  # fmt: skip
    assert results == [[[None]], [[0]], [[1]], [[2]], [[2]]]
    overflow, conversion = warnings.splitlines()
    assert "overflow in 1 value: " in overflow
    assert "failed conversion in 2 values" in conversion
    at = "1970-01-01T00:00:01.000Z"
    written = (tmp_path / "out.json").read_text().splitlines()
    assert written == [f'{{"j":[1],"at":"{at}"}}', '{"j":null,"at":null}']
    assert pa.input_stream(tmp_path / "out.csv.gz").read().decode() == f"j,at\n[1],{at}\n-,-\n"


def test_a_data_frame_keeps_the_types_that_it_passes_through() -> None:
    given = arrow_types()
    result = wellhead.sql("SELECT * FROM t", t=given).to_arrow_table()
    assert result.to_pylist() == given.to_pylist()
    changed = {f.name: str(f.type) for f in result.schema if f.type != given[f.name].type}
    assert changed == {"oslo": "timestamp[ns, tz=UTC]"}


def test_a_data_frame_has_logical_types() -> None:
    query = "SELECT d + 1, us - us, CAST(us AS time), u64 + 1 FROM t LIMIT 1"
    (row,) = wellhead.sql(query, t=arrow_types()).to_pylist()
    day, zero = datetime.date(2024, 1, 2), datetime.timedelta(0)
    assert list(row.values()) == [day, zero, datetime.time(0), decimal.Decimal(2)]


def test_each_run_counts_its_failed_values() -> None:
    result = wellhead.sql("SELECT 1 / n FROM t", t={"n": [0, 0, 1]})
    for _ in range(2):
        result.collect()
        assert [values.count for values in result.dropped_records(strict=True)] == [2]


def test_partitions_are_merged_by_time(broker: Any, admin: Any, producer: Any, topic: str) -> None:
    admin.create_topics([wellhead.admin.NewTopic(topic, 2)])[topic].result(30)
    for n in range(6):
        producer.produce(topic, json.dumps({"n": n}), partition=n % 2, timestamp=2**40 + n)
    producer.flush()
    rows = wellhead.sql(f'SELECT n FROM "{topic}"', bootstrap=broker).to_pydict()
    assert rows == {"n": list(range(6))}


def test_a_long_chain_of_queries() -> None:
    chain = "".join(f", c{i + 1} AS (SELECT n + 1 AS n FROM c{i} GROUP BY 1)" for i in range(150))
    assert wellhead.sql(f"WITH c0 AS (SELECT 0 AS n){chain} FROM c150").to_pylist() == [{"n": 150}]
