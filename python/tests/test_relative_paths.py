"""A relative path keeps its meaning when the process changes its working directory."""

import asyncio
import base64
import json
import os
import shutil
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from conftest import NOWHERE
from registry import Served

import wellhead
from wellhead.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from wellhead.aio import AsyncSerializingProducer
from wellhead.schema_registry import SchemaRegistryClient
from wellhead.streams import App

pyarrow = pytest.importorskip("pyarrow")

Leave = Callable[[], None]
ROWS = [{"n": 1}, {"n": 2}]
TLS_CLIENT = {"security.protocol": "ssl", "ssl.ca.location": "ca.pem"}


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The first working directory. Its name is special in lists, globs, URLs and Hive paths."""
    home = tmp_path / 'year=1, [a] "%41"'
    home.mkdir()
    monkeypatch.chdir(home)
    return home


@pytest.fixture
def leave(home: Path, tmp_path: Path) -> Iterator[Leave]:
    """Changes to another directory, in which nothing may be created."""
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    yield lambda: os.chdir(elsewhere)
    assert list(elsewhere.iterdir()) == []


def openssl(arguments: str, stdin: bytes = b"") -> bytes:
    if shutil.which("openssl") is None:
        pytest.skip("openssl is not installed")
    command = ["openssl", *arguments.split()]
    return subprocess.run(command, input=stdin, check=True, capture_output=True).stdout


@pytest.fixture
def keys(home: Path) -> None:
    openssl(
        "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=broker -keyout key.pem -out ca.pem "
        "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    )
    Path("server.pem").write_text(Path("key.pem").read_text() + Path("ca.pem").read_text())


@pytest.fixture
def tls_broker(keys: None, home: Path) -> Iterator[wellhead.Broker]:
    config = {"ssl.keystore.location": "server.pem", "node.id": 1}
    with wellhead.Broker(home / "data", "SSL://127.0.0.1:0", config) as broker:
        wellhead.load(ROWS, "numbers", bootstrap=broker.listen, config=TLS_CLIENT)
        yield broker


def numbers(bootstrap: Any, **options: Any) -> Any:
    return wellhead.table("numbers", {"n": int}, bootstrap=bootstrap, **options)


def rows(table: Any) -> list[dict[str, int]]:
    return sorted(pyarrow.table(table).to_pylist(), key=lambda row: row["n"])


@pytest.mark.parametrize("config", [{}, {"log.dirs": "./data,more", "metadata.log.dir": "meta"}])
def test_acknowledged_records_survive(home: Path, leave: Leave, config: dict[str, str]) -> None:
    with wellhead.Broker("./data", config=config, num_partitions=2) as broker:
        leave()
        with wellhead.Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
            for partition, row in enumerate(ROWS):
                producer.produce("numbers", json.dumps(row), partition=partition)
        assert broker.data == "./data"
    assert bool(list(home.glob("more/numbers-*"))) == bool(config)
    os.chdir(home)
    with wellhead.Broker("./data", config=config) as broker:
        assert rows(numbers(broker)) == ROWS


def test_log_dirs_must_spell_the_data_directory_as_given(home: Path) -> None:
    wellhead.Broker("./data", log_dirs="first,data").close()
    assert os.listdir(home) == ["data"]


def test_the_first_working_directory_may_be_deleted(home: Path, leave: Leave) -> None:
    with wellhead.Broker("../data") as broker:
        leave()
        home.rmdir()
        wellhead.load(ROWS, "numbers", bootstrap=broker)
        assert rows(numbers(broker)) == ROWS
    assert not home.exists()


def test_an_open_broker_is_found_by_its_directory(home: Path, tmp_path: Path) -> None:
    with wellhead.Broker("./data"):
        os.chdir(tmp_path)
        wellhead.load(ROWS, "numbers", bootstrap=f"embedded://{home}/data")
        wellhead.load(ROWS, "others", bootstrap="embedded://./data")
    assert (home / "data/numbers-0").is_dir() and (tmp_path / "data/others-0").is_dir()


def test_the_audit_log(home: Path, leave: Leave) -> None:
    with (
        wellhead.Broker(home / "data", wellhead_audit_log_file="audit.log") as broker,
        wellhead.AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin,
    ):
        leave()
        scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
        user = UserScramCredentialUpsertion("ann", scram, b"secret")
        admin.alter_user_scram_credentials([user])["ann"].result()
    assert "password_set" in (home / "audit.log").read_text()


def test_a_table_opens_its_broker_later(leave: Leave) -> None:
    wellhead.load(ROWS, "numbers", bootstrap="embedded://./data")
    table = numbers("embedded://./data")
    leave()
    assert rows(table) == ROWS


def test_an_application_starts_later(home: Path, leave: Leave) -> None:
    wellhead.load(ROWS, "numbers", bootstrap="embedded://./data")
    app = App("counter", "embedded://./data", state_dir=Path("state"))
    app.stream("numbers", {"n": int}).group_by("n").count().to("counts")
    leave()
    with app:
        app.catch_up()
    assert list((home / "state/counter").iterdir())


def test_clients_that_are_created_later(tls_broker: Any, leave: Leave) -> None:
    address = tls_broker.listen
    table = numbers(address, config=TLS_CLIENT)
    app = App("copier", address, TLS_CLIENT)
    app.stream("numbers", {"n": int}).to("copies")
    producer = AsyncSerializingProducer({"bootstrap.servers": address, **TLS_CLIENT})

    async def produce() -> None:
        async with producer:
            assert (await (await producer.produce("more", value=b"1"))).offset() == 0

    with wellhead.JobQueue("jobs", address, config=TLS_CLIENT) as queue:
        leave()
        wellhead.ShareConsumer(queue.consumer_config).close()
    assert rows(table) == ROWS
    with app:
        app.catch_up()
    asyncio.run(produce())


def test_the_keystore_is_reloaded(tls_broker: Any, leave: Leave) -> None:
    shutil.copy("server.pem", "renewed.pem")
    name, operation = "listener.name.ssl.ssl.keystore.location", AlterConfigOpType.SET
    entry = ConfigEntry(name, "renewed.pem", incremental_operation=operation)
    node = ConfigResource("broker", "1", incremental_configs=[entry])
    with wellhead.AdminClient({"bootstrap.servers": tls_broker.listen, **TLS_CLIENT}) as admin:
        leave()
        admin.incremental_alter_configs([node])[node].result()
        described = admin.describe_configs([node])[node].result()
    assert described["ssl.keystore.location"].value == "server.pem"


def test_the_ca_directory_of_a_registry_client(keys: None, leave: Leave) -> None:
    os.mkdir("trusted")
    shutil.copy("ca.pem", "trusted")
    openssl("rehash trusted")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.pem")
    with closing(Served(context)) as registry:
        client = SchemaRegistryClient({"url": registry.url, "ssl.ca.location": "trusted"})
        leave()
        assert client.get_subjects() == []


def test_oauth_files_are_read_again(keys: None, home: Path, leave: Leave) -> None:
    def encode(value: Any) -> str:
        raw = value if isinstance(value, bytes) else json.dumps(value).encode()
        return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()

    modulus = bytes.fromhex(openssl("rsa -in key.pem -noout -modulus").decode().split("=")[1])
    key = {"kty": "RSA", "kid": "new", "e": "AQAB", "n": encode(modulus)}
    claims = {"sub": "ann", "aud": "kafka", "exp": 2**32}
    body = f"{encode({'alg': 'RS256', 'kid': 'new'})}.{encode(claims)}"
    signature = encode(openssl("dgst -sha256 -sign key.pem", body.encode()))
    Path("token").write_text("not issued yet")
    Path("jwks").write_text(json.dumps({"keys": [{**key, "kid": "old"}]}))
    os.utime("jwks", (0, 0))
    server = {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": "file:jwks",
        "sasl.oauthbearer.expected.audience": "kafka",
        "super.users": "User:ann",
    }
    client = {
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.token.endpoint.url": "file:token",
    }
    with (
        wellhead.Broker(home / "data", "SASL_PLAINTEXT://127.0.0.1:0", server) as broker,
        wellhead.Producer({"bootstrap.servers": broker.listen, **client}) as producer,
    ):
        leave()
        (home / "jwks").write_text(json.dumps({"keys": [key]}))
        (home / "token").write_text(f"{body}.{signature}")
        errors = []
        producer.produce("numbers", "1", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        producer.purge()
        assert errors == [None]


def test_the_truststore_in_a_jaas_line(keys: None, leave: Leave) -> None:
    config = {
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.token.endpoint.url": f"https://{NOWHERE}/token",
        "sasl.jaas.config": "OAuthBearerLoginModule required clientId=a "
        "ssl.truststore.location=ca.pem;",
    }
    producer = AsyncSerializingProducer({"bootstrap.servers": NOWHERE, **config})
    leave()

    async def create() -> None:
        await (await producer).close()

    asyncio.run(create())


@pytest.mark.parametrize("name", ["numbers.csv", "./n*.csv"])
def test_a_streamed_query_reads_its_files(home: Path, leave: Leave, name: str) -> None:
    Path("numbers.csv").write_text("n\n1\n2\n")
    with wellhead.connect(home / "data") as db:
        cursor = db.stream(f"SELECT * FROM '{name}'")
        leave()
        assert cursor.to_pylist() == ROWS


@pytest.mark.parametrize("target, written", [("out.csv", "out.csv"), ("out/", "out/*.csv")])
def test_copy_writes_below_the_working_directory(home: Path, target: str, written: str) -> None:
    with wellhead.connect(home / "data") as db:
        db.execute(f"COPY (SELECT 1 AS n) TO '{target}' (FORMAT csv, HEADER true)")
    assert [path.read_text() for path in home.glob(written)] == ["n\n1\n"]


def test_a_load_opens_its_next_file_later(home: Path, leave: Leave) -> None:
    def batches() -> Iterator[Any]:
        leave()
        yield pyarrow.record_batch({"n": [1]})

    Path("a.csv").write_text("n\n0\n")
    Path("b.csv").write_text("n\n2\n")
    stream = pyarrow.RecordBatchReader.from_batches(pyarrow.schema({"n": "int64"}), batches())
    with wellhead.Broker(home / "data") as broker:
        wellhead.load(["a.csv", stream, "b.csv"], "numbers", bootstrap=broker)
        # The checkpoint does not depend on the spelling of the path.
        with pytest.warns(UserWarning, match="already loaded"):
            wellhead.load(home / "b.csv", "numbers", bootstrap=broker)
        assert rows(numbers(broker)) == [{"n": 0}, *ROWS]
