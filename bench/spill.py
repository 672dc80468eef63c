#!/usr/bin/env python3
"""Measures a count per key with state at 0.5, 1 and 10 times `state.max.bytes`, and without it.

usage: spill.py WELLHEAD [BUDGET_MB]

Prints one JSON line per run. Each key occurs twice, in scattered order. `peak_rss_mb` is the growth
of the process, client buffers included. It includes the pages of the library's code.
`peak_data_mb` is the growth of anonymous memory alone, sampled every 5 ms.
Needs Linux, and the packages wellhead and confluent-kafka.
"""

import json
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import wellhead.streams as ws
from confluent_kafka import Producer
from node import Server, topic

KEY_BYTES = 85  # the approximate memory per key; `state_mb` of a run without a budget is exact


def memory_mb(field: str) -> float:
    return int(Path("/proc/self/status").read_text().split(f"{field}:")[1].split()[0]) / 1024


def run_application(address: str, source: str, budget: str, state_dir: str) -> None:
    app = ws.App(f"{source}-{budget}", address, state_dir=state_dir, state_max_bytes=budget)
    app.stream(source, {"v": int}, key="k").group_by("k").agg(n=ws.count())
    rss_mb, data_mb, started = memory_mb("VmRSS"), memory_mb("RssAnon"), time.perf_counter()
    peak_data_mb = data_mb

    def sample() -> None:
        nonlocal peak_data_mb
        while True:
            peak_data_mb = max(peak_data_mb, memory_mb("RssAnon"))
            time.sleep(0.005)

    threading.Thread(target=sample, daemon=True).start()
    with app:
        app.catch_up(None)
        seconds, metrics = time.perf_counter() - started, app.metrics()
    figures = {
        "seconds": round(seconds, 2),
        "records_per_s": round(metrics["records_in"] / seconds),
        "state_mb": metrics["state_bytes"] >> 20,
        "peak_rss_mb": round(memory_mb("VmHWM") - rss_mb),
        "peak_data_mb": round(peak_data_mb - data_mb),
        "spilled_stores": metrics["spilled_stores"],
    }
    print(json.dumps(figures))


def produce(address: str, source: str, keys: int) -> None:
    topic(address, source, 4)
    producer = Producer({"bootstrap.servers": address})
    for i in range(2 * keys):
        producer.produce(source, b'{"v":1}', b"%016x" % (i % keys * 0x9E3779B97F4A7C15 % 2**64))
        if i % 50_000 == 0:
            producer.flush()
    producer.flush()


def main(wellhead: str, budget_mb: str = "32") -> None:
    budget = int(budget_mb) << 20
    with Server(wellhead) as server, tempfile.TemporaryDirectory() as state_dir:
        for factor in (0.5, 1, 10):
            keys = int(factor * budget / KEY_BYTES)
            source = f"keys-{keys}"
            produce(server.address, source, keys)
            for run, limit in [("no budget", 0), ("budget", budget), ("restart", budget)]:
                args = ["--child", server.address, source, str(limit), state_dir]
                figures = json.loads(subprocess.check_output([sys.executable, __file__, *args]))
                print(json.dumps({"state": f"{factor}x", "run": run, **figures}), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    elif sys.argv[1] == "--child":
        run_application(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
