"""Apache Kafka's brokers and ours in one cluster, with replicas of the same partitions on both.

Once ours lead the metadata, and once Kafka's, until ours go on without them. Every acknowledged
record must be there whoever is stopped or killed, and Kafka's broker must be able to leave for good
with nothing but our commands. Java takes minutes to start on a busy machine: hence the long waits.
"""

import re
import signal
import subprocess
from pathlib import Path

import confluent_kafka as ck
import pytest
from conftest import WELLHEAD, Server, need, until
from jvm import Kafka, _run, free_port, java
from nodes import Joined, Nodes

KAFKA = 101
SLOW = 300


class KafkaBroker:
    """An Apache Kafka that is a broker and nothing else, under the controllers at `voters`."""

    def __init__(self, home, cluster_id, voters):
        home.mkdir(parents=True)
        self.port, self.log_path, self.process = free_port(), home / "log", None
        self.config = home / "server.properties"
        properties = {
            "process.roles": "broker",
            "node.id": KAFKA,
            "controller.quorum.voters": voters,
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "listeners": f"PLAINTEXT://127.0.0.1:{self.port}",
            "log.dirs": home / "data",
            "group.initial.rebalance.delay.ms": "0",
        }
        self.config.write_text("".join(f"{k}={v}\n" for k, v in properties.items()))
        _run(
            java(
                "kafka.tools.StorageTool",
                "format",
                f"--cluster-id={cluster_id}",
                "--config",
                str(self.config),
            ),
            timeout=120,
        )

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                java("kafka.Kafka", str(self.config)), stdout=log, stderr=log
            )

    def end(self, sig):
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(sig)
            try:
                self.process.wait(60)
            finally:
                self.process.kill()
                self.process.wait(30)


def cluster_id(data):
    return re.search(r"^cluster\.id=(.*)$", (data / "meta.properties").read_text(), re.M)[1]


@pytest.fixture
def nodes(tmp_path):
    made = Nodes(tmp_path, 2, ["-c", f"wellhead.kafka.nodes={KAFKA}@127.0.0.1"])
    yield made
    made.stop()


@pytest.fixture
def kafka(tmp_path, nodes):
    voters = ",".join(f"{i + 1}@{n.address}" for i, n in enumerate(nodes.all))
    k = KafkaBroker(tmp_path / "kafka", cluster_id(nodes.all[0].data), voters)
    k.start()
    yield k
    k.end(signal.SIGKILL)


class Journal:
    """What was acknowledged, to be compared with what is read."""

    def __init__(self, nodes, topic):
        self.nodes, self.topic, self.rows = nodes, topic, []

    def write(self, n=300, *how):
        new = [f"r{len(self.rows) + i}" for i in range(n)]
        # Returns when all of them are acknowledged. With keys they go to all partitions.
        self.nodes.run(
            "produce", self.topic, "-K", ":", *how, stdin="".join(f"{r}:{r}\n" for r in new)
        )
        self.rows += new

    def transact(self) -> None:
        """Aborts and commits on all partitions, with ids that have different coordinators."""
        servers = ",".join(n.address for n in self.nodes.all)
        for name in "abc":
            p = ck.Producer({"bootstrap.servers": servers, "transactional.id": name})
            p.init_transactions(SLOW)
            p.list_topics(self.topic, SLOW)
            new = [f"r{len(self.rows) + i}" for i in range(6)]
            for rows, end in [(["aborted"] * 6, p.abort_transaction), (new, p.commit_transaction)]:
                p.begin_transaction()
                for partition, row in enumerate(rows):
                    p.produce(self.topic, row, partition=partition)
                assert p.flush(SLOW) == 0
                end(SLOW)
            self.rows += new
        # Markers follow the commit's response.
        until(lambda: len(self.read()) >= len(self.rows), 60)

    def read(self) -> list[str]:
        return self.nodes.run("consume", self.topic, "-o", "beginning", "-e").split()

    def check(self):
        read = self.read()
        assert sorted(read) == sorted(self.rows), f"{len(read)} read, {len(self.rows)} acknowledged"


def in_sync(nodes, who):
    return nodes.each_partition("t", lambda _, isr: isr == who, SLOW)


def create(nodes, *how):
    """Tries until there are brokers enough."""
    command = ["topic", "create", "t", "-p", 6, *how]
    until(lambda: nodes.run(*command, check=False) or nodes.partitions("t"), SLOW)


def test_a_broker_of_apache_kafka_among_ours(nodes, kafka):
    everybody = [1, 2, KAFKA]
    until(lambda: nodes.up() == everybody, SLOW)
    create(nodes, "--replication-factor", 3, "-c", "min.insync.replicas=2")
    # Leaders are spread over all three, so that each follows the others.
    assert {leader for leader, _ in in_sync(nodes, everybody)} == set(everybody)
    journal = Journal(nodes, "t")
    journal.write()
    journal.transact()
    journal.check()

    kafka.end(signal.SIGKILL)
    nodes.each_partition("t", lambda leader, _: leader != KAFKA)
    journal.write()
    journal.check()
    kafka.start()
    in_sync(nodes, everybody)

    second = nodes.all[1]
    second.kill()
    nodes.each_partition("t", lambda leader, _: leader != 2)
    journal.write()
    second.start()
    in_sync(nodes, everybody)
    journal.check()

    # It leaves: ours take over what it had.
    nodes.run("cluster", "leave", "--node", KAFKA, check=False)
    nodes.each_partition("t", lambda _, isr: KAFKA not in isr)
    kafka.end(signal.SIGTERM)
    nodes.run("cluster", "leave", "--node", KAFKA)
    journal.write()
    journal.check()
    until(lambda: [n["node"] for n in nodes.status().get("nodes", [])] == [1, 2], 60)


class Controller(Kafka):
    """Broker and controller in one, with the first transaction protocol."""

    FORMAT = ["--feature", "transaction.version=0"]


@pytest.fixture
def theirs(tmp_path, jvm):
    k = Controller(tmp_path / "kafka")
    k.start(jvm)
    yield k
    k.stop(signal.SIGKILL)


def damage_a_leader(nodes: Nodes, ours: Server) -> None:
    """Node 2 gives up the damaged partition, and repairs it."""
    leaders = [leader for leader, _ in in_sync(nodes, [1, 2])]
    index = leaders.index(2)
    (segment,) = (ours.data / f"t-{index}").glob("*.log")
    intact = segment.read_bytes()
    with segment.open("r+b") as file:
        file.seek(70)
        file.write(bytes([intact[70] ^ 1]))
    # A repair begins only after another broker has become the leader.
    until(lambda: f"t-{index} is fetched again" in ours.log_path.read_text(), 120)
    in_sync(nodes, [1, 2])
    until(lambda: segment.exists() and segment.read_bytes() == intact, SLOW)


def crash_at(server: Server, syscall: str, path: Path) -> None:
    """Starts the server, and kills it as it is about to change this file."""
    strace = [need("strace"), "-f", "-P", path, "-e", f"inject=/^{syscall}:signal=KILL"]
    serve = [WELLHEAD, "serve", "--data", server.data, "--listen", server.address, *server.args]
    done = subprocess.run([*strace, *serve], capture_output=True, text=True, timeout=SLOW)
    assert done.returncode == -signal.SIGKILL, done.stderr[-2000:]


def test_a_broker_of_ours_among_apache_kafkas(tmp_path, theirs):
    controller = theirs.properties["controller.quorum.voters"].split("@")[1]

    def node(me, others):
        kafkas = [f"wellhead.kafka.controllers={controller}", f"wellhead.kafka.nodes={others}"]
        kafkas += ["wellhead.scrub.interval.ms=500", "replica.lag.time.max.ms=10000"]
        # Either kind of broker may create the internal topics, and Kafka checks their size.
        kafkas += [f"{k}={v}" for k, v in theirs.properties.items() if ".num.partitions" in k]
        return [word for setting in (f"node.id={me}", *kafkas) for word in ("-c", setting)]

    ours = Server(tmp_path / "2", node(2, "1@127.0.0.1,3@127.0.0.1"))
    third = None
    try:
        nodes = Nodes.of([theirs, ours])
        # Kafka's controllers give replicas to who is registered, and leaders to who takes part.
        until(lambda: "2 node(s)" in nodes.run("cluster", "status", check=False), SLOW)
        create(nodes, "--replication-factor", 2)
        assert {leader for leader, _ in in_sync(nodes, [1, 2])} == {1, 2}
        journal = Journal(nodes, "t")
        journal.write()
        journal.transact()
        journal.check()

        damage_a_leader(nodes, ours)
        journal.check()

        ours.kill()
        nodes.each_partition("t", lambda leader, _: leader == 1)
        journal.write()
        ours.start()
        in_sync(nodes, [1, 2])
        journal.check()

        # All that Kafka's broker has goes to ours.
        nodes.run("cluster", "leave", "--node", 1)
        nodes.each_partition("t", lambda leader, isr: (leader, isr) == (2, [2]))
        journal.write()
        journal.check()

        # Another one of ours has everything, too, and they do without the controller.
        third = Server(tmp_path / "3", node(3, "1@127.0.0.1,2@127.0.0.1"))
        until(lambda: "3 node(s)" in nodes.run("cluster", "status", check=False), SLOW)
        nodes.run("topic", "alter", "t", "--replicas", 2)
        nodes.run("cluster", "leave", "--node", 1)
        in_sync(nodes, [2, 3])
        ours.stop()
        refused = Server.refused(
            tmp_path / "2", [*node(2, "1@127.0.0.1"), "-c", "wellhead.kafka.takeover=yes"]
        )
        assert "still runs" in refused, refused
        ours.start()
        in_sync(nodes, [2, 3])
        theirs.stop()
        nodes = journal.nodes = Nodes.of([ours, third])
        # A new producer's id would come from the controller.
        journal.write(300, "-X", "enable.idempotence=false")
        ours.stop()
        ours.args += ["-c", "wellhead.kafka.takeover=yes"]
        # Just before the new quorum's commit point, and after it.
        crash_at(ours, "rename", ours.data / "cluster-quorum.state.part")
        crash_at(ours, "unlink", next(ours.data.glob("kafka-*.checkpoint")))
        ours.start()
        token = nodes.run("cluster", "token", "--data", ours.data).strip()
        third.stop()
        third = nodes.all[1] = Joined(
            tmp_path / "3", ["-c", "node.id=3", "--join", ours.address], token
        )
        in_sync(nodes, [2, 3])
        journal.check()
        journal.write()
        nodes.run("topic", "create", "new", "--replication-factor", 2)
        journal.transact()
        journal.check()
    finally:
        for s in filter(None, (ours, third)):
            s.stop()
