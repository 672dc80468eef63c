"""What people reported of other brokers that speak this protocol, as programs of the kind that met it. Each test names the kind."""

import signal
import socket
import struct
import time

import confluent_kafka as ck
import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, OffsetSpec, ResourceType
from conftest import Server, until


def make(server: Server, name: str, partitions: int = 1, **config: str) -> None:
    topic = NewTopic(name, partitions, 1, config={k.replace("_", "."): v for k, v in config.items()})
    admin = AdminClient({"bootstrap.servers": server.address})
    admin.create_topics([topic])[name].result(20)


def produce(server: Server, topic: str, values: list[bytes], times: list[int] | None = None, **config: object) -> None:
    """One batch, unless the configuration says otherwise."""
    p = ck.Producer({"bootstrap.servers": server.address, "linger.ms": 10_000, **{k.replace("_", "."): v for k, v in config.items()}})
    p.list_topics(topic, 20)  # metadata that arrives during flush() can split the batch
    for i, v in enumerate(values):
        p.produce(topic, v, partition=0, timestamp=times[i] if times else 0)
    assert p.flush(20) == 0


def read(consumer: ck.Consumer, count: int) -> list[ck.Message]:
    got: list[ck.Message] = []
    until(lambda: got.extend(m for m in consumer.consume(count - len(got), 0.2) if not m.error()) or len(got) >= count)
    return got


def group(server: Server, name: str, **config: object) -> ck.Consumer:
    return ck.Consumer({"bootstrap.servers": server.address, "group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False, **{k.replace("_", "."): v for k, v in config.items()}})


def test_a_time_between_two_records_finds_the_later_one(shared):
    make(shared, "times")
    now = int(time.time() * 1000)
    produce(shared, "times", [b"2", b"4", b"6", b"8"], [now + t for t in (2, 4, 6, 8)])
    c = group(shared, "times")
    found = [c.offsets_for_times([ck.TopicPartition("times", 0, now + t)], 20)[0].offset for t in range(1, 10)]
    c.close()
    assert found == [0, 0, 1, 1, 2, 2, 3, 3, -1], found


@pytest.mark.parametrize("codec", ["none", "gzip", "zstd"])
@pytest.mark.parametrize(("kind", "offset"), [("CreateTime", 1), ("LogAppendTime", 0)])
def test_the_newest_record_of_a_batch_is_found_by_its_time(shared, codec, kind, offset):
    topic = f"newest-{codec}-{kind}"
    make(shared, topic, message_timestamp_type=kind)
    now = int(time.time() * 1000)
    produce(shared, topic, [b"a", b"b", b"c"], [now, now + 5, now + 1], compression_type=codec)
    tp = ck.TopicPartition(topic, 0)
    admin = AdminClient({"bootstrap.servers": shared.address})
    r = admin.list_offsets({tp: OffsetSpec.max_timestamp()})[tp].result(20)
    assert r.offset == offset, r


def test_a_group_goes_on_in_the_middle_of_a_batch_after_a_kill(server):
    make(server, "t")
    produce(server, "t", [b"%d" % i for i in range(10)])
    c = group(server, "g", session_timeout_ms=6000)
    c.subscribe(["t"])
    m = read(c, 5)[4]
    c.commit(message=m, asynchronous=False)
    server.kill(signal.SIGKILL)
    server.start()
    c.close()
    produce(server, "t", [b"10"])
    kept = group(server, "g").committed([ck.TopicPartition("t", 0)], 20)[0]
    assert kept.offset == 5, kept
    again = group(server, "g", session_timeout_ms=6000)
    again.subscribe(["t"])
    assert [m.value() for m in read(again, 6)] == [b"5", b"6", b"7", b"8", b"9", b"10"]
    again.close()


def test_who_has_read_everything_has_no_lag(shared):
    make(shared, "lag")
    produce(shared, "lag", [b"x"] * 40)
    c = group(shared, "lag")
    c.subscribe(["lag"])
    read(c, 40)
    c.commit(asynchronous=False)
    tp = ck.TopicPartition("lag", 0)
    assert c.get_watermark_offsets(tp, 20) == (0, c.committed([tp], 20)[0].offset) == (0, 40)
    c.close()


def test_a_static_member_comes_back_after_the_broker_did(server):
    make(server, "t")
    produce(server, "t", [b"1"])
    c = group(server, "g", group_instance_id="pod-0", session_timeout_ms=6000)
    c.subscribe(["t"])
    read(c, 1)
    server.kill(signal.SIGTERM)
    server.start()
    produce(server, "t", [b"2"])
    assert [m.value() for m in read(c, 1)] == [b"2"], "the member goes on"
    c.commit(asynchronous=False)
    # The pod is replaced without a goodbye: its successor bears the same name and takes its place at once.
    new = group(server, "g", group_instance_id="pod-0", session_timeout_ms=6000)
    new.subscribe(["t"])
    produce(server, "t", [b"3"])
    assert [m.value() for m in read(new, 1)] == [b"3"]
    new.close()
    c.close()


def test_a_partition_that_lost_its_topic_id_is_still_the_topics(server):
    make(server, "t")
    produce(server, "t", [b"1", b"2"])
    server.kill(signal.SIGTERM)
    (server.data / "t-0" / "partition.metadata").unlink()
    server.start()
    c = group(server, "g")
    c.subscribe(["t"])
    assert [m.value() for m in read(c, 2)] == [b"1", b"2"]
    c.close()


def test_offset_commits_are_answered_whole_and_in_their_order(shared):
    make(shared, "order-a")
    make(shared, "order-b", 2)
    asked = [(b"order-b", 1), (b"missing", 0), (b"order-a", 0), (b"order-a", 7), (b"order-b", 0)]
    text = lambda s: struct.pack(">h", len(s)) + s
    body = text(b"order") + struct.pack(">i", -1) + text(b"") + struct.pack(">qi", -1, len(asked))
    for topic, partition in asked:
        body += text(topic) + struct.pack(">iiq", 1, partition, 3) + text(b"")
    request = struct.pack(">hhi", 8, 2, 1) + text(b"reports") + body
    with socket.create_connection(("127.0.0.1", shared.port), 20) as s:
        s.sendall(struct.pack(">i", len(request)) + request)
        with s.makefile("rb") as f:
            answer = f.read(struct.unpack(">i", f.read(4))[0])
    at, got = 8, []
    for _ in range(struct.unpack_from(">i", answer, 4)[0]):
        n = struct.unpack_from(">h", answer, at)[0]
        topic, (count, partition, code) = answer[at + 2 : at + 2 + n], struct.unpack_from(">iih", answer, at + 2 + n)
        at += 2 + n + 10
        assert count == 1
        got.append((topic, partition, code))
    assert got == [(t, p, 0 if (t, p) in [(b"order-b", 1), (b"order-a", 0), (b"order-b", 0)] else 3) for t, p in asked], got


def test_a_larger_limit_holds_at_once(shared):
    make(shared, "grows", max_message_bytes="1000")
    p = ck.Producer({"bootstrap.servers": shared.address})
    told: list[ck.KafkaError | None] = []
    p.produce("grows", b"x" * 5000, on_delivery=lambda e, _: told.append(e))
    p.flush(20)
    assert told[0] is not None and told[0].code() == ck.KafkaError.MSG_SIZE_TOO_LARGE
    resource = ConfigResource(ResourceType.TOPIC, "grows", incremental_configs=[ConfigEntry("max.message.bytes", "10000", incremental_operation=AlterConfigOpType.SET)])
    admin = AdminClient({"bootstrap.servers": shared.address})
    admin.incremental_alter_configs([resource])[resource].result(20)
    p.produce("grows", b"x" * 5000, on_delivery=lambda e, _: told.append(e))
    p.flush(20)
    assert told[1] is None


def test_a_tombstone_is_read_by_who_comes_soon(server):
    make(server, "state", cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0.01")
    p = ck.Producer({"bootstrap.servers": server.address})
    for key, value in [(b"a", b"1"), (b"b", b"1"), (b"a", None), (b"b", b"2")]:
        p.produce("state", value, key)
        p.flush(20)
    c = group(server, "g")
    c.subscribe(["state"])
    table: dict[bytes, bytes | None] = {}
    until(lambda: table.update({m.key(): m.value() for m in c.consume(10, 0.2) if not m.error()}) or len(table) == 2 and table[b"b"] == b"2")
    c.close()
    assert table == {b"a": None, b"b": b"2"}
