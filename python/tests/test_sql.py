"""One-off queries of undeclared topics and of files."""

import datetime
import json
import random

import duckdb
import pytest
from one_off import ENGINES, connect, write

import wellhead
from wellhead.dbapi import ProgrammingError

ORDERS = [
    {"item": "tea", "price": 1.5, "n": 2, "at": "2024-01-01T10:00:00Z", "who": {"id": 1}},
    {"item": "jam", "price": 4.0, "n": 3, "at": "2024-01-01T23:00:00Z", "who": {"id": 2}},
    {"item": "tea", "price": 2.5, "n": 0, "at": "2024-01-02T00:00:00Z", "who": {"id": 2}},
]


@pytest.fixture(scope="module")
def topics(broker):
    write(broker, "orders", ORDERS)
    write(broker, "shop.orders", [{"n-1": order["n"], "2020": 1} for order in ORDERS])
    write(broker, "pairs", [{"n": x, "j": {"x": x, "y": y}} for x, y in [(10, 9), (9, 10)]])


@pytest.fixture(scope="module", params=ENGINES)
def ask(request, broker, topics):
    with connect(request.param, broker.bootstrap_servers) as db:
        yield lambda query: db.execute(query).fetchall()


@pytest.fixture(scope="module")
def db(broker, topics):
    with wellhead.connect(broker.bootstrap_servers) as db:
        yield db


def test_a_ranking_of_totals(ask):
    ranked = """
        WITH totals AS (SELECT item, sum(price * n) AS total FROM orders GROUP BY item)
        SELECT item, total, rank() OVER (ORDER BY total DESC) AS place FROM totals
        UNION ALL SELECT 'none', 0, 3 ORDER BY place"""
    assert ask(ranked) == [("jam", 12.0, 1), ("tea", 3.0, 2), ("none", 0.0, 3)]


def test_expressions_of_inferred_columns(ask):
    query = """SELECT n / 2, price / n, date_trunc('day', at), who->>'id', epoch_ms(at)
        FROM orders WHERE item = 'jam' AND n + 1 > 3"""
    day = datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)
    assert ask(query) == [(1, 4 / 3, day, "2", 1_704_150_000_000)]


def test_names(ask):
    assert ask("SELECT count(*) FROM Orders o WHERE o.price > 2") == [(2,)]
    assert ask('SELECT sum("n-1"), sum("2020") FROM shop.orders') == [(5, 3)]
    assert ask("SELECT _offset, item FROM orders WHERE _offset > 1") == [(2, "tea")]
    with pytest.raises(ProgrammingError, match="no stream or table order; did you mean orders"):
        ask('SELECT * FROM "order"')


def test_json_members_of_a_subquery_are_ordered_by_value(ask):
    inner = "WITH s AS (SELECT n, j.x AS x, j.y AS y, CAST(j.x AS text) AS t FROM pairs) "
    for query, expected in [
        ("SELECT x FROM s ORDER BY x", [9, 10]),
        ("SELECT n FROM s ORDER BY s.x", [9, 10]),
        ("SELECT * FROM s ORDER BY x", [9, 10]),
        ("SELECT DISTINCT x FROM s ORDER BY x", [9, 10]),
        ("SELECT x, count(*) FROM s GROUP BY x ORDER BY x", [9, 10]),
        ("SELECT max(x) FROM s", [10]),
        ("SELECT sum(x) FROM s", [19]),
        ("SELECT n FROM s WHERE x > y", [10]),
        ("SELECT n FROM s WHERE x > 9", [10]),
        ("SELECT rank() OVER (ORDER BY x) FROM s ORDER BY n", [1, 2]),
        ("SELECT t FROM s ORDER BY t", ["10", "9"]),
    ]:
        assert [row[0] for row in ask(inner + query)] == expected, query


def test_nulls_in_a_subquery(ask):
    """An unknown result of IN must not become false under OR or NOT."""

    def rows(condition, values):
        query = f"""WITH a (v, k) AS (VALUES (1, 5), (2, 5), (NULL, 1)), s (x) AS (VALUES {values})
            SELECT k * 10 + v AS n FROM a WHERE {condition} ORDER BY n"""
        return [n for (n,) in ask(query)]

    for condition, want in [
        ("v NOT IN (SELECT x FROM s) OR k = 7", [[], [52], [51, 52]]),
        ("NOT (v IN (SELECT x FROM s) AND k = 5)", [[None], [52, None], [51, 52, None]]),
        ("v IN (SELECT x FROM s WHERE x = a.v) OR k = 1", [[51, None], [51, None], [None]]),
        ("k IS NOT DISTINCT FROM 5 AND v > 1", [[52], [52], [52]]),
    ]:
        found = [rows(condition, values) for values in ("(1), (NULL)", "(1), (7)", "(99)")]
        assert found == want, condition


@pytest.mark.parametrize("engine", ENGINES)
def test_a_report_that_is_sorted_by_a_filtered_group(engine, tmp_path):
    """The filter makes `yr` a constant, which an optimizer may drop from only one of two sorts."""
    rng = random.Random(1)
    tables = {
        "days (id int PRIMARY KEY, yr int, month int)": [
            (n, 1999 + n % 3, 1 + n % 4) for n in range(24)
        ],
        "items (id int PRIMARY KEY, brand_id int, brand text)": [
            (n, n % 150, f"brand {n % 150}") for n in range(300)
        ],
        "sales (id int PRIMARY KEY, day_id int, item_id int, price numeric(7,2))": [
            (n, rng.randrange(24), rng.randrange(300), rng.randrange(1, 9)) for n in range(900)
        ],
    }
    report = """SELECT yr, brand_id, brand, sum(price) AS total
        FROM days JOIN sales ON day_id = days.id JOIN items ON items.id = item_id
        WHERE yr = 2000 GROUP BY yr, brand, brand_id
        ORDER BY yr, total DESC, brand_id LIMIT 100"""
    with connect(engine, tmp_path) as db, duckdb.connect(config={"threads": 1}) as oracle:
        for declaration, rows in tables.items():
            insert = f"INSERT INTO {declaration.split()[0]} VALUES {', '.join(map(str, rows))}"
            for target in (db, oracle):
                target.execute(f"CREATE TABLE {declaration}; {insert}")
        expected = oracle.execute(report).fetchall()
        assert len(expected) == 100
        assert db.execute(report).fetchall() == expected


def test_a_topic_is_joined_with_a_file(db, tmp_path):
    path = tmp_path / "debts.csv"
    path.write_text("item,debt\ntea,3\njam,x,y\n")
    query = f"""SELECT price, debt FROM orders JOIN '{path}' d WITH (strict = false)
        ON d.item = orders.item ORDER BY price"""
    with pytest.warns(wellhead.dbapi.Warning, match="1 row.*line 3"):
        assert db.execute(query).fetchall() == [(1.5, 3), (2.5, 3)]


def test_expressions_over_a_file(db, tmp_path):
    path = tmp_path / "events.jsonl"
    events = [
        {"user": {"name": "ann", "age": 9, "tags": ["x"]}, "at": "2024-02-29T10:00:00Z", "v": 2.5},
        {"user": {"name": "bob", "age": 10, "tags": []}, "at": "2024-03-01T10:00:00Z", "v": 3.5},
    ]
    path.write_text("\n".join(map(json.dumps, events)))
    for what, want in [
        ("CAST(v AS int), to_char(at, 'DD.MM.')", [(2, "29.02."), (4, "01.03.")]),
        ("e.user.name, e.user->>'age', e.user.tags[0]", [("ann", "9", "x"), ("bob", "10", None)]),
        (f"SELECT count(*) FROM '{path}' e WHERE e.user.age > 9", [(1,)]),
        (f"SELECT max(v) FROM read_json('{path}')", [(3.5,)]),
        (f"FROM '{path}' LIMIT 0", []),
    ]:
        query = what if "FROM" in what else f"SELECT {what} FROM '{path}' e ORDER BY e.at"
        assert db.execute(query).fetchall() == want, what


def test_files_are_one_table_by_the_names_of_their_columns(db, tmp_path):
    (tmp_path / "1.csv").write_text("a,b\n1,x\n")
    (tmp_path / "2.csv").write_text("b,a,c\ny,2.5,7\n")
    rows = db.execute(f"SELECT a, b, c FROM '{tmp_path}/*.csv' ORDER BY a").fetchall()
    assert rows == [(1.0, "x", None), (2.5, "y", 7)]


def test_an_ambiguous_date_is_text_until_an_option_resolves_it(db, tmp_path):
    path = tmp_path / "days.csv"
    path.write_text("day\n01/02/2024\n03/04/2024\n")
    with pytest.warns(wellhead.dbapi.Warning, match=r"WITH \(dates = '...'\) after the file name"):
        assert db.execute(f"SELECT day FROM '{path}'").fetchone() == ("01/02/2024",)
    row = db.execute(f"SELECT day FROM '{path}' WITH (dates = 'dmy')").fetchone()
    assert row == (datetime.date(2024, 2, 1),)


def test_copy_replaces_a_file(db, tmp_path):
    path = tmp_path / "out.csv"
    with pytest.raises(wellhead.dbapi.DatabaseError, match="no such file"):
        db.execute(f"SELECT * FROM '{path}'")
    path.write_text("old\n")
    db.execute(f"COPY (SELECT 1 AS a, 2 AS b) TO '{path}' (HEADER, DELIMITER ';')")
    assert path.read_text() == "a;b\n1;2\n"


def test_a_join_with_a_constant_condition(ask):
    for on, count in [("false", 2), ("true", 4)]:
        assert ask(f"SELECT count(*) FROM pairs x LEFT JOIN pairs y ON {on}") == [(count,)]
