"""Three replicas with fsync, beside three programs that only write and sync on the same disk."""

import json
import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from cluster import Three
from common import BUILD, HERE, OURS, Figures, run, section, spread, table
from harness import wellhead
from replication import PARTITIONS, fresh_topic
from settings import duration_s, scaled

SECONDS = 10
RECORD_BYTES = (100, 10_000)
ADDED_MS = (0, 2)
PLAIN = "plain writers"
WRITER = """
import os, sys, time
file, block, end = open(sys.argv[1], "wb", 0), os.urandom(1 << 20), float(sys.argv[2])
began = time.monotonic()
while (seconds := time.monotonic() - began) < end:
    file.write(block)
    os.fdatasync(file)
print(file.tell() / seconds / 1e6)
"""


def plain_mb_per_s() -> float:
    """The rate of the slowest of three writers."""
    with tempfile.TemporaryDirectory(dir=BUILD) as folder, ThreadPoolExecutor() as pool:
        seconds = duration_s(SECONDS)
        writers = [[sys.executable, "-c", WRITER, f"{folder}/{n}", seconds] for n in "abc"]
        return min(map(float, pool.map(run, writers)))


def replicated_mb_per_s(cluster: Three, record_bytes: int, mb: float) -> float:
    """The rate of the values, without the records' overhead."""
    with fresh_topic(cluster, "fsync") as topic:
        load = ["--topic", topic, "-n", round(mb * 1e6 / record_bytes), "-s", record_bytes]
        report = json.loads(wellhead(cluster.address, "--json", "bench", "produce", *load))
    return float(report["records_per_s"]) * record_bytes / 1e6


def synced_writers(f: Figures) -> None:
    library, rows = BUILD / "slow_sync.so", []
    run(["cc", "-O2", "-shared", "-fPIC", "-o", library, HERE / "slow_sync.c"])
    for added_ms in ADDED_MS:
        figure, preload = f"synced writers, {added_ms} ms", str(library) if added_ms else ""
        with mock.patch.dict(os.environ, LD_PRELOAD=preload), Three(OURS) as cluster:
            # The warm-up sizes the runs.
            rates = {size: replicated_mb_per_s(cluster, size, scaled(200)) for size in RECORD_BYTES}
            for _ in range(f.rounds):
                os.sync()
                f.note(figure, PLAIN, mb_per_s=plain_mb_per_s())
                for size, rate in rates.items():
                    os.sync()
                    rates[size] = replicated_mb_per_s(cluster, size, rate * duration_s(SECONDS))
                    f.note(figure, OURS, record_bytes=size, mb_per_s=rates[size])
        for size in RECORD_BYTES:
            sides: list[dict[str, object]] = [{"record_bytes": size}, {"side": PLAIN}]
            runs = [spread(f.values(figure, "mb_per_s", **side)) for side in sides]
            ratio = f.ratio(figure, "mb_per_s", *sides)
            rows.append([added_ms, f"{size:,}", *runs, spread([ratio])])
    text = (
        f"MB/s of record values that three replicas acknowledge (fsync, {PARTITIONS} partitions, "
        f"`wellhead bench produce`), in runs of about {duration_s(SECONDS)} s. Each plain writer "
        "appends 1 MiB to its own file and calls `fdatasync`. The added time stands for a network "
        "disk."
    )
    head = ["ms added to a sync", "record, B", OURS, PLAIN, "ratio"]
    section("Three replicas beside the disk", [text, "", *table(head, rows)])
