"""Lookups across processes, standby replicas, and the takeover of a fixed identity."""

import contextlib
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from conftest import heard

import wellhead
import wellhead.streams as ws
from wellhead.admin import NewPartitions, NewTopic

TIMEOUT_S = 60
WORDS = [f"w{i:02}" for i in range(16)]
STANDBY = {"num.standby.replicas": 1}
EXACTLY_ONCE = {"processing.guarantee": "exactly_once_v2"}
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")


class Member(ws.App):
    #: The table or stream of its last statement.
    result: Any


class WordCount:
    """An application on four partitions. Its members run in this process or in their own."""

    def __init__(self, admin: wellhead.AdminClient, address: str, topic: str) -> None:
        self.admin, self.address, self.topic, self.id = admin, address, topic, f"{topic}-app"
        self.endpoints = f"{self.id}-streams-endpoints"
        self.cleanup = contextlib.ExitStack()
        self.sql = f"""
            CREATE STREAM words (word string KEY, n int) WITH (topic = '{topic}');
            CREATE TABLE counts WITH (topic = '{topic}-counts') AS
                SELECT word, sum(n) AS n FROM words GROUP BY word;
        """
        admin.create_topics([NewTopic(topic, 4, 1)])[topic].result(TIMEOUT_S)
        self.write()

    def write(self) -> None:
        with wellhead.Producer({"bootstrap.servers": self.address}) as producer:
            for word in WORDS:
                producer.produce(self.topic, '{"n":1}', key=word)
            assert producer.flush(TIMEOUT_S) == 0

    def start(self, config: dict[str, Any]) -> Member:
        app = Member(self.id, self.address, {"heartbeat.interval.ms": 50, **config})
        app.result = app.sql(self.sql)
        self.cleanup.callback(stop, app)
        return app.start().wait_running(TIMEOUT_S)

    def spawn(self, config: dict[str, Any]) -> "subprocess.Popen[bytes]":
        """Starts a process, and waits until it has caught up."""
        member = Path(__file__).parent / "differential" / "member.py"
        properties = json.dumps({"heartbeat.interval.ms": 50, **config})
        command = [sys.executable, str(member), self.id, self.address, self.sql, properties]
        process = subprocess.Popen(command, 0, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        catch_up(process)
        return process

    def has_endpoints(self) -> bool:
        return self.endpoints in self.admin.list_topics(timeout=TIMEOUT_S).topics

    def consumer(self, topic: str, partitions: int, isolation: str) -> wellhead.Consumer:
        config = {"bootstrap.servers": self.address, "group.id": self.topic}
        consumer = wellhead.Consumer({**config, "isolation.level": isolation})
        consumer.assign([wellhead.TopicPartition(topic, p, 0) for p in range(partitions)])
        return self.cleanup.enter_context(consumer)


def stop(app: Member) -> None:
    if app.error is None:
        app.stop(TIMEOUT_S)


def catch_up(process: "subprocess.Popen[bytes]") -> None:
    assert process.stdin and process.stdout
    process.stdin.write(b"catch up\n")
    assert process.stdout.readline()


def counts(app: Member) -> set[int]:
    """The distinct counts of all words, each from a lookup of its own."""
    table = app.result
    return {table.get(word, timeout=TIMEOUT_S)["n"] for word in WORDS}


def await_metrics(app: Member, **wanted: int) -> None:
    heard(lambda: app.metrics(TIMEOUT_S), lambda found: wanted.items() <= found.items())


@pytest.fixture
def program(
    broker: wellhead.Broker, admin: wellhead.AdminClient, topic: str
) -> Iterator[WordCount]:
    program = WordCount(admin, broker.bootstrap_servers, topic)
    with program.cleanup:
        yield program


def test_any_process_answers_any_key(program: WordCount) -> None:
    program.spawn({})
    apps = [program.start({}), program.start({})]
    assert not program.has_endpoints(), "nothing is published before the first remote lookup"
    for n, app in enumerate(apps, 2):
        program.write()
        app.catch_up(TIMEOUT_S)
        heard(lambda: counts(app) and app.metrics(), lambda found: found["remote_queries"] > 0)
        table = app.result
        assert counts(app) == {n}
        assert table.get("absent") is None
        assert [table.range(word, word).column("word")[0] for word in WORDS] == WORDS
        assert len(table.range(WORDS[0], WORDS[-1])) == len(table.frame()) == len(WORDS)


@pytest.mark.parametrize("listener", ["auto", "none"])
def test_a_scan_covers_all_processes_unless_it_is_local(program: WordCount, listener: str) -> None:
    scopes = [{"query.scope": "all"}, {"query.scope": "local"}, {}]
    apps = [program.start({**scope, "query.listener": listener}) for scope in scopes]
    heard(lambda: sorted(app.metrics()["tasks"] for app in apps), lambda n: n == [1, 1, 2])
    for app in reversed(apps):
        app.catch_up(TIMEOUT_S)
    whole, local, default = (app.result for app in apps)
    for table in whole, default:
        assert list(table.frame(TIMEOUT_S)["word"]) == WORDS
        assert [word for page in table.scan(3, TIMEOUT_S) for word in page["word"]] == WORDS
        assert list(table.range(WORDS[2], WORDS[9], TIMEOUT_S)["word"]) == WORDS[2:10]
    assert len(local.to_pylist()) < len(WORDS)


def test_lookups_and_other_requests_interleave_with_commits(program: WordCount) -> None:
    app = program.start({"commit.interval.ms": 0})
    app.catch_up(TIMEOUT_S)
    with ThreadPoolExecutor(3) as pool:
        for n in range(2, 6):
            written = pool.submit(lambda: (program.write(), app.catch_up(TIMEOUT_S)))
            while not written.done():
                committed = pool.submit(app.commit, TIMEOUT_S)
                assert counts(app) <= {n - 1, n}
                committed.result()
            assert written.result() and counts(app) == {n}


def test_no_key_is_missing_during_a_rebalance(program: WordCount) -> None:
    """KAFKA-6555: Kafka Streams fails such queries. An empty result would be worse."""
    app = program.start({})
    app.catch_up(TIMEOUT_S)
    other = Member(program.id, program.address)
    other.result = other.sql(program.sql)
    other.start()
    program.cleanup.callback(stop, other)
    assert counts(other) == counts(app) == {1}
    other.stop(TIMEOUT_S)
    assert counts(app) == {1}
    app.stop(TIMEOUT_S)
    assert program.endpoints in app.reset()


def test_the_listener_gives_nothing_without_the_secret(program: WordCount) -> None:
    apps = [program.start({"query.listener": "127.0.0.1:0"}) for _ in range(2)]
    apps[1].catch_up(TIMEOUT_S)
    assert counts(apps[1]) == {1}
    entry = program.consumer(program.endpoints, 1, "read_committed").poll(TIMEOUT_S)
    address = ("127.0.0.1", json.loads(entry.value())["port"])
    for sent in [b"GET / HTTP/1.1".ljust(40), bytes(40)]:
        with socket.create_connection(address, TIMEOUT_S) as connection:
            connection.sendall(sent)
            response = connection.makefile("rb").read()
            assert (response[0], len(response)) == (0x15, 7), "only a TLS alert"
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection(address, TIMEOUT_S)) as connection:
        assert connection.version() == "TLSv1.3"
        connection.sendall((32).to_bytes(4, "big") + bytes(32))
        assert connection.recv(1) == b""
    assert counts(apps[1]) == {1}


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_does_not_keep_the_listener_open(program: WordCount) -> None:
    apps = [program.start({"query.listener": "127.0.0.1:0"}) for _ in range(2)]
    assert counts(apps[1]) == {1}
    entry = program.consumer(program.endpoints, 1, "read_committed").poll(TIMEOUT_S)
    address = ("127.0.0.1", json.loads(entry.value())["port"])
    child = os.fork()
    while child == 0:
        signal.pause()
    program.cleanup.callback(os.waitpid, child, 0)
    program.cleanup.callback(os.kill, child, signal.SIGKILL)
    for app in apps:
        app.stop(TIMEOUT_S)

    def is_free() -> bool:
        with contextlib.suppress(OSError), socket.create_server(address):
            return True
        return False

    heard(is_free, bool)


def test_without_a_listener_a_process_copies_the_committed_state(program: WordCount) -> None:
    other = program.spawn({})
    app = program.start({"query.listener": "none"})
    for n in (2, 3):
        program.write()
        catch_up(other)
        app.catch_up(TIMEOUT_S)
        assert counts(app) == {n}
    await_metrics(app, standby_tasks=2, remote_queries=0)
    assert not program.has_endpoints()


def test_a_frozen_owner_is_replaced_by_a_copy_and_never_by_none(program: WordCount) -> None:
    owner = program.spawn({})
    app = program.start({"query.scope": "local"})
    assert counts(app) == {1}
    owner.send_signal(signal.SIGSTOP)
    remote = min(set(WORDS) - set(app.result.frame().column("word")))
    with contextlib.suppress(wellhead.KafkaException, TimeoutError):
        assert app.result.get(remote, timeout=0.1) is not None
    assert counts(app) == {1}
    assert app.metrics()["standby_queries"] > 0


@linux_only
@pytest.mark.parametrize("guarantee", [{}, EXACTLY_ONCE], ids=["at-least-once", "exactly-once"])
def test_a_standby_takes_over_without_a_restore(
    program: WordCount, guarantee: dict[str, str]
) -> None:
    config = {**STANDBY, **guarantee, "session.timeout.ms": 120_000}
    owner = program.spawn(config)
    app = program.start(config)
    await_metrics(app, tasks=2, standby_promotions=2, standby_tasks=2, standby_lag=0)
    owner.kill()
    owner.wait()
    assert counts(app) == {1}
    await_metrics(app, tasks=4, standby_promotions=4, standby_tasks=0, restored_changelog=0)
    program.write()
    app.catch_up(TIMEOUT_S)
    assert counts(app) == {2}


@pytest.mark.parametrize("configs", [({}, STANDBY), (STANDBY, {})], ids=["leader", "follower"])
def test_a_member_without_standbys_shares_the_group(
    program: WordCount, configs: tuple[dict[str, Any], ...]
) -> None:
    """Such a member sends the same JoinGroup as release 2."""
    for app in [program.start(config) for config in configs]:
        await_metrics(app, tasks=2)


def test_a_process_refuses_to_run_beside_an_older_member(program: WordCount) -> None:
    """The client id of release 0.4 lacks the newest protocol."""
    config = {"bootstrap.servers": program.address, "group.id": program.id}
    config |= {"client.id": "old-wh.3-wh.2", "partition.assignment.strategy": "copartitioned"}
    with wellhead.Consumer({**config, "heartbeat.interval.ms": 50}) as older:
        program.start({}).stop(TIMEOUT_S)
        older.subscribe([program.topic])
        app = Member(program.id, program.address, {"heartbeat.interval.ms": 50})
        app.sql(program.sql)

        def poll() -> object:
            older.poll(0.05)
            return app.error

        heard(lambda: older.poll(0.05), lambda _: bool(older.assignment()))
        app.start()
        heard(poll, bool)
        assert "cannot run beside its member old-wh.3-wh.2" in str(app.error)


def fixed_identity(program: WordCount) -> dict[str, Any]:
    """No session or transaction times out within a test."""
    ids = {"transactional.id": f"{program.id}-0", "group.instance.id": "0"}
    return {**EXACTLY_ONCE, **ids, "session.timeout.ms": 240_000, "commit.interval.ms": 240_000}


def test_a_successor_fences_a_running_instance(program: WordCount) -> None:
    old = program.start(fixed_identity(program))
    sink = f"{program.topic}-counts"
    assert program.consumer(sink, 4, "read_uncommitted").poll(TIMEOUT_S)
    new = program.start(fixed_identity(program))
    with pytest.raises(wellhead.KafkaException) as raised:
        old.wait(TIMEOUT_S)
    assert raised.value.args[0].code() == wellhead.KafkaError.FENCED_INSTANCE_ID
    new.catch_up(TIMEOUT_S)
    program.write()
    new.catch_up(TIMEOUT_S)
    output = program.consumer(sink, 4, "read_committed").consume(2 * len(WORDS), TIMEOUT_S)
    rows = sorted((message.key().decode(), json.loads(message.value())["n"]) for message in output)
    assert rows == [(word, n) for word in WORDS for n in (1, 2)]


def test_a_successor_may_need_a_rebuild_or_more_partitions(program: WordCount) -> None:
    def run_until_caught_up() -> Member:
        app = program.start(fixed_identity(program))
        app.catch_up(TIMEOUT_S)
        return app

    run_until_caught_up().stop(TIMEOUT_S)
    program.sql = program.sql.replace("sum(n)", "max(n + 6)")
    app = run_until_caught_up()
    assert counts(app) == {7}
    app.stop(TIMEOUT_S)
    program.id += "-stateless"
    program.sql = program.sql.split("CREATE TABLE")[0] + (
        f"CREATE STREAM copied WITH (topic = '{program.topic}-copy') AS SELECT * FROM words"
    )
    run_until_caught_up().stop(TIMEOUT_S)
    grown = program.admin.create_partitions([NewPartitions(program.topic, 6)])
    grown[program.topic].result(TIMEOUT_S)
    await_metrics(run_until_caught_up(), tasks=6)


def test_a_deleted_source_fails_a_fixed_identity(program: WordCount) -> None:
    """ksqlDB #10255: such a query is shown as running."""
    app = program.start(fixed_identity(program))
    app.catch_up(TIMEOUT_S)
    program.admin.delete_topics([program.topic])[program.topic].result(TIMEOUT_S)
    with pytest.raises(wellhead.KafkaException, match=f"{program.topic} was deleted"):
        app.wait(TIMEOUT_S)


@linux_only
def test_only_the_processing_thread_is_nice(program: WordCount) -> None:
    tasks = Path(f"/proc/{program.spawn({'thread.nice': 19}).pid}/task")
    nice = set()
    for task in tasks.iterdir():
        with contextlib.suppress(OSError):
            name, fields = (task / "stat").read_text().split("(")[1].split(")")
            nice.add((name, int(fields.split()[16])))
    assert {("wellhead-stream", 19), ("wellhead", os.nice(0))} <= nice


@pytest.mark.parametrize(
    "name, value",
    [
        ("num.standby.replicas", "-1"),
        ("num.stream.threads", "257"),
        ("thread.nice", "20"),
        ("query.listener", "7000"),
        ("query.scope", "global"),
        ("query.listener", "0.0.0.0:7000"),
        ("transactional.id", "alone"),
    ],
)
def test_an_invalid_property_is_named(program: WordCount, name: str, value: str) -> None:
    with pytest.raises(ValueError, match=name):
        program.start({**EXACTLY_ONCE, name: value})
