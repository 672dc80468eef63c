"""Tiered storage against a real MinIO, with librdkafka and Java as the clients."""

import base64
import hashlib
import json
import re
import shutil
import signal
import threading
import time
from contextlib import ExitStack, closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import confluent_kafka as ck
import pytest
from client import NOON
from conftest import until
from leaders import Cluster
from sink_targets import Minio

WAIT_S = 120
PARTITIONS = range(2)
ISOLATION_LEVELS = ("read_committed", "read_uncommitted")
LATEST, EARLIEST_LOCAL, LATEST_TIERED = -1, -4, -5
TIERED = ("remote.storage.enable=true", "local.retention.bytes=0")
# The short timeouts let a client give up on a frozen node.
CLIENT = {
    "log_level": 0,
    "retry.backoff.ms": 20,
    "reconnect.backoff.max.ms": 200,
    "socket.timeout.ms": 3000,
    "socket.connection.setup.timeout.ms": 3000,
    "topic.metadata.refresh.interval.ms": 1000,
}


class Row(NamedTuple):
    partition: int
    offset: int
    timestamp: int
    value: str


def connection_properties(keys):
    return [f"wellhead.connection.backup.{key}={value}" for key, value in keys.items()]


class TieredCluster(Cluster):
    """It uploads small chunks at once, and deletes them locally as soon as a topic permits."""

    def __init__(self, home, size, keys):
        home.mkdir()
        super().__init__(
            home,
            size,
            *connection_properties(keys),
            "wellhead.tier.connection=backup",
            "log.remote.storage.enable=false",
            "wellhead.tier.interval.ms=1",
            "wellhead.tier.chunk.bytes=2000",
            "wellhead.tier.local.min.ms=0",
            "log.retention.check.interval.ms=200",
            "node.id={node}",
            "broker.rack=rack-{node}",
            "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
            "broker.session.timeout.ms=3000",
            "group.initial.rebalance.delay.ms=0",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
        )
        # The node that answers the test's own requests.
        self.witness = 1

    def create(self, topic, *configs):
        options = [word for config in configs for word in ("-c", config)]
        self.run("topic", "create", topic, "-p", len(PARTITIONS), *options)

    def leader(self, topic, partition):
        return self.leaders(self.witness).get((topic, partition), -1)

    def offset(self, topic, partition, which):
        """None while the partition's leader cannot tell."""
        leader = self.leader(topic, partition)
        if leader < 1:
            return None
        wanted = {"PartitionIndex": partition, "CurrentLeaderEpoch": -1, "Timestamp": which}
        topics = [{"Name": topic, "Partitions": [wanted]}]
        response = self.request("ListOffsets", 9, leader, ReplicaId=-1, Topics=topics)
        found = response["Topics"][0]["Partitions"][0]
        return None if found["ErrorCode"] else found["Offset"]

    def wait_for_offset(self, topic, partition, which, minimum):
        def has_reached():
            time.sleep(0.05)
            offset = self.offset(topic, partition, which)
            return offset is not None and offset >= minimum

        until(has_reached, WAIT_S)

    def wait_until_uploaded(self, topic, partitions):
        for partition in partitions:
            end = until(lambda: self.offset(topic, partition, LATEST), WAIT_S)
            self.wait_for_offset(topic, partition, LATEST_TIERED, end - 1)

    def wait_until_cold(self, rows):
        """Waits until these records of the topic `tiered` are only in the bucket."""
        for partition, offset in {row.partition: row.offset for row in sorted(rows)}.items():
            self.wait_for_offset("tiered", partition, EARLIEST_LOCAL, offset + 1)

    def wait_until_in_sync(self):
        def is_in_sync():
            time.sleep(0.05)
            views = [self.request("Metadata", 9, n + 1, Topics=None) for n in range(self.size)]
            partitions = [p for view in views for t in view["Topics"] for p in t["Partitions"]]
            has_all_nodes = all(len(view["Brokers"]) == self.size for view in views)
            return has_all_nodes and all(len(p["IsrNodes"]) == self.size for p in partitions)

        until(is_in_sync, WAIT_S)

    @contextmanager
    def without(self, node, how):
        """Kills or freezes a node, and brings it back at the end."""
        server, self.witness = self.all[node - 1], node % self.size + 1
        server.kill() if how == signal.SIGKILL else server.process.send_signal(how)
        until(lambda: node not in self.leaders(self.witness).values(), WAIT_S)
        yield server
        server.start() if how == signal.SIGKILL else server.process.send_signal(signal.SIGCONT)
        self.wait_until_in_sync()

    def logs(self):
        return "".join(node.log_path.read_text(errors="replace") for node in self.all)


class Workload:
    """Two producers that write the same overlapping transactions to each topic.

    One transaction is always open, so a fault interrupts one, and chunks end within them.
    """

    def __init__(self, cluster, topics):
        self.acknowledged = {topic: [] for topic in topics}
        self.aborted, self.count, self.transactions = set(), 0, 0
        config = {**CLIENT, "bootstrap.servers": cluster.address, "request.timeout.ms": 2000}
        config["transaction.timeout.ms"] = 600_000
        self.producers = [ck.Producer({**config, "transactional.id": name}) for name in "ab"]
        for producer in self.producers:
            producer.init_transactions(WAIT_S)
        self.producers[0].begin_transaction()
        self.open_values = self._write(self.producers[0], self._next_values())

    def advance(self, transactions=3):
        """Ends this many transactions, of which every third is aborted."""
        for _ in range(transactions):
            older, newer = self.producers
            newer.begin_transaction()
            newer_values = self._write(newer, self._next_values())
            older_values = self.open_values + self._write(older, self._next_values())
            self.transactions += 1
            if self.transactions % 3 == 2:
                older.abort_transaction(WAIT_S)
                self.aborted.update(older_values)
            else:
                older.commit_transaction(WAIT_S)
            self.producers, self.open_values = [newer, older], newer_values

    def finish(self):
        """Ends each partition with the value "end" and the commit markers of both producers.

        A commit returns before its markers are written. Only the producer's next transaction waits
        for them, so both producers have one open.
        """
        older, newer = self.producers
        newer.begin_transaction()
        self._write(newer, self._next_values())
        self._write(older, ["end"] * len(PARTITIONS))
        for producer in self.producers:
            producer.commit_transaction(WAIT_S)
        self.producers.clear()

    def rows(self, topic, isolation="read_uncommitted"):
        hidden = self.aborted if isolation == "read_committed" else ()
        return sorted(row for row in self.acknowledged[topic] if row.value not in hidden)

    def stable_rows(self):
        """The tiered records that precede the open transaction."""
        rows = self.acknowledged["tiered"]
        first_open = min(row.timestamp for row in rows if row.value in self.open_values)
        return [row for row in rows if row.timestamp < first_open]

    def _next_values(self):
        return [f"{self.count + i:050}" for i in range(20)]

    def _write(self, producer, values):
        reports = []
        for value in values:
            for topic in self.acknowledged:
                producer.produce(
                    topic,
                    value,
                    partition=self.count % len(PARTITIONS),
                    timestamp=NOON + self.count,
                    on_delivery=lambda error, message: reports.append(message),
                )
            self.count += 1
        assert producer.flush(WAIT_S) == 0
        for message in reports:
            self.acknowledged[message.topic()].append(to_row(message))
        return values


def to_row(message):
    assert message.error() is None, message.error()
    timestamp, value = message.timestamp()[1], message.value().decode()
    return Row(message.partition(), message.offset(), timestamp, value)


def consumer(cluster, config):
    """OFFSET_OUT_OF_RANGE is an error for it."""
    defaults = {"group.id": "readers", "auto.offset.reset": "error", "enable.auto.commit": False}
    defaults |= {"bootstrap.servers": cluster.address, "fetch.wait.max.ms": 50, "check.crcs": True}
    return closing(ck.Consumer(CLIENT | defaults | config))


def from_start(topic):
    return [ck.TopicPartition(topic, partition, ck.OFFSET_BEGINNING) for partition in PARTITIONS]


def read_to_end(reader):
    rows = []

    def has_ended():
        rows.extend(map(to_row, reader.consume(10_000, 0.05)))
        return sum(row.value == "end" for row in rows) == len(PARTITIONS)

    until(has_ended, WAIT_S)
    return by_partition(rows)


def by_partition(rows):
    """Keeps the order within each partition."""
    return sorted(rows, key=lambda row: row.partition)


def check_librdkafka(cluster, workload, topic):
    for isolation in ISOLATION_LEVELS:
        expected = workload.rows(topic, isolation)
        with consumer(cluster, {"isolation.level": isolation}) as reader:
            reader.assign(from_start(topic))
            assert read_to_end(reader) == expected, (topic, isolation)
            reader.unassign()
            for partition in PARTITIONS:
                rows = [row for row in expected if row.partition == partition]
                ends = reader.get_watermark_offsets(ck.TopicPartition(topic, partition), WAIT_S)
                # Two commit markers follow the last record.
                assert ends == (0, rows[-1].offset + 3), (topic, isolation)
                times = range(NOON - 1, rows[-1].timestamp, 37)
                for timestamp in (*times, rows[-1].timestamp + 1):
                    later = (row.offset for row in rows if row.timestamp >= timestamp)
                    wanted = [ck.TopicPartition(topic, partition, timestamp)]
                    offset = reader.offsets_for_times(wanted, WAIT_S)[0].offset
                    assert offset == next(later, ck.OFFSET_END), (topic, isolation, timestamp)


def check_java(jvm, cluster, workload, topic, kind):
    for isolation in ISOLATION_LEVELS:
        outcome = jvm.call("ReadLog", cluster.address, topic, isolation, kind, seconds=WAIT_S)
        assert outcome.code == 0, outcome
        lines = [line.split() for line in outcome.out.splitlines()[:-1]]
        rows = by_partition(Row(*map(int, numbers), value) for *numbers, value in lines)
        assert rows == workload.rows(topic, isolation), (topic, isolation, kind)


def check_follower_fetch(cluster, workload):
    """The consumer moves to the follower in its rack, which sends it back for the cold records."""
    follower, sources = cluster.leader("tiered", 0) % cluster.size + 1, []

    def note_source(statistics):
        partitions = json.loads(statistics)["topics"].get("tiered", {}).get("partitions", {})
        sources.append(partitions.get("0", {}).get("broker"))

    config = {"stats_cb": note_source, "statistics.interval.ms": 100}
    with consumer(cluster, config | {"client.rack": f"rack-{follower}"}) as reader:
        reader.assign(from_start("tiered"))
        assert read_to_end(reader) == workload.rows("tiered", "read_committed")
        until(lambda: reader.poll(0.05) is None and sources[-1:] == [follower], WAIT_S)
        for partition in PARTITIONS:
            reader.seek(ck.TopicPartition("tiered", partition, 0))
        assert read_to_end(reader) == workload.rows("tiered", "read_committed")


def write_through_faults(cluster, minio, workload):
    workload.advance()
    cluster.wait_until_cold(workload.stable_rows())

    # A leader is killed, and then one is frozen, while its successor uploads and deletes.
    for how in (signal.SIGKILL, signal.SIGSTOP):
        workload.advance()
        with cluster.without(cluster.leader("tiered", 0), how):
            workload.advance()
            cluster.wait_until_cold(workload.stable_rows())

    # Producers continue during an outage, also with leaders that cannot load their manifests.
    minio.crash()
    last_offset = workload.rows("tiered")[-1].offset
    workload.advance()
    cluster.move_leaders()
    workload.advance()
    until(lambda: re.search("storage fails.*Connection refused", cluster.logs()), WAIT_S)
    with consumer(cluster, {"isolation.level": "read_uncommitted"}) as reader:
        reader.assign([ck.TopicPartition("tiered", PARTITIONS[-1], last_offset + 1)])
        assert to_row(until(lambda: reader.poll(0.05), WAIT_S)) in workload.rows("tiered")
    minio.start()
    cluster.wait_until_cold(workload.stable_rows())

    # The new disk gets only the local records, and then its node leads.
    with cluster.without(3, signal.SIGKILL) as server:
        shutil.rmtree(server.data)
        workload.advance()
    while cluster.leader("tiered", 0) != 3:
        cluster.move_leaders()
    workload.advance()
    cluster.wait_until_cold(workload.stable_rows())

    # The last records stay on the disks, so that readers cross from the bucket to the log.
    cluster.run("topic", "alter", "tiered", "-c", "local.retention.bytes=1000000000")
    workload.advance()
    workload.finish()


@pytest.fixture
def minio(tmp_path):
    with closing(Minio(tmp_path / "minio")) as server:
        yield server


def test_a_tiered_topic_reads_like_its_twin_through_faults_and_a_restore(tmp_path, minio, jvm):
    with closing(TieredCluster(tmp_path / "old", 3, minio.keys())) as cluster:
        cluster.create("tiered", *TIERED)
        cluster.create("twin")
        workload = Workload(cluster, ("tiered", "twin"))
        write_through_faults(cluster, minio, workload)
        # Offsets may differ, because a new coordinator can repeat a marker.
        for tiered, twin in zip(workload.rows("tiered"), workload.rows("twin"), strict=True):
            assert tiered._replace(offset=twin.offset) == twin
        committed = workload.rows("tiered", "read_committed")
        unread = [row for row in committed if row.timestamp >= NOON + 300]
        offsets = {row.partition: row.offset for row in reversed(unread)}
        with consumer(cluster, {"group.id": "halfway"}) as reader:
            positions = [ck.TopicPartition("tiered", *item) for item in offsets.items()]
            reader.commit(offsets=positions, asynchronous=False)

        for topic in workload.acknowledged:
            check_librdkafka(cluster, workload, topic)
            check_java(jvm, cluster, workload, topic, "consumer")
        check_follower_fetch(cluster, workload)
        for topic in workload.acknowledged:
            check_java(jvm, cluster, workload, topic, "share")
        cluster.wait_until_uploaded("tiered", PARTITIONS)
        cluster.wait_until_uploaded("__consumer_offsets", [0])
    for node in cluster.all:
        shutil.rmtree(node.data)

    with closing(TieredCluster(tmp_path / "new", 3, minio.keys())) as cluster:
        cluster.run("cluster", "restore", "--execute")
        cluster.wait_until_in_sync()
        check_librdkafka(cluster, workload, "tiered")
        check_java(jvm, cluster, workload, "tiered", "consumer")
        with consumer(cluster, {"group.id": "halfway"}) as reader:
            reader.subscribe(["tiered"])
            assert read_to_end(reader) == unread
        assert [cluster.offset("twin", partition, LATEST) for partition in PARTITIONS] == [0, 0]


def test_a_bucket_with_versions_and_object_lock(tmp_path, minio):
    minio.request("PUT", "/locked", more={"x-amz-bucket-object-lock-enabled": "true"})
    rule = (
        b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
        b"<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
        b"</Rule></ObjectLockConfiguration>"
    )
    digest = base64.b64encode(hashlib.md5(rule).digest()).decode()
    minio.request("PUT", "/locked", "object-lock=", rule, {"content-md5": digest})
    keys = minio.keys() | {"url": "s3://locked"}
    with closing(TieredCluster(tmp_path / "node", 1, keys)) as cluster:
        cluster.create("tiered", *TIERED)
        workload = Workload(cluster, ["tiered"])
        workload.advance()
        workload.finish()
        cluster.wait_until_cold(workload.rows("tiered"))
        assert b"<DeleteMarker>" in minio.request("GET", "/locked", "versions=")
        restart(cluster, keys)
        check_librdkafka(cluster, workload, "tiered")
        assert "ERROR" not in cluster.logs()


def restart(cluster, keys):
    node = cluster.all[0]
    node.kill()
    node.args += [word for value in connection_properties(keys) for word in ("-c", value)]
    node.start()


@contextmanager
def store_that_answers(status, body):
    """Yields the endpoint of a store that answers each write like this."""

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(status)
            self.send_header("etag", '"1"')
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_bad_connection_is_named_and_deletes_nothing(tmp_path, minio):
    """First a new topic gets each bad connection, and then one that has an archive."""
    with ExitStack() as stack:
        ignoring = stack.enter_context(store_that_answers(200, b""))
        rejecting = stack.enter_context(store_that_answers(501, b"<Code>NotImplemented</Code>"))
        wrong_accounts = [
            ({"secret.access.key": "wrong-password"}, "SignatureDoesNotMatch"),
            ({"access.key.id": "nobody"}, "InvalidAccessKeyId"),
            ({"url": "s3://missing/prefix"}, "create the bucket"),
        ]
        wrong_stores = [
            ({"endpoint": ignoring}, "ignores conditional writes"),
            ({"endpoint": rejecting}, "must support conditional writes"),
        ]
        wrong_prefix = ({"url": "s3://lake/elsewhere"}, "has no manifest")
        keys = minio.keys() | wrong_accounts[0][0]
        cluster = stack.enter_context(closing(TieredCluster(tmp_path / "node", 1, keys)))
        cluster.create("tiered", *TIERED)
        # Once its records are gone, retention has run.
        cluster.create("expiring", "retention.bytes=0")
        workload = Workload(cluster, ["tiered"])

        for cases in (wrong_accounts + wrong_stores, [*wrong_accounts, wrong_prefix]):
            uploaded = len(workload.stable_rows())
            for changes, cause in cases:
                logged = len(cluster.logs())
                restart(cluster, minio.keys() | changes)
                workload.advance(1)
                until(lambda: cause in cluster.logs()[logged:], WAIT_S)
                cluster.run("produce", "expiring", "-p", 0, stdin="record\n")
                end = cluster.offset("expiring", 0, LATEST)
                cluster.wait_for_offset("expiring", 0, EARLIEST_LOCAL, end)
                segments = cluster.all[0].data.glob("tiered-*/*.log")
                on_disk = b"".join(segment.read_bytes() for segment in segments)
                local = workload.acknowledged["tiered"][uploaded:]
                assert all(row.value.encode() in on_disk for row in local), cause
            restart(cluster, minio.keys())
            cluster.wait_until_cold(workload.stable_rows())
        assert "wrong-password" not in cluster.logs()
        workload.finish()
        cluster.wait_until_cold(workload.rows("tiered"))
        check_librdkafka(cluster, workload, "tiered")
