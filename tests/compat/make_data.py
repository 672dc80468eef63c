"""Makes a fixture with a released version. Usage: WELLHEAD_BIN=... PYTHON make_data.py NAME

WELLHEAD_BIN is its command, PYTHON has its module. Writes data-NAME.expected.json.gz, what a client
could read, and data-NAME.tar.gz, which holds
  clean    a data directory that was stopped in order,
  killed   one that was killed while records and a program of streams were writing,
  state-*  the folders of the programs that ran on them.
"""

import gzip
import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import journal
import kit
import wire
from kit import HERE, PROGRAMS, WELLHEAD, Server
from make_topics import Row, create, make_all, send, until, wait
from wire import FAR_MS

PYTHON_TABLES = ["python-running", "python-pages"]


def visits(first: int, n: int) -> list[Row]:
    rows: list[Row] = []
    for i in range(first, first + n):
        at = FAR_MS + i * 7_000
        value = json.dumps({"page": f"/{i % 11}", "ms": i, "at": at})
        rows.append((i % 2, f"who-{i % 2}{i % 6}", value, None, at))
    return rows


def run_programs(root: Path, address: str) -> dict[str, Any]:
    """Gives the tables that they have written."""
    kit.run_python(address, root / "state-python")
    return kit.tables(address, PYTHON_TABLES)


def make_clean(root: Path) -> dict[str, Any]:
    often = ["log.retention.check.interval.ms=300", "log.cleaner.backoff.ms=200"]
    with Server(root / "clean", *often) as server:
        known = make_all(server.address)
        create(server.address, "visits", 2)
        send(server.address, "visits", visits(0, 100))
        run_programs(root, server.address)
        # Their input is taken away: who does not go on from their state has other results.
        admin = AdminClient({"bootstrap.servers": server.address})
        wait(admin.delete_records([TopicPartition("visits", p, 50) for p in range(2)]))
        everything = kit.everything(server.address)
    # What comes of more input is found out on a copy.
    more = visits(100, 60)
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / "copy"
        shutil.copytree(root, copy)
        with Server(copy / "clean") as server:
            send(server.address, "visits", more)
            after = run_programs(copy, server.address)
    assert sum(row["n"] for row in after["python-pages"].values()) == 160, after
    return {"producer": known, "everything": everything, "more_visits": more, "tables": after}


def make_killed(root: Path) -> dict[str, Any]:
    """Writes to many partitions at once, which takes the commit journal."""
    server = Server(root / "killed")
    create(server.address, "synced", 12)
    create(server.address, "clicks", 2)
    create(server.address, "cached", 3, wellhead_durability="page-cache")
    acknowledged: list[Any] = []

    def told(error: Any, m: Any) -> None:
        if error is None:
            key, value = m.key().decode(), m.value().decode()
            acknowledged.append([m.topic(), m.partition(), m.offset(), key, value])

    config = {"bootstrap.servers": server.address, "acks": "all", "linger.ms": 1}
    producer = Producer({**config, "enable.idempotence": True})

    def write(n: int) -> None:
        for i in range(n):
            for topic, partitions in (("synced", 12), ("clicks", 2), ("cached", 3)):
                key, p = f"who-{i % partitions}", i % partitions
                producer.produce(topic, json.dumps({"n": i}), key, p, on_delivery=told)
            producer.poll(0.002)

    # The program leaves a snapshot of its state, goes on, and is killed when that is old.
    program = [sys.executable, str(PROGRAMS / "killed.py"), server.address]
    program.append(str(root / "state-killed"))
    write(100)
    producer.flush()
    kit.run(*program)
    [group] = kit.group_names(AdminClient({"bootstrap.servers": server.address}))
    before = wire.committed(server.address, group)
    running = subprocess.Popen([*program, "--follow"], stderr=subprocess.DEVNULL)
    write(100)
    until("another commit", lambda: wire.committed(server.address, group) != before)
    write(600)
    # The last of it is on its way now.
    server.kill()
    running.kill()
    running.wait()
    producer.purge()
    producer.flush(1)
    left = journal.left_by_power_cut(root / "killed")
    return {"acknowledged": sorted(acknowledged), "left_by_power_cut": left}


def nobodys(file: tarfile.TarInfo) -> tarfile.TarInfo:
    file.uid, file.gid, file.uname, file.gname = 0, 0, "", ""
    return file


def store_fixture(name: str, folders: list[Path], expected: object) -> None:
    """Packs the folders, and beside them what a client could read of them."""
    with tarfile.open(HERE / f"{name}.tar.gz", "w:gz") as tar:
        for folder in folders:
            tar.add(folder, folder.name, filter=nobodys)

    text = json.dumps(expected, ensure_ascii=False, indent=1) + "\n"
    (HERE / f"{name}.expected.json.gz").write_bytes(gzip.compress(text.encode(), mtime=0))


def main(name: str) -> None:
    version = subprocess.check_output([WELLHEAD, "--version"], text=True).strip()
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        expected = {"version": version, "clean": make_clean(root), "killed": make_killed(root)}
        store_fixture(f"data-{name}", sorted(p for p in root.iterdir() if p.is_dir()), expected)


if __name__ == "__main__":
    main(sys.argv[1])
