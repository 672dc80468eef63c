"""`Connection.stream`: a cursor that does not hold its result in memory."""

import pyarrow as pa
import pytest

import wellhead
from wellhead.dbapi import DataError, InterfaceError, OperationalError, ProgrammingError

ROWS = 50_000
ALL = "SELECT n FROM numbers ORDER BY n"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with wellhead.Broker(tmp_path_factory.mktemp("data")) as broker:
        wellhead.load(pa.table({"n": range(ROWS), "text": ["x" * 500] * ROWS}), "numbers", broker)
        yield broker


@pytest.fixture
def db(broker):
    with wellhead.connect(broker) as db:
        yield db


def test_each_row_is_returned_once_by_any_method(db):
    cursor = db.stream(ALL)
    assert ([column.name for column in cursor.description], cursor.rowcount) == (["n"], -1)
    found = [cursor.fetchone(), *cursor.fetchmany(10_000)]
    for row in cursor:
        found += [row, *cursor.fetchmany(4_999)]
        if len(found) > 30_000:
            break
    found += [(n,) for n in cursor.to_arrow()["n"].to_pylist()]
    assert found == [(n,) for n in range(ROWS)]
    assert (cursor.fetchone(), cursor.rowcount) == (None, ROWS)


def test_a_result_may_exceed_the_memory_limit(broker):
    with wellhead.connect(broker, memory_limit="16MiB") as db:
        with pytest.raises(ProgrammingError, match="exceed the memory limit of 16 MiB"):
            db.execute("SELECT text FROM numbers")
        batches = pa.RecordBatchReader.from_stream(db.stream("SELECT text FROM numbers"))
        sizes = [batch.num_rows for batch in batches]
    assert sum(sizes) == ROWS > max(sizes)


def test_the_connection_runs_other_statements_meanwhile(db):
    db.execute("CREATE TEMP VIEW evens AS SELECT n FROM numbers WHERE n % 2 = 0")
    cursor = db.stream("SELECT n FROM evens WHERE n >= ?", [2])
    assert db.execute("SELECT 1").fetchall() == [(1,)]
    assert len(cursor.fetchall()) == ROWS // 2 - 1


def test_an_empty_result_has_columns(db):
    assert db.stream("SELECT n FROM numbers WHERE n < 0").to_arrow().column_names == ["n"]


def test_a_failed_query_never_looks_complete(db):
    cursor = db.stream(f"SELECT 1 / (n - {ROWS - 1}) FROM numbers")
    with pytest.raises(DataError, match="division by zero"):
        cursor.fetchall()
    with pytest.raises(OperationalError, match="ended before its last row"):
        cursor.fetchall()


def test_closing_the_connection_ends_the_query(db):
    cursor = db.stream(ALL)
    db.close()
    with pytest.raises(InterfaceError, match="the cursor is closed"):
        cursor.fetchall()


@pytest.mark.parametrize(
    ("script", "error"),
    [
        ("SELECT 1; SELECT 2", "only a single query"),
        ("DROP TABLE numbers", "only a single query"),
        ("SELECT n FROM numbers EMIT CHANGES", "does not end"),
        ("SELECT m FROM numbers", "no column"),
    ],
)
def test_only_a_valid_query_starts(db, script, error):
    with pytest.raises(ProgrammingError, match=error):
        db.stream(script)
