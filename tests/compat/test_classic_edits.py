"""Edits around what release 0.5.0 stored in the classic dialect.

A classic query is never compiled again. The fixture has deleted the records of `sales` and
`refunds`, so a query with the results of two batches has kept its state.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import wellhead
from wellhead import Connection, dbapi

import classic
import make_features
from make_classic import start
from make_features import Deployment
from test_data import unpack
from test_features import assert_eventually

COLUMNS = """id bigint, shop text, qty bigint, price numeric(10,2), tags text[],
    buyer struct<name: text>, day date, at timestamptz"""
COMPUTED = "total AS qty * price, half AS divide(qty, 2), tag AS list_get(tags, 0)"
LARGE = """CREATE OR REPLACE VIEW large AS
    SELECT buyer.name AS name, divide(qty, 2) AS half FROM sales WHERE divide(qty, 2) > 1"""
BUYERS = """CREATE OR REPLACE MATERIALIZED VIEW buyers AS
    SELECT name, sum(half) AS halves FROM large GROUP BY name"""
COPY = "INSERT INTO copies SELECT id, divide(qty, 2) AS half FROM sales"


def stream(name: str, columns: str) -> str:
    return f"CREATE OR REPLACE STREAM {name} ({columns}) WITH (timestamp = 'at', partitions = 1)"


@pytest.fixture
def d(tmp_path: Path) -> Iterator[Deployment]:
    unpack("classic-v5", tmp_path)
    with start(tmp_path) as deployment:
        yield deployment


@pytest.fixture
def db(d: Deployment) -> Iterator[Connection]:
    with wellhead.connect(d.address) as connection:
        yield connection


def assert_queries_continue(d: Deployment, db: Connection) -> None:
    classic.write(d.address, 1)
    classic.check_relations(db, classic.queries(2))


def test_queries_continue_when_their_inputs_are_ported_and_gain_a_column(
    d: Deployment, db: Connection
) -> None:
    for added in ("", ", note text"):
        db.execute(stream("refunds", f"sale bigint, at timestamptz{added}"))
        db.execute(f"""CREATE OR REPLACE TABLE shops (shop text PRIMARY KEY, city text{added})
            WITH (partitions = 1)""")
    assert_queries_continue(d, db)


def test_an_input_with_computed_columns_cannot_be_ported_alone(db: Connection) -> None:
    """The cluster cannot tell whether they have their old meaning."""
    with pytest.raises(dbapi.Error, match="Put a definition of .* it has the classic dialect"):
        db.execute(stream("sales", f"{COLUMNS}, {COMPUTED}"))


def test_an_edit_that_outdates_a_query_needs_its_replacement(d: Deployment, db: Connection) -> None:
    remedy = "while buyers uses it. Put a definition of buyers that fits next in the script"
    with pytest.raises(dbapi.Error, match=remedy):
        db.execute(LARGE.replace("> 1", "> 2"))

    db.execute(f"{LARGE}; {BUYERS}")
    assert_queries_continue(d, db)


def test_a_converted_query_keeps_its_state(d: Deployment, db: Connection) -> None:
    db.execute(f"""{BUYERS};
        CREATE OR REPLACE MATERIALIZED VIEW totals AS
          SELECT shop, count(*), sum(total) AS sum_total, float_avg(qty) AS mean_qty,
            divide(sum(qty), 8) AS eighth, max(day) AS last_day
          FROM sales GROUP BY shop;
        CREATE OR REPLACE MATERIALIZED VIEW closed AS
          SELECT shop, window_start, window_end, sum(qty) AS qty
          FROM sales GROUP BY shop, TUMBLE('1 minute') EMIT FINAL;
        CREATE OR REPLACE STREAM labels AS
          SELECT x.shop, x.id, s.city, x.tags[2] AS size
          FROM sales x JOIN shops FOR SYSTEM_TIME AS OF PROCTIME() AS s ON x.shop = s.shop;
        CREATE OR REPLACE STREAM refunded AS
          SELECT x.id, x.total FROM sales x JOIN refunds r WITHIN 1 HOUR ON x.id = r.sale""")
    assert_queries_continue(d, db)


def test_an_unnamed_insert_is_continued_and_not_doubled(d: Deployment, db: Connection) -> None:
    with pytest.raises(dbapi.Error, match="CREATE OR REPLACE QUERY insert_copies_1 AS INSERT"):
        db.execute(f"CREATE QUERY copying AS {COPY}")

    db.execute(f"CREATE OR REPLACE QUERY insert_copies_1 AS {COPY}")
    assert_queries_continue(d, db)


def test_a_reload_rebuilds_queries_with_their_plans(d: Deployment, db: Connection) -> None:
    """`refunded` cannot be rebuilt without the deleted refunds."""
    db.execute("DROP STREAM refunded")
    file = d.folder / "sales.jsonl"
    file.write_text("\n".join(json.dumps(classic.sale(i), default=str) for i in range(20)))
    d.command("load", file, "--replace")

    expected = classic.queries(2)
    classic.check_relations(db, {name: expected[name] for name in ("totals", "days", "buyers")})


def test_plain_views_keep_their_meaning_over_an_edited_input(db: Connection) -> None:
    due = "due AS at + interval '5 seconds'"
    db.execute(stream("orders", f"{COLUMNS}, note text, {COMPUTED}, {due}"))

    views = classic.views(1)
    del views["orders"]
    classic.check_relations(db, views)


def test_a_sink_follows_an_edit_of_its_input(tmp_path: Path) -> None:
    unpack("features-v5", tmp_path)
    with make_features.start(tmp_path / "node") as d:
        d.sql("CREATE OR REPLACE STREAM events (n bigint, note text)")
        d.send("events", '{"n": 3, "note": "new"}')
        assert_eventually(d.archived, [0, 1, 2, 3])
        notes = d.sql(f"SELECT note FROM '{d.folder}/lake/events/*.parquet' WHERE n = 3")
        assert notes == [{"note": "new"}]
