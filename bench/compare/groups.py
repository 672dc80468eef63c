"""Consumer groups (KIP-848) and share groups beside Apache Kafka. go/groups has the load."""

import itertools
import json
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path

import common
import saturation
from broker import drop, sides
from cluster import own
from common import KAFKA, OURS, Figures, Kafka, Wellhead, run, section, spread, table
from settings import KAFKA_PROMPT_DELETION, scaled, shortened

Server = Wellhead | Kafka

QUEUE_PARTITIONS = 4
QUEUE_MEMBERS = (1, 16, 200)
LATENCY_RATE_MAX = 1000
JOIN_SPACING_S = 8
TOPIC_NUMBERS = itertools.count()
TUNED_KAFKA = "kafka, tuned"
TUNING = {"consumer.heartbeat.interval.ms": "1000", "consumer.assignment.interval.ms": "0"}
QUEUE_CONFIGS = {"share.auto.offset.reset": "earliest", "share.heartbeat.interval.ms": "1000"}


@cache
def program() -> Path:
    return Path(common.go_program("groups"))


@contextmanager
def servers() -> Iterator[list[Server]]:
    limits = {f"group.{kind}.min.heartbeat.interval.ms": "1000" for kind in ("consumer", "share")}
    limits |= KAFKA_PROMPT_DELETION
    with ExitStack() as stack:
        yield [stack.enter_context(Wellhead() if s == OURS else Kafka(**limits)) for s in sides()]


def load(
    server: Server, verb: str, configs: dict[str, str], partitions: int, **flags: object
) -> dict[str, float]:
    """One run, with a new topic and a new group that has these configs."""
    from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

    name = f"load-{next(TOPIC_NUMBERS)}"
    if configs:
        operation = AlterConfigOpType.SET
        entries = [ConfigEntry(*item, incremental_operation=operation) for item in configs.items()]
        group = ConfigResource("group", name, incremental_configs=entries)
        admin = AdminClient({"bootstrap.servers": server.address})
        admin.incremental_alter_configs([group])[group].result(60)
    common.topic(server, name, partitions)
    flags |= {"b": server.address, "topic": name, "partitions": partitions}
    command = [program(), *(f"-{flag}={value}" for flag, value in flags.items()), verb]
    result: dict[str, float] = json.loads(run(command))
    drop(server, name)
    if "rate" in flags:
        return saturation.check_latency(result, result["seconds"])
    if "backlog" in flags:
        # The broker has at most the CPU time that the generator leaves.
        rate, cores = result["records_per_s"], result["generator_cores"]
        rest = (os.cpu_count() or 1) - cores
        result["records_per_s"] = saturation.check_throughput(rate, rate, cores, rest)
    return result


def rebalances(f: Figures) -> None:
    with servers() as started:
        cases: list[tuple[str, Server, dict[str, str]]] = [(s.name, s, {}) for s in started]
        cases += [(TUNED_KAFKA, server, TUNING) for server in started if server.name == KAFKA]

        def restart(side: str, server: Server, configs: dict[str, str]) -> None:
            f.note("rebalance", side, **load(server, "restart", configs, 60, members=20))

        def join(turn: int) -> None:
            side, server, configs = cases[turn % len(cases)]
            time.sleep(turn * JOIN_SPACING_S)
            f.note("rebalance", side, **load(server, "join", configs, 1000, members=20))

        # The runs mostly wait for heartbeats, so they overlap.
        with ThreadPoolExecutor(len(cases) * f.rounds) as pool:
            list(pool.map(join, range(len(cases) * f.rounds)))
        with ThreadPoolExecutor(f.rounds + 1) as pool:
            ordered = sorted(cases * f.rounds, key=lambda case: case[0])
            for future in [pool.submit(restart, *case) for case in ordered]:
                future.result()
    columns = {
        "paused_s": "restart: time without records, s",
        "longest_s": "longest pause, s",
        "total_s": "whole restart, s",
        "settled_s": "join: settled after, s",
        "needless": "needless revocations",
    }
    rows = [
        [side, *(spread(f.values("rebalance", column, side=side)) for column in columns)]
        for side, _, _ in cases
    ]
    text = (
        "A group of 20 franz-go members uses the consumer protocol (KIP-848) on one node. In the "
        "rolling restart, each member in turn is down for a second, and the group then settles. "
        "Each of 60 partitions gets a record every 50 ms. A partition's time without records is "
        "the sum of its gaps of over 100 ms; the table has the mean. In the join, one more member "
        "joins a group with 1,000 partitions. The runs overlap. The tuned Kafka "
        "has our heartbeat interval of 1 s, and assigns without delay."
    )
    section("Rebalances", [text, "", *table(["broker", *columns.values()], rows)])
    ratio = f.ratio("rebalance", "paused_s", {"side": OURS}, {"side": KAFKA})
    f.at_most("time without records", ratio, 0.2, "of Kafka's")
    f.at_most("a join settles in", f.median("rebalance", "settled_s", side=OURS), 1.5, "s")


def sustained_rate(server: Server, members: int) -> int:
    def p99_ms(rate: int) -> float:
        flags = {"members": members, "rate": rate}
        return load(server, "queue", QUEUE_CONFIGS, QUEUE_PARTITIONS, **flags)["p99_ms"]

    return saturation.sustained_rate(LATENCY_RATE_MAX, p99_ms)


def queue_cases(started: list[Server]) -> Iterator[tuple[str, str, int, dict[str, int]]]:
    """Each row's title, metric, number of consumers and load."""
    for size, batch, backlog in (("500", 500, 1_000_000), ("one", 1, 100_000)):
        for members in QUEUE_MEMBERS:
            flags = {"batch": batch, "backlog": scaled(backlog)}
            yield f"records/s, {size} per poll", "records_per_s", members, flags
    for members in QUEUE_MEMBERS:
        # Two probes each, since one can pass by chance at a rate near the limit.
        rate = min(sustained_rate(server, members) for server in started * 2)
        yield f"p99 ms at {rate:,} records/s", "p99_ms", members, {"rate": rate}


def queues(f: Figures) -> None:
    rows = []
    with servers() as started:
        for server in started:
            records = shortened(1_500_000)
            warm_up = {"members": 16, "batch": 10, "backlog": records, "duration": "30s"}
            load(server, "queue", QUEUE_CONFIGS, QUEUE_PARTITIONS, **warm_up)
        for title, metric, members, flags in queue_cases(started):
            case = {"members": members}
            for server in started * f.rounds:
                values = load(server, "queue", QUEUE_CONFIGS, QUEUE_PARTITIONS, **case, **flags)
                f.note(title, server.name, durability=own(server.name), **case, **values)
            ratio = f.ratio(title, metric, case | {"side": OURS}, case | {"side": KAFKA})
            runs = [spread(f.values(title, metric, side=side, **case)) for side in (OURS, KAFKA)]
            rows.append([title, members, *runs, spread([ratio]) if ratio else ""])
    text = (
        f"franz-go share consumers drain {QUEUE_PARTITIONS} partitions of 100-byte records on one "
        "node. Each polls, accepts what it got, and waits for the broker's confirmation. Wellhead "
        "syncs acknowledgements to disk first, and Kafka does not. Latency runs from the time a "
        "record was due to be produced until that confirmation. Its rate is halved until both "
        "brokers sustain it. Kafka is warm."
    )
    head = ["figure", "consumers", "wellhead (fsync)", "kafka (page-cache)", "ratio"]
    section("Queues", [text, "", *table(head, rows)])
