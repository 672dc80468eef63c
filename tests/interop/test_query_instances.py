"""A stored query with several instances, while nodes are killed and frozen."""

import json
import signal
import threading
from collections import Counter

import pytest
import wellhead
from conftest import until
from nodes import Nodes
from sink_targets import eventually, queries
from test_silent_nodes import cluster

PARTITIONS, BATCH = 3, 30
SCRIPT = """
CREATE OR REPLACE STREAM copies WITH (instances = {n}) AS SELECT id, page, at FROM visits;
CREATE OR REPLACE MATERIALIZED VIEW seconds WITH (instances = {n}) AS
  SELECT page, count(*) AS n, sum(id) AS ids FROM copies GROUP BY page, TUMBLE('1s') EMIT FINAL
"""


class Visitors(threading.Thread):
    """Writes one second of event time after the other, so that no visit is late."""

    def __init__(self, servers):
        super().__init__(daemon=True)
        self.producer = wellhead.Producer(
            {"bootstrap.servers": servers, "enable.idempotence": True}
        )
        self.visits, self.errors, self.stopped = [], [], threading.Event()

    def run(self):
        while not self.stopped.wait(0.3):
            self.write_second()

    def write_second(self):
        first = len(self.visits)
        visits = [
            {"id": n, "page": f"p{n % 7}", "at": n // BATCH * 1000 + n % BATCH}
            for n in range(first, first + BATCH)
        ]
        for visit in visits:
            self.producer.produce(
                "visits",
                json.dumps(visit),
                partition=visit["id"] % PARTITIONS,
                on_delivery=lambda error, _: error and self.errors.append(error),
            )
        self.producer.flush()
        self.visits += visits


def committed(nodes, topic):
    return [json.loads(line) for line in nodes.run("consume", topic, "-e").splitlines()]


def await_instances(nodes, count):
    """Returns the nodes of `seconds`, once both queries run on that many of these nodes."""
    ids = {node.data.name for node in nodes.all}

    def placement():
        rows = queries(nodes)
        placed = {name: (row["nodes"] or "").split(", ") for name, row in rows.items()}
        runs = rows and all(row["state"] == "running" for row in rows.values())
        fits = all(len(on) == count and set(on) <= ids for on in placed.values())
        return runs and fits and placed["seconds"]

    return until(placement, 120)


@pytest.mark.slow
def test_the_output_is_exact_through_rescaling_kills_and_freezes(tmp_path):
    small = ["-coffsets.topic.num.partitions=3", "-ctransaction.state.log.num.partitions=3"]
    with cluster(tmp_path, 3, *small) as nodes:
        nodes.together()
        nodes.run(
            *("shell", "-c"),
            f"""CREATE STREAM visits (id int, page text, at timestamptz(3))
                WITH (timestamp = 'at', partitions = {PARTITIONS})""",
        )
        servers = ",".join(node.address for node in nodes.all)
        visitors = Visitors(servers)
        visitors.start()

        def await_output(reachable):
            count = len(committed(reachable, "seconds"))
            until(lambda: len(committed(reachable, "seconds")) > count, 120)

        # With three instances the first displaces a sibling, and then a sibling is retired. With
        # two, the spare node takes over.
        for count, faults in [(1, []), (3, [(0, "kill"), (2, "freeze")]), (2, [(1, "freeze")])]:
            nodes.run("shell", "-c", SCRIPT.format(n=count))
            for instance, fault in faults:
                victim = nodes.all[int(await_instances(nodes, count)[instance]) - 1]
                others = Nodes.of([node for node in nodes.all if node is not victim])
                eventually(lambda: nodes.status().get("behind"), 0)
                await_output(nodes)
                if fault == "kill":
                    victim.kill()
                else:
                    victim.process.send_signal(signal.SIGSTOP)
                await_instances(others, 2)
                await_output(others)
                if fault == "kill":
                    victim.start()
                else:
                    victim.process.send_signal(signal.SIGCONT)
                eventually(lambda: len(nodes.up()), 3)
            await_instances(nodes, count)
            await_output(nodes)

        visitors.stopped.set()
        visitors.join()
        counts, ids = Counter(), Counter()
        for visit in visitors.visits:
            counts[visit["page"], visit["at"] // 1000] += 1
            ids[visit["page"], visit["at"] // 1000] += visit["id"]
        # It closes the last window.
        visitors.write_second()
        assert visitors.errors == []
        # A query waits for the views that feed it.
        nodes.run("shell", "-c", "SELECT count(*) FROM seconds")
        copies = sorted(row["id"] for row in committed(nodes, "copies"))
        assert copies == list(range(len(visitors.visits)))
        windows = sorted((row["n"], row["ids"]) for row in committed(nodes, "seconds"))
        assert windows == sorted((counts[key], ids[key]) for key in counts)
