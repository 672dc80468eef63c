"""Stored queries, tables and pipelines outlast an upgrade, in which SQL pauses, and its rollback."""

import json
from decimal import Decimal
from pathlib import Path

import pytest
import wellhead

from cluster import Cluster, Node, until
from kit import PROGRAMS, WELLHEAD, run
from make_cluster import add_user
from make_features import PROPERTIES, Deployment
from make_topics import create
from test_features import assert_eventually
from test_rolling_upgrade import RELEASES, released
from wire import PATIENCE_S

pytestmark = pytest.mark.upgrade


@pytest.mark.parametrize("version", RELEASES)
def test_a_view_continues_after_a_rollback_and_after_finalizing(
    version: str, tmp_path: Path
) -> None:
    old = released(version)
    with Cluster(old, tmp_path, *PROPERTIES) as c:
        c.found()
        create(c.address, "ledger")
        d = Deployment(tmp_path, c.address)
        script = """CREATE STREAM ledger (item text, n bigint);
            CREATE MATERIALIZED VIEW totals AS SELECT item, sum(n) AS n FROM ledger GROUP BY item"""
        run(old, "shell", "-b", c.address, "-c", script)

        def write() -> None:
            d.transaction("writer", '{"item": "tea", "n": 100}').abort_transaction(PATIENCE_S)
            d.transaction("writer", '{"item": "tea", "n": 1}').commit_transaction(PATIENCE_S)

        def expect(total: int) -> None:
            assert_eventually(
                lambda: [json.loads(v)["n"] for v in d.values("totals")[-1:]], [total]
            )

        def roll(binary: Path) -> None:
            for node in c.nodes:
                restart(node, binary)
                c.settle()
                write()

        write()
        expect(1)
        roll(WELLHEAD)
        assert c.formats() == {"4"}
        roll(old)
        expect(7)

        roll(WELLHEAD)
        with (
            wellhead.connect(c.address) as db,
            pytest.raises(wellhead.dbapi.Error, match="wellhead cluster finalize"),
        ):
            db.execute("SELECT n FROM totals")
        c.finalize()
        expect(10)
        until("all directories have format 8", lambda: c.formats() == {"8"})
        with pytest.raises(AssertionError, match="Upgrade all nodes and clients"):
            run(old, "shell", "-b", c.address, "-c", "SHOW TABLES")


@pytest.mark.parametrize("version", RELEASES)
def test_tables_and_pipelines_continue_after_finalizing(version: str, tmp_path: Path) -> None:
    old = released(version)
    with Cluster(old, tmp_path, *PROPERTIES) as c:
        c.found()
        script = (PROGRAMS / "connections.sql").read_text()
        run(old, "shell", "-b", c.address, "-c", script + "INSERT INTO prices VALUES ('tea', 1)")
        (tmp_path / "new.csv").write_text("item,n\ntea,5\n")
        replace = ["load", tmp_path / "new.csv", "--topic", "loaded", "--replace"]
        run(old, *replace, "-b", c.address)
        for node in c.nodes:
            with pytest.raises(AssertionError, match="(?i)upgrade (it|all nodes) first"):
                run(WELLHEAD, "cluster", "finalize", "-b", c.address)
            restart(node, WELLHEAD)
            c.settle()
            with pytest.raises(AssertionError, match="cannot replace.*cluster finalize"):
                run(WELLHEAD, *replace, "-b", c.address)
            # That reads the catalog, as retention and erasures do.
            add_user(node.address, f"user{c.nodes.index(node)}", "SCRAM-SHA-512", "secret")
        c.finalize()

        for step, node in enumerate(c.nodes, 1):
            with wellhead.connect(node.address) as db:
                db.execute("UPDATE prices SET price = price + 1 WHERE item = 'tea'")
                db.execute("INSERT INTO orders VALUES ('tea', 1, '9000-01-01')")
                revenue = db.execute("SELECT total FROM revenue").fetchall()
            assert revenue == [(Decimal(step * (step + 1)),)]


def restart(node: Node, binary: Path) -> None:
    node.end()
    node.start(binary)
    until("the node is ready", node.ready, node.last_words)
