"""Structs, maps, the order of JSON, Debezium and timestamp units from Python."""

from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path

import pytest

import wellhead
from wellhead.streams import App, Frame, TestDriver, Type, col, debezium, timestamp_units

FIXTURE = Path(__file__).parents[2] / "core/streams/src/format/debezium/fixture/orders.tsv"
SCHEMA = {"o": {"at": datetime, "items": Type.list_of({"n": int})}, "m": Type.map_of(str, int)}
ROW = {"o": {"at": 1000, "items": [{"n": 2}]}, "m": {"a": 1}}


@pytest.mark.parametrize("convert", ["to_dict", "to_pyarrow", "to_polars"])
def test_nested_columns_pass_through_a_function(convert: str) -> None:
    def same(rows: Frame) -> object:
        assert rows.to_pylist()[0]["o"]["at"] == datetime.fromtimestamp(1, timezone.utc)
        return getattr(rows, convert)()

    app = App("nested")
    rows = app.stream("t", schema=SCHEMA).map_batches(same, schema=SCHEMA)
    rows.to("out")
    first = col("o").field("items").list.get(0).field("n")
    rows.select(n=first + col("m").field("a")).to("sums")
    driver = TestDriver(app)
    driver.pipe_all("t", [ROW, {}])
    assert driver.values("out") == [ROW, {"o": None, "m": None}]
    assert driver.values("sums") == [{"n": 3}, {"n": None}]


def test_a_debezium_table_has_the_current_rows() -> None:
    app = App("cdc")
    orders = app.table("t", schema={"price": "decimal(10,2)"}, key={"id": int}, format=debezium())
    driver = TestDriver(app)
    for line in FIXTURE.read_bytes().splitlines():
        key, value = line.split(b"\t")[:2]
        driver.pipe("t", value, key=key or None)
    table = driver.table(orders).to_dict()
    assert (table["id"], table["price"]) == ([1, 4], [Decimal("20.5"), 100])


def test_timestamps_in_seconds() -> None:
    app = App("units")
    app.stream("t", schema={"at": datetime}, format=timestamp_units({"at": "s"})).to("out")
    driver = TestDriver(app)
    driver.pipe("t", {"at": 1.5})
    assert driver.values("out") == [{"at": 1500}]


@pytest.mark.parametrize("options", ["", "WITH (type = 'o=struct<p: int>')"])
@pytest.mark.parametrize(
    ("query", "want"),
    [
        ("max(o.p) x FROM @", [100]),
        ("sum(o.p) x FROM @", [119]),
        ("DISTINCT o.p FROM @ ORDER BY o.p", [9, 10, 100]),
        ("o.p x FROM @ ORDER BY o.p DESC", [100, 10, 9]),
        ("DISTINCT o.p x FROM @ ORDER BY 1", [9, 10, 100]),
        ("min(o.p) x FROM @ GROUP BY o.p ORDER BY x", [9, 10, 100]),
        ("rank() OVER (ORDER BY o.p) x FROM @ ORDER BY o.p", [1, 2, 3]),
    ],
)
def test_queries_order_members_by_value(
    tmp_path: Path, options: str, query: str, want: "list[int]"
) -> None:
    path = tmp_path / "t.jsonl"
    path.write_text("".join(f'{{"o":{{"p":{p}}}}}\n' for p in (10, 9, 100)))
    answer = wellhead.sql("SELECT " + query.replace("@", f"'{path}' {options}"))
    (column,) = answer.to_pydict().values()
    assert [float(x) for x in column] == want
