"""Topics, records and groups of all kinds for a fixture. Used by make_data.py."""

import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    ResourceType,
)

import kit
import wire
from wire import FAR_MS, PATIENCE_S

#: A time in the past: 2026-01-01.
PAST_MS = 1_767_225_600_000
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
#: Records of every shape: key, value, headers.
SHAPES: list[tuple[Any, Any, Any]] = [
    (b"key", b"value", None),
    (None, b"no key", None),
    (b"no value", None, None),
    (b"", b"", None),
    (None, None, None),
    ("schlüssel 鍵 🔑".encode(), "wert 値 ✓\n\0".encode(), [("größe", "élevé".encode())]),
    (bytes(range(256)), bytes(range(255, -1, -1)), [("twice", b"1"), ("twice", b"2")]),
    (b"headers", b"without text", [("null", None), ("empty", b"")]),
    (b"long", b"the same again, " * 1000, [(f"h{i}", bytes([i]) * i) for i in range(20)]),
]

#: partition, key, value, headers, timestamp
Row = tuple[int, Any, Any, Any, int]


def wait(futures: dict[Any, Future[Any]]) -> None:
    for f in futures.values():
        f.result(PATIENCE_S)


def until(what: str, done: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE_S
    while not done():
        if time.monotonic() > end:
            raise AssertionError(f"this did not happen: {what}")
        time.sleep(0.2)


def create(address: str, name: str, partitions: int = 1, **config: Any) -> None:
    """`segment_bytes=500` sets segment.bytes. Records are kept for ever if nothing else is said."""
    given = {k.replace("_", "."): str(v) for k, v in {"retention_ms": -1, **config}.items()}
    admin = AdminClient({"bootstrap.servers": address})
    wait(admin.create_topics([NewTopic(name, partitions, -1, config=given)]))


def configure(address: str, kind: ResourceType, name: str, key: str, value: int) -> None:
    entry = ConfigEntry(key, str(value), incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(kind, name, incremental_configs=[entry])
    admin = AdminClient({"bootstrap.servers": address})
    wait(admin.incremental_alter_configs([resource]))


def send(address: str, topic: str, rows: list[Row], **config: Any) -> None:
    """Everything must arrive."""
    config = {k.replace("_", "."): v for k, v in config.items()}
    producer = Producer({"bootstrap.servers": address, "acks": "all", **config})
    failed = []

    def told(error: Any, _: Any) -> None:
        if error:
            failed.append(error)

    for partition, key, value, headers, at in rows:
        producer.produce(
            topic, value, key, partition, on_delivery=told, timestamp=at, headers=headers
        )
    if producer.flush(PATIENCE_S) or failed:
        raise AssertionError(f"{topic}: not everything was written: {failed[:3]}")


def make_shapes(address: str) -> None:
    """Every shape of record with every codec, by the producer and by the broker."""
    create(address, "codecs", len(CODECS), wellhead_durability="page-cache")
    for p, codec in enumerate(CODECS):
        for batch in range(2):
            # The times go back and forth.
            times = [PAST_MS + (batch * 100 + i * 7 % 5) * 1000 for i in range(len(SHAPES))]
            rows = [(p, *shape, at) for shape, at in zip(SHAPES, times)]
            send(address, "codecs", rows, compression_type=codec, linger_ms=50)
    for codec in CODECS[1:]:
        name = f"broker.compresses-by_{codec}"
        create(address, name, compression_type=codec, wellhead_durability="fsync")
        send(address, name, [(0, *shape, PAST_MS + i) for i, shape in enumerate(SHAPES)])
    create(address, "append-time", 2, message_timestamp_type="LogAppendTime")
    send(address, "append-time", [(i % 2, *s, PAST_MS) for i, s in enumerate(SHAPES)])


def make_segments(address: str) -> None:
    """Topics of many segments: compacted, cut by a client, cut by time."""
    admin = AdminClient({"bootstrap.servers": address})

    def read(topic: str, partitions: int) -> list[dict[str, Any]]:
        return kit.records(address, {topic: partitions})[topic]

    many = {"segment_bytes": 500}
    compact = {"cleanup_policy": "compact", "delete_retention_ms": 10**13}
    create(address, "compacted", 2, **compact, **many, min_cleanable_dirty_ratio=0.01)
    for turn in range(6):
        deleted = 5 if turn > 1 else 100
        values = [f"{turn} of k{i}" if i % deleted else None for i in range(20)]
        rows = [(i % 2, f"k{i}", v, None, PAST_MS + turn) for i, v in enumerate(values)]
        send(address, "compacted", rows)

    create(address, "cut-by-client", 2, **many)
    rows = [(i % 2, f"k{i}", f"v{i}", None, PAST_MS + i) for i in range(200)]
    send(address, "cut-by-client", rows, batch_num_messages=10)
    wait(admin.delete_records([TopicPartition("cut-by-client", 0, 37)]))

    create(address, "cut-by-time", **many, retention_ms=86_400_000)
    for i in range(40):
        at = PAST_MS if i < 20 else FAR_MS
        send(address, "cut-by-time", [(0, f"k{i}", f"v{i}" * 10, None, at + i)])

    until("retention", lambda: read("cut-by-time", 1)[0]["start"] > 0)
    until("compaction", lambda: all(len(p["records"]) < 60 for p in read("compacted", 2)))
    time.sleep(1)  # for one more round; then the cleaner leaves it alone
    topic = ResourceType.TOPIC
    configure(address, topic, "compacted", "min.cleanable.dirty.ratio", 1)


def make_histories(address: str) -> dict[str, int]:
    """Topics that are not as they began or not as others, and an idempotent producer's."""
    admin = AdminClient({"bootstrap.servers": address})
    create(address, "again")
    send(address, "again", [(0, "old", "of the first topic", None, PAST_MS)])
    wait(admin.delete_topics(["again"]))
    until("deletion", lambda: "again" not in admin.list_topics(timeout=PATIENCE_S).topics)
    create(address, "again", 2)
    send(address, "again", [(1, "new", "of the second topic", None, PAST_MS)])
    create(address, "grown")
    wait(admin.create_partitions([NewPartitions("grown", 3)]))
    send(address, "grown", [(p, None, f"{p}", None, PAST_MS) for p in range(3)])
    create(address, "empty", 3, max_message_bytes=12345)
    unusual = {"cleanup_policy": "compact,delete", "retention_bytes": 10**12, "preallocate": "true"}
    unusual |= {"compression_type": "gzip", "compression_gzip_level": 9, "flush_messages": 1}
    unusual |= {"index_interval_bytes": 100, "segment_index_bytes": 1200, "segment_ms": 10**11}
    create(address, "unusual.configs", 2, **unusual)
    rows = [(i % 2, f"k{i}", f"v{i}", None, PAST_MS + i) for i in range(50)]
    send(address, "unusual.configs", rows, batch_num_messages=5)

    create(address, "numbered")
    producer = wire.new_producer(address)
    for sequence in range(0, 8, 2):
        told = wire.produce(address, "numbered", producer, sequence, [b"a", b"b"])
        assert told == (0, sequence), told
    return {"producer_id": producer, "next_sequence": 8}


def make_groups(address: str) -> None:
    """A group that has read, one with offsets set by hand, one whose member will come back."""
    admin = AdminClient({"bootstrap.servers": address})

    def read(group: str, topics: list[str], **more: Any) -> Consumer:
        config = {"bootstrap.servers": address, "group.id": group, "enable.auto.commit": False}
        consumer = Consumer({**config, "auto.offset.reset": "earliest", **more})
        consumer.subscribe(topics)
        if not consumer.consume(5, PATIENCE_S):
            raise AssertionError(f"{group} reads nothing")
        consumer.commit(asynchronous=False)
        return consumer

    reader = read("reader", ["codecs", "again"])
    noted = [TopicPartition("codecs", 3, 4, "a note: ✓")]
    reader.commit(offsets=noted, asynchronous=False)
    reader.close()
    offsets = [TopicPartition("grown", p, 1, f"set for {p}") for p in range(3)]
    by_hand = ConsumerGroupTopicPartitions("set-by-hand", offsets)
    wait(admin.alter_consumer_group_offsets([by_hand]))
    half_an_hour = {"session.timeout.ms": 1_800_000, "max.poll.interval.ms": 1_800_000}
    read("with-a-member", ["codecs"], **half_an_hour, **{"group.instance.id": "member-1"}).close()


def make_all(address: str) -> dict[str, int]:
    """Gives what a client cannot read back: who wrote the topic `numbered`, and how far."""
    # The server keeps these: the cleaner comes often, and records of the far future are taken.
    broker = ResourceType.BROKER
    configure(address, broker, "1", "log.cleaner.backoff.ms", 200)
    configure(address, broker, "1", "log.message.timestamp.after.max.ms", 2**63 - 1)
    make_shapes(address)
    make_segments(address)
    known = make_histories(address)
    make_groups(address)
    return known
