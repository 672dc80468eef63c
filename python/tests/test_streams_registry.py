"""Topics whose schemas a registry has, read and written without typing one."""

import json
import struct
from pathlib import Path
from typing import Any, Dict, Iterator, List

import pytest
import wellhead
from wellhead.schema_registry import Schema, SchemaRegistryClient
from wellhead.streams import App, TestDriver, registry

ORDER = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "id", "type": "int"}, {"name": "item", "type": "string"}],
}
NEWER = {
    "type": "record",
    "name": "Order",
    "fields": [*ORDER["fields"], {"name": "price", "type": "double", "default": 0.5}],
}


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[wellhead.Broker]:
    free = {"registry.listeners": "127.0.0.1:0"}
    with wellhead.Broker(tmp_path / "data", config=free) as b:
        yield b


def register(broker: wellhead.Broker, subject: str, schema: Any) -> int:
    with SchemaRegistryClient({"url": broker.registry_url}) as client:
        return client.register_schema(subject, Schema(json.dumps(schema), "AVRO"))


def order(schema: int, id: int, item: str, price: float = -1) -> bytes:
    text = item.encode()
    record = b"\0" + schema.to_bytes(4, "big") + bytes([2 * id, 2 * len(text)]) + text
    return record if price < 0 else record + struct.pack("<d", price)


@pytest.fixture
def orders(broker: wellhead.Broker) -> List[int]:
    """Records of two versions of a schema."""
    ids = [register(broker, "orders-value", s) for s in (ORDER, NEWER)]
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as p:
        p.produce("orders", key=b"a", value=order(ids[0], 1, "tea"))
        p.produce("orders", key=b"b", value=order(ids[1], 2, "nuts", 2.5))
    return ids


ROWS = [{"id": 1, "item": "tea", "price": 0.5}, {"id": 2, "item": "nuts", "price": 2.5}]


def rows(table: Any) -> List[Dict[str, Any]]:
    import pyarrow as pa

    return sorted(pa.table(table).to_pylist(), key=lambda r: r["id"])


def test_a_table_of_records_with_schemas(broker: wellhead.Broker, orders: List[int]) -> None:
    table = wellhead.table("orders", bootstrap=broker)
    assert table.schema == {"key": "string", "id": "int", "item": "string", "price": "float"}
    assert [{n: v for n, v in r.items() if n != "key"} for r in rows(table)] == ROWS
    declared = wellhead.table("orders", {"price": float, "id": int}, bootstrap=broker, format="registry")
    assert rows(declared) == [{"price": r["price"], "id": r["id"]} for r in ROWS]


def test_sql_finds_the_schemas(broker: wellhead.Broker, orders: List[int]) -> None:
    with wellhead.connect(broker) as db:
        assert db.execute("SELECT id, item, price FROM orders ORDER BY id").to_pylist() == ROWS


def test_a_subject_of_another_name(broker: wellhead.Broker) -> None:
    id = register(broker, "shop.Order", ORDER)
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as p:
        p.produce("others", value=order(id, 3, "tea"))
    assert rows(wellhead.table("others", bootstrap=broker)) == [{"id": 3, "item": "tea"}]
    with pytest.raises(ValueError, match="no subject others-value"):
        App("a", broker).stream("others", format="registry")
    named = App("a", broker).stream("others", format=registry(subject="shop.Order"))
    assert named.columns == ["id", "item"]


def test_the_clusters_registry_is_the_default(
    broker: wellhead.Broker, orders: List[int], monkeypatch: Any
) -> None:
    monkeypatch.setattr("wellhead._topic_table.registry_of", lambda _: None)
    assert "item" in wellhead.table("orders", bootstrap=broker).schema


def test_a_warning_says_how_to_read_them(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with wellhead.Broker(tmp_path) as broker:
        with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
            producer.produce("orders", order(1, 1, "tea"))
        assert "value" in wellhead.table("orders", bootstrap=broker).schema
    assert "schema_registry_url=" in caplog.text


def test_streams_read_and_register(broker: wellhead.Broker, orders: List[int]) -> None:
    app = App("dear", broker)
    bought = app.stream("orders", format="registry")
    bought.select("id", twice="price * 2").to("twice", format="registry")
    driver = TestDriver(app)
    driver.pipe("orders", order(orders[0], 1, "tea"))
    written = driver.read("twice")
    assert written is not None and written.value[0] == 0
    with SchemaRegistryClient({"url": broker.registry_url}) as client:
        made = client.get_latest_version("twice-value")
        assert int.from_bytes(written.value[1:5], "big") == made.schema_id
        assert [f["name"] for f in json.loads(made.schema.schema_str)["fields"]] == ["id", "twice"]
    again = app.sql("CREATE STREAM again WITH (topic = 'twice', format = 'avro')")
    assert again is None
    assert app.stream("again").columns == ["id", "twice"]


def test_keys_have_schemas_too(broker: wellhead.Broker, orders: List[int]) -> None:
    id = register(broker, "people-key", "long")
    register(broker, "people-value", ORDER)
    people = App("a", broker).table("people", format="registry", key_format="registry")
    assert people.columns == ["key", "id", "item"]
    assert id > 0


def test_where_the_registry_is_not_known(tmp_path: Path, monkeypatch: Any) -> None:
    monkeypatch.delenv("WELLHEAD_REGISTRY", raising=False)
    with pytest.raises(ValueError, match="schema_registry_url="):
        App("a", "localhost:1").stream("orders", format="registry")
    with pytest.raises(ValueError, match="http://HOST"):
        App("a", "localhost:1", schema_registry_url="ftp://r").stream("o", format="registry")
    with pytest.raises(ValueError, match="not one of avro"):
        registry(kind="xml")
