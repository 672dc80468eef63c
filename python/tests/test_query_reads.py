"""A read leaves a query's result as it is, and warns if that result is out of date."""

import json
import os
import signal
import subprocess
import sys

import pytest
from test_streams_app import until

import wellhead
from wellhead.streams import App

BINARY = os.environ.get("WELLHEAD_BIN", "")
BANK = """
CREATE STREAM deposits (account string, cents int) WITH (partitions = 1);
CREATE STREAM valid AS SELECT * FROM deposits WHERE cents > 0;
CREATE TABLE balances WITH (history = '1 day') AS
  SELECT account, sum(cents) AS cents FROM valid GROUP BY account;
"""
DEPOSIT = "INSERT INTO deposits VALUES ('ann', 10)"
COUNTS = "SELECT page, count(*) AS n FROM {} GROUP BY page, TUMBLE('10 seconds')"


@pytest.fixture
def node(tmp_path):
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0") as broker:
        yield broker


@pytest.fixture
def queries(node):
    with wellhead.QueryClient(node) as client:
        yield client


def views(options=", idle_after = '1 hour'"):
    """By default the partitions stay live, however slow the test is."""
    return f"""CREATE STREAM views (page string, at timestamp)
        WITH (timestamp = 'at', grace = '1 second', partitions = 2{options});"""


def view(node, *seconds):
    """Writes one row to each partition."""
    with wellhead.Producer({"bootstrap.servers": node.bootstrap_servers}) as producer:
        for partition, second in enumerate(seconds):
            row = json.dumps({"page": "/", "at": second * 1000})
            producer.produce("views", row, partition=partition)
            producer.flush()


@pytest.mark.parametrize("source, emit", [("views", ""), ("copy", ""), ("views", "EMIT FINAL")])
def test_waiting_keeps_the_rows_of_a_trailing_partition(node, queries, source, emit):
    queries.execute(f"""{views()} CREATE STREAM copy AS SELECT * FROM views;
        CREATE TABLE counts AS {COUNTS.format(source)} {emit}""")
    queries.catch_up()
    view(node, 1, 61)

    queries.catch_up()
    wellhead.table("counts", bootstrap=node).to_arrow()
    queries.find("counts", "/")

    view(node, 2, 62)
    view(node, 100, 100)
    until(lambda: len(queries.find("counts", "/")) == (2 if emit else 3))
    assert [row["n"] for row in queries.find("counts", "/")][:2] == [2, 2]


def test_catch_up_of_a_program_keeps_those_rows_too(node, queries):
    queries.execute(views())
    app = App("counts", node.bootstrap_servers)
    counts = app.sql(f"{views()} CREATE TABLE counts AS {COUNTS.format('views')}")
    with app:
        app.catch_up()
        for second in (1, 2):
            view(node, second, 60 + second)
            app.catch_up()
        assert [row["n"] for row in app.table_view(counts).to_pylist()] == [2, 2]


def test_a_read_waits_for_the_final_windows_of_silent_input(node, queries):
    queries.execute(f"{views('')} CREATE TABLE counts AS {COUNTS.format('views')} EMIT FINAL")
    queries.catch_up()
    view(node, 1, 61)
    assert [row["n"] for row in wellhead.table("counts", bootstrap=node).to_pylist()] == [1]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("paused", ["valid", "balances"])
def test_every_read_of_a_stopped_table_warns(node, queries, caplog, paused):
    queries.execute(BANK + DEPOSIT)
    earlier = wellhead.table("balances", bootstrap=node)
    assert len(earlier.to_pylist()) == 1 and "out of date" not in caplog.text
    queries.execute(f"PAUSE {paused}; {DEPOSIT}")
    warning = f"out of date: the query {paused} is paused; RESUME {paused}"

    for read in [
        queries.catch_up,
        lambda: queries.get("balances", "ann"),
        lambda: queries.execute("SELECT * FROM balances"),
        lambda: queries.get("balances", "ann", as_of="2100-01-01"),
    ]:
        with pytest.warns(RuntimeWarning, match=warning):
            read()
    for read in [
        earlier.to_arrow,
        wellhead.table("balances", bootstrap=node).to_arrow,
        wellhead.table("balances", {"cents": "int"}, bootstrap=node).to_arrow,
        lambda: wellhead.sql("SELECT sum(cents) FROM balances", bootstrap=node),
        lambda: wellhead.sql("SELECT sum(cents) FROM t", t=earlier),
    ]:
        caplog.clear()
        read()
        assert caplog.text.count(warning) == 1

    queries.execute(f"RESUME {paused}")
    queries.catch_up()
    assert queries.get("balances", "ann")["cents"] == 20


@pytest.mark.skipif(not BINARY, reason="WELLHEAD_BIN names the command")
def test_the_command_warns_once(node, queries):
    queries.execute(BANK + "PAUSE balances")
    for arguments in [
        ["--server", "-e", "SELECT * FROM balances"],
        ["-e", "SELECT count(*) FROM balances"],
        ["-e", "CREATE STREAM b (cents int) WITH (topic = 'balances'); SELECT * FROM b"],
    ]:
        command = [BINARY, "sql", "-b", node.bootstrap_servers, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True)
        assert done.stderr.count("the query balances is paused") == 1


def test_a_lookup_warns_of_a_query_that_is_behind(node, queries):
    queries.execute(BANK + "PAUSE valid")
    config = {"bootstrap.servers": node.bootstrap_servers, "transactional.id": "open"}
    with wellhead.Producer(config) as producer:
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce("deposits", "{}")
        producer.flush()
        queries.execute(f"{DEPOSIT}; RESUME valid")
        for _ in range(2):
            with pytest.warns(RuntimeWarning, match="the query valid is behind its input"):
                assert queries.get("balances", "ann") is None
        producer.abort_transaction()


@pytest.mark.filterwarnings("error")
def test_the_first_lookup_of_a_script_has_the_earlier_input(tmp_path):
    with wellhead.QueryClient(f"embedded://{tmp_path}") as queries:
        queries.execute(BANK)
    for total in (10, 20):
        with wellhead.Broker(tmp_path, wellhead_queries_enable=False) as broker:
            with wellhead.QueryClient(broker) as queries:
                queries.execute(DEPOSIT)
        with wellhead.Broker(tmp_path, wellhead_queries_enable=True) as broker:
            with wellhead.QueryClient(broker) as queries:
                assert queries.get("balances", "ann", timeout=180)["cents"] == total


END_DURING_START = """
import os, pathlib, resource, sys, time, wellhead
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
directory, signal = pathlib.Path(sys.argv[1]), int(sys.argv[2])
def markers():
    files = [path.stat() for path in directory.glob("stored-queries/*/starting")]
    return {file.st_mtime_ns for file in files if file.st_size}
before = markers()
queries = wellhead.QueryClient(f"embedded://{directory}")
while not markers() - before:
    time.sleep(0.005)
os.kill(os.getpid(), signal) if signal else os._exit(0)
time.sleep(60)
"""


@pytest.mark.parametrize("end", ["exit", "SIGTERM", "SIGABRT", "SIGSEGV"])
def test_only_crashes_park_a_query(tmp_path, end):
    with wellhead.QueryClient(f"embedded://{tmp_path}") as queries:
        queries.execute(f"{views()} CREATE TABLE counts AS {COUNTS.format('views')}")
    number = int(getattr(signal, end, 0))
    for _ in range(3):
        command = [sys.executable, "-c", END_DURING_START, tmp_path, str(number)]
        assert subprocess.run(command, timeout=120).returncode == -number

    expected = "parked" if end in ("SIGABRT", "SIGSEGV") else "running"
    with wellhead.QueryClient(f"embedded://{tmp_path}") as queries:
        until(lambda: queries.execute("SHOW QUERIES").to_pylist()[0]["state"] == expected)
        if expected == "parked":
            with pytest.warns(RuntimeWarning, match="the query counts is parked"):
                queries.find("counts")


def test_a_read_warns_once_an_ended_local_query_has_input_left(node, caplog):
    def run(script):
        command = [BINARY, "-b", node.listen, "sql", "-e", script]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stderr

    read = "SELECT * FROM balances"
    assert "out of date" not in run(f"{BANK} {DEPOSIT}; {read}") + run(read)
    run(BANK.split(";")[0] + ";" + DEPOSIT)
    warning = "ended with its `wellhead sql`, and deposits has newer records"
    assert run(read).count(warning) == 1
    assert "out of date" not in run("SELECT * FROM deposits")

    # The offsets expire after a week.
    with wellhead.AdminClient({"bootstrap.servers": node.listen}) as admin:
        groups = [group.group_id for group in admin.list_consumer_groups().result(60).valid]
        for deletion in admin.delete_consumer_groups(groups).values():
            deletion.result(60)
    wellhead.table("balances", bootstrap=node).to_arrow()
    assert caplog.text.count(warning) == 1
