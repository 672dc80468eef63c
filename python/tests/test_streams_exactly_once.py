"""processing.guarantee=exactly_once_v2 against a broker. tests/interop kills processes."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import wellhead
import wellhead.streams as ws

TIMEOUT_S = 60
EXACTLY_ONCE = {"processing.guarantee": "exactly_once_v2"}
#: Only explicit commits end a transaction.
MANUAL = {**EXACTLY_ONCE, "commit.interval.ms": 300_000}


class Pipeline:
    """An application that copies and counts words."""

    def __init__(self, address: str, topic: str) -> None:
        self.address, self.topic = address, topic

    def sql(self, columns: str = "count(*) AS n") -> str:
        return f"""
            CREATE STREAM words (word string) WITH (topic = '{self.topic}');
            CREATE STREAM copied WITH (topic = '{self.topic}-copy') AS SELECT word FROM words;
            CREATE TABLE counts WITH (topic = '{self.topic}-counts') AS
                SELECT word, {columns} FROM words GROUP BY word;
        """

    def app(self, config: dict[str, Any], columns: str = "count(*) AS n") -> ws.App:
        app = ws.App(f"{self.topic}-app", self.address, config)
        app.sql(self.sql(columns))
        return app

    def write(self, word: str) -> None:
        with wellhead.Producer({"bootstrap.servers": self.address}) as producer:
            producer.produce(self.topic, json.dumps({"word": word}))
            assert producer.flush(TIMEOUT_S) == 0

    def read(self, sink: str, isolation: str = "read_committed", at_least: int = 0) -> list[Any]:
        config = {"bootstrap.servers": self.address, "group.id": self.topic}
        config |= {"isolation.level": isolation, "enable.partition.eof": "true"}
        with wellhead.Consumer({**config, "fetch.wait.max.ms": 10}) as consumer:
            consumer.assign([wellhead.TopicPartition(f"{self.topic}-{sink}", 0, 0)])
            rows = []
            while not (message := consumer.poll(TIMEOUT_S)).error() or len(rows) < at_least:
                if not message.error():
                    rows.append(json.loads(message.value()))
            return rows


@pytest.fixture
def pipeline(broker: wellhead.Broker, topic: str) -> Pipeline:
    pipeline = Pipeline(broker.bootstrap_servers, topic)
    pipeline.write("a")
    return pipeline


def test_output_is_visible_when_its_commit_returns(pipeline: Pipeline) -> None:
    with pipeline.app(MANUAL) as app:
        app.wait_running(TIMEOUT_S)
        pipeline.read("copy", "read_uncommitted", at_least=1)
        assert pipeline.read("copy") == []
        app.commit(TIMEOUT_S)
        assert pipeline.read("copy") == [{"word": "a"}]


def test_a_rebalance_aborts_nothing(pipeline: Pipeline) -> None:
    config = {**EXACTLY_ONCE, "transaction.timeout.ms": 600_000}
    with pipeline.app(config) as first:
        first.wait_running(TIMEOUT_S)
        pipeline.read("copy", "read_uncommitted", at_least=1)
        with pipeline.app(config) as second:
            second.wait_running(TIMEOUT_S)
            pipeline.write("b")
            first.catch_up(TIMEOUT_S)
            second.catch_up(TIMEOUT_S)
    assert pipeline.read("copy", "read_uncommitted") == [{"word": "a"}, {"word": "b"}]


def test_a_fenced_process_restores_its_state_and_continues(
    pipeline: Pipeline, tmp_path: Path
) -> None:
    with pipeline.app({**MANUAL, "state.dir": tmp_path}) as app:
        app.catch_up(TIMEOUT_S)
        pipeline.write("a")
        pipeline.read("counts", "read_uncommitted", at_least=2)
        (id_file,) = tmp_path.glob("*/producer-*")
        name = f"{app.application_id}-{id_file.name.split('-')[1]}"
        with wellhead.Producer(
            {"bootstrap.servers": pipeline.address, "transactional.id": name}
        ) as other:
            other.init_transactions(TIMEOUT_S)
        app.catch_up(TIMEOUT_S)
    assert [row["n"] for row in pipeline.read("counts", "read_uncommitted")] == [1, 2, 2]
    assert [row["n"] for row in pipeline.read("counts")] == [1, 2]
    assert not id_file.exists()


@pytest.mark.skipif(sys.platform != "linux", reason="dead members are found through /proc")
def test_a_restart_aborts_the_transaction_of_a_killed_process(pipeline: Pipeline) -> None:
    member = Path(__file__).parent / "differential" / "member.py"
    arguments = [f"{pipeline.topic}-app", pipeline.address, pipeline.sql(), json.dumps(MANUAL)]
    with subprocess.Popen([sys.executable, member, *arguments], stdin=subprocess.PIPE) as process:
        pipeline.read("copy", "read_uncommitted", at_least=1)
        process.kill()
    with pipeline.app(MANUAL) as app:
        app.catch_up(TIMEOUT_S)
    assert pipeline.read("copy") == [{"word": "a"}]


def test_state_survives_a_change_of_guarantee_a_migration_and_a_rebuild(pipeline: Pipeline) -> None:
    for config, columns, last in [
        ({}, "count(*) AS n", {"n": 2}),
        (EXACTLY_ONCE, "count(*) AS n", {"n": 3}),
        (EXACTLY_ONCE, "count(*) AS c", {"c": 4}),
        (EXACTLY_ONCE, "count(*) AS c, max(word) AS m", {"c": 5, "m": "a"}),
        ({}, "count(*) AS c, max(word) AS m", {"c": 6, "m": "a"}),
    ]:
        pipeline.write("a")
        with pipeline.app(config, columns) as app:
            app.catch_up(TIMEOUT_S)
        assert pipeline.read("counts")[-1] == {"word": "a", **last}
    assert len(pipeline.read("copy")) == 6


def test_a_record_that_is_too_large_is_a_dead_letter_until_its_replay(pipeline: Pipeline) -> None:
    pipeline.write("a" * 5000)
    with pipeline.app({**MANUAL, "message.max.bytes": 4000}) as app:
        app.catch_up(TIMEOUT_S)
        with pytest.raises(wellhead.KafkaException, match="message.max.bytes"):
            app.dropped_records(strict=True)
    assert len(pipeline.read("copy")) == 1
    with pipeline.app({**MANUAL, "dead.letter.replay": "1"}) as app:
        app.catch_up(TIMEOUT_S)
    assert len(pipeline.read("copy", at_least=2)) == 2
