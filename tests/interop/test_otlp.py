"""OTLP over HTTP, with OpenTelemetry's Protobuf classes and its Python SDK."""

import json
import random
import re
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import otlp_model
import pytest
from conftest import REPO
from google.rpc.status_pb2 import Status
from ingest import JSON, Ingest, Row, single_node
from nodes import Nodes
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceResponse
from opentelemetry.proto.logs.v1.logs_pb2 import LogsData
from opentelemetry.proto.metrics.v1.metrics_pb2 import MetricsData
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import SimpleLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor

SIGNALS = {
    "logs": ("/v1/logs", LogsData),
    "metrics": ("/v1/metrics", MetricsData),
    "spans": ("/v1/traces", TracesData),
}
PAGE = (REPO / "docs/guides/opentelemetry.md").read_text()
SHOP = Resource({"service.name": "shop"})
#: The field 100, as a varint.
UNKNOWN_FIELD = b"\xa0\x06\x01"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Ingest]:
    with single_node(tmp_path, "-c", "wellhead.ingest.max.bytes=2000000") as node:
        yield node


def pairs(**attributes: str) -> list[Row]:
    return [{"key": key, "value": {"string_value": value}} for key, value in attributes.items()]


def logs(records: list[Row], **resource: str) -> bytes:
    scopes = [{"log_records": records}]
    group = {"resource": {"attributes": pairs(**resource)}, "scope_logs": scopes}
    return bytes(LogsData(resource_logs=[group]).SerializeToString())


def first_field(payload: bytes) -> bytes:
    size = len(payload)
    return bytes([0x0A, size & 127 | 128, size >> 7 & 127 | 128, size >> 14]) + payload


def as_record(row: Row) -> Row:
    """A record omits nulls, and has its times in milliseconds."""
    record = {name: value for name, value in row.items() if value is not None}
    for name in record.keys() & {"time", "start_time", "end_time", "observed_time"}:
        since_epoch = datetime.fromisoformat(record[name]) - datetime.fromtimestamp(0, UTC)
        record[name] = since_epoch / timedelta(milliseconds=1)
    return record


@pytest.mark.parametrize("noun", SIGNALS)
def test_random_requests_equal_their_decoding_in_python(node: Ingest, noun: str) -> None:
    (path, message), topic = SIGNALS[noun], f"otel_{noun}"
    assert node.post(path, b"") == (200, b"")
    schema, start_ms = node.sql(f"DESCRIBE {topic}"), int(time.time() * 1000)
    expected: list[Row] = []
    for seed in range(25):
        otlp_model.fill(request := message(), random.Random(seed))
        body = request.SerializeToString()
        if seed % 2:
            groups = map(otlp_model.reversed_fields, getattr(request, f"resource_{noun}"))
            body = b"".join(first_field(UNKNOWN_FIELD + group) for group in groups)
        assert node.post(path, body) == (200, b""), seed
        expected += otlp_model.rows(message.FromString(body), noun)

    records = node.records(topic)
    selected = node.sql(f"SELECT * FROM {topic} ORDER BY _offset")
    assert list(map(as_record, selected)) == records
    assert node.sql(f"DESCRIBE {topic}") == schema, "no record widens the stored schema"
    assert set(selected[0]) == {name for record in records for name in record}
    assert [name for name in selected[0] if f"`{name}`" not in PAGE] == []
    for record, row in zip(records, expected, strict=True):
        record.pop("series", None)
        assert "time" in row or record.pop("time") >= start_ms
        for name in ("body", "service"):
            if not isinstance(row.get(name, ""), str):
                record[name] = json.loads(record[name])
        assert record == row


@pytest.mark.parametrize("noun", SIGNALS)
def test_json_gives_the_records_of_protobuf(node: Ingest, noun: str) -> None:
    path, message = SIGNALS[noun]
    requests = [message() for _ in range(25)]
    for seed, request in enumerate(requests):
        otlp_model.fill(request, random.Random(seed))
        assert node.post(path, request.SerializeToString()) == (200, b"")
    for is_unusual in False, True:
        for request in requests:
            assert node.post(path, otlp_model.to_json(request, is_unusual), JSON) == (200, b"{}")

    keys = node.run("consume", f"otel_{noun}", "-o", "beginning", "-e", "-f", "%k\n").split(b"\n")
    records = node.records(f"otel_{noun}")
    # Without a time of its own, a record has that of its arrival.
    rows = [
        (k, r if "time_unix_nano" in r else r | {"time": 0})
        for k, r in zip(keys, records, strict=False)
    ]
    assert len(rows) > 75 and rows == rows[: len(rows) // 3] * 3


def json_logs(*records: str) -> bytes:
    return b'{"resourceLogs":[{"scopeLogs":[{"logRecords":[%s]}]}]}' % ",".join(records).encode()


def test_json_reports_rejected_and_repaired_items(node: Ingest) -> None:
    def nested(depth: int) -> str:
        opened = '{"kvlistValue":{"values":[{"key":"k","value":' * depth
        return '{"body":' + opened + '{"intValue":1e3}' + "}]}}" * depth + "}"

    cut_emoji = r'{"body":{"stringValue":"a\ud83d"}}'
    body = json_logs(nested(32), nested(33), nested(20_000), cut_emoji)
    status, response = node.post("/v1/logs", body, JSON)
    partial = json.loads(response)["partialSuccess"]
    assert (status, partial["rejectedLogRecords"]) == (200, "2")
    assert "32 deep" in partial["errorMessage"] and "invalid UTF-8" in partial["errorMessage"]
    bodies = [record["body"] for record in node.records("otel_logs")]
    assert bodies == ['{"k":' * 32 + "1000" + "}" * 32, "a" + "\ufffd" * 3]


def test_invalid_json_names_its_field_and_writes_nothing(node: Ingest) -> None:
    assert node.post("/v1/logs", b"{}", JSON) == (200, b"{}")
    for body, reason in [
        (b"", "the request: expected `{`"),
        (json_logs("{}")[:-1], "expected `}`"),
        (json_logs("{}") + b"{}", "expected the end of the body"),
        (json_logs("{}", ""), "logRecords: expected `{`"),
        (json_logs("{}", '{"later":[1,]}'), "expected value"),
        (b'{"resourceSpans":[]}', "resourceSpans: it belongs to another path"),
        (json_logs("{}", '{"traceId":"W4qlow=="}'), "traceId: expected an id in hex"),
        (json_logs('{"severityNumber":"SEVERITY_NUMBER_INFO"}'), "Number: expected an integer"),
        (json_logs('{"timeUnixNano":1.5}'), "timeUnixNano: expected an integer"),
        (json_logs('{"timeUnixNano":"-1"}'), "timeUnixNano: the integer is out of range"),
        (json_logs('{"body":{"doubleValue":1e999}}'), "doubleValue: expected a double"),
        (json_logs('{"body":{"bytesValue":"?"}}'), "bytesValue: expected base64"),
        (json_logs('{"body":{"boolValue":1}}'), "boolValue: expected true or false"),
        (json_logs('{"body":{"intValue":1,"boolValue":true}}'), "of a oneof are both set"),
        (json_logs('{"severityText":7}'), "severityText: expected a string"),
    ]:
        status, response = node.post("/v1/logs", body, JSON)
        assert status == 400 and reason in json.loads(response)["message"], (body, response)
    assert node.records("otel_logs") == []


def view_rows(node: Ingest, view: str) -> list[Row]:
    return [
        *map(json.loads, node.run("shell", "--json", "-c", f"SELECT * FROM {view}").splitlines())
    ]


def test_the_guides_counter_query_has_the_newest_point_when_stored(node: Ingest) -> None:
    [query] = re.findall(r'-c "(.*?)"', PAGE, re.S)
    assert node.post("/v1/metrics", b"") == (200, b"")
    node.run("shell", "-c", f"CREATE MATERIALIZED VIEW orders AS {query}")
    # A repeated point, and a reset.
    for start, second, value, total in (1, 2, 5, 5), (1, 3, 7, 7), (1, 3, 7, 7), (4, 5, 3, 10):
        point = {"start_time_unix_nano": start * 10**9, "time_unix_nano": second * 10**9}
        points = [{**point, "as_int": value, "attributes": pairs(**{"geo.country": "NZ"})}]
        metric = {"name": "orders", "sum": {"aggregation_temporality": 2, "data_points": points}}
        request = MetricsData(resource_metrics=[{"scope_metrics": [{"metrics": [metric]}]}])
        assert node.post("/v1/metrics", request.SerializeToString()) == (200, b"")
        assert view_rows(node, "orders") == [{"service": None, "country": "NZ", "orders": total}]


def test_the_guides_window_waits_for_the_batches_of_other_loggers(node: Ingest) -> None:
    [window] = re.findall(r"`(GROUP BY TUMBLE.*?)`", PAGE)
    assert node.post("/v1/logs", b"") == (200, b"")
    query = f"SELECT window_start, count(*) AS n FROM otel_logs {window}"
    node.run("shell", "-c", f"CREATE MATERIALIZED VIEW minutes AS {query}")
    for name in "abc":
        batch = [{"time_unix_nano": second * 10**9} for second in range(57, 62)]
        assert node.post("/v1/logs", logs(batch, logger=name)) == (200, b"")
    assert [row["n"] for row in view_rows(node, "minutes ORDER BY window_start")] == [9, 6]


def test_a_series_is_the_key_and_ignores_the_order_of_attributes(node: Ingest) -> None:
    def send(attributes: list[Row], name: str = "m", host: str = "h", **point: int) -> None:
        metric = {"name": name, "gauge": {"data_points": [{"attributes": attributes, **point}]}}
        resource, scopes = {"attributes": pairs(host=host)}, [{"metrics": [metric]}]
        request = MetricsData(resource_metrics=[{"resource": resource, "scope_metrics": scopes}])
        assert node.post("/v1/metrics", request.SerializeToString()) == (200, b"")

    send(pairs(a="1", b="2"))
    send(pairs(b="2", a="1"), as_int=5, time_unix_nano=10**18)
    send(pairs(a="2", b="1"))
    send(pairs(a="1", b="2"), name="n")
    send(pairs(a="1", b="2"), host="i")
    series = [record["series"] for record in node.records("otel_metrics")]
    assert series[0] == series[1] and len(set(series)) == 4
    assert series[0] == "53f4ff4bc6bc3c83", "a series must survive an upgrade"
    keys = node.run("consume", "otel_metrics", "-o", "beginning", "-e", "-f", "%k\n")
    assert keys.decode().split() == series


def test_an_unwritable_item_is_reported_and_the_rest_is_written(node: Ingest) -> None:
    deep: Row = {}
    for _ in range(33):
        deep = {"array_value": {"values": [deep]}}
    for body, reason in [({"string_value": "x" * 1_100_000}, "max.message.bytes"), (deep, "deep")]:
        request = logs([{"body": body}, {"body": {"string_value": "cafe"}}])
        status, response = node.post("/v1/logs", request.replace(b"cafe", b"caf\xe9"))
        partial = ExportLogsServiceResponse.FromString(response).partial_success
        assert (status, partial.rejected_log_records) == (200, 1)
        assert reason in partial.error_message and "invalid UTF-8" in partial.error_message
    assert [record["body"] for record in node.records("otel_logs")] == ["caf\ufffd"] * 2
    assert "HTTP ingest into otel_logs: rejected 1 record" in node.log()


def test_a_rejected_request_gets_a_status_and_writes_nothing(node: Ingest) -> None:
    valid = logs([{"time_unix_nano": 1}])
    assert node.post("/v1/logs", b"")[0] == 200
    for (status, body), expected, reason in [
        (node.post("/v1/logs", valid + valid[:-1]), 400, "ends too early"),
        (node.post("/v1/logs", valid + first_field(first_field(b"") * 2)), 400, "more than once"),
        (node.post("/v1/traces", valid), 400, "wire type"),
        (node.post("/v1/logs?key=a", valid), 400, "no parameters"),
        (node.post("/v1/logs", b"{}", {"Content-Type": "text/plain"}), 415, "http/protobuf"),
        (node.post("/v1/logs", logs([{}] * 1000, a="x" * 100_000)), 413, "as JSON records"),
    ]:
        assert status == expected and reason in Status.FromString(body).message, body
    assert node.records("otel_logs") == []


def test_continuous_queries_use_the_event_time(node: Ingest) -> None:
    node.post("/v1/logs", logs([{"time_unix_nano": 10**18}, {"observed_time_unix_nano": 10**17}]))
    node.sql("CREATE STREAM copied AS SELECT body FROM otel_logs; SELECT count(*) FROM copied")
    times = node.run("consume", "copied", "-o", "beginning", "-e", "-f", "%T\n")
    assert [int(ms) for ms in times.split()] == [10**12, 10**11]


def logger(node: Ingest) -> Any:
    provider = LoggerProvider(SHOP, shutdown_on_exit=False)
    exporter = OTLPLogExporter(f"{node.url}/v1/logs", timeout=120, compression=Compression.Deflate)
    provider.add_log_record_processor(SimpleLogRecordProcessor(exporter))
    return provider.get_logger("test")


def test_the_python_sdk_exports_all_signals(node: Ingest) -> None:
    tracers = TracerProvider(resource=SHOP)
    spans = OTLPSpanExporter(f"{node.url}/v1/traces", timeout=120, compression=Compression.Gzip)
    tracers.add_span_processor(SimpleSpanProcessor(spans))
    metrics = OTLPMetricExporter(f"{node.url}/v1/metrics", timeout=120)
    meters = MeterProvider([PeriodicExportingMetricReader(metrics, 3_600_000)], SHOP)
    with tracers.get_tracer("test").start_as_current_span("pay"):
        logger(node).emit(body="declined", attributes={"order.id": 2**53 + 1})
        meters.get_meter("test").create_counter("orders").add(3)
        meters.get_meter("test").create_histogram("latency").record(7.5)
    tracers.shutdown()
    meters.shutdown()
    node.assert_has_sample_telemetry()


def test_an_exporter_loses_and_repeats_nothing_when_the_leader_is_killed(tmp_path: Path) -> None:
    nodes = Nodes(tmp_path, 3, ["--ingest", "127.0.0.1:0"])
    try:
        nodes.together()
        logger(Ingest(nodes.all[2])).emit(body="0")
        [(leader, _)] = nodes.each_partition("otel_logs", lambda _, isr: len(isr) == 3)
        survivor = Ingest(nodes.all[leader % 3])
        source = logger(survivor)
        for number in range(1, 10):
            source.emit(body=str(number))
            if number == 3:
                nodes.all[leader - 1].kill()
        assert [int(record["body"]) for record in survivor.records("otel_logs")] == [*range(10)]
    finally:
        for server in nodes.all:
            server.kill()
