"""What the tests of HTTP ingest share."""

import http.client
import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from conftest import WELLHEAD, Server, until

Row = dict[str, Any]
PROTOBUF = {"Content-Type": "application/x-protobuf"}
JSON = {"Content-Type": "application/json"}


class Ingest:
    """The ingest listener of a running node."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.address: str = until(lambda: re.findall(r"http://(\S+) is an OTLP", self.log()))[-1]
        self.url = f"http://{self.address}"

    def log(self) -> str:
        return str(self.server.log_path.read_text())

    def post(self, path: str, body: bytes, headers: dict[str, str] = PROTOBUF) -> tuple[int, bytes]:
        with closing(http.client.HTTPConnection(self.address, timeout=120)) as client:
            client.request("POST", path, body, headers)
            response = client.getresponse()
            is_protobuf = response.getheader("Content-Type") == PROTOBUF["Content-Type"]
            assert is_protobuf == (path.startswith("/v1/") and headers != JSON)
            return response.status, response.read()

    def run(self, *args: str) -> bytes:
        command = [WELLHEAD, *args, "-b", self.server.address]
        done = subprocess.run(command, capture_output=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def records(self, topic: str) -> list[Row]:
        lines = self.run("consume", topic, "-o", "beginning", "-e").splitlines()
        return [json.loads(line) for line in lines]

    def sql(self, query: str) -> list[Row]:
        return [json.loads(line) for line in self.run("shell", "--json", "-c", query).splitlines()]

    def assert_has_sample_telemetry(self) -> None:
        """Each SDK sends a span with a log record, a counter and a histogram."""
        joined = self.sql("""
            SELECT s.service, s.name, l.body, l.attributes->>'order.id' AS id
            FROM otel_spans s JOIN otel_logs l USING (trace_id, span_id) WHERE s.duration_ns > 0
        """)
        assert [[*row.values()] for row in joined] == [["shop", "pay", "declined", str(2**53 + 1)]]
        points = self.sql("SELECT name, kind, temporality, value, sum FROM otel_metrics ORDER BY 1")
        assert [[*row.values()] for row in points] == [
            ["latency", "histogram", "cumulative", None, 7.5],
            ["orders", "sum", "cumulative", 3.0, None],
        ]


@contextmanager
def single_node(home: Path, *args: str) -> Iterator[Ingest]:
    server = Server(home / "data", ["--ingest", "127.0.0.1:0", *args])
    try:
        yield Ingest(server)
    finally:
        server.stop()
