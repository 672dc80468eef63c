#!/usr/bin/env python3
"""Grows 100 stored queries beyond their budgets, and fails if the node exceeds its memory limit.

usage: many_queries.py WELLHEAD LIMIT_MIB [PROPERTY=VALUE...]

The node takes its limit from its cgroup, or from `wellhead.queries.node.memory.bytes` among the
properties. LIMIT_MIB repeats it for the check. Queries that no longer fit may become pending; the
others must be right. Prints one JSON line. Needs Linux and the package confluent-kafka.
"""

import json
import subprocess
import sys
import threading
from collections import Counter
from pathlib import Path
from subprocess import PIPE
from typing import Any

from node import Server

QUERIES = 100
#: Each has 10 kB, and all together exceed the stores' share of a default budget.
GROUPS = 6_000
TIMEOUT_S = 1800

SELECT = """SELECT i, length(max(repeat(repeat(item, 100), 100))) AS bytes, count(*) AS n
    FROM orders, generate_series(low, high) AS u(i) GROUP BY i"""


def anonymous_mib(pid: int) -> int:
    """Zero for a process that is exiting."""
    fields = Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()
    return int(fields[0]) >> 10 if fields else 0


def main(wellhead: str, limit_mib: str, *properties: str) -> None:
    def sql(script: str, may_fail: bool = False) -> list[dict[str, Any]]:
        command = [wellhead, "-b", server.address, "--json", "--timeout", str(TIMEOUT_S)]
        with subprocess.Popen([*command, "shell", "-c", script], stdout=PIPE) as client:
            clients[:] = [client]
            output = client.communicate()[0].decode()
        if client.returncode and not may_fail:
            sys.exit(f"a statement failed; the node's exit status is {server.process.poll()}")
        return [json.loads(line) for line in output.splitlines() if line.startswith("{")]

    def sample() -> None:
        while not done.wait(0.02) and server.process.poll() is None:
            samples.append(anonymous_mib(server.process.pid))
        # A client would wait for a node that the kernel has killed.
        for client in clients:
            client.kill()

    def running() -> list[str]:
        return [query["name"] for query in sql("SHOW QUERIES") if query["state"] == "running"]

    with Server(wellhead, args=[arg for pair in properties for arg in ("-c", pair)]) as server:
        done, samples = threading.Event(), [0]
        clients: list[subprocess.Popen[bytes]] = []
        threading.Thread(target=sample, daemon=True).start()
        sql("CREATE STREAM orders (item text, low bigint, high bigint) WITH (partitions = 1)")
        sql(";".join(f"CREATE MATERIALIZED VIEW totals_{n} AS {SELECT}" for n in range(QUERIES)))

        # One record makes all queries grow at once, within a single step.
        sql(f"INSERT INTO orders VALUES ('x', 1, {GROUPS})")
        for name in running():
            # A read waits for its query, and fails if that has become pending meanwhile.
            select = f"SELECT count(*) AS n FROM {name} WHERE n = 1 AND bytes = 10000"
            rows = sql(select, may_fail=True)
            if rows != [{"n": GROUPS}] and name in running():
                sys.exit(f"{name} has {rows} instead of {GROUPS} rows")

        states = Counter(query["state"] for query in sql("SHOW QUERIES"))
        done.set()
        print(json.dumps({"peak_mib": max(samples), "cpu_s": server.cpu(), **states}))
    if max(samples) > int(limit_mib) or set(states) - {"running", "pending"}:
        sys.exit(f"the node has exceeded {limit_mib} MiB, or a query has failed")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
