"""examples/transfers keeps its totals through repeated kill -9 of workers and brokers."""

import itertools
import json
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import confluent_kafka.admin
import pytest
from conftest import REPO, Server, need, until
from nodes import Nodes

EXAMPLE = [sys.executable, str(REPO / "examples/transfers/python/transfers.py")]
CRASHING_WORKER = [sys.executable, str(Path(__file__).with_name("crashing_worker.py"))]
#: Enough transfers to keep both workers busy for several transactions.
BACKLOG = 1000


class Worker:
    def __init__(self, command: list[str], log: Path) -> None:
        self.command, self.log = command, log
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        assert self.process.wait() == -signal.SIGKILL, self.log.read_text()[-3000:]

    def commits(self) -> int:
        assert self.process.poll() is None, self.log.read_text()[-3000:]
        return self.log.read_text().count(" transfers\n")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path, 3)
    yield nodes
    nodes.stop()


def ledger(bootstrap: str, isolation: str) -> list[bytes]:
    """The ledger's entries, as librdkafka reads them."""
    config = {"bootstrap.servers": bootstrap, "group.id": "check", "isolation.level": isolation}
    config |= {"enable.partition.eof": "true", "enable.auto.commit": "false"}
    entries, unfinished = [], set(range(6))
    with confluent_kafka.Consumer({**config, "fetch.wait.max.ms": 10}) as consumer:
        consumer.assign([confluent_kafka.TopicPartition("ledger", p, 0) for p in unfinished])
        while unfinished:
            message = consumer.poll(60)
            if message.error():
                assert message.error() == confluent_kafka.KafkaError._PARTITION_EOF
                unfinished.discard(message.partition())
            else:
                entries.append(message.value())
    return entries


def entry_id(entry: str | bytes) -> tuple[str, str]:
    """The two workers format the same entry differently."""
    fields = json.loads(entry)
    return fields["transfer"], fields["account"]


def test_totals_hold_through_kill_9(cluster: Nodes, tmp_path: Path) -> None:
    binary = str(tmp_path / "worker")
    build = [need("go"), "build", "-o", binary, "./transfers/go"]
    subprocess.run(build, cwd=REPO / "examples", check=True)
    cluster.together()
    bootstrap = ",".join(node.address for node in cluster.all)
    example = [*EXAMPLE, "-b", bootstrap]
    submitted = 0

    def submit() -> None:
        nonlocal submitted
        subprocess.run([*example, "submit", str(BACKLOG)], check=True, timeout=120)
        submitted += BACKLOG

    def kill_while_busy(worker: Worker, *nodes: int) -> None:
        """Kills the brokers while both workers have a backlog, and then one worker."""
        for w in workers:
            w.process.send_signal(signal.SIGSTOP)
        submit()
        before = worker.commits()
        for w in workers:
            w.process.send_signal(signal.SIGCONT)
        until(lambda: worker.commits() > before, 120)
        for node in nodes:
            cluster.all[node].kill()
        worker.kill()
        with ThreadPoolExecutor(3) as pool:  # A node waits for a quorum as it starts.
            list(pool.map(lambda node: Server.start(cluster.all[node]), nodes))
        worker.start()

    def crash_before_commit(python: Worker, go: Worker) -> list[str]:
        """Leaves a transaction open, and returns its ledger entries."""
        python.kill()
        go.process.send_signal(signal.SIGSTOP)  # It must not take over the whole backlog.
        submit()
        command = [*CRASHING_WORKER, bootstrap, "python"]
        crashed = subprocess.run(command, capture_output=True, text=True, timeout=120)
        assert crashed.returncode == -signal.SIGKILL, crashed.stderr
        go.process.send_signal(signal.SIGCONT)
        python.start()
        return crashed.stdout.splitlines()

    with ExitStack() as stack:
        submit()
        workers = [
            Worker([*example, "work", "python"], tmp_path / "python.log"),
            Worker([binary, "--bootstrap", bootstrap, "go"], tmp_path / "go.log"),
        ]
        for worker in workers:
            stack.callback(worker.kill)

        def both_have_partitions() -> bool:
            admin = confluent_kafka.admin.AdminClient({"bootstrap.servers": bootstrap})
            group = admin.describe_consumer_groups(["bank"])["bank"].result()
            return sum(bool(m.assignment.topic_partitions) for m in group.members) == 2

        until(lambda: any(w.commits() for w in workers) and both_have_partitions(), 120)
        # The kills below follow a commit, so all of them may fall between two transactions.
        aborted = crash_before_commit(*workers)
        assert aborted
        victims = itertools.cycle(workers)
        for nodes in [(), (), (0,), (1,), (2,), (0, 1, 2)]:
            kill_while_busy(next(victims), *nodes)
        audit = subprocess.check_output([*example, "audit"], text=True, timeout=180)
        assert audit.startswith(f"{submitted} transfers, {2 * submitted} entries, total 0:")
    copies = Counter(map(entry_id, ledger(bootstrap, "read_uncommitted")))
    assert min(copies[entry_id(entry)] for entry in aborted) >= 2, "aborted, then written again"
    entries = ledger(bootstrap, "read_committed")
    assert len(entries) == len(set(entries)) == 2 * submitted
