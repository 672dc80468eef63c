"""Confluent's decimals and variants: the same bytes as confluent-kafka's, and the same JSON."""

import json
import uuid
from decimal import Decimal

import pytest

from wellhead.schema_registry import SchemaRegistryClient
from wellhead.schema_registry.confluent.type import decimal_utils, variant_utils
from wellhead.schema_registry.confluent.type.variant_utils import (
    Variant,
    VariantBuilder,
    VariantError,
    parse_json,
)
from wellhead.serialization import MessageField, SerializationContext

DOCUMENTS = [
    *(None, True, False, 1.5, -0.0, 1e300, float("nan"), "", "ä" * 31, "x" * 64, [], {}, 10**37),
    [sign * 2**bits + off for bits in (7, 15, 31, 63) for sign in (1, -1) for off in (0, -1)],
    {"b": [1, {"a": None, "": 2}], "a": {"b": "x" * 70_000}},
    {f"key {n}": n for n in range(300, 0, -1)},
    list(range(256)),
]
PLAIN = {
    "byte": [-128],
    "short": [300],
    "int": [1],
    "long": [-(2**63)],
    "float": [0.1, 2.0**30, 3.4028234663852886e38, 1e-45, float("-inf")],
    "decimal": [Decimal("-1.50"), Decimal("1e-10"), Decimal("1" * 30 + ".5")],
    "binary": [b"\0\xff"],
    "uuid": [uuid.UUID(int=7)],
    "date": [-719162, 20000],
    "time": [0, 86_399_999_000],
    "timestamp_tz": [-1, 1_500_000],
    "timestamp_ntz": [60_000_000],
    "timestamp_nanos_tz": [1, 1000],
    "timestamp_nanos_ntz": [-(2**63)],
}


@pytest.fixture
def theirs():
    at = "confluent_kafka.schema_registry.confluent.type.variant_utils"
    return pytest.importorskip(at, exc_type=ImportError)


def _facts(variant):
    return variant.value, variant.metadata, variant.get_type().name, variant.to_json()


def test_documents_as_in_the_original(theirs):
    for text in map(json.dumps, DOCUMENTS):
        assert _facts(parse_json(text)) == _facts(theirs.parse_json(text))


@pytest.mark.parametrize("kind", PLAIN)
def test_plain_values_as_in_the_original(theirs, kind):
    def answers(module, value):
        builder = module.VariantBuilder()
        getattr(builder, f"append_{kind}")(value)
        made = builder.build()
        yield _facts(made)
        for asked in "boolean byte short int long float double decimal binary uuid string".split():
            try:
                yield getattr(made, f"get_{asked}")()
            except module.VariantError:
                yield "refused"

    for value in PLAIN[kind]:
        assert list(answers(variant_utils, value)) == list(answers(theirs, value))


def test_the_way_to_a_member():
    whole = parse_json('{"b": [1, "x"], "a": 1}')
    assert whole.get_field_at_index(0)[0] == "a" and whole.get_field_by_key("c") is None
    within = whole.get_field_by_key("b")
    assert within.get_element_at_index(1).get_string() == "x"
    assert within.get_element_at_index(2) is None
    assert within.get_element_at_index(0) == whole.get_field_by_key("a")
    assert Variant(within.standalone_value_bytes(), within.metadata).to_json() == '[1,"x"]'
    with pytest.raises(VariantError, match="is ARRAY, and not OBJECT"):
        within.get_field_by_key("a")


def test_damaged_bytes_raise_one_kind_of_error():
    whole = parse_json('{"b": [1, "xyz", 1.5], "a": {"c": 100000000000000000000}}')
    for size in range(len(whole.value)):
        with pytest.raises(VariantError):
            Variant(whole.value[:size], whole.metadata).to_json()
    for size in range(len(whole.metadata)):
        with pytest.raises(VariantError):
            Variant(whole.value, whole.metadata[:size]).to_json()


@pytest.mark.parametrize(
    "steps, said",
    [
        ("build", "empty"),
        ("start_array build", "open container"),
        ("append_null append_null", "multiple root"),
        ("start_object append_null", "append_key"),
        ("start_object end_array", "no array"),
        ("start_array end_object", "no object"),
        ("start_array" + " append_null" * 9, "size limit"),
    ],
)
def test_a_builder_that_is_misused(steps, said):
    builder = VariantBuilder(size_limit=8)
    with pytest.raises(VariantError, match=said):
        for step in steps.split():
            getattr(builder, step)()


def test_variants_in_avro_and_protobuf():
    avro = pytest.importorskip("wellhead.schema_registry.avro", exc_type=ImportError)
    protobuf = pytest.importorskip("wellhead.schema_registry.protobuf", exc_type=ImportError)
    client = SchemaRegistryClient.new_client({"url": "mock://"})
    fields = [{"name": name, "type": "bytes"} for name in ("metadata", "value")]
    schema = {"type": "record", "name": "V", "logicalType": "variant", "fields": fields}
    variant = parse_json('{"a": [1], "b": 2}').get_field_by_key("a")
    ctx = SerializationContext("t", MessageField.VALUE)
    data = avro.AvroSerializer(client, json.dumps(schema))(variant, ctx)
    assert avro.AvroDeserializer(client)(data, ctx).to_json() == "[1]"
    assert protobuf.protobuf_to_variant(protobuf.variant_to_protobuf(variant)) == variant


@pytest.mark.parametrize(
    "text, value, precision, scale",
    [
        ("0.00", "00", 1, 2),
        ("-1.28", "80", 3, 2),
        ("1.28", "0080", 3, 2),
        ("5E+3", "05", 1, -3),
        ("1" + "0" * 29 + ".1", "0c9f2c9cd04674edea40000001", 31, 1),
    ],
)
def test_decimals(text, value, precision, scale):
    protobuf = pytest.importorskip("wellhead.schema_registry.protobuf", exc_type=ImportError)
    message = decimal_utils.to_proto_decimal(Decimal(text))
    assert (message.value.hex(), message.precision, message.scale) == (value, precision, scale)
    assert str(decimal_utils.from_proto_decimal(message)) == text
    wider = protobuf.decimal_to_protobuf(Decimal(text), 4)
    assert wider.scale == 4 and protobuf.protobuf_to_decimal(wider) == Decimal(text)
    for wrong in ("0.001", "NaN"):
        with pytest.raises(ValueError, match=wrong):
            protobuf.decimal_to_protobuf(Decimal(wrong), 2)
