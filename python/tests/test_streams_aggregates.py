"""Aggregates of the builder are exact unless their name says otherwise."""

import wellhead.streams as ws


def test_exact_and_approximate_variants() -> None:
    app = ws.App("variants")
    table = app.stream("in", schema={"k": str, "v": int}).group_by("k").agg(
        distinct=ws.count_distinct("v"),
        estimate=ws.approx_count_distinct("v"),
        half=ws.quantile("v", 0.5),
        near=ws.approx_quantile("v", 0.5),
        earliest=ws.earliest_by_offset("v"),
        latest=ws.latest_by_offset("v"),
    )
    driver = ws.TestDriver(app)
    values = [None, *range(1000), None]
    driver.pipe_all("in", [({"k": "a", "v": v}, None, 5000 - i) for i, v in enumerate(values)])
    row = driver.get(table, "a")
    assert (row["distinct"], row["estimate"], row["half"]) == (1000, 988, 499.5)
    assert 0.5 < abs(row["near"] - 499) < 5
    assert (row["earliest"], row["latest"]) == (0, 999)
