"""The same program started again in one process: a notebook's cell that is run twice goes on where
it was, whoever opened the broker."""

import json
import sys

import pytest

import wellhead
from wellhead.streams import App, count


def cell(broker, group, topic):
    app = App(group, broker, create_sources=True, commit_interval_ms=100)
    totals = app.stream(topic, schema={"who": str}).group_by("who").agg(n=count())
    app.start().wait_running(60)
    return app, totals


def counted(totals):
    return {r["who"]: r["n"] for r in totals.to_pylist()}


@pytest.fixture
def session(monkeypatch):
    monkeypatch.setattr(sys, "ps1", ">>> ", raising=False)


def test_a_cell_twice(session, broker, producer, topic, group, capsys):
    first, totals = cell(broker, group, topic)
    for who in "aab":
        producer.produce(topic, json.dumps({"who": who}))
    assert producer.flush(30) == 0
    first.catch_up(60)
    assert counted(totals) == {"a": 2, "b": 1}
    second, totals = cell(broker.bootstrap_servers, group, topic)
    assert (
        first.state == "stopped"
        and f"'{group}' was already running in this session" in capsys.readouterr().err
    )
    producer.produce(topic, json.dumps({"who": "a"}))
    assert producer.flush(30) == 0
    second.catch_up(60)
    assert counted(totals) == {"a": 3, "b": 1}
    other, _ = cell(broker, f"{group}-other", topic)
    assert second.state == "running" and not capsys.readouterr().err
    second.stop()
    other.stop()


def test_a_cell_with_an_edited_filter(session, broker, fill, topic, group, capsys):
    def run(condition, reset):
        app = App(group, broker)
        totals = app.stream(topic, {"who": str}).filter(condition).group_by("who").agg(n=count())
        if reset:
            app.reset()
        app.start().start().catch_up(60)
        return app, counted(totals)

    fill(topic, 2, value=lambda i: json.dumps({"who": "ab"[i]}))
    assert run("who = 'a'", False)[1] == run("who = 'b'", False)[1] == {"a": 1}
    assert "call reset() before start()" in capsys.readouterr().err
    app, totals = run("who = 'b'", True)
    app.stop()
    assert totals == {"b": 1}


def test_with_a_directory(session, group, topic, tmp_path):
    address = f"embedded://{tmp_path / 'data'}"
    first, _ = cell(address, group, topic)
    beside, _ = cell(address, f"{group}-beside", topic)
    # The first one opened the broker; it stays for as long as somebody uses it.
    second, totals = cell(address, group, topic)
    assert (first.state, beside.state, second.state) == ("stopped", "running", "running")
    with wellhead.Producer({"bootstrap.servers": second.bootstrap_servers}) as p:
        p.produce(topic, json.dumps({"who": "a"}))
    second.catch_up(60)
    assert counted(totals) == {"a": 1}
    second.stop()
    beside.stop()
    with wellhead.Broker(tmp_path / "data"):  # nobody has it any more
        pass
