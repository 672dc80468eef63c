"""A server, all that a client can read from it, and programs of streams. Shared by what is here."""

import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, ResourceType

import wire
from wire import PATIENCE_S

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
PROGRAMS = HERE / "programs"
WELLHEAD = Path(os.environ["WELLHEAD_BIN"])
GO_MODULE = "github.com/wellhead-io/wellhead/go"


class Server:
    """`wellhead serve` on a folder and a free port of the loopback; `with` stops it in order."""

    def __init__(self, data: Path, *properties: str) -> None:
        self.log = data.with_name(data.name + ".log")
        command = [str(WELLHEAD), "serve", "--data", str(data), "--listen", "127.0.0.1:0"]
        for p in properties:
            command += ["-c", p]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        assert self.process.stdout
        self.said = self.process.stdout.readline()
        if not self.said:
            self.kill()
            raise AssertionError(f"{data.name}: no server starts:\n{self.last_words()}")
        self.address = re.findall(r"127\.0\.0\.1:\d+", self.said)[0]

    def last_words(self) -> str:
        return self.log.read_text()[-2000:]

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(PATIENCE_S)
        assert code == 0, f"the server did not stop cleanly:\n{self.last_words()}"

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> "Server":
        return self

    def __exit__(self, failed: Any, *_: Any) -> None:
        if failed:
            self.kill()
        else:
            self.stop()


def plain(b: bytes | None) -> Any:
    """Bytes as JSON has them: text, hexadecimal digits, or a hash where they are many."""
    if b is None:
        return None
    if len(b) > 300:
        return {"sha256": hashlib.sha256(b).hexdigest(), "bytes": len(b)}
    try:
        return b.decode()
    except UnicodeDecodeError:
        return {"hex": b.hex()}


def records(
    address: str, topics: dict[str, int], isolation: str = "read_uncommitted"
) -> dict[str, list[dict[str, Any]]]:
    """All records of topics (name: number of partitions).

    Each is [offset, kind of timestamp, timestamp, key, value, headers].
    """
    consumer = Consumer(
        {
            "bootstrap.servers": address,
            "group.id": "kit",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "check.crcs": True,
            "isolation.level": isolation,
        }
    )
    found: dict[str, list[dict[str, Any]]] = {t: [{}] * n for t, n in topics.items()}
    parts = [TopicPartition(t, p, OFFSET_BEGINNING) for t, n in topics.items() for p in range(n)]
    for p in parts:
        start, end = consumer.get_watermark_offsets(p, PATIENCE_S)
        found[p.topic][p.partition] = {"start": start, "end": end, "records": []}
    consumer.assign(parts)
    unread, until = {(p.topic, p.partition) for p in parts}, time.monotonic() + PATIENCE_S
    while unread:
        m: Any = consumer.poll(1)
        if m is None or m.topic() is None:
            if time.monotonic() > until:
                raise AssertionError(f"these do not come to an end: {sorted(unread)[:5]}")
            continue
        part = found[m.topic()][m.partition()]
        if m.error():
            if m.error().code() != KafkaError._PARTITION_EOF:
                part["error"] = str(m.error())
            unread.discard((m.topic(), m.partition()))
            continue
        headers = None if m.headers() is None else [[k, plain(v)] for k, v in m.headers()]
        what = [m.offset(), *m.timestamp(), plain(m.key()), plain(m.value()), headers]
        part["records"].append(what)
    consumer.close()
    return found


def configs(admin: AdminClient, kind: ResourceType, names: list[str]) -> dict[str, Any]:
    """What was set while the cluster ran."""
    # A call takes one broker at most.
    asked = {
        r: f for n in names for r, f in admin.describe_configs([ConfigResource(kind, n)]).items()
    }
    dynamic = {
        ConfigSource.DYNAMIC_TOPIC_CONFIG.value,
        ConfigSource.DYNAMIC_BROKER_CONFIG.value,
        ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG.value,
    }
    return {
        r.name: {c.name: c.value for c in f.result().values() if c.source in dynamic}
        for r, f in asked.items()
    }


def group_names(admin: AdminClient) -> list[str]:
    """librdkafka reports a coordinator that is loading, and does not retry."""
    deadline = time.monotonic() + PATIENCE_S
    while (listed := admin.list_consumer_groups().result()).errors:
        assert time.monotonic() < deadline, listed.errors
        time.sleep(0.1)
    return sorted(g.group_id for g in listed.valid)


def everything(address: str) -> dict[str, Any]:
    """All that a client can see of a cluster."""
    admin = AdminClient({"bootstrap.servers": address})
    meta = admin.list_topics(timeout=PATIENCE_S)
    counts = {t: len(m.partitions) for t, m in meta.topics.items() if not t.startswith("__")}
    ids = admin.describe_topics(TopicCollection(list(counts)))
    topic_configs = configs(admin, ResourceType.TOPIC, list(counts))
    read = records(address, counts)
    groups = {}
    for name in group_names(admin):
        group = admin.describe_consumer_groups([name])[name].result()
        at = f"{group.coordinator.host}:{group.coordinator.port}"
        groups[name] = {
            "state": group.state.name,
            "members": sorted(m.group_instance_id or m.client_id for m in group.members),
            "offsets": {p: list(o) for p, o in wire.committed(at, name).items()},
        }
    return {
        "cluster": meta.cluster_id,
        "broker": configs(admin, ResourceType.BROKER, [str(b) for b in meta.brokers]),
        "topics": {
            t: {
                "id": str(ids[t].result().topic_id),
                "configs": topic_configs[t],
                "partitions": read[t],
            }
            for t in sorted(counts)
        },
        "groups": groups,
    }


def tables(address: str, topics: list[str]) -> dict[str, dict[str, Any]]:
    """What topics hold as tables: the latest value of each key."""
    meta = AdminClient({"bootstrap.servers": address}).list_topics(timeout=PATIENCE_S)
    rows: dict[str, dict[str, Any]] = {}
    for t, parts in records(address, {t: len(meta.topics[t].partitions) for t in topics}).items():
        latest = {key: value for p in parts for _, _, _, key, value, _ in p["records"]}
        rows[t] = {k: json.loads(v) for k, v in sorted(latest.items()) if v is not None}
    return rows


def differences(want: Any, got: Any, at: str) -> list[str]:
    """Where two values of JSON differ, a line each."""
    if isinstance(want, dict) and isinstance(got, dict):
        lines = []
        for k in sorted(want.keys() | got.keys()):
            lines += differences(want.get(k, "(nothing)"), got.get(k, "(nothing)"), f"{at}/{k}")
        return lines
    if (
        isinstance(want, list)
        and isinstance(got, list)
        and at.endswith(("/records", "/partitions"))
    ):
        lines = [f"{at}: {len(want)} were there, {len(got)} are"] if len(want) != len(got) else []
        for i, (w, g) in enumerate(zip(want, got)):
            lines += differences(w, g, f"{at}/{i}")
        return lines
    if want == got:
        return []
    was, is_ = (json.dumps(v, ensure_ascii=False)[:300] for v in (want, got))
    return [f"{at}: was {was}, is {is_}"]


def shell(address: str, statements: str, *more: str) -> list[Any]:
    """Runs statements in PostgreSQL's dialect, and returns what they print."""
    options = ["-b", address, "--json", "--timeout", 50, *more, f"--command={statements}"]
    return [json.loads(line) for line in run(WELLHEAD, "shell", *options).splitlines()]


def catch_up(address: str, *relations: str, options: Sequence[str] = ()) -> None:
    """A read waits for the stored queries that feed it."""
    shell(address, "; ".join(f"SELECT count(*) FROM {name}" for name in relations), *options)


def run_python(address: str, state: Path) -> None:
    run(sys.executable, PROGRAMS / "state.py", address, state)


def go_run(program: Path, module: Path, *arguments: object) -> str:
    """Runs a program with this checkout's Go packages, as a module of its own in a new folder."""
    module.mkdir()
    shutil.copy(program, module)
    (module / "go.mod").write_text(
        f"module program\ngo 1.27\nrequire {GO_MODULE} v0.0.0\n"
        f"replace {GO_MODULE} => {CHECKOUT / 'go'}\n"
    )
    return run("go", "run", ".", *arguments, cwd=module)


def run(*command: object, cwd: Path | None = None) -> str:
    """What a command prints; it must succeed."""
    words = [str(c) for c in command]
    done = subprocess.run(words, capture_output=True, text=True, cwd=cwd)
    told = (done.stdout + done.stderr)[-3000:]
    assert done.returncode == 0, f"{' '.join(words)}: exit {done.returncode}\n{told}"
    return done.stdout


def until(what: Callable[[], bool]) -> None:
    """Waits until it is so."""
    end = time.monotonic() + PATIENCE_S
    while not what():
        assert time.monotonic() < end, "it did not happen in time"
        time.sleep(0.05)
