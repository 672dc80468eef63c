"""Ranking, OVER windows, unbounded joins and SQL functions, through the Python builder."""

import datetime

import pyarrow.compute as pc
import pytest

import wellhead.streams as ws


@pytest.fixture
def app():
    return ws.App("ordered", "unused.invalid:1")


@pytest.fixture
def bids(app):
    return app.stream("bids", {"item": str, "price": int})


def run(app, *bids):
    driver = ws.TestDriver(app)
    for item, price, time in bids:
        driver.pipe("bids", {"item": item, "price": price}, timestamp=time)
    return driver


def pick(rows, *names):
    return [tuple(row.get(name) for name in names) for row in rows]


def test_top_n(app, bids):
    top = bids.top_n(2, ws.desc("price"), by="item", column="place")
    tied = bids.top_n(1, "price", function="rank")
    driver = run(app, ("a", 1, 0), ("a", 5, 1), ("b", 1, 2), ("a", None, 3), ("a", 3, 4))
    rows = driver.table(top).to_pylist()
    assert pick(rows, "item", "place", "price") == [("a", 1, 5), ("a", 2, 3), ("b", 1, 1)]
    assert sorted(pick(driver.table(tied).to_pylist(), "item", "price")) == [("a", 1), ("b", 1)]


def test_window_top_n_emits_each_window_once(app, bids):
    windows = bids.assign_windows(ws.tumble("1s"))
    windows.top_n(1, ws.desc("price"), by="window_start", final=True).to("out")
    driver = run(app, ("a", 1, 0), ("b", 5, 1), ("c", 2, 2), ("d", 9, 1500))
    assert pick(driver.values("out"), "item") == [("b",)]


@pytest.mark.parametrize("preceding, last", [(None, 7), (1, 6), ("1s", 4)])
def test_over_orders_by_event_time(app, bids, preceding, last):
    columns = {"total": ws.sum("price"), "before": ws.lag("price", 1, 0), "n": ws.row_number()}
    rows = bids.over("item", preceding=preceding, grace="1s", **columns).to("out")
    rows.late().to("late")
    driver = run(app, ("a", 2, 20), ("a", 1, 10), ("a", 4, 5000), ("a", 8, 15))
    driver.advance_time("1m")
    assert pick(driver.values("out"), *columns) == [(1, 0, 1), (3, 1, 2), (last, 2, 3)]
    assert pick(driver.values("late"), "price") == [(8,)]


def test_deduplicate_forgets_after_the_ttl(app, bids):
    bids.deduplicate("item", ttl="1s").to("out")
    driver = run(app, ("a", 1, 0), ("a", 2, 10), ("b", 3, 5000), ("a", 4, 5001))
    assert pick(driver.values("out"), "price") == [(1,), (3,), (4,)]


def test_unbounded_joins(app, bids):
    asks = app.stream("asks", {"item": str, "ask": int}).select_key("item")
    keyed = bids.select_key("item")
    keyed.join_unbounded(asks, condition="price >= ask", ttl="1d").to("out")
    left = keyed.join_unbounded(asks, how="left")
    driver = run(app, ("a", 1, 0), ("a", 5, 1), ("b", 7, 2))
    driver.pipe("asks", {"item": "a", "ask": 3}, timestamp=3_600_000)
    assert pick(driver.values("out"), "price", "ask") == [(5, 3)]
    rows = driver.table(left).to_pylist()
    assert sorted(pick(rows, "price", "ask")) == [(1, 3), (5, 3), (7, None)]


def test_processing_time_closes_windows_without_input(app, bids):
    bids.processing_time().group_by("item").window(ws.tumble("1s")).count(emit="final").to("out")
    driver = run(app, ("a", 1, 90_000), ("a", 2, 10))
    assert driver.values("out") == []
    driver.advance_wall("2s")
    assert pick(driver.values("out"), "count") == [(2,)]


def test_sql_functions(app, bids):
    @app.register_function
    def repeated(item: str, n: int | None) -> list[str]:
        return [item] * n

    @app.register_function
    def epoch() -> datetime.datetime:
        return datetime.datetime(2000, 6, 1, tzinfo=datetime.timezone.utc)

    app.register_function(repr, "shown", args=[int], returns=str, nulls=True)
    app.register_function(pc.negate, "opposite", args=[int], returns=int, arrow=True)
    app.sql("""SELECT repeated(item, price) AS a, SHOWN(price) AS b, opposite(price) AS c,
               year(epoch()) AS d FROM bids""").to("out")
    rows = run(app, ("x", 2, 0), ("y", None, 1)).values("out")
    assert pick(rows, *"abcd") == [(["x", "x"], "2", -2, 2000), (None, "None", None, 2000)]


def test_invalid_sql_functions_change_nothing(app, bids):
    with pytest.raises(TypeError, match="annotate"):
        app.register_function(lambda n: n, "inverse")
    with pytest.raises(ValueError, match="upper"):
        app.register_function(str.upper, args=[str], returns=str)
    app.register_function(lambda n: 1 / n, "inverse", args=[int], returns=float)
    with pytest.raises(ValueError, match="already"):
        app.register_function(float, "inverse", args=[int], returns=float)
    with pytest.raises(ValueError, match="inverse"):
        app.sql("SELECT inverse(price, 1) AS x FROM bids")
    app.sql("SELECT inverse(price) AS x FROM bids").to("out")
    with pytest.raises(ZeroDivisionError):
        run(app, ("a", 0, 0))
