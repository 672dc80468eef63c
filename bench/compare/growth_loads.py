"""The loads of growth.py. The work of each is proportional to its size, and its result is checked.

A load's docstring is its title in the table.
"""

import importlib
import json
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from typing import Any

import broker
import idle
from cluster import wait
from common import REPO, Wellhead, free_port, topic
from harness import catch_up
from harness import wellhead as command

EVENTS = "CREATE STREAM events (k bigint, v bigint) WITH (partitions = 2);"
TOTALS = "CREATE MATERIALIZED VIEW totals AS SELECT k, sum(v) AS total FROM events GROUP BY k"
SINK = "CREATE SINK archive FROM events WITH (connection = 'lake', commit_interval = '100 ms')"


class Node(Wellhead):
    """A node with HTTP ingest, the console, and a connection for sinks, by default a folder."""

    def start(self, connection: dict[str, str] | None = None) -> None:
        self.address = f"127.0.0.1:{free_port()}"
        self.ingest, self.console = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self.config = {"bootstrap.servers": self.address}
        listeners = ["--listen", self.address, "--ingest", self.ingest, "--console", self.console]
        keys = connection or {"url": f"file://{self.folder}"}
        lake = [f"-cwellhead.connection.lake.{key}={value}" for key, value in keys.items()]
        self.spawn([self.binary, "serve", "--data", self.folder / "data", *listeners, *lake])
        self.listening()
        command(self.address, "topic", "list")


def post(address: str, path: str, bodies: Iterable[str]) -> Any:
    """Returns the last line of the last response."""
    with closing(HTTPConnection(address, timeout=120)) as connection:
        for body in bodies:
            connection.request("POST", path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
            assert response.status == 200, text
    return json.loads(text.splitlines()[-1])


def lines(count: int) -> str:
    return "".join(f'{{"k":{n},"v":1}}\n' for n in range(count))


def transact(producer: Any, partitions: int, commit: bool) -> None:
    producer.begin_transaction()
    for partition in range(partitions):
        producer.produce("t", b"x", partition=partition)
    assert producer.flush(60) == 0
    (producer.commit_transaction if commit else producer.abort_transaction)(60)


def run_transactions(node: Node, ids: int = 1, pairs: int = 1, partitions: int = 1) -> None:
    import wellhead

    topic(node, "t", partitions)
    for n in range(ids):
        with closing(wellhead.Producer({**node.config, "transactional.id": f"id-{n}"})) as producer:
            producer.init_transactions(60)
            for commit in (True, False) * pairs:
                transact(producer, partitions, commit)
    read = ["-X", "isolation.level=read_committed", "consume", "t", "-e"]
    assert command(node.address, *read).count("x") == ids * pairs * partitions


def transactions(node: Node, size: int) -> None:
    """transactions, half of them aborted"""
    run_transactions(node, pairs=(size + 1) // 2)


def transactional_ids(node: Node, size: int) -> None:
    """transactional ids"""
    run_transactions(node, ids=size)


def transaction_partitions(node: Node, size: int) -> None:
    """partitions in a transaction"""
    run_transactions(node, pairs=3, partitions=size)


def form_groups(node: Node, groups: int, members: int, partitions: int) -> None:
    import wellhead

    share = partitions // members
    topic(node, "t", members * share)
    config = {**node.config, "group.protocol": "consumer", "fetch.wait.max.ms": 10_000}
    with ExitStack() as stack:
        configs = [{**config, "group.id": f"g{n}"} for n in range(groups)] * members
        consumers = [stack.enter_context(closing(wellhead.Consumer(c))) for c in configs]
        for consumer in consumers:
            consumer.subscribe(["t"])
        wait(lambda: all([not c.poll(0) and len(c.assignment()) == share for c in consumers]))


def consumer_groups(node: Node, size: int) -> None:
    """KIP-848 groups"""
    form_groups(node, groups=size, members=1, partitions=5)


def group_members(node: Node, size: int) -> None:
    """members that join and leave a KIP-848 group with 300 partitions"""
    form_groups(node, groups=1, members=size, partitions=max(size, 300))


def drain_queue(node: Node, jobs: int, workers: int = 1, is_delayed: bool = False) -> None:
    import wellhead

    command(node.address, "group", "create-queue", "jobs")
    now_ms = int(time.time() * 1000)
    with closing(wellhead.Producer({**node.config, "batch.num.messages": 100})) as producer:
        for n in range(jobs):
            if is_delayed:
                producer.produce("jobs", b"later", headers={"deliver-at": str(2 * now_ms - n)})
            producer.produce("jobs", b"now")
        assert producer.flush(60) == 0
    with ExitStack() as stack:
        configs = [{**node.config, "group.id": "jobs"}] * workers
        consumers = [stack.enter_context(wellhead.ShareConsumer(config)) for config in configs]
        for consumer in consumers:
            consumer.subscribe(["jobs"])
        deadline = time.monotonic() + 120
        while jobs > 0:
            assert time.monotonic() < deadline, f"{jobs} jobs were not delivered"
            for consumer in consumers:
                received = consumer.poll(timeout=0.01 / workers, max_records=20)
                assert all(job.value() == b"now" for job in received)
                assert not any(consumer.commit_sync().values())
                jobs -= len(received)


def queue_jobs(node: Node, size: int) -> None:
    """jobs of a share group"""
    drain_queue(node, size)


def queue_workers(node: Node, size: int) -> None:
    """members of a share group, with 200 jobs each"""
    drain_queue(node, 200 * size, workers=size)


def delayed_jobs(node: Node, size: int) -> None:
    """delayed jobs, between as many due ones"""
    drain_queue(node, size, is_delayed=True)


def stored_queries(node: Node, size: int) -> None:
    """stored queries, created one by one"""
    idle.start_queries(node.address, size)


def process(node: Node, statement: str, rows: int) -> None:
    import wellhead

    with wellhead.connect(node.address, timeout=120) as db:
        db.execute(EVENTS)
        command(node.address, "produce", "events", input=lines(rows))
        db.execute(statement)
        if statement != SINK:
            catch_up(db, "totals")


def query_keys(node: Node, size: int, memory: str = "1 GiB") -> None:
    """keys of a stored query, in memory"""
    process(node, TOTALS.replace(" AS ", f" WITH (memory = '{memory}') AS ", 1), size)
    assert command(node.address, "consume", "totals", "-e").count("\n") == size


def spilled_keys(node: Node, size: int) -> None:
    """keys of a stored query that spills to disk, with a budget of 8 MiB"""
    query_keys(node, size, "8 MiB")


def pull_queries(node: Node, size: int) -> None:
    """pull queries, on a table with 20 keys for each"""
    import wellhead

    process(node, TOTALS, 20 * size)
    with wellhead.connect(node.address, timeout=120) as db:
        keys = (n * 7919 % (20 * size) for n in range(size))
        assert all(db.execute("SELECT * FROM totals WHERE k = ?", [k]).fetchone() for k in keys)


def ingest_requests(node: Node, size: int) -> None:
    """ingest requests of 100 lines"""
    assert post(node.ingest, "/topics/events?key=k", [lines(100)] * size)["records"] == 100


def ingest_lines(node: Node, size: int) -> None:
    """lines in each of 10 ingest requests"""
    assert post(node.ingest, "/topics/events?key=k", [lines(size)] * 10)["records"] == size


def sink_rows(node: Node, size: int) -> None:
    """rows of a Parquet sink"""
    from pyarrow.parquet import read_metadata

    process(node, SINK, size)
    files = node.folder / "events"
    wait(lambda: sum(read_metadata(path).num_rows for path in files.glob("*.parquet")) == size)


def sink_targets() -> Any:
    """The servers of the interop tests."""
    sys.path.insert(0, str(REPO / "tests" / "interop"))  # python/tests has a conftest too
    return importlib.import_module("sink_targets")


def run_sink(node: Node, target: Any, size: int) -> None:
    node.stop()
    node.start(target.keys())
    process(node, SINK, size)
    wait(lambda: len(target.rows("events")) == size)


def s3_rows(node: Node, size: int) -> None:
    """rows of an S3 sink (MinIO)"""
    with closing(sink_targets().Minio(node.folder / "minio")) as minio:
        run_sink(node, minio, size)


def postgres_rows(node: Node, size: int) -> None:
    """rows of a PostgreSQL sink"""
    with closing(sink_targets().Postgres()) as postgres:
        run_sink(node, postgres, size)


def console_topics(node: Node, size: int) -> None:
    """topics, listed 20 times by the console"""
    broker.create(node, size, 2)
    assert f"'t{size - 1}'" in str(post(node.console, "/api/topics", ["{}"] * 20))


def console_search(node: Node, size: int) -> None:
    """records that the console searches"""
    topic(node, "events", 2)
    command(node.address, "produce", "events", input=lines(size))
    search = json.dumps({"topic": "events", "from": "earliest", "filter": "k < 0"})
    assert post(node.console, "/api/records", [search])["scanned"] == size


USUAL_SIZES: dict[Callable[[Node, int], None], int] = {
    transactions: 100,
    transactional_ids: 30,
    transaction_partitions: 100,
    consumer_groups: 30,
    group_members: 30,
    queue_jobs: 4000,
    queue_workers: 20,
    delayed_jobs: 4000,
    stored_queries: 10,
    query_keys: 100_000,
    spilled_keys: 200_000,
    pull_queries: 500,
    ingest_requests: 200,
    ingest_lines: 20_000,
    sink_rows: 200_000,
    s3_rows: 100_000,
    postgres_rows: 50_000,
    console_topics: 300,
    console_search: 200_000,
}
