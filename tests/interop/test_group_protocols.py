"""Consumer groups (KIP-848) and share groups with other clients and Kafka's tools, on one node and
on three. The clients' own suites take much longer, and are in group_suites.py.
"""

import re
from contextlib import closing

import confluent_kafka as ck
import pytest
from conftest import until
from leaders import Cluster

TOOLS = "org.apache.kafka.tools."
GROUP_RESOURCE = 32


@pytest.fixture(scope="module", params=[1, 3], ids=["one_node", "three_nodes"])
def cluster(request, tmp_path_factory):
    short_locks = "group.share.min.record.lock.duration.ms=1000"
    with closing(Cluster(tmp_path_factory.mktemp("groups"), request.param, short_locks)) as started:
        yield started


@pytest.fixture
def name(request, cluster):
    """The test's topic, and its group, which starts at the earliest offset."""
    name = request.node.originalname.replace("_", "-")
    earliest = {"Name": "share.auto.offset.reset", "ConfigOperation": 0, "Value": "earliest"}
    group = {"ResourceType": GROUP_RESOURCE, "ResourceName": name, "Configs": [earliest]}
    response = cluster.request("IncrementalAlterConfigs", 1, Resources=[group])
    assert response["Responses"][0]["ErrorCode"] == 0
    cluster.run("topic", "create", name, "--partitions", 2)
    until(lambda: all((name, 0) in cluster.leaders(n + 1) for n in range(cluster.size)))
    return name


@pytest.fixture
def tool(newest_jvm, cluster):
    def run(main, *args):
        outcome = newest_jvm.call(TOOLS + main, "--bootstrap-server", cluster.address, *args)
        assert outcome.code == 0, outcome
        return outcome.out

    return run


def produce(cluster, topic, numbers):
    producer = ck.Producer({"bootstrap.servers": cluster.address, "enable.idempotence": True})
    for number in numbers:
        producer.produce(topic, b"%d" % number, partition=number % 2)
    assert producer.flush(60) == 0


def test_librdkafka_keeps_its_partitions_when_the_coordinator_moves(cluster, name, tool):
    config = {"bootstrap.servers": cluster.address, "group.id": name}
    config |= {"group.protocol": "consumer", "auto.offset.reset": "earliest"}
    read, revoked = [], []
    with ck.Consumer(config) as consumer:
        consumer.subscribe([name], on_revoke=lambda _, partitions: revoked.extend(partitions))

        def reaches(count):
            read.extend(int(message.value()) for message in consumer.consume(10, 0.1))
            return len(read) >= count

        def describe(*args):
            return tool("consumer.group.ConsumerGroupCommand", "--describe", "--group", name, *args)

        produce(cluster, name, range(10))
        until(lambda: reaches(10))
        cluster.move_leaders()
        produce(cluster, name, range(10, 20))
        until(lambda: reaches(20))
        consumer.commit(asynchronous=False)
        assert (sorted(read), revoked) == (list(range(20)), [])
        assert re.search(rf"{name} +Consumer +consumer", tool("GroupsCommand", "--list"))
        assert re.search(r"uniform +Stable +1", describe("--state"))
        assert len(re.findall(rf"{name} +\d +10 +10 +0 .*rdkafka", describe())) == 2


def test_librdkafka_never_gets_an_accepted_job_again(cluster, name):
    for jobs in (range(10), range(10, 20)):
        produce(cluster, name, jobs)
        done = []
        with ck.ShareConsumer({"bootstrap.servers": cluster.address, "group.id": name}) as worker:
            worker.subscribe([name])

            def finished(worker=worker, done=done):
                done.extend(int(message.value()) for message in worker.poll(0.1))
                assert not any(worker.commit_sync().values())
                return len(done) >= 10

            until(finished)
        assert sorted(done) == list(jobs)
        cluster.move_leaders()


def test_kafka_share_groups(cluster, name, tool):
    def groups(*args):
        return tool("consumer.group.ShareGroupCommand", "--group", name, *args)

    def consume():
        where = ("--topic", name, "--group", name, "--max-messages", 6, "--timeout-ms", 40_000)
        return sorted(map(int, tool("consumer.ConsoleShareConsumer", *where).split()))

    def offsets_and_lags():
        return re.findall(rf"{name} +{name} +\d +(\d+) +(\d+)", groups("--describe", "--offsets"))

    produce(cluster, name, range(6))
    assert consume() == list(range(6))
    assert re.search(rf"{name} +Share +share", tool("GroupsCommand", "--list", "--share"))
    assert name in tool("consumer.group.ShareGroupCommand", "--list").split()
    until(lambda: offsets_and_lags() == [("3", "0")] * 2)
    until(lambda: re.search(r"Empty +0", groups("--describe", "--state")))
    groups("--reset-offsets", "--topic", name, "--to-earliest", "--execute")
    assert offsets_and_lags() == [("0", "3")] * 2
    assert consume() == list(range(6))
    until(lambda: re.search(r"Empty +0", groups("--describe", "--state")))
    assert "Successful" in groups("--delete-offsets", "--topic", name)
    assert offsets_and_lags() == []
    assert "successful" in groups("--delete")
    assert name not in tool("GroupsCommand", "--list")


@pytest.mark.parametrize("scenario", ["uniform", "range", "pattern", "static", "migration"])
def test_java_consumer(newest_jvm, cluster, scenario):
    outcome = newest_jvm.call("ConsumerProtocol", cluster.address, scenario, seconds=150)
    assert outcome.code == 0, outcome


@pytest.mark.parametrize("scenario", ["verdicts", "expired-lock", "dead-letters"])
def test_java_share_consumer(newest_jvm, cluster, scenario):
    outcome = newest_jvm.call("ShareGroups", cluster.address, scenario, seconds=150)
    assert outcome.code == 0, outcome
