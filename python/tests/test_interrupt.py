"""Ctrl-C stops the work. Each join here would take hours, and occupies DataFusion's threads."""

import signal

import pytest

SETUP = """
import _thread, signal, sys, threading, time, pyarrow as pa, wellhead

signal.signal(signal.SIGINT, signal.default_int_handler)
db = wellhead.connect(sys.argv[1])
db.load(pa.table({"n": range(200_000), "k": pa.repeat(1, 200_000)}), "t")

def join(on):
    return f"SELECT a.n FROM t a JOIN t b ON {on} ORDER BY (a.n * b.n) % 1000, a.n LIMIT 1"

def interrupt_the_join():
    # Planning and scanning take less CPU time than this.
    def wait(until):
        while time.process_time() < until:
            time.sleep(0.01)
        _thread.interrupt_main()

    threading.Thread(target=wait, args=[time.process_time() + 0.5], daemon=True).start()
"""


def test_joins_and_scans(python, tmp_path):
    script = """
from wellhead import _topic_table

for on in ["true", "a.k = b.k", "a.n + b.n > b.k", "a.k = b.k AND a.n <> b.n"]:
    interrupt_the_join()
    try:
        (db.stream if on == "true" else db.execute)(join(on)).fetchall()
    except KeyboardInterrupt:
        # A statement waits for the one before it.
        print(db.execute("SELECT count(*) FROM t WHERE n < 9").fetchall())

db.load([{"n": 1}], "keyed", key="n")
for latest in (False, True):
    token = _topic_table._Cancellation()
    stream = wellhead.table("keyed", latest=latest)._scan(None, token)
    token.cancel()
    try:
        pa.RecordBatchReader._import_from_c_capsule(stream).read_all()
    except pa.ArrowException as e:
        print(e)
wellhead.table("keyed").to_arrow()
assert signal.set_wakeup_fd(-1) == -1
"""
    ran = python(SETUP + script, tmp_path / "data")
    assert ran.returncode == 0, ran.stderr
    assert (ran.stdout.count("[(9,)]"), ran.stdout.count("was cancelled")) == (4, 2), ran.stdout


@pytest.mark.parametrize("in_thread", [False, True])
def test_the_interpreter_exits_while_a_query_runs(python, tmp_path, in_thread):
    script = """
interrupt_the_join()
if sys.argv[2] == "True":
    threading.Thread(target=db.execute, args=[join("true")], daemon=True).start()
    while True:
        threading.Event().wait(0.01)
db.execute(join("true"))
"""
    ran = python(SETUP + script, tmp_path / "data", in_thread)
    assert ran.returncode == -signal.SIGINT and "KeyboardInterrupt" in ran.stderr, ran
