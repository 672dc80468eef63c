"""The engine's registry client and a secured node, with each source of credentials."""

import re
import subprocess
import time

import pytest
from conftest import WELLHEAD, Server
from joserfc import jwt
from joserfc.jwk import RSAKey
from test_tokens import Provider

from wellhead.streams import App


class Site:
    """A node with TLS, passwords and tokens, its registry and its identity provider."""

    def __init__(self, folder):
        self.folder, self.provider = folder, Provider(folder)
        jaas = f'OAuthBearerLoginModule required ssl.truststore.location="{folder}/provider.pem";'
        settings = {
            "sasl.enabled.mechanisms": "OAUTHBEARER,SCRAM-SHA-512",
            "sasl.oauthbearer.jwks.endpoint.url": self.provider.url("keys/"),
            "sasl.oauthbearer.expected.audience": "events",
            "super.users": "User:billing",
            "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config": jaas,
        }
        args = ["--tls", "--sasl", "--registry", "127.0.0.1:0"]
        args += [f"-c{name}={value}" for name, value in settings.items()]
        self.node = Server(folder / "wellhead-data", args)
        assert self.run({}, "user", "add", "ann", "--admin", stdin="secret\n").returncode == 0
        self.url = re.findall(r"https://127\.0\.0\.1:\d+", self.node.log_path.read_text())[-1]
        self.tls = {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.node.data / "tls-authority.pem"),
        }
        user = {"sasl.username": "ann", "sasl.password": "secret"}
        self.ann = {**self.tls, "sasl.mechanism": "SCRAM-SHA-512", **user}

    def run(self, conf, *args, stdin=""):
        file = self.folder / "client.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in conf.items()))
        line = [WELLHEAD, "-b", self.node.address, "-F", file, *args]
        return subprocess.run(
            line, input=stdin, cwd=self.folder, capture_output=True, text=True, timeout=60
        )

    def load(self, topic, conf):
        (self.folder / f"{topic}.csv").write_text("id,amount\n1,5\n")
        return self.run(conf, "load", f"{topic}.csv", "--format", "avro", "--registry", self.url)

    def token(self):
        key = self.provider.key
        claims = {"sub": "billing", "aud": "events", "exp": int(time.time()) + 3600}
        return jwt.encode({"alg": "RS256", "kid": key.kid}, claims, key)

    def from_token_file(self):
        (self.folder / "token").write_text(self.token() + "\n")
        url = {"sasl.oauthbearer.token.endpoint.url": f"file:{self.folder}/token"}
        return {**self.tls, "sasl.mechanism": "OAUTHBEARER", **url}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    made = Site(tmp_path_factory.mktemp("site"))
    yield made
    made.node.stop()
    made.provider.stop()


def test_every_source_of_credentials(site):
    inherit = {"bearer.auth.credentials.source": "SASL_OAUTHBEARER_INHERIT"}
    for name, conf in {
        "password": {**site.ann, "basic.auth.user.info": "ann:secret"},
        "inherited": {**site.ann, "basic.auth.credentials.source": "SASL_INHERIT"},
        "token": {**site.ann, "bearer.auth.token": site.token()},
        "token_file": {**site.from_token_file(), **inherit},
        "oauth": {
            **site.ann,
            "schema.registry.ssl.ca.location": site.tls["ssl.ca.location"],
            "https.ca.location": site.provider.certificate,
            "bearer.auth.issuer.endpoint.url": site.provider.url("token/"),
            "bearer.auth.client.id": "billing",
            "bearer.auth.client.secret": "the secret",
        },
        "owner": {},
    }.items():
        done = site.load(name, conf)
        assert done.returncode == 0, (name, done.stderr)


def test_the_broker_password_is_not_sent_unless_inherited(site):
    refused = site.load("refused", site.ann)
    assert refused.returncode != 0 and "basic.auth.user.info" in refused.stderr


def test_python(site):
    conf = {**site.ann, "basic.auth.user.info": "ann:secret"}
    assert site.load("sales", conf).returncode == 0
    with pytest.raises(ValueError, match=r"need schema\.registry\.url"):
        App("totals", site.node.address, conf)
    app = App("totals", site.node.address, conf, schema_registry_url=site.url)
    total = app.sql("""CREATE STREAM sales WITH (format = 'registry');
        SELECT id, sum(amount) AS total FROM sales GROUP BY id""")
    with app:
        app.catch_up(60)
        assert [row["total"] for row in total.to_pylist()] == [5]


def test_the_first_token_after_a_key_rotation_is_accepted(site):
    site.provider.key = RSAKey.generate_key(2048, {"kid": "two"})
    done = site.load("rotated", {**site.ann, "bearer.auth.token": site.token()})
    assert done.returncode == 0, done.stderr
