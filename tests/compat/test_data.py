"""Data that a released version stored opens whole and goes on: each fixture, for ever."""

import gzip
import json
import shutil
import sys
import tarfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ResourceType,
)

import adoption
import kit
import wire
from kit import HERE, PROGRAMS, WELLHEAD, Server, differences
from wire import FAR_MS, PATIENCE_S

OUT_OF_ORDER_SEQUENCE = 45

Json = dict[str, Any]
Check = Callable[[Path, Json], list[str]]


def unpack(fixture: str, root: Path) -> Json:
    """Puts a fixture into `root`, and gives what must be in it."""
    with tarfile.open(HERE / f"{fixture}.tar.gz") as tar:
        tar.extractall(root, filter="data")
    packed = (HERE / f"{fixture}.expected.json.gz").read_bytes()
    expected: Json = json.loads(gzip.decompress(packed))
    return expected


def send_more_visits(address: str, expected: Json) -> None:
    producer = Producer({"bootstrap.servers": address, "acks": "all"})
    for partition, key, value, _, at in expected["clean"]["more_visits"]:
        producer.produce("visits", value, key, partition, timestamp=at)
    assert producer.flush(PATIENCE_S) == 0


# Each check has a fresh copy of a fixture in `root`, and gives a line for each thing that is wrong.


def check_programs(root: Path, expected: Json) -> list[str]:
    """What the programs counted before is in their state: its input is gone."""
    clean = expected["clean"]
    with Server(root / "clean") as s:
        send_more_visits(s.address, expected)
        if "per_who" in clean["tables"]:
            adoption.adopt(s.address, (PROGRAMS / "state.sql").read_text())
        kit.run_python(s.address, root / "state-python")
        return differences(clean["tables"], kit.tables(s.address, list(clean["tables"])), "tables")


def check_unmarked(root: Path, expected: Json) -> list[str]:
    """Without the mark everything is looked through."""
    (root / "clean" / ".kafka_cleanshutdown").unlink()
    with Server(root / "clean") as s:
        want = expected["clean"]["everything"]
        return differences(want, kit.everything(s.address), "recovered")


def check_clean(root: Path, expected: Json) -> list[str]:
    want = expected["clean"]["everything"]
    with Server(root / "clean") as s:
        found = differences(want, kit.everything(s.address), "opened")
        producer = expected["clean"]["producer"]
        found += go_on_numbering(s.address, producer, want["topics"]["numbered"])
        write_on(s.address, want["topics"])
    with Server(root / "clean") as s:
        found += differences(want, kit.everything(s.address), "written on")
        found += compact_again(s.address, want["topics"]["compacted"])
    return found


def go_on_numbering(address: str, producer: Json, topic: Json) -> list[str]:
    """An idempotent producer: what comes again is known, a gap is refused, the next is taken."""
    me, following = producer["producer_id"], producer["next_sequence"]

    def produce(sequence: int, values: list[bytes]) -> tuple[int, int]:
        return wire.produce(address, "numbered", me, sequence, values)

    found = {
        "again": produce(following - 2, [b"a", b"b"]),
        "gap": produce(following + 5, [b"a", b"b"])[0],
        "next": produce(following, [b"c"]),
        "a new producer has a new id": wire.new_producer(address) > me,
    }
    want = {
        "again": (0, following - 2),
        "gap": OUT_OF_ORDER_SEQUENCE,
        "next": (0, following),
        "a new producer has a new id": True,
    }
    expect(topic["partitions"][0], [1, FAR_MS, None, "c", None])
    return differences(want, found, "idempotent producer")


def postpone_compaction(address: str, topics: Json) -> None:
    """A changelog is compacted a day after it was written, and the fixtures are older than that."""
    name, lag = "min.compaction.lag.ms", str(FAR_MS)
    entry = ConfigEntry(name, lag, incremental_operation=AlterConfigOpType.SET)
    admin = AdminClient({"bootstrap.servers": address})
    for topic, expected in topics.items():
        if name in expected["configs"]:
            resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry])
            admin.incremental_alter_configs([resource])[resource].result(PATIENCE_S)
            expected["configs"][name] = lag


def write_on(address: str, topics: Json) -> None:
    """One more record in every partition."""
    postpone_compaction(address, topics)
    producer = Producer({"bootstrap.servers": address, "acks": "all"})

    def told(error: Any, m: Any) -> None:
        value = f"refused: {error}" if error else "written on"
        expect(topics[m.topic()]["partitions"][m.partition()], [*m.timestamp(), "k", value, None])

    for name, topic in topics.items():
        for p in range(len(topic["partitions"])):
            producer.produce(name, "written on", "k", p, on_delivery=told, timestamp=FAR_MS)
    producer.flush(PATIENCE_S)


def expect(partition: Json, record: list[Any]) -> None:
    partition["records"].append([partition["end"], *record])
    partition["end"] += 1


def compact_again(address: str, topic: Json) -> list[str]:
    """The next compaction goes on from the last one: each key keeps its latest value."""

    def latest(partitions: list[Json]) -> Json:
        return {f"{p}/{r[3]}": r[4] for p, part in enumerate(partitions) for r in part["records"]}

    now = ConfigEntry("min.cleanable.dirty.ratio", "0", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.TOPIC, "compacted", incremental_configs=[now])
    admin = AdminClient({"bootstrap.servers": address})
    admin.incremental_alter_configs([resource])[resource].result(PATIENCE_S)
    producer = Producer({"bootstrap.servers": address, "batch.num.messages": 10})
    for i in range(60):
        producer.produce("compacted", f"{i}", "k1", 1, timestamp=FAR_MS)
    producer.flush(PATIENCE_S)
    want, end = {**latest(topic["partitions"]), "1/k1": "59"}, time.monotonic() + PATIENCE_S
    while True:
        found = kit.records(address, {"compacted": 2})["compacted"]
        if len(found[1]["records"]) < 60:
            return differences(want, latest(found), "compacted again")
        if time.monotonic() > end:
            return ["compacted again: the cleaner does not come"]
        time.sleep(0.2)


def check_power_cut(root: Path, expected: Json) -> list[str]:
    """All that was not synced is taken away first."""
    for segment, size in expected["killed"]["left_by_power_cut"].items():
        with open(root / "killed" / segment, "r+b") as f:
            f.truncate(size)
    return check_killed(root, expected)


def check_killed(root: Path, expected: Json) -> list[str]:
    """Every acknowledged record is there, and the program counts each click once."""
    found = []
    for turn in ("opened", "opened again"):
        with Server(root / "killed") as s:
            there = kit.records(s.address, {"synced": 12, "clicks": 2, "cached": 3})
            rows: dict[Any, list[Any]] = {}
            want: Json = {}
            for topic, partitions in there.items():
                for p, part in enumerate(partitions):
                    if [r[0] for r in part["records"]] != list(range(part["end"])):
                        found.append(f"{turn}: {topic}-{p} has a gap")
                    for offset, _, _, key, value, _ in part["records"]:
                        rows[topic, p, offset] = [key, value]
                        if topic == "clicks":
                            row = want.setdefault(key, {"who": key, "clicks": 0, "total": 0})
                            row["clicks"] += 1
                            row["total"] += json.loads(value)["n"]
            for a in expected["killed"]["acknowledged"]:
                if rows.get(tuple(a[:3])) != a[3:]:
                    found.append(f"{turn}: acknowledged and not there: {a}")
            if adoption.applications(s.address):
                adoption.adopt(s.address, (PROGRAMS / "killed.sql").read_text())
            else:
                kit.run(sys.executable, PROGRAMS / "killed.py", s.address, root / "state-killed")
            counted = kit.tables(s.address, ["clicks_per_who"])["clicks_per_who"]
            found += differences(want, counted, f"{turn}: clicks")
            producer = Producer({"bootstrap.servers": s.address, "acks": "all"})
            producer.produce("clicks", '{"n": 1}', "who-0", 0)
            producer.flush(PATIENCE_S)
    return found


CHECKS = [check_programs, check_unmarked, check_clean, check_killed, check_power_cut]
FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("data-*.tar.gz"))


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize("fixture", FIXTURES)
def test_stored_data_opens_whole(fixture: str, check: Check, tmp_path: Path) -> None:
    found = check(tmp_path, unpack(fixture, tmp_path))
    assert not found, "\n".join([f"{len(found)} differences:", *found[:20]])


# The checks can fail: each of these takes something away that one of them must miss.


def edit(file: Path, old: str, new: str) -> None:
    data = file.read_bytes()
    assert old.encode() in data, f"{file} has no {old}"
    file.write_bytes(data.replace(old.encode(), new.encode(), 1))


def delete(root: Path, kind: str, name: str) -> None:
    with Server(root / "clean") as s:
        kit.run(WELLHEAD, kind, "delete", "-b", s.address, name)


def other_node(root: Path) -> None:
    edit(root / "clean/meta.properties", "node.id=1", "node.id=9")


def damage_record(root: Path) -> None:
    edit(root / "clean/again-1/00000000000000000000.log", "second topic", "second tipoc")


def lose_offsets(root: Path) -> None:
    delete(root, "group", "set-by-hand")


def lose_topic(root: Path) -> None:
    delete(root, "topic", "grown")


def lose_acknowledged(root: Path) -> None:
    shutil.rmtree(root / "killed/synced-3")
    for journal in (root / "killed").glob("wellhead-journal-*"):
        journal.unlink()


def forget_state(root: Path) -> None:
    shutil.rmtree(root / "state-python")
    with Server(root / "clean") as s:
        kit.run(WELLHEAD, "streams", "reset", "-b", s.address, "python-program")


@pytest.mark.parametrize(
    ("damage", "check", "told"),
    [
        (other_node, check_clean, "clean: no server starts"),
        (damage_record, check_clean, "topics/again"),
        (lose_offsets, check_clean, "groups/set-by-hand"),
        (lose_topic, check_clean, "topics/grown"),
        (lose_acknowledged, check_killed, "synced"),
        (forget_state, check_programs, "tables/python-pages"),
    ],
)
def test_a_loss_is_noticed(
    damage: Callable[[Path], None], check: Check, told: str, tmp_path: Path
) -> None:
    expected = unpack(FIXTURES[0], tmp_path)
    damage(tmp_path)
    try:
        found = check(tmp_path, expected)
    except AssertionError as e:
        found = [str(e)]
    assert any(told in line for line in found), found[:20]
