"""Structs, maps, the order of JSON, Debezium and timestamp units from Python."""

import json
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from conftest import heard

import wellhead
from wellhead.admin import NewTopic
from wellhead.streams import App, Frame, TestDriver, Type, col, debezium, timestamp_units

FIXTURE = Path(__file__).parents[2] / "core/formats/vectors/debezium/orders.tsv"
SCHEMA = {"o": {"at": datetime, "items": Type.list_of({"n": int})}, "m": Type.map_of(str, int)}
ROW = {"o": {"at": 1000, "items": [{"n": 2}]}, "m": {"a": 1}}


@pytest.mark.parametrize("convert", ["to_dict", "to_arrow", "to_polars"])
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
    broker: Any, tmp_path: Path, options: str, query: str, want: "list[int]"
) -> None:
    path = tmp_path / "t.jsonl"
    path.write_text("".join(f'{{"o":{{"p":{p}}}}}\n' for p in (10, 9, 100)))
    with wellhead.connect(broker) as db:
        rows = db.execute("SELECT " + query.replace("@", f"'{path}' {options}"))
    assert [float(x) for (x,) in rows] == want


@pytest.mark.parametrize("key_type", [int, str])
def test_a_join_with_a_debezium_table_finds_every_row(
    broker: Any, admin: Any, group: str, key_type: type
) -> None:
    customers, orders = f"{group}.customers", f"{group}.orders"
    topics = [NewTopic(t, 3, config={"retention.ms": "-1"}) for t in (customers, orders)]
    for future in admin.create_topics(topics).values():
        future.result(30)
    conf = {"bootstrap.servers": broker.bootstrap_servers, "partitioner": "murmur2_random"}
    with wellhead.Producer(conf) as producer:
        for i in range(40):
            key = json.dumps({"schema": {}, "payload": {"id": key_type(i)}})
            producer.produce(customers, '{"op":"c","after":{"v":1}}', key, timestamp=1000)
            if i < 10:
                producer.produce(customers, '{"op":"d","after":null}', key, timestamp=1000)
            producer.produce(orders, json.dumps({"customer": key_type(i)}), timestamp=2000)
        assert producer.flush(30) == 0
    app = App(group, broker.bootstrap_servers)
    joined = app.sql(f"""
        CREATE TABLE c (id {key_type.__name__} KEY, v int)
          WITH (topic = '{customers}', format = 'debezium_json');
        CREATE STREAM o (customer {key_type.__name__}) WITH (topic = '{orders}');
        SELECT count(*) AS n FROM o JOIN c FOR SYSTEM_TIME AS OF PROCTIME() ON o.customer = c.id""")
    with app:
        app.catch_up(60)
        assert [row["n"] for row in joined.to_pylist()] == [30]


def test_a_program_warns_of_a_misspelt_column(caplog: pytest.LogCaptureFixture) -> None:
    app = App("misspelt")
    app.stream("t", schema={"usrId": int}).to("out")
    TestDriver(app).pipe("t", {"userId": 1})
    heard(lambda: caplog.text, lambda text: 'did you mean "userId"' in text)


def test_declaring_a_unit_rebuilds_the_state(broker: Any, admin: Any, group: str) -> None:
    admin.create_topics([NewTopic(group, 1)])[group].result(30)
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
        producer.produce(group, '{"at":1700000000}')
        assert producer.flush(30) == 0
    for option, year in [("", 1970), (", timestamp_unit = 's'", 2023)]:
        app = App(group, broker.bootstrap_servers)
        latest = app.sql(f"""CREATE STREAM t (at timestamp) WITH (topic = '{group}'{option});
                             SELECT max(year(at)) AS y FROM t""")
        with app:
            app.catch_up(60)
            assert [row["y"] for row in latest.to_pylist()] == [year]
