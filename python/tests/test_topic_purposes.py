"""The broker's default retention spares a topic that has a purpose, whatever created it."""

import json
import os
import shutil
import subprocess
import time
from contextlib import ExitStack, contextmanager

import pytest
from conftest import heard
from test_directory_settings import disguise_as_release_0_4
from test_queue import configure, create_topic, log_start, result, secured  # noqa: F401

import wellhead
from wellhead import ANY, NEW, EventStore, JobQueue, KafkaException
from wellhead.admin import AdminClient, ConfigResource
from wellhead.streams import App

pytestmark = pytest.mark.skipif(
    "WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="the tests configure their own brokers"
)
OLD_MS = 1_700_000_000_000
STORE = {"wellhead.key.index": "true", "wellhead.key.partitioner": "consistent"}
TABLE = "CREATE TABLE t (k text PRIMARY KEY, n int)"
TIMED = "(n int, at timestamptz) WITH (timestamp = 'at', partitions = 1)"
ROW = "VALUES (1, '2024-03-01 00:00:00')"
VALUES = f"CREATE STREAM t {TIMED}; INSERT INTO t {ROW}"
COPY = f"""CREATE STREAM a {TIMED}; CREATE STREAM t {TIMED}; INSERT INTO a {ROW};
           CREATE QUERY copy AS INSERT INTO t SELECT n, at FROM a; SELECT count(*) FROM t"""


class Node:
    def __init__(self, broker, admin):
        self.address, self.admin = broker.listen, admin

    def run(self, *words):
        command = [os.environ["WELLHEAD_BIN"], "-b", self.address, *map(str, words)]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done
        return done.stdout + done.stderr

    def write_old(self, topic):
        with wellhead.Producer({"bootstrap.servers": self.address}) as producer:
            producer.produce(topic, '{"n": 1}', "k", timestamp=OLD_MS)
            assert producer.flush(30) == 0

    def await_retention(self):
        """Three deletions enclose a whole run of retention."""
        for _ in range(3):
            self.write_old("plain")
            heard(lambda: self.first_and_next("plain"), lambda offsets: len(set(offsets)) == 1)

    def describe(self, topic):
        return json.loads(self.run("topic", "describe", topic, "--json"))

    def first_and_next(self, topic):
        [partition] = self.describe(topic)["partitions"]
        return partition["first_offset"], partition["next_offset"]

    def assert_keeps(self, topic):
        self.await_retention()
        first, end = self.first_and_next(topic)
        assert first == 0 < end

    def setting(self, topic, name):
        return result(self.admin.describe_configs([ConfigResource("topic", topic)]))[name].value


@contextmanager
def start(path, config=()):
    config = {"log.retention.check.interval.ms": 20, **dict(config)}
    with (
        wellhead.Broker(path, "127.0.0.1:0", config=config) as broker,
        AdminClient({"bootstrap.servers": broker.listen}) as admin,
    ):
        yield Node(broker, admin)


@pytest.fixture
def node(tmp_path):
    with start(tmp_path) as node:
        yield node


def read_as_table(node):
    app = App("reader", node.address)
    app.sql("CREATE TABLE t (k string KEY, n int); SELECT n, count(*) AS c FROM t GROUP BY n")
    with app:
        app.catch_up(60)


USES = {
    "stored table": ("table", lambda node: node.run("shell", "-c", TABLE)),
    "application": ("table", read_as_table),
    "store": ("events", lambda node: EventStore("t", node.address).close()),
    "load": ("history", lambda n: wellhead.load([{"at": OLD_MS}], "t", n.address, time="at")),
}


@pytest.mark.parametrize("use", USES)
def test_an_inherited_retention_no_longer_applies(tmp_path, caplog, use):
    purpose, declare = USES[use]
    with start(tmp_path) as node:
        create_topic(node.admin, "t")
        if use == "store":
            # An empty topic would get a store's own settings.
            with wellhead.Producer({"bootstrap.servers": node.address}) as producer:
                producer.produce("t", '{"n": 0}', "k")
        assert "retention" not in str(declare(node)) + caplog.text
        node.write_old("t")
        node.assert_keeps("t")
        assert node.setting("t", "retention.ms") == "-1"
        described = node.describe("t")
        assert (described["purposes"], described["config"]) == ([purpose], {})

    with start(tmp_path, {"log.retention.bytes": 0}) as node:
        node.assert_keeps("t")
        configure(node.admin, "topic", "t", {"wellhead.purpose": "none"})
        heard(lambda: log_start(node.admin, "t"), bool)


@pytest.mark.parametrize("use", USES)
def test_an_explicit_retention_is_obeyed_and_reported(node, caplog, use):
    create_topic(node.admin, "t", {"retention.ms": "60000"})
    output = str(USES[use][1](node))
    heard(lambda: output + caplog.text, lambda text: "t has retention.ms=60000, which" in text)
    node.write_old("t")
    heard(lambda: log_start(node.admin, "t"), bool)


def test_reads_dry_runs_and_temporary_tables_give_no_purpose(node):
    create_topic(node.admin, "t")
    node.write_old("t")
    node.run("shell", "-c", f"EXPLAIN {TABLE}; SELECT _offset FROM t")
    temporary = TABLE.replace("TABLE", "TEMPORARY TABLE")
    output = node.run("shell", "-c", f"{temporary}; SELECT * FROM t")
    assert "t has retention.ms=604800000" in output
    assert node.describe("t")["purposes"] == []
    assert node.setting("t", "retention.ms") == "604800000"


@pytest.mark.parametrize(
    ("statement", "purpose"),
    [
        ("CREATE TABLE t (n integer)", "history"),
        ("CREATE STREAM t (n integer)", "input"),
        ("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM t", "input"),
    ],
)
def test_a_statement_lifts_the_seven_days_of_an_existing_topic(tmp_path, statement, purpose):
    with start(tmp_path) as node, wellhead.connect(node.address) as db:
        with wellhead.Producer({"bootstrap.servers": node.address}) as producer:
            producer.produce("t", '{"n": 1}')
        db.execute(statement)
        assert node.describe("t")["purposes"] == [purpose]
        assert node.setting("t", "retention.ms") == "-1"

    with start(tmp_path, {"log.retention.hours": 168}) as node:
        assert node.setting("t", "retention.ms") == ("604800000" if purpose == "input" else "-1")


@pytest.mark.parametrize("limit", ["broker", "topic"])
@pytest.mark.parametrize(
    "reader",
    [
        "CREATE MATERIALIZED VIEW reader AS SELECT sum(n) FROM t",
        "CREATE SINK reader FROM t WITH (connection = 'lake', commit_interval = '1 second')",
    ],
)
def test_a_limit_of_time_waits_for_unread_input(tmp_path, limit, reader):
    (tmp_path / "lake").mkdir()
    config = {"wellhead.connection.lake.url": (tmp_path / "lake").as_uri()}
    config |= {"log.retention.hours": 1} if limit == "broker" else {}
    with start(tmp_path / "data", config) as node, wellhead.connect(node.address) as db:
        create_topic(node.admin, "t", {"retention.ms": "3600000"} if limit == "topic" else {})
        db.execute(f"CREATE STREAM t (n integer); {reader}; PAUSE reader")
        node.write_old("t")
        node.assert_keeps("t")

    with start(tmp_path / "data", config) as node, wellhead.connect(node.address) as db:
        node.assert_keeps("t")
        db.execute("RESUME reader")
        heard(lambda: log_start(node.admin, "t"), bool)
        if "VIEW" in reader:
            assert db.execute("SELECT * FROM reader").fetchall() == [(1,)]
        else:
            assert len(list((tmp_path / "lake").rglob("*.parquet"))) == 1


def run_program(node):
    """It has no state, and so no plan topic."""
    app = App("reader", node.address)
    app.sql("CREATE STREAM t (n int); CREATE STREAM copy AS SELECT n FROM t")
    with app:
        app.catch_up(60)
    return app


@pytest.mark.parametrize("progress", ["offsets", "expired offsets", "none"])
def test_retention_waits_for_a_stopped_program_until_it_is_reset(node, progress):
    create_topic(node.admin, "t")
    app = run_program(node)
    if progress != "none":
        node.write_old("t")
        run_program(node)
    if progress == "expired offsets":
        node.run("group", "delete", "reader")
    node.write_old("t")
    node.await_retention()
    first, end = node.first_and_next("t")
    assert first < end
    assert "reader" in node.run("streams", "list").split()

    run_program(node)
    heard(lambda: log_start(node.admin, "t"), end.__eq__)
    node.write_old("t")
    node.await_retention()
    assert node.first_and_next("t") == (end, end + 1)
    app.reset()
    heard(lambda: log_start(node.admin, "t"), (end + 1).__eq__)
    assert node.describe("t")["purposes"] == []


def test_a_limit_of_size_waits_for_no_reader(node):
    create_topic(node.admin, "t", {"retention.bytes": "0"})
    with wellhead.connect(node.address) as db:
        db.execute("""CREATE STREAM t (n integer);
            CREATE MATERIALIZED VIEW reader AS SELECT sum(n) FROM t; PAUSE reader""")
    node.write_old("t")
    heard(lambda: log_start(node.admin, "t"), bool)


def test_dead_letters_stay_unless_their_topic_has_a_retention(tmp_path):
    with start(tmp_path, {"log.retention.hours": 1}) as node:
        JobQueue("jobs", node.address).close()
        node.write_old("dlq.jobs")
        node.assert_keeps("dlq.jobs")
        configure(node.admin, "topic", "dlq.jobs", {"retention.ms": "60000"})
        heard(lambda: log_start(node.admin, "dlq.jobs"), bool)


def test_a_stored_table_protects_its_recreated_topic(node):
    create_topic(node.admin, "t")
    node.run("shell", "-c", TABLE)
    result(node.admin.delete_topics(["t"]))
    create_topic(node.admin, "t")
    heard(lambda: node.setting("t", "retention.ms"), "-1".__eq__)


def test_a_store_is_compacted_only_on_request(tmp_path):
    with start(tmp_path, {"log.cleanup.policy": "compact,delete"}) as node:
        create_topic(node.admin, "t", STORE)
        node.write_old("t")
        node.assert_keeps("t")
        assert node.setting("t", "cleanup.policy") == "delete"

        compact = {"cleanup.policy": "compact"}
        with pytest.raises(KafkaException, match="INVALID_CONFIG.*wellhead.purpose=table"):
            configure(node.admin, "topic", "t", compact)
        configure(node.admin, "topic", "t", {**compact, "wellhead.purpose": "table"})
        assert node.setting("t", "cleanup.policy") == "compact"


def test_a_load_replaces_a_store_only_on_request(node):
    with EventStore("t", node.address) as store:
        store.append("ann", [{"n": 1}], expected=NEW)
        with pytest.raises(ValueError, match="event store.*wellhead.purpose=history"):
            wellhead.load([{"n": 2}], "t", node.address, replace=True)
        assert store.read("ann").events == [{"n": 1}]

    configure(node.admin, "topic", "t", {"wellhead.purpose": "history"})
    wellhead.load([{"n": 2}], "t", node.address, replace=True)
    assert log_start(node.admin, "t") == 1


def test_a_queue_reports_an_explicit_retention(node, caplog):
    create_topic(node.admin, "t", {"retention.ms": "60000"})
    JobQueue("t", node.address).close()
    heard(lambda: caplog.text, lambda text: "60000, which deletes unfinished jobs" in text)


def test_a_directory_without_a_known_retention_warns(tmp_path, caplog):
    wellhead.Broker(tmp_path).close()
    (tmp_path / "schedule.json").unlink()
    with start(tmp_path):
        heard(lambda: caplog.text, lambda text: "does not know its retention" in text)


def test_only_a_checkpoint_from_before_the_upgrade_shows_a_load(tmp_path):
    def commit_checkpoint(node, topic):
        create_topic(node.admin, topic)
        position = wellhead.TopicPartition(topic, 0, 0, f"{node.describe(topic)['id']} all 1 7")
        group = {"bootstrap.servers": node.address, "group.id": f"wellhead-load-{topic}-{7:016x}"}
        with wellhead.Consumer(group) as consumer:
            consumer.commit(offsets=[position], asynchronous=False)

    data, config = tmp_path / "1", {"offsets.topic.num.partitions": 1, "log.retention.hours": 168}
    with start(data, config) as node:
        commit_checkpoint(node, "a-b")
    disguise_as_release_0_4(data)
    with start(data, config) as node:
        commit_checkpoint(node, "forged")
        node.write_old("a-b")
        node.assert_keeps("a-b")
        assert [node.describe(t)["purposes"] for t in ("a-b", "forged")] == [["history"], []]


def test_a_topic_with_one_partition_can_become_a_store(node, caplog):
    node.run("shell", "-c", "CREATE STREAM t (k text KEY, n int) WITH (partitions = 1)")
    node.write_old("t")
    with EventStore("t", node.address, topic_config=STORE) as store:
        store.append("ann", [{"n": 1}], expected=ANY)
    heard(lambda: caplog.text, lambda text: "t keeps wellhead.key.index=false" in text)

    configure(node.admin, "topic", "t", STORE)
    with EventStore("t", node.address) as store:
        store.append("bob", [{"n": 1}], expected=NEW)
        with pytest.raises(wellhead.VersionConflict):
            store.append("ann", [{"n": 2}], expected=NEW)


@pytest.mark.parametrize(("created", "wanted"), [(3, 3), (1, 3), (3, -1)])
def test_a_migration_may_run_before_the_stores_first_start(node, caplog, created, wanted):
    with wellhead.connect(node.address) as db:
        db.execute(f"""CREATE STREAM t (k text KEY, n bigint) WITH (partitions = {created});
            CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n FROM t GROUP BY 1""")
        with EventStore("t", node.address, partitions=wanted) as store:
            for key in "abcdef":
                db.wait_for("totals", store.append(key, [{"n": 5}], expected=NEW))
            with pytest.raises(wellhead.VersionConflict):
                store.append("a", [{"n": 5}], expected=NEW)
        assert db.execute("SELECT count(*), sum(n) FROM totals").fetchall() == [(6, 30)]
    assert len(node.describe("t")["partitions"]) == 3
    assert "starts empty" not in caplog.text and "no longer uses" not in caplog.text
    topics = node.admin.list_topics(timeout=30).topics
    assert sum(topic.endswith("-changelog") for topic in topics) == 1


def test_a_topic_with_records_in_several_partitions_stays_as_it_is(node):
    node.run("topic", "create", "t", "-p", 3, "-c", "retention.ms=-1")
    node.write_old("t")
    with EventStore("t", node.address) as store:
        with pytest.raises(KafkaException, match="KEY_INDEX_DISABLED"):
            store.append("ann", [{"n": 1}], expected=NEW)
    with pytest.raises(KafkaException, match="INVALID_CONFIG.*cannot change"):
        configure(node.admin, "topic", "t", STORE)


@pytest.mark.parametrize("script", [COPY, VALUES], ids=["query", "values"])
def test_the_retention_of_output_counts_from_its_arrival(tmp_path, script):
    # A stored stream lifts the built-in seven days.
    week = {"log.retention.hours": 168}
    with start(tmp_path, week) as node:
        create_topic(node.admin, "t")
        node.run("shell", "-c", script)
        node.assert_keeps("t")
    with start(tmp_path, week) as node:
        node.assert_keeps("t")

    for segment in tmp_path.glob("t-0/*.log"):
        os.utime(segment, (time.time() - 8 * 86400,) * 2)
    with start(tmp_path, week) as node:
        heard(lambda: log_start(node.admin, "t"), bool)


@pytest.mark.parametrize("purposes", [["history"], ["output", "input"]], ids=str)
def test_a_purpose_holds_in_the_bucket_and_after_a_restore(tmp_path, purposes):
    (tmp_path / "bucket").mkdir()
    config = {
        "wellhead.connection.b.url": f"file://{tmp_path}/bucket",
        "wellhead.tier.connection": "b",
        "wellhead.tier.interval.ms": 1,
        "log.retention.hours": 168,
        "offsets.topic.num.partitions": 1,
        "transaction.state.log.num.partitions": 1,
    }
    with start(tmp_path / "data", config) as node:
        create_topic(node.admin, "t", {"remote.storage.enable": "true"})
        USES["load"][1](node) if "history" in purposes else node.run("shell", "-c", COPY)

    backup = shutil.copytree(tmp_path / "bucket", tmp_path / "backup")
    with start(tmp_path / "new", config | {"wellhead.connection.b.url": backup.as_uri()}) as node:
        node.run("cluster", "restore", "--data", tmp_path / "new", "--execute")
        node.assert_keeps("t")

    with start(tmp_path / "data", config) as node:
        node.assert_keeps("t")
        if "output" in purposes:
            # A running query would create its output topic again.
            node.run("shell", "-c", "PAUSE copy")
        result(node.admin.delete_topics(["t"]))
    with start(tmp_path / "data", config) as node:
        assert "Retention" not in node.run("topic", "restore", "t", "--execute")
        node.assert_keeps("t")
        assert node.describe("t")["purposes"] == purposes


def test_a_mere_reader_is_warned_but_changes_nothing(secured, caplog):  # noqa: F811
    def retention_after_opening():
        EventStore("t", secured.address, config=secured.config).close()
        return result(secured.root.describe_configs([ConfigResource("topic", "t")]))["retention.ms"]

    create_topic(secured.root, "t")
    secured.grant("read", "topic", "t")
    assert retention_after_opening().value == "604800000"
    heard(lambda: caplog.text, lambda text: "needs the ACL Write or AlterConfigs" in text)
    secured.grant("write", "topic", "t")
    assert retention_after_opening().value == "-1"


def test_a_load_names_the_limit_that_rejects_a_future_time(node):
    rows = [{"at": int(time.time() + 7200) * 1000}]
    for strict, place in [(True, "the time"), (False, "rows 1 to 1")]:
        with pytest.raises(Exception, match=f"{place} .* message.timestamp.after.max.ms"):
            wellhead.load(rows, "t", node.address, time="at", strict=strict)


def test_topics_gain_replicas_and_doctor_names_the_rest(tmp_path):
    with start(tmp_path / "1") as node, ExitStack() as others:
        EventStore("store", node.address).close()
        JobQueue("jobs", node.address).close()
        node.run("topic", "create", "plain")
        node.run("topic", "create", "t", "--replication-factor", 1)
        token = node.run("cluster", "token", "--data", tmp_path / "1").split()[0]
        for name in "23":
            joined = wellhead.Broker(tmp_path / name, "127.0.0.1:0", join=node.address, token=token)
            others.enter_context(joined)
        heard(lambda: len(node.admin.list_topics(timeout=30).brokers), (3).__eq__)
        node.run("topic", "create", "later")

        def durability(topic):
            [partition] = node.admin.list_topics(topic, 30).topics[topic].partitions.values()
            return len(partition.isrs), node.setting(topic, "min.insync.replicas")

        safe = ["store", "jobs", "dlq.jobs", "plain", "later"]
        heard(lambda: set(map(durability, safe)), {(3, "2")}.__eq__)
        assert durability("t") == (1, "1")
        heard(lambda: node.run("doctor"), lambda text: "1 topic(s) have one replica, t" in text)
