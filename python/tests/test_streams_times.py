"""Times and durations of Python, numpy and pandas, everywhere one is taken: the same moment in
every unit."""

import datetime as dt

import pytest

from wellhead.streams import App, Frame, TestDriver, col, count, lit, tumble
from wellhead.streams._times import ms, time_ms

np = pytest.importorskip("numpy")
pd = pytest.importorskip("pandas")

MOMENT = 1_704_067_200_001  # 2024-01-01T00:00:00.001Z
UTC = dt.timezone.utc
MOMENTS = [
    np.datetime64(MOMENT * 10**more, unit) for unit, more in (("ms", 0), ("us", 3), ("ns", 6))
]
MOMENTS += [
    dt.datetime(2024, 1, 1, 0, 0, 0, 1000),
    dt.datetime(2024, 1, 1, 1, 0, 0, 1000, tzinfo=dt.timezone(dt.timedelta(hours=1))),
]
MOMENTS += [
    pd.Timestamp(MOMENT, unit="ms"),
    pd.Timestamp(MOMENT, unit="ms", tz="Europe/Paris"),
    pd.Series(MOMENTS[:1])[0],
]
SPANS = [
    np.timedelta64(90, "s"),
    np.timedelta64(90_000, "ms"),
    np.timedelta64(90 * 10**9, "ns"),
    pd.Timedelta("90s"),
    dt.timedelta(seconds=90),
]


@pytest.mark.parametrize("moment", MOMENTS, ids=repr)
def test_a_moment(moment):
    assert time_ms(moment) == MOMENT
    app = App("t")
    rows = app.stream("in", schema={"at": "timestamp"}, key={"k": "timestamp"}, time="at")
    rows.filter(
        col("at") == moment, col("at").is_in([moment]), col("at").between(moment, moment)
    ).select(is_it=lit(moment)).to("out", columns=["is_it"])
    table = rows.group_by("at").count()
    d = TestDriver(app)
    d.pipe("in", {"at": moment}, key=moment, timestamp=moment)
    d.pipe("in", {"at": MOMENT - 1}, key=1, timestamp=moment)
    assert d.values("out") == [{"is_it": MOMENT}]
    assert d.get(table, moment)["count"] == 1
    assert len(d.range(table, moment, moment)) == 1
    assert len(d.table(table).find(at=moment)) == 1
    d.advance_time(moment)


def test_columns_of_a_function():
    app = App("t")
    given = np.array([np.datetime64(MOMENT, "ms")]).astype("datetime64[ns]")
    stream = app.stream("in", schema={"n": int})
    stream.map_batches(
        lambda frame: {"a": given, "b": pd.Series(given), "c": [np.datetime64("NaT")]},
        schema=dict.fromkeys("abc", "timestamp"),
    ).to("out")
    d = TestDriver(app)
    d.pipe("in", {"n": 1})
    assert d.values("out") == [{"a": MOMENT, "b": MOMENT, "c": None}]
    frame = Frame.from_dict({"at": given}, {"at": "timestamp"})
    assert frame.to_pylist() == [{"at": dt.datetime(2024, 1, 1, 0, 0, 0, 1000, tzinfo=UTC)}]


@pytest.mark.parametrize("span", SPANS, ids=repr)
def test_a_duration(span):
    assert ms(span, "x") == 90_000
    app = App("t")
    rows = app.stream("in", schema={"at": "timestamp", "n": int}, time="at", idle_after=span)
    rows.filter(col("at") - dt.datetime(1970, 1, 1) >= span).select(
        bucket=col("at").dt.bucket(span)
    ).to("out")
    table = rows.group_by("n").window(tumble(span), grace=span).agg(n2=count())
    d = TestDriver(app)
    d.pipe("in", {"at": 0, "n": 1})
    d.pipe("in", {"at": 100_000, "n": 1})
    assert d.values("out") == [{"bucket": 90_000}]
    d.advance_time(span)
    assert [(r["window_start"].timestamp(), r["n2"]) for r in d.table(table).to_pylist()] == [
        (0, 1),
        (90, 1),
    ]


def test_what_is_finer_is_cut_off_towards_the_past():
    assert (
        time_ms(np.datetime64(-1, "ns"))
        == time_ms(dt.datetime(1969, 12, 31, 23, 59, 59, 999_999))
        == -1
    )
    assert time_ms(np.datetime64("2024")) == time_ms(dt.date(2024, 1, 1)) == MOMENT - 1
    assert time_ms(np.datetime64(4, "25s")) == 100_000


def test_a_length_that_milliseconds_cannot_say_is_refused():
    for odd in (np.timedelta64(1999, "us"), dt.timedelta(microseconds=1500), "1.5ms"):
        with pytest.raises(ValueError, match="size.*not a whole number of milliseconds"):
            ms(odd, "size")
    assert ms(np.timedelta64(2000, "us"), "size") == 2 and ms("0.1s", "size") == 100


@pytest.mark.parametrize("odd", [dt.timedelta(seconds=1) / 3, "1.5ms", "0.2ms"])
def test_a_bound_with_a_fraction_of_a_millisecond_is_refused(odd):
    rows = App("odd").stream("in", {"n": int}, key="k")
    with pytest.raises(ValueError, match="grace.*not a whole number of milliseconds"):
        rows.group_by("k").window(tumble("1s"), grace=odd)
    with pytest.raises(ValueError, match="within.*not a whole number of milliseconds"):
        rows.join(rows, within=odd)


def test_no_time_is_null_for_rows_and_a_mistake_elsewhere():
    for nothing in (np.datetime64("NaT"), pd.NaT, np.timedelta64("NaT")):
        assert lit(nothing)._json == {"lit": "null"}
    for nothing in (np.datetime64("NaT"), pd.NaT):
        with pytest.raises(ValueError, match="not a valid time"):
            time_ms(nothing)
    with pytest.raises(ValueError, match="grace.*not a duration"):
        ms(np.timedelta64("NaT", "s"), "grace")


def test_units_without_a_length_are_refused():
    with pytest.raises(ValueError, match="size.*calendar"):
        tumble(np.timedelta64(1, "M"))
    with pytest.raises(ValueError, match="size.*missing"):
        tumble(np.timedelta64(5))
    for number in (True, 1.5, np.timedelta64(5, "s"), "2024"):
        with pytest.raises(TypeError):
            time_ms(number)
    assert time_ms(np.int64(5)) == 5
