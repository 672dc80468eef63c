"""WELLHEAD_COMPAT=0.3 and the options of docs/reference/compatibility.md."""

import json
import os
import re
import subprocess
import sys
import threading
from contextlib import nullcontext
from pathlib import Path

import pytest
from conftest import heard
from test_share import drain, member
from test_streams_exactly_once import Pipeline
from test_streams_recovery import census, counts, read, run, write

import wellhead
import wellhead.streams as ws
from wellhead import KafkaError, KafkaException

pytestmark = pytest.mark.skipif(
    "WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="the tests use queues and stored queries"
)
each_guarantee = pytest.mark.parametrize("guarantee", ["at_least_once", "exactly_once_v2"])
STRICT = "wellhead.transaction.strict"


@pytest.fixture(autouse=True)
def release_3(monkeypatch):
    monkeypatch.setenv("WELLHEAD_COMPAT", "0.3")


@pytest.fixture
def address(broker):
    return broker.bootstrap_servers


def sql_command(address, script):
    command = [sys.executable, "-c", "from wellhead._cli import main; main()", "sql", "--json"]
    command += ["-b", address, "--timeout", "60", "-e", script]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


def test_an_invalid_value_is_refused(address, monkeypatch):
    monkeypatch.setenv("WELLHEAD_COMPAT", "0.2")
    message = 'WELLHEAD_COMPAT has the invalid value "0.2". Set it to 0.3'
    with pytest.raises(KafkaException, match=message):
        wellhead.Producer({"bootstrap.servers": address})
    done = sql_command(address, "SELECT 1")
    assert done.returncode == 1 and message in done.stderr


@pytest.mark.parametrize(
    ("release", "config", "fails"),
    [
        ("0.3", {}, True),
        ("0.3", {STRICT: False}, False),
        ("0.4", {}, False),
        ("", {STRICT: True}, True),
    ],
)
def test_a_rejected_send_fails_its_transaction(address, topic, monkeypatch, release, config, fails):
    monkeypatch.setenv("WELLHEAD_COMPAT", release)
    too_large = lambda: pytest.raises(KafkaException, match="message.max.bytes")
    config = {"bootstrap.servers": address, "transactional.id": topic, **config}
    with wellhead.Producer(config) as producer:
        with too_large() if fails else nullcontext(), producer.transaction():
            producer.produce(topic, "debit")
            with too_large():
                producer.produce(topic, "credit" * 200_000)
        with producer.transaction():
            producer.produce(topic, "next")
    values = heard(lambda: [m.value() for m in read(address, topic)], lambda v: b"next" in v)
    assert values == ([b"next"] if fails else [b"debit", b"next"])


def test_a_replacing_load_still_names_an_oversized_row(broker, topic):
    wellhead.load([{"text": "old"}], topic, broker)
    rows = [{"text": "x" * 2_000_000}, {"text": "a"}]
    for strict, place in [(True, "row 1 "), (False, "line 1: ")]:
        with pytest.raises(ValueError, match=f"{place}.*message.max.bytes"):
            wellhead.load(rows, topic, broker, replace=True, strict=strict)


def test_a_polled_job_returns_after_its_lock_timeout(broker, topic):
    with wellhead.JobQueue(topic, broker, partitions=1, lock_timeout=1, retry_backoff=0) as queue:
        queue.put("a")
        with member(queue) as first:
            assert len(first.poll(30, 1)) == 1
            with member(queue) as second:
                assert [job.delivery_count() for job in second.poll(30, 1)] == [2]


def test_a_handler_that_timed_out_keeps_its_worker(broker, topic):
    stop, started, others = threading.Event(), [], []

    def outlast_the_timeout(job):
        started.append(job.value())
        if len(started) == 1:
            # A pool with a free worker would have asked for the next job before this one failed.
            heard(queue.status, lambda status: status[0].dead_lettered > 0)
            others.extend(drain(queue))
            queue.put("c")
        else:
            stop.set()

    with wellhead.JobQueue(topic, broker, partitions=1, max_attempts=1) as queue:
        queue.put_many(["a", "b"])
        queue.work(outlast_the_timeout, workers=1, job_timeout=0.01, stop=stop)
    assert (started, others) == ([b"a", b"c"], [(b"b", 1)])


def test_a_queue_keeps_the_partitions_of_its_topic(broker, admin, topic):
    for partitions in 2, 4:
        wellhead.JobQueue(topic, broker, partitions=partitions).close()
    assert len(admin.list_topics(topic, 30).topics[topic].partitions) == 2


@each_guarantee
def test_an_application_starts_over_without_its_group(address, admin, topic, guarantee):
    pipeline, config = Pipeline(address, topic), {"processing.guarantee": guarantee}
    pipeline.write("a")
    run(pipeline.app(config))
    admin.delete_consumer_groups([f"{topic}-app"])[f"{topic}-app"].result(30)
    run(pipeline.app(config))

    # With its group, it resumes.
    pipeline.write("a")
    run(pipeline.app(config))
    assert len(pipeline.read("copy")) == 3
    assert pipeline.read("counts")[-1] == {"word": "a", "n": 2}


def test_a_source_table_starts_over_too(address, admin, topic, group):
    write(address, topic, {"ann": "Oslo", "bob": "Oslo"})
    run(census(address, group, topic))
    admin.delete_consumer_groups([group])[group].result(30)
    for user, expected in ("ann", {"Oslo": 1, "Rome": 1}), ("bob", {"Rome": 2}):
        write(address, topic, {user: "Rome"})
        run(census(address, group, topic))
        assert counts(address, topic) == expected


@pytest.mark.parametrize(
    ("release", "copies", "warning"), [("0.3", 2, "starts over"), ("", 1, "wellhead streams reset")]
)
def test_the_command_reports_a_deleted_group(tmp_path, monkeypatch, release, copies, warning):
    monkeypatch.setenv("WELLHEAD_COMPAT", release)
    script = "CREATE STREAM users (city string); CREATE STREAM copied AS SELECT * FROM users"
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0") as broker:
        address = broker.bootstrap_servers
        write(address, "users", {"ann": "Oslo"})
        assert sql_command(address, script).returncode == 0
        with wellhead.AdminClient({"bootstrap.servers": address}) as admin:
            [group] = [g.group_id for g in admin.list_consumer_groups().result().valid]
            admin.delete_consumer_groups([group])[group].result(30)
        assert warning in sql_command(address, script).stderr
        assert len(read(address, "copied")) == copies


@each_guarantee
def test_an_oversized_record_fails_its_application(address, topic, guarantee):
    pipeline = Pipeline(address, topic)
    config = {"processing.guarantee": guarantee, "message.max.bytes": 4000}
    pipeline.write("a" * 5000)
    with pytest.raises(KafkaException, match="message.max.bytes") as failure:
        run(pipeline.app(config))
    assert failure.value.args[0].code() == KafkaError.MSG_SIZE_TOO_LARGE

    run(pipeline.app({**config, "dead.letter.topic": f"{topic}-letters"}))
    assert f"{topic}-copy" in [letter["sink"] for letter in pipeline.read("letters")]


def test_a_row_beyond_the_budget_fails_its_application(address, topic, group):
    write(address, topic, {"ann": "Oslo"})
    app = ws.App(group, address, {"state.max.bytes": 1 << 20})
    parts = ", ".join(["repeat(city, 200000)"] * 8)
    app.sql(f"""CREATE STREAM users (city string) WITH (topic = '{topic}');
        CREATE STREAM sizes AS SELECT length(concat({parts})) AS n FROM users""")
    with pytest.raises(KafkaException, match="state.max.bytes"):
        run(app)


def test_the_test_driver_has_no_size_limit():
    app = ws.App("unlimited")
    app.stream("in", {"text": str}).to("out")
    driver = ws.TestDriver(app)
    driver.pipe_all("in", [{"text": "x" * 2_000_000}])
    assert len(driver.read("out").value["text"]) == 2_000_000


def test_a_stored_query_keeps_its_dead_letters(broker):
    with wellhead.QueryClient(broker) as queries:
        queries.execute("""CREATE STREAM lengths (n int) WITH (partitions = 1);
            CREATE STREAM texts AS SELECT repeat('x', n) AS a, repeat('y', n) AS b FROM lengths;
            INSERT INTO lengths VALUES (800000), (1)""")
        queries.catch_up()
    assert len(read(broker.bootstrap_servers, "texts")) == 1


def test_null_values_delete_a_key_of_a_table(broker, address):
    with wellhead.QueryClient(broker) as queries:
        for kind, tombstones in ("table", [b"1"]), ("stream", []):
            queries.execute(f"""
                CREATE {kind} null_{kind} (k string KEY, a int, b int) WITH (partitions = 1);
                INSERT INTO null_{kind} VALUES ('1', NULL, NULL), ('2', NULL, 0)""")
            records = read(address, f"null_{kind}")
            assert [m.key() for m in records if m.value() is None] == tombstones


def test_query_ids_begin_with_made(address):
    script = """CREATE STREAM sales (n int) WITH (partitions = 1);
        CREATE TABLE totals AS SELECT n, count(*) AS sold FROM sales GROUP BY n;
        SHOW QUERIES; TERMINATE made_totals_1"""
    done = sql_command(address, script)
    assert done.returncode == 0 and '"made_totals_1"' in done.stdout, done.stderr


def test_an_edit_without_a_backfill_keeps_a_streams_records(broker, address):
    stream = "CREATE OR REPLACE STREAM large {} AS SELECT n FROM amounts WHERE n > {}"
    with wellhead.QueryClient(broker) as queries:
        queries.execute(f"""CREATE STREAM amounts (n int) WITH (partitions = 1);
            {stream.format("", 0)};
            CREATE TABLE frequencies AS SELECT n, count(*) AS times FROM large GROUP BY n;
            INSERT INTO amounts VALUES (1)""")
        queries.catch_up()
        queries.execute(stream.format("WITH (backfill = false)", 5))
        queries.execute("INSERT INTO amounts VALUES (2), (9)")
        queries.catch_up()
    assert [json.loads(m.value())["n"] for m in read(address, "large")] == [1, 9]


def test_the_server_accepts_the_options_in_the_manual(tmp_path):
    page = (Path(__file__).parents[2] / "docs/reference/compatibility.md").read_text()
    source, query, sink = (
        ", ".join(re.findall(rf"^\| `(.*)` on a {kind} ", page, re.MULTILINE))
        for kind in ("source", "query", "sink")
    )
    config = {"wellhead.connection.lake.url": f"file://{tmp_path}"}
    with wellhead.Broker(tmp_path / "data", config=config) as b, wellhead.QueryClient(b) as queries:
        queries.execute(f"""CREATE STREAM a (n int) WITH (partitions = 1, {source});
            CREATE STREAM b WITH ({query}) AS SELECT * FROM a;
            CREATE SINK c FROM a WITH (connection = 'lake', {sink})""")
