"""Each warning is reported once. A program runs in a new process, whose log is not set up."""

import json
import logging
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from one_off import reported

import wellhead

pyarrow = pytest.importorskip("pyarrow")

#: Makes a query skip the invalid rows of the file before it.
LENIENT = "WITH (strict = false)"
Run = Callable[[str], str]


def stderr_of(*arguments: str) -> str:
    done = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stderr


@pytest.fixture
def program(broker: Any) -> Run:
    prelude = f"import wellhead; servers = {broker.bootstrap_servers!r}\n"
    return lambda code: stderr_of("-c", prelude + code)


def declaration(topic: str) -> str:
    return f"CREATE TEMP STREAM t (price bigint) WITH (topic = '{topic}')"


@pytest.fixture
def query(broker: Any, topic: str) -> Run:
    """The warnings of a query in which `t` is the topic, with the column `price`."""

    def run(sql: str) -> str:
        with wellhead.connect(broker.bootstrap_servers) as db, reported() as notes:
            db.execute(f"{declaration(topic)}; {sql}")
        return "\n".join(notes)

    return run


@pytest.fixture
def orders(fill: Any, topic: str) -> str:
    values = ['{"price": 3}', '{"price": "\u202e\x9b"}', '{"pri', '{"price": 5}']
    fill(topic, 4, value=values.__getitem__)
    return topic


@pytest.fixture
def damaged_file(tmp_path: Path) -> Path:
    path = tmp_path / "orders.jsonl"
    path.write_text('{"price": 3}\n{"price": 4}\n{"pri\n{"price": 5}\n')
    return path


def test_a_table_logs_dropped_records(program: Run, orders: str) -> None:
    table = f"wellhead.table({orders!r}, {{'price': int}}, bootstrap=servers)"
    (line,) = program(f"import pyarrow; pyarrow.table({table})").splitlines()
    assert f"2 rows of {orders}" in line and line.isprintable()


def test_a_query_reports_dropped_records_once(
    query: Run, broker: Any, orders: str, damaged_file: Path
) -> None:
    sources = "t", "t", f"'{damaged_file}' {LENIENT}"
    sql = " UNION ALL ".join(f"SELECT price FROM {source}" for source in sources)
    shell = ["-m", "wellhead", "shell", broker.bootstrap_servers, "-c", declaration(orders)]
    for text in (query(sql), stderr_of(*shell, "-c", sql)):
        assert text.count(f"2 rows of {orders}") == text.count(str(damaged_file)) == 1


def test_each_run_of_a_self_join_reports_dropped_records_once(query: Run, orders: str) -> None:
    join = "SELECT a.price FROM t a JOIN t b ON a.price = b.price"
    assert query(f"{join}; {join}").count(f"2 rows of {orders}") == 2


@pytest.mark.parametrize("cache", ["off", "on"])
def test_records_behind_an_open_transaction(
    query: Run, broker: Any, fill: Any, topic: str, tmp_path: Path, monkeypatch: Any, cache: str
) -> None:
    monkeypatch.setenv("WELLHEAD_SQL_CACHE", cache)
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_DIR", str(tmp_path / "cache"))
    fill(topic, 1100, value=lambda n: json.dumps({"price": n}))
    config = {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": topic}
    with wellhead.Producer(config) as p, p.transaction():
        p.produce(topic, "{}")
        p.flush()
        logged = query("SELECT max(price) FROM t")
    assert logged.count("offset 1100 are behind an open transaction") == 1


def test_a_cell_reports_dropped_records_once(
    program: Run, damaged_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pytest.importorskip("IPython")
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    code = f"""
import sys
from IPython.core.interactiveshell import InteractiveShell
shell = InteractiveShell.instance()
shell.run_line_magic("load_ext", "wellhead")
shell.run_line_magic("wellhead", servers)
shown = shell.run_cell_magic("wellhead", "", "SELECT * FROM '{damaged_file}' {LENIENT}")
print(shown, file=sys.stderr)
"""
    assert program(code).count(damaged_file.name) == 1


@pytest.mark.usefixtures("orders")
def test_an_invalid_byte_that_is_met_during_the_scan(query: Run, tmp_path: Path) -> None:
    path = tmp_path / "names.csv"
    # Detection reads the first 8 MiB.
    path.write_bytes(b"n,name\n" + (b"1," + b"a" * 1024 + b"\n") * 8300 + b"2,caf\xe9\n")
    assert query(f"SELECT max(name) FROM '{path}' {LENIENT}").count("option encoding") == 1


@pytest.mark.parametrize("cache", ["off", "on"])
def test_a_column_that_no_record_has(
    query: Run, fill: Any, topic: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cache: str
) -> None:
    monkeypatch.setenv("WELLHEAD_SQL_CACHE", cache)
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_DIR", str(tmp_path / "cache"))
    fill(topic, 1100, value=lambda n: json.dumps({"cost": n}))
    assert query("SELECT max(price) FROM t").count("is in none of the records") == 1


@pytest.mark.skipif("WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="Kafka has no digests")
def test_an_unusable_scan_cache(
    query: Run, fill: Any, topic: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setenv("WELLHEAD_SQL_CACHE", "on")
    monkeypatch.setenv("WELLHEAD_SQL_CACHE_DIR", str(tmp_path / "file/cache"))
    fill(topic, 1100, value=lambda n: json.dumps({"price": n}))
    assert query("SELECT max(price) FROM t").count("WELLHEAD_SQL_CACHE_DIR") == 1


def test_the_first_client_warns_about_its_properties(program: Run) -> None:
    config = {"group.id": "g", "group.remote.assignor": "range"}
    code = "wellhead.Consumer(bootstrap_servers=servers, **config).close()"
    assert program(f"config = {config}; {code}; {code}").count("assignor has no effect") == 1


def test_property_warnings_go_to_the_clients_logger(broker, caplog):
    config = {
        "bootstrap.servers": broker.bootstrap_servers,
        "group.id": "g",
        "group.remote.assignor": "range",
        "logger": logging.getLogger("mine"),
    }
    wellhead.Consumer(config).close()
    assert [r.name for r in caplog.records if "has no effect" in r.getMessage()] == ["mine"]


@pytest.mark.parametrize("client", ["Producer", "Consumer", "ShareConsumer", "AdminClient"])
def test_contradictory_properties_are_refused(broker: Any, client: str) -> None:
    config = {"reconnect.backoff.ms": 200, "reconnect.backoff.max.ms": 100, "group.id": "g"}
    with pytest.raises(wellhead.KafkaException, match="must be at most reconnect.backoff.max.ms"):
        getattr(wellhead, client)({"bootstrap.servers": broker.bootstrap_servers, **config})


def test_a_column_that_only_later_records_have(query, fill, topic):
    fill(topic, 1, value=lambda _: '{"click": 1}')
    # Larger than a fetch, so that the last record is decoded separately.
    fill(topic, 40, value=lambda _: json.dumps({"click": "x" * 500_000}))
    fill(topic, 1, value=lambda _: '{"price": 5}')
    assert query("SELECT max(price) FROM t") == ""


def test_an_unfinished_scan_reports_dropped_records(broker, fill, topic):
    fill(topic, 2, value=["junk", '{"price": 3}'].__getitem__)
    table = wellhead.table(topic, {"price": int}, bootstrap=broker)
    with pyarrow.RecordBatchReader.from_stream(table) as reader:
        reader.read_next_batch()
        assert [d.count for d in table.dropped_records()] == [1]
