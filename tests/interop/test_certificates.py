"""A node where nobody logs in, and a client is who its certificate says."""

import http.client
import re
import socket
import ssl
import struct
import subprocess

import pytest
from conftest import WELLHEAD, Server, until

NODES = "nodes.wellhead.internal"
# Metadata v1, of all topics.
REQUEST = struct.pack(">ihhihi", 14, 3, 1, 7, -1, -1)


def run(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """It lets Ann in, whose certificate another node has made for itself."""
    home = tmp_path_factory.mktemp("certificates")
    Server(home / "client", ["--tls"]).stop()
    asks = ["ssl.client.auth=required", f"ssl.truststore.location={home}/client/tls-authority.pem"]
    asks += ["ssl.principal.mapping.rules=RULE:^CN=.*$/ann/"]
    node = Server(home / "d", ["--tls", "--registry", "127.0.0.1:0", *(f"-c{p}" for p in asks)])
    node.identity = home / "client/tls.pem"
    try:
        run(WELLHEAD, "cluster", "token", "--data", node.data)
        yield node
    finally:
        node.stop()


def context(identity=None):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.check_hostname, made.verify_mode = False, ssl.CERT_NONE
    if identity:
        made.load_cert_chain(identity)
    return made


def answered(node, name, identity=None):
    with socket.create_connection(("127.0.0.1", node.port), 60) as plain:
        try:
            with context(identity).wrap_socket(plain, server_hostname=name) as connection:
                connection.sendall(REQUEST)
                return connection.recv(4) != b""
        except (ssl.SSLError, ConnectionError):
            return False


def test_the_name_of_the_nodes_is_no_way_past_the_certificate(node):
    assert answered(node, "localhost", node.identity)
    assert not answered(node, "localhost")
    assert not answered(node, NODES)
    assert not answered(node, NODES, node.identity)


def test_the_registry_goes_by_the_rights_of_the_certificates_user(node):
    said = re.compile(r"https://127.0.0.1:(\d+) is a schema registry")
    port = int(until(lambda: said.search(node.log_path.read_text()))[1])

    def status(method, path, body=None):
        tls = context(node.identity)
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=60, context=tls)
        try:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            return connection.getresponse().status
        finally:
            connection.close()

    def statuses():
        return status("GET", "/subjects"), status("PUT", "/config", '{"compatibility": "FULL"}')

    # The owner has no certificate, and its first entry does not lock it out.
    for who, what, allowed in [
        ("bob", "write", (403, 403)),
        ("ann", "read", (200, 403)),
        ("ann", "write", (200, 200)),
    ]:
        run(
            WELLHEAD, "acl", "grant", who, what, "_schemas", "--data", node.data, "-b", node.address
        )
        assert statuses() == allowed, (who, what)
