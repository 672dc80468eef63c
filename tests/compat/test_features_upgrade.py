"""Transactions, stored queries, tables and pipelines outlast an upgrade and its rollback."""

import json
from decimal import Decimal
from pathlib import Path

import pytest
import wellhead

from cluster import Cluster, Node, until
from kit import PROGRAMS, WELLHEAD
from make_features import PROPERTIES, Deployment
from make_topics import create
from test_features import assert_eventually
from test_rolling_upgrade import RELEASES, released
from wire import PATIENCE_S

pytestmark = pytest.mark.upgrade


@pytest.mark.parametrize("version", RELEASES)
def test_a_stored_query_sums_the_committed_records_at_each_step(
    version: str, tmp_path: Path
) -> None:
    with Cluster(released(version), tmp_path, *PROPERTIES) as c:
        c.found()
        create(c.address, "ledger")
        d = Deployment(tmp_path, c.address)
        d.sql("""CREATE STREAM ledger (item text, n bigint);
            CREATE MATERIALIZED VIEW totals AS
              SELECT item, sum(n) AS n FROM ledger GROUP BY item""")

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
        d.sql("""CREATE MATERIALIZED VIEW counts AS
            SELECT item, count(*) AS n FROM ledger GROUP BY item""")
        for node in c.nodes:
            node.end()
        for node in c.nodes:
            node.start(released(version))
        c.settle()
        write_and_expect(5)
        assert_eventually(lambda: [json.loads(v)["n"] for v in d.values("counts")[-1:]], [5])


@pytest.mark.parametrize("version", RELEASES)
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


def restart(node: Node, binary: Path) -> None:
    node.end()
    node.start(binary)
    until("the node is ready", node.ready, node.last_words)
