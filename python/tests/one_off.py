"""A broker, and the three engines that run one-off queries on it."""

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from test_console import call

import wellhead
from wellhead.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

ENGINES = ["package", "streams", "standalone"]
Rows = list[list[str | None]]
#: A key, a JSON value or None for a tombstone, and a timestamp.
Record = tuple[str | bytes, dict[str, Any] | None, int]


def text_rows(rows: Iterable[Iterable[Any]]) -> Rows:
    return [[None if value is None else str(value) for value in row] for row in rows]


class Node:
    def __init__(self, broker: wellhead.Broker, admin_address: str) -> None:
        self.broker, self.metrics_url = broker, f"http://{admin_address}/metrics"
        self.config = {"bootstrap.servers": broker.bootstrap_servers}
        self.admin = wellhead.AdminClient(self.config)
        self.producer = wellhead.Producer(self.config)
        self.console = broker.console().url

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        config = {name.replace("_", "."): str(value) for name, value in configs.items()}
        new = NewTopic(topic, partitions, 1, config={"retention.ms": "-1", **config})
        self.admin.create_topics([new])[topic].result(60)

    def alter(self, topic: str, name: str, value: object) -> None:
        entry = ConfigEntry(name, str(value), incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", topic, incremental_configs=[entry])
        self.admin.incremental_alter_configs([resource])[resource].result(60)

    def setting(self, topic: str, name: str) -> str:
        resource = ConfigResource("topic", topic)
        return str(self.admin.describe_configs([resource])[resource].result(60)[name].value)

    def write(self, topic: str, records: Iterable[Record], producer: Any = None) -> None:
        producer = self.producer if producer is None else producer
        for key, value, time_ms in records:
            producer.produce(topic, value and json.dumps(value), key, timestamp=time_ms)
        assert producer.flush(60) == 0

    def transact(self, topic: str, aborted: list[Record], committed: list[Record]) -> None:
        with wellhead.Producer({**self.config, "transactional.id": topic}) as p:
            p.init_transactions(60)
            for records, end in [(aborted, p.abort_transaction), (committed, p.commit_transaction)]:
                p.begin_transaction()
                self.write(topic, records, p)
                end(60)
            # This waits for the markers.
            p.begin_transaction()
            self.write(topic, aborted, p)
            p.abort_transaction(60)

    def fetched_bytes(self, topic: str) -> float:
        with urlopen(self.metrics_url, timeout=60) as response:
            metrics = response.read().decode()
        return sum(map(float, re.findall(rf'fetched_bytes_total{{topic="{topic}"}} (.*)', metrics)))

    def command_line(self, *args: str) -> list[str]:
        binary = os.environ.get("WELLHEAD_BIN") or pytest.skip("WELLHEAD_BIN names the command")
        return [binary, *args, "-b", str(self.broker.listen)]

    def command(self, *args: str) -> str:
        done = subprocess.run(self.command_line(*args), capture_output=True, text=True, timeout=120)
        if done.returncode:
            raise ValueError(done.stderr)
        return done.stdout

    def run(self, engine: str, sql: str, *params: Any) -> Any:
        """The engine's output. Raises ValueError with its error."""
        if engine == "standalone":
            values = [f"--param={n}={json.dumps(value)}" for n, value in enumerate(params, 1)]
            return self.command("sql", "--json", "-e", sql, *values)
        with pytest.MonkeyPatch.context() as patch:
            if engine == "streams":
                patch.setitem(sys.modules, "wellhead._executor", None)
            result = call(self.console, "sql/run", sql=sql, params=params)
        if "error" in result:
            raise ValueError(result["error"])
        return result

    def rows(self, engine: str, sql: str, *params: Any) -> Rows:
        result = self.run(engine, sql, *params)
        if engine == "standalone":
            return text_rows(json.loads(line).values() for line in result.splitlines())
        return text_rows(result["rows"])


@contextmanager
def start_node(data: Path) -> Iterator[Node]:
    # A bound socket that does not listen reserves the port.
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        config = {"wellhead.admin.listener": address, "log.cleaner.backoff.ms": 50}
        with wellhead.Broker(data, "127.0.0.1:0", config) as broker:
            node = Node(broker, address)
            with node.admin, node.producer:
                yield node
