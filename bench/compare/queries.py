"""Stored queries on three nodes: the failover time, and the latency of pull queries.

`python bench/compare/queries.py BINARY [FIGURE...]` needs the server and the wheel.
"""

import itertools
import json
import random
import signal
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from cluster import Three, wait
from common import BUILD, OURS, Figures, Wellhead, section, spread, table
from harness import catch_up

KEYS = 100_000
LOOKUPS = 3_000
RATE = 1_000
UPDATE_RATES = (0, 100, RATE)
# The measuring clients must not add their own back-off to the failover time.
SHORT_BACKOFF = {"retry.backoff.ms": 20, "retry.backoff.max.ms": 100}
SIGNALS = (signal.SIGKILL, signal.SIGTERM, signal.SIGSTOP)
SCRIPT = """
CREATE STREAM events (k text KEY, sent double precision) WITH (partitions = 3);
CREATE MATERIALIZED VIEW totals AS SELECT k, count(*) AS n, max(sent) AS sent FROM events GROUP BY k
"""
LOOKUP = "SELECT * FROM totals WHERE k = ?"


class Pipeline:
    """A count by key, with a producer of its input."""

    def __init__(self, cluster: Three) -> None:
        import wellhead

        self.cluster = cluster
        self.db = wellhead.connect(cluster.address, timeout=120)
        self.db.execute(SCRIPT)
        self.connect(cluster.address)
        self.sent = 0

    def connect(self, address: str) -> None:
        import wellhead

        self.config = {"bootstrap.servers": address, **SHORT_BACKOFF}
        self.producer = wellhead.Producer({**self.config, "linger.ms": 1})

    def freeze(self, node: Any) -> None:
        """Returns when the node is fenced. A client of it would add its own second of waiting."""
        from wellhead import KafkaException
        from wellhead.admin import AdminClient

        node.process.send_signal(signal.SIGSTOP)
        other = next(n.address for n in self.cluster.nodes if n is not node)
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            time.sleep(0.02)
            # The request may go to the frozen node.
            with suppress(KafkaException):
                metadata = AdminClient({"bootstrap.servers": other}).list_topics(timeout=0.1)
                if len(metadata.brokers) == 2:
                    return self.connect(other)
        raise SystemExit("the frozen node was not fenced")

    def send(self, key: int) -> None:
        self.producer.produce("events", json.dumps({"sent": time.monotonic()}), str(key))
        self.producer.poll(0)
        self.sent += 1

    def settle(self) -> None:
        """Waits until the input is processed and every partition has three in-sync replicas."""

        def is_replicated() -> bool:
            topics = self.cluster.admin.list_topics(timeout=30).topics.values()
            return all(len(p.isrs) == 3 for t in topics for p in t.partitions.values())

        assert self.producer.flush(60) == 0
        catch_up(self.db, "totals")
        wait(is_replicated)

    def status(self) -> dict[str, Any]:
        row: dict[str, Any] = self.db.execute("SHOW QUERIES").to_pylist()[0]
        return row

    def await_output(self, sent_after: float) -> float:
        """Produces until each partition has a committed result of a record sent after this time."""
        import wellhead

        partitions: set[int | None] = set()
        config = {**self.config, "group.id": "bench", "fetch.error.backoff.ms": 20}
        with closing(wellhead.Consumer({**config, "enable.auto.commit": False})) as consumer:
            consumer.assign([wellhead.TopicPartition("totals", n, 0) for n in range(3)])
            while len(partitions) < 3:
                if time.monotonic() > sent_after + 60:
                    raise SystemExit(f"the query does not resume: {self.status()}")
                self.send(self.sent % 100)
                for message in consumer.consume(100_000, 0.005):
                    if not message.error() and json.loads(message.value())["sent"] > sent_after:
                        partitions.add(message.partition())
            return time.monotonic()


@contextmanager
def pipeline() -> Iterator[Pipeline]:
    with Three(OURS) as cluster:
        started = Pipeline(cluster)
        with started.db:
            yield started
            started.producer.flush(60)


def query_failover(f: Figures) -> None:
    with pipeline() as p:
        for _, sig in itertools.product(range(f.rounds * 2), SIGNALS):
            p.settle()
            p.connect(p.cluster.address)
            port = p.cluster.admin.list_topics(timeout=30).brokers[p.status()["node"]].port
            node = next(n for n in p.cluster.nodes if n.address.endswith(f":{port}"))
            p.await_output(time.monotonic() + 2)
            assert p.producer.flush(60) == 0
            began = time.monotonic()
            if sig == signal.SIGSTOP:
                p.freeze(node)
            else:
                node.stop(sig)
            resumed = p.await_output(time.monotonic())
            f.note("query_failover", OURS, signal=sig.name, s=resumed - began)
            node.stop(signal.SIGKILL)
            node.start()
        p.settle()
        [(counted,)] = p.db.execute("SELECT sum(n) FROM totals")
        assert counted == p.sent, f"{p.sent} records were sent, and {counted} counted"
    text = (
        "The time from a signal to the query's node until every partition has a committed result "
        "of new input, on three nodes. The state has 100 keys."
    )
    rows = [[s.name, spread(f.values("query_failover", "s", signal=s.name))] for s in SIGNALS]
    section("Stored query failover", [text, "", *table(["signal", "s"], rows)])
    f.at_most("stored query: slowest failover", max(f.values("query_failover", "s")), 2, "s")


def pull_queries(f: Figures) -> None:
    import wellhead

    with pipeline() as p:
        for key in range(KEYS):
            p.send(key)
        p.settle()
        for updates, node in itertools.product(UPDATE_RATES, p.cluster.nodes):
            with wellhead.connect(node.address, timeout=120) as db:
                db.execute(LOOKUP, ["0"])
                began, times_ms = time.monotonic(), []
                for n in range(LOOKUPS):
                    time.sleep(max(0, began + n / RATE - time.monotonic()))
                    if n * updates % RATE < updates:
                        p.send(random.randrange(KEYS))
                    start = time.perf_counter()
                    assert db.execute(LOOKUP, [str(random.randrange(KEYS))]).fetchone()
                    times_ms.append((time.perf_counter() - start) * 1000)
            percentiles = statistics.quantiles(times_ms, n=100)
            p50_ms, p99_ms = percentiles[49], percentiles[98]
            f.note("pull_queries", OURS, updates=updates, p50_ms=p50_ms, p99_ms=p99_ms)
    text = (
        f"Lookups from Python in a table of {KEYS:,} keys, at {RATE:,} lookups "
        "a second. There are three runs, one with each of three nodes as the bootstrap server."
    )
    rows = [
        [n, *(spread(f.values("pull_queries", key, updates=n)) for key in ("p50_ms", "p99_ms"))]
        for n in UPDATE_RATES
    ]
    head = ["updates/s (fsync)", "p50 ms", "p99 ms"]
    section("Pull queries", [text, "", *table(head, rows)])
    f.at_most("pull query: p99", max(f.values("pull_queries", "p99_ms")), 5, "ms")


def measure(f: Figures, names: list[str]) -> None:
    for figure in (query_failover, pull_queries):
        if not names or figure.__name__ in names:
            figure(f)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    BUILD.mkdir(parents=True, exist_ok=True)
    Wellhead.binary = Path(sys.argv[1]).resolve()
    figures = Figures(rounds=3)
    measure(figures, sys.argv[2:])
    print(f"thresholds passed: {figures.held}\nthresholds failed: {figures.short}")
