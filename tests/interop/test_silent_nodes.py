"""What the command says where other nodes keep silent, as machines do that are off or cut off."""

import contextlib
import json
import signal
import socket
import subprocess

import pytest
from conftest import WELLHEAD, until
from nodes import Nodes


def at(node, *args, stdin=None):
    """The command, given this node alone."""
    command = [WELLHEAD, *map(str, args), "-b", node.address]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120)


@contextlib.contextmanager
def cluster(home, n, *args):
    nodes = Nodes(home, n, args)
    try:
        until(lambda: len(nodes.up()) == n, 60)
        yield nodes
    finally:
        for node in nodes.all:
            node.kill()


@pytest.fixture(scope="module")
def last(tmp_path_factory):
    """The one of three that still answers. It leads a partition of `t`, with one record."""
    with cluster(tmp_path_factory.mktemp("silent"), 3) as nodes:
        nodes.together()
        nodes.run("topic", "create", "t", "-p", 3, "--replication-factor", 1)
        found = nodes.each_partition("t", lambda leader, _: leader > 0)
        node = nodes.all[0]
        node.partition = [leader for leader, _ in found].index(1)
        nodes.run("produce", "t", "-p", node.partition, stdin="one\n")
        assert at(node, "consume", "t", "-p", node.partition, "-e").stderr == ""
        for other in nodes.all[1:]:
            other.process.send_signal(signal.SIGSTOP)

        def controller():
            told = at(node, "cluster", "status", "--json", "--timeout", 3).stdout
            return json.loads(told or "{}").get("controller")

        until(lambda: controller() == -1, 60)
        yield node


def test_status_and_doctor_end_with_a_failure(last):
    status = at(last, "cluster", "status", "--json", "--timeout", 5)
    assert status.returncode == 1 and json.loads(status.stdout)["controller"] == -1, status
    doctor = at(last, "doctor", "--timeout", 5)
    assert doctor.returncode == 1 and "knows a controller" in doctor.stdout, doctor


def test_a_reader_is_told_that_there_may_be_more(last):
    read = at(last, "consume", "t", "-p", last.partition, "-e")
    assert (read.returncode, read.stdout) == (0, "one\n"), read
    assert "other nodes may have newer records" in read.stderr


def test_what_needs_the_others_does_not_blame_the_node_that_answers(last):
    told = at(last, "topic", "describe", "t", "--timeout", 5)
    assert told.returncode == 1 and "knows no controller" in told.stderr, told
    assert "TLS" not in told.stderr


def test_a_record_that_a_replica_did_not_confirm_may_be_in_the_topic(tmp_path):
    patient = ["-c", "broker.session.timeout.ms=600000", "-c", "replica.lag.time.max.ms=600000"]
    with cluster(tmp_path, 2, *patient) as nodes:
        nodes.run("topic", "create", "t", "-p", 2, "--replication-factor", 2)
        found = nodes.each_partition("t", lambda _, isr: isr == [1, 2])
        nodes.all[1].process.send_signal(signal.SIGSTOP)
        partition = [leader for leader, _ in found].index(1)
        told = at(nodes.all[0], "produce", "t", "-p", partition, "--timeout", 4, stdin="one\n")
        assert told.returncode == 1 and "1 of them may have been written" in told.stderr, told


def test_doctor_asks_each_node_itself(tmp_path):
    with cluster(tmp_path, 2, "-c", "broker.session.timeout.ms=600000") as nodes:
        assert "does not respond" not in at(nodes.all[0], "doctor").stdout
        nodes.all[1].process.send_signal(signal.SIGSTOP)
        doctor = at(nodes.all[0], "doctor")
        assert doctor.returncode == 1 and "broker 2 accepts connections" in doctor.stdout, doctor


def test_an_address_that_keeps_silent_is_not_waited_for(server):
    """A listener whose queue is full drops what comes. In turn these would take minutes."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full:
        with socket.create_connection(full.getsockname()):
            silent = [f"127.0.0.1:{full.getsockname()[1]}"] * 30
            command = [WELLHEAD, "topic", "list", "-b", ",".join([*silent, server.address])]
            subprocess.run(command, check=True, timeout=120)
