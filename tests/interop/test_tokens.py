"""Programs that log in with tokens of an identity provider, which they and the broker ask by themselves."""

import base64
import json
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest
from conftest import WELLHEAD, Server, need
from joserfc import jwt
from joserfc.jwk import KeySet, RSAKey
from jvm import Jvm

HOST = "127.0.0.1"


class Provider:
    """Gives tokens for the name `billing` and its secret, by http and by https, and tells its keys."""

    def __init__(self, folder):
        self.key = RSAKey.generate_key(2048, {"kid": "one", "use": "sig", "alg": "RS256"})
        self.asked, provider = [], self

        class Answers(BaseHTTPRequestHandler):
            def log_message(self, *_): ...

            def answer(self, status, said):
                body = json.dumps(said).encode()
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def do_GET(self):
                self.answer(200, KeySet([provider.key]).as_dict(private=False))

            def do_POST(self):
                form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
                provider.asked.append(form)
                login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
                if login != "billing:the secret" or form.get("grant_type") != ["client_credentials"]:
                    return self.answer(401, {"error": "invalid_client", "error_description": "who is that?"})
                now = int(time.time())
                claims = {"sub": "billing", "aud": "events", "iat": now, "exp": now + 3600, "scope": " ".join(form.get("scope", []))}
                token = jwt.encode({"alg": "RS256", "kid": "one"}, claims, provider.key)
                return self.answer(200, {"access_token": token, "token_type": "Bearer", "expires_in": 3600})

        self.certificate = folder / "provider.pem"
        key = folder / "provider.key"
        openssl = [need("openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", self.certificate]
        subprocess.run([*openssl, "-subj", "/CN=provider", "-addext", f"subjectAltName=IP:{HOST}", "-days", "2"], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        self.servers = {scheme: ThreadingHTTPServer((HOST, 0), Answers) for scheme in ("http", "https")}
        self.servers["https"].socket = context.wrap_socket(self.servers["https"].socket, server_side=True)
        for s in self.servers.values():
            threading.Thread(target=s.serve_forever, daemon=True).start()

    def url(self, path, scheme="https"):
        return f"{scheme}://{HOST}:{self.servers[scheme].server_port}/{path}"

    def stop(self):
        for s in self.servers.values():
            s.shutdown()
            s.server_close()


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    p = Provider(tmp_path_factory.mktemp("provider"))
    yield p
    p.stop()


@pytest.fixture(scope="module")
def broker(tmp_path_factory, provider):
    properties = {
        "sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": provider.url("keys"), "sasl.oauthbearer.expected.audience": "events",
        "allow.everyone.if.no.acl.found": "true",
    }
    with pytest.MonkeyPatch.context() as m:
        m.setenv("SSL_CERT_FILE", str(provider.certificate))
        s = Server(tmp_path_factory.mktemp("tokens") / "data", [x for k, v in properties.items() for x in ("-c", f"{k}={v}")], scheme="SASL_PLAINTEXT://")
    yield s
    assert s.process.poll() is None, s.log_path.read_text()[-2000:]
    s.stop()


def properties(broker, provider, secret="the secret"):
    return {
        "bootstrap.servers": broker.address, "security.protocol": "sasl_plaintext", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.method": "oidc",
        "sasl.oauthbearer.token.endpoint.url": provider.url("token"), "sasl.oauthbearer.client.id": "billing", "sasl.oauthbearer.client.secret": secret,
        "sasl.oauthbearer.scope": "read write", "https.ca.location": str(provider.certificate),
    }


@pytest.mark.parametrize("module", ["confluent_kafka", "wellhead"])
def test_confluent_and_ours_in_python(broker, provider, module):
    ck, errors = __import__(module), []
    p = ck.Producer({**properties(broker, provider), "error_cb": errors.append, "log_level": 0})
    p.produce("t", module, on_delivery=lambda e, m: errors.append(e) if e else None)
    assert p.flush(30) == 0 and not errors, errors
    assert provider.asked[-1]["scope"] == ["read write"]


def test_a_refusal_is_told_with_the_providers_words(broker, provider):
    import wellhead as wh

    errors = []
    p = wh.Producer({**properties(broker, provider, secret="wrong"), "error_cb": errors.append})
    end = time.monotonic() + 30
    while not any("invalid_client: who is that?" in e.str() for e in errors):
        p.poll(0.1)
        assert time.monotonic() < end, errors
    p.close()


def test_the_command(broker, provider, tmp_path):
    path = tmp_path / "client.properties"
    path.write_text("".join(f"{k}={v}\n" for k, v in properties(broker, provider).items()))
    r = subprocess.run([WELLHEAD, "topic", "list", "-F", path, "-b", broker.address], capture_output=True, text=True, timeout=60)
    assert r.returncode == 0, r.stderr


def test_java(broker, provider, tmp_path, monkeypatch):
    """With the properties that Kafka's manual gives for client credentials."""
    url = provider.url("token", "http")
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")
    path = tmp_path / "client.properties"
    path.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"
        "sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\n"
        f"sasl.oauthbearer.token.endpoint.url={url}\n"
        "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
        ' clientId="billing" clientSecret="the secret" scope="read";\n'
    )
    java = Jvm(tmp_path / "java.log")
    try:
        tool = "org.apache.kafka.tools.ConsoleProducer"
        sent = java.call(tool, "--bootstrap-server", broker.address, "--topic", "java", "--command-config", path, stdin="1\n")
        assert sent.code == 0 and "ERROR" not in sent.err, sent
    finally:
        java.stop()
    # The same file is good for our command.
    r = subprocess.run([WELLHEAD, "topic", "list", "-F", path, "-b", broker.address], capture_output=True, text=True, timeout=60)
    assert r.returncode == 0 and "java" in r.stdout, r.stderr
