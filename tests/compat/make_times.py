"""Creates times-v5.* with release 0.5.0. Usage: WELLHEAD_BIN=... PYTHON make_times.py

That release computed with times as text. The fixture is a stopped node with views that group, join
and rank by each time type, and with a Parquet sink of those types.
"""

import tempfile
from pathlib import Path

from confluent_kafka import OFFSET_END, TopicPartition

import kit
from kit import PROGRAMS, WELLHEAD
from make_data import store_fixture
from make_features import Deployment, start
from make_topics import until, wait

SCRIPT = (PROGRAMS / "times.sql").read_text()
VIEWS = ("by_instant", "by_hour", "by_local", "named", "latest")
SINK = """CREATE OR REPLACE SINK archive FROM visits
    WITH (connection = 'lake', path = 'events', commit_interval = '100 ms')"""
HOURS = "INSERT INTO hours VALUES ('2026-03-02 09:00Z', 'nine'), ('2026-03-02 10:00Z', 'ten')"
#: The fixture has these rows once. The times have microseconds, milliseconds and no fraction.
VISITS = """INSERT INTO visits (n, size, at, wall, day, clock, took) VALUES
    (1, 10, '2026-03-02 09:05:00.000001Z', '2026-03-02 10:05:00.000001', '2026-03-02',
      '10:05:00.000001', '1 day'),
    (2, 20, '2026-03-02 09:30:00.5Z', '2026-03-02 10:30:00.5', '2026-03-02', '10:30', '90 min'),
    (3, 30, '2026-03-02 10:00Z', '2026-03-02 11:00', '2026-03-03', '11:00', '1 month')"""


def populate(d: Deployment) -> None:
    d.sql(f"{SCRIPT}; {SINK}; {HOURS}; {VISITS}")
    kit.catch_up(d.address, *VIEWS)
    until("the sink's files", lambda: d.archived() == [1, 2, 3])
    until("the sink's commit", lambda: all(row["lag"] == 0 for row in d.sql("SHOW SINKS")))

    # Without their input, the queries can only continue from their state.
    wait(d.admin.delete_records([TopicPartition("visits", p, OFFSET_END) for p in range(3)]))


def main() -> None:
    expected = {"version": kit.run(WELLHEAD, "--version").strip()}
    with tempfile.TemporaryDirectory() as folder:
        node = Path(folder) / "node"
        with start(node, graceful=True) as d:
            populate(d)
        (node / "data.log").unlink()
        # This file names a local socket, and has no meaning once its process has ended.
        (node / "data/broker.process").unlink(missing_ok=True)
        store_fixture("times-v5", [node], expected)


if __name__ == "__main__":
    main()
