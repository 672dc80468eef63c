"""Authentication, authorization and quotas fail closed, and the logs record it without secrets."""

import base64
import hashlib
import hmac
import http.client
import json
import re
import socket
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from conftest import WELLHEAD, Server, until
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from joserfc import jwt
from joserfc.jwk import ECKey, KeySet
from nodes import Nodes
from protocol import CLOSED, Connection

PASSWORD = "Tr0ub4dor"
UNKNOWN_TOPIC, TIMED_OUT, DENIED, AUTHENTICATION_FAILED = 3, 7, 29, 58
KEY = ECKey.generate_key("P-256", {"kid": "k"})
# These users cost no password hashing.
JAAS = f'sasl.jaas.config=M required user_root="{PASSWORD}" user_app="{PASSWORD}";'
OPEN = "allow.everyone.if.no.acl.found=true"
Start = Callable[..., Server]


def options(*properties: str) -> list[str]:
    return [word for p in properties for word in ("-c", p)]


def owner(node: Server, *args: str, stdin: str = PASSWORD, check: bool = True) -> str:
    """Runs a command as the owner of the node's data directory."""
    home = node.data.with_suffix(".home")
    if not home.exists():
        home.mkdir()
        (home / "wellhead-data").symlink_to(node.data)
    command = [WELLHEAD, "-b", node.address, *args]
    done = subprocess.run(
        command, input=stdin + "\n", cwd=home, capture_output=True, text=True, timeout=90
    )
    assert done.returncode == 0 or not check, done.stderr
    return done.stdout + done.stderr


class Client(Connection):
    def __init__(self, node: Server, user: str | None = None) -> None:
        super().__init__(node.address)
        if user:
            assert self.plain(user)["ErrorCode"] == 0

    def sasl(self, mechanism: str, message: str) -> dict:
        assert self.ask("SaslHandshake", 1, {"Mechanism": mechanism})["ErrorCode"] == 0
        return self.ask("SaslAuthenticate", 1, {"AuthBytes": message})

    def plain(self, user: str) -> dict:
        return self.sasl("PLAIN", f"\0{user}\0{PASSWORD}")

    def bearer(self, lifetime_s: int) -> int:
        reply = self.sasl("OAUTHBEARER", f"n,,\1auth=Bearer {token(lifetime_s)}\1\1")
        assert (reply["ErrorCode"], reply["AuthBytes"]) == (0, b"")
        return reply["SessionLifetimeMs"]

    def scram(
        self, user: str, password: str = PASSWORD, extension: str = "", nonce_prefix: str = ""
    ) -> Callable[[], dict]:
        """Sends the first message, and returns the function that sends the proof."""
        first = f"n={user},r=nonce{extension}"
        challenge = self.sasl("SCRAM-SHA-256", "n,," + first)["AuthBytes"].decode()
        nonce, salt, rounds = (part[2:] for part in challenge.split(","))
        salt = base64.b64decode(salt)
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, int(rounds))
        key, final = hmac.digest(salted, b"Client Key", "sha256"), f"c=biws,r={nonce_prefix}{nonce}"
        transcript = f"{first},{challenge},{final}".encode()
        signature = hmac.digest(hashlib.sha256(key).digest(), transcript, "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))
        return lambda: self.ask("SaslAuthenticate", 1, {"AuthBytes": f"{final},p={proof.decode()}"})

    def delegate(self, issued: dict) -> dict:
        password = base64.b64encode(issued["Hmac"]).decode()
        return self.scram(issued["TokenId"], password, ",tokenauth=true")()

    def send_fetch(self, offset: int = 0, wait_ms: int = 0) -> None:
        partitions = [{"FetchOffset": offset, "PartitionMaxBytes": 1 << 20}]
        topics = [{"Topic": "t", "Partitions": partitions}]
        self.send("Fetch", 4, {"MaxWaitMs": wait_ms, "MinBytes": 1, "Topics": topics})

    def fetched(self) -> dict:
        response = self.receive("Fetch", 4)
        return response | response["Responses"][0]["Partitions"][0]

    def fetch(self) -> dict:
        self.send_fetch()
        return self.fetched()

    def produce(self, batch: bytes, timeout_ms: int) -> dict:
        topics = [{"Name": "t", "PartitionData": [{"Records": batch}]}]
        request = {"Acks": -1, "TimeoutMs": timeout_ms, "TopicData": topics}
        response = self.ask("Produce", 8, request)
        return response | response["Responses"][0]["PartitionResponses"][0]

    def create_topic(self, name: str, partitions: int) -> dict:
        topics = [{"Name": name, "NumPartitions": partitions, "ReplicationFactor": 1}]
        response = self.ask("CreateTopics", 5, {"Topics": topics})
        assert response["Topics"][0]["ErrorCode"] == 0
        return response

    def is_served(self) -> bool:
        return self.ask("Metadata", 1, {"Topics": None}) != CLOSED

    def is_closed(self) -> bool:
        """Waits for the node to close the connection, without sending anything."""
        return self.socket.recv(1) == b""


def token(lifetime_s: int) -> str:
    now = int(time.time())
    claims = {"sub": "ann", "aud": "kafka", "iat": now - 100, "exp": now + lifetime_s}
    return jwt.encode({"alg": "ES256", "kid": "k"}, claims, KEY)


def set_quota(node: Server, key: str, value: float) -> None:
    entity = [{"EntityType": "user", "EntityName": "app"}]
    entries = [{"Entity": entity, "Ops": [{"Key": key, "Value": value}]}]
    response = Client(node, "root").ask("AlterClientQuotas", 0, {"Entries": entries})
    assert response["Entries"][0]["ErrorCode"] == 0


def wait_log(node: Server, text: str) -> None:
    until(lambda: text in node.log_path.read_text())


def registry_status(node: Server, authorization: str) -> int:
    pattern = r"http://(\S+) is a schema registry"
    address = until(lambda: re.search(pattern, node.log_path.read_text().split("listens on")[-1]))
    connection = http.client.HTTPConnection(address[1], timeout=60)
    connection.request("GET", "/subjects", headers={"Authorization": authorization})
    return connection.getresponse().status


def basic(user: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Starts a node with all SASL mechanisms and one record in the topic `t`."""
    (tmp_path / "jwks").write_text(json.dumps(KeySet([KEY]).as_dict(private=False)))
    defaults = options(
        JAAS,
        "super.users=User:root",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
        f"sasl.oauthbearer.jwks.endpoint.url=file://{tmp_path}/jwks",
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.clock.skew.seconds=600",
    )
    nodes = []

    def start_node(*properties: str) -> Server:
        nodes.append(Server(tmp_path / "data", ["--sasl", *defaults, *options(*properties)]))
        owner(nodes[-1], "produce", "t", "-X", "enable.idempotence=false", stdin="x" * 10_000)
        return nodes[-1]

    yield start_node
    for node in nodes:
        node.stop()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[list[Server]]:
    nodes = Nodes(tmp_path, 3, ["--sasl", *options(JAAS, OPEN, "registry.listeners=127.0.0.1:0")])

    def voters() -> list[int]:
        status = owner(nodes.all[0], "cluster", "status", "--json", check=False)
        return json.JSONDecoder().raw_decode(status)[0]["voters"] or []

    try:
        until(lambda: len(voters()) == 3, 60)
        yield nodes.all
    finally:
        for node in nodes.all:
            node.kill()


def test_a_restarted_node_decides_nothing_until_it_has_caught_up(cluster: list[Server]) -> None:
    first, second, stale = cluster
    owner(stale, "user", "add", "eve")
    stale.stop()
    eve = until(lambda: (client := Client(second)).plain("eve")["ErrorCode"] == 0 and client)
    owner(first, "user", "delete", "eve")
    assert eve.is_closed()
    owner(first, "user", "add", "new")
    first.kill()
    second.kill()
    stale.start()

    # The requests wait side by side.
    waiting = [Client(stale, "app")]
    waiting[0].send_fetch()
    for mechanism, message in ("PLAIN", f"\0eve\0{PASSWORD}"), ("SCRAM-SHA-512", "n,,n=new,r=x"):
        waiting.append(Client(stale))
        waiting[-1].ask("SaslHandshake", 1, {"Mechanism": mechanism})
        waiting[-1].send("SaslAuthenticate", 1, {"AuthBytes": message})
    assert registry_status(stale, basic("eve")) == 503
    assert all(client.is_closed() for client in waiting)
    wait_log(stale, "wellhead.auth.allow.stale.metadata")
    assert "eve" in owner(stale, "user", "list").split()

    stale.kill()
    stale.args += options("wellhead.auth.allow.stale.metadata=true")
    stale.start()
    eve = Client(stale, "eve")
    first.start()
    second.start()
    assert until(lambda: (r := Client(first).plain("new")) != CLOSED and r, 60)["ErrorCode"] == 0
    assert eve.is_closed()
    assert Client(stale).plain("eve")["ErrorCode"] == AUTHENTICATION_FAILED


def test_a_session_ends_with_its_oauth_token(start: Start) -> None:
    node = start()
    owner(node, "acl", "grant", "ann", "read", "t")
    assert 0 < Client(node).bearer(-5) <= 595_000, "a token within the clock skew ends too"
    renewed, waiting, expired = Client(node), Client(node), Client(node)
    renewed.bearer(4)
    assert 500_000 < renewed.bearer(600) <= 600_000
    waiting.bearer(4)
    waiting.send_fetch(offset=1, wait_ms=600_000)
    assert 0 < expired.bearer(4) <= 4_000
    until(lambda: not expired.is_served())
    owner(node, "produce", "t")
    assert not waiting.fetched()["Records"]
    assert renewed.fetch()["Records"]


def test_deleting_a_user_ends_its_connections_and_tokens(start: Start) -> None:
    node = start()
    owner(node, "user", "add", "eve")
    owner(node, "acl", "grant", "eve", "read", "t")
    eve, app, delegate, app_delegate = (Client(node, u) for u in ("eve", "app", None, None))
    issued, other = (c.ask("CreateDelegationToken", 1, {}) for c in (eve, app))
    assert 0 < delegate.delegate(issued)["SessionLifetimeMs"] <= 86_400_000
    app_delegate.delegate(other)
    owner(node, "user", "add", "eve")
    assert eve.is_served() and delegate.is_served(), "a password change closes nothing"

    eve.send_fetch(offset=1, wait_ms=600_000)
    send_proof = Client(node).scram("eve")
    owner(node, "user", "delete", "eve")
    owner(node, "user", "add", "eve", stdin="another")
    assert eve.is_closed() and delegate.is_closed()
    assert "User:eve" not in owner(node, "acl", "list")
    assert send_proof()["ErrorCode"] == AUTHENTICATION_FAILED
    assert Client(node).delegate(issued)["ErrorCode"] == AUTHENTICATION_FAILED

    assert app_delegate.is_served()
    app.ask("ExpireDelegationToken", 1, {"Hmac": other["Hmac"], "ExpiryTimePeriodMs": -1})
    assert app_delegate.is_closed()


def test_sessions_can_be_kept_open(start: Start) -> None:
    node = start("wellhead.auth.close.invalid.sessions=false")
    assert Client(node).bearer(60) == 0
    owner(node, "user", "add", "eve")
    eve = Client(node, "eve")
    owner(node, "user", "delete", "eve")
    assert eve.is_served()


def test_scram_accepts_the_nonce_of_older_librdkafka(start: Start) -> None:
    node = start()
    owner(node, "user", "add", "ann")
    assert Client(node).scram("ann", nonce_prefix="nonce")()["ErrorCode"] == 0
    assert Client(node).scram("ann", nonce_prefix="other")()["ErrorCode"] == AUTHENTICATION_FAILED

    # Only the owner may use a mechanism that is not enabled.
    client = Client(node)
    client.ask("ApiVersions", 3, {"ClientSoftwareName": "wellhead", "ClientSoftwareVersion": "1"})
    assert "not enabled" in client.sasl("SCRAM-SHA-512", "n,,n=ann,r=x")["ErrorMessage"]


def test_a_certificate_must_match_a_rule_and_stay_valid(tmp_path: Path) -> None:
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    pkcs8 = serialization.PrivateFormat.PKCS8
    key_pem = key.private_bytes(pem, pkcs8, serialization.NoEncryption())

    def issue(subject: str, lifetime_s: int = 3600) -> bytes:
        now, name = datetime.now(timezone.utc), x509.Name.from_rfc4514_string
        period = now - timedelta(hours=1), now + timedelta(seconds=lifetime_s)
        built = x509.CertificateBuilder(name("CN=ca"), name(subject), key.public_key(), 1, *period)
        built = built.add_extension(x509.BasicConstraints(subject == "CN=ca", None), critical=True)
        return built.sign(key, hashes.SHA256()).public_bytes(pem)

    def connect(certificate: bytes) -> Client:
        (tmp_path / "client.pem").write_bytes(key_pem + certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(node.data / "tls-authority.pem")
        context.load_cert_chain(tmp_path / "client.pem")
        client, plain = Client(node), socket.create_connection(("127.0.0.1", node.port), 20)
        client.socket = context.wrap_socket(plain, server_hostname="127.0.0.1")
        return client

    (tmp_path / "ca.pem").write_bytes(issue("CN=ca"))
    properties = options(
        "ssl.client.auth=required",
        f"ssl.truststore.location={tmp_path}/ca.pem",
        "ssl.principal.mapping.rules=RULE:^CN=(.*?),OU=Services$/$1/",
    )
    node = Server(tmp_path / "data", ["--tls", *properties])
    try:
        assert connect(issue("CN=visitor,OU=Laptops")).is_closed()
        wait_log(node, 'matches the certificate subject "CN=visitor,OU=Laptops"')
        valid, expiring = (connect(issue("CN=billing,OU=Services", s)) for s in (3600, 4))
        until(lambda: not expiring.is_served())
        wait_log(node, 'the session of "User:billing" has expired')
        assert valid.is_served()
    finally:
        node.stop()


def test_a_deny_applies_however_the_client_is_spelled(start: Start) -> None:
    node = start()
    owner(node, "user", "add", "team:eve")
    owner(node, "acl", "grant", "*", "read", "t")
    eve, app, root = (Client(node, user) for user in ("team:eve", "app", "root"))
    eve.send_fetch(offset=1, wait_ms=600_000)
    owner(node, "acl", "grant", "team:eve", "read", "t", "--deny")
    owner(node, "produce", "t")
    assert eve.fetched()["ErrorCode"] == DENIED
    assert "User:team:eve" in owner(node, "acl", "list", "team:eve")
    owner(node, "acl", "revoke", "team:eve")
    assert eve.fetch()["Records"]
    assert "Write User:eve" in owner(node, "acl", "grant", "user:eve", "read", "t", check=False)

    deny = {"ResourceType": 2, "ResourceName": "t", "Operation": 3, "PermissionType": 2}
    for host, code in ("localhost", 0), ("0:0:0:0:0:ffff:7f00:1", DENIED):
        root.ask("CreateAcls", 1, {"Creations": [deny | {"Principal": "User:app", "Host": host}]})
        assert app.fetch()["ErrorCode"] == code
    wait_log(node, 'from "localhost" matches no client')

    owner(node, "acl", "grant", "app", "describe", "missing")
    deleted = app.ask("DeleteTopics", 3, {"TopicNames": ["t", "missing", "hidden"]})["Responses"]
    assert [topic["ErrorCode"] for topic in deleted] == [DENIED, UNKNOWN_TOPIC, DENIED]


def test_denials_and_changes_are_logged(start: Start, tmp_path: Path) -> None:
    audit = tmp_path / "audit.jsonl"
    node = start(f"wellhead.audit.log.file={audit}")

    def events(name: str) -> list[dict]:
        return [e for e in map(json.loads, audit.read_text().splitlines()) if e["event"] == name]

    owner(node, "user", "add", "boss", "--admin")
    app = Client(node, "app")
    assert app.is_served() and app.ask("ListGroups", 0, {})["ErrorCode"] == 0
    assert not events("denied"), "a filtered listing is not a denial"
    assert app.fetch()["ErrorCode"] == DENIED
    wait_log(node, 'denied READ on TOPIC "t" to "User:app" from 127.0.0.1')
    assert [(e["principal"], e["resource"]) for e in events("denied")] == [("User:app", "t")]
    Client(node).plain("nobody")
    assert "nobody" in events("authentication_failed")[0]["reason"]
    assert events("authenticated")[-1]["principal"] == "User:app"

    app.ask("Metadata", 1, {"Topics": [{"Name": f"\nforged{i}"} for i in range(5_000)]})
    owner(node, "acl", "revoke", "boss")
    log = node.log_path.read_text()
    assert 0 < log.count("forged") < 500 and "\nforged" not in log
    assert len(events("denied")) + sum(
        json.loads(line).get("suppressed", 0) for line in audit.read_text().splitlines()
    ) == 5_001
    for name in "acl_created", "acl_deleted":
        assert [e["change"]["principal"] for e in events(name)] == ["User:boss"] * 5
    assert events("password_set")[0]["principal"] == "Operator:node"
    assert PASSWORD not in log + audit.read_text()

    audit.rename(tmp_path / "rotated")
    until(lambda: Client(node, "app") and audit.exists())
    unwritable = options(f"wellhead.audit.log.file={tmp_path}")
    assert "wellhead.audit.log.file" in Server.refused(tmp_path / "other", unwritable)


def test_the_registry_accepts_the_brokers_credentials(start: Start) -> None:
    node = start("registry.listeners=127.0.0.1:0")
    valid = f"Bearer {token(600)}"
    assert [registry_status(node, h) for h in (valid, basic("app"))] == [403, 403]
    for header in f"Bearer {token(-700)}", basic("wellhead-owner"), "Digest x":
        assert registry_status(node, header) == 401
    owner(node, "acl", "grant", "app", "read", "_schemas")
    assert [registry_status(node, h) for h in (valid, basic("app"))] == [403, 200]
    owner(node, "acl", "grant", "ann", "read", "_schemas")
    assert registry_status(node, valid) == 200


def test_a_node_without_acls_tells_how_to_let_users_in(tmp_path: Path) -> None:
    node = Server(tmp_path / "data", ["--sasl"])
    try:
        assert "No ACL names ann" in owner(node, "user", "add", "ann")
        node.stop()
        node.start()
        wait_log(node, "all users are denied. Create an administrator")
        assert Client(node, "ann").fetch()["ErrorCode"] == DENIED
        owner(node, "user", "add", "ann", "--admin")
        Client(node, "ann").create_topic("t", 1)
    finally:
        node.stop()


def test_byte_rates_hold_across_connections(start: Start) -> None:
    node = start()
    owner(node, "acl", "grant", "app", "all", "t")
    batch = Client(node, "root").fetch()["Records"]
    set_quota(node, "producer_byte_rate", 8_000)
    began = time.monotonic()
    assert [Client(node, "app").produce(batch, 60_000)["ErrorCode"] for _ in range(3)] == [0] * 3
    assert 2 * len(batch) <= 8_000 * (time.monotonic() - began + 1)

    set_quota(node, "producer_byte_rate", 1)
    Client(node, "app").produce(batch, 0)
    rejected = Client(node, "app").produce(batch, 0)
    assert rejected["ErrorCode"] == TIMED_OUT and rejected["ThrottleTimeMs"] > 0

    set_quota(node, "consumer_byte_rate", 1)
    fetches = [Client(node, "app").fetch() for _ in range(3)]
    assert [f["Records"] for f in fetches] == [batch, b"", b""]
    assert all(f["ThrottleTimeMs"] > 0 for f in fetches)
    assert len(Client(node, "root").fetch()["Records"]) > len(batch)


def test_request_time_holds_across_connections(start: Start) -> None:
    node = start()
    first, second = Client(node, "app"), Client(node, "app")
    set_quota(node, "request_percentage", 1e-7)
    assert first.is_served()
    second.socket.settimeout(0.5)
    with pytest.raises(TimeoutError):
        second.is_served()
    assert Client(node, "root").is_served()
    node.kill()


def test_mutations_wait_on_whichever_node_receives_them(cluster: list[Server]) -> None:
    for i, node in enumerate(cluster):
        set_quota(node, "controller_mutation_rate", 10)
        began = time.monotonic()
        assert Client(node, "app").create_topic(f"large{i}", 20)["ThrottleTimeMs"] > 0
        Client(node, "app").create_topic(f"small{i}", 1)
        assert time.monotonic() - began >= 0.99, "a lower bound, which a slow machine also meets"


def test_secrets_reach_no_log_or_response(tmp_path: Path) -> None:
    file, url = tmp_path / "server.properties", "sasl.oauthbearer.jwks.endpoint.url"
    secrets = {
        "ssl.keystore.password": PASSWORD,
        "listener.name.x.plain.sasl.jaas.config": f'M required user_ann="{PASSWORD}";',
        "confluent.license": PASSWORD,
        url: f"https://ann:{PASSWORD}@provider.invalid/keys",
    }
    file.write_text("".join(f"{name}=old\n{name}={value}\n" for name, value in secrets.items()))
    node = Server(tmp_path / "data", ["--config", str(file)])
    try:
        request = {"Resources": [{"ResourceType": 4, "ResourceName": "1"}], "IncludeSynonyms": True}
        described = str(Client(node).ask("DescribeConfigs", 3, request))
    finally:
        node.stop()
    log = node.log_path.read_text()
    assert url in described and log.count("[hidden]") == 4 and PASSWORD not in described + log

    for mistake in (
        f'ssl.key.password="{PASSWORD}"',
        f"ssl.key.pasword=a #{PASSWORD}",
        f"ssl.key.password=\\u{PASSWORD}",
        f"ssl.keystore.key=first line\n{PASSWORD}",
    ):
        file.write_text(mistake)
        message = Server.refused(tmp_path / "data", ["--config", str(file)])
        assert ", line " in message and PASSWORD[:4] not in message
