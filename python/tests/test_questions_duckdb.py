"""Generated one-off queries over generated rows: both engines give DuckDB's rows, in its order.

WELLHEAD_SEED=1000..1500 runs other seeds.
"""

import datetime
import random
from decimal import Decimal

import duckdb
import pytest
from one_off import ENGINES, connect
from testkit import seeds

COLUMNS = "k text, g bigint, x bigint, f double precision, b boolean, ts timestamp"
START = datetime.datetime(2023, 11, 14, 22, 13, 20)


def rows(rng, n):
    """Values that meet: few of each, nulls among them, floats that are exact whatever the order of their sum."""
    def one():
        row = {
            "k": rng.choice(["ann", "bob", "Cyd", "", "żó łw"]),
            "g": rng.randrange(-2, 4),
            "x": rng.choice([0, 1, -7, 15, 1_000_000_007]),
            "f": rng.randrange(-40, 40) / 8,
            "b": rng.random() < 0.5,
            "ts": START + datetime.timedelta(milliseconds=rng.randrange(0, 200) * 500),
        }
        return [v if rng.random() < 0.85 else None for v in row.values()]

    return [one() for _ in range(n)]


class Draw:
    """A question of which every row is known: it is ordered by all that it gives."""

    def __init__(self, rng):
        self.rng = rng

    def number(self, depth=2):
        r, pick = self.rng, self.rng.random()
        if depth == 0 or pick < 0.4:
            return r.choice(["g", "x", "f", str(r.randrange(-3, 9)), "2.5"])
        if pick < 0.7:
            return f"({self.number(depth - 1)} {r.choice('+-*')} {self.number(depth - 1)})"
        if pick < 0.8:
            return f"({self.number(depth - 1)} / {r.choice([2, 4, 8])})"
        if pick < 0.9:
            return f"coalesce({self.number(depth - 1)}, {self.number(0)})"
        return r.choice([f"abs({self.number(depth - 1)})", "length(k)", "x::float8", "extract(hour FROM ts)::bigint", "CASE WHEN b THEN g ELSE x END"])

    def text(self):
        return self.rng.choice(["k", "upper(k)", "substr(k, 2)", "k || '!'", "replace(k, 'n', 'm')", "CAST(g AS VARCHAR)", "trim(k)"])

    def condition(self, depth=1, subquery=True):
        r = self.rng
        if depth and r.random() < 0.4:
            return f"({self.condition(depth - 1)} {r.choice(['AND', 'OR'])} {self.condition(depth - 1)})"
        more = ["g IN (SELECT g FROM u WHERE b)"] if subquery else []
        return r.choice(more + [
            f"{self.number(1)} {r.choice(['<', '<=', '=', '<>', '>'])} {self.number(1)}",
            "k LIKE '%n%'", "k IN ('ann', 'Cyd')", "b", "NOT b", "f IS NULL", "x BETWEEN 0 AND 20", "g IS DISTINCT FROM 1",
            "ts > TIMESTAMP '2023-11-14 22:13:50'",
        ])

    def aggregate(self):
        r = self.rng
        return r.choice([
            "count(*)", f"count({self.number(1)})", f"sum({self.number(1)})", f"min({self.number(1)})", f"max({self.text()})", "avg(f)",
            "count(DISTINCT k)", "min(ts)", f"sum(x) FILTER (WHERE {self.condition(0, subquery=False)})",
        ])

    def question(self):
        r = self.rng
        where = f" WHERE {self.condition()}" if r.random() < 0.6 else ""
        kind = r.randrange(7)
        if kind == 0:
            items, rest = [self.number(), self.text(), "ts"], f"FROM t{where}"
        elif kind == 1:
            by = r.sample(["k", "g", "b", "date_trunc('minute', ts)"], r.randrange(1, 3))
            having = " HAVING count(*) > 1" if r.random() < 0.3 else ""
            items, rest = [*by, self.aggregate(), self.aggregate()], f"FROM t{where} GROUP BY {', '.join(by)}{having}"
        elif kind == 2:
            items, rest = [self.aggregate(), self.aggregate()], f"FROM t{where}"
        elif kind == 3:
            how = r.choice(["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
            items, rest = ["t.k", "t.x", "u.f", "u.ts"], f"FROM t {how} u ON t.g = u.g AND t.k = u.k"
        elif kind == 4:
            items, rest = ["DISTINCT k", "g"], f"FROM t{where}"
        elif kind == 5:
            over = r.choice(["PARTITION BY k ORDER BY ts, x, f, g, b", "ORDER BY k, ts, x, f, g, b"])
            items, rest = ["k", f"{r.choice(['row_number()', 'rank()', 'count(*)'])} OVER ({over})"], f"FROM t{where}"
        else:
            items, rest = ["k", "g"], f"FROM t{where} UNION {r.choice(['', 'ALL '])}SELECT k, g FROM u"
            return f"SELECT k AS c0, g AS c1 {rest} ORDER BY c0 NULLS LAST, c1 NULLS LAST"
        named = ", ".join(f"{e} AS c{i}" for i, e in enumerate(items))
        order = ", ".join(f"c{i} NULLS LAST" for i in range(len(items)))
        return f"SELECT {named} {rest} ORDER BY {order}"


def approximate(value):
    """DuckDB divides decimals as floats."""
    return pytest.approx(float(value), rel=1e-12) if isinstance(value, float | Decimal) else value


def as_floats(row):
    return [float(value) if isinstance(value, Decimal) else value for value in row]


@pytest.mark.parametrize("seed", seeds(range(1, 7)))
def test_rows_are_those_of_duckdb(seed, tmp_path):
    rng = random.Random(seed)
    tables = {"t": rows(rng, 60), "u": rows(rng, 15)}
    duck = duckdb.connect(config={"threads": 1})
    duck.execute("SET integer_division = true")
    with connect(ENGINES[0], tmp_path) as db, connect(ENGINES[1], tmp_path) as other:
        for name, content in tables.items():
            create = f"CREATE TABLE {name} ({COLUMNS})"
            duck.execute(create)
            db.execute(f"{create} WITH (partitions = {rng.randrange(1, 4)})")
            for target in (duck, db):
                target.executemany(f"INSERT INTO {name} VALUES (?, ?, ?, ?, ?, ?)", content)

        compared = 0
        while compared < 40:
            query = Draw(rng).question()
            try:
                want = [list(map(approximate, row)) for row in duck.execute(query).fetchall()]
            except duckdb.Error:
                continue  # A number that DuckDB's types do not hold.
            compared += 1
            for engine, connection in zip(ENGINES, (db, other)):
                assert list(map(as_floats, connection.execute(query))) == want, f"{engine}: {query}"
