"""What a program of streams refuses or tells at once: calls of its own functions, wrong properties, options that do not belong."""

import json
import time

import pytest

import wellhead
from wellhead.streams import App, TestDriver, count, tumble

ROW = {"word": str, "n": int}


def test_a_function_cannot_call_its_own_program(broker, producer, topic, group):
    app = App(group, broker.bootstrap_servers, create_sources=True, commit_interval_ms=100)
    rows = app.stream(topic, schema=ROW)
    counts = rows.group_by("word").agg(n=count())
    refused = []

    def look(frame):
        for call in (lambda: counts.get("a"), counts.frame, app.metrics, app.commit, app.catch_up, app.wait, app.wait_running, app.stop):
            with pytest.raises(wellhead.KafkaException, match="cannot call the application that is running it"):
                call()
            refused.append(call)

    rows.foreach(look)
    producer.produce(topic, json.dumps({"word": "a", "n": 1}))
    assert producer.flush(30) == 0
    with app:
        app.wait_running(60)
        app.catch_up(60)
        assert len(refused) == 8 and counts.get("a")["n"] == 1


@pytest.mark.parametrize(
    "properties, says",
    [({"commit.interval": 5}, "commit.interval.ms"), ({"fetch.min.bytes": "many"}, "fetch.min.bytes"), ({"bootstrap.servers": ""}, "bootstrap.servers")],
)
def test_a_wrong_property_is_told_by_start(group, properties, says):
    app = App(group, "localhost:1", properties)
    app.stream("in", schema=ROW).to("out")
    with pytest.raises(ValueError, match=says):
        app.start()


def test_a_topic_that_is_not_written_is_no_proof_that_nothing_came(caplog):
    app = App("alerts")
    app.stream("in", schema=ROW).filter("n > 10").to("alert")
    driver = TestDriver(app)
    driver.pipe("in", {"word": "a", "n": 50})
    with pytest.raises(KeyError, match="did you mean alert"):
        driver.read_all("alerts")
    assert len(driver.read_all("alert")) == 1 and driver.read("alert") is None
    # As in release 0.1.0, a test may assert that an unrelated topic stays empty.
    assert driver.read_all("dead-letters") == []
    deadline = time.monotonic() + 60
    while "reading dead-letters never returns a record" not in caplog.text:
        assert time.monotonic() < deadline, "the warning is missing"
        time.sleep(0.01)


def test_the_last_whole_minute_can_be_asked_for():
    app = App("minutes")
    counts = app.stream("in", schema=ROW).group_by("word").window(tumble("1m")).agg(n=count())
    driver = TestDriver(app)
    driver.pipe("in", {"word": "a"}, timestamp=0)
    driver.pipe("in", {"word": "a"}, timestamp=60_000)
    assert driver.get(counts, "a", 0)["n"] == 1
    driver.pipe("in", {"word": "a"}, timestamp=120_000)
    assert driver.get(counts, "a", 0)["n"] == 1
    driver.pipe("in", {"word": "a"}, timestamp=3 * 86_400_000)
    assert driver.get(counts, "a", 0) is None
