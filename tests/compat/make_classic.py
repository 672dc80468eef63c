"""Creates classic-v5.* with release 0.5.0. Usage: WELLHEAD_BIN=... PYTHON make_classic.py v5

The fixture is a stopped node with plain views, computed columns and stored queries in the classic
dialect, and the state folder of an `app.sql` program. classic.py has their input and results.
"""

import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import wellhead
from confluent_kafka import OFFSET_END, TopicPartition

import classic
import kit
from kit import PROGRAMS, WELLHEAD, Server
from make_data import store_fixture
from make_features import PROPERTIES, Deployment
from make_topics import wait
from wire import PATIENCE_S


@contextmanager
def start(root: Path) -> Iterator[Deployment]:
    with Server(root / "data", *PROPERTIES) as server:
        d = Deployment(root, server.address)
        kit.group_names(d.admin)  # waits for the coordinators
        yield d


def delete_input(d: Deployment) -> None:
    """Without their input, the queries and the program can only continue from their state."""
    wait(d.admin.delete_records([TopicPartition(t, 0, OFFSET_END) for t in ("sales", "refunds")]))


def populate(d: Deployment) -> None:
    """The subcommand `sql` is that of release 0.5.0."""
    shops = f"INSERT INTO shops VALUES {', '.join(map(repr, classic.CITIES.items()))}"
    for statements in ((PROGRAMS / "classic.sql").read_text(), shops):
        d.command("sql", "--server", "--cache", "off", f"--execute={statements}")
    with wellhead.connect(d.address) as db:
        db.execute("SELECT * FROM labels")  # waits until the lookup has the shops
        classic.write(d.address, 0)
        classic.check_relations(db, classic.views(1) | classic.queries(1))
    kit.run(sys.executable, PROGRAMS / "classic.py", d.address, d.folder / "state")
    classic.check_topics(d.address, classic.program(1))
    delete_input(d)

    # A fixture must not expire, and the changelogs of windows have a retention of their own.
    for topic in d.admin.list_topics(timeout=PATIENCE_S).topics:
        if topic.endswith("-changelog"):
            d.command("topic", "alter", topic, "-c", "retention.ms=-1")


def main(name: str) -> None:
    expected = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        with start(root) as d:
            populate(d)
        # This file names a local socket, and has no meaning once its process has ended.
        (root / "data/broker.process").unlink()
        store_fixture(f"classic-{name}", [root / "data", root / "state"], expected)


if __name__ == "__main__":
    main(sys.argv[1])
