"""The console's API for records: order, keys, text, exports and changes."""

import csv
import io
import json
import random
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from conftest import until
from console import Api, Node, Refused, produce, standalone

ID = uuid.UUID("0192f3a4-5b6c-7d8e-9fa0-b1c2d3e4f506")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    node = Node(tmp_path_factory.mktemp("console") / "data")
    yield node
    node.stop()


@pytest.fixture
def api(node: Node) -> Api:
    return Api(node.url)


def offsets(records: list[Any]) -> list[int]:
    return [record["offset"] for record in records]


def export(api: Api, topic: str, **args: Any) -> list[Any]:
    file = api("records/download", topic=topic, **{"from": "latest"}, **args)["file"]
    if args.get("file_format") == "csv":
        return list(csv.DictReader(io.StringIO(file.decode())))
    return [json.loads(line) for line in file.splitlines()]


@pytest.mark.parametrize("seed", range(3))
def test_pages_are_in_time_order_at_any_rates(node: Node, api: Api, seed: int) -> None:
    rng, topic, records = random.Random(seed), f"rates-{seed}", []
    api("topic/create", name=topic, partitions=4, configs=[["retention.ms", "-1"]])
    for partition, (count, share) in enumerate([(150, 1), (3000, 0.01), (900, 0.3), (2000, 0.002)]):
        for time in sorted(rng.choices(range(1, rng.randrange(1000, 9000)), k=count)):
            level = "ERROR" if rng.random() < share else "INFO"
            records.append({"key": level, "partition": partition, "timestamp": time})
    produce(node, topic, records)
    times = sorted(record["timestamp"] for record in records if record["key"] == "ERROR")
    for start, condition, expected in [
        ("latest", {"filter": "_key = 'ERROR'"}, times[::-1]),
        ("earliest", {"key": "ERROR"}, times),
        ({"time": 500}, {"text": "error"}, [time for time in times if time >= 500]),
    ]:
        assert [record["timestamp"] for record in api.search(topic, start, **condition)] == expected
    assert sorted(row["timestamp"] for row in export(api, topic, key="ERROR")) == times


def test_the_newest_match_is_found_behind_late_records(node: Node, api: Api) -> None:
    api("topic/create", name="logs", partitions=2, configs=[["retention.ms", "-1"]])

    def log(partition: int, level: str, time: int, count: int) -> list[Any]:
        return [{"partition": partition, "value": level, "timestamp": time}] * count

    busy = log(1, "ERROR", 900, 1) + log(1, "INFO", 1, 600) + log(1, "INFO", 901, 100)
    produce(node, "logs", log(0, "ERROR", 5, 150) + busy)
    assert api.search("logs", "latest", text="ERROR")[0]["timestamp"] == 900
    args = {"topic": "logs", "from": "latest", "live": True, "text": "ERROR"}
    with api.open("records", args) as live:
        assert next(s for s in map(json.loads, live) if s["scanned"] == 200)["records"] == []


@pytest.mark.parametrize("has_index", ["true", "false"])
def test_integer_and_uuid_keys(node: Node, has_index: str) -> None:
    integers = [(42, 8), (42, 4), (-(2**63), 8), (42, 2), (0x61626364, 4)]
    keys = [n.to_bytes(width, "big", signed=True) for n, width in integers]
    keys += [ID.bytes, b"42", b"B", json.dumps("é").encode()]
    # Without a registry, so that numbers use the key index.
    with standalone(node.address, "--write") as url:
        api, topic = Api(url), f"keys-{has_index}"
        api("topic/create", name=topic, configs=[["wellhead.key.index", has_index]])
        produce(node, topic, [{"key": key, "value": "text"} for key in keys])
        for key, expected in {
            "42": [0, 1, 6],
            "0x000000000000002A": [0],
            "0000002a": [1],
            str(-(2**63)): [2],
            str(0x61626364): [4],
            str(2**32 + 42): [],
            str(ID).upper(): [5],
            '"é"': [8],
        }.items():
            assert offsets(api.search(topic, key=key)) == expected, key
        guesses = [record["key"].get("guess") for record in api.search(topic)]
        assert guesses[:6] == ["42", "42", str(-(2**63)), None, None, str(ID)]
        found = api.search(topic, key_format="integer", filter="_key = '42' AND _value = 'text'")
        assert offsets(found) == [0, 1, 3]
        assert api.search(topic, key_format="uuid")[5]["key"]["text"] == str(ID)


def test_plain_text_and_json_escapes(node: Node, api: Api) -> None:
    row = {"name": 'José "J" 🍵', "path": "C:\\u00e9"}
    values = [json.dumps(row), "Green TEA (50%)", b"\x00\xfftea", r'["a\u0026b\/c"]', r'"\ud800"']
    others = [{"key": "teapot"}, {"headers": {"drink": "tea"}}, {"key": ID.bytes}]
    produce(node, "texts", [{"value": value} for value in values] + others)
    for text, expected in {
        "tea": [1, 2, 5, 6],
        'JOSÉ "j" 🍵': [0],
        "(50%": [1],
        "a&b/c": [3],
        "t.a": [],
        "5b6c-7d8e": [7],
    }.items():
        assert offsets(api.search("texts", text=text)) == expected, text
    (found,) = api.search("texts", filter="_value LIKE '%José%'")
    assert found["value"]["text"] == json.dumps(row, ensure_ascii=False)
    assert api.search("texts", value_format="text")[0]["value"]["text"] == values[0]
    with pytest.raises(Refused, match="^400 the search text is longer"):
        api.search("texts", text="x" * 1001)


def test_open_and_aborted_transactions_are_marked(node: Node, api: Api) -> None:
    config = {"transactional.id": "marks", "transaction.timeout.ms": 600_000}
    producer = Producer({"bootstrap.servers": node.address, **config})
    producer.init_transactions(60)
    for end in (producer.commit_transaction, producer.abort_transaction, producer.flush):
        producer.begin_transaction()
        producer.produce("marks", "record")
        producer.flush(60)
        end(60)
    assert api("topic", name="marks")["blocked"] == 1
    for records in (
        api.search("marks", "latest", uncommitted=True)[::-1],
        export(api, "marks", uncommitted=True),
        [api("record", topic="marks", partition=0, offset=offset) for offset in (0, 2, 4)],
    ):
        assert [record["visibility"] for record in records] == ["committed", "aborted", "pending"]
    producer.commit_transaction(60)
    until(lambda: api("topic", name="marks")["blocked"] == 0)


def test_an_export_has_whole_records(node: Node, api: Api) -> None:
    text = '=1,"2"\n' + "x" * 1000
    produce(node, "exported", [{"key": b"\xff", "value": text, "headers": {"a": None}}, {}])
    first, second = export(api, "exported")
    assert (first["key"], first["key_format"], first["value"]) == ("ff", "hex", text)
    assert first["headers"] == [{"name": "a", "value": None, "format": None}]
    assert second["value"] is None
    assert [row["value"] for row in export(api, "exported", file_format="csv")] == [f"'{text}", ""]
    with pytest.raises(Refused, match="^400 a live search has no end"):
        export(api, "exported", live=True)


def test_a_resent_record_has_the_same_bytes(node: Node, api: Api) -> None:
    api("topic/create", name="source", partitions=9)
    api("topic/create", name="target", partitions=1)
    headers = [("a", b"\xff"), ("a", None), ("", b"")]
    originals = [(b"\0\xfe", bytes(range(256)), headers), (b"", None, None), (None, b"", None)]
    records = [{"key": k, "value": v, "headers": h, "partition": 7} for k, v, h in originals]
    produce(node, "source", records)
    with Consumer({"bootstrap.servers": node.address, "group.id": "copies"}) as consumer:
        for to, partition, start in [("source", 7, 3), ("target", 0, 0)]:
            for offset in range(3):
                api("record/resend", topic="source", partition=7, offset=offset, to=to)
            consumer.assign([TopicPartition(to, partition, start)])
            assert [(m.key(), m.value(), m.headers()) for m in consumer.consume(3, 60)] == originals
    for args, why in [({"timestamp": 1}, "another record"), ({"to": "_schemas"}, "own state")]:
        with pytest.raises(Refused, match=why):
            api("record/resend", topic="source", partition=7, offset=0, **args)


def test_emptying_a_compacted_topic(node: Node, api: Api) -> None:
    api("topic/create", name="table", partitions=2, configs=[["cleanup.policy", "compact"]])
    produce(node, "table", [{"key": "k", "value": "v", "partition": p} for p in (0, 1)])
    assert api("topics/stats")["topics"]["table"]["may_be_compacted"]
    with pytest.raises(Refused, match="^400 .* set cleanup.policy=compact,delete"):
        api("topic/empty", name="table")
    api("topic/config", topic="table", name="cleanup.policy", value="compact,delete")
    api("topic/empty", name="table")
    ranges = [partition["offsets"] for partition in api("topic", name="table")["partitions"]]
    assert ranges == [{"start": 1, "end": 1}] * 2
    for route in ("topic/empty", "group/delete"):
        with pytest.raises(Refused, match="belongs to a stored query"):
            api(route, name="wellhead-query-1")
