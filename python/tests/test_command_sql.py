"""`wellhead sql` of this package: questions that end are answered by the DataFusion that is
installed beside it, and without one the command says what is missing."""

import json
import subprocess
import sys

import pytest

SCRIPT = """
    CREATE STREAM orders (who string KEY, price int, at timestamp)
        WITH (timestamp = 'at', partitions = 2);
    INSERT INTO orders VALUES ('ann', 10, '2026-01-31T12:00:00Z'), ('bob', 7, '2026-01-31T12:00:03Z'),
        ('ann', 4, '2026-01-31T12:00:11Z');
"""


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    where = tmp_path_factory.mktemp("sql") / "data"
    assert ask(where, SCRIPT) == ([], "")
    return where


def run(data, text, *more):
    command = ["sql", "--json", "--data", str(data), "-f", "-"]
    lines = ["import sys", *more, "from wellhead._cli import main", f"sys.argv[1:] = {command!r}"]
    program = "\n".join([*lines, "main()"])
    return subprocess.run(
        [sys.executable, "-c", program], input=text, capture_output=True, text=True, timeout=120
    )


CREATED = "CREATE STREAM orders (who string KEY, price int, at timestamp) WITH (timestamp = 'at');\n"


def ask(data, text, *more):
    done = run(data, text, *more)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()], done.stderr


def window(start, end, **columns):
    noon = 1769860800000
    return {"window_start": noon + start, "window_end": noon + end, **columns}


def test_questions_that_end(data, tmp_path):
    pytest.importorskip("datafusion")
    pytest.importorskip("pyarrow")
    for question, want in [
        ("SELECT count(*), max(price) FROM orders", [{"count": 3, "max_price": 10}]),
        (
            "SELECT who, sum(price) AS total, price / 4 AS part FROM orders GROUP BY who, price / 4",
            [
                {"who": "ann", "total": 4, "part": 1.0},
                {"who": "ann", "total": 10, "part": 2.5},
                {"who": "bob", "total": 7, "part": 1.75},
            ],
        ),
        (
            "SELECT sum(price) AS s FROM orders GROUP BY TUMBLE('10 seconds')",
            [
                {"window_start": 1769860800000, "window_end": 1769860810000, "s": 17},
                {"window_start": 1769860810000, "window_end": 1769860820000, "s": 4},
            ],
        ),
        (
            "SELECT count(*) AS n FROM orders GROUP BY HOP('10 seconds', '5 seconds')",
            [window(-5000, 5000, n=2), window(0, 10000, n=2), window(5000, 15000, n=1)]
            + [window(10000, 20000, n=1)],
        ),
        (
            "SELECT who, sum(price) AS s FROM orders WHERE price > 1 GROUP BY who, SESSION('12 s')",
            [window(0, 11000, who="ann", s=14), window(3000, 3000, who="bob", s=7)],
        ),
        (
            "SELECT sum(price) AS s FROM orders o GROUP BY SLIDE(o.at, '5 s') HAVING sum(price) > 4",
            [window(-5000, 0, s=10), window(-2000, 3000, s=17), window(1, 5001, s=7)],
        ),
        (
            "SELECT a.who FROM orders a JOIN orders b ON a.who = b.who AND a.price > b.price",
            [{"who": "ann"}],
        ),
        ("SELECT {'a': 1, 'b': NULL} AS s, NULL AS x", [{"s": {"a": 1, "b": None}, "x": None}]),
        ("SELECT last(price) AS p FROM orders WHERE Who = 'ann'", [{"p": 4}]),
        ("SELECT DISTINCT who FROM orders ORDER BY who DESC", [{"who": "bob"}, {"who": "ann"}]),
    ]:
        rows, told = ask(data, CREATED + question)
        assert [{k: time(v) for k, v in r.items()} for r in rows] == want, question
        assert told == ""
    (tmp_path / "more.csv").write_text("who,debt\nann,3\nbob,x,y\n")
    more = f"'{tmp_path}/more.csv' m WITH (strict = false)"
    question = f"SELECT price, debt FROM orders JOIN {more} ON m.who = orders.who"
    rows, told = ask(data, CREATED + question + " ORDER BY price")
    assert rows == [{"price": 4, "debt": 3}, {"price": 10, "debt": 3}]
    assert "1 row" in told and "line 3" in told


def time(v):
    """Milliseconds of a time, however it is written."""
    import datetime

    if isinstance(v, str) and v.startswith("2026-01-31"):
        return int(datetime.datetime.fromisoformat(v).timestamp() * 1000)
    return v


def test_what_is_wrong_has_its_place(data):
    pytest.importorskip("datafusion")
    done = run(data, CREATED + "SELECT price\nFROM ordres")
    assert done.returncode != 0 and "did you mean orders? (line 3" in done.stderr, done.stderr
    done = run(data, CREATED + "SELECT nope FROM orders")
    assert done.returncode != 0 and "nope" in done.stderr and "line 2" in done.stderr, done.stderr


def test_without_an_engine(data):
    """What the streams engine answers as SQL does is answered, and the rest names the package."""
    none = "sys.modules['datafusion'] = None"
    rows, _ = ask(data, CREATED + "SELECT who, sum(price) AS s FROM orders GROUP BY who", none)
    assert rows == [{"who": "ann", "s": 14}, {"who": "bob", "s": 7}]
    done = run(data, CREATED + "COPY (SELECT who FROM orders) TO 'who.csv'", none)
    assert done.returncode != 0 and "pip install" in done.stderr, done.stderr
    assert "wellhead[sql]" in done.stderr


def test_the_streams_engine_gives_the_rows_of_datafusion(tmp_path):
    script = """
        CREATE STREAM s (k string KEY, g string, n int, at timestamp, paid timestamp)
          WITH (timestamp = 'at', partitions = 1);
        CREATE TABLE t (k string KEY, name string) WITH (partitions = 2);
        INSERT INTO s VALUES ('b', 'x', 1, 90000, -5), ('a', NULL, 2, 1000, 70000),
          ('a', 'x', 4, 3000, NULL);
        INSERT INTO t VALUES ('b', 'Bob'), ('a', 'Ann');
        SELECT 1;
        SELECT x FROM (VALUES (1), (2)) v (x) ORDER BY x DESC;
        SELECT n FROM s LIMIT 1 OFFSET 1;
        SELECT name FROM t;
        SELECT collect(n) FROM s;
        SELECT n, row_number() OVER () FROM s ORDER BY n;
        SELECT DISTINCT g FROM s ORDER BY g;
        SELECT DISTINCT ON (k) k, n FROM s ORDER BY k, n DESC;
        SELECT count(*) FROM s WHERE n > 9;
        SELECT g, approx_quantile(n, 0.5), first(n) FROM s GROUP BY g;
        SELECT n, lag(n) OVER (ORDER BY at) AS before FROM s ORDER BY -n LIMIT 2;
        SELECT name, n FROM s JOIN t ON s.k = t.k ORDER BY n;
        SELECT a.n, b.n FROM s a LEFT JOIN s b WITHIN '1s' ON a.g = b.g ORDER BY 1, 2;
        SELECT sum(n) FROM s GROUP BY TUMBLE(paid, '10s');
        SELECT sum(n) FROM s GROUP BY k, HOP('4s', '2s');
        SELECT sum(n) FROM s GROUP BY k, SESSION('5s');
        SELECT window_end, sum(n) FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(at), INTERVAL '1' MINUTE))
          GROUP BY window_start, window_end;
        SELECT n FROM s WHERE n > (SELECT avg(n) FROM s) AND at < now();
        DESCRIBE SELECT CAST(at AS date) AS day FROM s"""
    plain, _ = ask(tmp_path / "plain", script, "sys.modules['datafusion'] = None")
    assert plain == ask(tmp_path / "full", script)[0]


def test_without_an_engine_the_queries_of_the_first_release_are_answered(data):
    none = "sys.modules['datafusion'] = None"
    script = """
        CREATE STREAM sales (who string KEY, n int, at timestamp)
          WITH (timestamp = 'at', partitions = 1);
        CREATE TABLE people (id string KEY, name string, since timestamp)
          WITH (timestamp = 'since', partitions = 1);
        INSERT INTO people VALUES ('ann', 'Ann', 1);
        INSERT INTO sales VALUES ('ann', 7, 1000), ('ann', 5, 12000);
        SELECT who, sum(n) AS s FROM sales GROUP BY who, TUMBLE(at, '10s');
        SELECT name, n FROM sales JOIN people p ON sales.who = p.id WHERE n = 7;
        SELECT count(*) AS c FROM sales;
        EXPLAIN SELECT n FROM sales"""
    (first, second, joined, counted, *plan), said = ask(data, script, none)
    assert (first["s"], second["s"], joined["name"], counted["c"]) == (7, 5, "Ann", 2)
    assert "sales" in str(plan) and "late" not in said
