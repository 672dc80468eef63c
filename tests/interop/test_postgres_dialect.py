"""The dialect `postgres` gives the values of a real PostgreSQL, or refuses the statement."""

import os

import psycopg
import pytest
import slt
from postgres_expressions import each_form
from postgres_oracle import run, same_rows, statements
from sink_targets import USER, Postgres
from testkit import first_seed

import wellhead
from wellhead._wellhead import _use_datafusion

SEED = first_seed(1)
QUERIES = statements("queries.slt")
#: A view computes this many expressions.
VIEW_COLUMNS = 60

pytestmark = pytest.mark.filterwarnings("ignore::wellhead.dbapi.Warning")


@pytest.fixture(scope="module")
def postgres():
    server = Postgres()
    yield server
    server.close()


@pytest.fixture
def oracle(postgres):
    """A connection to an empty database."""
    # Text has byte order, and letters have Unicode's cases.
    address = {"host": str(postgres.home), "port": postgres.port, "user": USER, "autocommit": True}
    with psycopg.connect(dbname="postgres", **address) as admin:
        admin.execute("DROP DATABASE IF EXISTS oracle WITH (FORCE)")
        admin.execute("CREATE DATABASE oracle TEMPLATE template0 LC_CTYPE 'C.UTF-8'")
    with psycopg.connect(dbname="oracle", options="-c TimeZone=UTC", **address) as connection:
        yield connection


@pytest.fixture
def both(oracle, tmp_path):
    """PostgreSQL's connection and ours, with the same tables."""
    with wellhead.connect(tmp_path) as db:
        for statement in statements("tables.slt"):
            oracle.execute(statement)
            db.execute(statement)
        yield oracle, db


ENGINES = pytest.mark.parametrize("engine", ["datafusion", "streams"], indirect=True)


@pytest.fixture
def engine(request):
    """A connection keeps the engine of its first query."""
    assert _use_datafusion(request.param == "datafusion"), "the module must have DataFusion"
    yield
    _use_datafusion(True)


class Tally:
    def __init__(self):
        self.equal, self.refused, self.different = [], [], []

    def add(self, statement, expected, found, in_order=False):
        if expected.error:
            # A statement that PostgreSQL cannot type may be one of our additions.
            if isinstance(expected.error, psycopg.DataError) and not found.error:
                self.different.append(f"{statement}\n  {expected.error}\n  {found.rows}")
        elif found.error:
            self.refused.append(f"{statement}\n  {found.error}")
        elif same_rows(expected.rows, found.rows, in_order):
            self.equal.append(statement)
        else:
            self.different.append(f"{statement}\n  {expected.rows}\n  {found.rows}")

    def check(self, share):
        print(f"{len(self.equal)} equal, {len(self.refused)} refused:", *self.refused, sep="\n")
        assert not self.different, "\n".join(self.different)
        assert len(self.equal) >= share * (len(self.equal) + len(self.refused)) > 0


@pytest.mark.parametrize("name", slt.FILES)
def test_the_recorded_answers_are_those_of_postgres(oracle, name):
    """WELLHEAD_REGENERATE=1 records them."""
    for file in ("tables.slt", name):
        answers = [slt.answer(oracle, psycopg.Error, record) for record in slt.read(file)]
        if os.environ.get("WELLHEAD_REGENERATE"):
            slt.write(file, answers)
        assert slt.read(file) == answers


CHANGES = """
    UPDATE orders SET amount = amount + 1, customer_id = 4, tags = '{gift}' WHERE id IN (1, 5);
    DELETE FROM orders WHERE id = 3;
    UPDATE customers SET city = 'Rome', name = 'Ann Dahl' WHERE id = 1;
    INSERT INTO customers (id, name, city) VALUES (9, 'Ed', 'Oslo');
    INSERT INTO clicks VALUES (9, '/home', '2024-03-01 10:03:00', 1), (1, '/x', '2024-02-01', 2)"""


@pytest.mark.slow
def test_everyday_queries_as_views_of_changing_tables(both):
    oracle, db = both
    before, tally, views = Tally(), Tally(), {}
    for number, query in enumerate(QUERIES):
        expected = run(oracle, query)
        names = ", ".join(f"c{at}" for at in range(len(expected.names)))
        renames = f"({names})" if len(set(expected.names)) < len(expected.names) else ""
        created = run(db, f"CREATE MATERIALIZED VIEW v{number} {renames} AS {query}")
        if created.error:
            tally.add(query, expected, created)
        else:
            views[query] = f"SELECT * FROM v{number}"
            before.add(query, expected, run(db, views[query]))

    oracle.execute(CHANGES)
    db.execute(CHANGES)
    for query, read in views.items():
        tally.add(query, run(oracle, query), run(db, read))
    assert not before.different + before.refused
    tally.check(0.85)


@pytest.mark.parametrize(
    "engine, depth, zone",
    [
        ("datafusion", 0, "UTC"),
        pytest.param("datafusion", 2, "America/New_York", marks=pytest.mark.slow),
        ("streams", 2, "America/New_York"),
    ],
    indirect=["engine"],
)
def test_drawn_expressions(engine, both, depth, zone):
    oracle, db = both
    for connection in both:
        connection.execute(f"SET TIME ZONE '{zone}'")
    tally = Tally()
    for expression in each_form(SEED, depth):
        query = f"SELECT id, {expression} FROM t"
        expected = run(oracle, query)
        tally.add(query, expected, run(db, query))
        if isinstance(expected.error, psycopg.DataError):
            query += " WHERE id = 1"
            tally.add(query, run(oracle, query), run(db, query))
    tally.check(0.9)


@pytest.mark.slow
def test_drawn_expressions_as_views(both):
    oracle, db = both
    for connection in both:
        connection.execute("SET TIME ZONE 'Europe/Oslo'")
    drawn = [e for e in each_form(SEED, 1) if not run(oracle, f"SELECT {e} FROM t").error]
    drawn = [e for e in drawn if not run(db, f"SELECT {e} FROM t").error]

    tally = Tally()
    for start in range(0, len(drawn), VIEW_COLUMNS):
        expressions = drawn[start : start + VIEW_COLUMNS]
        columns = ", ".join(f"{e} AS c{at}" for at, e in enumerate(expressions))
        db.execute(f"CREATE MATERIALIZED VIEW v{start} AS SELECT id, {columns} FROM t")
        found = run(db, f"SELECT * FROM v{start}")
        for at, expression in enumerate(expressions, 1):
            column = found._replace(rows=[(row[0], row[at]) for row in found.rows])
            tally.add(expression, run(oracle, f"SELECT id, {expression} FROM t"), column)
    tally.check(1)


@pytest.mark.slow
@ENGINES
def test_the_listener_describes_and_sends_what_a_connection_returns(engine, both, tmp_path):
    oracle, db = both
    queries = QUERIES + [f"SELECT id, {e} FROM t" for e in each_form(SEED, 0)]
    config = {"wellhead.postgres.listeners": "127.0.0.1:0"}
    with (
        wellhead.Broker(tmp_path / "served", config=config) as broker,
        psycopg.connect(broker.postgres_url, autocommit=True) as served,
    ):
        for statement in statements("tables.slt"):
            served.execute(statement)
        tally = Tally()
        for query in queries:
            found = run(served, query)
            if found.error and not run(db, query).error:
                tally.different.append(f"{query}\n  {found.error}")
            tally.add(query, run(oracle, query), found, slt.is_ordered(query))
    tally.check(0.9)
