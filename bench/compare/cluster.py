"""Three nodes beside three of Apache Kafka: the clusters, and what many partitions
cost. Three replicas, min.insync.replicas=2, acks=all.

Ours has each record synced on every replica in sync before it is acknowledged (fsync); Kafka's has it in memory.
All nodes and the client share the machine."""

import re
import signal
import time
from functools import cached_property

import saturation
from broker import sides
from common import KAFKA, OURS, Kafka, Wellhead, free_port, java, number, run, section, spread, table
from harness import await_idle
from settings import KAFKA_PROMPT_DELETION, scaled

TOGETHER = 120


class Three:
    """A cluster."""

    def __init__(self, side, **kafka_properties):
        self.name = side
        if side == KAFKA:
            voters = {i: free_port() for i in (1, 2, 3)}
            three = {"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3"}
            three["transaction.state.log.min.isr"] = "2"
            self.nodes = [Kafka(i, voters, **three, **KAFKA_PROMPT_DELETION, **kafka_properties) for i in voters]
        else:
            self.nodes = [Wellhead()]

    def __enter__(self):
        if self.name == KAFKA:
            for n in self.nodes:
                n.begin()
        else:
            first = self.nodes[0]
            first.start()
            token = run([Wellhead.binary, "cluster", "token", "--data", first.folder / "data"]).strip()
            for _ in range(2):
                joined = Wellhead(**{"wellhead.join": first.address, "wellhead.cluster.token": token})
                self.nodes.append(joined)
                joined.start()
        for n in self.nodes:
            n.listening()
        wait(lambda: len(self.admin.list_topics(timeout=30).brokers) == 3)
        # Nodes that join concurrently get their ids in any order. Node n must be at index n - 1.
        ids = {f"127.0.0.1:{b.port}": b.id for b in self.admin.list_topics(timeout=30).brokers.values()}
        self.nodes.sort(key=lambda n: ids[n.address])
        return self

    def __exit__(self, *_):
        for n in self.nodes:
            n.close()

    @property
    def address(self):
        return ",".join(n.address for n in self.nodes)

    def cpu(self) -> float:
        return sum(n.cpu() for n in self.nodes if n.process is not None)

    @cached_property
    def admin(self):
        """To be asked once all nodes are there."""
        from confluent_kafka.admin import AdminClient

        return AdminClient({"bootstrap.servers": self.address, "log_level": 0})

    def controller(self):
        """The node that leads the metadata, as Kafka's own tool says."""
        out = run(java("org.apache.kafka.tools.MetadataQuorumCommand", "--bootstrap-server", self.address, "describe", "--status"))
        return int(re.search(r"LeaderId:\s+(\d+)", out)[1]) - 1

    def create(self, names, partitions, durability="fsync"):
        from confluent_kafka.admin import NewTopic

        config = {"min.insync.replicas": "2", **({"wellhead.durability": durability} if self.name == OURS else {})}
        for made in self.admin.create_topics([NewTopic(n, partitions, 3, config=config) for n in names], operation_timeout=TOGETHER).values():
            made.result(TOGETHER)
        wait(lambda: self.whole(names, partitions))

    def whole(self, names, partitions):
        """Whether every partition is in sync on all nodes."""
        topics = self.admin.list_topics(timeout=30).topics
        return all(n in topics and len(topics[n].partitions) == partitions and all(p.leader > 0 and len(p.isrs) == 3 for p in topics[n].partitions.values()) for n in names)

    def led_without(self, dead):
        topics = self.admin.list_topics(timeout=60).topics
        return all(p.leader > 0 and p.leader != dead for t in topics.values() for p in t.partitions.values())


def wait(what, seconds=300):
    end = time.monotonic() + seconds
    while not what():
        if time.monotonic() > end:
            raise SystemExit("a cluster does not come to where it should")
        time.sleep(0.05)


def many(f):
    """What many partitions cost three idle nodes, and how long their leaders take to move when one is killed."""
    # Apache Kafka takes too long to make 20,000 on a small machine.
    cases = [(2_000, s) for s in sides()] + [(6_000, OURS), (20_000, OURS)]
    for count, side in cases * f.rounds:
        with Three(side) as cluster:
            names = [f"t{i}" for i in range(count // 1_000)]
            began = time.monotonic()
            for name in names:
                cluster.create([name], scaled(1_000))
            made = time.monotonic() - began
            busy = await_idle(cluster.cpu, cores=0.5)
            cpu = cluster.cpu()
            time.sleep(2)
            idle, memory = saturation.mark((cluster.cpu() - cpu) * 50, busy), max(n.rss_mb()[0] for n in cluster.nodes)
            node = (cluster.controller() + 1) % 3
            began = time.monotonic()
            cluster.nodes[node].stop(signal.SIGKILL)
            wait(lambda: cluster.led_without(node + 1))
            f.note("many", side, partitions=count, durability=own(side), made_s=made, memory_anon_mb=memory, idle_cpu_percent=idle, moved_s=saturation.mark(time.monotonic() - began, busy))
    keys = ("made_s", "memory_anon_mb", "idle_cpu_percent", "moved_s")
    rows = [
        [number(scaled(c)), s, *(spread(f.values("many", k, side=s, partitions=c)) for k in keys)]
        for c, s in cases
    ]
    section("Many partitions on three nodes", ["Empty partitions with three replicas each. Memory (RssAnon) is that of the largest node, idle CPU that of all three. Then a node is killed that is not the controller; the last column is the time until a client "
                                                       "sees a new leader for each of its partitions. Kafka's time includes its default session timeout of 9 s.", "",
                                                       *table(["partitions", "cluster", "created in s", "memory MB", "idle CPU %", "moved in s"], rows)])
    f.at_most("6,000 partitions x 3: memory of a node", f.median("many", "memory_anon_mb", side=OURS, partitions=6_000), 80, "MB")
    f.at_most("20,000 partitions fail over", f.median("many", "moved_s", side=OURS, partitions=20_000), 2, "s")


def elections():
    from confluent_kafka import ElectionType

    return ElectionType.PREFERRED


def own(side):
    return "fsync" if side == OURS else "page-cache"
