"""Three nodes on free ports of the loopback, and all that a client can see of them."""

import base64
import json
import os
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import (
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

import kit
import wire
from wire import FAR_MS, PATIENCE_S

Json = dict[str, Any]

NODES = (1, 2, 3)
#: User, mechanism, password. `root` may do everything, also at the registry.
USERS = [
    ("root", "SCRAM-SHA-512", "root's"),
    ("ann", "SCRAM-SHA-512", "ann's"),
    ("ann", "SCRAM-SHA-256", "ann's other"),
    ("bob", "SCRAM-SHA-256", "bob's"),
]
#: The kit itself comes by the plain listener, where everything is allowed. Nothing grows old.
PROPERTIES = [
    "super.users=User:ANONYMOUS",
    "default.replication.factor=3",
    "min.insync.replicas=2",
    # Leaders move only with a stop, since the checks ask leaders and coordinators directly.
    "auto.leader.rebalance.enable=false",
    "offsets.topic.num.partitions=3",
    "offsets.retention.minutes=2147483647",
    "log.message.timestamp.after.max.ms=9223372036854775807",
]


def reserve_port() -> socket.socket:
    """Bound and not listening: a node can listen on its port, and no other test is given it."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return reserved


class Node:
    """A directory and its addresses: a plain listener, one with logins, a registry, admin pages."""

    def __init__(self, number: int, data: Path, *properties: str) -> None:
        self.properties = [f"node.id={number}", *PROPERTIES, *properties]
        self.number, self.data, self.log = number, data, data.with_name(data.name + ".log")
        self.reserved = [reserve_port() for _ in range(4)]
        addresses = (f"127.0.0.1:{s.getsockname()[1]}" for s in self.reserved)
        self.address, self.guarded, self.registry, self.admin = addresses
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, binary: Path, *arguments: str, token: str = "") -> None:
        listen = f"PLAINTEXT://{self.address},SASL_PLAINTEXT://{self.guarded}"
        command = [str(binary), "serve", "--data", str(self.data), "--listen", listen]
        command += ["--registry", self.registry, "--admin", self.admin, *arguments]
        for p in self.properties:
            command += ["-c", p]
        environment = {**os.environ, "WELLHEAD_TOKEN": token}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def ready(self) -> bool:
        if self.process and self.process.poll() is not None:
            raise AssertionError(f"{self.data.name}: no server starts:\n{self.last_words()}")
        return http("GET", f"{self.admin}/readyz")[0] == 200

    def last_words(self) -> str:
        return self.log.read_text()[-1000:]

    def end(self, by: int = signal.SIGTERM) -> None:
        process, self.process = self.process, None
        if process:
            process.send_signal(by)
            if process.wait(PATIENCE_S) != 0 and by == signal.SIGTERM:
                raise AssertionError(f"{self.data.name} did not stop cleanly:\n{self.last_words()}")


class Cluster:
    """The directories `node-N` of a folder. At the end of `with` what still runs is killed."""

    def __init__(self, binary: Path, folder: Path, *properties: str) -> None:
        folder.mkdir(exist_ok=True)
        self.binary = binary
        self.nodes = [Node(n, folder / f"node-{n}", *properties) for n in NODES]

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: Any) -> None:
        self.kill()

    def kill(self) -> None:
        """All at the same moment."""
        for node in self.running:
            assert node.process
            node.process.kill()
        for node in self.nodes:
            node.end(signal.SIGKILL)

    def stop(self) -> None:
        for node in reversed(self.nodes):
            node.end()

    @property
    def running(self) -> list[Node]:
        return [n for n in self.nodes if n.process]

    @property
    def address(self) -> str:
        return self.running[0].address

    def found(self) -> None:
        """Begins with empty directories."""
        first, *others = self.nodes
        first.start(self.binary)
        until("the first node is ready", first.ready)
        token = kit.run(self.binary, "cluster", "token", "--data", first.data).strip()
        for node in others:
            node.start(self.binary, "--join", first.address, token=token)
        self.settle()

    def open(self) -> None:
        """Goes on with the directories, all at new addresses (docs/guides/cluster.md)."""
        for node in self.nodes:
            node.start(self.binary, "--join", self.nodes[0].address)
        self.settle()

    def formats(self) -> set[str]:
        texts = [(node.data / "meta.properties").read_text() for node in self.nodes]
        return {text.partition("wellhead.format=")[2].split()[0] for text in texts}

    def finalize(self) -> None:
        """Finalizes the upgrade, and waits until all nodes know."""
        kit.run(kit.WELLHEAD, "cluster", "finalize", "-b", self.address)
        addresses = [node.address for node in self.nodes]
        until("all nodes have level 6", lambda: set(map(wire.feature_level, addresses)) == {6})

    def settle(self) -> None:
        """Waits until those that run are ready, all vote, and each has all that it should have."""
        for node in self.running:
            until(f"{node.data.name} is ready", node.ready, node.last_words)
        status = [self.binary, "cluster", "status", "--json", "-b", self.address]

        def vote() -> bool:
            output = subprocess.run(status, capture_output=True, text=True).stdout
            return len(json.loads(output or "{}").get("voters") or []) == len(NODES)

        until("all nodes vote", vote)
        for node in self.running:
            until("all replicas are in sync", lambda n=node: self.in_sync(n), node.last_words)

    def in_sync(self, asked: Node) -> bool:
        up = {n.number for n in self.running}
        try:
            meta = AdminClient({"bootstrap.servers": asked.address}).list_topics(timeout=5)
        except KafkaException:
            return False
        told = {f"{b.host}:{b.port}" for b in meta.brokers.values()}
        partitions = [p for t in meta.topics.values() for p in t.partitions.values()]
        whole = all(set(p.isrs) == up & set(p.replicas) and p.leader in up for p in partitions)
        return whole and told == {n.address for n in self.running}

    def leader(self, topic: str) -> str:
        """The address of who leads its first partition."""
        meta = AdminClient({"bootstrap.servers": self.address}).list_topics(topic, PATIENCE_S)
        return self.nodes[meta.topics[topic].partitions[0].leader - 1].address

    def everything(self) -> Json:
        """As `kit.everything`, with replicas, users, rights, quotas and schemas."""
        found = kit.everything(self.address)
        admin = AdminClient({"bootstrap.servers": self.address})
        for name, topic in admin.list_topics(timeout=PATIENCE_S).topics.items():
            if name in found["topics"]:
                partitions = sorted(topic.partitions.items())
                found["topics"][name]["replicas"] = [p.replicas for _, p in partitions]
        # Which records a registry writes is its own affair: its answers count.
        del found["topics"]["_schemas"]
        return {**found, **guards(self.running[-1]), "registry": schemas(self.running[-1])}


def until(what: str, done: Callable[[], bool], more: Callable[[], str] = str) -> None:
    end = time.monotonic() + PATIENCE_S
    while not done():
        if time.monotonic() > end:
            raise AssertionError(f"this did not happen: {what}\n{more()}".strip())
        time.sleep(0.1)


def http(method: str, at: str, body: Any = None) -> tuple[int, Any]:
    """Status and answer, as `root`; 0 where nobody listens."""
    login = base64.b64encode(f"{USERS[0][0]}:{USERS[0][2]}".encode()).decode()
    headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{at}", data, headers, method=method)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        answer = direct.open(request, timeout=PATIENCE_S)
    except urllib.error.HTTPError as e:
        answer = e
    except OSError as e:
        return 0, str(e)
    with answer:
        is_json = "json" in answer.headers.get("Content-Type", "")
        return answer.status, json.load(answer) if is_json else answer.read().decode()


def registry(node: Node, method: str, path: str, body: Any = None) -> Any:
    """The answer to what must be granted."""
    status, answer = http(method, node.registry + path, body)
    if status != 200:
        raise AssertionError(f"registry of {node.data.name}: {method} {path}: {status} {answer}")
    return answer


def schemas(node: Node) -> Json:
    """Every version of every subject, deleted ones too, with the settings."""
    kept = ("id", "guid", "schemaType", "schema", "references", "metadata", "ruleSet")
    found: Json = {"(all)": registry(node, "GET", "/config")["compatibilityLevel"]}
    for subject in registry(node, "GET", "/subjects?deleted=true&subjectPrefix=:*:"):
        at = f"/subjects/{subject}/versions"
        status, live = http("GET", node.registry + at)
        found[subject] = {
            "level": http("GET", f"{node.registry}/config/{subject}")[1].get("compatibilityLevel"),
            "mode": http("GET", f"{node.registry}/mode/{subject}")[1].get("mode"),
            "not deleted": live if status == 200 else [],
        }
        for number in registry(node, "GET", f"{at}?deleted=true"):
            version = registry(node, "GET", f"{at}/{number}?deleted=true")
            found[subject][str(number)] = {k: version[k] for k in kept if k in version}
    return found


def guards(node: Node) -> Json:
    """Users, access control entries and quotas."""
    admin = AdminClient({"bootstrap.servers": node.address})
    users = admin.describe_user_scram_credentials().result(PATIENCE_S)
    anything = [ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY]
    entries = admin.describe_acls(AclBindingFilter(ResourceType.ANY, None, *anything))
    return {
        "users": {
            name: {c.mechanism.name: c.iterations for c in user.scram_credential_infos}
            for name, user in users.items()
        },
        "entries": {
            f"{e.principal} from {e.host}: {e.operation.name} {e.restype.name} "
            f"{e.resource_pattern_type.name} {e.name}": e.permission_type.name
            for e in entries.result(PATIENCE_S)
        },
        "quotas": wire.quotas(node.address),
    }


def attempt(node: Node, user: str, mechanism: str, password: str, topic: str) -> str:
    """What comes of a record that this user sends: "written", or the name of the refusal."""
    told: list[str] = []

    def refused(error: KafkaError) -> None:
        if error.code() == KafkaError._AUTHENTICATION:
            told.append(error.name())

    config = {"bootstrap.servers": node.guarded, "security.protocol": "sasl_plaintext"}
    config |= {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
    producer = Producer({**config, "error_cb": refused, "log_level": 0})

    def delivered(error: Any, _: Any) -> None:
        told.append(error.name() if error else "written")

    producer.produce(topic, user, partition=0, timestamp=FAR_MS, on_delivery=delivered)
    end = time.monotonic() + PATIENCE_S
    while not told and time.monotonic() < end:
        producer.poll(0.05)
    producer.purge()
    return told[0] if told else "no answer"


def logins(node: Node) -> list[str]:
    """Passwords and rights hold as they were set. Gives what does not; writes to `ann-notes`."""
    denied = "TOPIC_AUTHORIZATION_FAILED"
    want = {
        (*USERS[1], "ann-notes"): "written",
        (*USERS[2], "ann-notes"): "written",
        (*USERS[1], "ann-closed"): denied,
        (*USERS[3], "ann-notes"): denied,
        ("ann", "SCRAM-SHA-512", "another", "ann-notes"): "_AUTHENTICATION",
        ("gone", "SCRAM-SHA-512", "gone's", "ann-notes"): "_AUTHENTICATION",
    }
    came = {case: attempt(node, *case) for case in want}
    return [f"login: {c}: was {want[c]}, is {came[c]}" for c in want if came[c] != want[c]]


class Writer:
    """An idempotent producer with acks=all that notes what was acknowledged."""

    def __init__(self, cluster: Cluster, topic: str, partitions: int) -> None:
        servers = ",".join(n.address for n in cluster.nodes)
        config = {"bootstrap.servers": servers, "enable.idempotence": True, "log_level": 0}
        self.producer, self.topic, self.partitions = Producer(config), topic, partitions
        self.sent = 0
        #: Partition, offset and value of each.
        self.acknowledged: list[list[Any]] = []
        self.refused: list[str] = []

    def told(self, error: Any, m: Any) -> None:
        if error:
            self.refused.append(error.name())
        else:
            # librdkafka reports no offset for a batch that the success of a later one implicitly
            # acknowledges. This is the only writer, so the value gives the required offset.
            value = m.value().decode()
            offset = int(value) // self.partitions if m.offset() is None else m.offset()
            self.acknowledged.append([m.partition(), offset, value])

    def write(self, pause: float) -> None:
        """A record to each partition."""
        for p in range(self.partitions):
            self.producer.produce(self.topic, str(self.sent), None, p, on_delivery=self.told)
            self.sent += 1
        self.producer.poll(0)
        time.sleep(pause)


def lost(address: str, topic: str, partitions: int, acknowledged: list[list[Any]]) -> list[str]:
    """Each acknowledged record is at its offset, and all records are there once and in order."""
    found, there = [], set()
    for p, part in enumerate(kit.records(address, {topic: partitions})[topic]):
        there |= {(p, r[0], r[4]) for r in part["records"]}
        numbers = [int(r[4]) for r in part["records"]]
        if numbers != list(range(p, p + partitions * len(numbers), partitions)):
            found.append(f"{topic}-{p} has a gap, a record twice or another order")
    missing = [a for a in acknowledged if tuple(a) not in there]
    return [f"acknowledged and not there: {topic} {a}" for a in missing[:5]] + found
