"""`wellhead.load`: files, tables and rows into a topic."""

import collections
import dataclasses
import datetime
import decimal
import io
import json
import sqlite3
import warnings

import pytest
from one_off import rows as query

import wellhead

TABLE = "id;city;amount;day\r\n1;Tromsø;12,50;31.12.2024\r\n2;Oslo;1.034,25;01.02.2024\r\n"
ROWS = [
    {"id": 1, "city": "Tromsø", "amount": 12.5, "day": "2024-12-31"},
    {"id": 2, "city": "Oslo", "amount": 1034.25, "day": "2024-02-01"},
]


@pytest.fixture
def broker(tmp_path):
    with wellhead.Broker(tmp_path / "data") as b:
        yield b


def values(broker, topic, n):
    with wellhead.Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe([topic])
        found = []
        while len(found) < n:
            found += consumer.consume(n, timeout=10)
        return sorted(((m.key(), json.loads(m.value()), m.timestamp()[1]) for m in found), key=lambda r: str(r[1]))


def test_a_file_of_a_spreadsheet(broker, tmp_path):
    path = tmp_path / "sales.csv"
    path.write_bytes(TABLE.encode("cp1252"))
    with pytest.raises(ValueError, match="line 2: the byte 0xf8 .* option encoding"):
        wellhead.load(path, bootstrap=broker, key="id", time="day")
    loaded = wellhead.load(path, bootstrap=broker, key="id", time="day", encoding="cp1252")
    assert (loaded.topic, loaded.rows, loaded.dropped) == ("sales", 2, 0)
    assert loaded.sql == "CREATE STREAM sales (id bigint KEY, city text, amount double precision, day date) WITH (format = 'json', key_format = 'text', timestamp = 'day');"
    day = int(datetime.datetime(2024, 12, 31, tzinfo=datetime.timezone.utc).timestamp() * 1000)
    assert values(broker, "sales", 2)[0] == (b"1", ROWS[0], day)
    # What is there is not doubled.
    with pytest.warns(UserWarning, match="again=True"):
        again = wellhead.load(path, bootstrap=broker, key="id", time="day", encoding="cp1252")
    assert (again.rows, again.already_loaded) == (0, 2)


def test_sources_of_any_kind(broker):
    rows = [dict(r) for r in ROWS]
    for topic, source in {
        "bytes": io.BytesIO(TABLE.encode()),
        "text": io.StringIO(TABLE),
        "dicts": rows,
        "generated": (r for r in rows),
    }.items():
        loaded = wellhead.load(source, topic, broker)
        assert loaded.rows == 2, (topic, loaded)
        assert [r[1] for r in values(broker, topic, 2)] == sorted(ROWS, key=str), topic


def test_tables(broker):
    pyarrow = pytest.importorskip("pyarrow")
    table = pyarrow.table({"id": [1, 2], "inner": [{"a": 1, "b": ["x"]}, None], "day": [datetime.date(2024, 1, 2), None]})
    assert wellhead.load(table, "tables", broker).rows == 2
    assert [r[1] for r in values(broker, "tables", 2)] == [
        {"id": 1, "inner": {"a": 1, "b": ["x"]}, "day": "2024-01-02"},
        {"id": 2, "inner": None, "day": None},
    ]


def test_rows_that_cannot_be_read(broker, tmp_path):
    path = tmp_path / "broken.csv"
    path.write_text("a,b\n1,2\n3\n5,6\n")
    with pytest.warns(UserWarning, match="1 row was dropped: line 3"):
        loaded = wellhead.load(path, bootstrap=broker, strict=False)
    assert (loaded.rows, loaded.errors[0].line, loaded.errors[0].text) == (2, 3, "3")
    assert "line 3" in repr(loaded)
    with pytest.raises(ValueError, match="line 3"):
        wellhead.load(path, "strict", broker)


def test_a_dry_run_and_corrections(tmp_path):
    path = tmp_path / "dates.csv"
    path.write_text("a,day\n1,01/02/2024\n")
    with pytest.warns(UserWarning, match="override with dates="):
        assert wellhead.load(path, dry_run=True).columns == {"a": "int", "day": "string"}
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert wellhead.load(path, dry_run=True, dates="dmy", types={"a": str}).columns == {"a": "string", "day": "timestamp"}


def test_mistakes(broker, tmp_path):
    with pytest.raises(FileNotFoundError):
        wellhead.load(tmp_path / "none.csv", "t", broker)
    with pytest.raises(TypeError):
        wellhead.load(5, "t", broker)
    path = tmp_path / "t.csv"
    path.write_text("a,b\n1,2\n")
    with pytest.raises(ValueError, match='there is no column "c" among a, b'):
        wellhead.load(path, "t", broker, key="c")
    with pytest.raises(ValueError, match="decimal must be"):
        wellhead.load(path, "t", broker, decimal="x")


@dataclasses.dataclass
class Sale:
    item: str
    price: decimal.Decimal


def test_rows_and_values_as_programs_have_them(broker):
    numpy, pandas, polars = map(pytest.importorskip, ("numpy", "pandas", "polars"))
    pair = collections.namedtuple("pair", "item price")
    rows = sqlite3.connect(":memory:")
    rows.row_factory = sqlite3.Row
    price = decimal.Decimal("0.1000000000000000000001")
    exact = b'{"item": "tea", "price": 0.1000000000000000000001}'
    at = numpy.datetime64("2024-01-01T10:00:00.123456789")
    named = pandas.Index(["a", "b"], name="k")
    conf = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "g"}
    for i, (source, want) in enumerate([
        ([Sale("tea", price)], exact),
        ([pair("tea", price)], exact),
        (rows.execute("SELECT 'tea' AS item"), b'{"item": "tea"}'),
        (numpy.array([(1, 2.5)], dtype=[("a", "i4"), ("b", "f8")]), b'{"a": 1, "b": 2.5}'),
        ([{"b": b"\0x", "s": {1}}], b'{"b": "AHg=", "s": [1]}'),
        ([{"a": numpy.array([1, 2])}], b'{"a": [1, 2]}'),
        ([{"at": at}], b'{"at": "2024-01-01T10:00:00.123456789"}'),
        ([{"at": pandas.NaT}], b'{"at": null}'),
        (pandas.Series([7], name="n"), b'{"n":7}'),
        (polars.LazyFrame({"n": [7]}), b'{"n":7}'),
        # Of several kinds in one column Arrow makes nothing.
        (pandas.DataFrame({"v": [1, "x"]}, index=named), b'{"k": "a", "v": 1}'),
    ]):  # fmt: skip
        topic = f"kinds-{i}"
        with warnings.catch_warnings(record=True):
            assert wellhead.load(source, topic, broker).dropped == 0
        with wellhead.Consumer(conf) as c:
            c.assign([wellhead.TopicPartition(topic, 0, 0)])
            assert c.poll(30).value() == want
    with pytest.raises(TypeError, match="rows as dicts, not tuple"):
        wellhead.load([(1, 2)], "tuples", broker)


def test_lossy_guesses_are_refused_or_else_warn(broker, tmp_path):
    path = tmp_path / "report.csv"
    path.write_text("# Report\nid,ts\n1,1700000000\n2,\n")
    with pytest.raises(ValueError, match="above the table"):
        wellhead.load(path, "t", broker)
    with pytest.warns(UserWarning, match="above the table"):
        wellhead.load(path, "t", broker, strict=False)
    with pytest.raises(wellhead.dbapi.DatabaseError, match="above the table"):
        query(broker, f"SELECT * FROM '{path}'")
    with pytest.warns(wellhead.dbapi.Warning, match="above the table"):
        query(broker, f"SELECT * FROM '{path}' WITH (strict = false)")
    options = {"comment": "#", "time": "ts", "time_unit": "s"}
    with pytest.warns(UserWarning, match="time of loading"):
        loaded = wellhead.load(path, "times", broker, strict=False, **options)
    assert "timestamp_unit = 's'" in loaded.sql
    path.write_text("id,ts\n1,1700000000\n2,1700000001\n")
    with pytest.raises(ValueError, match="has changed"):
        wellhead.load(path, "times", broker, **options)
    assert wellhead.load(path, "times", broker, replace=True, **options).rows == 2


def test_a_table_is_checked_before_its_first_row_is_written(broker):
    pyarrow = pytest.importorskip("pyarrow")
    wellhead.load(pyarrow.table({"sku": ["A7"], "x": [1.0]}), "t", broker)
    good = pyarrow.record_batch({"sku": [100] * 20_000, "x": [1.0] * 20_000})
    bad = pyarrow.record_batch({"sku": [100], "x": [float("inf")]})
    for source, message in [
        (pyarrow.Table.from_batches([good, bad]), "x: an infinite number"),
        (pyarrow.table({"deep": [{"x": float("-inf")}]}), "deep: an infinite number"),
        (pyarrow.table({"x": ["one"]}), '"x" is string, but float'),
        ([{"x": 1.0}, {"x": float("inf")}], "an infinite number"),
        ([{"x": decimal.Decimal("Infinity")}], "an infinite number"),
    ]:
        with pytest.raises(ValueError, match=f"{message}.*Nothing was loaded"):
            wellhead.load(source, "t", broker)
    wellhead.load(pyarrow.table({"sku": [100], "x": [2.0]}), "t", broker, again=True)
    rows = wellhead.table("t", bootstrap=broker).to_pylist()
    assert rows == [{"sku": "A7", "x": 1.0}, {"sku": "100", "x": 2.0}]


@pytest.mark.parametrize("time", [None, "at"])
@pytest.mark.parametrize("zone", [None, "Europe/Oslo"])
def test_a_frame_comes_back_with_its_microseconds(broker, time, zone):
    pandas = pytest.importorskip("pandas")
    at = pandas.to_datetime(["2024-01-01 10:00:00.000123", "2024-01-02 00:00:00.000000"])
    frame = pandas.DataFrame({"at": at.tz_localize(zone).as_unit("us")})
    wellhead.load(frame, "t", broker, time=time, partitions=1)
    assert wellhead.table("t", bootstrap=broker).to_pandas().equals(frame)


def test_a_text_files_dates_and_microseconds_reach_arrow(broker, tmp_path):
    path = tmp_path / "t.csv"
    path.write_text("day,at\n2024-01-31,2024-01-31 10:00:00.000123\n")
    at = datetime.datetime(2024, 1, 31, 10, 0, 0, 123, datetime.timezone.utc)
    rows = query(broker, f"SELECT * FROM '{path}'")
    assert rows == [{"day": datetime.date(2024, 1, 31), "at": at}]


def test_a_replacing_load_names_an_oversized_row(broker, topic):
    wellhead.load([{"text": "old"}], topic, broker)
    rows = [{"text": "x" * 2_000_000}, {"text": "a"}]
    for strict, place in [(True, "row 1 "), (False, "line 1: ")]:
        with pytest.raises(ValueError, match=f"{place}.*message.max.bytes"):
            wellhead.load(rows, topic, broker, replace=True, strict=strict)


def test_replace_deletes_earlier_records_only_after_a_complete_load(broker, tmp_path):
    path = tmp_path / "t.csv"
    path.write_text("n\n1\n")
    assert wellhead.load(path, "t", broker).notices == []
    assert "from int to float" in wellhead.load([{"n": 2.5}], "t", broker).notices[0]
    (tmp_path / "cut.parquet").write_bytes(b"PAR1")
    with pytest.raises(ValueError, match="cut.parquet"):
        wellhead.load([path, tmp_path / "cut.parquet"], "t", broker, replace=True)

    def rows():
        return query(broker, "SELECT * FROM t")

    assert rows() == [{"n": 1}, {"n": 2.5}]
    for _ in range(2):
        assert wellhead.load([{"s": "x"}], "t", broker, replace=True).notices == []
    assert rows() == [{"s": "x"}]
    assert wellhead.load(path, "t", broker).rows == 1


def test_a_named_range_index_is_data(broker):
    pandas = pytest.importorskip("pandas")
    index = pandas.RangeIndex(101, 103, name="id")
    levels = pandas.MultiIndex.from_arrays([index, ["a", "b"]], names=["id", "k"])
    for topic, source in {
        "frame": pandas.DataFrame({"v": [1, 2]}, index=index),
        "series": pandas.Series([1, 2], index=index, name="v"),
        "kept": pandas.DataFrame({"id": [101, 102]}, index=index),
        "mixed": pandas.DataFrame({"v": [1, "x"]}, index=levels),
    }.items():
        with warnings.catch_warnings(record=True):
            wellhead.load(source, topic, broker)
        assert [row["id"] for _, row, _ in values(broker, topic, 2)] == [101, 102], topic


@pytest.mark.parametrize("format", ["json", "csv"])
def test_a_table_comes_back_with_its_types(broker, format):
    pyarrow = pytest.importorskip("pyarrow")
    day, price = datetime.date(1990, 1, 2), decimal.Decimal("1.10")
    row = {
        "text": "2024-01-31",
        "id": 2**62 + 1,
        "day": day,
        "time": datetime.time(10, 30),
        "blob": b"\0\xff",
        "days": [day],
        "grid": [[1], []],
        "items": [{"unit price": price, "blob": b"x", "day": day}],
    }
    rows = [row, dict.fromkeys(row)]
    table = pyarrow.Table.from_pylist(rows)
    options = {"key": "id", "time": "day", "format": format, "partitions": 1}
    with pytest.warns(UserWarning, match="time of loading"):
        wellhead.load(table, "t", broker, strict=False, **options)
    keyed = [{"key": str(row["id"]), **row}, {"key": None, **rows[1]}]
    assert pyarrow.table(wellhead.table("t", bootstrap=broker)).to_pylist() == keyed


def test_periods_are_loaded_as_text(broker):
    pandas, pyarrow = map(pytest.importorskip, ("pandas", "pyarrow"))
    months = pandas.PeriodIndex(["2024-01", None], freq="M", name="month")
    frame = months.to_frame(index=False)
    for topic, source in {
        "column": frame,
        "index": pandas.DataFrame({"v": [1, 2]}, index=months),
        "category": frame.astype("category"),
        "arrow": pyarrow.table(frame),
    }.items():
        wellhead.load(source, topic, broker, partitions=1)
        table = wellhead.table(topic, bootstrap=broker).to_arrow()
        assert table["month"].to_pylist() == ["2024-01", None], topic
    assert wellhead.table("index", bootstrap=broker).to_pandas().index.name == "month"


@pytest.mark.filterwarnings("ignore:.*json, since line")
def test_a_missing_value_of_pandas_is_null(broker):
    pandas = pytest.importorskip("pandas")
    frame = pandas.DataFrame({"v": [1, "x"], "note": pandas.array(["a", None], "string")})
    for topic, source in {"mixed": frame, "rows": frame.itertuples(index=False)}.items():
        wellhead.load(source, topic, broker)
        assert {row["note"] for _, row, _ in values(broker, topic, 2)} == {"a", None}, topic


@pytest.mark.filterwarnings("ignore:.*json, since line")
def test_a_frame_with_a_mixed_column_keeps_its_index(broker):
    pandas = pytest.importorskip("pandas")
    levels = pandas.MultiIndex.from_arrays([["a", "b"], [7, 8]], names=["k", None])
    for topic, (index, added) in {
        "dates": (
            pandas.date_range("2024-01-01", periods=2),
            {"__index_level_0__": "2024-01-01T00:00:00"},
        ),
        "levels": (levels, {"k": "a", "__index_level_1__": 7}),
        "same-name": (pandas.Index([7, 8], name="id"), {"__index_level_0__": 7}),
        "same-values": (pandas.Index([1, 2], name="id"), {}),
        "positions": (pandas.RangeIndex(2), {}),
        "filtered": (pandas.Index([3, 9]), {"__index_level_0__": 3}),
    }.items():
        frame = pandas.DataFrame({"id": [1, 2], "v": [1, "x"]}, index=index)
        wellhead.load(frame, topic, broker)
        assert {"id": 1, "v": 1, **added} in [row for _, row, _ in values(broker, topic, 2)], topic
        assert list(frame.columns) == ["id", "v"]


def test_a_report_names_the_argument_types():
    with pytest.warns(UserWarning, match="override with types="):
        loaded = wellhead.load([{"v": 1}, {"v": "x"}], dry_run=True)
    assert [argument for _, what, _, argument in loaded.inferred if what == "v"] == ["types"]


@pytest.mark.parametrize("name, ours", [("sep", "separator"), ("type", "types")])
def test_arguments_of_other_readers_name_ours(broker, name, ours):
    message = f"has no argument {name}: pass {ours}="
    with pytest.raises(ValueError, match=message):
        wellhead.load(io.StringIO(TABLE), "t", broker, **{name: ";"})
    with pytest.warns(UserWarning, match=message):
        wellhead.load(io.StringIO(TABLE), dry_run=True, **{name: ";"})


@pytest.mark.parametrize(
    "header, names",
    [(0, ["a", "b"]), (1, ["x", "y"]), (True, ["a", "b"]), (False, ["column1", "column2"])],
)
def test_a_numeric_header_is_a_line_as_in_pandas(header, names):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        file = io.StringIO("a,b\nx,y\nv,w\n")
        loaded = wellhead.load(file, dry_run=True, file_format="csv", header=header)
    assert list(loaded.columns) == names
