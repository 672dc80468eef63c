"""HTTP ingest and stored queries for a user who has a client certificate or an OAuth token."""

import http.client
import json
import re
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from conftest import WELLHEAD, Server, until
from joserfc import jwt
from joserfc.jwk import RSAKey
from test_tls_certificates import CA, issue
from test_tokens import Provider

SCRIPT = "CREATE STREAM t (n int); CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM t"


class Node:
    """A node with ACLs in the current directory, where the command is its owner by default."""

    def __init__(self, *args: str) -> None:
        common = ["--tls", "--ingest", "127.0.0.1:0"]
        self.server = Server(Path("wellhead-data").absolute(), [*common, *args])
        self.ca = self.server.data / "tls-authority.pem"

    def close(self) -> None:
        self.server.stop()

    def run(self, *args: str) -> str:
        command = [WELLHEAD, "-b", self.server.address, *args]
        done = subprocess.run(command, capture_output=True, text=True, timeout=90)
        assert done.returncode == 0, done
        return done.stdout

    def sql(self, script: str, *options: str) -> str:
        return self.run("shell", "--json", "-c", script, *options)

    def post(self, certificate: str = "", token: str = "") -> int:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.ca)
        if certificate:
            context.load_cert_chain(f"{certificate}.crt", f"{certificate}.key")
        headers = {"Content-Type": "application/x-ndjson"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        log = self.server.log_path
        address = until(lambda: re.search(r"https://(127\.0\.0\.1:\d+)", log.read_text()))[1]
        with closing(http.client.HTTPSConnection(address, timeout=60, context=context)) as client:
            client.request("POST", "/topics/t", '{"n": 1}', headers)
            return client.getresponse().status


def check_pipeline(node: Node, user: str, post: Callable[[], int], *properties: str) -> None:
    """Only the user's authorized requests are counted, and one ACL revokes the query."""

    def grant() -> None:
        node.run("acl", "grant", user, "all", "t*")
        node.run("acl", "grant", user, "create", "cluster")

    assert post() == 403
    grant()
    assert post() == 200
    node.sql(SCRIPT, f"-Xssl.ca.location={node.ca}", *(f"-X{p}" for p in properties))
    assert json.loads(node.sql("SHOW QUERIES"))["owner"] == f"User:{user}"
    assert json.loads(node.sql("SELECT n FROM total")) == {"n": 1}

    node.run("acl", "grant", user, "create", "cluster", "--deny")
    until(lambda: json.loads(node.sql("SHOW QUERIES"))["state"] == "failed")
    assert "on CLUSTER" in node.sql("SHOW QUERIES") and post() == 200
    node.run("acl", "revoke", user)
    assert post() == 403
    grant()
    node.sql("RESUME total")
    assert json.loads(node.sql("SELECT n FROM total")) == {"n": 2}


def test_client_certificates(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    issue("root", "", CA)
    for name, issuer in [("ann", "root"), ("bob", "root"), ("untrusted", "")]:
        issue(name, issuer, "extendedKeyUsage=clientAuth")
    with closing(Node("-cssl.client.auth=required", "-cssl.truststore.location=root.crt")) as node:
        for certificate in ("", "untrusted"):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                node.post(certificate)
        files = ["ssl.certificate.location=ann.crt", "ssl.key.location=ann.key"]
        check_pipeline(node, "CN=ann", lambda: node.post("ann"), "security.protocol=SSL", *files)
        assert node.post("bob") == 403


def test_oauth_tokens(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    provider = Provider(tmp_path)

    def token(key: RSAKey = provider.key, **claims: object) -> str:
        usual = {"sub": "ann", "aud": "events", "exp": int(time.time()) + 3600}
        return jwt.encode({"alg": "RS256", "kid": provider.key.kid}, usual | claims, key)

    with ExitStack() as stack:
        stack.callback(provider.stop)
        jaas = f'OAuthBearerLoginModule required ssl.truststore.location="{provider.certificate}";'
        node = Node(
            "--sasl",
            "-csasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-512",
            f"-csasl.oauthbearer.jwks.endpoint.url={provider.url('keys/')}",
            "-csasl.oauthbearer.expected.audience=events",
            f"-clistener.name.sasl_ssl.oauthbearer.sasl.jaas.config={jaas}",
        )
        stack.callback(node.close)
        Path("token").write_text(token())
        sasl = ["security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER"]
        sasl.append(f"sasl.oauthbearer.token.endpoint.url=file:{tmp_path}/token")
        check_pipeline(node, "ann", lambda: node.post(token=token()), *sasl)
        assert node.post(token=token(sub="bob")) == 403
        for invalid in ("", token(exp=1), token(aud="other"), token(RSAKey.generate_key(2048))):
            assert node.post(token=invalid) == 401
        assert json.loads(node.sql("SELECT n FROM total")) == {"n": 2}
