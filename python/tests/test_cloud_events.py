"""CloudEvents in both modes of the Kafka and HTTP bindings, in event stores and in SQL."""

import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

import wellhead
from wellhead import ANY, NEW, EventStore
from wellhead.streams import App

STRUCTURED = {"content-type": "application/cloudevents+json; charset=UTF-8"}


@dataclass
class Deposited:
    cents: int


@dataclass
class Withdrawn:
    cents: int


@dataclass
class Closed:
    pass


def envelope(type: str, **members: Any) -> str:
    return json.dumps({"specversion": "1.0", "id": "e", "source": "/bank", "type": type, **members})


@pytest.fixture
def store(broker: Any, topic: str, producer: Any) -> Iterator[EventStore]:
    """One event in binary mode, and three in structured mode."""
    with EventStore(topic, broker, types=[Deposited, Withdrawn, Closed]) as opened:
        opened.append("ann", [Deposited(5)], expected=NEW)
        for value in [
            envelope("Deposited", data={"cents": 9}, attempt=2),
            envelope("Withdrawn", data_base64="eyJjZW50cyI6IDN9"),
            envelope("Closed"),
        ]:
            producer.produce(topic, value, "ann", headers=STRUCTURED)
        assert producer.flush(30) == 0
        yield opened


def test_a_store_reads_a_structured_event_as_a_binary_one(store: EventStore) -> None:
    history = store.read("ann")
    assert history.events == [Deposited(5), Deposited(9), Withdrawn(3), Closed()]
    assert dict(history.records[1].headers) == {
        "ce_specversion": b"1.0",
        "ce_id": b"e",
        "ce_source": b"/bank",
        "ce_type": b"Deposited",
        "ce_attempt": b"2",
        "content-type": b"application/json",
    }
    with store.follow("ann") as follower:
        assert [next(follower).record.value for _ in range(4)] == history.events
    store.append("ann", [Deposited(1)], expected=history.version)


def test_data_keeps_its_digits_and_its_content_type(broker: Any, topic: str) -> None:
    exact = envelope("Priced")[:-1] + ', "data": [0.10, 123456789012345678901234567890] }'
    text = envelope("Noted", datacontenttype="text/plain", data="a\n")
    with EventStore(topic, broker, format="text") as store:
        version = store.append("k", [exact, "no envelope", text], expected=NEW, headers=STRUCTURED)
        store.append("plain", [text], expected=NEW)
        events = ["[0.10, 123456789012345678901234567890]", "no envelope", "a\n"]
        assert store.read("k") == (events, version)
        assert store.read("plain").events == [text]


@pytest.mark.parametrize(
    "time", ["1970-01-01T00:00:00.001", "2000-12-31T23:59:59.999", "2023-03-01T00:00:00.000"]
)
def test_an_event_has_its_timestamp_as_ce_time(broker: Any, topic: str, time: str) -> None:
    with EventStore(topic, broker) as store:
        at = datetime.fromisoformat(time).replace(tzinfo=UTC)
        store.append("k", [Closed()], expected=ANY, timestamp=at)
        store.append("k", [Closed()], expected=ANY, headers={"ce_time": "own"})
        records = store.read("k").records
    times = [[value for name, value in r.headers if name == "ce_time"] for r in records]
    assert times == [[f"{time}Z".encode()], [b"own"]]


def test_sql_reads_the_data_and_the_type_of_both_modes(store: EventStore, broker: Any) -> None:
    name = store.topic.replace("-", "_")
    signed = "CASE _headers->>'ce_type' WHEN 'Withdrawn' THEN -cents ELSE cents END"
    query = f"SELECT account, sum({signed}) AS balance FROM {name} GROUP BY account"
    with wellhead.connect(broker) as db:
        db.execute(f"""
            CREATE STREAM {name} (account text KEY, id bigint, cents bigint)
              WITH (topic = '{store.topic}', strict = true);
            CREATE MATERIALIZED VIEW {name}_balances AS {query}""")
        assert db.execute(f"SELECT * FROM {name}_balances").fetchall() == [("ann", 11)]
        assert db.execute(query).fetchall() == [("ann", 11)]
        with pytest.warns(Warning, match='column "id" is in none of the records'):
            assert db.execute(f"SELECT count(id) FROM {name}").fetchall() == [(0,)]


def test_a_source_that_declares_the_envelope_reads_it(store: EventStore, broker: Any) -> None:
    def rows(schema: dict[str, type]) -> list[tuple[Any, ...]]:
        table = wellhead.table(store.topic, schema=schema, bootstrap=broker)
        return [tuple(row[name] for name in schema) for row in table.to_pylist()]

    assert rows({"type": str, "subject": str})[1] == ("Deposited", None)
    assert rows({"type": str, "data.cents": int})[1] == ("Deposited", 9)
    assert rows({"specversion": str, "cents": int})[:3] == [(None, 5), ("1.0", 9), ("1.0", 3)]


def test_a_program_passes_on_the_headers_of_binary_mode(store: EventStore, broker: Any) -> None:
    app = App(f"{store.topic}-app", broker)
    events = app.stream(store.topic, {"cents": int}, key="account", strict=True)
    events.filter("cents > 4").to(f"{store.topic}-large")
    with app:
        app.catch_up(60)
    with EventStore(f"{store.topic}-large", broker, types=[Deposited]) as large:
        assert large.read("ann").events == [Deposited(5), Deposited(9)]


def test_ingest_translates_the_http_binding(tmp_path: Path) -> None:
    config = {"wellhead.ingest.listeners": "127.0.0.1:0"}
    with (
        wellhead.Broker(tmp_path / "data", config=config) as broker,
        EventStore("accounts", broker, types=[Deposited]) as store,
    ):

        def post(body: str, headers: dict[str, str], key: str) -> None:
            url = f"{broker.ingest_url}/topics/accounts?key={key}"
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            opener.open(urllib.request.Request(url, body.encode(), headers)).close()

        binary = {"Content-Type": "application/json", "Ce-Type": "Deposited", "ce-id": "e%201"}
        post('{"account": "ann", "cents": 1}', {**binary, "ce-subject": '"a \\"b\\""'}, "account")
        one = envelope("Deposited", subject="ann", data={"cents": 2})
        post(one, STRUCTURED, "subject")
        post(f"[{one}, {one}]", {"Content-Type": "application/cloudevents-batch+json"}, "subject")
        for body in '[{"account": "ann"}]', '{"account": "ann"} {"account": "ann"}':
            with pytest.raises(urllib.error.HTTPError, match="400") as refused:
                post(body, binary, "account")
            with refused.value:
                assert b"must be one JSON object" in refused.value.read()

        history = store.read("ann")
    assert history.events == [Deposited(1), *[Deposited(2)] * 3]
    assert dict(history.records[0].headers) == {
        "ce_type": b"Deposited",
        "ce_id": b"e 1",
        "ce_subject": b'a "b"',
        "content-type": b"application/json",
    }
