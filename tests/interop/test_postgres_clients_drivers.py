"""pgx and JDBC get the same outcomes from PostgreSQL and from Wellhead.

Their programs, in pgx/ and java/jdbc/, answer a call with a result for each of its statements.
"""

import json
import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import postgres_servers
import pytest
from clients import build
from conftest import REPO, need
from jvm import FAST, dependencies
from postgres_servers import (
    ERRORS,
    ORDERS,
    RELATIONS,
    TRANSACTION,
    WRITES,
    as_text,
    each_column,
    each_error,
    each_inference,
    ids,
    received,
)

servers = postgres_servers.servers

HERE = Path(__file__).resolve().parent
#: The URL parameters that select each driver's protocol and formats.
MODES = {
    "pgx": "default_query_exec_mode=cache_statement",
    "pgx_simple": "default_query_exec_mode=simple_protocol",
    "jdbc": "prepareThreshold=5",
    "jdbc_binary": "prepareThreshold=-1",
}
each_mode = pytest.mark.parametrize("driver", MODES, indirect=True)
each_driver = pytest.mark.parametrize("driver", ["pgx", "jdbc"], indirect=True)
only_pgx = pytest.mark.parametrize("driver", ["pgx"], indirect=True)
only_jdbc = pytest.mark.parametrize("driver", ["jdbc"], indirect=True)


@contextmanager
def started(*command):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=os.environ | {"TZ": "UTC"}, **pipes) as process:
        yield process


@pytest.fixture(scope="module")
def pgx():
    path = REPO / "build" / "interop-pgx"
    command = ["go", "build", "-o", str(path), "."]
    with started(build("go", path, command, HERE / "pgx", {"CGO_ENABLED": "0"})) as process:
        yield process


@pytest.fixture(scope="module")
def jdbc():
    folder = HERE / "java" / "jdbc"
    jars = dependencies("jdbc", folder / "pom.xml")
    with started(need("java"), *FAST, "-cp", f"{jars}/*", folder / "JdbcClient.java") as process:
        yield process


class Driver:
    def __init__(self, mode, process):
        self.mode, self.process, self.is_jdbc = mode, process, mode.startswith("jdbc")

    def call(self, url, call, *statements, zone="UTC"):
        """A statement is its SQL, or a tuple of that and its arguments. `zone` is the JVM's."""
        statements = [(s,) if isinstance(s, str) else s for s in statements]
        if self.is_jdbc:
            parts = urlsplit(url)
            url = f"jdbc:postgresql://{parts.hostname}:{parts.port}{parts.path}?socketTimeout=60"
            url += f"&user={parts.username}&password={parts.password}&{MODES[self.mode]}"
            statements = [(re.sub(r"\$\d", "?", s), *map(as_text, a)) for s, *a in statements]
        else:
            url += f"?{MODES[self.mode]}"
        statements = [{"sql": sql, "args": args} for sql, *args in statements]
        request = {"url": url, "call": call, "zone": zone, "statements": statements}
        self.process.stdin.write(json.dumps(request, default=str).encode() + b"\n")
        self.process.stdin.flush()
        line = self.process.stdout.readline()
        assert line, f"the program exited with {self.process.wait(30)}"
        results = json.loads(line)
        assert isinstance(results, list), results["failure"]
        return results


@pytest.fixture
def driver(request):
    return Driver(request.param, request.getfixturevalue(request.param.partition("_")[0]))


@pytest.fixture
def compare(servers, driver):
    def run(call, *statements, writes=False, **options):
        return servers.compare(lambda url: driver.call(url, call, *statements, **options), writes)

    return run


@each_column
@each_mode
def test_results(compare, driver, column):
    (result,) = compare("execute", column.select)
    assert result["types"][1] == (column.type_name if driver.is_jdbc else column.oid)
    assert result["rows"][3] == [3, None]


@each_column
@pytest.mark.parametrize("driver", ["pgx", "jdbc", "jdbc_binary"], indirect=True)
def test_parameters(servers, compare, column):
    results = compare("transfer", column.select, column.insert, writes=True)
    assert [result["count"] for result in results] == [1, 1, 1, 1]
    assert servers.compare(lambda url: received(url, column)) == [*column.values, None]


@each_inference
@each_driver
def test_untyped_parameters(compare, driver, case):
    (result,) = compare("infer", (case.sql, *case.args), writes=True)
    assert result["parameters"] == (case.types if driver.is_jdbc else case.oids)
    assert [row[0] for row in result["rows"]] == case.expected


@each_mode
def test_ten_executions(compare):
    """JDBC names a statement at its fifth execution, and then asks for binary results."""
    results = compare("execute", *[("SELECT * FROM orders WHERE id = $1", n) for n in range(1, 11)])
    assert [result["rows"][0][3] for result in results] == [n + 0.25 for n in range(1, 11)]


@each_driver
def test_write_counts(compare):
    results = compare("execute", *WRITES, writes=True)
    assert [result["count"] for result in results] == list(WRITES.values())


@each_driver
def test_transaction_states(compare):
    results = compare("execute", *(sql for sql, _ in TRANSACTION[:8]))
    assert [result.get("sqlstate") for result in results] == [code for _, code in TRANSACTION[:8]]


@each_error
@each_driver
def test_errors(compare, sqlstate):
    failed, following = compare("execute", ERRORS[sqlstate], ids("id = 1"), writes=True)
    assert (failed["sqlstate"], following["rows"]) == (sqlstate, [[1]])


@only_pgx
def test_error_in_a_batch_of_queries(compare):
    divide = "SELECT 10 / (id - 2) AS n FROM orders WHERE id = $1"
    results = compare("batch", (divide, 1), (divide, 2), (divide, 3), ids("id = 4"))
    outcomes = [result.get("sqlstate") or result["rows"] for result in results]
    assert outcomes == [[[-10]], "22012", "22012", [[4]]]


@pytest.mark.parametrize(
    "keys, outcome",
    [([3, 4], {"counts": [1, 1]}), ([1, 3], {"sqlstate": "23505"})],
    ids=["success", "error"],
)
@only_jdbc
def test_batch_of_inserts(compare, keys, outcome):
    inserts = [("INSERT INTO stock (id) VALUES ($1)", key) for key in keys]
    assert compare("batch", *inserts, writes=True) == [outcome, {"valid": True}]
    stored = compare("execute", "SELECT count(*) FROM stock")[0]["rows"]
    assert stored == [[4 if "counts" in outcome else 2]]


@each_column
@only_pgx
def test_database_sql(compare, column):
    query = f"SELECT id, {column.name} FROM samples WHERE id >= $1 ORDER BY id"
    (result,) = compare("database/sql", (query, 0))
    assert result["types"] == ["INT8", column.type_name.upper()] and result["rows"][3] == [3, None]


@pytest.mark.parametrize("driver", ["jdbc", "jdbc_binary"], indirect=True)
def test_fetch_size(compare):
    (result,) = compare("fetch", "SELECT * FROM orders ORDER BY id")
    assert [row[0] for row in result["rows"]] == list(range(1, 11))


@only_jdbc
def test_session_has_the_time_zone_of_the_jvm(compare):
    query = "SELECT placed::text FROM orders WHERE id = 1"
    zone, placed = compare("execute", "SHOW TimeZone", query, zone="Europe/Oslo")
    assert (zone["rows"], placed["rows"]) == ([["Europe/Oslo"]], [["2024-03-01 11:01:00+01"]])


COLUMN_FIELDS = "COLUMN_NAME DATA_TYPE TYPE_NAME COLUMN_SIZE DECIMAL_DIGITS IS_NULLABLE"
METADATA = [
    ("getSchemas", "%", "TABLE_SCHEM", ["information_schema", "pg_catalog", "public"]),
    ("getTables", "%", "TABLE_NAME TABLE_SCHEM TABLE_TYPE", [*RELATIONS[1:], "large_orders"]),
    ("getColumns", "orders", COLUMN_FIELDS, ORDERS),
    ("getColumns", "samples", COLUMN_FIELDS, ["id", "c_bool"]),
    ("getColumns", "large_orders", COLUMN_FIELDS, ["id", "item"]),
    ("getPrimaryKeys", "orders", "COLUMN_NAME KEY_SEQ", ["id"]),
]


@pytest.mark.parametrize(
    "call, pattern, fields, start", METADATA, ids=["-".join(case[:2]) for case in METADATA]
)
@only_jdbc
def test_metadata(servers, driver, call, pattern, fields, start):
    def scenario(url):
        (result,) = driver.call(url, call, pattern)
        positions = [result["names"].index(field) for field in fields.split()]
        return [[row[at] for at in positions] for row in result["rows"]]

    assert [row[0] for row in servers.compare(scenario)][: len(start)] == start


# These use the functions, relations and syntax of Grafana's PostgreSQL data source: see
# postgresMetaQuery.ts and macros.go in github.com/grafana/grafana. Grafana itself does not run.
SEARCH_PATH = "string_to_array(current_setting('search_path'), ',')"
IS_VISIBLE = f"""quote_ident(table_schema) IN (
    SELECT CASE WHEN trim(path[n]) <> '"$user"' THEN trim(path[n]) ELSE user END
    FROM generate_series(array_lower({SEARCH_PATH}, 1), array_upper({SEARCH_PATH}, 1)) AS n,
        {SEARCH_PATH} path)"""
TABLES = f"""SELECT CASE WHEN {IS_VISIBLE} THEN '' ELSE quote_ident(table_schema) || '.' END
        || quote_ident(table_name) AS "table"
    FROM information_schema.tables WHERE table_schema NOT IN ('pg_catalog', 'information_schema')
    ORDER BY CASE WHEN {IS_VISIBLE} THEN 1 ELSE 2 END, 1"""
IN_RANGE = "placed BETWEEN '2024-03-01T10:03:00.5Z' AND '2024-03-01T10:06:00Z'"
TEN_O_CLOCK = 1709287200


def columns_of(name):
    parts = f"parse_ident('{name}')"
    return f"""SELECT quote_ident(column_name) AS "column", data_type
        FROM information_schema.columns
        WHERE CASE WHEN array_length({parts}, 1) = 1 THEN table_name = '{name}' AND {IS_VISIBLE}
            ELSE table_schema = ({parts})[1] AND table_name = ({parts})[2] END
        ORDER BY ordinal_position"""


def series(time, condition=IN_RANGE):
    return f"""SELECT {time} AS "time", sum(quantity) AS total FROM orders WHERE {condition}
        GROUP BY 1 ORDER BY 1"""


GRAFANA_CATALOG = {
    "version": ("SELECT current_setting('server_version_num')::int / 100 >= 1000", [True]),
    "timescaledb": ("SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'", []),
    "tables": (TABLES, RELATIONS),
    "columns": (columns_of("orders"), ORDERS),
    "qualified_columns": (columns_of("public.orders"), ORDERS),
}
GRAFANA_MACROS = {
    "timeFilter": (series("placed"), "2024-03-01T10:04:00Z"),
    "timeEpoch": (series("extract(epoch from placed)"), TEN_O_CLOCK + 240),
    "timeGroup": (series("floor(extract(epoch from placed)/300)*300"), TEN_O_CLOCK),
    "unixEpochGroup": (series("floor((id)/5)*5", "id >= 6 AND id <= 10"), 5),
}


@pytest.mark.parametrize("query, expected", GRAFANA_CATALOG.values(), ids=list(GRAFANA_CATALOG))
@only_pgx
def test_grafana_catalog(servers, driver, query, expected):
    def scenario(url):
        (result,) = driver.call(url, "execute", query)
        return result.get("sqlstate") or result["rows"]

    assert [row[0] for row in servers.compare(scenario)] == expected


@pytest.mark.parametrize("query, first", GRAFANA_MACROS.values(), ids=list(GRAFANA_MACROS))
@only_pgx
def test_grafana_macros(compare, query, first):
    (result,) = compare("execute", query)
    assert result["names"] == ["time", "total"] and result["rows"][0][0] == first
