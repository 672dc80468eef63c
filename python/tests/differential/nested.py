"""Draws nested statements: subqueries, views, set operations, joins, ranking and OVER.

Each step has the same columns, so steps combine freely: a key `k`, a number `n`, a text `u` that
identifies the row and breaks ties, and the event time `ts` while the rows have one.
"""

from dataclasses import dataclass, field, replace
from functools import cached_property

import wellhead.streams as ws

from . import statements
from .rows import TABLES, draw_phases
from .statements import LOOKUP, Case, Generator, Query, Relation, create, either, spell

#: Seeds from here on draw nested statements.
FIRST_SEED = 1_000_000

COLUMNS = {
    "orders": ("customer", "qty", "id"),
    "payments": ("payer", "amount", "'p' || CAST(pseq AS text)"),
    "shipments": ("receiver", "weight", "'s' || CAST(sseq AS text)"),
    "customers": ("cid", "tier", "cid"),
    "accounts": ("sponsor", "balance", "aid"),
}


@dataclass(frozen=True)
class Rows:
    select: str
    #: An append-only stream with the column `ts`.
    timed: bool = False

    @property
    def ts(self) -> str:
        return ", ts" if self.timed else ""


@dataclass
class NestedQuery(Query):
    select: str = ""
    #: Named queries, which are views or WITH queries.
    named: list[str] = field(default_factory=list)
    views: bool = False

    @cached_property
    def is_table(self) -> bool:
        try:
            ws.App("probe", "unused").sql(self._script("", "CREATE TABLE out AS "))
        except ValueError as e:
            assert "would be a stream" in str(e), f"{e}\n{self.one_off('')}"
            return False
        return True

    @property
    def retracts(self) -> bool:
        return self.is_table

    def continuous(self, prefix: str) -> str:
        return self._script(prefix, create("out", prefix, self.is_table))

    def one_off(self, prefix: str) -> str:
        return self._script(prefix, "", "TEMPORARY ")

    def duckdb(self) -> str:
        return spell(self._with(self.select), duckdb=True)

    def _with(self, select: str) -> str:
        return ("WITH " + ",\n".join(self.named) + "\n" if self.named else "") + select

    def _script(self, prefix: str, head: str, scope: str = "") -> str:
        views = [f"CREATE {scope}VIEW {query}" for query in self.named if self.views]
        select = self.select if self.views else self._with(self.select)
        return spell(";\n".join([*self._declarations(prefix, scope), *views, head + select]))


def draw_case(seed: int) -> Case:
    if seed < FIRST_SEED:
        return statements.draw_case(seed)
    generator = NestedGenerator(seed)
    select = generator.rows(generator.rng.choice([1, 2, 2, 3]), nth=seed).select
    relation = Relation("", sorted(generator.sources), [], [], [], None)
    query = NestedQuery(relation, {}, select=select, named=generator.named)
    query.views = generator.chance(0.4)
    phases = draw_phases(generator.rng, relation.sources, fractions=False, counts=(30, 60))
    return Case(seed, query, query, None, phases)


def interval(seconds: int) -> str:
    return either(f"INTERVAL '{seconds}' SECOND", str(seconds * 1000))


class NestedGenerator(Generator):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.sources: set[str] = set()
        self.named: list[str] = []

    def rows(self, depth: int, timed: bool = False, nth: int | None = None) -> Rows:
        if depth <= 0:
            return self.source(self.pick(*list(COLUMNS)[: 3 if timed else 5]))
        steps = [self.union_all, self.unnest, self.over, self.deduplicate, self.lookup]
        if not timed:
            steps += [self.distinct, self.group, self.union_of_tables, self.top_n, self.join]
            steps += [self.interval_join, self.semi_join, self.window_top_n, self.window_join]
        return (self.rng.choice(steps) if nth is None else steps[nth % len(steps)])(depth - 1)

    def source(self, name: str) -> Rows:
        self.sources.add(name)
        (k, n, u), timed = COLUMNS[name], name not in TABLES
        ts = f", {either('_timestamp', 't')} AS ts" if timed else ""
        where = self.pick("", "", f" WHERE {n} <> 3")
        return Rows(f"SELECT {k} AS k, {n} AS n, {u} AS u{ts} FROM {name}{where}", timed)

    def name(self, rows: Rows) -> str:
        """The rows as an item of FROM."""
        if self.chance(0.4):
            return f"({rows.select})"
        self.named.append(f"q{len(self.named)} AS ({rows.select})")
        return f"q{len(self.named) - 1}"

    def input(self, depth: int, timed: bool = False) -> str:
        return self.name(self.rows(depth, timed))

    def union_all(self, depth: int) -> Rows:
        branches = [
            f"SELECT k, n, u || '{tag}' AS u, ts FROM {self.input(depth, True)}" for tag in "lr"
        ]
        return Rows(" UNION ALL ".join(branches), True)

    def union_of_tables(self, depth: int) -> Rows:
        table = self.source(self.pick(*TABLES))
        return Rows(f"{self.group(depth).select} UNION {self.pick('ALL', '')} {table.select}")

    def unnest(self, _: int) -> Rows:
        self.sources.add("orders")
        join = self.pick(", {}", " CROSS JOIN {}", " LEFT JOIN {} ON TRUE")
        elements = either(
            "UNNEST(o.sizes) WITH ORDINALITY",
            "LATERAL (SELECT unnest(o.sizes), generate_subscripts(o.sizes, 1))",
        )
        length = either("cardinality", "length")
        return Rows(
            f"SELECT customer AS k, {self.pick('e.x', f'x + {length}(sizes)')} AS n, "
            f"concat(id, '.', i) AS u, {either('o._timestamp', 't')} AS ts "
            f"FROM orders o{join.format(elements + ' AS e (x, i)')}",
            True,
        )

    def over(self, depth: int) -> Rows:
        by, function = self.pick("PARTITION BY k ", ""), self.pick("sum", "count", "min", "max")
        value = self.pick(
            f"{self.pick('lag(n)', 'lag(n, 2, 0)', 'row_number()')} OVER ({by}ORDER BY ts, u)",
            f"{function}(n) OVER ({by}ORDER BY ts, u ROWS {self.pick('2', 'UNBOUNDED')} PRECEDING)",
            f"{function}(n) OVER ({by}ORDER BY ts RANGE {interval(20)} PRECEDING)",
            f"{self.pick(function + '(n)', 'rank()', 'dense_rank()')} OVER ({by}ORDER BY ts)",
        )
        rows = self.input(depth, True)
        return Rows(f"SELECT k, CAST({value} AS bigint) AS n, u, ts FROM {rows}", True)

    def limited(self, rows: Rows, rank: str, bound: str) -> Rows:
        """QUALIFY, or Flink's subquery and WHERE."""
        if self.chance(0.4):
            select = f"SELECT k, n, u{rows.ts} FROM {self.name(rows)} QUALIFY {rank} {bound}"
            return replace(rows, select=select)
        ranked = self.name(Rows(f"SELECT *, {rank} AS r FROM {self.name(rows)}"))
        n = self.pick("n", "CAST(r AS bigint) AS n")
        return replace(rows, select=f"SELECT k, {n}, u{rows.ts} FROM {ranked} WHERE r {bound}")

    def deduplicate(self, depth: int) -> Rows:
        rank = "row_number() OVER (PARTITION BY k ORDER BY ts, u)"
        return self.limited(self.rows(depth, True), rank, self.pick("= 1", "<= 2"))

    def ranked(self, rows: Rows, by: str) -> Rows:
        function = self.pick("row_number", "row_number", "rank", "dense_rank")
        order = f"n {self.pick('ASC', 'DESC')} NULLS {self.pick('FIRST', 'LAST')}"
        order += ", u" if function == "row_number" else ""
        rank = f"{function}() OVER ({by} ORDER BY {order})"
        return self.limited(Rows(rows.select), rank, self.pick("= 1", "<= 3", "BETWEEN 2 AND 4"))

    def top_n(self, depth: int) -> Rows:
        if self.chance(0.2):
            rows = self.input(depth)
            return Rows(f"SELECT k, n, u FROM {rows} ORDER BY 2 DESC NULLS LAST, u LIMIT 9")
        return self.ranked(self.rows(depth), self.pick("", "PARTITION BY coalesce(k, '')"))

    def distinct(self, depth: int) -> Rows:
        items = "k, n % 2 AS n, concat(k, '/', n % 2) AS u"
        return Rows(f"SELECT DISTINCT {items} FROM {self.input(depth)}")

    def summary(self) -> str:
        function = self.pick("count(*)", "sum(n)", "max(n)", "count(DISTINCT n)")
        return function + self.pick("", "", " FILTER (WHERE n > 4)")

    def group(self, depth: int) -> Rows:
        return Rows(
            f"SELECT k, {self.summary()} AS n, 'g{depth}' || k AS u FROM {self.input(depth)} "
            "WHERE k IS NOT NULL GROUP BY k"
        )

    def residual(self) -> str:
        return self.pick("", "", " AND a.n < b.n", " AND b.n > 5", " AND a.n > 5", " AND b.n = 4")

    def joined(self, left: str, right: str, on: str) -> Rows:
        kind = self.pick(",", "JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
        return Rows(
            f"SELECT {self.pick('a.k', 'b.k', 'coalesce(a.k, b.k)')} AS k, "
            f"{self.pick('a.n', 'b.n', 'a.n - b.n')} AS n, concat('(', a.u, '+', b.u, ')') AS u "
            f"FROM {left} a {kind} {right} b {'WHERE' if kind == ',' else 'ON'} "
            f"{on}{self.residual()}"
        )

    def join(self, depth: int) -> Rows:
        return self.joined(self.input(depth), self.input(depth - 1), "a.k = b.k")

    def near(self) -> str:
        return self.pick(
            f"b.ts BETWEEN a.ts - {interval(2)} AND a.ts + {interval(20)}",
            f"a.ts >= b.ts AND a.ts < b.ts + {interval(30)}",
            f"b.ts > a.ts AND b.ts - {interval(5)} <= a.ts",
        )

    def interval_join(self, depth: int) -> Rows:
        on = f"a.k = b.k AND {self.near()}{self.pick('', '', ' AND a.n % 2 = b.n % 2')}"
        return self.joined(self.input(depth, True), self.input(depth - 1, True), on)

    def lookup(self, depth: int) -> Rows:
        as_of = self.pick(LOOKUP, either(" FOR SYSTEM_TIME AS OF a.ts", ""))
        return Rows(
            "SELECT a.k AS k, coalesce(b.n, a.n) AS n, concat(a.u, b.k) AS u, ts "
            f"FROM {self.input(depth, True)} a {self.pick('JOIN', 'LEFT JOIN')} "
            f"{self.name(self.source('customers'))} b{as_of} ON a.k = b.k{self.residual()}",
            True,
        )

    def semi_join(self, depth: int) -> Rows:
        timed = self.chance(0.3)
        left, right = self.input(depth, timed), self.input(depth - 1, timed)
        matches = f"SELECT 1 FROM {right} b WHERE b.k = a.k"
        condition = self.pick(
            f"k IN (SELECT k FROM {right} WHERE n > 5)",
            f"EXISTS ({matches} AND a.n % 2 = b.n % 2)",
            f"NOT EXISTS ({matches}{self.residual()})",
        )
        if timed:
            condition = f"NOT EXISTS ({matches} AND {self.near()})"
        return Rows(f"SELECT k, n, u FROM {left} a WHERE {condition}")

    def windows(self, depth: int, kind: str) -> Rows:
        """Rows or groups of windows of 20 seconds, with their bounds as `w` and `e`."""
        rows = self.rows(depth, True)
        self.named.append(f"q{len(self.named)} AS ({rows.select})")
        name = f"q{len(self.named) - 1}"
        step = "" if kind == "TUMBLE" else "INTERVAL '10' SECOND, "
        start, end, count = {
            "TUMBLE": ("ts // 20000 * 20000", "20000", 1),
            "HOP": ("(ts // 10000 - i) * 10000", "20000", 2),
            "CUMULATE": ("ts // 20000 * 20000", "(i + 1) * 10000", 2),
        }[kind]
        source = either(
            f"TABLE({kind}(TABLE {name}, DESCRIPTOR(ts), {step}INTERVAL '20' SECOND))",
            f"(SELECT *, {start} AS window_start, window_start + {end} AS window_end "
            f"FROM {name}, range({count}) AS steps(i) WHERE ts < window_end)",
        )
        bounds = "window_start AS w, window_end AS e"
        at = "'@', " + either("epoch_ms(window_end)", "window_end")
        if self.chance(0.4):
            return Rows(f"SELECT k, n, concat(u, {at}) AS u, {bounds} FROM {source}")
        return Rows(
            f"SELECT k, {self.summary()} AS n, concat(k, {at}) AS u, {bounds} FROM {source} "
            "WHERE k IS NOT NULL GROUP BY window_start, window_end, k"
        )

    def window_top_n(self, depth: int) -> Rows:
        rows = self.windows(depth, self.pick("TUMBLE", "HOP", "CUMULATE"))
        return self.ranked(rows, "PARTITION BY w, e")

    def window_join(self, depth: int) -> Rows:
        kind = self.pick("TUMBLE", "HOP", "CUMULATE")
        left, right = (self.name(self.windows(d, kind)) for d in (depth, depth - 1))
        return self.joined(left, right, "a.k = b.k AND a.w = b.w AND a.e = b.e")
