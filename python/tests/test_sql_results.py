"""The columns and types of stored results and loaded topics."""

import datetime
from decimal import Decimal

import pandas
import pytest
from one_off import ENGINES, connect
from test_console import call

import wellhead

DAY = datetime.date(2024, 3, 1)
GROUPS = "(SELECT y, count(*) AS n FROM a GROUP BY y)"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with wellhead.Broker(tmp_path_factory.mktemp("results")) as broker:
        yield broker


@pytest.fixture(scope="module")
def db(server):
    with wellhead.connect(server, timeout=180) as db:
        db.execute("""
            CREATE TABLE a (id int PRIMARY KEY, x int, y int, d date);
            CREATE STREAM s (k text KEY, a int, p numeric(19,2)) WITH (partitions = 1);
            INSERT INTO a VALUES (1, 5, null, '2024-03-01'), (2, 5, 1, null), (3, 8, 1, null);
            INSERT INTO s VALUES ('k', 1, 12345678901234567.25)""")
        yield db


@pytest.fixture(scope="module", params=ENGINES)
def each(request, db):
    """A connection of each engine."""
    with connect(request.param, db.bootstrap_servers) as each:
        yield each


def unordered(rows):
    return sorted((list(row.items()) for row in rows), key=str)


def select(db, query):
    return db.execute(query).to_pylist()


def rows(db, query, *params):
    return db.execute(query, params).fetchall()


def first_change(db, query):
    with db.subscribe(query, timeout=180) as changes:
        return next(changes)


RESULTS = {
    "repeated": "SELECT x FROM a INTERSECT ALL SELECT x FROM a",
    "rolled": "SELECT count(*) AS n, x FROM a GROUP BY ROLLUP (x)",
    "bits": "SELECT bit_or(x) AS b FROM a GROUP BY y",
    "joined": "SELECT b.x, b.d FROM a LEFT JOIN a b ON a.y = b.id",
    "best": "SELECT id FROM a ORDER BY id DESC LIMIT 2",
    "paired": f"SELECT l.n, r.n AS m FROM {GROUPS} l FULL JOIN {GROUPS} r USING (y)",
}


@pytest.mark.parametrize("name", RESULTS)
def test_a_view_has_its_select_list(db, name):
    db.execute(f"CREATE MATERIALIZED VIEW {name} AS {RESULTS[name]}")
    want = unordered(select(db, RESULTS[name]))
    assert unordered(select(db, f"SELECT * FROM {name}")) == want
    assert unordered(wellhead.table(name, bootstrap=db).to_pylist()) == want
    db.execute(f"DROP MATERIALIZED VIEW {name}")
    assert name not in str(rows(db, "SHOW TABLES"))


def test_a_subquery_keeps_a_selected_key_and_hides_a_generated_one(db):
    above = "FROM a WHERE x > (SELECT avg(x) FROM a)"
    db.execute(f"""
        CREATE MATERIALIZED VIEW high AS SELECT x, id {above};
        CREATE MATERIALIZED VIEW unkeyed AS SELECT x, id + 0 AS i {above};
        CREATE MATERIALIZED VIEW chained AS SELECT * FROM unkeyed""")
    for engine in ENGINES:
        with connect(engine, db.bootstrap_servers) as other:
            assert select(other, "SELECT * FROM chained") == [{"x": 8, "i": 3}]
    assert select(db, "SELECT * FROM high WHERE id = 3") == [{"x": 8, "id": 3}]
    assert first_change(db, "SELECT * FROM high").key == (3,)


def test_a_live_table_displays_its_select_list(server, db):
    from wellhead.notebook import live

    query = "SELECT x FROM a GROUP BY ROLLUP (x) EMIT CHANGES LIMIT 1"
    assert live(query, bootstrap=db).columns == ["x"]
    result = call(server.console().url, "sql/run", sql=query)
    assert ([c["name"] for c in result["columns"]], len(result["rows"][0])) == (["x"], 1)


def test_the_console_names_logical_types(server, db):
    query = "SELECT d, TIME '09:30', ARRAY[d] FROM a WHERE id = 1"
    result = call(server.console().url, "sql/run", sql=query)
    assert [c["type"] for c in result["columns"]] == ["date", "time", "list<date>"]


def test_a_comparison_of_the_key_with_null_selects_no_row(each):
    for operator in ("=", ">"):
        assert rows(each, f"SELECT x FROM a WHERE id {operator} ?", None) == []


def test_a_date_loses_the_time_that_a_producer_wrote(db):
    db.execute("""CREATE STREAM times (d timestamp) WITH (partitions = 1);
        INSERT INTO times VALUES ('2024-03-01 10:00'), ('2024-03-01 11:00');
        CREATE STREAM dates (d date) WITH (topic = 'times');
        CREATE MATERIALIZED VIEW daily AS SELECT d, count(*) AS n FROM dates GROUP BY d""")
    assert rows(db, "SELECT * FROM daily") == [(DAY, 2)]
    assert rows(db, "SELECT n FROM daily WHERE d = ?", DAY) == [(2,)]
    assert rows(db, "SELECT d, count(*) FROM dates GROUP BY d") == [(DAY, 2)]


def test_a_parquet_file_has_logical_types(db, tmp_path):
    file = tmp_path / "typed.parquet"
    pandas.DataFrame({"d": [DAY], "s": [{"a": 1}], "t": [datetime.time(9)]}).to_parquet(file)
    assert rows(db, f"SELECT * FROM '{file}'") == [(DAY, {"a": 1}, datetime.time(9))]
    later = f"SELECT max(t + INTERVAL '1 hour'), min(t) FROM '{file}' WHERE t > '08:30' GROUP BY t"
    assert rows(db, later) == [(datetime.time(10), datetime.time(9))]


def test_a_rare_word_drops_no_row_of_a_file(db, tmp_path):
    file = tmp_path / "rare.csv"
    file.write_text("at,n\n" + "2024-03-01,2\n" * 1200 + "2024-03-01,tbd\n")
    with pytest.warns(wellhead.dbapi.Warning, match="tbd"):
        totals = rows(db, f"SELECT count(*), sum(n) FROM '{file}' WITH (strict = false)")
    assert totals == [(1201, 2400)]
    with pytest.warns(UserWarning, match="tbd"):
        assert db.load(file, "rare", time="at", strict=False).rows == 1201
    file.write_text(file.read_text() + "yesterday,1\n")
    with pytest.warns(UserWarning):
        errors = db.load(file, "untimely", time="at", strict=False).errors
    assert [error.line for error in errors] == [1202, 1203]


def test_a_materialized_stream_may_end_with_order_by(db):
    db.execute("CREATE MATERIALIZED VIEW sorted AS SELECT a + 1 AS b, a FROM s ORDER BY k")
    assert first_change(db, "SELECT * FROM sorted").row == {"b": 2, "a": 1}
    db.execute("DROP MATERIALIZED VIEW sorted")
    assert "sorted" not in str(rows(db, "SHOW STREAMS"))


def test_an_outer_table_precedes_an_inner_column(each):
    assert rows(each, "SELECT id FROM a WHERE EXISTS (SELECT 1 FROM s WHERE s.a = a.id)") == [(1,)]


def test_an_empty_array_takes_the_type_of_a_union(each):
    for value in ("ARRAY[a]", "ARRAY[DATE '2024-03-01']"):
        found = rows(each, f"SELECT {value} FROM s UNION ALL SELECT '{{}}'")
        assert sorted(len(array) for (array,) in found) == [0, 1]


def test_a_long_literal_is_exact_beside_a_decimal(each):
    same, other = "12345678901234567.25", "12345678901234567.26"
    tests = f"p = {same}, {other} = p, p IN ({other}, 1), p BETWEEN {other} AND {other}"
    found = rows(each, f"SELECT {tests}, CAST(-{other} AS numeric(19,2)) FROM s")
    assert found == [(True, False, False, False, -Decimal(other))]


def test_a_fraction_does_not_round_the_integers_of_a_list(each):
    big = 1712238412889623558
    query = f"SELECT a + {big} IN ({big}, 0.5), a + {big} IN ({big + 1}, 0.5) FROM s"
    assert rows(each, query) == [(False, True)]


def test_a_frame_keeps_its_durations_and_long_integers(db):
    frame = pandas.DataFrame({
        "took": pandas.to_timedelta(["10h", "2h", "-1.5s", "0s", None]).as_unit("us"),
        "id": pandas.array([1712238412889623559, None, 1, 2, 3], "Int64"),
    }).set_index(pandas.DatetimeIndex([DAY] * 5, name="naive").as_unit("ms"))
    wellhead.load(frame, "frame", bootstrap=db, partitions=1)
    found = wellhead.table("frame", bootstrap=db).to_pandas()
    pandas.testing.assert_frame_equal(found, frame)
    assert rows(db, "SELECT max(took) = INTERVAL '10 hours' FROM frame") == [(True,)]


def test_a_stored_schema_keeps_the_names_key_and_value(db, tmp_path):
    (tmp_path / "app.log").write_text("started\n")
    wellhead.load(tmp_path / "app.log", "logs", bootstrap=db)
    assert wellhead.table("logs", bootstrap=db).to_pylist() == [{"value": "started"}]
    for column in ("value", "line"):
        assert rows(db, f"SELECT {column} FROM logs") == [("started",)]
    db.execute("""
        CREATE MATERIALIZED VIEW j WITH (topic = 'as_json')
            AS SELECT k, count(*) AS n FROM s GROUP BY k;
        CREATE MATERIALIZED VIEW t WITH (topic = 'as_text', format = 'text') AS SELECT * FROM j;
        SELECT count(*) FROM t""")
    assert rows(db, "SELECT key, k, n FROM as_json") == [("k", "k", 1)]
    assert rows(db, "SELECT key, value FROM as_text") == [("k", 1)]
    table = wellhead.table("as_json", bootstrap=db)
    assert table.select("key", "n").to_pylist() == [{"key": "k", "n": 1}]
    assert table.to_pylist() == [{"key": "k", "k": "k", "n": 1}]
    assert select(db, "SELECT * FROM as_json") == table.to_pylist()
    assert first_change(db, "SELECT key, n FROM as_json").row == {"key": "k", "n": 1}
    assert select(db, "SELECT * FROM as_text") == [{"key": "k", "value": 1}]


@pytest.mark.parametrize("column, name", [("id", "key"), ("key", "_key")])
def test_a_loaded_topic_lists_its_record_key_first(db, column, name):
    frame = pandas.DataFrame({column: [7], "n": [1]})
    wellhead.load(frame, f"by_{column}", bootstrap=db, key=column, partitions=1)
    table = wellhead.table(f"by_{column}", bootstrap=db)
    assert unordered(table.to_pandas().to_dict("records")) == [[(name, "7"), (column, 7), ("n", 1)]]
    assert select(db, f"SELECT * FROM by_{column}") == table.to_pylist()


def test_a_binary_record_key_is_bytes(db):
    db.execute("""CREATE MATERIALIZED VIEW wide WITH (topic = 'as_int64', key_format = 'int64')
        AS SELECT -a AS m, count(*) AS n FROM s GROUP BY -a;
        SELECT count(*) FROM wide""")
    found = wellhead.table("as_int64", bootstrap=db).to_pylist()
    assert found == [{"key": b"\xff" * 8, "m": -1, "n": 1}]
