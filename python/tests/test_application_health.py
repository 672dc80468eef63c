"""`doctor`, `cluster status` and the metrics report views, sinks and queues that do not work."""

import json
import subprocess
import urllib.request

import pytest
from testkit import Server, until

import wellhead


@pytest.fixture
def server(tmp_path):
    (tmp_path / "lake").mkdir()
    config = {"wellhead.connection.lake.url": (tmp_path / "lake").as_uri()}
    with Server(tmp_path / "data", "--admin", "127.0.0.1:0", config=config) as server:
        with wellhead.connect(server.address) as db:
            db.execute("""CREATE STREAM orders (n integer) WITH (strict = true);
                CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM orders;
                CREATE SINK archive FROM orders WITH (connection = 'lake')""")
        yield server


def findings(server):
    status = json.loads(server.run("cluster", "status", "--json").stdout)
    return {f["subject"]: f["finding"] for f in status["applications"]["findings"]}


def doctor(server):
    command = [server.binary, "-b", server.address, "doctor"]
    done = subprocess.run(command, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def raised(server, metric):
    address = server.await_log(r"http://(127\.0\.0\.1:\d+)/metrics")[1]
    with urllib.request.urlopen(f"http://{address}/metrics") as response:
        lines = response.read().decode().splitlines()
    samples = [line.rsplit(" ", 1) for line in lines if line.startswith(metric + "{")]
    return {series.split('"')[1] for series, value in samples if float(value)}


def test_a_failed_view_and_a_stalled_sink_are_problems(server):
    until(lambda: doctor(server), lambda d: "all 2 queries, sinks and queues work" in d[1])
    until(lambda: raised(server, "wellhead_query_stalled"), set().__eq__)
    assert raised(server, "wellhead_query_failed") == set()

    server.run("produce", "orders", stdin="no JSON\n")
    for failed in "query total has failed: orders-0 at", "sink archive is stalled: orders [0] at":
        until(lambda: doctor(server), lambda d, failed=failed: d[0] == 1 and failed in d[1])
    until(lambda: server.run("cluster", "status").stdout, lambda out: "total has failed" in out)
    until(lambda: raised(server, "wellhead_query_failed"), {"total"}.__eq__)
    until(lambda: raised(server, "wellhead_query_stalled"), {"archive"}.__eq__)


def test_a_paused_view_and_a_queue_without_workers_are_warnings(server):
    server.run("shell", "-c", "PAUSE total")
    with wellhead.JobQueue("mail", server.address) as queue:
        queue.put("welcome")
        idle = "has 1 job(s) that are due, and no worker"
        until(lambda: findings(server), {"query total": "is paused", "queue mail": idle}.__eq__)
        assert doctor(server)[0] == 0
        assert raised(server, "wellhead_query_stalled") == set()

        queue.work(lambda job: None, until_empty=True)
        server.run("shell", "-c", "RESUME total")
        until(lambda: findings(server), {}.__eq__)
