"""A release's spilled queries, ASOF joins and webhook sinks continue where they were killed."""

import json
from types import SimpleNamespace

import pytest

from kit import HERE
from make_operators import DAY_MS, RATES, UNDELIVERED, VISITORS, WAITING
from make_operators import alert, pay, start, visit, write
from make_pipelines import FIRST_MS
from test_data import unpack
from test_features import assert_eventually

FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("operators-*.tar.gz"))


def test_the_first_release_with_these_features_has_a_fixture():
    assert "operators-v4" in FIXTURES


@pytest.fixture(scope="module", params=FIXTURES)
def opened(request, tmp_path_factory):
    root = tmp_path_factory.mktemp("operators")
    expected = unpack(request.param, root)
    with start(root / "data") as (d, _, webhook):
        yield SimpleNamespace(d=d, webhook=webhook, expected=expected)


def test_a_temporal_join_finds_the_versions_in_its_segments(opened):
    d, later = opened.d, range(1, RATES, 97)
    pay(d, later)
    # These rows end the grace period of all earlier payments.
    write(d, "rates", "EUR", [{"rate": -1, "at": FIRST_MS + 3 * DAY_MS}])
    write(d, "payments", "EUR", [{"id": -1, "at": FIRST_MS + 3 * DAY_MS}])

    def converted():
        return sorted((row["id"], row["rate"]) for row in map(json.loads, d.values("converted")))

    assert_eventually(converted, sorted((n, n) for n in [*WAITING, *later]))


def test_a_partly_written_window_emits_each_group_once(opened):
    d = opened.d
    visit(d, 4, [0])  # closes the next window, which has one group
    assert_eventually(lambda: len(d.read("daily")), VISITORS + 1)
    rows = d.sql("SELECT visitor, n FROM daily ORDER BY window_start, visitor")
    first = [{"visitor": n, "n": 1 if n % 7 else 2} for n in range(VISITORS)]
    assert rows == [*first, {"visitor": 0, "n": 1}]


def test_an_asof_join_keeps_both_sides(opened):
    def prices():
        return [row["price"] for row in opened.d.sql("SELECT id, price FROM priced ORDER BY id")]

    assert_eventually(prices, [100, 200, 300, None])
    # A nearer quote, a first match, a quote that moves past its trade, and a trade at an old quote.
    opened.d.sql("""INSERT INTO quotes VALUES (4, 'tea', 240, 24), (5, 'jam', 7, 1);
        UPDATE quotes SET seq = 40 WHERE id = 3;
        INSERT INTO trades VALUES (5, 'tea', 21)""")
    assert_eventually(prices, [100, 240, 240, 7, 200])


def test_a_webhook_gets_only_the_undelivered_rows_with_the_same_ids(opened):
    accepted = opened.webhook.accepted
    alert(opened.d, [100, 101])
    assert_eventually(lambda: sorted({n for n, _ in accepted}), [*UNDELIVERED, 100, 101])
    assert set(map(tuple, opened.expected["refused"])) <= set(accepted)
