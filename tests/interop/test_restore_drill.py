"""An application loses all its disks under load, and one command brings it back from MinIO."""

import json
import re
import shutil
import subprocess
import sys
import threading
from collections import Counter
from contextlib import ExitStack, closing

import pytest
import restore_app
import wellhead
from conftest import WELLHEAD, until
from nodes import Nodes
from restore_app import ACCOUNTS, EXPIRED, order
from sink_targets import Minio, Postgres, eventually
from test_sinks_restore import Receiver

WAIT_S = 120


class Site:
    """What survives the disaster, and the deployments that use it."""

    def __init__(self, home, stack, nodes):
        self.home, self.stack, self.size, self.jobs = home, stack, nodes, home / "jobs"
        self.minio = stack.enter_context(closing(Minio(home / "minio")))
        self.postgres = stack.enter_context(closing(Postgres()))
        self.receiver = stack.enter_context(closing(Receiver("id")))
        connections = {
            "backup": self.minio.keys(),
            "warehouse": self.postgres.keys(),
            "hook": {"url": f"http://127.0.0.1:{self.receiver.server_port}"},
        }
        self.properties = {
            f"wellhead.connection.{name}.{key}": str(value)
            for name, keys in connections.items()
            for key, value in keys.items()
        } | {
            "wellhead.tier.connection": "backup",
            "log.remote.storage.enable": "true",
            "wellhead.tier.interval.ms": "2000",
            # Busy partitions upload beyond the newest point.
            "wellhead.tier.chunk.bytes": "3000",
            "log.retention.check.interval.ms": "500",
            "offsets.topic.num.partitions": "3",
            "transaction.state.log.num.partitions": "3",
            "share.coordinator.state.topic.num.partitions": "3",
            "group.initial.rebalance.delay.ms": "0",
        }

    def deploy(self, name):
        """Returns the address, and the nodes."""
        (self.home / name).mkdir()
        if not self.size:
            return f"embedded://{self.home / name}/data", []
        args = [f"-c{key}={value}" for key, value in self.properties.items()]
        nodes = Nodes(self.home / name, self.size, args)
        for node in nodes.all:
            self.stack.callback(node.kill)
        nodes.together()
        return ",".join(node.address for node in nodes.all), nodes.all

    def points(self):
        request = lambda query: self.minio.request("GET", "/lake", query).decode()
        folders = request("delimiter=%2F&list-type=2&prefix=prefix%2F")
        cluster = re.search(r"<Prefix>prefix/([^<]+)/</Prefix>", folders)[1]
        listed = request(f"list-type=2&prefix=prefix%2F{cluster}%2Fpoints%2F")
        return set(re.findall(r"<Key>([^<]+)</Key>", listed))

    def finished_jobs(self):
        return [int(n) for n in self.jobs.read_text().split()] if self.jobs.exists() else []


def run_until_disaster(site):
    address, nodes = site.deploy("old")
    arguments = [address, json.dumps(site.properties), site.jobs]
    command = [sys.executable, restore_app.__file__, *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as app:
        try:
            assert app.stdout.readline() == "expired\n"
            until(lambda: set(site.finished_jobs()) >= set(EXPIRED), WAIT_S)
            until(lambda: set(site.receiver.numbers.copy().values()) >= set(EXPIRED), WAIT_S)
            earlier = site.points()
            until(lambda: len(site.points() - earlier) >= 3, WAIT_S)
            # The sinks get ahead of the point.
            posted = len(site.receiver.numbers)
            until(lambda: len(site.receiver.numbers) > posted + 10, WAIT_S)
        finally:
            for process in [*(node.process for node in nodes), app]:
                process.kill()
    for node in nodes:
        node.process.wait()
    shutil.rmtree(site.home / "old")


def restore(site):
    address, _ = site.deploy("new")
    command = [WELLHEAD, "-b", address, "cluster", "restore", "--resume", "--execute"]
    if not site.size:
        command += [f"--broker-property={key}={value}" for key, value in site.properties.items()]
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S)
    assert done.returncode == 0, done.stderr
    assert "continue from the restore point" in done.stdout, done.stdout
    assert "rebuilt" not in done.stdout and "created empty" not in done.stdout, done.stdout

    if broker := restore_app.host(address, site.properties):
        return site.stack.enter_context(broker).bootstrap_servers
    return address


@pytest.mark.parametrize("nodes", [0, pytest.param(3, marks=pytest.mark.slow)])
def test_every_table_equals_its_query_over_the_restored_history(tmp_path, nodes):
    with ExitStack() as stack:
        site = Site(tmp_path, stack, nodes)
        run_until_disaster(site)
        finished, posts = site.finished_jobs(), site.receiver.posts.copy()
        address = restore(site)

        db = stack.enter_context(wellhead.connect(address))
        select = lambda query: db.execute(query).fetchall()
        new = 1_000_000
        db.execute("INSERT INTO orders VALUES (?, ?)", list(order(new).values()))
        ids = sorted([*EXPIRED, *(n for (n,) in select("SELECT id FROM orders"))])
        assert len(set(ids)) == len(ids) > len(EXPIRED) + 1

        totals = Counter(order(number)["item"] for number in ids)
        eventually(lambda: dict(select("SELECT item, n FROM totals")), totals)
        assert [n for (n,) in select("SELECT id FROM invoices ORDER BY id")] == ids
        eventually(lambda: {r["item"]: r["n"] for r in site.postgres.rows("totals")}, totals)
        eventually(lambda: set(ids) - set(site.receiver.numbers.copy().values()), set())
        assert min(site.receiver.posts[len(posts) :]) >= len(EXPIRED)

        store = stack.enter_context(wellhead.EventStore("deposits", address))
        balances = {}
        for account in (f"account{n}" for n in range(ACCOUNTS)):
            history = store.read(account)
            store.append(account, [{"account": account, "n": 1}], expected=history.version)
            balances[account] = sum(event["n"] for event in history.events) + 1
        eventually(lambda: dict(select("SELECT account, n FROM balances")), balances)

        queue, repeated = stack.enter_context(wellhead.JobQueue("emails", address)), []
        queue.put(str(new))
        stop = threading.Event()
        handle = lambda job: (repeated.append(int(job.value())), repeated[-1] == new and stop.set())
        queue.work(handle, stop=stop)
        jobs = {int(n) for (n,) in select("SELECT value FROM emails")} - {-1}
        assert jobs <= {*finished, *repeated} and min(repeated) >= len(EXPIRED)
