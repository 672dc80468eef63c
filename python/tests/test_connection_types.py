"""Types and names at a connection's borders: other producers' records, formats, sinks and topics."""

import json
import math
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from test_streams_app import until

import wellhead
from wellhead import dbapi
from wellhead.schema_registry import Schema, SchemaRegistryClient

MOMENT = datetime(2024, 3, 5, 10, 0, 0, 123456, UTC)
TIMES_PROTO = """syntax = "proto3";
import "google/protobuf/timestamp.proto";
message Times { google.protobuf.Timestamp at = 1; google.protobuf.Timestamp wall = 2; }"""


@pytest.fixture(scope="module")
def lake(tmp_path_factory):
    return tmp_path_factory.mktemp("lake")


@pytest.fixture(scope="module")
def broker(tmp_path_factory, lake):
    config = {"wellhead.connection.lake.url": lake.as_uri(), "registry.listeners": "127.0.0.1:0"}
    with wellhead.Broker(tmp_path_factory.mktemp("data"), "127.0.0.1:0", config=config) as broker:
        yield broker


@pytest.fixture
def address(broker):
    return broker.listen


@pytest.fixture
def db(address):
    with wellhead.connect(address) as connection:
        yield connection


def rows(db, query, parameters=None):
    return db.execute(query, parameters).fetchall()


def produce(address, topic, *records):
    with wellhead.Producer({"bootstrap.servers": address}) as producer:
        for record in records:
            producer.produce(topic, json.dumps(record))
        assert producer.flush(30) == 0


def topics(db):
    return {name for name, _ in db.execute("SHOW TOPICS")}


def test_a_record_may_have_what_python_writes_for_floats(db, address):
    db.execute("CREATE TABLE floats (id int, price numeric(10,2), x float8, tags jsonb)")
    produce(
        address,
        "floats",
        {"id": 1, "price": 3 * 1.1, "x": math.inf, "undeclared": [math.nan, {"a": -math.inf}]},
        {"id": 2, "price": -0.005, "x": math.nan, "tags": "NaN"},
        {"id": 3, "price": 1e-7, "x": -math.inf},
    )
    assert rows(db, "SELECT price::text, x::text, tags FROM floats ORDER BY id") == [
        ("3.30", "Infinity", None),
        ("-0.01", "NaN", "NaN"),
        ("0.00", "-Infinity", None),
    ]

    produce(address, "floats", {"id": -math.inf}, {"tags": [math.nan]}, {"price": 99999999.999})
    with pytest.warns(dbapi.Warning, match="only a float can be NaN or infinite"):
        assert rows(db, "SELECT count(id), count(tags), count(price) FROM floats") == [(3, 1, 3)]


def test_a_declared_field_takes_what_an_assignment_takes(db, address):
    db.execute("CREATE STREAM loose (n bigint[], x float8, ok bool, zip text, at timestamptz)")
    zoned = "2024-03-05T11:00:00.123456+01:00[Europe/Oslo]"
    record = {"n": [str(2**53 + 1)], "x": "-Infinity", "ok": "true", "zip": 10115, "at": zoned}
    produce(address, "loose", record)
    assert rows(db, "SELECT * FROM loose") == [([2**53 + 1], -math.inf, True, "10115", MOMENT)]

    produce(address, "loose", {"x": "1e999"})
    with pytest.warns(dbapi.Warning, match="a string where a float was declared"):
        assert rows(db, "SELECT count(x) FROM loose") == [(1,)]


def test_a_load_has_the_types_of_a_declared_table(db, tmp_path):
    db.execute("CREATE TABLE parts (n int, version text)")
    (tmp_path / "invalid.csv").write_text("n,version\nx1,1\n")
    with pytest.raises(ValueError, match='"x1" is not a whole number'):
        db.load(tmp_path / "invalid.csv", "parts")

    (tmp_path / "parts.csv").write_text("n,version\n1,2.50\n")
    db.load(tmp_path / "parts.csv", "parts")
    assert rows(db, "SELECT * FROM parts") == [(1, "2.50")]


@pytest.mark.parametrize("replace", [False, True])
def test_a_declared_table_keeps_the_digits_of_a_loaded_file(db, tmp_path, replace):
    table = "replaced" if replace else "appended"
    db.execute(f"CREATE TABLE {table} (code text, price numeric)")
    (tmp_path / "parts.csv").write_text("code,price\n1.10,1.50\n2.2,0.125\n")
    db.load(tmp_path / "parts.csv", table, replace=replace)
    found = rows(db, f"SELECT code, price::text FROM {table} ORDER BY code")
    assert found == [("1.10", "1.50"), ("2.2", "0.125")]


def test_an_insert_reads_a_file_with_the_types_of_its_table(db, tmp_path):
    db.execute("CREATE TABLE copied (id int PRIMARY KEY, code text, price numeric)")
    (tmp_path / "a.csv").write_text("n,c,p\n1,1.10,1.50\n2,2.20,0.10\n")
    (tmp_path / "b.jsonl").write_text('{"n": 3, "p": 0.12345678901234567890}\n')
    db.execute(f"INSERT INTO copied SELECT * FROM '{tmp_path}/a.csv' WHERE n < ?", [2])
    db.execute(f"INSERT INTO copied (price, id) SELECT p, n FROM '{tmp_path}/b.jsonl'")

    # A condition still compares the numbers.
    db.execute(f"INSERT INTO copied SELECT * FROM '{tmp_path}/a.csv' WHERE c BETWEEN 2 AND 10")
    assert rows(db, "SELECT id, code, price::text FROM copied ORDER BY id") == [
        (1, "1.10", "1.50"),
        (2, "2.2", "0.10"),
        (3, None, "0.12345678901234567890"),
    ]


def test_an_insert_reads_a_table_whose_name_is_that_of_a_file(db):
    db.execute("""
        CREATE TABLE "rates.csv" (x float8);
        CREATE TABLE exact_rates (x numeric);
        INSERT INTO "rates.csv" VALUES (1.5);
        INSERT INTO exact_rates SELECT * FROM "rates.csv"
    """)
    assert rows(db, "SELECT * FROM exact_rates") == [(Decimal("1.5"),)]


def test_an_insert_takes_the_members_of_json_by_name(db, tmp_path):
    db.execute("CREATE TABLE fees (id int, low numeric, high numeric)")
    (tmp_path / "a.jsonl").write_text('{"id": 1, "high": 7}\n{"id": 2, "low": 3, "high": 8}\n')
    db.execute(f"INSERT INTO fees SELECT * FROM '{tmp_path}/a.jsonl'")
    assert rows(db, "SELECT * FROM fees ORDER BY id") == [(1, None, 7), (2, 3, 8)]


def test_a_load_fits_its_numbers_to_the_declared_ones(db, tmp_path):
    db.execute("CREATE TABLE ledger (id int, net_amount numeric(19,4), code text)")
    (tmp_path / "a.jsonl").write_text('{"id": "1", "net_amount": 3.10}\n')
    (tmp_path / "b.csv").write_text("ID,NetAmount,CODE\n2,825440000000707.52,1.10\n")
    for source in [tmp_path / "a.jsonl", tmp_path / "b.csv", [{"id": 3, "net_amount": Decimal(5)}]]:
        db.load(source, "ledger", again=True)

    for text, why in [
        ("id,net_amount\n1.7,1\n", "not a whole number"),
        ("id,net_amount\n4,1e15\n", "more than 15 digits before the point"),
        ("Loan,Price\n4,1\n", "none of the table's columns id, net_amount, code"),
    ]:
        (tmp_path / "refused.csv").write_text(text)
        with pytest.raises(ValueError, match=why):
            db.load(tmp_path / "refused.csv", "ledger", replace=True)

    assert rows(db, "SELECT id, net_amount::text, code FROM ledger ORDER BY id") == [
        (1, "3.1000", None),
        (2, "825440000000707.5200", "1.10"),
        (3, "5.0000", None),
    ]


def test_an_export_rounds_a_quotient_but_never_to_zero(db, tmp_path):
    db.execute(f"COPY (SELECT 1 / 3.0 AS q) TO '{tmp_path}/third.parquet'")
    assert pq.read_table(tmp_path / "third.parquet")["q"].to_pylist() == [Decimal("0." + "3" * 18)]
    with pytest.raises(dbapi.DataError, match="does not fit the file's numeric"):
        db.execute(f"COPY (SELECT 1 / 3e20 AS q) TO '{tmp_path}/tiny.parquet'")


def test_a_generator_may_have_longer_decimals_after_its_first_rows(db):
    prices = [Decimal("1.50")] * 150 + [Decimal("0.12345678901234567890")]

    def reused_rows():
        row = {"raw": b"\xff"}
        for row["n"], row["price"] in enumerate(prices):
            yield row

    db.load(reused_rows(), "generated")
    assert rows(db, "SELECT n, price, raw FROM generated ORDER BY n") == [
        (n, price, b"\xff") for n, price in enumerate(prices)
    ]


def test_a_text_with_a_nul_is_refused(db):
    db.execute("CREATE TABLE notes (body text)")
    with pytest.raises(dbapi.DataError, match="column body: a text cannot have the character NUL"):
        db.execute("INSERT INTO notes VALUES ('a'), (?)", ["a\0b"])
    assert rows(db, "SELECT count(*) FROM notes") == [(0,)]


def test_parameters_of_numpy_and_pandas(db):
    local = MOMENT.replace(tzinfo=None)
    moments = np.array([local, "NaT"], dtype="M8[ns]")
    found = rows(db, "SELECT ?, ?, ?::int", [moments[0], moments, pd.NA])
    assert found == [(local, [local, None], None)]


def test_a_rounded_mean_has_its_scale_in_arrow(db):
    result = db.execute("SELECT round(avg(n), 2) AS mean FROM generate_series(1, 2) AS n")
    assert result.to_arrow().schema.field("mean").type == pa.decimal128(38, 2)


def test_loaded_rows_keep_their_decimals_and_bytes(db):
    loaded = [(Decimal("12345678901234567.89"), b"\xff"), (Decimal("0.10"), None)]
    db.load([{"price": price, "raw": raw} for price, raw in loaded], "priced")
    assert rows(db, "SELECT price, raw FROM priced ORDER BY price DESC") == loaded


def test_pandas_gets_long_integers_beside_nulls(db):
    frame = db.execute("SELECT unnest(ARRAY[9007199254740993, NULL]) AS n").to_pandas()
    assert int(frame["n"][0]) == 2**53 + 1


def test_a_list_of_mixed_values_is_a_json_array(db):
    mixed = [1, "a", None, {"b": 2}, [1.5, "2"]]
    assert rows(db, "SELECT ?::jsonb", [mixed]) == [(mixed,)]
    assert rows(db, "SELECT 2 = ANY (?), '2'::jsonb IN ?", [[1, "2"], [{}, "2"]]) == [(True, True)]


def test_a_float_aggregate_forgets_a_deleted_row(db):
    db.execute("""
        CREATE TABLE readings (id int PRIMARY KEY, x float8);
        CREATE MATERIALIZED VIEW spread AS SELECT sum(x), avg(x), stddev(x) FROM readings;
        INSERT INTO readings VALUES (1, 1), (2, 2), (3, 3), (4, 1e100);
        SELECT * FROM spread;
        DELETE FROM readings WHERE id = 4""")
    assert rows(db, "SELECT * FROM spread") == [(6.0, 2.0, 1.0)]


def test_a_view_groups_equal_numerics_and_keeps_their_digits(db):
    db.execute("""
        CREATE TABLE amounts (id int PRIMARY KEY, k numeric, v numeric);
        CREATE MATERIALIZED VIEW amount_sums AS SELECT k, sum(v) AS v FROM amounts GROUP BY k;
        INSERT INTO amounts VALUES (1, 1.0, 0.10), (2, 1.00, 0.00000000000000000001)""")
    assert rows(db, "SELECT k, v FROM amount_sums") == [(1, Decimal("0.10000000000000000001"))]


def test_a_view_groups_equal_intervals_and_json(db):
    db.execute("""
        CREATE TABLE waits (id int PRIMARY KEY, took interval, tag jsonb);
        CREATE MATERIALIZED VIEW wait_counts AS SELECT took, tag, count(*) FROM waits GROUP BY 1, 2;
        INSERT INTO waits VALUES (1, '1 day', '[1]'), (2, '24 hours', '[1.0]')""")
    assert rows(db, "SELECT * FROM wait_counts") == [(timedelta(days=1), [1], 2)]

    db.execute("DELETE FROM waits WHERE id = 1")
    assert rows(db, "SELECT took::text, count FROM wait_counts") == [("24:00:00", 1)]


def test_a_real_and_a_json_keep_their_types_in_records_and_views(db, address):
    db.execute("""
        CREATE TABLE probes (r real, j json);
        CREATE MATERIALIZED VIEW highest AS SELECT max(r) AS r, json_agg(j) AS js FROM probes""")
    produce(address, "probes", {"r": 16777217, "j": {"z": 1, "a": 2}})

    assert rows(db, "SELECT r, js::text FROM highest") == [(16777216.0, '[{"z": 1, "a": 2}]')]
    assert db.execute("SELECT r FROM highest").to_arrow().schema.types == [pa.float32()]
    assert rows(db, "SELECT ?::real", [1.1]) == [(1.1,)]


def test_a_change_that_its_query_does_not_read_is_refused(db):
    db.execute("CREATE TABLE unread (id int PRIMARY KEY)")
    with pytest.raises(dbapi.NotSupportedError, match="inside a query"):
        db.execute("WITH added AS (INSERT INTO unread VALUES (1)) SELECT 1")


def test_a_key_keeps_its_byte_order_mark(db):
    db.execute("CREATE TABLE words (word text)")
    db.execute("CREATE MATERIALIZED VIEW counted AS SELECT word, count(*) FROM words GROUP BY 1")
    db.execute("INSERT INTO words VALUES (?), ('a')", ["\ufeffa"])
    assert sorted(rows(db, "SELECT * FROM counted")) == [("a", 1), ("\ufeffa", 1)]


@pytest.mark.parametrize("format_", ["json", "csv", "avro", "protobuf"])
def test_each_format_keeps_microseconds(db, broker, format_):
    name = f"times_{format_}"
    if format_ == "protobuf":
        registry = SchemaRegistryClient({"url": broker.registry_url})
        registry.register_schema(f"{name}_copy-value", Schema(TIMES_PROTO, "PROTOBUF"))
    db.execute(f"CREATE TABLE {name} (at timestamptz, wall timestamp)")
    db.execute(f"INSERT INTO {name} VALUES (?, ?)", [MOMENT, MOMENT.replace(tzinfo=None)])
    db.execute(f"CREATE STREAM {name}_copy WITH (format = '{format_}') AS SELECT * FROM {name}")
    assert rows(db, f"SELECT * FROM {name}_copy") == [(MOMENT, MOMENT.replace(tzinfo=None))]


def test_a_parquet_sink_has_the_declared_types(db, lake):
    db.execute("""
        CREATE TABLE archived (n integer, r real, at timestamptz, wall timestamp, day date);
        CREATE SINK archive FROM archived WITH (connection = 'lake', commit_interval = '100 ms')""")
    row = [1, 1.5, MOMENT, MOMENT.replace(tzinfo=None), MOMENT.date()]
    db.execute("INSERT INTO archived VALUES (?, ?, ?, ?, ?)", row)

    until(lambda: list(lake.glob("archived/*.parquet")))
    file = next(lake.glob("archived/*.parquet"))
    table = pq.read_table(file, columns=["n", "r", "at", "wall", "day"])
    assert list(table.to_pylist()[0].values()) == row
    assert table.schema.types[:2] == [pa.int32(), pa.float32()]


NAMES = ["aufträge", "订单", '"Order Details"', "eu_sales", "__migrations", f'"{"é" * 100}"']


def test_any_identifier_names_a_table(db):
    db.execute('CREATE TABLE "eu.sales" (n integer)')
    before = topics(db)
    for n, name in enumerate(NAMES):
        create = f"CREATE OR REPLACE TABLE {name} (n integer PRIMARY KEY)"
        db.execute(f"{create}; INSERT INTO {name} VALUES ({n}); {create}")
        db.execute(f"ALTER TABLE {name} ADD COLUMN note text; UPDATE {name} SET note = 'a'")
    for n, name in enumerate(NAMES):
        assert rows(db, f"SELECT * FROM {name} WHERE n >= 0") == [(n, "a")]

    # The topic of a stored table must never change.
    assert "Order-Details-7631fc555b6cd335" in topics(db)
    for name in NAMES:
        db.execute(f"DROP TABLE {name}")
    until(lambda: topics(db) <= before)


def test_any_identifier_names_a_view(db):
    db.execute("""
        CREATE TABLE "größen" (n integer);
        CREATE VIEW "große größen" AS SELECT n FROM "größen" WHERE n > 1;
        CREATE MATERIALIZED VIEW "a b" AS SELECT sum(n) AS n FROM "große größen";
        CREATE PIPELINE odd AS BEGIN
          CREATE MATERIALIZED VIEW "a+b" AS SELECT max(n) AS n FROM "größen";
        END;
        INSERT INTO "größen" VALUES (1), (2), (3)""")
    assert rows(db, 'SELECT x.n, y.n FROM "a b" x, "a+b" y') == [(5, 3)]

    with pytest.raises(dbapi.NotSupportedError, match='would read "a/b" as a file'):
        db.execute('CREATE TABLE "a/b" (n integer)')


@pytest.mark.parametrize(
    ("ty", "value"),
    [
        ("integer", int),
        ("text", str),
        ("uuid", lambda n: uuid.UUID(int=n)),
        ("float8", lambda n: n / 3),
        ("numeric", lambda n: Decimal(n) / 4),
        ("numeric(10,2)", lambda n: Decimal(n) / 4),
        ("date", lambda n: date(2020, 1, 1) + timedelta(days=n)),
        ("timestamptz", lambda n: MOMENT + timedelta(microseconds=n)),
        ("bytea", lambda n: n.to_bytes(2)),
    ],
)
def test_a_long_list_has_the_meaning_of_a_short_one(db, ty, value):
    db.execute(f"DROP TABLE IF EXISTS listed; CREATE TABLE listed (id int, v {ty})")
    db.executemany("INSERT INTO listed VALUES (?, ?)", [(1, value(6)), (2, value(7)), (3, None)])
    even = [value(n) for n in range(0, 600, 2)]

    query = "SELECT v = ANY($1), v <> ALL($1) FROM listed ORDER BY id"
    assert rows(db, query, [even]) == [(True, False), (False, True), (None, None)]
    assert rows(db, query, [[*even, None]]) == [(True, False), (None, None), (None, None)]


@pytest.mark.parametrize(
    ("test", "valid"), [("$2::uuid = ANY($1)", str(uuid.UUID(int=1))), ("$2 = ANY($1::int[])", "2")]
)
def test_an_invalid_element_of_a_long_list_is_an_error(db, test, valid):
    with pytest.raises(dbapi.DataError, match="nonsense"):
        db.execute(f"SELECT {test}", [[valid] * 100 + ["nonsense"], valid])


def test_the_text_of_a_long_list_is_not_copied_for_each_row(db):
    """PostgreSQL's drivers send a list as text."""
    query = "SELECT count(*) FROM generate_series(1, 9000) g(i) WHERE i = ANY(?::bigint[])"
    even = "{" + ",".join(map(str, range(0, 20_000, 2))) + "}"
    assert rows(db, query, [even]) == [(4500,)]


def test_lists_branches_and_alternatives_may_be_many(db):
    db.execute("CREATE TABLE stock (id integer PRIMARY KEY, n integer)")
    db.execute("INSERT INTO stock SELECT i, 0 FROM generate_series(1, 100) g(i)")
    ids = range(51, 2051)

    branches = " ".join(f"WHEN stock.id = {i} THEN {i}" for i in ids)
    either = " OR ".join(f"(id = {i} AND n = 0)" for i in ids)
    update = f"UPDATE stock SET n = (CASE {branches} END)::integer WHERE {either}"
    assert db.execute(update).rowcount == 50

    pairs = ", ".join(f"({i}, {i})" for i in ids)
    assert rows(db, f"SELECT count(*) FROM stock WHERE (id, n) IN ({pairs})") == [(50,)]
    assert rows(db, "SELECT count(*) FROM stock WHERE n = ANY(?)", [list(ids)]) == [(50,)]
