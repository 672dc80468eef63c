"""What PostgreSQL's listener does unlike PostgreSQL: the broker's rules, refusals and limits."""

import asyncio
import json
import re
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import asyncpg
import psycopg
import pytest
from confluent_kafka import Producer
from conftest import WELLHEAD, Server, until
from nodes import Nodes
from protocol import Connection
from psycopg import errors

import wellhead

LISTENER = ["--postgres", "127.0.0.1:0"]
WAIT_S = 60
#: It would run for hours.
ENDLESS = "SELECT count(*) FROM " + ", ".join(f"numbers {name}" for name in "abcdef")


def port_of(node):
    def find():
        return re.search(r"postgresql://127\.0\.0\.1:(\d+) serves", node.log_path.read_text())

    return int(until(find)[1])


def connect(node, user="app", **options):
    options = {"autocommit": True, "connect_timeout": WAIT_S, **options}
    return psycopg.connect(host="127.0.0.1", port=port_of(node), user=user, **options)


def command(node, line, text=""):
    words = [WELLHEAD, *line.split(), "-b", node.address]
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=WAIT_S)
    assert done.returncode == 0, done.stderr


def add_numbers(db, count=100):
    db.execute("CREATE TABLE numbers (n bigint)")
    db.execute(f"INSERT INTO numbers SELECT * FROM generate_series(1, {count})")


@pytest.fixture
def start(tmp_path):
    with ExitStack() as stack:

        def start(*args):
            node = Server(tmp_path / "data", [*LISTENER, *args])
            stack.callback(node.stop)
            return node

        yield start


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """It has one slot for scans, so a query that does not end stops all others."""
    memory = f"wellhead.postgres.memory.bytes={256 << 20}"
    node = Server(tmp_path_factory.mktemp("node") / "data", [*LISTENER, "-c", memory])
    with connect(node) as db:
        add_numbers(db)
    yield node
    node.stop()


@pytest.fixture
def db(node):
    with connect(node) as db:
        yield db


def message(kind, *parts):
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind + struct.pack("!i", len(body) + 4) + body


class Raw:
    """A client that sends any bytes."""

    STARTUP = message(b"", struct.pack("!hh", 3, 0), "user", "app", "")

    def __init__(self, node, logs_in=True):
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.settimeout(WAIT_S)
        self.socket.connect(("127.0.0.1", port_of(node)))
        self.input = self.socket.makefile("rb")
        if logs_in:
            assert self.ask(self.STARTUP)[-1][0] == "Z"

    def ask(self, *messages):
        """The responses up to ReadyForQuery, or to the end of the connection."""
        self.socket.sendall(b"".join(messages))
        responses = []
        while header := self.input.read(5):
            kind, length = struct.unpack("!ci", header)
            responses.append((kind.decode(), self.input.read(length - 4)))
            if kind == b"Z":
                break
        return responses

    def outcome(self, *messages):
        """The type of each response, and for an error its SQLSTATE."""
        state = re.compile(rb"\0C(\w{5})\0")
        return " ".join(
            state.search(body)[1].decode() if kind == "E" else kind
            for kind, body in self.ask(*messages)
        )

    def close(self):
        self.input.close()
        self.socket.close()


NO_VALUES = struct.pack("!hhh", 0, 0, 0)
SYNC = message(b"S")


def parse(sql, name=""):
    return message(b"P", name, sql, struct.pack("!h", 0))


def execute(rows=0):
    return message(b"E", "", struct.pack("!i", rows))


BIND = message(b"B", "", "", NO_VALUES)


def test_scram_tls_and_acls(start):
    node = start("--tls", "--sasl")
    owner = f"--data {node.data}"
    command(node, f"user add root --admin {owner}", "root-secret")
    command(node, f"user add ann {owner}", "ann-secret")
    tls = {"sslmode": "verify-full", "sslrootcert": str(node.data / "tls-authority.pem")}
    with connect(node, "root", password="root-secret", **tls) as root:
        root.execute("CREATE TABLE shown (k text PRIMARY KEY); CREATE TABLE hidden (k text)")
        root.execute("INSERT INTO shown VALUES ('a')")

    with pytest.raises(psycopg.OperationalError, match="needs TLS"):
        connect(node, "ann", password="ann-secret", sslmode="disable")
    for user in ("ann", "nobody"):
        with pytest.raises(psycopg.OperationalError, match="invalid credentials"):
            connect(node, user, password="wrong", **tls)

    command(node, f"acl grant ann read shown {owner}")
    with connect(node, "ann", password="ann-secret", **tls) as ann:
        lookup = "SELECT k FROM shown WHERE k = %s"
        for _ in range(10):
            assert ann.execute(lookup, ["a"]).fetchall() == [("a",)]
        listed = ann.execute("SELECT tablename, current_user FROM pg_tables").fetchall()
        assert listed == [("shown", "ann")]
        with pytest.raises((errors.InsufficientPrivilege, errors.UndefinedTable)):
            ann.execute("SELECT * FROM hidden")
        for change in ("INSERT INTO shown VALUES ('b')", "DROP TABLE shown"):
            with pytest.raises(errors.InsufficientPrivilege):
                ann.execute(change)

        command(node, f"acl revoke ann {owner}")
        command(node, f"acl grant ann describe shown {owner}")
        for query, values in [(lookup, ["a"]), ("SELECT * FROM shown", None)]:
            with pytest.raises(errors.InsufficientPrivilege):
                ann.execute(query, values)

        command(node, f"user delete ann {owner}")
        with pytest.raises(psycopg.OperationalError, match="User:ann was deleted"):
            ann.execute("SELECT 1")


def test_a_view_stops_when_its_owner_is_deleted(start):
    node = start("--sasl")
    for user in ("root", "ann"):
        command(node, f"user add {user} --admin --data {node.data}", "secret")
    with connect(node, "ann", password="secret") as ann:
        add_numbers(ann)
        ann.execute("CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM numbers")
    command(node, f"user delete ann --data {node.data}")
    with connect(node, "root", password="secret") as root:
        until(lambda: "was deleted" in str(root.execute("SHOW QUERIES").fetchall()))
        altered = root.execute("ALTER MATERIALIZED VIEW public.total OWNER TO root")
        assert altered.statusmessage == "ALTER MATERIALIZED VIEW"
        root.execute("INSERT INTO numbers SELECT * FROM numbers")
        counted = root.execute("SELECT count(*) FROM numbers").fetchall()
        assert root.execute("SELECT * FROM total").fetchall() == counted


def test_a_connection_does_not_pass_to_a_namesake(start):
    node = start("--sasl")
    add = f"user add ann --admin --data {node.data}"
    command(node, add, "leaked")
    with connect(node, "ann", password="leaked") as ann:
        command(node, add, "changed")
        assert ann.execute("SELECT 1").fetchone() == (1,)
        command(node, f"user delete ann --data {node.data}")
        command(node, add, "new")
        with pytest.raises(psycopg.OperationalError, match="User:ann was deleted"):
            ann.execute("SELECT 1")
    with connect(node, "ann", password="new") as namesake:
        assert namesake.execute("SELECT 1").fetchone() == (1,)


def set_quota(node, name, value):
    entity = [{"EntityType": "user", "EntityName": "ANONYMOUS"}]
    entries = [{"Entity": entity, "Ops": [{"Key": name, "Value": value}]}]
    response = Connection(node.address).ask("AlterClientQuotas", 0, {"Entries": entries})
    assert response["Entries"][0]["ErrorCode"] == 0


def test_the_users_quota_slows_its_scans(start):
    node = start()
    with connect(node) as db:
        add_numbers(db, 5000)
        assert db.execute("SELECT count(*) FROM numbers").fetchone() == (5000,)
        set_quota(node, "consumer_byte_rate", 1)
        db.execute("SET statement_timeout = '2s'")
        with pytest.raises(errors.QueryCanceled):
            for _ in range(3):
                db.execute("SELECT sum(n) FROM numbers")


def test_the_users_quota_slows_its_lookups(start):
    async def look_up(db, times):
        for _ in range(times):
            assert await db.fetchval("SELECT k FROM keys WHERE k = $1", "a") == "a"

    async def main(node):
        db = await asyncpg.connect(host="127.0.0.1", port=port_of(node), user="app")
        await db.execute("CREATE TABLE keys (k text PRIMARY KEY); INSERT INTO keys VALUES ('a')")
        await look_up(db, 10)
        # Each lookup then owes several seconds.
        set_quota(node, "request_percentage", 0.001)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(look_up(db, 20), 2)
        db.terminate()

    asyncio.run(main(start()))


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT * FROM '{file}'",
        "SELECT * FROM read_csv('{file}')",
        "COPY numbers TO '{file}'",
        "COPY (SELECT 1) TO '{file}'",
        "COPY (SELECT * FROM '{file}') TO STDOUT",
        "COPY numbers FROM '{file}'",
        "INSERT INTO numbers SELECT * FROM '{file}'",
        "CREATE TABLE t AS SELECT * FROM '{file}'",
        "CREATE STREAM s (n int) WITH (format = 'avro', schema_file = '{file}')",
        "SELECT * FROM pg_class, '{file}'",
    ],
)
def test_no_statement_opens_a_file(db, tmp_path, statement):
    file = tmp_path / "numbers.csv"
    file.write_text("n\n1\n")
    with pytest.raises(psycopg.Error, match="opens no files|COPY FROM is not supported"):
        db.execute(statement.format(file=file))
    assert file.read_text() == "n\n1\n"


def test_an_unreadable_record_is_an_error_unless_the_session_allows_it(node, db):
    db.execute("CREATE STREAM readings (n bigint)")
    command(node, "produce readings", '{"n": 1}\nnot JSON\n{"n": 2}\n')
    with pytest.raises(errors.DataException, match="1 row of readings was dropped"):
        db.execute("SELECT sum(n) FROM readings")

    notices = []
    db.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    db.execute("SET wellhead.allow_incomplete = on")
    assert db.execute("SELECT sum(n) FROM readings").fetchone() == (3,)
    assert any("was dropped" in text for text in notices)


def test_an_outlier_in_a_topic_of_another_tool_is_an_error(node, db):
    command(node, "produce gauges", '{"n": 1}\n' * 500 + '{"n": "unknown"}\n')
    with pytest.raises(errors.DataException, match="values of another type"):
        db.execute("SELECT sum(n) FROM gauges")
    db.execute("SET wellhead.allow_incomplete = on")
    assert db.execute("SELECT sum(n) FROM gauges").fetchone() == (500,)


def test_a_value_beyond_its_declared_type_is_an_error(node, db):
    db.execute("CREATE TABLE narrow (n smallint)")
    command(node, "produce narrow", '{"n": 70000}\n')
    with pytest.raises(errors.NumericValueOutOfRange, match="column n: 70000"):
        db.execute("SELECT n FROM narrow")
    assert db.execute("SELECT n::bigint FROM narrow").fetchone() == (70000,)


def test_a_topic_of_another_tool_has_its_nested_values_as_json(node, db):
    event = {"who": {"name": "ann"}, "tags": ["a"], "grid": [[1], [2]]}
    command(node, "produce clicks", json.dumps(event))
    assert db.execute("SELECT who, tags, grid FROM clicks").fetchone() == tuple(event.values())


@pytest.mark.parametrize("binary", [False, True])
def test_rows_arrays_of_arrays_and_narrow_types_keep_their_types(db, binary):
    query = """SELECT ROW('a b', NULL::text), ARRAY[[1, 2], [3, 4]], 1.5::real, '{"z":1}'::json"""
    cursor = db.execute(query, binary=binary)

    assert cursor.fetchall() == [(("a b", None), [[1, 2], [3, 4]], 1.5, {"z": 1})]
    types = [column.type_display for column in cursor.description]
    assert types == ["record", "int4[]", "float4", "json"]


def test_the_fraction_of_a_percentile_may_be_a_parameter(db):
    query = "SELECT percentile_cont(%s) WITHIN GROUP (ORDER BY n) FROM generate_series(1, 3) AS n"
    assert db.execute(query, [0.25]).fetchall() == [(1.5,)]


def test_a_transaction_only_reads(db):
    db.execute("CREATE TABLE notes (k bigint PRIMARY KEY)")
    with pytest.raises(errors.ReadOnlySqlTransaction, match="autocommit"), db.transaction():
        db.execute("INSERT INTO notes VALUES (1)")
    with pytest.raises(errors.FeatureNotSupported, match="READ COMMITTED"):
        db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")

    with pytest.raises(errors.UniqueViolation, match="The 1 change.* stay in effect"):
        db.execute("INSERT INTO notes VALUES (2); INSERT INTO notes VALUES (2)")
    with pytest.raises(errors.FeatureNotSupported, match="cannot undo"):
        db.execute("INSERT INTO notes VALUES (3); ROLLBACK")
    with pytest.raises(errors.SyntaxError):
        db.execute("INSERT INTO notes VALUES (4); SELECT (")
    assert db.execute("SELECT k FROM notes ORDER BY k").fetchall() == [(2,), (3,)]


def test_statements_of_the_engine_itself(db):
    db.execute("""
        CREATE STREAM sales (city text, amount bigint);
        CREATE PIPELINE report AS BEGIN
          CREATE MATERIALIZED VIEW cities AS SELECT city, sum(amount) AS n FROM sales GROUP BY city;
          CREATE MATERIALIZED VIEW country AS SELECT sum(n) AS n FROM cities;
        END;
        INSERT INTO sales VALUES ('Oslo', 2), ('Bergen', 3)
    """)
    assert db.execute("SELECT n FROM country").fetchone() == (5,)
    assert ("cities", "materialized view") in db.execute("SHOW TABLES").fetchall()
    assert db.execute("DESCRIBE sales").fetchall() == [("city", "text"), ("amount", "bigint")]
    assert "report" in str(db.execute("SHOW QUERIES").fetchall())
    assert db.execute("EXPLAIN SELECT * FROM sales WHERE amount > %s", [1]).rowcount > 1
    with pytest.raises(errors.FeatureNotSupported, match="EMIT"):
        db.execute("SELECT * FROM sales EMIT CHANGES")


def test_a_temporary_declaration_belongs_to_its_session(node, db):
    command(node, "produce weather", '{"celsius": 20}\n{"celsius": 22}\n')
    created = db.execute("CREATE TEMPORARY STREAM mine (celsius integer) WITH (topic = 'weather')")
    assert created.statusmessage == "CREATE STREAM"
    query = "SELECT sum(celsius) FROM mine"
    assert db.execute(query).fetchone() == (42,)
    with connect(node) as other, pytest.raises(errors.UndefinedTable, match="mine"):
        other.execute(query)

    db.execute("DISCARD ALL")
    with pytest.raises(errors.UndefinedTable, match="mine"):
        db.execute(query)


def test_a_prepared_statement_fails_once_its_columns_have_changed(db):
    db.execute("CREATE TABLE growing (a bigint)")
    with closing(psycopg.connect(db.info.dsn, autocommit=True)) as other:
        other.execute("SELECT * FROM growing", prepare=True)
        db.execute("ALTER TABLE growing ADD COLUMN b text")
        with pytest.raises(errors.FeatureNotSupported, match="cached plan must not change"):
            other.execute("SELECT * FROM growing", prepare=True)


@pytest.mark.parametrize("condition", ["", "WHERE k = 'a'"], ids=["scan", "lookup"])
def test_a_prepared_statement_fails_once_its_columns_have_changed_places(db, condition):
    name = f"swapped{len(condition)}"
    view = f"VIEW {name} AS SELECT k, {{}} FROM {name}_in GROUP BY k"
    db.execute(f"CREATE TABLE {name}_in (k text, x bigint); INSERT INTO {name}_in VALUES ('a', 7)")
    db.execute("CREATE MATERIALIZED " + view.format("count(*) AS n, max(x) AS top"))
    select = f"SELECT * FROM {name} {condition}"
    with closing(psycopg.connect(db.info.dsn, autocommit=True)) as other:
        assert other.execute(select, prepare=True).fetchall() == [("a", 1, 7)]
        db.execute("CREATE OR REPLACE MATERIALIZED " + view.format("max(x) AS top, count(*) AS n"))
        with pytest.raises(errors.FeatureNotSupported, match="cached plan must not change"):
            other.execute(select, prepare=True)


def test_an_index_is_refused_with_its_alternative(db):
    with pytest.raises(errors.FeatureNotSupported, match="use a primary key"):
        db.execute("CREATE INDEX by_n ON numbers (n)")


def test_an_error_has_its_position_and_names(db):
    with pytest.raises(errors.UndefinedColumn) as caught:
        db.execute("SELECT 'é',\n  missing FROM generate_series(1, 2)")
    assert caught.value.diag.statement_position == "15"

    db.execute("CREATE TABLE named (id bigint PRIMARY KEY)")
    with pytest.raises(errors.UniqueViolation) as caught:
        db.execute("INSERT INTO named VALUES (1), (1)")
    fields = caught.value.diag
    assert (fields.table_name, fields.constraint_name) == ("named", "named_pkey")


def test_describe_executes_nothing_and_a_portal_runs_once(node, db):
    db.execute("CREATE TABLE once (n bigint)")
    with closing(Raw(node)) as raw:
        insert = parse("INSERT INTO once VALUES (1) RETURNING n")
        describe = message(b"D", b"S", ""), BIND, message(b"D", b"P", "")
        assert raw.outcome(insert, *describe, SYNC) == "1 t T 2 T Z"
        assert raw.outcome(BIND, execute(), execute(), SYNC) == "2 D C C Z"
    assert db.execute("SELECT count(*) FROM once").fetchone() == (1,)


def test_a_large_result_is_whole_in_any_portion(node):
    query = parse("SELECT a.n, repeat('x', 100) FROM numbers a, numbers b")
    with closing(Raw(node)) as raw:
        responses = raw.ask(query, BIND, execute(7000), execute(7000), SYNC)
    assert "".join(kind for kind, _ in responses) == f"12{'D' * 7000}s{'D' * 3000}CZ"


@pytest.mark.parametrize(
    ("sent", "outcome"),
    [
        (b"Q" + struct.pack("!i", 1 << 30), "54000"),
        (b"Q" + struct.pack("!i", -1), "54000"),
        (b"Q" + struct.pack("!i", 3), "08P01"),
        (message(b"?"), "08P01"),
        (message(b"Q", b"SELECT 1"), "08P01"),
        (message(b"B", "", "", b"\xff\xff"), "08P01"),
        (message(b"D", b"X", ""), "08P01"),
        (message(b"p", "late password"), "08P01"),
        (message(b"Q", b"SELECT '\xff'\0"), "22021 Z"),
        (parse("SELECT $1") + BIND + execute() + SYNC, "1 08P01 Z"),
        (parse("SELECT 1; SELECT 2") + SYNC, "42601 Z"),
        (parse("SELECT $0") + BIND + execute() + SYNC, "42P02 Z"),
        (parse("SELECT 1", "a") + parse("SELECT 1", "a") + SYNC, "1 42P05 Z"),
        (execute() + SYNC, "34000 Z"),
        (message(b"Q", "SELECT " + "(" * 50_000), "54001 Z"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_bad_message_is_refused(node, sent, outcome):
    with closing(Raw(node)) as raw:
        assert raw.outcome(sent) == outcome


@pytest.mark.parametrize(
    "sent",
    [
        b"GET / HTTP/1.1\r\n",
        struct.pack("!i", 4),
        message(b"", struct.pack("!hh", 2, 0), "user", "app", ""),
    ],
)
def test_a_bad_first_message_is_refused(node, sent):
    with closing(Raw(node, logs_in=False)) as raw:
        assert raw.outcome(sent) == "08P01"


def test_a_newer_protocol_is_negotiated_down(node):
    startup = message(b"", struct.pack("!hh", 3, 2), "user", "app", "_pq_.new", "on", "")
    with closing(Raw(node, logs_in=False)) as raw:
        assert raw.ask(startup)[0] == ("v", struct.pack("!hhi", 3, 0, 1) + b"_pq_.new\0")


def is_scan_slot_taken(db):
    db.execute("SET statement_timeout = 500")
    try:
        db.execute("SELECT count(*) FROM numbers")
        return False
    except errors.QueryCanceled:
        return True
    finally:
        db.execute("RESET statement_timeout")


def test_a_cancel_request_ends_the_work(node, db):
    with connect(node) as busy, ThreadPoolExecutor(1) as thread:
        running = thread.submit(busy.execute, ENDLESS)
        until(lambda: is_scan_slot_taken(db))
        assert db.execute("SELECT 1").fetchone() == (1,)
        until(lambda: busy.cancel_safe() or running.done())
        with pytest.raises(errors.QueryCanceled):
            running.result()
        assert busy.execute("SELECT count(*) FROM numbers").fetchone() == (100,)


def test_a_disconnect_ends_the_work(node, db):
    with closing(Raw(node)) as raw:
        raw.socket.sendall(message(b"Q", ENDLESS))
        until(lambda: is_scan_slot_taken(db))
    assert db.execute("SELECT count(*) FROM numbers").fetchone() == (100,)


def test_a_shutdown_ends_the_work(start):
    node = start()
    with connect(node) as db, closing(Raw(node)) as raw:
        add_numbers(db)
        raw.socket.sendall(message(b"Q", ENDLESS))
        node.stop()
    assert node.process.returncode == 0


def test_the_limits_of_connections_and_idle_time(start):
    node = start("-c", "wellhead.postgres.max.connections=1")
    with closing(Raw(node)), closing(Raw(node, logs_in=False)) as second:
        assert second.outcome(Raw.STARTUP) == "53300"
    node.stop()

    node.log_path.write_text("")
    node.args += ["-c", "wellhead.postgres.max.idle.ms=1"]
    node.start()
    with closing(Raw(node)) as raw:
        assert raw.outcome() == "57P05"


def test_heavy_queries_and_stalled_readers_do_not_stop_a_producer(start):
    node = start("-c", f"wellhead.postgres.memory.bytes={256 << 20}")
    wide = "SELECT a.n, repeat('x', 500) FROM numbers a, numbers b"
    heavy = "SELECT * FROM numbers a, numbers b, numbers c, numbers d ORDER BY a.n + d.n"
    with connect(node) as db, ExitStack() as clients:
        add_numbers(db)
        stalled = [clients.enter_context(closing(Raw(node))) for _ in range(200)]
        for raw in stalled[:4]:
            raw.socket.sendall(message(b"Q", wide))
        # Each of them has given up the only slot with most of its result unread.
        assert db.execute("SELECT count(*) FROM numbers").fetchone() == (100,)
        for raw, query in zip(stalled[4:], [heavy, wide] * 98, strict=True):
            raw.socket.sendall(message(b"Q", query))

        delivered = []
        producer = Producer({"bootstrap.servers": node.address})
        for n in range(300):
            producer.produce("events", b"%d" % n, on_delivery=lambda e, _: delivered.append(e))
            producer.flush(WAIT_S)
        assert delivered == [None] * 300
        assert db.execute("SELECT 1").fetchone() == (1,)
        assert [kind for kind, _ in stalled[0].ask()].count("D") == 10_000

        status = Path(f"/proc/{node.process.pid}/status")
        if status.exists():
            assert int(re.search(r"VmHWM:\s*(\d+)", status.read_text())[1]) < 1 << 20


def test_each_node_of_a_cluster_serves_all_tables(tmp_path):
    nodes = Nodes(tmp_path, 3, LISTENER)
    try:
        with ExitStack() as stack:
            first, *others = [stack.enter_context(connect(node)) for node in nodes.all]
            first.execute("""
                CREATE TABLE stock (item text PRIMARY KEY, n bigint) WITH (partitions = 3);
                CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM stock
            """)
            for n, db in enumerate(others, 1):
                db.execute("INSERT INTO stock VALUES (%s, %s)", [f"item {n}", n])
            query = "SELECT (SELECT n FROM total), 'stock'::regclass::oid"
            found = {db.execute(query).fetchone() for db in [first, *others]}
            assert [total for total, _ in found] == [3]
    finally:
        nodes.stop()


def test_an_embedded_broker(tmp_path):
    config = {"wellhead.postgres.listeners": "127.0.0.1:0"}
    with (
        wellhead.Broker(tmp_path, config=config) as broker,
        psycopg.connect(broker.postgres_url, autocommit=True) as db,
    ):
        add_numbers(db)
        assert db.execute("SELECT sum(n) FROM numbers WHERE n > %s", [98]).fetchone() == (199,)
