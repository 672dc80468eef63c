"""A broker, and the two engines that run one-off queries on it."""

import json
import os
import re
import socket
import subprocess
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

import wellhead
from wellhead._wellhead import _use_datafusion
from wellhead.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

#: Go, C and builds without the feature `sql` have only the second.
ENGINES = ["datafusion", "streams"]
Rows = list[list[str | None]]
#: A key, a JSON value or None for a tombstone, and a timestamp.
Record = tuple[str | bytes, dict[str, Any] | None, int]


def connect(engine: str, address: Any, **options: Any) -> wellhead.Connection:
    """A connection that runs its one-off queries on this engine."""
    assert _use_datafusion(engine != "streams"), "the module was built without DataFusion"
    try:
        db = wellhead.connect(address, **options)
        # A connection keeps the engine of its first query.
        db.execute("SELECT 1")
    finally:
        _use_datafusion(True)
    return db


@contextmanager
def reported() -> Iterator[list[str]]:
    """The texts of the block's warnings, once it has ended."""
    texts: list[str] = []
    with warnings.catch_warnings(record=True, action="always") as caught:
        yield texts
    texts += [str(w.message) for w in caught if w.category is wellhead.dbapi.Warning]


def rows(broker: Any, query: str, parameters: Any = None) -> list[dict[str, Any]]:
    with wellhead.connect(broker.bootstrap_servers) as db:
        return db.execute(query, parameters).to_pylist()


def write(broker: Any, topic: str, values: Iterable[Any]) -> None:
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
        for value in values:
            producer.produce(topic, json.dumps(value))
        assert producer.flush(60) == 0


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

    def run(self, engine: str, sql: str, *params: Any) -> dict[str, Any]:
        """The output of a script on a new connection. Raises ValueError with its error."""
        try:
            with connect(engine, self.broker) as db, reported() as notes:
                cursor = db.execute(sql, params)
        except wellhead.dbapi.DatabaseError as error:
            raise ValueError(str(error)) from error
        found = cursor.fetchall() if cursor.description else []
        return {"rows": found, "warnings": notes, "message": cursor.message}

    def rows(self, engine: str, sql: str, *params: Any) -> Rows:
        return text_rows(self.run(engine, sql, *params)["rows"])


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
