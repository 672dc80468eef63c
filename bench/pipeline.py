#!/usr/bin/env python3
"""Compares a pipeline with the same statements as separate queries: pipeline.py WELLHEAD

One node with default settings, so every commit is synced. Topics have three partitions. Prints one
JSON line for each figure. Needs the package confluent-kafka.
"""

import json
import random
import statistics
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from node import Server

PARTITIONS, WARM_UP, LATENCY_RECORDS, TRICKLE_RECORDS = 3, 5, 60, 30


def store(wellhead: str, server: Server, inputs: list[str], is_pipeline: bool) -> None:
    """Stores the sums `t0`, `t1` and so on of the given inputs."""
    statements = "".join(
        f"CREATE MATERIALIZED VIEW t{n} AS SELECT item, sum(n) AS n FROM {source} GROUP BY item;"
        for n, source in enumerate(inputs)
    )
    script = f"CREATE TABLE orders (item text, n integer) WITH (partitions = {PARTITIONS});"
    script += f"CREATE PIPELINE shop AS BEGIN {statements} END" if is_pipeline else statements
    command = [wellhead, "shell", server.address, "-c", script]
    subprocess.run(command, check=True, capture_output=True)


def order(producer: Producer) -> None:
    producer.produce("orders", json.dumps({"item": "tea", "n": 1}))
    if producer.flush(30):
        sys.exit("an order was not acknowledged")


def latency_ms(wellhead: str, length: int, is_pipeline: bool) -> float:
    """The median time from sending a record to reading the committed end of a chain."""
    with Server(wellhead) as server:
        store(wellhead, server, ["orders", *(f"t{n}" for n in range(length - 1))], is_pipeline)
        common = {"bootstrap.servers": server.address}
        producer, times, rng = Producer({**common, "linger.ms": 0}), [], random.Random(1)
        with closing(Consumer({**common, "group.id": "bench"})) as consumer:
            last = f"t{length - 1}"
            consumer.assign([TopicPartition(last, n, OFFSET_BEGINNING) for n in range(PARTITIONS)])
            for _ in range(WARM_UP + LATENCY_RECORDS):
                # A random pause samples every phase of the commit interval.
                time.sleep(rng.uniform(0.1, 0.3))
                start = time.perf_counter()
                order(producer)
                if consumer.poll(30) is None:
                    sys.exit("no result has arrived")
                times.append((time.perf_counter() - start) * 1000)
    return statistics.median(times[WARM_UP:])


def log_bytes(server: Server) -> int:
    """The size of all record batches, without the space that is reserved for later ones."""
    segments = Path(server.data).rglob("*.log")
    return sum(len(segment.read_bytes().rstrip(b"\0")) for segment in segments)


def bytes_per_record(wellhead: str, is_pipeline: bool) -> float:
    """What 20 statements append to all logs at one record a second."""
    with Server(wellhead) as server:
        store(wellhead, server, ["orders"] * 20, is_pipeline)
        producer = Producer({"bootstrap.servers": server.address, "linger.ms": 0})

        def trickle(records: int) -> int:
            for _ in range(records):
                order(producer)
                time.sleep(1)
            return log_bytes(server)

        before = trickle(WARM_UP)
        return (trickle(TRICKLE_RECORDS) - before) / TRICKLE_RECORDS


def main(wellhead: str) -> None:
    chains = {"one": (1, False), "five_in_a_pipeline": (5, True), "five_separate": (5, False)}
    latencies = {name: round(latency_ms(wellhead, *chain), 1) for name, chain in chains.items()}
    print(json.dumps({"figure": "latency_ms", **latencies}), flush=True)

    forms = {"pipeline": True, "separate": False}
    sizes = {name: round(bytes_per_record(wellhead, form)) for name, form in forms.items()}
    print(json.dumps({"figure": "bytes_per_record", **sizes}))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
