"""`wellhead.sql`: all of SQL over what topics hold now, with the meaning that expressions have in
streams."""

import json

import pytest
from conftest import NOWHERE

import wellhead

pytest.importorskip("datafusion")
pandas = pytest.importorskip("pandas")

ORDERS = [
    {"item": "tea", "price": 1.5, "n": 2, "at": "2024-01-01T10:00:00Z", "who": {"id": 1}},
    {"item": "jam", "price": 4.0, "n": 3, "at": "2024-01-01T23:00:00Z", "who": {"id": 2}},
    {"item": "tea", "price": 2.5, "n": 0, "at": "2024-01-02T00:00:00Z", "who": {"id": 2}},
]


@pytest.fixture(scope="module")
def ask(broker):
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as p:
        for o in ORDERS:
            p.produce("orders", json.dumps(o), key=o["item"])
            p.produce("shop.orders", json.dumps({"n-1": o["n"], "2020": 1}))

    def ask(statement, **more):
        return wellhead.sql(statement, bootstrap=broker, **more).to_pylist()

    return ask


def test_what_any_database_answers(ask):
    assert ask("SELECT count(*) AS n FROM orders") == [{"n": 3}]
    assert ask("SELECT count(*) AS n FROM orders WHERE item = 'none'") == [{"n": 0}]
    assert ask("SELECT DISTINCT item FROM orders ORDER BY item DESC") == [
        {"item": "tea"},
        {"item": "jam"},
    ]
    ranked = """
        WITH totals AS (SELECT item, sum(price * n) AS total FROM orders GROUP BY item)
        SELECT item, total, rank() OVER (ORDER BY total DESC) AS place FROM totals
        UNION ALL SELECT 'none', 0, 3 ORDER BY place
    """
    assert [tuple(r.values()) for r in ask(ranked)] == [
        ("jam", 12.0, 1),
        ("tea", 3.0, 2),
        ("none", 0.0, 3),
    ]


def test_expressions_mean_what_they_mean_in_streams(ask):
    (row,) = ask(
        """SELECT n / 2 AS half, price / n AS each, n % 0 AS rest, date_trunc('day', at) AS day,
                  json_value(who, 'id') AS who, CAST(item AS INT) AS none, epoch_ms(at) AS ms
           FROM orders WHERE item = 'jam' AND n + 1 > 3"""
    )
    assert (row["half"], row["each"], row["rest"], row["who"], row["none"]) == (
        1.5,
        4 / 3,
        None,
        "2",
        None,
    )
    assert (row["day"].isoformat(), row["ms"]) == ("2024-01-01T00:00:00+00:00", 1_704_150_000_000)
    # Of what a subquery made only the engine knows the types.
    assert ask("SELECT m / 2 AS half, m / 0 AS none FROM (SELECT count(*) AS m FROM orders)") == [
        {"half": 1.5, "none": None}
    ]
    assert ask("SELECT sum(n) / count(*) AS mean FROM orders") == [{"mean": 5 / 3}]


def test_names(ask):
    assert ask("SELECT count(*) AS c FROM Orders o WHERE o.price > 2") == [{"c": 2}]
    assert ask('SELECT sum("n-1") AS a, sum("2020") AS b FROM shop.orders') == [{"a": 5, "b": 3}]
    assert ask("SELECT _offset, item FROM orders WHERE _offset > 1") == [
        {"_offset": 2, "item": "tea"}
    ]
    with pytest.raises(ValueError, match="no stream or table order; did you mean orders"):
        ask('SELECT * FROM "order"')


def test_tables_of_others(ask, broker):
    people = pandas.DataFrame({"id": ["1", "2"], "name": ["Ann", "Bob"]})
    joined = """SELECT name, sum(price) AS total FROM orders JOIN people
                ON json_value(who, 'id') = people.id GROUP BY name ORDER BY name"""
    assert ask(joined, people=people) == [
        {"name": "Ann", "total": 1.5},
        {"name": "Bob", "total": 6.5},
    ]
    declared = wellhead.table("orders", {"price": float}, bootstrap=broker)
    assert ask("SELECT * FROM o ORDER BY price LIMIT 1", o=declared) == [{"price": 1.5}]
    assert ask("SELECT max(x) AS x FROM numbers", numbers={"x": [1, 5]}) == [{"x": 5}]


def test_what_is_no_question(ask):
    for statement, why in [
        ("SELECT 1; SELECT 2", "one statement"),
        ("CREATE TABLE t AS SELECT 1", "run other statements with"),
        ("SELEC", "SELEC"),
        ("SELECT nope FROM orders", "nope"),
    ]:
        with pytest.raises(Exception, match=why):
            ask(statement)


def test_nulls_in_a_subquery():
    """DataFusion 55 takes what is unknown for no where OR or NOT stand around it."""
    a = pandas.DataFrame({"v": [1, 2, None], "k": [5, 5, 1]})
    some, all_known, none = ({"x": xs} for xs in ([1, None], [1, 7], [99]))

    def rows(condition, of):
        found = wellhead.sql(f"SELECT k * 10 + v AS n FROM a WHERE {condition}", a=a, s=of)
        return [r["n"] for r in found.to_pylist()]

    for condition, want in [
        ("v NOT IN (SELECT x FROM s) OR k = 7", ([], [52], [51, 52])),
        ("NOT (v IN (SELECT x FROM s) AND k = 5)", ([None], [52, None], [51, 52, None])),
        ("v IN (SELECT x FROM s WHERE x = a.v) OR k = 1", ([51, None], [51, None], [None])),
        ("k IS NOT DISTINCT FROM 5 AND v > 1", ([52], [52], [52])),
    ]:
        assert tuple(rows(condition, of) for of in (some, all_known, none)) == want, condition


def test_expressions_over_files_and_frames(tmp_path):
    """They mean what they mean over topics, and to the command."""
    path = tmp_path / "events.jsonl"
    path.write_text(
        '{"user": {"name": "ann", "age": 9, "tags": ["x"]}, "at": "2024-02-29T10:00:00Z", "v": 2.5}\n'
        '{"user": {"name": "bob", "age": 10, "tags": []}, "at": "2024-03-01T10:00:00Z", "v": 3.5}\n'
    )

    def ask(what, **more):
        text = what if "FROM" in what else f"SELECT {what} FROM '{path}' e ORDER BY e.at"
        return [list(r.values()) for r in wellhead.sql(text, **more).to_pylist()]

    for what, want in [
        ("CAST(v AS int), strftime(at, '%d.%m.')", [[2, "29.02."], [4, "01.03."]]),
        ("e.user.name, e.user->>'age', e.user.tags[0]", [["ann", "9", "x"], ["bob", "10", None]]),
        ("mod(7, 3), 1 / 0, CAST('2.5' AS int), upper('a')", [[1, None, 3, "A"]] * 2),
        (f"SELECT count(*) FROM '{path}' e WHERE e.user.age > 9", [[1]]),
        (f"SELECT max(v) FROM read_json('{path}')", [[3.5]]),
        (f"FROM '{path}' LIMIT 0", []),
        ("SELECT x / 2, year(at) FROM t", [[0.5, 2024]]),
    ]:
        t = pandas.DataFrame({"x": [1], "at": pandas.to_datetime(["2024-01-01"])})
        assert ask(what, t=t) == want, what


def test_files_are_one_table_by_the_names_of_their_columns(tmp_path):
    (tmp_path / "1.csv").write_text("a,b\n1,x\n")
    (tmp_path / "2.csv").write_text("b,a,c\ny,2.5,7\n")
    rows = wellhead.sql(f"SELECT a, b, c FROM '{tmp_path}/*.csv' ORDER BY a").to_pylist()
    assert rows == [{"a": 1.0, "b": "x", "c": None}, {"a": 2.5, "b": "y", "c": 7}]


def test_what_is_open_about_a_file_is_told_and_corrected(tmp_path):
    path = tmp_path / "days.csv"
    path.write_text("day\n01/02/2024\n03/04/2024\n")
    with pytest.warns(UserWarning, match=r"WITH \(dates = '...'\) after the file name"):
        assert wellhead.sql(f"SELECT day FROM '{path}'").to_pylist()[0]["day"] == "01/02/2024"
    (row, _) = wellhead.sql(f"SELECT day FROM '{path}' WITH (dates = 'dmy')").to_pylist()
    assert row["day"].isoformat() == "2024-02-01"
    wellhead.sql(f"COPY (SELECT 1 AS a, 2 AS b) TO '{path}' (HEADER, DELIMITER ';')").to_pylist()
    assert path.read_text() == "a;b\n1;2\n"
    with pytest.raises(FileNotFoundError, match="no such file"):
        wellhead.sql("SELECT * FROM 'nowhere.csv'", bootstrap=NOWHERE, timeout=0.2)


def test_a_join_that_is_never_met(tmp_path):
    path = tmp_path / "a.csv"
    path.write_text("a\n1\n2\n")
    for on, n in [("false", 2), ("true", 4)]:
        text = f"SELECT count(*) AS n FROM '{path}' x LEFT JOIN '{path}' y ON {on}"
        assert wellhead.sql(text).to_pylist() == [{"n": n}]


def test_tables_of_every_kind():
    polars, pa = map(pytest.importorskip, ("polars", "pyarrow"))
    for rows in [
        [{"a": 1}],
        {"a": [1]},
        pandas.Series([1], name="a"),
        polars.LazyFrame({"a": [1], "none": [None]}),
        pa.RecordBatchReader.from_batches(pa.schema([("a", pa.int64())]), [pa.record_batch({"a": [1]})]),
    ]:
        assert wellhead.sql("SELECT a + 1 AS b FROM t", t=rows).to_pylist() == [{"b": 2}]
    # Of types that streams do not have the engine computes by itself.
    for type, value in [(pa.uint64(), 2**63 + 1), (pa.decimal64(15, 2), 3), (pa.int8(), -4)]:
        t = pa.table({"a": pa.array([value], type)})
        assert wellhead.sql("SELECT abs(a) AS b FROM t", t=t).to_pylist() == [{"b": abs(value)}]
