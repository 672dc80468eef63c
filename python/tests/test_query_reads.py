"""A read leaves a query's result as it is, and fails or warns if that result is out of date."""

import json
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from test_streams_app import until

import wellhead
from wellhead import dbapi
from wellhead.streams import App

BANK = """
CREATE STREAM deposits (account text, cents bigint) WITH (partitions = 1);
CREATE MATERIALIZED VIEW valid AS SELECT * FROM deposits WHERE cents > 0;
CREATE MATERIALIZED VIEW balances WITH (history = '1 day') AS
  SELECT account, sum(cents) AS cents FROM valid GROUP BY account;
"""
BALANCE = "SELECT cents FROM balances WHERE account = 'ann'"
DEPOSIT = "INSERT INTO deposits VALUES ('ann', 10)"
COUNTS = "SELECT page, count(*) AS n FROM {} GROUP BY page, TUMBLE('10 seconds')"


@pytest.fixture
def node(tmp_path):
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0") as broker:
        yield broker


@pytest.fixture
def db(node):
    with wellhead.connect(node) as connection:
        yield connection


def views(options=", idle_after = '1 hour'"):
    """By default the partitions stay live, however slow the test is."""
    return f"""CREATE STREAM views (page text, at timestamptz)
        WITH (timestamp = 'at', grace = '1 second', partitions = 2{options});"""


def view(node, *seconds):
    """Writes one row to each partition."""
    with wellhead.Producer({"bootstrap.servers": node.bootstrap_servers}) as producer:
        for partition, second in enumerate(seconds):
            row = json.dumps({"page": "/", "at": second * 1000})
            producer.produce("views", row, partition=partition)
            producer.flush()


@pytest.mark.parametrize("source, emit", [("views", ""), ("copy", ""), ("views", "EMIT FINAL")])
def test_waiting_keeps_the_rows_of_a_trailing_partition(node, db, source, emit):
    def counts():
        return [n for (n,) in db.execute("SELECT n FROM counts ORDER BY window_start")]

    db.execute(f"""{views()} CREATE MATERIALIZED VIEW copy AS SELECT * FROM views;
        CREATE MATERIALIZED VIEW counts AS {COUNTS.format(source)} {emit}""")
    counts()
    view(node, 1, 61)

    counts()
    wellhead.table("counts", bootstrap=node).to_arrow()
    db.execute("SELECT * FROM counts WHERE page = '/'")

    view(node, 2, 62)
    view(node, 100, 100)
    until(lambda: len(counts()) == (2 if emit else 3))
    assert counts()[:2] == [2, 2]


def test_catch_up_of_a_program_keeps_those_rows_too(node, db):
    db.execute(views())
    app = App("counts", node.bootstrap_servers)
    counts = app.sql(f"{views()} CREATE TABLE counts AS {COUNTS.format('views')}")
    with app:
        app.catch_up()
        for second in (1, 2):
            view(node, second, 60 + second)
            app.catch_up()
        assert [row["n"] for row in app.table_view(counts).to_pylist()] == [2, 2]


def test_a_read_waits_for_the_final_windows_of_silent_input(node, db):
    db.execute(f"""{views("")}
        CREATE MATERIALIZED VIEW counts AS {COUNTS.format("views")} EMIT FINAL;
        SELECT count(*) FROM counts""")
    view(node, 1, 61)
    assert [row["n"] for row in wellhead.table("counts", bootstrap=node).to_pylist()] == [1]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("paused", ["valid", "balances"])
def test_every_read_of_a_stopped_table_fails_or_warns(node, db, caplog, paused):
    db.execute(BANK + DEPOSIT)
    earlier = wellhead.table("balances", bootstrap=node)
    assert len(earlier.to_pylist()) == 1 and "out of date" not in caplog.text
    db.execute(f"PAUSE {paused}; {DEPOSIT}")
    reason = f"the query {paused} is paused; RESUME {paused}"

    for query in [
        BALANCE,
        "SELECT * FROM balances FOR SYSTEM_TIME AS OF '2100-01-01' WHERE account = 'ann'",
    ]:
        with pytest.raises(dbapi.OperationalError, match=reason):
            db.execute(query)
    with pytest.warns(dbapi.Warning, match=f"out of date: {reason}") as caught:
        db.execute("CREATE TEMP STREAM b (cents bigint) WITH (topic = 'balances'); SELECT * FROM b")
    assert len(caught) == 1
    for table in [
        earlier,
        wellhead.table("balances", bootstrap=node),
        wellhead.table("balances", {"cents": "int"}, bootstrap=node),
    ]:
        caplog.clear()
        table.to_arrow()
        assert caplog.text.count(f"out of date: {reason}") == 1

    assert db.execute(f"RESUME {paused}; {BALANCE}").fetchall() == [(20,)]


def test_a_lookup_waits_for_a_query_behind_an_open_transaction(node, db):
    db.execute(BANK + "PAUSE valid")
    config = {"bootstrap.servers": node.bootstrap_servers, "transactional.id": "open"}
    with ThreadPoolExecutor() as pool, wellhead.Producer(config) as producer:
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce("deposits", "{}")
        producer.flush()
        db.execute(f"{DEPOSIT}; RESUME valid")
        lookup = pool.submit(db.execute, BALANCE)
        assert not wait([lookup], timeout=0.5).done
        producer.abort_transaction()
        assert lookup.result().fetchall() == [(10,)]


@pytest.mark.filterwarnings("error")
def test_the_first_lookup_of_a_script_has_the_earlier_input(tmp_path):
    with wellhead.connect(tmp_path) as db:
        db.execute(BANK)
    for total in (10, 20):
        with wellhead.Broker(tmp_path, wellhead_queries_enable=False) as broker:
            with wellhead.connect(broker) as db:
                db.execute(DEPOSIT)
        with wellhead.Broker(tmp_path, wellhead_queries_enable=True) as broker:
            with wellhead.connect(broker, timeout=180) as db:
                assert db.execute(BALANCE).fetchall() == [(total,)]


END_DURING_START = """
import os, pathlib, resource, sys, time, wellhead
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
directory, signal = pathlib.Path(sys.argv[1]), int(sys.argv[2])
def markers():
    files = [path.stat() for path in directory.glob("stored-queries/*/starting")]
    return {file.st_mtime_ns for file in files if file.st_size}
before = markers()
db = wellhead.connect(directory)
while not markers() - before:
    time.sleep(0.005)
os.kill(os.getpid(), signal) if signal else os._exit(0)
time.sleep(60)
"""


@pytest.mark.parametrize("end", ["exit", "SIGTERM", "SIGABRT", "SIGSEGV"])
def test_only_crashes_park_a_query(tmp_path, end):
    with wellhead.connect(tmp_path) as db:
        db.execute(f"{views()} CREATE MATERIALIZED VIEW counts AS {COUNTS.format('views')}")
    number = int(getattr(signal, end, 0))
    for _ in range(3):
        command = [sys.executable, "-c", END_DURING_START, tmp_path, str(number)]
        assert subprocess.run(command, timeout=120).returncode == -number

    expected = "parked" if end in ("SIGABRT", "SIGSEGV") else "running"
    with wellhead.connect(tmp_path) as db:
        until(lambda: db.execute("SHOW QUERIES").to_pylist()[0]["state"] == expected)
        if expected == "parked":
            with pytest.raises(dbapi.OperationalError, match="the query counts is parked"):
                db.execute("SELECT * FROM counts")
