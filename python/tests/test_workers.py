"""Worker pools and poll loops on a queue: crashes, timeouts, restarts and shutdown."""

import asyncio
import ctypes
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from conftest import heard

import wellhead
from wellhead import KafkaError, KafkaException

pytestmark = pytest.mark.skipif(
    "WELLHEAD_TEST_BOOTSTRAP" in os.environ, reason="the tests use Wellhead's queues"
)

#: Runs `handle` in a pool of threads or of tasks.
WORKER = """
import asyncio, os, signal, sys, time, wellhead
address, name, mode = sys.argv[1:]
queue = wellhead.JobQueue(name, address)
def handle(job):
    {}
async def main():
    async with wellhead.AsyncShareConsumer(queue.consumer_config) as consumer:
        await consumer.subscribe([name])
        await consumer.run(lambda job: asyncio.to_thread(handle, job), workers=4)
if mode == "asyncio":
    asyncio.run(main())
else:
    queue.work(handle, workers=4, until_empty=mode == "until_empty")
"""


@pytest.fixture
def queue(broker, topic):
    with wellhead.JobQueue(topic, broker, partitions=1, max_attempts=2, retry_backoff=0) as q:
        yield q


@pytest.fixture
def short_locks(queue, admin):
    admin.create_queue(queue.name, config={"share.record.lock.duration.ms": 1000}).result()


def member(queue):
    consumer = wellhead.ShareConsumer(queue.consumer_config)
    consumer.subscribe([queue.name])
    return consumer


def counters(queue):
    [partition] = queue.status()
    return partition.lag, partition.dead_lettered


def run_async(queue, handler, **options):
    """Runs an asyncio pool until the queue is empty."""

    async def main():
        stop = asyncio.Event()
        async with wellhead.AsyncShareConsumer(queue.consumer_config) as consumer:
            await consumer.subscribe([queue.name])
            pool = asyncio.create_task(consumer.run(handler, stop=stop, **options))
            while not (pool.done() or queue._is_empty()):
                await asyncio.wait([pool], timeout=0.05)
            stop.set()
            await pool

    asyncio.run(asyncio.wait_for(main(), 60))


def test_the_jobs_of_a_crashed_worker_run_alone_even_with_two_pools(queue, broker, python):
    queue.put_many(["a", "b", "c", "d"])
    crash = WORKER.format("time.sleep(3600) if job.value() != b'd' else os._exit(9)")
    assert python(crash, broker.bootstrap_servers, queue.name, "threads").returncode == 9
    running, seen = set(), []

    def handle(job):
        running.add(job.value())
        time.sleep(0.05)
        seen.append(sorted(running))
        running.remove(job.value())

    with ThreadPoolExecutor() as threads:
        threaded = threads.submit(queue.work, handle, workers=4, until_empty=True)
        run_async(queue, lambda job: asyncio.to_thread(handle, job), workers=4)
        threaded.result()
    assert sorted(seen) == [[b"a"], [b"b"], [b"c"], [b"d"]]


@pytest.mark.parametrize("closes", [True, False])
def test_a_job_that_ends_a_poll_loop_takes_no_other_with_it(queue, closes):
    queue.put_many(["a", "poison", "b", "c"])
    consumer, seen = member(queue), []
    while not queue._is_empty():
        for job in consumer.poll(0.1):
            seen.append(job.value())
            if job.value() != b"poison":
                consumer.acknowledge(job)
                continue
            if closes:
                consumer.close()
                consumer = member(queue)
            else:
                consumer.release_unacknowledged()
            break
    consumer.close()
    assert sorted(seen) == [b"a", b"b", b"c", b"poison", b"poison"]
    assert counters(queue) == (0, 1)


def test_an_async_handler_that_exits_lets_the_other_jobs_finish(queue):
    queue.put_many(["healthy", "exits"])

    async def main():
        started, exiting = asyncio.Event(), asyncio.Event()

        async def handle(job):
            if job.value() == b"exits":
                await started.wait()
                exiting.set()
                raise SystemExit(3)
            started.set()
            await exiting.wait()

        async with wellhead.AsyncShareConsumer(queue.consumer_config) as consumer:
            await consumer.subscribe([queue.name])
            await consumer.run(handle, workers=2, job_timeout=timedelta(minutes=1))

    with pytest.raises(SystemExit, match="3"):
        asyncio.run(main())
    left = []
    queue.work(left.append, job_timeout=timedelta(minutes=1), until_empty=True)
    assert [(job.value(), job.delivery_count()) for job in left] == [(b"exits", 2)]


def test_only_a_poison_job_becomes_a_dead_letter(queue, broker, python):
    queue.put_many(["healthy", "poison", "healthy"])
    script = WORKER.format("os._exit(9) if job.value() == b'poison' else time.sleep(0.2)")
    arguments = broker.bootstrap_servers, queue.name, "until_empty"
    assert [python(script, *arguments).returncode for _ in range(3)] == [9, 9, 0]
    assert counters(queue) == (0, 1)


def test_an_occasional_poll_gets_its_job_in_the_first_attempt(queue, short_locks):
    queue.put("a")
    with member(queue) as consumer:
        [job] = heard(lambda: time.sleep(0.7) or consumer.poll(0), bool)
        assert job.delivery_count() == 1


@pytest.mark.parametrize("loop", ["pool", "poll"])
def test_a_lock_is_renewed_while_the_gil_is_held(queue, admin, loop):
    admin.create_queue(queue.name, config={"share.record.lock.duration.ms": 2500}).result()
    queue.put("a")
    locked = []

    def handle(job):
        ctypes.PyDLL(None).sleep(3)
        locked.append(queue.status()[0].in_flight)

    if loop == "pool":
        queue.work(handle, until_empty=True)
    else:
        with member(queue) as consumer:
            handle(*consumer.poll(30))
    assert locked == [1]


def test_a_queue_that_forbids_renewals_still_accepts_slow_jobs(queue, admin, short_locks):
    admin.create_queue(queue.name, config={"share.renew.acknowledge.enable": False}).result()
    queue.put("a")
    with member(queue) as consumer:
        [job] = consumer.poll(30)
        heard(queue.status, lambda status: status[0].in_flight == 0)
        consumer.acknowledge(job)
        assert list(consumer.commit_sync().values()) == [None]


def test_hung_handlers_are_replaced_and_do_not_block_the_exit(queue, broker, python):
    queue.put_many(["a", "b"])
    script = """
        import sys, time, wellhead
        jobs = []
        with wellhead.JobQueue(*sys.argv[1:]) as queue:
            hang = lambda job: jobs.append(job) or time.sleep(3600)
            queue.work(hang, job_timeout=0.1, until_empty=True)
        print([job.cancelled() for job in jobs])
    """
    ended = python(script, queue.name, broker.bootstrap_servers)
    assert (ended.returncode, ended.stdout, counters(queue)) == (0, f"{[True] * 4}\n", (0, 2))


def test_a_task_that_times_out_is_cancelled_and_not_accepted(queue):
    queue.put("a")
    cancelled = []

    async def handle(job):
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            cancelled.append(job.delivery_count())

    run_async(queue, handle, job_timeout=0.01)
    assert (cancelled, counters(queue)) == ([1, 2], (0, 1))


@pytest.mark.parametrize("workers", [1, 2])
def test_a_running_job_survives_a_restart_of_the_broker(tmp_path, workers):
    brokers, jobs = [wellhead.Broker(tmp_path, listen="127.0.0.1:0")], []
    address = brokers[0].bootstrap_servers

    def handle(job):
        jobs.append(job)
        if len(jobs) == 1:
            brokers[0].close()
            brokers.append(wellhead.Broker(tmp_path, listen=address))
            heard(queue.status, lambda status: [p.in_flight for p in status] == [1])

    try:
        with wellhead.JobQueue("jobs", address, partitions=1) as queue:
            queue.put("a")
            queue.work(handle, workers=workers, until_empty=True)
    finally:
        brokers[-1].close()
    assert [job.cancelled() for job in jobs] == [False]


def test_until_empty_waits_through_an_outage(tmp_path):
    broker, stop = wellhead.Broker(tmp_path, listen="127.0.0.1:0"), threading.Event()
    with broker, wellhead.JobQueue("jobs", broker.bootstrap_servers) as queue:
        broker.close()
        request, failures = queue._admin.list_share_group_offsets, []

        def impatient(group, request_timeout):
            future = request(group, request_timeout=0.05)
            failures.append(future.exception())
            if len(failures) == 2:
                stop.set()
            return future

        queue._admin.list_share_group_offsets = impatient
        queue.work(print, until_empty=True, stop=stop)
    assert [type(e) for e in failures] == [KafkaException] * 2


@pytest.mark.parametrize("mode", ["threads", "asyncio", "until_empty"])
def test_sigterm_lets_the_running_job_finish(queue, broker, python, mode):
    queue.put("a")
    script = WORKER.format("os.kill(os.getpid(), signal.SIGTERM); time.sleep(0.3)")
    ended = python(script, broker.bootstrap_servers, queue.name, mode)
    assert ended.returncode == (128 + signal.SIGTERM if mode == "until_empty" else 0), ended.stderr
    assert counters(queue) == (0, 0)


def test_a_handler_whose_body_would_not_run_accepts_nothing(queue):
    def generator(job):
        yield

    async def async_generator(job):
        yield

    for handler in generator, async_generator:
        with pytest.raises(TypeError, match="generator"):
            queue.work(handler)
        with pytest.raises(TypeError, match="generator"):
            run_async(queue, handler)
    hidden = [generator, async_generator, lambda _: asyncio.sleep(0)]
    queue.put_many(["0", "1", "2"])
    queue.work(lambda job: hidden[int(job.value())](job), until_empty=True)
    queue.put_many(["0", "1"])
    run_async(queue, lambda job: hidden[int(job.value())](job))
    assert counters(queue) == (0, 5)


def test_a_pool_without_its_acl_fails_and_names_it(tmp_path):
    secured = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0", config=secured) as broker:
        config = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "jobs"}
        with wellhead.ShareConsumer(config, share_acknowledgement_mode="explicit") as consumer:
            consumer.subscribe(["jobs"])
            with pytest.raises(KafkaException, match=r"ACL Read on (group|topic) jobs") as denied:
                consumer.run(print)
    codes = KafkaError.GROUP_AUTHORIZATION_FAILED, KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert denied.value.args[0].code() in codes
