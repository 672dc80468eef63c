"""The judge: the same requests to Apache Kafka and to this node, and what differs in their answers.

A case is a list of steps. Names that begin with `~` are the case's own; what cannot be equal (ids,
ports, times) is written as what it stands for before it is compared, a message as whether there is
one (ours may say more). Everything else must be equal, but for the differences that a case wants: a
path and the reason. One that is gone fails too, so that the list stays true.

`KAFKA=host:port` compares with a Kafka that runs already (node 1, started by jvm.py) and not with
one of the session's own."""

import os
import re
import time
import uuid

import pytest
from conftest import Server, until
from protocol import CLOSED, Connection, versions

# A coordinator or a new partition may need a moment: not loaded, not there yet, not the leader.
LATER = {5, 6, 14, 15, 16}
NAMES = {
    "Name",
    "Topic",
    "TopicName",
    "TopicId",
    "GroupId",
    "Group",
    "MemberId",
    "Key",
    "ResourceName",
    "FeatureName",
    "TransactionalId",
    "User",
    "Feature",
}
NUMBERS = {
    "PartitionIndex",
    "Partition",
    "PartitionId",
    "Index",
    "ApiKey",
    "NodeId",
    "BrokerId",
    "ResourceType",
}
IDENTITY = NAMES | NUMBERS
# Ids of a broker's own, as they are where there is none.
NONE = {"SessionId": 0, "ProducerId": -1, "ClusterId": None}
# An id that a broker made up, of a topic.
RANDOM = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}")


class Saved:
    """A value of an earlier answer of the same side."""

    def __init__(self, name):
        self.name = name


class Side:
    """One of the two, as one case meets it."""

    def __init__(self, address, client_id="judge"):
        self.connection, self.saved, self.own = (
            Connection(address, client_id),
            {},
            uuid.uuid4().hex[:8] + ".",
        )
        self.port = int(address.rsplit(":", 1)[1])
        self.known = {}

    def outward(self, value):
        if isinstance(value, Saved):
            return self.saved[value.name]
        if isinstance(value, str):
            return value.replace("~", self.own)
        if isinstance(value, dict):
            return {k: self.outward(v) for k, v in value.items()}
        return [self.outward(v) for v in value] if isinstance(value, list) else value

    def inward(self, value, key=""):
        if isinstance(value, dict):
            return {
                k: self.inward(v, k) for k, v in value.items() if not k.startswith("ThrottleTime")
            }
        if isinstance(value, list):
            out = [self.inward(v, key) for v in value]
            if out and isinstance(out[0], dict):
                out.sort(key=lambda x: repr([(k, v) for k, v in x.items() if k in IDENTITY]))
            return out
        if key.endswith("ErrorMessage"):
            return value if not value else "(a message)"
        if key == "Port":
            return "(its port)" if value == self.port else value
        if key == "Records" and value:
            return whole(value)
        if value != NONE.get(key, value):
            return f"(its {key})"
        if isinstance(value, str):
            value = self.known.get(value, value)
            return "(an id)" if RANDOM.fullmatch(value) else value.replace(self.own, "~")
        return value

    def know(self, value, name):
        self.known[value] = f"({name})"


class Ask:
    """One request, in one version or in each of several."""

    def __init__(self, api, version, body, save=None, only=None, patient=True):
        self.api, self.body, self.save, self.only, self.patient = (
            api,
            body,
            save or {},
            only,
            patient,
        )
        self.versions = (
            [version]
            if isinstance(version, int)
            else list(versions(api) if version is None else version)
        )

    def run(self, side):
        out = {}
        for version in self.versions:
            body, end = side.outward(self.body), time.monotonic() + 20
            while True:
                answer = side.connection.ask(self.api, version, body)
                if not self.patient or not (codes(answer) & LATER) or time.monotonic() > end:
                    break
                time.sleep(0.05)
            if answer != CLOSED:
                for name, field in self.save.items():
                    side.saved[name] = find(answer, field)
                    side.know(side.saved[name], name)
            answer = side.inward(answer)
            out[f"{self.api} v{version}"] = (
                self.only(answer) if self.only and answer != CLOSED else answer
            )
        return out


def whole(records):
    """The whole batches of a fetch: Kafka cuts the last one wherever the limit falls."""
    end = 0
    while len(records) >= end + 12:
        size = 12 + int.from_bytes(records[end + 8 : end + 12], "big")
        if len(records) < end + size:
            break
        end += size
    return records[:end]


def codes(answer):
    """All error codes of an answer."""
    if isinstance(answer, dict):
        out = {v for k, v in answer.items() if k == "ErrorCode"}
        return out.union(*(codes(v) for v in answer.values()))
    return set().union(*map(codes, answer)) if isinstance(answer, list) else set()


def find(answer, field):
    """The first value of a field, wherever it stands."""
    if isinstance(answer, dict):
        if field in answer:
            return answer[field]
        answer = list(answer.values())
    found = [find(v, field) for v in answer] if isinstance(answer, list) else []
    return next((f for f in found if f is not None), None)


class Do:
    """What a case does on each side without comparing it."""

    def __init__(self, what):
        self.what = what

    def run(self, side):
        self.what(side)
        return {}


class Play:
    """A scene of several connections: `what(side)` gives named answers, which are compared."""

    def __init__(self, what):
        self.what = what

    def run(self, side):
        return {name: side.inward(answer) for name, answer in self.what(side).items()}


def ask(api, version=None, /, save=None, only=None, patient=True, **body):
    return Ask(api, version, body, save, only, patient)


def kept_topic(name, partitions=1, **configs):
    """A topic for records of 1970, which a retention check during the test would delete."""
    return topic(name, partitions, retention_ms=-1, **configs)


def topic(name, partitions=1, **configs):
    """Makes a topic and waits until the broker leads it."""

    def make(side):
        own = side.outward(name)
        settings = [{"Name": k.replace("_", "."), "Value": str(v)} for k, v in configs.items()]
        one = {
            "Name": own,
            "NumPartitions": partitions,
            "ReplicationFactor": 1,
            "Configs": settings,
        }
        made = side.connection.ask("CreateTopics", 7, {"Topics": [one], "TimeoutMs": 30000})
        assert codes(made) == {0}, made
        answer = leads(side, own, partitions)
        side.saved[name] = answer["Topics"][0]["TopicId"]
        side.know(side.saved[name], f"id of {name}")

    return Do(make)


def leads(side, own, partitions):
    end = time.monotonic() + 30
    while True:
        answer = side.connection.ask(
            "Metadata", 12, {"Topics": [{"Name": own}], "AllowAutoTopicCreation": False}
        )
        found = answer["Topics"][0]["Partitions"]
        if (
            codes(answer) == {0}
            and len(found) == partitions
            and all(p["LeaderId"] >= 0 for p in found)
        ):
            return answer
        assert time.monotonic() < end, answer
        time.sleep(0.02)


def gone(name):
    """Waits until the broker does not know the topic any more."""

    def wait(side):
        end = time.monotonic() + 30
        while 3 not in codes(
            side.connection.ask(
                "Metadata",
                12,
                {"Topics": [{"Name": side.outward(name)}], "AllowAutoTopicCreation": False},
            )
        ):
            assert time.monotonic() < end
            time.sleep(0.02)

    return Do(wait)


def batch(values, first_ms=1000, step_ms=1000, keys=True, **producer):
    """An uncompressed batch; its records are a step apart in time."""
    from kafka.record.memory_records import MemoryRecordsBuilder

    b = MemoryRecordsBuilder(magic=2, compression_type=0, batch_size=1 << 24, **producer)
    for i, value in enumerate(values):
        key = b"%d" % i if keys else None
        b.append(timestamp=first_ms + i * step_ms, key=key, value=value, headers=[])
    b.close()
    return bytes(b.buffer())


def records(name, values, partition=0, **times):
    """Writes one batch."""

    def write(side):
        data = [
            {
                "Name": side.outward(name),
                "PartitionData": [{"Index": partition, "Records": batch(values, **times)}],
            }
        ]
        request, end = {"Acks": -1, "TimeoutMs": 30000, "TopicData": data}, time.monotonic() + 30
        # Kafka tells of a partition before it has made its log. What it refuses is not appended.
        while (told := codes(answer := side.connection.ask("Produce", 12, request))) != {0}:
            assert told <= LATER | {3} and time.monotonic() < end, answer
            time.sleep(0.02)

    return Do(write)


def differences(kafka, ours, path=""):
    """(path, Kafka's, ours) of every difference."""
    if isinstance(kafka, dict) and isinstance(ours, dict):
        keys = [*kafka, *(k for k in ours if k not in kafka)]
        return [
            d
            for k in keys
            for d in differences(
                kafka.get(k, "(none)"), ours.get(k, "(none)"), f"{path}.{k}" if path else k
            )
        ]
    if isinstance(kafka, list) and isinstance(ours, list) and len(kafka) == len(ours):
        return [
            d
            for i, (k, o) in enumerate(zip(kafka, ours))
            for d in differences(k, o, f"{path}[{i}]")
        ]
    # Kafka says null or nothing, as it comes; ours is never an empty text where Kafka's is null.
    said_more = path.endswith("ErrorMessage") and (
        not kafka and ours == "(a message)" or kafka == "" and ours is None
    )
    return [] if said_more or kafka == ours and type(kafka) is type(ours) else [(path, kafka, ours)]


def with_wanted(case):
    """A case's steps and wanted differences: a row of a table is a list, or both."""
    return case if isinstance(case, tuple) else (case, {})


def judge(addresses, steps, wanted=None):
    """Runs the steps on both sides, and fails with every difference that is not wanted."""
    sides = [Side(a) for a in addresses]
    wanted, seen, wrong = wanted or {}, set(), {}
    try:
        for at, step in enumerate(steps):
            kafka, ours = (step.run(s) for s in sides)
            for path, a, b in differences(kafka, ours):
                why = [w for w in wanted if re.search(w, path)]
                seen.update(why)
                if not why:
                    request, version, rest = re.fullmatch(
                        r"(\w+) v(\d+)(.*)", path, re.DOTALL
                    ).groups()
                    what = (
                        f"step {at}, {request}{rest}:\n    Kafka {a!r:.500}\n    ours  {b!r:.500}"
                    )
                    wrong.setdefault(what, []).append(version)
    finally:
        for s in sides:
            s.connection.close()
    assert not wrong, "\n".join(f"{what}\n    version {', '.join(v)}" for what, v in wrong.items())
    assert seen == set(wanted), f"no longer different, take it out: {set(wanted) - seen}"


def with_groups(address):
    """Waits until the broker coordinates groups; the first question for one makes their topic."""
    connection = Connection(address)
    until(
        lambda: codes(connection.ask("FindCoordinator", 4, {"CoordinatorKeys": ["judge"]})) == {0}
    )
    until(
        lambda: (
            codes(
                connection.ask(
                    "Heartbeat", 4, {"GroupId": "judge", "GenerationId": 1, "MemberId": "m"}
                )
            )
            == {25}
        )
    )
    connection.close()


@pytest.fixture(scope="session")
def both(request, tmp_path_factory):
    """The addresses of an Apache Kafka and of a node of ours that are set up alike."""
    kafka = os.environ.get("KAFKA")
    if kafka is None:
        node = request.getfixturevalue("kafka_node")
        node.start(request.getfixturevalue("jvm"))
        kafka = node.address
    alike = [
        "node.id=1",
        "offsets.topic.num.partitions=5",
        "group.initial.rebalance.delay.ms=0",
        "wellhead.group.gather.ms=0",
    ]
    ours = Server(tmp_path_factory.mktemp("judged") / "data", [a for s in alike for a in ("-c", s)])
    with_groups(kafka)
    with_groups(ours.address)
    yield kafka, ours.address
    ours.stop()
