"""The types: the package is checked as strict, and the stub of the border equals what is there."""

import subprocess
import sys
from pathlib import Path

import wellhead
from conftest import mypy_strict

PACKAGE = Path(wellhead.__file__).parent


def test_the_package_is_typed(tmp_path):
    out = mypy_strict("-p", "wellhead", cwd=tmp_path)
    assert out.returncode == 0, out.stdout + out.stderr


def test_the_stub_equals_the_module(tmp_path):
    command = [sys.executable, "-m", "mypy.stubtest", "wellhead._wellhead"]
    out = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
    assert out.returncode == 0, out.stdout + out.stderr


def test_a_program_is_checked(tmp_path):
    (tmp_path / "program.py").write_text(
        """
from wellhead import Consumer, Producer, Message, KafkaError
p = Producer({"bootstrap.servers": "x"})
def report(e: "KafkaError | None", m: Message) -> None: ...
p.produce("t", b"v", on_delivery=report)
texts: dict[str, str] = {"trace": "1"}
raw: dict[str, bytes] = {"trace": b"1"}
pairs: list[tuple[str, bytes]] = [("trace", b"1")]
p.produce("t", b"v", headers=texts)
p.produce("t", b"v", headers=raw)
p.produce("t", b"v", headers=pairs)
c = Consumer({"group.id": "g"})
m = c.poll(1.0)
if m is not None:
    e = m.error()
    if e is not None and e.code() == KafkaError._PARTITION_EOF:
        print(m.offset())
for b in c.batches():
    print(len(b), b[0].value())
"""
    )
    out = mypy_strict("program.py", cwd=tmp_path)
    assert out.returncode == 0, out.stdout + out.stderr
    (tmp_path / "program.py").write_text('from wellhead import Producer\nProducer({}).produce(5)\n')
    out = mypy_strict("program.py", cwd=tmp_path)
    assert out.returncode == 1 and "incompatible type" in out.stdout
    assert (PACKAGE / "py.typed").exists()


def test_a_commit_that_waits_gives_a_list(tmp_path):
    (tmp_path / "program.py").write_text(
        """
from typing import assert_type
from wellhead import AsyncConsumer, Batch, Consumer, TopicPartition
Done = list[TopicPartition]
async def commits(c: Consumer, a: AsyncConsumer, b: Batch, either: bool) -> None:
    assert_type(c.commit(asynchronous=False), Done)
    assert_type(c.commit(None, [], False), Done)
    assert_type(c.commit(), Done | None)
    assert_type(c.commit(asynchronous=either), Done | None)
    assert_type(await a.commit(offsets=[], asynchronous=False), Done)
    assert_type(await a.commit(None, [], False), Done)
    assert_type(await a.commit(), Done | None)
    assert_type(b.commit(), Done)
    assert_type(b.commit(either), Done | None)
"""
    )
    out = mypy_strict("program.py", cwd=tmp_path)
    assert out.returncode == 0, out.stdout + out.stderr
