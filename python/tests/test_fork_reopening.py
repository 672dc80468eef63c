"""Queues and connections that were opened before a fork work in the child."""

import json
import os
import re
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from testkit import PATIENCE_S, Server, until

import wellhead

OPEN = """
import asyncio, gc, multiprocessing, os, sys, threading, warnings, wellhead
from concurrent.futures import ThreadPoolExecutor

# Python warns of every fork in a process with threads.
warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)

def in_child(work):
    sys.stdout.flush()
    if (pid := os.fork()) == 0:
        work()
        sys.exit()
    assert os.waitpid(pid, 0)[1] == 0

os.chdir(sys.argv[2])
bootstrap = eval(sys.argv[1])
queue = wellhead.JobQueue("jobs", bootstrap)
async_queue = wellhead.AsyncJobQueue("jobs", bootstrap)
db = wellhead.connect(bootstrap)
cursor = db.cursor()
MANY_ROWS = "SELECT a.n FROM generate_series(1, 500) a (n), generate_series(1, 500) b (n)"
"""
BOOTSTRAPS = {
    "directory": "'embedded://./data'",
    "shared broker": "wellhead.Broker('data', shared=True)",
    "shared broker's address": "(b := wellhead.Broker('data', shared=True)).bootstrap_servers",
    "connection": "wellhead.connect('./data')",
    "listener": "wellhead.Broker('data', listen='127.0.0.1:0')",
}


@pytest.fixture(params=[*BOOTSTRAPS, "server"])
def run(request, python, tmp_path):
    def run(script, bootstrap):
        ran = python(OPEN + script, bootstrap, tmp_path, timeout=PATIENCE_S)
        assert (ran.returncode, ran.stderr) == (0, "")
        return ran.stdout.splitlines()

    if request.param == "server":
        with Server(tmp_path / "data") as server:
            yield lambda script: run(script, repr(server.address))
    else:
        yield lambda script: run(script, BOOTSTRAPS[request.param])


def test_racing_threads_reopen_once_and_the_parent_is_unharmed(run):
    script = """
db.execute("CREATE TABLE seen (id int PRIMARY KEY); INSERT INTO seen VALUES (1)")
changes = db.subscribe("SELECT id FROM seen")
asyncio.run(async_queue.put("parent"))
start = threading.Barrier(8)

def request(n):
    start.wait()
    queue.put({"n": n})
    asyncio.run(async_queue.put({"n": n}))
    return db.execute("SELECT id FROM seen WHERE id = 1").fetchall()

def serve():
    os.chdir("/")
    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(request, range(8))) == [[(1,)]] * 8
    print(len(wellhead._live.producers))
    in_child(lambda: queue.put("grandchild"))
    cursor.execute("INSERT INTO seen VALUES (2)")

def close():
    queue.close(), db.close(), asyncio.run(async_queue.close())
    try:
        queue.put("closed")
    except RuntimeError as e:
        print(e)

def forget():
    global queue, async_queue, db, cursor, changes
    queue = async_queue = db = cursor = changes = None
    gc.collect()

in_child(lambda: (serve(), close()))
in_child(close)
in_child(forget)
jobs = []
in_child(lambda: (queue.work(jobs.append, until_empty=True), print(len(jobs))))
found = db.execute("SELECT id FROM seen WHERE id = 2").fetchall()
print(queue.put("parent").offset, found, [next(changes).key for _ in "12"])
"""
    closed = "JobQueue has been closed"
    assert run(script) == ["2", closed, closed, "18", "18 [(2,)] [(1,), (2,)]"]


def run_on(python, tmp_path, bootstrap, script):
    ran = python(OPEN + script, bootstrap, tmp_path, timeout=PATIENCE_S)
    assert (ran.returncode, ran.stderr) == (0, "")
    return ran.stdout.splitlines()


def test_a_child_keeps_the_settings_and_the_rows_of_a_connection(python, tmp_path):
    script = """
db.execute("SET TIME ZONE 'Asia/Tokyo'")
hour = "SELECT CAST(extract(hour FROM TIMESTAMPTZ '2024-01-01 00:00:00+00') AS int)"
cursor.execute(hour)
in_child(lambda: print(cursor.fetchall(), cursor.execute(hour).fetchall()))
"""
    assert run_on(python, tmp_path, BOOTSTRAPS["directory"], script) == ["[(9,)] [(9,)]"]


def test_a_child_has_datafusion_whatever_its_parent_has_run(python, tmp_path):
    script = """
with open("rows.csv", "w") as file:
    file.write("n\\n5\\n5\\n")

def query():
    print(db.execute("SELECT n, count(*) FROM 'rows.csv' JOIN t ON n = id GROUP BY n").fetchall())

db.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (5)")
in_child(query)
query()
in_child(lambda: (query(), in_child(query)))
unread = db.stream(MANY_ROWS)
in_child(query)
query()
"""
    assert run_on(python, tmp_path, BOOTSTRAPS["directory"], script) == ["[(5, 2)]"] * 6


def test_the_thread_of_a_statement_has_ended_before_a_fork_can_follow(python, tmp_path):
    """OpenSSL, which pyarrow loads, takes a lock as a thread ends. A child needs it to exit."""
    script = """
from pathlib import Path

def running():
    names = []
    for task in reversed(list(Path("/proc/self/task").iterdir())):
        try:
            name, _, fields = (task / "stat").read_text().partition("(")[2].rpartition(")")
        except (FileNotFoundError, ProcessLookupError):
            continue
        # The kernel may still list a joined thread, with the flag PF_EXITING.
        if name in ("wellhead-call", "wellhead-cursor") and not int(fields.split()[6]) & 4:
            names.append(name)
    return names

with db.stream(MANY_ROWS):
    print(running())
while running():
    os.sched_yield()
# On one core, a thread that wakes its caller has to wait for its next turn.
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
left = []
for _ in range(20):
    db.execute("SELECT 1")
    left += running()
    db.stream("SELECT 1").fetchall()
    left += running()
print(left)
"""
    printed = run_on(python, tmp_path, BOOTSTRAPS["directory"], script)
    assert printed == ["['wellhead-cursor']", "[]"]


def test_a_pool_forks_while_the_parents_threads_use_the_objects(python, tmp_path):
    script = """
stop = threading.Event()

def request(n):
    queue.put({"n": n})
    return db.execute("SELECT ? + 1", [n]).fetchone()[0]

def keep_busy():
    while not stop.is_set():
        request(0)

with ThreadPoolExecutor(2) as threads:
    busy = [threads.submit(keep_busy) for _ in "12"]
    with multiprocessing.get_context("fork").Pool(2, maxtasksperchild=1) as pool:
        print(pool.map(request, range(6), chunksize=1))
    stop.set()
    print([thread.result() for thread in busy])
"""
    printed = run_on(python, tmp_path, BOOTSTRAPS["directory"], script)
    assert printed == ["[1, 2, 3, 4, 5, 6]", "[None, None]"]


def test_a_child_takes_the_directory_over_from_its_parent(python, tmp_path):
    script = """
queue.put("first")
ended, alive = os.pipe()
if os.fork() == 0:
    os.close(alive)
    os.read(ended, 1)
    print(queue.put("second").offset)
"""
    assert run_on(python, tmp_path, BOOTSTRAPS["directory"], script) == ["1"]


def test_a_private_broker_is_reported(python, tmp_path):
    script = """
def attempt():
    for call in lambda: queue.put("job"), db.cursor:
        try:
            call()
        except RuntimeError as e:
            print("before a fork" in str(e) and "shared=True" in str(e))
in_child(attempt)
print(queue.put("job").offset)
"""
    assert run_on(python, tmp_path, "wellhead.Broker('data')", script) == ["True"] * 2 + ["0"]


def test_an_unreferenced_connection_closes_its_directory(tmp_path):
    wellhead.connect(tmp_path).execute("SELECT 1")
    wellhead.Broker(tmp_path).close()


SERVICE = """
import json, os, wellhead
queue = wellhead.JobQueue("jobs", "embedded://./data")
db = wellhead.connect("./data")
db.execute("CREATE TABLE visits (path text PRIMARY KEY)")

def app(environ, start_response):
    queue.put({"path": environ["PATH_INFO"]})
    db.execute("INSERT INTO visits VALUES (?)", [environ["PATH_INFO"]])
    start_response("200 OK", [])
    return [json.dumps(os.getpid()).encode()]
"""


def test_gunicorn_preloads_and_recycles_its_workers(tmp_path):
    pytest.importorskip("gunicorn")
    (tmp_path / "service.py").write_text(SERVICE)
    flags = "--preload -w 2 --max-requests 3 -b 127.0.0.1:0 --error-logfile log service:app"
    log, paths = tmp_path / "log", [f"/{n}" for n in range(12)]
    log.touch()
    command, env = [sys.executable, "-m", "gunicorn", *flags.split()], {"HOME": str(tmp_path)}
    with subprocess.Popen(command, cwd=tmp_path, env=os.environ | env) as server:
        try:
            url = until(lambda: re.search(r"Listening at: (\S+)", log.read_text()))[1]

            def get(path):
                with urllib.request.urlopen(url + path, timeout=PATIENCE_S) as response:
                    return json.load(response)

            with ThreadPoolExecutor(4) as threads:
                assert len(set(threads.map(get, paths))) >= 4
        finally:
            server.terminate()

    jobs = []
    with wellhead.connect(tmp_path / "data") as db, wellhead.JobQueue("jobs", db) as queue:
        queue.work(lambda job: jobs.append(job.json()["path"]), until_empty=True)
        visits = [path for (path,) in db.execute("SELECT path FROM visits")]
    assert sorted(jobs) == sorted(visits) == sorted(paths)
