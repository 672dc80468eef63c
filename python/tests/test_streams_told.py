"""Rows that are in no answer are told: by programs, test drivers and tables, with the first of each
kind."""

import json

import pytest

import wellhead
from wellhead.streams import App, DroppedRecords, TestDriver, count, tumble


def clicks(app, **more):
    schema = {"who": str, "at": "timestamp"}
    rows = app.stream("clicks", schema=schema, time="at", **more)
    return rows, rows.group_by("who").window(tumble("10s")).agg(n=count())


def kind(rows):
    return rows.kind, rows.source, rows.count


ROWS = [
    {"who": "a", "at": 1_000},
    b'{"who":',
    {"who": None, "at": 2_000},
    {"who": "a", "at": 60_000},
    {"who": "a", "at": 3_000},
    {"who": "b", "at": 4_000},
]


def test_a_driver_tells_each_kind_with_its_first():
    app = App("t")
    clicks(app)
    d = TestDriver(app)
    assert d.dropped_records() == [] and d.dropped_records(strict=True) == []
    d.pipe_all("clicks", ROWS)
    unreadable, skipped, late = d.dropped_records()
    assert isinstance(unreadable, DroppedRecords)
    assert kind(unreadable) == ("unreadable", "clicks", 1)
    assert (unreadable.partition, unreadable.offset) == (0, 1)
    assert kind(skipped) == ("skipped", "clicks", 1) and skipped.reason == "it has no key"
    assert kind(late) == ("late", "clicks", 2) and late.offset == 4
    assert str(late).startswith("2 rows of clicks were dropped as late; the first: ")
    with pytest.raises(wellhead.KafkaException, match="1 row of clicks was skipped") as e:
        d.dropped_records(strict=True)
    assert e.value.args[0].code() == wellhead.KafkaError._BAD_MSG


def test_what_a_program_reads_elsewhere_is_told_and_not_lost():
    app = App("t")
    rows, n = clicks(app)
    rows.dead_letters().to("dead")
    n.late().to("late")
    d = TestDriver(app)
    d.pipe_all("clicks", [ROWS[0], ROWS[1], ROWS[3], ROWS[4]])
    assert [(r.kind, r.count) for r in d.dropped_records(strict=True)] == [("dead_letter", 1), ("late_output", 1)]


PROGRAM = """
    import sys
    import wellhead
    from wellhead.streams import App
    with wellhead.Broker(sys.argv[1], listen="127.0.0.1:0") as broker:
        with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as p:
            for value in ('{"n": 1}', "many", "n/a"):
                p.produce("rows", value)
        app = App("reader", broker)
        app.stream("rows", schema={"n": int}).to("out")
        with app:
            app.wait_running()
            app.catch_up()
        print([(r.kind, r.source, r.count) for r in app.dropped_records()])
"""


def test_a_program_tells_it_on_stderr_and_when_it_has_ended(python, tmp_path):
    done = python(PROGRAM, tmp_path / "data")
    assert done.returncode == 0, done.stderr
    assert done.stdout == "[('unreadable', 'rows', 2)]\n"
    assert "reader: 2 rows of rows were dropped as invalid; the first: " in done.stderr


def test_a_table_tells_what_its_last_reading_left_out(broker, topic):
    pyarrow = pytest.importorskip("pyarrow")
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as p:
        for value in (json.dumps({"n": 1}), "many", json.dumps({"n": 2})):
            p.produce(topic, value, key="k")
    for latest in (False, True):
        rows = wellhead.table(topic, {"n": int}, bootstrap=broker, key="k", latest=latest)
        assert rows.dropped_records() == []
        assert pyarrow.table(rows)["n"].to_pylist() == ([2] if latest else [1, 2])
        (left_out,) = rows.select("n").dropped_records()
        assert kind(left_out) == ("unreadable", topic, 1) and left_out.offset == 1
        with pytest.raises(wellhead.KafkaException, match="dropped as invalid"):
            rows.dropped_records(strict=True)
