"""Wellhead in processes that others lead: servers that fork their workers, pools, reloaders,
programs that just end."""

import os
import signal
import sys

import pytest
from conftest import NOWHERE

import wellhead

pytestmark = pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")

# Each child makes clients of its own and says what became of it; the parent has used some before.
POOLS = """
import concurrent.futures, multiprocessing, os, sys, wellhead

def work(i):
    try:
        conf = {"bootstrap.servers": sys.argv[1]}
        p = wellhead.Producer(conf)
        p.produce(sys.argv[2], b"%d" % i)
        if p.flush(30) != 0:
            return "not delivered"
        group = {"group.id": f"{sys.argv[2]}-{i}", "auto.offset.reset": "earliest"}
        c = wellhead.Consumer({**conf, **group})
        c.subscribe([sys.argv[2]])
        found = c.consume(1, 30)
        c.close()
        return "read" if found else "nothing to read"
    except Exception as e:
        return f"{type(e).__name__}: {e}"

if __name__ == "__main__":
    parent = wellhead.Producer({"bootstrap.servers": sys.argv[1]})
    parent.produce(sys.argv[2], b"the parent's")
    assert parent.flush(30) == 0
    way, context = sys.argv[3], multiprocessing.get_context(sys.argv[4])
    if way == "Pool":
        with context.Pool(2) as pool:
            said = pool.map(work, range(4))
    else:
        with concurrent.futures.ProcessPoolExecutor(2, mp_context=context) as pool:
            said = list(pool.map(work, range(4)))
    parent.produce(sys.argv[2], b"and after")
    print(parent.flush(30), *said)
"""


@pytest.mark.parametrize("way", ["Pool", "ProcessPoolExecutor"])
@pytest.mark.parametrize("start", ["fork", "spawn", "forkserver"])
def test_workers_of_a_pool_make_their_own(python, broker, topic, way, start):
    out = python(POOLS, broker.listen, topic, way, start, timeout=120)
    assert out.stdout == "0 read read read read\n", (out.stdout, out.stderr)


def test_children_of_children_and_a_broker_of_their_own(python, tmp_path):
    """Daemonizing forks twice, and what it leaves behind had an embedded broker."""
    script = """
import os, sys, wellhead
def use(place):
    with (
        wellhead.Broker(sys.argv[1] + place) as b,
        wellhead.Producer({"bootstrap.servers": b.bootstrap_servers}) as p,
    ):
        p.produce("t", place)
        assert p.flush(30) == 0
kept = wellhead.Broker(sys.argv[1] + "kept")
use("parent")
for depth in ("child", "grandchild"):
    pid = os.fork()
    if pid:
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if depth == "child":
            with wellhead.Producer({"bootstrap.servers": kept.bootstrap_servers}) as p:
                p.produce("t", "still there")
            kept.close()
            print("parent", code)
            sys.exit(code)
        os._exit(code)
    use(depth)
    try:
        wellhead.Producer({"bootstrap.servers": kept.bootstrap_servers}).list_topics(timeout=1)
        os._exit(9)  # the parent's broker is not here
    except wellhead.KafkaException as e:
        assert "no embedded broker" in str(e), e
os._exit(0)
"""
    out = python(script, tmp_path / "data-")
    assert (out.returncode, out.stdout) == (0, "parent 0\n"), (out.stdout, out.stderr)


def test_forks_while_others_wait_and_send(python, broker, topic):
    """Threads of the parent hold and wait at locks when it forks; a child that met one of them
    would hang."""
    script = """
import os, sys, threading, wellhead
conf = {"bootstrap.servers": sys.argv[1]}
stop = False
def send():
    p = wellhead.Producer(conf, on_delivery=lambda e, m: None)
    while not stop:
        p.produce(sys.argv[2], b"x")
        p.poll(0.001)
    p.flush(30)
def wait(i):
    c = wellhead.Consumer({**conf, "group.id": f"{sys.argv[2]}-{i}"})
    c.subscribe([sys.argv[2]])
    while not stop:
        c.poll(0.05)
    c.close()
threads = [threading.Thread(target=send) for _ in range(2)]
threads += [threading.Thread(target=wait, args=(i,)) for i in range(3)]
for t in threads: t.start()
codes = []
for _ in range(15):
    pid = os.fork()
    if pid == 0:
        import faulthandler; faulthandler.dump_traceback_later(40, exit=True)
        with wellhead.Producer(conf) as p:
            p.produce(sys.argv[2], b"child")
        os._exit(0)
    codes.append(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
stop = True
for t in threads: t.join()
print(set(codes))
"""
    out = python(script, broker.listen, topic, timeout=300)
    assert out.stdout == "{0}\n", (out.stdout, out.stderr)


def test_a_worker_that_lives_on_keeps_nothing_of_its_parent(python, tmp_path):
    """The lock of the directory and the port, after a close and after the parent was killed."""
    script = """
import multiprocessing, sys, time, wellhead
def running():
    # A child lets go of what it inherits when it first runs.
    fork = multiprocessing.get_context("fork")
    runs = fork.Event()
    worker = fork.Process(target=lambda: (runs.set(), time.sleep(600)))
    worker.start()
    assert runs.wait(60)
    return worker
if __name__ == "__main__":
    b = wellhead.Broker(sys.argv[1], listen="127.0.0.1:0")
    p = wellhead.Producer({"bootstrap.servers": b.bootstrap_servers})
    p.produce("t", b"x"), p.flush(30)
    worker = running()
    address = b.listen
    b.close()
    for listen in (None, address):
        wellhead.Broker(sys.argv[1], listen=listen).close()
    b = wellhead.Broker(sys.argv[1], listen=address)
    second = running()
    print(address, worker.pid, second.pid, flush=True)
    time.sleep(600)
"""
    parent = python(script, tmp_path / "data", start=True)
    said = parent.stdout.readline().split()
    try:
        assert len(said) == 3, parent.communicate()
        os.kill(parent.pid, signal.SIGKILL)
        parent.wait(30)
        with wellhead.Broker(tmp_path / "data", listen=said[0]) as b:
            assert b.listen == said[0]
    finally:
        for pid in said[1:]:
            os.kill(int(pid), signal.SIGKILL)
        parent.kill(), parent.communicate()


GUNICORN = """
import wellhead, sys, os
conf = {"bootstrap.servers": os.environ["BROKER"]}
early = wellhead.Producer(conf)
early.produce("preloaded", b"by the master")
assert early.flush(30) == 0
own = None
def app(environ, start_response):
    global own
    if environ["PATH_INFO"] == "/early":
        try:
            early.produce("preloaded", b"never")
            said = "taken"
        except RuntimeError as e:
            said = str(e)
    else:
        own = own or wellhead.Producer(conf)
        own.produce("preloaded", b"by a worker")
        said = f"left {own.flush(30)}"
    start_response("200 OK", [("Content-Length", str(len(said)))])
    return [said.encode()]
"""


def test_gunicorn_preloads(tmp_path, broker):
    pytest.importorskip("gunicorn")
    import subprocess
    import urllib.request

    (tmp_path / "service.py").write_text(GUNICORN)
    command = [
        sys.executable,
        "-m",
        "gunicorn",
        "--preload",
        "-w",
        "2",
        "-b",
        "127.0.0.1:0",
        "service:app",
    ]
    env = {
        **os.environ,
        "BROKER": broker.listen,
        "PYTHONPATH": os.pathsep.join([str(tmp_path), *sys.path]),
    }
    server = subprocess.Popen(command, cwd=tmp_path, env=env, stderr=subprocess.PIPE, text=True)
    lines = []
    try:
        for line in server.stderr:
            lines.append(line)
            if "Listening at: " in line:
                break
        assert lines and "Listening at: " in lines[-1], lines
        address = lines[-1].split("Listening at: ")[1].split()[0]

        def get(path):
            with urllib.request.urlopen(address + path, timeout=60) as answer:
                return answer.read().decode()

        assert [get("/") for _ in range(4)] == ["left 0"] * 4
        assert "created before a fork" in get("/early")
    finally:
        server.terminate()
        lines.append(server.communicate(timeout=60)[1])
    assert server.returncode == 0, lines


def test_a_service_that_is_begun_anew_reads_at_once(python, tmp_path):
    """As reloaders, crashes and Ctrl-C do it: nobody closes anything. Its dead members are not
    waited for, however they came."""
    script = """
import os, sys, time, wellhead
b = wellhead.Broker(sys.argv[1], listen=sys.argv[2] or None)
conf = {"bootstrap.servers": b.bootstrap_servers}
p = wellhead.Producer(conf)
p.produce("t", b"x"), p.flush(30)
more = {"group.instance.id": sys.argv[3]} if sys.argv[3] else {}
group = {"group.id": "g", "auto.offset.reset": "earliest", "session.timeout.ms": 300_000}
c = wellhead.Consumer({**conf, **group, **more})
c.subscribe(["t"])
print(c.poll(60) is not None, flush=True)
os._exit(0)
"""
    for listen, instance in (("", ""), ("127.0.0.1:0", ""), ("", "first"), ("", "second")):
        for _ in range(2):
            out = python(script, tmp_path / "data", listen, instance, timeout=120)
            assert out.stdout == "True\n", (listen, instance, out.stdout, out.stderr)


def test_a_reloader_is_named(tmp_path, monkeypatch):
    with wellhead.Broker(tmp_path):
        with pytest.raises(wellhead.KafkaException, match="in use by another broker") as plain:
            wellhead.Broker(tmp_path)
        monkeypatch.setenv("WERKZEUG_RUN_MAIN", "true")
        with pytest.raises(
            wellhead.KafkaException, match="Flask's debug mode runs the program twice"
        ) as told:
            wellhead.Broker(tmp_path)
        assert told.value.args[0].code() == plain.value.args[0].code()


# --- ends ---


def test_a_producer_that_nobody_has_any_more_delivers(python, tmp_path):
    script = """
import sys, wellhead
def report(conf):
    p = wellhead.Producer(conf)
    for i in range(100):
        p.produce("orders", b"%d" % i)
with wellhead.Broker(sys.argv[1]) as b:
    conf = {"bootstrap.servers": b.bootstrap_servers}
    orders = wellhead.admin.NewTopic("orders", 1, 1)
    wellhead.AdminClient(conf).create_topics([orders])["orders"].result(30)
    report({**conf, "linger.ms": 100})
    with wellhead.Consumer({**conf, "group.id": "g", "auto.offset.reset": "earliest"}) as c:
        c.subscribe(["orders"])
        print(len(c.consume(100, 30)))
"""
    out = python(script, tmp_path / "data")
    assert out.stdout == "100\n", out.stderr


def test_what_a_forgotten_producer_could_not_deliver_is_told(python):
    script = f"""
import wellhead
wellhead._live.EXIT_FLUSH_S = 0.2
wellhead.Producer({{"bootstrap.servers": {NOWHERE!r}}}).produce("t", b"x")
"""
    out = python(script)
    assert out.returncode == 0 and "1 records were not delivered" in out.stderr, out.stderr


@pytest.mark.parametrize("start", ["fork", "spawn", "forkserver"])
def test_the_end_of_a_worker_delivers_what_was_not_flushed(python, broker, topic, consumer, start):
    """multiprocessing ends its children without atexit."""
    script = """
import multiprocessing, sys, wellhead
def work():
    global p
    p = wellhead.Producer({"bootstrap.servers": sys.argv[1], "linger.ms": 200})
    p.produce(sys.argv[2], b"last words")
if __name__ == "__main__":
    child = multiprocessing.get_context(sys.argv[3]).Process(target=work)
    child.start(), child.join()
    print(child.exitcode)
"""
    out = python(script, broker.listen, topic, start)
    assert out.stdout == "0\n", out.stderr
    c = consumer()
    c.subscribe([topic])
    assert [m.value() for m in c.consume(1, 30)] == [b"last words"]


def test_a_broker_waits_for_the_children_that_use_it(python, tmp_path):
    """Python joins them at its end; the broker of a program that had imported multiprocessing first
    was closed before."""
    script = """
import multiprocessing.util, sys
import wellhead, atexit
def work(address, over):
    over.wait()
    p = wellhead.Producer({"bootstrap.servers": address, "message.timeout.ms": 20000})
    p.produce("t", b"late", on_delivery=lambda error, message: print(error, flush=True))
    p.flush(30)
if __name__ == "__main__":
    context = multiprocessing.get_context("fork")
    b = wellhead.Broker(sys.argv[1], listen="127.0.0.1:0")
    over = context.Event()
    context.Process(target=work, args=(b.listen, over)).start()
    atexit.register(over.set)
"""
    out = python(script, tmp_path / "data")
    assert (out.returncode, out.stdout) == (0, "None\n"), (out.stdout, out.stderr)


def test_many_clients_end_in_the_time_of_one(python):
    """Without a cluster each client waits 1.5 s. In turn they would outlast the script's limit."""
    script = f"""
import wellhead
conf = {{"bootstrap.servers": {NOWHERE!r}}}
wellhead._live.EXIT_FLUSH_S = 1.5
producers = [wellhead.Producer(conf) for _ in range(80)]
for p in producers: p.produce("t", b"x")
consumers = [wellhead.Consumer({{**conf, "group.id": "g"}}) for _ in range(80)]
for c in consumers: c.subscribe(["t"])
wellhead._live.end()
"""
    out = python(script, timeout=60)
    assert out.returncode == 0 and "80 records were not delivered" in out.stderr, out.stderr


def test_a_consumer_says_goodbye_to_nobody_for_seconds_only(tmp_path):
    errors = []
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0") as b:
        conf = {"bootstrap.servers": b.listen, "group.id": "g", "auto.offset.reset": "earliest"}
        with wellhead.Producer(conf) as p:
            p.produce("t", b"x")
        conf["auto.commit.interval.ms"] = 3_600_000
        c = wellhead.Consumer({**conf, "on_commit": lambda error, _: errors.append(error)})
        c.subscribe(["t"])
        while (m := c.poll(30)) is None or m.error():
            pass
    # If a step waited for the broker, close() would raise after its own timeout.
    c.close()
    assert [e.str() for e in errors] == [
        "no broker could be reached for 5 s while the consumer closed"
    ]


def test_an_exception_is_seen_although_the_cluster_is_away(monkeypatch, caplog):
    monkeypatch.setattr(wellhead._live, "EXIT_FLUSH_S", 0.3)
    with pytest.raises(ZeroDivisionError):
        with wellhead.Producer({"bootstrap.servers": NOWHERE, "message.timeout.ms": 300000}) as p:
            p.produce("t", b"x")
            1 / 0  # noqa: B018 - it raises
    assert "1 records were not delivered" in caplog.text


def test_a_daemon_thread_that_polls_ends_with_the_program(python, tmp_path):
    script = """
import sys, threading, time, wellhead
b = wellhead.Broker(sys.argv[1])
polled = threading.Event()
c = wellhead.Consumer({"bootstrap.servers": b.bootstrap_servers, "group.id": "g"})
p = wellhead.Producer({"bootstrap.servers": b.bootstrap_servers})
c.subscribe(["t"])
def read():
    while True:
        c.poll(0.01)
        polled.set()
def write():
    while True:
        p.produce("t", b"x"), p.poll(0.01)
for work in (read, write): threading.Thread(target=work, daemon=True).start()
polled.wait(30)
"""
    for _ in range(3):
        out = python(script, tmp_path / "data")
        assert (out.returncode, out.stderr) == (0, ""), out.stderr


def test_a_flush_waits_for_what_was_before_it_and_for_its_callbacks(python, broker, topic):
    script = """
import sys, threading, wellhead
p = wellhead.Producer({"bootstrap.servers": sys.argv[1]})
stop = threading.Event()
def others():
    while not stop.is_set():
        p.produce(sys.argv[2], b"x", on_delivery=lambda e, m: None)
        stop.wait(0.0005)
threads = [threading.Thread(target=others) for _ in range(3)]
for t in threads: t.start()
seen = []
def again(error, message):
    seen.append(message.value())
    if len(seen) < 5:
        p.produce(sys.argv[2], b"%d" % len(seen), on_delivery=again)
p.produce(sys.argv[2], b"0", on_delivery=again)
left = p.flush(60)
said = (left, seen[:5])
stop.set()
for t in threads: t.join()
assert p.flush(30) == 0
print(said)
"""
    out = python(script, broker.listen, topic, timeout=120)
    assert out.stdout == "(0, [b'0', b'1', b'2', b'3', b'4'])\n", (out.stdout, out.stderr)


# --- what is said ---


def test_each_client_has_its_own_log(python, tmp_path):
    script = f"""
import logging, sys, time, wellhead
lines = []
class Handler(logging.Handler):
    def emit(self, record): lines.append((record.name, record.getMessage()))
for name in ("source", "target"):
    logging.getLogger(name).addHandler(Handler())
with wellhead.Broker(sys.argv[1]) as b:
    source = wellhead.Producer(
        {{"bootstrap.servers": b.bootstrap_servers}}, logger=logging.getLogger("source")
    )
    target = wellhead.Producer(
        {{"bootstrap.servers": {NOWHERE!r}}}, logger=logging.getLogger("target")
    )
    target.produce("t", b"x")
    end = time.monotonic() + 30
    while not lines and time.monotonic() < end:
        source.poll(0.01), target.poll(0.01)
    target.purge(), target.close(0), source.close()
print({{name for name, _ in lines}})
"""
    out = python(script, tmp_path / "data")
    assert out.stdout == "{'target'}\n", (out.stdout, out.stderr)


def test_a_broker_is_heard_although_nobody_polls(python, tmp_path):
    """The host only embeds it for others; a limit of file sizes stands for a full disk."""
    script = """
import logging, resource, signal, sys, threading, wellhead
heard = threading.Event()
class Handler(logging.Handler):
    def emit(self, record):
        if "disk is full" in record.getMessage(): heard.set()
logging.getLogger("wellhead").addHandler(Handler())
signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
resource.setrlimit(resource.RLIMIT_FSIZE, (2 << 20, 2 << 20))
with wellhead.Broker(sys.argv[1], listen="127.0.0.1:0") as b:
    print(b.listen, flush=True)
    print(heard.wait(60), flush=True)
"""
    host = python(script, tmp_path / "data", start=True)
    p = wellhead.Producer(
        {"bootstrap.servers": host.stdout.readline().strip(), "message.timeout.ms": 3000}
    )
    for _ in range(50):
        p.produce("t", os.urandom(100_000))
    p.poll(0.1)
    said = host.stdout.readline()
    p.purge(), p.close(0)
    assert said == "True\n", host.communicate(timeout=60)
    host.communicate(timeout=60)


# --- a cluster that moves ---


def test_a_broker_that_comes_back_elsewhere_is_found(tmp_path):
    """Its other address was dead for long, so that its pause was long, and the pause of every class
    of requests was waited out."""
    import socket

    with socket.socket() as a, socket.socket() as b:
        a.bind(("127.0.0.1", 0)), b.bind(("127.0.0.1", 0))
        addresses = ["127.0.0.1:%d" % s.getsockname()[1] for s in (a, b)]
    conf = {
        "bootstrap.servers": ",".join(addresses),
        "reconnect.backoff.max.ms": 600_000,
        "reconnect.backoff.ms": 600_000,
    }
    with wellhead.Producer(conf) as p:
        for i in (0, 1, 0):
            # The first attempts meet nobody: with these pauses the next one would come in minutes.
            p.produce("t", b"x")
            assert p.flush(1.5) == 1
            with wellhead.Broker(tmp_path, listen=addresses[i]):
                assert p.flush(60) == 0, i
