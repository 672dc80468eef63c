"""Share consumers, job queues and redrive, and consumers with group.protocol=consumer."""

import asyncio
import os
import signal
import threading
import time

import pytest
from conftest import heard, read

import wellhead
from wellhead import AcknowledgeType, ConsumerGroupType, KafkaError, KafkaException, TopicPartition
from wellhead.admin import (
    AclBinding,
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

pytestmark = pytest.mark.skipif(
    "WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="the tests use Wellhead's group configs"
)
IMPLICIT = {"share.acknowledgement.mode": "implicit"}


@pytest.fixture
def queue(broker, topic):
    with wellhead.JobQueue(topic, broker, partitions=1, max_attempts=2, retry_backoff=0) as q:
        yield q


def member(queue, conf=(), cls=wellhead.ShareConsumer):
    consumer = cls({**queue.consumer_config, **dict(conf)})
    consumer.subscribe([queue.name])
    return consumer


def drain(queue):
    """Accepts all jobs, and returns their values and attempts."""
    jobs = []
    queue.work(lambda job: jobs.append((job.value(), job.delivery_count())), until_empty=True)
    return jobs


def reject(job):
    raise wellhead.Reject("poison")


def letters(queue, consumer, count):
    reader = consumer()
    reader.assign([TopicPartition(f"dlq.{queue.name}", 0, 0)])
    return read(reader, count)


def test_acknowledgements_apply_to_one_delivery(queue):
    queue.put("a", key="k", headers={"h": "1"})
    partition, results = TopicPartition(queue.name, 0), []
    with member(queue) as c, wellhead.ShareConsumer(queue.consumer_config) as other:
        c.set_acknowledgement_commit_callback(lambda *result: results.append(result))
        [first] = c.poll(30)
        assert (first.key(), first.headers(), c.lock_timeout()) == (b"k", [("h", b"1")], 30)
        c.acknowledge(first, AcknowledgeType.RELEASE)
        [second] = c.poll(30)
        assert (second.delivery_count(), queue.status()[0].in_flight) == (2, 1)
        with pytest.raises(wellhead.IllegalStateException):
            c.acknowledge(first)
        for owner, message in (other, second), (c, wellhead.Message()):
            with pytest.raises(ValueError, match="did not return"):
                owner.acknowledge(message)
        c.acknowledge_offset(queue.name, 0, 0)
        assert c.commit_sync() == {partition: None}
    assert results == [({partition: {0}}, None)] * 2
    with pytest.raises(wellhead.IllegalStateException):
        c.poll(0)


def test_implicit_mode_does_not_accept_after_an_exception(queue):
    queue.put_many(["a", "b"])
    with pytest.raises(ZeroDivisionError), member(queue, IMPLICIT) as c:
        with pytest.raises(ValueError, match="explicit"):
            c.run(print)
        assert [c.poll(30, 1)[0].value() for _ in "ab"] == [b"a", b"b"]
        raise ZeroDivisionError
    assert drain(queue) == [(b"b", 2)]


def test_failed_jobs_become_dead_letters_with_their_reasons(queue, consumer, caplog):
    caplog.set_level("ERROR", "wellhead")  # pytest-xdist cannot transmit a log with a surrogate
    failures = {b"a": OSError("down \udcff"), b"b": SystemExit(0), b"c": wellhead.Reject("poison")}

    def handle(job):
        if job.value() in failures:
            raise failures[job.value()]

    queue.put_many([*failures, "fine"])
    with pytest.raises(TypeError, match="AsyncShareConsumer"):
        queue.work(asyncio.sleep)
    queue.work(handle, workers=2, until_empty=True)
    assert queue.status()[0].dead_lettered == 3
    fields = ("__dlq.errors.delivery.count", "__dlq.errors.message")
    found = {m.value(): [*map(dict(m.headers()).get, fields)] for m in letters(queue, consumer, 3)}
    assert found == {
        b"a": [b"2", b"OSError: down ?"],
        b"b": [b"2", b"SystemExit: 0"],
        b"c": [b"1", b"poison"],
    }


def test_a_long_job_keeps_its_lock(queue, admin):
    """celery/celery#5935: a job that outlasted its visibility timeout ran twice."""
    admin.create_queue(queue.name, config={"share.record.lock.duration.ms": 3000}).result()
    queue.put("slow")
    jobs = []
    queue.work(lambda job: (jobs.append(job), time.sleep(3.5)), workers=2, until_empty=True)
    assert len(jobs) == 1


def test_a_hung_job_is_retried(queue):
    """timgit/pg-boss#132: expired jobs were ignored."""
    queue.put("hangs")
    never = threading.Event()
    queue.work(lambda job: never.wait(), workers=2, job_timeout=0.01, until_empty=True)
    assert queue.status()[0].dead_lettered == 1
    never.set()


def test_a_late_acknowledgement_fails(queue, admin):
    admin.create_queue(queue.name, config={"share.record.lock.duration.ms": 1000}).result()
    queue.put("a")
    with member(queue, {"max.poll.interval.ms": 500}) as c:
        [job] = c.poll(30, 1)
        assert drain(queue) == [(b"a", 2)]
        c.acknowledge(job)
        [failure] = c.commit_sync().values()
        assert failure.args[0].code() == KafkaError.INVALID_RECORD_STATE


@pytest.mark.parametrize("name", ["SIGINT", "SIGKILL"])
def test_an_embedded_queue_survives_a_signal(name, python, tmp_path):
    """smrchy/rsmq#114: the job of an interrupted worker stayed locked."""
    script = f"""
        import os, signal, wellhead
        signal.signal(signal.SIGINT, signal.default_int_handler)
        queue = wellhead.JobQueue("q", "embedded://{tmp_path}/data", lock_timeout=3600)
        queue.put("a")
        queue.work(lambda job: os.kill(os.getpid(), signal.{name}))
    """
    assert python(script).returncode == -signal.Signals[name]
    with wellhead.JobQueue("q", f"embedded://{tmp_path}/data") as queue:
        assert drain(queue) == ([(b"a", 2)] if name == "SIGKILL" else [])


def test_a_delayed_job_does_not_block_later_ones(queue):
    queue.put("later", delay=3600)
    queue.put("now")
    with member(queue) as c:
        assert [m.value() for m in c.poll(30)] == [b"now"]
        assert queue.status()[0].waiting == 1


def test_an_undecodable_job_does_not_reach_the_handler(queue):
    queue.put_many(["x", "7"])
    values, conf = [], {"value.deserializer": lambda value, _context: int(value)}
    with member(queue, conf, wellhead.DeserializingShareConsumer) as c:
        c.run(lambda m: values.append((m.value(), m.delivery_count())), on_idle=queue._is_empty)
    assert (values, queue.status()[0].dead_lettered) == ([(7, 1)], 1)


def test_async_workers_release_failed_and_cancelled_jobs(queue):
    queue.put_many(["fails once", "hangs"])

    async def main():
        progress = asyncio.Queue()

        async def handle(job):
            if job.value() == b"fails once" and job.delivery_count() == 1:
                raise OSError
            progress.put_nowait(job)
            if job.value() == b"hangs":
                try:
                    await asyncio.Event().wait()
                except asyncio.CancelledError:
                    return

        async with wellhead.AsyncShareConsumer(queue.consumer_config) as c:
            await c.subscribe([queue.name])
            pool = asyncio.create_task(c.run(handle, workers=2))
            for _ in range(2):
                await progress.get()
            await c.unsubscribe()
            pool.cancel()
            with pytest.raises(asyncio.CancelledError):
                await pool

    asyncio.run(asyncio.wait_for(main(), 30))
    assert drain(queue) == [(b"hangs", 2)]


def test_redrive_resumes_and_skips_duplicates_and_other_groups(queue, consumer, producer):
    """cloudyr/aws.sqs#17: a dead-letter queue held one failed message twice."""
    queue.put_many(["a", "b", "c"], key="k", headers={"h": "1"})
    queue.work(reject, until_empty=True)
    last = letters(queue, consumer, 3)[-1]
    for group in queue.group, "another":
        headers = {**dict(last.headers()), "__dlq.errors.group": group}
        producer.produce(last.topic(), last.value(), last.key(), headers=headers)
    producer.flush()
    reports = [queue.redrive(dry_run=True), queue.redrive(1), queue.redrive(), queue.redrive()]
    assert [r[1:] for r in reports] == [(3, 1, 0), (1, 0, 0), (2, 1, 0), (0, 0, 0)]
    jobs = []
    queue.work(lambda m: jobs.append((m.value(), m.key(), m.headers())), until_empty=True)
    assert sorted(jobs) == [(value, b"k", [("h", b"1")]) for value in (b"a", b"b", b"c")]


def test_redrive_aborts_an_interrupted_one(queue, admin, broker):
    queue.put("a")
    queue.work(reject, until_empty=True)
    with pytest.raises(KafkaException, match="topic missing"):
        admin.redrive(queue.group, to_topic="missing").result()
    name = f"dlq.{queue.name}.redrive"
    with wellhead.Producer(bootstrap_servers=broker.bootstrap_servers, transactional_id=name) as p:
        p.init_transactions()
        p.begin_transaction()
        p.produce(queue.name, "a")
        p.produce(name, "an uncommitted checkpoint", "key")
        p.flush()
        assert queue.redrive().redriven == 1
    assert drain(queue) == [(b"a", 1)]


def test_redrive_reads_the_original_of_a_letter_without_a_copy(queue, admin, broker):
    no_copies = {"errors.deadletterqueue.copy.record.enable": False}
    admin.create_queue(queue.name, config=no_copies).result()
    # Opening the queue again keeps that config.
    wellhead.JobQueue(queue.name, broker).close()
    queue.put_many(["deleted", "kept"])
    queue.work(reject, until_empty=True)
    [deleted] = admin.delete_records([TopicPartition(queue.name, 0, 1)]).values()
    deleted.result()
    assert queue.redrive()[1:] == (1, 0, 1)
    assert drain(queue) == [(b"kept", 1)]


def test_share_groups_are_listed_reset_and_deleted(queue, admin):
    queue.put_many(["a", "b"])
    assert queue.status()[0].lag == 2 and len(drain(queue)) == 2
    for types in set(), {ConsumerGroupType.SHARE}:
        listed = admin.list_consumer_groups(types=types).result().valid
        assert (queue.group in [g.group_id for g in listed]) == bool(types)
    admin.alter_share_group_offsets(queue.group, [TopicPartition(queue.name, 0, 1)]).result()
    assert drain(queue) == [(b"b", 1)]
    admin.delete_share_group_offsets(queue.group, [queue.name])[queue.name].result()
    assert queue.status() == []


def test_consumer_protocol(consumer, admin, fill, broker, topic, group):
    fill(topic, 2)
    c, revoked = consumer(group_protocol="consumer"), []
    c.subscribe([topic], on_revoke=lambda _c, partitions: revoked.extend(partitions))
    assert c.poll(30).offset() == 0
    described = heard(
        lambda: admin.describe_consumer_groups([group])[group].result(),
        lambda g: g.state == wellhead.ConsumerGroupState.STABLE,
    )
    c.close()
    assert described.type == ConsumerGroupType.CONSUMER
    target = described.members[0].target_assignment.topic_partitions
    assert target == revoked == [TopicPartition(topic, 0)]

    async def resume():
        conf = {"bootstrap.servers": broker.bootstrap_servers, "group.id": group}
        async with wellhead.AsyncConsumer(conf, group_protocol="consumer") as c:
            await c.subscribe([topic])
            return await c.poll(30)

    assert asyncio.run(resume()).offset() == 1


def test_redrive_needs_only_the_documented_acls(tmp_path):
    secured = {
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    with wellhead.Broker(tmp_path, config=secured) as broker:
        owner = f"embedded:{tmp_path}"
        root = AdminClient({"bootstrap.servers": owner})
        scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
        user = UserScramCredentialUpsertion("ann", scram, b"secret")
        root.alter_user_scram_credentials([user])["ann"].result()
        ann = AdminClient(
            {
                "bootstrap.servers": broker.bootstrap_servers,
                "security.protocol": "sasl_plaintext",
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": "ann",
                "sasl.password": "secret",
            }
        )
        with wellhead.JobQueue("jobs", owner, partitions=1) as queue:
            queue.put("a")
            queue.work(reject, until_empty=True)
            for kind, name, operation in [
                ("group", queue.group, "describe_configs"),
                ("topic", "dlq.jobs", "read"),
                ("topic", "dlq.jobs.redrive", "create"),
                ("topic", "dlq.jobs.redrive", "read"),
                ("transactional_id", "dlq.jobs.redrive", "write"),
                ("topic", "jobs", "write"),
                ("topic", "dlq.jobs.redrive", "write"),
            ]:
                with pytest.raises(KafkaException, match="AUTHORIZATION_FAILED"):
                    ann.redrive(queue.group).result(30)
                acl = AclBinding(kind, name, "literal", "User:ann", "*", operation, "allow")
                root.create_acls([acl])[acl].result()
            assert ann.redrive(queue.group).result(30).redriven == 1
            assert drain(queue) == [(b"a", 1)]
