"""The manual's pipeline: HTTP in, a windowed Top-N, Parquet and PostgreSQL out.

Its SQL, sample input and output come from docs/use-cases/pipelines.md.
"""

import http.client
import json
import random
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime, timedelta
from pathlib import Path

from conftest import REPO, Server, until
from nodes import Nodes
from sink_targets import Postgres, Row, connection, eventually, folder_rows, queries
from testkit import first_seed

PAGE = (REPO / "docs/use-cases/pipelines.md").read_text()
SQL = re.findall(r"```sql\n(.*?)```", PAGE, re.S)[0]
SAMPLE = [json.loads(line) for line in re.findall(r'(?m)^\{"page".*', PAGE)]
REPORT_SQL, REPORT = re.findall(r"psql [^\n]*-c '(.*?)'.*?```text\n(.*?)\n```", PAGE, re.S)[0]
START = datetime(2026, 3, 2, 10, 2)
PARTITIONS = NODES = PLACES = 3

#: The minute, place, page and count.
Ranking = list[tuple[str, int, str, int]]


class Pipeline:
    def __init__(self, home: Path, postgres: Postgres) -> None:
        self.lake, self.postgres, self.schema = home / "lake", postgres, home.name
        self.lake.mkdir(parents=True)
        postgres.execute(f"CREATE SCHEMA {self.schema}")
        args = ["--ingest", "127.0.0.1:0", *connection("lake", {"url": f"file://{self.lake}"})]
        args += connection("warehouse", postgres.keys() | {"schema": self.schema})
        self.nodes = Nodes(home, NODES, args)
        self.sent: list[Row] = []
        self.sequences = [0] * PARTITIONS
        self.requests = 0

    def close(self) -> None:
        for node in self.nodes.all:
            node.kill()

    def start(self) -> None:
        self.nodes.together()
        self.nodes.run("shell", "-c", SQL)
        self.producer = until(lambda: self.post("/producers", ""))["producer"]

    def post(self, path: str, body: str) -> Row | None:
        """Tries the next live node. None if the request must be repeated."""
        live = [node for node in self.nodes.all if node.process.poll() is None]
        self.requests += 1
        address = until(lambda: ingest_address(live[self.requests % len(live)]))
        with closing(http.client.HTTPConnection(address, timeout=60)) as client:
            client.request("POST", path, body, {"Content-Type": "application/x-ndjson"})
            response = client.getresponse()
            answer: Row = json.load(response)
        assert response.status in (200, 503), answer
        return answer if response.status == 200 else None

    def send(self, views: list[Row], partition: int) -> None:
        query = f"partition={partition}&producer={self.producer}"
        path = f"/topics/page_views?{query}&sequence={self.sequences[partition]}"
        until(lambda: self.post(path, "".join(json.dumps(view) + "\n" for view in views)), 90)
        self.sequences[partition] += len(views)
        self.sent += views

    def outputs(self) -> tuple[Ranking, Ranking]:
        in_postgres = self.postgres.rows(f"{self.schema}.top_pages")
        days = sorted(self.lake.glob("top_pages/dt=*"))
        return ranking([row for day in days for row in folder_rows(day)]), ranking(in_postgres)

    def catch_up(self) -> None:
        """Waits until both targets have exactly the closed windows."""
        expected = top_pages(self.sent)
        try:
            eventually(self.outputs, (expected, expected))
        except AssertionError:
            print(*queries(self.nodes).values(), sep="\n")
            raise

    def wait_for_replicas(self) -> None:
        eventually(lambda: (len(self.nodes.up()), self.nodes.status().get("behind")), (NODES, 0))


def ingest_address(node: Server) -> str | None:
    since_start = node.log_path.read_text().rpartition("listens on")[2]
    found = re.search(r"http://(127\.0\.0\.1:\d+)", since_start)
    return found[1] if found else None


def ranking(rows: list[Row]) -> Ranking:
    minute = lambda row: str(row["window_start"]).replace(" ", "T")[:16]
    return sorted((minute(row), row["place"], row["page"], row["views"]) for row in rows)


def top_pages(views: list[Row]) -> Ranking:
    """The expected output, if every window but the last is closed."""
    result: Ranking = []
    for minute in sorted({view["at"][:16] for view in views})[:-1]:
        counts = Counter(view["page"] for view in views if view["at"].startswith(minute))
        pages = sorted(counts, key=lambda page: (-counts[page], page))[:PLACES]
        result += [(minute, place, page, counts[page]) for place, page in enumerate(pages, 1)]
    return result


def traffic(pipeline: Pipeline) -> Iterator[None]:
    """Each step sends a minute of views, from the middle of one window to that of the next."""
    rng = random.Random(str(first_seed(1)))
    for second in range(0, 3600, 10):
        at = f"{(START + timedelta(seconds=second)).isoformat()}Z"
        for partition in range(PARTITIONS):
            pipeline.send([{"page": f"/{rng.randrange(6)}", "at": at} for _ in range(9)], partition)
        if second % 60 == 40:
            yield


def run(home: Path, postgres: Postgres, kills: bool) -> tuple[Ranking, Ranking]:
    with closing(Pipeline(home, postgres)) as pipeline:
        pipeline.start()
        pipeline.send(SAMPLE, 0)
        pipeline.catch_up()
        assert postgres.execute(f"SET search_path = {pipeline.schema}; {REPORT_SQL}") == REPORT
        minutes = traffic(pipeline)
        for node in pipeline.nodes.all:
            # The node dies with a window half counted, and the previous one on its way out.
            next(minutes)
            if kills:
                node.kill()
            next(minutes)
            if kills:
                pipeline.catch_up()
                node.start()
                pipeline.wait_for_replicas()
        next(minutes)
        pipeline.catch_up()
        states = lambda: [(q["state"], q["dropped"]) for q in queries(pipeline.nodes).values()]
        eventually(states, [("running", 0)] * 3)
        return pipeline.outputs()


def test_killing_each_node_in_turn_does_not_change_the_output(tmp_path: Path) -> None:
    with closing(Postgres()) as postgres:
        without_faults = run(tmp_path / "healthy", postgres, kills=False)
        assert len(without_faults[0]) > 2 * NODES * PLACES
        assert run(tmp_path / "killed", postgres, kills=True) == without_faults
