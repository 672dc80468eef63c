"""Logins, TLS, rights and quotas as others' clients and tools meet them, and beside an Apache Kafka that was told the same."""

import json
import re
import subprocess
import time

import pytest
from clients import Go
from conftest import WELLHEAD, Server, need, until
from jvm import Kafka, free_port
from nodes import Nodes

SCRAMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"]
MECHANISMS = [*SCRAMS, "PLAIN"]
MODULES = "org.apache.kafka.common.security"
AUTHENTICATION = -169


def wellhead(*args, stdin=None) -> str:
    r = subprocess.run([WELLHEAD, *map(str, args)], input=stdin, capture_output=True, text=True, timeout=60)
    assert r.returncode == 0, f"{args}: {r.stdout} {r.stderr}"
    return r.stdout + r.stderr


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """What an operator types: a node with TLS and logins, and its first user."""
    s = Server(tmp_path_factory.mktemp("guarded") / "data", ["--tls", "--sasl"])
    said = wellhead("user", "add", "ann", "--admin", "--data", s.data, "-b", s.address, stdin="ann's password\n")
    assert "Set the password of ann." in said
    s.authority = s.data / "tls-authority.pem"
    yield s
    assert s.process.poll() is None, s.log_path.read_text()[-2000:]
    s.stop()


def confluent(s, mechanism, password):
    return {
        "bootstrap.servers": s.address, "security.protocol": "SASL_SSL", "ssl.ca.location": str(s.authority), "sasl.mechanism": mechanism,
        "sasl.username": "ann", "sasl.password": password, "log_level": 0,
    }


@pytest.mark.parametrize("module", ["confluent_kafka", "wellhead"])
@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_confluent_and_ours_in_python(guarded, module, mechanism):
    ck = __import__(module)
    topic = f"{module}-{mechanism}"
    errors = []
    p = ck.Producer({**confluent(guarded, mechanism, "ann's password"), "error_cb": errors.append})
    p.produce(topic, mechanism, on_delivery=lambda e, m: errors.append(e) if e else None)
    assert p.flush(30) == 0 and not errors, errors
    c = ck.Consumer({**confluent(guarded, mechanism, "ann's password"), "group.id": topic, "auto.offset.reset": "earliest"})
    c.subscribe([topic])
    m = c.poll(30)
    assert m is not None and m.error() is None and m.value() == mechanism.encode()
    c.close()
    wrong = ck.Producer({**confluent(guarded, mechanism, "Ann's password"), "error_cb": errors.append})
    end = time.monotonic() + 30
    while not any(e.code() == AUTHENTICATION for e in errors):
        wrong.poll(0.1)
        assert time.monotonic() < end, errors


def test_a_new_password_and_a_token_while_a_client_lives(guarded):
    import wellhead as wh

    wellhead("user", "add", "eve", "--admin", "--data", guarded.data, "-b", guarded.address, stdin="first\n")
    errors = []
    p = wh.Producer({**confluent(guarded, "SCRAM-SHA-256", "second"), "sasl.username": "eve", "error_cb": errors.append})
    end = time.monotonic() + 30
    while not errors:
        p.poll(0.1)
        assert time.monotonic() < end
    p.set_sasl_credentials("eve", "first")
    p.produce("eve", "1")
    assert p.flush(30) == 0
    p.close()


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_kafka_python(guarded, mechanism):
    import kafka
    from kafka.errors import KafkaError

    def producer(password, bootstrap_ms=30_000):
        return kafka.KafkaProducer(
            bootstrap_servers=guarded.address, security_protocol="SASL_SSL", ssl_cafile=str(guarded.authority), sasl_mechanism=mechanism,
            sasl_plain_username="ann", sasl_plain_password=password, max_block_ms=10_000, bootstrap_timeout_ms=bootstrap_ms,
        )

    p = producer("ann's password")
    assert p.send("kafka-python", mechanism.encode()).get(30).offset >= 0
    p.close()
    with pytest.raises(KafkaError):
        producer("wrong", 2_000).send("kafka-python", b"x").get(30)


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_aiokafka(guarded, mechanism):
    import asyncio

    import aiokafka
    from aiokafka.helpers import create_ssl_context

    async def write():
        p = aiokafka.AIOKafkaProducer(
            bootstrap_servers=guarded.address, security_protocol="SASL_SSL", ssl_context=create_ssl_context(cafile=str(guarded.authority)),
            sasl_mechanism=mechanism, sasl_plain_username="ann", sasl_plain_password="ann's password",
        )
        await p.start()
        try:
            return await p.send_and_wait("aiokafka", mechanism.encode())
        finally:
            await p.stop()

    assert asyncio.run(asyncio.wait_for(write(), 60)).offset >= 0


@pytest.mark.parametrize("mechanism", MECHANISMS)
@pytest.mark.parametrize("client", ["franz-go", "sarama", "kafka-go", "confluent-kafka-go"])
def test_go(guarded, client, mechanism):
    program = Go.program(None)

    def run(password):
        return subprocess.run([program, "login", client, guarded.address, mechanism, "ann", password, guarded.authority, "go"], capture_output=True, text=True, timeout=90)

    r = run("ann's password")
    assert r.returncode == 0, r.stderr
    if client == "sarama":  # others try again and again
        assert run("wrong").returncode == 1


def line(module, **options) -> str:
    told = " ".join(f'{k}="{v}"' for k, v in options.items())
    return f"{MODULES}.{module} required {told};"


@pytest.fixture(scope="module")
def login(tmp_path_factory):
    """A file with the properties of a Java client."""

    def write(user, password, mechanism="SCRAM-SHA-512", **more):
        module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
        properties = {
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": line(module, username=user, password=password),
            **{k.replace("_", "."): v for k, v in more.items()},
        }
        path = tmp_path_factory.mktemp("login") / "client.properties"
        path.write_text("".join(f"{k}={v}\n" for k, v in properties.items()))
        return path

    return write


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_java(guarded, jvm, login, mechanism):
    tls = {"security_protocol": "SASL_SSL", "ssl_truststore_type": "PEM", "ssl_truststore_location": guarded.authority}
    right, wrong = login("ann", "ann's password", mechanism, **tls), login("ann", "wrong", mechanism, **tls)
    tool = "org.apache.kafka.tools."
    sent = jvm.call(tool + "ConsoleProducer", "--bootstrap-server", guarded.address, "--topic", "java", "--command-config", right, stdin=f"{mechanism}\n")
    assert sent.code == 0 and "ERROR" not in sent.err, sent
    told = jvm.call(tool + "TopicCommand", "--bootstrap-server", guarded.address, "--list", "--command-config", right)
    assert "java" in told.out.split(), told
    refused = jvm.call(tool + "TopicCommand", "--bootstrap-server", guarded.address, "--list", "--command-config", wrong)
    assert refused.code == 1 and "SaslAuthenticationException" in refused.err, refused


def test_certificates_as_keytool_and_openssl_make_them(tmp_path, jvm, login):
    """A Java keystore for the broker, which wants certificates of its clients, and gives them the names that a rule says."""
    keytool, openssl = need("keytool"), need("openssl")

    def run(*command):
        r = subprocess.run(list(map(str, command)), capture_output=True, text=True, cwd=tmp_path, timeout=60)
        assert r.returncode == 0, f"{command}: {r.stdout} {r.stderr}"
        return r.stdout

    run(openssl, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", "ca.key", "-out", "ca.pem", "-subj", "/CN=authority", "-days", "30")
    run(keytool, "-genkeypair", "-keystore", "broker.p12", "-storetype", "PKCS12", "-storepass", "store pw", "-alias", "b", "-keyalg", "RSA", "-dname", "CN=broker", "-ext", "SAN=IP:127.0.0.1")
    run(keytool, "-certreq", "-keystore", "broker.p12", "-storepass", "store pw", "-alias", "b", "-file", "broker.csr")
    (tmp_path / "san").write_text("subjectAltName=IP:127.0.0.1\n")
    run(openssl, "x509", "-req", "-in", "broker.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial", "-out", "broker.pem", "-days", "30", "-extfile", "san")
    run(keytool, "-importcert", "-noprompt", "-keystore", "broker.p12", "-storepass", "store pw", "-alias", "ca", "-file", "ca.pem")
    run(keytool, "-importcert", "-noprompt", "-keystore", "broker.p12", "-storepass", "store pw", "-alias", "b", "-file", "broker.pem")
    run(openssl, "req", "-newkey", "rsa:2048", "-passout", "pass:key pw", "-keyout", "ann.key", "-out", "ann.csr", "-subj", "/O=Wells/OU=Billing/CN=Ann")
    run(openssl, "x509", "-req", "-in", "ann.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial", "-out", "ann.pem", "-days", "30")
    properties = {
        "listeners": "SSL://127.0.0.1:0", "ssl.keystore.location": tmp_path / "broker.p12", "ssl.keystore.type": "PKCS12", "ssl.keystore.password": "store pw",
        "ssl.truststore.location": tmp_path / "ca.pem", "ssl.truststore.type": "PEM", "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": r"RULE:^.*CN=(.*?),.*$/$1/L,DEFAULT", "super.users": "User:ann", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    s = Server(tmp_path / "data", [x for k, v in properties.items() if k != "listeners" for x in ("-c", f"{k}={v}")], scheme="SSL://")
    try:
        import confluent_kafka.admin as ck
        import wellhead.admin as wh

        client = {"bootstrap.servers": s.address, "security.protocol": "ssl", "ssl.ca.location": str(tmp_path / "ca.pem"), "log_level": 0}
        own = {"ssl.certificate.location": str(tmp_path / "ann.pem"), "ssl.key.location": str(tmp_path / "ann.key"), "ssl.key.password": "key pw"}
        for module in (ck, wh):
            admin = module.AdminClient({**client, **own})
            admin.create_topics([module.NewTopic(module.__name__, 1)])[module.__name__].result(30)
            with pytest.raises(Exception):  # noqa: B017 - each module has its own
                module.AdminClient(client).list_topics(timeout=3)
    finally:
        s.stop()


def test_a_cluster_whose_nodes_encrypt(tmp_path):
    """Users and rights hold on every node, also when the one that knew them first is gone."""
    import wellhead as wh
    from wellhead.admin import AdminClient, NewTopic

    nodes = Nodes(tmp_path, 3, ["--tls", "--sasl"])
    try:
        first = nodes.all[0]
        wellhead("user", "add", "ann", "--data", first.data, "-b", first.address, stdin="pw\n")
        wellhead("acl", "grant", "ann", "all", "orders", "group:g", "--data", first.data, "-b", first.address)
        authorities = tmp_path / "authorities.pem"
        authorities.write_text("".join((n.data / "tls-authority.pem").read_text() for n in nodes.all))
        conf = {
            "bootstrap.servers": ",".join(n.address for n in nodes.all), "security.protocol": "SASL_SSL", "ssl.ca.location": str(authorities),
            "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "ann", "sasl.password": "pw",
        }
        admin = AdminClient(conf)
        # Commands beside a node's directory are its owner's. Until three nodes vote the first one may not go.
        (tmp_path / "wellhead-data").symlink_to(first.data)
        status = [WELLHEAD, "cluster", "status", "--json", "-b", first.address]

        def voters() -> list[int]:
            told = subprocess.run(status, cwd=tmp_path, capture_output=True, check=False, timeout=60)
            return json.loads(told.stdout)["voters"] or []

        until(lambda: len(voters()) == 3, 60)
        admin.create_topics([NewTopic("orders", 3, 3, config={"min.insync.replicas": "2"})])["orders"].result(60)
        refused = admin.create_topics([NewTopic("secrets", 1)])["secrets"].exception(60)
        assert refused.args[0].code() == wh.KafkaError.TOPIC_AUTHORIZATION_FAILED, refused
        failed = []
        with wh.Producer(conf) as p:
            for i in range(300):
                p.produce("orders", str(i), on_delivery=lambda e, m: failed.append(e) if e else None)
                if i == 100:
                    assert p.flush(60) == 0
                    first.kill()
            assert p.flush(60) == 0 and not failed, failed[:3]
        with wh.Consumer({**conf, "group.id": "g", "auto.offset.reset": "earliest"}) as c:
            c.subscribe(["orders"])
            got = set()
            end = time.monotonic() + 60
            while len(got) < 300 and time.monotonic() < end:
                got |= {m.value() for m in c.consume(300, 1.0)}
        assert len(got) == 300
    finally:
        nodes.stop()


# The same tools with the same arguments against Apache Kafka and against us.

MAIN = "org.apache.kafka.tools."
STANDARD = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"


class GuardedKafka(Kafka):
    FORMAT = ["--add-scram", "SCRAM-SHA-512=[name=root,password=roots]"]

    def __init__(self, home):
        super().__init__(home, **{"authorizer.class.name": STANDARD, "super.users": "User:ANONYMOUS;User:root", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": f"{MODULES}.scram.ScramLoginModule required;",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"})
        self.guarded = f"127.0.0.1:{free_port()}"
        self.config.write_text(self.config.read_text().replace("listeners=PLAINTEXT:", f"listeners=SASL_PLAINTEXT://{self.guarded},PLAINTEXT:"))


@pytest.fixture(scope="module")
def both(tmp_path_factory, jvm):
    kafka = GuardedKafka(tmp_path_factory.mktemp("guarded-kafka") / "node")
    ours = Server(tmp_path_factory.mktemp("guarded-ours") / "data", ["--sasl", "-c", f"authorizer.class.name={STANDARD}", "-c", "super.users=User:root", "-c", "group.initial.rebalance.delay.ms=0"])
    wellhead("user", "add", "root", "--data", ours.data, "-b", ours.address, stdin="roots\n")
    kafka.start(jvm)
    yield kafka.guarded, ours.address
    kafka.stop()
    ours.stop()


def test_tools_say_the_same_as_with_apache_kafka(both, jvm, login):
    root, ann = login("root", "roots"), login("ann", "anns")

    def said(main, *args, who=root, stdin=""):
        """What both say, which must be the same: the sorted lines without addresses and identifiers, and the kinds of errors."""
        told = []
        for address in both:
            o = jvm.call(main if "." in main else MAIN + main, "--bootstrap-server", address, "--command-config", who, *args, stdin=stdin)
            # Kafka prints the request itself, as Java has it.
            out = re.sub(r"Request Request\(.*\) needs \w+ permission\.", "Cluster authorization failed.", o.out)
            # Several configs of one line come in any order.
            out = "\n".join(", ".join(sorted(line.split(", "))) if " configs for " in line else line for line in out.replace(" are ", " are , ").splitlines())
            lines = sorted(re.sub(r"127\.0\.0\.1:\d+|TopicId: \S+|salt=[^,]*|stored_key=\S*|server_key=\S*", "X", x).strip() for x in out.splitlines() if x.strip())
            told.append((o.code, lines, sorted(set(re.findall(r"\b\w+Exception\b", o.out + o.err)) - {"ExecutionException", "CompletionException"})))
        assert told[0] == told[1], f"{main} {args}\nKafka: {told[0]}\nours:  {told[1]}"
        return told[1]

    configs, acls, topics = "kafka.admin.ConfigCommand", "AclCommand", "TopicCommand"
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--add-config", "SCRAM-SHA-512=[iterations=8192,password=anns]")
    assert "iterations=8192" in "".join(said(configs, "--describe", "--entity-type", "users", "--entity-name", "ann")[1])
    for name in ("orders", "logs-a", "secrets"):
        said(topics, "--create", "--topic", name)
    said(acls, "--list")
    said(acls, "--add", "--allow-principal", "User:ann", "--operation", "Read", "--operation", "Describe", "--topic", "orders")
    said(acls, "--add", "--allow-principal", "User:ann", "--producer", "--topic", "logs-", "--resource-pattern-type", "prefixed")
    said(acls, "--add", "--allow-principal", "User:*", "--consumer", "--topic", "orders", "--group", "readers")
    said(acls, "--add", "--deny-principal", "User:bob", "--deny-host", "127.0.0.1", "--operation", "All", "--topic", "*")
    said(acls, "--add", "--allow-principal", "User:ann", "--operation", "Alter", "--group", "g")  # a group has none
    assert "User:bob" in "".join(said(acls, "--list")[1])
    said(acls, "--list", "--topic", "logs-a", "--resource-pattern-type", "match")
    said(acls, "--list", "--principal", "User:ann")
    # What she may do, and what not.
    assert said(topics, "--list", who=ann)[1] == ["logs-a", "orders"]
    for main, *args in (
        (topics, "--describe", "--topic", "secrets"),
        (topics, "--create", "--topic", "hers"),
        (topics, "--delete", "--topic", "orders"),
        (topics, "--alter", "--topic", "orders", "--partitions", 3),
        (acls, "--list"),
        (acls, "--add", "--allow-principal", "User:ann", "--operation", "All", "--topic", "*"),
        (configs, "--describe", "--entity-type", "topics", "--entity-name", "orders"),
        (configs, "--alter", "--entity-type", "topics", "--entity-name", "orders", "--add-config", "retention.ms=1"),
        (configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--add-config", "SCRAM-SHA-512=[password=x]"),
        (configs, "--describe", "--entity-type", "users"),
        ("consumer.group.ConsumerGroupCommand".replace("consumer", MAIN + "consumer", 1), "--describe", "--group", "others"),
        ("consumer.group.ConsumerGroupCommand".replace("consumer", MAIN + "consumer", 1), "--list"),
        (MAIN + "GetOffsetShell", "--topic", "orders"),
        (MAIN + "LogDirsCommand", "--describe"),
    ):
        said(main, *args, who=ann)
    # Quotas.
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--add-config", "producer_byte_rate=1000000,request_percentage=50")
    said(configs, "--alter", "--entity-type", "clients", "--entity-default", "--add-config", "consumer_byte_rate=2000000")
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--entity-type", "clients", "--entity-name", "c", "--add-config", "consumer_byte_rate=3000000")
    said(configs, "--alter", "--entity-type", "clients", "--entity-name", "c", "--add-config", "no_such_rate=1")
    for args in (["--entity-type", "users", "--entity-name", "ann"], ["--entity-type", "clients"], ["--entity-type", "users", "--entity-type", "clients"], ["--entity-type", "clients", "--entity-default"]):
        said(configs, "--describe", *args)
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--delete-config", "producer_byte_rate")
    said(configs, "--describe", "--entity-type", "users", "--entity-name", "ann")
    # Back.
    said(acls, "--remove", "--force", "--allow-principal", "User:ann", "--operation", "Read", "--topic", "orders")
    said(acls, "--remove", "--force", "--topic", "logs-", "--resource-pattern-type", "prefixed")
    said(acls, "--list")
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--delete-config", "SCRAM-SHA-512")
    said(configs, "--alter", "--entity-type", "users", "--entity-name", "ann", "--delete-config", "SCRAM-SHA-512")
    said(topics, "--list", who=ann)


def test_delegation_tokens(guarded, jvm, login, tmp_path):
    """Made by Kafka's tool, for Java and for our own command; who came by one gets no further ones."""
    tls = {"security_protocol": "SASL_SSL", "ssl_truststore_type": "PEM", "ssl_truststore_location": guarded.authority}
    tool = ["org.apache.kafka.tools.DelegationTokenCommand", "--bootstrap-server", guarded.address, "--command-config"]
    ann = login("ann", "ann's password", **tls)
    made = jvm.call(*tool, ann, "--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob")
    token, hmac = re.search(r"^(\S+)\s+(\S+==)\s+User:ann", made.out, re.M).groups()
    path = tmp_path / "token.properties"
    path.write_text(ann.read_text().replace('username="ann"', f'username="{token}"').replace("ann's password", hmac).replace(";\n", ' tokenauth="true";\n'))
    told = jvm.call("org.apache.kafka.tools.TopicCommand", "--bootstrap-server", guarded.address, "--create", "--topic", "by-token", "--command-config", path)
    assert told.code == 0, told
    assert "by-token" in wellhead("topic", "list", "-F", path, "-b", guarded.address).split()
    assert "DelegationTokenDisabledException" in (refused := jvm.call(*tool, path, "--create", "--max-life-time-period", "-1")).err or "not allowed" in refused.err, refused
    assert jvm.call(*tool, ann, "--renew", "--renew-time-period", "-1", "--hmac", hmac).code == 0
    assert token in jvm.call(*tool, ann, "--describe", "--owner-principal", "User:ann").out
    assert jvm.call(*tool, ann, "--expire", "--expiry-time-period", "-1", "--hmac", hmac).code == 0
    assert token not in jvm.call(*tool, ann, "--describe", "--owner-principal", "User:ann").out
    again = subprocess.run([WELLHEAD, "topic", "list", "-F", path, "-b", guarded.address], capture_output=True, text=True, timeout=60)
    assert again.returncode != 0 and "uthentication failed" in again.stderr, again
