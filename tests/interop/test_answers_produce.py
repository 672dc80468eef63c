"""Produce: this node answers what Apache Kafka answers, also to batches that nobody should send.
judge.py has the rules."""

import time

import pytest
from judge import Saved, ask, batch, both, judge, kept_topic as topic, with_wanted

SERVED = range(3, 14)
GOOD = batch([b"1", b"2"])
NOW = int(time.time() * 1000)


def produce(name, *batches, version=SERVED, partition=0, **more):
    """Produce of one partition for each of `batches`, all of the same number."""
    data = [{"Index": partition, "Records": b} for b in batches]
    topic_id = Saved(name) if name == "~a" else "00000000-0000-0000-0000-000000000009"
    topics = [{"Name": name, "TopicId": topic_id, "PartitionData": data}]
    return ask("Produce", version, **{"Acks": -1, "TimeoutMs": 30000, "TopicData": topics, **more})


def changed(at, value, of=GOOD):
    """The batch with other bytes at a place and the right checksum."""
    from kafka.record.util import calc_crc32c

    out = bytearray(of)
    out[at : at + len(value)] = value
    if at > 20:
        out[17:21] = calc_crc32c(memoryview(out)[21:]).to_bytes(4, "big")
    return bytes(out)


def sent(sequence, epoch=0, count=2, producer=4711):
    """A batch of an idempotent producer."""
    return batch([b"x"] * count, producer_id=producer, producer_epoch=epoch, base_sequence=sequence)


# A producer looks at it with UNKNOWN_PRODUCER_ID only, which neither of the two gives.
START = "where a batch is refused Kafka tells where the log begins"

CASES = {
    "in each version": [topic("~a"), produce("~a", GOOD)],
    "mistakes": [
        topic("~a"),
        produce("~a", GOOD, partition=1),
        produce("~a", GOOD, partition=-1),
        produce("~no", GOOD),
        produce("", GOOD),
        produce("~a", b""),
        produce("~a", GOOD + GOOD),
        *(produce("~a", GOOD, Acks=a) for a in (1, 2, -2, -1)),
        produce("~a", GOOD, TimeoutMs=0, Acks=1),
        produce("~a", GOOD, TransactionalId="", version=9),
        ask("Produce", SERVED, Acks=-1, TimeoutMs=1000, TopicData=[]),
    ],
    "batches that are damaged": (
        [
            topic("~a"),
            produce("~a", GOOD[:-1], version=9),
            produce("~a", GOOD[:30], version=9),
            produce("~a", GOOD + b"x", version=9),
            produce("~a", changed(17, b"\0\0\0\0"), version=9),
            produce("~a", changed(16, b"\1"), version=9),
            produce("~a", changed(57, b"\0\0\0\3"), version=9),
            produce("~a", changed(57, b"\0\0\0\1"), version=9),
            produce("~a", changed(57, b"\0\0\0\0"), version=9),
            produce("~a", changed(23, b"\0\0\0\7"), version=9),
            produce("~a", changed(21, b"\0\x05"), version=9),
            produce("~a", changed(21, b"\0\x20"), version=9),
        ],
        {
            "LogStartOffset": START,
            "ErrorCode": "Kafka does not know what to say of a codec that is none",
        },
    ),
    "an idempotent producer": (
        [
            topic("~a"),
            *(
                produce("~a", b, version=9)
                for b in (sent(0), sent(0), sent(2), sent(5), sent(2), sent(0))
            ),
            *(produce("~a", b, version=9) for b in (sent(4, epoch=1), sent(0, epoch=1), sent(6))),
            produce("~a", sent(7, producer=4712), version=9),
        ],
        {
            "LogStartOffset": START,
            "LogAppendTimeMs": "a duplicate was not stamped by the topic; Kafka tells its own time",
        },
    ),
    "settings of the topic": (
        [
            topic("~a", max_message_bytes=200),
            produce("~a", GOOD),
            produce("~a", batch([b"x" * 300])),
            topic("~c", cleanup_policy="compact"),
            produce("~c", GOOD, version=9),
            produce("~c", batch([b"1"], keys=False), version=9),
            topic("~t", message_timestamp_after_max_ms=1000, message_timestamp_before_max_ms=1000),
            produce("~t", GOOD, version=9),
            produce("~t", batch([b"1"], first_ms=NOW + 10_000_000), version=9),
            topic("~m", min_insync_replicas=2),
            produce("~m", GOOD, version=9),
            produce("~m", GOOD, version=9, Acks=1),
        ],
        {"LogStartOffset": START},
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_produce(both, case):
    judge(both, *with_wanted(CASES[case]))
