"""Which JSON member a column reads, what an omitted field is, and which columns a sink writes."""

import dataclasses
import math
import uuid
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any, NamedTuple

import pydantic
import pytest

import wellhead
from wellhead.streams import App, TestDriver, Type, col, functions as F, timestamp_units


def read(schema: Any, records: list[Any], **options: Any) -> list[Any]:
    app = App("fields")
    app.stream("in", schema, **options).to("out")
    driver = TestDriver(app)
    for record in records:
        driver.pipe("in", record)
    return driver.values("out")


def test_a_column_reads_another_spelling_unless_the_record_has_its_own() -> None:
    records = [
        {"TotalCents": 1},
        {"totalCents": 2, "total_cents": 3},
        {"total_cents": 4, "TOTALCENTS": 5},
    ]
    for name in "total_cents", "totalcents":
        assert read({name: int}, records[:1] * 3) == [{name: 1}] * 3
    expected = [{"total_cents": n} for n in (1, 3, 4)]
    assert read({"total_cents": int}, records * 2) == expected * 2
    assert read({"l": Type.list_of({"total_cents": int})}, [{"L": records}]) == [{"l": expected}]


def test_distinct_names_stay_distinct(broker: Any, producer: Any, topic: str) -> None:
    assert read({"id": int, "x_11": int}, [{"_id": 1, "x_1_1": 2}]) == [{"id": None, "x_11": None}]
    schema = {"p": int, "P": int}
    assert read(schema, [{"P": 1}]) == [{"p": None, "P": 1}]
    assert read({"s": schema}, [{"s": {"P": 1}}]) == [{"s": {"p": None, "P": 1}}]

    producer.produce(topic, '{"P": 1}')
    assert producer.flush(30) == 0
    with wellhead.connect(broker) as db:
        db.execute(f'CREATE STREAM "{topic}" ("p" bigint, "P" bigint)')
        with pytest.warns(Warning, match='column "p" is in none of the records'):
            assert db.execute(f'SELECT "p" FROM "{topic}"').fetchall() == [(None,)]


@pytest.mark.parametrize(
    "decorate, base",
    [
        (dataclasses.dataclass, object),
        (pydantic.dataclasses.dataclass, object),
        (lambda cls: cls, pydantic.BaseModel),
        (lambda cls: cls, NamedTuple),
    ],
)
def test_an_omitted_field_has_its_default(decorate: Any, base: Any, caplog: Any) -> None:
    @decorate
    class Order(base):
        item: str
        qty: int = 1
        gift: bool = False
        note: str | None = None

    records = [{"item": "a"}, {"item": "b", "qty": None, "Gift": True, "note": "n"}]
    assert read(Order, records) == [
        {"item": "a", "qty": 1, "gift": False, "note": None},
        {"item": "b", "qty": None, "gift": True, "note": "n"},
    ]
    assert caplog.messages == []


@dataclasses.dataclass
class Line:
    qty: int = 1
    tags: list[str] = dataclasses.field(default_factory=lambda: ["new"])


class Basket(pydantic.BaseModel):
    first: Line = pydantic.Field(default_factory=Line)
    last: Line | None = None
    lines: list[Line] = pydantic.Field(default_factory=list, alias="items")
    by_shop: dict[str, Line] = {}
    fee: Decimal = pydantic.Field(Decimal("0.5"), decimal_places=1)
    day: date = date(1970, 1, 2)


def test_defaults_apply_at_any_depth() -> None:
    line, others = {"qty": 1, "tags": ["new"]}, {"by_shop": {}, "fee": 0.5, "day": 86_400_000}
    assert read(Basket, [{}, {"last": {"qty": 2}, "items": [{}, None]}]) == [
        {"first": line, "last": None, "items": [], **others},
        {"first": line, "last": {**line, "qty": 2}, "items": [line, None], **others},
    ]
    assert read({"m": Type.map_of(str, Line)}, [{"m": {"a": {}}}]) == [{"m": {"a": line}}]
    seconds = timestamp_units({"day": "s"})
    assert read(Basket, [{}], format=seconds)[0]["day"] == 86_400_000


def test_a_tombstone_and_an_unreadable_record_have_no_defaults() -> None:
    app = App("fields")
    lines = app.table("in", Line, key="id")
    driver = TestDriver(app)
    for key, value in [("a", {}), ("b", {}), ("b", None), ("c", b"{"), ("d", {"tags": 1})]:
        driver.pipe("in", value, key=key)
    assert [(row["id"], row["qty"]) for row in driver.table(lines).to_pylist()] == [("a", 1)]


def test_a_one_off_read_has_the_defaults(broker: Any, producer: Any, topic: str) -> None:
    producer.produce(topic, "{}")
    assert producer.flush(30) == 0
    assert wellhead.table(topic, schema=Line, bootstrap=broker).to_pylist() == [
        {"qty": 1, "tags": ["new"]}
    ]


def test_an_application_keeps_its_state_when_its_source_gains_defaults(
    broker: Any, producer: Any, topic: str
) -> None:
    def total_after(record: str, schema: Any) -> Any:
        producer.produce(topic, record, "k")
        assert producer.flush(30) == 0
        app = App(f"{topic}-app", broker, {"state.rebuild": "never"})
        totals = app.stream(topic, schema, key="k").group_by("k").agg(total=F.sum("qty"))
        with app:
            app.catch_up(60)
            return totals.get("k")["total"]

    assert total_after('{"qty": 5}', {"qty": int, "tags": list[str]}) == 5
    assert total_after("{}", Line) == 6


def test_a_default_that_the_engine_cannot_apply_is_reported(topic: str, caplog: Any) -> None:
    @dataclasses.dataclass
    class Visit:
        id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)
        at: datetime = dataclasses.field(default_factory=lambda: datetime.now(UTC))
        limit: float = math.inf

    App("fields").stream(topic, Visit)
    (warning,) = caplog.messages
    assert "the default of id, at, limit is no constant" in warning
    with pytest.raises(ValueError, match='cannot use the default "many" of "n"'):
        read(dataclasses.make_dataclass("Wrong", [("n", int, "many")]), [{}])


def test_a_sink_writes_the_users_underscore_columns() -> None:
    app = App("fields")
    documents = app.stream("in", {"_id": str, "_rev": str, "n": int}, key="_id")
    documents.with_columns(_twice=col("n") * 2, _headers="cast('{}' as json)").to("out")
    documents.select("_rev").to("revisions")
    documents.group_by("_rev").agg(_n=F.count()).to("counts")
    driver = TestDriver(app)
    driver.pipe("in", {"_rev": "1-a", "n": 1}, key="d")
    assert driver.values("out") == [{"_id": "d", "_rev": "1-a", "n": 1, "_twice": 2}]
    assert driver.values("revisions") == [{"_id": "d", "_rev": "1-a"}]
    assert driver.values("counts") == [{"_rev": "1-a", "_n": 1}]


@pytest.mark.parametrize("format", ["json", "csv"])
def test_a_view_has_the_users_underscore_columns(broker: Any, topic: str, format: str) -> None:
    name = topic.replace("-", "_")
    with wellhead.connect(broker) as db:
        db.execute(f"""
            CREATE TABLE {name} (_id text PRIMARY KEY, _rev text, n bigint);
            INSERT INTO {name} VALUES ('d', '1-a', 1);
            CREATE MATERIALIZED VIEW {name}_copy WITH (format = '{format}') AS
              SELECT *, n + 1 AS _next FROM {name} WHERE n > 0""")
        assert db.execute(f"SELECT * FROM {name}_copy").fetchall() == [("d", "1-a", 1, 2)]
