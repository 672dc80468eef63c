"""What the tests of packages share: a stranger's machine, which has no checkout but a broker."""

import os
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

REPO = Path(__file__).resolve().parents[2]
#: What `make package` and `make wheel` left.
MADE = REPO / "build" / "package"
WHEELS = REPO / "build" / "wheels"

#: The first program of a user of the Python package.
HELLO = """
import wellhead

with wellhead.Broker("./data") as broker:
    servers = {"bootstrap.servers": broker.bootstrap_servers}
    with wellhead.Producer(servers) as producer:
        producer.produce("my-topic", value="Hello Kafka!")
    with wellhead.Consumer({**servers, "group.id": "me", "auto.offset.reset": "earliest"}) as me:
        me.subscribe(["my-topic"])
        print(me.poll(30).value().decode())
"""

Words = Sequence[str | Path]


def skip(what: str) -> None:
    """Skips the test and writes down why, so that `make test` can say it at its end."""
    with open(REPO / "build" / "skipped", "a") as f:
        f.write(what + "\n")
    pytest.skip(what)


def one(pattern: str, folder: Path = MADE) -> Path:
    found = list(folder.glob(pattern))
    assert len(found) == 1, f"there is one {pattern} in {folder}: {found}"
    return found[0]


def python_package(pattern: str) -> Path:
    """The wheel or the source distribution; made here where `make wheel` has not."""
    if not list(WHEELS.glob("*.whl")):
        run([REPO / "packaging" / "wheels.sh", WHEELS, "native"], seconds=3600)
    return one(pattern, WHEELS)


def run(
    words: Words,
    cwd: Path | None = None,
    env: Mapping[str, str | Path] | None = None,
    given: str | None = None,
    seconds: float = 300,
) -> str:
    """What a command prints; it has to succeed."""
    done = subprocess.run(
        words,
        cwd=cwd,
        env={**os.environ, **{k: str(v) for k, v in (env or {}).items()}},
        input=given,
        capture_output=True,
        text=True,
        timeout=seconds,
    )
    assert done.returncode == 0, f"{words} ends with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def commit() -> str:
    return run(["git", "rev-parse", "HEAD"], cwd=REPO)[:12]


@contextmanager
def serving(command: Words, data: str | Path, *more: str | Path) -> Iterator[str]:
    """The address of a broker that `command` runs."""
    said = [*command, "serve", "--data", data, "--listen", "127.0.0.1:0", *more]
    with subprocess.Popen(
        said, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as broker:
        try:
            for line in broker.stdout or []:
                if at := re.search(r"127\.0\.0\.1:\d+", line):
                    yield at[0]
                    break
            else:
                pytest.fail("serve ended without an address")
        finally:
            broker.terminate()
            broker.communicate(timeout=60)


def there_and_back(command: Words, data: str | Path, *more: str | Path) -> None:
    with serving(command, data, *more) as address:
        run([*command, "produce", "orders", "-b", address], given="a\nb\n")
        assert read(command, "orders", address) == "a\nb\n"


def read(command: Words, topic: str, address: str) -> str:
    return run([*command, "consume", topic, "-e", "-b", address])


def at_home(program: Path, address: str) -> str:
    """An example's text, with the broker of this test in place of the usual one."""
    text = program.read_text()
    assert "localhost:9092" in text, f"{program} talks to a broker on this machine"
    return text.replace("localhost:9092", address)
