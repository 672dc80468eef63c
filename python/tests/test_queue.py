"""A job queue's life: its creation, retention, dead-letter topic, ACLs and deletion."""

import asyncio
import logging
import os
import random
import time
from datetime import datetime, timedelta, timezone

import pytest
from conftest import heard
from test_share import drain, member, reject

import wellhead
from wellhead import ConsumerGroupType, JobQueue, KafkaException, TopicPartition
from wellhead.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

pytestmark = pytest.mark.skipif(
    "WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="the tests use Wellhead's group configs"
)
DEAD_LETTERS = "errors.deadletterqueue.topic.name"
OPT_IN = {"errors.deadletterqueue.group.enable": "true"}
TOPICS = "wellhead.queue.topics"


def result(futures):
    [future] = futures.values()
    return future.result(30)


def create_topic(admin, name, config=()):
    result(admin.create_topics([NewTopic(name, 1, config=dict(config))]))


def configure(admin, kind, name, configs, operation=AlterConfigOpType.SET, **options):
    entries = [ConfigEntry(k, v, incremental_operation=operation) for k, v in configs.items()]
    resource = ConfigResource(kind, name, incremental_configs=entries)
    result(admin.incremental_alter_configs([resource], **options))


def create_as_release_0_3(admin, topic, group, dead_letters=None):
    dead_letters = dead_letters or f"dlq.{topic}"
    create_topic(admin, topic)
    create_topic(admin, dead_letters, OPT_IN)
    configs = {
        "share.auto.offset.reset": "earliest",
        "share.isolation.level": "read_committed",
        "errors.deadletterqueue.copy.record.enable": "true",
        "wellhead.share.retry.backoff.ms": "1000",
        "wellhead.share.delay.header": "deliver-at",
        DEAD_LETTERS: dead_letters,
    }
    configure(admin, "group", group, configs)


def share_groups(admin):
    listed = admin.list_consumer_groups(types={ConsumerGroupType.SHARE}).result()
    return [g.group_id for g in listed.valid]


def log_start(admin, topic):
    return result(admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.earliest()})).offset


def values(queue):
    return sorted(value for value, _ in drain(queue))


def test_a_deleted_queue_is_gone_and_its_successor_repeats_no_job(broker, admin, topic):
    JobQueue(topic, broker, max_attempts=25).close()
    assert share_groups(admin).count(topic) == 1
    result(admin.delete_consumer_groups([topic]))
    assert admin.group_configs(topic).result() == admin.group_configs("unused").result()
    with JobQueue(topic, broker) as queue:
        queue.put("finished")
        drain(queue)
        queue.put("unfinished")
    assert share_groups(admin).count(topic) == 1
    result(admin.delete_consumer_groups([topic]))
    assert topic not in share_groups(admin)
    with JobQueue(topic, broker) as queue:
        assert values(queue) == [b"unfinished"]


def test_work_creates_a_deleted_queue_again(broker, admin, topic):
    with JobQueue(topic, broker, max_attempts=1) as queue:
        result(admin.delete_consumer_groups([topic]))
        queue.put("fails")
        queue.work(lambda job: 1 / 0, until_empty=True)
        assert sum(p.dead_lettered for p in queue.status()) == 1


def test_a_queue_cannot_take_a_consumer_groups_id(broker, consumer, fill, topic, group):
    fill(topic, 1)
    consumer().commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)
    with pytest.raises(KafkaException, match="is a classic group"):
        JobQueue(topic, broker, group=group)


def test_a_queue_of_release_0_3_is_recognized(admin, fill, topic, group):
    custom = f"{topic}-custom"
    for name, group_id, dead_letters in (topic, group, None), (custom, custom, f"dlq.{group}"):
        create_as_release_0_3(admin, name, group_id, dead_letters)
        fill(name, 3)
        [partition] = admin.list_share_group_offsets(group_id).result()
        assert (partition.topic, partition.lag) == (name, 3)
        assert group_id in share_groups(admin)


@pytest.mark.parametrize(("limit", "least"), [("retention.ms", 1), ("retention.bytes", 0)])
def test_retention_waits_for_every_queue_unless_the_topic_asks_for_expiry(tmp_path, limit, least):
    config = {f"log.{limit}": least, "log.retention.check.interval.ms": 20}
    with (
        wellhead.Broker(tmp_path, config=config) as broker,
        AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin,
        JobQueue("jobs", broker) as first,
        JobQueue("jobs", broker, group="second") as second,
        JobQueue("expiring", broker) as expiring,
    ):
        configure(admin, "topic", "expiring", {limit: "0"})
        first.put_many(["a", "b", "c"])
        for queue in first, second:
            # Two deletions enclose a whole run of retention.
            for _ in range(2):
                count = expiring.put("x").offset + 1
                heard(lambda: expiring.status()[0].lost, count.__eq__)
            assert values(queue) == [b"a", b"b", b"c"]
        heard(lambda: log_start(admin, "jobs"), lambda offset: offset == 3)


def test_compaction_waits_for_the_queue(tmp_path):
    compacted = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
    with (
        wellhead.Broker(tmp_path, config={"log.cleaner.backoff.ms": 20}) as broker,
        AdminClient(config := {"bootstrap.servers": broker.bootstrap_servers}) as admin,
        wellhead.Producer(config) as producer,
        wellhead.Consumer({**config, "group.id": "g", "fetch.wait.max.ms": 10}) as reader,
        JobQueue("jobs", broker) as queue,
    ):

        def write(topic):
            for second in range(1, 4):
                producer.produce(topic, "v", "key", timestamp=second * 1000)
                producer.flush()

        def first_offset(topic):
            reader.unassign()
            reader.assign([TopicPartition(topic, 0, 0)])
            return reader.poll(30).offset()

        configure(admin, "topic", "jobs", compacted)
        write("jobs")
        for control in "first", "second":
            create_topic(admin, control, compacted)
            write(control)
            heard(lambda control=control: first_offset(control), bool)
        assert len(drain(queue)) == 3
        heard(lambda: first_offset("jobs"), bool)


def test_delays_take_durations_and_times_and_must_precede_the_expiry(broker, admin, topic):
    month = timedelta(days=30)
    with JobQueue(topic, broker, retry_backoff=timedelta(seconds=2)) as queue:
        for delay in month, datetime.now() + month, datetime.now(timezone.utc) + month:
            queue.put("later", delay=delay)
        overdue = queue.put("now", delay=datetime.fromtimestamp(time.time() - 60))
        with member(queue) as worker:
            [job] = worker.poll(30)
            assert overdue == (job.topic(), job.partition(), job.offset()) == (topic, 0, 3)
        for delay, error in ("5", TypeError), (float("nan"), ValueError), (1e300, ValueError):
            with pytest.raises(error, match=r"timedelta|out of range"):
                queue.put("never", delay=delay)
        assert queue.status()[0].warnings == []
    configure(admin, "topic", topic, {"retention.ms": "3600000"})
    with JobQueue(topic, broker) as queue, pytest.raises(ValueError, match="after 3600 s"):
        queue.put("expires first", delay=month)


def test_an_existing_queue_grows_to_the_requested_partitions(broker, topic, caplog):
    for requested, expected in (1, 1), (3, 3), (2, 3):
        with JobQueue(topic, broker, partitions=requested) as queue:
            assert len(queue.status()) == expected
    heard(lambda: caplog.text, lambda text: "it has 3, and none can be removed" in text)


def test_an_idle_worker_gets_the_jobs_of_all_partitions(broker, producer, topic):
    with JobQueue(topic, broker, partitions=3) as queue, member(queue) as busy:
        queue.put("slow")
        assert len(busy.poll(30, 1)) == 1
        for partition in range(3):
            producer.produce(topic, "quick", partition=partition)
        producer.flush()
        with member(queue) as idle:
            assert {idle.poll(30, 1)[0].partition() for _ in range(3)} == {0, 1, 2}


def test_latest_skips_nothing_in_an_added_partition(broker, admin, producer, topic, group):
    create_topic(admin, topic)
    config = {"bootstrap.servers": broker.bootstrap_servers, "group.id": group}
    with wellhead.ShareConsumer(config) as worker:
        worker.subscribe([topic])
        heard(lambda: (producer.produce(topic, "early"), worker.poll(0.05))[1], bool)
    result(admin.create_partitions([NewPartitions(topic, 2)]))
    with wellhead.Producer(bootstrap_servers=broker.bootstrap_servers) as informed:
        informed.produce(topic, "first", partition=1)
        informed.flush()
    with wellhead.ShareConsumer(config) as worker:
        worker.subscribe([topic])
        heard(lambda: [m.value() for m in worker.poll(1)], lambda found: b"first" in found)


def test_every_job_fits_its_dead_letter_and_its_redrive(broker, admin, topic):
    create_topic(admin, topic, {"max.message.bytes": "5000"})
    create_topic(admin, f"dlq.{topic}", {"max.message.bytes": "1000"})
    # The first fills its batch to the last byte, and would grow if it were compressed.
    jobs = [random.Random(1).randbytes(4930), b"a" * 500_000]
    with (
        JobQueue(topic, broker, max_attempts=1, config={"fetch.max.bytes": 1 << 20}) as queue,
        JobQueue(topic, broker, config={"compression.type": "gzip"}) as compressing,
    ):
        queue.put(jobs[0])
        compressing.put(jobs[1])
        attempts = []
        queue.work(lambda job: attempts.append(job) or 1 / 0, until_empty=True)
        result(admin.delete_records([TopicPartition(topic, 0, 2)]))
        assert (len(attempts), queue.redrive()[1:]) == (2, (2, 0, 0))
        assert values(queue) == sorted(jobs)


def test_an_unusable_dead_letter_topic_is_refused_or_reported(broker, admin, topic):
    create_topic(admin, f"dlq.{topic}", {"cleanup.policy": "compact"})
    with pytest.raises(KafkaException, match="cannot hold dead letters"):
        JobQueue(topic, broker)
    configure(admin, "topic", f"dlq.{topic}", {"cleanup.policy": "delete"})
    JobQueue(topic, broker).close()
    configure(admin, "topic", f"dlq.{topic}", {"cleanup.policy": "compact"})
    with JobQueue(topic, broker) as queue:
        assert "it is compacted" in queue.status()[0].warnings[0]


@pytest.mark.parametrize("shared", [False, True])
def test_queues_of_one_group_redrive_their_own_jobs(broker, admin, topic, group, shared):
    options = {"group": group, "group_config": {DEAD_LETTERS: f"dlq.{group}"} if shared else {}}
    with (
        JobQueue(f"{topic}-emails", broker, **options) as emails,
        JobQueue(f"{topic}-payments", broker, **options) as payments,
    ):
        for queue in payments, emails, payments:
            queue.put("job")
            queue.work(reject, until_empty=True)
        assert payments.redrive(dry_run=True)[:2] == (
            f"dlq.{group if shared else payments.name}",
            2,
        )
        assert [emails.redrive().redriven, emails.redrive().redriven] == [1, 0]
        assert payments.redrive(1).redriven == 1
        assert [admin.redrive(group).result().redriven, payments.redrive().redriven] == [1, 0]
        assert (len(drain(emails)), len(drain(payments))) == (1, 2)


class Secured:
    """A broker with ACLs, its owner, and the user ann."""

    def __init__(self, broker, root):
        self.address, self.root = broker.bootstrap_servers, root
        scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
        result(
            root.alter_user_scram_credentials([UserScramCredentialUpsertion("ann", scram, b"s")])
        )
        self.config = {
            "bootstrap.servers": self.address,
            "security.protocol": "sasl_plaintext",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "ann",
            "sasl.password": "s",
        }

    def grant(self, operation, kind, name, pattern="literal"):
        acl = AclBinding(kind, name, pattern, "User:ann", "*", operation, "allow")
        result(self.root.create_acls([acl]))

    def open(self, name, **options):
        return JobQueue(name, self.address, config=self.config, **options)


@pytest.fixture
def secured(tmp_path):
    config = {
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    with (
        wellhead.Broker(tmp_path, config=config) as broker,
        AdminClient({"bootstrap.servers": f"embedded:{tmp_path}"}) as root,
    ):
        yield Secured(broker, root)


def denied(acl):
    return pytest.raises(KafkaException, match=f"AUTHORIZATION_FAILED.*{acl}")


def test_a_client_that_may_write_nowhere_is_told_the_missing_acl(secured):
    secured.root.create_queue("in").result()
    secured.grant("read", "topic", "in")
    with secured.open("in") as queue, pytest.raises(KafkaException, match="Write on topic in"):
        queue.put("job")


def wait_for_a_queued_denial(consumer, caplog):
    """Reads only the consumer's log, so the error stays in its queue of events."""

    def log():
        consumer._native.forward_logs(logging.getLogger("wellhead"))
        return caplog.text

    heard(log, lambda text: "a worker needs the ACL Read" in text)


def test_close_does_not_raise_a_background_denial(secured, caplog):
    with wellhead.ShareConsumer({**secured.config, "group.id": "in"}) as consumer:
        consumer.subscribe(["in"])
        wait_for_a_queued_denial(consumer, caplog)


def test_an_async_close_does_not_raise_a_background_denial(secured, caplog):
    async def main():
        async with wellhead.AsyncShareConsumer({**secured.config, "group.id": "in"}) as consumer:
            await consumer.subscribe(["in"])
            wait_for_a_queued_denial(consumer, caplog)

    asyncio.run(main())


def test_close_raises_a_denied_acknowledgement(secured):
    secured.root.create_queue("in").result()
    secured.grant("all", "topic", "in")
    secured.grant("read", "group", "in")
    with secured.open("in") as queue:
        queue.put("job")
        consumer = wellhead.ShareConsumer(queue.consumer_config)
    consumer.subscribe(["in"])
    (job,) = consumer.poll(30)
    acls = AclBindingFilter("any", None, "any", "User:ann", None, "any", "any")
    result(secured.root.delete_acls([acls]))
    consumer.acknowledge(job)
    with denied("cannot acknowledge offset 0"):
        consumer.close()


def test_using_a_queue_needs_no_right_to_set_it_up(secured):
    secured.root.create_queue("out", config={"share.delivery.count.limit": 3}).result()
    create_as_release_0_3(secured.root, "in", "in")
    with denied("Read or Write on topic out"):
        secured.open("out")
    secured.grant("write", "topic", "out")
    with denied("AlterConfigs on group out"):
        secured.open("out", max_attempts=4)
    with secured.open("out", max_attempts=3, lock_timeout=30) as queue:
        queue.put("job", delay=3600)
        with denied("Describe on group out"):
            queue.status()
    assert secured.root.list_share_group_offsets("out").result()[0].waiting == 1
    secured.grant("read", "topic", "in")
    secured.grant("read", "group", "in")
    with secured.open("in") as queue:
        assert drain(queue) == []
        with denied("Write on topic in"):
            queue.put("job")
    secured.grant("alter_configs", "group", "in")
    secured.open("in", max_attempts=7, group_config={DEAD_LETTERS: "dlq.in"}).close()


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_naming_a_dead_letter_topic_needs_the_right_to_write_to_it(secured):
    secured.root.create_queue("theirs").result()
    secured.grant("alter_configs", "group", "mine")
    secured.grant("read", "topic", "theirs")
    secured.grant("all", "topic", "mine")
    secured.grant("create", "topic", "dlq.", "prefixed")
    with denied("Write on topic dlq.mine"):
        secured.open("mine")
    secured.grant("write", "topic", "dlq.m", "prefixed")
    secured.open("mine").close()
    before, theirs = secured.root.group_configs("mine").result(), {DEAD_LETTERS: " dlq.theirs "}
    with AdminClient(secured.config) as ann:
        for attempt in [
            lambda: configure(ann, "group", "mine", theirs),
            lambda: configure(ann, "group", "mine", theirs, validate_only=True),
            lambda: result(ann.alter_configs([ConfigResource("group", "mine", set_config=theirs)])),
            lambda: configure(ann, "group", "mine", {TOPICS: "theirs"}, AlterConfigOpType.APPEND),
        ]:
            with denied("Write on topic dlq.theirs"):
                attempt()
        with denied("Read, Write or AlterConfigs on topic secret"):
            configure(ann, "group", "mine", {TOPICS: "secret"})
    assert secured.root.group_configs("mine").result() == before
