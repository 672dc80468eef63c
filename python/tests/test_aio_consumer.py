"""`AsyncConsumer` in a service: time-outs around its calls, a topic that comes later, a backlog, a
close while others read."""

import asyncio
import time
from unittest import mock

import pytest

from wellhead import KafkaError, KafkaException, TopicPartition
from wellhead.admin import NewTopic
from wellhead.aio import AIOConsumer, AsyncConsumer, AsyncProducer


def conf(broker, group, **more):
    return {
        "bootstrap.servers": broker.bootstrap_servers,
        "group.id": group,
        "auto.offset.reset": "earliest",
        **more,
    }


async def reading(task, condition):
    """Lets a task run until the condition holds; an exception in it comes out here."""
    while not condition():
        await asyncio.sleep(0.01)
        if task.done():
            task.result()
            raise AssertionError("the task has ended")


@pytest.mark.parametrize("how", ["consume", "batches", "messages"])
def test_a_cancelled_call_loses_nothing(broker, fill, topic, group, how):
    fill(topic, 6)

    async def read(c, got, timeout):
        if how == "consume":
            got += await c.consume(100, timeout)
        elif how == "batches":
            async for batch in c.batches(
                max_rows=100,
                timeout=None if timeout < 0 else timeout,
                linger=30 if timeout < 0 else 0,
            ):
                got += batch.messages()
        else:
            async for message in c:
                got.append(message)

    async def main():
        got = []
        async with (
            AsyncConsumer(conf(broker, group)) as c,
            AsyncProducer({"bootstrap.servers": broker.bootstrap_servers}) as p,
        ):
            await c.subscribe([topic])
            task = asyncio.create_task(read(c, got, -1))
            if how == "messages":
                await reading(task, lambda: len(got) == 6)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(task, 1.5)
            await p.send(topic, b"v6")
            if how == "messages":
                got.append(await c.poll(20))
            else:
                await read(c, got, 3)
            assert [m.value() for m in got] == [b"v%d" % i for i in range(7)]
            assert (await c.commit(asynchronous=False))[0].offset == 7

    asyncio.run(main())


def test_an_iteration_outlives_errors_that_pass(broker, topic, group):
    """The first start of every service: nobody has written to its topic yet."""
    told, got = [], []

    async def error_cb(error):
        told.append(error.code())

    async def main():
        async def background(c):
            async for m in c:
                got.append(m.value())

        async with AsyncConsumer(
            conf(broker, group, **{"error_cb": error_cb, "topic.metadata.refresh.interval.ms": 200})
        ) as c:
            await c.subscribe([topic])
            task = asyncio.create_task(background(c))
            await reading(task, lambda: told)
            async with AsyncProducer({"bootstrap.servers": broker.bootstrap_servers}) as p:
                await p.send(topic, b"first")
            await reading(task, lambda: got)
        await asyncio.wait_for(task, 20)
        assert got == [b"first"] and set(told) == {KafkaError.UNKNOWN_TOPIC_OR_PART}

    asyncio.run(main())


def test_an_iteration_ends_by_errors_that_stay(broker, fill, topic, group):
    fill(topic, 1)

    async def main():
        async with AsyncConsumer(conf(broker, group, **{"auto.offset.reset": "error"})) as c:
            await c.assign([TopicPartition(topic, 0)])
            with pytest.raises(KafkaException) as e:
                async for _ in c:
                    pass
            assert e.value.args[0].code() == KafkaError._AUTO_OFFSET_RESET

    asyncio.run(main())


@pytest.mark.parametrize("how", ["messages", "batches", "poll", "consume"])
def test_close_lets_readers_end(broker, fill, topic, group, how):
    fill(topic, 1)

    async def main():
        c, got = AsyncConsumer(conf(broker, group)), []

        async def reader():
            if how == "messages":
                async for m in c:
                    got.append(m)
            elif how == "batches":
                async for b in c.batches():
                    got.append(b)
            elif how == "poll":
                got.append(await c.poll())
                return await c.poll()
            else:
                got.append(await c.consume(1))
                return await c.consume(5)

        await c.subscribe([topic])
        task = asyncio.create_task(reader())
        await reading(task, lambda: got)
        await asyncio.gather(c.close(), c.close())
        assert await asyncio.wait_for(task, 20) == {"consume": []}.get(how)
        async for _ in c:
            raise AssertionError("a closed consumer has no messages")
        with pytest.raises(RuntimeError):
            await c.poll(0)

    asyncio.run(main())


def test_the_loops_own_clock_counts(broker, fill, topic, group):
    """As under freezegun with real_asyncio=True: the program's clocks stand still, and the loop's
    goes on."""
    fill(topic, 1)

    async def main():
        asyncio.get_running_loop().time = time.monotonic
        async with (
            AsyncConsumer(conf(broker, group)) as c,
            AsyncProducer({"bootstrap.servers": broker.bootstrap_servers}) as p,
        ):
            await c.subscribe([topic])
            assert (await c.poll(20)).value() == b"v0"
            with mock.patch("time.monotonic", return_value=time.monotonic()):
                assert await asyncio.wait_for(c.poll(0.2), 20) is None
                assert await asyncio.wait_for(c.consume(9, 0.2), 20) == []
                assert [b async for b in c.batches(timeout=0.2)] == []
                assert await asyncio.wait_for(p.flush(0.2), 20) == 0

    asyncio.run(main())


@pytest.mark.parametrize("how", ["messages", "poll", "consume", "batches"])
def test_a_backlog_leaves_the_loop_its_turn(broker, fill, topic, group, how):
    """By a clock that goes on 1 ms with each record: so long the program works on it."""
    fill(topic, 1000)

    async def main():
        loop, turns, seen = asyncio.get_running_loop(), 0, 0

        async def others():
            nonlocal turns
            while True:
                await asyncio.sleep(0)
                turns += 1

        async with AsyncConsumer(conf(broker, group)) as c:
            await c.assign([TopicPartition(topic, 0, 0)])
            assert await c.poll(20) is not None
            real = loop.time
            task, loop.time = asyncio.create_task(others()), lambda: real() + seen / 1000
            if how == "messages":
                async for _ in c:
                    seen += 1
                    if seen == 999:
                        break
            elif how == "batches":
                async for b in c.batches(max_rows=3):
                    seen += len(b)
                    if seen == 999:
                        break
            else:
                while seen < 999:
                    seen += (
                        len(await c.consume(3)) if how == "consume" else await c.poll() is not None
                    )
            loop.time = real
            task.cancel()
            assert turns >= 50

    asyncio.run(main())


def test_a_cancelled_poll_leaves_its_callback_alone(broker, fill, topic, group):
    fill(topic, 3)
    steps = []

    async def main():
        c, go = AIOConsumer(conf(broker, group)), asyncio.Event()

        async def on_assign(consumer, partitions):
            steps.append("begins")
            await go.wait()
            await consumer.assign([TopicPartition(t.topic, t.partition, 1) for t in partitions])
            steps.append("ends")

        await c.subscribe([topic], on_assign=on_assign)
        polling = asyncio.create_task(c.poll())
        await reading(polling, lambda: steps)
        polling.cancel()
        assert await asyncio.gather(polling, return_exceptions=True) and steps == ["begins"]
        others = asyncio.gather(c.poll(), c.poll())  # nothing is given out before the answer
        await asyncio.sleep(0.05)
        assert not others.done()
        go.set()
        # Either may be first: one of those who ask gives way to the event loop.
        assert {m.value() for m in await asyncio.wait_for(others, 20)} == {
            b"v1",
            b"v2",
        } and steps == ["begins", "ends"]
        await c.close()

    asyncio.run(main())


def test_a_coroutine_callback_that_raises_is_heard(broker, fill, topic, group):
    fill(topic, 1)

    async def main():
        async with AsyncConsumer(conf(broker, group)) as c:

            async def on_assign(consumer, partitions):
                raise ValueError("a bug")

            await c.subscribe([topic], on_assign=on_assign)
            with pytest.raises(ValueError, match="a bug"):
                await c.poll(20)
            assert (await c.poll(20)).value() == b"v0"  # the default answer was given

    asyncio.run(main())


def test_the_last_commits_are_told(broker, admin, topic, group):
    admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(20)
    said = []

    async def on_commit(error, partitions):
        said.extend((error, t.offset) for t in partitions)

    async def main():
        async with AsyncProducer({"bootstrap.servers": broker.bootstrap_servers}) as p:
            for _ in range(5):
                await p.send(topic, b"x")
        async with AsyncConsumer(
            conf(broker, group, **{"on_commit": on_commit, "enable.auto.commit": False})
        ) as c:
            await c.subscribe([topic])
            for _ in range(5):
                await c.commit(await c.poll(20))
        await asyncio.sleep(0)

    asyncio.run(main())
    assert said == [(None, i + 1) for i in range(5)]


def test_waiting_costs_nothing_though_records_are_there(broker, fill, topic, group):
    """Some of what consume() is to gather, and records of a paused partition: the descriptor must
    not call for them all the time."""
    fill(topic, 50)
    looks = 0

    async def main():
        nonlocal looks
        async with AsyncConsumer(conf(broker, group)) as c:
            await c.assign([TopicPartition(topic, 0, 0)])
            assert (await c.poll(20)).offset() == 0
            look, poll = c._consumer._consume_now, c._consumer.poll

            def counted(of):
                def call(*args):
                    nonlocal looks
                    looks += 1
                    return of(*args)

                return call

            c._consumer._consume_now, c._consumer.poll = counted(look), counted(poll)
            assert len(await c.consume(1000, 1)) == 49
            await c.seek(TopicPartition(topic, 0, 10))
            assert (await c.poll(20)).offset() == 10
            await c.pause([TopicPartition(topic, 0)])
            assert await c.poll(1) is None
            await c.resume([TopicPartition(topic, 0)])
            assert (await c.poll(20)).offset() == 11

    asyncio.run(main())
    assert looks < 50


def test_statistics_come_while_it_waits(broker, fill, topic, group):
    fill(topic, 0)

    async def main():
        told = asyncio.Event()

        async def stats_cb(text):
            assert text.startswith("{")
            told.set()

        async with AsyncConsumer(
            conf(broker, group, **{"stats_cb": stats_cb, "statistics.interval.ms": 100})
        ) as c:
            await c.subscribe([topic])
            polling = asyncio.create_task(c.poll())
            await asyncio.wait_for(told.wait(), 20)
            polling.cancel()

    asyncio.run(main())
