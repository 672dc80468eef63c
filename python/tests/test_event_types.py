"""Typed events: classes that come back, refused encodings, ids, and SQL by type."""

import collections
import contextlib
import dataclasses
import enum
import json
import sqlite3
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from ipaddress import IPv4Network
from pathlib import PurePosixPath
from typing import Annotated, Any, Literal, NamedTuple, NewType, NotRequired, TypedDict
from zoneinfo import ZoneInfo

import pandas
import pyarrow
import pydantic
import pytest
from pydantic import BaseModel, Field, SecretStr

import wellhead
from wellhead import ANY, NEW, EventStore, KafkaError, KafkaException, NewEvent, Version
from wellhead.error import ValueDeserializationError, ValueSerializationError

Color = enum.Enum("Color", {"RED": "red"})
Right = enum.Flag("Right", "READ WRITE")
AT = datetime(2026, 1, 2, 3, 4, 5, 6, timezone.utc)
VERSION = Version("v1.AAECAwQFBgcICQoLDA0ODwAAAAIAAAAHAAAAAAAAADIAAAADAAAACQAAAAAAAAApAAAABQiK8Ws")


@dataclass(frozen=True)
class Deposited:
    cents: int


@dataclass(frozen=True)
class Withdrawn:
    cents: int


class Moved(NamedTuple):
    to: str
    on: date


class Opened(BaseModel):
    owner: str = Field(alias="ownerName")
    limits: dict[int, Decimal] = {}
    tags: set[str] = set()


class Address(TypedDict):
    since: date
    floor: NotRequired[int]


class Vip(Opened):
    level: int


def holding(annotation: Any, value: Any) -> Any:
    return dataclasses.make_dataclass("Event", [("x", annotation)])(value)


def model(annotation: Any, value: Any, **options: Any) -> Any:
    cls = pydantic.create_model("Event", x=(annotation, Field(**options)))
    return cls(x=value)


@pytest.fixture
def store(broker: Any, topic: str) -> Iterator[EventStore]:
    with EventStore(topic, broker, types=[Deposited, Withdrawn, Moved, Opened]) as opened:
        yield opened


@pytest.fixture
def untyped(broker: Any, topic: str) -> Iterator[EventStore]:
    with EventStore(topic, broker) as opened:
        yield opened


def test_classes_come_back_and_are_cloud_events(store: EventStore, untyped: EventStore) -> None:
    opened = Opened(ownerName="ann", limits={7: Decimal("0.10")}, tags={"a"})
    events = [opened, Deposited(5), Withdrawn(5), Moved("bob", AT.date()), None]
    store.append("typed", events, expected=NEW)
    untyped.append("untyped", events, expected=NEW)
    assert store.read("typed").events == store.read("untyped").events == events
    assert untyped.read("typed").events[1:4] == [
        {"cents": 5},
        {"cents": 5},
        {"to": "bob", "on": "2026-01-02"},
    ]

    record = store.read("typed").records[1]
    assert record.type == "Deposited" and uuid.UUID(record.id).version == 4
    written = datetime(1970, 1, 1) + timedelta(milliseconds=record.timestamp)
    assert dict(record.headers) == {
        "ce_type": b"Deposited",
        "ce_id": str(record.id).encode(),
        "ce_source": f"/topics/{store.topic}".encode(),
        "ce_specversion": b"1.0",
        "ce_time": f"{written.isoformat(timespec='milliseconds')}Z".encode(),
        "content-type": b"application/json",
    }


def test_a_named_tuple_keeps_its_names(store: EventStore, untyped: EventStore) -> None:
    moved, fields = Moved("bob", AT.date()), {"to": "bob", "on": "2026-01-02"}
    untyped.append("k", [moved, {"all": [moved]}, holding(Moved, moved)], expected=NEW)
    assert untyped.read("k").events == [fields, {"all": [fields]}, {"x": fields}]

    untyped.append("release 0.5", [NewEvent(["bob", "2026-01-02"], type="Moved")], expected=NEW)
    assert store.read("release 0.5").events == [moved]


def test_a_row_or_a_frame_is_no_list_of_events(untyped: EventStore) -> None:
    frame = pandas.DataFrame({"x": [1.5], "y": [2.5]})
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.row_factory = sqlite3.Row
        selected = db.execute("SELECT 1 AS x, 2 AS y").fetchone()
    rows = [frame.iloc[0], next(frame.itertuples()), frame.to_records()[0], selected]
    for value in *rows, frame, pyarrow.table(frame), {"x": 1}.items():
        with pytest.raises(TypeError, match="expected a list of events"):
            untyped.append("k", value, expected=NEW)
    untyped.append("k", pandas.Series([{"x": 1}, {"x": 2}]), expected=NEW)
    assert untyped.read("k").events == [{"x": 1}, {"x": 2}]


def test_dicts_get_headers_only_on_request(untyped: EventStore) -> None:
    untyped.append("k", [{"n": 1}, NewEvent({"n": 2}, type="Counted")], expected=NEW)
    untyped.append("k", [Deposited(3)], expected=ANY, headers={"ce_type": "own"})
    plain, counted, own = untyped.read("k").records
    assert plain.headers == [] and (plain.type, plain.id) == (None, None)
    assert (counted.value, counted.type) == ({"n": 2}, "Counted")
    assert own.headers == [("ce_type", b"own")]


def test_a_stored_name_outlives_a_rename(store: EventStore, broker: Any) -> None:
    credited = dataclasses.make_dataclass("Credited", [("cents", int), ("note", str, "")])
    store.append("k", [Deposited(1)], expected=NEW)
    with EventStore(store.topic, broker, types={"v2": credited, "Deposited": credited}) as renamed:
        renamed.append("k", [credited(2)], expected=ANY)
        history = renamed.read("k")
    assert history.events == [credited(1), credited(2)]
    assert [record.type for record in history.records] == ["Deposited", "v2"]


@dataclass
class Computed:
    total: int = field(init=False, default=0)


def computed() -> Computed:
    event = Computed()
    event.total = 3
    return event


FAITHFUL = [
    holding(dict[int, Color], {7: Color.RED}),
    holding(Mapping[uuid.UUID, set[date]], {uuid.UUID(int=1): {AT.date(), date.min}}),
    holding(dict[tuple[int, str], bool], {(1, "a"): True}),
    holding(collections.Counter[str], collections.Counter("aab")),
    holding(tuple[bytes, timedelta, time], (b"\xff", timedelta(1, 2, 3), time(1, 2))),
    holding(frozenset[Deposited], frozenset({Deposited(1), Deposited(2)})),
    holding(Sequence[Moved | Deposited | None], [Deposited(1), None, Moved("a", AT.date())]),
    holding(datetime, AT),
    holding(Annotated[Decimal, "money"], Decimal("1.10")),
    holding(Literal["a", Color.RED], Color.RED),
    holding(NewType("Id", uuid.UUID), uuid.UUID(int=2)),
    holding(Right, Right.READ | Right.WRITE),
    holding(float, 1),
    holding(Address, {"since": AT.date()}),
    holding(list[Opened], [Opened(ownerName="ann", tags={"a", "b"})]),
    holding(PurePosixPath, PurePosixPath("a/b")),
    holding(IPv4Network, IPv4Network("192.0.2.0/24")),
    holding(Version, VERSION),
    holding(Any, {"a": [1, 2.5, None]}),
    computed(),
    collections.namedtuple("Pair", "a b")(1, "b"),
    model(int, 1, default=1, exclude=True),
    model(pydantic.HttpUrl, "https://example.org"),
    model(Annotated[SecretStr, pydantic.PlainSerializer(lambda s: s.get_secret_value())], "abc"),
    pydantic.RootModel[list[datetime]]([AT]),
    pydantic.dataclasses.dataclass(dataclasses.make_dataclass("Checked", [("x", set[int])]))({1}),
]


@pytest.mark.parametrize("event", FAITHFUL, ids=range(len(FAITHFUL)))
def test_round_trip(event: Any, broker: Any, topic: str) -> None:
    with EventStore(topic, broker, types=[type(event)]) as store:
        store.append("k", [event], expected=NEW)
        assert store.read("k").events == [event]


def test_annotations_may_name_what_is_defined_later(broker: Any, topic: str) -> None:
    class Reply(NamedTuple):
        author: Author
        to: Reply | None

    with EventStore(topic, broker, types=[Reply]) as store:
        with pytest.raises(ValueSerializationError, match="annotations of Reply: .*'Author'"):
            store.append("k", [Reply("ann", None)], expected=NEW)

        @dataclass
        class Author:
            name: str

        event = Reply(Author("bob"), Reply(Author("ann"), None))
        store.append("k", [event], expected=NEW)
        assert store.read("k").events == [event]


def test_a_time_zone_comes_back_as_its_offset(broker: Any, topic: str) -> None:
    repeated_hour = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
    event = holding(datetime, repeated_hour)
    with EventStore(topic, broker, types=[type(event)]) as store:
        store.append("k", [event], expected=NEW)
        assert store.read("k").events[0].x.isoformat() == "2026-10-25T02:30:00+01:00"


LOSSY = [
    (model(SecretStr, "hunter2"), r"Event\.x"),
    (model(list[pydantic.SecretBytes], [b"hunter2"]), r"Event\.x\[0\]"),
    (model(int, 2, default=1, exclude=True), r"Event\.x"),
    (model(int, 2, exclude=True), r"x: Field required|Event\.x would not be stored"),
    (model(Opened, Vip(ownerName="ann", level=1)), r"Event\.x"),
    (model(dict[Any, int], {7: 1}), r"Event\.x .*key"),
    (model(Any, float("inf")), r"Event\.x|Out of range"),
    (holding(dict[Any, int], {7: 1}), r"Event\.x .*key"),
    (holding(Any, [model(SecretStr, "hunter2")]), r"Event\.x\[0\]"),
    (holding(float, float("nan")), "Out of range"),
    (holding(Any, object()), "cannot represent object"),
]


@pytest.mark.parametrize("event, message", LOSSY, ids=range(len(LOSSY)))
def test_losses_are_refused(event: Any, message: str, untyped: EventStore, broker: Any) -> None:
    with EventStore(untyped.topic, broker, types=[type(event)]) as typed:
        for store in typed, untyped:
            with pytest.raises(ValueSerializationError, match=message) as refused:
                store.append("k", [event], expected=ANY)
            assert "hunter2" not in str(refused.value)
    assert untyped.read("k").events == []


def test_a_store_with_types_refuses_what_would_change(broker: Any, topic: str) -> None:
    for event, message in [
        (holding(Any, AT), "read back as str, not datetime"),
        (holding(Any, {1}), "read back as list, not set"),
        (holding(list[int], (1,)), "read back as list, not tuple"),
        (holding(Deposited | Withdrawn, Withdrawn(1)), "read back as Deposited, not Withdrawn"),
        (holding(int, "1"), r"Event\.x must be int"),
        (model(int, 1, serialization_alias="y"), "x: Field required"),
    ]:
        with EventStore(topic, broker, types=[type(event)]) as store:
            with pytest.raises(ValueSerializationError, match=message):
                store.append("k", [event], expected=ANY)


def test_a_store_without_types_refuses_only_losses(untyped: EventStore) -> None:
    events = [holding(Any, (AT,)), model(int, 1, serialization_alias="y"), {"at": VERSION}]
    untyped.append("k", events, expected=NEW)
    assert untyped.read("k").events == [{"x": [AT.isoformat()]}, {"y": 1}, {"at": str(VERSION)}]
    for lossy in {7: 1}, {"a": [{None: 1}]}, {"state": model(SecretStr, "hunter2")}:
        with pytest.raises(ValueSerializationError, match="has a key of type|is a secret"):
            untyped.append("k", [lossy], expected=ANY)


def test_bad_events_and_options(store: EventStore, untyped: EventStore, broker: Any) -> None:
    for single in Opened(ownerName="ann"), Moved("a", AT.date()), Deposited(1), NewEvent({}):
        with pytest.raises(TypeError, match="list of events"):
            untyped.append("k", single, expected=ANY)  # type: ignore[arg-type]
    for unlisted in {"cents": 1}, Vip(ownerName="ann", level=1):
        with pytest.raises(ValueSerializationError, match="not among the store's types"):
            store.append("k", [unlisted], expected=ANY)
    with pytest.raises(TypeError, match="type from its class"):
        store.append("k", [NewEvent(Deposited(1), type="Other")], expected=ANY)
    assert untyped.read("k").events == []

    twin = dataclasses.make_dataclass("Deposited", [])
    for options, error, message in [
        ({"types": Deposited}, TypeError, "list of classes"),
        ({"types": [Address]}, TypeError, "not a dataclass"),
        ({"types": [Deposited, twin]}, ValueError, "two classes are named Deposited"),
        ({"types": [Deposited], "format": "raw"}, ValueError, "needs the format 'json'"),
        ({"fallback": "skip"}, TypeError, "must be a function"),
    ]:
        with pytest.raises(error, match=message):
            EventStore(store.topic, broker, **options)


@pytest.mark.parametrize(
    "foreign, message",
    [
        (NewEvent(b'{"cents": 2}', type="Frozen"), "type 'Frozen' is not among"),
        (b'{"cents": 2}', "has no type"),
        (b"a line of text", "has no type"),
        (NewEvent(b"a line of text", type="Deposited"), "Expecting value"),
        (NewEvent(b'{"cents": "2"}', type="Deposited"), r"Deposited\.cents must be int"),
        (NewEvent(b"{}", type="Deposited"), "missing 1 required"),
        (NewEvent(b"[]", type="Opened"), "should be an object"),
    ],
)
def test_reading_past_a_foreign_record(
    foreign: Any, message: str, store: EventStore, broker: Any
) -> None:
    with EventStore(store.topic, broker, format="raw") as raw:
        raw.append("k", [foreign], expected=NEW)
    version = store.append("k", [Deposited(1)], expected=ANY)
    store.append("other", [Deposited(3)], expected=NEW)
    with pytest.raises(ValueDeserializationError, match=f"offset 0 .*{message}.* a fallback"):
        store.read("k")
    assert store.read("other").events == [Deposited(3)]
    with EventStore(store.topic, broker, types=[Deposited, Opened], fallback=lambda r: r) as past:
        (record, event), read_version = past.read("k")
    assert record.value == getattr(foreign, "value", foreign) and record.offset == 0
    assert (event, read_version) == (Deposited(1), version)


def test_a_fallback_converts_events_from_before_types(untyped: EventStore, broker: Any) -> None:
    untyped.append("k", [{"cents": 1}], expected=NEW)
    convert = lambda record: Deposited(**json.loads(record.value))
    with EventStore(untyped.topic, broker, types=[Deposited], fallback=convert) as store:
        assert store.read("k").events == [Deposited(1)]


def test_a_repeated_append_is_stored_once(store: EventStore) -> None:
    events = [NewEvent(Deposited(5), id=uuid.UUID(int=1)), Withdrawn(1)]
    first = store.append("k", events, expected=NEW)
    store.append("k", [Deposited(2)], expected=first)
    assert store.append("k", events, expected=NEW) == first
    with pytest.raises(KafkaException, match="already has an event with the id") as refused:
        store.append("k", [NewEvent(Withdrawn(5), id=uuid.UUID(int=1))], expected=NEW)
    assert refused.value.args[0] == KafkaError.DUPLICATE_RESOURCE
    with pytest.raises(wellhead.VersionConflict):
        store.append("k", [Deposited(2)], expected=first)
    assert store.read("k").events == [Deposited(5), Withdrawn(1), Deposited(2)]


def test_sql_selects_by_type(store: EventStore, untyped: EventStore, broker: Any) -> None:
    store.append("ann", [Deposited(5), Withdrawn(2), Deposited(10)], expected=NEW)
    untyped.append("bob", [{"cents": 100}], expected=NEW)
    name = store.topic.replace("-", "_")
    with wellhead.connect(broker) as db:
        db.execute(f"""
            CREATE STREAM {name} (account text KEY, cents bigint) WITH (topic = '{store.topic}');
            CREATE MATERIALIZED VIEW {name}_deposits AS
              SELECT account, sum(cents) AS cents FROM {name}
              WHERE _headers->>'ce_type' = 'Deposited' GROUP BY account
        """)

        def rows(query: str) -> list[Any]:
            return db.execute(query.replace("EVENTS", name)).fetchall()

        deposits = "_headers->>'ce_type' = 'Deposited'"
        assert rows("SELECT * FROM EVENTS_deposits") == [("ann", 15)]
        assert rows(f"SELECT sum(cents) FROM EVENTS WHERE {deposits}") == [(15,)]
        assert rows(f"SELECT sum(cents) FROM EVENTS WHERE account = 'ann' AND {deposits}") == [
            (15,)
        ]
        assert rows(f"SELECT sum(cents) FROM (SELECT * FROM EVENTS) WHERE {deposits}") == [(15,)]
        assert rows("SELECT cents FROM EVENTS WHERE _headers IS NULL") == [(100,)]
        by_type = "SELECT _headers->>'ce_type', count(*) FROM EVENTS GROUP BY 1 ORDER BY 2, 1"
        assert rows(by_type) == [("Withdrawn", 1), (None, 1), ("Deposited", 2)]
        joined = "SELECT count(*) FROM EVENTS a JOIN EVENTS b ON a.account = b.account WHERE "
        assert rows(f"{joined} b.{deposits}") == [(6,)]
        with pytest.raises(wellhead.dbapi.ProgrammingError, match="qualify it"):
            rows(joined + deposits)
