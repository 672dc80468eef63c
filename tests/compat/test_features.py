"""The transactions, groups, queues, queries and sinks of a release continue after an upgrade."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import wellhead
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import ConfigResource, ResourceType

import adoption
from kit import HERE, WELLHEAD, group_names, run
from make_features import THIRD, Deployment, script, start
from test_data import Json, unpack
from wire import PATIENCE_S

FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("features-*.tar.gz"))

#: The folder of a fixture, and its expected results.
Unpacked = tuple[Path, Json]


@pytest.fixture(scope="module", params=FIXTURES)
def unpacked(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Unpacked:
    root = tmp_path_factory.mktemp("features")
    return root, unpack(request.param, root)["results"]


@pytest.fixture(scope="module", params=["node", pytest.param("cluster", marks=pytest.mark.cluster)])
def d(request: pytest.FixtureRequest, unpacked: Unpacked) -> Iterator[Deployment]:
    root, _ = unpacked
    with start(root / request.param) as deployment:
        group_names(deployment.admin)  # waits for the coordinators
        yield deployment


def assert_eventually(read: Callable[[], Any], expected: Any) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while (found := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.5)
    assert found == expected


def test_aborted_and_open_transactions_stay_invisible(d: Deployment) -> None:
    """One open transaction is fenced by its successor, and the other one times out."""
    d.transaction("writer", "new").commit_transaction(PATIENCE_S)
    visible = ["committed", "committed later", "new"]
    written = [visible[0], "aborted", "aborted later", "open", "abandoned", *visible[1:]]
    assert_eventually(lambda: d.values("ledger"), visible)
    for isolation, expected in [("read_committed", visible), ("read_uncommitted", written)]:
        options = ["-o", "beginning", "-e", "-X", f"isolation.level={isolation}"]
        printed = run(WELLHEAD, "-b", d.address, "consume", "ledger", *options).splitlines()
        assert printed == d.values("ledger", isolation) == expected
    auditor = Consumer({**d.config, "group.id": "auditor"})
    [committed] = auditor.committed([TopicPartition("events", 0)], PATIENCE_S)
    auditor.close()
    assert committed.offset == 1


def test_a_consumer_group_resumes_at_its_committed_offset(d: Deployment) -> None:
    """The KIP-848 group must first evict its stored member."""
    group = d.admin.describe_consumer_groups(["modern"])["modern"].result(PATIENCE_S)
    assert group.type.name == "CONSUMER"
    member = d.consumer("modern")
    member.subscribe(["events"])
    offsets = [m.offset() for m in member.consume(1, PATIENCE_S)]
    member.close()
    assert offsets == [2]


def test_a_queue_delivers_only_the_unfinished_jobs(d: Deployment) -> None:
    """Their delivery counts continue, and a job that is not due stays delayed."""
    group = ConfigResource(ResourceType.GROUP, "jobs")
    configs = d.admin.describe_configs([group])[group].result(PATIENCE_S)
    assert configs["share.delivery.count.limit"].value == "7"
    assert d.work("unread", {}) == {"released": 2, "unread": 1}
    assert d.values("dlq.jobs") == ["rejected"]

    delivered, stop = [], threading.Event()
    with wellhead.JobQueue("jobs", d.address) as queue:

        def handle(job: wellhead.Message) -> None:
            delivered.append(job.value())
            stop.set()

        queue.put("new")
        queue.work(handle, stop=stop)
    assert delivered == [b"new"]


def test_queries_resume_from_their_state(d: Deployment, unpacked: Unpacked) -> None:
    """The old input is deleted, so only restored state gives the results of a single run."""
    _, expected = unpacked
    # Dropping and renaming a column needs a migration, which reads the stored plan.
    d.sql("""CREATE OR REPLACE MATERIALIZED VIEW edited AS
        SELECT item, count(*) AS bids FROM bids GROUP BY item""")
    d.bid(THIRD)
    if "local_totals" in d.admin.list_topics(timeout=PATIENCE_S).topics:
        adoption.adopt(d.address, script("local"))
        assert_eventually(lambda: d.results("local"), expected)
    assert_eventually(lambda: d.results("stored"), expected)
    lookup = "SELECT bids FROM edited WHERE item = 'item 0'"
    assert_eventually(lambda: d.sql(lookup), [{"bids": 334}])


def test_a_sink_and_a_paused_query_keep_their_offsets(d: Deployment) -> None:
    """The old input still exists, so lost offsets show as duplicates."""

    def copies() -> list[int]:
        return [json.loads(value)["n"] for value in d.values("copies")]

    d.sql("INSERT INTO events VALUES (3)")
    assert_eventually(d.archived, [0, 1, 2, 3])
    assert copies() == [0, 1, 2]
    d.sql("RESUME insert_copies_1")
    assert_eventually(copies, [0, 1, 2, 3])
