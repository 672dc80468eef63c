#!/usr/bin/env python3
"""Measures a streams application of two processes, without and with a standby replica: the latency
of lookups that the other process answers, and the time from its SIGKILL until all tasks run again.

usage: failover.py [KEYS]     (default 2000000)
Needs the wellhead package. Prints one JSON line per run. Its broker uses a free loopback port.
`failover_ms` includes failure detection, which without a standby is the session timeout of 6 s.
"""

import json
import multiprocessing
import sys
import tempfile
import time
from typing import Any

import wellhead
import wellhead.streams as ws
from wellhead.admin import NewTopic

PARTITIONS = 4
TIMEOUT_S = 600
SQL = """CREATE STREAM events (k string KEY, n int);
         CREATE TABLE totals AS SELECT k, sum(n) AS n FROM events GROUP BY k"""
#: Records per second during the second series of lookups.
LOAD = 10_000


def member(address: str, standbys: int) -> tuple[ws.App, Any]:
    config = {"num.standby.replicas": standbys, "session.timeout.ms": 6000}
    app = ws.App(f"totals-{standbys}", address, config)
    return app, app.sql(SQL)


def run_member(address: str, standbys: int) -> None:
    member(address, standbys)[0].run()


def produce(address: str, records: int, keys: int, paced: bool) -> None:
    with wellhead.Producer({"bootstrap.servers": address}) as producer:
        for i in range(records):
            producer.produce("events", '{"n":1}', key=f"k{i % keys}")
            if i % 50_000 == 0:
                producer.flush(TIMEOUT_S)
            if paced and i % 100 == 0:
                time.sleep(100 / LOAD)
        producer.flush(TIMEOUT_S)


def await_metrics(app: ws.App, **wanted: int) -> dict[str, int]:
    while not wanted.items() <= (metrics := app.metrics(TIMEOUT_S)).items():
        time.sleep(0.005)
    return metrics


def lookup_ms(table: Any, keys: list[str]) -> dict[str, float]:
    """Lookups are 1 ms apart, so that they sample commits and idle threads too."""
    times = []
    for i in range(4000):
        time.sleep(0.001)
        started = time.perf_counter()
        assert table.get(keys[i % len(keys)])
        times.append((time.perf_counter() - started) * 1000)
    return {f"p{p}": round(sorted(times)[len(times) * p // 100], 3) for p in (50, 99)}


def measure(address: str, keys: int, standbys: int) -> dict[str, Any]:
    process = multiprocessing.get_context("spawn").Process
    other = process(target=run_member, args=(address, standbys), daemon=True)
    load = process(target=produce, args=(address, sys.maxsize, keys, True), daemon=True)
    result: dict[str, Any] = {"keys": keys, "standbys": standbys}
    app, table = member(address, standbys)
    with app:
        app.catch_up(TIMEOUT_S)
        other.start()
        half = PARTITIONS // 2
        await_metrics(app, tasks=half, standby_tasks=half * standbys, standby_lag=0)
        remote = []
        for key in (f"k{i}" for i in range(min(keys, 1000))):
            before = app.metrics()["remote_queries"]
            table.get(key, timeout=TIMEOUT_S)
            if app.metrics()["remote_queries"] > before:
                remote.append(key)
        result["remote_lookup_ms"] = lookup_ms(table, remote)
        load.start()
        result["remote_lookup_under_load_ms"] = lookup_ms(table, remote)
        other.kill()
        killed = time.perf_counter()
        metrics = await_metrics(app, tasks=PARTITIONS)
        result["failover_ms"] = round((time.perf_counter() - killed) * 1000)
        load.kill()
    return result | {name: metrics[name] for name in ("restore_ms", "restored_changelog")}


def main() -> None:
    keys = int(sys.argv[1]) if len(sys.argv) > 1 else 2_000_000
    with tempfile.TemporaryDirectory() as data, wellhead.Broker(data, listen="127.0.0.1:0") as node:
        address = node.bootstrap_servers
        with wellhead.AdminClient({"bootstrap.servers": address}) as admin:
            admin.create_topics([NewTopic("events", PARTITIONS, 1)])["events"].result(TIMEOUT_S)
        produce(address, keys, keys, paced=False)
        for standbys in (0, 1):
            print(json.dumps(measure(address, keys, standbys)), flush=True)


if __name__ == "__main__":
    main()
