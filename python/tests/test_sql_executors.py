"""The vectors of one_off.txt, and what else the two engines of one-off queries must agree on."""

import base64
import json
import math
import re
from collections.abc import Iterator
from contextlib import chdir
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from one_off import ENGINES, connect, reported

import wellhead
from wellhead.dbapi import DataError, NotSupportedError, ProgrammingError

TEXT = Path(__file__).with_name("one_off.txt").read_text().replace("\n  ", " ")
(SETUP,), SHARED, DATAFUSION_ONLY = (
    [line for line in part.splitlines() if not line.startswith("#")] for part in TEXT.split("\n\n")
)
Connections = dict[str, wellhead.Connection]


def arrow_types() -> Any:
    """Types that streams lack."""
    midnight_us = 1_704_067_200_000_000
    return pa.table({
        "i32": pa.array([1, 2], "int32"),
        "f32": pa.array([0.1, 2], "float32"),
        "u64": pa.array([1, 2**63 + 1], "uint64"),
        "d": [date(2024, 1, 1), date(2024, 1, 2)],
        "us": pa.array([midnight_us + 1, midnight_us + 900], pa.timestamp("us")),
        "oslo": pa.array([midnight_us * 1000, None], pa.timestamp("ns", "Europe/Oslo")),
        "tm": [time(10, 30), None],
        "dur": [timedelta(1), None],
        "st": [{"a": 1, "ts": date(2020, 1, 1)}, None],
        "li": pa.array([[1], []], pa.list_(pa.int32())),
        "emb": pa.array([[1], [2]], pa.list_(pa.float32(), 1)),
        "cat": pa.array(["a", "b"]).dictionary_encode(),
        "no": [None, None],
    })  # fmt: skip


@pytest.fixture(scope="module")
def dbs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Connections]:
    """Also enters the directory of the vectors' files."""
    folder = tmp_path_factory.mktemp("vectors")
    pq.write_table(arrow_types(), folder / "w.parquet")
    (folder / "a.csv").write_text("day,v\n2024-01-02,1.5\n")
    data = folder / "data"
    with chdir(folder), connect(ENGINES[0], data) as db, connect(ENGINES[1], data) as other:
        db.execute(SETUP)
        yield dict(zip(ENGINES, (db, other)))


def as_in_vectors(value: Any) -> Any:
    match value:
        case list() | tuple():
            return list(map(as_in_vectors, value))
        case dict():
            return {name: as_in_vectors(member) for name, member in value.items()}
        case datetime():
            return as_in_vectors(value.replace(tzinfo=UTC) - datetime.fromtimestamp(0, UTC))
        case timedelta():
            return value / timedelta(milliseconds=1)
        case date() | time():
            return value.isoformat()
        case Decimal():
            return int(value) if value == int(value) else float(value)
        case bytes():
            return base64.b64encode(value).decode()
        case float() if not math.isfinite(value):
            return str(value)
    return value


def differences(db: wellhead.Connection, lines: list[str]) -> list[str]:
    found = []
    for query, text in (line.split(" => ") for line in lines):
        want = json.loads(text)
        try:
            got = as_in_vectors(db.execute(query).fetchall())
            if got != want:
                found.append(f"{query} => {json.dumps(got)}")
        except (DataError, NotSupportedError, ProgrammingError) as error:
            if not (isinstance(want, str) and re.search(want, str(error))):
                found.append(f"{query}: {error}")
    return found


@pytest.mark.parametrize("engine", ENGINES)
def test_vectors(dbs: Connections, engine: str) -> None:
    found = differences(dbs[engine], SHARED)
    assert not found, "\n".join(found)


def test_vectors_that_need_datafusion(dbs: Connections) -> None:
    lines = DATAFUSION_ONLY
    refusals = [line.split(" => ")[0] + ' => "DataFusion"' for line in lines]
    found = differences(dbs["datafusion"], lines) + differences(dbs["streams"], refusals)
    assert not found, "\n".join(found)


def test_both_engines_order_and_name_alike(dbs: Connections) -> None:
    dbs["streams"].execute("""
        CREATE STREAM s (k text KEY, g text, n int, at timestamptz, paid timestamptz)
          WITH (timestamp = 'at', partitions = 1);
        CREATE TABLE people (k text PRIMARY KEY, name text) WITH (partitions = 2);
        INSERT INTO s VALUES ('b', 'x', 1, to_timestamp(90), to_timestamp(-0.005)),
          ('a', NULL, 2, to_timestamp(1), to_timestamp(70)), ('a', 'x', 4, to_timestamp(3), NULL);
        INSERT INTO people VALUES ('b', 'Bob'), ('a', 'Ann')""")
    queries = """
        SELECT x FROM (VALUES (1), (2)) v (x) ORDER BY x DESC;
        SELECT n FROM s LIMIT 1 OFFSET 1;
        SELECT name FROM people;
        SELECT collect(n) FROM s;
        SELECT n, row_number() OVER () FROM s ORDER BY n;
        SELECT DISTINCT g FROM s ORDER BY g;
        SELECT count(*) FROM s WHERE n > 9;
        SELECT g, approx_quantile(n, 0.5), first(n) FROM s GROUP BY g;
        SELECT n, lag(n) OVER (ORDER BY at) AS before FROM s ORDER BY -n LIMIT 2;
        SELECT name, n FROM s JOIN people p ON s.k = p.k ORDER BY n;
        SELECT a.n, b.n FROM s a LEFT JOIN s b WITHIN '1s' ON a.g = b.g ORDER BY 1, 2;
        SELECT sum(n) FROM s GROUP BY TUMBLE(paid, '10s');
        SELECT sum(n) FROM s GROUP BY k, HOP('4s', '2s');
        SELECT sum(n) FROM s GROUP BY k, SESSION('5s');
        SELECT n FROM s WHERE n > (SELECT avg(n) FROM s) AND at < now();
        DESCRIBE SELECT CAST(at AS date) AS day FROM s"""
    for query in queries.split(";"):
        first, second = (db.execute(query) for db in dbs.values())
        assert (first.description, first.fetchall()) == (second.description, second.fetchall()), query


@pytest.mark.parametrize("engine", ENGINES)
def test_a_record_that_a_query_does_not_parse_is_not_reported(
    engine: str, broker: Any, producer: Any, topic: str
) -> None:
    for key, value in [("bad", '{"n": []}'), ("good", '{"n": 1}')]:
        producer.produce(topic, value, key, partition=0)
    assert producer.flush(60) == 0
    with connect(engine, broker.bootstrap_servers) as db:
        with reported():
            db.execute(f"""CREATE TEMP STREAM m (k text KEY, n int) WITH (topic = '{topic}');
                CREATE TEMP TABLE latest (k text PRIMARY KEY, n int) WITH (topic = '{topic}');
                CREATE TEMP VIEW v AS SELECT upper(k) AS key, n FROM m""")
        for query, want, count in [
            ("SELECT n FROM m WHERE _offset = 1", 1, 0),
            ("SELECT n FROM latest WHERE k > 'c'", 1, 0),
            # Only DataFusion moves a condition into a view.
            ("SELECT sum(n) FROM v WHERE key = 'GOOD'", 1, int(engine == "streams")),
            ("SELECT count(*) FROM (SELECT * FROM m)", 2, 0),
            ("SELECT sum(n) FROM m", 1, 1),
        ]:
            with reported() as notes:
                assert db.execute(query).fetchall() == [(want,)], query
            assert len(notes) == count, (query, notes)


def test_exports(dbs: Connections) -> None:
    copy = "COPY (SELECT j, at FROM t WHERE n = 2 OR n IS NULL) TO"
    for target in ("'out.json'", "'out.csv.gz' (NULL '-')"):
        assert dbs["datafusion"].execute(f"{copy} {target}").fetchall() == [(2,)]
    at, later = "1970-01-01T00:00:02.000Z", "1970-01-01T00:00:09.000Z"
    written = Path("out.json").read_text().splitlines()
    assert written == [f'{{"j":{{"a": 2}},"at":"{at}"}}', f'{{"j":null,"at":"{later}"}}']
    written = pa.input_stream("out.csv.gz").read().decode().splitlines()
    assert written == ["j,at", f'"{{""a"": 2}}",{at}', f"-,{later}"]


def test_a_parquet_file_keeps_its_values(dbs: Connections) -> None:
    db = dbs["datafusion"]
    # A time without a zone is read as UTC.
    want = [row | {"us": row["us"].replace(tzinfo=UTC)} for row in arrow_types().to_pylist()]
    assert db.execute("FROM 'w.parquet'").to_pylist() == want
    row = db.execute("SELECT d + 1, us - us, us::time, u64 + 1 FROM 'w.parquet'").fetchone()
    assert row == (date(2024, 1, 2), timedelta(0), time(microsecond=1), Decimal(2))


def test_a_long_chain_of_queries(dbs: Connections) -> None:
    chain = "".join(f", c{i + 1} AS (SELECT n + 1 AS n FROM c{i} GROUP BY 1)" for i in range(150))
    query = f"WITH c0 AS (SELECT 0 AS n){chain} FROM c150"
    assert dbs["datafusion"].execute(query).fetchall() == [(150,)]
