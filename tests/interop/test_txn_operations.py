"""`wellhead txn`, the metrics and the other commands, on topics with transactions."""

import json
import re
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import KafkaException, Producer
from conftest import WELLHEAD, Server, until
from judge import batch, codes, find
from nodes import Nodes
from protocol import Connection

# Without verification, any client can leave a hanging transaction.
ARGS = ["--admin", "127.0.0.1:0", "-c", "transaction.partition.verification.enable=false"]


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Server]:
    server = Server(tmp_path / "data", ARGS)
    try:
        run(server, "topic create t -p 1 -c retention.ms=-1")
        yield server
    finally:
        server.stop()


def run(node: Server, args: str, code: int = 0, stdin: str = "") -> str:
    """Returns standard output, or standard error if the command is expected to fail."""
    command = [WELLHEAD, *args.split(), "-b", node.address]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr if code else done.stdout


def query(node: Server, args: str) -> Any:
    return json.loads(run(node, f"{args} --json"))


def open_transactions(node: Server) -> list[tuple[int, str | None, str]]:
    rows = query(node, "txn list --topic t")
    return [(row["start_offset"], row["transactional_id"], row["state"]) for row in rows]


def metric(node: Server, name: str) -> float:
    url = re.findall(r"http://\S+/metrics", node.log_path.read_text())[-1]
    with urllib.request.urlopen(url, timeout=30) as response:
        values = re.findall(rf"^wellhead_{name}\b.* (\S+)$", response.read().decode(), re.M)
    assert values, name
    return sum(map(float, values))


def begin(node: Server, name: str) -> Producer:
    """Opens a transaction with one record, whose value is the transactional id."""
    producer = Producer(
        {
            "bootstrap.servers": node.address,
            "transactional.id": name,
            "transaction.timeout.ms": 600_000,
        }
    )
    producer.list_topics("t", 30)
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce("t", name)
    assert producer.flush(30) == 0
    return producer


def hang(leader: Server) -> None:
    data = batch(
        [b"hanging"], transactional=True, producer_id=1 << 40, producer_epoch=0, base_sequence=0
    )
    topics = [{"Name": "t", "PartitionData": [{"Records": data}]}]
    body = {"TransactionalId": "unknown", "Acks": -1, "TimeoutMs": 30000, "TopicData": topics}
    connection = Connection(leader.address)
    until(lambda: codes(connection.ask("Produce", 9, body)) == {0})
    connection.close()


def wait_until_stable(node: Server) -> None:
    until(lambda: metric(node, "transactions_open") == 0)


def test_an_operator_finds_and_aborts_what_blocks_a_topic(node: Server) -> None:
    assert query(node, "txn list") == []
    producer = begin(node, "stuck")
    hang(node)
    run(node, "produce t", stdin="plain\n")
    assert metric(node, "transactions_open") == 1
    assert metric(node, "topic_open_transactions") == 2
    assert metric(node, "partition_last_stable_offset_lag") == 3
    until(lambda: metric(node, "topic_oldest_transaction_age_seconds") >= 1)
    assert re.search(r"stuck +Ongoing", run(node, "txn list --state ongoing"))
    assert query(node, "txn list --state Empty") == []
    assert query(node, "txn describe stuck")["partitions"] == [["t", 0]]
    assert run(node, "txn describe stuck").startswith("stuck: Ongoing")
    assert open_transactions(node) == [(0, "stuck", "Ongoing"), (1, None, "Hanging")]

    assert "no transactional id" in run(node, "txn abort typo", 1)
    assert "belongs to stuck" in run(node, "txn abort --topic t -p 0 --start-offset 0", 1)
    assert "No open transaction" in run(node, "txn abort --topic t -p 0 --start-offset 2", 1)
    assert "--start-offset" in run(node, "txn abort --topic t", 2)
    run(node, "txn abort stuck")
    run(node, "txn abort --topic t -p 0 --start-offset 1")
    assert "no ongoing transaction" in run(node, "txn abort stuck", 1)
    with pytest.raises(KafkaException, match="FENCED"):
        producer.commit_transaction(30)
    assert run(node, "consume t -e") == "plain\n"
    assert metric(node, "topic_oldest_transaction_age_seconds") == 0


def test_commands_end_at_the_last_stable_offset(node: Server) -> None:
    begin(node, "committed").commit_transaction(30)
    begin(node, "aborted").abort_transaction(30)
    wait_until_stable(node)
    producer = begin(node, "open")
    run(node, "produce t", stdin="plain\n")
    for args in ("-e", "-o e@2200-01-01T00:00:00Z", "-e -G g"):
        assert run(node, f"consume t {args}") == "committed\n"
    assert run(node, "consume t -e -o 5") == ""
    everything = run(node, "consume t -e -X isolation.level=read_uncommitted")
    assert everything.split() == ["committed", "aborted", "open", "plain"]
    run(node, f"doctor --data {node.data}")
    assert query(node, "bench consume --topic t --records 3")["records"] == 1
    producer.commit_transaction(30)
    wait_until_stable(node)
    assert run(node, "consume t -c 1 -G g") == "open\n"
    assert run(node, "consume t -e -G g") == "plain\n"
    assert query(node, "group describe g")["offsets"][0]["lag"] == 0


def test_a_resumed_load_sees_its_rows_behind_an_open_transaction(
    node: Server, tmp_path: Path
) -> None:
    def values() -> list[str]:
        return run(node, "consume t -e -X isolation.level=read_uncommitted").split()

    file = tmp_path / "rows.csv"
    file.write_text("n\n1\n")
    run(node, f"load {file} --topic t")
    hang(node)
    # As if a load of the longer file had been killed after its first new row.
    connection = Connection(node.address)
    for group in (row["group"] for row in query(node, "group list")):
        fetched = connection.ask("OffsetFetch", 7, {"GroupId": group, "Topics": None})
        incomplete = find(fetched, "Metadata").replace(" all ", " rows ")
        partition = {"CommittedOffset": 1, "CommittedMetadata": incomplete}
        body = {"GroupId": group, "Topics": [{"Name": "t", "Partitions": [partition]}]}
        assert codes(connection.ask("OffsetCommit", 8, body)) == {0}
    connection.close()
    file.write_text("n\n1\n2\n3\n")
    run(node, "produce t", stdin='{"n":2}\n')
    run(node, f"load {file} --topic t")
    assert values() == ['{"n":1}', "hanging", '{"n":2}', '{"n":3}']


def test_markers_and_aborted_records_are_not_consumer_lag(node: Server) -> None:
    """spring-kafka issue 1587 and Druid issue 16689: the lag never reached zero."""
    begin(node, "committed").commit_transaction(30)
    begin(node, "aborted").abort_transaction(30)
    wait_until_stable(node)
    for offset, lag in [(0, 4), (1, 0)]:
        run(node, f"group reset g --topic t --to-offset {offset} --execute")
        assert metric(node, "group_lag_records") == lag
    assert metric(node, "group_lag_seconds") == 0


def test_a_leader_aborts_a_hanging_transaction_once_all_coordinators_respond(
    tmp_path: Path,
) -> None:
    state_log = ["num.partitions=3", "replication.factor=1", "min.isr=1"]
    cluster = Nodes(tmp_path, 3, ARGS + [f"-ctransaction.state.log.{s}" for s in state_log])
    try:
        cluster.together()
        cluster.run("topic", "create", "t", "-p", 1, "-c", "retention.ms=-1")
        ((leader_id, _),) = cluster.each_partition("t", lambda leader, _: leader > 0)
        leader, other = cluster.all[leader_id - 1], cluster.all[leader_id % 3]
        producers = [begin(leader, name) for name in "abc"]
        assert {row["coordinator"] for row in query(leader, "txn list")} == {1, 2, 3}
        leader.stop()
        leader.args += ["-c", "transaction.max.timeout.ms=1"]
        leader.args += ["-c", "transaction.abort.timed.out.transaction.cleanup.interval.ms=50"]
        leader.start()
        cluster.each_partition("t", lambda leader, _: leader > 0)
        other.stop()
        hang(leader)
        until(lambda: "transactions=4" in leader.log_path.read_text())
        assert metric(leader, "topic_open_transactions") == 4
        other.start()
        until(lambda: metric(leader, "hanging_transactions_aborted_total") == 1)
        for producer in producers:
            producer.commit_transaction(30)
        until(lambda: run(leader, "consume t -e").split() == ["a", "b", "c"])
    finally:
        cluster.stop()
