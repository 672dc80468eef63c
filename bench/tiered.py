#!/usr/bin/env python3
"""Measures one node's tiered storage against MinIO, and prints a table for each part.

bench/README.md has the method. Needs Linux, minio, openssl, curl and the Python
packages of the tests. All servers listen on free ports of the loopback interface.
"""

import argparse
import importlib
import multiprocessing
import os
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

MB = 1_000_000
#: Large records, so that the Python client is not the limit.
RECORD_BYTES = 50_000
DELAY_MS = 50
#: What a node downloads ahead of one reader (core/tier/src/reader.rs).
RANGE_BYTES, CONCURRENT_RANGES = 4 << 20, 16
PROBES_PER_S = 1000
BACKGROUND_BYTES_PER_S = 20 * MB
#: A load starts this long before the probes. A new reader begins with a burst of downloads.
WARM_UP_S = 1
TIMEOUT_S = 300
TIERED = {"remote.storage.enable": "true", "local.retention.bytes": "0"}
SET = AlterConfigOpType.SET
REQUESTS, UPLOADED, DOWNLOADED = "requests", "uploaded_bytes", "downloaded_bytes"


def wait(what: str, is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


def print_table(title: str, header: list[str], rows: list[list[str]]) -> None:
    print(f"\n{title}\n\n| {' | '.join(header)} |\n{'|---' * len(header)}|")
    for row in rows:
        print(f"| {' | '.join(row)} |", flush=True)


def summary(values: list[float], digits: int = 0) -> str:
    """The median, and the range."""
    figures = (statistics.median(values), min(values), max(values))
    return "{} ({} - {})".format(*(f"{figure:,.{digits}f}" for figure in figures))


class Node:
    """The broker crate's example server, with default settings except for the retention check."""

    def __init__(self, program: str, data: Path, admin_port: int, keys: dict[str, str]) -> None:
        self.program, self.data, self.admin_port, self.keys = program, data, admin_port, keys
        self._start()

    def _start(self) -> None:
        properties = [f"wellhead.connection.b.{key}={value}" for key, value in self.keys.items()]
        properties += ["wellhead.tier.connection=b", "log.retention.check.interval.ms=1000"]
        properties += ["log.remote.storage.enable=false"]
        properties += ["listeners=PLAINTEXT://127.0.0.1:0", "offsets.topic.num.partitions=1"]
        properties += [f"wellhead.admin.listener=127.0.0.1:{self.admin_port}"]
        command = [self.program, str(self.data), *properties]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        self.address = self.process.stdout.readline().strip()
        assert self.address, "the node did not start"

    def close(self) -> None:
        self.process.terminate()
        self.process.communicate(timeout=TIMEOUT_S)

    def restart(self) -> None:
        """Empties the cache, and closes the connections to the store."""
        self.close()
        self._start()

    def create(self, topic: str, config: dict[str, str], partitions: int = 1) -> None:
        admin = AdminClient({"bootstrap.servers": self.address, "log_level": 4})
        admin.create_topics([NewTopic(topic, partitions, 1, config=config)])[topic].result()

    def make_cold(self, topic: str) -> None:
        """Uploads all records, and waits until the disk has none."""

        def is_cold() -> bool:
            try:
                return not any(log.stat().st_size for log in self.data.glob(f"{topic}-*/*.log"))
            except FileNotFoundError:
                return False

        admin = AdminClient({"bootstrap.servers": self.address, "log_level": 4})
        now = ConfigEntry("wellhead.tier.interval.ms", "1", incremental_operation=SET)
        resource = ConfigResource("topic", topic, incremental_configs=[now])
        admin.incremental_alter_configs([resource])[resource].result()
        wait("local deletion", is_cold)

    def counter(self, name: str) -> float:
        with closing(HTTPConnection("127.0.0.1", self.admin_port)) as connection:
            connection.request("GET", "/metrics")
            page = connection.getresponse().read().decode()
        return float(re.findall(rf"^wellhead_tier_{name}_total (\S+)", page, re.M)[0])

    def settle(self) -> None:
        """Waits until the work that earlier loads have left is over."""

        def is_quiet() -> bool:
            before = self.counter(REQUESTS)
            time.sleep(1.5)
            return self.counter(REQUESTS) == before

        wait("the last request", is_quiet)

    def memory_mb(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmRSS:")[1].split()[0]) * 1024 / MB


def paced(count: int, per_s: float | None) -> Iterator[float]:
    """Yields at each due time, and gives that time."""
    started = time.perf_counter()
    for i in range(count):
        due = started + (i / per_s if per_s else 0)
        if (early_s := due - time.perf_counter()) > 0:
            time.sleep(early_s)
        yield due


def write(
    address: str, topic: str, size: int, partitions: int = 1, bytes_per_s: int | None = None
) -> None:
    config = {"bootstrap.servers": address, "queue.buffering.max.kbytes": 65536, "linger.ms": 20}
    errors: list[object] = []
    config |= {"delivery.report.only.error": True, "on_delivery": lambda e, _: errors.append(e)}
    producer, value = Producer(config), os.urandom(RECORD_BYTES)
    for i, _ in enumerate(paced(size // RECORD_BYTES, bytes_per_s and bytes_per_s / RECORD_BYTES)):
        while True:
            try:
                producer.produce(topic, value, partition=i % partitions)
                break
            except BufferError:
                producer.poll(0.005)
    assert producer.flush(TIMEOUT_S) == 0 and not errors, errors[:1]


def read(
    address: str,
    topic: str,
    size: int,
    partitions: int = 1,
    bytes_per_s: int | None = None,
    offset: int = 0,
) -> float:
    """Returns the rate in MB/s."""
    config = {"bootstrap.servers": address, "group.id": "bench", "enable.auto.commit": False}
    config |= {"auto.offset.reset": "error", "fetch.queue.backoff.ms": 5}
    config |= {"queued.max.messages.kbytes": 4096 if bytes_per_s else 65536}
    with closing(Consumer(config)) as consumer:
        # Connecting is not measured.
        consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S)
        started = time.perf_counter()
        consumer.assign([TopicPartition(topic, p, offset) for p in range(partitions)])
        for _ in paced(size // RECORD_BYTES, bytes_per_s and bytes_per_s / RECORD_BYTES):
            message = consumer.poll(TIMEOUT_S)
            assert message is not None and message.error() is None, message and message.error()
        return size / MB / (time.perf_counter() - started)


def probe(address: str, seconds: float) -> list[float]:
    """The sorted times from when each record was due to its acknowledgement, in milliseconds."""
    producer = Producer({"bootstrap.servers": address, "acks": "all", "linger.ms": 0})
    producer.produce("probes", b"connects")
    assert producer.flush(TIMEOUT_S) == 0
    count, latencies_ms = int(seconds * PROBES_PER_S), []

    def acknowledged(due: float, error: object, _: object) -> None:
        latencies_ms.append(float("inf") if error else (time.perf_counter() - due) * 1000)

    def poll() -> None:
        while len(latencies_ms) < count:
            producer.poll(0.1)

    poller = threading.Thread(target=poll, daemon=True)
    poller.start()
    for due in paced(count, PROBES_PER_S):
        producer.produce("probes", bytes(100), on_delivery=partial(acknowledged, due))
    poller.join()
    assert max(latencies_ms) < float("inf"), "a record was not delivered"
    return sorted(latencies_ms)


def download(minio: Any, endpoint: str, objects: list[tuple[str, int]]) -> float:
    """Downloads the objects with curl, in ranges like a node. Returns the rate in MB/s."""
    transfers = []
    for path, size in objects:
        headers = [f'header = "{name}: {value}"' for name, value in minio.sign("GET", path).items()]
        for start in range(0, size, RANGE_BYTES):
            lines = [f"url = {endpoint}{path}", f"range = {start}-{start + RANGE_BYTES - 1}"]
            lines += [f'cacert = "{minio.certificate}"', "http1.1", "fail", 'noproxy = "*"']
            lines += ["output = /dev/null", r'write-out = "%{size_download}\n"', *headers]
            transfers.append("\n".join(lines))
    command = ["curl", "--disable", "--no-progress-meter", "--config", "-", "--parallel"]
    command += ["--parallel-immediate", "--parallel-max", str(CONCURRENT_RANGES)]
    started = time.perf_counter()
    sizes = subprocess.check_output(command, input="\nnext\n".join(transfers), text=True)
    seconds, total = time.perf_counter() - started, sum(map(int, sizes.split()))
    assert total == sum(size for _, size in objects)
    return total / MB / seconds


def cold_reads(node: Node, minio: Any, size: int, rounds: int) -> None:
    node.create("cold", TIERED)
    node.settle()
    before = node.counter(REQUESTS)
    write(node.address, "cold", size)
    node.make_cold("cold")
    node.settle()
    upload_requests = node.counter(REQUESTS) - before
    listing = minio.request("GET", "/lake", "list-type=2").decode()
    chunks = re.findall(r"<Key>([^<]*/data/[^<]*)</Key>.*?<Size>(\d+)</Size>", listing)
    objects = [(f"/lake/{key}", int(length)) for key, length in chunks]
    assert size <= sum(length for _, length in objects) < size * 1.1, "other objects are listed"

    node_rates, plain_rates, read_requests = [], [], []
    for _ in range(rounds):
        node.restart()
        node.settle()
        before = node.counter(REQUESTS)
        node_rates.append(read(node.address, "cold", size))
        read_requests.append((node.counter(REQUESTS) - before) * 1000 * MB / size)
        plain_rates.append(download(minio, node.keys["endpoint"], objects))
    ratios = [ours / plain for ours, plain in zip(node_rates, plain_rates)]
    rows = [
        ["a consumer's cold read, MB/s", summary(node_rates)],
        ["curl's parallel download, MB/s", summary(plain_rates)],
        ["their ratio", summary(ratios, 2)],
        ["requests to upload and verify a GB", f"{upload_requests * 1000 * MB / size:,.0f}"],
        ["requests to read a GB", summary(read_requests)],
    ]
    print_table(f"One partition of {size // MB:,} MB", ["figure", "value"], rows)


def latency(node: Node, cold_size: int, rounds: int, seconds: float) -> None:
    """Needs the topic of `cold_reads`."""
    size = min(int((WARM_UP_S + seconds) * BACKGROUND_BYTES_PER_S), cold_size // rounds)
    node.restart()
    node.create("probes", {})
    node.create("local", {})
    node.create("untiered", {"retention.bytes": "0"})
    node.create("tiered", TIERED)
    write(node.address, "local", size)
    loads: dict[str, tuple[Callable[..., object], str] | None] = {
        "nothing": None,
        "writes to an untiered topic": (write, "untiered"),
        "writes to a tiered topic": (write, "tiered"),
        "reads from the disk": (read, "local"),
        "reads from the bucket": (read, "cold"),
    }
    runs: defaultdict[str, list[tuple[float, float, float]]] = defaultdict(list)
    # The load has its own process, so that it does not delay the probes' interpreter.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        pool.submit(time.sleep, 0).result()
        for turn in range(rounds):
            for name, load in loads.items():
                os.sync()
                running = None
                if load:
                    work, topic = load
                    # Each round reads records that the cache has not seen.
                    start = turn * (cold_size // RECORD_BYTES // rounds)
                    offset = [start] if topic == "cold" else []
                    args = (node.address, topic, size, 1, BACKGROUND_BYTES_PER_S, *offset)
                    running = pool.submit(work, *args)
                    time.sleep(WARM_UP_S)
                before = node.counter(UPLOADED) + node.counter(DOWNLOADED)
                times_ms = probe(node.address, seconds)
                moved_mb = (node.counter(UPLOADED) + node.counter(DOWNLOADED) - before) / MB
                p50_ms, p99_ms = (times_ms[int(len(times_ms) * q)] for q in (0.5, 0.99))
                runs[name].append((p50_ms, p99_ms, moved_mb))
                if running:
                    running.result()
                if load and load[1] == "tiered":
                    node.settle()
    rows = []
    for name, figures in runs.items():
        p50, p99, moved = map(list, zip(*figures))
        rows.append([name, summary(p50, 2), summary(p99, 2), summary(moved)])
    header = ["meanwhile", "p50 ms", "p99 ms", "MB to and from the bucket"]
    print_table(f"A producer's latency, in runs of {seconds:g} s", header, rows)


def many_partitions(node: Node, partitions: int, idle_s: float) -> None:
    size, rows = partitions * MB, []

    @contextmanager
    def phase(name: str) -> Iterator[None]:
        def sample() -> None:
            while not done.wait(0.02):
                samples.append(node.memory_mb())

        done, samples = threading.Event(), [node.memory_mb()]
        before, started = node.counter(REQUESTS), time.perf_counter()
        threading.Thread(target=sample, daemon=True).start()
        try:
            yield
        finally:
            done.set()
        figures = (time.perf_counter() - started, node.counter(REQUESTS) - before, max(samples))
        rows.append([name, *(f"{figure:,.0f}" for figure in figures)])

    with phase("creation"):
        node.create("many", TIERED, partitions)
        node.settle()
    with phase("writes"):
        write(node.address, "many", size, partitions)
    with phase("all upload at once, and are verified"):
        node.make_cold("many")
        node.settle()
    with phase("idle"):
        time.sleep(idle_s)
    with phase("one consumer reads all from the bucket"):
        read(node.address, "many", size, partitions)
    header = ["phase", "seconds", "requests", "peak memory MB"]
    print_table(f"{partitions:,} partitions of 1 MB", header, rows)


def run_when_idle(pid: int) -> None:
    """The store and the proxy stand for other machines, so they must not delay the node."""
    for thread in os.listdir(f"/proc/{pid}/task"):
        os.sched_setscheduler(int(thread), os.SCHED_IDLE, os.sched_param(0))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("serve", help="the example `serve` of wellhead-broker, built with `tier`")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes and times")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=["reads", "latency", "partitions"])
    parser.add_argument("--store-dir", help="a folder with 2 GB for MinIO, best on another disk")
    options = parser.parse_args()
    # The servers of the interop tests. Their module wants to know a command, which is not run.
    os.environ.setdefault("WELLHEAD_BIN", options.serve)
    sys.path.append(str(Path(__file__).resolve().parents[1] / "tests" / "interop"))
    servers = importlib.import_module("sink_targets")

    @contextmanager
    def setup(delay_ms: int) -> Iterator[tuple[Node, Any]]:
        with ExitStack() as stack:
            store = stack.enter_context(tempfile.TemporaryDirectory(dir=options.store_dir))
            minio = stack.enter_context(closing(servers.Minio(Path(store))))
            run_when_idle(minio.process.pid)
            keys = minio.keys()
            if delay_ms:
                script = str(Path(__file__).with_name("delay_proxy.py"))
                command = [sys.executable, script, str(minio.port), str(delay_ms)]
                proxy = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
                stack.callback(proxy.kill)
                run_when_idle(proxy.pid)
                assert proxy.stdout
                keys["endpoint"] = f"https://127.0.0.1:{int(proxy.stdout.readline())}"
            data = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            with closing(Node(options.serve, data, servers.free_port(), keys)) as node:
                yield node, minio

    count = max(1, int(1000 * options.scale))
    if options.only != "partitions":
        with setup(DELAY_MS) as (node, minio):
            cold_reads(node, minio, count * MB, 1 if options.only == "latency" else options.rounds)
            if options.only != "reads":
                latency(node, count * MB, options.rounds, max(1, 4 * options.scale))
    if options.only in (None, "partitions"):
        with setup(0) as (node, _):
            many_partitions(node, count, max(2, 10 * options.scale))


if __name__ == "__main__":
    main()
