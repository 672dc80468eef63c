"""Requests about topics and their records: this node answers what Apache Kafka answers. judge.py
has the rules of the comparison."""

import pytest
from judge import Saved, ask, both, gone, judge, records, kept_topic as topic, with_wanted


def new(name, partitions=1, factor=1, **more):
    return {"Name": name, "NumPartitions": partitions, "ReplicationFactor": factor, **more}


def create(*topics, version=7, **more):
    return ask(
        "CreateTopics", version, Topics=list(topics), TimeoutMs=30000, only=without_configs, **more
    )


def without_configs(answer):
    """Values and sources of settings are compared by DescribeConfigs."""
    for t in answer["Topics"]:
        t.pop("Configs", None)
    return answer


def placed(name, *replicas):
    return new(
        name, -1, -1, Assignments=[{"PartitionIndex": i, "BrokerIds": b} for i, b in replicas]
    )


def delete(*topics, version=6):
    if version < 6:
        return ask("DeleteTopics", version, TopicNames=list(topics), TimeoutMs=30000)
    return ask(
        "DeleteTopics",
        version,
        Topics=[
            {"Name": None, "TopicId": t} if isinstance(t, Saved) else {"Name": t} for t in topics
        ],
        TimeoutMs=30000,
    )


def grow(*topics, **more):
    return ask(
        "CreatePartitions",
        None,
        Topics=[{"Name": n, "Count": c, "Assignments": a} for n, c, a in topics],
        TimeoutMs=30000,
        **more,
    )


def offsets(name, *asked, version=None, **more):
    """ListOffsets for (partition, timestamp[, leader epoch])."""
    partitions = [
        {"PartitionIndex": p, "Timestamp": t, "CurrentLeaderEpoch": (e or [-1])[0]}
        for p, t, *e in asked
    ]
    return ask(
        "ListOffsets",
        version,
        Topics=[{"Name": name, "Partitions": partitions}],
        **{"ReplicaId": -1, "TimeoutMs": 1000, **more},
    )


def epochs(name, *asked):
    partitions = [{"Partition": p, "CurrentLeaderEpoch": c, "LeaderEpoch": e} for p, c, e in asked]
    return ask(
        "OffsetForLeaderEpoch",
        None,
        ReplicaId=-1,
        Topics=[{"Topic": name, "Partitions": partitions}],
    )


def drop(name, *asked, version=None):
    return ask(
        "DeleteRecords",
        version,
        Topics=[
            {"Name": name, "Partitions": [{"PartitionIndex": p, "Offset": o} for p, o in asked]}
        ],
        TimeoutMs=5000,
    )


def metadata(*topics, version=range(4, 14), **more):
    """Before version 4 nobody can say that the topic is not to be made."""
    return ask(
        "Metadata",
        version,
        Topics=[{"Name": t} for t in topics],
        AllowAutoTopicCreation=False,
        only=lambda a: a["Topics"],
        **more,
    )


CASES = {
    "create, in each version": [create(new(f"~v{v}", 2), version=v) for v in range(2, 8)],
    "create what is there": [topic("~a"), create(new("~a")), create(new("~a", 0, 0), new("~b"))],
    "create a name twice": [
        create(new("~a"), new("~b"), new("~a")),
        create(new("~a")),
        create(new("~c"), new("~c"), new("~c")),
    ],
    "create bad names": [
        create(*(new(n) for n in ("", ".", "..", "a b", "ä", "x" * 250, "a/b", "a:b", "\0")))
    ],
    "create internal names": [
        create(new("__cluster_metadata")),
        create(new("~a"), new("__cluster_metadata"), new("__cluster_metadata")),
    ],
    "create names that collide": [
        topic("~a.b"),
        create(new("~a_b"), new("~a_c")),
        create(new("~a.b")),
    ],
    "create with odd numbers": [
        create(
            *(
                new(f"~{i}", p, f)
                for i, (p, f) in enumerate(
                    [
                        (0, 1),
                        (-1, 1),
                        (-2, 1),
                        (1, 0),
                        (1, -1),
                        (1, -2),
                        (1, 2),
                        (-1, -1),
                        (0, 0),
                        (1, 32767),
                    ]
                )
            )
        )
    ],
    "create too many partitions": [
        create(new("~a", 10001)),
        create(new("~b", 6000), new("~c", 6000), ValidateOnly=True),
        create(new("~d", 10000), ValidateOnly=True),
        create(new("~e", 9999), new("~f", 2), ValidateOnly=True),
    ],
    "create with assignments": [
        create(placed("~a", (0, [1]), (1, [1]))),
        create(placed("~b", (0, [1, 1]))),
        create(placed("~c", (0, []))),
        create(placed("~d", (0, [2]))),
        create(placed("~e", (0, [1]), (0, [1]))),
        create(placed("~f", (1, [1]))),
        create(placed("~g", (0, [1]), (2, [1]))),
        create(placed("~h", (-1, [1]))),
        create({**placed("~i", (0, [1])), "NumPartitions": 1}),
        create({**placed("~j", (0, [1])), "ReplicationFactor": 1}),
        create(placed("~k", (0, [1, 2]), (1, [1]))),
    ],
    "create with settings": [
        create(new("~a", Configs=[{"Name": "no.such", "Value": "1"}])),
        create(new("~b", Configs=[{"Name": "retention.ms", "Value": "x"}])),
        create(new("~c", Configs=[{"Name": "retention.ms", "Value": None}])),
        create(
            new(
                "~d",
                Configs=[
                    {"Name": "retention.ms", "Value": "1"},
                    {"Name": "retention.ms", "Value": "2"},
                ],
            )
        ),
        create(new("~e", Configs=[{"Name": "", "Value": ""}])),
        create(new("~f", Configs=[{"Name": "cleanup.policy", "Value": ""}])),
        create(new("~g", Configs=[{"Name": "retention.ms", "Value": " 5 "}])),
    ],
    "create nothing": [create(), create(ValidateOnly=True)],
    "create, only looked at": (
        [create(new("~a"), ValidateOnly=True), metadata("~a", version=12)],
        {"CreateTopics.*TopicId": "what was not made has no id; Kafka makes one up"},
    ),
    "create names that collide in one request": (
        [create(new("~a.b"), new("~a_b"))],
        {"CreateTopics v7.Topics.1.": "Kafka makes both, and nobody can make either of them again"},
    ),
    "create without time": (
        [ask("CreateTopics", 7, Topics=[new("~a")], TimeoutMs=0, only=without_configs)],
        {"CreateTopics": "Kafka says that it timed out; ours says what became of it"},
    ),
    "delete, in each version": [
        s for v in range(1, 7) for s in (topic(f"~v{v}"), delete(f"~v{v}", "~not", version=v))
    ],
    "delete a name twice": [
        topic("~a"),
        topic("~b"),
        delete("~a", "~b", "~a"),
        metadata("~a", version=12),
        delete("~no", "~no"),
        delete("~a", "~a", "~a", version=5),
    ],
    "delete an id twice": [
        topic("~a"),
        delete(Saved("~a"), Saved("~a")),
        metadata("~a", version=12),
        delete("~a", Saved("~a")),
        metadata("~a", version=12),
    ],
    "delete by id": [topic("~a"), delete(Saved("~a")), gone("~a"), delete(Saved("~a"))],
    "delete by name and id, by neither": [
        topic("~a"),
        ask("DeleteTopics", 6, Topics=[{"Name": "~a", "TopicId": Saved("~a")}], TimeoutMs=30000),
        ask("DeleteTopics", 6, Topics=[{"Name": None}], TimeoutMs=30000),
        ask("DeleteTopics", 6, Topics=[{"Name": None}, {"Name": None}], TimeoutMs=30000),
    ],
    "delete bad names, nothing": [
        delete("", "a b", "x" * 300),
        delete("__cluster_metadata"),
        delete(),
        delete(version=1),
    ],
    "grow": [
        topic("~a", 2),
        grow(("~a", 2, None), ("~no", 3, None)),
        grow(("~a", 1, None)),
        grow(("~a", 0, None)),
        grow(("~a", -1, None)),
        grow(("", 1, None)),
    ],
    "grow a name twice": [
        topic("~a"),
        topic("~b"),
        grow(("~a", 2, None), ("~b", 2, None), ("~a", 3, None), ValidateOnly=True),
        grow(("~no", 2, None), ("~no", 2, None)),
    ],
    "grow too much": [topic("~a"), topic("~b"), grow(("~a", 6001, None), ValidateOnly=True)],
    "grow with assignments": [
        topic("~a"),
        grow(("~a", 3, [{"BrokerIds": [1]}])),
        grow(("~a", 2, [{"BrokerIds": [2]}])),
        grow(("~a", 2, [{"BrokerIds": []}])),
        grow(("~a", 2, [{"BrokerIds": [1, 1]}])),
        grow(("~a", 2, [])),
        grow(("~a", 3, [{"BrokerIds": [1]}, {"BrokerIds": [1]}]), ValidateOnly=True),
    ],
    "metadata of odd names": [
        topic("~a", 2),
        metadata("~a", "~no", "", "a b", "x" * 250, "."),
        metadata("~a", "~a"),
        metadata("__cluster_metadata"),
    ],
    "metadata by id": [
        topic("~a"),
        *(
            ask(
                "Metadata",
                v,
                Topics=[
                    {"TopicId": Saved("~a"), "Name": None},
                    {"TopicId": "00000000-0000-0000-0000-000000000009", "Name": None},
                ],
                only=lambda a: a["Topics"],
            )
            for v in (12, 13)
        ),
        ask(
            "Metadata",
            12,
            Topics=[{"TopicId": Saved("~a"), "Name": "~b"}],
            only=lambda a: a["Topics"],
        ),
        ask(
            "Metadata",
            [10, 11],
            Topics=[{"TopicId": Saved("~a"), "Name": None}],
            only=lambda a: a["Topics"],
        ),
        ask(
            "Metadata",
            [10, 11],
            Topics=[{"TopicId": Saved("~a"), "Name": "~a"}],
            only=lambda a: a["Topics"],
        ),
    ],
    "metadata with operations": [
        topic("~a"),
        metadata(
            "~a", IncludeTopicAuthorizedOperations=True, IncludeClusterAuthorizedOperations=True
        ),
    ],
    "describe partitions": [
        topic("~a", 3),
        topic("~b", 2),
        *(
            ask(
                "DescribeTopicPartitions",
                0,
                Topics=[{"Name": n} for n in names],
                ResponsePartitionLimit=limit,
                Cursor=cursor,
            )
            for names in (["~a", "~b"], ["~b", "~a"], ["~a", "~a"], ["~no", "~a"])
            for limit in (2000, 4, 3, 1, 0, -1)
            for cursor in (
                None,
                {"TopicName": "~a", "PartitionIndex": 1},
                {"TopicName": "~a", "PartitionIndex": 9},
                {"TopicName": "~b", "PartitionIndex": 0},
                {"TopicName": "~aa", "PartitionIndex": 0},
                {"TopicName": "~a", "PartitionIndex": -1},
            )
        ),
    ],
    "offsets of an empty partition": [
        topic("~a", 2),
        *(offsets("~a", (0, t)) for t in (0, 1, -1, -2, -3, -4, -5, -6, -7, -100, 1 << 62)),
    ],
    "offsets of records": [
        topic("~a"),
        records("~a", [b"1", b"2", b"3"]),
        *(offsets("~a", (0, t)) for t in (0, 1000, 1001, 3000, 3001, -1, -2, -3, -4, -5, -6, -7)),
    ],
    "offsets, mistakes": [
        topic("~a"),
        offsets("~a", (0, -1), (0, -2)),
        offsets("~a", (1, -1), (-1, -1)),
        offsets("~no", (0, -1)),
        offsets("", (0, -1)),
        offsets("~a", (0, -1, 0), (1, -1, 0)),
        offsets("~a", (0, -1, 7)),
        offsets("~a", (0, -1), IsolationLevel=1),
        offsets("~a", (0, -1), ReplicaId=-2),
        offsets("~a", (0, -1), ReplicaId=5),
        offsets("~a", (0, -1), TimeoutMs=0),
        ask("ListOffsets", None, ReplicaId=-1, Topics=[]),
    ],
    "epochs of a partition that was never written to": [
        topic("~a"),
        *(epochs("~a", (0, c, e)) for c in (-1, 0, 1) for e in (-1, 0, 1, 100)),
    ],
    "epochs of records": [
        topic("~a"),
        records("~a", [b"1", b"2"]),
        *(epochs("~a", (0, c, e)) for c in (-1, 0, 1) for e in (-1, 0, 1, 100)),
    ],
    "epochs, mistakes": [
        topic("~a"),
        epochs("~a", (1, -1, 0), (-1, -1, 0)),
        epochs("~no", (0, -1, 0)),
        epochs("~a", (0, -1, 0), (0, -1, 5)),
        epochs("~a"),
    ],
    "epochs after a deletion of all": [
        topic("~a"),
        records("~a", [b"1", b"2"]),
        drop("~a", (0, -1), version=2),
        *(epochs("~a", (0, -1, e)) for e in (-1, 0, 1)),
    ],
    "delete records": [
        topic("~a"),
        records("~a", [b"1", b"2", b"3"]),
        *(drop("~a", (0, o)) for o in (1, 0, -2, 4, -1, -1, 3, 2, 1 << 62)),
    ],
    "delete records, mistakes": [
        topic("~a"),
        drop("~a", (1, 0), (-1, 0)),
        drop("~no", (0, 0)),
        drop("", (0, 0)),
        drop("~a", (0, 0), (0, 0)),
        drop("~a", (0, -1)),
        drop("~a"),
        ask("DeleteRecords", None, Topics=[], TimeoutMs=100),
    ],
    "delete records under each clean-up policy": [
        s
        for i, policy in enumerate(("", "compact", "compact,delete", "delete"))
        for s in (
            topic(f"~{i}", cleanup_policy=policy),
            records(f"~{i}", [b"1", b"2"]),
            drop(f"~{i}", (0, 1), version=2),
            offsets(f"~{i}", (0, -2), version=7),
        )
    ],
}


@pytest.mark.parametrize("case", CASES)
def test_topics(both, case):
    judge(both, *with_wanted(CASES[case]))
