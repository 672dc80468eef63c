"""Sinks of one node against a folder, MinIO and PostgreSQL. core/sinks simulates their races."""

import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from datetime import date, datetime, timezone
from decimal import Decimal
from pathlib import Path

import duckdb
import polars
import pyarrow.parquet as pq
import pytest
import wellhead
from sink_node import SinkNode
from sink_targets import (
    PASSWORD,
    Minio,
    Postgres,
    Row,
    connection,
    eventually,
    folder_rows,
    queries,
)
from wellhead.admin import AdminClient, NewPartitions


def psql_urls(postgres: Postgres) -> dict[str, str]:
    """The certificate has the name 127.0.0.1, and not localhost."""
    url, root = postgres.keys()["url"], f"sslrootcert={postgres.certificate}"
    misnamed = url.replace("127.0.0.1", "localhost") + "?hostaddr=127.0.0.1"
    identity = f"sslcert={postgres.certificate}&sslkey={postgres.home}/server.key"
    return {
        "certified": f"{url}?{root}&user=test&{identity}",
        "verify_ca": f"{misnamed}&sslmode=verify-ca&{root}",
        "bound": f"{url}?{root}&channel_binding=require&target_session_attrs=primary",
        "socket": f"postgres:///postgres?host={postgres.home}&port={postgres.port}&user=wellhead",
        "libpq": f"{misnamed}&sslmode=require",
        "untrusted": f"{url}?sslmode=require",
        "misnamed": f"{misnamed}&sslmode=verify-full&{root}",
    }


class Setup(SinkNode):
    def __init__(self, home: Path, postgres: Postgres, minio: Minio) -> None:
        self.lake, self.postgres, self.minio = home / "lake", postgres, minio
        self.lake.mkdir()
        connections = [
            *connection("folder", {"url": f"file://{self.lake}"}),
            *connection("s3", minio.keys()),
            *connection("db", postgres.keys()),
            *connection("s3_alias", minio.keys()),
            *connection("db_alias", postgres.keys()),
            *connection("plain", postgres.keys("?sslmode=disable") | {"schema": "Other"}),
            *connection("db_ca", postgres.keys() | {"ssl.ca.location": str(minio.certificate)}),
            *connection("s3_ca", minio.keys() | {"ssl.ca.location": str(postgres.certificate)}),
            *connection("db_secret", postgres.keys() | {"password": PASSWORD + "!"}),
            *connection("s3_secret", minio.keys() | {"secret.access.key": PASSWORD + "!"}),
        ]
        for name, url in psql_urls(postgres).items():
            connections += connection(name, {"url": url, "password": PASSWORD})
        connections += connection("libpq", {"sslmode.libpq": "true"})
        connections += connection("limited", postgres.keys("?user=limited"))
        super().__init__(home, connections)

    def rows(self, connection: str, name: str) -> list[Row]:
        if connection == "folder":
            return folder_rows(self.lake / name)
        return self.minio.rows(name) if connection == "s3" else self.postgres.rows(name)

    def expect_rows(self, table: str, *rows: tuple[object, ...]) -> None:
        eventually(lambda: [tuple(row.values()) for row in self.postgres.rows(table)], list(rows))

    def expect_numbers(self, name: str, numbers: Iterable[int], *connections: str) -> None:
        for target in connections:
            eventually(lambda: sorted(row["n"] for row in self.rows(target, name)), list(numbers))


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Setup]:
    home = tmp_path_factory.mktemp("sinks")
    with closing(Postgres()) as postgres, closing(Minio(home / "minio")) as minio:
        setup = Setup(home, postgres, minio)
        yield setup
        setup.node.stop()


@pytest.fixture
def s(servers: Setup) -> Iterator[Setup]:
    yield servers
    servers.drop_sinks()


def test_every_type_keeps_its_value(s: Setup) -> None:
    s.create("""STREAM types (id bigint KEY, "Odd ""name" text, b bool, f float, d numeric(30,2),
        raw bytea, at timestamptz(3), j jsonb, l int[], o struct<x int>, m map<text, int>)""")
    same = {'Odd "name': "ü'\\\n", "b": True, "f": 0.1, "l": [1, None], "o": {"x": 1}}
    row = same | {"d": 1.25, "raw": "AP8=", "at": 1500, "j": [{}], "m": {"k": 2}}
    s.produce("types", (str(2**63 - 1), json.dumps(row)), (None, "{}"))
    s.sinks("types", "folder", "s3", "db")

    row["id"] = 2**63 - 1
    in_postgres = row | {"raw": "\\x00ff", "at": "1970-01-01T00:00:01.5+00:00"}
    eventually(lambda: s.rows("db", "types"), [in_postgres, dict.fromkeys(row)])
    in_parquet = row | {"d": Decimal("1.25"), "raw": b"\0\xff", "j": "[{}]", "m": [("k", 2)]}
    in_parquet["at"] = datetime(1970, 1, 1, 0, 0, 1, 500_000, timezone.utc)
    for target in ("folder", "s3"):
        expected = [in_parquet, dict.fromkeys(row)]
        eventually(lambda: [{c: r[c] for c in row} for r in s.rows(target, "types")], expected)
    encrypted = "SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)"
    assert s.postgres.execute(f"{encrypted} WHERE application_name = 'wellhead'") == "t"


def test_a_table_is_upserted_and_tombstones_delete(s: Setup) -> None:
    """kafka-connect-jdbc #1081: a batch with one key twice failed."""
    s.create("TABLE stock (id text PRIMARY KEY, n int)")
    s.produce("stock", ("a", '{"n":1}'), ("b", '{"n":2}'), ("a", None), ("a", '{"n":3}'))
    s.sinks("stock", "db", "folder")
    eventually(lambda: s.rows("db", "stock"), [{"id": "a", "n": 3}, {"id": "b", "n": 2}])
    s.produce("stock", ("a", '{"n":4}'), ("b", '{"n":5}'), ("b", None))
    eventually(lambda: s.rows("db", "stock"), [{"id": "a", "n": 4}])
    deletions = lambda: [
        (r["_offset"], r["id"]) for r in s.rows("folder", "stock") if r["_deleted"]
    ]
    eventually(deletions, [(2, "a"), (6, "b")])


def test_null_and_empty_keys_are_rows_of_a_table(s: Setup) -> None:
    def rows(target: str) -> list[tuple[str | None, int]]:
        return sorted(((r["id"], r["n"]) for r in s.rows(target, "blank")), key=lambda r: r[1])

    null = "\0<null>"
    # Only a topic without compaction accepts a record without a key.
    s.node.run("topic", "create", "blank", "--partitions", "1")
    s.create("TABLE blank (id text PRIMARY KEY, n int)")
    s.produce("blank", ("", '{"n":1}'), (null, '{"n":2}'))
    s.sinks("blank", "db", "folder")
    eventually(lambda: [rows("db"), rows("folder")], [[("", 1), (None, 2)]] * 2)
    s.produce("blank", ("", '{"n":3}'), (null, '{"n":4}'), (None, '{"n":5}'))
    eventually(lambda: rows("db"), [("", 3), (None, 4)])
    s.produce("blank", (null, None))
    eventually(lambda: rows("db"), [("", 3)])
    s.expect_status("blank_db", "running", "a key column is null", dropped=1)
    s.postgres.execute("DELETE FROM wellhead_sink_rejected")


def test_an_unsuitable_table_is_reported_until_it_is_fixed(s: Setup) -> None:
    """kafka-connect-jdbc #1127 (no unique index) and RisingWave #25252 (only key columns)."""
    s.postgres.execute('CREATE SCHEMA "Other"; CREATE TABLE "Other".seen (extra int DEFAULT 7)')
    s.create("STREAM seen (n bigint)")
    s.produce_numbers("seen", [1, 1, 2])
    s.sinks("seen", "plain", options=", key = 'n'")
    s.expect_status("seen_plain", "waiting", 'run ALTER TABLE "Other"."seen" ADD "n" bigint')
    s.postgres.execute('ALTER TABLE "Other".seen ADD n smallint')
    s.expect_status("seen_plain", "waiting", "add a primary key")
    s.postgres.execute('ALTER TABLE "Other".seen ADD PRIMARY KEY (n)')
    eventually(lambda: s.rows("db", '"Other".seen'), [{"extra": 7, "n": n} for n in (1, 2)])


def test_rejected_and_unreadable_records_are_reported(s: Setup) -> None:
    s.postgres.execute("CREATE TABLE codes (id int PRIMARY KEY CHECK (id > 0), code varchar(2))")
    s.create("STREAM codes (id int KEY, code text)")
    records = [("1", "no"), ("1", "long"), ("-2", "se"), ("3", "\0"), (None, "dk"), ("4", "fi")]
    s.produce("codes", *((key, json.dumps({"code": code})) for key, code in records))
    s.sinks("codes", "db", options=", key = 'id', strict = true")
    s.expect_status("codes_db", "waiting", "was rejected")

    s.sinks("codes", "db", options=", key = 'id'")
    s.expect_status("codes_db", "running", "wellhead_sink_rejected", dropped=3)
    s.expect_rows("codes", (1, "no"), (3, "\ufffd"), (4, "fi"))
    rejected = s.rows("db", "wellhead_sink_rejected")
    kept = {row["record_offset"]: json.loads(row["data"])["code"] for row in rejected}
    assert kept == {1: "long", 2: "se", 4: "dk"}
    s.produce("codes", ("5", "{"))
    s.expect_status("codes_db", "running", "offset 6: its value is unreadable", dropped=4)


def test_a_table_without_a_key_is_one_row(s: Setup) -> None:
    s.create("STREAM addends (n int)")
    s.sql("CREATE MATERIALIZED VIEW whole AS SELECT sum(n) AS n FROM addends HAVING sum(n) < 9")
    s.sinks("whole", "db")
    for n, rows in [(1, [{"n": 1, "_row": 1}]), (2, [{"n": 3, "_row": 1}]), (9, [])]:
        s.produce_numbers("addends", [n])
        eventually(lambda: s.rows("db", "whole"), rows)


def test_wrong_certificates_and_credentials_are_reported(s: Setup) -> None:
    errors = {
        "db_ca": "certificate",
        "untrusted": "sslmode.libpq",
        "misnamed": "certificate",
        "s3_ca": "certificate",
        "db_secret": "password authentication failed",
        "s3_secret": "SignatureDoesNotMatch",
    }
    s.create("STREAM denied (n int)")
    s.sinks("denied", *errors)
    for target, error in errors.items():
        s.expect_status(f"denied_{target}", "waiting", error)
    assert PASSWORD not in s.node.all[0].log_path.read_text()


def test_outages_of_the_targets_and_the_node_lose_nothing(s: Setup) -> None:
    targets = ("folder", "s3", "db")
    s.create("STREAM outage (n int)")
    s.postgres.execute("CREATE UNLOGGED TABLE unlogged (n int)")
    s.sinks("outage", "db_alias", options=", table = 'unlogged'")
    s.sinks("outage", *targets)
    s.produce_numbers("outage", range(100))
    s.expect_numbers("outage", range(100), *targets)
    s.expect_numbers("unlogged", range(100), "db")
    s.postgres.crash()
    s.minio.crash()
    unmounted = s.lake.rename(s.lake.with_name("unmounted"))
    s.produce_numbers("outage", range(100, 200))
    for target, error in zip(targets, ("create or mount", "refused", "refused")):
        s.expect_status(f"outage_{target}", "waiting", error)
    s.expect_shown("outage_db", written=100, lag=100)
    unmounted.rename(s.lake)
    s.postgres.start()
    s.minio.start()
    s.expect_numbers("outage", range(200), *targets)
    s.produce_numbers("outage", range(200, 300))
    s.node.all[0].kill()
    s.node.all[0].start()
    s.produce_numbers("outage", [300])
    s.expect_numbers("outage", range(301), *targets)
    s.expect_numbers("unlogged", range(301), "db")


def test_aborted_records_new_partitions_retention_and_a_recreated_topic(s: Setup) -> None:
    config = {"bootstrap.servers": s.node.all[0].address}
    admin = AdminClient(config)
    s.create("STREAM life (n int)")
    s.sinks("life", "folder")
    producer = wellhead.Producer(config | {"transactional.id": "life"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("life", '{"n":-1}')
    producer.flush()
    producer.abort_transaction()
    s.produce_numbers("life", [0])
    s.expect_numbers("life", [0], "folder")

    admin.create_partitions([NewPartitions("life", 2)])["life"].result()
    s.produce_numbers("life", [1], partition=1)
    s.produce_numbers("life", [2])
    s.expect_numbers("life", range(3), "folder")

    s.sql("PAUSE life_folder")
    eventually(lambda: queries(s.node)["life_folder"]["state"], "paused")
    s.produce_numbers("life", [-2, -3, 3], partition=1)
    for deleted in admin.delete_records([wellhead.TopicPartition("life", 1, 3)]).values():
        deleted.result()
    s.sql("RESUME life_folder")
    s.expect_status("life_folder", "running", "offsets 1 to 2 were deleted", dropped=2)
    s.expect_numbers("life", range(4), "folder")

    # Iceberg #12357: the offsets of the old topic hid the first records of the new one.
    admin.delete_topics(["life"])["life"].result()
    s.node.run("topic", "create", "life")
    s.produce_numbers("life", range(4, 20))
    s.expect_status("life_folder", "running", "was recreated", dropped=2)
    s.expect_numbers("life", range(20), "folder")


def test_a_restored_or_dropped_table_is_filled_again(s: Setup) -> None:
    s.create("STREAM backup (n int)")
    s.sinks("backup", "db")
    s.produce_numbers("backup", [0])
    s.expect_numbers("backup", [0], "db")
    dump = s.postgres.client("pg_dump", "--clean").stdout
    s.produce_numbers("backup", [1])
    s.expect_numbers("backup", range(2), "db")
    for n, change in enumerate([dump, "DROP TABLE backup; CREATE TABLE backup (n int)"], 2):
        s.postgres.execute(change)
        s.produce_numbers("backup", [n])
        s.expect_numbers("backup", range(n + 1), "db")


def test_two_instances_with_one_target_write_each_record_once(s: Setup) -> None:
    """Iceberg #17340: a zombie committed beside its successor. Here two names share a target."""
    s.create("STREAM twice (n int)")
    s.sinks("twice", "db", "s3")
    s.produce_numbers("twice", [0])
    s.expect_numbers("twice", [0], "db", "s3")
    s.sinks("twice", "db_alias", "s3_alias")
    for target in ("db", "s3"):
        s.expect_status(f"twice_{target}_alias", "running")
    s.produce_numbers("twice", [1])
    for target in ("db", "s3"):
        eventually(lambda: queries(s.node)[f"twice_{target}"]["restarts"] > 0, True)
    s.produce_numbers("twice", [2])
    s.expect_numbers("twice", range(3), "db", "s3")


def test_the_urls_of_psql_connect(s: Setup) -> None:
    s.create("STREAM urls (n int)")
    s.produce_numbers("urls", [1])
    s.postgres.execute("CREATE USER test SUPERUSER")
    for name in ("verify_ca", "certified", "bound", "socket", "libpq"):
        s.sinks("urls", name, options=f", table = '{name}'")
        s.expect_numbers(name, [1], "db")


def test_values_are_converted_to_the_columns_types(s: Setup) -> None:
    time, at = "timestamptz(3)", "1970-01-01T00:00:01.5+00:00"
    cases: list[tuple[str, object, str, object]] = [
        ("int", 7, "int GENERATED ALWAYS AS IDENTITY", 7),
        ("int", 0, "int GENERATED ALWAYS AS (c0 * 2) STORED", 14),
        ("text", '{"a": 1}', "document", {"a": 1}),
        ("text", "{plain", "jsonb", "{plain"),
        ("text", "a\0\\u0000", "text", "a\ufffd\\u0000"),
        ("text", "1970-01-01T00:00:01.500001Z", "timestamptz", at.replace(".5", ".500001")),
        ("bytea[]", ["AP8=", None], "bytea[]", ["\\x00ff", None]),
        (f"list<list<{time}>>", [[1500]], "timestamptz[]", [[at]]),
        ("float[]", [2.0, 1e16], "bigint[]", [2, 10**16]),
        (f"struct<a {time}, b {time}>", {"a": 1500, "b": 1}, "pair", {"a": at, "b": 1}),
        (time, 1500, "time", "00:00:01.5"),
        (time, 253402300800000, "date", "10000-01-01"),
        (time, 2**63 // 1000, "timestamptz", "infinity"),
        ("date", -(2**63) // 1000, "date", "-infinity"),
        ("numeric(9,2)", 10, "int", 10),
        ("interval", "1.5 seconds", "interval", "00:00:01.5"),
    ]
    columns = lambda index: ", ".join(f"c{n} {case[index]}" for n, case in enumerate(cases))
    s.postgres.execute(f"""CREATE DOMAIN document AS jsonb;
        CREATE TYPE pair AS (a timestamptz, b bigint); CREATE TABLE casts ({columns(2)})""")
    s.create(f"STREAM casts ({columns(0)})")
    s.produce_rows("casts", {f"c{n}": case[1] for n, case in enumerate(cases)})
    s.sinks("casts", "db")
    s.expect_status("casts_db", "running", "U+0000")
    s.expect_rows("casts", tuple(case[3] for case in cases))


def test_a_sink_follows_the_declaration_of_its_source(s: Setup) -> None:
    s.sql("""CREATE STREAM declared (d date, clock time, place int METADATA FROM 'offset')
        WITH (partitions = 1, from = 'latest', strict = true)""")
    s.produce_rows("declared", {}, {})
    s.sinks("declared", "db")
    s.sinks("declared", "db_alias", options=", table = 'from_one', from = '0@1'")
    s.produce_rows("declared", {"d": "2026-03-02", "clock": "09:30"})
    s.expect_rows("declared", ("2026-03-02", "09:30:00", 2))
    s.expect_rows("from_one", ("2026-03-02", "09:30:00", 2), (None, None, 1))
    s.produce("declared", (None, "{"))
    s.expect_status("declared_db", "waiting", "SKIP 'declared-0@3' IN declared_db")


def test_a_migrated_table_continues_only_with_all_of_its_rows(s: Setup) -> None:
    def migrate(condition: str, before: str = "") -> None:
        s.postgres.execute(f"""LOCK wellhead_sink_offsets; {before};
            CREATE TABLE next AS SELECT * FROM moved WHERE {condition};
            DROP TABLE moved; ALTER TABLE next RENAME TO moved""")

    s.create("STREAM moved (n int)")
    s.sinks("moved", "db")
    s.produce_numbers("moved", [0])
    s.expect_numbers("moved", [0], "db")
    as_release_0_3 = "UPDATE wellhead_sink_offsets SET checkpoint = checkpoint::jsonb - 'table'"
    for n, before in enumerate(["", f"{as_release_0_3} WHERE topic = 'moved'"], 1):
        migrate("true", before)
        s.produce_numbers("moved", [n])
        s.expect_numbers("moved", range(n + 1), "db")
    migrate("n > 0")
    s.produce_numbers("moved", [3])
    s.expect_status("moved_db", "waiting", "cannot verify")
    s.postgres.execute(queries(s.node)["moved_db"]["error"].split("run: ")[1].split(". To")[0])
    s.expect_numbers("moved", [1, 2, 3], "db")


def test_rows_wait_for_their_partition_or_parent(s: Setup) -> None:
    s.postgres.execute(f"""CREATE TABLE parent (n int PRIMARY KEY); INSERT INTO parent VALUES (0);
        CREATE TABLE child (id int PRIMARY KEY, n int REFERENCES parent);
        CREATE TABLE parts (n int) PARTITION BY RANGE (n);
        CREATE TABLE granted (n int REFERENCES parent);
        CREATE USER limited PASSWORD '{PASSWORD}'""")
    s.create("TABLE child (id int PRIMARY KEY, n int)")
    s.create("STREAM parts (n int)")
    s.produce("child", *((key, '{"n":1}') for key in "1234"), ("4", '{"n":0}'))
    s.produce_numbers("parts", [1, 1])
    s.sinks("child", "db")
    s.sinks("parts", "db")
    s.expect_status("parts_db", "running", "no partition")
    s.expect_shown("child_db", written=2, lag=3, dropped=0)
    s.postgres.execute("""GRANT INSERT ON granted, wellhead_sink_rejected TO limited;
        GRANT SELECT, INSERT, UPDATE ON wellhead_sink_offsets TO limited""")
    s.sinks("parts", "limited", options=", table = 'granted'")
    s.expect_status("parts_limited", "waiting", "foreign key")
    s.produce("child", ("2", '{"n":0}'), ("3", None))
    s.expect_shown("child_db", written=6, lag=1)
    s.postgres.execute("INSERT INTO parent VALUES (1)")
    s.postgres.execute("CREATE TABLE rest PARTITION OF parts DEFAULT")
    s.expect_shown("child_db", written=7, lag=0, error=None)
    s.expect_rows("child", (1, 1), (2, 0), (4, 0))
    for table in ("parts", "granted"):
        s.expect_numbers(table, [1, 1], "db")

    s.produce("child", ("5", '{"n":9}'))
    s.expect_status("child_db", "running", "wellhead_sink_retries")
    s.postgres.execute("""LOCK wellhead_sink_retries;
        UPDATE wellhead_sink_retries SET deferred_at = now() - interval '8 days'""")
    s.expect_status("child_db", "running", "wellhead_sink_rejected", dropped=1)
    s.postgres.execute("DELETE FROM wellhead_sink_rejected")


def test_dead_letters_are_skipped_and_replayed(s: Setup) -> None:
    s.postgres.execute("""CREATE DOMAIN small AS float CONSTRAINT low CHECK (VALUE < 10);
        CREATE TABLE letters (id int, n small); CREATE TABLE keyed (id int UNIQUE, n small)""")
    s.create("STREAM letters (id int, n int)")
    rows = [(1, 10), (1, 1), (2, 20), (3, 0.5)]
    s.produce_rows("letters", *({"id": key, "n": n} for key, n in rows))
    options = {"db": ", strict = true", "db_alias": ", table = 'keyed', key = 'id'", "folder": ""}
    for target, option in options.items():
        s.sinks("letters", target, options=option)
    s.expect_status("letters_db", "waiting", "SKIP 'letters-0@")
    s.sql("".join(f"SKIP 'letters-0@{offset}' IN letters_db;" for offset in (0, 2, 3)))
    for target, count in zip(options, (3, 3, 1)):
        s.expect_shown(f"letters_{target}", dropped=count, dead_letters=count)

    s.drop_sinks()
    s.sql("CREATE OR REPLACE STREAM letters (id int, n float)")
    for target, option in (options | {"db": ""}).items():
        s.sinks("letters", target, options=option)
    s.expect_shown("letters_db_alias", written=2, dropped=2, dead_letters=2)
    s.postgres.execute("ALTER DOMAIN small DROP CONSTRAINT low")
    for target in options:
        s.sql(f"REPLAY letters_{target}")
    for target in options:
        s.expect_shown(f"letters_{target}", written=4, dropped=0, dead_letters=0, error=None)
    s.expect_rows("letters", *sorted(rows))
    s.expect_rows("keyed", *rows[1:])
    assert [(row["id"], row["n"]) for row in s.rows("folder", "letters")] == rows


def test_a_key_in_two_partitions_has_its_latest_row(s: Setup) -> None:
    # A topic that CREATE TABLE has made refuses more partitions.
    s.node.run("topic", "create", "grown", "--partitions", "1", "-c", "cleanup.policy=compact")
    s.create("TABLE grown (id int PRIMARY KEY, n int)")
    s.sinks("grown", "db")
    producer = wellhead.Producer({"bootstrap.servers": s.node.all[0].address})
    for key, value, at in [("1", '{"n":1}', 10), ("2", '{"n":1}', 30), ("3", None, 30)]:
        producer.produce("grown", value, key, partition=0, timestamp=at)
    producer.flush()
    s.expect_rows("grown", (1, 1), (2, 1))
    s.node.run("topic", "alter", "grown", "--partitions", "2")
    producer = wellhead.Producer({"bootstrap.servers": s.node.all[0].address})
    for key in "123":
        producer.produce("grown", '{"n":2}', key, partition=1, timestamp=20)
    producer.flush()
    s.sinks("grown", "db_alias", options=", table = 'grown_new'")
    s.sql("PAUSE grown_db; RESUME grown_db")
    for table in ("grown", "grown_new"):
        s.expect_rows(table, (1, 2), (2, 1))

    # A backdated record makes the other partition's record the latest again.
    for key, partition in [("1", 1), ("2", 0), ("3", 0)]:
        producer.produce("grown", '{"n":3}', key, partition=partition, timestamp=5)
    producer.flush()
    for table in ("grown", "grown_new"):
        s.expect_rows(table, (1, 1), (2, 2), (3, 2))


def test_an_edited_table_equals_a_fresh_one(s: Setup) -> None:
    s.create("TABLE edited (id int PRIMARY KEY, gone int, n int)")
    s.produce("edited", ("1", '{"gone":1,"n":2,"added":3}'), ("2", '{"n":0.5}'))
    s.sinks("edited", "db")
    s.expect_shown("edited_db", written=1, dropped=1)
    s.sql("""DROP SINK edited_db;
        CREATE OR REPLACE TABLE edited (id int PRIMARY KEY, n float, added int)""")
    s.sinks("edited", "db", options=", drop_columns = true")
    s.expect_rows("edited", (1, 2, 3), (2, 0.5, None))
    s.expect_shown("edited_db", written=2, dropped=0)


def test_a_removed_column_keeps_its_values_and_can_return(s: Setup) -> None:
    redeclare = "DROP SINK kept_db; CREATE OR REPLACE TABLE kept (id int PRIMARY KEY, n int{})"
    s.create("TABLE kept (id int PRIMARY KEY, n int, price int)")
    s.produce("kept", ("1", '{"n":1,"price":7}'))
    s.sinks("kept", "db")
    s.expect_rows("kept", (1, 1, 7))

    s.sql(redeclare.format(""))
    s.sinks("kept", "db")
    s.produce("kept", ("2", '{"n":2,"price":0.5}'))
    s.expect_rows("kept", (1, 1, 7), (2, 2, None))
    s.expect_status("kept_db", "running", "column(s) price, whose values in kept are now stale")

    s.sql(redeclare.format(", price float"))
    s.sinks("kept", "db")
    s.expect_rows("kept", (1, 1, 7), (2, 2, 0.5))

    s.create("STREAM appended (n int)")
    with pytest.raises(AssertionError, match="drop_columns needs a table"):
        s.sinks("appended", "db", options=", drop_columns = true")


def test_a_sink_follows_an_edited_query(s: Setup) -> None:
    s.create("STREAM sales (n int)")
    s.produce_numbers("sales", [1, 2, 3])
    s.sql("""CREATE MATERIALIZED VIEW totals AS
        SELECT n % 3 AS k, sum(n) AS old FROM sales GROUP BY n % 3""")
    s.sinks("totals", "db", options=", drop_columns = true")
    s.expect_rows("totals", (0, 3), (1, 1), (2, 2))
    s.sql("""CREATE OR REPLACE MATERIALIZED VIEW totals AS
        SELECT n % 2 AS k, sum(n) AS renamed, max(n) AS added FROM sales GROUP BY n % 2""")
    s.expect_rows("totals", (0, 2, 2), (1, 4, 3))


def test_null_groups_and_hidden_ranks_are_keys(s: Setup) -> None:
    s.create("STREAM pairs (a int, b int, n int)")
    s.produce_rows("pairs", {"a": 1, "n": 1}, {"a": 1, "n": 2})
    s.sql("""CREATE MATERIALIZED VIEW sums AS SELECT a, b, sum(n) AS n FROM pairs GROUP BY a, b;
        CREATE MATERIALIZED VIEW best AS SELECT a, n FROM pairs
            QUALIFY ROW_NUMBER() OVER (PARTITION BY a ORDER BY n DESC) <= 2""")
    for source, options in [("pairs", ", key = 'a, b'"), ("sums", ""), ("best", "")]:
        s.sinks(source, "db", options=options)
    s.expect_rows("pairs", (1, None, 2))
    s.expect_rows("sums", (1, None, 3))
    eventually(lambda: s.rows("db", "best"), [{"a": 1, "rank": r, "n": 3 - r} for r in (1, 2)])


def test_the_toast_placeholder_keeps_the_stored_value(s: Setup) -> None:
    def update(key: int, n: int, body: str = "__debezium_unavailable_value") -> tuple[str, str]:
        return json.dumps({"id": key}), json.dumps({"op": "u", "after": {"n": n, "body": body}})

    s.sql("""CREATE TABLE toast (id int PRIMARY KEY, n int, body text)
        WITH (partitions = 1, format = 'debezium_json')""")
    s.produce("toast", update(1, 1, "long"), update(1, 2), update(2, 1, "old"))
    s.sinks("toast", "db")
    s.expect_rows("toast", (1, 2, "long"), (2, 1, "old"))
    s.produce("toast", update(1, 3), update(1, 4), ('{"id": 2}', None), update(2, 2), update(3, 1))
    s.expect_rows("toast", (1, 4, "long"), (2, 2, None), (3, 1, None))
    s.expect_status("toast_db", "running", "REPLICA IDENTITY FULL")
    eventually(lambda: '"body"' in str(queries(s.node)["toast_db"]["warnings"]), True)


def test_a_folder_opens_by_its_name(s: Setup) -> None:
    s.sql("""CREATE STREAM opened
        (n int, at timestamptz(3), j jsonb, o struct<d date, t timestamptz(3)[]>)
        WITH (partitions = 1, timestamp = 'at')""")
    nested = {"j": [1], "o": {"d": "2026-03-02", "t": [0]}}
    s.produce_rows("opened", *({"n": n, "at": f"2026-03-0{n}T23:30Z"} | nested for n in (1, 2)))
    for path, option in [("opened", ""), ("by/hour", ", partition_by = 'hour'")]:
        s.sinks("opened", "folder", options=f", path = '{path}'{option}")
        folder = s.lake / path
        eventually(lambda: sum(pq.read_metadata(f).num_rows for f in folder.rglob("*.parquet")), 2)
        assert sorted(polars.read_parquet(folder)["n"]) == [1, 2]
        epoch = datetime.fromtimestamp(0, timezone.utc)
        assert pq.read_table(folder)["o"].to_pylist() == [{"d": date(2026, 3, 2), "t": [epoch]}] * 2
        types = duckdb.sql(f"""SELECT typeof("at"), typeof(j) FROM read_parquet('{folder}')""")
        assert types.fetchall() == [("TIMESTAMP WITH TIME ZONE", "JSON")] * 2
    assert [row["n"] for row in folder_rows(s.lake / "by/hour/dt=2026-03-02/hr=23")] == [2]
    s.sinks("opened", "folder", options=", path = 'by/hour'")
    s.expect_status("opened_folder", "waiting", "another partition_by")


def test_a_sink_can_start_earlier_than_its_source(s: Setup) -> None:
    s.sql("CREATE STREAM late (at timestamptz(3)) WITH (partitions = 1, from = 'latest')")
    s.produce_rows("late", {"at": 0})
    s.sinks("late", "folder", options=", from = 'earliest'")
    epoch = datetime(1970, 1, 1, tzinfo=timezone.utc)
    eventually(lambda: [row["at"] for row in s.rows("folder", "late")], [epoch])


def test_a_versioned_bucket_keeps_each_file_once(s: Setup) -> None:
    enable = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    s.minio.request("PUT", "/lake", "versioning=", enable)
    s.create("STREAM versioned (n int)")
    s.produce_numbers("versioned", [1])
    s.sinks("versioned", "s3", options=", path = 'v=1', partition_by = 'day'")
    s.expect_shown("versioned_s3", written=1)
    versions = s.minio.request("GET", "/lake", "prefix=prefix%2F_wellhead%2Fv&versions=")
    assert b".json" in versions and b".staged" not in versions
    s.expect_numbers("v=1", [1], "s3")


def test_a_sink_follows_the_edits_of_its_table(s: Setup) -> None:
    table = """CREATE OR REPLACE MATERIALIZED VIEW sold AS
        SELECT item, {} FROM bills {} GROUP BY item"""
    s.create("STREAM bills (item text, n int)")
    s.sql("INSERT INTO bills VALUES ('tea', 2), ('tea', 3), ('cake', 1)")
    s.sql(table.format("sum(n) AS n", "WHERE item = 'cake'"))
    s.sinks("sold", "db")
    s.expect_rows("sold", ("cake", 1))
    s.sql(table.format("sum(n) AS total, count(*) AS orders", "WHERE n > 1"))
    columns = ("item", "total", "orders")
    eventually(lambda: [[r.get(c) for c in columns] for r in s.rows("db", "sold")], [["tea", 5, 2]])


def test_another_source_does_not_inherit_the_rows_of_a_table(s: Setup) -> None:
    s.create("TABLE former (id int PRIMARY KEY, n int)")
    s.create("TABLE latter (id int PRIMARY KEY, n int)")
    s.produce("former", ("1", '{"n":1}'))
    s.sinks("former", "db")
    s.expect_rows("former", (1, 1))
    replace = "CREATE OR REPLACE SINK former_db FROM {} WITH (connection = 'db', table = 'former')"
    with pytest.raises(AssertionError, match="would keep the rows"):
        s.sql(replace.format("latter"))
    doubled = "CREATE MATERIALIZED VIEW former_doubled AS SELECT id, n * 2 AS n FROM former"
    s.sql(f"{doubled}; {replace.format('former_doubled')}")
    s.expect_rows("former", (1, 2))


def test_a_sink_keeps_the_rows_and_columns_of_others(s: Setup) -> None:
    s.create("TABLE mixed (id int PRIMARY KEY, n int, f float, viewed int)")
    s.sinks("mixed", "db")
    s.postgres.execute("""ALTER TABLE mixed ADD note text;
        INSERT INTO mixed VALUES (0, 7, 0.5, 8, 'mine');
        CREATE VIEW mixed_view AS SELECT viewed FROM mixed""")
    rows: list[tuple[object, ...]] = [(0, "7", 0.5, 8, "mine")]
    for key, columns in [(1, ", note text"), (2, "")]:
        s.sql("DROP SINK mixed_db; DROP TABLE mixed")
        s.create(f"TABLE mixed (id int PRIMARY KEY, n text, f int {columns})")
        s.produce("mixed", (str(key), '{"n":"text","f":3}'))
        s.sinks("mixed", "db", options=", drop_columns = true")
        rows.append((key, "text", 3, None, None))
        s.expect_rows("mixed", *rows)


def test_an_edit_warns_of_a_stale_column_in_a_users_table(s: Setup) -> None:
    table = """CREATE OR REPLACE MATERIALIZED VIEW owned AS
        SELECT item, count(*) n {} FROM tabs GROUP BY item"""
    s.postgres.execute("CREATE TABLE owned (item text PRIMARY KEY, n int, total int, note text)")
    s.create("STREAM tabs (item text, cents int)")
    s.sql(f"INSERT INTO tabs VALUES ('tea', 2); {table.format(', sum(cents) total')}")
    s.sinks("owned", "db")
    s.expect_rows("owned", ("tea", 1, 2, None))
    s.sql(table.format(""))
    s.expect_status("owned_db", "running", "column(s) total, whose values in owned are now stale")


def test_a_timestamp_that_readers_cannot_convert_is_a_dead_letter(s: Setup) -> None:
    s.create("STREAM nanos (t timestamptz(3), o struct<l timestamptz(3)[]>)")
    far = 1798736870 * 10**9
    s.produce_rows("nanos", {"t": far}, {"t": 1, "o": {"l": [1]}}, {"o": {"l": [-far, 1]}})
    s.sinks("nanos", "folder")
    s.expect_shown("nanos_folder", written=1, dead_letters=2)
    read = duckdb.sql(f"SELECT epoch_ms(t), epoch_ms(o.l[1]) FROM read_parquet('{s.lake}/nanos')")
    assert read.fetchall() == [(1, 1)]


def test_a_refilled_stream_needs_a_target_without_its_old_rows(s: Setup) -> None:
    s.create("STREAM fed (n int)")
    s.produce_numbers("fed", [1, 2, 3])
    stream = "CREATE OR REPLACE STREAM refilled WITH (backfill = true) AS SELECT * FROM fed"
    s.sql(stream)
    s.sinks("refilled", "db", "folder")
    s.expect_numbers("refilled", [1, 2, 3], "db", "folder")
    with pytest.raises(AssertionError, match="with a new table or path"):
        s.sql(f"{stream} WHERE n > 1")
    s.drop_sinks()
    s.sql(f"{stream} WHERE n > 1")
    s.sinks("refilled", "db", "folder")
    for sink in ("refilled_db", "refilled_folder"):
        s.expect_status(sink, "waiting", "has rows from before")
    s.expect_numbers("refilled", [1, 2, 3], "db", "folder")
    s.postgres.execute("TRUNCATE refilled")
    s.expect_numbers("refilled", [2, 3], "db")
    s.sql(f"""DROP SINK refilled_folder; {stream} WHERE n > 2;
        CREATE OR REPLACE SINK refilled_db FROM refilled WITH (connection = 'db', table = 'new')""")
    s.expect_numbers("new", [3], "db")


def test_an_edited_insert_does_not_leave_old_rows_in_a_sink_unasked(s: Setup) -> None:
    script = """EXPLAIN SCRIPT CREATE STREAM a (n int) WITH (partitions = 1);
        CREATE STREAM b (n int) WITH (partitions = 1);
        CREATE QUERY q AS INSERT INTO b SELECT * FROM a;
        CREATE SINK b_db FROM b WITH (connection = 'db');
        CREATE OR REPLACE QUERY q {} AS INSERT INTO b SELECT * FROM a WHERE n > 1"""
    with pytest.raises(AssertionError, match="b_db would get its rows twice"):
        s.sql(script.format(""))
    s.sql(script.format("WITH (backfill = false)"))
