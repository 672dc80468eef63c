"""Creates pipelines-NAME.* with a released version. `make fixture NAME=v4` runs it.

The fixture has what release 0.4.0 added to formats 3 and 4, on a single node and on a cluster: a
chain of stored queries, a table with history, a dead letter, a topic schema and an event store.
Both are killed.
"""

import sys
import tempfile
from pathlib import Path

import wellhead
from confluent_kafka import OFFSET_END, TopicPartition

import kit
from cluster import Json
from kit import PROGRAMS, WELLHEAD
from make_data import store_fixture
from make_features import KINDS, Deployment, start
from make_topics import create, until, wait

#: 2026-01-01
FIRST_MS = 1_767_225_600_000
#: The orders before the kill, and after the upgrade. Each is a second after the previous one.
BEFORE, AFTER = range(90), range(90, 150)
LONG_NOTE = "x" * 2000
#: Enough events for several segments, whose key index is in files.
EVENTS = 200


def order(id_: int) -> tuple[int, str, int, int]:
    return id_, "tea" if id_ % 3 else "jam", id_ % 5, FIRST_MS + id_ * 1000


def place_orders(d: Deployment, ids: range) -> None:
    rows = (
        f"({id_}, '{item}', {n}, to_timestamp({ms // 1000}))"
        for id_, item, n, ms in map(order, ids)
    )
    d.sql(f"INSERT INTO orders VALUES {', '.join(rows)}")
    kit.catch_up(d.address, "revenue", "above", "minutes")


def dead_letters(d: Deployment) -> int | None:
    return {row["name"]: row["dead_letters"] for row in d.sql("SHOW QUERIES")}["short_notes"]


def populate(d: Deployment) -> Json:
    create(d.address, "short_notes", max_message_bytes=1000)
    d.sql((PROGRAMS / "pipelines.sql").read_text())
    d.sql(f"""INSERT INTO prices VALUES ('tea', 3, '2025-01-01'), ('jam', 7, '2025-01-01');
        UPDATE prices SET price = 4, since = '2025-06-01' WHERE item = 'tea';
        INSERT INTO notes VALUES ('{LONG_NOTE}'), ('fits')""")
    place_orders(d, BEFORE)
    until("the dead letter", lambda: dead_letters(d) == 1)
    # Without their input, the queries can only continue from their state.
    ends = [TopicPartition(topic, p, OFFSET_END) for topic in ("orders", "large") for p in range(3)]
    wait(d.admin.delete_records(ends))

    holidays = d.folder / "holidays.csv"
    holidays.write_text("day,name\n2026-01-01,New Year\n")
    d.command("load", holidays)
    holidays.unlink()

    config = {"segment.bytes": "4096"}
    with wellhead.EventStore("accounts", d.address, partitions=2, topic_config=config) as store:
        versions: Json = {}
        for n in range(EVENTS):
            key = "odd" if n % 2 else "even"
            versions[key] = str(store.append(key, [{"n": n}], expected=wellhead.ANY))
    return versions


def main(name: str) -> None:
    expected: Json = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for kind in KINDS:
            with start(root / kind) as d:
                expected[kind] = populate(d)
        for log in [root / "node/data.log", *root.glob("cluster/data/node-*.log")]:
            log.unlink()
        store_fixture(f"pipelines-{name}", [root / kind for kind in KINDS], expected)


if __name__ == "__main__":
    main(sys.argv[1])
