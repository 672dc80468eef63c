"""Transaction APIs: the responses equal Apache Kafka's. judge.py has the rules."""

import time
from collections.abc import Iterable
from typing import Any

import pytest
from conftest import until
from judge import Ask, Do, Saved, Side, ask, batch, codes, find, gone, judge, kept_topic
from judge import both as both
from judge import records, with_wanted

Json = dict[str, Any]
Versions = int | Iterable[int] | None
CONCURRENT_TRANSACTIONS = 51
PRODUCER_ID = Saved("producer")
# After older records, a marker would roll the segment, and Kafka fetches one segment at a time.
NOW_MS = int(time.time() * 1000)


def producer(epoch: int, **changes: Any) -> Json:
    return {"TransactionalId": "~t", "ProducerId": PRODUCER_ID, "ProducerEpoch": epoch} | changes


def init(version: Versions = 5, **changes: Any) -> Ask:
    body = {"TransactionalId": "~t", "TransactionTimeoutMs": 60000} | changes
    return ask("InitProducerId", version, **body)


def add(version: Versions, *partitions: int, epoch: int = 0, **changes: Any) -> Ask:
    body = producer(epoch, Topics=[{"Name": "~a", "Partitions": list(partitions)}]) | changes
    return ask("AddPartitionsToTxn", version, **{f"V3AndBelow{k}": v for k, v in body.items()})


def verify(*partitions: int, epoch: int = 0, only: bool = True) -> Ask:
    topics = [{"Name": "~a", "Partitions": list(partitions)}]
    body = producer(epoch, Topics=topics, VerifyOnly=only)
    return ask("AddPartitionsToTxn", [4, 5], Transactions=[body])


def add_offsets(version: Versions, epoch: int = 0, **changes: Any) -> Ask:
    return ask("AddOffsetsToTxn", version, **producer(epoch, GroupId="~g", **changes))


def end(version: Versions, commit: bool, epoch: int = 0, **changes: Any) -> Ask:
    return ask("EndTxn", version, **producer(epoch, Committed=commit, **changes))


class Produce:
    """Sends one record with the producer id that each side has assigned."""

    def __init__(
        self,
        version: Versions,
        sequence: int = 0,
        epoch: int = 0,
        plain: bool = False,
        **changes: Any,
    ) -> None:
        self.version = version
        self.header = {
            "base_sequence": sequence,
            "producer_epoch": epoch,
            "transactional": not plain,
        }
        self.body = {"TransactionalId": "~t", "Acks": -1, "TimeoutMs": 30000} | changes

    def run(self, side: Side) -> Json:
        data = batch([b"v"], NOW_MS, producer_id=side.saved["producer"], **self.header)
        topic = {"Name": "~a", "TopicId": Saved("~a"), "PartitionData": [{"Records": data}]}
        only = fields("ErrorCode", "BaseOffset")
        return ask("Produce", self.version, only=only, TopicData=[topic], **self.body).run(side)


def offsets(offset: int, name: str = "~a", **changes: Any) -> list[Json]:
    return [{"Name": name, "Partitions": [{"CommittedOffset": offset} | changes]}]


def commit_offset(version: Versions, offset: int = 1, epoch: int = 0, **changes: Any) -> Ask:
    body = producer(epoch, GroupId="~g", Topics=offsets(offset)) | changes
    return ask("TxnOffsetCommit", version, **body)


def marker(version: Versions, epoch: int, name: str = "~a", **changes: Any) -> Ask:
    topics = [{"Name": name, "PartitionIndexes": [0]}]
    body = {"ProducerId": PRODUCER_ID, "ProducerEpoch": epoch, "Topics": topics} | changes
    return ask("WriteTxnMarkers", version, Markers=[body])


def listing(version: Versions = None, **filters: Any) -> Ask:
    """Ignores the ids of other tests."""

    def own(response: Json) -> Json:
        states = [s for s in response["TransactionStates"] if s["TransactionalId"] == "~t"]
        return response | {"TransactionStates": states}

    return ask("ListTransactions", version, only=own, **filters)


def fields(*names: str) -> Any:
    return lambda response: {name: find(response, name) for name in names}


def wait_for_markers(side: Side) -> None:
    def state() -> str:
        body = side.outward({"TransactionalIds": ["~t"]})
        return find(side.connection.ask("DescribeTransactions", 0, body), "TransactionState")

    until(lambda: state().startswith("Complete"))


def fence(side: Side) -> None:
    """Kafka makes the client retry until the abort is complete, while Wellhead holds it."""
    until(lambda: CONCURRENT_TRANSACTIONS not in codes(init().run(side)))


SETUP = [
    kept_topic("~a", 2),
    records("~a", [b"plain"], first_ms=NOW_MS),
    ask("FindCoordinator", 4, CoordinatorKeys=["~t"], KeyType=1),
    init(save={"producer": "ProducerId"}),
]
COMPLETE = Do(wait_for_markers)
PARTITION = {"Name": "~a", "PartitionIndexes": [0]}
STATE = [
    ask(
        "DescribeTransactions",
        0,
        only=fields(
            "ErrorCode", "TransactionState", "TransactionTimeoutMs", "ProducerEpoch", "Topic"
        ),
        TransactionalIds=["~t"],
    ),
    ask(
        "DescribeProducers",
        0,
        only=fields("ProducerEpoch", "LastSequence", "CurrentTxnStartOffset"),
        Topics=[PARTITION],
    ),
    ask(
        "Fetch",
        [4, 12],
        only=fields("HighWatermark", "LastStableOffset", "AbortedTransactions"),
        IsolationLevel=1,
        Topics=[{"Topic": "~a", "Partitions": [{"PartitionMaxBytes": 1 << 20}]}],
    ),
    ask(
        "ListOffsets",
        [2, 7],
        ReplicaId=-1,
        IsolationLevel=1,
        Topics=[{"Name": "~a", "Partitions": [{"Timestamp": -1}]}],
    ),
]
OFFSETS = [
    ask("OffsetFetch", range(7, 10), RequireStable=stable, Groups=[group], **group)
    for group in ({"GroupId": "~g", "Topics": topics} for topics in ([PARTITION], None))
    for stable in (False, True)
]
V1 = range(3, 12)

CASES = {
    "version 1": [
        *STATE,
        add(range(4), 0),
        Produce(V1),
        Produce(9, 1, plain=True),
        Produce(9, 5),
        *STATE,
        end(3, True),
        COMPLETE,
        end(range(5), True),
        end(range(5), False),
        *STATE,
        Produce(V1, 1),
        add(3, 0),
        Produce(9, 1),
        end(3, False),
        COMPLETE,
        end(range(5), False),
        end(range(5), True),
        *STATE,
    ],
    "version 2": [
        Produce(12, 3),
        Produce([12, 13]),
        *STATE,
        end(5, True),
        COMPLETE,
        end(5, True),
        end(5, False),
        *STATE,
        Produce(12, 1),
        Produce(12, 1, epoch=1),
        Produce(12, epoch=1),
        end(5, False, 1),
        COMPLETE,
        end(5, False, 1),
        *STATE,
    ],
    "a commit after an abort": (
        [Produce(12), Do(end(5, False).run), COMPLETE, end(5, True)],
        {"EndTxn v5.ErrorCode": "PRODUCER_FENCED, as the abort may be a timeout (KAFKA-20785)"},
    ),
    "an empty transaction": [
        end(None, True),
        end(range(5), False),
        end(5, False),
        COMPLETE,
        *STATE,
        end(5, True, 1),
    ],
    "a partition that was not added": [
        Produce(V1),
        commit_offset(range(5)),
        verify(0),
        add(3, 1),
        Produce(V1),
        verify(0, 1),
        verify(0, only=False),
        Produce(11),
    ],
    "unknown ids and partitions": [
        add(range(4), 0, 9),
        add(3, 0, ProducerId=1 << 40),
        end(None, True, ProducerId=1 << 40),
        Produce([9, 12], TransactionalId=None),
        *(
            step
            for wrong in ({"TransactionalId": "~unknown"}, {"TransactionalId": ""})
            for step in (
                add(3, 0, **wrong),
                add_offsets(3, **wrong),
                end(None, True, **wrong),
                Produce([9, 12], **wrong),
                commit_offset([3, 5], **wrong),
            )
        ),
        *(init(None, TransactionTimeoutMs=ms) for ms in (0, -1, 900001)),
    ],
    "a fenced producer": [
        add(3, 0),
        Produce(9),
        Do(fence),
        *STATE,
        add(range(4), 0),
        verify(0),
        add_offsets(None),
        Produce(range(3, 14), 1),
        commit_offset(None),
        end(None, True),
        init(range(3, 6), **producer(0)),
    ],
    "an epoch bump": [
        init(**producer(0)),
        init(**producer(0)),
        Produce([9, 12]),
        Produce([9, 12], epoch=7),
        init(**producer(7)),
        init(None),
    ],
    "offsets": [
        add_offsets(None),
        commit_offset(None, 1),
        *OFFSETS,
        end(3, True),
        COMPLETE,
        *OFFSETS,
        commit_offset(5, 2),
        *OFFSETS,
        end(5, False),
        COMPLETE,
        *OFFSETS,
        commit_offset(5, 3, epoch=1),
        ask("OffsetCommit", 8, GroupId="~g", Topics=offsets(4)),
        *OFFSETS,
        end(5, True, 1),
        COMPLETE,
        *OFFSETS,
    ],
    "invalid offsets": [
        add_offsets(3),
        commit_offset(range(3, 6), GenerationId=1, MemberId="m"),
        commit_offset(None, Topics=offsets(1, "~unknown") + offsets(1)),
        commit_offset(None, Topics=offsets(1, PartitionIndex=9)),
        commit_offset(None, Topics=offsets(1, CommittedMetadata="x" * 5000)),
        commit_offset(None, Topics=[]),
        commit_offset(None, GroupId=""),
        commit_offset(range(3, 6), GenerationId=1, MemberId="m"),
    ],
    "a deleted group": [
        commit_offset(5),
        ask("DeleteGroups", 2, GroupsNames=["~g"]),
        *OFFSETS,
        end(5, True),
        COMPLETE,
        *OFFSETS,
    ],
    "a deleted offset": [
        commit_offset(5),
        ask("OffsetCommit", 8, GroupId="~g", Topics=offsets(4, PartitionIndex=1)),
        ask("OffsetDelete", 0, GroupId="~g", Topics=[{"Name": "~a", "Partitions": [{}]}]),
        *OFFSETS,
        end(5, True),
        COMPLETE,
        *OFFSETS,
    ],
    "a deleted topic": [
        Produce(12),
        ask("DeleteTopics", 5, TopicNames=["~a"], TimeoutMs=30000),
        gone("~a"),
        Produce(12, 1),
        end(5, True),
        COMPLETE,
    ],
    "markers": [
        init(),
        Produce(12, epoch=1),
        marker(None, 0),
        marker(2, 1, TransactionVersion=2),
        marker(None, 1, "~unknown"),
        *STATE,
        marker(None, 1, CoordinatorEpoch=5),
        marker(None, 1, CoordinatorEpoch=4),
        *STATE,
        ask("WriteTxnMarkers", None, Markers=[]),
    ],
    "list and describe": [
        listing(),
        add(3, 0),
        listing(StateFilters=["Ongoing", "nonsense"]),
        listing(StateFilters=["Empty"]),
        listing(StateFilters=["nonsense"]),
        listing(ProducerIdFilters=[PRODUCER_ID]),
        listing(ProducerIdFilters=[1 << 40]),
        listing([1, 2], DurationFilter=3600000),
        *(listing(2, TransactionalIdPattern=pattern) for pattern in ("", ".*t", "t", "(")),
        *(
            ask("DescribeTransactions", 0, TransactionalIds=ids)
            for ids in (["~u"], ["~u", "~u", "~v"], [], [""])
        ),
    ],
}


@pytest.mark.parametrize("case", CASES)
def test_transactions(both: tuple[str, str], case: str) -> None:
    steps, wanted = with_wanted(CASES[case])
    # Other tests share this Kafka, so no transaction may stay open.
    cleanup = ask("DeleteTopics", 5, only=codes, TopicNames=["~a"], TimeoutMs=30000)
    judge(both, [*SETUP, *steps, cleanup, Do(fence)], wanted)
