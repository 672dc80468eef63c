"""`wellhead load --follow` through kill -9 and rotation. core/files has the rotation's own tests."""

import os
import random
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import wellhead
from conftest import WELLHEAD, Server, until


class Logs:
    def __init__(self, server: Server, home: Path) -> None:
        self.server, self.home = server, home
        self.processes: list[subprocess.Popen[bytes]] = []
        self.written: list[str] = []

    def follow(self, *args: str, ready: str = "Following into") -> subprocess.Popen[bytes]:
        command = [WELLHEAD, "load", "--follow", "*.log", "-t", "logs", "-b", self.server.address]
        with (self.home / "messages").open("a") as log:
            self.processes.append(subprocess.Popen([*command, *args], cwd=self.home, stderr=log))
        until(lambda: self.messages().count(ready) == len(self.processes))
        return self.processes[-1]

    def messages(self) -> str:
        return (self.home / "messages").read_text()

    def append(self, count: int, name: str = "app.log") -> None:
        lines = [f"line {len(self.written) + n}" for n in range(count)]
        self.written += lines
        with (self.home / name).open("a") as file:
            print(*lines, sep="\n", file=file)

    def consumer(self, isolation: str) -> wellhead.Consumer:
        config = {"bootstrap.servers": self.server.address, "isolation.level": isolation}
        consumer = wellhead.Consumer(config | {"group.id": "test", "enable.auto.commit": "false"})
        consumer.assign([wellhead.TopicPartition("logs", 0, 0)])
        return consumer

    def committed(self) -> list[wellhead.Message]:
        """The records up to the last line that was written."""
        consumer, records = self.consumer("read_committed"), []

        def is_complete() -> bool:
            records.extend(r for r in consumer.consume(100_000, 0.05) if not r.error())
            return any(r.value() == self.written[-1].encode() for r in records[-1:])

        until(is_complete, 90)
        consumer.close()
        return records

    def assert_exactly_once(self) -> None:
        assert [r.value().decode() for r in self.committed()] == self.written


@pytest.fixture
def logs(server: Server, tmp_path: Path) -> Iterator[Logs]:
    (tmp_path / "logs").mkdir()
    logs = Logs(server, tmp_path / "logs")
    yield logs
    for process in logs.processes:
        process.kill()
        process.wait()


def test_each_line_is_loaded_once_through_kills_and_rotations(logs: Logs) -> None:
    live, follower = logs.home / "app.log", logs.follow("-X", "batch.num.messages=20")
    uncommitted = logs.consumer("read_uncommitted")
    for generation in range(4):
        # The kill follows the first of many batches, so it tends to leave a transaction open.
        logs.append(3000)
        first = logs.written[-3000].encode()
        until(lambda: any(r.value() == first for r in uncommitted.consume(100_000, 0.001)))
        follower.kill()
        follower.wait()
        logs.append(5)
        (shutil.copy if generation % 2 else shutil.move)(live, f"{live}.{generation}")
        live.write_text("")
        logs.append(5)
        follower = logs.follow("-X", "batch.num.messages=20")
    uncommitted.close()
    logs.assert_exactly_once()

    logs.server.kill()
    logs.append(5, "new.log")
    logs.server.start()
    logs.assert_exactly_once()
    follower.terminate()
    assert follower.wait(30) == 0


def test_a_rotation_before_the_first_commit_loses_no_line(logs: Logs) -> None:
    logs.append(3000)
    follower = logs.follow("-X", "batch.num.messages=1")
    follower.kill()
    follower.wait()
    (logs.home / "app.log").rename(logs.home / "app.log.1")
    logs.append(1)
    logs.follow()
    logs.assert_exactly_once()


def test_a_follower_fences_its_predecessor_and_again_starts_over(logs: Logs) -> None:
    logs.append(1)
    first = logs.follow("--name", "web-1")
    [record] = logs.committed()
    assert (record.key(), record.headers()) == (b"web-1", [("file", bytes(logs.home / "app.log"))])
    second = logs.follow("--name", "web-1")
    logs.append(1)
    assert first.wait(60) == 1 and "has taken over" in logs.messages()
    logs.assert_exactly_once()

    second.kill()
    logs.follow("--name", "web-1", "--again")
    logs.written *= 2
    logs.append(1)
    logs.assert_exactly_once()


@pytest.mark.parametrize("is_down_at_start", [True, False])
def test_a_file_that_lives_only_during_an_outage_is_loaded(
    logs: Logs, is_down_at_start: bool
) -> None:
    def is_open(name: str) -> bool:
        descriptors = Path(f"/proc/{follower.pid}/fd").iterdir()
        with suppress(FileNotFoundError):
            return any(os.readlink(descriptor).endswith(name) for descriptor in descriptors)
        return False

    if is_down_at_start:
        logs.server.kill()
    follower = logs.follow(ready="retrying" if is_down_at_start else "Following into")
    logs.server.kill()
    # The first file's commit blocks the follower.
    for name in ("first.log", "brief.log"):
        logs.append(2, name)
        until(lambda: is_open(name))
    (logs.home / "brief.log").unlink()
    logs.server.start()
    until(lambda: "Following into" in logs.messages(), 90)
    logs.append(1, "first.log")
    logs.committed()
    logs.append(1, "first.log")
    assert sorted(r.value().decode() for r in logs.committed()) == logs.written


@pytest.mark.parametrize("args", [[], ["-z", "zstd"], ["-X", "message.max.bytes=2000"]])
def test_an_oversized_line_is_reported_and_blocks_nothing(logs: Logs, args: list[str]) -> None:
    create = [WELLHEAD, "topic", "create", "logs", "-c", "max.message.bytes=2000"]
    subprocess.run([*create, "-b", logs.server.address], check=True)
    for size in (6000, 4000, 5000):
        with (logs.home / "app.log").open("a") as file:
            print(random.Random(size).randbytes(size).hex(), file=file)
        logs.append(50)
    logs.follow(*args)
    logs.assert_exactly_once()
    until(lambda: logs.messages().count("skipped a line of") == 3)


def test_an_error_that_is_no_outage_ends_the_start(server: Server, tmp_path: Path) -> None:
    login = "security.protocol=sasl_plaintext sasl.mechanism=PLAIN sasl.username=a sasl.password=b"
    for args, error in [
        (["--replication-factor", "3"], "replication factor"),
        ([f"-X{setting}" for setting in login.split()], "SASL"),
    ]:
        command = [WELLHEAD, "load", "--follow", "a.log", "-t", "logs", "-b", server.address, *args]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60)
        assert done.returncode == 1 and error in done.stderr


def test_unsupported_input_is_refused(server: Server, tmp_path: Path) -> None:
    for args, error in [
        (["a.log", "--key", "id"], "cannot be used with"),
        (["a.log", "--encoding", "utf-16"], "cannot be used with"),
        (["-"], "name regular files"),
        (["."], "name regular files"),
    ]:
        command = [WELLHEAD, "load", "--follow", "-t", "logs", "-b", server.address, *args]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=30)
        assert done.returncode != 0 and error in done.stderr
