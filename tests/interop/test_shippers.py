"""Log shippers with the configurations of the logs guide, and OpenTelemetry's Go SDK."""

import gzip
import json
import re
import subprocess
import zlib
from collections.abc import Iterator
from pathlib import Path

import pyarrow
import pytest
from clients import build
from conftest import REPO, need, until
from ingest import Ingest, Row, single_node

PAGE = (REPO / "docs/use-cases/log-aggregation.md").read_text()
JSON = {"Content-Type": "application/json"}
LINES = [f'line {number} "é"' for number in range(2500)]


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Ingest]:
    with single_node(tmp_path) as node:
        yield node


def go_program(name: str) -> Path:
    path = REPO / "build" / f"otel-{name}"
    build("go", path, ["go", "build", "-o", str(path), f"./{name}"], REPO / "tests/interop/otel")
    return path


def ship(node: Ingest, home: Path, file: str, command: list[str | Path], topic: str) -> list[Row]:
    """Runs a shipper on the guide's file of this name, until it has sent as many lines as exist."""
    [config] = re.findall(rf"# {re.escape(file)}\n(.*?)```", PAGE, re.S)
    assert re.findall(r"http://([^/\s]+)", config) == ["127.0.0.1:4318"]
    (logs := home / "logs").mkdir()
    config = config.replace("127.0.0.1:4318", node.address).replace("/var/log/app", str(logs))
    (home / file).write_text(config)
    (logs / "app.log").write_text("".join(f"{line}\n" for line in LINES))
    node.run("topic", "create", topic)
    with subprocess.Popen([*command, home / file], cwd=home) as shipper:
        try:
            until(lambda: shipper.poll() is not None or len(node.records(topic)) >= len(LINES), 60)
        finally:
            shipper.terminate()
    return node.records(topic)


@pytest.mark.slow
def test_the_go_sdk_exports_all_signals(node: Ingest) -> None:
    subprocess.run([go_program("sdk"), node.url], check=True, timeout=120)
    node.assert_has_sample_telemetry()


@pytest.mark.slow
def test_the_collector(node: Ingest, tmp_path: Path) -> None:
    records = ship(node, tmp_path, "collector.yaml", [go_program("collector")], "otel_logs")
    assert sorted(record["body"] for record in records) == sorted(LINES)
    origins = {(r["service"], r["attributes"]["log.file.name"]) for r in records}
    assert origins == {("app", "app.log")}


@pytest.mark.slow
def test_syslog_ng(node: Ingest, tmp_path: Path) -> None:
    files = [f"--{name}={tmp_path / name}" for name in ("persist-file", "pidfile", "control")]
    command = [need("syslog-ng"), "--foreground", "--no-caps", *files, "--cfgfile"]
    records = ship(node, tmp_path, "syslog-ng.conf", command, "logs")
    assert [record["message"] for record in records] == LINES


def test_a_full_batch_of_vector_fits_by_default(node: Ingest) -> None:
    body = json.dumps([{"message": "x" * 10_000}] * 1000).encode()
    assert json.loads(node.post("/topics/logs", body, JSON)[1])["records"] == 1000
    too_large = gzip.compress(body * 2, 1)
    assert node.post("/topics/logs", too_large, JSON | {"Content-Encoding": "gzip"})[0] == 413


def test_each_content_encoding_is_read_whole_and_bounded(tmp_path: Path) -> None:
    def compress(body: bytes) -> bytes:
        return zlib.compress(body) if name == "deflate" else pyarrow.compress(body, name, True)

    with single_node(tmp_path, "-c", "wellhead.ingest.max.bytes=1000") as node:
        for name in ("gzip", "deflate", "zstd", "snappy"):
            valid, headers = compress(b'{"a":1}{"a":2}'), JSON | {"Content-Encoding": name}
            bodies = [valid, valid[:-1], valid + b"{}", compress(b"{}" * 501)]
            statuses = [node.post("/topics/t", body, headers)[0] for body in bodies]
            assert statuses == [200, 400, 400, 413], name
        assert node.records("t") == [{"a": 1}, {"a": 2}] * 4
