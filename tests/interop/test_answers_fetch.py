"""Fetch: this node answers what Apache Kafka answers, in each version, with and without a session.
judge.py has the rules."""

import pytest
from judge import Saved, ask, both, gone, judge, records, kept_topic as topic, with_wanted

LOG = [b"x" * 100, b"y" * 100]


def fetch(*asked, version=range(4, 19), **more):
    """Fetch of (topic, partition, offset[, bytes[, leader epoch]]), in this order."""
    topics = []
    for name, partition, offset, *rest in asked:
        one = {
            "Partition": partition,
            "FetchOffset": offset,
            "PartitionMaxBytes": rest[0] if rest else 1 << 20,
            "CurrentLeaderEpoch": rest[1] if rest[1:] else -1,
        }
        if not topics or topics[-1]["Topic"] != name:
            topics.append(
                {
                    "Topic": name,
                    "TopicId": (
                        Saved(name)
                        if name in ("~a", "~b")
                        else "00000000-0000-0000-0000-000000000009"
                    ),
                    "Partitions": [],
                }
            )
        topics[-1]["Partitions"].append(one)
    return ask("Fetch", version, **{"MaxWaitMs": 0, "MinBytes": 1, "Topics": topics, **more})


def forget(name, *partitions):
    return [{"Topic": name, "TopicId": Saved(name), "Partitions": list(partitions)}]


START = [
    topic("~a", 2),
    topic("~b"),
    records("~a", LOG),
    records("~a", LOG),
    records("~a", LOG, partition=1),
    records("~b", LOG),
]

CASES = {
    "from each offset": [*START, *(fetch(("~a", 0, o)) for o in (0, 1, 2, 3, 4, 5, -1, 1 << 62))],
    "limits": [
        *START,
        *(
            fetch(("~a", 0, 0, each), ("~a", 1, 0, each), ("~b", 0, 0, each), MaxBytes=all_)
            for each in (0, 1, 300, 400, 1 << 20)
            for all_ in (0, 1, 300, 400, 700, 1 << 20)
        ),
    ],
    "a record above every limit": [
        topic("~a"),
        records("~a", [b"z" * 5000]),
        records("~a", LOG),
        *(
            fetch(("~a", 0, 0, each), MaxBytes=all_)
            for each in (0, 1, 5000, 5300)
            for all_ in (0, 1, 5000, 5300)
        ),
    ],
    "the least bytes": [
        *START,
        *(fetch(("~a", 0, 0), MinBytes=n, MaxWaitMs=1) for n in (0, 1, -1, 100000, 1 << 30)),
    ],
    "mistakes": [
        *START,
        fetch(("~a", 7, 0)),
        fetch(("~a", -1, 0)),
        fetch(("~no", 0, 0)),
        fetch(("~no", 0, 0), ("~a", 0, 0)),
        fetch(("~a", 0, 0, 1000, 0)),
        fetch(("~a", 0, 0, 1000, 5)),
        fetch(("~a", 0, 0, 1000, -7)),
        fetch(("~a", 0, 0), ("~a", 0, 1)),
        fetch(),
        fetch(("~a", 0, 0), IsolationLevel=1),
        fetch(("~a", 0, 0), MaxWaitMs=-1),
        fetch(("~a", 0, 9), ("~b", 0, 0)),
    ],
    "sessions": [
        *START,
        *(
            step
            for v in (7, 12, 13, 18)
            for step in (
                fetch(
                    ("~a", 0, 0), ("~a", 1, 0), version=v, SessionEpoch=0, save={"s": "SessionId"}
                ),
                fetch(version=v, SessionId=Saved("s"), SessionEpoch=1),
                fetch(("~a", 0, 4), ("~a", 1, 2), version=v, SessionId=Saved("s"), SessionEpoch=2),
                fetch(version=v, SessionId=Saved("s"), SessionEpoch=3),
                fetch(
                    ("~b", 0, 0),
                    version=v,
                    SessionId=Saved("s"),
                    SessionEpoch=4,
                    ForgottenTopicsData=forget("~a", 0),
                ),
                fetch(version=v, SessionId=Saved("s"), SessionEpoch=4),
                fetch(version=v, SessionId=Saved("s"), SessionEpoch=9),
                fetch(version=12 if v > 12 else 13, SessionId=Saved("s"), SessionEpoch=5),
                fetch(
                    version=v,
                    SessionId=Saved("s"),
                    SessionEpoch=5,
                    ForgottenTopicsData=[*forget("~a", 1), *forget("~b", 0)],
                ),
                fetch(version=v, SessionId=Saved("s"), SessionEpoch=6),
                fetch(("~a", 0, 0), version=v, SessionEpoch=-1),
                fetch(("~a", 0, 0), version=v, SessionEpoch=-5),
                fetch(("~a", 0, 0), version=v, SessionEpoch=3),
                fetch(("~a", 0, 0), version=v, SessionId=12345, SessionEpoch=-1),
                fetch(("~a", 0, 0), version=v, SessionId=12345, SessionEpoch=1),
                fetch(
                    ("~no", 0, 0), ("~a", 9, 0), version=v, SessionEpoch=0, save={"t": "SessionId"}
                ),
                fetch(version=v, SessionId=Saved("t"), SessionEpoch=1),
            )
        ),
    ],
    "a session whose topic is deleted": [
        *START,
        fetch(("~a", 0, 4), ("~b", 0, 2), version=13, SessionEpoch=0, save={"s": "SessionId"}),
        fetch(("~a", 0, 4), ("~b", 0, 2), version=12, SessionEpoch=0, save={"t": "SessionId"}),
        ask("DeleteTopics", 5, TopicNames=["~b"], TimeoutMs=30000),
        gone("~b"),
        fetch(version=13, SessionId=Saved("s"), SessionEpoch=1),
        fetch(version=12, SessionId=Saved("t"), SessionEpoch=1),
        fetch(version=13, SessionId=Saved("s"), SessionEpoch=2),
    ],
}


@pytest.mark.parametrize("case", CASES)
def test_fetch(both, case):
    judge(both, *with_wanted(CASES[case]))
