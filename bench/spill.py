#!/usr/bin/env python3
"""Measures a count per key with state at 0.5, 1 and 10 times `state.max.bytes`, and without it.

usage: spill.py WELLHEAD [BUDGET_MB]
       spill.py WELLHEAD --stored [USERS [KEYS]]

Prints one JSON line per run. Each key occurs twice, in scattered order. In the Zipf run, each key
occurs once, and then five times as many records follow Zipf's law with the exponent 1.
`peak_rss_mb` is the growth of the process, with client buffers and the pages of the library's code.
`peak_data_mb` is the growth of anonymous memory alone, sampled every 5 ms.

`--stored` runs stored queries under the default budget, and fails on a wrong result: daily distinct
users (10 million) through a kill and the end of the day, and a sum per key (3 million) with its
first pull query. The figures are the node's; `written_mb` is what it passed to write calls.

Needs Linux, and the packages wellhead and confluent-kafka.
"""

import hashlib
import json
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import wellhead.streams as ws
from confluent_kafka import Producer
from node import Server, topic
from wellhead import Connection, connect

KEY_BYTES = 85  # the approximate memory per key; `state_mb` of a run without a budget is exact
DAY_MS = 86_400_000
TIMEOUT_S = 3600


def memory_mb(field: str, pid: int | str = "self") -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) / 1024


def run_application(address: str, source: str, budget: str, state_dir: str) -> None:
    name = f"{Path(state_dir).name}-{source}-{budget}"
    app = ws.App(name, address, state_dir=state_dir, state_max_bytes=budget)
    app.stream(source, {"v": int}, key="k").group_by("k").agg(n=ws.count())
    rss_mb, data_mb, started = memory_mb("VmRSS"), memory_mb("RssAnon"), time.perf_counter()
    peak_data_mb, cpu_s = data_mb, time.process_time()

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
        "cpu_s": round(time.process_time() - cpu_s, 2),
        "records_per_s": round(metrics["records_in"] / seconds),
        "state_mb": metrics["state_bytes"] >> 20,
        "peak_rss_mb": round(memory_mb("VmHWM") - rss_mb),
        "peak_data_mb": round(peak_data_mb - data_mb),
        "spilled_stores": metrics["spilled_stores"],
    }
    print(json.dumps(figures))


def key_numbers(keys: int, is_zipf: bool) -> Iterator[int]:
    yield from range(keys)
    rng = random.Random(1)
    yield from (int(keys ** rng.random()) for _ in range(5 * keys)) if is_zipf else range(keys)


def produce(address: str, source: str, keys: int, is_zipf: bool) -> None:
    topic(address, source, 4)
    producer = Producer({"bootstrap.servers": address})
    for i, key in enumerate(key_numbers(keys, is_zipf)):
        producer.produce(source, b'{"v":1}', b"%016x" % (key * 0x9E3779B97F4A7C15 % 2**64))
        if i % 50_000 == 0:
            producer.flush()
    producer.flush()


def main(wellhead: str, budget_mb: str = "32") -> None:
    budget = int(budget_mb) << 20
    with Server(wellhead) as server, tempfile.TemporaryDirectory() as state_dir:
        for factor, is_zipf in [(0.5, False), (1, False), (10, False), (10, True)]:
            keys = int(factor * budget / KEY_BYTES)
            source = f"{factor}x-{'zipf' if is_zipf else 'uniform'}"
            produce(server.address, source, keys, is_zipf)
            for run, limit in [("no budget", 0), ("budget", budget), ("restart", budget)]:
                args = ["--child", server.address, source, str(limit), state_dir]
                figures = json.loads(subprocess.check_output([sys.executable, __file__, *args]))
                print(json.dumps({"state": source, "run": run, **figures}), flush=True)


@contextmanager
def phase(server: Server, name: str) -> Iterator[Connection]:
    def written_mb() -> int:
        return int(Path(f"/proc/{pid}/io").read_text().split("wchar:")[1].split()[0]) // 10**6

    def sample() -> None:
        while not done.wait(0.02):
            samples.append(memory_mb("RssAnon", pid))

    pid, done, samples = server.process.pid, threading.Event(), [0.0]
    cpu, written = server.cpu(), written_mb()
    threading.Thread(target=sample, daemon=True).start()
    with connect(server.address, timeout=TIMEOUT_S) as db:
        yield db
    done.set()
    figures = {"cpu_s": round(server.cpu() - cpu, 1), "written_mb": written_mb() - written}
    print(json.dumps({"run": name, **figures, "peak_data_mb": round(max(samples))}), flush=True)


def user_id(user: int) -> str:
    return hashlib.blake2b(b"%d" % user, digest_size=16).hexdigest()


def produce_visits(server: Server, users: range, day: int) -> None:
    producer = Producer({"bootstrap.servers": server.address})
    for user in users:
        name = user_id(user)
        producer.produce("visits", f'{{"id":"{name}","at":{(20_000 + day) * DAY_MS},"v":1}}')
        if user % 50_000 == 0:
            producer.flush()
    producer.flush()


def expect(db: Connection, select: str, counts: list[int]) -> None:
    """The query first waits for its view."""
    found = [n for (n,) in db.execute(select)]
    assert found == counts, f"{select}: {found}, expected {counts}"


def create_visits(server: Server, users: int) -> None:
    with connect(server.address, timeout=TIMEOUT_S) as db:
        columns, options = "id text, at timestamptz, v bigint", "timestamp = 'at', partitions = 1"
        db.execute(f"CREATE STREAM visits ({columns}) WITH ({options})")
    produce_visits(server, range(users), day=0)


def distinct_users(wellhead: str, users: int, name: str, select: str) -> None:
    with tempfile.TemporaryDirectory() as data:
        with Server(wellhead, data) as server:
            create_visits(server, users)
            with phase(server, f"{name}: backlog") as db:
                db.execute(f"CREATE MATERIALIZED VIEW daily AS {select}")
                expect(db, "SELECT n FROM daily", [users])
            server.stop(signal.SIGKILL)
        with Server(wellhead, data) as server, phase(server, f"{name}: restart") as db:
            produce_visits(server, range(users - 1000, users + 1000), day=0)
            produce_visits(server, range(1000), day=1)
            expect(db, "SELECT n FROM daily ORDER BY n DESC", [users + 1000, 1000])


def stored_queries(wellhead: str, users: int = 10_000_000, keys: int = 3_000_000) -> None:
    count = "count(DISTINCT id) AS n FROM visits GROUP BY"
    distinct_users(wellhead, users, "users by window", f"SELECT {count} TUMBLE('1 day')")
    distinct_users(wellhead, users, "users by date", f"SELECT CAST(at AS date) AS d, {count} d")
    with Server(wellhead) as server:
        create_visits(server, keys)
        with phase(server, "sum per key: backlog") as db:
            select = "SELECT id, sum(v) AS n FROM visits GROUP BY id"
            db.execute(f"CREATE MATERIALIZED VIEW sums AS {select}")
            expect(db, "SELECT n FROM sums WHERE false", [])
        with phase(server, "sum per key: first pull query") as db:
            expect(db, f"SELECT n FROM sums WHERE id = '{user_id(0)}'", [1])


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    elif sys.argv[1] == "--child":
        run_application(*sys.argv[2:])
    elif sys.argv[2:3] == ["--stored"]:
        stored_queries(sys.argv[1], *map(int, sys.argv[3:]))
    else:
        main(*sys.argv[1:])
