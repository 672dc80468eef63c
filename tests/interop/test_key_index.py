"""Apache Kafka compacts an indexed topic, and leaves its index files stale."""

import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest
import wellhead
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from conftest import WELLHEAD, Server, until
from jvm import Kafka
from test_files import everything

TOPIC = "events"
CONFIG = {
    "wellhead.key.index": "true",
    "wellhead.key.partitioner": "consistent",
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": "0",
    "segment.ms": "60000",
}
NO_CLEANER = ["-c", "log.cleaner.enable=false"]
START_MS = int(time.time()) * 1000 - 3_600_000


def write(address: str, number: int) -> None:
    """Writes 20 keys, of which the next round repeats 10. Two rounds fill a segment."""
    producer = Producer({"bootstrap.servers": address, "linger.ms": 50})
    for i in range(1000):
        key = f"k{number * 10 + i % 20}"
        producer.produce(TOPIC, str(number * 1000 + i), key, timestamp=START_MS + number * 40_000)
    assert producer.flush(60) == 0


def index_files(data: Path) -> dict[str, bytes]:
    return {path.stem: path.read_bytes() for path in data.glob(f"{TOPIC}-0/*.keyindex")}


def segments(data: Path) -> set[str]:
    return {path.stem for path in data.glob(f"{TOPIC}-0/*.log")}


def check_reads(server: Server) -> None:
    records = everything(server.address, TOPIC)
    with wellhead.EventStore(TOPIC, server.address) as store:
        for key in (f"k{i}" for i in range(100)):
            events, _ = store.read(key)
            assert events == [int(r[3]) for r in records if r[2] == key.encode()], key


def create_indexed(data: Path) -> dict[str, wellhead.Version]:
    """Returns the versions of a key that will get more events, and of one that will not."""
    server = Server(data, NO_CLEANER)
    try:
        admin = AdminClient({"bootstrap.servers": server.address})
        admin.create_topics([NewTopic(TOPIC, 1, 1, config=CONFIG)])[TOPIC].result(60)
        for number in range(7):
            write(server.address, number)
        check_reads(server)
        with wellhead.EventStore(TOPIC, server.address) as store:
            return {key: store.read(key).version for key in ("k0", "k70")}
    finally:
        server.stop()


def extend_and_compact(address: str, data: Path) -> None:
    stale = index_files(data)
    assert len(stale) == 4
    write(address, 7)
    # One record for each of the sealed segments' 70 keys, and the active segment.
    until(lambda: len(everything(address, TOPIC)) == 70 + 2000, 120)
    assert index_files(data) == stale and segments(data) < stale.keys()


def check_after_return(data: Path, versions: dict[str, wellhead.Version]) -> None:
    stale = index_files(data)
    doctor = subprocess.run([WELLHEAD, "doctor", "--data", data], capture_output=True, text=True)
    assert doctor.returncode == 0 and index_files(data) == stale, doctor
    server = Server(data, NO_CLEANER)
    try:
        check_reads(server)
        first = min(stale)
        until(lambda: index_files(data)[first] != stale[first])
        assert index_files(data).keys() == segments(data)
        with wellhead.EventStore(TOPIC, server.address) as store:
            store.append("k0", [1], expected=versions["k0"])
            with pytest.raises(wellhead.VersionConflict):
                store.append("k70", [1], expected=versions["k70"])
            with pytest.raises(wellhead.VersionConflict):
                store.append("k30", [1], expected=wellhead.NEW)
        check_reads(server)
    finally:
        server.stop()


@pytest.mark.slow
def test_reads_are_right_after_kafka_has_compacted(jvm: Any, tmp_path: Path) -> None:
    kafka = Kafka(tmp_path / "kafka", **{"log.cleaner.backoff.ms": "200"})
    shutil.rmtree(kafka.data)
    versions = create_indexed(kafka.data)
    try:
        kafka.start(jvm)
        extend_and_compact(kafka.address, kafka.data)
    finally:
        kafka.stop()
    check_after_return(kafka.data, versions)
