"""Real PostgreSQL and MinIO servers for the sink tests, on free ports of the loopback interface."""

import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pyarrow as pa
import pyarrow.parquet as pq
from conftest import need, until
from jvm import free_port
from nodes import Nodes

Row = dict[str, Any]
USER, PASSWORD = "wellhead", "test-password"


def eventually(observe: Callable[[], object], expected: object) -> None:
    """Waits for a value, and shows the last one if it does not come."""
    deadline = time.monotonic() + 60
    while (actual := observe()) != expected:
        assert time.monotonic() < deadline, f"expected {expected}\nbut found {actual}"
        time.sleep(0.2)


def self_signed(key: Path, certificate: Path) -> None:
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    request += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    command = [need("openssl"), *request.split(), "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(command, check=True, capture_output=True)


def connection(name: str, keys: dict[str, str]) -> list[str]:
    """The arguments of `wellhead serve` that configure a connection."""
    return [a for k, v in keys.items() for a in ("-c", f"wellhead.connection.{name}.{k}={v}")]


def queries(nodes: Nodes) -> dict[str, Row]:
    """SHOW QUERIES by name. It is empty while the catalog has no leader."""
    shown = nodes.run("shell", "--json", "-c", "SHOW QUERIES", check=False)
    return {row["name"]: row for row in map(json.loads, shown.splitlines())}


def parquet_rows(files: list[bytes]) -> list[Row]:
    return [row for f in files for row in pq.ParquetFile(pa.BufferReader(f)).read().to_pylist()]


def folder_rows(folder: Path) -> list[Row]:
    return parquet_rows([path.read_bytes() for path in sorted(folder.glob("*.parquet"))])


class Postgres:
    """A server with optional TLS, and SCRAM authentication over TCP.

    The user `test` logs in with the server's own certificate instead.
    """

    def __init__(self) -> None:
        debian = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
        initdb = shutil.which("initdb") or (debian[-1] if debian else need("initdb"))
        self.bin, self.port = Path(initdb).resolve().parent, free_port()
        # PostgreSQL refuses to run as root, and another user cannot enter pytest's directories.
        self.user = "nobody" if os.geteuid() == 0 else None
        self.home = Path(tempfile.mkdtemp(prefix="wellhead-postgres-", dir="/tmp"))
        self.certificate = self.home / "server.crt"
        self_signed(self.home / "server.key", self.certificate)
        if self.user:
            for path in (self.home, *self.home.iterdir()):
                shutil.chown(path, self.user)
        options = "--no-sync --no-locale -E UTF8 --auth-local=trust --auth-host=scram-sha-256"
        assert self._spawn("initdb", "-U", USER, *options.split()).wait() == 0, self._log()
        rules = self.home / "data/pg_hba.conf"
        rules.write_text("hostssl all test 127.0.0.1/32 cert\n" + rules.read_text())
        self.start()
        self.execute(f"ALTER USER {USER} PASSWORD '{PASSWORD}'")

    def keys(self, query: str = "") -> dict[str, str]:
        url = f"postgresql://{USER}@127.0.0.1:{self.port}/postgres{query}"
        return {"url": url, "password": PASSWORD, "ssl.ca.location": str(self.certificate)}

    def start(self) -> None:
        options = f"-h 127.0.0.1 -p {self.port} -k {self.home} --fsync=off --timezone=UTC --ssl=on"
        options += " --ssl_cert_file=../server.crt --ssl_key_file=../server.key"
        options += " --ssl_ca_file=../server.crt"
        self.process = self._spawn("postgres", *options.split())
        until(lambda: self.process.poll() is not None or self.client("pg_isready").returncode == 0)
        assert self.process.poll() is None, self._log()

    def crash(self) -> None:
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait(30)

    def close(self) -> None:
        self.crash()
        shutil.rmtree(self.home)

    def client(self, tool: str, *args: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        server = ["-h", str(self.home), "-p", str(self.port), "-U", USER, "-d", "postgres"]
        command = [str(self.bin / tool), *server, *args]
        return subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", env={})

    def execute(self, sql: str) -> str:
        done = self.client("psql", "-XqAt1", "-v", "ON_ERROR_STOP=1", "-f", "-", stdin=sql)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def rows(self, table: str) -> list[Row]:
        """Sorted by all columns. A table that does not exist yet has none."""
        script = f"SELECT to_regclass('{table}') IS NOT NULL AS found \\gset\n\\if :found\n"
        script += f"SELECT to_json(t) FROM {table} t ORDER BY t;\n\\endif"
        return [json.loads(line) for line in self.execute(script).splitlines()]

    def _spawn(self, tool: str, *args: str) -> subprocess.Popen[bytes]:
        command = [str(self.bin / tool), "-D", "data", *args]
        with (self.home / "log").open("a") as log:
            return subprocess.Popen(
                command, cwd=self.home, user=self.user, stdout=log, stderr=log, env={"LC_ALL": "C"}
            )

    def _log(self) -> str:
        return (self.home / "log").read_text()[-2000:]


class Minio:
    """An S3-compatible server with TLS and the bucket `lake`.

    Its client is written here, because an AWS SDK may contact the instance metadata service.
    """

    def __init__(self, home: Path) -> None:
        self.program, self.home, self.port = need("minio"), home, free_port()
        self.certificate = home / "certs/public.crt"
        self.certificate.parent.mkdir(parents=True)
        self_signed(home / "certs/private.key", self.certificate)
        self.tls = ssl.create_default_context(cafile=self.certificate)
        self.start()
        self.request("PUT", "/lake")

    def keys(self) -> dict[str, str]:
        return {
            "url": "s3://lake/prefix",
            "endpoint": f"https://127.0.0.1:{self.port}",
            "access.key.id": USER,
            "secret.access.key": PASSWORD,
            "ssl.ca.location": str(self.certificate),
        }

    def start(self) -> None:
        env = {"HOME": str(self.home), "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD}
        env |= {f"MINIO_{feature}": "off" for feature in ("UPDATE", "BROWSER", "CALLHOME_ENABLE")}
        args = f"server --quiet --address 127.0.0.1:{self.port} --certs-dir certs data"
        with (self.home / "log").open("a") as log:
            self.process = subprocess.Popen(
                [self.program, *args.split()], cwd=self.home, env=env, stdout=log, stderr=log
            )
        until(self._is_ready, 60)

    def crash(self) -> None:
        self.process.kill()
        self.process.wait(30)

    close = crash

    def rows(self, path: str) -> list[Row]:
        prefix = quote(f"prefix/{path}/", safe="")
        listing = self.request("GET", "/lake", f"list-type=2&prefix={prefix}").decode()
        keys = re.findall(r"<Key>([^<]*\.parquet)</Key>", listing)
        return parquet_rows([self.request("GET", quote(f"/lake/{key}")) for key in keys])

    def request(
        self, method: str, path: str, query: str = "", body: bytes = b"", more: Row | None = None
    ) -> bytes:
        headers = self.sign(method, path, query, body, more)
        client = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=30)
        try:
            client.request(method, f"{path}?{query}", body, headers)
            response = client.getresponse()
            if response.status != 200:
                raise OSError(response.read())
            return response.read()
        finally:
            client.close()

    def sign(
        self, method: str, path: str, query: str = "", body: bytes = b"", more: Row | None = None
    ) -> Row:
        """A request's headers, which include `more`, with AWS Signature Version 4."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        payload = hashlib.sha256(body).hexdigest()
        host = f"127.0.0.1:{self.port}"
        headers = {"host": host, "x-amz-content-sha256": payload, "x-amz-date": now}
        headers = dict(sorted((headers | (more or {})).items()))
        names, scope = ";".join(headers), f"{now[:8]}/us-east-1/s3/aws4_request"
        canonical = [method, path, query, *map(":".join, headers.items()), "", names, payload]
        digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
        key = f"AWS4{PASSWORD}".encode()
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}"):
            key = hmac.digest(key, part.encode(), "sha256")
        fields = f"Credential={USER}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 {fields}"
        return headers

    def _is_ready(self) -> bool:
        assert self.process.poll() is None, (self.home / "log").read_text()
        try:
            return bool(self.request("GET", "/"))
        except OSError:
            return False
