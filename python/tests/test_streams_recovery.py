"""Applications resume from their commit record, repair their sinks, and outlast their broker."""

import json
import threading
import time
from pathlib import Path
from typing import Any

import pytest
from conftest import heard

import wellhead
import wellhead.streams as ws
from wellhead.admin import (
    AclBinding,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)


def write(address: str, topic: str, cities: dict[str, str], **options: Any) -> None:
    with wellhead.Producer({"bootstrap.servers": address}) as producer:
        for user, city in cities.items():
            producer.produce(topic, json.dumps({"city": city}), user, **options)
        assert producer.flush(30) == 0


def read(address: str, topic: str) -> list[Any]:
    config = {"bootstrap.servers": address, "group.id": "reader", "enable.partition.eof": True}
    with wellhead.Consumer(config) as consumer:
        consumer.assign([wellhead.TopicPartition(topic, 0, wellhead.OFFSET_BEGINNING)])
        messages = []
        while not (message := consumer.poll(30)).error():
            messages.append(message)
        return messages


def counts(address: str, topic: str) -> dict[str, int]:
    rows = {m.key().decode(): m.value() for m in read(address, f"{topic}.out")}
    return {city: json.loads(row)["n"] for city, row in rows.items() if row}


def census(address: str, name: str, topic: str, config: dict[str, Any] | None = None) -> ws.App:
    app = ws.App(name, address, config or {})
    users = app.table(topic, {"city": str}, key="user")
    users.group_by("city").count("n").to(f"{topic}.out")
    return app


def run(app: ws.App) -> None:
    with app:
        app.catch_up(60)


@pytest.mark.parametrize("guarantee", ["at_least_once", "exactly_once_v2"])
def test_the_commit_outlasts_the_group_and_the_source(
    broker: wellhead.Broker, admin: AdminClient, topic: str, group: str, guarantee: str
) -> None:
    address = broker.bootstrap_servers
    app = census(address, group, topic, {"processing.guarantee": guarantee})
    admin.create_topics([NewTopic(topic, 1)])[topic].result(30)
    write(address, topic, {"ann": "Oslo", "bob": "Oslo"})
    run(app)
    admin.delete_consumer_groups([group])[group].result(30)
    [deleted] = admin.delete_records([wellhead.TopicPartition(topic, 0, 2)]).values()
    deleted.result(30)
    write(address, topic, {"ann": "Rome"})
    run(app)
    assert counts(address, topic) == {"Oslo": 1, "Rome": 1}

    admin.delete_topics([topic])[topic].result(30)
    admin.create_topics([NewTopic(topic, 1)])[topic].result(30)
    write(address, topic, dict.fromkeys("vwxyz", "Lima"))
    run(app)
    assert counts(address, topic) == {"Lima": 5}
    app.reset()
    heard(lambda: [t for t in admin.list_topics().topics if t.startswith(f"{group}-")], [].__eq__)


def test_rows_that_no_commit_covers_are_repaired(
    broker: wellhead.Broker, admin: AdminClient, topic: str, group: str
) -> None:
    address = broker.bootstrap_servers
    admin.create_topics([NewTopic(topic, 1)])[topic].result(30)
    write(address, topic, {"ann": "Oslo"})
    run(census(address, group, topic))
    [row] = read(address, f"{topic}.out")
    with census(address, group, topic) as successor:
        successor.catch_up(60)
        write(address, f"{topic}.out", {"Oslo": "late", "Rome": "late"}, headers=row.headers())
        successor.catch_up(60)
    assert counts(address, topic) == {"Oslo": 1}


def test_a_restored_sink_keeps_its_rows_and_gets_the_missing_ones(
    broker: wellhead.Broker, admin: AdminClient, topic: str, group: str
) -> None:
    address, sink = broker.bootstrap_servers, f"{topic}.out"
    admin.create_topics([NewTopic(topic, 1)])[topic].result(30)
    for user in ("ann", "bob"):
        write(address, topic, {user: "Oslo"})
        run(census(address, group, topic))
    headers = read(address, sink)[0].headers()
    admin.delete_topics([sink])[sink].result(30)
    admin.create_topics([NewTopic(sink, 1)])[sink].result(30)
    # Like a closed window, this row is not in the state.
    write(address, sink, {"Rome": "restored"}, headers=headers)
    with census(address, group, topic) as app:
        app.catch_up(60)
        write(address, sink, {"Lima": "restored"}, headers=headers)
        app.catch_up(60)
    assert [m.key() for m in read(address, sink)] == [b"Rome", b"Oslo", b"Lima"]


def test_an_application_waits_for_its_broker(tmp_path: Path) -> None:
    address = f"embedded:{tmp_path}"
    broker = wellhead.Broker(tmp_path)
    write(address, "users", {"ann": "Oslo"})
    is_armed, is_written, is_closed = (threading.Event() for _ in range(3))

    def close_broker(_: object) -> None:
        if is_armed.is_set():
            is_written.wait()
            broker.close()
            is_closed.set()

    app = ws.App("census", address, {"message.timeout.ms": 2000})
    users = app.stream("users", {"city": str}, key="user").foreach(close_broker)
    users.group_by("city").count("n").to("users.out")
    app.start()
    try:
        app.catch_up(60)
        is_armed.set()
        write(address, "users", {"bob": "Oslo"})
        is_written.set()
        assert is_closed.wait(60)
        # It takes a minute if a request fails before the record does.
        while app.state == "running":
            time.sleep(0.01)
        assert app.state == "waiting"
        with pytest.raises(wellhead.KafkaException, match="waiting"):
            app.wait_running(0.01)
        with wellhead.Broker(tmp_path):
            app.catch_up(60)
            assert counts(address, "users") == {"Oslo": 2}
            app.stop()
    finally:
        app.stop()


@pytest.mark.parametrize("allowed", ["", "create", "create read", "create write"])
def test_the_acls_of_earlier_releases_suffice(tmp_path: Path, allowed: str) -> None:
    secured = {
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    ann = {
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": "ann",
        "sasl.password": "secret",
    }
    with wellhead.Broker(tmp_path, config=secured) as broker:
        owner = f"embedded:{tmp_path}"
        root = AdminClient({"bootstrap.servers": owner})
        scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
        user = UserScramCredentialUpsertion("ann", scram, b"secret")
        root.alter_user_scram_credentials([user])["ann"].result(30)
        grants = [("group", "census", "read"), ("group", "copy", "read")]
        grants += [("topic", "users.in", "read"), ("topic", "out", "write")]
        grants += [("topic", "census-", operation) for operation in ("create", "read", "write")]
        grants += [("group", "census", "delete")]
        grants += [("topic", "copy-", operation) for operation in allowed.split()]
        acls = [AclBinding(k, n, "prefixed", "User:ann", "*", o, "allow") for k, n, o in grants]
        for created in root.create_acls(acls).values():
            created.result(30)
        for name in ("copy", "census"):
            write(owner, "users.in", {name: "Oslo"})
            write(owner, "out", {"other": "writer"})
            app = ws.App(name, broker.bootstrap_servers, ann)
            app.table("users.in", {"city": str}, key="user").to("out")
            with app:
                app.catch_up(60)
                write(owner, "out", {"other": "writer"})
                app.catch_up(60)
            run(app)
        assert [m.key() for m in read(owner, "out")].count(b"copy") == 2

        stateless = ws.App("census-events", broker.bootstrap_servers, ann)
        stateless.stream("users.in", {"city": str}, key="user").to("out")
        run(stateless)
        stateless.reset()
        run(stateless)
        assert [m.key() for m in read(owner, "out")].count(b"copy") == 4
        app.reset()
        run(app)
        assert [m.key() for m in read(owner, "out")].count(b"copy") == 5
