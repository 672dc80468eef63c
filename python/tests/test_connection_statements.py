"""Prepared statements, the names that statements define, and PostgreSQL's catalog."""

import datetime as dt

import pytest

import wellhead
from wellhead.dbapi import DatabaseError, NotSupportedError


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path / "data") as db:
        yield db


def rows(db, query, *values):
    return db.execute(query, values).fetchall()


def names(db, query):
    return [column[0] for column in db.execute(query).description]


def test_new_names_are_folded_unless_they_name_the_fields_of_records(db):
    db.execute('CREATE TABLE Users (UserId int PRIMARY KEY, "Name" text)')
    db.execute("CREATE STREAM Clicks (userId int)")
    assert names(db, "SELECT * FROM USERS") == ["userid", "Name"]
    assert names(db, 'SELECT UserId AS Id, 1 AS "One" FROM users') == ["id", "One"]
    assert names(db, "SELECT * FROM clicks") == ["userId"]
    assert sorted(name for name, _ in rows(db, "SHOW TABLES")) == ["Clicks", "users"]


def test_a_lookup_is_planned_again_after_its_table_has_changed(db):
    day = dt.date(2024, 3, 1)
    lookup = "SELECT * FROM t WHERE day = ?"
    db.execute("CREATE TABLE t (day date PRIMARY KEY, n int)")
    db.execute("INSERT INTO t VALUES (?, 1)", [day])
    assert [rows(db, lookup, day) for _ in range(3)] == [[(day, 1)]] * 3
    assert rows(db, lookup, None) == []

    db.execute("DROP TABLE t; CREATE TABLE t (note text, day date PRIMARY KEY)")
    db.execute("INSERT INTO t VALUES ('tea', ?)", [day])
    assert [rows(db, lookup, day) for _ in range(3)] == [[("tea", day)]] * 3


def test_a_long_list_of_rows_keeps_its_nulls(db):
    pairs = ", ".join(f"({n}, 'x{n}')" for n in range(500))
    query = f"SELECT (a, b) IN ({pairs}) FROM (VALUES (7, 'x7'), (7, 'x8'), (7, NULL)) v (a, b)"
    assert rows(db, query) == [(True,), (False,), (None,)]


def test_every_connection_reads_the_catalog(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, price numeric(8, 2))")
    query = """SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute
        WHERE attrelid = 't'::regclass AND attnum > 0 ORDER BY attnum"""
    assert rows(db, query) == [("id", "integer"), ("price", "numeric(8,2)")]


def test_a_csv_file_returns_the_texts_that_were_copied_to_it(db, tmp_path):
    texts = [" a ", "", None, "\\N", 'say "hi", twice']
    db.execute("CREATE TABLE t (id int PRIMARY KEY, note text)")
    db.executemany("INSERT INTO t VALUES (?, ?)", list(enumerate(texts)))
    db.execute(f"COPY (SELECT * FROM t) TO '{tmp_path}/t.csv'")
    assert rows(db, f"SELECT * FROM '{tmp_path}/t.csv' ORDER BY id") == list(enumerate(texts))


def test_a_statement_that_would_exceed_the_memory_limit_is_not_parsed(tmp_path):
    query = "SELECT 1 IN (" + "1, " * 500_000 + "1)"
    with wellhead.connect(tmp_path, memory_limit="64MB") as db:
        with pytest.raises(DatabaseError, match="too long for the memory limit") as raised:
            db.execute(query)
        assert raised.value.sqlstate == "54000"
        assert rows(db, "SELECT 1 = ANY (?)", list(range(100_000))) == [(True,)]


@pytest.mark.parametrize(
    "query, advice",
    [
        ("SELECT 'NaN'::numeric", "use double precision"),
        ("SELECT 'today'::date", "current_date"),
        ("SELECT '1'::interval hour", "interval without fields"),
        ("SELECT FROM (VALUES (1)) v", "a result needs a column"),
    ],
)
def test_a_refusal_names_the_alternative(db, query, advice):
    with pytest.raises(NotSupportedError, match=advice):
        db.execute(query)
