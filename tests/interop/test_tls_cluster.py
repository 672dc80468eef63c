"""The secure set-up seen from another host: generated certificates, refusals and rotation."""

import hmac
import json
import re
import shutil
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from conftest import WELLHEAD, Server, until
from containers import Container, Network
from test_deployment import assert_replicated, fill

SECURE = "--listen 0.0.0.0:9092 --tls --sasl"
OPEN = "--listen 0.0.0.0:9092 --allow-unauthenticated"
CA = "tls-authority.pem"
LIBRDKAFKA = """import json, sys, confluent_kafka
producer, errors = confluent_kafka.Producer(json.loads(sys.argv[1])), []
for partition in producer.list_topics("spread", 30).topics["spread"].partitions:
    producer.produce("spread", b"x", partition=partition, on_delivery=lambda e, _: errors.append(e))
assert producer.flush(30) == 0 and errors == [None] * 4, errors"""


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    network = Network(tmp_path)
    # SCRAM takes seconds in a debug build on a busy machine.
    network.query_timeout = "15"
    yield network
    network.close()


def host(network: Network, name: str, args: str, token: str = "") -> Container:
    command = ["serve", "--data=/data", *args.split()]
    mounts = {"/data": network.home / name}
    env = {"WELLHEAD_TOKEN": token, "WELLHEAD_LOG": "warn,wellhead_broker=info,openraft=off"}
    node = Container(network, name, command, env, mounts)
    network.publish(network.containers)
    return node


def data(node: Container) -> Path:
    return node.mounts["/data"]


def logs(node: Container, text: str) -> None:
    until(lambda: text in node.log.read_text(), 60)


def start(*nodes: Container, ready: str = "listens on") -> None:
    """Starts or restarts the nodes."""
    for node in nodes:
        node.kill()
        node.log.write_text("")
        node.start()
    for node in nodes:
        logs(node, ready)


def as_owner(node: Container, line: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    args = [*line.split(), "--data", data(node), "-b", "127.0.0.1:9092"]
    return node.run(WELLHEAD, *args, input=stdin)


def set_up_client(node: Container) -> dict[str, str]:
    """Adds a user, and returns the settings that the node has printed."""
    as_owner(node, "user add ann --admin", "secret\n").check_returncode()
    logs(node, "sasl.mechanism=")
    names = "security.protocol|bootstrap.servers|ssl.ca.location|sasl.mechanism"
    printed = rf"(?m)^(?:clients need| ) ({names})=([^\s,]+)"
    settings = dict(re.findall(printed, node.log.read_text()))
    settings["ssl.ca.location"] = shutil.copy(settings["ssl.ca.location"], node.network.home)
    settings |= {"sasl.username": "ann", "sasl.password": "secret"}
    node.network.client_args = [f"-X{name}={value}" for name, value in settings.items()]
    return settings


def produce_to_every_node(network: Network, settings: dict[str, str]) -> None:
    network.wellhead(settings["bootstrap.servers"], "topic create spread -p 4")
    done = network.run(sys.executable, "-c", LIBRDKAFKA, json.dumps(settings))
    assert done.returncode == 0, done


def cluster(network: Network, args: str = SECURE) -> list[Container]:
    token = network.wellhead("a:9092", "cluster token --new")
    nodes = [host(network, name, f"{args} --join a,b,c", token) for name in "abc"]
    start(*nodes, ready="takes part in cluster")
    return nodes


def test_one_node(network: Network) -> None:
    node = host(network, "kafka.example", f"{SECURE} --tls-name kafka.example")
    start(node)
    assert data(node).stat().st_mode & 0o777 == 0o700
    assert "WARN" not in node.log.read_text()
    produce_to_every_node(network, set_up_client(node))
    node.move(7)
    network.publish([node])
    logs(node, node.address)
    network.wellhead("kafka.example:9092", "produce spread", "moved while running\n")
    node.move(8)
    start(node)
    network.wellhead(f"{node.address}:9092", "produce spread", "moved and restarted\n")


def test_three_nodes_share_a_ca_that_outlives_the_founder(network: Network) -> None:
    a, b, c = cluster(network)
    settings = set_up_client(c)
    fill(network, "b:9092", "--replication-factor 3")
    a.kill()
    shutil.rmtree(data(a))
    start(a, ready="takes part in cluster")
    assert_replicated(network, "a:9092")
    d = host(network, "d", f"{SECURE} --join a", a.env["WELLHEAD_TOKEN"])
    start(d, ready="takes part in cluster")
    produce_to_every_node(network, settings)
    trusted = network.home / CA
    assert {(data(node) / CA).read_text() for node in (a, b, c, d)} == {trusted.read_text()}

    new = network.home / "new-ca"
    network.wellhead("a:9092", f"cluster new-ca {new}")
    shutil.copy(new / CA, trusted)
    for node in (a, b, c, d):
        shutil.copytree(new, data(node), dirs_exist_ok=True)
    for node in (a, b, c, d):
        until(lambda node=node: network.query(f"{node.address}:9092", "topic list"), 60)


def test_a_plaintext_cluster_that_enables_tls_agrees_on_a_ca(network: Network) -> None:
    nodes = cluster(network, OPEN)
    fill(network, "a:9092", "--replication-factor 3")
    for node in nodes:
        node.kill()
        node.args += ["--tls", "--sasl"]
    start(*nodes, ready="takes part in cluster")
    assert len({(data(node) / CA).read_text() for node in nodes}) == 1
    set_up_client(nodes[0])
    assert_replicated(network, "b:9092")


def test_rotation_with_a_node_down(network: Network) -> None:
    a, b, c = cluster(network)
    set_up_client(a)
    fill(network, "a:9092", "--replication-factor 3")
    old = a.env["WELLHEAD_TOKEN"]
    c.kill()
    assert "--skip 3" in as_owner(b, "cluster token --rotate").stderr
    assert "majority" in as_owner(b, "cluster token --rotate --skip 1,3").stderr
    assert as_owner(a, "cluster token").stdout == old
    tokens = [as_owner(node, "cluster token --rotate --skip 3").stdout for node in (a, b)]
    assert len({old, "", *tokens}) == 4 and as_owner(a, "cluster token").stdout == tokens[1]

    start(c, ready="another cluster secret")
    c.env["WELLHEAD_TOKEN"] = tokens[1]
    start(c, ready="takes part in cluster")
    start(a, ready="from before a rotation")
    assert_replicated(network, "a:9092")
    d = host(network, "d", f"{SECURE} --join b", old)
    start(d, ready="another cluster secret")
    d.env["WELLHEAD_TOKEN"] = tokens[1]
    start(d, ready="takes part in cluster")
    network.wellhead(f"{d.address}:9092", "produce orders", "the CA is unchanged\n")


@pytest.mark.parametrize("flag", ["", "--tls"])
def test_an_interrupted_rotation_survives_restarts_and_resumes(network: Network, flag: str) -> None:
    a, b, c = nodes = cluster(network, f"{OPEN} {flag}")
    if flag:
        network.client_args = ["-Xsecurity.protocol=SSL", f"-Xssl.ca.location={data(a) / CA}"]
    fill(network, "a:9092", "--replication-factor 3")
    staged = "cluster.secret.rotation"
    (data(c) / staged).mkdir()
    assert "run the command again" in as_owner(a, "cluster token --rotate").stderr
    (data(c) / staged).rmdir()
    assert "run this command on that node" in as_owner(c, "cluster token --rotate").stderr

    # As after a crash in the second phase: only the first node uses the new secret.
    for node in nodes:
        node.kill()
    shutil.copy(data(a) / staged, data(c))
    (data(a) / "cluster.secret").write_text((data(a) / staged).read_text().split()[-1])
    new = as_owner(a, "cluster token").stdout
    start(*nodes, ready="takes part in cluster")
    assert "is unfinished" in b.log.read_text()
    assert as_owner(c, "cluster token --rotate").stdout == new != a.env["WELLHEAD_TOKEN"]
    assert not any((data(node) / staged).exists() for node in nodes)
    assert_replicated(network, "a:9092")
    network.wellhead("a:9092", "produce orders", "replicated with the new secret\n")


def test_rotation_closes_the_owners_connections_but_not_a_users(tmp_path: Path) -> None:
    def call(connection: socket.socket, key: int, version: int, body: bytes) -> bytes:
        connection.sendall(struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body)
        size = connection.recv(4, socket.MSG_WAITALL)
        return size and connection.recv(int.from_bytes(size, "big"), socket.MSG_WAITALL)[4:]

    def log_in(connection: socket.socket, user: str, password: str) -> bool:
        call(connection, 17, 1, b"\0\5PLAIN")
        message = f"\0{user}\0{password}".encode()
        return call(connection, 36, 0, struct.pack(">i", len(message)) + message)[:2] == b"\0\0"

    node = Server(tmp_path / "data", ["--sasl"])
    try:
        where = ["--data", node.data, "-b", node.address]
        subprocess.run([WELLHEAD, "user", "add", "ann", *where], input=b"secret\n", check=True)
        secret = bytes.fromhex((node.data / "cluster.secret").read_text().split()[-1])
        password = hmac.digest(secret, b"wellhead key owner", "sha256").hex()
        connect = partial(socket.create_connection, ("127.0.0.1", node.port), 60)
        with connect() as owner, connect() as user:
            assert log_in(owner, "wellhead-owner", password) and log_in(user, "ann", "secret")
            subprocess.run([WELLHEAD, "cluster", "token", "--rotate", *where], check=True)
            assert call(user, 3, 1, bytes(4)) and not call(owner, 3, 1, bytes(4))
        with connect() as late:
            assert not log_in(late, "wellhead-owner", password)
        subprocess.run([WELLHEAD, "user", "list", *where], check=True)
    finally:
        node.stop()


NAMED = "-clistener.security.protocol.map=OUTSIDE:PLAINTEXT --listen OUTSIDE://0.0.0.0:9092"
MUTUAL = "--listen :9092 --tls --registry :8081 -cssl.truststore.location=/data/tls.pem"
EXPOSED = {
    "--listen 0.0.0.0:9092": ["9092"],
    "--listen 0.0.0.0:9092 --tls": ["9092"],
    NAMED: ["9092"],
    f"{NAMED},0.0.0.0:9093 --tls --sasl": ["9092"],
    "--listen 127.0.0.1:9092 --registry 0.0.0.0:8081 --admin 127.0.0.1:9644": ["8081"],
    f"{SECURE} --registry 0.0.0.0:8081 --admin 0.0.0.0:9644": [],
    "--listen 127.0.0.1:9092 --admin 0.0.0.0:9644 --ingest :8080": ["8080", "9644"],
    f"{SECURE} -cadvertised.listeners=PLAINTEXT://kafka.example:9092": [],
    f"{MUTUAL} -cssl.client.auth=requested": ["9092", "8081"],
    f"{MUTUAL} -cssl.client.auth=required": [],
}


def test_every_unauthenticated_listener_is_refused_unless_allowed(network: Network) -> None:
    for number, (args, ports) in enumerate(EXPOSED.items()):
        node = host(network, f"n{number}", args)
        if ports:
            start(node, ready="--allow-unauthenticated")
            assert node.process.wait(60) == 1
            assert re.findall(r":(\d+) can be reached", node.log.read_text()) == ports, args
            node.args.append("--allow-unauthenticated")
        start(node)
        assert "does not cover" not in node.log.read_text()
    node = host(network, "ineffective", f"{NAMED} --tls --sasl")
    start(node, ready="--tls has no effect")
    assert node.process.wait(60) != 0


@pytest.mark.parametrize(
    "args",
    [
        "--sasl --tls -csasl.enabled.mechanisms=OAUTHBEARER",
        "--sasl -csasl.enabled.mechanisms=OAUTHBEARER",
        "--sasl -csasl.enabled.mechanisms=PLAIN -cmetadata.log.dir=metadata",
        "--tls -cssl.client.auth=required -cssl.truststore.location=wellhead-data/tls.pem",
    ],
)
def test_the_owner_gets_in_whatever_clients_need(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, args: str
) -> None:
    monkeypatch.chdir(tmp_path)
    key = {"kty": "RSA", "kid": "unused", "e": "AQAB", "n": "_" * 341 + "w"}
    Path("jwks").write_text(json.dumps({"keys": [key]}))
    oauth = [f"jwks.endpoint.url=file://{tmp_path}/jwks", "expected.audience=kafka"]
    oauth = [f"-csasl.oauthbearer.{setting}" for setting in oauth]
    node = Server(tmp_path / "wellhead-data", [*args.split(), *oauth])
    try:
        for line in ("topic create orders", "acl grant ann read orders", "topic create more"):
            subprocess.run([WELLHEAD, *line.split(), "-b", node.address], check=True, timeout=60)
    finally:
        node.stop()


def test_the_directory_of_a_stopped_node_does_not_apply_to_its_successor(tmp_path: Path) -> None:
    stopped = Server(tmp_path / "wellhead-data", ["--sasl", "--tls"])
    successor = Server(tmp_path / "other")
    successor.stop()
    stopped.stop()
    successor.port = stopped.port
    successor.start()
    try:
        for line in ("topic create orders", "topic list"):
            command = [WELLHEAD, *line.split(), "-b", successor.address]
            subprocess.run(command, cwd=tmp_path, check=True, timeout=120)
    finally:
        successor.stop()
