"""The event store is linearizable per key on three nodes, while its leaders fail."""

import itertools
import json
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import closing, contextmanager

import account_writers
from account_writers import ACCOUNTS, PARTITIONS, TOPIC
from conftest import WELLHEAD, until
from containers import Container, Network
from test_deployment import start
from testkit import rounds

ROUNDS = rounds(1)
# These addresses exist only in the test's network namespaces.
NODES, CLIENTS = [f"192.0.2.{n}:9092" for n in (1, 2, 3)], "192.0.2.254"
SERVERS = ",".join(NODES)
WAIT_S = 120


def start_cluster(network):
    token = subprocess.check_output([WELLHEAD, "cluster", "token", "--new"], text=True).strip()
    for number, address in enumerate(NODES, 1):
        args = ["serve", "--data=/data", f"--listen=PLAINTEXT://{address}", f"--join={SERVERS}"]
        # The smallest budget makes the leaders check their index files too.
        args += ["--admin=0.0.0.0:9644", "-c", "wellhead.key.index.memory.bytes=4096"]
        args += ["--allow-unauthenticated"]
        mounts = {"/data": network.home / str(number)}
        Container(network, f"node-{number}", args, {"WELLHEAD_TOKEN": token}, mounts)
    start(network.containers)
    until(lambda: len(network.query(SERVERS, "cluster status").get("voters") or []) == 3, WAIT_S)
    nodes = until(lambda: network.query(SERVERS, "cluster status").get("nodes"), WAIT_S)
    return {n["node"]: network.containers[NODES.index(n["address"])] for n in nodes}


def leaders_once_in_sync(network):
    def leaders():
        partitions = network.query(SERVERS, f"topic describe {TOPIC}").get("partitions", [])
        found = [p["leader"] for p in partitions if len(p["isr"]) == 3 and p["leader"] > 0]
        return len(found) == PARTITIONS and found

    return until(leaders, WAIT_S)


class Writers:
    def __init__(self, network):
        command = [*network.enter, sys.executable, account_writers.__file__, SERVERS]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.calls, self.latest = [], {}
        self.reader = threading.Thread(target=self.collect)
        self.reader.start()

    def collect(self):
        for call in map(json.loads, self.process.stdout):
            self.calls.append(call)
            self.latest[call.get("key"), call["outcome"]] = call

    def wait(self, key, *outcomes):
        """The next call for this key that starts after now, and has one of the outcomes."""
        now = time.monotonic_ns()

        def found():
            assert self.process.poll() is None, "the writers have exited"
            calls = (self.latest.get((key, outcome)) for outcome in outcomes)
            return next((call for call in calls if call and call["start"] > now), None)

        return until(found, WAIT_S)

    def finish(self):
        self.process.stdin.close()
        assert self.process.wait(WAIT_S) == 0
        self.reader.join()
        return self.calls.pop()["events"]

    def close(self):
        self.process.kill()
        self.process.wait()
        print(Counter((call["outcome"], call.get("error", "")[:24]) for call in self.calls))


@contextmanager
def killed(node):
    node.kill()
    yield
    start([node])


@contextmanager
def frozen(node):
    node.process.send_signal(signal.SIGSTOP)
    yield
    node.process.send_signal(signal.SIGCONT)


@contextmanager
def dropping_packets(node, destinations):
    for address in destinations:
        node.ip(f"route add blackhole {address}")
    yield
    for address in destinations:
        node.ip(f"route del blackhole {address}")


def partitioned(node):
    """Clients still reach the node, which may believe that it leads."""
    return dropping_packets(node, [c.address for c in node.network.containers if c is not node])


def assert_linearizable(calls, events):
    ids = [event["id"] for event in events]
    assert [event["previous"] for event in events] == [None, *ids[:-1]]
    assert min(itertools.accumulate(event["amount"] for event in events)) == 0
    stored, timeline = set(ids), []
    for call in calls:
        outcome, position = call["outcome"], call.get("position", 0)
        assert outcome not in ("stale", "foreign"), call
        end = position + len(call["ids"])
        if outcome in ("read", "appended"):
            assert ids[position:end] == call["ids"], call
            timeline += [(call["start"], "start", end), (call["end"], "end", end)]
        elif outcome == "unknown":
            assert ids[position:end] == call["ids"] or stored.isdisjoint(call["ids"]), call
        else:
            assert stored.isdisjoint(call["ids"]), call
        if outcome == "conflict":
            timeline.append((call["end"], "end", position + 1))
    # A call sees at least as many events as any call that ended before it started.
    committed = 0
    for moment, edge, length in sorted(timeline):
        if edge == "end":
            committed = max(committed, length)
        else:
            assert length >= committed, f"a stale result at {moment}"
    assert committed <= len(ids)


def test_withdrawals_form_one_chain_per_account_through_faults(tmp_path):
    with closing(Network(tmp_path)) as network:
        nodes = start_cluster(network)
        with closing(Writers(network)) as writers:
            partitions = {key: writers.wait(key, "appended")["partition"] for key in ACCOUNTS}
            faults = [(killed, False), (frozen, False), (partitioned, False), (killed, True)]
            for (fault, loses_responses), key in zip(faults * ROUNDS, itertools.cycle(ACCOUNTS)):
                leader = nodes[leaders_once_in_sync(network)[partitions[key]]]
                for _ in range(10):
                    writers.wait(key, "appended")
                if loses_responses:
                    with dropping_packets(leader, [CLIENTS]):
                        writers.wait(key, "failed", "unknown", "appended")
                        leader.kill()
                with fault(leader):
                    writers.wait(key, "appended")
            leaders_once_in_sync(network)
            for key in ACCOUNTS:
                writers.wait(key, "conflict")
            log = writers.finish()
        for key in ACCOUNTS:
            assert_linearizable([call for call in writers.calls if call["key"] == key], log[key])
