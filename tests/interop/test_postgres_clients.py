"""psql and the Python clients get the same outcomes from PostgreSQL and from Wellhead."""

import asyncio
import csv
import io
import subprocess
from contextlib import closing, contextmanager
from decimal import Decimal

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import pandas as pd
import polars as pl
import postgres_servers
import psycopg
import psycopg2
import pytest
import sqlalchemy as sa
from conftest import need
from postgres_servers import (
    COLUMNS,
    ERRORS,
    ORDERS,
    RELATIONS,
    TRANSACTION,
    WRITES,
    as_text,
    connect,
    each_column,
    each_error,
    each_inference,
    ids,
    raw_rows,
    received,
)
from psycopg.types.json import Jsonb

servers = postgres_servers.servers

ALL_ORDERS = "SELECT * FROM orders ORDER BY id"
each_format = pytest.mark.parametrize("binary", [False, True], ids=["text", "binary"])


def with_psycopg(servers, scenario, writes=False):
    def run(url):
        with connect(url) as connection:
            return scenario(connection)

    return servers.compare(run, writes)


def described(cursor):
    """Each column's name, type OID and type modifiers, and the rows."""
    columns = [(c.name, c.type_code, c.precision, c.scale) for c in cursor.description]
    return columns, cursor.fetchall()


def sqlstate_of(call, *args, **kwargs):
    with pytest.raises(psycopg.Error) as raised:
        call(*args, **kwargs)
    return raised.value.sqlstate


@each_format
@each_column
def test_psycopg_results(servers, column, binary):
    def scenario(connection):
        cursor = connection.execute(column.select, binary=binary)
        return raw_rows(cursor), *described(cursor)

    raw, columns, rows = with_psycopg(servers, scenario)
    assert columns[1][:2] == (column.name, column.oid) and rows[3] == (3, None)
    assert binary or [value.decode() for _, value in raw[:3]] == column.values


@each_format
@each_column
def test_psycopg_parameters(servers, column, binary):
    insert = column.insert.replace("$1, $2", "%b, %b" if binary else "%t, %t")

    def scenario(url):
        with psycopg.connect(url, autocommit=True) as connection:
            for key, value in connection.execute(column.select).fetchall():
                is_json = column.type_name == "jsonb" and value is not None
                connection.execute(insert, [key, Jsonb(value) if is_json else value])
        return received(url, column)

    assert servers.compare(scenario, writes=True)[:2] == column.values[:2]


@each_column
def test_psycopg_filters_by_each_type(servers, column):
    query = f"SELECT id FROM samples WHERE {column.name} = $1"
    assert with_psycopg(servers, lambda c: c.execute(query, [column.values[1]]).fetchall()) == [
        (1,)
    ]


@each_inference
def test_psycopg_untyped_parameters(servers, case):
    args = [as_text(value) for value in case.args]
    _, rows = with_psycopg(servers, lambda c: described(c.execute(case.sql, args)), writes=True)
    assert [row[0] for row in rows] == case.expected


@pytest.mark.parametrize(
    "expression, oid",
    [
        ("1", 23),
        ("3000000000", 20),
        ("1.50", 1700),
        ("'tea'", 25),
        ("NULL", 25),
        ("count(*)", 20),
        ("sum(quantity)", 20),
        ("sum(price)", 1700),
        ("avg(quantity::double precision)", 701),
        ("max(placed) - min(placed)", 1186),
        ("max(placed)::date", 1082),
        ("bool_and(id > 0)", 16),
        ("array_agg(id ORDER BY id)", 1016),
    ],
)
def test_psycopg_computed_types(servers, expression, oid):
    def scenario(connection):
        cursor = connection.execute(f"SELECT {expression} AS value FROM orders LIMIT 1")
        return cursor.description[0].type_code, raw_rows(cursor)

    assert with_psycopg(servers, scenario)[0] == oid


def test_psycopg_prepared_statement_in_alternating_formats(servers):
    def scenario(connection):
        query = "SELECT * FROM orders WHERE id = $1"
        cursors = [connection.execute(query, [n], prepare=True, binary=n % 2) for n in range(1, 11)]
        return [cursor.fetchone() for cursor in cursors]

    assert [row[2] for row in with_psycopg(servers, scenario)] == list(range(10, 101, 10))


@pytest.mark.parametrize("sql", [ids("id = 99"), "", "-- comment"], ids=["rows", "text", "comment"])
@each_format
def test_psycopg_empty(servers, sql, binary):
    def scenario(connection):
        cursor = connection.execute(sql, binary=binary)
        return (
            cursor.pgresult.status,
            cursor.statusmessage,
            cursor.pgresult.nfields,
            raw_rows(cursor),
        )

    assert with_psycopg(servers, scenario)[3] == []


def test_psycopg_several_statements_in_one_query(servers):
    def scenario(connection):
        cursor = connection.execute(f"{ids('id = 1')}; SELECT ';' AS separator")
        return [result.fetchall() for result in cursor.results()]

    assert with_psycopg(servers, scenario) == [[(1,)], [(";",)]]


def test_psycopg_error_in_a_pipeline(servers):
    def scenario(connection):
        libpq = connection.pgconn
        libpq.enter_pipeline_mode()
        for sql in (ids("id = 1"), ERRORS["22012"], ids("id = 2")):
            libpq.send_query_params(sql.encode(), None)
        libpq.pipeline_sync()
        # A null follows the result of each statement.
        results = filter(None, [libpq.get_result() for _ in range(7)])
        statuses = [psycopg.pq.ExecStatus(result.status).name for result in results]
        libpq.exit_pipeline_mode()
        return statuses, connection.execute(ids("id = 3")).fetchall()

    statuses = ["TUPLES_OK", "FATAL_ERROR", "PIPELINE_ABORTED", "PIPELINE_SYNC"]
    assert with_psycopg(servers, scenario) == (statuses, [(3,)])


def test_psycopg_command_tags(servers):
    statements = [*WRITES, "CREATE TABLE notes (id bigint)", "DROP TABLE notes", ALL_ORDERS]
    tags = with_psycopg(servers, lambda c: [c.execute(s).statusmessage for s in statements], True)
    assert (tags[0], tags[-1]) == ("INSERT 0 2", "SELECT 10")


def test_psycopg_executemany(servers):
    def scenario(connection):
        cursor = connection.cursor()
        insert = "INSERT INTO stock (id) VALUES ($1) RETURNING *"
        cursor.executemany(insert, [[3], [4]], returning=True)
        return [result.fetchone() for result in cursor.results()]

    assert with_psycopg(servers, scenario, writes=True) == [(3, "tea", None), (4, "tea", None)]


def test_psycopg_transaction_states(servers):
    def step(connection, sql):
        try:
            outcome = None, connection.execute(sql).statusmessage
        except psycopg.Error as e:
            outcome = e.sqlstate, None
        return *outcome, connection.info.transaction_status.name

    steps = with_psycopg(servers, lambda c: [step(c, sql) for sql, _ in TRANSACTION])
    assert [step[0] for step in steps] == [sqlstate for _, sqlstate in TRANSACTION]
    assert steps[-2] == (None, "ROLLBACK", "IDLE")


@pytest.mark.parametrize(
    "name, value",
    [("TimeZone", "Europe/Oslo"), ("application_name", "report"), ("statement_timeout", "90s")],
)
def test_psycopg_set_show_and_reset(servers, name, value):
    def scenario(connection):
        states = []
        for sql in (f"SET {name} = '{value}'", f"RESET {name}"):
            tag = connection.execute(sql).statusmessage
            shown = described(connection.execute(f"SHOW {name}"))
            states.append((tag, *shown, connection.info.parameter_status(name)))
        return states

    assert with_psycopg(servers, scenario)[0][2] == [(value,)]


def test_psycopg_time_zone(servers):
    def scenario(connection):
        connection.execute("SET TIME ZONE 'Asia/Kolkata'")
        query = "SELECT placed, placed::timestamp AS wall FROM orders WHERE placed = $1"
        return raw_rows(connection.execute(query, ["2024-03-01 15:31:00"]))

    assert with_psycopg(servers, scenario) == [
        [b"2024-03-01 15:31:00+05:30", b"2024-03-01 15:31:00"]
    ]


@pytest.mark.parametrize(
    "options, start",
    [
        ("", b"0\tt\t7\t"),
        ("(FORMAT csv)", b"0,t,7,"),
        ("WITH CSV HEADER", b"id,c_bool,"),
        ("(FORMAT binary)", b"PGCOPY\n"),
    ],
    ids=["text", "csv", "header", "binary"],
)
def test_psycopg_copy(servers, options, start):
    def scenario(connection):
        cursor = connection.cursor()
        with cursor.copy(f"COPY (SELECT * FROM samples ORDER BY id) TO STDOUT {options}") as copy:
            return b"".join(copy), cursor.rowcount

    data, count = with_psycopg(servers, scenario)
    assert data.startswith(start) and count == 4


def test_psycopg_materialized_view_equals_a_plain_view(servers):
    def scenario(url):
        kind = "MATERIALIZED VIEW" if url == servers.wellhead else "VIEW"
        query = "SELECT item, count(*) AS n, sum(quantity) AS total FROM stock GROUP BY item"
        with connect(url) as connection:
            connection.execute(f"CREATE {kind} totals AS {query}")
            try:
                states = []
                for write in WRITES:
                    connection.execute(write)
                    states.append(described(connection.execute("SELECT * FROM totals ORDER BY 1")))
                lookup = connection.execute("SELECT * FROM totals WHERE item = $1", ["tea"])
                return states, lookup.fetchall()
            finally:
                connection.execute(f"DROP {kind} totals")

    assert servers.compare(scenario, writes=True)[1] == [("tea", 1, 6)]


@each_error
def test_psycopg_errors(servers, sqlstate):
    def scenario(connection):
        found = sqlstate_of(connection.execute, ERRORS[sqlstate])
        return found, connection.execute(ids("id = 1")).fetchall()

    assert with_psycopg(servers, scenario, writes=True) == (sqlstate, [(1,)])


@pytest.mark.parametrize("value, sqlstate", [("tea", "22P02"), ("3000000000", "22003")])
def test_psycopg_invalid_parameter(servers, value, sqlstate):
    query = ids("quantity = $1")
    assert with_psycopg(servers, lambda c: sqlstate_of(c.execute, query, [value])) == sqlstate


def test_psycopg_unknown_prepared_statement(servers):
    def scenario(connection):
        result = connection.pgconn.exec_prepared(b"missing", [])
        return result.error_field(psycopg.pq.DiagnosticField.SQLSTATE)

    assert with_psycopg(servers, scenario) == b"26000"


def test_psycopg_statement_timeout(servers):
    # No server visits 10^12 combinations within the timeout.
    tables = ", ".join(f"orders t{n}" for n in range(12))
    total = " + ".join(f"t{n}.id" for n in range(12))

    def scenario(connection):
        connection.execute("SET statement_timeout = 200")
        return sqlstate_of(connection.execute, f"SELECT max({total}) FROM {tables}")

    assert with_psycopg(servers, scenario) == "57014"


@contextmanager
def psycopg2_cursor(url, autocommit=True):
    with closing(psycopg2.connect(url)) as connection:
        connection.autocommit = autocommit
        yield connection.cursor()


@each_column
def test_psycopg2_results(servers, column):
    def scenario(url):
        with psycopg2_cursor(url, autocommit=False) as cursor:
            cursor.execute(column.select)
            columns, rows = described(cursor)
            cursor.connection.reset()
        return columns, [bytes(v) if isinstance(v, memoryview) else v for _, v in rows]

    columns, values = servers.compare(scenario)
    assert columns[1][1] == column.oid and values[3] is None


@each_column
def test_psycopg2_parameters(servers, column):
    def scenario(url):
        with psycopg2_cursor(url) as cursor:
            cursor.execute(column.select)
            rows = cursor.fetchall()
            if column.type_name == "jsonb":
                rows = enumerate(column.values)
            cursor.executemany(column.insert.replace("$1, $2", "%s, %s"), rows)
        return received(url, column)

    assert servers.compare(scenario, writes=True)[:2] == column.values[:2]


def with_asyncpg(servers, scenario, writes=False):
    """Runs a scenario on a pool's connection, whose release resets the session."""

    async def run(url):
        async with asyncpg.create_pool(url, min_size=1, max_size=1, command_timeout=60) as pool:
            async with pool.acquire() as connection:
                return await scenario(connection)

    return servers.compare(lambda url: asyncio.run(run(url)), writes)


@each_column
def test_asyncpg_results(servers, column):
    async def scenario(connection):
        statement = await connection.prepare(column.select)
        return statement.get_attributes(), [tuple(row) for row in await statement.fetch()]

    attributes, rows = with_asyncpg(servers, scenario)
    assert attributes[1].type.oid == column.oid and rows[3] == (3, None)


@each_column
def test_asyncpg_parameters(servers, column):
    async def scenario(connection):
        await connection.executemany(column.insert, await connection.fetch(column.select))

    with_asyncpg(servers, scenario, writes=True)
    assert servers.compare(lambda url: received(url, column))[:2] == column.values[:2]


@each_inference
def test_asyncpg_untyped_parameters(servers, case):
    async def scenario(connection):
        statement = await connection.prepare(case.sql)
        values = [row[0] for row in await statement.fetch(*case.args)]
        return [t.oid for t in statement.get_parameters()], values, statement.get_statusmsg()

    assert with_asyncpg(servers, scenario, writes=True)[:2] == (case.oids, case.expected)


@pytest.mark.parametrize(
    "expression, args",
    [
        ("date_trunc($1, placed)", ["hour"]),
        ("date_trunc($1::varchar, placed)", ["hour"]),
        ("date_part($1, placed)", ["minute"]),
        ("(SELECT string_agg(item, $1 ORDER BY id) FROM orders)", ["+"]),
        ("ntile($1) OVER (ORDER BY id)", [3]),
        ("lag(id, $1) OVER (ORDER BY id)", [2]),
        ("max(id) OVER (ORDER BY id ROWS BETWEEN $1 PRECEDING AND $2 FOLLOWING)", [1, 2]),
        ("(SELECT count(*) FROM (SELECT id FROM orders LIMIT $1) AS few)", [None]),
        ("(ARRAY[id, 0])[$1]", [1]),
        ("jsonb_build_object(item, 1) ? $1", ["tea"]),
        ("(SELECT max(column1) FROM (VALUES ($1::int), ($2)) AS given)", [9, 10]),
        ("$1::numeric[]", [[Decimal("1e-20"), None, Decimal("0.12345678901234567891")]]),
        ("*, $1::numeric, $2, count(*) OVER ()", [Decimal("1.5"), "x"]),
    ],
)
def test_asyncpg_placeholders_in_expressions(servers, expression, args):
    async def scenario(connection):
        rows = await connection.fetch(f"SELECT {expression} FROM orders ORDER BY id", *args)
        return [tuple(row) for row in rows]

    assert len(with_asyncpg(servers, scenario)) == 10


@pytest.mark.parametrize("element", ["c_uuid", "c_numeric"])
def test_asyncpg_introspects_array_types(servers, element):
    query = f"SELECT ARRAY[{element}] AS a FROM samples WHERE id = 0"
    (value,) = with_asyncpg(servers, lambda connection: connection.fetchval(query))
    assert [str(value)] == [c.values[0] for c in COLUMNS if c.name == element]


def test_asyncpg_prepared_statement(servers):
    async def scenario(connection):
        statement = await connection.prepare("SELECT price FROM orders WHERE id = $1")
        return [await statement.fetchval(n) for n in range(1, 11)]

    assert with_asyncpg(servers, scenario) == [Decimal(f"{n}.25") for n in range(1, 11)]


def test_asyncpg_interleaved_cursors(servers):
    async def scenario(connection):
        async with connection.transaction(readonly=True):
            cursors = [await connection.cursor(ids("id > $1"), start) for start in (0, 4)]
            return [[row[0] for row in await c.fetch(3)] for _ in range(4) for c in cursors]

    pages = [[1, 2, 3], [5, 6, 7], [4, 5, 6], [8, 9, 10], [7, 8, 9], [], [10], []]
    assert with_asyncpg(servers, scenario) == pages


def test_asyncpg_pool_resets_the_session(servers):
    async def scenario(url):
        zones = []
        async with asyncpg.create_pool(url, min_size=1, max_size=1, command_timeout=60) as pool:
            async with pool.acquire() as connection:
                await connection.execute("SET TIME ZONE 'Europe/Oslo'")
                zones.append(await connection.fetchval("SHOW TimeZone"))
            return [*zones, await pool.fetchval("SHOW TimeZone")]

    assert servers.compare(lambda url: asyncio.run(scenario(url))) == ["Europe/Oslo", "UTC"]


@each_error
def test_asyncpg_errors(servers, sqlstate):
    async def scenario(connection):
        with pytest.raises(asyncpg.PostgresError) as raised:
            await connection.fetch(ERRORS[sqlstate])
        return raised.value.sqlstate, await connection.fetchval(ids("id = 1"))

    assert with_asyncpg(servers, scenario, writes=True) == (sqlstate, 1)


def engine(url, driver="psycopg"):
    return sa.create_engine(url.replace(":", f"+{driver}:", 1), poolclass=sa.NullPool)


def reflected(inspector, table):
    return [(c["name"], repr(c["type"]), c["nullable"]) for c in inspector.get_columns(table)]


INSPECTIONS = {
    "get_table_names": (lambda i: sorted(i.get_table_names()), RELATIONS[1:]),
    "get_view_names": (lambda i: i.get_view_names(), ["large_orders"]),
    "get_schema_names": (lambda i: i.get_schema_names(), ["information_schema", "public"]),
    "has_table": (lambda i: [i.has_table("orders"), i.has_table("missing")], [True, False]),
    "get_columns": (lambda i: reflected(i, "orders"), [("id", "BIGINT()", False)]),
    "get_columns_of_each_type": (lambda i: reflected(i, "samples"), [("id", "BIGINT()", False)]),
    "get_columns_of_a_view": (lambda i: reflected(i, "large_orders"), [("id", "BIGINT()", True)]),
    "get_pk_constraint": (lambda i: i.get_pk_constraint("orders")["constrained_columns"], ["id"]),
}


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
@pytest.mark.parametrize("call", INSPECTIONS)
def test_sqlalchemy_inspection(servers, call, driver):
    inspect, start = INSPECTIONS[call]
    found = servers.compare(lambda url: inspect(sa.inspect(engine(url, driver))))
    assert found[: len(start)] == start


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_sqlalchemy_query(servers, driver):
    orders = sa.table("orders", sa.column("id", sa.BigInteger), sa.column("item", sa.Text))
    query = sa.select(orders).where(orders.c.id.in_([2, 3, 4])).order_by(orders.c.id).limit(2)

    def scenario(url):
        with engine(url, driver).begin() as connection, connection.begin_nested():
            return [tuple(row) for row in connection.execute(query)]

    assert servers.compare(scenario) == [(2, "cake"), (3, "tea")]


@pytest.mark.parametrize("table, rows", [("orders", 10), ("samples", 4)])
@pytest.mark.parametrize("function", ["read_sql", "read_sql_table"])
def test_pandas(servers, function, table, rows):
    source = f"SELECT * FROM {table}" if function == "read_sql" else table

    def scenario(url):
        frame = getattr(pd, function)(source, engine(url)).sort_values("id")
        return frame.dtypes.to_dict(), frame.to_dict("list")

    dtypes, values = servers.compare(scenario)
    assert dtypes["id"] == "int64" and len(values["id"]) == rows


@each_column
def test_polars_adbc(servers, column):
    def scenario(url):
        # Polars cannot import Arrow's intervals, so ADBC reads those by itself.
        if column.type_name == "interval":
            with adbc.connect(url) as connection, connection.cursor() as cursor:
                cursor.execute(column.select)
                return cursor.description, cursor.fetchall()
        frame = pl.read_database_uri(column.select, url, engine="adbc")
        return frame.schema, frame.rows()

    assert servers.compare(scenario)[1][3] == (3, None)


def test_polars_read_database(servers):
    def scenario(url):
        frame = pl.read_database(ALL_ORDERS, engine(url))
        return frame.schema, frame.rows()

    schema, rows = servers.compare(scenario)
    assert schema.names() == ORDERS and rows[9][:4] == (10, "cake", 100, Decimal("10.25"))


def psql(url, command, *options):
    arguments = [need("psql"), "-X", *options, "-c", command, url]
    environment = {"PGCLIENTENCODING": "UTF8"}
    done = subprocess.run(arguments, capture_output=True, env=environment, timeout=60)
    assert (done.returncode, done.stderr.decode()) == (0, "")
    return done.stdout.decode()


def psql_rows(url, command, *headers):
    rows = csv.DictReader(io.StringIO(psql(url, command, "--csv")))
    return [tuple(row[header] for header in headers) for row in rows]


def test_psql_prints_each_type(servers):
    printed = servers.compare(lambda url: psql(url, "SELECT * FROM samples ORDER BY id"))
    assert "(4 rows)" in printed


@pytest.mark.parametrize(
    "command, names", [(r"\dt", RELATIONS[1:]), (r"\d", RELATIONS), (r"\dv", RELATIONS[:1])]
)
def test_psql_lists_relations(servers, command, names):
    rows = servers.compare(lambda url: psql_rows(url, command, "Name", "Schema", "Type"))
    assert [row[0] for row in rows] == names


@pytest.mark.parametrize(
    "name, second",
    [
        ("orders", ("item", "text", "not null")),
        ("samples", ("c_bool", "boolean", "")),
        ("large_orders", ("item", "text", "")),
    ],
    ids=["orders", "samples", "view"],
)
def test_psql_describes_a_relation(servers, name, second):
    rows = servers.compare(lambda url: psql_rows(url, rf"\d {name}", "Column", "Type", "Nullable"))
    assert rows[1] == second


@pytest.mark.parametrize("command, name", [(r"\dn", "public"), (r"\l", "postgres")])
def test_psql_lists_schemas_and_databases(servers, command, name):
    assert servers.compare(lambda url: psql_rows(url, command, "Name").count((name,))) == 1
