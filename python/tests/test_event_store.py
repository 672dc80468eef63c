"""`EventStore` and `AsyncEventStore`. tests/it has the retries and the details of reads."""

import asyncio
import dataclasses
import datetime
import decimal
import pickle
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import read
from test_streams_app import until

import wellhead
from wellhead import ANY, NEW, AsyncEventStore, EventStore, KafkaError, KafkaException, Version
from wellhead.admin import (
    AclBinding,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from wellhead.error import ValueDeserializationError, ValueSerializationError
from wellhead.schema_registry import SchemaRegistryClient
from wellhead.schema_registry.avro import AvroDeserializer, AvroSerializer


@pytest.fixture
def store(broker, topic):
    with EventStore(topic, broker) as opened:
        yield opened


def test_versions_and_conditions(store, admin):
    first = store.append("ann", [{"n": 1}], expected=NEW, headers={"id": "a"}, timestamp=7)
    second = store.append(b"ann", [{"n": 2}, None], expected=Version(str(first)))
    store.append("bob", [{"n": 3}], expected=ANY)
    events, version = history = store.read("ann")
    assert events == [{"n": 1}, {"n": 2}, None] and not history.partial
    assert history.records[0] == ({"n": 1}, 0, 0, 7, [("id", b"a")])
    assert {version, pickle.loads(pickle.dumps(version))} == {second} != {first}
    assert (version.partition, version.offset) == (0, 2)
    assert store.read("ann", after=first).events == store.read("ann", last=2).events == events[1:]
    for outdated in (first, NEW):
        with pytest.raises(wellhead.VersionConflict):
            store.append("ann", [{}], expected=outdated)
    with pytest.raises(wellhead.ForeignVersion, match="another key"):
        store.append("bob", [{}], expected=second)

    for deleted in admin.delete_records([wellhead.TopicPartition(store.topic, 0, 3)]).values():
        deleted.result()
    assert store.read("ann").partial
    with pytest.raises(wellhead.StaleVersion):
        store.read("ann", after=first)


def test_compaction_hides_no_change(tmp_path):
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0}
    config |= {"segment.ms": 1, "delete.retention.ms": 0}
    with (
        wellhead.Broker(tmp_path, config={"log.cleaner.backoff.ms": 10}) as broker,
        EventStore("t", broker, topic_config=config) as store,
        wellhead.admin.AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin,
    ):
        idle, deleted = (store.append(key, [{}, {}], expected=NEW) for key in ("idle", "deleted"))
        store.append("deleted", [None], expected=deleted)
        until(lambda: store.append("roll", [{}], expected=ANY) and not store.read("deleted").events)
        with pytest.raises(wellhead.StaleVersion, match="tombstone"):
            store.append("deleted", [{}], expected=deleted)
        store.append("idle", [{}], expected=idle)

        entry = ConfigEntry("cleanup.policy", "delete", incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", "t", incremental_configs=[entry])
        admin.incremental_alter_configs([resource])[resource].result()
        assert store.read("idle").partial


def test_bad_arguments_append_nothing(store):
    for key, events, expected, error, message in [
        ("k", [{}], None, TypeError, "NEW or ANY"),
        (None, [{}], ANY, TypeError, "a key must be"),
        ("k", {"n": 1}, ANY, TypeError, "list of events"),
        ("k", [], ANY, KafkaException, "at least one"),
        ("k", [{}, "{}"], ANY, ValueSerializationError, "format='text'"),
        ("k", [{"n": object()}], ANY, ValueSerializationError, "cannot represent"),
    ]:
        with pytest.raises(error, match=message):
            store.append(key, events, expected=expected)
    with pytest.raises(ValueError, match="not a version"):
        Version("3")
    assert store.read("k").events == []
    store.close()
    with pytest.raises(RuntimeError, match="closed"):
        store.read("k")


def test_consumers_and_sql_read_the_events_of_concurrent_threads(store, broker, consumer):
    def increment(_):
        while True:
            events, version = store.read("k")
            try:
                return store.append("k", [{"n": len(events)}], expected=version)
            except wellhead.VersionConflict:
                continue

    with ThreadPoolExecutor(4) as threads:
        assert len(set(threads.map(increment, range(12)))) == 12
    plain = consumer()
    plain.assign([wellhead.TopicPartition(store.topic, 0, 0)])
    assert [m.value() for m in read(plain, 12)] == [b'{"n": %d}' % n for n in range(12)]
    with wellhead.connect(broker) as db:
        assert db.execute(f'SELECT sum(n) FROM "{store.topic}"').fetchall() == [(66,)]


def test_serialization(store, broker, topic):
    paid = dataclasses.make_dataclass("Paid", ["amount", "on"])
    store.append("k", [paid(decimal.Decimal("0.10"), datetime.date(2026, 1, 2))], expected=NEW)
    assert store.read("k").events == [{"amount": "0.10", "on": "2026-01-02"}]

    registry = SchemaRegistryClient.new_client({"url": "mock://"})
    schema = '{"type": "record", "name": "E", "fields": [{"name": "n", "type": "int"}]}'
    writer, reader = AvroSerializer(registry, schema), AvroDeserializer(registry)
    with EventStore(topic, broker, value_serializer=writer, value_deserializer=reader) as avro:
        avro.append("avro", [{"n": 1}], expected=NEW)
        assert avro.read("avro").events == [{"n": 1}]
    with EventStore(topic, broker, format="raw") as raw:
        assert raw.read("avro").events[0][5:] == b"\2"
    with pytest.raises(ValueDeserializationError, match="offset 1"):
        store.read("avro")


def test_keys_and_timestamps(store, caplog):
    at = datetime.datetime(2020, 1, 2, 3, 4, 5, 6999, datetime.timezone.utc)
    for key in 7, uuid.UUID(int=7):
        store.append(key, [{}], expected=NEW, timestamp=at)
        assert [record.timestamp for record in store.read(str(key)).records] == [1577934245006]
    for key, timestamp, error, message in [
        (True, 0, TypeError, "a key must be"),
        ("k", at.timestamp(), TypeError, "not float seconds"),
        ("k", at.replace(tzinfo=None), ValueError, "needs a time zone"),
        ("k", at.replace(year=1969), ValueError, "after the start of 1970"),
    ]:
        with pytest.raises(error, match=message):
            store.append(key, [{}], expected=ANY, timestamp=timestamp)
    store.append("k", [{}], expected=NEW, timestamp=int(at.timestamp()))
    until(lambda: store.read("k") and "milliseconds, not seconds" in caplog.text)


def test_pages(store):
    head = store.append("k", [{"n": n} for n in range(5)], expected=NEW)
    pages = list(store.pages("k", limit=2))
    assert [[event["n"] for event in page.events] for page in pages] == [[0, 1], [2, 3], [4]]
    assert [page.more for page in pages] == [True, True, False] and pages[2].version == head
    assert store.read("k", after=pages[0].version, limit=2) == pages[1]
    with pytest.raises(wellhead.VersionConflict):
        store.append("k", [{}], expected=pages[1].version)
    with pytest.raises(ValueError, match="at least 1"):
        store.read("k", limit=0)


def test_following(broker, topic):
    counted = dataclasses.make_dataclass("Counted", [("n", int)])
    with EventStore(topic, broker, types=[counted], partitions=1) as store:
        version = store.append("ann", [counted(1)], expected=NEW)
        store.append(b"\xff", [counted(2)], expected=NEW)
        store.append("ann", [counted(3)], expected=version)
        with store.follow() as follower:
            change = next(follower)
            assert (change.key, change.event, change.record.offset) == ("ann", counted(1), 0)
        assert list(follower) == []
        with store.follow(after=follower.position) as follower:
            assert [next(follower).key, next(follower).key] == [b"\xff", "ann"]
            assert follower.poll(0.01) is None
            store.erase(b"\xff")
            assert next(follower) == wellhead.Erased(b"\xff")

        with store.follow("ann", after=version) as follower, ThreadPoolExecutor(1) as thread:
            assert next(follower).event == counted(3)
            waiting = thread.submit(list, follower)
            follower.close()
            assert waiting.result() == []
        with pytest.raises(wellhead.ForeignVersion, match="only one key"):
            store.follow(after=version)
        with pytest.raises(ValueError, match="not a position"):
            store.follow(after="3")


def test_a_follower_stays_before_a_record_that_it_cannot_decode(store, broker):
    with EventStore(store.topic, broker, format="text") as text:
        text.append("k", ["1", "a line of text", "2"], expected=NEW)
    with store.follow() as follower:
        assert next(follower).event == 1
        for _ in range(2):
            with pytest.raises(ValueDeserializationError, match="offset 1"):
                next(follower)
    with EventStore(store.topic, broker, fallback=lambda record: record.value) as lenient:
        resumed = lenient.follow(after=follower.position)
        assert [next(resumed).event, next(resumed).event] == [b"a line of text", 2]


def test_asyncio_pages_and_following(broker, topic):
    async def collect(follower):
        return [change async for change in follower]

    async def main():
        async with AsyncEventStore(topic, broker) as store:
            version = await store.append("k", [{"n": 1}, {"n": 2}], expected=NEW)
            assert [len(page.events) async for page in store.pages("k", limit=1)] == [1, 1]
            async with store.follow("k", after=version) as follower:
                assert await follower.poll(0.01) is None
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(anext(follower), 0.01)
                appending = store.append("k", [{"n": 3}], expected=version)
                change, _ = await asyncio.gather(anext(follower), appending)
                assert (change.key, change.event) == ("k", {"n": 3})

            follower = store.follow("k", after=follower.position)
            assert await follower.poll(0.01) is None
            calls = collect(follower), follower.poll(), follower.close()
            changes, refused, _ = await asyncio.gather(*calls, return_exceptions=True)
            assert changes == [] and "another thread or task" in str(refused)

    asyncio.run(main())


@pytest.mark.parametrize("is_embedded", [True, False])
def test_stores_work_in_forked_children(python, tmp_path, is_embedded):
    script = """
        import asyncio, os, sys, wellhead
        from wellhead import ANY
        address = f"embedded://{sys.argv[1]}"
        if sys.argv[2] == "False":
            broker = wellhead.Broker(sys.argv[1], "127.0.0.1:0")
            address = broker.listen
        store, tasks = wellhead.EventStore("t", address), wellhead.AsyncEventStore("t", address)

        def work():
            store.append("k", [{}], expected=ANY)
            asyncio.run(tasks.append("k", [{}], expected=ANY))
            assert next(store.follow("k")).key == "k"

        work()
        for _ in range(2):
            if os.fork() == 0:
                work()
                store.close()
                sys.exit()
        print([os.wait()[1], os.wait()[1]])
        work()
        print(len(store.read("k").events))
    """
    ran = python(script, tmp_path / "data", str(is_embedded))
    assert ran.stdout.splitlines() == ["[0, 0]", "8"], ran.stderr


def test_asyncio_tasks_share_a_store_and_can_be_cancelled(tmp_path):
    async def key_serializer(key, _context):
        await asyncio.sleep(0)
        return str(key)

    async def main(broker):
        async with AsyncEventStore("t", broker, key_serializer=key_serializer) as store:
            appends = [store.append(n % 5, [{"n": n}], expected=NEW) for n in range(50)]
            kinds = list(map(type, await asyncio.gather(*appends, return_exceptions=True)))
            assert (kinds.count(Version), kinds.count(wellhead.VersionConflict)) == (5, 45)
            broker.close()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(store.append(9, [{}], expected=NEW), 0.01)
            with wellhead.Broker(tmp_path):
                await store.append(9, [{"n": 9}], expected=NEW)
                assert (await store.read(9)).events == [{"n": 9}]

    with wellhead.Broker(tmp_path) as broker:
        asyncio.run(main(broker))


def test_fork_and_ctrl_c(python, tmp_path):
    script = """
        import os, signal, sys, wellhead
        broker = wellhead.Broker(sys.argv[1])
        store = wellhead.EventStore("t", broker, timeout=600)
        if os.fork() == 0:
            try:
                store.read("k")
            except RuntimeError as e:
                print("before a fork" in str(e))
            store.close()
            sys.exit()
        os.wait()
        print(store.append("k", [{}], expected=wellhead.NEW).offset)
        broker.close()
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        try:
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            store.read("k")
        except KeyboardInterrupt:
            print("interrupted")
    """
    ran = python(script, tmp_path / "data")
    assert ran.stdout.split() == ["True", "0", "interrupted"], ran.stderr


def test_read_and_write_each_need_only_their_own_acl(tmp_path):
    secured = {
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    login = {"security.protocol": "sasl_plaintext", "sasl.mechanism": "SCRAM-SHA-256"}
    scram, owner = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096), f"embedded:{tmp_path}"

    def store_that_may(operation):
        acl = AclBinding("topic", "t", "literal", f"User:{operation}", "*", operation, "allow")
        user = UserScramCredentialUpsertion(operation, scram, b"secret")
        with wellhead.AdminClient({"bootstrap.servers": owner}) as root:
            root.alter_user_scram_credentials([user])[operation].result()
            root.create_acls([acl])[acl].result()
        config = {**login, "sasl.username": operation, "sasl.password": "secret"}
        return EventStore("t", broker.listen, config=config)

    with wellhead.Broker(tmp_path, config=secured) as broker:
        EventStore("t", owner).close()
        with store_that_may("read") as reader, store_that_may("write") as writer:
            version = writer.append("k", [{}], expected=NEW)
            assert reader.read("k") == ([{}], version)
            with pytest.raises(KafkaException, match="with ids needs the ACL Read"):
                writer.append("k", [wellhead.NewEvent({}, id="1")], expected=NEW)
            with pytest.raises(KafkaException) as denied:
                writer.read("k")
            assert denied.value.args[0] == KafkaError.TOPIC_AUTHORIZATION_FAILED
            with pytest.raises(KafkaException, match="topic t: .* ACL Write") as denied:
                reader.append("k", [{}], expected=version)
            assert denied.value.args[0] == KafkaError.TOPIC_AUTHORIZATION_FAILED
