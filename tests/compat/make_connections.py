"""Creates connections-NAME.* with a released version. `make fixture NAME=v5` runs it.

The fixture has what release 0.5.0 added, on a single node and on a cluster: tables and views in
PostgreSQL's dialect, a pipeline, a view that has lost a value, typed events and an erasure. All
topics are tiered, so each bucket has a restore point.
"""

import sys
import tempfile
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

import wellhead
from confluent_kafka import OFFSET_END, TopicPartition

import kit
import make_tiered
from cluster import Json
from kit import PROGRAMS, WELLHEAD
from make_data import store_fixture
from make_features import KINDS, Deployment
from make_topics import wait

#: Only the shutdown uploads, and its restore point never expires.
TIER_PROPERTIES = [
    "wellhead.tier.connection=bucket",
    "log.remote.storage.enable=true",
    "wellhead.tier.deleted.retention.ms=9223372036854775807",
]


@dataclass
class Deposited:
    amount: int


@dataclass
class Withdrawn:
    amount: int


def start(data: Path, bucket: Path, kind: str = "node") -> AbstractContextManager[Deployment]:
    return make_tiered.start(data, bucket, kind, TIER_PROPERTIES)


def accounts(d: Deployment) -> wellhead.EventStore:
    return wellhead.EventStore("accounts", d.address, types=[Deposited, Withdrawn])


def populate(d: Deployment) -> Json:
    with wellhead.connect(d.address) as db:
        db.execute((PROGRAMS / "connections.sql").read_text())
        db.execute("""
            INSERT INTO prices VALUES ('tea', 2.5, '["hot"]'), ('jam', 4, '[]'), ('ham', 9, '[]');
            UPDATE prices SET price = 3.25 WHERE item = 'tea';
            DELETE FROM prices WHERE item = 'ham';
            INSERT INTO orders VALUES
              ('tea', 2, '9000-01-01'), ('tea', 0, '2020-01-01'), ('jam', 3, '9000-01-01')""")
    kit.catch_up(d.address, "revenue", "pending", "ratios")
    # Without their input, the queries can only continue from their state.
    wait(d.admin.delete_records([TopicPartition("orders", p, OFFSET_END) for p in range(2)]))

    with accounts(d) as store:
        store.append("bob", [Deposited(7)], expected=wellhead.NEW)
        version = store.append("ann", [Deposited(5), Withdrawn(5)], expected=wellhead.NEW)
        store.erase("bob")
    return {"ann": str(version)}


def main(name: str) -> None:
    expected: Json = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for kind in KINDS:
            data, bucket = root / kind / "data", root / kind / "bucket"
            bucket.mkdir(parents=True)
            with start(data, bucket, kind) as d:
                expected[kind] = populate(d)
        for log in [root / "node/data.log", *root.glob("cluster/data/node-*.log")]:
            log.unlink()
        store_fixture(f"connections-{name}", [root / kind for kind in KINDS], expected)


if __name__ == "__main__":
    main(sys.argv[1])
