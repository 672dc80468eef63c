"""Creates tiered-NAME.* with a released version. `make fixture NAME=v4` runs it.

The fixture has a single node (data format 5) and a cluster (6), each with its bucket in a folder.
The buckets have every kind of object: chunks, pages, key tables, manifests and metadata snapshots.
"""

import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka import Producer, TopicPartition

import kit
from cluster import Cluster, Json
from kit import WELLHEAD, Server
from make_data import store_fixture
from make_features import KINDS, PROPERTIES, Deployment
from make_topics import create, send, until, wait
from wire import PATIENCE_S

#: Each batch becomes a chunk at once, and nothing expires.
TIER_PROPERTIES = [
    "wellhead.tier.connection=bucket",
    "log.remote.storage.enable=false",
    "wellhead.tier.interval.ms=1",
    "wellhead.tier.chunk.bytes=1",
    "wellhead.tier.local.min.ms=0",
    "wellhead.tier.deleted.retention.ms=9223372036854775807",
    "log.retention.check.interval.ms=100",
]
#: The partitions of each topic. `deleted` exists only in the bucket.
TOPICS = {"events": 2, "ledger": 1, "prices": 1}
#: More than a page holds.
CHUNKS = 135
FIRST_MS = 1_700_000_000_000


@contextmanager
def start(
    data: Path, bucket: Path, kind: str = "node", tiering: list[str] = TIER_PROPERTIES
) -> Iterator[Deployment]:
    connection = f"wellhead.connection.bucket.url=file://{bucket}"
    properties, is_new = [*PROPERTIES, *tiering, connection], not data.exists()
    is_cluster = kind == "cluster"
    servers: Any = Cluster(WELLHEAD, data, *properties) if is_cluster else Server(data, *properties)
    try:
        if is_cluster and is_new:
            servers.found()
        elif is_cluster:
            servers.open()
            servers.finalize()
        yield Deployment(data.parent, servers.address)
        servers.stop()
    finally:
        servers.kill()


def observe(d: Deployment) -> Json:
    """What clients read, by offset, key and time."""
    found = kit.everything(d.address)
    offsets = lambda *options: [r["offset"] for r in d.command("consume", "events", "-e", *options)]
    return {
        "topics": {name: found["topics"][name] for name in TOPICS},
        "committed": kit.records(d.address, {"ledger": 1}, "read_committed"),
        "group": found["groups"]["readers"]["offsets"],
        "by key": offsets("--key", "k3", "-p", 0),
        "by time": offsets("-o", f"s@{FIRST_MS + 70}", "-p", 0),
    }


def is_cold(data: Path, topic: str) -> bool:
    """Whether no replica has a record on its disk."""
    try:
        return all(file.stat().st_size == 0 for file in data.glob(f"**/{topic}-*/*.log"))
    except FileNotFoundError:
        return False


def populate(d: Deployment, data: Path) -> Json:
    tiered = {"remote_storage_enable": "true"}
    create(d.address, "events", 2, wellhead_key_index="true", **tiered)
    create(d.address, "ledger", **tiered)
    create(d.address, "prices", cleanup_policy="compact", **tiered)
    create(d.address, "deleted", **tiered)
    events = [(0, f"k{n % 7}", f"event {n}", [("n", str(n))], FIRST_MS + n) for n in range(CHUNKS)]
    send(d.address, "events", events, batch_num_messages=1)
    compressed = [(1, None, "compressed " * 20, None, FIRST_MS + n) for n in range(10)]
    send(d.address, "events", compressed, compression_type="zstd", linger_ms=1000)
    wait(d.admin.delete_records([TopicPartition("events", 1, 4)]))
    prices = [("tea", "3"), ("salt", "1"), ("salt", None)]
    send(d.address, "prices", [(0, key, value, None, FIRST_MS) for key, value in prices])
    send(d.address, "deleted", [(0, None, "gone", None, FIRST_MS)])
    producer = Producer({**d.config, "transactional.id": "writer"})
    producer.init_transactions(PATIENCE_S)
    for outcome in ("commit", "abort", "commit"):
        producer.begin_transaction()
        for n in range(2):
            producer.produce("ledger", f"{outcome} {n}")
            producer.flush(PATIENCE_S)
        getattr(producer, f"{outcome}_transaction")(PATIENCE_S)
    ledger = lambda: kit.records(d.address, {"ledger": 1}, "read_committed")["ledger"][0]
    until("the last marker", lambda: ledger()["end"] == 9)
    d.command("group", "reset", "readers", "--topic", "events:0", "--to-offset", 5, "--execute")

    # The expected records come from the disks, and not from the bucket.
    expected = observe(d)
    for topic in ("events", "ledger", "deleted"):
        d.command("topic", "alter", topic, "-c", "local.retention.ms=0")
        until("local deletion", lambda: is_cold(data, topic))
    for topic in ("events", "ledger"):
        expected["topics"][topic]["configs"]["local.retention.ms"] = "0"
    d.command("topic", "delete", "deleted")
    return expected


def main(name: str) -> None:
    expected = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for kind in KINDS:
            data, bucket = root / kind / "data", root / kind / "bucket"
            bucket.mkdir(parents=True)
            with start(data, bucket, kind) as d:
                expected[kind] = populate(d, data)
        for log in [root / "node/data.log", *root.glob("cluster/data/node-*.log")]:
            log.unlink()
        store_fixture(f"tiered-{name}", [root / kind for kind in KINDS], expected)


if __name__ == "__main__":
    main(sys.argv[1])
