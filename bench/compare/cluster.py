"""Three nodes beside three of Apache Kafka: what clients notice of a death, how fast records are replicated, and what many partitions
cost. Three replicas, min.insync.replicas=2, acks=all.

Ours has each record synced on every replica in sync before it is acknowledged (fsync); Kafka's has it in memory.
All nodes and the client share the machine."""

import json
import re
import signal
import threading
import time
from contextlib import ExitStack
from functools import cached_property

from broker import Clock, drop, librdkafka_consume, librdkafka_produce, sides
from common import KAFKA, OURS, Kafka, Wellhead, free_port, java, machine, number, run, section, spread, table

FIGURES = {}
TOGETHER = 120


def figure(f):
    FIGURES[f.__name__] = f
    return f


class Three:
    """A cluster."""

    def __init__(self, side):
        self.name = side
        if side == KAFKA:
            voters = {i: free_port() for i in (1, 2, 3)}
            three = {"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3"}
            three["transaction.state.log.min.isr"] = "2"
            self.nodes = [Kafka(i, voters, **three) for i in voters]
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
        return self

    def __exit__(self, *_):
        for n in self.nodes:
            n.close()

    @property
    def address(self):
        return ",".join(n.address for n in self.nodes)

    def cpu(self):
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


# --- a death --------------------------------------------------------------------------------------------------------------------------

class Acks(threading.Thread):
    """librdkafka writes to each partition a hundred times a second; when it was told so is noted."""

    PARTITIONS = 12

    def __init__(self, address, topic):
        from confluent_kafka import Producer

        super().__init__()
        self.producer = Producer({"bootstrap.servers": address, "acks": "all", "linger.ms": 0, "log_level": 0})
        self.topic, self.ends, self.errors = topic, threading.Event(), 0
        self.times = [[time.monotonic()] for _ in range(self.PARTITIONS)]

    def run(self):
        def told(error, message):
            if error:
                self.errors += 1
            else:
                self.times[message.partition()].append(time.monotonic())

        while not self.ends.is_set():
            # In a long silence the queue gets full; what comes then is not missed.
            if len(self.producer) < 50_000:
                for p in range(self.PARTITIONS):
                    self.producer.produce(self.topic, b"x" * 100, partition=p, on_delivery=told)
            self.producer.poll(0.01)
        self.producer.flush(60)

    def longest(self, since):
        """The longest time without an acknowledgement in a partition, once all of them are acknowledged again."""
        wait(lambda: all(t[-1] > since + 1 for t in self.times) and time.monotonic() > since + 5)
        return max(b - a for t in self.times for a, b in zip(t, t[1:]) if b > since)


@figure
def deaths(f):
    """A leader is killed, the controller is killed, a node is stopped in order."""
    for _ in range(f.rounds):
        for side in sides():
            with Three(side) as cluster:
                cluster.create(["t"], Acks.PARTITIONS)
                acks = Acks(cluster.address, "t")
                acks.start()
                wait(lambda: all(len(t) > 50 for t in acks.times))
                for what, sig in (("a leader, kill -9", signal.SIGKILL), ("the controller, kill -9", signal.SIGKILL), ("a node, graceful shutdown", signal.SIGTERM)):
                    head = cluster.controller()
                    node = cluster.nodes[head if "controller" in what else (head + 1) % 3]
                    began, errors = time.monotonic(), acks.errors
                    node.stop(sig)
                    gap = acks.longest(began)
                    f.note("deaths", side, what=what, durability=own(side), client="librdkafka", gap_ms=gap * 1000, errors=acks.errors - errors)
                    node.start()
                    wait(lambda: cluster.whole(["t"], Acks.PARTITIONS))
                    # Each leads again what it led.
                    cluster.admin.elect_leaders(elections()).result(60)
                    time.sleep(2)
                acks.ends.set()
                acks.join()
    rows = [[w, s, own(s), spread(f.values("deaths", "gap_ms", side=s, what=w)), spread(f.values("deaths", "errors", side=s, what=w))] for w in dict.fromkeys(r["what"] for r in f.rows("deaths")) for s in sides()]
    section("deaths", "Failover in a cluster of three", [f"The longest time for which a partition acknowledged nothing, seen by librdkafka, which writes to 12 partitions with three replicas a hundred times a second; medians of {f.rounds}. {machine()}, which all nodes share.", "",
                                               *table(["what dies", "cluster", "durability", "unavailable, ms", "errors at the client"], rows)])
    for what, most in (("a leader, kill -9", 500), ("the controller, kill -9", 1500), ("a node, graceful shutdown", 100)):
        ours = f.median("deaths", "gap_ms", side=OURS, what=what)
        f.at_most(f"silence: {what}", ours, most, "ms")
        f.at_most(f"silence beside Kafka's: {what}", f.ratio("deaths", "gap_ms", {"side": OURS, "what": what}, {"side": KAFKA, "what": what}), 0.2, "x")


# --- work -----------------------------------------------------------------------------------------------------------------------------

@figure
def replicated(f):
    """A million records in and out, and acknowledgements at a fixed rate."""
    cases = [(OURS, "page-cache"), (KAFKA, "page-cache"), (OURS, "fsync")]
    rate, seconds = 20_000, 10
    with ExitStack() as stack:
        clusters = {s: stack.enter_context(Three(s)) for s in sides()}
        # The first round warms Java's machines.
        for n in range(f.rounds + 1):
            for side, durability in cases:
                if (cluster := clusters.get(side)) is None:
                    continue
                for what in ("all", "paced"):
                    name = f"{what}-{durability}-{n}"
                    cluster.create([name], 6, durability)
                    clock = Clock(cluster)
                    if what == "all":
                        produced, _ = librdkafka_produce(cluster, name, 1_000_000, 100)
                        consumed, _ = librdkafka_consume(cluster, name, 1_000_000, 6)
                        row = {"client": "librdkafka", "produce_per_s": produced, "consume_per_s": consumed}
                    else:
                        out = json.loads(run([Wellhead.binary, "--bootstrap", cluster.address, "--json", "bench", "produce", "--topic", name, "--rate", rate, "-n", rate * seconds, "-s", 100]))
                        row = {"client": "wellhead", "rate": rate, **{f"{p}_ms": out["latency"]["due"][f"{p}_us"] / 1000 for p in ("p50", "p99", "p999")}}
                    if n > 0:
                        f.note("replicated", side, what=what, durability=durability, **row, cluster_cpu_s=clock.cpu())
                    drop(cluster, name)
    rows = [[s, d, *(spread(f.values("replicated", k, side=s, durability=d, what=w), scale) for w, k, scale in (("all", "produce_per_s", 1e-3), ("all", "consume_per_s", 1e-3), ("all", "cluster_cpu_s", 1), ("paced", "p50_ms", 1), ("paced", "p99_ms", 1), ("paced", "p999_ms", 1)))]
            for s, d in cases if f.rows("replicated", side=s)]
    section("replicated", "Throughput with three replicas", [f"1,000,000 records of 100 B to 6 partitions by librdkafka (linger 5 ms), then {number(rate)} a second by our client, timed from the moment each was due; medians of {f.rounds}. {machine()}, which all nodes and the client share.", "",
                                                         *table(["cluster", "durability", "produce, 1000/s", "consume, 1000/s", "CPU s of all nodes", "p50 ms", "p99 ms", "p99.9 ms"], rows)])
    of = lambda side, what: {"side": side, "durability": "page-cache", "what": what}
    f.at_least("three replicas, 100 B: produce beside Kafka", f.ratio("replicated", "produce_per_s", of(OURS, "all"), of(KAFKA, "all")), 2)
    f.at_most("three replicas, 20 k/s: p99 beside Kafka's", f.ratio("replicated", "p99_ms", of(OURS, "paced"), of(KAFKA, "paced")), 1 / 3, "x")


@figure
def many(f):
    """What many partitions cost three idle nodes, and how long their leaders take to move when one is killed. Once: it takes minutes."""
    # Apache Kafka takes too long to make 20,000 on a small machine.
    cases = [(6_000, s) for s in sides()] + [(20_000, s) for s in sides() if s == OURS]
    for count, side in cases:
        with Three(side) as cluster:
            names = [f"t{i}" for i in range(count // 1_000)]
            began = time.monotonic()
            for name in names:
                cluster.create([name], 1_000)
            made = time.monotonic() - began
            time.sleep(10)
            cpu = cluster.cpu()
            time.sleep(10)
            idle, memory = (cluster.cpu() - cpu) * 10, max(n.rss_mb()[0] for n in cluster.nodes)
            node = (cluster.controller() + 1) % 3
            began = time.monotonic()
            cluster.nodes[node].stop(signal.SIGKILL)
            wait(lambda: cluster.led_without(node + 1))
            f.note("many", side, partitions=count, durability=own(side), made_s=made, memory_anon_mb=memory, idle_cpu_percent=idle, moved_s=time.monotonic() - began)
    rows = [[number(c), s, *(spread(f.values("many", k, side=s, partitions=c)) for k in ("made_s", "memory_anon_mb", "idle_cpu_percent", "moved_s"))] for c, s in cases]
    section("many", "Many partitions on three nodes", ["Empty partitions with three replicas each. Memory (RssAnon) is that of the largest node, idle CPU that of all three. Then a node is killed that is not the controller; the last column is the time until a client "
                                                       f"sees a new leader for each of its partitions. One run. {machine()}.", "",
                                                       *table(["partitions", "cluster", "made in s", "memory MB", "idle CPU %", "moved in s"], rows)])
    f.at_most("6,000 partitions x 3: memory of a node", f.median("many", "memory_anon_mb", side=OURS, partitions=6_000), 80, "MB")
    f.at_most("6,000 partitions x 3: idle CPU of all", f.median("many", "idle_cpu_percent", side=OURS, partitions=6_000), 2, "%")
    f.at_most("20,000 partitions fail over", f.median("many", "moved_s", side=OURS, partitions=20_000), 2, "s")


def elections():
    from confluent_kafka import ElectionType

    return ElectionType.PREFERRED


def own(side):
    return "fsync" if side == OURS else "page-cache"


def measure(f, names):
    for name, what in FIGURES.items():
        if not names or name in names:
            what(f)
