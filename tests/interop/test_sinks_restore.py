"""Sinks after `cluster restore`, when their targets have rows that the restored topics lack."""

import json
import shutil
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import wellhead
from sink_node import SinkNode
from sink_targets import Postgres, connection, eventually, folder_rows
from wellhead.admin import AdminClient

PROPERTIES = [
    "log.remote.storage.enable=true",
    "wellhead.tier.connection=backup",
    "log.cleaner.backoff.ms=100",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
]
COMPACTED = ["cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01"]
TABLES, STREAMS = ("idle", "grown"), ("events", "placed")
SINKS = [*(f"{source}_db" for source in TABLES + STREAMS), "events_lake", "events_hook"]


class Receiver(ThreadingHTTPServer):
    """A webhook that deduplicates by id."""

    def __init__(self, column: str = "n") -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.column = column
        self.posts: list[int] = []
        self.numbers: dict[str, int] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def expect(self, *numbers: int) -> None:
        eventually(lambda: tuple(self.numbers.copy().values()), numbers)


class Handler(BaseHTTPRequestHandler):
    server: Receiver

    def log_message(self, *_: object) -> None:
        pass

    def do_POST(self) -> None:
        row = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.posts.append(row[self.server.column])
        self.server.numbers.setdefault(self.headers["webhook-id"], row[self.server.column])
        self.send_response(204)
        self.end_headers()


class Cluster(SinkNode):
    """One node, whose bucket is a folder in its home."""

    def __init__(self, home: Path, targets: list[str]) -> None:
        self.bucket = home / "bucket"
        self.bucket.mkdir(parents=True, exist_ok=True)
        args = [word for setting in PROPERTIES for word in ("-c", setting)]
        super().__init__(home, args + targets + connection("backup", {"url": self.bucket.as_uri()}))
        self.server = self.node.all[0]

    def close(self) -> None:
        self.server.kill()

    def put(self, table: str, **values: int | None) -> None:
        encode = lambda n: None if n is None else json.dumps({"n": n})
        self.produce(table, *((key, encode(n)) for key, n in values.items()))

    def append(self, *numbers: int) -> None:
        for stream in STREAMS:
            self.produce_numbers(stream, numbers)

    def compact(self, table: str, offset: int) -> None:
        """Writes the key z until compaction has removed the record at this offset."""
        config = {"bootstrap.servers": self.server.address, "group.id": "compact"}

        def is_removed() -> bool:
            self.put(table, z=0)
            with closing(wellhead.Consumer(config | {"enable.auto.commit": False})) as consumer:
                consumer.assign([wellhead.TopicPartition(table, 0, offset)])
                return consumer.poll(30).offset() > offset

        eventually(is_removed, True)


class Site:
    """The targets, which survive the loss of a cluster."""

    def __init__(self, home: Path, stack: ExitStack) -> None:
        self.home, self.stack, self.lake = home, stack, home / "lake"
        self.lake.mkdir()
        self.postgres = stack.enter_context(closing(Postgres()))
        self.receiver = stack.enter_context(closing(Receiver()))
        self.targets = [
            *connection("db", self.postgres.keys()),
            *connection("lake", {"url": self.lake.as_uri()}),
            *connection("hook", {"url": f"http://127.0.0.1:{self.receiver.server_port}"}),
        ]

    def start(self, name: str) -> Cluster:
        return self.stack.enter_context(closing(Cluster(self.home / name, self.targets)))

    def back_up(self, cluster: Cluster) -> None:
        """A node uploads everything when it stops."""
        cluster.server.stop()
        shutil.copytree(cluster.bucket, self.home / "backup")
        cluster.server.start()

    def restore(self, name: str) -> Cluster:
        shutil.copytree(self.home / "backup", self.home / name / "bucket")
        cluster = self.start(name)
        cluster.node.run("cluster", "restore", "--execute")
        return cluster

    def expect_table(self, table: str, **values: int) -> None:
        eventually(lambda: {row["id"]: row["n"] for row in self.postgres.rows(table)}, values)

    def expect_numbers(self, table: str, *numbers: int) -> None:
        eventually(lambda: tuple(row["n"] for row in self.postgres.rows(table)), numbers)

    def expect_files(self, *numbers: int) -> None:
        eventually(lambda: tuple(row["n"] for row in folder_rows(self.lake / "events")), numbers)

    def removed(self, table: str) -> list[int]:
        rows = self.postgres.rows("wellhead_sink_removed")
        return sorted(json.loads(row["data"])["n"] for row in rows if row["target"] == table)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def create_sinks(cluster: Cluster) -> None:
    configs = [word for config in COMPACTED for word in ("-c", config)]
    for table in TABLES:
        cluster.node.run("topic", "create", table, "--partitions", 1, *configs)
        cluster.sql(f"CREATE TABLE {table} (id text PRIMARY KEY, n int)")
    cluster.create("STREAM events (n int)")
    cluster.create(
        "STREAM placed (n int, p int METADATA FROM 'partition', o bigint METADATA FROM 'offset')"
    )

    for source in TABLES + STREAMS:
        cluster.sinks(source, "db")
    cluster.sinks("events", "lake", "hook")


def test_sinks_follow_the_restored_history(site: Site) -> None:
    old = site.start("old")
    create_sinks(old)
    for table in TABLES:
        old.put(table, z=0, changed=1, deleted=2, revived=3)
        old.put(table, revived=None)
    old.append(0, 1, 2)
    site.receiver.expect(0, 1, 2)
    old.sql("".join(f"PAUSE {sink};" for sink in SINKS))
    site.back_up(old)

    # These records reach the targets, and not the backup.
    old.sql("".join(f"RESUME {sink};" for sink in SINKS))
    for table in TABLES:
        old.put(table, changed=11, deleted=None, revived=13, added=14)
        site.expect_table(table, z=0, changed=11, revived=13, added=14)
    old.append(10, 11)
    for stream in STREAMS:
        site.expect_numbers(stream, 0, 1, 2, 10, 11)
    site.expect_files(0, 1, 2, 10, 11)
    site.receiver.expect(0, 1, 2, 10, 11)
    old.close()

    new = site.restore("new")
    new.produce("grown", ("new", '{"n":20}'), *[("z", '{"n":0}')] * 5)
    new.compact("grown", offset=8)
    new.append(20, 21, 22)
    new.sql("".join(f"RESUME {sink};" for sink in SINKS))

    site.expect_table("idle", z=0, changed=1, deleted=2)
    site.expect_table("grown", z=0, changed=1, deleted=2, new=20)
    for table in TABLES:
        assert 14 in site.removed(table)
        new.expect_status(f"{table}_db", "running", f"{table} was truncated, so the sink moved")

    site.expect_numbers("placed", 0, 1, 2, 20, 21, 22)
    assert site.removed("placed") == [10, 11]
    new.expect_shown("placed_db", written=6)

    site.expect_numbers("events", 0, 1, 2, 10, 11, 20, 21, 22)
    site.expect_files(0, 1, 2, 10, 11, 20, 21, 22)
    for sink in ("events_db", "events_lake"):
        new.expect_status(sink, "running", "offset 3. If the sink continues there, the rows")

    site.receiver.expect(0, 1, 2, 10, 11, 20, 21, 22)
    new.close()

    # The same backup gives the same offsets and leader epoch again.
    again = site.restore("again")
    again.append(30)
    again.sql("RESUME events_hook")
    site.receiver.expect(0, 1, 2, 10, 11, 20, 21, 22, 30)


def test_new_rows_take_the_offsets_of_a_lost_aborted_transaction(site: Site) -> None:
    """The sink's position is beyond the restored end, although it has read no lost record."""
    old = site.start("old")
    old.create("STREAM events (n int)")
    old.sinks("events", "db")
    old.produce_numbers("events", [0])
    site.expect_numbers("events", 0)
    old.sql("PAUSE events_db")
    config = {"bootstrap.servers": old.server.address}
    admin = AdminClient(config)
    for deletion in admin.delete_records([wellhead.TopicPartition("events", 0, 1)]).values():
        deletion.result()
    site.back_up(old)

    producer = wellhead.Producer(config | {"transactional.id": "lost"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("events", '{"n":10}')
    assert producer.flush(30) == 0
    producer.abort_transaction()
    old.sql("RESUME events_db")
    position = "SELECT checkpoint::json -> 'offsets' ->> '0' FROM wellhead_sink_offsets"
    eventually(lambda: site.postgres.execute(position), "3")
    old.close()

    new = site.restore("new")
    new.produce_numbers("events", [20, 21, 22])
    new.sql("RESUME events_db")
    site.expect_numbers("events", 0, 20, 21, 22)
