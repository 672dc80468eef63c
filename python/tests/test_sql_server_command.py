"""`wellhead sql --server`: each call is a new session on the broker's catalog."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import wellhead

BINARY = os.environ.get("WELLHEAD_BIN", "")
pytestmark = pytest.mark.skipif(not BINARY, reason="WELLHEAD_BIN names the command")
SCRIPT = """
CREATE STREAM clicks (page string) WITH (partitions = 1);
CREATE TABLE views AS SELECT page, count(*) AS n FROM clicks GROUP BY page;
INSERT INTO clicks VALUES ('a'), ('b'), ('a');
"""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[list[str]]:
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0") as broker:
        yield ["--server", "-b", broker.bootstrap_servers]


def run(arguments: list[str], script: str, status: int) -> subprocess.CompletedProcess[str]:
    command = [BINARY, "sql", "--timeout", "60", *arguments]
    done = subprocess.run(command, input=script, capture_output=True, text=True, timeout=120)
    assert done.returncode == status, done.stderr
    return done


def rows(arguments: list[str], script: str) -> list[Any]:
    return [json.loads(line) for line in run(arguments, script, 0).stdout.splitlines()]


def test_new_sessions_read_and_manage_stored_queries(server: list[str]) -> None:
    assert run(server, SCRIPT, 0).stderr == ""
    assert rows(server, "SELECT n FROM views WHERE page = 'a'") == [{"n": 2}]
    assert rows(server, "SELECT sum(n) AS total FROM views") == [{"total": 3}]
    assert rows(server, "SELECT page FROM clicks EMIT CHANGES LIMIT 1") == [{"page": "a"}]
    assert [row["topic"] for row in rows(server, "SHOW TOPICS")] == ["clicks", "views"]
    assert "clicks" in rows(server, "EXPLAIN views")[0]["plan"]
    shown = rows(server, "PAUSE views; SHOW QUERIES; RESUME views; SHOW QUERIES")
    assert [row["state"] for row in shown] == ["paused", "running"]

    local = server[1:]
    assert rows(local, "SHOW STREAMS; SHOW QUERIES; CREATE STREAM clicks (other int)") == [{"name": "clicks", "what": "STREAM on topic clicks"}]
    assert "--server" in run(local, "PAUSE views", 1).stderr
    for bad in ["SELECT nope FROM clicks", "CREATE STREAM s AS SELECT nope FROM clicks", "NOPE"]:
        assert "line 2" in run(server, f"SHOW TABLES;\n{bad};\nDROP TABLE views", 1).stderr
    assert rows(server, "DROP TABLE views; SHOW TABLES") == []


def test_an_embedded_broker_catches_up_and_keeps_its_catalog(tmp_path: Path) -> None:
    embedded = ["--server", "--data", str(tmp_path)]
    run(embedded, SCRIPT, 0)
    script = "INSERT INTO clicks VALUES ('a'); SELECT n FROM views WHERE page = 'a'"
    assert rows(embedded, script) == [{"n": 3}]
