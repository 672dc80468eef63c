"""Parquet files on a connection keep the digits and types that they have."""

from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import wellhead

TIMES = [datetime(2024, 1, 1, 10, 0, 0, micros, UTC) for micros in (900, 0, 1, 123_000)]


@pytest.fixture(scope="module")
def db(tmp_path_factory):
    with wellhead.connect(tmp_path_factory.mktemp("data")) as db:
        yield db


@pytest.mark.parametrize("zone", [None, "UTC", "America/New_York"])
@pytest.mark.parametrize("unit", ["us", "ns"])
def test_times_keep_their_microseconds(db, tmp_path, unit, zone):
    path, copy = tmp_path / "times.parquet", tmp_path / "copy.parquet"
    pq.write_table(pa.table({"at": pa.array([*TIMES, None]).cast(pa.timestamp(unit, zone))}), path)

    def times(clauses):
        return [at for (at,) in db.execute(f"SELECT at FROM '{path}' {clauses}")]

    assert times("ORDER BY at") == [*sorted(TIMES), None]
    assert times("WHERE at = '2024-01-01 10:00:00.000001'") == [TIMES[2]]
    assert times("WHERE at > '2024-01-01 10:00:00.0005' ORDER BY 1") == [TIMES[0], TIMES[3]]
    db.execute(f"COPY (SELECT * FROM '{path}') TO '{copy}'")
    assert pq.read_table(copy)["at"].to_pylist() == [*TIMES, None]


def test_an_interval_is_exported_as_text(db, tmp_path):
    path = tmp_path / "spans.parquet"
    db.execute(f"COPY (SELECT interval '-1 day 00:00:00.000001' AS span) TO '{path}'")
    [(span,)] = db.execute(f"SELECT span::interval FROM '{path}'")
    assert span == timedelta(days=-1, microseconds=1)


def test_describe_has_the_names_of_postgresql(db, tmp_path):
    pq.write_table(pa.table({"n": [1], "xs": [[1.5]]}), tmp_path / "t.parquet")
    described = db.execute(f"DESCRIBE '{tmp_path / 't.parquet'}'").fetchall()
    assert described == [("n", "bigint"), ("xs", "double precision[]")]
