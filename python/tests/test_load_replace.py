"""Loading into a topic that has records."""

import io
import sys
import time

import pyarrow as pa
import pytest
from one_off import rows as query

import wellhead
from wellhead.admin import AdminClient, NewTopic
from wellhead.notebook._live import opened


def rows(broker, name):
    found = query(broker, f'SELECT * FROM "{name}"')
    return sorted(tuple(row.values()) for row in found)


def failing_rows(error):
    yield {"s": "x"}
    raise error


def failing_table():
    """Fails after many rows."""
    batch = pa.record_batch({"s": ["x"] * 20_000})

    def batches():
        yield batch
        raise OSError("the disk is gone")

    return pa.RecordBatchReader.from_batches(batch.schema, batches())


def rejected_rows():
    """Without `strict`, the producer rejects the last one after the others were sent."""
    return [{"s": "x"}] * 20_000 + [{"s": "x" * 2_000_000}]


def test_a_failed_replacement_changes_nothing(broker, topic, tmp_path):
    path = tmp_path / "old.csv"
    path.write_text("n\n1\n2\n")
    wellhead.load(path, topic, broker, partitions=2)
    wrong_type = {"types": {"s": int}}
    for source, options, error, text in [
        (failing_table(), {}, ValueError, "the disk is gone"),
        (failing_rows(OSError("gone")), {}, ValueError, "gone"),
        (failing_rows(KeyboardInterrupt()), {}, KeyboardInterrupt, None),
        (io.StringIO("s,t\nx,1\ny,2\n"), wrong_type, ValueError, "line 2.*Nothing was loaded"),
        (io.StringIO("s,t\nx,1\n"), wrong_type | {"strict": False}, ValueError, "is unchanged"),
        (rejected_rows(), {}, ValueError, "row 20001.*Nothing was loaded"),
        (rejected_rows(), {"strict": False}, ValueError, "line 20001.*is unchanged"),
    ]:
        with pytest.raises(error, match=text):
            wellhead.load(source, topic, broker, replace=True, **options)
        assert rows(broker, topic) == [(1,), (2,)]
    with pytest.warns(UserWarning, match="already loaded"):
        wellhead.load(path, topic, broker)


def test_checkpoints_count_only_committed_rows(broker, topic, tmp_path):
    path, broken = tmp_path / "new.csv", tmp_path / "long.csv"
    path.write_text("n\n1\n2\n")
    broken.write_text(f"s,n\n{'x' * 2_000_000},1\n")
    wellhead.load([{"n": 0}], topic, broker)
    # This load stores an incomplete checkpoint, and then cannot send.
    with pytest.raises(wellhead.KafkaException, match="0 rows were loaded"):
        wellhead.load(path, topic, broker, transactional_id="never-initialized")
    with pytest.raises(ValueError, match="long.csv.*is unchanged"):
        wellhead.load([path, broken], topic, broker, replace=True, strict=False)
    assert wellhead.load(path, topic, broker).rows == 2
    wellhead.load(path, topic, broker, replace=True)
    path.write_text("n\n1\n2\n3\n")
    assert wellhead.load(path, topic, broker).rows == 1
    assert rows(broker, topic) == [(1,), (2,), (3,)]


def test_a_replacement_fences_one_that_crashed(broker, topic):
    wellhead.load([{"n": 1}], topic, broker)
    servers = {"bootstrap.servers": broker.bootstrap_servers}
    crashed = wellhead.Producer({**servers, "transactional.id": f"wellhead-load-{topic}"})
    crashed.init_transactions(30)
    crashed.begin_transaction()
    crashed.produce(topic, '{"n":2}')
    assert crashed.flush(30) == 0
    wellhead.load([{"n": 3}], topic, broker, replace=True)
    assert rows(broker, topic) == [(3,)]


def test_a_replacement_without_a_transaction(broker, topic):
    too_long = {"transaction.timeout.ms": 1_000_000}
    wellhead.load([{"s": "old"}], topic, broker)
    with pytest.raises(ValueError, match="may have both earlier and new records"):
        wellhead.load(rejected_rows(), topic, broker, too_long, replace=True, strict=False)
    assert ("old",) in rows(broker, topic)
    wellhead.load([{"s": "new"}], topic, broker, too_long, replace=True)
    assert rows(broker, topic) == [("new",)]


def test_stored_queries_follow_a_replacement(tmp_path):
    def replace(**values):
        source = [{"k": k, "n": n} for k, n in values.items()]
        return wellhead.load(source, "sales", broker, replace=True).notices

    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        replace(a=1, b=2)
        db.execute("""
            CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n FROM sales GROUP BY k;
            CREATE MATERIALIZED VIEW large AS SELECT k FROM sales WHERE n > 1;
            CREATE MATERIALIZED VIEW counts AS SELECT k, count(*) AS n FROM large GROUP BY k;
            SELECT count(*) FROM totals, counts""")
        assert "totals" in replace(c=1.5)[0]
    with wellhead.Broker(tmp_path) as broker:
        assert rows(broker, "totals") == [("c", 1.5)]
        assert rows(broker, "counts") == [("c", 1)]
        config = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "reader"}
        with wellhead.Consumer(config) as consumer:
            consumer.commit(offsets=[wellhead.TopicPartition("large", 0, 0)], asynchronous=False)
        with pytest.raises(ValueError, match=r"cannot replace .* read large \(reader\)"):
            replace(d=4)
        assert rows(broker, "sales") == [("c", 1.5)]


def test_repeated_replacements_leave_no_topics_behind(tmp_path):
    def topic_count():
        db.execute("SELECT count(*) FROM totals")
        with AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin:
            return len(admin.list_topics(timeout=30).topics)

    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        wellhead.load([{"k": "a", "n": 1}], "sales", broker)
        db.execute("CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) FROM sales GROUP BY k")
        before = topic_count()
        for n in (2, 3):
            wellhead.load([{"k": "a", "n": n}], "sales", broker, replace=True)
            assert topic_count() == before
    with wellhead.Broker(tmp_path) as broker:
        wellhead.load([{"k": "a", "n": 4}], "sales", broker, again=True)
        assert rows(broker, "totals") == [("a", 7)]


def test_a_compacted_topic_is_not_replaced(broker, topic):
    with AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin:
        compacted = NewTopic(topic, 1, config={"cleanup.policy": "compact"})
        admin.create_topics([compacted])[topic].result(30)
    with pytest.raises((ValueError, wellhead.KafkaException), match="that is not compacted"):
        wellhead.load([{"n": 1}], topic, broker, key="n", replace=True)


def test_results_of_queries_are_not_replaced(tmp_path):
    with wellhead.Broker(tmp_path) as broker, wellhead.connect(broker) as db:
        wellhead.load([{"n": 1}], "sales", broker)
        db.execute("CREATE MATERIALIZED VIEW large AS SELECT n FROM sales WHERE n > 0")
        with pytest.raises(ValueError, match="results of the stored query large"):
            wellhead.load([{"n": 2}], "large", broker, replace=True)
        assert rows(broker, "large") == [(1,)]


@pytest.mark.parametrize("is_recreated", [False, True])
def test_a_live_query_warns_of_a_replacement(broker, topic, is_recreated):
    wellhead.load([{"n": 1}], topic, broker)
    view = opened(f'SELECT sum(n) FROM "{topic}" EMIT CHANGES', broker, None)
    deadline = time.monotonic() + 60
    try:
        while not view.look(0.1):
            assert time.monotonic() < deadline
        assert not view.warnings
        if is_recreated:
            with AdminClient({"bootstrap.servers": broker.bootstrap_servers}) as admin:
                admin.delete_topics([topic])[topic].result(30)
        wellhead.load([{"n": 2}], topic, broker, replace=True)
        while not (view.look(0.1) and view.warnings):
            assert time.monotonic() < deadline
        assert f"records of {topic} were replaced" in view.warnings[0]
    finally:
        view.close()


def test_a_replacement_names_the_groups_that_read_the_topic(broker, topic, consumer, group):
    wellhead.load([{"n": 1}], topic, broker)
    consumer().commit(offsets=[wellhead.TopicPartition(topic, 0, 1)], asynchronous=False)
    (notice,) = wellhead.load([{"n": 1}], topic, broker, replace=True).notices
    assert group in notice and "reset()" in notice


def test_an_append_is_not_silent(broker, topic, caplog, monkeypatch):
    def warns(**options):
        caplog.clear()
        wellhead.load([{"n": 1}], topic, broker, **options)
        return "already had records" in caplog.text

    monkeypatch.delattr(sys, "ps1", raising=False)
    assert [warns(), warns(), warns()] == [False, True, False]
    monkeypatch.setattr(sys, "ps1", "", raising=False)
    assert [warns(), warns(again=True), warns(replace=True)] == [True, False, False]
