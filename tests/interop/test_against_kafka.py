"""The other way: our clients in Rust, Python and Go, and the command, against Apache Kafka in KRaft mode, one node on the loopback."""

import importlib
import json
import os
import re
import subprocess
import sys
import time

import pytest
from conftest import REPO, WELLHEAD, need
from jvm import Kafka

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]


def at(kafka):
    return {**os.environ, "WELLHEAD_TEST_BOOTSTRAP": kafka.address}


def rows(codec):
    """(key, value, headers) of every shape; some large, many small."""
    out = [(b"key-%d" % i, b"%s-%d-" % (codec.encode(), i) * (1 + i % 7 * 20), []) for i in range(500)]
    out += [(None, b"no key", []), (b"no value", None, []), (b"", b"", []), (b"big", os.urandom(400_000), []), (b"zeros", bytes(900_000), [])]
    return out + [(b"h", b"v", [("a", b"1"), ("a", None), ("a", b"1"), ("b", b""), ("\u00e4", b"\x00\xff")])]


def write(module, address, topic, records, codec):
    failed = []
    p = importlib.import_module(module).Producer({"bootstrap.servers": address, "compression.type": codec, "linger.ms": 5})
    for key, value, headers in records:
        p.produce(topic, value, key=key, headers=headers, partition=0, on_delivery=lambda e, m: failed.append(e) if e else None)
    assert p.flush(60) == 0 and not failed, failed[:3]


def read(module, address, topic, n, group, protocol="classic"):
    conf = {"bootstrap.servers": address, "group.id": group}
    conf |= {"auto.offset.reset": "earliest", "check.crcs": True}
    c = importlib.import_module(module).Consumer({**conf, "group.protocol": protocol})
    c.subscribe([topic])
    out, end = [], time.monotonic() + 60
    while len(out) < n and time.monotonic() < end:
        for m in c.consume(500, 0.2):
            assert m.error() is None, m.error()
            out.append((m.key(), m.value(), list(m.headers() or [])))
    c.commit(asynchronous=False)
    c.close()
    return out


@pytest.mark.parametrize("codec", CODECS)
def test_what_python_writes_another_client_reads_and_the_reverse(kafka, codec):
    for writer, reader in (("wellhead", "confluent_kafka"), ("confluent_kafka", "wellhead"), ("wellhead", "wellhead")):
        topic, records = f"{writer}-{reader}-{codec}", rows(codec)
        write(writer, kafka.address, topic, records, codec)
        assert read(reader, kafka.address, topic, len(records), f"g-{topic}") == records, (writer, reader)


def test_an_event_store_scans_and_refuses_conditions(kafka):
    wellhead = importlib.import_module("wellhead")
    with wellhead.EventStore("events", kafka.address, format="raw", partitions=2) as store:
        assert store.read("ann").events == []
        first = store.append("ann", [b"a"], expected=wellhead.ANY)
        second = store.append("ann", [b"b", b"c"], expected=wellhead.ANY)
        write("confluent_kafka", kafka.address, "events", [(b"bob", b"d", [])], "zstd")
        assert store.read("ann") == ([b"a", b"b", b"c"], second)
        assert store.read("ann", after=first) == store.read("ann", last=2) == ([b"b", b"c"], second)
        assert store.read("bob").events == [b"d"] and not store.read("bob").partial
        for expected in (second, wellhead.NEW):
            with pytest.raises(wellhead.KafkaException, match="UNSUPPORTED_FEATURE.*Apache Kafka"):
                store.append("ann", [b"x"], expected=expected)


def test_the_python_clients_own_tests_pass_there(kafka):
    files = [f"tests/test_{n}.py" for n in ("admin", "admin_security", "clients", "group", "aio", "arrow", "transactions")]
    r = subprocess.run([sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *files], cwd=REPO / "python", env=at(kafka), capture_output=True, text=True, timeout=400)
    assert r.returncode == 0 and re.search(r"\d+ passed", r.stdout), r.stdout[-4000:]


def test_the_go_client(kafka):
    go = need("go")
    r = subprocess.run([go, "test", "-count=1", "-v", "-race", "-run", "^Test(AgainstKafka$|Transaction)", "./kafka"], cwd=REPO / "go", env=at(kafka), capture_output=True, text=True, timeout=1800)
    assert r.returncode == 0 and "--- PASS: TestAgainstKafka" in r.stdout, (r.stdout + r.stderr)[-4000:]


def run_rust_tests(kafka, *filters):
    cargo = need("cargo")
    # With the options of the test build, so that its binary is used.
    options = os.environ.get("WELLHEAD_TEST_CARGO", "--locked --quiet").split()
    command = [cargo, "test", *options, "--workspace", "--test", "it", "--", *filters]
    r = subprocess.run(command, cwd=REPO, env=at(kafka), capture_output=True, text=True, timeout=1800)
    assert r.returncode == 0, (r.stdout + r.stderr)[-4000:]
    return int(re.search(r"(\d+) passed", r.stdout)[1])


def test_the_rust_client(kafka):
    assert run_rust_tests(kafka, "--ignored", "against_kafka") == 3


@pytest.fixture(scope="module")
def groups_kafka(tmp_path_factory, jvm):
    """A Kafka that lets a group have short heartbeat intervals and locks."""
    settings = {"group.share.min.record.lock.duration.ms": "1000"}
    for protocol in ("consumer", "share"):
        settings[f"group.{protocol}.min.heartbeat.interval.ms"] = "50"
        settings[f"group.{protocol}.heartbeat.interval.ms"] = "200"
        settings[f"group.{protocol}.assignment.interval.ms"] = "0"
    node = Kafka(tmp_path_factory.mktemp("groups") / "node", **settings)
    try:
        node.start(jvm)
        yield node
    finally:
        node.stop()


def test_the_rust_consumers_of_the_new_group_protocols(groups_kafka):
    filters = ["consumer_protocol::", "share_consumer::", "--skip", "thousand", "--skip", "delay"]
    assert run_rust_tests(groups_kafka, *filters) >= 11


def test_offsets_of_a_deleted_topic_are_not_committed(groups_kafka):
    assert run_rust_tests(groups_kafka, "recreated_topics::") == 2


def test_the_python_consumers_of_the_new_group_protocols(groups_kafka):
    from wellhead import AcknowledgeType, ShareConsumer, TopicPartition

    address, job = groups_kafka.address, (None, b"job", [])
    # Each client resumes at the other's commit.
    for module in ("wellhead", "confluent_kafka", "wellhead"):
        write("wellhead", address, "jobs", [job], "none")
        assert read(module, address, "jobs", 1, "python", "consumer") == [job]

    conf = {"bootstrap.servers": address, "group.id": "python-queue", "max.poll.records": 1}
    with ShareConsumer({**conf, "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe(["jobs"])
        # The group starts at the end of the log, as of its first fetch.
        deadline = time.monotonic() + 60
        while not (first := consumer.poll(1)):
            assert time.monotonic() < deadline
            write("wellhead", address, "jobs", [job], "zstd")
        consumer.acknowledge(first[0], AcknowledgeType.RELEASE)
        assert consumer.commit_sync() == {TopicPartition("jobs", 0): None}
        [again] = consumer.poll(60)
        assert (again.offset(), again.delivery_count()) == (first[0].offset(), 2)


def test_the_command(kafka):
    """What `wellhead` says of an Apache Kafka: topics, records, groups."""

    def run(*args, stdin=None, code=0):
        r = subprocess.run([WELLHEAD, *map(str, args), "--bootstrap", kafka.address], input=stdin, capture_output=True, text=True, timeout=90)
        assert r.returncode == code and "panicked" not in r.stderr, r
        return r.stdout if code == 0 else r.stderr

    run("topic", "create", "command", "-p", 2, "-c", "retention.ms=-1")
    assert "exists" in run("topic", "create", "command", code=1)
    assert "command" in run("topic", "list").split()
    run("produce", "command", "-K", ":", "-p", 0, "-H", "a=b", "-z", "zstd", stdin="".join(f"k{i}:v{i}\n" for i in range(50)))
    assert run("consume", "command", "-o", "beginning", "-e", "-f", "%p %o %k %s %h\\n").splitlines() == [f"0 {i} k{i} v{i} a=b" for i in range(50)]
    assert run("consume", "command", "-o", "-3", "-e", "-p", 0).splitlines() == ["v47", "v48", "v49"]
    assert run("consume", "command", "-G", "command-g", "-o", "beginning", "-c", 20).splitlines() == [f"v{i}" for i in range(20)]
    described = json.loads(run("topic", "describe", "command", "--json"))
    assert "command" in json.dumps(described) and "retention.ms" in json.dumps(described), described
    assert "command-g" in run("group", "list").split()
    group = run("group", "describe", "command-g")
    assert re.search(r"command\s+0\s+20\s+50\s+30", group), group
    run("group", "reset", "command-g", "--to-earliest", "--execute")
    assert re.search(r"command\s+0\s+0\s+50\s+50", run("group", "describe", "command-g"))
    assert run("consume", "command", "-G", "command-g", "-c", 1).splitlines() == ["v0"]
    run("group", "delete", "command-g")
    assert "command-g" not in run("group", "list").split()
    run("topic", "alter", "command", "-p", 4, "-c", "max.message.bytes=2000")
    assert "2000" in run("topic", "describe", "command")
    run("bench", "produce", "-n", 20000, "-p", 2)
    run("topic", "delete", "command")


def test_the_flights_in_every_language(kafka):
    data, flights_go = os.environ["WELLHEAD_DATA"], os.environ["WELLHEAD_FLIGHTS_GO"]
    command = ["env", "REPLAY=1", str(REPO / "examples/flights/run.sh"), kafka.address, data, os.path.dirname(WELLHEAD), sys.executable, flights_go]
    r = subprocess.run(command, capture_output=True, text=True, timeout=400)
    assert r.returncode == 0, (r.stdout + r.stderr)[-1500:]
    assert r.stdout.count("336776") + r.stdout.count("336,776") >= 4, r.stdout[-1500:]
    assert "with 336776 flights, equal those of the CSV" in r.stdout, r.stdout[-1500:]


def test_streams_give_the_same_there(kafka):
    """Nexmark's queries as one program, stopped and started, against DuckDB's answers."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "tests/test_nexmark.py", "-k", "against_a_broker"]
    r = subprocess.run(command, cwd=REPO / "python", env=at(kafka), capture_output=True, text=True, timeout=400)
    assert r.returncode == 0 and "1 passed" in r.stdout, r.stdout[-4000:]


def test_lookups_standbys_and_fencing_work_there(kafka):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    command += ["tests/test_streams_failover.py", "-k", "any_key or takes_over or fences"]
    options = {"capture_output": True, "text": True, "timeout": 400}
    r = subprocess.run(command, cwd=REPO / "python", env=at(kafka), **options)
    assert r.returncode == 0 and "4 passed" in r.stdout, r.stdout[-4000:]


def test_commit_records_and_sink_repair_work_there(kafka):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    command += ["tests/test_streams_recovery.py", "-k", "outlasts or repaired"]
    options = {"capture_output": True, "text": True, "timeout": 400}
    r = subprocess.run(command, cwd=REPO / "python", env=at(kafka), **options)
    assert r.returncode == 0 and "3 passed" in r.stdout, r.stdout[-4000:]


def test_interleaved_aborted_transactions_are_not_read(kafka):
    """Kafka lists aborted transactions in the order of their markers: here the later one first."""
    from confluent_kafka import Producer

    conf = {"bootstrap.servers": kafka.address}
    first, second = (Producer({**conf, "transactional.id": name}) for name in ("first", "second"))
    for producer in (first, second):
        producer.init_transactions(120)
        producer.begin_transaction()
        producer.produce("interleaved", "aborted", partition=0)
        assert producer.flush(60) == 0
    # A producer's next record is accepted only after the marker of its last transaction.
    for producer in (second, first):
        producer.abort_transaction(60)
        producer.begin_transaction()
        producer.produce("interleaved", "committed", partition=0)
        producer.commit_transaction(60)
    records = read("wellhead", kafka.address, "interleaved", 2, "interleaved")
    assert [value for _, value, _ in records] == [b"committed"] * 2


def test_a_connection_queries_temporary_declarations(kafka):
    """Apache Kafka has no catalog, so nothing else can be declared there."""
    wellhead = importlib.import_module("wellhead")
    stock = [(b"tea", b'{"n": 5}', []), (b"jam", b'{"n": 1}', []), (b"tea", b'{"n": 2}', [])]
    write("confluent_kafka", kafka.address, "declared", stock, "none")
    with wellhead.connect(kafka.address) as db:
        db.execute("""
            CREATE TEMPORARY STREAM changes (item text KEY, n integer) WITH (topic = 'declared');
            CREATE TEMPORARY VIEW total AS SELECT sum(n) AS n FROM changes""")
        assert db.execute("SELECT n FROM total").fetchall() == [(8,)]
        with pytest.warns(wellhead.dbapi.Warning, match="retention"):
            db.execute("""CREATE TEMPORARY TABLE stock (item text PRIMARY KEY, n integer)
                WITH (topic = 'declared')""")
        assert db.execute("SELECT * FROM stock ORDER BY n").fetchall() == [("jam", 1), ("tea", 2)]
        assert db.execute("SELECT n FROM stock WHERE item = 'tea'").fetchall() == [(2,)]
        with pytest.raises(wellhead.dbapi.Error, match="TEMPORARY"):
            db.execute("CREATE STREAM stored (n integer) WITH (topic = 'declared')")
