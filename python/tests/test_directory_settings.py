"""What a data directory carries from one owner to the next: settings, timers and group members."""

import json
import os
import shutil
import signal
import subprocess
import time

import pytest
import test_sharing
from conftest import heard, read
from test_sharing import COMMAND, append, config, values

import wellhead
from wellhead import Broker, KafkaException, TopicPartition
from wellhead.admin import ConfigResource, NewTopic

data, spawn = test_sharing.data, test_sharing.spawn
DAY_MS = 86_400_000
WEEK = str(7 * DAY_MS)


def setting(data, name="retention.ms", resource=("topic", "t")):
    with wellhead.AdminClient(config(data)) as admin:
        (described,) = admin.describe_configs([ConfigResource(*resource)]).values()
        return described.result(60)[name].value


def write_old_record(data, topic="t", days=8):
    with wellhead.Producer(config(data)) as producer:
        producer.produce(topic, "old", key="k", timestamp=int(time.time() * 1000 - days * DAY_MS))
        assert producer.flush(60) == 0


def start_offset(data, topic="t"):
    with wellhead.Consumer(config(data, group_id="reader")) as consumer:
        return consumer.get_watermark_offsets(TopicPartition(topic, 0), 60)[0]


def await_retention(data):
    """Three deletions by a topic's own retention enclose a whole round."""
    with wellhead.AdminClient(config(data)) as admin:
        admin.create_topics([NewTopic("own", 1, config={"retention.ms": "1"})])["own"].result(60)
        for end in (1, 2, 3):
            write_old_record(data, "own")
            heard(lambda: start_offset(data, "own"), end.__eq__)
        admin.delete_topics(["own"])["own"].result(60)


def disguise_as_release_0_4(data):
    owner = json.loads((data / "broker.process").read_text())
    del owner["stores_settings"]
    (data / "broker.process").write_text(json.dumps(owner))


def let_a_day_pass(data):
    for path in data.glob("schedule.json"):
        timers = json.loads(path.read_text())
        path.write_text(json.dumps([{**t, "since_ms": t["since_ms"] - DAY_MS} for t in timers]))


def run_daily(data, **properties):
    """The first run starts the timers for these properties, and the second finds them due."""
    for _ in range(2):
        let_a_day_pass(data)
        Broker(data, **properties).close()


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "bucket").mkdir()
    return {
        "wellhead.connection.b.url": f"file://{tmp_path}/bucket",
        "wellhead.tier.connection": "b",
        "log.remote.storage.enable": True,
    }


@pytest.mark.parametrize("shared", [False, True])
@pytest.mark.parametrize(
    "kept",
    [{"log.retention.ms": -1}, {"log.retention.hours": 240}, {"log.cleanup.policy": "compact"}],
)
def test_a_reader_keeps_the_services_records(data, kept, shared):
    with Broker(data, config=kept):
        write_old_record(data)
    run_daily(data, shared=shared)
    assert start_offset(data) == 0


def test_limits_other_than_retention_are_remembered(data):
    limits = {
        "offsets.retention.minutes": "100000",
        "log.cleaner.enable": "false",
        "log.cleaner.min.compaction.lag.ms": "5",
        "log.message.timestamp.type": "LogAppendTime",
        "wellhead.tier.deleted.retention.ms": "-1",
    }
    Broker(data, config=limits).close()
    assert {name: setting(data, name, ("broker", "1")) for name in limits} == limits


@pytest.mark.parametrize(
    ("change", "during", "after"),
    [
        ({"log.retention.hours": 240}, "864000000", "864000000"),
        ({"log.retention.ms": ""}, WEEK, WEEK),
        ({"log.retention.ms": 1000, "log.retention.hours": -1}, "1000", WEEK),
    ],
)
def test_a_setting_is_changed_or_forgotten(data, change, during, after):
    with Broker(data, log_retention_ms=-1):
        append(data, "v")
    with Broker(data, config=change, shared=True):
        assert setting(data) == during
    assert setting(data) == after


def test_a_server_forgets_only_what_its_own_configuration_had(data, spawn):
    def serve(*args):
        server = spawn(command=[*COMMAND, "serve", *args, "--listen", "127.0.0.1:0", "--data"])
        assert server.stdout.readline()
        retention = setting(data)
        server.end()
        return retention

    with Broker(data, log_retention_hours=240):
        append(data, "v")
    assert serve() == "864000000"
    assert serve("-c", "log.retention.ms=-1") == setting(data) == "-1"
    assert serve() == setting(data) == WEEK


def test_a_service_that_only_ever_attaches_is_remembered(data, spawn):
    write_old_record(data)
    let_a_day_pass(data)
    with Broker(data):
        spawn("broker = Broker(data, shared=True, log_retention_ms=-1)").end("exit")
    assert (setting(data), start_offset(data)) == ("-1", 0)


def test_a_failed_start_changes_nothing_and_damage_is_refused(data):
    with Broker(data, log_retention_ms=-1):
        append(data, "v")
    with pytest.raises(KafkaException, match="no connection typo"):
        Broker(data, log_retention_ms="", wellhead_tier_connection="typo")
    assert setting(data) == "-1"
    (data / "settings.json").write_text("{")
    with pytest.raises(KafkaException, match="cannot read the directory's settings"):
        Broker(data)


def test_an_address_alone_backs_up_and_reads_a_restored_directory(data, bucket):
    Broker(data, config=bucket).close()
    write_old_record(data)
    shutil.rmtree(data)
    given = [f"--broker-property={name}={value}" for name, value in bucket.items()]
    restore = [*COMMAND, "-b", f"embedded://{data}", "cluster", "restore", "--execute", *given]
    subprocess.run(restore, check=True, timeout=120)
    run_daily(data)
    assert values(data) == [b"old"]


@pytest.mark.parametrize(("own", "used"), [({}, "-1"), ({"log.retention.hours": 240}, "864000000")])
def test_a_restore_brings_back_the_limits_that_the_node_does_not_set(data, bucket, own, used):
    with Broker(data, config=bucket, log_retention_ms=-1, offsets_retention_minutes=100_000):
        write_old_record(data)
    shutil.rmtree(data)
    with Broker(data, config=bucket | own):
        restore = [*COMMAND, "-b", f"embedded://{data}", "cluster", "restore", "--execute"]
        done = subprocess.run(restore, check=True, capture_output=True, text=True, timeout=120)
        plan = done.stdout + done.stderr
        assert "offsets.retention.minutes=100000" in plan and "soon delete" not in plan
        assert setting(data) == used

    assert setting(data) == used
    assert setting(data, "offsets.retention.minutes", ("broker", "1")) == "100000"
    Broker(data, log_retention_ms="").close()
    assert setting(data) == WEEK


def test_a_bucket_stays_read_only_until_it_is_named_again_and_can_be_forgotten(data, bucket):
    Broker(data, config=bucket, wellhead_tier_read_only=True).close()
    assert setting(data, "wellhead.tier.read.only", ("broker", "1")) == "true"
    Broker(data, config=bucket).close()
    assert setting(data, "wellhead.tier.read.only", ("broker", "1")) == "false"
    Broker(data, wellhead_tier_connection="").close()
    assert json.loads((data / "settings.json").read_text())["properties"] == {}


@pytest.mark.parametrize("is_tiered", [False, True])
def test_retention_that_is_due_runs_when_a_script_ends(data, bucket, is_tiered):
    with Broker(data, config=bucket if is_tiered else {}):
        write_old_record(data)
    let_a_day_pass(data)
    assert [start_offset(data), start_offset(data)] == [0, 1]
    write_old_record(data)
    assert start_offset(data) == 1


def test_a_trimmed_local_topic_is_readable_without_its_bucket(data, bucket, tmp_path):
    with Broker(data, config=bucket):
        write_old_record(data)
    run_daily(data)
    append(data, "new")
    (tmp_path / "bucket").rename(tmp_path / "unmounted")
    with wellhead.Consumer(config(data, group_id="reader")) as consumer:
        consumer.assign([TopicPartition("t", 0, wellhead.OFFSET_BEGINNING)])
        assert read(consumer, 1)[0].value() == b"new"


def test_work_that_a_killed_owner_has_missed_starts_at_once(data, spawn):
    write_old_record(data)
    let_a_day_pass(data)
    spawn("broker = Broker(data)").end()
    with Broker(data):
        heard(lambda: start_offset(data), lambda offset: offset == 1)


def test_a_reader_does_not_take_the_turn_of_a_shorter_retention(data):
    with Broker(data, log_retention_bytes=0):
        append(data, "v")
    let_a_day_pass(data)
    assert [start_offset(data), start_offset(data)] == [0, 0]
    Broker(data, log_retention_bytes=0).close()
    assert start_offset(data) == 1


def test_short_scripts_compact(data):
    with wellhead.AdminClient(config(data)) as admin:
        compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"}
        admin.create_topics([NewTopic("t", 1, config=compacted)])["t"].result(60)
        write_old_record(data)
        write_old_record(data)
    run_daily(data)
    with wellhead.Consumer(config(data, group_id="reader")) as consumer:
        consumer.assign([TopicPartition("t", 0, 0)])
        assert read(consumer, 1)[0].offset() == 1


def test_short_scripts_expire_a_coordinators_state(data):
    def groups():
        with wellhead.AdminClient(config(data)) as admin:
            return [group.group_id for group in admin.list_consumer_groups().result(60).valid]

    append(data, "v")
    member = config(data, group_id="g", auto_offset_reset="earliest", enable_auto_commit=False)
    with wellhead.Consumer(member) as consumer:
        consumer.subscribe(["t"])
        read(consumer, 1)
    let_a_day_pass(data)
    assert [groups(), groups()] == [["g"], []]


@pytest.mark.parametrize("release_0_4", ["created it", "ran last"])
def test_nothing_expires_early_until_an_older_directory_learns_its_retention(data, release_0_4):
    write_old_record(data)
    if release_0_4 == "created it":
        (data / "schedule.json").unlink()
    disguise_as_release_0_4(data)
    run_daily(data)
    assert start_offset(data) == 0
    Broker(data, log_retention_hours=168).close()
    run_daily(data)
    assert start_offset(data) == 1


@pytest.mark.parametrize(
    ("days", "ran_s", "expires"), [(7.5, 600, True), (30, 600, False), (30, 1, True)]
)
def test_a_guessed_retention_needs_a_writer_and_no_sign_of_a_longer_one(data, days, ran_s, expires):
    write_old_record(data, days=days)
    disguise_as_release_0_4(data)
    ended = (data / "broker.process").stat().st_mtime + ran_s
    os.utime(data / "recovery-point-offset-checkpoint", (ended, ended))
    for writes in (False, True):
        with Broker(data, log_retention_check_interval_ms=20):
            if writes:
                write_old_record(data, "backfill", days=30)
            await_retention(data)
            assert start_offset(data) == int(writes and expires)


def test_a_reader_of_an_older_directory_spares_the_service_that_attaches(data, spawn):
    write_old_record(data, days=7.5)
    disguise_as_release_0_4(data)
    with Broker(data, log_retention_check_interval_ms=20):
        spawn("broker = Broker(data, shared=True, log_retention_ms=-1)").end("exit")
        write_old_record(data, "other", days=0)
        await_retention(data)
        assert start_offset(data) == 0


WORKER = """
import threading
consumer = Consumer({**config, "group.id": "g", "session.timeout.ms": 300_000})
assigned = threading.Event()
consumer.subscribe(["t"], on_assign=lambda *_: assigned.set())
def work():
    while True:
        consumer.poll(0.05)
threading.Thread(target=work, daemon=True).start()
assert assigned.wait(60)
"""


def hosts(data):
    with wellhead.AdminClient(config(data)) as admin:
        group = admin.describe_consumer_groups(["g"])["g"].result(60)
        return sorted(member.host for member in group.members)


def test_dead_members_stay_evicted_through_takeovers_in_a_rebalance(data, spawn):
    append(data, "v")
    owner, attached, suspended = [spawn(WORKER) for _ in range(3)]
    assert hosts(data)[2] == "/embedded"
    # It never rejoins, so no eviction is stored.
    suspended.send_signal(signal.SIGSTOP)
    os.waitpid(suspended.pid, os.WUNTRACED)
    attached.end()
    owner.end()
    assert [len(hosts(data)) for _ in range(3)] == [1, 1, 1]
    with Broker(data):
        assert len(hosts(data)) == 1
        suspended.end()
        heard(lambda: hosts(data), lambda left: left == [])


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_leaves_no_files_in_another_users_directory(data):
    append(data, "v")
    for path in data.rglob("*"):
        os.chown(path, 65534, -1)
    with pytest.raises(KafkaException, match="belongs to user 65534"):
        wellhead.Producer(config(data))
    assert {path.stat().st_uid for path in data.rglob("*")} == {65534}
