"""Everyday statements whose standard meaning is easy to miss, on each engine of one-off queries."""

import json
import subprocess
from datetime import datetime, timedelta

import pytest
from one_off import ENGINES, start_node, text_rows
from test_streams_app import until

import wellhead
from wellhead.streams import App

pa = pytest.importorskip("pyarrow")
pytest.importorskip("datafusion")

SETUP = """
    CREATE STREAM orders (id int, member int, placed timestamptz, wall timestamp, amount string,
        doc json) WITH (partitions = 1);
    INSERT INTO orders VALUES
        (1, 7, '2024-02-01T02:10:00Z', '2024-02-01 02:10:00', '0.40', '{"total": 100.25}'),
        (2, 9, '2024-07-31T02:10:00Z', '2024-07-31 02:10:00', '0.00', '{"total": 99.5}'),
        (3, 8, '2024-01-03T12:00:00Z', '2024-01-03 12:00:00', '9007199254740993', '{}');
    CREATE VIEW sorted AS SELECT id FROM orders ORDER BY member DESC"""
NEW_YORK = "AT TIME ZONE 'America/New_York'"
THREE = "SELECT id FROM orders UNION ALL SELECT id FROM orders UNION ALL SELECT id FROM orders"
# The values are those of PostgreSQL or, where it refuses, of DuckDB.
CASES = {
    f"SELECT extract(hour FROM placed {NEW_YORK}) FROM orders": [21, 22, 7],
    f"SELECT to_char(wall AT TIME ZONE 'UTC' {NEW_YORK}, 'DD HH24') FROM orders": [
        "31 21", "30 22", "03 07"],
    f"SELECT extract(hour FROM wall::timestamp {NEW_YORK}) FROM orders": [7, 6, 17],
    "SELECT id FROM orders WHERE doc->>'total' > 100": [1],
    "SELECT id FROM orders WHERE doc->>'total' >= 100": [1],
    "SELECT id FROM orders WHERE amount = 0": [2],
    "SELECT id FROM orders WHERE amount IN (9007199254740992, 0)": [2],
    "SELECT id FROM orders WHERE member > '7.5'": [2, 3],
    "SELECT to_char(wall, 'YYYY-WW W D FMWW') FROM orders": [
        "2024-05 1 5 5", "2024-31 5 4 31", "2024-01 1 4 1"],
    "SELECT 'n' || id + 1 || doc->>'total' FROM orders LIMIT 2": ["n2100.25", "n399.5"],
    "SELECT DISTINCT ON (id) member FROM orders ORDER BY id": [7, 9, 8],
    "SELECT * FROM sorted": [2, 3, 1],
    "SELECT id * 2 FROM (SELECT * FROM sorted WHERE id > 1) LIMIT 1": [4],
    "SELECT string_agg(id::text, '-') FROM sorted": ["2-3-1"],
    "SELECT first(id) FROM sorted GROUP BY id > 1": [1, 2],
    "SELECT id * 10 + row_number() OVER () FROM sorted": [21, 32, 13],
    "SELECT DISTINCT ON (id > 1) id FROM sorted": [2, 1],
    "SELECT DISTINCT ON (id < 3) id FROM sorted ORDER BY id < 3": [3, 2],
    f"WITH u AS ({THREE}) SELECT max(id) AS n FROM u UNION ALL SELECT sum(id) FROM u ORDER BY n": [
        3, 18],
    f"WITH u AS ({THREE}) SELECT count(*) FROM (FROM u UNION ALL SELECT sum(id) FROM u)": [10],
    "SELECT orders.id FROM (SELECT * FROM orders) WHERE orders.id > 2": [3],
    "SELECT lpad(id, 3, '0') || nvl(nullif(id, 1), 'none') FROM orders LIMIT 2": [
        "001none", "0022"],
    "SELECT regexp_replace('a' || chr(10) || 'b', '^|\\s', '', 'gm')": ["ab"],
}  # fmt: skip


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with start_node(tmp_path_factory.mktemp("data")) as node:
        with wellhead.QueryClient(node.broker.bootstrap_servers) as node.queries:
            node.queries.execute(SETUP, 120)
            yield node


def column(query, **frames):
    return wellhead.sql(query, **frames).to_arrow_table().column(0).to_pylist()


def messages(node, script):
    command = node.command_line("sql", "-e", script)
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stderr


@pytest.mark.parametrize("engine", ENGINES)
def test_a_statement_has_its_standard_values(node, engine):
    found = {query: node.rows(engine, query) for query in CASES}
    assert found == {query: text_rows([v] for v in values) for query, values in CASES.items()}


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("call", ["to_char(wall, 'YYYY-RM')", "date_format(wall, 'YYYY-MM')"])
def test_an_unsupported_template_is_refused(node, engine, call):
    with pytest.raises(ValueError, match="unsupported field"):
        node.run(engine, f"SELECT {call} FROM orders")


@pytest.mark.parametrize("engine", ["package", "streams"])
def test_a_one_off_query_reports_a_released_convention(node, engine):
    assert "start at 0" in json.dumps(node.run(engine, "SELECT [id, 0][1] FROM orders"))


def test_a_stored_query_reports_its_pitfall_and_keeps_time_zones(node):
    result = node.queries.execute(
        f"""CREATE STREAM copied AS SELECT placed FROM orders;
        CREATE STREAM hours AS SELECT hour(placed {NEW_YORK}) AS h FROM copied""", 120)  # fmt: skip
    assert "Warning" not in result
    node.queries.catch_up(120)
    assert node.rows("package", "SELECT h FROM hours") == [["21"], ["22"], ["7"]]

    recent = "SELECT count(*) FROM orders WHERE placed > now() - INTERVAL '1 hour'"
    result = node.queries.execute(f"CREATE TABLE sampled AS {recent}", 120)
    assert "Warning: a comparison with now() is made once" in result
    assert "Warning" not in node.queries.execute(f"CREATE MATERIALIZED VIEW v AS {recent}", 120)


def test_a_frame_keeps_microseconds_in_expressions():
    start, us = datetime(2024, 1, 31, 12), timedelta(microseconds=1)
    times = [start + 100_250 * us, start + 200_900 * us]
    for unit in ("us", "ns"):
        t = pa.table({
            "created": pa.array(times, pa.timestamp(unit)),
            "changed": pa.array([None, times[1] + 200 * us], pa.timestamp(unit)),
            "took": pa.array([1900 * us, 1000 * us], pa.duration(unit)),
        })  # fmt: skip
        for query, want in {
            "coalesce(changed, created) >= created": [True, True],
            "greatest(changed, created) > created": [False, True],
            "created = TIMESTAMP '2024-01-31 12:00:00.100250'": [True, False],
            "created + took = '2024-01-31 12:00:00.102150'": [True, False],
            "took > INTERVAL '1 millisecond'": [True, False],
            "changed - created": [None, 200 * us],
            "extract(epoch FROM changed - created)": [None, 0.0002],
            "sum(took)": [2900 * us],
            "avg(took)": [1450 * us],
            "max(changed - created)": [200 * us],
            "created - epoch_ms(created) % 1000 = TIMESTAMP '2024-01-31 12:00'": [True, True],
        }.items():
            assert column(f"SELECT {query} FROM t", t=t) == want, (unit, query)

        matches = column("SELECT created = ? FROM t", params=times[:1], t=t)
        assert matches == [True, False]

        moved = column("SELECT created::timestamptz AT TIME ZONE 'Asia/Tokyo' FROM t", t=t)
        assert [x.replace(tzinfo=None) for x in moved] == [x + timedelta(hours=9) for x in times]


def test_a_frames_zone_makes_its_column_an_instant():
    t = pa.table({"at": pa.array([0], pa.timestamp("us", "Europe/Oslo"))})
    assert column(f"SELECT hour(at {NEW_YORK}) FROM t", t=t) == [19]


def test_datafusions_functions_keep_their_guards_and_signatures():
    t = {"id": [1, 2], "v": [[3.0, 4.0], [1.0]], "day": ["31/01/2024 10:00:00"] * 2}
    distance = "array_distance(v, [0.0, 0.0])"
    for query, want in {
        f"CASE WHEN array_length(v) = 2 THEN {distance} END": [5.0, None],
        f"1 + if(array_length(v) = 2, round({distance}), 0)": [6.0, 1.0],
        "unnest(named_struct('x', id, 'y', day))": [1, 2],
        "to_unixtime(to_timestamp_seconds(day, '%d/%m/%Y %H:%M:%S'))": [1706695200] * 2,
    }.items():
        assert column(f"SELECT {query} FROM t", t=t) == want, query


def test_a_declared_key_is_compared_with_the_records(node):
    node.create("plain")
    node.write("plain", [(None, {"id": 1, "who": "ann"}, 1)])
    for columns, text in [
        ("STREAM plain (who string KEY, id int)", "in that field has no key"),
        ("TABLE plain (other int PRIMARY KEY, who string)", "records without a key are left out"),
    ]:
        assert text in messages(node, f"CREATE {columns}; SELECT count(*) FROM plain")


def test_a_filter_reports_the_keys_that_it_drops(node, caplog):
    node.create("keyed")
    node.write("keyed", [("ann", {"n": 1}, 1)])
    app = App("filter", node.broker.bootstrap_servers)
    app.stream("keyed", {"n": int}).filter("n >= 0").to("filtered")
    with app:
        app.catch_up()
    until(lambda: "they reach filtered without keys" in caplog.text)


def test_only_the_stored_query_that_drops_keys_reports_them(node):
    node.create("visits")
    node.write("visits", [("ann", {"n": 1}, 1)])
    node.queries.execute(
        """CREATE STREAM visits (n int);
        CREATE TABLE counted AS SELECT n, count(*) FROM visits GROUP BY n;
        CREATE STREAM positive AS SELECT * FROM visits WHERE n > 0""", 120)  # fmt: skip
    node.queries.catch_up(120)

    def warned():
        shown = node.queries.execute("SHOW QUERIES").to_pylist()
        return [query["name"] for query in shown if "without keys" in repr(query)]

    until(warned)
    assert warned() == ["positive"]


def test_a_data_frame_reports_numbers_that_become_text(node, caplog):
    query = "SELECT doc.total AS total FROM orders LIMIT 1"
    assert column(query, bootstrap=node.broker.bootstrap_servers) == ["100.25"]
    until(lambda: 'column "total" is json' in caplog.text)
