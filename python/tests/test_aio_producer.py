"""One `AsyncProducer` among others: callbacks that raise, several event loops, thousands that wait for room, and a broker that is away."""

import asyncio
import select
import threading

import pytest
from conftest import NOWHERE

from wellhead import KafkaError, KafkaException
from wellhead.aio import AsyncProducer


def quiet(loop, said):
    """What callbacks raise goes to the loop's exception handler."""
    loop.set_exception_handler(lambda _loop, context: said.append(str(context["exception"])))


@pytest.mark.parametrize("coroutine", [False, True])
def test_a_callback_that_raises_concerns_its_record_alone(broker, topic, coroutine):
    said = []

    def bad(_error, message):
        raise ValueError(f"a bug with {message.value().decode()}")

    async def worse(error, message):
        bad(error, message)

    async def main():
        quiet(asyncio.get_running_loop(), said)
        async with AsyncProducer({"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 20}) as p:
            sends = [await p.produce(topic, b"%d" % i, partition=0, on_delivery=(worse if coroutine else bad) if i % 4 == 3 else None) for i in range(10)]
            done = await asyncio.wait_for(asyncio.gather(*sends), 20)
            assert [m.offset() for m in done] == list(range(10))

    asyncio.run(main())
    assert said == ["a bug with 3", "a bug with 7"]


def test_other_callbacks_may_raise_or_be_coroutines():
    said, told = [], asyncio.Event()

    def bad(_error):
        raise ValueError("a bug in error_cb")

    async def stats(text):
        assert text.startswith("{")
        told.set()

    async def main():
        quiet(asyncio.get_running_loop(), said)
        conf = {"bootstrap.servers": NOWHERE, "message.timeout.ms": 300, "statistics.interval.ms": 50, "error_cb": bad, "stats_cb": stats}
        p = AsyncProducer(conf)
        with pytest.raises(KafkaException) as e:
            await asyncio.wait_for(p.send("t", b"x"), 20)
        assert e.value.args[0].code() in (KafkaError._MSG_TIMED_OUT, KafkaError._TRANSPORT)
        while not told.is_set():
            await p.poll(0.1)
        await p.close()

    asyncio.run(main())
    assert said and set(said) == {"a bug in error_cb"}


def test_several_loops_share_it(broker, topic):
    """As the async views of Flask and Django: each request has an event loop and a thread of its own."""
    p = AsyncProducer({"bootstrap.servers": broker.bootstrap_servers, "queue.buffering.max.messages": 20})
    offsets, wrong = [], []

    async def request(k):
        home = threading.get_ident()
        for i in range(20):
            m = await p.send(topic, b"%d-%d" % (k, i), partition=0, on_delivery=lambda e, m: wrong.append(k) if threading.get_ident() != home else None)
            offsets.append(m.offset())

    threads = [threading.Thread(target=lambda k=k: asyncio.run(asyncio.wait_for(request(k), 60)), daemon=True) for k in range(8)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    assert sorted(offsets) == list(range(160)) and not wrong
    asyncio.run(p.close())


def test_a_record_outlives_its_loop(broker, topic):
    """The loop that sent it has ended: the next one serves the callback."""
    p, seen = AsyncProducer({"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 100}), []

    async def hasty():
        await p.produce(topic, b"x", on_delivery=lambda e, m: seen.append(m.value()))

    asyncio.run(hasty())
    asyncio.run(p.close())
    assert seen == [b"x"]


def test_thousands_wait_for_room_in_order(broker, topic):
    async def main():
        async with AsyncProducer({"bootstrap.servers": broker.bootstrap_servers, "queue.buffering.max.messages": 50, "linger.ms": 0}) as p:
            tries, produce = [0], p._producer.produce

            def counted(*args, **kwargs):
                tries[0] += 1
                return produce(*args, **kwargs)

            p._producer.produce = counted
            done = await asyncio.wait_for(asyncio.gather(*(p.send(topic, b"%d" % i, partition=0) for i in range(3000))), 60)
            assert [m.value() for m in sorted(done, key=lambda m: m.offset())] == [b"%d" % i for i in range(3000)]
            assert tries[0] < 3 * 3000  # and not each of them at each report

    asyncio.run(main())


def test_who_waits_for_room_may_be_cancelled():
    async def main():
        p = AsyncProducer({"bootstrap.servers": NOWHERE, "queue.buffering.max.messages": 1})
        first = await p.produce("t", b"first")
        waiting = [asyncio.create_task(p.produce("t", b"%d" % i)) for i in range(3)]
        await asyncio.sleep(0.01)
        waiting[0].cancel()
        waiting[1].cancel()
        await p.purge()
        assert isinstance(await asyncio.wait_for(asyncio.gather(first, return_exceptions=True), 20), list)
        last = await asyncio.wait_for(waiting[2], 20)
        await p.purge()
        with pytest.raises(KafkaException):
            await asyncio.wait_for(last, 20)
        await p.close()

    asyncio.run(main())


def test_closing_in_time_strands_nobody():
    async def main():
        p = AsyncProducer({"bootstrap.servers": NOWHERE})
        sends = [await p.produce("t", b"x") for _ in range(5)]
        await p.close(0.1)
        for e in await asyncio.wait_for(asyncio.gather(*sends, return_exceptions=True), 20):
            assert e.args[0].code() in (KafkaError._PURGE_QUEUE, KafkaError._PURGE_INFLIGHT)
        await p.close()

    asyncio.run(main())


def test_producing_gives_the_loop_its_turn(broker, topic):
    """By a clock that goes on 1 ms each time somebody looks."""

    async def main():
        loop, turns = asyncio.get_running_loop(), 0

        async def others():
            nonlocal turns
            while True:
                await asyncio.sleep(0)
                turns += 1

        async with AsyncProducer({"bootstrap.servers": broker.bootstrap_servers}) as p:
            real, looks = loop.time, [0.0]

            def time():
                looks[0] += 0.001
                return real() + looks[0]

            task = asyncio.create_task(others())
            loop.time = time
            for _ in range(1000):
                await p.produce(topic, b"x")
            loop.time = real
            task.cancel()
            assert turns >= 100

    asyncio.run(main())


def test_flush_does_not_wait_for_what_others_send_meanwhile(broker, topic):
    """A handler that produces and flushes while others go on producing."""

    async def main():
        p, ends = AsyncProducer({"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 0}), False

        async def others():
            while not ends:
                await p.produce(topic, b"x")
                await asyncio.sleep(0)

        busy = [asyncio.create_task(others()) for _ in range(3)]
        await asyncio.sleep(0.05)
        for _ in range(5):
            mine = await p.produce(topic, b"mine")
            await asyncio.wait_for(p.flush(), 20)
            assert mine.done()
        ends = True
        await asyncio.gather(*busy)
        await asyncio.gather(p.flush(), p.close())

    asyncio.run(main())


def test_flush_ends_if_its_own_step_has_served_the_last_report():
    async def main():
        p = AsyncProducer({"bootstrap.servers": NOWHERE})

        def fail_the_other(_error, _message):
            p._producer.purge()
            assert p._producer.poll(60) == 1

        first = p.produce_nowait("t", b"1", on_delivery=fail_the_other)
        p._producer.purge()
        assert select.select([p._producer._event_fd()], [], [], 60)[0]
        second = p.produce_nowait("t", b"2")

        # One step of the coroutine must end it, because no report is left to wake it.
        with pytest.raises(StopIteration) as end:
            p.flush().send(None)
        assert end.value.value == 0
        for future in (first, second):
            assert future.exception().args[0].code() == KafkaError._PURGE_QUEUE
        await p.close()

    asyncio.run(main())


def test_flush_does_not_wait_for_the_linger(broker, topic):
    async def main():
        conf = {"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 200_000}
        async with AsyncProducer(conf) as p:
            for offset in range(10):
                delivery = await p.produce(topic, b"x", partition=0)
                await asyncio.sleep(0.01)  # the batch lingers, and the producer's thread sleeps
                assert await p.flush(60) == 0
                assert delivery.result().offset() == offset

    asyncio.run(main())


def test_reports_of_errors_only_still_resolve_the_futures(broker, topic):
    errors = []

    def on_delivery(error, _message):
        errors.append(error)

    async def main():
        conf = {"bootstrap.servers": broker.bootstrap_servers, "delivery.report.only.error": True}
        async with AsyncProducer(conf) as p:
            sent = p.send(topic, b"x", partition=0, on_delivery=on_delivery)
            assert (await asyncio.wait_for(sent, 60)).offset() == 0
            assert errors == []

        async with AsyncProducer({**conf, "bootstrap.servers": NOWHERE}) as p:
            failed = await p.produce(topic, b"x", on_delivery=on_delivery)
            await p.purge()
            with pytest.raises(KafkaException) as raised:
                await asyncio.wait_for(failed, 60)
            assert raised.value.args[0].code() == KafkaError._PURGE_QUEUE
            assert [error.code() for error in errors] == [KafkaError._PURGE_QUEUE]

    asyncio.run(main())


def test_who_leaves_by_an_exception_does_not_wait_for_ever(monkeypatch, caplog):
    monkeypatch.setattr("wellhead.aio._producer.EXIT_FLUSH_S", 0.1)
    sent = []

    async def main():
        async with AsyncProducer({"bootstrap.servers": NOWHERE}) as p:
            sent.append(await p.produce("t", b"x"))
            raise ValueError("a bug")

    with pytest.raises(ValueError, match="a bug"):
        asyncio.run(asyncio.wait_for(main(), 20))
    assert isinstance(sent[0].exception(), KafkaException) and "1 records were not delivered" in caplog.text
