"""Dataclasses, pydantic models, TypedDicts and NamedTuples as schemas."""

import dataclasses
import enum
from datetime import date, datetime, timezone
from decimal import Decimal
from ipaddress import IPv4Address
from pathlib import Path
from typing import (
    Annotated,
    Any,
    ClassVar,
    Literal,
    NamedTuple,
    NewType,
    NotRequired,
    Optional,
    TypeAliasType,
    TypedDict,
)
from uuid import UUID

import pyarrow
import pydantic
import pytest

import wellhead
from wellhead.streams import App, Frame, TestDriver, Type, col

AT, ID = datetime(2024, 1, 2, tzinfo=timezone.utc), UUID(int=7)
Status = enum.Enum("Status", {"PAID": "paid"})


@dataclasses.dataclass
class Line:
    sku: "UUID"
    at: Optional[datetime]
    unit: ClassVar[str] = "kg"


FIELDS = dict(id=UUID, at=datetime, price=Decimal, status=Status, note=str | None, lines=list[Line])
VALUES = dict(zip(FIELDS, [ID, AT, Decimal("9.5"), Status.PAID, None, [Line(ID, AT)]]))
ROW = {**VALUES, "id": str(ID), "status": "paid", "lines": [{"sku": str(ID), "at": AT}]}
Model = pydantic.create_model("Model", **FIELDS)
CLASSES = [
    dataclasses.make_dataclass("Data", FIELDS.items()),
    Model,
    TypedDict("Typed", FIELDS),
    NamedTuple("Named", list(FIELDS.items())),
]


def schema_of(cls: Any) -> dict[str, str]:
    return App("a").stream("in", cls).schema


@pytest.mark.parametrize("cls", CLASSES)
def test_round_trip(cls: Any) -> None:
    app, order = App("orders"), cls(**VALUES)
    columns = {name: [value] for name, value in VALUES.items()}
    source = app.stream("in", cls, key="k", strict=True).filter(col("status") == Status.PAID)
    mapped = source.map_batches(lambda _: [order], cls)
    processed = source.process(lambda *_: columns, cls)
    tables = [rows.select_key("id").to_table() for rows in (source, mapped, processed)]
    driver = TestDriver(app)
    driver.pipe("in", order, key="k", timestamp=AT)
    for table in tables:
        assert driver.get(table, ID) == {**ROW, "_timestamp": AT}
    assert Frame.from_dict(columns, cls).to_pylist() == [ROW]
    assert app.table("t", cls, key=Line).key == ["sku", "at"]
    assert app.global_table("g", cls, key="id").columns == list(FIELDS)


def test_pydantic_json_is_read_back(broker: Any, topic: str) -> None:
    with wellhead.EventStore(topic, broker) as store:
        store.append("k", [Model(**VALUES)], expected=wellhead.NEW)
    table = wellhead.table(topic, Model, bootstrap=broker, strict=True)
    (row,) = pyarrow.table(table).drop_columns("lines").to_pylist()
    assert Model(**row, lines=VALUES["lines"]) == Model(**VALUES)


@pytest.mark.parametrize("cls", CLASSES)
def test_load(cls: Any, broker: Any, topic: str) -> None:
    wellhead.load([cls(**VALUES)], topic, types=cls, bootstrap=broker, strict=True)
    (row,) = pyarrow.table(wellhead.table(topic, bootstrap=broker)).to_pylist()
    assert row.pop("lines")[0]["sku"] == str(ID)
    assert {**row, "lines": ROW["lines"]} == ROW and isinstance(row["price"], Decimal)


def test_columns_match_the_json_that_pydantic_writes() -> None:
    @pydantic.dataclasses.dataclass
    class Sender:
        user_id: int = pydantic.Field(alias="userId")

    class Mail(pydantic.BaseModel):
        sender: Sender
        size_bytes: int = pydantic.Field(serialization_alias="size")
        tags: pydantic.RootModel[list[str]]
        extra: pydantic.Json
        relay: IPv4Address
        template: Path

    common = dict(sender={"userId": 1}, tags=["a"], relay="192.0.2.1", template="a/b")
    mail, app = Mail(**common, size_bytes=2, extra='{"a": 1}'), App("mail")
    source = app.stream("in", pydantic.RootModel[Mail], strict=True)
    source.to("read")
    source.map_batches(lambda _: [mail], Mail).to("returned")
    driver = TestDriver(app)
    driver.pipe("in", mail)
    driver.pipe("in", mail.model_dump_json(by_alias=True).encode())
    rows = [{**common, "size": 2, "extra": {"a": 1}}] * 2
    assert driver.values("read") == driver.values("returned") == rows


def test_a_column_has_a_name_that_pydantic_reads() -> None:
    class Renamed(pydantic.BaseModel):
        a: int = pydantic.Field(validation_alias=pydantic.AliasChoices("new", "old"))
        b: int = pydantic.Field(validation_alias=pydantic.AliasChoices("B", "b"))

    assert list(schema_of(Renamed)) == ["new", "b"]


def test_annotations() -> None:
    class Node(pydantic.BaseModel):
        user_id: int = pydantic.Field(alias="userId")
        price: Decimal = pydantic.Field(max_digits=10, decimal_places=2)
        seen: pydantic.AwareDatetime
        url: pydantic.HttpUrl
        children: list["Node"]

    assert schema_of(Node) == dict(
        userId="int", price="decimal(10,2)", seen="timestamp", url="string", children="list<json>"
    )
    for annotation, expected in [
        (NotRequired[date], "timestamp"),
        (Annotated[Decimal, Type("decimal(5,1)")], "decimal(5,1)"),
        (Annotated[int, "a comment"], "int"),
        (Literal["a", None], "string"),
        (enum.IntEnum("Level", "LOW"), "int"),
        (NewType("Id", int), "int"),
        (int | float, "float"),
        (int | str, "json"),
        (tuple[int, ...], "list<int>"),
        (set[str], "list<string>"),
        (dict[str, Line], "json"),
    ]:
        assert schema_of(TypedDict("T", {"c": annotation})) == {"c": expected}


@pytest.mark.parametrize("kind", ["dataclass", "NamedTuple", "TypedDict"])
def test_annotations_may_name_what_is_defined_later(kind: str) -> None:
    @dataclasses.dataclass
    class AsDataclass:
        item: Item
        parent: AsDataclass | None

    class AsTuple(NamedTuple):
        item: Item
        parent: AsTuple | None

    class AsDict(TypedDict):
        item: Item
        parent: NotRequired[AsDict]

    cls = {"dataclass": AsDataclass, "NamedTuple": AsTuple, "TypedDict": AsDict}[kind]
    with pytest.raises(TypeError, match=f"annotations of {cls.__name__}: .*'Item'"):
        schema_of(cls)

    @dataclasses.dataclass
    class Item:
        name: str

    assert schema_of(cls) == schema_of({"item": {"name": str}, "parent": dict})


def test_errors_name_the_field() -> None:
    for schema, error in [
        (TypedDict("T", {"c": complex}), "T.c: .* is not a column type"),
        (dataclasses.make_dataclass("T", [("c", "Missing")]), "annotations of T: name 'Missing'"),
        (Line(ID, AT), "is not a schema"),
        (int, "is not a schema"),
        (TypeAliasType("Row", Line), "is not a schema"),
        (list[int], "is not a schema"),
        (pydantic.RootModel[dict[str, int]], "its root has no named fields"),
    ]:
        with pytest.raises(TypeError, match=error):
            schema_of(schema)

    def is_paid(status: Status | None) -> bool:
        return status is Status.PAID

    with pytest.raises(TypeError, match="a plain string, not a Status"):
        App("a").register_function(is_paid)
