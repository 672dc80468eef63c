"""The event store: conditional appends beside PostgreSQL, and reads of one key as a topic grows."""

import itertools
import json
import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from common import BUILD, OURS, Figures, Wellhead, free_port, run, section, spread, table
from harness import Result, await_idle
from settings import scaled

POSTGRES = "postgresql"
POSTGRES_SETTINGS = "-c shared_buffers=1GB -c max_wal_size=8GB"
SCHEMA = "CREATE TABLE events (key text, version int, event text, PRIMARY KEY (key, version))"
APPEND = rf"""\set stream :n / :per_key
\set version :n % :per_key
INSERT INTO events VALUES (:run || '-' || :client_id || '-' || :stream, :version, '{"x" * 100}');
\set n :n + 1
"""
SECONDS = 5
RUNS = itertools.count()
TURNS = ("first", "repeated")


def measure(*args: object) -> Result:
    return dict(json.loads(run([Wellhead.binary.parent / "examples/measure", *args]) or "{}"))


def postgres_tool(name: str) -> Path:
    debian = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if initdb := shutil.which("initdb") or debian:
        return Path(initdb).resolve().with_name(name)
    raise SystemExit("install PostgreSQL and pgbench")


@contextmanager
def postgres() -> Iterator[str]:
    """The URL of a new server, whose data is on the same disk as Wellhead's."""
    user, port = "nobody" if os.geteuid() == 0 else None, free_port()
    with tempfile.TemporaryDirectory(dir=BUILD) as home:
        if user:
            shutil.chown(home, user)

        def control(*args: str) -> None:
            run([postgres_tool("pg_ctl"), "-D", "data", "-l", "log", *args], cwd=home, user=user)

        control("init", "-o", "-U bench --no-locale --auth=trust")
        control("start", "-o", f"-h 127.0.0.1 -p {port} -k '' {POSTGRES_SETTINGS}")
        try:
            url = f"postgresql://bench@127.0.0.1:{port}/postgres"
            run([postgres_tool("psql"), "-X", "-c", SCHEMA, url])
            yield url
        finally:
            control("stop", "-m", "immediate")


def append(side: str, address: str, writers: int, per_key: int) -> Result:
    number = next(RUNS)
    if side == OURS:
        return measure("append", address, number, writers, per_key, SECONDS)
    options = f"-n -M prepared -f - -c {writers} -T {SECONDS} -D n=0 -D per_key={per_key}"
    command = [postgres_tool("pgbench"), *options.split(), "-D", f"run={number}", address]
    return {"appends_per_s": float(re.findall(r"tps = ([\d.]+)", run(command, input=APPEND))[0])}


def conditional_appends(f: Figures) -> None:
    rows = []
    with Wellhead() as server, postgres() as url:
        sides = {OURS: server.address, POSTGRES: url}
        for side, address in sides.items():
            append(side, address, 64, 1)
        for (writers, aim), per_key in itertools.product([(1, 1), (64, 3)], [1, 20]):
            name = f"appends of {writers} writers with {per_key} events per key"
            for side in list(sides) * f.rounds:
                f.note(name, side, **append(side, sides[side], writers, per_key))
            ratio = f.ratio(name, "appends_per_s", {"side": OURS}, {"side": POSTGRES})
            rates = [spread(f.values(name, "appends_per_s", side=side)) for side in sides]
            rows.append([writers, per_key, *rates, spread([ratio])])
            f.at_least(name, ratio, aim)
    version = run([postgres_tool("postgres"), "--version"]).split()[2]
    text = (
        "Appends per second on one node, over TCP. Each writer appends one 100-byte event to a key "
        "of its own, and waits for the response. Wellhead's writers are tasks that share a Rust "
        f"`AsyncEventStore`. PostgreSQL {version} has a primary key on the key and the version, "
        f"and `{POSTGRES_SETTINGS}`. Its writers are pgbench's connections, with a prepared "
        f"INSERT. Both are warm, and a run takes {SECONDS} s."
    )
    head = ["writers", "events per key", "wellhead (fsync)", "postgresql (fsync)", "ratio"]
    section("Conditional appends", [text, "", *table(head, rows)])


def disk_read_bytes(server: Wellhead) -> int:
    assert server.process
    counters = Path(f"/proc/{server.process.pid}/io").read_text()
    return int(re.findall(r"read_bytes: (\d+)", counters)[0])


def key_reads(f: Figures) -> None:
    rows, sizes = [], {"small": scaled(1_000_000), "large": scaled(100_000_000)}
    for name, batch, codec in (("16 kB", 16_384, "none"), ("1 MB, zstd", 1_000_000, "zstd")):
        with Wellhead() as server:
            for topic, events in sizes.items():
                measure("fill", server.address, topic, events, batch, codec)
            await_idle(server.cpu, 0.05, 300)
            for number, topic, turn in itertools.product(range(f.rounds), sizes, TURNS):
                before = disk_read_bytes(server)
                result = measure("read", server.address, topic, sizes[topic], number)
                disk_mb = (disk_read_bytes(server) - before) / 1e6
                f.note(f"{name}, {turn}", topic, disk_mb=disk_mb, **result)
            for turn in TURNS:
                case = f"{name}, {turn}"
                ratio = f.ratio(case, "p50_ms", {"side": "large"}, {"side": "small"})
                times = [spread(f.values(case, "p50_ms", side=topic)) for topic in sizes]
                disk = [spread([f.median(case, "disk_mb", side=topic)]) for topic in sizes]
                rows.append([name, turn, *times, spread([ratio]), "; ".join(disk)])
                f.at_most(f"a read among 100 times the events ({case})", ratio, 2, "x")
    text = (
        "The median time of `read` for a key with 20 events, in milliseconds, on one node with "
        "default settings (fsync). A producer wrote the keys in turn, so each event is in another "
        "batch, and they span the log. A run reads 100 new keys, and is then repeated with "
        "their pages cached. The last column has what a run read from the disk, for each size."
    )
    head = ["batches", "read", "1 million events", "100 million events", "ratio", "disk, MB"]
    section("Reading one key", [text, "", *table(head, rows)])
