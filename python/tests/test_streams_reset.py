"""`App.reset`, and the commands `wellhead streams list | describe | reset`."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Tuple

import pytest

import wellhead
import wellhead.streams as ws


def counter(bootstrap: str, name: str, topic: str, state: Path) -> Tuple[ws.App, ws.Table]:
    app = ws.App(name, bootstrap, state_dir=state)
    counts = app.stream(topic, schema={"word": str}).group_by("word").agg(n=ws.count(), name="n")
    counts.to(f"{topic}-out")
    return app, counts


def send(producer: wellhead.Producer, topic: str, count: int) -> None:
    for _ in range(count):
        producer.produce(topic, json.dumps({"word": "a"}))
    assert producer.flush(30) == 0


def test_reset_moves_offsets_and_state_together(
    broker: wellhead.Broker, producer: wellhead.Producer, topic: str, group: str, tmp_path: Path
) -> None:
    send(producer, topic, 10)
    app, counts = counter(broker.bootstrap_servers, group, topic, tmp_path)
    assert app.reset() == []
    for _ in range(2):
        with app:
            app.wait_running().catch_up()
            assert app.metrics()["records_in"] == 10
            assert counts.get("a")["n"] == 10
            with pytest.raises(RuntimeError, match="stop"):
                app.reset()
            with pytest.raises(wellhead.KafkaException, match=group):
                ws.App(group, broker.bootstrap_servers).reset()
        assert f"{group}-n-changelog" in app.reset()


def test_the_commands(
    broker: wellhead.Broker, producer: wellhead.Producer, topic: str, group: str, tmp_path: Path
) -> None:
    def streams(*args: str, status: int = 0) -> str:
        command = [sys.executable, "-m", "wellhead", "-b", broker.bootstrap_servers, "streams"]
        done = subprocess.run([*command, *args], capture_output=True, text=True, check=False)
        assert done.returncode == status, done.stderr
        return done.stderr if status else done.stdout

    send(producer, topic, 3)
    # The name of one application begins with that of the other.
    for name in (f"{group}-eu", group):
        with counter(broker.bootstrap_servers, name, topic, tmp_path)[0] as app:
            app.wait_running().catch_up()
            assert "is running" in streams("reset", name, status=1)
    send(producer, topic, 2)
    listed = json.loads(streams("list", "--json"))
    assert {"application": group, "members": 0, "stores": 1, "lag": 2} in listed
    assert "aggregate by (word string): n = count(*)" in streams("describe", group)
    (store,) = json.loads(streams("describe", group, "--json"))["stores"]
    assert f'Did you mean "{group}"?' in streams("reset", f"{group}x", status=1)

    assert store["changelog"] in json.loads(streams("reset", group, "--json"))["deleted_topics"]
    names = streams("list").split()
    assert group not in names and f"{group}-eu" in names
    topics = set(producer.list_topics(timeout=30).topics)
    assert {topic, f"{topic}-out", f"{group}-eu-n-changelog"} <= topics
    assert store["changelog"] not in topics
