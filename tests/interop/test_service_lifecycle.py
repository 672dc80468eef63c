"""A Go service follows the guides from an embedded directory to a cluster, and through disasters.

The nodes have the default settings, apart from their connections and their security.
"""

import json
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pyarrow.parquet
import pytest
from clients import HERE, build
from conftest import REPO, WELLHEAD, need
from testkit import PATIENCE_S, Server, until

#: Each of the three partitions has one or more of these keys.
ACCOUNTS = ["ann", "bob", "cy", "dee", "flo"]
MIGRATION = """
    CREATE STREAM accounts (account text KEY, number bigint, amount_cents bigint)
      WITH (strict = true);
    CREATE MATERIALIZED VIEW balances AS
      SELECT account, count(*) AS events,
        sum(CASE _headers->>'ce_type' WHEN 'Withdrawn' THEN -amount_cents ELSE amount_cents END)
          AS cents
      FROM accounts GROUP BY account;
    CREATE MATERIALIZED VIEW totals AS
      SELECT count(*) AS accounts, sum(events) AS events, sum(cents) AS cents FROM balances;
    CREATE SINK archive FROM accounts WITH (connection = 'lake', commit_interval = '1 second');
"""
GRANTS = [
    "write accounts receipts",
    "read accounts balances totals receipts group:receipts",
    "alter-configs group:receipts",
]


@pytest.fixture(scope="module")
def program() -> Path:
    need("cc")
    path = REPO / "build" / "interop-bank-service"
    command = ["go", "build", "-o", str(path), "."]
    return build("go", path, command, HERE / "bank_service", {"CGO_ENABLED": "1"})


class Bank:
    """Drives the service, and compares its answers with the payments that it was given."""

    def __init__(self, program: Path, lake: Path) -> None:
        self.program, self.lake = program, lake
        self.payments: list[dict[str, Any]] = []
        self.unsent: list[int] = []
        # The sink also keeps the rows of payments that a disaster has lost.
        self.rows: list[tuple[int, str, int]] = []
        self.may_repeat_rows = False

    def migrate(self, **settings: object) -> None:
        argument = json.dumps(settings | {"migration": MIGRATION})
        subprocess.run([self.program, argument], check=True, timeout=PATIENCE_S)

    @contextmanager
    def running(self, **settings: object) -> Iterator[None]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([self.program, json.dumps(settings)], text=True, **pipes) as process:
            self.process = process
            try:
                yield
                process.stdin.close()
                assert process.wait(PATIENCE_S) == 0
            finally:
                process.kill()

    def ask(self, verb: str, **arguments: object) -> Any:
        print(json.dumps({"do": verb, **arguments}), file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        assert answer, f"the service ended during {verb}"
        return json.loads(answer)

    def work(self) -> None:
        """Leaves unfinished jobs, which must survive the next step as the finished ones do."""
        self.pay()
        # Delivery is at least once, but a job that has finished never returns.
        assert sorted(set(self.ask("send_receipts"))) == self.unsent
        self.unsent = []
        self.pay()
        self.check()

    def check(self) -> None:
        by_account = sorted(self.payments, key=lambda payment: payment["Account"])
        assert self.ask("histories", accounts=ACCOUNTS) == by_account
        cents = sum(payment["Cents"] for payment in self.payments)
        totals = {"Accounts": len(ACCOUNTS), "Events": len(self.payments), "Cents": cents}
        until(lambda: self.ask("totals"), lambda found: found == totals)
        rows = until(self.archived, lambda found: set(found) >= set(self.rows))
        assert (sorted(set(rows)) if self.may_repeat_rows else rows) == self.rows

    def accept_losses(self, uploaded: int, operator_sql: Callable[[str], str]) -> None:
        """Checks that only payments from this number on are lost, and continues without them."""
        kept = self.ask("histories", accounts=ACCOUNTS)
        if any(payment not in kept for payment in self.payments):
            skip_lost_records(operator_sql)
        self.payments = [p for p in self.payments if p["Number"] < uploaded or p in kept]
        sent = set(self.ask("send_receipts"))
        assert {number for number in self.unsent if number < uploaded} <= sent <= set(self.unsent)
        self.unsent, self.may_repeat_rows = [], True
        self.check()

    def pay(self) -> None:
        balances = []
        for number, account in enumerate(ACCOUNTS, len(self.rows)):
            cents = -(number + 1) if number % 3 == 2 else 100 * (number + 1)
            self.payments.append({"Account": account, "Number": number, "Cents": cents})
            self.unsent.append(number)
            self.rows.append((number, account, abs(cents)))
            balances.append(sum(p["Cents"] for p in self.payments if p["Account"] == account))
        assert self.ask("pay", payments=self.payments[-len(ACCOUNTS) :]) == balances

    def archived(self) -> list[tuple[int, str, int]]:
        files = (self.lake / "accounts").glob("*.parquet")
        rows = (row for file in files for row in pyarrow.parquet.read_table(file).to_pylist())
        return sorted((row["number"], row["account"], row["amount_cents"]) for row in rows)


def as_owner(node: Server, *words: str, stdin: str = "") -> str:
    return node.run(*words, "--data", node.data, stdin=stdin).stdout


def as_operator(nodes: list[Server], home: Path, statement: str) -> str:
    client = credentials(nodes, home, "operator")
    del client["bootstrap.servers"]
    flags = [f"-X{name}={value}" for name, value in client.items()]
    return nodes[0].run("shell", "--json", "-c", statement, *flags).stdout


def skip_lost_records(sql: Callable[[str], str]) -> None:
    """The sink is as strict as its source, so it waits until an operator accepts the loss."""
    skip = "SKIP 'accounts/loss-1' IN archive"
    sink = json.loads(until(lambda: sql("SHOW SINKS"), lambda shown: skip in shown))
    assert sink["state"] == "waiting"
    sql(skip)


def await_cluster(nodes: list[Server]) -> None:
    """Waits until all three nodes vote, and each has every partition in sync."""

    def observe() -> dict[str, Any]:
        command = [WELLHEAD, "-b", nodes[0].address, "cluster", "status", "--json"]
        command += ["--data", nodes[0].data]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        return json.loads(done.stdout) if done.stdout else {"error": done.stderr}

    def is_whole(status: dict[str, Any]) -> bool:
        replicas = [(n["replicas"], n["behind"]) for n in status.get("nodes", []) if n["address"]]
        is_replicated = replicas == [(status.get("partitions"), 0)] * 3
        return is_replicated and len(status["voters"]) == 3 and not status["reassigning"]

    until(observe, is_whole)


def credentials(nodes: list[Server], home: Path, user: str = "bank") -> dict[str, str]:
    authority = shutil.copy(nodes[0].data / "tls-authority.pem", home / "ca.pem")
    return {
        "bootstrap.servers": ",".join(node.address for node in nodes),
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(authority),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": f"{user}-secret",
    }


def grow_and_secure(first: Server, home: Path, stack: ExitStack) -> list[Server]:
    token = home / "token"
    token.write_text(as_owner(first, "cluster", "token"))
    assert first.stop() == 0
    first.flags += ["--tls", "--sasl"]
    first.start()

    flags = [*first.flags, f"-cwellhead.cluster.token.file={token}", "--join"]
    others = (Server(home / name, *flags, first.address) for name in ("second", "third"))
    nodes = [first, *map(stack.enter_context, others)]
    # The ports are known only now. Each node has the whole seed list from its next start on.
    for node in nodes:
        node.flags = [*flags, ",".join(seed.address for seed in nodes)]
    await_cluster(nodes)

    as_owner(first, "user", "add", "bank", stdin="bank-secret\n")
    as_owner(first, "user", "add", "operator", "--admin", stdin="operator-secret\n")
    for grant in GRANTS:
        as_owner(first, "acl", "grant", "bank", *grant.split())
    return nodes


def start(nodes: list[Server]) -> None:
    # No seed of a new cluster listens until all of them have started.
    with ThreadPoolExecutor(len(nodes)) as threads:
        list(threads.map(Server.start, nodes))
    await_cluster(nodes)


def restore(nodes: list[Server]) -> None:
    """Replaces the stopped cluster with an empty one that has its token, and restores that."""
    for node in nodes:
        shutil.rmtree(node.data)
    start(nodes)
    report = as_owner(nodes[0], "cluster", "restore", "--resume", "--execute")
    assert "continue from the restore point" in report
    await_cluster(nodes)


def test_a_service_keeps_its_totals_from_a_directory_to_a_restored_cluster(program, tmp_path):
    data, lake, bucket = tmp_path / "first", tmp_path / "lake", tmp_path / "bucket"
    lake.mkdir()
    bucket.mkdir()
    bank = Bank(program, lake)
    properties = {"wellhead.connection.lake.url": lake.as_uri()}

    bank.migrate(directory=str(data), broker=properties)
    with bank.running(directory=str(data), broker=properties):
        bank.work()

    properties["wellhead.connection.backup.url"] = bucket.as_uri()
    properties["wellhead.tier.connection"] = "backup"
    with ExitStack() as stack:
        first = stack.enter_context(Server(data, config=properties))
        with bank.running(client={"bootstrap.servers": first.address}):
            bank.work()

        nodes = grow_and_secure(first, tmp_path, stack)
        with bank.running(client=credentials(nodes, tmp_path)):
            bank.work()

            # This disk once had the only copy of everything. The service keeps running.
            first.stop(signal.SIGKILL)
            shutil.rmtree(data)
            bank.work()
            first.start()
            await_cluster(nodes)
            bank.work()

        # A graceful shutdown uploads a restore point, so nothing may be lost or repeated.
        for node in nodes:
            node.process.terminate()
        assert [node.process.wait(PATIENCE_S) for node in nodes] == [0, 0, 0]
        restore(nodes)
        with bank.running(client=credentials(nodes, tmp_path)):
            bank.work()

        # The restored cluster uploads a point of its own. It then works on, and all nodes crash.
        assert [node.stop() for node in nodes] == [0, 0, 0]
        uploaded = len(bank.rows)
        start(nodes)
        with bank.running(client=credentials(nodes, tmp_path)):
            bank.pay()
            bank.check()
        for node in nodes:
            node.stop(signal.SIGKILL)
        restore(nodes)
        with bank.running(client=credentials(nodes, tmp_path)):
            bank.accept_losses(uploaded, partial(as_operator, nodes, tmp_path))
            bank.work()
