"""Sinks against a loopback mock of a webhook, of S3 and of its credential providers."""

import base64
import hashlib
import json
import socket
import ssl
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit
from urllib.request import urlopen

import pytest
from conftest import WELLHEAD
from jvm import free_port
from sink_node import SinkNode
from sink_targets import PASSWORD, connection, eventually, parquet_rows, self_signed
from standardwebhooks import Webhook

SECRETS = [f"whsec_{base64.b64encode(bytes([n]) * 32).decode()}" for n in (1, 2)]
PROVIDERS = ("instance", "web_identity", "ecs", "eks")


class Mock(ThreadingHTTPServer):
    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.objects: dict[str, bytes] = {}
        #: Only credentials of this generation are valid.
        self.generation = 0
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self) -> None:
        #: How the next webhook requests, or uploads and copies of Parquet files, end.
        self.faults: list[int | str] = []
        self.accepted: list[tuple[str, Any]] = []
        #: How requests with a negative number end.
        self.negative: int | str | None = 422
        self.writes: list[tuple[Message, bytes]] = []

    def received(self) -> list[int]:
        bodies = [body if isinstance(body, list) else [body] for _, body in self.accepted]
        return [row["n"] for body in bodies for row in body]

    def stored(self, path: str) -> list[int]:
        names = [k for k in list(self.objects) if k.startswith(f"{path}/wellhead-")]
        return sorted(row["n"] for row in parquet_rows([self.objects[name] for name in names]))


class Handler(BaseHTTPRequestHandler):
    server: Mock
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def reply(self, status: int, body: bytes | str = b"", **headers: str) -> None:
        self.send_response(status)
        for name, value in {"Content_Length": str(len(body)), "ETag": "1", **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body.encode() if isinstance(body, str) else body)

    def route(self) -> None:
        url = urlsplit(self.path)
        service, _, rest = unquote(url.path[1:]).partition("/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if service == "hook":
            self.webhook(body)
        elif service == "lake":
            self.s3(rest, dict(parse_qsl(url.query)), body)
        else:
            self.credentials(service, rest, dict(parse_qsl(url.query)))

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = route

    def webhook(self, body: bytes) -> None:
        mock = self.server
        for secret in SECRETS:
            Webhook(secret).verify(body, dict(self.headers))
        assert (self.path, self.headers["Authorization"]) == (f"/hook/{PASSWORD}", "Bearer a")
        fault = mock.faults.pop(0) if mock.faults else 200
        if mock.negative and b'"n":-' in body:
            fault = mock.negative
        if fault in (200, "accept silently"):
            mock.accepted.append((self.headers["webhook-id"], json.loads(body)))
        if isinstance(fault, int):
            delay = "3600" if fault == 429 else "0"
            return self.reply(fault, self.path, Location=mock.url + self.path, Retry_After=delay)
        self.close_connection = True
        if fault == "hang":
            self.rfile.read()
        elif fault == "reset":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()

    def credentials(self, provider: str, rest: str, query: dict[str, str]) -> None:
        is_authorized = {
            "instance": self.command == "PUT" or self.headers["X-aws-ec2-metadata-token"] == "name",
            "web_identity": query.get("WebIdentityToken") == "token",
            "ecs": "Authorization" not in self.headers,
            "eks": self.headers["Authorization"] == "token",
        }
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 1))
        token = str(self.server.generation)
        fields = {"AccessKeyId": "a", "SecretAccessKey": "b", "Expiration": expiry}
        if not is_authorized.get(provider):
            self.reply(403)
        elif provider == "web_identity":
            xml = "".join(f"<{k}>{v}</{k}>" for k, v in (fields | {"SessionToken": token}).items())
            for tag in ("Credentials", "AssumeRoleWithWebIdentityResult", "Response"):
                xml = f"<{tag}>{xml}</{tag}>"
            self.reply(200, xml)
        elif provider == "instance" and not rest.endswith("/name"):
            self.reply(200, "name")
        else:
            self.reply(200, json.dumps(fields | {"Token": token}))

    def s3(self, key: str, query: dict[str, str], body: bytes) -> None:
        mock, objects = self.server, self.server.objects
        source = unquote(self.headers.get("x-amz-copy-source", "")).partition("/")[2]
        is_file = self.command == "PUT" and key.endswith((".staged", ".parquet"))
        if self.headers["x-amz-security-token"] not in (None, str(mock.generation)):
            self.reply(400, "<Error><Code>ExpiredToken</Code></Error>")
        elif is_file and mock.faults and (fault := mock.faults.pop(0)) != "store":
            self.reply(int(fault))
        elif "list-type" in query:
            names = [k for k in sorted(objects) if k.rpartition("/")[0] + "/" == query["prefix"]]
            rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"
            listed = "".join(f"<Contents><Key>{name}</Key>{rest}</Contents>" for name in names)
            self.reply(200, f"<ListBucketResult>{listed}</ListBucketResult>")
        elif self.command == "DELETE":
            objects.pop(key, None)
            self.reply(204)
        elif self.command != "PUT":
            self.reply(200 if key in objects else 404, objects.get(key, b""))
        elif "If-None-Match" in self.headers and key in objects:
            self.reply(412)
        else:
            objects[key] = objects[source] if source else body
            mock.writes.append((self.headers, body))
            self.reply(200)


class Setup(SinkNode):
    mock: Mock
    https: Mock
    metrics: str


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Setup]:
    home, mock = tmp_path_factory.mktemp("http-sinks"), Mock()
    (home / "token").write_text("token")
    hook = {"url": f"{mock.url}/hook/{PASSWORD}", "header.Authorization": "Bearer a"}
    args = connection("hook", hook | {"secret": ";".join(SECRETS)})
    self_signed(home / "key.pem", home / "ca.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(home / "ca.pem", home / "key.pem")
    https = Mock(tls)
    hook |= {"url": f"{https.url}/hook/{PASSWORD}", "secret": ";".join(SECRETS)}
    args += connection("untrusted", hook)
    args += connection("https", hook | {"ssl.ca.location": str(home / "ca.pem")})
    bucket = {"url": "s3://lake", "endpoint": mock.url}
    keys = {"access.key.id": "a", "secret.access.key": "b", "sse.kms.key.id": "k"}
    args += connection("s3", bucket | keys)
    token = {"credentials.token.file": str(home / "token")}
    for name, provider in {
        "instance": {"credentials": "instance"},
        "web_identity": {"credentials": "web_identity", "role.arn": "role", **token},
        "ecs": {"credentials": "container"},
        "eks": {"credentials": "container", **token},
        "denied": {"credentials": "container"},
    }.items():
        provider["credentials.endpoint"] = f"{mock.url}/{name}/{PASSWORD}"
        args += connection(name, bucket | provider | {"url": f"s3://lake/{name}"})
    admin = f"127.0.0.1:{free_port()}"
    setup = Setup(home, [*args, "--admin", admin])
    setup.mock, setup.https, setup.metrics = mock, https, f"http://{admin}/metrics"
    yield setup
    setup.node.stop()
    mock.shutdown()
    https.shutdown()
    assert PASSWORD not in setup.node.all[0].log_path.read_text()


@pytest.fixture
def s(servers: Setup) -> Iterator[Setup]:
    servers.mock.reset()
    yield servers
    servers.drop_sinks()


def test_a_webhook_gets_new_rows_in_order_through_failures(s: Setup) -> None:
    s.create("STREAM alerts (n int)")
    s.produce_numbers("alerts", [0])
    s.sinks("alerts", "hook")
    s.mock.faults = [503, 200, "reset", 307, 200, 401, 404, 200, "accept silently"]
    s.produce_numbers("alerts", range(1, 6))
    s.expect_shown("alerts_hook", written=5, lag=0, dropped=0)
    assert s.mock.received() == [1, 2, 3, 4, 4, 5]
    assert all(name.endswith(f"_0_{row['n']}") for name, row in s.mock.accepted)
    with urlopen(s.metrics) as response:
        metrics = response.read().decode()
    assert 'wellhead_sink_written_records_total{query="alerts_hook"} 5' in metrics
    assert 'wellhead_sink_lag{query="alerts_hook"} 0' in metrics

    s.node.all[0].kill()
    s.node.all[0].start()
    s.produce("alerts", (None, None))
    eventually(lambda: [row for _, row in s.mock.accepted[6:]], [{"n": None, "_deleted": True}])


def test_a_new_webhook_skips_the_backlog_of_its_queries(s: Setup) -> None:
    s.create("STREAM backlog (n int)")
    s.produce_numbers("backlog", range(5000))
    s.sql("""CREATE STREAM spread AS SELECT * FROM backlog PARTITION BY n; PAUSE spread;
        CREATE STREAM rare AS SELECT * FROM spread WHERE n % 999 = 0; RESUME spread;
        CREATE SINK rare_hook FROM rare WITH (connection = 'hook');
        INSERT INTO backlog VALUES (9990)""")
    eventually(s.mock.received, [9990])


def test_a_webhook_gets_only_the_changes_of_an_edited_table(s: Setup) -> None:
    script = """CREATE OR REPLACE MATERIALIZED VIEW sums AS
            SELECT k, sum(n) AS n {} FROM parts GROUP BY k;
        CREATE OR REPLACE MATERIALIZED VIEW high AS SELECT k, n, n AS {} FROM sums WHERE n > 0"""
    s.create("STREAM parts (k text, n int)")
    s.sql(script.format("", "old"))
    s.sinks("high", "hook")
    s.sql("INSERT INTO parts VALUES ('a', 1)")
    s.expect_shown("high_hook", written=1, lag=0)
    s.sql("PAUSE high_hook; RESUME high_hook; INSERT INTO parts VALUES ('b', 2)")
    eventually(s.mock.received, [1, 2])
    s.sql(script.format(", max(n) AS unused", "old"))
    s.sql("INSERT INTO parts VALUES ('a', 2)")
    s.expect_shown("high_hook", written=3, lag=0)
    eventually(s.mock.received, [1, 2, 3])

    s.sql("PAUSE high_hook; INSERT INTO parts VALUES ('unsent', 4)")
    eventually(lambda: "unsent" in s.node.run("shell", "-c", "SELECT * FROM high"), True)
    s.sql(script.format(", max(n) AS unused", "renamed") + "; RESUME high_hook")
    s.expect_shown("high_hook", state="running", lag=0)
    eventually(lambda: [row["renamed"] for _, row in s.mock.accepted[3:]], [4])


@pytest.mark.parametrize("is_pipeline", [False, True])
def test_a_new_column_sends_no_row_again(s: Setup, is_pipeline: bool) -> None:
    def edit(inner: str, outer: str) -> None:
        script = f"""CREATE OR REPLACE MATERIALIZED VIEW worst AS
                SELECT k, max(n) AS n {inner} FROM faults GROUP BY k;
            CREATE OR REPLACE MATERIALIZED VIEW pages AS
                SELECT k, n {outer} FROM worst WHERE n > 0;"""
        s.sql(f"CREATE OR REPLACE PIPELINE paging AS BEGIN {script} END" if is_pipeline else script)

    def insert(values: str, *received: int) -> None:
        s.sql(f"INSERT INTO faults VALUES {values}")
        eventually(lambda: sorted(s.mock.received()), list(received))
        s.expect_shown("pages_hook", written=len(received), lag=0)

    s.create("STREAM faults (k text, n int, owner text)")
    edit("", "")
    s.sinks("pages", "hook")
    insert("('a', 1, 'ann'), ('b', 2, NULL), ('c', 3, 'cy')", 1, 2, 3)
    edit("", ", k || '!' AS text")
    insert("('d', 4, NULL)", 1, 2, 3, 4)

    # An edit and a real change pass while the sink is paused, and then it restarts.
    s.sql("PAUSE pages_hook")
    edit(", max(owner) AS owner", ", k || '!' AS text, owner")
    s.sql("INSERT INTO faults VALUES ('c', 5, 'cy')")
    eventually(lambda: '"n":5' in s.node.run("shell", "-c", "SELECT * FROM pages"), True)
    s.sql("RESUME pages_hook")
    insert("('e', 6, NULL)", 1, 2, 3, 4, 5, 6)
    s.node.all[0].kill()
    s.node.all[0].start()
    insert("('b', 2, 'bob')", 1, 2, 2, 3, 4, 5, 6)
    assert s.mock.accepted[-1][1] == {"k": "b", "n": 2, "text": "b!", "owner": "bob"}

    edit(", max(owner) AS owner, count(*) AS times", ", k || '!' AS text, owner, times")
    insert("('f', 7, NULL)", 1, 2, 2, 3, 4, 5, 6, 7)

    s.drop_sinks()
    views = "DROP MATERIALIZED VIEW pages; DROP MATERIALIZED VIEW worst"
    s.sql(f"{'DROP PIPELINE paging' if is_pipeline else views}; DROP STREAM faults")


@pytest.mark.parametrize(("fault", "options"), [(500, ""), (403, ", batch = 4"), ("reset", "")])
def test_a_row_that_keeps_failing_is_named_and_skipped(
    s: Setup, fault: int | str, options: str
) -> None:
    def skip(record: str) -> str:
        client = ["shell", s.node.all[0].address, "-c", f"SKIP '{record}' IN {sink}"]
        done = subprocess.run([WELLHEAD, *client], capture_output=True, text=True, check=True)
        return done.stdout + done.stderr

    topic, sink, s.mock.negative = f"stuck{fault}", f"stuck{fault}_hook", fault
    s.create(f"STREAM {topic} (n int)")
    s.produce_numbers(topic, [0, 1, 2, -3, 4, 5])
    s.sinks(topic, "hook", options=f", from = 'earliest'{options}")
    s.expect_status(sink, "waiting", f"SKIP '{topic}-0@3' IN {sink}")
    assert "Warning" not in skip(f"{topic}-0@3")
    s.expect_shown(sink, written=5, dead_letters=1, lag=0)
    assert s.mock.received() == [0, 1, 2, 4, 5]
    assert "has not stopped at" in skip(f"{topic}-0@1")
    assert "nothing is skipped" in skip(f"{topic}/key")
    s.mock.negative = None
    s.sql(f"REPLAY {sink}")
    eventually(s.mock.received, [0, 1, 2, 4, 5, -3])


def test_a_webhook_that_is_gone_gets_no_request_until_it_is_resumed(s: Setup) -> None:
    s.create("STREAM gone (n int)")
    s.sinks("gone", "hook")
    s.mock.faults = [410]
    s.produce_numbers("gone", [1])
    s.expect_status("gone_hook", "waiting", "PAUSE and RESUME")
    s.produce_numbers("gone", [2])
    s.expect_shown("gone_hook", state="waiting", written=0, lag=2)
    s.sql("PAUSE gone_hook; RESUME gone_hook")
    eventually(s.mock.received, [1, 2])


def test_a_webhook_over_https_needs_a_trusted_certificate(s: Setup) -> None:
    s.create("STREAM secure (n int)")
    s.sinks("secure", "https", "untrusted")
    s.https.faults = [200, "reset"]
    s.produce_numbers("secure", range(3))
    s.expect_status("secure_untrusted", "waiting", "wellhead.connection.NAME.ssl.ca.location")
    s.expect_shown("secure_https", written=3, lag=0)
    assert s.https.received() == [0, 1, 2]


def test_a_record_that_breaks_an_inferred_schema_is_a_dead_letter(s: Setup) -> None:
    s.produce_numbers("guessed", [1])
    s.sinks("guessed", "hook")
    s.produce_rows("guessed", {"n": 1.5}, {"n": 2})
    s.expect_shown("guessed_hook", written=1, dead_letters=1)


def test_pause_interrupts_a_request_and_a_wait(s: Setup) -> None:
    s.create("STREAM slow (n int)")
    s.sinks("slow", "hook")
    s.mock.faults = [200, "hang", 429]
    s.produce_numbers("slow", [1, 2])
    eventually(lambda: s.mock.faults, [429])
    s.sql("PAUSE slow_hook; RESUME slow_hook")
    s.expect_status("slow_hook", "waiting", "status 429")
    s.expect_shown("slow_hook", written=1, lag=1)
    s.sql("PAUSE slow_hook; RESUME slow_hook")
    eventually(s.mock.received, [1, 2])


def test_a_rejected_batch_is_split_and_replayed(s: Setup) -> None:
    s.create("STREAM split (n int)")
    s.produce_numbers("split", [0, 1, 2, -3, 4, 5, -6, 7])
    options = ", from = 'earliest', batch = 6"
    s.sinks("split", "hook", options=f"{options}, strict = true")
    s.expect_status("split_hook", "waiting", "SKIP 'split-0@3' IN split_hook")
    assert s.mock.received() == [0, 1, 2]
    s.sql("SKIP 'split-0@3' IN split_hook")
    s.expect_status("split_hook", "waiting", "split-0@6", dropped=1)
    s.sinks("split", "hook", options=options)
    s.expect_status("split_hook", "running", "status 422", dropped=2)
    eventually(s.mock.received, [0, 1, 2, 4, 5, 7])
    assert all(row["_id"].endswith(f"_0_{row['n']}") for _, b in s.mock.accepted for row in b)
    s.mock.negative = None
    s.sql("REPLAY split_hook")
    s.expect_shown("split_hook", written=8, dropped=0, dead_letters=0)
    assert s.mock.received()[6:] == [-3, -6]


def test_offsets_advance_only_when_the_file_exists(s: Setup) -> None:
    s.create("STREAM proof (n int)")
    s.produce_numbers("proof", [1])
    # Three uploads and then two copies store nothing.
    s.mock.faults = [409, 412, 200, "store", 404, 200]
    s.sinks("proof", "s3")
    s.expect_shown("proof_s3", written=1)
    assert (s.mock.stored("proof"), s.mock.faults) == ([1], [])
    for headers, body in s.mock.writes:
        assert headers["x-amz-server-side-encryption-aws-kms-key-id"] == "k"
        digest = base64.b64encode(hashlib.md5(body).digest()).decode()
        assert "x-amz-copy-source" in headers or headers["Content-MD5"] == digest


def test_credentials_are_renewed(s: Setup) -> None:
    s.create("STREAM renewed (n int)")
    s.sinks("renewed", *PROVIDERS, "denied")
    for n in range(2):
        s.mock.generation += 1
        s.produce_numbers("renewed", [n])
        for name in PROVIDERS:
            eventually(lambda: s.mock.stored(f"{name}/renewed"), list(range(n + 1)))
    s.expect_status("renewed_denied", "waiting", "cannot get credentials")
