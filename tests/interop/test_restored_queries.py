"""Queries and strict sinks after a restore that lacks records which they had processed."""

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow.parquet
import pytest
from testkit import PATIENCE_S, Server, until
from wellhead import KafkaException
from wellhead.streams import App

SMALL = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
}
SOURCES = {
    "stream": "CREATE STREAM t (id text KEY, k text)",
    "table": "CREATE TABLE t (id text PRIMARY KEY, k text)",
}
COUNTS = "CREATE MATERIALIZED VIEW counts AS SELECT k, count(*) AS n FROM {} GROUP BY k"
NOT_RESTORED = "cannot be computed again, because the cluster was restored without the records of"


class Node(Server):
    def __init__(self, home: Path, name: str, tiers_all: bool) -> None:
        config = SMALL | {
            "wellhead.tier.connection": "bucket",
            "log.remote.storage.enable": str(tiers_all).lower(),
        }
        for connection in ("bucket", "lake"):
            (home / connection).mkdir(exist_ok=True)
            config[f"wellhead.connection.{connection}.url"] = (home / connection).as_uri()
        self.earlier_backups = list((home / "bucket").iterdir())
        super().__init__(home / name, config=config)

    def restore(self) -> None:
        """Leaves only this cluster's own backup, so that the next restore has no choice."""
        self.run("cluster", "restore", "--resume", "--execute")
        for folder in self.earlier_backups:
            shutil.rmtree(folder)

    def sql(self, script: str, status: int = 0) -> str:
        done = self.run("shell", "--json", "-c", script, status=status)
        return done.stderr if status else done.stdout

    def rows(self, statement: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.sql(statement).splitlines()]

    def job(self, name: str) -> dict[str, Any]:
        return next(row for row in self.rows("SHOW QUERIES") if row["name"] == name)

    def create(self, topic: str, is_tiered: bool) -> None:
        self.run("topic", "create", topic, f"-cremote.storage.enable={str(is_tiered).lower()}")

    def stored(self, topic: str) -> dict[str, Any]:
        """The table in a topic, whether or not its query runs."""
        lines = self.run("consume", topic, "-e", "-f", "%k=%s\n").stdout.splitlines()
        latest = dict(line.split("=", 1) for line in lines)
        return {key: json.loads(value) for key, value in latest.items() if value.startswith("{")}


@contextmanager
def restored(home: Path, script: str, tiers_all: bool, tiered: str | None) -> Iterator[Node]:
    """A cluster whose topic t had four records and is not in the bucket."""
    with Node(home, "old", tiers_all) as old:
        old.create("t", False)
        old.sql(script)
        tiering = f"-cremote.storage.enable={str(tiered == 'counts').lower()}"
        old.run("topic", "alter", "counts", tiering, "-cremote.log.delete.on.disable=true")
        records = "".join(f'{key}={{"k": "{k}"}}\n' for key, k in enumerate("aabb", 1))
        old.run("produce", "t", "-K", "=", stdin=records)
        until(lambda: old.stored("counts"), counted(a=2, b=2).__eq__)
    with Node(home, "new", tiers_all) as new:
        new.restore()
        new.run("produce", "t", "-K", "=", stdin='5={"k": "a"}\n')
        yield new


def counted(**counts: int) -> dict[str, Any]:
    return {key: {"k": key, "n": n} for key, n in counts.items()}


@pytest.mark.parametrize(
    ("script", "lost"),
    [
        (f"{SOURCES['stream']}; {COUNTS.format('t')}", "t"),
        (f"{SOURCES['table']}; {COUNTS.format('t')}", "t"),
        (f"{SOURCES['stream']}; CREATE STREAM s AS SELECT * FROM t; {COUNTS.format('s')}", "s"),
        (f"{SOURCES['stream']}; CREATE PIPELINE p AS BEGIN {COUNTS.format('t')}; END", "t"),
    ],
    ids=["stream", "table", "chain", "pipeline"],
)
def test_rows_without_their_state_and_input_stay(tmp_path: Path, script: str, lost: str) -> None:
    name = "p" if "PIPELINE" in script else "counts"
    with restored(tmp_path, script, tiers_all=False, tiered="counts") as node:
        is_settled = lambda job: job["error"] or node.stored("counts") != counted(a=2, b=2)
        job = until(lambda: node.job(name), is_settled)
        assert node.stored("counts") == counted(a=2, b=2)
        assert f"{NOT_RESTORED} {lost}." in job["error"] and "another name" in job["error"]
        assert job["error"] in node.sql("SELECT n FROM counts WHERE k = 'b'", status=1)

        if name == "counts":
            script = "DROP MATERIALIZED VIEW counts KEEP TOPIC; SELECT sum(n) AS total FROM counts"
            assert node.rows(script) == [{"total": 4}]


def test_a_query_with_nothing_to_lose_starts_over(tmp_path: Path) -> None:
    script = f"{SOURCES['stream']}; {COUNTS.format('t')}"
    with restored(tmp_path, script, tiers_all=False, tiered=None) as node:
        until(lambda: node.stored("counts"), counted(a=1).__eq__)


@pytest.mark.parametrize("tiered", ["counts", None])
@pytest.mark.parametrize("source", SOURCES)
def test_restored_state_continues_and_is_not_rebuilt_from_less(
    tmp_path: Path, source: str, tiered: str | None
) -> None:
    script = f"{SOURCES[source]}; {COUNTS.format('t')}"
    with restored(tmp_path, script, tiers_all=True, tiered=tiered) as node:
        until(lambda: node.stored("counts"), counted(a=3, b=2).__eq__)
        assert node.job("counts")["error"] is None
        edit = COUNTS.format("t WHERE k <> 'c'").replace("CREATE", "CREATE OR REPLACE")
        assert "restored without the records of t" in node.sql(edit, status=1)


def test_a_program_does_not_rebuild_its_restored_rows_from_less(tmp_path: Path) -> None:
    def run(node: Node, version: str) -> None:
        app = App("counter", node.address, config={"state.version": version})
        app.sql(f"{SOURCES['stream']}; {COUNTS.format('t')}")
        with app:
            app.catch_up(PATIENCE_S)

    with Node(tmp_path, "old", tiers_all=True) as old:
        old.create("t", False)
        old.run("produce", "t", "-K", "=", stdin='1={"k": "a"}\n2={"k": "b"}\n')
        run(old, "1")
    with Node(tmp_path, "new", tiers_all=True) as new:
        new.restore()
        new.run("produce", "t", "-K", "=", stdin='3={"k": "a"}\n')
        run(new, "1")
        with pytest.raises(KafkaException, match=f"{NOT_RESTORED} t.*streams reset counter"):
            run(new, "2")
        assert new.stored("counts") == counted(a=2, b=1)


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("has_input", [True, False])
def test_a_program_never_continues_from_a_changelog_that_is_restored_empty(
    tmp_path: Path, source: str, has_input: bool
) -> None:
    def run(node: Node) -> None:
        app = App("counter", node.address)
        app.sql(f"{SOURCES[source]}; {COUNTS.format('t')}")
        with app:
            app.catch_up(PATIENCE_S)

    with Node(tmp_path, "old", tiers_all=True) as old:
        old.create("t", has_input)
        old.run("produce", "t", "-K", "=", stdin='1={"k": "a"}\n2={"k": "b"}\n')
        run(old)
        untiered = ["-cremote.storage.enable=false", "-cremote.log.delete.on.disable=true"]
        for topic in re.findall(r"counter-\S+-changelog", old.run("topic", "list").stdout):
            old.run("topic", "alter", topic, *untiered)
    with Node(tmp_path, "new", tiers_all=True) as new:
        new.restore()
        new.run("produce", "t", "-K", "=", stdin='3={"k": "a"}\n')
        if has_input:
            run(new)
        else:
            with pytest.raises(KafkaException, match=f"{NOT_RESTORED} t.*streams reset counter"):
                run(new)
        assert new.stored("counts") == counted(a=1 + has_input, b=1)


def test_a_strict_sink_waits_after_each_restore_until_its_loss_is_skipped(tmp_path: Path) -> None:
    def write(node: Node, *numbers: int) -> None:
        for n in numbers:
            node.run("produce", "t", "-p", n % 2, stdin=json.dumps({"n": n}))

    def await_files(*numbers: int) -> None:
        def read() -> list[int]:
            tables = map(pyarrow.parquet.read_table, (tmp_path / "lake" / "t").glob("*.parquet"))
            return sorted(row["n"] for table in tables for row in table.to_pylist())

        until(read, list(numbers).__eq__)

    @contextmanager
    def losing_new_records(node: Node) -> Iterator[None]:
        assert node.stop() == 0
        shutil.copytree(tmp_path / "bucket", tmp_path / "saved")
        node.start()
        yield
        assert node.stop() == 0
        shutil.rmtree(tmp_path / "bucket")
        (tmp_path / "saved").rename(tmp_path / "bucket")

    def await_loss(node: Node, number: int) -> str:
        node.restore()
        [sink] = until(lambda: node.rows("SHOW SINKS"), lambda s: s[0]["state"] == "waiting")
        assert (sink["state"], sink["lag"]) == ("waiting", None)
        skip = f"SKIP 't/loss-{number}' IN archive"
        assert skip in sink["error"]
        assert skip in node.run("doctor", status=1).stdout
        return skip

    with Node(tmp_path, "first", tiers_all=True) as node:
        node.sql("""CREATE STREAM t (n int) WITH (partitions = 2, strict = true);
            CREATE SINK archive FROM t WITH (connection = 'lake', commit_interval = '1 second')""")
        write(node, 0, 1)
        with losing_new_records(node):
            write(node, 2, 3)
            await_files(0, 1, 2, 3)

    with Node(tmp_path, "second", tiers_all=True) as node:
        # One statement covers both partitions.
        node.sql(await_loss(node, 1))
        with losing_new_records(node):
            write(node, 4, 5)
            await_files(0, 1, 2, 3, 4, 5)

    # The same offsets are lost again, and the catalog has the first SKIP.
    with Node(tmp_path, "third", tiers_all=True) as node:
        skip = await_loss(node, 2)
        write(node, 6, 7)
        node.sql(skip)
        await_files(0, 1, 2, 3, 4, 5, 6, 7)
        node.run("produce", "t", "-p", 0, stdin="not JSON")
        until(lambda: node.job("archive"), lambda sink: "SKIP 't-0@2'" in str(sink["error"]))
