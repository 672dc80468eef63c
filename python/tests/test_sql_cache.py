"""The scan cache of one-off queries."""

import json
import os
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import pytest
from one_off import reported

import wellhead


@pytest.fixture
def cache(tmp_path, monkeypatch, producer, topic):
    """The cache's directory, and a topic that is long enough for it."""
    monkeypatch.setenv("WELLHEAD_SQL_CACHE", "on")
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_SIZE", "16MB")
    for n in range(1100):
        producer.produce(topic, json.dumps({"n": n, "x": -0.0}), partition=0)
    producer.flush()
    return tmp_path / "cache"


@pytest.mark.skipif("WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="Kafka has no digests")
@pytest.mark.parametrize("last", ['{"n": 5}', '{"n": 5, "x": []}', None])
def test_the_cache_changes_no_result(broker, producer, topic, cache, last, monkeypatch):
    def run(cache="on"):
        monkeypatch.setenv("WELLHEAD_SQL_CACHE", cache)
        with wellhead.connect(broker) as db, reported() as notes:
            db.execute(f"CREATE TEMP STREAM t (n bigint, x float8) WITH (topic = '{topic}')")
            queries = "count(*), sum(n), max(_timestamp)", "count(*)", "min(x)"
            rows = [db.execute(f"SELECT {q} FROM t").fetchall() for q in queries]
        return repr(rows), notes

    want = run(cache="off")
    assert not cache.exists()
    assert run() == want
    inodes = {file.stat().st_ino for file in cache.iterdir()}
    assert inodes and run() == want and {file.stat().st_ino for file in cache.iterdir()} == inodes
    producer.produce(topic, last, partition=0)
    producer.flush()
    assert run() == run() == run(cache="off")
    # A stream's tombstone is no row.
    assert (run() == want) == (last is None)


@pytest.mark.skipif("WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="Kafka has no digests")
def test_a_parameter_skips_chunks(broker: Any, producer: Any, topic: str, cache: Path) -> None:
    for n in range(1100, 5000):
        producer.produce(topic, json.dumps({"n": n, "ts": n * 1000}), partition=0)
    producer.flush()

    def first_since(seconds: int) -> Any:
        since = datetime.fromtimestamp(seconds, timezone.utc)
        with wellhead.connect(broker) as db:
            db.execute(f"CREATE TEMP STREAM t (n int, ts timestamptz(3)) WITH (topic = '{topic}')")
            return db.execute("SELECT min(n) FROM t WHERE ts >= ?", [since]).fetchall()[0][0]

    assert first_since(4500) == 4500
    # A query that reads the rows of the first chunk notices this damage, and replaces the file.
    file = max(cache.iterdir(), key=lambda file: file.stat().st_size)
    damaged = file.read_bytes()[:-8] + bytes(8)
    file.write_bytes(damaged)
    assert first_since(4096) == 4096 and file.read_bytes() == damaged
    assert first_since(4095) == 4095 and file.read_bytes() != damaged
