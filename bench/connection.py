"""Measures an embedded connection beside psycopg on a local PostgreSQL: python bench/connection.py

Both sides have a table with a primary key, default settings and durable commits. They take turns.
"""

import importlib
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg

import wellhead

ROUNDS, ROWS, LOOKUPS = 5, 20_000, 5_000
COLUMNS = "id bigint, name text, amount double precision"


def insert(db: Any, mark: str, table: str, turn: int, clause: str = "") -> float:
    """Microseconds per row of one `executemany`, which PostgreSQL runs as one transaction."""
    rows = [(n, f"customer {n}", n / 4) for n in range(turn * ROWS, (turn + 1) * ROWS)]
    start = time.perf_counter()
    db.cursor().executemany(f"INSERT INTO {table} VALUES ({mark}, {mark}, {mark}) {clause}", rows)
    db.commit()
    return (time.perf_counter() - start) / ROWS * 1e6


def upsert(db: Any, mark: str, table: str, turn: int) -> float:
    return insert(db, mark, table, turn, "ON CONFLICT (id) DO UPDATE SET name = excluded.name")


def look_up(db: Any, mark: str, table: str, turn: int) -> float:
    """Microseconds per lookup of a random key."""
    keys = random.Random(turn).choices(range(ROWS), k=LOOKUPS)
    query = f"SELECT name, amount FROM {table} WHERE id = {mark}"
    start = time.perf_counter()
    for key in keys:
        assert db.execute(query, [key]).fetchone()[1] == key / 4
    return (time.perf_counter() - start) / LOOKUPS * 1e6


def compare(
    title: str, measure: Callable[[Any, str, str, int], float], table: str, ours: Any, theirs: Any
) -> None:
    # The first turn warms both sides.
    _, *turns = [
        (measure(ours, "?", table, turn), measure(theirs, "%s", table, turn))
        for turn in range(ROUNDS + 1)
    ]
    medians = [statistics.median(side) for side in zip(*turns, strict=True)]
    print(f"| {title} | {medians[0]:.1f} | {medians[1]:.1f} | {medians[0] / medians[1]:.2f} |")


def main() -> None:
    sys.path.insert(0, str(Path(__file__).parent / "compare"))
    importlib.import_module("common").BUILD.mkdir(parents=True, exist_ok=True)
    postgres = importlib.import_module("event_store").postgres
    with (
        tempfile.TemporaryDirectory() as directory,
        wellhead.connect(directory) as ours,
        postgres() as url,
        psycopg.connect(url) as theirs,
    ):
        for db in (ours, theirs):
            db.execute(f"CREATE TABLE keyed ({COLUMNS}, PRIMARY KEY (id))")
            db.execute(f"CREATE TABLE plain ({COLUMNS})")
            db.commit()

        print("| microseconds per row | wellhead | postgresql | ratio |\n|---|--:|--:|--:|")
        compare("`executemany` with a primary key", insert, "keyed", ours, theirs)
        compare("`executemany` without one", insert, "plain", ours, theirs)
        compare("`executemany` with DO UPDATE", upsert, "keyed", ours, theirs)
        theirs.autocommit = True
        compare("a lookup by key", look_up, "keyed", ours, theirs)


if __name__ == "__main__":
    main()
