"""Stream engines side by side: throughput, thread scaling, restore time and latency."""

import json
import os
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

import disk_probe
import saturation
import streams
from common import OURS, Figures, Wellhead, run, section, spread, table
from harness import Result, resident
from settings import scaled, shortened
from transactions import spawned

KAFKA_STREAMS = "kafka-streams"
# Each engine has its own topic, with a prefix of the same records.
RECORDS = {OURS: 10_000_000, KAFKA_STREAMS: 2_000_000, "quix": 40_000, "bytewax": 120_000}
WARM_UP_RECORDS = 400_000
LATENCY_RATE, LATENCY_S = 20_000, 5
STORES = ("rocksdb", "in-memory")


def generate(address: str, topic: str, records: int) -> None:
    run([streams.measure_program(), "generate", address, topic, records, streams.PARTITIONS])


def run_once(*command: object) -> Result:
    report = json.loads(run(command).splitlines()[-1])
    rate = report["per_second" if report["side"] == OURS else "per_second_warm"]
    return {"rate": rate, "cpu_us": report["cpu_us_per_record"], "memory_mb": report["memory_mb"]}


def warm_up(request: Callable[[str], Result]) -> Callable[[], Result]:
    """Runs Kafka Streams twice with each kind of store, and returns a run with the faster one."""
    rates = {s: request(f"warm-up {shortened(WARM_UP_RECORDS)} {s}")["rate"] for s in STORES * 2}
    store = max(STORES, key=rates.__getitem__)
    measure = partial(request, f"{KAFKA_STREAMS} {scaled(RECORDS[KAFKA_STREAMS])} {store}")
    measure()
    return measure


def measure_workload(f: Figures, address: str, commands: dict[str, list[str]], name: str) -> None:
    with ExitStack() as stack:
        engines: dict[str, Callable[[], Result]] = {}
        for side, command in commands.items():
            load = [name, address, side, scaled(RECORDS[side])]
            if side == KAFKA_STREAMS:
                engines[side] = warm_up(stack.enter_context(resident(*command, name, address)))
            elif side == OURS:
                engines[side] = partial(run_once, *command, "run", *load)
            elif name in streams.IN_PYTHON:
                engines[side] = partial(run_once, *command, *load)
        for side, engine in [*engines.items()] * f.rounds:
            os.sync()
            f.note("streams", side, workload=name, **engine())


def stream_rates(f: Figures, workloads: list[str]) -> None:
    commands, rows = streams.sides(), []
    with Wellhead() as broker:
        generate(broker.address, "warm-up", shortened(WARM_UP_RECORDS))
        for side in commands:
            generate(broker.address, side, scaled(RECORDS[side]))
        for name in workloads:
            measure_workload(f, broker.address, commands, name)
    for name, side in dict.fromkeys((row["workload"], row["side"]) for row in f.rows("streams")):
        case = {"workload": name, "side": side}
        ratio = f.ratio("streams", "rate", case | {"side": OURS}, case)
        cells = [
            spread(f.values("streams", key, **case)) for key in ("rate", "cpu_us", "memory_mb")
        ]
        stores = set() if name == "stateless" else set(f.values("streams", "store", **case))
        speedup = "" if side == OURS else f"{ratio:.1f}x"
        rows.append([streams.WORKLOADS[name], ", ".join([side, *stores]), *cells, speedup])
        if side == OURS and name in ("stateless", "tumbling"):
            f.at_most(f"{name}: memory", max(f.values("streams", "memory_mb", **case)), 100, "MB")
    counts = ", ".join(f"{scaled(RECORDS[side]):,} for {side}" for side in commands)
    text = (
        f"JSON records of 66 bytes ({counts}), {streams.PARTITIONS} partitions, 1,000 keys. The "
        "engines use one Wellhead broker (fsync). Wellhead is timed from its "
        "start to its last commit, and Kafka Streams from its first record in a warm JVM. The "
        "Python engines run as one process; their rate is that of the second half, and their CPU "
        "time includes their start."
    )
    head = ["workload", "engine", "records/s", "CPU us/record", "memory MB", "Wellhead's speedup"]
    section("Streams", [text, "", *table(head, rows)])


def threads(f: Figures) -> None:
    counts, records = (1, 2), scaled(4_000_000)
    with Wellhead() as broker:
        generate(broker.address, "clicks", records)
        command = [streams.measure_program(), "run", "regex", broker.address, "clicks"]
        for count in counts * f.rounds:
            result = run_once(*command, records, f"num.stream.threads={count}")
            f.note("threads", OURS, threads=count, **result)
    speedups = {n: f.ratio("threads", "rate", {"threads": n}, {"threads": 1}) for n in counts}
    rows = [
        [n, *(spread(f.values("threads", k, threads=n)) for k in ("rate", "cpu_us")), f"{x:.2f}x"]
        for n, x in speedups.items()
    ]
    text = (
        f"A CPU-bound plan: regular expressions and MD5 for each of {records:,} records, then a "
        "count by key."
    )
    head = ["`num.stream.threads`", "records/s", "CPU us/record", "speedup"]
    section("Stream threads", [text, "", *table(head, rows)])
    f.at_least("two stream threads beside one", speedups[2], 1.7)


def restore(f: Figures) -> None:
    keys, program = scaled(1_000_000), streams.measure_program()
    with Wellhead() as broker:
        run([program, "generate", broker.address, "keys", keys, streams.PARTITIONS, keys])
        for command in [*streams.sides(packages=()).values()] * f.rounds:
            for line in run([*command, "restore", broker.address, "keys", keys]).splitlines():
                f.note("restore", **json.loads(line))
    sources = {"restore": "changelog", "restore-snapshot": "snapshot"}
    columns = {"restore_seconds": "restore, s", "seconds": "until running, s"}
    rows = [
        [s, sources[w], *(spread(f.values("restore", k, side=s, workload=w)) for k in columns)]
        for s, w in dict.fromkeys((row["side"], row["workload"]) for row in f.rows("restore"))
    ]
    text = f"A count with {keys:,} keys restarts in the process that computed it."
    lines = [text, "", *table(["engine", "source", *columns.values()], rows)]
    section("Streams: restore", lines)
    seconds = f.median("restore", "restore_seconds", side=OURS, workload="restore")
    f.at_most("restore from the changelog", seconds, 0.5, "s")


def end_to_end(address: str, side: str, rate: int) -> Result:
    from confluent_kafka import OFFSET_END, TopicPartition
    from confluent_kafka.admin import AdminClient

    admin, output = AdminClient({"bootstrap.servers": address}), f"{side}-pass"
    ends = [TopicPartition(output, n, OFFSET_END) for n in range(streams.PARTITIONS)]
    for deleted in admin.delete_records(ends).values():
        deleted.result(60)
    command = [streams.measure_program(), "latency", side, address, side, output, rate, LATENCY_S]
    return disk_probe.beside(lambda: saturation.check_latency(json.loads(run(command)), LATENCY_S))


def stream_latency(f: Figures) -> None:
    commands, rate = streams.sides(packages=()), LATENCY_RATE
    with Wellhead() as broker, ExitStack() as stack:
        measure = partial(end_to_end, broker.address)
        for side, command in commands.items():
            for topic in (side, f"{side}-pass"):
                run([streams.measure_program(), "topic", broker.address, topic, streams.PARTITIONS])
            app = stack.enter_context(spawned(*command, "app", "pass", broker.address, side))
            if not app.stdout or app.stdout.readline().strip() != "running":
                raise SystemExit(f"{side} did not start")
            if side == KAFKA_STREAMS:
                measure(side, rate)
            rate = saturation.sustained_rate(rate, lambda tried: measure(side, tried)["p99_ms"])
        for side in [*commands] * f.rounds:
            f.note("stream_latency", **measure(side, rate))
    columns = {"p50_ms": "p50 ms", "p99_ms": "p99 ms", "p999_ms": "p99.9 ms", **disk_probe.COLUMNS}
    rows = [
        [s, *(spread(f.values("stream_latency", k, side=s)) for k in columns)] for s in commands
    ]
    text = (
        f"A filter at {rate:,} records/s, from the time a record was due until its result is read. "
        f"Kafka Streams has `linger.ms=0`. The broker is Wellhead (fsync). {disk_probe.NOTE}"
    )
    lines = [text, "", *table(["engine", *columns.values()], rows)]
    section("Streams: latency", lines)
    f.at_most("streams latency: p99", f.median("stream_latency", "p99_ms", side=OURS), 10, "ms")
