"""Avro, JSON and Protobuf with a registry: what is written comes back, in the bytes that others
write too, and what cannot be is refused in words."""

import asyncio
import base64
import json

import pytest
from registry import Served

import wellhead
from wellhead.schema_registry import (
    AsyncSchemaRegistryClient,
    Rule,
    RuleKind,
    RuleMode,
    RuleSet,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
    record_subject_name_strategy,
)
from wellhead.schema_registry.rule_registry import RuleOverride, RuleRegistry
from wellhead.schema_registry.serde import FieldRuleExecutor, RuleExecutor
from wellhead.serialization import MessageField, SerializationContext, SerializationError

avro = pytest.importorskip("wellhead.schema_registry.avro", exc_type=ImportError)
json_schema = pytest.importorskip("wellhead.schema_registry.json_schema", exc_type=ImportError)
protobuf = pytest.importorskip("wellhead.schema_registry.protobuf", exc_type=ImportError)

PERSON = json.dumps(
    {
        "type": "record",
        "name": "Person",
        "namespace": "a.b",
        "fields": [{"name": "name", "type": "string"}, {"name": "age", "type": "int"}],
    }
)
ANN = {"name": "Ann", "age": 7}
LATEST = {"auto.register.schemas": False, "use.latest.version": True}


@pytest.fixture
def client():
    return SchemaRegistryClient.new_client({"url": "mock://"})


@pytest.fixture
def ctx():
    return SerializationContext("people", MessageField.VALUE, [])


def test_avro(client, ctx):
    data = avro.AvroSerializer(client, PERSON)(ANN, ctx)
    assert data == b"\0\0\0\0\1\6Ann\16", "0, the id, and Avro: the bytes that every client writes"
    assert client.get_subjects() == ["people-value"]
    read = avro.AvroDeserializer(client)
    assert read(data, ctx) == ANN == read(data)
    assert read(None, ctx) is None
    named = avro.AvroDeserializer(client, from_dict=lambda d, ctx: (ctx.topic, d["name"]))
    assert named(data, ctx) == ("people", "Ann")


def test_avro_reads_another_version(client, ctx):
    data = avro.AvroSerializer(client, PERSON)(ANN, ctx)
    newer = json.loads(PERSON)
    newer["fields"][1] = {"name": "email", "type": ["null", "string"], "default": None}
    expected = {"name": "Ann", "email": None}
    assert avro.AvroDeserializer(client, json.dumps(newer))(data, ctx) == expected
    client.register_schema("people-value", Schema(json.dumps(newer)))
    latest = avro.AvroDeserializer(client, conf={"use.latest.version": True})
    assert latest(data, ctx) == expected


def test_avro_with_a_schema_that_uses_another(client, ctx):
    client.register_schema("person", Schema(PERSON))
    team = {
        "type": "record",
        "name": "Team",
        "fields": [{"name": "who", "type": {"type": "array", "items": "a.b.Person"}}],
    }
    schema = Schema(json.dumps(team), "AVRO", [SchemaReference("a.b.Person", "person", 1)])
    data = avro.AvroSerializer(client, schema)({"who": [ANN]}, ctx)
    assert avro.AvroDeserializer(client)(data, ctx) == {"who": [ANN]}


def test_the_schema_of_a_header(client, ctx):
    conf = {"schema.id.serializer": header_schema_id_serializer}
    data = avro.AvroSerializer(client, PERSON, conf=conf)(ANN, ctx)
    assert data == b"\6Ann\16"
    assert [(k, v[0], len(v)) for k, v in ctx.headers] == [("__value_schema_id", 1, 17)]
    assert avro.AvroDeserializer(client)(data, ctx) == ANN
    with pytest.raises(SerializationError, match="headers"):
        none = SerializationContext("people", MessageField.VALUE)
        avro.AvroSerializer(client, PERSON, conf=conf)(ANN, none)


def test_json(client, ctx):
    schema = '{"title": "P", "type": "object", "properties": {"age": {"type": "integer"}}}'
    write = json_schema.JSONSerializer(schema, client)
    data = write({"age": 7}, ctx)
    assert data == b'\0\0\0\0\1{"age":7}'
    read = json_schema.JSONDeserializer(None, schema_registry_client=client)
    assert read(data, ctx) == {"age": 7}
    assert json_schema.JSONDeserializer(schema)(data, ctx) == {"age": 7}, "without a registry, too"
    with pytest.raises(SerializationError, match=r"\$\.age: 'x' is not of type 'integer'"):
        write({"age": "x"}, ctx)
    by_name = {"subject.name.strategy": record_subject_name_strategy}
    json_schema.JSONSerializer(schema, client, conf=by_name)({"age": 7}, ctx)
    assert client.get_subjects() == ["P", "people-value"]


def test_json_asks_nobody_but_the_registry(client, ctx):
    schema = '{"$ref": "http://example.com/person.json"}'
    with pytest.raises(SerializationError, match="example.com/person.json.*references"):
        json_schema.JSONSerializer(schema, client)({}, ctx)


def test_protobuf(client, ctx):
    from google.protobuf import struct_pb2, timestamp_pb2

    at = timestamp_pb2.Timestamp(seconds=3)
    data = protobuf.ProtobufSerializer(timestamp_pb2.Timestamp, client)(at, ctx)
    assert data == b"\0\0\0\0\1\0\x08\3", "one byte says that it is the first message of its file"
    for registry in (client, None):
        kind = timestamp_pb2.Timestamp
        read = protobuf.ProtobufDeserializer(kind, schema_registry_client=registry)
        assert read(data, ctx) == at
    second = struct_pb2.Value(number_value=1.5)
    data = protobuf.ProtobufSerializer(struct_pb2.Value, client)(second, ctx)
    assert data[5:7] == b"\2\2", "one number, 1: the second message"
    conf = {"subject.name.strategy": record_subject_name_strategy}
    read = protobuf.ProtobufDeserializer(struct_pb2.Value, conf, client)
    assert read(data, ctx) == second


@pytest.mark.parametrize(
    "data, message",
    [
        (b"", "it is empty"),
        (b'{"name":"Ann"}', "Invalid magic byte"),
        (b"\0\0", "truncated within"),
        (b"\0\0\0\0\1\6A", "too short for"),
    ],
)
def test_a_message_that_is_none(client, ctx, data, message):
    avro.AvroSerializer(client, PERSON)(ANN, ctx)
    with pytest.raises(SerializationError, match=message):
        avro.AvroDeserializer(client)(data, ctx)


def test_a_message_of_another_registry(client, ctx):
    with pytest.raises(SchemaRegistryError, match="names the schema 9.*another registry"):
        avro.AvroDeserializer(client)(b"\0\0\0\0\x09\2", ctx)


def test_a_schema_that_is_not_registered(client, ctx):
    write = avro.AvroSerializer(client, PERSON, conf={"auto.register.schemas": False})
    with pytest.raises(SchemaRegistryError, match="auto.register.schemas is False"):
        write(ANN, ctx)
    client.register_schema("people-value", Schema(PERSON))
    assert write(ANN, ctx)


def _with_rule(**given):
    rule = dict.fromkeys(
        "name doc kind mode type tags params expr on_success on_failure disabled".split()
    )
    rule.update(name="mask", kind=RuleKind.TRANSFORM, mode=RuleMode.WRITE, type="ENCRYPT")
    rule.update(given)
    return Schema(PERSON, "AVRO", [], None, RuleSet([], [Rule(**rule)]))


@pytest.mark.parametrize("conf", [None, LATEST])
def test_a_rule_that_nobody_can_run_is_not_passed_over(client, ctx, conf):
    schema = _with_rule(on_failure="NONE")
    client.register_schema("people-value", schema)
    with pytest.raises(SerializationError, match="'mask' of the type ENCRYPT.*cannot run"):
        avro.AvroSerializer(client, schema, conf=conf)(ANN, ctx)
    rules = RuleRegistry()
    rules.register_override(RuleOverride("ENCRYPT", None, None, True))
    assert avro.AvroSerializer(client, schema, conf=conf, rule_registry=rules)(ANN, ctx)


def test_a_rule_of_the_program(client, ctx):
    class Upper(RuleExecutor):
        def type(self):
            return "ENCRYPT"

        def transform(self, ctx, message):
            return {**message, "name": message["name"].upper()}

    rules = RuleRegistry()
    rules.register_executor(Upper())
    data = avro.AvroSerializer(client, _with_rule(), rule_registry=rules)(ANN, ctx)
    assert avro.AvroDeserializer(client)(data, ctx)["name"] == "ANN"


def _masking():
    class Masked(FieldRuleExecutor):
        def type(self):
            return "ENCRYPT"

        def new_transform(self, ctx):
            return lambda ctx, field, value: f"{field.type_name()} {field.full_name}"

    rules = RuleRegistry()
    rules.register_executor(Masked())
    return rules


def test_a_rule_for_members_with_a_tag(client, ctx):
    """In a list, behind a name, and in a union; the program's own object stays."""
    pii = {"confluent:tags": ["PII"]}
    person = {
        "type": "record",
        "name": "Person",
        "namespace": "a",
        "fields": [
            {"name": "names", "type": {"type": "array", "items": "string"}, **pii},
            {"name": "age", "type": ["null", "int", "string"], **pii},
            {"name": "friend", "type": ["null", "Person"], "default": None},
            {"name": "city", "type": "string"},
        ],
    }
    schema = _with_rule(tags=["PII"])
    schema = Schema(json.dumps(person), "AVRO", [], None, schema.rule_set)
    bob = {"names": ["Bob"], "age": None, "friend": None, "city": "X"}
    ann = {"names": ["Ann", "A."], "age": "7", "friend": bob, "city": "Y"}
    data = avro.AvroSerializer(client, schema, rule_registry=_masking())(ann, ctx)
    name = "STRING a.Person.names"
    bob = {"names": [name], "age": None, "friend": None, "city": "X"}
    assert avro.AvroDeserializer(client)(data, ctx) == {
        "names": [name, name],
        "age": "STRING a.Person.age",
        "friend": bob,
        "city": "Y",
    }
    assert ann["names"] == ["Ann", "A."]


def test_rules_in_cel(client, ctx):
    at = "wellhead.schema_registry.rules.cel.cel_executor"
    cel = pytest.importorskip(at, exc_type=ImportError)
    rules = RuleRegistry()
    rules.register_executor(cel.CelExecutor())

    def write(expr, **given):
        schema = _with_rule(kind=RuleKind.CONDITION, type="CEL", expr=expr, **given)
        return avro.AvroSerializer(client, schema, rule_registry=rules)(ANN, ctx)

    assert write("message.age > 3 && !message.name.isEmail()")
    assert write("message.name == 'Bob' ; message.age > 70"), "the guard keeps Ann out"
    with pytest.raises(SerializationError, match="mask.*message.age > 70"):
        write("message.age > 70")
    assert write("message.age > 70", on_failure="NONE"), "as the schema says"
    with pytest.raises(SerializationError, match="undeclared reference to 'isPrime'"):
        write("isPrime(message.age)", on_failure="NONE")


def test_through_a_topic(client, broker, topic, consumer):
    """Keys and values with schemas of their own; the value's is told by a header."""
    by_header = {"schema.id.serializer": header_schema_id_serializer}
    conf = {
        "bootstrap.servers": broker.bootstrap_servers,
        "key.serializer": avro.AvroSerializer(client, '"string"'),
        "value.serializer": avro.AvroSerializer(client, PERSON, conf=by_header),
    }
    with wellhead.SerializingProducer(conf) as p:
        p.produce(topic, key="ann", value=ANN, headers=[("a", b"b")])
    read = avro.AvroDeserializer(client)
    c = consumer(wellhead.DeserializingConsumer, key_deserializer=read, value_deserializer=read)
    c.subscribe([topic])
    message = c.poll(30)
    assert (message.key(), message.value(), len(message.headers())) == ("ann", ANN, 2)
    assert client.get_subjects() == [f"{topic}-key", f"{topic}-value"]


@pytest.mark.filterwarnings("ignore:.*has been deprecated:DeprecationWarning")
def test_the_old_producer_and_consumer(broker, topic, group):
    old = pytest.importorskip("wellhead.avro", exc_type=ImportError)
    served = Served()
    conf = {"bootstrap.servers": broker.bootstrap_servers, "schema.registry.url": served.url}
    try:
        schema = old.loads(PERSON)
        with old.AvroProducer(conf, default_value_schema=schema) as p:
            p.produce(topic=topic, value=ANN)
            with pytest.raises(old.ValueSerializerError):
                p.produce(topic=topic, value=ANN, value_schema=None)
        with old.AvroConsumer({**conf, "group.id": group, "auto.offset.reset": "earliest"}) as c:
            c.subscribe([topic])
            assert c.poll(30).value() == ANN
        client = old.CachedSchemaRegistryClient({"url": served.url})
        assert client.get_latest_schema(f"{topic}-value") == (1, schema, 1)
        assert client.get_latest_schema("none") == (None, None, None)
    finally:
        served.close()


@pytest.mark.parametrize(
    "conf, login",
    [
        ({"basic.auth.credentials.source": "URL"}, b"url:1"),
        ({"basic.auth.credentials.source": "USER_INFO"}, b"info:2"),
        ({"basic.auth.credentials.source": "SASL_INHERIT"}, b"sasl:3"),
    ],
)
def test_the_old_client_takes_the_login_that_its_source_names(conf, login):
    old = pytest.importorskip("wellhead.avro", exc_type=ImportError)
    served = Served()
    served.login = f"Basic {base64.b64encode(login).decode()}"
    others = {"basic.auth.user.info": "info:2", "sasl.username": "sasl", "sasl.password": "3"}
    try:
        url = served.url.replace("//", "//url:1@")
        with old.CachedSchemaRegistryClient({"url": url, **others, **conf}) as client:
            assert client.register("s", old.loads(PERSON)) == 1
    finally:
        served.close()


def test_builders_make_serializers_with_a_client_of_their_own(ctx):
    served = Served()
    try:
        builder = avro.AvroSerializerBuilder(schema_registry_config={"url": served.url})
        write, rest = builder.set_schema(PERSON).build({"a": "b"}, False)
        assert rest == {"a": "b"} and write(ANN, ctx)[5:] == b"\6Ann\16"
        write.close()
        message = protobuf.ProtobufDeserializerBuilder()
        with pytest.raises(ValueError, match="set_message_type"):
            message.build({}, False)
    finally:
        served.close()


@pytest.mark.parametrize(
    "make, message",
    [
        (lambda c: avro.AvroSerializer(c, "string"), "needs JSON quotes"),
        (lambda c: avro.AvroSerializer(c, '{"type": "recrd"}'), "recrd.*neither an Avro type"),
        (lambda c: avro.AvroSerializer(None, PERSON), "AvroSerializer needs a schema registry client"),
        (lambda c: avro.AvroSerializer(c, PERSON, conf={"auto.register": 1}), "auto.register"),
        (lambda c: protobuf.ProtobufSerializer(5, c), "generated by protoc"),
        (lambda c: c.register_schema("s", PERSON), "expected a Schema"),
    ],
)
def test_what_a_program_gives_is_checked_at_once(client, make, message):
    with pytest.raises((TypeError, ValueError), match=message):
        make(client)


def test_blocking_and_asyncio_are_not_mixed(client):
    other = AsyncSchemaRegistryClient.new_client({"url": "mock://"})
    with pytest.raises(TypeError, match="AsyncAvroSerializer"):
        avro.AvroSerializer(other, PERSON)


def test_with_asyncio(ctx):
    served = Served()

    async def work():
        async with AsyncSchemaRegistryClient({"url": served.url}) as client:
            write = await avro.AsyncAvroSerializer(client, PERSON)
            read = await avro.AsyncAvroDeserializer(client)
            messages = await asyncio.gather(*(write({**ANN, "age": i}, ctx) for i in range(9)))
            return [(await read(m, ctx))["age"] for m in messages]

    try:
        assert asyncio.run(work()) == list(range(9))
        assert served.registry.answer("GET", "subjects", {}, None) == ["people-value"]
    finally:
        served.close()
