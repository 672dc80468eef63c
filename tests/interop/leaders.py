"""A cluster whose partition leaders, and with them its coordinators, move on request."""

import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from conftest import until
from nodes import Nodes
from protocol import CLOSED, Connection

Leaders = dict[tuple[str, int], int]


class Cluster(Nodes):
    """One node or several. By default, a topic has a replica on each."""

    def __init__(self, home: Path, size: int, *properties: str) -> None:
        defaults = ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"]
        defaults += [f"default.replication.factor={size}", "group.min.session.timeout.ms=500"]
        defaults += ["share.coordinator.state.topic.num.partitions=3"]
        super().__init__(home, size, [a for p in (*defaults, *properties) for a in ("-c", p)])
        self.size = size
        self.address = ",".join(node.address for node in self.all)
        if size > 1:
            self.together()

    def close(self) -> None:
        crashed = [node for node in self.all if node.process.poll() is not None]
        for node in self.all:
            node.kill()
        for node in self.all:
            log = node.log_path.read_text(errors="replace")
            assert node not in crashed and "panicked" not in log, log[-3000:]

    def request(self, api: str, version: int, node: int = 1, **body: object) -> dict[str, Any]:
        with closing(Connection(self.all[node - 1].address)) as connection:
            response = connection.ask(api, version, body)
        assert response != CLOSED, api
        return response

    def leaders(self, node: int = 1) -> Leaders:
        return {
            (topic["Name"], partition["PartitionIndex"]): partition["LeaderId"]
            for topic in self.request("Metadata", 9, node, Topics=None)["Topics"]
            for partition in topic["Partitions"]
        }

    def _elect(self, wanted: Leaders) -> None:
        """Requests these leaders, and a replica of each partition on every node."""
        topics: dict[str, list[object]] = {}
        for (topic, index), leader in wanted.items():
            replicas = [(leader - 1 + i) % self.size + 1 for i in range(self.size)]
            topics.setdefault(topic, []).append({"PartitionIndex": index, "Replicas": replicas})
        reassignments = [{"Name": name, "Partitions": each} for name, each in topics.items()]
        self.request("AlterPartitionReassignments", 0, Topics=reassignments)
        self.request("ElectLeaders", 2, TopicPartitions=None)

    def move_leaders(self, groups: bool = True) -> Leaders:
        """Moves each leader to the next node, and waits until all nodes know. Returns the moves."""
        if self.size == 1:
            return {}
        wanted = {
            (topic, index): leader % self.size + 1
            for (topic, index), leader in self.leaders().items()
            if groups or topic != "__consumer_offsets"
        }

        def moved() -> bool:
            views = [self.leaders(node + 1) for node in range(self.size)]
            # A test may delete a topic meanwhile.
            left = {p: new for p, new in wanted.items() if any(v.get(p, new) != new for v in views)}
            if left:
                self._elect(left)
            return not left

        until(moved, 120)
        return wanted

    @contextmanager
    def moving_leaders(self, interval_s: float) -> Iterator[Counter[str]]:
        """Moves the leaders in the background, and counts the moves of each topic.

        Group coordinators stay. A classic group is stored only after a rebalance, so each new
        coordinator would wait another session timeout for the members that have left. The suites
        of librdkafka and franz-go also fail when a consumer reports NOT_COORDINATOR.
        """
        moves: Counter[str] = Counter()
        stop = threading.Event()

        def keep_moving() -> None:
            while not stop.wait(interval_s):
                moves.update({topic for topic, _ in self.move_leaders(groups=False)})

        with ThreadPoolExecutor(1) as pool:
            mover = pool.submit(keep_moving)
            try:
                yield moves
            finally:
                stop.set()
                mover.result()
