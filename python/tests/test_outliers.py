"""A rare value of another kind changes neither its column's type nor the number of rows."""

import datetime
import json

import pytest
from conftest import heard
from one_off import rows, write

import wellhead

pandas = pytest.importorskip("pandas")
AMOUNTS = [{"id": i, "amount": "tbd" if i == 1500 else i} for i in range(2000)]
TOTALS = "SELECT count(*) AS n, max(amount) AS top, sum(amount) AS total FROM {}"
EXPECTED = [{"n": 2000, "top": 1999, "total": 1997500}]


def table(broker, topic, *schema, **options):
    return wellhead.table(topic, *schema, bootstrap=broker.bootstrap_servers, **options)


def totals(broker, topic):
    return rows(broker, TOTALS.format(f'"{topic}"'))


def test_a_word_among_numbers(broker, topic, caplog):
    write(broker, topic, AMOUNTS)
    frame = table(broker, topic).to_pandas()
    assert (frame.id.count(), frame.amount.max(), frame.amount.sum()) == (2000, 1999, 1997500)
    heard(lambda: caplog.text, lambda log: 'another type, such as "tbd"' in log)
    with pytest.warns(wellhead.dbapi.Warning, match='"tbd", which are read as null'):
        assert totals(broker, topic) == EXPECTED

    assert table(broker, topic, {"amount": "json"}).to_pylist()[1500] == {"amount": '"tbd"'}
    with pytest.raises(Exception, match="offset 1500"):
        table(broker, topic, strict=True).to_pylist()
    strict = f"CREATE TEMP STREAM t (amount bigint) WITH (topic = '{topic}', strict = true)"
    with pytest.raises(wellhead.dbapi.DatabaseError, match="offset 1500"):
        rows(broker, f"{strict}; {TOTALS.format('t')}")


@pytest.mark.parametrize(
    ("usual", "outlier", "expected"),
    [
        (1.5, {"error": 1}, [None, 1.5]),
        (1.5, 2**63 - 1, [None, 1.5]),
        (2**60 + 1, False, [None, 2**60 + 1]),
        (7, 2**64, [None, 7]),
        (7, 0.5, [0.5, 7.0]),
        (True, "unknown", [None, True]),
        ("2024-03-01", "", [None, datetime.date(2024, 3, 1)]),
        ("Oslo", 404, ["404", "Oslo"]),
        ([1], "none", [None, [1]]),
        ([1], [2, "x"], [None, [1]]),
    ],
)
def test_each_type_survives_an_outlier_in_the_first_row(broker, topic, usual, outlier, expected):
    write(broker, topic, [{"x": outlier}] + [{"x": usual}] * 19)
    assert [row["x"] for row in table(broker, topic).to_pylist()[:2]] == expected


def test_frequent_words_make_the_column_json_with_a_warning(broker, topic, caplog):
    write(broker, topic, [{"x": 1}] * 198 + [{"x": "a"}] * 2)
    assert table(broker, topic).schema == {"x": "int"}
    write(broker, topic, [{"x": "a"}])
    assert table(broker, topic).schema == {"x": "json"}
    assert 'column "x" has values of several types' in caplog.text


def test_a_late_fraction_is_no_outlier(broker, topic):
    write(broker, topic, AMOUNTS)
    opened = table(broker, topic).select("amount")
    write(broker, topic, [{"amount": 0.5}])
    with pytest.raises(Exception, match="offset 2000"):
        opened.to_pylist()


def test_the_latest_rows_of_a_table(broker, producer, topic):
    for row in AMOUNTS:
        producer.produce(topic, json.dumps(row), key=str(row["id"]))
    assert producer.flush(60) == 0
    amounts = table(broker, topic, latest=True).to_pandas().amount
    assert [{"n": len(amounts), "top": amounts.max(), "total": amounts.sum()}] == EXPECTED


@pytest.mark.parametrize(("suffix", "padding"), [("csv", 1), ("json", 8000)])
def test_a_file_and_its_topic(broker, topic, tmp_path, suffix, padding):
    # A long padding keeps the outlier out of the topic's sample.
    frame, file = pandas.DataFrame(AMOUNTS).assign(pad="x" * padding), tmp_path / f"sales.{suffix}"
    file.write_text(
        frame.to_csv(index=False) if suffix == "csv" else frame.to_json(orient="records")
    )
    with pytest.raises(Exception, match='"amount": .*strict=false'):
        rows(broker, TOTALS.format(f"'{file}'"))
    with pytest.raises(ValueError, match='"amount": .*Nothing was loaded'):
        wellhead.load(file, topic, broker.bootstrap_servers)
    with pytest.warns(wellhead.dbapi.Warning, match='"tbd", and such values are read as null'):
        assert rows(broker, TOTALS.format(f"'{file}' WITH (strict = false)")) == EXPECTED
    with pytest.warns(UserWarning, match="amount"):
        wellhead.load(file, topic, broker.bootstrap_servers, strict=False)
    assert totals(broker, topic) == EXPECTED
    assert table(broker, topic, {"amount": "json"}).to_pylist()[1500] == {"amount": '"tbd"'}


@pytest.mark.parametrize(("is_loaded", "padding"), [(True, 0), (False, 0), (False, 8000)])
def test_an_outlier_between_two_loads(broker, topic, is_loaded, padding):
    def load(part):
        padded = [row | {"pad": "x" * padding} for row in part]
        wellhead.load(padded, topic, broker.bootstrap_servers, again=True, strict=False)

    load(AMOUNTS[:1500])
    if is_loaded:
        load([AMOUNTS[1500]])
    else:
        write(broker, topic, [AMOUNTS[1500]])
    load(AMOUNTS[1501:])
    assert totals(broker, topic) == EXPECTED


def test_a_column_that_was_loaded_as_json_stays_json(broker, topic):
    wellhead.load(AMOUNTS, topic, broker.bootstrap_servers, types={"amount": "json"})
    assert table(broker, topic).schema["amount"] == "json"


def test_a_stored_query_keeps_the_type_and_the_row(tmp_path):
    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        write(broker, "sales", AMOUNTS)
        db.execute("CREATE STREAM copied AS SELECT * FROM sales")
        assert totals(broker, "copied") == EXPECTED


def test_a_repeated_statement_keeps_a_column_that_was_json(tmp_path):
    script = """
        CREATE OR REPLACE STREAM copied AS SELECT * FROM sales;
        CREATE STREAM IF NOT EXISTS reasons (why jsonb) WITH (partitions = 1);
        CREATE OR REPLACE QUERY explained AS INSERT INTO reasons SELECT amount.why AS why FROM sales"""
    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        for amounts in ([1, {"why": "unknown"}], [1] * 200):
            write(broker, "sales", [{"amount": amount} for amount in amounts])
            db.execute(script)
        assert table(broker, "sales").schema == {"amount": "int"}
        assert table(broker, "copied").schema == {"amount": "json"}
