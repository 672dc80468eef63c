"""The pipeline of docs/use-cases/monitoring.md on three nodes, edited while each is killed."""

import json
import os
import random
import re
import threading
import time
from contextlib import closing
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import duckdb
from conftest import REPO, until
from ingest import Ingest
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from sink_targets import Postgres, connection, eventually, queries
from test_silent_nodes import cluster

PAGE = (REPO / "docs/use-cases/monitoring.md").read_text()
EDITS = [
    (" AS errors", " AS errors, max(ms) AS slowest_ms"),
    ("kind = 'server'", "kind = 'server' AND name <> 'GET /health'"),
    ("0.1 * total", "0.2 * total"),
]
#: Turns the page's queries into DuckDB views.
TO_DUCKDB = [
    (r"CREATE OR REPLACE SINK.*|WITH \(.*?\)|PARTITION BY service|EMIT FINAL", ""),
    (r"\b(STREAM|MATERIALIZED VIEW)\b", "VIEW"),
    (r"AS ms\b", "AS ms, time // 60000 * 60000 AS window_start"),
    (r"TUMBLE.*", "window_start"),
]
SPAN = "id text, service text, name text, kind text, status_code text, time long, duration_ns long"


class Pager(ThreadingHTTPServer):
    """A webhook that keeps the current alerts."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.seen, self.alerts = f"http://127.0.0.1:{self.server_port}", set(), {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def rows(self):
        return [row for row in list(self.alerts.values()) if not row.get("_deleted")]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        row = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers["webhook-id"] not in self.server.seen:
            self.server.seen.add(self.headers["webhook-id"])
            self.server.alerts[row["service"], row["window_start"]] = row
        self.send_response_only(204)
        self.end_headers()


class Services:
    """Sends spans in the order of their times, and keeps them for DuckDB."""

    def __init__(self, nodes):
        self.nodes, self.rng = nodes, random.Random(os.environ.get("WELLHEAD_SEED", "1"))
        self.now_ms = int(time.time() // 60 - 30) * 60_000
        self.oracle = duckdb.connect()
        self.oracle.execute(f"CREATE TABLE sent ({SPAN})")

    def post(self, body):
        live = [node for node in self.nodes.all if node.process.poll() is None]
        status, response = Ingest(live[self.now_ms // 1000 % len(live)]).post("/v1/traces", body)
        assert (status, response) == (200, b"") or status == 503, response
        return status == 200

    def span(self):
        pick, trace = self.rng.choice, self.rng.randbytes(16)
        service, name = pick(["checkout", "search", "cart"]), pick(["GET /", "GET /health"])
        kind, status = pick(["server"] * 3 + ["client"]), pick(["ok"] * 5 + ["error"])
        start_ns, duration_ns = self.now_ms * 10**6, self.rng.randrange(1, 900) * 10**6
        row = (trace.hex(), service, name, kind, status, self.now_ms, duration_ns)
        self.oracle.execute(f"INSERT INTO sent VALUES {row}")
        span = {
            "trace_id": trace,
            "name": name,
            "kind": f"SPAN_KIND_{kind.upper()}",
            "status": {"code": f"STATUS_CODE_{status.upper()}"},
            "start_time_unix_nano": start_ns,
            "end_time_unix_nano": start_ns + duration_ns,
        }
        attribute = {"key": "service.name", "value": {"string_value": service}}
        return {"resource": {"attributes": [attribute]}, "scope_spans": [{"spans": [span]}]}

    def run_for_a_minute(self):
        """Ends 45 s into a minute, which closes the one before."""
        for _ in range(4):
            body = TracesData(resource_spans=[self.span() for _ in range(40)]).SerializeToString()
            until(lambda: self.post(body), 90)
            self.now_ms += 15_000

    def load_oracle(self, script):
        """A retried request may be stored twice, so the topic decides how often a span counts."""
        lines = self.nodes.run("consume", "otel_spans", "-o", "beginning", "-e").splitlines()
        stored = [json.loads(line)["trace_id"] for line in lines]
        assert set(stored) == {row[0] for row in self.oracle.execute("FROM sent").fetchall()}
        self.oracle.execute(f"""
            CREATE OR REPLACE TABLE otel_spans AS FROM sent JOIN unnest({stored}) t(id) USING (id)
            WHERE time < {self.now_ms - 60_000}""")
        for pattern, replacement in TO_DUCKDB:
            script = re.sub(pattern, replacement, script)
        self.oracle.execute(script)

    def expect(self, view, read):
        result = self.oracle.sql(f"FROM {view}")
        columns, expected = result.columns, sorted(result.fetchall())
        assert expected

        def value(row, column):
            if column == "window_start" and isinstance(row[column], str):
                return int(datetime.fromisoformat(row[column]).timestamp()) * 1000
            return row.get(column)

        try:
            eventually(lambda: sorted(tuple(value(r, c) for c in columns) for r in read()), expected)
        except AssertionError:
            print(*queries(self.nodes).values(), sep="\n")
            raise


def edit_and_kill(nodes, postgres, pager):
    services, script = Services(nodes), re.findall(r"```sql\n(.*?)```", PAGE, re.S)[0]
    services.run_for_a_minute()
    nodes.run("shell", "-c", script)
    for node, (old, new) in zip(nodes.all, EDITS, strict=True):
        services.run_for_a_minute()
        eventually(lambda: (len(nodes.up()), nodes.status().get("behind")), (3, 0))
        assert script.count(old) == 1
        script = script.replace(old, new)
        nodes.run("shell", "-c", script)
        node.kill()
        services.run_for_a_minute()
        services.load_oracle(script)
        services.expect("service_minutes", lambda: postgres.rows("service_minutes"))
        services.expect("alerts", pager.rows)
        node.start()
        until(lambda: "OTLP" in node.log_path.read_text().rpartition("listens on")[2])
    states = lambda: [(query["state"], query["dropped"]) for query in queries(nodes).values()]
    eventually(states, [("running", 0)] * 5)


def test_the_edited_pipeline_equals_duckdb(tmp_path):
    with closing(Postgres()) as postgres, closing(Pager()) as pager:
        args = [*connection("metrics", postgres.keys()), *connection("pager", {"url": pager.url})]
        with cluster(tmp_path, 3, "--ingest", "127.0.0.1:0", "-cnum.partitions=3", *args) as nodes:
            nodes.together()
            edit_and_kill(nodes, postgres, pager)
