"""Views of release 0.5.0 have times as text in their keys and state, and keep them through edits.

The fixture has deleted its visits, so a view that counts each twice has kept its state.
"""

from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from pathlib import Path

import pyarrow.parquet
import pytest
import wellhead
from wellhead import Connection

from make_features import Deployment, start
from make_times import SCRIPT, SINK, VIEWS, VISITS
from test_data import unpack
from test_features import assert_eventually

FIRST = datetime(2026, 3, 2, 9, 5, 0, 1, UTC)
SECOND = datetime(2026, 3, 2, 9, 30, 0, 500_000, UTC)
NINE, TEN = datetime(2026, 3, 2, 9, tzinfo=UTC), datetime(2026, 3, 2, 10, tzinfo=UTC)


def wall(instant):
    return instant.replace(tzinfo=None) + timedelta(hours=1)


@pytest.fixture
def d(tmp_path: Path) -> Iterator[Deployment]:
    unpack("times-v5", tmp_path)
    with start(tmp_path / "node") as deployment:
        yield deployment


@pytest.fixture
def db(d: Deployment) -> Iterator[Connection]:
    with wellhead.connect(d.address) as connection:
        yield connection


def assert_views_continue(db):
    def rows(query):
        return db.execute(f"{query} ORDER BY 1").fetchall()

    db.execute(VISITS)
    db.execute("UPDATE hours SET name = 'late' WHERE hour = ?", [TEN])

    assert rows("SELECT at, n FROM by_instant") == [(FIRST, 2), (SECOND, 2), (TEN, 2)]
    assert rows("SELECT hour, size, last FROM by_hour") == [
        (NINE, 60, wall(SECOND)),
        (TEN, 60, wall(TEN)),
    ]
    assert rows("SELECT wall, clock, took::text, n FROM by_local") == [
        (wall(FIRST), time(10, 5, 0, 1), "1 day", 4),
        (wall(SECOND), time(10, 30), "01:30:00", 6),
        (wall(TEN), time(11), "1 mon", 8),
    ]
    assert rows("SELECT hour, name, size FROM named") == [(NINE, "nine", 60), (TEN, "late", 60)]
    assert rows("SELECT day, at FROM latest") == [
        (date(2026, 3, 2), SECOND),
        (date(2026, 3, 3), TEN),
    ]
    assert db.execute("SELECT n FROM by_instant WHERE at = ?", [FIRST]).fetchall() == [(2,)]


def test_repeating_the_script_changes_nothing(db):
    def plans():
        return [db.execute(f"EXPLAIN {view}").message.split("Sub-topology", 1)[1] for view in VIEWS]

    before = plans()
    db.execute(f"{SCRIPT}; {SINK}")

    assert plans() == before
    assert_views_continue(db)


def test_an_edited_view_keeps_its_state(db):
    db.execute("""
        CREATE OR REPLACE MATERIALIZED VIEW by_instant AS
          SELECT at, count(*) AS n, count(*) > 1 AS many FROM visits GROUP BY at;
        CREATE OR REPLACE MATERIALIZED VIEW by_hour AS
          SELECT date_trunc('hour', at) AS hour, sum(size) AS size, max(wall) AS last,
            max(wall) + interval '1 day' AS due
          FROM visits GROUP BY 1;
        CREATE OR REPLACE MATERIALIZED VIEW by_local AS
          SELECT wall, day, clock, took, sum(n + 1) AS n, true AS seen
          FROM visits GROUP BY 1, 2, 3, 4;
        CREATE OR REPLACE MATERIALIZED VIEW named AS
          SELECT hour, name, size, upper(name) FROM by_hour JOIN hours USING (hour);
        CREATE OR REPLACE MATERIALIZED VIEW latest AS
          SELECT DISTINCT ON (day) at, day, n FROM visits ORDER BY day, at DESC""")

    assert_views_continue(db)
    due = db.execute("SELECT max(due) FROM by_hour").fetchall()
    assert due == [(wall(TEN) + timedelta(days=1),)]


def test_views_and_sinks_continue_when_their_input_gains_a_column(d, db):
    db.execute(SCRIPT.replace("took interval", "took interval, left_at timestamptz"))
    assert_views_continue(db)

    # One folder cannot have files with strings and files with timestamps.
    assert_eventually(d.archived, [1, 1, 2, 2, 3, 3])
    files = d.folder.glob("lake/events/*.parquet")
    assert {str(pyarrow.parquet.read_schema(file).field("at").type) for file in files} == {"string"}


def test_a_new_view_joins_the_keys_of_a_stored_one(db):
    db.execute("""CREATE MATERIALIZED VIEW firsts AS
        SELECT at, name FROM by_instant JOIN hours ON at = hour""")
    assert db.execute("FROM firsts").fetchall() == [(TEN, "ten")]
