"""Foreign clients write and read while nodes are killed and come back, and leaders move.

All clients run at once, each with a topic and a group of its own, so that the cluster moves once
for all of them."""

import threading
import time

import pytest
from client import PATIENCE, Record, Refused
from clients import FOREIGN, OURS, Kcat
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    ElectionType,
    KafkaError,
    KafkaException,
)
from confluent_kafka.admin import AdminClient, ConfigResource
from conftest import until
from nodes import Nodes

PARTITIONS, ROUND = 6, 60


class Load(threading.Thread):
    """One client: a thread writes, another reads in a group until it has all acknowledged."""

    def __init__(self, kind, address, topic):
        super().__init__(daemon=True)
        self.kind, self.topic = kind, topic
        # Here, as some are built first.
        self.writer, self.reader = kind(address), kind(address)
        # What chooses partitions and reads them all has them all.
        self.partitions = PARTITIONS if "groups" in kind.has else 1
        self.acknowledged, self.refused, self.seen, self.problem = [], [], set(), None
        self.ends, self.written = threading.Event(), threading.Event()

    def write(self):
        n = 0
        while not self.ends.is_set():
            rows = [
                Record(b"k", b"%d" % i, partition=i % self.partitions) for i in range(n, n + ROUND)
            ]
            try:
                self.writer.write(self.topic, rows)
            except (Refused, AssertionError, OSError) as e:
                # Its user would try again; what it gave up may be there all the same.
                self.refused.append(repr(e)[:200])
                time.sleep(0.05)
                continue
            self.acknowledged += [r.value for r in rows]
            n += ROUND
            # All of them share the machine with the cluster.
            time.sleep(0.1)

    def read(self):
        """Until everything is there: what a member had and did not commit comes again."""
        end = None
        try:
            member = self.reader.join(self.topic, self.topic)
            while not self.written.is_set() or not self.seen.issuperset(self.acknowledged):
                if self.written.is_set():
                    end = end or time.monotonic() + PATIENCE
                    if time.monotonic() > end:
                        return
                try:
                    self.seen.update(r.value for r in member.poll(0.5))
                except Refused as e:
                    self.refused.append(repr(e)[:200])
            member.leave()
        except Exception as e:  # noqa: BLE001 - it is told below, with the client's name
            self.problem = f"reading: {e!r}"[:500]

    def run(self):
        reading = threading.Thread(target=self.read, daemon=True)
        try:
            if "groups" in self.kind.has:
                reading.start()
            self.write()
            self.written.set()
            if "groups" in self.kind.has:
                reading.join(2 * PATIENCE)
            else:
                self.seen.update(
                    r.value
                    for r in self.reader.read(self.topic, len(self.acknowledged), self.topic)
                )
            self.writer.close()
            self.reader.close()
        except Exception as e:  # noqa: BLE001 - it is told below, with the client's name
            self.problem = repr(e)[:500]

    def verdict(self):
        if self.is_alive():
            return "does not come to its end"
        missing = set(self.acknowledged) - self.seen
        if self.problem or missing or not self.acknowledged:
            unread = f"{len(missing)} of {len(self.acknowledged)} not read"
            return f"{self.problem}; {unread}; refused: {self.refused[-3:]}"
        return None


def each(loads, what, done):
    """Waits until every client has done it."""
    end = time.monotonic() + 90
    while late := [load for load in loads if not done(load)]:
        told = {
            load.kind.name: (
                load.problem,
                len(load.acknowledged),
                len(load.seen),
                load.refused[-2:],
            )
            for load in late
        }
        assert time.monotonic() < end and not any(load.problem for load in late), f"{what}: {told}"
        time.sleep(0.05)


def metadata(admin):
    """Asks until it is told: librdkafka leaves a question with a broker that has just died."""

    def told():
        try:
            return admin.list_topics(timeout=2)
        except KafkaException as e:
            if e.args[0].code() not in (KafkaError._TIMED_OUT, KafkaError._TRANSPORT):
                raise
            return None

    return until(told, 60)


def has_preferred_leaders(admin):
    topics = metadata(admin).topics
    assert "__consumer_offsets" in topics
    return all(p.leader == p.replicas[0] for t in topics.values() for p in t.partitions.values())


def committed_total(admin, group):
    """Returns the sum of the group's committed offsets, retrying while its coordinator moves."""
    retriable = (
        KafkaError.NOT_COORDINATOR,
        KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
        KafkaError.COORDINATOR_NOT_AVAILABLE,
        KafkaError._TIMED_OUT,
        KafkaError._TRANSPORT,
    )

    def fetch():
        request = [ConsumerGroupTopicPartitions(group)]
        try:
            return admin.list_consumer_group_offsets(request, request_timeout=2)[group].result()
        except KafkaException as e:
            assert e.args[0].code() in retriable, e
            return None

    return sum(max(p.offset, 0) for p in until(fetch, 60).topic_partitions)


def admin_of(address):
    return AdminClient({"bootstrap.servers": address, "log_level": 0})


@pytest.fixture
def nodes(tmp_path):
    made = Nodes(tmp_path, 3)
    yield made
    made.stop()


def test_foreign_clients_go_on_while_leaders_move(nodes):
    nodes.together()
    # The command and kcat are processes that start anew for each call.
    kinds = [k for k in [*FOREIGN, *OURS] if k is not Kcat and k.name != "wellhead (command)"]
    loads = [Load(k, nodes.all[0].address, f"of-{i}") for i, k in enumerate(kinds)]
    admin = admin_of(nodes.all[0].address)

    def partitions():
        """Of all topics; none while one of them is not known."""
        topics = metadata(admin).topics
        return [
            p
            for load in loads
            if load.topic in topics
            for p in topics[load.topic].partitions.values()
        ]

    def whole():
        safe = [p for p in partitions() if len(p.isrs) == 3 and p.leader > 0]
        return len(safe) == PARTITIONS * len(loads)

    shape = ["-p", PARTITIONS, "--replication-factor", 3, "-c", "min.insync.replicas=2"]
    nodes.run("topic", "create", *(load.topic for load in loads), *shape)
    until(whole, 60)
    for load in loads:
        load.start()
    each(loads, "reads", lambda load: load.seen or "groups" not in load.kind.has)
    for node in nodes.all[1:]:
        node.kill()
        me = nodes.all.index(node) + 1
        until(lambda: all(p.leader not in (me, -1) for p in partitions()), 60)
        written = {load: len(load.acknowledged) for load in loads}
        each(
            loads, f"writes without node {me}", lambda load: len(load.acknowledged) > written[load]
        )
        node.start()
        until(whole, 60)
    # Coordinators return to the restarted nodes too. Each member must find its new one before it
    # leaves, because Sarama does not retry a LeaveGroup request after NOT_COORDINATOR.
    until(lambda: has_preferred_leaders(admin), 60)
    members = [load for load in loads if "groups" in load.kind.has]
    committed = {load: committed_total(admin, load.topic) for load in members}
    each(members, "commits", lambda load: committed_total(admin, load.topic) > committed[load])
    for load in loads:
        load.ends.set()
    for load in loads:
        load.join(3 * PATIENCE)
    assert {load.kind.name: load.verdict() for load in loads if load.verdict()} == {}


def test_librdkafka_goes_on_with_a_coordinator_that_was_killed_and_is_back(nodes):
    """It gives up a broker that is missing in the metadata, and never sends what is for that."""
    nodes.together()
    address = ",".join(n.address for n in nodes.all)
    admin = admin_of(address)
    nodes.run("topic", "create", "t", "-p", PARTITIONS, "--replication-factor", 3)
    consumer = Consumer({"bootstrap.servers": address, "group.id": "g", "log_level": 0})
    consumer.subscribe(["t"])
    until(lambda: consumer.poll(0.1) is None and consumer.assignment(), 60)

    def coordinator():
        """None: it asked one that is it no more, and finds that out by the error."""
        try:
            described = admin.describe_consumer_groups(["g"], request_timeout=PATIENCE)
            return described["g"].result().coordinator.id
        except KafkaException as e:
            assert e.args[0].code() == KafkaError.NOT_COORDINATOR, e
            return None

    def partitions():
        return [p for t in metadata(admin).topics.values() for p in t.partitions.values()]

    def whole():
        return all(len(p.isrs) == 3 for p in partitions())

    until(whole, 60)
    first = until(coordinator, 60)
    # It is told of who was killed on connections that were there before: so it has one to each.
    for i in range(1, 4):
        asked = ConfigResource(ConfigResource.Type.BROKER, str(i))
        admin.describe_configs([asked], request_timeout=PATIENCE)[asked].result()
    nodes.all[first - 1].kill()
    until(lambda: all(p.leader not in (first, -1) for p in partitions()), 60)
    assert first in metadata(admin).brokers
    # Who comes later hears the truth, as soon as the node that it asks knows it.
    until(lambda: first not in metadata(admin_of(address)).brokers, 60)
    until(lambda: "2 node(s)" in nodes.run("cluster", "status", check=False), 60)
    until(lambda: coordinator() not in (first, None), 60)
    nodes.all[first - 1].start()
    until(whole, 60)
    admin.elect_leaders(ElectionType.PREFERRED).result(60)
    for _ in range(3):
        # It keeps to the coordinator that it found last; what counts is that it gets an answer.
        coordinator()
    consumer.close()
