"""A rolling upgrade from each release in releases.txt, while a producer writes and a group reads.

Three nodes of the release get topics, groups, users, ACLs, quotas and schemas. Each in turn is
restarted with this version. After each step every node must accept changes and serve those of the
others, and no record may be refused, lost or duplicated.
"""

import re
import threading
from pathlib import Path

import pytest
from confluent_kafka import Consumer, ElectionType
from confluent_kafka.admin import AdminClient

import wire
from cluster import Cluster, Writer, guards, logins, lost, schemas, until
from kit import CHECKOUT, HERE, WELLHEAD, differences
from make_cluster import add_user, avro, make_guards, make_schemas, register
from make_topics import create, send
from wire import FAR_MS, PATIENCE_S

pytestmark = pytest.mark.upgrade

PARTITIONS = 6
RELEASES = re.findall(r"(?m)^([\d.]+):", (HERE / "releases.txt").read_text())


class Traffic(threading.Thread):
    """A producer and a member of a group, until `ends` is set."""

    def __init__(self, c: Cluster) -> None:
        super().__init__(daemon=True)
        self.writer, self.ends = Writer(c, "written", PARTITIONS), threading.Event()
        config = {"bootstrap.servers": ",".join(n.address for n in c.nodes), "log_level": 0}
        self.consumer = Consumer({**config, "group.id": "reader", "auto.offset.reset": "earliest"})
        self.consumer.subscribe(["written"])
        self.read: set[str] = set()

    def take(self) -> int:
        self.read |= {m.value().decode() for m in self.consumer.consume(10_000, 0) if not m.error()}
        return len(self.read)

    def run(self) -> None:
        while not self.ends.is_set():
            self.writer.write(0.02)
            self.take()

    def goes_on(self, when: str) -> None:
        """Waits until records that were not sent yet have been read."""
        enough = self.writer.sent + 10 * PARTITIONS
        until(f"records are written and read {when}", lambda: len(self.read) >= enough)

    def end(self) -> None:
        self.ends.set()
        self.join()
        self.writer.producer.flush(PATIENCE_S)


def change(c: Cluster, step: int) -> list[str]:
    """Each node is asked for changes of each kind, and then all tell the same."""
    for node in c.nodes:
        name = f"step-{step}-node-{node.number}"
        create(node.address, name)
        send(node.address, name, [(0, None, name, None, FAR_MS)])
        add_user(node.address, name, "SCRAM-SHA-512", name)
        wire.set_quota(node.address, {"user": name}, "producer_byte_rate", 1e6)
        register(node, name, avro("Step", f"of_{step}_{node.number}"))

    def same() -> bool:
        first, *others = [(guards(n), schemas(n)) for n in c.nodes]
        return f"user={name}" in first[0]["quotas"] and all(o == first for o in others)

    until(f"all nodes tell the same after step {step}", same)
    return logins(c.nodes[step - 1])


def upgrade(old: Path, new: Path, folder: Path) -> list[str]:
    with Cluster(old, folder) as c:
        c.found()
        make_guards(c)
        make_schemas(c)
        create(c.address, "written", PARTITIONS)
        before, found = c.everything(), []
        traffic = Traffic(c)
        traffic.start()
        try:
            for node in c.nodes:
                traffic.goes_on(f"before node {node.number} is stopped")
                node.end()
                traffic.goes_on(f"without node {node.number}")
                node.start(new)
                c.settle()
                found += change(c, node.number)
                found += lost(c.address, "written", PARTITIONS, list(traffic.writer.acknowledged))
                if found:
                    return [f"with node {node.number} upgraded: {line}" for line in found]
        finally:
            traffic.end()
        writer = traffic.writer
        if len(writer.acknowledged) != writer.sent:
            found.append(f"{len(writer.acknowledged)} of {writer.sent}: {set(writer.refused)}")
        until("the group has read everything", lambda: traffic.take() >= len(writer.acknowledged))
        traffic.consumer.close()
        found += lost(c.address, "written", PARTITIONS, writer.acknowledged)
        # What was there before is still there, beside what came.
        after = c.everything()
        for part in ("users", "entries", "quotas", "registry"):
            found += differences(before[part], {k: after[part].get(k) for k in before[part]}, part)
        print(f"{writer.sent} records were written meanwhile")
        return found


def released(version: str) -> Path:
    """The command of a release, as built by `build-release`. Skips the test if it is missing."""
    binary = CHECKOUT / "build" / "released" / version / "wellhead"
    if not binary.exists():
        reason = f"the rolling upgrade: release {version} is not built"
        with open(CHECKOUT / "build" / "skipped", "a") as skipped:
            print(reason, file=skipped)
        pytest.skip(reason)
    return binary


@pytest.mark.parametrize("version", RELEASES)
def test_a_cluster_is_upgraded_node_by_node(version: str, tmp_path: Path) -> None:
    found = upgrade(released(version), WELLHEAD, tmp_path)
    assert not found, "\n".join(found[:20])


@pytest.mark.parametrize("version", RELEASES)
def test_a_damaged_leader_resigns_during_the_upgrade(version: str, tmp_path: Path) -> None:
    with Cluster(released(version), tmp_path) as c:
        c.found()
        create(c.address, "t")
        send(c.address, "t", [(0, None, "a record", None, FAR_MS)])
        (node,) = [n for n in c.nodes if n.address == c.leader("t")]
        node.end()
        node.start(WELLHEAD, "-cwellhead.scrub.interval.ms=100", "-creplica.lag.time.max.ms=5000")
        c.settle()
        admin = AdminClient({"bootstrap.servers": c.address})
        admin.elect_leaders(ElectionType.PREFERRED).result(PATIENCE_S)
        until("the upgraded node leads", lambda: c.leader("t") == node.address)
        (segment,) = (node.data / "t-0").glob("*.log")
        intact = segment.read_bytes()
        segment.write_bytes(intact.replace(b"a record", b"bit rot!"))
        until("another node leads", lambda: c.leader("t") != node.address)
        until("it is repaired", lambda: "t-0 is fetched again" in node.log.read_text())
        c.settle()
        assert segment.read_bytes() == intact
