"""Creates operators-NAME.* with a released version, on Linux. `make fixture NAME=v4` runs it.

The fixture is a killed node with an ASOF join, a webhook's offsets, and two queries that have
spilled. Their spill files are temporary, but they also store a temporal join's versions in
segments, and the position in a partly written window.
"""

import json
import os
import re
import shutil
import sys
import tempfile
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_END, TopicPartition

import kit
import wire
from cluster import Json
from kit import PROGRAMS, WELLHEAD, Server
from make_data import store_fixture
from make_features import PROPERTIES, Deployment
from make_pipelines import FIRST_MS
from make_topics import send, until, wait

DAY_MS = 86_400_000
#: The versions of one key, a second apart, and the groups of one window. Each exceeds its budget.
RATES, VISITORS = 6000, 6000
PADDING = "x" * 1000
#: The payments that wait in the join. A payment's id is the rate at its time.
WAITING = range(0, RATES, 500)
#: The alerts that the webhook has accepted, and those that came during its outage.
DELIVERED, UNDELIVERED = range(5), range(5, 9)


class Webhook(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), WebhookHandler)
        self.is_available = True
        #: The number and the `webhook-id` of each accepted alert.
        self.accepted: list[tuple[int, str]] = []
        self.refused: dict[int, str] = {}


class WebhookHandler(BaseHTTPRequestHandler):
    server: Webhook

    def do_POST(self) -> None:
        n = json.loads(self.rfile.read(int(self.headers["content-length"])))["n"]
        if self.server.is_available:
            self.server.accepted.append((n, self.headers["webhook-id"]))
            self.send_response(204)
        else:
            self.server.refused[n] = self.headers["webhook-id"]
            self.send_response(503)
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def start(data: Path, *properties: str) -> Iterator[tuple[Deployment, Server, Webhook]]:
    """Runs a node and its webhook, and kills the node at the end."""
    with Webhook() as webhook:
        url = f"wellhead.connection.pager.url=http://127.0.0.1:{webhook.server_port}/"
        server = Server(data, *PROPERTIES, url, *properties)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        try:
            deployment = Deployment(data.parent, server.address)
            kit.group_names(deployment.admin)  # waits for the coordinators
            yield deployment, server, webhook
        finally:
            server.kill()
            webhook.shutdown()


def write(d: Deployment, topic: str, key: str | None, rows: Iterable[Json]) -> None:
    records = [(0, key, json.dumps(row), None, row["at"]) for row in rows]
    send(d.address, topic, records, enable_idempotence=True)


def pay(d: Deployment, ids: Iterable[int]) -> None:
    write(d, "payments", "EUR", ({"id": n, "at": FIRST_MS + n * 1000 + 500} for n in ids))


def visit(d: Deployment, day: int, visitors: Iterable[int]) -> None:
    at = FIRST_MS + day * DAY_MS
    write(d, "visits", None, ({"visitor": n, "page": PADDING, "at": at} for n in visitors))


def alert(d: Deployment, numbers: Iterable[int]) -> None:
    rows = [(n % 2, None, json.dumps({"n": n}), None, FIRST_MS) for n in numbers]
    send(d.address, "alerts", rows, enable_idempotence=True)


def alerts_written(d: Deployment) -> int | None:
    return d.sql("SHOW SINKS")[0]["written"]


def count_spilled_queries(server: Server) -> int:
    """A spill file is open and unlinked, in its query's folder."""
    files = map(os.path.realpath, Path(f"/proc/{server.process.pid}/fd").iterdir())
    return len({os.path.dirname(f) for f in files if f.endswith(".spill (deleted)")})


def changelog(d: Deployment, operator: str) -> str:
    topics = d.admin.list_topics(timeout=wire.PATIENCE_S).topics
    (topic,) = [name for name in topics if f"-{operator}-" in name]
    return topic


def groups_emitted(d: Deployment) -> int:
    """How many groups of an unfinished window are committed."""
    group = changelog(d, "aggregate").partition("-aggregate-")[0]
    found = re.search(r"emitted=(\d+)", str(wire.committed(d.address, group)))
    return int(found[1]) if found else 0


def count_segments(d: Deployment) -> int:
    """The changelog key of a segment is 03 and its id."""
    entries = {str(record[3]): record[4] for record in d.read(changelog(d, "join"))}
    return sum(key.startswith(("\3", "{'hex': '03")) for key, value in entries.items() if value)


def populate(d: Deployment, server: Server, webhook: Webhook) -> None:
    d.sql((PROGRAMS / "operators.sql").read_text())
    rates = ({"rate": n, "note": PADDING, "at": FIRST_MS + n * 1000} for n in range(RATES))
    write(d, "rates", "EUR", rates)
    pay(d, WAITING)
    visit(d, 0, [*range(VISITORS), *range(0, VISITORS, 7)])
    d.sql("""INSERT INTO quotes VALUES
            (1, 'tea', 100, 10), (2, 'tea', 200, 20), (3, 'tea', 300, 30);
        INSERT INTO trades VALUES (1, 'tea', 15), (2, 'tea', 25), (3, 'tea', 35), (4, 'jam', 5)""")
    alert(d, DELIVERED)
    kit.catch_up(d.address, "converted", "daily", "priced")
    assert count_spilled_queries(server) == 2
    for operator in ("join", "aggregate"):  # A fixture must not expire.
        d.command("topic", "alter", changelog(d, operator), "-c", "retention.ms=-1")

    until("the webhook's offsets are stored", lambda: alerts_written(d) == len(DELIVERED))
    webhook.is_available = False
    alert(d, UNDELIVERED)
    until("the webhook refuses an alert", lambda: bool(webhook.refused))

    # Without their input, the queries can only continue from their state.
    inputs = ("payments", "visits", "trades")
    wait(d.admin.delete_records([TopicPartition(topic, 0, OFFSET_END) for topic in inputs]))
    visit(d, 2, [0])
    kit.until(lambda: groups_emitted(d) > 0)


def inspect(data: Path) -> Json:
    """Checks that the killed node has the state that this fixture is for."""
    copy = shutil.copytree(data, data.with_name("copy"), ignore=shutil.ignore_patterns("*.sock"))
    with start(copy, "wellhead.queries.enable=false") as (d, _, _):
        emitted, segments = groups_emitted(d), count_segments(d)
        assert 0 < emitted < VISITORS, "the window was finished before the kill: try again"
        assert segments > 1 and not d.read("converted")
    return {"emitted": emitted, "segments": segments}


def main(name: str) -> None:
    expected: Json = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        with start(data) as (d, server, webhook):
            populate(d, server, webhook)
        expected |= inspect(data) | {"refused": list(webhook.refused.items())}
        store_fixture(f"operators-{name}", [data], expected)


if __name__ == "__main__":
    main(sys.argv[1])
