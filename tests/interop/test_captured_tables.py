"""Tables over Debezium's recorded events. kafka_connect.py runs the connector itself."""

import json
import subprocess

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from conftest import REPO, WELLHEAD

VECTORS = REPO / "core/formats/vectors/debezium"


def events(table):
    return [line.split("\t")[:2] for line in (VECTORS / f"{table}.tsv").read_text().splitlines()]


def produce(server, topic, records):
    producer = Producer({"bootstrap.servers": server.address})
    for key, value in records:
        producer.produce(topic, value, key or None)
    assert producer.flush(60) == 0
    producer.close()


def run(server, script):
    command = [WELLHEAD, "-b", server.address, "--json", "shell", "-c", script]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


def rows(server, script):
    done = run(server, script)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def declare(name, topic, kind="TABLE"):
    return f"CREATE OR REPLACE {kind} {name} WITH (topic = '{topic}', format = 'debezium_json');"


def test_every_type_is_inferred_and_readable(server):
    produce(server, "db.kinds", events("kinds"))
    described = rows(server, declare("kinds", "db.kinds") + "DESCRIBE kinds")
    types = {row["column"]: row["type"] for row in described}
    values, nulls = rows(server, "SELECT * FROM kinds ORDER BY id")
    assert len(types) == 23 and set(nulls.values()) == {2, None}
    for column, expected in {
        "id": ("integer PRIMARY KEY", 1),
        "day": ("date", "2023-11-14"),
        "at6": ("timestamp without time zone", "2023-11-14T22:13:20.123456"),
        "zoned": ("timestamp with time zone", "2023-11-14T22:13:20.123456Z"),
        "time6": ("time without time zone", "12:34:56.789012"),
        "span": ("interval", "1 day 00:00:02"),
        "price": ("numeric(10, 2)", -19.99),
        "free": ("text", "3.14159"),
        "wide": ("text", "123456789012345678901234567890123456789012.50000"),
        "doc": ("jsonb", {"a": [1, 2]}),
        "uid": ("uuid", "00112233-4455-6677-8899-aabbccddeeff"),
        "raw": ("bytea", "AQI="),
        "prices": ("numeric[]", [1.5, None]),
        "tags": ("map<string, string>", {"a": "1"}),
        "ok": ("boolean", True),
    }.items():
        assert (types[column], values[column]) == expected
    assert values["spot"]["x"] == 1.5


@pytest.mark.parametrize("kind", ["TABLE", "TEMPORARY TABLE"])
def test_an_inferred_key_applies_updates_and_deletes(server, kind):
    produce(server, "db.orders", events("orders")[:-1])
    script = declare("orders", "db.orders", kind) + "SELECT id, price FROM orders ORDER BY id"
    assert rows(server, script) == [{"id": 1, "price": 20.5}, {"id": 4, "price": 100}]


def test_a_repeated_declaration_adds_the_columns_of_the_newest_event(server):
    [key, value], *_ = events("orders")
    produce(server, "db.orders", [(key, value)])
    view = "CREATE MATERIALIZED VIEW copied AS SELECT * FROM orders"
    assert rows(server, declare("orders", "db.orders") + view) == []

    event = json.loads(value)
    event["schema"]["fields"][1]["fields"].append({"type": "boolean", "field": "rush"})
    event["payload"]["after"]["rush"] = True
    produce(server, "db.orders", [(key, json.dumps(event))])
    script = declare("orders", "db.orders") + "SELECT id, rush FROM copied"
    assert rows(server, script) == [{"id": 1, "rush": True}]


def test_inference_says_what_the_topic_lacks(server):
    [key, value], *_ = events("orders")
    bare_key, bare_value = (json.dumps(json.loads(part)["payload"]) for part in (key, value))
    for topic, records, reason in [
        ("missing", [], "it does not exist yet"),
        ("deleted", [(key, None)], "it has no change event yet"),
        ("bare", [(key, bare_value)], "has no schema of a change event"),
        ("bare_key", [(bare_key, value)], "has no schema of a key's fields"),
        ("keyless", [(None, value)], "its records have no key"),
    ]:
        produce(server, topic, records)
        done = run(server, declare("t", topic))
        assert done.returncode != 0 and f"topic {topic}: " in done.stderr and reason in done.stderr
    assert rows(server, declare("t", "keyless", "STREAM") + "SELECT id FROM t") == [{"id": 1}]


def test_each_new_reader_is_warned_of_a_topic_that_has_lost_records(server):
    produce(server, "db.orders", events("orders")[:3])
    count = "SELECT count(*) AS n FROM orders"
    assert "db.orders" not in run(server, declare("orders", "db.orders") + count).stderr

    admin = AdminClient({"bootstrap.servers": server.address})
    [deleted] = admin.delete_records([TopicPartition("db.orders", 0, 2)]).values()
    deleted.result()
    for script in [
        count,
        "SELECT price FROM orders WHERE id = 1",
        f"CREATE MATERIALIZED VIEW total AS {count}",
        declare("again", "db.orders"),
        declare("mine", "db.orders", "TEMPORARY TABLE"),
    ]:
        done = run(server, script)
        assert done.returncode == 0 and "before offset 2, so a new reader" in done.stderr, script

    stream = declare("changes", "db.orders", "STREAM") + "SELECT count(*) FROM changes"
    assert "before offset" not in run(server, stream).stderr
    alter = ["topic", "alter", "db.orders", "-c", "cleanup.policy=compact", "-b", server.address]
    subprocess.run([WELLHEAD, *alter], check=True, capture_output=True)
    assert "before offset" not in run(server, count).stderr
