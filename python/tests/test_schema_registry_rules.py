"""Rules within a schema, dead letters, and what a program needs for a serializer of its own."""

import asyncio
import datetime
import importlib
import json

import pytest
from conftest import read

import wellhead
from wellhead.schema_registry import (
    AsyncSchemaRegistryClient,
    Rule,
    RuleKind,
    RuleMode,
    RuleParams,
    RuleSet,
    Schema,
    SchemaRegistryClient,
    serde,
)
from wellhead.schema_registry.common import asyncinit
from wellhead.schema_registry.rule_registry import RuleRegistry
from wellhead.schema_registry.rules.dlq.dlq_action import DlqAction
from wellhead.serialization import MessageField, SerializationContext, SerializationError


def _module(name):
    return pytest.importorskip(f"wellhead.schema_registry.{name}", exc_type=ImportError)


avro, json_schema, protobuf = map(_module, ("avro", "json_schema", "protobuf"))
cel, cel_field = _module("rules.cel.cel_executor"), _module("rules.cel.cel_field_executor")

AFTER = {"validation.rules.execution": "AFTER_DOMAIN_RULES"}
LATEST = {"auto.register.schemas": False, "use.latest.version": True}


@pytest.fixture
def client():
    return SchemaRegistryClient.new_client({"url": "mock://"})


@pytest.fixture
def ctx():
    return SerializationContext("people", MessageField.VALUE, [])


def _must(expr, **more):
    return {"confluent:rules": [{"name": "r", "expr": expr, **more}]}


def _record(name, /, **fields):
    given = {n: f if isinstance(f, dict) else {"type": f} for n, f in fields.items()}
    members = [{"name": n, **f} for n, f in given.items()]
    return {"type": "record", "name": name, "fields": members}


def _rule(**given):
    names = "name doc kind mode type tags params expr on_success on_failure disabled".split()
    usual = {"name": "adult", "kind": RuleKind.CONDITION, "mode": RuleMode.WRITE, "type": "CEL"}
    return Rule(**{**dict.fromkeys(names), **usual, **given})


def _schema(record, *rules):
    return Schema(json.dumps(record), "AVRO", [], None, RuleSet([], list(rules)))


def _registry(*actions):
    rules = RuleRegistry()
    rules.register_executor(cel.CelExecutor())
    rules.register_executor(cel_field.CelFieldExecutor())
    for action in actions:
        rules.register_action(action)
    return rules


def _violations(write, value, ctx):
    with pytest.raises(SerializationError, match="Validation rule failed") as e:
        write(value, ctx)
    return [line.removeprefix("  - ") for line in e.value.args[0].splitlines()[1:]]


PET = _record("Pet", legs={"type": "int", **_must("this % 2 == 0", doc="legs are pairs")})
OWNER = {
    **_record(
        "Owner",
        name={"type": ["null", "string"], **_must("size(this) > 1 ? '' : 'too short'")},
        pets={"type": {"type": "array", "items": PET}},
        by_room={"type": {"type": "map", "values": ["null", "Pet"]}},
    ),
    **_must("size(this.pets) < 2"),
}
BAD = {"name": "A", "pets": [{"legs": 4}, {"legs": 3}], "by_room": {"a": None, "b": {"legs": 1}}}


def test_rules_within_avro(client, ctx):
    write = avro.AvroSerializer(client, json.dumps(OWNER), conf=AFTER)
    assert write({"name": None, "pets": [], "by_room": {}}, ctx), "null has no rules"
    assert _violations(write, BAD, ctx) == [
        "<root>: r: size(this.pets) < 2",
        "name: r: too short",
        "pets[1].legs: r: legs are pairs",
        'by_room["b"].legs: r: legs are pairs',
    ]
    first = {**AFTER, "validation.rules.fail.fast": True}
    write = avro.AvroSerializer(client, json.dumps(OWNER), conf=first)
    assert len(_violations(write, BAD, ctx)) == 1
    assert avro.AvroSerializer(client, json.dumps(OWNER))(BAD, ctx), "only where a program asks"


@pytest.mark.parametrize(
    "value, said",
    [({"id": 0}, "a number"), ({"id": ""}, "a text"), (("Text", {"id": ""}), "a text")],
)
def test_the_rules_of_the_branch_that_is_written(client, ctx, value, said):
    """The members' types tell the records apart, and one that may be null may be left out."""
    number = _record("Number", id={"type": "int", **_must("'a number'")}, note=["null", "string"])
    text = _record("Text", id={"type": "string", **_must("'a text'")})
    write = avro.AvroSerializer(client, json.dumps([number, text]), conf=AFTER)
    assert _violations(write, value, ctx) == [f"id: r: {said}"]


@pytest.mark.parametrize(
    "expr, said",
    [("this.isPrime()", "isPrime"), ("this >", "invalid CEL expression"), ("this", "bool or string")],
)
def test_a_rule_that_cannot_be_run_is_violated(client, ctx, expr, said):
    schema = json.dumps(_record("R", n={"type": "int", **_must(expr)}))
    (line,) = _violations(avro.AvroSerializer(client, schema, conf=AFTER), {"n": 1}, ctx)
    assert said in line.partition("caused by")[2]


def test_before_or_after_the_rules_that_change(client, ctx):
    record = _record("R", n={"type": "int", **_must("this > 0")})
    schema = _schema(record, _rule(kind=RuleKind.TRANSFORM, type="CEL_FIELD", expr="value + 1"))
    write = avro.AvroSerializer(client, schema, conf=AFTER, rule_registry=_registry())
    assert write({"n": 0}, ctx)
    write.configure_validation_rules({"validation.rules.execution": "BEFORE_DOMAIN_RULES"})
    assert _violations(write, {"n": 0}, ctx) == ["n: r: this > 0"]


@pytest.mark.parametrize("name", ["execution", "fail.fast", "executor"])
def test_wrong_properties_of_validation(client, name):
    with pytest.raises(ValueError, match=f"validation.rules.{name} must be"):
        avro.AvroSerializer(client, '"int"', conf={f"validation.rules.{name}": "yes"})


def test_rules_within_json_with_an_executor_of_the_program(client, ctx):
    class Most(serde.ValidationRuleExecutor):
        def execute(self, rule, schema, message):
            return len(message) <= int(rule.expr)

    schema = {
        "definitions": {"word": {"type": "string", **_must("2")}},
        "properties": {
            "words": {"items": {"$ref": "#/definitions/word"}, **_must("1")},
            "either": {"oneOf": [{"type": "string", **_must("3")}, {"type": "array"}]},
        },
    }
    conf = {**AFTER, "validation.rules.executor": Most()}
    write = json_schema.JSONSerializer(json.dumps(schema), client, conf=conf)
    assert write({"words": ["ab"], "either": [1, 2, 3, 4]}, ctx)
    bad = {"words": ["ab", "abc"], "either": "abcd"}
    found = ["$.words: r: 1", "$.words[1]: r: 2", "$.either: r: 3"]
    assert _violations(write, bad, ctx) == found
    known = importlib.import_module("referencing").Registry()
    resolver = known.resolver_with_root(json_schema.DEFAULT_SPEC.create_resource(schema))
    alone = json_schema.validate_message(Most(), schema, known, resolver, bad)
    assert list(map(str, alone)) == found


def _order(expr=None, count="count"):
    """The class of a message with rules, and with a pool of its own."""
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

    from wellhead.schema_registry.confluent import meta_pb2

    pool = descriptor_pool.DescriptorPool()
    needed = [module.DESCRIPTOR for module in (descriptor_pb2, timestamp_pb2, meta_pb2)]
    for known in needed:
        pool.AddSerializedFile(known.serialized_pb)
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    file.dependency.extend(known.name for known in needed[1:])
    order = file.message_type.add(name="Order")
    number = order.field.add(name=count, number=1, label=1, type=4)
    order.field.add(name="parts", number=2, label=3, type=11, type_name=".Order")
    order.field.add(name="at", number=3, label=1, type=11, type_name=".google.protobuf.Timestamp")
    order.field.add(name="first", number=4, label=1, type=11, type_name=".Order")
    number.options.Extensions[meta_pb2.field_meta].tags.append("N")
    if expr:
        number.options.Extensions[meta_pb2.field_meta].rules.add(name="few", expr="this < 9u")
        order.options.Extensions[meta_pb2.message_meta].rules.add(name="whole", expr=expr)
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def test_rules_within_protobuf(client, ctx):
    kind = _order("has(this.count) && this.first.count == 0u && this.at < now")
    write = protobuf.ProtobufSerializer(kind, client, conf=AFTER)
    assert write(kind(count=1), ctx), "what is not set has its default"
    later = kind(count=1)
    later.at.FromDatetime(datetime.datetime(9000, 1, 1))
    found = _violations(write, kind(count=2**63, parts=[kind(count=1), kind(), later]), ctx)
    assert [line.split(": ")[:2] for line in found] == [
        ["count", "few"],
        ["parts[1]", "whole"],
        ["parts[2]", "whole"],
    ]
    assert not any("caused by" in line for line in found)


def test_the_rules_of_the_registry_hold_for_an_older_class(client, ctx):
    newer, older = _order("this.amount != 3u", count="amount"), _order()
    protobuf.ProtobufSerializer(newer, client)(newer(), ctx)
    write = protobuf.ProtobufSerializer(older, client, conf={**AFTER, **LATEST})
    assert write(older(count=2), ctx)
    assert _violations(write, older(count=3), ctx) == ["<root>: whole: this.amount != 3u"]


def test_the_walks_without_a_serializer():
    def at(kind):
        rule = _rule(kind=kind, tags=["N"])
        return serde.RuleContext(None, None, None, None, "s", RuleMode.WRITE, rule, 0, [rule])

    def double(ctx, field, value):
        return value * 2

    change, tagged = at(RuleKind.TRANSFORM), {"confluent:tags": ["N"]}
    inner = {**_record("In", n={"type": "int", **tagged}, m="int"), "namespace": "a"}
    schema = avro.parse_schema_with_repo(json.dumps(_record("Out", x="a.In")), {"a.In": inner})
    assert avro.get_inline_tags(schema) == {"a.In.n": {"N"}} == avro.get_inline_tags(inner)
    assert avro.transform(change, schema, {"x": {"n": 1, "m": 1}}, double)["x"] == {"n": 2, "m": 1}
    with pytest.raises(serde.RuleConditionError, match="adult"):
        avro.transform(at(RuleKind.CONDITION), schema, {"x": {"n": 0, "m": 1}}, double)
    assert [avro.get_type(s) for s in (schema, ["int"], "int")] == ["RECORD", "COMBINED", "INT"]

    schema = {"type": "object", "properties": {"n": {"type": "integer", **tagged}}}
    known = importlib.import_module("referencing").Registry()
    changed = json_schema.transform(change, schema, known, known.resolver(), "$", {"n": 1}, double)
    assert changed == {"n": 2} and json_schema.get_inline_tags(schema["properties"]["n"]) == {"N"}
    assert [json_schema.get_type(s).name for s in (schema, {"type": "object"})] == ["RECORD", "MAP"]

    kind = _order()
    count, parts = kind.DESCRIPTOR.fields[:2]
    assert protobuf.transform(change, kind.DESCRIPTOR, kind(count=1), double).count == 2
    assert (protobuf.get_inline_tags(count), protobuf.get_inline_tags(parts)) == ({"N"}, set())
    assert [protobuf.get_type(fd).name for fd in (count, parts)] == ["LONG", "RECORD"]


PERSON = _record("Person", name={"type": "string", "confluent:tags": ["PII"]}, age="int")
ADULT = {"expr": "message.age >= 18", "on_failure": "DLQ"}
ANN = {"name": "Ann", "age": 7}


def test_a_dead_letter_of_what_is_written(client, broker, topic, consumer):
    dlq = DlqAction({"bootstrap.servers": broker.bootstrap_servers})
    secret = _rule(name="hide", kind=RuleKind.TRANSFORM, type="ENCRYPT", tags=["PII"])
    schema = _schema(PERSON, _rule(**ADULT, params=RuleParams({"dlq.topic": topic})), secret)
    write = avro.AvroSerializer(client, schema, lambda o, _: dict(o), rule_registry=_registry(dlq))
    conf = {
        "bootstrap.servers": broker.bootstrap_servers,
        "key.serializer": avro.AvroSerializer(client, '"string"'),
        "value.serializer": write,
    }
    with wellhead.SerializingProducer(conf) as p:
        with pytest.raises(wellhead.error.ValueSerializationError, match="Rule failed: adult"):
            p.produce("people", "ann", list(ANN.items()), headers={"trace": "1"})
    with pytest.raises(SerializationError, match="Rule failed: adult"):
        write(ANN, SerializationContext("people", MessageField.VALUE))
    write.close()
    c = consumer()
    c.subscribe([topic])
    letters = {letter.key(): letter for letter in read(c, 2)}
    assert set(letters) == {b"ann", None}, "a key is of one record only"
    assert json.loads(letters[b"ann"].value()) == {"name": "<REDACTED>", "age": 7}
    assert letters[b"ann"].headers() == [
        ("trace", b"1"),
        ("__rule.name", b"adult"),
        ("__rule.mode", b"WRITE"),
        ("__rule.subject", b"people-value"),
        ("__rule.topic", b"people"),
        ("__rule.exception", b"Rule adult failed: message.age >= 18"),
    ]


def test_a_dead_letter_of_what_is_read_can_be_read(client, ctx, producer, topic, consumer):
    schema = _schema(PERSON, _rule(**ADULT, mode=RuleMode.READ))
    data = avro.AvroSerializer(client, schema)(ANN, ctx)
    conf = {"producer": producer, "dlq.topic": topic, "dlq.auto.flush": True}
    reader = avro.AvroDeserializer(client, rule_conf=conf, rule_registry=_registry(DlqAction()))
    with pytest.raises(SerializationError, match="Rule failed: adult"):
        reader(data, ctx)
    assert len(producer) == 0
    c = consumer()
    c.subscribe([topic])
    (letter,) = read(c, 1)
    assert letter.value() == data
    assert reader(data, SerializationContext(topic, MessageField.VALUE, letter.headers())) == ANN


@pytest.mark.parametrize(
    "conf, said", [({}, "set dlq.topic"), ({"dlq.topic": "t"}, "not reach t.*bootstrap.servers")]
)
def test_a_dead_letter_that_goes_nowhere_is_told(client, ctx, conf, said):
    rules = _registry(DlqAction(conf))
    with pytest.raises(SerializationError, match=said):
        avro.AvroSerializer(client, _schema(PERSON, _rule(**ADULT)), rule_registry=rules)(ANN, ctx)
    with pytest.raises(ValueError, match="dlq.topics"):
        DlqAction({"dlq.topics": "t"})


def test_a_serializer_of_the_program(client, ctx):
    class Checked(serde.BaseSerializer):
        def __init__(self, client):
            super().__init__()
            self._registry, self._rule_registry = client, _registry()
            self._use_latest_version = True
            self.configure_subject_name_strategy("TOPIC_RECORD")

        def __call__(self, obj, ctx=None):
            subject = self._subject_name_func(ctx, "Person")
            at = self._get_reader_schema(subject)
            self._execute_rules(ctx, subject, RuleMode.WRITE, None, at.schema, obj, None, None)
            return serde.SchemaId("AVRO", at.schema_id).id_to_bytes()

    client.register_schema("people-Person", _schema(PERSON, _rule(expr="message.age >= 18")))
    write = serde.build_serde(client, None, Checked)
    assert write({"age": 18}, ctx) == b"\0\0\0\0\1"
    with pytest.raises(SerializationError, match="adult"):
        write(ANN, ctx)


def test_a_deserializer_of_the_program_for_asyncio():
    @asyncinit
    class Texts(serde.AsyncBaseDeserializer):
        async def __init__(self, client):
            self._registry = client
            await client.register_schema("s", Schema('"int"'))

        async def __call__(self, data, ctx=None):
            return (await self._get_writer_schema(serde.SchemaId("AVRO", data[4]))).schema_str

    async def work():
        made = await serde.async_build_serde(None, {"url": "mock://"}, Texts)
        assert isinstance(made._registry, AsyncSchemaRegistryClient)
        return await made(b"\0\0\0\0\1")

    assert asyncio.run(work()) == '"int"'


@pytest.mark.parametrize("kind", ["Avro", "AsyncAvro"])
def test_closing_ends_the_rules_also_where_a_builder_fails(kind):
    closed = []

    class Noted(serde.NoneAction):
        def close(self):
            closed.append(self)

    def build(**more):
        given = {"schema_registry_config": {"url": "mock://"}, "rule_registry": _registry(Noted())}
        made = getattr(avro, f"{kind}SerializerBuilder")(**given, **more).build({}, False)
        return asyncio.run(made) if kind == "AsyncAvro" else made

    made, _ = build()
    assert isinstance(made, getattr(serde, kind.replace("Avro", "BaseSerializer")))
    made.close()
    assert len(closed) == 1
    with pytest.raises(ZeroDivisionError):
        build(serializer_init=lambda made: 1 / 0)
    assert len(closed) == 2


def test_another_strategy_later(client, ctx):
    write = avro.AvroSerializer(client, json.dumps(PERSON))
    write(ANN, ctx)
    write.configure_subject_name_strategy("RECORD")
    write(ANN, ctx)
    assert sorted(client.get_subjects()) == ["Person", "people-value"]


@pytest.mark.parametrize(
    "module, name, home",
    [
        ("aio.producer", "AIOProducer", "aio"),
        ("schema_registry._async.avro", "AsyncAvroSerializer", "schema_registry.avro"),
        ("schema_registry._async.json_schema", "JSONSerializer", "schema_registry.json_schema"),
        ("schema_registry._async.protobuf", "AsyncProtobufSerializer", "schema_registry.protobuf"),
        ("schema_registry.common.serde", "RuleError", "schema_registry.serde"),
        ("schema_registry.common.schema_registry_client", "Schema", "schema_registry"),
    ],
)
def test_other_names_of_modules(module, name, home):
    there, here = (importlib.import_module(f"wellhead.{m}") for m in (module, home))
    assert getattr(there, name) is getattr(here, name)
