"""Three nodes beside three of Apache Kafka: replicated writes, and failover."""

import itertools
import json
import math
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

import disk_probe
import saturation
from broker import drop, librdkafka_consume, librdkafka_produce, sides
from cluster import Three, elections, own, wait
from common import KAFKA, OURS, Figures, section, spread, table
from harness import Result, await_idle, fixed_rate, prefault_page_cache, wellhead
from settings import KAFKA_FAST_FAILOVER, duration_s, scaled, shortened

PARTITIONS = 6
RECORDS = 2_000_000
CLIENTS = ("librdkafka", OURS)
RATE, SECONDS = 20_000, 10
LINGERS_MS = (0, 5)
TOPIC_NUMBERS = itertools.count()

PROBE_PAUSE_S = 0.02
STEADY_S = 2
STEADY_GAP_MAX_S = 0.25
TUNED_KAFKA = "kafka, 3 s sessions"
LEADER, CONTROLLER = "a leader, kill -9", "the controller, kill -9"
SHUTDOWN = "a node, graceful shutdown"
EVENTS = (LEADER, CONTROLLER, SHUTDOWN)


@contextmanager
def fresh_topic(cluster: Three, durability: str) -> Iterator[str]:
    name = f"replicated-{next(TOPIC_NUMBERS)}"
    cluster.create([name], PARTITIONS, durability)
    # Kafka's followers back off for a second if they fetch before the leader has the partition.
    fixed_rate(cluster.address, name, 1, 1)
    yield name
    drop(cluster, name)


def throughput(cluster: Three, durability: str, client: str) -> Result:
    records, result = scaled(RECORDS), {"cpu_s": 0.0}
    with fresh_topic(cluster, durability) as topic:
        prefault_page_cache(3 * 100 * records)
        for verb in ("produce", "consume"):
            before = cluster.cpu()
            if client == OURS:
                load = ["bench", verb, "--topic", topic, "-n", records, "-s", 100]
                report = json.loads(wellhead(cluster.address, "--json", *load))
                rate, client_s = (
                    report["records_per_s"],
                    report["cpu_us_per_record"] * records / 1e6,
                )
            elif verb == "produce":
                rate, client_s = librdkafka_produce(cluster, topic, records, 100)
            else:
                rate, client_s = librdkafka_consume(cluster, topic, records, PARTITIONS)
            cpu_s = cluster.cpu() - before
            result[verb] = saturation.check_throughput(rate, records, client_s, cpu_s)
            result["cpu_s"] += cpu_s
    return result


def latency(cluster: Three, durability: str, rate: int, linger_ms: int, seconds: int) -> Result:
    with fresh_topic(cluster, durability) as topic:
        run = partial(fixed_rate, cluster.address, topic, rate, duration_s(seconds), linger_ms)
        return disk_probe.beside(run, durability)


def warm_up(cluster: Three) -> int:
    """Returns a rate that the cluster sustains."""
    durability = own(cluster.name)
    if cluster.name == KAFKA:
        # The JIT compiler needs many requests, as well as many records.
        latency(cluster, durability, RATE, 0, seconds=60)
    records = shortened(4 if cluster.name == KAFKA else 1) * shortened(RECORDS)
    for client in CLIENTS * math.ceil(records / scaled(RECORDS)):
        throughput(cluster, durability, client)
    return saturation.sustained_rate(
        RATE, lambda rate: latency(cluster, durability, rate, max(LINGERS_MS), SECONDS)["p99_ms"]
    )


def replicated(f: Figures) -> None:
    cases = [(side, own(side)) for side in sides()] + [(OURS, "page-cache")]
    with ExitStack() as stack:
        clusters = {side: stack.enter_context(Three(side)) for side in sides()}
        rate = min(map(warm_up, clusters.values()))
        for side, durability in cases * f.rounds:
            note = partial(f.note, "replicated", side, durability=durability)
            for client in CLIENTS:
                note(client=client, **throughput(clusters[side], durability, client))
            for ms in LINGERS_MS:
                note(linger_ms=ms, **latency(clusters[side], durability, rate, ms, SECONDS))

    def rows(keys: list[str], **load: object) -> Iterator[list[object]]:
        for side, durability in cases:
            runs = (
                f.values("replicated", k, side=side, durability=durability, **load) for k in keys
            )
            yield [*load.values(), side, durability, *map(spread, runs)]

    rates = [row for c in CLIENTS for row in rows(["produce", "consume", "cpu_s"], client=c)]
    columns = {"p50_ms": "p50 ms", "p99_ms": "p99 ms", "p999_ms": "p99.9 ms", **disk_probe.COLUMNS}
    times = [row for n in LINGERS_MS for row in rows(list(columns), linger_ms=n)]
    head = ["cluster", "durability"]
    lines = [
        f"{scaled(RECORDS):,} records of 100 B, {PARTITIONS} partitions, `acks=all`, `linger.ms=5` "
        "and `min.insync.replicas=2`.",
        "",
        *table(["client", *head, "produced/s", "consumed/s", "CPU s of all nodes"], rates),
        f"Acknowledgement latency in {duration_s(SECONDS)} s at {rate:,} records/s, with "
        f"Wellhead's client. {disk_probe.NOTE}",
        "",
        *table(["`linger.ms`", *head, *columns.values()], times),
    ]
    section("Throughput with three replicas", lines)


class AvailabilityProbe(threading.Thread):
    """Keeps at most one record in flight per partition, so that an outage builds no backlog."""

    def __init__(self, producer: Any) -> None:
        super().__init__(daemon=True)
        self.producer, self.stopping, self.errors = producer, threading.Event(), 0
        self.idle = set(range(PARTITIONS))
        self.ack_times: list[list[float]] = [[] for _ in self.idle]

    def run(self) -> None:
        while not self.stopping.is_set():
            self.send()
            end = time.monotonic() + PROBE_PAUSE_S
            # poll() returns at the first delivery report, so one call does not pace the loop.
            while (left := end - time.monotonic()) > 0:
                self.producer.poll(max(left, 0.001))
        self.producer.flush(10)

    def send(self) -> None:
        while self.idle:
            partition = self.idle.pop()
            self.producer.produce("t", bytes(100), partition=partition, on_delivery=self.delivered)

    def delivered(self, error: object, message: Any) -> None:
        self.idle.add(message.partition())
        if error:
            self.errors += 1
        else:
            self.ack_times[message.partition()].append(time.monotonic())

    def gaps(self, since: float) -> list[float]:
        """The intervals between acknowledgements, once all partitions have worked for a while."""
        for delay_s in (0.5, STEADY_S - 0.5):
            end = time.monotonic() + delay_s
            wait(lambda: all(times and times[-1] > end for times in self.ack_times))
        return [
            b - a for times in self.ack_times for a, b in itertools.pairwise(times) if b > since
        ]


def outage(cluster: Three, event: str) -> Result:
    """Stops a node while the probe runs, and then restores the cluster."""
    from confluent_kafka import Producer

    node = cluster.nodes[(cluster.controller() + (event != CONTROLLER)) % 3]
    config = {"bootstrap.servers": cluster.address, "linger.ms": 0, "log_level": 0}
    probe = AvailabilityProbe(Producer(config))
    probe.start()
    try:
        steady_s = statistics.median(probe.gaps(time.monotonic()))
        began = time.monotonic()
        node.stop(signal.SIGTERM if event == SHUTDOWN else signal.SIGKILL)
        gap_s = max(probe.gaps(began))
    finally:
        probe.stopping.set()
        probe.join()
    node.start()
    wait(lambda: cluster.whole(["t"], PARTITIONS))
    cluster.admin.elect_leaders(elections()).result(60)
    wait(lambda: leader_count(cluster) == 3)
    await_idle(cluster.cpu, cores=0.5)
    gap_ms = saturation.mark(
        gap_s * 1e3, saturation.BACKLOG if steady_s > STEADY_GAP_MAX_S else None
    )
    return {"gap_ms": gap_ms, "steady_ms": steady_s * 1e3, "errors": probe.errors}


def leader_count(cluster: Three) -> int:
    partitions = cluster.admin.list_topics("t", timeout=30).topics["t"].partitions
    return len({partition.leader for partition in partitions.values()})


def failover(f: Figures) -> None:
    with ExitStack() as stack:
        clusters = {side: stack.enter_context(Three(side)) for side in sides()}
        if KAFKA in clusters:
            clusters[TUNED_KAFKA] = stack.enter_context(Three(KAFKA, **KAFKA_FAST_FAILOVER))
        for cluster in clusters.values():
            cluster.create(["t"], PARTITIONS)
            fixed_rate(cluster.address, "t", 1000, shortened(10))
        cases = [(e, side) for e in EVENTS for side in clusters if side != KAFKA or e == LEADER]
        for event, side in cases * f.rounds:
            f.note("failover", side, event=event, **outage(clusters[side], event))
    columns = {"gap_ms": "longest gap, ms", "steady_ms": "usual gap, ms", "errors": "client errors"}
    rows = [
        [event, side, *(spread(f.values("failover", k, side=side, event=event)) for k in columns)]
        for event, side in cases
    ]
    text = (
        f"The gap between a partition's acknowledgements. librdkafka writes to {PARTITIONS} "
        f"partitions every {PROBE_PAUSE_S * 1000:.0f} ms, with at most one record in flight for "
        "each, so no backlog forms. Kafka waits for the session timeout, 9 s by default. Wellhead "
        "detects the closed port of a killed process; after a power failure it also waits for its "
        "session timeout."
    )
    lines = [text, "", *table(["event", "cluster", *columns.values()], rows)]
    section("Failover in a cluster of three", lines)
    for event in (LEADER, CONTROLLER):
        ours, kafka = ({"side": side, "event": event} for side in (OURS, TUNED_KAFKA))
        f.at_most(
            f"failover: {event}", f.ratio("failover", "gap_ms", ours, kafka), 0.2, "of Kafka's"
        )
    gap_ms = f.median("failover", "gap_ms", side=OURS, event=CONTROLLER)
    f.at_most(f"failover: {CONTROLLER}", gap_ms, 1500, "ms")
