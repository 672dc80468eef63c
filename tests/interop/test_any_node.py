"""What the command does at a node alone, it does at every node of a cluster."""

import contextlib
import json
import re
import signal
import subprocess

import pytest
from conftest import WELLHEAD, until
from nodes import Nodes


@contextlib.contextmanager
def running(home, *args):
    nodes = Nodes(home, 3, args)
    try:
        yield nodes
    finally:
        for node in nodes.all:
            node.kill()


def at(node, *args, stdin=None, cwd=None):
    command = [WELLHEAD, *map(str, args), "-b", node.address]
    done = subprocess.run(
        command, input=stdin, cwd=cwd, capture_output=True, text=True, timeout=180
    )
    assert done.returncode == 0, done
    return done.stdout + done.stderr


def registry(node):
    said = re.compile(r"(http://\S+) is a schema registry")
    return until(lambda: said.search(node.log_path.read_text()))[1]


def test_the_owner_of_a_directory_knows_all_nodes_whatever_their_certificates(tmp_path):
    with running(tmp_path, "--tls", "--sasl") as nodes:
        for i, node in enumerate(nodes.all):
            at(node, "user", "add", f"user{i}", "--admin", "--data", node.data, stdin="a password\n")
        last = nodes.all[-1]
        (tmp_path / "wellhead-data").symlink_to(last.data)
        at(last, "topic", "create", "t", "-p", 3, "--replication-factor", 1, cwd=tmp_path)
        for partition in range(3):
            at(last, "produce", "t", "-p", partition, stdin="one\n", cwd=tmp_path)
        assert at(last, "consume", "t", "-e", cwd=tmp_path) == "one\n" * 3
        assert "is the controller" in at(last, "cluster", "status", cwd=tmp_path)

        # One node's CA file is valid for all nodes.
        ours = ["security.protocol=sasl_ssl", f"ssl.ca.location={last.data}/tls-authority.pem"]
        ours += ["sasl.mechanism=SCRAM-SHA-512", "sasl.username=user0", "sasl.password=a password"]
        command = [WELLHEAD, "cluster", "status", "-b", last.address, *(f"-X{p}" for p in ours)]
        told = subprocess.run(command, capture_output=True, text=True, timeout=180)
        assert told.returncode == 0, told
        assert "majority" not in told.stderr


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with running(tmp_path_factory.mktemp("any"), "--registry", "127.0.0.1:0") as nodes:
        nodes.together()
        yield nodes


def test_a_load_and_a_query_are_the_same_at_each_address_of_the_registry(nodes, tmp_path):
    (tmp_path / "sales.csv").write_text("id,city\n1,Oslo\n2,Bern\n3,Oslo\n")
    urls = [registry(node) for node in nodes.all]
    with_logins = ",".join(url.replace("//", "//ann:secret@") for url in urls)
    query = """
        CREATE OR REPLACE STREAM sales WITH (format = 'registry');
        CREATE OR REPLACE STREAM oslo AS SELECT id FROM sales WHERE city = 'Oslo';
        SELECT * FROM oslo"""
    for node, url in zip(nodes.all, [with_logins, urls[1], urls[2]]):
        client, avro = ["-r", url, "--timeout", 60], ["--format", "avro"]
        said = at(node, "load", tmp_path / "sales.csv", *avro, "--replication-factor", 3, *client)
        assert "secret" not in said + at(node, "shell", "-c", query, *client)
    assert len(at(nodes.all[0], "consume", "sales", "-e", "-r", urls[0]).splitlines()) == 3
    assert at(nodes.all[0], "consume", "oslo", "-e").split() == ['{"id":1}', '{"id":3}']
    for topic in ["sales", "oslo"]:
        nodes.each_partition(topic, lambda _, isr: isr == [1, 2, 3])


def test_a_number_that_is_hardly_a_time_is_told(nodes):
    nodes.run("topic", "create", "empty")
    said = at(nodes.all[0], "consume", "empty", "-e", "-o", "s@20270131")
    assert "1970-01-01T05:37:50" in said
    assert at(nodes.all[0], "consume", "empty", "-e", "-o", "s@2027-01-31 12:00 UTC") == ""


@pytest.mark.parametrize("call", [["create", "new"], ["describe", "t"]], ids=lambda c: c[0])
def test_an_admin_call_leaves_a_node_that_hangs(tmp_path, call):
    """Its time is over before that of the request which the node has left open."""
    with running(tmp_path) as nodes:
        nodes.together()
        nodes.run("topic", "create", "t", "-p", 3, "--replication-factor", 3)
        nodes.each_partition("t", lambda _, isr: isr == [1, 2, 3])
        controller = until(lambda: nodes.status().get("controller")) - 1
        nodes.all[controller].process.send_signal(signal.SIGSTOP)
        other = nodes.all[controller - 1]
        at(other, "topic", *call, "--timeout", 29)
        assert call[1] in [t["topic"] for t in json.loads(at(other, "topic", "list", "--json"))]


def test_the_scan_cache_is_validated_by_each_leader_and_survives_a_failover(tmp_path, monkeypatch):
    cache = tmp_path / "cache"
    monkeypatch.setenv("WELLHEAD_SQL_CACHE", "on")
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_DIR", str(cache))
    query = "CREATE TEMPORARY STREAM t (n int); SELECT sum(n) AS n FROM t"

    def total():
        output = nodes.run("shell", "--json", "-c", query)
        return json.loads(output.splitlines()[-1])["n"]

    def files():
        return {file.name: file.stat().st_ino for file in cache.iterdir()}

    with running(tmp_path) as nodes:
        nodes.together()
        nodes.run("topic", "create", "t", "-p", 3, "--replication-factor", 3)
        for partition in range(3):
            nodes.run("produce", "t", "-p", partition, stdin='{"n":1}\n' * 2000)
        assert total() == 6000
        cached = files()
        assert len(cached) >= 3
        assert total() == 6000 and files() == cached

        nodes.all[-1].kill()
        nodes.each_partition("t", lambda leader, isr: leader in (1, 2))
        for partition in range(3):
            nodes.run("produce", "t", "-p", partition, stdin='{"n":100}\n')
        assert total() == 6300
