"""A callback that is a coroutine or a generator is run or refused, and never skipped."""

import asyncio
import gc
import time
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from typing import Any

import pytest

import wellhead
from wellhead.schema_registry import AsyncSchemaRegistryClient, SchemaRegistryClient
from wellhead.schema_registry.avro import (
    AsyncAvroDeserializer,
    AsyncAvroSerializer,
    AvroDeserializer,
)
from wellhead.serialization import MessageField, SerializationContext
from wellhead.streams import App, Frame, TestDriver


async def coroutine(value: Any = None, *_: Any) -> Any:
    await asyncio.sleep(0)
    return value


def generator(*_: Any) -> Iterator[None]:
    yield


async def async_generator(*_: Any) -> AsyncIterator[None]:
    yield


def forms(function: Callable[..., Any]) -> list[Any]:
    instance = type("Handler", (), {"__call__": function})()
    return [function, partial(function), instance, instance.__call__, partial(instance)]


@pytest.fixture
def config(broker: wellhead.Broker) -> dict[str, Any]:
    return {"bootstrap.servers": broker.bootstrap_servers}


def test_stream_functions_share_one_event_loop() -> None:
    loops = []

    async def save(*_: Any) -> None:
        await asyncio.sleep(0)
        loops.append(asyncio.get_running_loop())

    async def forgets_await(frame: Frame) -> Any:
        return save(frame)

    async def main() -> Any:
        app = App("async")
        rows = app.stream("in", {"n": int}, key="k")
        for sink in [*forms(save), lambda f: save(f), lambda f: [save(f)], forgets_await]:
            rows.foreach(sink)
        app.register_function(coroutine, "by_row", args=[int], returns=int)
        app.register_function(coroutine, "by_column", args=[int], returns=int, arrow=True)
        rows = rows.map_batches(coroutine, {"n": int}).process(coroutine, {"n": int})
        app.sql("SELECT by_column(by_row(n)) AS n FROM r", r=rows).to("out", columns=["n"])
        driver = TestDriver(app)
        driver.pipe("in", {"n": 1}, key="a")
        assert driver.values("out") == [{"n": 1}]
        return app._plan.loop._thread

    thread = asyncio.run(main())
    assert len(loops) == 8 and len(set(loops)) == 1
    gc.collect()
    thread.join(60)
    assert loops[0].is_closed()


def test_only_finished_work_is_committed(broker: Any, fill: Any, topic: str, group: str) -> None:
    saved: list[str] = []
    apps: list[App] = []

    def run(sink: Any) -> None:
        apps.append(app := App(group, broker.bootstrap_servers))
        app.stream(topic, format="text").foreach(sink)
        with app:
            app.catch_up(60)

    async def reenter(_: Frame) -> None:
        apps[-1].commit()

    async def leave(_: Frame) -> None:
        raise SystemExit

    async def save(frame: Frame) -> None:
        saved.extend(await coroutine(frame["value"]))

    fill(topic, 2)
    for sink in forms(generator) + forms(async_generator):
        with pytest.raises(TypeError, match="generator function"):
            run(sink)
    for sink, error in [
        (lambda f: generator(f), "returned a generator"),
        (lambda f: async_generator(f), "returned a generator"),
        (reenter, "cannot call its own application"),
        (leave, "SystemExit"),
    ]:
        with pytest.raises(wellhead.KafkaException, match=error):
            run(sink)
    for _ in range(2):
        run(save)
        assert saved == ["v0", "v1"]


def test_blocking_clients_refuse(config: Any, producer: Any, consumer: Any, topic: str) -> None:
    subscribe = partial(consumer().subscribe, [topic])
    places = [
        (partial(producer.produce, topic), "callback on_delivery"),
        (partial(producer.produce_batch, topic, [{}]), "callback on_delivery"),
        (lambda **own: producer.produce_batch(topic, [{}, own]), "callback on_delivery"),
        (partial(wellhead.load, [], dry_run=True), "progress"),
        (subscribe, "on_assign on_revoke on_lost"),
        (partial(wellhead.Producer, config), "on_delivery error_cb stats_cb throttle_cb"),
        (partial(wellhead.Consumer, config), "on_commit error_cb stats_cb throttle_cb"),
        (partial(wellhead.AdminClient, config), "error_cb stats_cb throttle_cb"),
    ]
    for give, names in places:
        for name in names.split():
            for callback in forms(coroutine) + forms(generator) + forms(async_generator):
                with pytest.raises(TypeError, match="(coroutine|generator) function"):
                    give(**{name: callback})
    assert len(producer) == 0


def test_blocking_clients_refuse_async_serializers(config: Any, topic: str) -> None:
    registry = SchemaRegistryClient.new_client({"url": "mock://"})
    for create in [
        partial(wellhead.SerializingProducer, {**config, "key.serializer": coroutine}),
        partial(wellhead.DeserializingConsumer, {**config, "value.deserializer": coroutine}),
        partial(wellhead.DeserializingShareConsumer, {**config, "key.deserializer": coroutine}),
        partial(wellhead.EventStore, topic, config=config, value_serializer=coroutine),
        partial(AvroDeserializer, registry, from_dict=coroutine),
    ]:
        with pytest.raises(TypeError, match="cannot be a coroutine function"):
            create()


def test_a_hidden_coroutine_fails_the_call(producer: Any, consumer: Any, topic: str) -> None:
    def hidden(*_: Any) -> Any:
        return coroutine()

    producer.produce(topic, "v", on_delivery=hidden)
    with pytest.raises(TypeError, match="on_delivery returned an awaitable"):
        producer.flush(60)
    reader = consumer(wellhead.DeserializingConsumer, value_deserializer=hidden)
    reader.subscribe([topic], on_assign=hidden)
    with pytest.raises(TypeError, match="rebalance callback returned an awaitable"):
        reader.poll(60)
    with pytest.raises(wellhead.KafkaException, match="deserializer returned an awaitable"):
        reader.poll(60)


def test_closing_waits_for_async_callbacks(config: Any, producer: Any, topic: str) -> None:
    offsets = []

    async def report(_: Any, message: wellhead.Message) -> None:
        await asyncio.sleep(0.05)
        offsets.append(message.offset())

    async def main() -> None:
        async with wellhead.AsyncProducer(config) as sender:
            await sender.produce(topic, "v", on_delivery=report)
        # A blocking client's callback may hand its work to a task.
        producer.produce(topic, "v", on_delivery=lambda *_: asyncio.create_task(coroutine()))
        assert producer.flush(60) == 0

    asyncio.run(main())
    assert offsets == [0]


def test_async_oauth_callback(config: Any) -> None:
    tokens = []

    class Client(wellhead.Producer):
        def _set_token(self, token: str, *_: Any) -> None:
            tokens.append(token)

    fetch = partial(coroutine, ("token", time.time() + 3600))
    Client({**config, "sasl.mechanism": "OAUTHBEARER", "oauth_cb": fetch}).close()
    assert tokens == ["token"]


def test_async_serializers_await_their_converters() -> None:
    async def main() -> Any:
        registry = AsyncSchemaRegistryClient.new_client({"url": "mock://"})
        context = SerializationContext("t", MessageField.VALUE)
        write = await AsyncAvroSerializer(registry, '"long"', to_dict=coroutine)
        read = await AsyncAvroDeserializer(registry, from_dict=coroutine)
        return await read(await write(7, context), context)

    assert asyncio.run(main()) == 7
