"""What release 0.5.0 stored in the classic dialect keeps its meaning and its state."""

import shutil
from pathlib import Path

import pytest
import wellhead
from wellhead.streams import App

import classic
from make_classic import delete_input, start
from test_data import unpack
from wire import PATIENCE_S

#: The statements of programs/classic.py, ported as the upgrade notes say.
PORTED = """
CREATE STREAM sales (id bigint, shop text, qty bigint, price numeric(10,2), tags text[],
  day date, at timestamp, total AS qty * price) WITH (timestamp = 'at');
CREATE TABLE app_totals AS
  SELECT list_get(tags, 0) AS tag, count(*), sum(divide(qty, 2)) AS halves, sum(total) AS total,
    float_avg(qty) AS mean_qty, max(day) AS last_day
  FROM sales GROUP BY 1;
CREATE TABLE app_minutes AS
  SELECT shop, count(*) AS n FROM sales WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY shop;
"""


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


def run_program(address: str, root: Path, script: str, condition: str = "") -> None:
    app = App("classic-program", address, state_dir=root / "state")
    app.sql(script)
    if condition:
        app.sql("SELECT qty, tags FROM sales").filter(condition).to("chosen")
    with app:
        app.wait_running(PATIENCE_S)
        app.catch_up(PATIENCE_S)


@pytest.mark.usefixtures("state_source")
def test_a_ported_application_continues_from_its_state(root: Path) -> None:
    with start(root) as d:
        assert not d.read("sales")
        classic.check_topics(d.address, classic.program(1))

        classic.write(d.address, 1)
        run_program(d.address, root, PORTED)
        classic.check_topics(d.address, classic.program(2))


def test_a_deployed_program_does_not_start_with_a_changed_spelling(root: Path) -> None:
    with start(root) as d:
        for condition, remedy in [
            ("qty / 2 > 1", r"divide\(a, b\) for a / b"),
            ("tags[0] = 'a'", r"list_get\(list, n\)"),
        ]:
            with pytest.raises(wellhead.KafkaException, match=f"before Wellhead 0.6.0.*{remedy}"):
                run_program(d.address, root, PORTED, condition)

        # This records a plan of the new release, after which the spellings are the user's choice.
        run_program(d.address, root, PORTED, "divide(qty, 2) > 1")
        run_program(d.address, root, PORTED, "qty / 2 > 1")
        classic.check_topics(d.address, classic.program(1))


def test_an_unported_expression_does_not_continue_the_old_state(root: Path) -> None:
    """Each has another meaning now. Its state cannot be rebuilt, so it waits for the port."""
    with start(root) as d:
        classic.write(d.address, 1)
        for ported, unported, reason in [
            ("list_get(tags, 0)", "tags[0]", "its key .* is computed differently"),
            ("divide(qty, 2)", "qty / 2", 'aggregate "halves" is computed differently'),
            ("float_avg(qty)", "avg(qty)", "aggregate .* is new"),
        ]:
            with pytest.raises(wellhead.KafkaException, match=f"{reason}.*state is unchanged"):
                run_program(d.address, root, PORTED.replace(ported, unported))
        classic.check_topics(d.address, classic.program(1))

        run_program(d.address, root, PORTED)
        classic.check_topics(d.address, classic.program(2))
