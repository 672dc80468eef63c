"""Transactions, queues, stored queries and topic schemas outlast an upgrade and its rollback."""

import json
import struct
import subprocess
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest
import wellhead

from cluster import Cluster, Node, until
from kit import PROGRAMS, WELLHEAD, run
from make_features import PROPERTIES, Deployment
from make_topics import create
from test_features import assert_eventually
from test_rolling_upgrade import RELEASES, released
from wire import PATIENCE_S, ask, text

pytestmark = pytest.mark.upgrade


@pytest.mark.parametrize("version", RELEASES[: RELEASES.index("0.2.0")])
def test_a_stored_query_sums_the_committed_records_at_each_step(
    version: str, tmp_path: Path
) -> None:
    with Cluster(released(version), tmp_path, *PROPERTIES) as c:
        c.found()
        create(c.address, "ledger")
        d = Deployment(tmp_path, c.address)
        d.sql("""CREATE STREAM ledger (item string, n int);
            CREATE TABLE totals AS SELECT item, sum(n) AS n FROM ledger GROUP BY item""")

        def write_and_expect(total: int) -> None:
            d.transaction("writer", '{"item": "tea", "n": 100}').abort_transaction(PATIENCE_S)
            d.transaction("writer", '{"item": "tea", "n": 1}').commit_transaction(PATIENCE_S)
            assert_eventually(
                lambda: [json.loads(v)["n"] for v in d.values("totals")[-1:]], [total]
            )

        write_and_expect(1)
        for node in c.nodes:
            node.end()
            node.start(WELLHEAD)
            c.settle()
            write_and_expect(1 + node.number)
        d.sql("CREATE TABLE counts AS SELECT item, count(*) AS n FROM ledger GROUP BY item")
        if version == "0.3.0":
            with pytest.raises(AssertionError, match="wellhead cluster finalize"):
                d.sql("CREATE TABLE bits AS SELECT item, bit_or(n) AS n FROM ledger GROUP BY item")
            with pytest.raises(AssertionError, match="instances needs wellhead"):
                d.sql("CREATE STREAM wide WITH (instances = 2) AS SELECT item FROM ledger")
        for node in c.nodes:
            node.end()
        for node in c.nodes:
            node.start(released(version))
        c.settle()
        write_and_expect(5)
        assert_eventually(lambda: [json.loads(v)["n"] for v in d.values("counts")[-1:]], [5])


@pytest.mark.parametrize("version", RELEASES[: RELEASES.index("0.4.0")])
def test_tables_and_pipelines_work_at_each_step_and_back(version: str, tmp_path: Path) -> None:
    with Cluster(released(version), tmp_path, *PROPERTIES) as c:
        c.found()
        with wellhead.connect(c.address) as db:
            db.execute((PROGRAMS / "connections.sql").read_text())
            db.execute("INSERT INTO prices VALUES ('tea', 1)")

        steps = [(node, binary) for binary in (WELLHEAD, released(version)) for node in c.nodes]
        for step, (node, binary) in enumerate(steps, 1):
            restart(node, binary)
            c.settle()
            with wellhead.connect(node.address) as db:
                db.execute("UPDATE prices SET price = price + 1 WHERE item = 'tea'")
                db.execute("INSERT INTO orders VALUES ('tea', 1, '9000-01-01')")
                revenue = db.execute("SELECT total FROM revenue").fetchall()
            assert revenue == [(Decimal(step * (step + 1)),)]


SCRIPT = """CREATE OR REPLACE STREAM ledger (item string, n int, day date);
    CREATE OR REPLACE STREAM copies (item string, n int) WITH (partitions = 1);
    CREATE OR REPLACE VIEW paid AS SELECT item, n, day FROM ledger WHERE n > 0;
    CREATE OR REPLACE TABLE totals AS SELECT item, sum(n) AS n FROM paid GROUP BY item;
    INSERT INTO copies SELECT item, n FROM ledger WHERE n > 0"""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    """A single node of 0.3.0."""
    node = Node(1, tmp_path / "node", "default.replication.factor=1", "min.insync.replicas=1")
    try:
        restart(node, released("0.3.0"))
        yield node
    finally:
        node.end()


def restart(node: Node, binary: Path) -> None:
    node.end()
    node.start(binary)
    until("the node is ready", node.ready, node.last_words)


def test_a_repeated_script_keeps_its_queries_through_a_rollback(node: Node, tmp_path: Path) -> None:
    create(node.address, "ledger")
    d = Deployment(tmp_path, node.address)

    def expect(table: str, total: int) -> None:
        assert_eventually(lambda: [json.loads(v)["n"] for v in d.values(table)[-1:]], [total])

    def write_and_expect(total: int) -> None:
        d.transaction("writer", '{"item": "tea", "n": 1}').commit_transaction(PATIENCE_S)
        expect("totals", total)
        assert_eventually(lambda: len(d.values("copies")), total)

    d.sql(SCRIPT)
    write_and_expect(1)
    restart(node, WELLHEAD)
    d.sql(SCRIPT)
    d.sql("insert into copies\nselect l.item, l.n from ledger as l where (l.n > 0)")
    assert len(d.sql("SHOW QUERIES")) == 2
    d.sql("CREATE TABLE counts AS SELECT item, count(*) AS n FROM ledger GROUP BY item")
    write_and_expect(2)
    expect("counts", 2)

    restart(node, released("0.3.0"))
    write_and_expect(3)
    # The new query is held with the reason, and continues after the next upgrade.
    until("counts fails", lambda: "requires_wellhead_0_4" in str(d.sql("SHOW QUERIES")))
    restart(node, WELLHEAD)
    write_and_expect(4)
    expect("counts", 4)


def test_dates_and_null_groups_of_an_earlier_release(node: Node, tmp_path: Path) -> None:
    Deployment(tmp_path, node.address).sql("CREATE STREAM days (d date) WITH (partitions = 1)")
    restart(node, WELLHEAD)

    def local(binary: Path, statement: str) -> str:
        script = f"""CREATE TABLE t (id int KEY, g int) WITH (partitions = 1);
            CREATE STREAM s (g int) WITH (topic = 't'); {statement};
            CREATE TABLE events AS SELECT g, count(*) AS n FROM s GROUP BY g;
            CREATE TABLE sizes AS SELECT g, count(*) AS n FROM t GROUP BY g"""
        command = [binary, "sql", "-b", node.address, "-e", script]
        done = subprocess.run(command, capture_output=True, text=True, check=True)
        return done.stdout + done.stderr

    first = local(WELLHEAD, "DESCRIBE days; INSERT INTO t VALUES (1, 1)")
    assert '"date"' in first and "group is null" not in first
    local(released("0.3.0"), "INSERT INTO t VALUES (2, 1)")
    Deployment(tmp_path, node.address).sql("CREATE STREAM w (id int KEY, x int) WITH (topic = 't')")
    after_rollback = local(WELLHEAD, "INSERT INTO w VALUES (3, 0)")
    assert "has only later rows" in after_rollback
    assert "the state is from a release without that group" in after_rollback


JOINS = """CREATE OR REPLACE TABLE a (id int KEY, x int) WITH (partitions = 1);
    CREATE OR REPLACE TABLE b (id int KEY, x int) WITH (partitions = 1);
    CREATE OR REPLACE STREAM s (id int, x int) WITH (partitions = 1);
    CREATE OR REPLACE TABLE paired AS SELECT l.n, r.m
        FROM (SELECT x, count(*) AS n FROM a GROUP BY x) l
        FULL JOIN (SELECT x, count(*) AS m FROM b GROUP BY x) r ON l.x = r.x;
    CREATE OR REPLACE TABLE joined AS SELECT a.id, b.x FROM a, b WHERE a.x = b.id;
    CREATE OR REPLACE TABLE unused AS SELECT id, x FROM a
        WHERE NOT EXISTS (SELECT 1 FROM s WHERE s.id = a.id);
    CREATE OR REPLACE TABLE orphans AS SELECT x, count(*) AS n FROM s
        WHERE NOT EXISTS (SELECT 1 FROM a WHERE a.id = s.id) GROUP BY x"""


def test_a_repeated_script_keeps_the_keys_of_its_joins(node: Node, tmp_path: Path) -> None:
    d = Deployment(tmp_path, node.address)

    def describe() -> list[object]:
        return [d.sql(f"DESCRIBE {name}") for name in ("paired", "joined", "unused", "orphans")]

    d.sql(JOINS)
    restart(node, WELLHEAD)
    stored = describe()
    for _ in range(2):
        d.sql(JOINS)
        assert describe() == stored


def test_a_topic_schema_outlasts_a_rollback(node: Node, tmp_path: Path) -> None:
    def describe() -> str:
        return run(WELLHEAD, "sql", "-b", node.address, "-e", "DESCRIBE prices")

    restart(node, WELLHEAD)
    (tmp_path / "prices.csv").write_text("item,price\ntea,1.50\n")
    run(WELLHEAD, "load", "-b", node.address, tmp_path / "prices.csv", "--type=price=decimal(6,2)")
    stored = describe()
    assert "decimal" in stored
    restart(node, released("0.3.0"))
    create(node.address, "later")
    assert len(Deployment(tmp_path, node.address).values("prices")) == 1
    restart(node, WELLHEAD)
    assert describe() == stored


def name_dead_letter_topic(node: Node, topic: str) -> list[int]:
    """The error codes of AlterConfigs and IncrementalAlterConfigs, which only validate."""
    head = struct.pack(">ib", 1, 32) + text("any") + struct.pack(">i", 1)
    head += text("errors.deadletterqueue.topic.name")
    bodies = {33: head + text(topic) + b"\1", 44: head + b"\0" + text(topic) + b"\1"}
    return [struct.unpack_from(">h", ask(node.address, k, 0, b), 8)[0] for k, b in bodies.items()]


def test_queues_and_their_acls_outlast_an_upgrade_and_a_rollback(tmp_path: Path) -> None:
    old, acls = released("0.3.0"), ("super.users=User:root", "allow.everyone.if.no.acl.found=true")
    with Cluster(old, tmp_path, *PROPERTIES, *acls) as c:
        c.found()
        d = Deployment(tmp_path, c.address)
        run(old, "-b", c.address, "group", "create-queue", "jobs", "-p", 1)
        d.command("acl", "grant", "root", "write", "dlq.secret")
        d.send("jobs", "waiting")
        for node in reversed(c.nodes):
            restart(node, WELLHEAD)
            c.settle()
            d.command("group", "create-queue", f"queue-{node.number}")
            assert name_dead_letter_topic(node, "dlq.secret") == [29, 29]
            assert name_dead_letter_topic(node, "dlq.open") == [0, 0]
        assert [name_dead_letter_topic(n, "dlq.secret") for n in c.nodes] == [[29, 29]] * 3
        assert len(d.command("group", "list", "--type", "share")[0]) == 4
        assert d.command("group", "describe", "jobs")[0]["offsets"][0]["lag"] == 1
        d.command("group", "create-queue", "jobs", "--topic", "second")
        c.stop()
        for node in c.nodes:
            node.start(old)
        c.settle()
        d.command("group", "create-queue", "jobs", "-c", "share.delivery.count.limit=3")
        assert d.work("waiting", {}) == {"waiting": 1}
