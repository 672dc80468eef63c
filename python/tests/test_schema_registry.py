"""The registry's client: what it asks, what it asks once, and how it tells what went wrong."""

import asyncio
import base64
import shutil
import ssl
import subprocess
import sys

import pytest
from conftest import NOWHERE
from registry import Served

import wellhead
from wellhead.schema_registry import (
    AsyncSchemaRegistryClient,
    Metadata,
    MetadataProperties,
    RegistryUnreachableError,
    Rule,
    RuleKind,
    RuleMode,
    RuleSet,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    ServerConfig,
)

ORDER = Schema('{"type":"record","name":"Order","fields":[]}')
QUICK = {"retries.wait.ms": 1, "retries.max.wait.ms": 1}


@pytest.fixture
def served():
    s = Served()
    yield s
    s.close()


@pytest.fixture
def client(served):
    with SchemaRegistryClient({"url": served.url, **QUICK}) as c:
        yield c


def test_the_life_of_a_subject(client):
    id = client.register_schema("orders-value", ORDER)
    assert client.get_subjects() == ["orders-value"]
    assert client.get_versions("orders-value") == [1]
    assert client.get_schema(id).schema_str == ORDER.schema_str
    found = client.lookup_schema("orders-value", ORDER)
    assert (found.subject, found.version, found.schema_id) == ("orders-value", 1, id)
    assert client.get_schema_by_guid(found.guid) == ORDER
    assert client.get_latest_version("orders-value").version == 1
    newer = Schema('"string"', "AVRO", [SchemaReference("Order", "orders-value", 1)])
    second = client.register_schema("orders-value", newer)
    assert client.get_latest_version("orders-value").version == 2, "its own change is seen"
    assert client.get_referenced_by("orders-value", 1) == [second]
    assert client.delete_version("orders-value", 1) == 1
    assert client.delete_subject("orders-value") == [2]
    with pytest.raises(SchemaRegistryError) as refused:
        client.get_latest_version("orders-value")
    assert (refused.value.http_status_code, refused.value.error_code) == (404, 40401)


def test_configurations_modes_and_the_like(client):
    client.set_compatibility("s", "full")
    assert client.get_compatibility("s") == "FULL"
    client.set_config("s", ServerConfig(compatibility="NONE"))
    assert client.get_config("s").compatibility_level == "NONE"
    client.delete_config("s")
    assert client.get_compatibility() == "BACKWARD"
    assert client.update_mode("s", "READONLY") == client.get_mode("s") == "READONLY"
    assert client.delete_mode("s") == "READONLY"
    assert client.get_global_mode() == "READWRITE"
    assert client.get_contexts() == ["."]
    assert client.get_schema_types() == ["AVRO", "JSON", "PROTOBUF"]


def test_rules_and_metadata_go_to_the_registry_and_come_back(client):
    kind, mode = RuleKind.CONDITION, RuleMode.WRITE
    rule = Rule("r", None, kind, mode, "CEL", ["PII"], None, "true", None, None, None)
    metadata = Metadata(None, MetadataProperties({"owner": "we"}), [])
    schema = Schema('"int"', "AVRO", [], metadata, RuleSet([], [rule], []))
    client.register_schema("s", schema)
    client.clear_caches()
    assert client.get_version("s", 1).schema == schema
    assert client.get_latest_with_metadata("s", {"owner": "we"}).version == 1
    with pytest.raises(SchemaRegistryError, match="owner"):
        client.get_latest_with_metadata("s", {"owner": "others"})


def test_what_never_changes_is_asked_once(client, served):
    id = client.register_schema("s", ORDER)
    client.clear_caches()
    served.asked.clear()
    for _ in range(3):
        client.get_schema(id)
        client.get_version("s", 1)
        client.get_latest_version("s")
        client.lookup_schema("s", ORDER)
    assert len(served.asked) <= 4


def test_a_name_with_every_character(client):
    name = "a/b c?d=é%25"
    client.register_schema(name, ORDER)
    assert client.get_subjects() == [name]
    assert client.get_latest_version(name).subject == name


def test_a_moment_of_trouble_is_waited_out(client, served):
    served.refusals = [(503, {"error_code": 50301, "message": "starting"})] * 3
    assert client.get_subjects() == []
    served.refusals = [(503, {"error_code": 50301, "message": "starting"})] * 4
    with pytest.raises(SchemaRegistryError, match="starting"):
        client.get_subjects()


def test_another_registry_answers_for_one_that_is_gone(served):
    conf = {"url": f"http://{NOWHERE},{served.url}", "max.retries": 0}
    assert SchemaRegistryClient(conf).get_subjects() == []


def test_nobody_answers():
    url = f"http://me:secret@{NOWHERE}"
    with pytest.raises(RegistryUnreachableError) as e:
        SchemaRegistryClient({"url": url, "max.retries": 1, **QUICK}).get_subjects()
    assert isinstance(e.value, ConnectionError) and isinstance(e.value, SchemaRegistryError)
    said = str(e.value)
    assert NOWHERE in said and "2 attempts" in said and "secret" not in said


def test_logins(served):
    served.login = "Basic " + base64.b64encode(b"me:sec:ret").decode()
    right = SchemaRegistryClient({"url": served.url, "basic.auth.user.info": "me:sec:ret"})
    assert right.get_subjects() == []
    in_url = served.url.replace("http://", "http://me:sec%3Aret@")
    assert SchemaRegistryClient({"url": in_url}).get_subjects() == []
    with pytest.raises(SchemaRegistryError, match="401.*basic.auth.user.info") as e:
        SchemaRegistryClient({"url": served.url}).get_subjects()
    assert e.value.http_status_code == 401


def test_a_login_by_token(served):
    served.login = "Bearer abc"
    bearer = {
        "url": served.url,
        "bearer.auth.credentials.source": "STATIC_TOKEN",
        "bearer.auth.token": "abc",
        "bearer.auth.logical.cluster": "lsrc-1",
        "bearer.auth.identity.pool.id": ["p1", "p2"],
    }
    assert SchemaRegistryClient(bearer).get_subjects() == []
    sent = served.asked[-1][2]
    assert (sent["target-sr-cluster"], sent["Confluent-Identity-Pool-Id"]) == ("lsrc-1", "p1,p2")


@pytest.mark.parametrize("source", ["OAUTHBEARER", "OAUTHBEARER_AZURE_IMDS"])
def test_a_login_by_a_provider_s_token(served, source):
    """The provider fails once, and gives one token for several requests."""
    provider = Served()
    provider.refusals = [(500, "no"), (200, {"access_token": "abc", "expires_in": "3600"})]
    served.login = "Bearer abc"
    conf = {
        "url": served.url,
        "bearer.auth.credentials.source": source,
        "bearer.auth.logical.cluster": "lsrc-1",
        "bearer.auth.issuer.endpoint.url": f"{provider.url}/token",
        **QUICK,
    }
    if source == "OAUTHBEARER":
        names = ("client.id", "client.secret", "scope")
        conf.update({f"bearer.auth.{name}": name for name in names})
    try:
        client = SchemaRegistryClient(conf)
        assert client.get_subjects() == client.get_subjects() == []
    finally:
        provider.close()
    assert len(provider.asked) == 2
    method, path, headers, body = provider.asked[-1]
    assert path == "/token"
    if source == "OAUTHBEARER":
        who = base64.b64encode(b"client.id:client.secret").decode()
        assert headers["Authorization"] == f"Basic {who}"
        assert (method, body) == ("POST", b"grant_type=client_credentials&scope=scope")
    else:
        assert (method, headers["Metadata"]) == ("GET", "true")


def test_through_a_proxy(served):
    client = SchemaRegistryClient({"url": f"http://{NOWHERE}", "proxy": served.url})
    assert client.get_subjects() == []


def test_a_certificate(tmp_path):
    """One that nobody signed is refused, unless the client is told to trust it."""
    openssl = shutil.which("openssl")
    if openssl is None:
        pytest.skip("openssl is not installed")
    certificate, key = str(tmp_path / "cert.pem"), str(tmp_path / "key.pem")
    made = "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=registry".split()
    made += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate]
    subprocess.run([openssl, *made], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    served = Served(context)
    try:
        for trusted in (certificate, False):
            conf = {"url": served.url, "ssl.ca.location": trusted}
            assert SchemaRegistryClient(conf).get_subjects() == []
        with pytest.raises(RegistryUnreachableError, match="certificate verify failed"):
            SchemaRegistryClient({"url": served.url, "max.retries": 0}).get_subjects()
        with pytest.raises(FileNotFoundError, match="ssl.ca.location: /nowhere does not exist"):
            SchemaRegistryClient({"url": served.url, "ssl.ca.location": "/nowhere"})
    finally:
        served.close()


def test_an_incompatible_schema_names_the_member(client, served):
    why = "the new schema has no default for the field 'age'"
    served.refusals = [
        (409, {"error_code": 409, "message": "incompatible"}),
        (200, {"is_compatible": False, "messages": [why]}),
    ]
    with pytest.raises(SchemaRegistryError, match="age") as e:
        client.register_schema("s", ORDER)
    assert e.value.error_message == "incompatible"


def test_something_else_is_at_the_address(client, served):
    served.refusals = [(404, None), (200, "no registry's answer")]
    with pytest.raises(SchemaRegistryError, match="is there a schema registry at http://127"):
        client.get_subjects()


@pytest.mark.parametrize(
    "conf, message",
    [
        ({}, "url"),
        ({"url": "localhost:8081"}, "http://"),
        ({"url": "http://x", "max.retrys": 1}, "did you mean max.retries"),
        ({"url": "http://x", "basic.auth.user.info": "me"}, "{username}:{password}"),
        ({"url": "http://x", "ssl.key.location": "k"}, "ssl.certificate.location"),
    ],
)
def test_properties_are_checked_at_once(conf, message):
    with pytest.raises(ValueError) as e:
        SchemaRegistryClient(conf)
    assert message in str(e.value)


def test_with_asyncio(served):
    async def work():
        async with AsyncSchemaRegistryClient({"url": served.url}) as client:
            ids = await asyncio.gather(
                *(client.register_schema(f"s{i}", Schema(f'"t{i}"')) for i in range(20))
            )
            assert len(set(ids)) == 20
            assert len(await client.get_subjects()) == 20

    asyncio.run(work())


def test_a_broker_keeps_schemas(tmp_path):
    with wellhead.Broker(tmp_path / "without") as broker:
        assert broker.registry_url is None
    with wellhead.Broker(tmp_path / "with", registry_listeners="127.0.0.1:0") as broker:
        with SchemaRegistryClient({"url": broker.registry_url}) as client:
            assert client.register_schema("orders-value", ORDER) == 1
            assert client.get_latest_version("orders-value").schema_id == 1


def test_a_topic_is_bound_to_a_subject(tmp_path):
    """A serializer asks which subject a topic belongs to before it goes by the topic's name."""
    pytest.importorskip("fastavro")
    from wellhead.schema_registry import (
        AssociationCreateOrUpdateInfo,
        AssociationCreateOrUpdateRequest,
    )
    from wellhead.schema_registry.avro import AvroSerializer
    from wellhead.serialization import MessageField, SerializationContext

    with wellhead.Broker(tmp_path, registry_listeners="127.0.0.1:0") as broker:
        with SchemaRegistryClient({"url": broker.registry_url}) as client:
            id = client.register_schema("shop.Order", ORDER)
            value = AssociationCreateOrUpdateInfo("shop.Order", "value", "WEAK")
            request = AssociationCreateOrUpdateRequest("orders", "lkc", "t1", "topic", [value])
            assert client.create_association(request).associations[0].subject == "shop.Order"
            found = client.get_associations_by_resource_name("orders", "-", "topic", ["value"])
            assert [a.subject for a in found] == ["shop.Order"]
            context = SerializationContext("orders", MessageField.VALUE)
            record = AvroSerializer(client, ORDER)({}, context)
            assert int.from_bytes(record[1:5], "big") == id
            assert client.get_subjects() == ["shop.Order"]
            client.delete_associations("t1")
            assert client.get_associations_by_resource_name("orders", "-") == []


def test_nothing_of_it_is_loaded_by_wellhead_itself():
    script = "import sys, wellhead; print([m for m in sys.modules if 'registry' in m])"
    out = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert out.stdout.strip() == "[]"


@pytest.mark.parametrize(
    "ours, theirs, package, extra",
    [
        ("avro", "fastavro", "fastavro", "avro"),
        ("protobuf", "google", "protobuf", "protobuf"),
        ("rules.cel.cel_executor", "celpy", "cel-python", "rules"),
        ("rules.jsonata.jsonata_executor", "jsonata", "jsonata-python", "rules"),
    ],
)
def test_a_missing_library_names_its_package_and_its_extra(ours, theirs, package, extra):
    script = f"""
import sys
sys.modules["{theirs}"] = None
try:
    import wellhead.schema_registry.{ours}
except ImportError as e:
    print(e)
"""
    out = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert out.stdout.startswith(f"{package} is not installed")
    assert f"pip install 'wellhead[{extra}]'" in out.stdout
    assert wellhead.__version__
