"""What release 0.5.0 stored in the classic dialect keeps its meaning and its state."""

import shutil
from pathlib import Path

import pytest
import wellhead

import classic
from make_classic import delete_input, start
from test_data import unpack

# The view `parts` has a subscript on purpose, and its readers get this warning.
pytestmark = pytest.mark.filterwarnings("ignore:.*list indexes start at 0")


@pytest.fixture
def root(tmp_path: Path) -> Path:
    unpack("classic-v5", tmp_path)
    return tmp_path


@pytest.fixture(params=["snapshots", "changelogs"])
def state_source(root: Path, request: pytest.FixtureRequest) -> None:
    """Without their local snapshots, queries restore their state from the changelogs."""
    if request.param == "changelogs":
        shutil.rmtree(root / "data/stored-queries")
        shutil.rmtree(root / "state")


def test_views_and_computed_columns_keep_their_meaning(root: Path) -> None:
    with start(root) as d, wellhead.connect(d.address) as db:
        classic.check_relations(db, classic.views(1))

        # A continuous query plans their text too.
        db.execute("""CREATE MATERIALIZED VIEW sizes AS
            SELECT size, sum(quarter) AS quarters, sum(total) AS total FROM parts GROUP BY size""")
        classic.write(d.address, 1)
        groups = classic.groups(classic.sales_of(2), lambda s: s["tags"][1])
        sizes = [(k, classic.total(g, "qty") / 4, classic.total(g, "total")) for k, g in groups]
        classic.check_relations(db, classic.views(2) | {"sizes": ("size quarters total", sizes)})


@pytest.mark.usefixtures("state_source")
def test_stored_queries_continue_from_their_state(root: Path) -> None:
    """The second start reads what this version has stored."""
    for batch in (1, 2):
        with start(root) as d, wellhead.connect(d.address) as db:
            assert not d.read("sales") and not d.read("refunds")
            classic.check_relations(db, classic.queries(batch))

            classic.write(d.address, batch)
            classic.check_relations(db, classic.queries(batch + 1))
            delete_input(d)


@pytest.mark.usefixtures("state_source")
def test_an_application_continues_from_its_state(root: Path) -> None:
    with start(root) as d:
        assert not d.read("sales")
        classic.check_topics(d.address, classic.program(1))

        classic.write(d.address, 1)
        classic.run_program(d.address, root / "state")
        classic.check_topics(d.address, classic.program(2))
