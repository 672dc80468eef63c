"""The columns and types of stored results and loaded topics, in every front end."""

import datetime
import json
import subprocess
import sys
from decimal import Decimal

import pandas
import pytest
from differential.front_ends import (
    BINARY,
    FRONT_ENDS,
    PLAIN_WHEEL,
    Server,
    binary,
    console,
    console_result,
    wheel,
)

import wellhead

pytest.importorskip("datafusion")
pytestmark = pytest.mark.skipif(not BINARY, reason="WELLHEAD_BIN names the command")

DAY = datetime.date(2024, 3, 1)
GROUPS = "(SELECT y, count(*) AS n FROM {} GROUP BY y)"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("results"))
    try:
        server.execute("""
            CREATE TABLE a (id int KEY, x int, y int, d date) WITH (partitions = 1);
            CREATE STREAM s (k string KEY, a int, p decimal(19,2)) WITH (partitions = 1);
            INSERT INTO a VALUES (1, 5, null, '2024-03-01'), (2, 5, 1, null), (3, 8, 1, null);
            INSERT INTO s VALUES ('k', 1, '12345678901234567.25')""")
        yield server
    finally:
        server.kill()


def unordered(rows):
    return sorted((list(row.items()) for row in rows), key=str)


def select(server, query):
    return wellhead.sql(query, bootstrap=server.address, timeout=180).to_pylist()


RESULTS = {
    "repeated": ("TABLE", "SELECT x FROM a INTERSECT ALL SELECT x FROM a"),
    "rolled": ("TABLE", "SELECT count(*) AS n, x FROM a GROUP BY ROLLUP (x)"),
    "bits": ("TABLE", "SELECT bit_or(x) AS b FROM a GROUP BY y"),
    "joined": ("MATERIALIZED VIEW", "SELECT b.x, b.d FROM a LEFT JOIN a b ON a.y = b.id"),
}


@pytest.mark.parametrize("name", RESULTS)
def test_a_new_result_has_its_select_list(server, name):
    kind, query = RESULTS[name]
    server.execute(f"CREATE {kind} {name} AS {query}")
    server.queries.catch_up(180)
    want = unordered(select(server, query))
    assert unordered(select(server, f"SELECT * FROM {name}")) == want
    assert unordered(server.queries.find(name, timeout=180)) == want
    assert unordered(wellhead.table(name, bootstrap=server.address).to_pylist()) == want
    server.execute(f"DROP {kind} {name}")
    assert name not in str(server.execute("SHOW TABLES").to_pylist())


def test_a_subquery_keeps_a_selected_key_and_hides_a_generated_one(server):
    server.execute("""
        CREATE MATERIALIZED VIEW high AS SELECT x, id FROM a WHERE x > (SELECT avg(x) FROM a);
        CREATE TABLE unkeyed AS SELECT x, id + 0 AS i FROM a WHERE x > (SELECT avg(x) FROM a);
        CREATE TABLE chained AS SELECT * FROM unkeyed""")
    server.queries.catch_up(180)
    for front_end in FRONT_ENDS:
        assert [list(map(int, r)) for r in front_end(server, "SELECT * FROM chained")] == [[8, 3]]
    with pytest.raises(Exception, match="generated column _row_id"):
        server.queries.get("unkeyed", "3", timeout=180)
    assert server.queries.get("high", 3, timeout=180) == {"x": 8, "id": 3}


def test_a_top_n_hides_the_rank_that_it_does_not_select(server):
    query = "SELECT id FROM a ORDER BY id DESC LIMIT 2"
    server.execute(f"CREATE TABLE best AS {query}")
    server.queries.catch_up(180)
    assert sorted(wheel(server, "SELECT * FROM best")) == [[2], [3]]
    assert server.queries.get("best", 1, timeout=180) == {"id": 3}


def test_a_live_table_displays_its_select_list(server):
    from wellhead.notebook import live

    query = "SELECT x FROM a GROUP BY ROLLUP (x) EMIT CHANGES LIMIT 1"
    assert live(query, bootstrap=server.address).columns == ["x"]
    result = console_result(server, query)
    assert ([c["name"] for c in result["columns"]], len(result["rows"][0])) == (["x"], 1)


def test_the_console_names_logical_types(server):
    result = console_result(server, "SELECT d, TIME '09:30', [d] FROM a WHERE id = 1")
    assert [c["type"] for c in result["columns"]] == ["date", "time", "list<date>"]


def test_a_pull_query_compares_null_with_no_row(server):
    for operator in ("=", ">"):
        query = f"SELECT x FROM a WHERE id {operator} ?"
        assert server.queries.execute(query, 180, params=[None]).to_pylist() == []


def test_a_date_loses_the_time_that_a_producer_wrote(server):
    server.execute("""CREATE STREAM times (d timestamp) WITH (partitions = 1);
        INSERT INTO times VALUES ('2024-03-01 10:00'), ('2024-03-01 11:00');
        CREATE STREAM dates (d date) WITH (topic = 'times');
        CREATE TABLE daily AS SELECT d, count(*) AS n FROM dates GROUP BY d""")
    server.queries.catch_up(180)
    assert server.queries.find("daily", timeout=180) == [{"d": DAY, "n": 2}]
    assert wheel(server, "SELECT d, count(*) FROM dates GROUP BY d") == [[DAY, 2]]


def test_both_engines_parse_and_report_the_same_values(server):
    server.execute("""CREATE STREAM mixed (k string KEY, n json) WITH (partitions = 1);
        INSERT INTO mixed VALUES ('bad', '[]'), ('good', '1')""")
    script = """CREATE STREAM m (k string KEY, n int) WITH (topic = 'mixed');
        CREATE TABLE latest (k string KEY, n int) WITH (topic = 'mixed');
        CREATE VIEW constant AS SELECT 1 / 0 AS n;
        SELECT n FROM m WHERE _offset = 1;
        SELECT n FROM latest WHERE k > 'c';
        SELECT count(*) AS n FROM (SELECT * FROM m);
        SELECT n FROM constant"""
    arguments = ["sql", "--json", "--timeout", "180", "-b", server.address, "-e", script]
    linked, plain = (
        subprocess.run([*program, *arguments], capture_output=True, text=True, check=True)
        for program in ([BINARY], [sys.executable, "-c", PLAIN_WHEEL])
    )
    rows = [json.loads(line) for line in plain.stdout.splitlines()]
    assert [row["n"] for row in rows if "n" in row] == [1, 1, 2, None]
    assert "division by zero" in plain.stderr and "invalid" not in plain.stderr
    assert (plain.stdout, plain.stderr) == (linked.stdout, linked.stderr)


def test_a_data_frame_has_the_released_types_of_parquet(server, tmp_path):
    file = tmp_path / "typed.parquet"
    pandas.DataFrame({"d": [DAY], "s": [{"a": 1}], "t": [datetime.time(9)]}).to_parquet(file)
    midnight = datetime.datetime(2024, 3, 1, tzinfo=datetime.timezone.utc)
    rows = wheel(server, f"SELECT *, CAST(d AS date) AS day FROM '{file}'")
    assert rows == [[midnight, '{"a":1}', "09:00:00", DAY]]
    later = f"SELECT max(t + INTERVAL '1 hour'), min(t) FROM '{file}' WHERE t > '08:30' GROUP BY t"
    assert binary(server, later) == [["10:00:00", "09:00:00"]]


def test_a_rare_word_drops_no_row_of_a_file(server, tmp_path):
    file = tmp_path / "rare.csv"
    file.write_text("at,n\n" + "2024-03-01,2\n" * 1200 + "2024-03-01,tbd\n")
    totals = f"SELECT count(*), CAST(sum(n) AS int) FROM '{file}' WITH (strict = false)"
    assert binary(server, totals) == [[1201, 2400]]
    with pytest.warns(UserWarning, match="tbd"):
        assert wellhead.load(file, "rare", server.address, time="at", strict=False).rows == 1201
    file.write_text(file.read_text() + "yesterday,1\n")
    with pytest.warns(UserWarning):
        errors = wellhead.load(file, "untimely", server.address, time="at", strict=False).errors
    assert [error.line for error in errors] == [1202, 1203]


def test_a_materialized_stream_may_end_with_order_by(server):
    server.execute("CREATE MATERIALIZED VIEW sorted AS SELECT a + 1 AS b, a FROM s ORDER BY k")
    server.queries.catch_up(180)
    assert binary(server, "SELECT * FROM sorted EMIT CHANGES LIMIT 1") == [[2, 1]]
    server.execute("DROP MATERIALIZED VIEW sorted")
    assert "sorted" not in str(server.execute("SHOW STREAMS").to_pylist())


def test_a_released_statement_lists_its_key_first(server):
    server.execute(f"""CREATE TABLE days AS SELECT count(*) AS n FROM a GROUP BY d;
        CREATE TABLE b (id int KEY, x int, y int) WITH (partitions = 1);
        INSERT INTO b VALUES (1, 0, null), (2, 0, 1), (3, 0, 1);
        CREATE TABLE paired AS SELECT l.n, r.n AS m
        FROM {GROUPS.format("a")} l FULL JOIN {GROUPS.format("b")} r USING (y)""")
    server.queries.catch_up(180)
    assert server.queries.get("days", DAY, timeout=180) == {"d": DAY, "n": 1}
    rows = wheel(server, "SELECT * FROM paired ORDER BY n")
    assert rows == [[None, 1, None], [1, 2, 2], [None, None, 1]]


@pytest.mark.parametrize("front_end", FRONT_ENDS)
def test_a_scalar_subquery_fails_if_a_row_reads_several(server, front_end):
    query = "SELECT (SELECT id FROM a i WHERE i.x = o.x) FROM a o WHERE id = "
    assert int(front_end(server, query + "3")[0][0]) == 3
    with pytest.raises(Exception, match="more than one row"):
        front_end(server, query + "1")


def test_an_outer_table_precedes_an_inner_column(server):
    query = "SELECT id FROM a WHERE EXISTS (SELECT 1 FROM s WHERE s.a = a.id)"
    assert wheel(server, query) == [[1]]


def test_an_empty_list_takes_the_type_of_a_union(server):
    for value in ("[a]", "[[a]]", "[STRUCT(a := a)]", "[DATE '2024-03-01']"):
        assert len(console(server, f"SELECT {value} FROM s UNION ALL SELECT []")) == 2


def test_a_long_literal_is_exact_beside_a_decimal(server):
    same, other = "12345678901234567.25", "12345678901234567.26"
    tests = f"p = {same}, {other} = p, p IN ({other}, 1), p BETWEEN {other} AND {other}"
    rows = wheel(server, f"SELECT {tests}, CAST(-{other} AS decimal(19,2)) FROM s")
    assert rows == [[True, False, False, False, -Decimal(other)]]


def test_a_frame_keeps_its_durations_and_long_integers(server):
    frame = pandas.DataFrame({
        "took": pandas.to_timedelta(["10h", "2h", "-1.5s", "0s", None]).as_unit("us"),
        "id": pandas.array([1712238412889623559, None, 1, 2, 3], "Int64"),
    }).set_index(pandas.DatetimeIndex([DAY] * 5, name="naive").as_unit("ms"))
    wellhead.load(frame, "frame", bootstrap=server.address, partitions=1)
    found = wellhead.table("frame", bootstrap=server.address).to_pandas()
    pandas.testing.assert_frame_equal(found, frame)
    assert wheel(server, "SELECT max(took) = INTERVAL '10 hours' FROM frame") == [[True]]


def test_a_stored_schema_keeps_the_names_key_and_value(server, tmp_path):
    (tmp_path / "app.log").write_text("started\n")
    wellhead.load(tmp_path / "app.log", "logs", bootstrap=server.address)
    assert wellhead.table("logs", bootstrap=server.address).to_pylist() == [{"value": "started"}]
    for column in ("value", "line"):
        assert wheel(server, f"SELECT {column} FROM logs") == [["started"]]
    server.execute("""
        CREATE TABLE j WITH (topic = 'as_json') AS SELECT k, count(*) AS n FROM s GROUP BY k;
        CREATE TABLE t WITH (topic = 'as_text', format = 'text') AS SELECT * FROM j""")
    server.queries.catch_up(180)
    assert wheel(server, "SELECT key, k, n FROM as_json") == [["k", "k", 1]]
    assert wheel(server, "SELECT key, value FROM as_text") == [["k", 1]]
    table = wellhead.table("as_json", bootstrap=server.address)
    assert table.select("key", "n").to_pylist() == [{"key": "k", "n": 1}]
    assert table.to_pylist() == [{"key": "k", "k": "k", "n": 1}]
    assert select(server, "SELECT * FROM as_json") == table.to_pylist()
    assert binary(server, "SELECT key, n FROM as_json EMIT CHANGES LIMIT 1") == [["k", 1]]
    assert select(server, "SELECT * FROM as_text") == [{"key": "k", "value": 1}]


@pytest.mark.parametrize("column, name", [("id", "key"), ("key", "_key")])
def test_a_loaded_topic_lists_its_record_key_first(server, column, name):
    frame = pandas.DataFrame({column: [7], "n": [1]})
    wellhead.load(frame, f"by_{column}", bootstrap=server.address, key=column, partitions=1)
    table = wellhead.table(f"by_{column}", bootstrap=server.address)
    assert unordered(table.to_pandas().to_dict("records")) == [[(name, "7"), (column, 7), ("n", 1)]]
    assert select(server, f"SELECT * FROM by_{column}") == table.to_pylist()


def test_a_binary_record_key_is_bytes(server):
    server.execute("""CREATE TABLE wide WITH (topic = 'as_int64', key_format = 'int64')
        AS SELECT -a AS m, count(*) AS n FROM s GROUP BY -a""")
    server.queries.catch_up(180)
    rows = wellhead.table("as_int64", bootstrap=server.address).to_pylist()
    assert rows == [{"key": b"\xff" * 8, "m": -1, "n": 1}]


def test_unsupported_syntax_is_refused_by_name(server):
    query = "SELECT sum(x) OVER (ORDER BY id ROWS 1 PRECEDING EXCLUDE CURRENT ROW) FROM a"
    for front_end in (binary, wheel):
        with pytest.raises(Exception, match="EXCLUDE in .* not supported"):
            front_end(server, query)


def test_the_json_form_of_a_date_does_not_depend_on_other_columns(server):
    dates = "SELECT d, to_date('2024-03-01') AS t FROM a"
    rows = binary(server, f"SELECT max(d), max(t), CAST('2024-03-01' AS date) FROM ({dates})")
    assert rows == [[1709251200000, "2024-03-01", 1709251200000]]


def test_a_fraction_does_not_round_the_integers_of_a_list(server):
    big = 1712238412889623558
    query = f"SELECT a + {big} IN ({big}, 0.5), a + {big} IN ({big + 1}, 0.5) FROM s"
    assert wheel(server, query) == [[False, True]]
