"""Draws schemas, rows and chains of standard SQL queries. DuckDB runs the same text."""

import itertools
import random
from dataclasses import dataclass

#: Each domain's SQL type and values. Few values make groups and joins meet.
DOMAINS = {
    "int": ("bigint", [-2, 0, 1, 2, 3, 7]),
    # These are all the same float.
    "id": ("bigint", [1712238412889623559 + n for n in range(4)]),
    "text": ("varchar", ["", "a", "A", "ab", "null", "é"]),
    "money": ("decimal(12,2)", ["0.00", "0.10", "1.00", "-2.50", "1999.99"]),
    "date": ("date", ["1969-12-31", "2024-01-31", "2024-02-29", "2024-03-01"]),
}
#: Scalar expressions by the domain of their result. A field names the domain of an operand.
FORMS = {
    "int": ["{int} + {int}", "{int} * 2", "length({text})", "{date} - {date}", "{id} % 5"],
    "id": ["{id} + 1"],
    "text": ["upper({text})", "{text} || {text}", "CAST({date} AS varchar)"],
    "money": ["{money} + {money}", "{money} * 3", "CAST({int} AS decimal(12,2))"],
    "date": ["{date} - 30", "CAST({date} + INTERVAL '1' MONTH AS date)"],
}
COMPARISONS = ["=", "<>", "<", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"]
FRAMES = [
    "",
    "ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING",
    "ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
    "GROUPS BETWEEN 1 PRECEDING AND CURRENT ROW",
]
SET_OPERATIONS = ["UNION", "UNION ALL", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL"]


@dataclass
class Relation:
    #: A name, or a query in parentheses.
    sql: str
    #: The domain of each column.
    columns: dict[str, str]


class Operands:
    """Draws a new operand for each field of a form."""

    def __init__(self, draw):
        self.draw = draw

    def __getitem__(self, domain):
        return self.draw(domain)


class Generator:
    """A scope maps qualified columns to their domains. An item is an expression and its domain."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.aliases = (f"r{n}" for n in itertools.count())
        #: What the next query may read.
        self.readable = []

    def pick(self, choices):
        return self.random.choice(list(choices))

    def chance(self, probability):
        return self.random.random() < probability

    def input(self, name):
        domains = ["int", "text", *self.random.sample(list(DOMAINS), 3)]
        return Relation(name, {"k": "int"} | {f"c{i}": d for i, d in enumerate(domains)})

    def row(self, relation):
        return {
            name: None if self.chance(0.2) else self.pick(DOMAINS[domain][1])
            for name, domain in relation.columns.items()
            if name != "k"
        }

    # ---- Expressions

    def literal(self, domain):
        form = {"text": "'{}'", "date": "DATE '{}'", "money": "CAST({} AS decimal(12,2))"}
        return form.get(domain, "({})").format(self.pick(DOMAINS[domain][1]))

    def column(self, scope, domain):
        return self.pick([c for c, d in scope.items() if d == domain] or [self.literal(domain)])

    def value(self, scope, domain):
        if self.chance(0.7):
            return self.column(scope, domain)
        same = f"{{{domain}}}"
        general = [
            f"coalesce({same}, {self.literal(domain)})",
            f"CASE WHEN {self.comparison(scope, {})} THEN {same} END",
        ]
        form = self.pick(FORMS[domain] + general)
        return f"({form.format_map(Operands(lambda d: self.column(scope, d)))})"

    def items(self, scope, most=3):
        domains = [self.pick(scope.values()) for _ in range(self.random.randint(1, most))]
        return [(self.value(scope, domain), domain) for domain in domains]

    def comparison(self, left, right, operators=COMPARISONS):
        shared = [(c, d) for c, d in left.items() if d in right.values()]
        column, domain = self.pick(shared or left.items())
        return f"({column} {self.pick(operators)} {self.column(right, domain)})"

    def aggregate(self, scope):
        domain = self.pick(scope.values())
        value = self.column(scope, domain)
        counts = ["count(*)", f"count({value})", f"count(DISTINCT {value})"]
        functions = ["min", "max"] + ["sum", "sum"] * (domain in ("int", "money"))
        others = [(f"{function}({value})", domain) for function in functions]
        return self.pick([(count, "int") for count in counts] + others)

    def subquery(self, outer):
        """The FROM and WHERE of a subquery, and its own scope."""
        source, scope = self.source(0)
        correlated = outer if self.chance(0.7) else {}
        condition = self.comparison(scope, correlated, ["=", "=", "=", *COMPARISONS])
        return f"FROM {source} WHERE {condition}", scope

    def scalar_subquery(self, outer):
        clauses, scope = self.subquery(outer)
        aggregate, domain = self.aggregate(scope)
        return f"(SELECT {aggregate} {clauses})", domain

    def condition(self, scope):
        negation = self.pick(["", "NOT "])
        match self.pick(["compare", "null", "exists", "in", "scalar", "or"]):
            case "compare":
                return self.comparison(scope, {})
            case "null":
                return f"{self.pick(scope)} IS {negation}NULL"
            case "exists":
                return f"{negation}EXISTS (SELECT 1 {self.subquery(scope)[0]})"
            case "in":
                clauses, inner = self.subquery(scope)
                column, domain = self.pick(inner.items())
                return f"{self.column(scope, domain)} {negation}IN (SELECT {column} {clauses})"
            case "scalar":
                subquery, domain = self.scalar_subquery(scope)
                return f"{self.column(scope, domain)} {self.pick(['<=', '>', '='])} {subquery}"
        return f"{negation}({self.comparison(scope, {})} OR {self.condition(scope)})"

    # ---- Queries

    def source(self, depth):
        nested = depth > 0 and self.chance(0.5)
        relation = self.query(depth - 1) if nested else self.pick(self.readable)
        alias = next(self.aliases)
        return f"{relation.sql} {alias}", {f"{alias}.{c}": d for c, d in relation.columns.items()}

    def query(self, depth):
        shapes = [self.filter, self.filter, self.join, self.group, self.window, self.set_operation]
        return self.pick(shapes)(*self.source(depth), depth)

    def edit(self, query):
        """Another query that has at least these columns, so that its dependents stay valid."""
        if self.chance(0.4):
            source = self.pick(r for r in self.readable if f"FROM {r.sql} " in query.sql)
            rows = f"(SELECT * FROM {source.sql} WHERE {self.comparison(source.columns, {})})"
            filtered = query.sql.replace(f"FROM {source.sql} ", f"FROM {rows} ")
            return Relation(filtered, query.columns)
        base = query if self.chance(0.7) else self.query(0)
        alias = next(self.aliases)
        scope = {f"{alias}.{c}": d for c, d in base.columns.items()}
        items = [(self.value(scope, domain), domain) for domain in query.columns.values()]
        items += self.items(scope, 1) * self.chance(0.4)
        where = f" WHERE {self.comparison(scope, {})}" * self.chance(0.5)
        return select(items, f"FROM {base.sql} {alias}{where}")

    def filter(self, source, scope, _depth):
        items = self.items(scope) + [self.scalar_subquery(scope)] * self.chance(0.3)
        distinct = "DISTINCT " * self.chance(0.25)
        return select(items, f"FROM {source} WHERE {self.condition(scope)}", distinct)

    def join(self, left, scope, depth):
        right, others = self.source(depth)
        on = self.comparison(scope, others, ["="])
        if self.chance(0.4):
            on += f" AND {self.comparison(scope, others)}"
        kind = self.pick(["INNER", "LEFT", "RIGHT", "FULL"])
        items = self.items(scope, 2) + self.items(others, 2)
        return select(items, f"FROM {left} {kind} JOIN {right} ON {on}")

    def group(self, source, scope, _depth):
        keys = self.random.sample(list(scope.items()), self.random.randint(0, min(2, len(scope))))
        clauses = f"FROM {source}" + f" WHERE {self.comparison(scope, {})}" * self.chance(0.4)
        if keys:
            form = self.pick(["{}", "{}", "ROLLUP ({})", "CUBE ({})"])
            clauses += " GROUP BY " + form.format(", ".join(column for column, _ in keys))
        clauses += " HAVING count(*) <> 2" * self.chance(0.2)
        return select([*keys, self.aggregate(scope), self.aggregate(scope)], clauses)

    def window(self, source, scope, _depth):
        # Rows that tie in all columns are interchangeable, so the result is deterministic.
        order = ", ".join(
            f"{column} {self.pick(['ASC', 'DESC'])} NULLS {self.pick(['FIRST', 'LAST'])}"
            for column in self.random.sample(list(scope), len(scope))
        )
        if self.chance(0.2):
            return select(self.items(scope), f"FROM {source} ORDER BY {order} LIMIT 3")
        over = f"PARTITION BY {self.pick(scope)} " * self.chance(0.7) + f"ORDER BY {order}"
        (column, domain), frame = self.pick(scope.items()), self.pick(FRAMES)
        calls = [
            (f"{self.pick(['row_number()', 'rank()', 'ntile(2)'])} OVER ({over})", "int"),
            (f"{self.pick(['lag', 'lead'])}({column}) OVER ({over})", domain),
            (f"{self.pick(['max', 'last_value'])}({column}) OVER ({over} {frame})", domain),
            (f"count({column}) OVER ({over} {frame})", "int"),
        ]
        return select([*self.items(scope, 2), self.pick(calls)], f"FROM {source}")

    def set_operation(self, source, scope, depth):
        left = select(self.items(scope, 2), f"FROM {source}")
        source, scope = self.source(depth)
        right = select([(self.value(scope, d), d) for d in left.columns.values()], f"FROM {source}")
        operation = self.pick(SET_OPERATIONS)
        return Relation(f"({left.sql[1:-1]} {operation} {right.sql[1:-1]})", left.columns)


def select(items, clauses, quantifier=""):
    listed = ", ".join(f"{value} AS c{i}" for i, (value, _) in enumerate(items))
    columns = {f"c{i}": domain for i, (_, domain) in enumerate(items)}
    return Relation(f"(SELECT {quantifier}{listed} {clauses})", columns)
