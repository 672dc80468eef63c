"""Processes that share a data directory, and take over from each other."""

import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from conftest import heard, read
from test_console import call

import wellhead
from wellhead import Broker, KafkaException
from wellhead.schema_registry import Schema, SchemaRegistryClient
from wellhead.streams import App, count

INTERPRETER = """
import json, sys, wellhead
from wellhead import *
data = sys.argv[1]
address = "embedded://" + data
config = {"bootstrap.servers": address}
for line in sys.stdin:
    result = None
    exec(json.loads(line))
    print(json.dumps(result), flush=True)
"""
COMMAND = [sys.executable, "-m", "wellhead"]


class Process(subprocess.Popen):
    """Runs statements, and returns their `result`."""

    def send(self, code):
        print(json.dumps(code), file=self.stdin, flush=True)

    def receive(self):
        return json.loads(self.stdout.readline())

    def __call__(self, code):
        self.send(code)
        return self.receive()

    def end(self, how="kill"):
        if how == "close":
            return self("broker.close()")
        self.kill() if how == "kill" else self.stdin.close()
        self.wait()


@pytest.fixture
def data(tmp_path):
    """Its path is too long for a socket address."""
    return tmp_path / ("d" * 120)


@pytest.fixture
def spawn(data):
    started = []

    def spawn(code=None, command=(sys.executable, "-c", INTERPRETER)):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        started.append(Process([*command, data], text=True, **pipes))
        if code:
            started[-1](code)
        return started[-1]

    yield spawn
    for process in started:
        with process:
            process.kill()


def config(data, **more):
    more = {name.replace("_", "."): value for name, value in more.items()}
    return {"bootstrap.servers": f"embedded://{data}", **more}


def append(data, value):
    """Returns the record's offset."""
    reports = []
    with wellhead.Producer(config(data)) as producer:
        producer.produce("t", value, partition=0, on_delivery=lambda *r: reports.append(r))
        assert producer.flush(60) == 0
    assert reports[0][0] is None
    return reports[0][1].offset()


def values(data):
    with wellhead.Consumer(config(data, group_id="reader")) as consumer:
        start = wellhead.TopicPartition("t", 0, 0)
        consumer.assign([start])
        return [m.value() for m in read(consumer, consumer.get_watermark_offsets(start, 60)[1])]


def delete(data):
    """Renames first, because `rmtree` fails if the broker creates a file meanwhile."""
    shutil.rmtree(data.rename(data.with_name("deleted")), ignore_errors=True)


def socket_of(data):
    return json.loads((data / "broker.process").read_text())["socket"]["Ok"]


WRITER = """
import os, threading, time
broker = Broker(data, shared=True)
producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 0})
acknowledged = []
def report(error, message):
    acknowledged.append(str(error) if error else message.offset())
def write():
    for n in range(10**9):
        producer.produce("t", f"{os.getpid()} {n}", partition=0, on_delivery=report)
        if n % 5 == 4:
            producer.flush()
def progress():
    goal = len(acknowledged) + 20
    while len(acknowledged) < goal:
        time.sleep(0.001)
    return acknowledged[:]
threading.Thread(target=write, daemon=True).start()
"""


def test_every_acknowledged_record_survives_the_owners_once(data, spawn):
    writers = {writer.pid: writer for writer in [spawn("pass") for _ in range(4)]}
    for writer in writers.values():
        writer.send(WRITER)
    for writer in writers.values():
        writer.receive()
    acknowledged = {}
    while writers:
        acknowledged.update({pid: w("result = progress()") for pid, w in writers.items()})
        (owner,) = heard(
            lambda: {w("result = broker.owner_pid") for w in writers.values()},
            lambda owners: owners <= set(writers),
        )
        writers.pop(owner).end()
    log = [tuple(map(int, value.split())) for value in values(data)]
    for pid, offsets in acknowledged.items():
        assert [log[offset] for offset in offsets] == [(pid, n) for n in range(len(offsets))]
        written = [n for writer, n in log if writer == pid]
        assert written == list(range(len(written)))
    assert not list(data.glob("attached-*"))


@pytest.mark.parametrize("how", ["close", "kill"])
def test_everything_carries_on_through_a_takeover(data, spawn, how):
    owner = spawn("broker = Broker(data, registry_listeners='127.0.0.1:0', num_partitions=2)")
    address, jobs, stop = f"embedded://{data}", [], threading.Event()
    with ExitStack() as stack:
        broker = stack.enter_context(Broker(data, shared=True))
        console = broker.console().url
        registry = SchemaRegistryClient({"url": broker.registry_url})
        registry.register_schema("s", Schema('"int"', "AVRO"))
        store = stack.enter_context(wellhead.EventStore("events", address))
        queue = stack.enter_context(wellhead.JobQueue("jobs", address))
        work = {"handler": lambda job: jobs.append(job.value()), "stop": stop}
        worker = threading.Thread(target=queue.work, kwargs=work)
        worker.start()
        stack.callback(worker.join)
        stack.callback(stop.set)
        db = stack.enter_context(wellhead.connect(address))
        db.execute(
            "CREATE STREAM sales (item text) WITH (partitions = 1);"
            "CREATE MATERIALIZED VIEW totals AS SELECT item, count(*) AS n FROM sales GROUP BY item"
        )
        app = App("app", address, processing_guarantee="exactly_once_v2")
        totals = app.stream("sales", schema={"item": "string"}).group_by("item").agg(n=count())
        stack.enter_context(app)

        def step(n, owner_pid):
            events, version = store.read("key")
            assert len(events) == n - 1
            store.append("key", [{}], expected=version)
            queue.put(str(n))
            heard(lambda: jobs, lambda done: str(n).encode() in done)
            heard(lambda: broker.owner_pid, lambda pid: pid == owner_pid)
            db.execute("INSERT INTO sales VALUES ('tea')")
            app.catch_up()
            assert db.execute("SELECT n FROM totals WHERE item = 'tea'").fetchall() == [(n,)]
            assert totals.get("tea")["n"] == n
            assert call(console, "sql/run", sql="SELECT count(*) FROM sales")["rows"] == [[str(n)]]

        step(1, owner.pid)
        owner.end(how)
        step(2, os.getpid())
        assert registry.get_subjects() == ["s"]
        append(data, "v")
        with wellhead.AdminClient(config(data)) as admin:
            assert len(admin.list_topics("t", 60).topics["t"].partitions) == 2


MEMBER = """
producer = Producer({**config, "transactional.id": "other", "transaction.timeout.ms": 900_000})
producer.init_transactions()
producer.begin_transaction()
producer.produce("t", "aborted", partition=0)
producer.flush()
consumer = Consumer({**config, "group.id": "g", "session.timeout.ms": 300_000})
consumer.subscribe(["t"])
while not consumer.assignment():
    consumer.poll(0.01)
"""


@pytest.mark.parametrize("role", ["owner", "attached", "successor"])
def test_only_a_killed_process_loses_its_transaction_and_membership(data, spawn, role):
    first = None if role == "owner" else spawn("broker = Broker(data)")
    victim = spawn(MEMBER)
    if role == "successor":
        first.end("exit")
        victim("producer.produce('t', 'aborted', partition=0); producer.flush()")
    with wellhead.Producer(config(data, transactional_id="own")) as producer:
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("t", "committed", partition=0)
        assert producer.flush(60) == 0
        victim.end()
        with wellhead.Consumer(config(data, group_id="g", auto_offset_reset="earliest")) as member:
            producer.commit_transaction(60)
            member.subscribe(["t"])
            assert read(member, 1)[0].value() == b"committed"


def test_an_exclusive_open_names_the_owner_and_the_alternative(data, spawn, caplog):
    owner = spawn("broker = Broker(data)")
    with pytest.raises(KafkaException, match=f"in process {owner.pid} .*shared=True"):
        Broker(data)
    first = socket_of(data)
    modes = [stat.S_IMODE(os.stat(path).st_mode) for path in (first, os.path.dirname(first))]
    assert modes == [0o600, 0o700]
    with Broker(shutil.copytree(data, data.with_name("copy")), shared=True) as copy:
        assert copy.owner_pid == os.getpid()
    with Broker(data, shared=True, num_partitions=3) as broker:
        assert broker.owner_pid == owner.pid
        heard(lambda: caplog.text, lambda text: "other values of num.partitions" in text)
    owner.end()
    Broker(data).close()
    assert not os.path.exists(first) and not os.path.exists(socket_of(data))


def test_a_secured_broker_refuses_attachment(data, spawn):
    spawn("broker = Broker(data, 'SASL_PLAINTEXT://127.0.0.1:0')")
    with pytest.raises(KafkaException, match="authentication or ACLs.*listener at 127.0.0.1:"):
        wellhead.Producer(config(data))


def test_a_busy_port_does_not_prevent_a_takeover(data, caplog):
    with Broker(data) as owner, socket.create_server(("127.0.0.1", 0)) as busy:
        with Broker(data, f"127.0.0.1:{busy.getsockname()[1]}", shared=True):
            owner.close()
            assert append(data, "v") == 0
            heard(lambda: caplog.text, lambda text: "without its listeners" in text)


def test_a_stopped_owner_is_not_replaced(data, spawn):
    owner = spawn("broker = Broker(data)")
    with Broker(data, shared=True) as broker, wellhead.Producer(config(data)) as producer:
        owner.send_signal(signal.SIGSTOP)
        os.waitpid(owner.pid, os.WUNTRACED)
        producer.produce("t", "v")
        assert producer.flush(0.1) == 1
        owner.send_signal(signal.SIGCONT)
        assert (producer.flush(60), broker.owner_pid) == (0, owner.pid)


def test_a_server_can_restart(data, spawn, caplog):
    def serve():
        server = spawn(command=[*COMMAND, "serve", "--listen", "127.0.0.1:0", "--data"])
        assert server.stdout.readline()
        return server

    server = serve()
    with Broker(data, shared=True) as broker:
        assert append(data, "a") == 0
        server.end()
        heard(lambda: caplog.text, lambda text: "its server has stopped" in text)
        server = serve()
        assert (append(data, "b"), broker.owner_pid) == (1, server.pid)


def test_the_command_attaches(data):
    def run(*args, **more):
        return subprocess.check_output([*COMMAND, *args], text=True, timeout=60, **more)

    assert append(data, '{"n": 1}') == 0
    run("-b", f"embedded://{data}", "produce", "t", input='{"n": 2}\n')
    assert (data / ".kafka_cleanshutdown").exists()
    with Broker(data):
        run("-b", f"embedded://{data}", "produce", "t", input='{"n": 4}\n')
        assert json.loads(run("shell", data, "-c", "SELECT sum(n) AS n FROM t")) == {"n": 7}


FORK = """
import os, signal
broker = Broker(data, shared=True)
parent = os.getpid()
if os.fork():
    signal.pause()
producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
assert broker.owner_pid == parent
os.kill(parent, signal.SIGKILL)
"""


def test_a_forked_worker_attaches_and_outlives_its_parent(data, spawn):
    worker = spawn(FORK)
    worker.wait()
    assert worker("producer.produce('t', 'v'); result = producer.flush(60)") == 0
    assert values(data) == [b"v"]


def test_a_cell_that_opens_the_directory_runs_twice(data, monkeypatch):
    monkeypatch.setattr(sys, "ps1", "", raising=False)
    with Broker(data, shared=True) as first, Broker(data, shared=True) as second:
        with socket.socket() as reserved:
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
            port = reserved.getsockname()[1]
            assert [urlsplit(b.console(port).url).port for b in (first, second)] == [port, port]
        first.close()
        assert (append(data, "v"), second.owner_pid) == (0, os.getpid())
    Broker(data).close()


@pytest.mark.parametrize("is_owner", [True, False])
def test_a_deleted_directory_opens_empty(data, spawn, is_owner):
    other = None if is_owner else spawn("broker = Broker(data, shared=True)")
    with wellhead.EventStore("events", f"embedded://{data}") as old:
        old.append("key", [{}], expected=wellhead.NEW)
        delete(data)
        with wellhead.EventStore("events", f"embedded://{data}") as new:
            new.append("key", [{}, {}], expected=wellhead.NEW)
            if other:
                other.end("exit")
            assert not (data / ".kafka_cleanshutdown").exists()
    with wellhead.EventStore("events", f"embedded://{data}") as store:
        assert len(store.read("key")[0]) == 2


NOTEBOOK = """
from IPython.core.interactiveshell import InteractiveShell
magic = InteractiveShell.instance().run_line_magic
magic("load_ext", "wellhead")
magic("wellhead", data)
"""


def test_a_second_notebook_attaches_and_can_start_over(data, spawn, monkeypatch):
    pytest.importorskip("IPython")
    monkeypatch.setenv("IPYTHONDIR", str(data.parent))
    with Broker(data) as first:
        notebook = spawn(NOTEBOOK)
        wellhead.load([{"n": 1}], "t", bootstrap=first)
        assert "1 topic" in notebook("result = repr(magic('wellhead', data))")
    notebook("wellhead.load([{'n': 1}], 'u')")
    delete(data)
    assert "0 topics" in notebook("result = repr(magic('wellhead', data))")


def test_the_owner_restores_a_removed_socket(data, spawn, monkeypatch):
    with tempfile.TemporaryDirectory(dir="/tmp") as sockets:
        monkeypatch.setenv("WELLHEAD_SOCKET_DIR", sockets)
        owner = spawn("broker = Broker(data)")
        shutil.rmtree(os.path.dirname(socket_of(data)))
        with Broker(data, shared=True) as broker:
            assert (broker.owner_pid, append(data, "a")) == (owner.pid, 0)
        assert stat.S_IMODE(os.stat(os.path.dirname(socket_of(data))).st_mode) == 0o700


def test_the_console_shows_a_removed_directory_as_offline(data, spawn):
    url = spawn("broker = Broker(data); console = broker.console()")("result = console.url")
    assert [disk["offline"] for disk in call(url, "cluster/disks")["disks"]] == [False]
    delete(data)
    data.mkdir()
    assert [disk["offline"] for disk in call(url, "cluster/disks")["disks"]] == [True]
