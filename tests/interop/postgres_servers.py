"""A PostgreSQL and a Wellhead with the same tables, and the cases that all clients run on both."""

import re
from collections.abc import Callable
from contextlib import ExitStack
from datetime import datetime, timezone
from decimal import Decimal
from difflib import unified_diff
from pprint import pformat
from typing import Any, NamedTuple, TypeVar

import psycopg
import pytest
from conftest import Server, until
from sink_targets import PASSWORD, USER, Postgres

T = TypeVar("T")


class Column(NamedTuple):
    """A column of `samples`. Its three values are in PostgreSQL's text format; a null follows."""

    declaration: str
    type_name: str
    oid: int
    values: list[str]

    @property
    def name(self) -> str:
        return f"c_{self.type_name}"

    @property
    def select(self) -> str:
        return f"SELECT id, {self.name} FROM samples ORDER BY id"

    @property
    def insert(self) -> str:
        return f"INSERT INTO received (id, {self.name}) VALUES ($1, $2)"


UUIDS = [f"{d * 8}-{d * 4}-{d * 4}-{d * 4}-{d * 12}" for d in "0f"]
TIMESTAMPS = ["2024-02-29 12:34:56.789012", "1969-12-31 23:59:59.999999", "9999-12-30 00:00:00"]
INTERVALS = ["3 days 04:05:06.5", "-1 days +23:59:59.999999", "1 year 2 mons -00:00:01"]
COLUMNS = [
    Column("boolean", "bool", 16, ["t", "f", "t"]),
    Column("smallint", "int2", 21, ["7", "-32768", "32767"]),
    Column("integer", "int4", 23, ["7", "-2147483648", "2147483647"]),
    Column("bigint", "int8", 20, ["7", "-9223372036854775808", "9223372036854775807"]),
    Column("double precision", "float8", 701, ["0.1", "-1.7976931348623157e+308", "1e-07"]),
    Column("numeric(28,5)", "numeric", 1700, ["10000.50000", "-0.00001", "9" * 23 + ".99999"]),
    Column("text", "text", 25, ["tea", "", 'it\'s "blå",\t\\N\n🍵']),
    Column("varchar(5)", "varchar", 1043, ["tea", "", "blåbæ"]),
    Column("bytea", "bytea", 17, [r"\x746561", r"\x", r"\x00ff5c27"]),
    Column("uuid", "uuid", 2950, ["01234567-89ab-4cde-8f01-23456789abcd", *UUIDS]),
    # asyncpg sends the first and last dates of Python as infinities.
    Column("date", "date", 1082, ["2024-02-29", "0001-01-02", "9999-12-30"]),
    Column("time", "time", 1083, ["12:34:56.789", "00:00:00", "23:59:59.999999"]),
    Column("timestamp", "timestamp", 1114, TIMESTAMPS),
    Column("timestamptz", "timestamptz", 1184, [f"{t}+00" for t in TIMESTAMPS]),
    Column("interval", "interval", 1186, INTERVALS),
    Column("jsonb", "jsonb", 3802, ['{"b": [1, null], "aa": "å"}', "{}", "[1.5, true]"]),
    Column("bigint[]", "_int8", 1016, ["{1,2,3}", "{}", "{NULL,-9223372036854775808}"]),
    Column("text[]", "_text", 1009, ["{a,b}", "{}", r'{NULL,"NULL","","a,b","\"\\"}']),
]
DECLARATIONS = ", ".join(f"{c.name} {c.declaration}" for c in COLUMNS)
RELATIONS = ["large_orders", "orders", "received", "samples", "stock"]
ORDERS = ["id", "item", "quantity", "price", "placed"]


def literal(value: str) -> str:
    return "'" + value.replace("'", "''") + "'"


SETUP = [
    f"CREATE TABLE samples (id bigint PRIMARY KEY, {DECLARATIONS})",
    f"CREATE TABLE received (id bigint PRIMARY KEY, {DECLARATIONS})",
    *(
        f"INSERT INTO samples VALUES ({row}, {', '.join(literal(c.values[row]) for c in COLUMNS)})"
        for row in range(3)
    ),
    "INSERT INTO samples (id) VALUES (3)",
    """CREATE TABLE orders (id bigint PRIMARY KEY, item text NOT NULL DEFAULT 'tea',
        quantity integer CHECK (quantity >= 0), price numeric(8,2), placed timestamptz)""",
    "INSERT INTO orders VALUES "
    + ", ".join(
        f"({n}, '{'tea' if n % 2 else 'cake'}', {n * 10}, {n}.25, '2024-03-01 10:{n:02}:00+00')"
        for n in range(1, 11)
    ),
    "CREATE VIEW large_orders AS SELECT id, item FROM orders WHERE quantity > 70",
    """CREATE TABLE stock (id bigint PRIMARY KEY, item text NOT NULL DEFAULT 'tea',
        quantity integer CHECK (quantity >= 0))""",
]
RESET = """DELETE FROM received; DELETE FROM stock;
    INSERT INTO stock VALUES (1, 'tea', 5), (2, 'cake', 9)""".split(";")


class Inference(NamedTuple):
    """A statement with untyped parameters, their inferred types, and its first column of rows."""

    sql: str
    args: list[Any]
    types: list[str]
    expected: list[Any]

    @property
    def oids(self) -> list[int]:
        return [next(c.oid for c in COLUMNS if c.type_name == name) for name in self.types]


def ids(condition: str) -> str:
    return f"SELECT id FROM orders WHERE {condition} ORDER BY id"


LATE = datetime(2024, 3, 1, 10, 9, tzinfo=timezone.utc)
INFERENCES = {
    "key": Inference(ids("id = $1"), [3], ["int8"], [3]),
    "integer": Inference(ids("$1 < quantity"), [80], ["int4"], [9, 10]),
    "numeric": Inference(ids("price < $1"), [Decimal("2.251")], ["numeric"], [1, 2]),
    "timestamptz": Inference(ids("placed >= $1"), [LATE], ["timestamptz"], [9, 10]),
    "between": Inference(ids("id BETWEEN $1 AND $2"), [2, 3], ["int8", "int8"], [2, 3]),
    "in": Inference(ids("id IN ($1, $2)"), [2, 5], ["int8", "int8"], [2, 5]),
    "any": Inference(ids("id = ANY($1)"), [[2, 5]], ["_int8"], [2, 5]),
    "any_text": Inference(ids("item = ANY($1) AND id < 4"), [["tea"]], ["_text"], [1, 3]),
    "escape": Inference(
        ids("item LIKE $1 || '%' ESCAPE '/' AND id < 5"), ["/c"], ["text"], [2, 4]
    ),
    "like": Inference(ids("item LIKE $1 AND id < 5"), ["c%"], ["text"], [2, 4]),
    "limit": Inference(ids("id > 0") + " LIMIT $1 OFFSET $2", [2, 3], ["int8", "int8"], [4, 5]),
    "arithmetic": Inference("SELECT id * $1 AS n FROM orders WHERE id = 2", [21], ["int8"], [42]),
    "cast": Inference("SELECT $1::smallint AS n", [7], ["int2"], [7]),
    "bare": Inference("SELECT $1 AS word", ["it's"], ["text"], ["it's"]),
    "insert": Inference(
        "INSERT INTO stock VALUES ($1, $2, $3) RETURNING quantity",
        [3, "jam", 4],
        ["int8", "text", "int4"],
        [4],
    ),
    "update": Inference(
        "UPDATE stock SET quantity = $1 WHERE item = $2 RETURNING id",
        [0, "cake"],
        ["int4", "text"],
        [2],
    ),
    "delete": Inference("DELETE FROM stock WHERE id = $1 RETURNING item", [1], ["int8"], ["tea"]),
}

ERRORS = {
    "42601": "SELECT id FROM orders WHERE (",
    "42P01": "SELECT * FROM missing",
    "42703": "SELECT missing FROM orders",
    "42883": "SELECT missing(id) FROM orders",
    "22012": "SELECT 1 / (id - 1) FROM orders",
    "22P02": "SELECT item::integer FROM orders",
    "22003": "SELECT (id * 100000)::smallint FROM orders",
    "23505": "INSERT INTO stock VALUES (1, 'jam', 1)",
    "23502": "INSERT INTO stock VALUES (3, NULL, 1)",
    "23514": "UPDATE stock SET quantity = -1 WHERE id = 1",
    "42P07": "CREATE TABLE orders (id bigint PRIMARY KEY)",
    "26000": "DEALLOCATE missing",
}

#: Statements that run in this order, and the number of rows that each affects.
WRITES = {
    "INSERT INTO stock (id, quantity) VALUES (3, 1), (4, 2)": 2,
    "INSERT INTO stock VALUES (1, 'jam', 0) ON CONFLICT DO NOTHING": 0,
    "UPDATE stock SET quantity = quantity + 1 WHERE item = 'tea'": 3,
    "UPDATE stock SET quantity = 0 WHERE id = 99": 0,
    "DELETE FROM stock WHERE id > 2": 2,
}

#: Statements that run in this order, and their SQLSTATEs.
TRANSACTION = [
    ("BEGIN READ ONLY", None),
    ("SAVEPOINT first", None),
    (ERRORS["42P01"], "42P01"),
    (ids("id = 1"), "25P02"),
    ("ROLLBACK TO SAVEPOINT first", None),
    (ids("id = 1"), None),
    ("RELEASE SAVEPOINT first", None),
    ("COMMIT", None),
    ("BEGIN", None),
    (ERRORS["22012"], "22012"),
    ("COMMIT", None),
    (ids("id = 1"), None),
]

each_column = pytest.mark.parametrize("column", COLUMNS, ids=lambda column: column.type_name)
each_inference = pytest.mark.parametrize("case", INFERENCES.values(), ids=list(INFERENCES))
each_error = pytest.mark.parametrize("sqlstate", ERRORS)


def as_text(value: Any) -> str:
    return "{" + ",".join(map(str, value)) + "}" if isinstance(value, list) else str(value)


def connect(url: str) -> psycopg.Connection[Any]:
    """A connection in autocommit, whose placeholders are $1, $2 and so on."""
    return psycopg.connect(url, autocommit=True, cursor_factory=psycopg.RawCursor)


def raw_rows(cursor: psycopg.Cursor[Any]) -> list[list[bytes | None]]:
    """The values as the server sent them."""
    result = cursor.pgresult
    return [[result.get_value(r, c) for c in range(result.nfields)] for r in range(result.ntuples)]


def received(url: str, column: Column) -> list[str | None]:
    """The text of the values that `column.insert` has stored."""
    with connect(url) as connection:
        rows = raw_rows(connection.execute(f"SELECT {column.name} FROM received ORDER BY id"))
    return [None if value is None else value.decode() for (value,) in rows]


class Servers(NamedTuple):
    """The URLs of both servers."""

    postgres: str
    wellhead: str

    def execute(self, statements: list[str]) -> None:
        for url in self:
            with connect(url) as connection:
                for statement in statements:
                    connection.execute(statement)

    def compare(self, scenario: Callable[[str], T], writes: bool = False) -> T:
        """Runs a scenario on each URL, and returns the outcome, which must be the same.

        A scenario that `writes` starts from the rows of RESET.
        """
        if writes:
            self.execute(RESET)
        expected, found = scenario(self.postgres), scenario(self.wellhead)
        # Unlike ==, the representation tells 1 from True, and 1.0 from 1.00.
        lines = [pformat(outcome).splitlines() for outcome in (expected, found)]
        difference = "\n".join(unified_diff(*lines, "PostgreSQL", "Wellhead", lineterm=""))
        assert not difference, difference
        return found


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with ExitStack() as stack:
        postgres = Postgres()
        stack.callback(postgres.close)
        wellhead = Server(tmp_path_factory.mktemp("node") / "data", ["--postgres", "127.0.0.1:0"])
        stack.callback(wellhead.stop)
        announcement = re.compile(r"postgresql://127\.0\.0\.1:(\d+) serves SQL")
        port = until(lambda: announcement.search(wellhead.log_path.read_text()))[1]

        url = f"postgresql://{USER}:{PASSWORD}@127.0.0.1:{{}}/postgres"
        both = Servers(url.format(postgres.port), url.format(port))
        both.execute(SETUP + RESET)
        yield both
