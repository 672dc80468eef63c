"""Makes framed.json: what Confluent's serializers write, schemas read as others, fingerprints, and Protobuf's editions.

pip install 'confluent-kafka[avro,json,protobuf]' grpcio-tools; python framed.py. Made with confluent-kafka 2.16.1, fastavro 1.13.1 and
protobuf 7.36.2.
"""
import base64
import io
import json
import pathlib
import sys
import tempfile

import fastavro
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

PROTO = """
syntax = "proto3";
package shop;
message Order { string id = 1; int32 n = 2; message Line { string sku = 1; message Part { int32 x = 1; } } message Other { string sku = 1; } }
message Refund { string id = 1; }
"""
EDITION = """
edition = "2023";
package shop.e;
option features.field_presence = IMPLICIT;
option features.message_encoding = DELIMITED;
message Order {
  string id = 1; int32 items = 2; Line first = 3; Line second = 4 [features.message_encoding = LENGTH_PREFIXED];
  repeated int32 codes = 5 [features.repeated_field_encoding = EXPANDED]; repeated int32 packed = 6;
  int32 note = 7 [features.field_presence = EXPLICIT]; int32 must = 8 [features.field_presence = LEGACY_REQUIRED];
  map<string, Line> lines = 9; oneof one { int32 left = 10; Line right = 11; } repeated Line all = 12;
  message Deep { int32 x = 1; }
  Deep deep = 13;
}
message Line { string sku = 1; int32 n = 2; }
"""


def protos():
    from grpc_tools import protoc
    with tempfile.TemporaryDirectory() as d:
        d = pathlib.Path(d)
        (d / "framed.proto").write_text(PROTO)
        (d / "edition.proto").write_text(EDITION)
        assert protoc.main(["", f"-I{d}", f"--python_out={d}", f"--descriptor_set_out={d}/set.pb", "framed.proto", "edition.proto"]) == 0
        sys.path.insert(0, str(d))
        import edition_pb2
        import framed_pb2
        return framed_pb2, edition_pb2, base64.b64encode((d / "set.pb").read_bytes()).decode()


def framed(p3, descriptors):
    registry = SchemaRegistryClient.new_client({"url": "mock://vectors"})
    topics = iter(range(100))
    rows = []

    def row(serializer, value, format, columns):
        payload = serializer(value, SerializationContext(f"t{next(topics)}", MessageField.VALUE))
        rows.append({"format": format, "hex": payload.hex(), "schema_id": int.from_bytes(payload[1:5], "big"), "columns": columns})

    record = json.dumps({"type": "record", "name": "R", "fields": [{"name": "i", "type": "int"}, {"name": "s", "type": ["null", "string"]}]})
    for schema, value, columns in [(record, {"i": -7, "s": "é"}, {"i": -7, "s": "é"}), ('"string"', "key", {"value": "key"}),
                                   ('"long"', 2**40, {"value": 2**40}), ('"bytes"', b"\x00\xff", {"value": "AP8="}),
                                   ('["null", "double"]', 1.5, {"value": 1.5})]:
        row(AvroSerializer(registry, schema), value, {"avro": schema}, columns)
    schema = json.dumps({"title": "R", "type": "object", "properties": {"i": {"type": "integer"}, "s": {"type": "string"}}})
    row(JSONSerializer(schema, registry), {"i": 5, "s": "x"}, {"json": ["i int", "s string"]}, {"i": 5, "s": "x"})
    for of, message, value, columns in [
            (p3.Order, "Order", p3.Order(id="a", n=3), {"id": "a", "n": 3}), (p3.Refund, "Refund", p3.Refund(id="b"), {"id": "b"}),
            (p3.Order.Line, "Order.Line", p3.Order.Line(sku="c"), {"sku": "c"}),
            (p3.Order.Other, "Order.Other", p3.Order.Other(sku="d"), {"sku": "d"}),
            (p3.Order.Line.Part, "Order.Line.Part", p3.Order.Line.Part(x=4), {"x": 4})]:
        row(ProtobufSerializer(of, registry, {"use.deprecated.format": False}), value, {"protobuf": "shop." + message}, columns)
    return rows


def record(*fields, name="R", **more):
    return {"type": "record", "name": name, "fields": [dict(zip(("name", "type", "default"), f)) for f in fields], **more}


#: (writer's schema, reader's schema, written records)
RESOLVED = [
    (record(("a", "int"), ("gone", "string"), ("b", "string")), record(("b", "string"), ("a", "long"), ("new", "int", 7)),
     [dict(a=1, gone="x", b="y")]),
    (record(("i", "int"), ("l", "long"), ("f", "float"), ("s", "string"), ("y", "bytes")),
     record(("i", "double"), ("l", "float"), ("f", "double"), ("s", "bytes"), ("y", "string")),
     [dict(i=-3, l=2**20, f=0.5, s="ab", y=b"cd")]),
    (record(("x", ["null", "int", "string"]), ("y", "int"), ("z", ["null", "int"])),
     record(("x", ["string", "null", "long"]), ("y", ["null", "long"]), ("z", ["null", "long"])),
     [dict(x="a", y=1, z=None), dict(x=5, y=2, z=3), dict(x=None, y=3, z=4)]),
    (record(("e", {"type": "enum", "name": "E", "symbols": ["A", "B", "C"]})),
     record(("e", {"type": "enum", "name": "E", "symbols": ["C", "A", "U"], "default": "U"})), [dict(e="A"), dict(e="B"), dict(e="C")]),
    (record(("in", record(("a", "int"), ("old", "int"), name="In")), ("l", {"type": "array", "items": "In"}), ("m", {"type": "map", "values": "int"})),
     record(("in", record(("a", "double"), ("d", ["null", "int"], None), name="In")), ("l", {"type": "array", "items": "In"}),
            ("m", {"type": "map", "values": "long"}), ("r", "In", {"a": 1.5}), ("t", {"type": "array", "items": "string"}, ["p", "q"])),
     [{"in": dict(a=1, old=2), "l": [dict(a=3, old=4), dict(a=5, old=6)], "m": {"k": 9}}]),
    (record(("v", "int"), ("next", ["null", "R"])), record(("next", ["null", "R"]), ("v", "long"), ("w", "string", "é")),
     [dict(v=1, next=dict(v=2, next=dict(v=3, next=None)))]),
    ("int", "double", [7]),
]


def resolved():
    out = []
    for writer, reader, values in RESOLVED:
        w, r = (fastavro.parse_schema(json.loads(json.dumps(s))) for s in (writer, reader))
        rows = []
        for v in values:
            b = io.BytesIO()
            fastavro.schemaless_writer(b, w, v)
            b.seek(0)
            got = fastavro.schemaless_reader(b, w, r)
            rows.append({"hex": b.getvalue().hex(), "read": json.loads(json.dumps(got, default=lambda y: base64.b64encode(y).decode()))})
        out.append({"writer": writer, "reader": reader, "rows": rows})
    return out


def fingerprints():
    space = {"type": "record", "name": "a.b.R", "doc": "d", "aliases": ["x"], "fields": [
        {"name": "e", "doc": "d", "type": {"type": "enum", "name": "E", "symbols": ["A", "B"], "default": "A"}, "default": "A"},
        {"name": "f", "type": {"type": "fixed", "name": "F", "namespace": "other", "size": 4}, "order": "ignore"},
        {"name": "l", "type": {"type": "array", "items": ["null", {"type": "long", "logicalType": "timestamp-millis"}, "E", "other.F", "R"]}},
        {"name": "m", "type": {"type": "map", "values": {"type": "string"}}}]}
    return [{"schema": s, "crc": fastavro.schema.fingerprint(fastavro.schema.to_parsing_canonical_form(s), "CRC-64-AVRO")}
            for s in ["int", {"type": "string"}, space, RESOLVED[4][0]]]


def editions(e):
    full = e.Order(id="a", items=2, first=e.Line(sku="s", n=1), second=e.Line(sku="t"), codes=[1, 2], packed=[3, 4], note=0, must=5,
                   lines={"k": e.Line(sku="u")}, right=e.Line(n=6), all=[e.Line(sku="v"), e.Line()], deep=e.Order.Deep(x=9))
    line = {"sku": None, "n": None}
    rows = [
        (full, {"id": "a", "items": 2, "first.sku": "s", "first.n": 1, "second.sku": "t", "second.n": 0, "codes": [1, 2], "packed": [3, 4], "note": 0,
                "must": 5, "lines": {"k": {"sku": "u", "n": 0}}, "left": None, "right.sku": "", "right.n": 6,
                "all": [{"sku": "v", "n": 0}, {"sku": "", "n": 0}], "deep.x": 9}),
        (e.Order(must=1, left=0), {"id": "", "items": 0, **{f"{m}.{k}": v for m in ("first", "second", "right") for k, v in line.items()},
                                   "codes": [], "packed": [], "note": None, "must": 1, "lines": {}, "left": 0, "all": [], "deep.x": None}),
    ]
    return [{"hex": m.SerializeToString(deterministic=True).hex(), "columns": c} for m, c in rows]


if __name__ == "__main__":
    p3, e, descriptors = protos()
    what = {"descriptors": descriptors, "framed": framed(p3, descriptors), "resolved": resolved(), "fingerprints": fingerprints(),
            "editions": editions(e)}
    (pathlib.Path(__file__).parent / "framed.json").write_text(json.dumps(what, ensure_ascii=False, indent=1) + "\n")
