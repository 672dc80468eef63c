"""The pipeline of docs/use-cases/monitoring.md: its alerts, and edits while nodes are killed."""

import json
import random
import re
import threading
import time
from contextlib import closing, contextmanager
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import duckdb
from confluent_kafka import Producer
from conftest import REPO, until
from ingest import Ingest, single_node
from nodes import Nodes
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from sink_targets import Postgres, connection, eventually, queries
from test_silent_nodes import cluster
from testkit import first_seed

PAGE = (REPO / "docs/use-cases/monitoring.md").read_text()
SCRIPT = re.findall(r"```sql\n(.*?)```", PAGE, re.S)[0]
EDITS = [
    (" AS errors", " AS errors, max(ms) AS slowest_ms"),
    ("kind = 'server'", "kind = 'server' AND name <> 'GET /health'"),
    ("0.1 * total", "0.2 * total"),
]
#: Turns the page's queries into DuckDB views.
TO_DUCKDB = [
    (r"spans \([^;]*", "spans AS SELECT *, time + duration_ns // 1000000 AS ended FROM otel_spans"),
    (r"CREATE MATERIALIZED VIEW silent_services[^;]*;", ""),
    (r"CREATE OR REPLACE PIPELINE.*|END;", ""),
    (r"  CREATE ", "CREATE OR REPLACE "),
    (r"CREATE OR REPLACE SINK.*|WITH \(.*?\)|EMIT FINAL", ""),
    (r"\b(STREAM|MATERIALIZED VIEW)\b", "VIEW"),
    (r"AS ms\b", "AS ms, ended // 60000 * 60000 AS window_start"),
    (r"TUMBLE.*", "window_start"),
]
SPAN = "id text, service text, name text, kind text, status_code text, time long, duration_ns long"


class Pager(ThreadingHTTPServer):
    """A webhook that keeps the current alerts. Those of absence have no window."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.seen, self.alerts = f"http://127.0.0.1:{self.server_port}", set(), {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def rows(self):
        return [row for row in self.current() if "window_start" in row]

    def silent_services(self):
        return sorted(row["service"] for row in self.current() if "window_start" not in row)

    def current(self):
        return [row for row in list(self.alerts.values()) if not row.get("_deleted")]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        row = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers["webhook-id"] not in self.server.seen:
            self.server.seen.add(self.headers["webhook-id"])
            self.server.alerts[row["service"], row.get("window_start")] = row
        self.send_response_only(204)
        self.end_headers()


class Services:
    """Sends spans in the order of their times, and keeps them for DuckDB."""

    def __init__(self, nodes):
        self.nodes, self.rng = nodes, random.Random(str(first_seed(1)))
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
            eventually(
                lambda: sorted(tuple(value(r, c) for c in columns) for r in read()), expected
            )
        except AssertionError:
            print(*queries(self.nodes).values(), sep="\n")
            raise


def edit_and_kill(nodes, postgres, pager):
    services, script = Services(nodes), SCRIPT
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
    eventually(states, [("running", 0)] * 4)


def test_the_edited_pipeline_equals_duckdb(tmp_path):
    with closing(Postgres()) as postgres, closing(Pager()) as pager:
        args = [*connection("metrics", postgres.keys()), *connection("pager", {"url": pager.url})]
        with cluster(tmp_path, 3, "--ingest", "127.0.0.1:0", "-cnum.partitions=3", *args) as nodes:
            nodes.together()
            edit_and_kill(nodes, postgres, pager)


class Monitored:
    """One node that runs the pipeline. Seconds count from a minute that is half an hour ago."""

    def __init__(self, node, pager):
        self.node, self.pager = node, pager
        self.start_ms = int(time.time() // 60 - 30) * 60_000

    def send(self, *requests):
        """Each has a service, a status, and the seconds of its start and end."""
        groups = []
        for service, status, *seconds in requests:
            start_ns, end_ns = (self.start_ms * 10**6 + second * 10**9 for second in seconds)
            span = {"kind": "SPAN_KIND_SERVER", "status": {"code": f"STATUS_CODE_{status.upper()}"}}
            span |= {"start_time_unix_nano": start_ns, "end_time_unix_nano": end_ns}
            resource = {"attributes": [{"key": "service.name", "value": {"string_value": service}}]}
            groups.append({"resource": resource, "scope_spans": [{"spans": [span]}]})
        body = TracesData(resource_spans=groups).SerializeToString()
        assert self.node.post("/v1/traces", body) == (200, b"")

    def expect_alerts(self, *expected):
        """Each has a service, a minute and a number of errors."""

        def alert(row):
            return row["service"], (row["window_start"] - self.start_ms) / 60_000, row["errors"]

        eventually(lambda: sorted(map(alert, self.pager.rows())), list(expected))
        assert {query["dropped"] for query in queries(Nodes.of([self.node.server])).values()} == {0}


@contextmanager
def monitored(home, script=SCRIPT):
    with closing(Postgres()) as postgres, closing(Pager()) as pager:
        args = [*connection("metrics", postgres.keys()), *connection("pager", {"url": pager.url})]
        with single_node(home, *args) as node:
            assert node.post("/v1/traces", b"") == (200, b"")
            node.run("shell", "-c", script)
            yield Monitored(node, pager)


def test_requests_that_time_out_after_a_minute_alert(tmp_path):
    with monitored(tmp_path) as pipeline:
        for end in range(0, 220, 5):
            pipeline.send(("search", "ok", end, end), ("checkout", "error", end - 60, end))
        pipeline.expect_alerts(*[("checkout", minute, 12) for minute in range(3)])


def test_a_fast_clock_makes_no_span_late_and_its_own_count(tmp_path):
    with monitored(tmp_path) as pipeline:
        # A producer can choose the record's timestamp, which is the span's arrival.
        producer = Producer({"bootstrap.servers": pipeline.node.server.address})
        for second in range(0, 160, 5):
            arrival_ms = pipeline.start_ms + second * 1000
            for service, ahead_ms in ("ahead", 300_000), ("checkout", -5000):
                span = {"service": service, "kind": "server", "status_code": "error"}
                span |= {"name": "GET", "duration_ns": 1, "end_time": arrival_ms + ahead_ms}
                producer.produce("otel_spans", json.dumps(span), timestamp=arrival_ms)
        assert producer.flush(60) == 0
        producer.close()
        full_minutes = [(service, m, 12) for service in ("ahead", "checkout") for m in (0, 1)]
        pipeline.expect_alerts(*sorted([*full_minutes, ("checkout", -1, 1)]))
        capped = "SELECT service, count(*) AS n FROM spans WHERE ended < end_time GROUP BY 1"
        shown = pipeline.node.run("shell", "--json", "-c", capped)
        assert json.loads(shown) == {"service": "ahead", "n": 32}


def test_the_last_minute_alerts_after_all_traffic_has_stopped(tmp_path):
    script = SCRIPT.replace("idle_after = '2 minutes'", "idle_after = '1 second'")
    with monitored(tmp_path, script) as pipeline:
        pipeline.send(("checkout", "error", 0, 59), ("search", "ok", 89, 89))
        pipeline.expect_alerts(("checkout", 0, 1))


def test_a_silent_service_alerts_until_its_next_request(tmp_path):
    with monitored(tmp_path) as pipeline:
        future = 3600
        pipeline.send(("cart", "ok", 0, 0), ("search", "ok", future, future))
        eventually(pipeline.pager.silent_services, ["cart"])
        pipeline.send(("cart", "ok", future, future))
        eventually(pipeline.pager.silent_services, [])
