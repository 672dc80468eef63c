"""Transactions of other clients, Kafka Streams and kafka-transactions.sh, on one node and on three.

On three nodes, all leaders and coordinators move at fixed points inside the transactions. The
clients' own suites take much longer, and are in transaction_suites.py.
"""

import re
import time
from collections.abc import Iterator
from contextlib import closing

import pytest
import transactors
from client import PATIENCE
from confluent_kafka import Consumer, KafkaError, TopicPartition
from conftest import until
from jvm import Jvm
from leaders import Cluster
from transactors import Librdkafka, Transactor

PARTITIONS = range(2)
# PRODUCER_FENCED in each client's words. sarama has only its number.
FENCED = "(?i)fenced|newer producer|^90: "


@pytest.fixture(scope="module", params=[1, 3], ids=["one_node", "three_nodes"])
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("transactions"), request.param)) as started:
        yield started


@pytest.fixture
def name(request: pytest.FixtureRequest, cluster: Cluster) -> Iterator[str]:
    """The test's topic, which also names its group and its transactional id."""
    topic = re.sub(r"[\W_]+", "-", request.node.name)
    cluster.run("topic", "create", topic, "--partitions", len(PARTITIONS))
    until(lambda: all((topic, 0) in cluster.leaders(n + 1) for n in range(cluster.size)))
    yield topic
    cluster.request("DeleteTopics", 4, TopicNames=[topic], TimeoutMs=30_000)


def consumer(cluster: Cluster, group: str, isolation: str = "read_committed") -> Consumer:
    config = {"bootstrap.servers": cluster.address, "group.id": group, "enable.auto.commit": False}
    config |= {"isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    return Consumer(config)


def expect(cluster: Cluster, topic: str, *values: str, isolation: str = "read_committed") -> None:
    """Each partition ends after exactly these values. Markers may still be on their way."""
    read: list[list[str]] = [[] for _ in PARTITIONS]
    unfinished, deadline = set(PARTITIONS), time.monotonic() + PATIENCE
    with closing(consumer(cluster, topic, isolation)) as reader:
        reader.assign([TopicPartition(topic, p, 0) for p in PARTITIONS])
        while unfinished:
            assert time.monotonic() < deadline, read
            if (message := reader.poll(0.1)) is None:
                continue
            if message.error() is None:
                read[message.partition()].append(message.value().decode())
                continue
            assert message.error().code() == KafkaError._PARTITION_EOF
            if len(read[message.partition()]) >= len(values):
                unfinished.discard(message.partition())
    assert read == [list(values) for _ in PARTITIONS]


def begin(producer: Transactor, value: str, offset: int | None = None) -> None:
    producer.step("begin")
    for partition in PARTITIONS:
        producer.send(partition, value)
    if offset is not None and producer.sends_offsets:
        producer.send_offset(offset)


@pytest.mark.parametrize("client", transactors.ALL)
def test_commit_abort_and_fencing(cluster: Cluster, name: str, client: type[Transactor]) -> None:
    with closing(client(cluster.address, name)) as producer:
        begin(producer, "committed", offset=1)
        cluster.move_leaders()
        producer.step("commit")
        begin(producer, "aborted", offset=2)
        producer.step("abort")
        begin(producer, "fenced", offset=3)
        cluster.move_leaders()
        expect(cluster, name, "committed")
        with closing(client(cluster.address, name)) as successor:
            begin(successor, "successor")
            with pytest.raises(Exception, match=FENCED):
                producer.step("commit")
            successor.step("commit")
    expect(cluster, name, "committed", "successor")
    everything = ("committed", "aborted", "fenced", "successor")
    expect(cluster, name, *everything, isolation="read_uncommitted")
    if client.sends_offsets:
        with closing(consumer(cluster, name)) as reader:
            assert reader.committed([TopicPartition(name, 0)], PATIENCE)[0].offset == 1


def test_kafka_transactions_tool(cluster: Cluster, name: str, jvm: Jvm) -> None:
    def tool(*args: object) -> list[dict[str, str]]:
        main = "org.apache.kafka.tools.TransactionsCommand"
        outcome = jvm.call(main, "--bootstrap-server", cluster.address, *args)
        assert outcome.code == 0, outcome
        rows = [[cell.strip() for cell in line.split("\t")] for line in outcome.out.splitlines()]
        return [dict(zip(rows[0], row)) for row in rows[1:]]

    def describe() -> dict[str, str]:
        return tool("describe", "--transactional-id", name)[0]

    def start_offsets() -> list[str]:
        rows = [tool("describe-producers", "--topic", name, "--partition", p) for p in PARTITIONS]
        return [row["CurrentTransactionStartOffset"] for [row] in rows]

    with closing(Librdkafka(cluster.address, name)) as producer:
        begin(producer, "open")
        cluster.move_leaders()
        described = describe()
        assert described["TransactionState"] == "Ongoing"
        assert described["TransactionTimeoutMs"] == str(transactors.TIMEOUT_MS)
        assert sorted(described["TopicPartitions"].split(",")) == [f"{name}-0", f"{name}-1"]
        [listed] = tool("list", "--transactional-id-pattern", f"{name}.*")
        assert listed["ProducerId"] == described["ProducerId"]
        assert listed["Coordinator"] == described["CoordinatorId"]
        assert listed in tool("list")
        assert listed not in tool("list", "--duration-filter", 3_600_000)
        assert start_offsets() == ["0", "0"]
        # It is older than this timeout, but its coordinator knows it.
        assert tool("find-hanging", "--topic", name, "--max-transaction-timeout", 0) == []

        tool("abort", "--topic", name, "--partition", 0, "--start-offset", 0)
        assert start_offsets() == ["None", "0"]
        tool("forceTerminateTransaction", "--transactionalId", name)
        assert start_offsets() == ["None", "None"]
        assert int(describe()["ProducerEpoch"]) > int(described["ProducerEpoch"])
    expect(cluster, name)


@pytest.mark.parametrize("check", ["records", "offsets", "fencing", "timeout", "streams"])
def test_java(cluster: Cluster, jvm: Jvm, check: str) -> None:
    outcome = jvm.call("Transactions", cluster.address, check, seconds=240)
    assert outcome.code == 0, outcome
