"""An erased key, as other clients and restores see it."""

import re
import subprocess
from datetime import datetime, timezone

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from conftest import until
from kafka import KafkaConsumer
from kafka import TopicPartition as KafkaPartition
from sink_targets import Minio
from test_tiered_copies import WAIT_S
from test_tiered_copies import site as site

from wellhead import ANY, EventStore, connect

KEPT = [(1, b"bob", b"kept"), (4, b"bob", b"kept"), (7, b"ann", None), (8, b"bob", b"last")]


def fill(node, **config):
    store = EventStore("t", node.address, format="text", partitions=1, config=config)
    for key, events in [("ann", 1), ("bob", 1), ("ann", 2), ("bob", 1), ("ann", 2)]:
        store.append(key, ["secret" if key == "ann" else "kept"] * events, expected=ANY)
    return store


def has_secret(*folders):
    return subprocess.run(["grep", "-rqs", "secret", *folders]).returncode == 0


def read_with_librdkafka(node):
    consumer = Consumer({"bootstrap.servers": node.address, "group.id": "g", "check.crcs": True})
    consumer.assign([TopicPartition("t", 0, OFFSET_BEGINNING)])
    records = [consumer.poll(WAIT_S) for _ in KEPT]
    consumer.close()
    return [(r.offset(), r.key(), r.value()) for r in records]


def read_with_kafka_python(node):
    consumer = KafkaConsumer(
        bootstrap_servers=node.address,
        auto_offset_reset="earliest",
        consumer_timeout_ms=WAIT_S * 1000,
    )
    consumer.assign([KafkaPartition("t", 0)])
    records = [next(consumer) for _ in KEPT]
    consumer.close()
    return [(r.offset, r.key, r.value) for r in records]


@pytest.mark.parametrize("codec", ["none", "gzip"])
def test_kafka_clients_skip_the_events_before_and_after_their_removal(site, codec):
    node = site.start("log.cleaner.backoff.ms=3600000", "log.remote.storage.enable=false")
    with fill(node, **{"compression.type": codec}) as store:
        store.erase("ann")
        store.append("bob", ["last"], expected=ANY)
    assert read_with_librdkafka(node) == read_with_kafka_python(node) == KEPT

    node.stop()
    assert not has_secret(site.data / "t-0")
    node.start()
    assert read_with_librdkafka(node) == read_with_kafka_python(node) == KEPT


def test_no_restore_brings_the_events_back(site):
    node = site.start()
    fill(node).close()
    site.back_up(node)
    assert has_secret(site.bucket)
    before = datetime.now(timezone.utc).isoformat()
    with EventStore("t", node.address) as store:
        store.erase("ann")
    until(lambda: not has_secret(site.data, site.bucket), WAIT_S)
    node.stop()

    (cluster,) = site.bucket.iterdir()
    for number, option in enumerate(["", f"--until {before}"]):
        restored = site.start(name=f"restored-{number}")
        restored.run(f"cluster restore --execute --cluster {cluster.name} {option}")
        with EventStore("t", restored.address, format="text") as store:
            assert [store.read(key).events for key in ("ann", "bob")] == [[], ["kept"] * 2]
        restored.stop()
        assert not has_secret(restored.data, site.bucket)


def test_a_restore_to_an_earlier_time_does_not_bring_back_a_projections_row(site):
    node = site.start()
    with EventStore("t", node.address) as store, connect(node.address) as db:
        db.execute(
            "CREATE STREAM t (name text KEY, n bigint);"
            "CREATE MATERIALIZED VIEW totals AS SELECT name, sum(n) AS n FROM t GROUP BY name;"
            "CREATE MATERIALIZED VIEW names AS SELECT name FROM totals"
        )
        for key in ("ann", "bob"):
            db.wait_for("names", store.append(key, [{"n": 1}], expected=ANY))
    site.back_up(node)
    before = datetime.now(timezone.utc).isoformat()
    with EventStore("t", node.address) as store:
        store.erase("ann")
    node.stop()

    restored = site.start(name="restored")
    done = restored.attempt(f"cluster restore --execute --resume --until {before}")
    assert "a key of t was erased later" in done.stdout + done.stderr
    with connect(restored.address) as db:
        assert db.execute("SELECT * FROM totals").fetchall() == [("bob", 1)]
        assert db.execute("SELECT * FROM names").fetchall() == [("bob",)]


def test_an_erasure_removes_what_an_interrupted_upload_has_left(site):
    node = site.start()
    with fill(node) as store:
        node.wait_for_upload("t")
        [folder] = {path.parent for path, content in site.objects().items() if b"secret" in content}
        (folder / "chunk#1").write_text("secret")
        store.erase("ann")
    until(lambda: not has_secret(site.bucket), WAIT_S)


@pytest.mark.parametrize("is_locked", [False, True])
def test_an_erasure_removes_old_versions_or_reports_that_it_cannot(site, is_locked):
    minio = Minio(site.home / "minio")
    site.callback(minio.close)
    minio.request("PUT", "/backup", more={"x-amz-bucket-object-lock-enabled": "true"})
    if is_locked:
        rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
        lock = f"<ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</Rule>"
        body = f"<ObjectLockConfiguration>{lock}</ObjectLockConfiguration>".encode()
        minio.request("PUT", "/backup", "object-lock=", body)

    def versions():
        listing = minio.request("GET", "/backup", "versions=").decode()
        found = re.findall(r"<Version>.*?</Version>", listing)
        return [v for v in found if "/data/" in v and "<IsLatest>false" in v]

    def has_current_secret():
        keys = re.findall(r"<Key>([^<]*/data/[^<]*)", minio.request("GET", "/backup").decode())
        try:
            return any(b"secret" in minio.request("GET", f"/backup/{key}") for key in keys)
        except OSError:  # The node has deleted it meanwhile.
            return True

    keys = minio.keys() | {"url": "s3://backup/node"}
    node = site.start(*(f"wellhead.connection.b.{key}={value}" for key, value in keys.items()))
    with fill(node) as store:
        node.wait_for_upload("t")
        assert has_current_secret()
        store.erase("ann")
    until(lambda: not has_current_secret(), WAIT_S)

    node.wait_for_status("cannot remove erased events" if is_locked else "works")
    assert bool(versions()) == is_locked
