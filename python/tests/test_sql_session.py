"""Names, inferred schemas and parameters of connections and `wellhead.table`."""

import datetime
import json
from decimal import Decimal

import pytest
from one_off import rows, write

import wellhead
from wellhead import streams
from wellhead.admin import NewTopic

pandas = pytest.importorskip("pandas")


def test_late_records_widen_the_schema_or_fail_by_name(broker, topic):
    early, late = {"price": 10, "coupon": None}, {"price": 9.5, "coupon": "SAVE", "country": "NO"}
    write(broker, topic, [early] * 2000 + [late] + [early] * 2000)
    table = wellhead.table(topic, bootstrap=broker.bootstrap_servers)
    assert table.to_pylist()[2000] == late
    assert rows(broker, f'SELECT sum(price) FROM "{topic}"') == [{"sum": 40009.5}]
    write(broker, topic, [{"price": "free"}])
    with pytest.raises(Exception, match="offset 4001"):
        table.to_pylist()


def test_the_newest_records_of_a_large_topic_widen_its_schema(broker, topic):
    frame = pandas.DataFrame({"n": range(12_000), "text": "x" * 1000})
    wellhead.load(frame, topic, bootstrap=broker.bootstrap_servers)
    write(broker, topic, [{"n": 0.5}])
    assert wellhead.table(topic, bootstrap=broker.bootstrap_servers).schema["n"] == "float"


def test_a_frame_comes_back_with_its_types_and_index(broker, topic):
    frame = pandas.DataFrame({
        "id": [7, 9],
        "price": [Decimal("1.10"), Decimal("2.25")],
        "day": [datetime.date(2024, 3, 31)] * 2,
        "at": pandas.to_datetime(["2024-01-01"] * 2).tz_localize("Europe/Oslo").as_unit("ms"),
    }).set_index("id")
    wellhead.load(frame, topic, bootstrap=broker.bootstrap_servers)
    found = wellhead.table(topic, bootstrap=broker.bootstrap_servers).to_pandas()
    pandas.testing.assert_frame_equal(found.sort_index(), frame)


def test_stored_tables_and_views(tmp_path):
    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        db.execute(
            """CREATE STREAM orders (item text, n int) WITH (partitions = 1);
            CREATE MATERIALIZED VIEW totals AS SELECT item, sum(n) AS n FROM orders GROUP BY item;
            CREATE VIEW scaled AS SELECT n * $factor AS n FROM totals""",
            {"factor": 10},
        )
        for total in (1, 2):
            db.execute("INSERT INTO orders VALUES (?, ?)", ["it's", 1])
            assert rows(broker, "SELECT sum(n) AS n FROM totals") == [{"n": total}]
        assert wellhead.table("totals", bootstrap=broker).to_pylist() == [{"item": "it's", "n": 2}]
        assert len(wellhead.table("totals", {"n": int}, bootstrap=broker).to_pylist()) == 2
        assert wellhead.table("scaled", bootstrap=broker).to_pylist() == [{"n": 20}]
        assert db.execute("DESCRIBE scaled").fetchall() == [("n", "bigint")]


def test_a_key_in_two_partitions_has_one_latest_row(tmp_path):
    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        config = {"bootstrap.servers": broker.bootstrap_servers}
        with wellhead.AdminClient(config) as admin, wellhead.Producer(config) as producer:
            admin.create_topics([NewTopic("t", 2, config={"retention.ms": "-1"})])["t"].result()
            for n, (key, partition) in enumerate(zip("aabbcc", [0, 1, 1, 0, 0, 1]), 1):
                value = json.dumps({"n": n}) if n < 6 else None
                producer.produce("t", value, key, partition=partition, timestamp=n)
            assert producer.flush(60) == 0
        db.execute("CREATE TABLE t (k text PRIMARY KEY, n int)")
        expected = [{"k": "a", "n": 2}, {"k": "b", "n": 4}]
        lookups = [db.execute("SELECT * FROM t WHERE k = ?", [k]).to_pylist() for k in "abc"]
        assert lookups == [expected[:1], expected[1:], []]
        assert rows(broker, "SELECT * FROM t ORDER BY k") == expected
        assert wellhead.table("t", bootstrap=broker).to_pylist() == expected


@pytest.mark.parametrize("value", [
    None, True, -(2**63), 2**70, 0.1, float("inf"), "'; --\n", b"\0\xff", Decimal("-1.10"), [1, 2],
    datetime.date(2024, 3, 31), datetime.time(1, 2, 3), datetime.timedelta(days=-1, seconds=1.5),
    datetime.datetime(2024, 3, 31, 1, tzinfo=datetime.timezone.utc),
])
def test_a_parameter_keeps_its_value(broker, value):
    assert rows(broker, "SELECT ? AS x", [value]) == [{"x": value}]


def test_params_can_name_a_stream_of_an_application():
    app = streams.App("parameters")
    numbers = app.stream("numbers", {"n": int})
    app.sql("SELECT n FROM params", params=numbers).to("all")
    app.sql("SELECT n FROM numbers WHERE n > $least", {"least": 41}).to("large")
    assert "n > 41" in app.describe()
