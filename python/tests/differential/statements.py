"""Draws a statement, its input and an edit from a seed.

One text serves all engines. Where DuckDB's spelling differs, `either` embeds both.
"""

import random
import re
from dataclasses import dataclass, field, replace

from .formats import LOGICAL_COLUMNS, LOGICAL_EXPRESSIONS
from .rows import SOURCES, TABLES, Record, draw_phases

EDITS = ("add aggregate", "reorder columns", "drop column", "int to float")
SHAPES = ("aggregate", "window", "table join", "stream join", "join chain", "tables", "select")


def either(ours: str, duckdb: str) -> str:
    return f"«{ours}¦{duckdb}»"


def spell(text: str, duckdb: bool = False) -> str:
    return re.sub("«(.*?)¦(.*?)»", r"\2" if duckdb else r"\1", text)


#: Follows the name of a table that a stream looks up.
LOOKUP = either(" FOR SYSTEM_TIME AS OF PROCTIME()", "")


def create(name: str, prefix: str, is_table: bool) -> str:
    """The start of a continuous query that writes a table or a stream."""
    kind = "MATERIALIZED VIEW" if is_table else "STREAM"
    return f"CREATE {kind} {name} WITH (topic = '{prefix}{name}') AS "


@dataclass
class Relation:
    """A FROM clause and the columns that it offers."""

    text: str
    sources: list[str]
    numbers: list[str]
    texts: list[str]
    #: Together these identify a row.
    identity: list[str]
    #: DuckDB's expression for the event time; None for tables.
    time: str | None


@dataclass(frozen=True)
class Window:
    kind: str
    size_ms: int
    advance_ms: int

    def __str__(self) -> str:
        advance = f", '{self.advance_ms}ms'" if self.kind == "HOP" else ""
        return f"{self.kind}('{self.size_ms}ms'{advance})"


@dataclass
class Query:
    relation: Relation
    #: Expressions by their output names.
    columns: dict[str, str]
    where: str | None = None
    #: None if the query does not aggregate.
    groups: dict[str, str] | None = None
    ordinals: bool = False
    window: Window | None = None
    having: str | None = None
    final: bool = False
    #: A second aggregate, which reads this query's result as `grouped`.
    rollup: str | None = None
    #: Conditions whose rows of `orders` make the stream `picked`, by CREATE and INSERT INTO.
    branches: list[str] = field(default_factory=list)
    #: Declared types that differ from those in SOURCES.
    types: dict[str, str] = field(default_factory=dict)
    #: The format of each source that is not plain JSON.
    formats: dict[str, str] = field(default_factory=dict)

    @property
    def is_table(self) -> bool:
        return self.groups is not None or self.relation.time is None

    @property
    def retracts(self) -> bool:
        """Whether rows can leave the result. A kill may strand these in an at-least-once sink."""
        sessions = self.window and self.window.kind == "SESSION" and not self.final
        return bool(sessions or self.relation.time is None)

    def continuous(self, prefix: str) -> str:
        """The program. It writes the topic `prefix + "out"`."""
        statements = self._declarations(prefix)
        for i, select in enumerate(self._branches()):
            head = "INSERT INTO picked " if i else create("picked", prefix, is_table=False)
            statements.append(head + select)
        select = self._select() + (" EMIT FINAL" if self.final else "")
        if self.rollup:
            statements.append(create("grouped", prefix, is_table=True) + select)
        head = create("out", prefix, self.is_table)
        return spell(";\n".join([*statements, head + (self.rollup or select)]))

    def one_off(self, prefix: str) -> str:
        statements = [*self._declarations(prefix, "TEMPORARY "), self._with(self._select())]
        return spell(";\n".join(statements))

    def duckdb(self) -> str:
        return spell(self._with(self._select(duckdb=True)), duckdb=True)

    def _declarations(self, prefix: str, scope: str = "") -> list[str]:
        statements = []
        for name in self.relation.sources:
            columns = [f"{c} {self.types.get(c, type_)}" for c, type_ in SOURCES[name].items()]
            kind, key = ("TABLE", "PRIMARY KEY") if name in TABLES else ("STREAM", "KEY")
            columns[0] += f" {key}"
            format_ = self.formats.get(name, "json")
            if format_ == "connect_json":
                columns += map(" ".join, LOGICAL_COLUMNS.items())
            statements.append(
                f"CREATE {scope}{kind} {name} ({', '.join(columns)}) "
                f"WITH (topic = '{prefix}{name}', format = '{format_}')"
            )
        return statements

    def _branches(self) -> list[str]:
        return [f"SELECT * FROM orders o WHERE {condition}" for condition in self.branches]

    def _with(self, select: str) -> str:
        views = [f"picked AS ({' UNION ALL '.join(self._branches())})"] if self.branches else []
        if self.rollup:
            views.append(f"grouped AS ({select})")
        return (f"WITH {', '.join(views)} " if views else "") + (self.rollup or select)

    def _select(self, duckdb: bool = False) -> str:
        groups = self.groups or {}
        items = [f"{text} AS {name}" for name, text in {**groups, **self.columns}.items()]
        keys = [str(i) if self.ordinals else text for i, text in enumerate(groups.values(), 1)]
        source, where = self.relation.text, f" WHERE {self.where}" if self.where else ""
        if self.window:
            items += ["window_start", "window_end"]
            keys.append("window_start, window_end" if duckdb else str(self.window))
            if duckdb:
                source += self._window_join(self.window, source + where, list(groups.values()))
        return (
            f"SELECT {', '.join(items)} FROM {source}{where}"
            + (f" GROUP BY {', '.join(keys)}" if keys else "")
            + (f" HAVING {self.having}" if self.having else "")
        )

    def _window_join(self, window: Window, rows: str, keys: list[str]) -> str:
        """Windows from their definition, as a join in standard SQL."""
        time, size, advance = self.relation.time, window.size_ms, window.advance_ms
        if window.kind != "SESSION":
            return f""" JOIN (
                SELECT DISTINCT ({time} // {advance} - i) * {advance} AS window_start,
                    window_start + {size} AS window_end
                FROM range({size // advance + 1}) AS hops(i), {rows}
            ) ON window_start <= {time} AND {time} < window_end"""
        key = f"concat_ws('|', '', {', '.join(keys or ['0'])})"
        return f""" JOIN (
            SELECT k, min(ms) AS window_start, max(ms) AS window_end FROM (
                SELECT *, count(*) FILTER (gap > {size}) OVER (PARTITION BY k ORDER BY ms) AS nth
                FROM (SELECT *, ms - lag(ms) OVER (PARTITION BY k ORDER BY ms) AS gap
                      FROM (SELECT {key} AS k, {time} AS ms FROM {rows}))
            ) GROUP BY k, nth
        ) ON k = {key} AND {time} BETWEEN window_start AND window_end"""


@dataclass
class Case:
    seed: int
    query: Query
    #: The version that runs until the last phase. Without an edit it is `query`.
    before: Query
    edit: str | None
    phases: list[list[Record]]
    #: Whether retention deletes unread orders before the last phase.
    loses_input: bool = False

    @property
    def records(self) -> list[Record]:
        return [record for phase in self.phases for record in phase]

    def __str__(self) -> str:
        before = f"\nbefore '{self.edit}':\n{self.before.continuous('')}" if self.edit else ""
        return f"seed {self.seed}:\n{self.query.continuous('')}{before}"


def draw_case(seed: int) -> Case:
    generator = Generator(seed)
    query = generator.query(SHAPES[seed % len(SHAPES)])
    edit, before = generator.edit(query)
    phases = draw_phases(generator.rng, query.relation.sources, edit == "int to float")
    case = Case(seed, query, before, edit, phases)
    if not edit:
        generator.vary(case)
    return case


class Generator:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def pick(self, *choices: str) -> str:
        return self.rng.choice(choices)

    def query(self, shape: str) -> Query:
        relation = self.tables() if shape == "tables" else self.streams(shape)
        query = Query(relation, {}, self.condition(relation) if self.chance(0.4) else None)
        if self.chance(0.25):
            query.types["bid"] = "struct<offer: int, reserve: int>"
        if shape == "aggregate" and self.chance(0.3):
            query.branches = [f"o.seq % 3 = {i}" for i in range(self.rng.randint(1, 2))]
            relation.text = "picked o"
        if shape == "select" or (shape not in ("aggregate", "window") and self.chance(0.5)):
            kinds = self.rng.choices([self.number, self.text, self.condition], k=3)
            keys = [t for t in relation.texts if t.endswith("id") and self.chance(0.7)]
            columns = dict.fromkeys(relation.identity + keys + [draw(relation) for draw in kinds])
            query.columns = {f"c{i}": text for i, text in enumerate(columns)}
            return query

        # A continuous query skips and reports rows whose whole key is null, so none is drawn.
        keys = self.rng.sample(relation.texts, self.rng.choice([0, 1, 1, 1, 2]))
        if keys and (keys[0] != "o.id" or "FULL" in relation.text):
            keys[0] = f"coalesce({keys[0]}, 'none')"
        query.groups = {f"g{i}": key for i, key in enumerate(keys)}
        query.ordinals = self.chance(0.25)
        query.columns = {f"a{i}": self.aggregate(relation) for i in range(self.rng.randint(1, 3))}
        query.columns["n"] = "count(*)"
        if shape == "window" or ("join" in shape and self.chance(0.7)):
            kind = self.pick("TUMBLE", "TUMBLE", "HOP", "SESSION")
            size_ms = self.rng.choice([4000, 10_000, 60_000])
            query.window = Window(kind, size_ms, size_ms // 2 if kind == "HOP" else size_ms)
            query.final = self.chance(0.4)
        # Without keys, SQL has one row for no input, and a continuous query has none.
        if self.chance(0.15) or not (keys or query.window):
            query.having = f"count(*) > {self.rng.randrange(3)}"
        if keys and self.chance(0.2):
            query.rollup = (
                "SELECT length(g0) AS g, sum(n) AS total, max(n) AS top, count(*) AS parts "
                "FROM grouped GROUP BY length(g0)"
            )
        return query

    def edit(self, query: Query) -> tuple[str | None, Query]:
        """An edit that leads to `query`, and the version before it."""
        if query.groups is None or query.rollup or query.relation.time is None or self.chance(0.5):
            return None, query
        edit, columns, types = self.pick(*EDITS), dict(query.columns), dict(query.types)
        if edit == "add aggregate":
            del columns["a0"]
        elif edit == "reorder columns":
            columns = dict(reversed(columns.items()))
        elif edit == "drop column":
            columns = {"dropped": self.aggregate(query.relation), **columns}
        else:
            columns["p"] = query.columns["p"] = f"{self.pick('max', 'min', 'sum')}(o.price)"
            query.types["price"] = "float"
        return edit, replace(query, columns=columns, types=types)

    def vary(self, case: Case) -> None:
        """Adds CDC formats, a key with large state, or input that is lost to retention."""
        query, sources = case.query, case.query.relation.sources
        if self.chance(0.25):
            query.formats = {source: "debezium_json" for source in sources if source in TABLES}
        if "orders" not in sources:
            return
        if self.chance(0.25):
            query.formats["orders"] = "connect_json"
            for i, spellings in enumerate(LOGICAL_EXPRESSIONS.items()):
                value = either(*spellings)
                query.columns[f"l{i}"] = value if query.groups is None else f"max({value})"
        if query.groups == {} and sources == ["orders"] and not query.window:
            # The one key's state takes about 2 MB, twice the size limit of a record.
            copies = 2_000_000 // sum(len(record.key) - 1 for record in case.records)
            text = f"repeat(CAST(o.seq AS text), {copies})"
            query.columns["large"] = f"length(string_agg({text}, ','))"
        case.loses_input = self.chance(0.2)

    def streams(self, shape: str) -> Relation:
        numbers = ["o.seq", "o.qty", "o.price", "o.sizes[1]"]
        texts = ["o.id", "o.customer", "o.city"]
        relation = Relation("orders o", ["orders"], numbers, texts, ["o.seq"], "o.t")
        chain = self.rng.sample(["payments", "shipments", "customers"], 2)
        joins = {"table join": ["customers"], "stream join": ["payments"], "join chain": chain}
        for source in joins.get(shape, []):
            alias = source[0]
            key, text, *numbers = (f"{alias}.{column}" for column in SOURCES[source])
            relation.sources.append(source)
            relation.texts += [key, text]
            relation.numbers += numbers
            if source in TABLES:
                kind = self.pick("JOIN", "LEFT JOIN")
                relation.text += f" {kind} {source}{LOOKUP} {alias} ON o.customer = {key}"
                continue
            span_ms = self.rng.choice([2000, 5000, 30_000])
            within = either(f" WITHIN '{span_ms}ms'", "")
            bound = either("", f" AND abs({relation.time} - {alias}.t) <= {span_ms}")
            on = self.pick(f"o.id = {key}", f"{key} = o.id", f"o.customer = {text}")
            kind = self.pick("JOIN", "LEFT JOIN", "FULL JOIN")
            relation.text += f" {kind} {source} {alias}{within} ON {on}{bound}"
            relation.identity.append(numbers[0])
            relation.time = f"greatest({relation.time}, {alias}.t)"
        return relation

    def tables(self) -> Relation:
        by_key = [f"{kind} JOIN customers c ON a.aid = c.cid" for kind in ("INNER", "LEFT", "FULL")]
        foreign = [f"{kind} JOIN customers c ON a.sponsor = c.cid" for kind in ("INNER", "LEFT")]
        text, keys = f"accounts a {self.pick(*by_key, *foreign)}", ["a.aid", "c.cid"]
        texts = [*keys, "a.sponsor", "c.region"]
        return Relation(text, list(TABLES), ["a.balance", "c.tier"], texts, keys, None)

    def number(self, relation: Relation, depth: int = 2) -> str:
        if depth == 0 or self.chance(0.55):
            return self.pick(*relation.numbers)
        a, b = self.number(relation, depth - 1), self.number(relation, depth - 1)
        return self.pick(
            f"({a} {self.pick('+', '-')} {b})",
            f"({a} {self.pick('* 4', '/ 4.0')})",
            f"{self.pick('coalesce', 'nullif', 'greatest', 'least')}({a}, {b})",
            f"abs({a})",
            f"length({self.text(relation)})",
            f"CASE WHEN {self.condition(relation, 0)} THEN {a} ELSE {b} END",
        )

    def text(self, relation: Relation) -> str:
        a, b = self.rng.choices(relation.texts, k=2)
        return self.pick(a, a, f"upper({a})", f"({a} || {b})", f"coalesce({a}, {b})")

    def condition(self, relation: Relation, depth: int = 1) -> str:
        if depth and self.chance(0.3):
            a, b = self.condition(relation, 0), self.condition(relation, 0)
            return self.pick(f"({a} AND {b})", f"({a} OR {b})", f"(NOT {a})")
        number, compare = self.number(relation, depth), self.pick("<", "<=", ">", ">=", "<>")
        choices = [
            f"({number} {compare} {self.rng.randrange(60)})",
            f"({number} {compare} {self.pick(*relation.numbers)})",
            f"({number} BETWEEN 2 AND 200)",
            f"({self.pick(*relation.texts[1:])} IS {self.pick('NULL', 'NOT NULL')})",
            f"({self.text(relation)} NOT IN ('Oslo', 'c1', 'north'))",
            f"({self.text(relation)} NOT LIKE '%1%')",
        ]
        if "orders" in relation.sources:
            choices += [f"(o.bid.offer {compare} {other})" for other in ("o.bid.reserve", "9")]
        return self.pick(*choices)

    def aggregate(self, relation: Relation) -> str:
        number, text = self.number(relation, 1), self.text(relation)
        choices = [
            f"{self.pick('sum', 'avg', 'count')}({number})",
            f"{self.pick('sum', 'stddev', 'median')}({number})",
            f"{self.pick('min', 'max')}({self.pick(number, text)})",
            f"count(DISTINCT {self.pick(number, text, relation.identity[0])})",
            f"{self.pick('sum', 'avg')}(CASE WHEN {number} > 5 THEN {number} END)",
            f"quantile_cont({number}, {self.pick('0.25', '0.5', '0.9')})",
            f"{self.pick('bool_and', 'bool_or')}({self.condition(relation, 0)})",
        ]
        if "orders" in relation.sources:
            # The identity makes the order total, so that the result does not depend on arrival.
            order = ", ".join(
                f"{column} {self.pick('ASC', 'DESC')} NULLS {self.pick('FIRST', 'LAST')}"
                for column in ["o.qty", *relation.identity]
            )
            end = self.pick("first", "last")
            choices += [
                f"{self.pick('min', 'max', 'sum')}(o.bid.offer)",
                f"{either(end + '_value', end)}({self.pick(number, text)} ORDER BY {order})",
                self.pick(f"array_agg({number}", f"string_agg({text}, ','") + f" ORDER BY {order})",
            ]
        return self.pick(*choices)
