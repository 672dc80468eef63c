"""Stored queries wait for the end of an upgrade from 0.2.0, and trust no earlier catalog topic."""

import subprocess
from pathlib import Path

import pytest

from cluster import Cluster, until
from kit import WELLHEAD, run
from make_topics import create
from test_rolling_upgrade import released
from wire import PATIENCE_S

pytestmark = pytest.mark.upgrade
CATALOG = "__wellhead_catalog"


def store(address: str) -> str:
    """Returns the error of a statement, or "" if it was stored."""
    statement = "CREATE STREAM s (n int) WITH (topic = 't')"
    command = [str(WELLHEAD), "sql", "-b", address, "--server", "-e", statement]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    return done.stderr if done.returncode else ""


def test_statements_are_stored_once_all_nodes_protect_the_catalog(tmp_path: Path) -> None:
    with Cluster(released("0.2.0"), tmp_path) as c:
        c.found()
        create(c.address, "t")
        create(c.address, CATALOG)
        for node in c.nodes:
            assert "Wellhead 0.3 or later on all nodes" in store(c.address)
            node.end()
            node.start(WELLHEAD)
            c.settle()
        assert "wellhead cluster finalize" in store(c.address)
        run(WELLHEAD, "cluster", "finalize", "-b", c.address)
        until("the name is taken", lambda: "a client has created such a topic" in store(c.address))
        run(WELLHEAD, "topic", "delete", CATALOG, "-b", c.address)
        until("the statement is stored", lambda: not store(c.address))


def test_the_dialect_postgres_waits_for_the_end_of_an_upgrade(tmp_path: Path) -> None:
    def declare(address: str) -> str:
        statement = "CREATE TABLE IF NOT EXISTS u (id int PRIMARY KEY, n int)"
        command = [str(WELLHEAD), "shell", "-b", address, "-c", statement]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        return done.stderr if done.returncode else ""

    with Cluster(released("0.4.0"), tmp_path) as c:
        c.found()
        create(c.address, "t")
        for node in c.nodes:
            assert "USING" in (error := declare(c.address)) or "wellhead.version 5" in error
            node.end()
            node.start(WELLHEAD)
            c.settle()
        assert "wellhead.version 5" in declare(c.address)
        assert not store(c.address)
        run(WELLHEAD, "cluster", "finalize", "-b", c.address)
        until("the table is stored", lambda: not declare(c.address))
