"""Transactions beside Apache Kafka, on one node and on three.

Each broker has its default durability: Wellhead syncs every step of a transaction to disk, and
Kafka syncs none. transaction_load.c describes the load.
"""

import itertools
import json
import resource
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import NamedTuple

import common
import saturation
from broker import drop, sides
from cluster import Three, elections, own, wait
from common import BUILD, HERE, KAFKA, OURS, Figures, Kafka, Wellhead, run, section, spread, table
from settings import KAFKA_PROMPT_DELETION, shortened

Cluster = Wellhead | Kafka | Three
Result = dict[str, float]

NODES = (1, 3)
PARTITIONS = 4  # as in the load generators
FIXED_RATE = 10_000
C_WARM_UP_S = 0.5
INTERVALS_MS = (10, 100, 1000)
STATE_TOPIC = "__transaction_state"
LIBRDKAFKA, SHORT_BACKOFF, JAVA = "librdkafka", "librdkafka, `retry.backoff.ms=1`", "Java"
PROPERTIES = {
    LIBRDKAFKA: [],
    SHORT_BACKOFF: ["retry.backoff.ms", "1"],
    JAVA: ["batch.size", "262144"],
}
TOPIC_NUMBERS = itertools.count()


class Load(NamedTuple):
    client: str
    interval_ms: int | None  # 0 is back to back, and None is without transactions
    rate: int = 0  # records per second; 0 is unlimited
    seconds: float = 3

    @property
    def metric(self) -> str:
        if self.rate:
            return "p99_ms"
        return "transactions_per_s" if self.interval_ms == 0 else "records_per_s"

    @property
    def title(self) -> str:
        if self.interval_ms is None:
            return "records/s without transactions"
        if self.interval_ms == 0:
            return "transactions/s, back to back"
        return f"{'p99 ms' if self.rate else 'records/s'} at {self.interval_ms:,} ms"


@cache
def c_program() -> list[str]:
    library, program = common.librdkafka_library(), BUILD / "transaction_load"
    libraries = [library, "-lm", "-lpthread", "-ldl", "-lrt"]
    source = HERE / "transaction_load.c"
    run(["gcc", "-O2", f"-I{library.parent}", "-o", program, source, *libraries])
    return [str(program)]


@cache
def java_program() -> list[str]:
    jars, classes = f"{common.jars()}/*", BUILD / "classes"
    run(["javac", "-cp", jars, "-d", classes, HERE / "java" / "TransactionLoad.java"])
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
    return ["java", "-Xmx1g", quiet, "-cp", f"{classes}:{jars}", "TransactionLoad"]


@contextmanager
def spawned(*command: object) -> Iterator["subprocess.Popen[str]"]:
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def result(process: "subprocess.Popen[str]") -> Result:
    if process.wait(300) or not process.stdout:
        raise SystemExit(f"{process.args!r} failed")
    values: Result = json.loads(process.stdout.readlines()[-1])
    return values


def writer(cluster: Cluster, topic: str, load: Load, transactional_id: str) -> list[object]:
    program, warmup_s = (java_program(), 8) if load.client == JAVA else (c_program(), C_WARM_UP_S)
    interval_ms = 10 if load.interval_ms is None else load.interval_ms
    properties = [] if load.interval_ms is None else ["transactional.id", transactional_id]
    pace = [interval_ms, load.rate, warmup_s, load.seconds]
    return [*program, "write", cluster.address, topic, *pace, *properties, *PROPERTIES[load.client]]


@contextmanager
def fresh_topic(cluster: Cluster) -> Iterator[str]:
    name = f"load-{next(TOPIC_NUMBERS)}"
    if isinstance(cluster, Three):
        cluster.create([name], PARTITIONS)
    else:
        common.topic(cluster, name, PARTITIONS)
    yield name
    drop(cluster, name)


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_load(
    cluster: Cluster,
    load: Load,
    transactional_id: str = "",
    meanwhile: Callable[[], None] = lambda: None,
) -> Result:
    """One run. At a fixed rate it has a reader, which must see exactly what was committed."""
    with fresh_topic(cluster) as topic, ExitStack() as stack:
        if load.rate:
            reading = stack.enter_context(spawned(*c_program(), "read", cluster.address, topic))
        command = writer(cluster, topic, load, transactional_id or topic)
        writing = stack.enter_context(spawned(*command))
        if writing.stdout and writing.stdout.readline():
            meanwhile()
        generator_s, cpu_s = children_cpu_s(), cluster.cpu()
        written = result(writing)
        if not load.rate and load.client != JAVA:
            share = load.seconds / (load.seconds + C_WARM_UP_S)
            used = (children_cpu_s() - generator_s) * share, cluster.cpu() - cpu_s
            rate = saturation.check_throughput(written["records_per_s"], written["records"], *used)
            written["records_per_s"] = rate
        read = result(reading) if load.rate else written
        if read["records"] != written["records"]:
            raise SystemExit(f"{cluster.name}: wrote {written}, but read {read}")
        if load.rate:
            read = saturation.check_latency(read, load.seconds, load.interval_ms or 0)
        return written | read


def warm_up(cluster: Cluster) -> None:
    """Creates the coordinator's topic, and gives Kafka's JIT compiler thousands of transactions."""
    run_load(cluster, Load(SHORT_BACKOFF, 10, seconds=2))
    if cluster.name == KAFKA:
        load = Load(SHORT_BACKOFF, 0, seconds=shortened(25))
        with fresh_topic(cluster) as topic, ExitStack() as stack:
            commands = [writer(cluster, topic, load, f"warm-up-{i}") for i in range(16)]
            for process in [stack.enter_context(spawned(*command)) for command in commands]:
                result(process)


def new_cluster(side: str, nodes: int) -> Cluster:
    if nodes == 3:
        return Three(side)
    return Wellhead() if side == OURS else Kafka(**KAFKA_PROMPT_DELETION)


def ratio(f: Figures, load: Load, nodes: int) -> float | None:
    ours, kafka = ({"side": s, "nodes": nodes, "client": load.client} for s in (OURS, KAFKA))
    factor: float | None = f.ratio(load.title, load.metric, ours, kafka)
    return factor


def compare(f: Figures, loads: list[Load]) -> list[str]:
    """Runs each load on the two sides in turn, and returns the table."""
    rows = []
    for nodes in NODES:
        with ExitStack() as stack:
            clusters = [stack.enter_context(new_cluster(side, nodes)) for side in sides()]
            for cluster in clusters:
                warm_up(cluster)
            for load in loads:
                case = {"nodes": nodes, "client": load.client}
                for cluster in clusters * f.rounds:
                    values = run_load(cluster, load)
                    f.note(load.title, cluster.name, durability=own(cluster.name), **case, **values)
                runs = [f.values(load.title, load.metric, side=s, **case) for s in (OURS, KAFKA)]
                factor = ratio(f, load, nodes)
                cells = [*map(spread, runs), spread([factor]) if factor else ""]
                rows.append([nodes, load.client, load.title, *cells])
    head = ["nodes", "client", "figure", "wellhead (fsync)", "kafka (page-cache)", "ratio"]
    lines: list[str] = table(head, rows)
    return lines


def transaction_rate(f: Figures) -> None:
    loads = [Load(SHORT_BACKOFF, 0), Load(SHORT_BACKOFF, 10)]
    text = (
        "One librdkafka producer writes records of 100 bytes to "
        f"{PARTITIONS} partitions. Back to back, a transaction has one record per partition. "
        "Otherwise the producer writes as fast as it can for 10 ms, and then commits. Three nodes "
        "have three replicas. Kafka is warmed up. It rejects a transaction that starts before the "
        "previous one's markers are written, so the client retries after 1 ms instead of 100; "
        "Wellhead holds the request instead. The producer has a delivery callback, as Python's "
        "always does. Without one, librdkafka sleeps 10 ms in each commit, and both brokers are "
        "equally fast back to back on one node."
    )
    section("Transactions", [text, "", *compare(f, loads)])


def transaction_intervals(f: Figures) -> None:
    loads = []
    for client in (LIBRDKAFKA, JAVA) if KAFKA in sides() else (LIBRDKAFKA,):
        loads += [Load(client, interval) for interval in (0, *INTERVALS_MS, None)]
        loads += [Load(client, interval, FIXED_RATE, seconds=10) for interval in INTERVALS_MS]
    text = (
        "The same load at other commit intervals. librdkafka uses transaction protocol v1. Java "
        "uses v2, with `batch.size=262144`. The rate without transactions is the limit of the "
        f"client and the log. Latency is measured at {FIXED_RATE:,} records/s, from the time a "
        "record was due until a `read_committed` consumer has it."
    )
    section("Transaction intervals", [text, "", *compare(f, loads)])


def kill_coordinator(cluster: Three) -> Result:
    """A run in which the coordinator, which is not the controller, is killed; then restarts it."""
    state = cluster.admin.list_topics(STATE_TOPIC, timeout=30).topics[STATE_TOPIC].partitions
    # An id's partition is its Java hash code, which for one character is the code point.
    coordinators = {chr(c): state[c % len(state)].leader - 1 for c in range(ord("a"), ord("z"))}
    controller = cluster.controller()
    transactional_id, index = next(c for c in coordinators.items() if c[1] != controller)

    def kill() -> None:
        time.sleep(2)
        cluster.nodes[index].stop(signal.SIGKILL)

    values = run_load(cluster, Load(LIBRDKAFKA, 10, FIXED_RATE, seconds=6), transactional_id, kill)
    cluster.nodes[index].start()
    wait(lambda: cluster.whole([STATE_TOPIC], len(state)))
    cluster.admin.elect_leaders(elections()).result(60)
    time.sleep(2)
    return values


def transaction_failover(f: Figures) -> None:
    for side in sides():
        with Three(side) as cluster:
            warm_up(cluster)
            for _ in range(f.rounds):
                f.note("lso_stall", side, durability=own(side), **kill_coordinator(cluster))
    text = (
        "librdkafka commits every 10 ms on three nodes, and its coordinator gets SIGKILL. That "
        "node also has replicas of the topic, but is not the controller. The LSO stall is the "
        "longest time for which a `read_committed` consumer gets no record from a partition."
    )
    rows = [
        [side, *(spread(f.values("lso_stall", key, side=side)) for key in ("stall_s", "aborts"))]
        for side in sides()
    ]
    lines = [text, "", *table(["cluster", "LSO stall, s", "aborted transactions"], rows)]
    section("Transaction coordinator failover", lines)
