"""The scan cache of `wellhead.sql` and of the package's command."""

import json
import os
import subprocess
import sys

import pytest

import wellhead

pytest.importorskip("datafusion")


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
def test_the_cache_changes_no_result(broker, producer, topic, cache, last):
    table = wellhead.table(topic, {"n": "int", "x": "float"}, bootstrap=broker)

    def run(**options):
        queries = "count(*), sum(n), max(_timestamp)", "count(*)", "min(x)"
        rows = [wellhead.sql(f"SELECT {q} FROM t", t=table, **options).to_pylist() for q in queries]
        return repr(rows), [str(dropped) for dropped in table.dropped_records()]

    want = run(cache=False)
    assert not cache.exists()
    assert run() == want
    inodes = {file.stat().st_ino for file in cache.iterdir()}
    assert inodes and run() == want and {file.stat().st_ino for file in cache.iterdir()} == inodes
    producer.produce(topic, last, partition=0)
    producer.flush()
    assert run() == run() == run(cache=False)
    # A stream's tombstone is no row.
    assert (run() == want) == (last is None)


def test_the_command_has_a_flag(broker, topic, cache):
    script = f"CREATE STREAM t (n int) WITH (topic = '{topic}'); SELECT max(n) AS n FROM t"
    command = [sys.executable, "-m", "wellhead", "sql", "-b", broker.bootstrap_servers]
    output = subprocess.check_output([*command, "--cache", "off", "-e", script])
    assert json.loads(output) == {"n": 1099} and not cache.exists()


def test_a_table_may_be_named_cache(broker):
    rows = wellhead.sql("SELECT n FROM cache", bootstrap=broker, cache={"n": [7]})
    assert rows.to_pylist() == [{"n": 7}]
