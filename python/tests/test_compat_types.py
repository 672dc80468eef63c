"""With WELLHEAD_COMPAT=0.3, undeclared topics and files have the columns of that release."""

import datetime
import json
from decimal import Decimal

import pytest
from test_sql_session import rows, write

import wellhead
from wellhead._session import Session
from wellhead._topic_table import _Cluster
from wellhead._wellhead import _Script

pandas = pytest.importorskip("pandas")
MIDNIGHT = datetime.datetime(2024, 3, 1, tzinfo=datetime.timezone.utc)


@pytest.fixture(autouse=True)
def release_3(monkeypatch):
    monkeypatch.setenv("WELLHEAD_COMPAT", "0.3")


def table(broker, topic, **options):
    return wellhead.table(topic, bootstrap=broker.bootstrap_servers, **options)


def test_dates_are_timestamps_and_arrays_are_text(broker, topic, monkeypatch):
    write(broker, topic, [{"day": "2024-03-01", "tags": ["gift"]}])
    expected = [{"day": MIDNIGHT, "tags": '["gift"]'}]
    assert table(broker, topic).to_pylist() == expected
    assert rows(broker, f'SELECT * FROM "{topic.upper()}"') == expected

    monkeypatch.delenv("WELLHEAD_COMPAT")
    assert table(broker, topic).schema == {"day": "date", "tags": "list<string>"}


def test_a_record_that_does_not_fit_the_first_thousand_is_reported(broker, topic):
    write(broker, topic, [{"n": 1}] * 1000 + [{"n": "n/a"}])
    opened = table(broker, topic)
    assert opened.to_pylist() == [{"n": 1}] * 1000
    assert [(d.count, d.offset) for d in opened.dropped_records()] == [(1, 1000)]
    with pytest.raises(Exception, match="offset 1000"):
        rows(broker, f'SELECT n FROM "{topic}"', strict=True)


def test_a_loaded_frame_is_inferred_from_its_records(broker, topic):
    written = {
        "id": "a",
        "price": Decimal("1.10"),
        "text": "2024-03-01T00:00:00Z",
        "naive": MIDNIGHT.replace(tzinfo=None),
        "day": MIDNIGHT.date(),
        "blob": b"x",
        "cart": {"n": 1},
    }
    frame = pandas.DataFrame([written]).set_index("id")
    assert "day timestamp" in wellhead.load(frame, topic, broker.bootstrap_servers).sql
    times = dict.fromkeys(["text", "naive", "day"], MIDNIGHT)
    expected = {"id": "a", "price": 1.1, "blob": "eA==", "cart": '{"n":1}', **times}
    assert table(broker, topic).to_pandas().to_dict("records") == [expected]


def test_the_dates_of_a_file_are_timestamps(broker, tmp_path):
    (file := tmp_path / "days.csv").write_text("day,n\n2024-03-01,1\n")
    assert rows(broker, f"SELECT day FROM '{file}'") == [{"day": MIDNIGHT}]


def test_a_stored_declaration_hides_no_column_and_no_update(tmp_path):
    with wellhead.Broker(tmp_path) as broker, wellhead.QueryClient(broker) as queries:
        queries.execute("CREATE TABLE stock (item string KEY, n int) WITH (partitions = 1)")
        queries.execute("CREATE VIEW amounts AS SELECT n FROM stock")
        with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
            for n in (1, 2):
                producer.produce("stock", json.dumps({"n": n, "shelf": "A"}), key="tea")

        updates = [{"key": "tea", "n": n, "shelf": "A"} for n in (1, 2)]
        assert table(broker, "stock", latest=False).to_pylist() == updates
        assert table(broker, "stock", latest=True).to_pylist() == updates[1:]
        assert rows(broker, "SELECT * FROM stock ORDER BY n") == updates
        assert [row["column"] for row in rows(broker, "DESCRIBE stock")] == list(updates[0])
        assert table(broker, "amounts").to_pylist() == [{"n": 2}]


def test_cells_infer_each_time_until_the_notebook_declares_the_topic(broker):
    write(broker, "days", [{"day": "2024-03-01"}])
    declared = None
    for text, is_inferred in [
        ("SELECT * FROM days EMIT CHANGES", True),
        ("SELECT * FROM days EMIT CHANGES", True),
        ("CREATE STREAM days (day string)", False),
        ("SELECT * FROM days", False),
    ]:
        session = Session(_Cluster(broker.bootstrap_servers, {}), declared=declared)
        session.execute(_Script(text, "null"))
        assert ("days" in session.tables) == is_inferred
        declared = session.declared
