"""A topic as a table of the engines that people have: all of them read the same rows, with and
without a schema, and what was left out is told."""

import json

import pytest
from test_queue import create_topic
from test_queue import secured as secured

import wellhead
from wellhead.streams import App, count

duckdb = pytest.importorskip("duckdb")
datafusion = pytest.importorskip("datafusion")
pandas = pytest.importorskip("pandas")
polars = pytest.importorskip("polars")
pyarrow = pytest.importorskip("pyarrow")

SCHEMA = {"item": str, "price": float, "at": "timestamp"}
ROWS = [
    {"item": i, "price": p, "at": f"2024-01-0{n}"}
    for n, (i, p) in enumerate([("tea", 1.5), ("tea", 2.5), ("jam", 4.0)], 1)
]


@pytest.fixture
def orders(broker, fill, topic):
    fill(topic, 3, value=lambda i: json.dumps(ROWS[i]))
    return wellhead.table(topic, SCHEMA, key="id", bootstrap=broker)


def test_every_engine(orders):
    total = "SELECT item, sum(price) AS total FROM orders GROUP BY item ORDER BY item"
    assert duckdb.sql(total).fetchall() == [("jam", 4.0), ("tea", 4.0)]
    frame = polars.DataFrame(orders)
    assert frame.columns == ["id", "item", "price", "at"]
    assert frame["id"].to_list() == ["k0", "k1", "k2"]
    assert frame.group_by("item").agg(polars.col("price").sum()).sort("item").rows() == [
        ("jam", 4.0),
        ("tea", 4.0),
    ]
    assert pyarrow.table(orders)["price"].to_pylist() == [1.5, 2.5, 4.0]
    assert pandas.DataFrame.from_arrow(orders)["price"].sum() == 8
    assert datafusion.SessionContext().from_arrow(orders).count() == 3
    assert (
        polars.scan_pyarrow_dataset(orders.dataset()).select("item").unique().collect().height == 2
    )


def test_it_is_read_as_it_is_now(orders, fill, topic):
    question = duckdb.sql("SELECT count(*) FROM orders")
    assert question.fetchall() == [(3,)]
    fill(topic, 1, value=lambda i: json.dumps(ROWS[0]))
    assert len(polars.DataFrame(orders)) == 4


def test_columns_that_are_asked_for(orders):
    some = orders.select("price", "_offset", "id")
    assert polars.DataFrame(some).rows() == [(1.5, 0, "k0"), (2.5, 1, "k1"), (4.0, 2, "k2")]
    assert some.schema == {"price": "float", "_offset": "int", "id": "string"}
    with pytest.raises(ValueError, match="no column 'prize' among id, item, price"):
        orders.select("prize")
    wanted = pyarrow.schema([("price", pyarrow.float32()), ("item", pyarrow.large_string())])
    assert pyarrow.table(orders, schema=wanted).to_pylist()[2] == {"price": 4.0, "item": "jam"}


def test_an_engine_says_what_it_needs(orders, monkeypatch):
    asked = []
    select = type(orders).select
    monkeypatch.setattr(
        type(orders),
        "select",
        lambda self, *columns: asked.append(columns) or select(self, *columns),
    )
    d = orders.dataset()  # noqa: F841 - DuckDB finds it by its name
    assert duckdb.sql("SELECT sum(price) FROM d WHERE item = 'tea'").fetchall() == [(4.0,)]
    assert set(asked.pop()) == {"item", "price"}


def test_the_latest_of_each_key(broker, fill, topic):
    fill(topic, 2, value=lambda i: json.dumps({"n": i}))
    fill(topic, 1, value=lambda i: json.dumps({"n": 9}))
    last = wellhead.table(topic, {"n": int}, key="id", latest=True, bootstrap=broker)
    assert polars.DataFrame(last.select("id", "n")).rows() == [("k0", 9), ("k1", 1)]


def test_many_batches_are_streamed(broker, fill, topic):
    fill(topic, 120_000, partitions=3, value=lambda i: b'{"n": %d}' % i)
    numbers = wellhead.table(topic, {"n": int}, bootstrap=broker)
    reader = pyarrow.RecordBatchReader.from_stream(numbers.select("n"))
    assert len(next(reader)) < 120_000
    del reader  # ends the reading
    totals = duckdb.sql("SELECT count(*), sum(n) FROM numbers").fetchall()
    assert totals == [(120_000, 119_999 * 60_000)]


def test_tables_of_a_running_program(broker, fill, topic, group):
    fill(topic, 3, value=lambda i: json.dumps(ROWS[i]))
    app = App(group, broker)
    totals = app.stream(topic, schema=SCHEMA).group_by("item").agg(n=count())
    with app:
        app.catch_up(60)
        assert duckdb.sql("SELECT item, n FROM totals ORDER BY n").fetchall() == [
            ("jam", 1),
            ("tea", 2),
        ]
        assert polars.DataFrame(totals)["n"].sum() == 3


def test_a_directory(fill, tmp_path):
    with (
        wellhead.Broker(tmp_path / "data") as b,
        wellhead.Producer({"bootstrap.servers": b.bootstrap_servers}) as p,
    ):
        p.produce("t", '{"n": 1}')
    address = f"embedded://{tmp_path / 'data'}"
    assert pyarrow.table(wellhead.table("t", {"n": int}, bootstrap=address))["n"].to_pylist() == [1]
    with wellhead.Broker(tmp_path / "data") as b:  # the table is gone, and its broker with it
        assert pyarrow.table(wellhead.table("t", {"n": int}, bootstrap=address))[
            "n"
        ].to_pylist() == [1]
        assert not b.closed


def test_columns_that_nobody_declared(broker, producer, topic):
    rows = [
        {"n": 1, "price": 2, "at": "2024-01-01T10:00:00Z", "ok": True, "who": {"id": 5}, "odd": 1},
        {"n": 2, "price": 2.5, "at": "2024-01-02", "more": "x", "odd": "a", "none": None},
    ]
    for row in rows:
        producer.produce(topic, json.dumps(row), key=b"k")
    producer.produce(topic, "damaged")
    assert producer.flush(30) == 0
    found = wellhead.table(topic, bootstrap=broker)
    assert found.schema == {
        **{"key": "string", "n": "int", "price": "float", "at": "timestamp", "ok": "bool"},
        **{"who": "json", "odd": "json", "more": "string", "none": "json"},
    }
    assert polars.DataFrame(found.select("key", "price", "odd", "more")).rows() == [
        ("k", 2.0, "1", None),
        ("k", 2.5, '"a"', "x"),
    ]


@pytest.mark.parametrize(
    ("payload", "type", "value"),
    [(b"plain text", "string", "plain text"), (b"\xff\0", "bytes", b"\xff\0")],
)
def test_records_that_are_no_json(broker, producer, topic, payload, type, value):
    producer.produce(topic, payload)
    assert producer.flush(30) == 0
    found = wellhead.table(topic, bootstrap=broker)
    assert found.schema == {"value": type}
    assert pyarrow.table(found).to_pylist() == [{"value": value}]


def test_strict(broker, producer, topic):
    for value in ('{"n": 1}', "damaged"):
        producer.produce(topic, value)
    assert producer.flush(30) == 0
    assert pyarrow.table(wellhead.table(topic, bootstrap=broker)).to_pylist() == [{"n": 1}]
    with pytest.raises(Exception, match="offset 1: not a JSON object"):
        pyarrow.table(wellhead.table(topic, bootstrap=broker, strict=True))


def test_what_is_not_there(broker):
    with pytest.raises(Exception, match="no-such"):
        polars.DataFrame(wellhead.table("no-such", {"n": int}, bootstrap=broker))
    with pytest.raises(wellhead.KafkaException, match="no-such does not exist"):
        wellhead.table("no-such", bootstrap=broker).columns  # noqa: B018 - it raises
    assert (
        "no-such"
        not in wellhead.AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        .list_topics(timeout=10)
        .topics
    )


def test_a_view_is_read_by_every_engine(broker, group):
    name = group.replace("-", "_")
    with wellhead.connect(broker) as db:
        db.execute(f"""CREATE TABLE {name} (n bigint); INSERT INTO {name} VALUES (3), (7);
            CREATE VIEW {name}_halves AS SELECT n, n / 2 AS half FROM {name}""")
        halves = wellhead.table(f"{name}_halves", bootstrap=db).select("half")
    assert halves.to_pylist() == [{"half": 1}, {"half": 3}]
    assert polars.DataFrame(halves)["half"].to_list() == [1, 3]
    assert duckdb.sql("SELECT sum(half) FROM halves").fetchall() == [(4,)]
    assert halves.dataset().scanner(columns=["half"]).count_rows() == 2


def test_a_connection_lends_its_properties(secured):
    create_topic(secured.root, "t")
    for operation in ("read", "write"):
        secured.grant(operation, "topic", "t")
    with wellhead.connect(secured.config) as db:
        with wellhead.Producer(secured.config) as producer:
            producer.produce("t", '{"n": 1}')
        assert wellhead.table("t", bootstrap=db).to_pylist() == [{"n": 1}]
        with pytest.raises(wellhead.KafkaException, match="(?i)authentication"):
            wellhead.table("t", bootstrap=db, sasl_password="wrong", timeout=5).to_arrow()
