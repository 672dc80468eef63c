"""What crosses the border of a program: frames of other libraries, records of registries, headers."""

import json
import math

import pytest

import wellhead
from wellhead.streams import App, TestDriver, avro, col, connect_json, framed_json, protobuf

TYPES = {"i": int, "f": float, "s": str, "y": bytes, "t": "timestamp", "j": "json", "l": "list<int>"}


def given(function, schema, rows=2):
    """What a function's frame becomes."""
    app = App("given")
    app.stream("in", schema={"v": int}).map_batches(function, schema=schema).to("out")
    d = TestDriver(app)
    for v in range(rows):
        d.pipe("in", {"v": v}, timestamp=1)
    return d.values("out")


@pytest.mark.parametrize("library", ["pandas", "polars", "pyarrow"])
def test_a_column_without_a_value_has_any_type(library):
    lib = pytest.importorskip(library)
    make = lib.table if library == "pyarrow" else lib.DataFrame
    rows = given(lambda frame: make({name: [None] * len(frame) for name in TYPES}), TYPES)
    assert rows == [{name: None for name in TYPES}] * 2
    if library != "pandas":
        assert given(lambda frame: make({"l": [[]] * len(frame)}), {"l": "list<int>"}) == [{"l": []}] * 2


def test_integers_of_pandas_and_duckdb():
    pandas, duckdb = pytest.importorskip("pandas"), pytest.importorskip("duckdb")
    # One that is missing makes floats of them.
    assert given(lambda frame: pandas.DataFrame({"i": [float(len(frame))]}), {"i": int}) == [{"i": 1}] * 2
    # The sum of integers is a decimal of 38 digits.
    total = given(lambda frame: duckdb.sql("select sum(x) as i, {'a': sum(x)} as j from range(4) t(x)"), {"i": int, "j": "json"})
    assert total == [{"i": 6, "j": {"a": 6}}] * 2
    with pytest.raises(ValueError, match="returned \"i\" with 1.5 in row 0, which is not a 64-bit int"):
        given(lambda frame: pandas.DataFrame({"i": [1.5]}), {"i": int})


def test_a_text_that_is_no_json_is_told():
    with pytest.raises(ValueError, match='returned "j" with "hello" in row 0, which is not JSON'):
        given(lambda frame: {"j": ["hello"]}, {"j": "json"})
    assert given(lambda frame: {"j": [json.dumps("hello")]}, {"j": "json"}) == [{"j": "hello"}] * 2


def test_records_of_a_registry():
    app = App("framed")
    # message Order { string id = 1; } in t.proto, proto3
    order = bytes.fromhex("0a2a0a07742e70726f746f22170a054f72646572120e0a02696418012001280952026964620670726f746f33")
    rows = app.stream("in", schema={"id": str}, key="k", key_format=avro('"string"', schema_id=3), format=protobuf(order, "Order", framed=True))
    rows.to("json", format=framed_json(7), key_format=avro('"string"', schema_id=3))
    rows.to("connect", format=connect_json(), key_format="text")
    d = TestDriver(app)
    d.pipe("in", bytes.fromhex("0000000009000a0161"), key=b"\0\0\0\0\x03\x02k", timestamp=1)
    assert d.read("json")[:2] == (b"\0\0\0\0\x03\x02k", b'\0\0\0\0\x07{"k":"k","id":"a"}')
    record = d.read("connect").value
    assert record["payload"] == {"k": "k", "id": "a"}
    assert record["schema"]["fields"] == [{"field": f, "optional": True, "type": "string"} for f in ("k", "id")]


def test_headers_go_on(broker, producer, topic, group):
    app = App(group, broker.bootstrap_servers, create_sources=True, commit_interval_ms=100)
    rows = app.stream(topic, schema={"price": float}).filter("price > 10")
    rows.with_columns(trace=col("_headers")).to(topic + "-out")
    sent = [("traceparent", b"00-4bf9"), ("empty", b""), ("null", None), ("traceparent", b"\xff")]
    producer.produce(topic, b'{"price": 20}', headers=sent)
    producer.produce(topic, b'{"price": 30}')
    assert producer.flush(30) == 0
    with app:
        app.wait_running(60)
        app.catch_up(60)
    c = wellhead.Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": group + "-c"})
    c.assign([wellhead.TopicPartition(topic + "-out", 0, 0)])
    got = [c.poll(30), c.poll(30)]
    c.close()
    assert [m.headers() for m in got] == [sent, None]
    assert json.loads(got[0].value())["trace"] == {"traceparent": "/w==", "empty": "", "null": None}
    assert math.isclose(json.loads(got[1].value())["price"], 30)
