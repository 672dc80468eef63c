"""Transactions of the sync and asyncio producers. The interop tests also run this against Kafka."""

import asyncio
import gc
import json
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
from conftest import NOWHERE, heard, read

import wellhead
from wellhead import AsyncProducer, KafkaError, KafkaException, Producer, TopicPartition

Factory = Callable[..., Any]
#: Keeps records in the queue until a flush.
LINGER = {"linger.ms": 50_000}


@pytest.fixture
def config(broker: Any, topic: str, fill: Factory) -> dict[str, str]:
    fill(topic, 0)
    return {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": topic}


@pytest.fixture
def transactional(config: dict[str, str]) -> Iterator[Factory]:
    with ExitStack() as stack:
        yield lambda **more: stack.enter_context(Producer(config, **more))


@pytest.fixture
def committed(producer: Producer, consumer: Factory, topic: str) -> Factory:
    """Returns the topic's committed values, once all its transactions have ended."""

    def values() -> list[bytes]:
        producer.produce(topic, None)
        producer.flush()
        c = consumer(enable_auto_commit=False)
        c.assign([TopicPartition(topic, 0, 0)])
        return list(iter(lambda: read(c, 1)[0].value(), None))

    return values


@contextmanager
def fails(kind: str | None, *codes: int) -> Iterator[None]:
    """Expects one of these codes, with exactly this flag."""
    with pytest.raises(KafkaException) as raised:
        yield
    e = raised.value.args[0]
    flags = {"retriable": e.retriable(), "abortable": e.txn_requires_abort(), "fatal": e.fatal()}
    assert e.code() in codes and flags == {name: name == kind for name in flags}, (e, flags)


@pytest.mark.parametrize("error", [ValueError, KeyboardInterrupt])
def test_a_block_commits_or_aborts(
    transactional: Factory, committed: Factory, topic: str, error: type[BaseException]
) -> None:
    p = transactional()
    with pytest.raises(error), p.transaction():
        p.produce(topic, "aborted")
        p.flush()
        raise error
    with p.transaction():
        p.produce(topic, "committed")
        with fails(None, KafkaError._STATE), p.transaction():
            pytest.fail("transactions do not nest")
    with fails(None, KafkaError._STATE):
        p.produce(topic, "outside")
    assert committed() == [b"committed"]


def test_commit_and_abort_run_callbacks(transactional: Factory, topic: str) -> None:
    errors: list[KafkaError | None] = []
    p = transactional(on_delivery=lambda error, _: errors.append(error), **LINGER)
    p.init_transactions()
    for end, error in [
        (p.abort_transaction, KafkaError._PURGE_QUEUE),
        (p.commit_transaction, None),
    ]:
        errors.clear()
        p.begin_transaction()
        p.produce(topic, "x")
        end()
        assert errors == [error] and len(p) == 0


def test_a_callback_that_raises_aborts(
    transactional: Factory, committed: Factory, topic: str
) -> None:
    with pytest.raises(ZeroDivisionError), transactional().transaction() as p:
        p.produce(topic, "aborted", on_delivery=lambda *_: 1 / 0)
    assert committed() == []


def test_a_rejected_record_fails_the_commit(
    transactional: Factory, committed: Factory, topic: str
) -> None:
    """KAFKA-9279: the commit succeeded without the record."""
    p = transactional()
    with fails("abortable", KafkaError.MSG_SIZE_TOO_LARGE), p.transaction():
        assert p.produce_batch(topic, [{"value": "aborted"}, {"value": bytes(2_000_000)}]) == 1
    with p.transaction():
        p.produce(topic, "committed")
    assert committed() == [b"committed"]


def test_a_second_producer_fences_the_first(
    transactional: Factory, committed: Factory, topic: str
) -> None:
    with fails("fatal", KafkaError._FENCED), transactional().transaction() as zombie:
        zombie.produce(topic, "zombie")
        zombie.flush()
        with transactional().transaction() as p:
            p.produce(topic, "successor")
    assert committed() == [b"successor"]


def test_offsets_commit_with_the_transaction(
    transactional: Factory, consumer: Factory, fill: Factory, topic: str
) -> None:
    fill(topic, 3)
    p, c = transactional(), consumer(enable_auto_commit=False)
    c.subscribe([topic])
    p.init_transactions()
    for end in (p.commit_transaction, p.abort_transaction):
        read(c, 1)
        p.begin_transaction()
        with pytest.raises(TypeError, match="consumer_group_metadata"):
            p.send_offsets_to_transaction([], "group")
        p.send_offsets_to_transaction(c.position(c.assignment()), c.consumer_group_metadata())
        end()
        assert c.committed(c.assignment(), 30)[0].offset == 1
    c.seek(TopicPartition(topic, 0, wellhead.OFFSET_STORED))
    assert read(c, 1)[0].offset() == 1
    stale = c.consumer_group_metadata()._replace(generation_id=0)
    with fails("abortable", KafkaError.ILLEGAL_GENERATION), p.transaction():
        p.send_offsets_to_transaction(c.position(c.assignment()), stale)


def test_output_does_not_commit_after_its_input_was_revoked(
    transactional: Factory, consumer: Factory, fill: Factory, topic: str
) -> None:
    """The positions are gone, so the output would commit without any offset."""
    fill(topic, 2)
    first, second = (consumer(enable_auto_commit=False, heartbeat_interval_ms=50) for _ in "12")
    first.subscribe([topic])
    read(first, 2)
    second.subscribe([topic])
    partition = [TopicPartition(topic, 0)]
    positions = heard(lambda: first.position(partition), lambda found: found[0].offset != 2)
    with fails("abortable", KafkaError.ILLEGAL_GENERATION), transactional().transaction() as p:
        p.send_offsets_to_transaction(positions, first.consumer_group_metadata())


def test_arrow_and_sql_see_only_committed_records(
    transactional: Factory, consumer: Factory, broker: Any, topic: str
) -> None:
    pyarrow = pytest.importorskip("pyarrow")
    a, b = transactional(), transactional(transactional_id=f"{topic}-b")

    def write(p: Producer, **row: int) -> None:
        p.init_transactions()
        p.begin_transaction()
        p.produce(topic, json.dumps(row))
        p.flush()

    for n in range(3):
        write(a, n=-1, aborted=1)
        write(b, n=n)
        b.commit_transaction()
        a.abort_transaction()
    write(a, n=-1, aborted=1)
    a.abort_transaction()
    write(a, n=-1, open=1)

    expected = [{"n": n} for n in range(3)]
    c = consumer()
    c.assign([TopicPartition(topic, 0, 0)])
    batches, rows = c.batches(timeout=30), []
    while len(rows) < len(expected):
        rows += map(json.loads, pyarrow.table(next(batches))["value"].to_pylist())
    assert rows == expected
    address = broker.bootstrap_servers
    assert pyarrow.table(wellhead.table(topic, bootstrap=address)).to_pylist() == expected
    for columns, result in [("*", expected), ("count(*) AS n", [{"n": 3}])]:
        query = f'SELECT {columns} FROM "{topic}" ORDER BY n'
        with wellhead.connect(address) as db:
            with pytest.warns(wellhead.dbapi.Warning, match="open transaction"):
                assert db.execute(query).to_pylist() == result


def test_ctrl_c_interrupts_a_wait(python: Factory) -> None:
    script = """
        import signal, sys, wellhead
        signal.signal(signal.SIGINT, signal.default_int_handler)
        config = {"bootstrap.servers": sys.argv[1], "transactional.id": "t"}
        p = wellhead.Producer(config, error_cb=lambda e: print("waiting", flush=True))
        p.init_transactions(3600)
    """
    child = python(script, NOWHERE, start=True)
    try:
        assert child.stdout.readline() == "waiting\n"
        child.send_signal(signal.SIGINT)
        assert "KeyboardInterrupt" in child.communicate(timeout=60)[1]
    finally:
        child.kill()


@pytest.mark.parametrize("by_block", [False, True])
def test_a_commit_times_out_without_a_broker_and_resumes(tmp_path: Path, by_block: bool) -> None:
    """KAFKA-7763: it waited forever."""
    broker = wellhead.Broker(tmp_path)
    address = broker.bootstrap_servers
    with Producer(bootstrap_servers=address, transactional_id="t") as p:
        p.init_transactions()
        with fails("retriable", KafkaError._TIMED_OUT), p.transaction(timeout=0.1):
            p.produce("t", "committed")
            p.flush()
            broker.close()
        with (
            wellhead.Broker(tmp_path),
            wellhead.Consumer(bootstrap_servers=address, group_id="g") as c,
        ):
            if by_block:
                with p.transaction():
                    p.produce("t", "next")
            else:
                p.commit_transaction()
            c.assign([TopicPartition("t", 0, 0)])
            assert read(c, 1)[0].value() == b"committed"


def test_async_blocks_settle_their_futures(
    config: dict[str, str], committed: Factory, topic: str, group: str, caplog: Any
) -> None:
    async def main() -> None:
        address = config["bootstrap.servers"]
        c = wellhead.AsyncConsumer(bootstrap_servers=address, group_id=group)
        async with AsyncProducer(config, **LINGER) as p, c:
            with pytest.raises(ValueError):
                async with p.transaction():
                    purged = await p.produce(topic, "aborted")
                    await p.produce(topic, "its future is ignored")
                    raise ValueError
            assert purged.exception().args[0] == KafkaError._PURGE_QUEUE
            offsets = [TopicPartition(topic, 0, 7)]
            async with p.transaction():
                delivered = await p.produce(topic, "committed")
                await p.send_offsets_to_transaction(offsets, await c.consumer_group_metadata())
            assert delivered.result().value() == b"committed"
            assert (await c.committed(offsets))[0].offset == 7

    asyncio.run(main())
    gc.collect()
    assert "never retrieved" not in caplog.text
    assert committed() == [b"committed"]


def test_cancellation_leaves_the_producer_usable(
    config: dict[str, str], committed: Factory, topic: str
) -> None:
    async def cancelled(p: AsyncProducer, where: str) -> None:
        async with p.transaction():
            await p.send(topic, where)
            asyncio.current_task().cancel()
            if where == "body":
                await asyncio.Future()

    async def main() -> list[bytes]:
        async with AsyncProducer(config) as p:
            for where in ("body", "commit"):
                with pytest.raises(asyncio.CancelledError):
                    await asyncio.create_task(cancelled(p, where))
            try:
                await p.commit_transaction()
                outcome = [b"commit"]
            except KafkaException as e:
                assert e.args[0] == KafkaError._STATE
                outcome = []
            async with p.transaction():
                await p.produce(topic, "next")
            return [*outcome, b"next"]

    assert asyncio.run(main()) == committed()


def test_a_blocked_produce_stays_in_its_transaction(
    config: dict[str, str], committed: Factory, topic: str
) -> None:
    async def main() -> None:
        async with AsyncProducer(config, queue_buffering_max_messages=1) as p:
            await p.init_transactions()
            tasks = []
            for value, end in [("no", p.abort_transaction), ("yes", p.commit_transaction)]:
                await p.begin_transaction()
                tasks += [asyncio.create_task(p.produce(topic, value)) for _ in range(5)]
                await asyncio.sleep(0)
                await end()
            await asyncio.gather(*tasks, return_exceptions=True)

    asyncio.run(main())
    assert committed() == [b"yes"] * 5


def test_a_caught_rejection_leaves_the_transaction_open(
    transactional: Factory, committed: Factory, topic: str
) -> None:
    with transactional().transaction() as p:
        with fails(None, KafkaError.MSG_SIZE_TOO_LARGE):
            p.produce(topic, bytes(2_000_000))
        p.produce(topic, "dead letter")
    assert committed() == [b"dead letter"]


def test_a_caught_rejection_fails_a_strict_transaction(transactional, committed, topic):
    producer = transactional(**{"wellhead.transaction.strict": True})
    with fails("abortable", KafkaError.MSG_SIZE_TOO_LARGE), producer.transaction():
        producer.produce(topic, "debit")
        with pytest.raises(KafkaException, match="message.max.bytes"):
            producer.produce(topic, bytes(2_000_000))
    with producer.transaction():
        producer.produce(topic, "next")
    assert committed() == [b"next"]


@pytest.mark.parametrize("by_block", [False, True])
def test_a_rewind_without_a_committed_offset_skips_nothing(
    transactional: Factory, consumer: Factory, fill: Factory, topic: str, by_block: bool
) -> None:
    p = transactional()
    with fails(None, KafkaError._INVALID_ARG), p.transaction(rewind=consumer()):
        pytest.fail("the consumer commits automatically")
    fill(topic, 2)
    c = consumer(enable_auto_commit=False, auto_offset_reset="latest", enable_partition_eof=True)
    c.subscribe([topic])
    assert c.poll(60).error() == KafkaError._PARTITION_EOF
    fill(topic, 1)
    assert c.poll(60).offset() == 2
    with pytest.raises(ValueError), p.transaction(rewind=c if by_block else None):
        raise ValueError
    if not by_block:
        c.seek(TopicPartition(topic, 0, wellhead.OFFSET_STORED))
    assert c.poll(60).offset() == 2


def test_each_input_commits_once_wherever_blocks_are_cancelled(
    config: dict[str, str], committed: Factory, fill: Factory, topic: str, group: str
) -> None:
    fill(f"{topic}-in", 7)

    async def copy(p: AsyncProducer, c: wellhead.AsyncConsumer, offset: int, attempt: int) -> None:
        async with p.transaction(rewind=c):
            await p.send(topic, str(offset))
            positions = [TopicPartition(f"{topic}-in", 0, offset + 1)]
            await p.send_offsets_to_transaction(positions, await c.consumer_group_metadata())
            if attempt % 3 == 0:
                raise asyncio.CancelledError
            if attempt % 3 == 1:
                task = asyncio.current_task()
                asyncio.get_running_loop().call_later(0.0002, task.cancel)

    async def main() -> None:
        address, attempt = config["bootstrap.servers"], 0
        c = wellhead.AsyncConsumer(
            bootstrap_servers=address, group_id=group, enable_auto_commit=False
        )
        async with AsyncProducer(config) as p, c:
            await c.assign([TopicPartition(f"{topic}-in", 0, 0)])
            while (offset := (await c.poll(60)).offset()) < 6:
                with suppress(asyncio.CancelledError):
                    await asyncio.create_task(copy(p, c, offset, attempt))
                attempt += 1

    asyncio.run(main())
    assert committed() == [b"%d" % n for n in range(6)]


def test_a_strict_table_fails_behind_an_open_transaction(
    transactional: Factory, broker: Any, topic: str
) -> None:
    pyarrow = pytest.importorskip("pyarrow")
    table = wellhead.table(topic, {"n": int}, bootstrap=broker.bootstrap_servers, strict=True)
    with transactional().transaction() as p:
        p.produce(topic, '{"n": 1}')
        p.flush()
        with pytest.raises(pyarrow.ArrowException, match="offset 0 are behind an open transaction"):
            pyarrow.table(table)
    assert pyarrow.table(table).to_pylist() == [{"n": 1}]
