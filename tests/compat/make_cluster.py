"""Makes a cluster's fixture with a released version. `make fixture NAME=v4` runs it.

Writes cluster-NAME.expected.json.gz and cluster-NAME.tar.gz, which holds
  clean      the three directories of a cluster that was stopped in order,
  killed     those of one whose nodes were all killed while records were written.
"""

import argparse
import json
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from confluent_kafka import TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    ConfigResource,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

import kit
import wire
from cluster import USERS, Cluster, Json, Node, Writer, guards, http, logins, registry, until
from kit import PROGRAMS, WELLHEAD
from make_data import store_fixture
from make_topics import PAST_MS, configure, create, make_groups, make_shapes, send, wait

#: After so many changes the voters take a snapshot of the metadata.
SNAPSHOT_ENTRIES = 10_000


def add_user(address: str, name: str, mechanism: str, password: str) -> None:
    info = ScramCredentialInfo(ScramMechanism[mechanism.replace("-", "_")], 4096 + len(name))
    admin = AdminClient({"bootstrap.servers": address})
    user = UserScramCredentialUpsertion(name, info, password.encode())
    wait(admin.alter_user_scram_credentials([user]))


def make_guards(c: Cluster) -> None:
    """Users, rights and quotas of each kind, and one of each that was taken away again."""
    admin = AdminClient({"bootstrap.servers": c.address})
    for user in [*USERS, ("gone", "SCRAM-SHA-512", "gone's")]:
        add_user(c.address, *user)
    gone = UserScramCredentialDeletion("gone", ScramMechanism.SCRAM_SHA_512)
    wait(admin.alter_user_scram_credentials([gone]))
    revoked = ("TOPIC", "ann-notes", "LITERAL", "User:bob", "*", "WRITE", "ALLOW")
    entries = [
        ("TOPIC", "*", "LITERAL", "User:root", "*", "ALL", "ALLOW"),
        ("BROKER", "kafka-cluster", "LITERAL", "User:root", "*", "ALL", "ALLOW"),
        ("TOPIC", "ann-", "PREFIXED", "User:ann", "*", "WRITE", "ALLOW"),
        ("TOPIC", "ann-closed", "LITERAL", "User:*", "*", "WRITE", "DENY"),
        ("TOPIC", "ann-notes", "LITERAL", "User:bob", "127.0.0.1", "READ", "ALLOW"),
        ("GROUP", "größe", "PREFIXED", "User:bob", "*", "READ", "ALLOW"),
        revoked,
    ]
    wait(admin.create_acls([AclBinding(*e) for e in entries]))
    wait(admin.delete_acls([AclBindingFilter(*revoked)]))
    for whose, key, value in [
        ({"user": "ann"}, "producer_byte_rate", 1e6),
        ({"user": "ann"}, "consumer_byte_rate", 2e6),
        ({"user": "bob", "client-id": "report"}, "request_percentage", 12.5),
        ({"user": "bob", "client-id": None}, "consumer_byte_rate", 3e6),
        ({"user": None}, "producer_byte_rate", 1e9),
        ({"client-id": "gone"}, "producer_byte_rate", 1e3),
        ({"client-id": "gone"}, "producer_byte_rate", None),
    ]:
        wire.set_quota(c.address, whose, key, value)
    create(c.address, "ann-notes")
    create(c.address, "ann-closed")
    until("every node has them", lambda: all(guards(n) == guards(c.nodes[0]) for n in c.nodes))


def avro(name: str, *fields: str) -> Json:
    members = [{"name": f, "type": ["null", "string"], "default": None} for f in fields]
    return {"schema": json.dumps({"type": "record", "name": name, "fields": members})}


def register(node: Node, subject: str, schema: Json) -> int:
    return registry(node, "POST", f"/subjects/{subject}/versions", schema)["id"]


def make_schemas(c: Cluster) -> None:
    """Each format, references, a context, settings, and versions that were deleted."""
    one, two, three = c.nodes
    until("a registry", lambda: http("GET", f"{one.registry}/subjects")[0] == 200)
    for node, fields in zip(c.nodes, ("a", "ab", "abc")):
        register(node, "orders-value", avro("Order", *fields))
    registry(two, "DELETE", "/subjects/orders-value/versions/2")
    registry(three, "PUT", "/config/orders-value", {"compatibility": "FULL_TRANSITIVE"})
    registry(one, "PUT", "/config", {"compatibility": "FORWARD"})
    owned = {"metadata": {"properties": {"owner": "ann"}}}
    register(one, "place", {**avro("Place", "city"), **owned})
    visit = {"type": "record", "name": "Visit", "fields": [{"name": "at", "type": "Place"}]}
    place = [{"name": "Place", "subject": "place", "version": 1}]
    register(two, "visits-value", {"schema": json.dumps(visit), "references": place})
    text = 'syntax = "proto3";\npackage shop;\nmessage Item { string name = 1; sint64 n = 2; }'
    register(three, "items-value", {"schemaType": "PROTOBUF", "schema": text})
    closed = {"type": "object", "properties": {"größe": {"type": "integer"}}}
    register(one, "sizes-value", {"schemaType": "JSON", "schema": json.dumps(closed)})
    registry(one, "PUT", "/mode/sizes-value", {"mode": "READONLY"})
    register(two, ":.other:orders-value", avro("Order", "z"))
    register(three, "gone", avro("Gone", "a"))
    registry(three, "DELETE", "/subjects/gone")


def make_topics(c: Cluster) -> Json:
    """Gives who wrote the topic `numbered`, and how far."""
    admin = AdminClient({"bootstrap.servers": c.address})
    configure(c.address, ConfigResource.Type.BROKER, "2", "log.cleaner.backoff.ms", 20_000)
    make_shapes(c.address)
    create(c.address, "again")
    wait(admin.delete_topics(["again"]))
    create(c.address, "again", 2)
    send(c.address, "again", [(1, "new", "of the second topic", None, PAST_MS)])
    create(c.address, "grown", 3, segment_bytes=500)
    rows = [(i % 3, f"k{i}", f"v{i}", None, PAST_MS + i) for i in range(150)]
    send(c.address, "grown", rows, batch_num_messages=10)
    wait(admin.delete_records([TopicPartition("grown", 0, 17)]))
    config = {"retention.ms": "-1", "min.insync.replicas": "1"}
    two = NewTopic("two-copies", 2, replica_assignment=[[3, 1], [2, 3]], config=config)
    wait(admin.create_topics([two]))
    send(c.address, "two-copies", [(i % 2, None, f"{i}", None, PAST_MS) for i in range(6)])
    make_groups(c.address)
    # Another leader epoch, and replicas that have caught up.
    c.nodes[0].end()
    c.settle()
    send(c.address, "grown", [(p, "late", "without node 1", None, PAST_MS) for p in range(3)])
    c.nodes[0].start(c.binary)
    create(c.nodes[1].address, "numbered")
    c.settle()
    producer = wire.new_producer(c.address)
    for sequence in range(0, 8, 2):
        result = wire.produce(c.leader("numbered"), "numbered", producer, sequence, [b"a", b"b"])
        assert result == (0, sequence), result
    return {"producer_id": producer, "next_sequence": 8}


def grow_old(c: Cluster) -> None:
    """As a cluster that has run for long: its metadata lie in a snapshot and a log behind it."""

    def snapshots() -> set[Path]:
        return {f for n in c.nodes for f in n.data.glob("__cluster_metadata-0/*.checkpoint")}

    before = snapshots()
    for i in range(SNAPSHOT_ENTRIES):
        wire.set_quota(c.address, {"client-id": "often"}, "producer_byte_rate", 1e6 + i % 2)
    until("each node has a snapshot", lambda: len(snapshots() - before) == len(c.nodes))


def values(c: Cluster, topic: str) -> list[list[Any]]:
    """Those of each partition."""
    meta = AdminClient({"bootstrap.servers": c.address}).list_topics(topic, timeout=60)
    counts = {topic: len(meta.topics[topic].partitions)}
    partitions = kit.records(c.address, counts, "read_committed")[topic]
    return [[record[4] for record in part["records"]] for part in partitions]


def load(c: Cluster) -> list[list[Any]]:
    """Loads the file, unless that was done before. Returns the topic's values."""
    file = PROGRAMS / "program-cluster.csv"
    kit.run(c.binary, "load", file, "--topic", "loaded", "-b", c.address)
    return values(c, "loaded")


def make_clean(binary: Path, root: Path) -> Json:
    with Cluster(binary, root / "clean") as c:
        c.found()
        make_guards(c)
        make_schemas(c)
        known = make_topics(c)
        grow_old(c)
        assert not logins(c.nodes[0])
        loaded = load(c)
        everything = c.everything()
        c.stop()
    assert sum(map(len, loaded)) == 3, loaded
    return {"producer": known, "everything": everything, "programs": {"loaded": loaded}}


def make_killed(binary: Path, root: Path) -> dict[str, Any]:
    """One node is killed first, so that it is behind; the others while records are under way."""
    with Cluster(binary, root / "killed") as c:
        c.found()
        make_guards(c)
        make_schemas(c)
        create(c.address, "written", 6)
        writer = Writer(c, "written", 6)
        while len(writer.acknowledged) < 600:
            writer.write(0.005)
        c.nodes[0].end(9)
        c.settle()
        # What the first node has never heard of.
        add_user(c.address, "late", "SCRAM-SHA-256", "late's")
        register(c.nodes[1], "late", avro("Late", "a"))
        until("the user is known", lambda: "late" in guards(c.nodes[2])["users"])
        everything = c.everything()
        enough = len(writer.acknowledged) + 600
        while len(writer.acknowledged) < enough:
            writer.write(0.002)
        c.kill()
        writer.producer.purge()
        writer.producer.flush(1)
    del everything["topics"]["written"]["partitions"], everything["broker"]
    return {"everything": everything, "acknowledged": sorted(writer.acknowledged)}


def main() -> None:
    a = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    a.add_argument("name")
    a = a.parse_args()
    version = subprocess.check_output([WELLHEAD, "--version"], text=True).strip()
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        clean, killed = make_clean(WELLHEAD, root), make_killed(WELLHEAD, root)
        for log in root.glob("*/node-*.log"):
            log.unlink()
        expected = {"version": version, "clean": clean, "killed": killed}
        store_fixture(f"cluster-{a.name}", sorted(root.iterdir()), expected)


if __name__ == "__main__":
    main()
