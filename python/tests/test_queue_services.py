"""Job queues in services: dicts, timeouts, asyncio, gevent, and workers of several queues."""

import asyncio
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pandas
import pytest
from conftest import NOWHERE
from testkit import PATIENCE_S, Server, until

import wellhead
from wellhead import AsyncJobQueue, JobQueue, KafkaError, KafkaException, OutcomeUnknown


def suspend(server):
    """Its threads may still answer after the signal is sent, so this waits for all of them."""
    server.process.send_signal(signal.SIGSTOP)
    os.waitpid(server.process.pid, os.WUNTRACED)


def drain(queue):
    jobs = []
    queue.work(lambda job: jobs.append(job.value()), until_empty=True)
    return sorted(jobs)


@pytest.fixture
def queue(broker, topic):
    with JobQueue(topic, broker, retry_backoff=0) as queue:
        yield queue


@pytest.fixture
def other(broker, topic):
    with JobQueue(f"{topic}-other", broker, max_attempts=1) as queue:
        yield queue


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path / "data") as server:
        yield server


def test_a_dict_comes_back_and_a_lossy_one_is_refused(queue):
    job, received = {"to": "zoë", "items": [{"n": 2**70}, None], "rate": 0.5}, []
    queue.put(job)
    queue.put_many([{}, '"text"'])
    for lossy, error, text in [
        ({"a": [{7: 1}]}, TypeError, "must be strings, not 7"),
        ({"a": date.today()}, TypeError, "date is not JSON serializable"),
        ({"a": float("nan")}, ValueError, "not JSON compliant"),
    ]:
        with pytest.raises(error, match=text):
            queue.put(lossy)
    queue.work(lambda job: received.append((job.offset(), job.json())), until_empty=True)
    assert sorted(received) == [(0, job), (1, {}), (2, "text")]


def test_put_many_refuses_one_record_in_place_of_jobs(queue):
    for record in {"a": "x", "b": "y"}, pandas.Series({"a": "x", "b": "y"}):
        with pytest.raises(TypeError, match="put.. adds a single one"):
            queue.put_many(record)
    queue.put_many(pandas.Series(["a", "b"]))
    assert drain(queue) == [b"a", b"b"]


def test_put_many_waits_for_space_in_the_producer(broker, topic):
    with JobQueue(topic, broker, config={"queue.buffering.max.messages": 3}) as queue:
        assert [job.offset for job in queue.put_many(map(str, range(20)))] == list(range(20))


def test_opening_fails_fast():
    with pytest.raises(KafkaException, match=r"a directory is embedded://\./jobs"):
        JobQueue("jobs", "./jobs")
    with pytest.raises(KafkaException, match="_TIMED_OUT"):
        JobQueue("jobs", NOWHERE, timeout=0.1, config={"socket.timeout.ms": 300_000})
    with pytest.raises(ValueError, match="timeout must be positive"):
        JobQueue("jobs", NOWHERE, timeout=0)


def test_a_job_that_timed_out_is_never_added_and_other_calls_go_on(server):
    with JobQueue("jobs", server.address) as queue, ThreadPoolExecutor(1) as threads:
        server.stop()
        patient = threads.submit(queue.put_many, ["patient", {"n": 1}], key="k")
        until(lambda: len(queue._clients.get().producer) == 2)
        with pytest.raises(KafkaException, match="_TIMED_OUT.*no job was added") as raised:
            queue.put("expired", timeout=0.1)
        assert type(raised.value) is KafkaException
        with pytest.raises(KafkaException, match="_TIMED_OUT"):
            queue.put("delayed", delay=0.01, timeout=0.1)
        server.start()
        assert [job.offset for job in patient.result()] == [0, 1]
        queue.put("later")
        assert drain(queue) == [b"later", b"patient", b'{"n": 1}']


def test_a_job_without_a_response_has_an_unknown_outcome(server):
    with JobQueue("jobs", server.address) as queue:
        queue.put("first")
        suspend(server)
        try:
            with pytest.raises(OutcomeUnknown, match="may be added now or later"):
                queue.put("sent", timeout=1)
        finally:
            server.process.send_signal(signal.SIGCONT)
        queue.put("last")
        assert drain(queue) == [b"first", b"last", b"sent"]


def test_a_sent_job_is_not_withdrawn_when_its_connection_breaks(server):
    with JobQueue("jobs", server.address) as queue:
        queue.put("first")
        suspend(server)
        threading.Timer(1, server.process.kill).start()
        with pytest.raises(OutcomeUnknown):
            queue.put("sent", timeout=2)


def test_asyncio_puts_time_out_or_are_cancelled_while_the_loop_runs(server):
    async def main():
        async with AsyncJobQueue("jobs", server.address) as queue:
            server.stop()
            patient = asyncio.create_task(queue.put("patient"))
            with pytest.raises(KafkaException, match="no job was added"):
                await queue.put("expired", timeout=0.1)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(queue.put("cancelled"), 0.1)
            await asyncio.to_thread(server.start)
            assert (await patient).offset == 0
            assert [p.lag for p in await queue.status()] == [1]

    asyncio.run(main())


def test_an_async_queue_is_created_by_its_first_call(broker, topic):
    async def main():
        queue, done = AsyncJobQueue(topic, broker, max_attempts=1), []
        ids = await asyncio.gather(*(queue.put({"n": n}) for n in range(50)))
        assert sorted(job.offset for job in ids) == list(range(50))
        await queue.put_many([{"n": 50}], delay=86_400)

        async def handle(job):
            if job.json()["n"] == 7 and job.offset() < 50:
                raise wellhead.Reject("seven")
            done.append(job.json()["n"])

        await queue.work(handle, workers=8, until_idle=True)
        assert (await queue.redrive()).redriven == 1
        await queue.work(handle, until_idle=True)
        assert sorted(done) == list(range(50))
        await queue.close()
        with pytest.raises(RuntimeError, match="AsyncJobQueue has been closed"):
            await queue.put("late")

    asyncio.run(main())


def test_other_greenlets_run_while_a_put_waits(python, server):
    pytest.importorskip("gevent")
    script = """
        from gevent import monkey; monkey.patch_all()
        import os, signal, sys, gevent, wellhead
        queue, server = wellhead.JobQueue("jobs", sys.argv[1]), int(sys.argv[2])
        os.kill(server, signal.SIGSTOP)
        puts = [gevent.spawn(queue.put, "job", delay=delay) for delay in (0, 0, 1)]
        gevent.sleep(0.1)
        os.kill(server, signal.SIGCONT)
        print(sorted(put.get().offset for put in puts))
    """
    try:
        ran = python(script, server.address, server.process.pid, timeout=PATIENCE_S)
    finally:
        server.process.send_signal(signal.SIGCONT)
    assert (ran.stdout, ran.stderr) == ("[0, 1, 2]\n", "")


def test_until_idle_leaves_only_the_jobs_that_are_not_due(queue):
    jobs, due = [], time.time() + 2
    queue.put("tomorrow", delay=86_400)
    queue.put("soon", delay=2)
    queue.put("now")
    queue.work(lambda job: jobs.append(job.value()), until_idle=True)
    assert b"now" in jobs
    until(lambda: time.time() > due + 1)
    queue.work(lambda job: jobs.append(job.value()), until_idle=True)
    assert sorted(jobs) == [b"now", b"soon"]
    assert [(p.lag, p.waiting) for p in queue.status()] == [(1, 1)]


def test_one_worker_serves_two_queues_with_their_own_settings(queue, other, caplog):
    other.put("finished")
    assert drain(other) == [b"finished"]
    queue.put("a")
    runs = []

    def forward(job):
        runs.append((job.topic(), job.delivery_count()))
        if job.delivery_count() == 1:
            raise ConnectionError
        other.put(job.value())

    def fail(job):
        runs.append((job.topic(), job.delivery_count()))
        raise ConnectionError

    JobQueue.work_many({other: fail, queue: forward}, until_empty=True)
    assert runs == [(queue.name, 1), (queue.name, 2), (other.name, 1)]
    assert other.status()[0].dead_lettered == 1
    assert "is a queue of the group" not in caplog.text


def test_a_stop_lets_the_jobs_of_all_queues_finish(queue, other):
    stop, both = threading.Event(), threading.Barrier(2, timeout=PATIENCE_S)
    queue.put("a"), other.put("b")
    JobQueue.work_many(
        dict.fromkeys([queue, other], lambda _: (both.wait(), stop.set())), stop=stop
    )
    assert [q.status()[0].lag for q in (queue, other)] == [0, 0]
    with pytest.raises(TypeError, match="a handler for each JobQueue"):
        JobQueue.work_many([queue, other])
    with pytest.raises(ValueError, match="at least one queue"):
        JobQueue.work_many({})


def test_an_async_exit_lets_the_other_queues_job_finish(broker, queue, other):
    queue.put("exits"), other.put("finishes")

    async def main():
        started, exited = asyncio.Event(), asyncio.Event()

        async def leave(_):
            await started.wait()
            exited.set()
            sys.exit(3)

        async def finish(_):
            started.set()
            await exited.wait()
            await asyncio.sleep(0.3)

        async with AsyncJobQueue(queue.name, broker) as a, AsyncJobQueue(other.name, broker) as b:
            await AsyncJobQueue.work_many({a: leave, b: finish})

    with pytest.raises(SystemExit, match="3"):
        asyncio.run(main())
    assert [(p.lag, p.dead_lettered) for q in (queue, other) for p in q.status()] == [
        (1, 0),
        (0, 0),
    ]


@pytest.mark.parametrize("is_queue", [True, False])
def test_a_group_that_reads_anothers_queue_is_warned_and_works(queue, other, caplog, is_queue):
    group = queue.group if is_queue else f"{queue.group}-plain"
    config = {**queue.consumer_config, "group.id": group}
    with wellhead.ShareConsumer(config) as consumer:
        consumer.subscribe([other.name])
        until(lambda: other.put("job") and consumer.poll(0.1))
    warning = f"the topic {other.name} is a queue of the group {other.group}, but"
    assert sum(line.count(warning) for line in caplog.messages if "subscribed" not in line) == 1
    assert f"create-queue {group} --topic {other.name}`" in caplog.text


def test_a_second_queue_on_a_topic_is_not_warned(broker, queue, caplog):
    queue.put("job")
    with JobQueue(queue.name, broker, group=f"{queue.group}-audit") as audit:
        assert drain(audit) == drain(queue) == [b"job"]
    assert "is a queue of the group" not in caplog.text


def test_the_queues_timeout_is_the_default_of_put(server):
    with JobQueue("jobs", server.address, timeout=3) as queue:
        server.stop()
        with pytest.raises(KafkaException) as raised:
            queue.put("job")
    assert raised.value.args[0].code() == KafkaError._TIMED_OUT
