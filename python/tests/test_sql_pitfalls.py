"""Everyday statements whose standard meaning is easy to miss, on each engine of one-off queries."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from one_off import ENGINES, start_node, text_rows
from test_streams_app import until

import wellhead
from wellhead.streams import App

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

SETUP = """
    CREATE STREAM orders (id int, member int, placed timestamptz, wall timestamp, amount text,
        doc jsonb) WITH (partitions = 1);
    INSERT INTO orders VALUES
        (1, 7, '2024-02-01T02:10:00Z', '2024-02-01 02:10:00', '0.40', '{"total": 100.25}'),
        (2, 9, '2024-07-31T02:10:00Z', '2024-07-31 02:10:00', '0.00', '{"total": 99.5}'),
        (3, 8, '2024-01-03T12:00:00Z', '2024-01-03 12:00:00', '9007199254740993', '{}');
    CREATE VIEW sorted AS SELECT id FROM orders ORDER BY member DESC"""
NEW_YORK = "AT TIME ZONE 'America/New_York'"
THREE = "SELECT id FROM orders UNION ALL SELECT id FROM orders UNION ALL SELECT id FROM orders"
# The values are those of PostgreSQL or, where it refuses, of DuckDB.
CASES = {
    f"SELECT extract(hour FROM placed {NEW_YORK})::int FROM orders": [21, 22, 7],
    f"SELECT to_char(wall AT TIME ZONE 'UTC' {NEW_YORK}, 'DD HH24') FROM orders": [
        "31 21", "30 22", "03 07"],
    f"SELECT extract(hour FROM wall {NEW_YORK})::int FROM orders": [7, 6, 17],
    "SELECT id FROM orders WHERE (doc->>'total')::numeric > 100": [1],
    "SELECT id FROM orders WHERE amount::numeric = 0": [2],
    "SELECT id FROM orders WHERE amount::numeric IN (9007199254740992, 0)": [2],
    "SELECT id FROM orders WHERE member > 7.5": [2, 3],
    "SELECT to_char(wall, 'YYYY-WW W D FMWW') FROM orders": [
        "2024-05 1 5 5", "2024-31 5 4 31", "2024-01 1 4 1"],
    "SELECT 'n' || id + 1 || (doc->>'total') FROM orders LIMIT 2": ["n2100.25", "n399.5"],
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
    "SELECT lpad(id::text, 3, '0') || nvl(nullif(id, 1)::text, 'none') FROM orders LIMIT 2": [
        "001none", "0022"],
    "SELECT regexp_replace('a' || chr(10) || 'b', '^|\\s', '', 'gm')": ["ab"],
}  # fmt: skip


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with start_node(tmp_path_factory.mktemp("data")) as node:
        with wellhead.connect(node.broker, timeout=120) as node.db:
            node.db.execute(SETUP)
            yield node


def column(node, query, *params):
    return [row[0] for row in node.db.execute(query, params)]


@pytest.mark.parametrize("engine", ENGINES)
def test_a_statement_has_its_standard_values(node, engine):
    found = {query: node.rows(engine, query) for query in CASES}
    assert found == {query: text_rows([v] for v in values) for query, values in CASES.items()}


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("call", ["to_char(wall, 'FXYYYY')", "date_format(wall, 'YYYY-MM')"])
def test_an_unsupported_template_is_refused(node, engine, call):
    with pytest.raises(ValueError, match="unsupported field|field that is not supported"):
        node.run(engine, f"SELECT {call} FROM orders")


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("condition", ["doc->>'total' > 100", "amount = 0"])
def test_text_is_not_compared_with_a_number(node, engine, condition):
    with pytest.raises(ValueError, match="no type in common"):
        node.run(engine, f"SELECT id FROM orders WHERE {condition}")


def test_a_stored_query_keeps_time_zones(node):
    node.db.execute(f"""CREATE STREAM copied AS SELECT placed FROM orders;
        CREATE STREAM hours AS SELECT hour(placed {NEW_YORK}) AS h FROM copied""")
    assert column(node, "SELECT h FROM hours") == [21, 22, 7]


def test_a_parquet_file_keeps_microseconds_in_expressions(node, tmp_path):
    start, us = datetime(2024, 1, 31, 12), timedelta(microseconds=1)
    times = [start + 100_250 * us, start + 200_900 * us]
    for unit in ("us", "ns"):
        t = pa.table({
            "created": pa.array(times, pa.timestamp(unit)),
            "changed": pa.array([None, times[1] + 200 * us], pa.timestamp(unit)),
            "took": pa.array([1900 * us, 1000 * us], pa.duration(unit)),
        })  # fmt: skip
        path = tmp_path / f"{unit}.parquet"
        pq.write_table(t, path)
        for query, want in {
            "coalesce(changed, created) >= created": [True, True],
            "greatest(changed, created) > created": [False, True],
            "created = TIMESTAMP '2024-01-31 12:00:00.100250'": [True, False],
            "created + took = '2024-01-31 12:00:00.102150'": [True, False],
            "took > INTERVAL '1 millisecond'": [True, False],
            "changed - created": [None, 200 * us],
            "extract(epoch FROM changed - created)": [None, Decimal("0.0002")],
            "sum(took)": [2900 * us],
            "avg(took)": [1450 * us],
            "max(changed - created)": [200 * us],
            "date_trunc('second', created) = TIMESTAMP '2024-01-31 12:00'": [True, True],
        }.items():
            assert column(node, f"SELECT {query} FROM '{path}'") == want, (unit, query)

        matches = column(node, f"SELECT created = ? FROM '{path}'", times[0].replace(tzinfo=UTC))
        assert matches == [True, False]

        moved = column(node, f"SELECT created AT TIME ZONE 'Asia/Tokyo' FROM '{path}'")
        assert moved == [x + timedelta(hours=9) for x in times]


def test_a_zone_makes_a_parquet_column_an_instant(node, tmp_path):
    path = tmp_path / "zoned.parquet"
    pq.write_table(pa.table({"at": pa.array([0], pa.timestamp("us", "Europe/Oslo"))}), path)
    assert column(node, f"SELECT hour(at {NEW_YORK}) FROM '{path}'") == [19]


def test_a_declared_key_is_compared_with_the_records(node):
    node.create("plain")
    node.write("plain", [(None, {"id": 1, "who": "ann"}, 1)])
    for columns, text in [
        ("STREAM plain (who text KEY, id int)", "in that field has no key"),
        ("TABLE plain (other int PRIMARY KEY, who text)", "records without a key are left out"),
    ]:
        result = node.run(ENGINES[0], f"CREATE TEMP {columns}; SELECT count(*) FROM plain")
        assert text in str(result["warnings"])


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
    node.db.execute(
        """CREATE STREAM visits (n int);
        CREATE MATERIALIZED VIEW counted AS SELECT n, count(*) FROM visits GROUP BY n;
        CREATE STREAM positive AS SELECT * FROM visits WHERE n > 0""")  # fmt: skip
    node.db.execute("SELECT count(*) FROM counted, positive")

    def warned():
        shown = node.db.execute("SHOW QUERIES").to_pylist()
        return [query["name"] for query in shown if "without keys" in repr(query)]

    until(warned)
    assert warned() == ["positive"]
