"""Stored queries and sinks after a truncated log or a frozen node."""

import json
import shutil
import signal
from collections.abc import Iterable
from pathlib import Path

from conftest import until
from nodes import Nodes
from sink_targets import connection, eventually, folder_rows, queries
from test_silent_nodes import cluster

SINK = "CREATE SINK s FROM t WITH (connection = 'lake', commit_interval = '50 ms')"


def sql(nodes: Nodes, script: str) -> str:
    return nodes.run("shell", "--json", "-c", script)


def insert(nodes: Nodes, numbers: Iterable[int]) -> None:
    sql(nodes, "INSERT INTO t VALUES " + ", ".join(f"({n})" for n in numbers))


def expect_rows(nodes: Nodes, home: Path, numbers: list[int], warning: str = "") -> None:
    eventually(lambda: sorted(row["n"] for row in folder_rows(home / "t")), numbers)
    until(lambda: warning in str(queries(nodes)))


def test_a_sink_rewinds_after_its_node_is_restored_from_a_backup(tmp_path: Path) -> None:
    with cluster(tmp_path, 1, *connection("lake", {"url": f"file://{tmp_path}"})) as nodes:
        node = nodes.all[0]
        sql(nodes, f"CREATE STREAM t (n int) WITH (partitions = 1); {SINK}; PAUSE s")
        insert(nodes, [0])
        node.stop()
        shutil.copytree(node.data, tmp_path / "backup")
        node.start()
        insert(nodes, [1, 2])
        sql(nodes, "RESUME s")
        expect_rows(nodes, tmp_path, [0, 1, 2])
        node.stop()
        shutil.rmtree(node.data)
        (tmp_path / "backup").rename(node.data)
        node.start()
        insert(nodes, range(3, 9))
        sql(nodes, "RESUME s")
        expect_rows(nodes, tmp_path, list(range(9)), "truncated to offset 1.")


def test_a_sink_rewinds_to_the_divergence_after_an_unclean_election(tmp_path: Path) -> None:
    args = connection("lake", {"url": f"file://{tmp_path}"})
    args += ["-cunclean.leader.election.enable=true", "-cmin.insync.replicas=1"]
    with cluster(tmp_path, 3, *args) as nodes:
        nodes.together()
        nodes.run("topic", "create", "t", "-p", 1, "--replication-factor", 2)
        [(_, isr)] = nodes.each_partition("t", lambda _, isr: len(isr) == 2)
        lagging, lost = (nodes.all[node - 1] for node in isr)
        sql(nodes, "CREATE STREAM t (n int)")
        insert(nodes, range(3))
        lagging.stop()
        insert(nodes, range(3, 6))
        sql(nodes, SINK)
        expect_rows(nodes, tmp_path, list(range(6)))
        sql(nodes, "PAUSE s")
        lost.stop()
        lagging.start()
        nodes.each_partition("t", lambda leader, _: leader == isr[0])
        insert(nodes, range(6, 12))
        sql(nodes, "RESUME s")
        expect_rows(nodes, tmp_path, list(range(12)), "truncated to offset 3.")


def test_a_query_leaves_a_frozen_node_and_counts_each_record_once(tmp_path: Path) -> None:
    with cluster(tmp_path, 3) as nodes:
        nodes.together()
        sql(nodes, "CREATE STREAM t (n int) WITH (partitions = 3)")
        sql(nodes, "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM t")
        insert(nodes, [1, 2])
        eventually(lambda: nodes.status().get("behind"), 0)
        frozen = nodes.all[queries(nodes)["total"]["node"] - 1]
        others = Nodes.of([node for node in nodes.all if node is not frozen])
        frozen.process.send_signal(signal.SIGSTOP)
        until(lambda: any("gets no pings" in node.log_path.read_text() for node in others.all))
        insert(others, [4])
        assert json.loads(sql(others, "SELECT n FROM total")) == {"n": 7}
        frozen.process.send_signal(signal.SIGCONT)
        eventually(lambda: len(nodes.up()), 3)
        insert(nodes, [8])
        assert json.loads(sql(Nodes.of([frozen]), "SELECT n FROM total")) == {"n": 15}
