"""Creates features-NAME.* with a released version. `make fixture NAME=v4` runs it.

The fixture has everything that raises the data format to 3 or 4, on a single node and on a cluster.
Each is populated, restarted gracefully, given more work and then killed.
"""

import json
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow.parquet
from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient

import kit
from cluster import Cluster, Json
from kit import PROGRAMS, WELLHEAD, Server
from make_data import store_fixture
from make_topics import create, send, until, wait
from wire import FAR_MS, PATIENCE_S

KINDS = ("node", "cluster")
#: Nothing expires, and internal topics are small.
PROPERTIES = [
    "log.retention.ms=-1",
    "offsets.retention.minutes=2147483647",
    "log.message.timestamp.after.max.ms=9223372036854775807",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=2",
    "share.coordinator.state.topic.num.partitions=2",
    # Without it, a cluster with stored queries fences a node that stalls for a second.
    "broker.session.timeout.ms=9000",
]
TABLES, STREAMS = ("totals", "windows", "top"), ("running", "distinct", "matches")
STORED = [f"stored_{name}" for name in TABLES + STREAMS]
#: The bids before the restart, before the kill, and after the upgrade.
FIRST, SECOND, THIRD = range(600), range(600, 700), range(700, 1000)
JOBS = ["accepted", "released", "rejected", "accepted out of order"]


class Deployment:
    """A running node or cluster, and the folder with its data and its sink's target."""

    def __init__(self, folder: Path, address: str) -> None:
        self.folder, self.address = folder, address
        self.config = {"bootstrap.servers": address, "log_level": 0}
        self.admin = AdminClient(self.config)

    def command(self, *words: Any) -> list[Any]:
        options = ["-b", self.address, "--json", "--timeout", 50]
        output = kit.run(WELLHEAD, *options, *words)
        return [json.loads(line) for line in output.splitlines()]

    def sql(self, statements: str) -> list[Any]:
        return kit.shell(self.address, statements)

    def read(self, topic: str, isolation: str = "read_committed") -> list[Any]:
        return kit.records(self.address, {topic: 1}, isolation)[topic][0]["records"]

    def values(self, topic: str, isolation: str = "read_committed") -> list[Any]:
        return [record[4] for record in self.read(topic, isolation)]

    def send(self, topic: str, *values: str, headers: Any = None) -> None:
        rows = [(0, None, value, headers, FAR_MS) for value in values]
        send(self.address, topic, rows, enable_idempotence=True)

    def consumer(self, group: str) -> Consumer:
        config = {"group.id": group, "group.protocol": "consumer", "enable.auto.commit": False}
        return Consumer({**self.config, **config, "auto.offset.reset": "earliest"})

    def transaction(self, id_: str, value: str, offset: int | None = None) -> Producer:
        """Begins one with a record in `ledger` and, optionally, an offset of `auditor`."""
        config = {"transactional.id": id_, "transaction.timeout.ms": 30_000}
        producer = Producer({**self.config, **config})
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        producer.produce("ledger", value)
        assert producer.flush(PATIENCE_S) == 0
        if offset is not None:
            auditor = Consumer({**self.config, "group.id": "auditor"})
            offsets, group = (
                [TopicPartition("events", 0, offset)],
                auditor.consumer_group_metadata(),
            )
            producer.send_offsets_to_transaction(offsets, group, PATIENCE_S)
            auditor.close()
        return producer

    def work(self, last: str, outcomes: dict[str, Any]) -> dict[str, int]:
        """Acknowledges jobs until `last` has come. Returns their delivery counts."""
        config = {"group.id": "jobs", "share.acknowledgement.mode": "explicit"}
        worker, counts = ShareConsumer({**self.config, **config}), {}
        worker.subscribe(["jobs"])

        def poll() -> bool:
            for job in worker.poll(1):
                name = job.value().decode()
                counts[name] = job.delivery_count()
                worker.acknowledge(job, outcomes.get(name, AcknowledgeType.ACCEPT))
            return last in counts

        try:
            until(f"the job '{last}' is delivered", poll)
            assert not any(worker.commit_sync(PATIENCE_S).values())
        finally:
            worker.close()
        return counts

    def set_backoff(self, ms: int) -> None:
        self.command("group", "config", "jobs", "-c", f"wellhead.share.retry.backoff.ms={ms}")

    def bid(self, ids: range) -> None:
        bids = [{"id": i, "item": f"item {i % 3}", "who": {"name": f"user {i}"}} for i in ids]
        for i, bid in zip(ids, bids):
            bid |= {"price": i * 37 % 1009, "at": FAR_MS + i * 1000}
        self.send("bids", *map(json.dumps, bids))
        self.send("asks", json.dumps(bids[-1]))

    def results(self, prefix: str) -> Json:
        found: Json = {}
        for name in TABLES:
            latest = {str(r[3]): r[4] for r in self.read(f"{prefix}_{name}")}
            found[name] = {key: json.loads(value) for key, value in latest.items() if value}
        return found | {name: sorted(self.values(f"{prefix}_{name}")) for name in STREAMS}

    def archived(self) -> list[int]:
        """The rows in the sink's Parquet files."""
        files = self.folder.glob("lake/events/*.parquet")
        return sorted(n for f in files for n in pyarrow.parquet.read_table(f)["n"].to_pylist())


def script(prefix: str) -> str:
    return (PROGRAMS / "features.sql").read_text().replace("OUT", prefix)


def store_queries(d: Deployment) -> None:
    d.sql(script("stored").replace(" WITH (application = 'ID')", ""))


@contextmanager
def start(folder: Path, graceful: bool = False) -> Iterator[Deployment]:
    """Starts the node or cluster in a folder that is named after its kind."""
    data, is_new = folder / "data", not folder.exists()
    (folder / "lake").mkdir(parents=True, exist_ok=True)
    properties = [*PROPERTIES, f"wellhead.connection.lake.url=file://{folder}/lake"]
    is_cluster = folder.name == "cluster"
    servers: Any = Cluster(WELLHEAD, data, *properties) if is_cluster else Server(data, *properties)
    try:
        if is_cluster and is_new:
            servers.found()
        elif is_cluster:
            servers.open()
            servers.finalize()
        yield Deployment(folder, servers.address)
        if graceful:
            servers.stop()
    finally:
        servers.kill()


def before_restart(d: Deployment) -> None:
    for topic in ("bids", "asks", "events", "ledger", "jobs"):
        create(d.address, topic)
    d.send("events", *(json.dumps({"n": n}) for n in range(3)))
    d.transaction("writer", "committed", 1).commit_transaction(PATIENCE_S)
    d.transaction("writer", "aborted", 2).abort_transaction(PATIENCE_S)
    d.bid(FIRST)
    store_queries(d)
    d.sql("""CREATE STREAM events (n bigint);
        CREATE SINK archive FROM events WITH (connection = 'lake', commit_interval = '100 ms');
        CREATE MATERIALIZED VIEW edited AS SELECT item, count(*) AS n FROM bids GROUP BY item;
        CREATE STREAM copies (n bigint) WITH (partitions = 1);
        CREATE QUERY insert_copies_1 AS INSERT INTO copies SELECT n FROM events""")
    until("the copies", lambda: len(d.values("copies")) == 3)
    kit.catch_up(d.address, *STORED)
    d.sql("PAUSE insert_copies_1")


def before_kill(d: Deployment) -> list[Any]:
    """Returns the clients that must outlive the servers."""
    # A rebuild, which gives this state a second generation in its plan topic.
    d.sql("""CREATE OR REPLACE MATERIALIZED VIEW edited AS
        SELECT item, count(*) AS n, max(id) AS newest FROM bids GROUP BY item""")
    d.bid(SECOND)
    kit.catch_up(d.address, *STORED)
    until("the rebuild", lambda: f'"newest":{SECOND[-1]}' in "".join(d.values("edited")))
    until("the sink", lambda: d.archived() == [0, 1, 2])
    # Without their input, the queries can only continue from their state.
    ends = [TopicPartition("bids", 0, SECOND.stop), TopicPartition("asks", 0, 2)]
    wait(d.admin.delete_records(ends))

    d.command("group", "create-queue", "jobs", "-c", "share.delivery.count.limit=7")
    d.set_backoff(300_000)
    d.send("jobs", "delayed", headers=[("deliver-at", str(FAR_MS))])
    d.send("jobs", *JOBS)
    d.work(JOBS[-1], {"released": AcknowledgeType.RELEASE, "rejected": AcknowledgeType.REJECT})
    until("the dead letter", lambda: d.values("dlq.jobs") == ["rejected"])
    d.set_backoff(0)
    d.send("jobs", "unread")

    d.command("group", "config", "modern", "-c", "consumer.session.timeout.ms=10000")
    member = d.consumer("modern")
    member.subscribe(["events"])
    member.commit(member.consume(2, PATIENCE_S)[1], asynchronous=False)

    d.transaction("writer", "aborted later").abort_transaction(PATIENCE_S)
    still_open = [d.transaction("writer", "open"), d.transaction("gone", "abandoned", 3)]
    d.transaction("other", "committed later").commit_transaction(PATIENCE_S)
    assert d.values("ledger") == ["committed"], "the open transactions have timed out"
    return [member, *still_open]


def uninterrupted() -> Json:
    """The expected results come from one run over all input, which restores nothing."""
    with tempfile.TemporaryDirectory() as folder, start(Path(folder) / "node") as d:
        create(d.address, "bids")
        create(d.address, "asks")
        for ids in (FIRST, SECOND, THIRD):
            d.bid(ids)
        store_queries(d)
        kit.catch_up(d.address, *STORED)
        return d.results("stored")


def main(name: str) -> None:
    version = kit.run(WELLHEAD, "--version").strip()
    expected = {"version": version, "results": uninterrupted()}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for kind in KINDS:
            with start(root / kind, graceful=True) as d:
                before_restart(d)
            with start(root / kind) as d:
                clients = before_kill(d)
            clients.clear()
        for log in [root / "node/data.log", *root.glob("cluster/data/node-*.log")]:
            log.unlink()
        store_fixture(f"features-{name}", [root / kind for kind in KINDS], expected)


if __name__ == "__main__":
    main(sys.argv[1])
