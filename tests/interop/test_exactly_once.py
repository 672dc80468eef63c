"""Exactly-once streams: processes that are killed and frozen at random moments must write the same
output as one process without faults. WELLHEAD_SEED selects another schedule of faults.
"""

import json
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import confluent_kafka
from conftest import Server, until
from jvm import Jvm, Kafka
from nodes import Nodes
from testkit import first_seed

import wellhead
import wellhead.streams as ws
from wellhead.admin import NewTopic

#: Only a failing test waits this long.
TIMEOUT_S = 120
PARTITIONS, PROCESSES, ROWS = 4, 3, 40
#: A stream, final windows after a repartition, and a table of updates after two repartitions.
SQL = """
    CREATE STREAM orders (k string KEY, id int, shop string, price int);
    CREATE STREAM {0}_copy AS SELECT id, price FROM orders;
    CREATE TABLE {0}_windows AS SELECT shop, count(*) AS n, sum(price) AS total FROM orders
        GROUP BY shop, TUMBLE('100ms') EMIT FINAL;
    CREATE TABLE {0}_pairs AS SELECT shop, price, count(*) AS n FROM orders GROUP BY shop, price;
    CREATE TABLE {0}_prices AS SELECT price, sum(n) AS n FROM {0}_pairs GROUP BY price;
"""
MEMBER = """
import json, sys, wellhead.streams as ws
app = ws.App("faulty", sys.argv[1], json.loads(sys.argv[3]))
app.sql(sys.argv[2])
with app:
    for _ in sys.stdin:
        app.wait_running(120)
        print(app.metrics(120)["records_in"], flush=True)
"""


class Member:
    """One process of the application, with its own state directory."""

    def __init__(self, address: str, state_dir: Path) -> None:
        config = {
            "processing.guarantee": "exactly_once_v2",
            "transaction.timeout.ms": 5000,
            "session.timeout.ms": 6000,
            "snapshot.interval.ms": 300,
            "state.dir": str(state_dir),
        }
        self.arguments = [address, SQL.format("faulty"), json.dumps(config)]
        self.start()

    def start(self) -> None:
        command, pipe = [sys.executable, "-c", MEMBER, *self.arguments], subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)

    def records_in(self) -> int:
        print(file=self.process.stdin, flush=True)
        response = self.process.stdout.readline()
        assert response, "a process failed: see its stderr"
        return int(response)

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()


class Orders:
    """Writes the input in transactions, in event-time order."""

    def __init__(self, address: str, rng: random.Random) -> None:
        config = {"bootstrap.servers": address, "transactional.id": "orders"}
        self.producer, self.rng, self.count = wellhead.Producer(config), rng, 0
        self.producer.init_transactions(TIMEOUT_S)

    def write(self, commit: bool = True) -> None:
        self.producer.begin_transaction()
        for i in range(self.count, self.count + ROWS):
            row = {"id": i, "shop": f"s{self.rng.randrange(9)}", "price": self.rng.randrange(7)}
            self.producer.produce(
                "orders", json.dumps(row), f"k{i}", partition=i % PARTITIONS, timestamp=1 + i * 10
            )
        assert self.producer.flush(TIMEOUT_S) == 0
        if commit:
            self.producer.commit_transaction(TIMEOUT_S)
            self.count += ROWS
        else:
            self.producer.abort_transaction(TIMEOUT_S)


def read(address: str, topic: str, isolation: str = "read_committed") -> list[tuple[bytes, bytes]]:
    """Reads with librdkafka up to the high watermarks, so it waits for open transactions."""
    config = {"bootstrap.servers": address, "group.id": "reader", "enable.auto.commit": False}
    with wellhead.Consumer({**config, "isolation.level": "read_uncommitted"}) as lister:
        ends = {
            p: lister.get_watermark_offsets(wellhead.TopicPartition(topic, p), TIMEOUT_S)[1]
            for p in lister.list_topics(topic, TIMEOUT_S).topics[topic].partitions
        }
    config |= {"isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    consumer, records = confluent_kafka.Consumer(config), []
    consumer.list_topics(topic, TIMEOUT_S)
    consumer.assign([confluent_kafka.TopicPartition(topic, p, 0) for p in ends])
    while ends:
        message = consumer.poll(TIMEOUT_S)
        assert message is not None, f"{topic} is blocked before {ends}"
        if error := message.error():
            assert error.code() == confluent_kafka.KafkaError._PARTITION_EOF, error
            if message.offset() >= ends.get(message.partition(), 0):
                ends.pop(message.partition(), None)
        else:
            records.append((message.key(), message.value()))
    consumer.close()
    return records


def finish(address: str, name: str, guarantee: str) -> tuple[Counter, Counter, dict]:
    """Runs one process to the end of the input, and returns the application's output."""
    app = ws.App(name, address, processing_guarantee=guarantee)
    app.sql(SQL.format(name))
    with app:
        app.catch_up(TIMEOUT_S)
    copy, windows, prices = (read(address, f"{name}_{t}") for t in ("copy", "windows", "prices"))
    return Counter(copy), Counter(windows), dict(prices)


@contextmanager
def frozen(member: Member) -> Iterator[None]:
    member.process.send_signal(signal.SIGSTOP)
    yield
    member.process.send_signal(signal.SIGCONT)


def check(address: str, home: Path, restart_broker: Callable[[], None] | None = None) -> None:
    rng = random.Random(str(first_seed(0)))
    admin = wellhead.AdminClient({"bootstrap.servers": address})
    topic = NewTopic("orders", PARTITIONS, config={"retention.ms": "-1"})
    admin.create_topics([topic])["orders"].result(TIMEOUT_S)
    orders = Orders(address, rng)
    members = [Member(address, home / f"state-{i}") for i in range(PROCESSES)]

    def busy_member() -> Member:
        """Writes input until a random member processes some, and waits for a random moment."""
        member = rng.choice(members)
        orders.write(commit=False)
        before = member.records_in()
        until(lambda: orders.write() or member.records_in() != before, TIMEOUT_S)
        for _ in range(rng.randrange(1, 5)):
            orders.write()
            time.sleep(rng.uniform(0, 0.03))
        return member

    def group_size() -> int:
        return len(admin.describe_consumer_groups(["faulty"])["faulty"].result(TIMEOUT_S).members)

    def has_aborted_output() -> bool:
        records = read(address, "faulty_copy", "read_uncommitted")
        return len(set(records)) < len(records)

    try:
        kills = 0
        # At least one kill must strike output that is not committed.
        while kills < 4 or not has_aborted_output():
            assert (kills := kills + 1) < 50
            member = busy_member()
            member.kill()
            member.start()
            member.records_in()
        member = busy_member()
        if restart_broker:
            restart_broker()
        else:
            # A zombie continues its transaction after the others have taken over its tasks.
            with frozen(member):
                until(lambda: group_size() < PROCESSES, TIMEOUT_S)
                orders.write()
        busy_member()
        for member in members:
            member.records_in()
    finally:
        for member in members:
            member.kill()
    orders.write(commit=False)
    orders.producer.close()
    admin.close()
    expected = finish(address, "healthy", "at_least_once")
    assert sum(expected[0].values()) == orders.count and all(expected)
    assert finish(address, "faulty", "exactly_once_v2") == expected


def test_output_is_exact_on_one_node(server: Server, tmp_path: Path) -> None:
    check(server.address, tmp_path)


def test_output_is_exact_on_three_nodes_with_a_failover(tmp_path: Path) -> None:
    nodes = Nodes(tmp_path, 3)

    def restart_broker() -> None:
        nodes.all[1].kill()
        nodes.all[1].start()

    try:
        nodes.together()
        check(",".join(node.address for node in nodes.all), tmp_path, restart_broker)
    finally:
        nodes.stop()


def test_output_is_exact_on_apache_kafka(jvm: Jvm, tmp_path: Path) -> None:
    cleanup = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500"}
    kafka = Kafka(tmp_path / "kafka", **cleanup)
    try:
        kafka.start(jvm)
        check(kafka.address, tmp_path)
    finally:
        kafka.stop()
