"""HTTP ingest within its buffer, and under a limit on the process's memory."""

import gzip
import sys
from concurrent.futures import ThreadPoolExecutor

import conftest
import pytest
from ingest import PROTOBUF, single_node


def field(number, body):
    head, size = [number << 3 | 2], len(body)
    while size > 127:
        head, size = [*head, size & 127 | 128], size >> 7
    return bytes([*head, size]) + body


def logs(count):
    """Each record has about 7 kB as JSON, since it repeats the resource."""
    resource = field(1, field(1, b"label") + field(2, field(1, b"v" * 7000)))
    return field(1, field(1, resource) + field(2, field(2, field(5, field(1, b"x"))) * count))


@pytest.fixture
def limit_memory(tmp_path, monkeypatch):
    if sys.platform != "linux":
        conftest.skip("only Linux enforces ulimit -d")

    def limit(mebibytes):
        script = tmp_path / "limited"
        limits = f"ulimit -d {mebibytes << 10}; ulimit -c 0"
        script.write_text(f'#!/bin/sh\n{limits}; exec {conftest.WELLHEAD} "$@"\n')
        script.chmod(0o700)
        monkeypatch.setattr(conftest, "WELLHEAD", str(script))

    return limit


def test_many_large_requests_are_written_or_told_to_retry(tmp_path, limit_memory):
    limit_memory(640)
    body, headers = gzip.compress(logs(8192)), PROTOBUF | {"Content-Encoding": "gzip"}
    with single_node(tmp_path) as node, ThreadPoolExecutor(16) as exporters:
        statuses = set(exporters.map(lambda _: node.post("/v1/logs", body, headers)[0], range(32)))
        assert {200} <= statuses <= {200, 503}
        assert node.post("/v1/logs", body, headers)[0] == 200


def test_a_request_that_can_never_fit_is_refused_whole(tmp_path, limit_memory):
    limit_memory(256)
    with single_node(tmp_path, "-c", "wellhead.ingest.max.bytes=30000000") as node:
        status, reason = node.post("/v1/logs", logs(8192))
        assert status == 413 and b"exceeds the ingest buffer" in reason
        assert node.post("/v1/logs", logs(10))[0] == 200

        lines = (b'{"a":"%s"}\n' % (b"x" * 100_000)) * 180
        headers = {"Content-Type": "application/x-ndjson"}
        status, reason = node.post("/topics/t?on_error=skip", lines, headers)
        assert status == 413 and b"exceeds the ingest buffer" in reason
