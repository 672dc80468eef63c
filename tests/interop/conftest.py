"""Servers and helpers of the interop tests. Every server listens on a free port of the loopback and has its own data directory."""

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

REPO = Path(__file__).resolve().parents[2]
WELLHEAD = os.environ.get("WELLHEAD_BIN") or str(Path(os.environ["CARGO_TARGET_DIR"]) / "release" / "wellhead")
QUICK = {
    "reconnect.backoff.ms": 5,
    "reconnect.backoff.max.ms": 50,
    "retry.backoff.ms": 5,
    "log_level": 0,
}


def skip(what: str) -> None:
    """Skips the test and writes down why, so that `make test` can say it at its end."""
    (REPO / "build").mkdir(exist_ok=True)
    with open(REPO / "build" / "skipped", "a") as f:
        f.write(what + "\n")
    pytest.skip(what)


def need(tool: str) -> str:
    path = shutil.which(tool)
    if path is None:
        skip(f"{tool} is not installed")
    return path


def drain(server, topic, partitions=1):
    """Everything in the topic: (partition, offset, key, value)."""
    import confluent_kafka as ck

    reading = {"group.id": "drain", "auto.offset.reset": "earliest", "enable.partition.eof": True}
    consumer = ck.Consumer({"bootstrap.servers": server.address, **reading, **QUICK})
    consumer.assign([ck.TopicPartition(topic, p, ck.OFFSET_BEGINNING) for p in range(partitions)])
    out, ended, deadline = [], set(), time.monotonic() + 60
    while len(ended) < partitions:
        assert time.monotonic() < deadline, f"{topic} cannot be read to its end"
        for m in consumer.consume(1000, 0.5):
            if m.error() is None:
                out.append((m.partition(), m.offset(), m.key(), m.value()))
            elif m.error().code() == ck.KafkaError._PARTITION_EOF:
                ended.add(m.partition())
    consumer.close()
    return out


class Server:
    """`wellhead serve`; after `kill` it can be started again on the same port and directory."""

    def __init__(self, data: Path, args=(), scheme=""):
        self.data, self.args, self.port, self.process = data, list(args), 0, None
        self.scheme = scheme
        self.log_path = data.with_name(data.name + ".log")
        self.start()

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        with open(self.log_path, "ab") as log:
            begin = log.tell()
            self.process = subprocess.Popen([WELLHEAD, "serve", "--data", str(self.data), "--listen", f"{self.scheme}127.0.0.1:{self.port}", *self.args], stdout=log, stderr=log)
        end = time.monotonic() + 30
        while True:
            said = self.log_path.read_bytes()[begin:].decode(errors="replace")
            at = re.search(r"listens on 127\.0\.0\.1:([1-9]\d*)", said)
            if at:
                self.port = int(at[1])
                return
            assert self.process.poll() is None and time.monotonic() < end, f"serve did not come up: {said[-800:]}"
            time.sleep(0.005)

    @staticmethod
    def refused(data: Path, args) -> str:
        """What `wellhead serve` says that does not start with this."""
        r = subprocess.run([WELLHEAD, "serve", "--data", str(data), "--listen", "127.0.0.1:0", *args], capture_output=True, text=True, timeout=60)
        assert r.returncode != 0
        return r.stderr

    def kill(self, sig=signal.SIGKILL) -> None:
        self.process.send_signal(sig)
        self.process.wait(30)

    def stop(self) -> None:
        if self.process.poll() is None:
            self.kill(signal.SIGTERM)


@pytest.fixture
def server(tmp_path):
    s = Server(tmp_path / "data")
    yield s
    s.stop()


@pytest.fixture(scope="session")
def shared(tmp_path_factory):
    """One server for tests that only use topics of their own."""
    s = Server(tmp_path_factory.mktemp("shared") / "data")
    yield s
    s.stop()


def until(what, seconds=30.0):
    """Calls `what` until it gives something true; the value."""
    end = time.monotonic() + seconds
    while True:
        got = what()
        if got:
            return got
        assert time.monotonic() < end, "it did not happen in time"
        time.sleep(0.01)


@pytest.fixture(scope="session")
def jvm(tmp_path_factory):
    """One Java process for Kafka's tools; see jvm.py."""
    from jvm import Jvm

    j = Jvm(tmp_path_factory.mktemp("jvm") / "log")
    yield j
    j.stop()


@pytest.fixture(scope="module", autouse=True)
def stop_leaked_clients():
    """Leaked clients would keep reconnecting to the ports of the module's stopped servers."""
    from jvm import Jvm

    yield
    while Jvm.leaking:
        Jvm.leaking.pop().stop()


@pytest.fixture(scope="session")
def newest_jvm(tmp_path_factory):
    """Like `jvm`, with the clients and tools of the newest Kafka."""
    from jvm import NEWEST, Jvm

    j = Jvm(tmp_path_factory.mktemp("newest-jvm") / "log", NEWEST)
    yield j
    j.stop()


@pytest.fixture(scope="session")
def kafka_node(tmp_path_factory, jvm):
    """The one Apache Kafka of a session. It takes snapshots of its metadata early, so that there are some to read."""
    from jvm import Kafka

    k = Kafka(tmp_path_factory.mktemp("kafka") / "node", **{"log.segment.bytes": "1048576", "metadata.log.max.record.bytes.between.snapshots": "4000"})
    yield k
    k.stop()


@pytest.fixture
def kafka(kafka_node, jvm):
    """That Kafka, running."""
    kafka_node.start(jvm)
    return kafka_node


def pytest_configure(config):
    config.addinivalue_line("markers", "slow: the suite `integration` leaves it out")


#: These compile another project, or start several JVMs.
SLOW_SUITES = "against_kafka confluent_go confluent_go_schemas mixed moving operator_tools".split()
#: Each takes about a minute, mostly in Apache Kafka's JVM or in a repetition of another test.
SLOW_TESTS = """test_output_is_exact_on_apache_kafka test_tools_say_the_same_as_with_apache_kafka
    test_flights_end_to_end[serve]""".split()


def pytest_itemcollected(item):
    # The program of the Rust clients compiles librdkafka.
    parameters = item.name.partition("[")[2].rstrip("]").split("-")
    uses_rust_client = "rdkafka" in parameters or "rskafka" in parameters
    is_listed = item.path.stem.removeprefix("test_") in SLOW_SUITES or item.name in SLOW_TESTS
    if uses_rust_client or is_listed:
        item.add_marker("slow")


def pytest_unconfigure(config):
    """The closing line: how many passed and failed."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is not None:
        count = lambda *what: sum(len(reporter.stats.get(w, [])) for w in what)
        print(f"interop: {count('passed')} passed, {count('failed', 'error')} failed, {count('skipped')} skipped")
