"""A node that runs sinks, and the statements and records that their tests send it."""

import json
from collections.abc import Iterable
from pathlib import Path

import wellhead
from conftest import Server
from nodes import Nodes
from sink_targets import PASSWORD, eventually, queries


class SinkNode:
    def __init__(self, home: Path, args: list[str]) -> None:
        self.node = Nodes.of([Server(home / "data", args)])

    def sql(self, script: str) -> None:
        self.node.run("shell", "-c", script)

    def create(self, declaration: str) -> None:
        self.sql(f"CREATE {declaration} WITH (partitions = 1)")

    def sinks(self, source: str, *connections: str, options: str = "") -> None:
        """Creates or replaces the sinks SOURCE_CONNECTION."""
        create = f"CREATE OR REPLACE SINK {source}_{{0}} FROM {source} WITH (connection = '{{0}}'"
        self.sql(
            "".join(map(f"{create}, commit_interval = '50 ms'{options});".format, connections))
        )

    def produce(
        self, topic: str, *records: tuple[str | None, str | None], partition: int = 0
    ) -> None:
        producer = wellhead.Producer({"bootstrap.servers": self.node.all[0].address})
        errors: list[object] = []
        report = lambda error, _: errors.append(error)
        for key, value in records:
            producer.produce(topic, key=key, value=value, partition=partition, on_delivery=report)
        assert producer.flush(30) == 0 and errors == [None] * len(records)

    def produce_numbers(self, topic: str, numbers: Iterable[int], partition: int = 0) -> None:
        self.produce(topic, *((None, json.dumps({"n": n})) for n in numbers), partition=partition)

    def produce_rows(self, topic: str, *rows: object) -> None:
        self.produce(topic, *((None, json.dumps(row)) for row in rows))

    def expect_status(self, sink: str, state: str, error: str = "", dropped: int = 0) -> None:
        def status() -> tuple[str, str, int]:
            row = queries(self.node).get(sink, {})
            shown = row.get("error") or ""
            assert PASSWORD not in shown
            return row.get("state", ""), error if error in shown else shown, row.get("dropped") or 0

        eventually(status, (state, error, dropped))

    def expect_shown(self, sink: str, **columns: object) -> None:
        def shown() -> list[dict[str, object]]:
            lines = self.node.run("shell", "--json", "-c", "SHOW SINKS").splitlines()
            return [{c: r[c] for c in columns} for r in map(json.loads, lines) if r["name"] == sink]

        eventually(shown, [columns])

    def drop_sinks(self) -> None:
        sinks = [name for name, row in queries(self.node).items() if "SINK" in row["statement"]]
        self.sql("".join(f"DROP SINK {name};" for name in sinks))
