"""What a program of streams gives is what a batch over the same rows gives: random programs over random rows, against DuckDB.

A seed decides the rows (with nulls, deletions, out-of-order times), the program (a shape, with its filters, windows, aggregates and
joins drawn), and how the rows come: the batches, the partitions, the restarts. Both sides get expressions as one SQL text. It is in the
test's name; WELLHEAD_SEED=FROM..TO runs others.

What is compared: of a stream all rows, of a table the last one of each key. Floats are multiples of a quarter, so that sums are exact in
any order; times are unique, so that the first and the last of a group are determined.
"""

import json
import random
import zlib
from collections import Counter
from typing import NamedTuple

import duckdb
import pyarrow
import pytest
from testkit import seeds

import wellhead.streams as ws
from wellhead.streams import functions as F

SEEDS = seeds(range(1, 9))
T0 = 1_600_000_000_000
#: From the first row to the last, and a time at which every window is closed.
SPAN_MS, END = 60_000, T0 + 100_000_000
#: Longer than the span: nothing is late.
GRACE = "2m"
COLUMNS = {"v": int, "w": float, "s": str, "t": "timestamp"}
TYPES = pyarrow.schema(
    {"k": pyarrow.string(), "seq": pyarrow.int64(), "gone": pyarrow.bool_(), "v": pyarrow.int64(), "w": pyarrow.float64(), "s": pyarrow.string(), "t": pyarrow.int64()}
)


class Row(NamedTuple):
    topic: str
    key: str
    #: None deletes.
    value: dict
    time: int


def rows_of(r):
    """Rows of two streams and two tables, in the order in which they come."""
    times = r.sample(range(T0, T0 + SPAN_MS), 900)
    out = []
    for t in times:
        topic = r.choice(["a", "a", "b", "x", "y"])
        key = r.choice("klmno") + (r.choice("12") if topic in "xy" else "")
        value = {
            "v": r.choice([None, r.randrange(-9, 10)]) if r.random() < 0.3 else r.randrange(-9, 10),
            "w": None if r.random() < 0.1 else r.randrange(-40, 40) / 4,
            "s": None if r.random() < 0.1 else "".join(r.choice("aAbéZ ") for _ in range(r.randrange(5))),
            "t": t,
        }
        if topic in "xy" and r.random() < 0.15:
            value = None
        if topic in "ab" and r.random() < 0.05:
            key = None
        out.append(Row(topic, key, value, t))
    return out


CONDITIONS = ["v % 3 <> 1", "v > 2 OR w < 0", "s IS NOT NULL", "coalesce(v, 0) BETWEEN -5 AND 5", "s IN ('a', 'b', '') OR v IS NULL", "NOT (w > 4)"]
VALUES = {
    "int": ["v", "v * 3 - 1", "coalesce(v, 7)", "CASE WHEN w > 0 THEN v ELSE -v END", "length(s)", "abs(v)"],
    "float": ["w", "w * 2 + v", "coalesce(w, 0.5)", "least(w, 1.5)", "round(w)"],
    "text": ["s", "upper(s)", "trim(s) || '-'", "replace(s, 'a', 'bb')", "CASE WHEN v > 0 THEN s END", "substr(s, 2, 2)"],
}


class Shape(NamedTuple):
    rows: object
    columns: list
    sql: str


def value(r, *kinds):
    kind = r.choice(kinds or ("int", "float", "text"))
    return r.choice(VALUES[kind]), kind


def aggregates(r):
    """Some aggregates, as the engine's and as DuckDB's."""
    ours, theirs = {"n": F.count()}, ["count(*)"]
    for i in range(r.randrange(1, 4)):
        e, kind = value(r)
        number = kind != "text"
        choice = r.choice(["count", "min", "max", "first", "last", "distinct", "collect"] + (["sum", "mean"] if number else []))
        # `first` and `last` give the row's value, null as it may be.
        function, sql = {
            "count": (F.count(e), f"count({e})"),
            "min": (F.min(e), f"min({e})"),
            "max": (F.max(e), f"max({e})"),
            "sum": (F.sum(e), f"sum({e})"),
            "mean": (F.mean(e), f"avg({e})"),
            "distinct": (F.count_distinct(e), f"count(DISTINCT {e})"),
            "first": (F.first(e), f"arg_min_null({e}, t)"),
            "last": (F.last(e), f"arg_max_null({e}, t)"),
            "collect": (F.collect(e), f"list({e})"),
        }[choice]
        ours[f"c{i}"] = function
        theirs.append(sql)
    return ours, theirs


def timeless(both):
    """Without the first and the last, where times are not unique or none."""
    kept = [(o, t) for o, t in zip(both[0].items(), both[1]) if "null(" not in t]
    return dict(o for o, _ in kept), [t for _, t in kept]


def filtered(r, rows, table):
    """Perhaps a filter before."""
    if r.random() < 0.5:
        return rows, table
    c = r.choice(CONDITIONS)
    return rows.filter(c), f"(SELECT * FROM {table} WHERE {c})"


def project(r, s):
    rows, sql = filtered(r, s.a, "a")
    picked = {f"e{i}": value(r)[0] for i in range(4)}
    return Shape(rows.select(**picked, t="t"), [*picked, "t"], f"SELECT {', '.join(picked.values())}, t FROM {sql}")


def group(r, s):
    """group_by by a computed group, without windows; null groups are left out."""
    rows, sql = filtered(r, s.a, "a")
    by = r.choice(["v % 4", "upper(s)", "k", "CASE WHEN v > 0 THEN 'p' ELSE 'n' END"])
    ours, theirs = aggregates(r)
    return Shape(rows.group_by(g=by).agg(ours), ["g", *ours], f"SELECT {by} AS g, {', '.join(theirs)} FROM {sql} WHERE g IS NOT NULL GROUP BY g")


def tumbling(r, s):
    rows, sql = filtered(r, s.a, "a")
    size = r.choice([1_000, 7_000, 60_000])
    ours, theirs = aggregates(r)
    table = rows.group_by("k").window(ws.tumble(f"{size}ms"), grace=GRACE).agg(ours, emit=r.choice(["every", "changes", "final"]))
    start = f"(t // {size}) * {size}"
    sql = f"SELECT k, {start} AS st, {start} + {size}, {', '.join(theirs)} FROM {sql} WHERE k IS NOT NULL GROUP BY k, st"
    return Shape(table, ["k", "window_start", "window_end", *ours], sql)


def hopping(r, s):
    rows, sql = filtered(r, s.a, "a")
    every = r.choice([500, 2_000])
    size = every * r.choice([2, 3]) + r.choice([0, 300])
    ours, theirs = aggregates(r)
    table = rows.group_by("k").window(ws.hop(f"{size}ms", every=f"{every}ms"), grace=GRACE).agg(ours, emit=r.choice(["every", "changes", "final"]))
    first = f"((t - {size}) // {every} + 1) * {every}"
    sql = f"SELECT k, st, st + {size}, {', '.join(theirs)} FROM (SELECT *, unnest(range({first}, t + 1, {every})) AS st FROM {sql}) WHERE k IS NOT NULL GROUP BY k, st"
    return Shape(table, ["k", "window_start", "window_end", *ours], sql)


def sessions(r, s):
    rows, sql = filtered(r, s.a, "a")
    gap = r.choice([100, 500, 3_000])
    ours, theirs = aggregates(r)
    table = rows.group_by("k").window(ws.session(f"{gap}ms"), grace=GRACE).agg(ours, emit=r.choice(["every", "changes", "final"]))
    sql = f"""WITH steps AS (SELECT *, t - lag(t) OVER (PARTITION BY k ORDER BY t) AS d FROM {sql} WHERE k IS NOT NULL),
                   marked AS (SELECT *, sum(CASE WHEN d <= {gap} THEN 0 ELSE 1 END) OVER (PARTITION BY k ORDER BY t) AS session FROM steps)
              SELECT k, min(t), max(t), {", ".join(theirs)} FROM marked GROUP BY k, session"""
    return Shape(table, ["k", "window_start", "window_end", *ours], sql)


def sliding(r, s):
    """KIP-450: for each row the window that ends with it, and the one right behind it if that has rows."""
    rows, sql = filtered(r, s.a, "a")
    size = r.choice([400, 2_000])
    ours, theirs = aggregates(r)
    table = rows.group_by("k").window(ws.sliding(f"{size}ms"), grace=GRACE).agg(ours, emit=r.choice(["every", "changes", "final"]))
    sql = f"""WITH r AS (SELECT * FROM {sql} WHERE k IS NOT NULL),
                   starts AS (SELECT DISTINCT k, st FROM (SELECT k, t - {size} AS st FROM r UNION ALL SELECT k, t + 1 FROM r))
              SELECT k, st, st + {size}, {", ".join(theirs)} FROM (SELECT r.*, st FROM starts JOIN r ON r.k = starts.k AND t BETWEEN st AND st + {size})
              GROUP BY k, st"""
    return Shape(table, ["k", "window_start", "window_end", *ours], sql)


def two_streams(r, s):
    left, lsql = filtered(r, s.a, "a")
    right, rsql = filtered(r, s.b, "b")
    how = r.choice(["inner", "left", "outer"])
    before, after = r.choice([(0, 700), (700, 0), (500, 500), (2_000, 100)])
    rows = left.join(right, how=how, before=f"{before}ms", after=f"{after}ms", grace=GRACE, on=None)
    join = {"inner": "JOIN", "left": "LEFT JOIN", "outer": "FULL JOIN"}[how]
    sql = f"""SELECT coalesce(l.k, r.k), l.v, l.s, l.t, r.w, r.t FROM {lsql} l {join} {rsql} r
              ON l.k = r.k AND r.t BETWEEN l.t - {before} AND l.t + {after}"""
    return Shape(rows, ["k", "v", "s", "t", "right_w", "right_t"], sql)


def two_streams_grouped(r, s):
    """A join of streams, and what comes of it counted under another key: rows move twice."""
    joined = s.a.join(s.b, within="800ms", grace=GRACE)
    ours, theirs = timeless(aggregates(r))
    sql = f"""SELECT l.v AS g, {", ".join(theirs)} FROM a l JOIN (SELECT k, t AS rt FROM b) r ON l.k = r.k AND rt BETWEEN l.t - 800 AND l.t + 800
              WHERE l.v IS NOT NULL GROUP BY l.v"""
    return Shape(joined.filter("v IS NOT NULL").group_by(g="v").agg(ours), ["g", *ours], sql)


def two_tables(r, s):
    left, lsql = filtered(r, s.x, "x_now")
    right, rsql = filtered(r, s.y, "y_now")
    how = r.choice(["inner", "left", "outer"])
    join = {"inner": "JOIN", "left": "LEFT JOIN", "outer": "FULL JOIN"}[how]
    sql = f"SELECT coalesce(l.k, r.k), l.v, l.s, r.w, r.s FROM {lsql} l {join} {rsql} r ON l.k = r.k"
    return Shape(left.join(right, how=how), ["k", "v", "s", "right_w", "right_s"], sql)


def foreign_key(r, s):
    left, lsql = filtered(r, s.x, "x_now")
    right, rsql = filtered(r, s.y, "y_now")
    how = r.choice(["inner", "left"])
    on = r.choice(["substr(k, 1, 1) || CASE WHEN w > 0 THEN '1' ELSE '2' END", "CASE WHEN v % 2 = 0 THEN 'k1' WHEN v > 0 THEN 'l2' ELSE 'm1' END"])
    join = {"inner": "JOIN", "left": "LEFT JOIN"}[how]
    sql = f"SELECT l.k, l.v, l.s, r.v, r.w FROM (SELECT *, {on} AS f FROM {lsql}) l {join} {rsql} r ON l.f = r.k"
    return Shape(left.join(right, on=on, how=how), ["k", "v", "s", "right_v", "right_w"], sql)


def table_groups(r, s):
    """A table's rows in groups: what changes goes out of its old group and into the new one."""
    rows, sql = filtered(r, s.x, "x_now")
    by = r.choice(["v % 3", "substr(k, 1, 1)", "upper(s)"])
    ours, theirs = timeless(aggregates(r))
    return Shape(rows.group_by(g=by).agg(ours), ["g", *ours], f"SELECT {by} AS g, {', '.join(theirs)} FROM {sql} WHERE g IS NOT NULL GROUP BY g")


def groups_of_groups(r, s):
    """An aggregate of an aggregate: the outer one takes back what the inner one changed."""
    ours, theirs = timeless(aggregates(r))
    inner = s.a.group_by("k", h="v % 5").agg(v=F.sum("v"), w=F.max("w"), s=F.max("s"))
    sql = f"""SELECT h, {", ".join(theirs)} FROM (SELECT k, v % 5 AS h, sum(v) AS v, max(w) AS w, max(s) AS s, 0 AS t FROM a GROUP BY ALL)
              WHERE h IS NOT NULL GROUP BY h"""
    return Shape(inner.filter("h IS NOT NULL").group_by("h").agg(ours), ["h", *ours], sql)


def stream_and_table(r, s):
    """The table as it was at the time of the row, for which rows wait."""
    left, lsql = filtered(r, s.b, "b")
    how = r.choice(["inner", "left"])
    rows = left.join(s.as_of, how=how, grace=GRACE)
    versions = "(SELECT *, coalesce(lead(t) OVER (PARTITION BY k ORDER BY t), 9000000000000) AS til FROM a_versions)"
    sql = f"""SELECT l.k, l.v, l.s, l.t, r.v, r.w, r.t FROM {lsql} l {"LEFT " if how == "left" else ""}JOIN {versions} r
              ON l.k = r.k AND l.t >= r.t AND l.t < r.til"""
    return Shape(rows, ["k", "v", "s", "t", "right_v", "right_w", "right_t"], sql)


SHAPES = [project, group, tumbling, hopping, sessions, sliding, two_streams, two_streams_grouped, two_tables, foreign_key, table_groups, groups_of_groups, stream_and_table]
class Sources:
    def __init__(self, app):
        self.app = app
        self.a = app.stream("a", schema=COLUMNS, key={"k": str}, time="t")
        self.b = app.stream("b", schema=COLUMNS, key={"k": str}, time="t")
        self.x = app.table("x", schema=COLUMNS, key={"k": str}, time="t")
        self.y = app.table("y", schema=COLUMNS, key={"k": str}, time="t")

    @property
    def as_of(self):
        return self.a.to_table("as-of")


class Batch:
    """DuckDB over the same rows. `x_now` is what the table x holds at the end: the last that came of each key."""

    def __init__(self, rows):
        self._db = duckdb.connect(config={"threads": 1})
        for topic in "abxy":
            of = [{"k": r.key, "seq": i, "gone": r.value is None, **(r.value or {})} for i, r in enumerate(rows) if r.topic == topic]
            self._db.register("given", pyarrow.Table.from_pylist(of, schema=TYPES))
            self._db.execute(f"CREATE TABLE {topic} AS FROM given")
        for topic in "xy":
            self._db.execute(
                f"""CREATE TABLE {topic}_now AS SELECT * FROM (SELECT * FROM {topic} QUALIFY row_number() OVER (PARTITION BY k ORDER BY seq DESC) = 1)
                    WHERE NOT gone"""
            )
        self._db.execute("CREATE TABLE a_versions AS SELECT * FROM a WHERE k IS NOT NULL")

    def answer(self, sql):
        return sort(self._db.execute(sql).fetchall())


def plain(v):
    """A list in no order; -0.0 as 0.0, which SQL takes for equal."""
    if isinstance(v, (list, tuple)):
        return tuple(sorted(map(plain, v), key=repr))
    return v + 0.0 if isinstance(v, float) else v


def sort(rows):
    return sorted((tuple(map(plain, row)) for row in rows), key=repr)


def feed(driver, rows, r, counts):
    """The rows in batches of one topic and partition, with restarts between them. The order of each key stays."""
    rows = list(rows)
    while rows:
        by = {}
        for row in rows[: r.choice([1, 10, 100, 400])]:
            p = r.randrange(counts[row.topic]) if row.key is None else zlib.crc32(row.key.encode()) % counts[row.topic]
            value = None if row.value is None else json.dumps(row.value).encode()
            by.setdefault((row.topic, p), []).append((value, row.key, row.time))
        del rows[: sum(map(len, by.values()))]
        cut = list(by.items())
        r.shuffle(cut)
        for (topic, p), records in cut:
            driver.pipe_all(topic, records, partition=p)
        if r.random() < 0.2:
            driver.restart()


@pytest.mark.parametrize("shape", SHAPES, ids=lambda s: s.__name__)
@pytest.mark.parametrize("seed", SEEDS)
def test_streaming_is_batch(seed, shape):
    r = random.Random(f"{seed} {shape.__name__}")
    app = ws.App("oracle", "localhost:1")
    found = shape(r, Sources(app))
    found.rows.to("out")
    rows = rows_of(r)
    n = r.randrange(1, 5)
    counts = dict.fromkeys("abxy", n)  # joined topics have as many partitions
    driver = ws.TestDriver(app, partitions=counts)
    feed(driver, rows, r, counts)
    driver.advance_time(END)
    records = driver.read_all("out")
    if isinstance(found.rows, ws.Table):
        last = {json.dumps(x.key): x.value for x in records}
        values = [v for v in last.values() if v is not None]
    else:
        values = [x.value for x in records]
    got = sort([v[c] for c in found.columns] for v in values)
    want = Batch(rows).answer(found.sql)
    # Of ten rows of a table a filter may leave none.
    assert want or shape in (two_tables, foreign_key, table_groups), f"seed {seed}: the batch gives nothing to compare"
    if got != want:
        extra, missing = list((Counter(got) - Counter(want)).elements()), list((Counter(want) - Counter(got)).elements())
        pytest.fail(
            f"seed {seed}: {len(extra)} rows too many, as {extra[:2]}; {len(missing)} missing, as {missing[:2]}\n"
            f"{found.sql}\n{json.dumps(app._plan.nodes)}"
        )
    assert driver.metrics()["late"] == 0
