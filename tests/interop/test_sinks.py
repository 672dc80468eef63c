"""Sinks of one node against a folder, MinIO and PostgreSQL. core/sinks simulates their races."""

import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import pytest
import wellhead
from conftest import Server
from nodes import Nodes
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


class Setup:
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
        self.node = Nodes.of([Server(home / "data", connections)])

    def sql(self, script: str) -> None:
        self.node.run("sql", "--server", "-e", script)

    def create(self, declaration: str) -> None:
        self.sql(f"CREATE {declaration} WITH (partitions = 1)")

    def sinks(self, source: str, *connections: str, options: str = "") -> None:
        """Creates or replaces the sinks SOURCE_CONNECTION."""
        create = f"CREATE OR REPLACE SINK {source}_{{0}} FROM {source} WITH (connection = '{{0}}'"
        self.sql(
            "".join(map(f"{create}, commit_interval = '50 ms'{options});".format, connections))
        )

    def produce(
        self, topic: str, *records: tuple[str | None, str | None], partition: int = 0
    ) -> None:
        producer = wellhead.Producer({"bootstrap.servers": self.node.all[0].address})
        errors: list[object] = []
        report = lambda error, _: errors.append(error)
        for key, value in records:
            producer.produce(topic, key=key, value=value, partition=partition, on_delivery=report)
        assert producer.flush(30) == 0 and errors == [None] * len(records)

    def produce_numbers(self, topic: str, numbers: Iterable[int], partition: int = 0) -> None:
        self.produce(topic, *((None, json.dumps({"n": n})) for n in numbers), partition=partition)

    def rows(self, connection: str, name: str) -> list[Row]:
        if connection == "folder":
            return folder_rows(self.lake / name)
        return self.minio.rows(name) if connection == "s3" else self.postgres.rows(name)

    def expect_numbers(self, name: str, numbers: Iterable[int], *connections: str) -> None:
        for target in connections:
            eventually(lambda: sorted(row["n"] for row in self.rows(target, name)), list(numbers))

    def expect_status(self, sink: str, state: str, error: str = "", dropped: int = 0) -> None:
        def status() -> tuple[str, str, int]:
            row = queries(self.node).get(sink, {})
            shown = row.get("error") or ""
            assert PASSWORD not in shown
            return row.get("state", ""), error if error in shown else shown, row.get("dropped") or 0

        eventually(status, (state, error, dropped))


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
    servers.sql("".join(f"DROP SINK {name};" for name in queries(servers.node)))


def test_every_type_keeps_its_value(s: Setup) -> None:
    s.create("""STREAM types (id int KEY, "Odd ""name" string, b bool, f float, d decimal(30,2),
        raw bytes, at timestamp, j json, l list<int>, o struct<x int>, m map<string, int>)""")
    same = {'Odd "name': "ü'\\\n", "b": True, "f": 0.1, "l": [1, None], "o": {"x": 1}}
    row = same | {"d": 1.25, "raw": "AP8=", "at": 1500, "j": [{}], "m": {"k": 2}}
    s.produce("types", (str(2**63 - 1), json.dumps(row)), (None, "{}"))
    s.sinks("types", "folder", "s3", "db")

    row["id"] = 2**63 - 1
    in_postgres = row | {"raw": "\\x00ff", "at": "1970-01-01T00:00:01.5+00:00"}
    eventually(lambda: s.rows("db", "types"), [in_postgres, dict.fromkeys(row)])
    in_parquet = row | {"d": Decimal("1.25"), "raw": b"\0\xff", "j": "[{}]", "m": [("k", 2)]}
    in_parquet["at"] = datetime(1970, 1, 1, 0, 0, 1, 500_000)
    for target in ("folder", "s3"):
        expected = [in_parquet, dict.fromkeys(row)]
        eventually(lambda: [{c: r[c] for c in row} for r in s.rows(target, "types")], expected)
    encrypted = "SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)"
    assert s.postgres.execute(f"{encrypted} WHERE application_name = 'wellhead'") == "t"


def test_a_table_is_upserted_and_tombstones_delete(s: Setup) -> None:
    """kafka-connect-jdbc #1081: a batch with one key twice failed."""
    s.create("TABLE stock (id string KEY, n int)")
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
    s.create("TABLE blank (id string KEY, n int)")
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
    s.create("STREAM seen (n int)")
    s.produce_numbers("seen", [1, 1, 2])
    s.sinks("seen", "plain", options=", key = 'n'")
    s.expect_status("seen_plain", "waiting", 'run ALTER TABLE "Other"."seen" ADD "n" bigint')
    s.postgres.execute('ALTER TABLE "Other".seen ADD n smallint')
    s.expect_status("seen_plain", "waiting", "add a primary key")
    s.postgres.execute('ALTER TABLE "Other".seen ADD PRIMARY KEY (n)')
    eventually(lambda: s.rows("db", '"Other".seen'), [{"extra": 7, "n": n} for n in (1, 2)])


def test_rejected_and_unreadable_records_are_reported(s: Setup) -> None:
    s.postgres.execute("CREATE TABLE codes (id int PRIMARY KEY CHECK (id > 0), code varchar(2))")
    s.create("STREAM codes (id int KEY, code string)")
    records = [("1", "no"), ("1", "long"), ("-2", "se"), ("3", "\0"), (None, "dk"), ("4", "fi")]
    s.produce("codes", *((key, json.dumps({"code": code})) for key, code in records))
    s.sinks("codes", "db", options=", key = 'id', strict = true")
    s.expect_status("codes_db", "waiting", "was rejected")

    s.sinks("codes", "db", options=", key = 'id'")
    s.expect_status("codes_db", "running", "wellhead_sink_rejected", dropped=4)
    assert s.rows("db", "codes") == [{"id": 1, "code": "no"}, {"id": 4, "code": "fi"}]
    rejected = s.rows("db", "wellhead_sink_rejected")
    kept = {row["record_offset"]: json.loads(row["data"])["code"] for row in rejected}
    assert kept == {1: "long", 2: "se", 3: "\0", 4: "dk"}
    s.produce("codes", ("5", "{"))
    s.expect_status("codes_db", "running", "offset 6: its value is unreadable", dropped=5)


def test_wrong_certificates_and_credentials_are_reported(s: Setup) -> None:
    errors = {
        "db_ca": "certificate",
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
    s.sinks("outage", *targets)
    s.produce_numbers("outage", range(100))
    s.expect_numbers("outage", range(100), *targets)
    s.postgres.crash()
    s.minio.crash()
    unmounted = s.lake.rename(s.lake.with_name("unmounted"))
    s.produce_numbers("outage", range(100, 200))
    for target, error in zip(targets, ("create or mount", "refused", "refused")):
        s.expect_status(f"outage_{target}", "waiting", error)
    unmounted.rename(s.lake)
    s.postgres.start()
    s.minio.start()
    s.expect_numbers("outage", range(200), *targets)
    s.produce_numbers("outage", range(200, 300))
    s.node.all[0].kill()
    s.node.all[0].start()
    s.produce_numbers("outage", [300])
    s.expect_numbers("outage", range(301), *targets)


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
