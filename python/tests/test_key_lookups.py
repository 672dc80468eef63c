"""Reads by key use the key index, and give the results of a scan."""

import random
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from one_off import ENGINES, Node, Record, start_node
from test_console import call

PADDING_BYTES = 400_000
KEYS: list[str | bytes] = ["ann", "\ufeffann", "bob", "7", "007", b"\0\0\0\x07", "00000007"]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    rng = random.Random(71)
    records: list[Record] = [
        (rng.choice(KEYS), {"n": n} if n % 9 else None, 1 + n) for n in range(900)
    ]
    with start_node(tmp_path_factory.mktemp("data")) as node:
        for topic, has_index in [("indexed", "true"), ("plain", "false")]:
            node.create(topic, 2, wellhead_key_index=has_index)
            node.write(topic, records[:800])
            node.write(topic, [("large", {"padding": "x" * PADDING_BYTES}, 800)])
            node.transact(topic, [("ann", {"n": -1}, 800)], records[800:])
        yield node


def check(node: Node, read: Callable[[str], Any], uses_index: bool = True) -> None:
    results = []
    for topic, scans in [("indexed", not uses_index), ("plain", True)]:
        before = node.fetched_bytes(topic)
        results.append(read(topic))
        assert (node.fetched_bytes(topic) - before > PADDING_BYTES) == scans, topic
    assert results[0] and results[0] == results[1]


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize(
    ("kind", "key", "condition", "uses_index"),
    [
        ("STREAM", "text text", "k IN (?, 'bob', 'nobody') AND _offset > 20", True),
        ("TABLE", "text text", "'bob' = k OR k = '7' OR k = '007'", True),
        ("STREAM", "int int32", "k = 3 + 4", True),
        ("STREAM", "bytea raw", "k = 'bob'", True),
        ("STREAM", "int text", "k = 7", False),
        ("STREAM", "text text", "k = 'bob' OR k > 'an'", False),
    ],
)
def test_sql(
    node: Node, engine: str, kind: str, key: str, condition: str, uses_index: bool
) -> None:
    def read(topic: str) -> Any:
        ty, key_format = key.split()
        marker = "PRIMARY KEY" if kind == "TABLE" else "KEY"
        sql = f"""CREATE TEMP {kind} t (k {ty} {marker}, n int)
                WITH (topic = '{topic}', key_format = '{key_format}');
            SELECT n, _partition, _offset FROM t WHERE {condition} ORDER BY n"""
        return node.rows(engine, sql, *["ann"] * condition.count("?"))

    check(node, read, uses_index)


@pytest.mark.parametrize("engine", ENGINES)
def test_explain(node: Node, engine: str) -> None:
    selects = [f"SELECT n FROM {t} WHERE key IN ('ann', 'bob')" for t in ("indexed", "plain")]
    plan = str(node.run(engine, "EXPLAIN " + " UNION ALL ".join(selects)))
    assert "indexed: key index lookup of 2 keys" in plan and "plain: scan" in plan


def test_interleaved_keys_keep_their_order_across_pages(node: Node, topic: str) -> None:
    node.create(topic, wellhead_key_index="true")
    node.write(topic, [("aaabc"[n % 5], {"n": n, "x": "x" * 100_000}, 1) for n in range(60)])
    sql = f"""CREATE TEMP STREAM t (k text KEY, n int) WITH (topic = '{topic}', strict = true);
        SELECT n FROM t WHERE k IN ('a', 'b')"""
    assert "key index lookup" in str(node.run("streams", sql.replace("SELECT", "EXPLAIN SELECT")))
    assert node.rows("streams", sql) == [[str(n)] for n in range(60) if n % 5 != 4]


@pytest.mark.parametrize("more", [[], ["-o", "30"], ["-X", "isolation.level=read_uncommitted"]])
def test_consume(node: Node, more: list[str]) -> None:
    args = ["-e", "-f", r"%k %p %o %T %s\n", *more]
    lines = node.command("consume", "plain", *args).splitlines()

    def read(topic: str) -> Any:
        found = node.command("consume", topic, "--key", "ann", *args).splitlines()
        return found == [line for line in lines if line.startswith("ann ")] and found

    check(node, read, "-X" not in more)


def test_consume_continues_with_new_records(node: Node, topic: str) -> None:
    node.create(topic, wellhead_key_index="true")
    node.write(topic, [("ann", {"n": 1}, 1), ("bob", {"n": 2}, 1)])
    command = node.command_line("consume", topic, "--key", "ann", "-c", "2")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        first = process.stdout and process.stdout.readline()
        node.write(topic, [("bob", {"n": 3}, 1), ("ann", {"n": 4}, 1)])
        assert (first, process.communicate(timeout=60)[0]) == ('{"n": 1}\n', '{"n": 4}\n')


@pytest.mark.parametrize(("start", "key"), [("earliest", "ann"), ("latest", "00000007")])
def test_the_console_has_the_same_pages(node: Node, start: str, key: str) -> None:
    def read(topic: str) -> Any:
        pages: list[Any] = []
        args = {"topic": topic, "from": start, "key": key, "cursor": None}
        while not pages or args["cursor"]:
            page = call(node.console, "records", **args)
            pages.append(page["records"])
            args["cursor"] = page["cursor"]
        assert len(pages) > 1
        return pages

    check(node, read)
