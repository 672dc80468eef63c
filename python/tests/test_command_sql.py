"""`wellhead shell` of this package: each call is a new connection."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

SCRIPT = """
    CREATE STREAM clicks (page text) WITH (partitions = 1);
    CREATE MATERIALIZED VIEW views AS SELECT page, count(*) AS n FROM clicks GROUP BY page;
    INSERT INTO clicks VALUES ('a'), ('b'), ('a');
"""


def run(address: Any, script: str, status: int) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "wellhead", "shell", str(address), "--timeout", "60"]
    done = subprocess.run(command, input=script, capture_output=True, text=True, timeout=120)
    assert done.returncode == status, done.stderr
    return done


def rows(address: Any, script: str) -> list[Any]:
    return [json.loads(line) for line in run(address, script, 0).stdout.splitlines()]


def test_new_connections_read_and_manage_stored_queries(broker: Any) -> None:
    server = broker.bootstrap_servers
    assert run(server, SCRIPT, 0).stderr == ""
    reads = """SELECT sum(n) AS total FROM views; SELECT n FROM views WHERE page = 'a';
        SELECT page FROM clicks EMIT CHANGES LIMIT 1"""
    assert rows(server, reads) == [{"total": 3}, {"n": 2}, {"page": "a"}]
    assert [row["topic"] for row in rows(server, "SHOW TOPICS")] == ["clicks", "views"]
    assert "clicks" in run(server, "EXPLAIN views", 0).stdout
    shown = rows(server, "PAUSE views; SHOW QUERIES; RESUME views; SHOW QUERIES")
    assert [row["state"] for row in shown if "name" in row and "state" in row] == ["paused", "running"]

    drop = "DROP MATERIALIZED VIEW views"
    for bad in ["SELECT nope FROM clicks", "CREATE STREAM s AS SELECT nope FROM clicks", "NOPE"]:
        assert "line 2" in run(server, f"SHOW TABLES;\n{bad};\n{drop}", 1).stderr
    assert rows(server, f"{drop}; SHOW QUERIES") == []


def test_a_directory_keeps_its_catalog_and_is_joined_with_a_file(tmp_path: Path) -> None:
    run(tmp_path / "data", SCRIPT, 0)
    (tmp_path / "pages.csv").write_text("page,weight\na,10\n")
    script = f"""INSERT INTO clicks VALUES ('a');
        SELECT n * weight AS n FROM views JOIN '{tmp_path}/pages.csv' USING (page)"""
    assert rows(tmp_path / "data", script)[-1] == {"n": 30}
