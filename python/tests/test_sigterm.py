"""Main loops finish and commit their current work on SIGTERM.

Each program signals itself in the middle of its work, so nothing depends on timing.
"""

import signal
import subprocess
import textwrap
from collections.abc import Callable
from typing import Any

import pytest

import wellhead

PRELUDE = """
import os, signal, sys, threading, wellhead, wellhead.streams
signal.signal(signal.SIGTERM, signal.SIG_DFL)
servers, topic, group = sys.argv[1:]
config = {"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest"}

def work(_=None):
    signal.raise_signal(signal.SIGTERM)
    print("finished", flush=True)

def consumer():
    c = wellhead.Consumer(config)
    c.assign([wellhead.TopicPartition(topic, 0, 0)])
    return c

app = wellhead.streams.App(group, servers, commit_interval_ms=600_000)
rows = app.stream(topic, format="text")
"""
TWO_TASKS = """
import asyncio
async def serve(config, handle):
    async with wellhead.AsyncConsumer(config) as c:
        await c.assign([wellhead.TopicPartition(topic, 0, 0)])
        async for _ in ITERATOR:
            await handle()
async def main():
    began, signalled = asyncio.Event(), asyncio.Event()
    async def quick():
        await began.wait()
        signal.raise_signal(signal.SIGTERM)
        signalled.set()
    async def slow():
        began.set()
        await signalled.wait()
        await asyncio.sleep(0.1)
        print("finished")
    await asyncio.gather(serve({**config, "group.id": topic}, quick), serve(config, slow))
asyncio.run(main())
"""
WAIT = """
def work_while_waiting(_):
    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        os.sched_yield()
    work()
rows.foreach(work_while_waiting)
app.start().wait"""
OWN_HANDLER = "signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))\n"
Run = Callable[[str], "subprocess.CompletedProcess[str]"]


@pytest.fixture
def run(python: Any, broker: wellhead.Broker, topic: str, group: str) -> Run:
    with wellhead.Producer(bootstrap_servers=broker.bootstrap_servers, linger_ms=60_000) as p:
        p.produce_batch(topic, [{"value": "v"}] * 3, partition=0)
    address = broker.bootstrap_servers
    return lambda program: python(PRELUDE + textwrap.dedent(program), address, topic, group)


LOOPS = {
    "run": ("rows.foreach(work); app.run()", 0, 3),
    "wait": (WAIT + "()", 0, 3),
    "bounded-wait": (WAIT + "(600)", 143, 3),
    "own-handler": (OWN_HANDLER + "rows.foreach(work); app.run()", 7, 3),
    "messages": ("for m in (c := consumer()): work()", 0, 1),
    "batches": ("with consumer() as c:\n for b in c.batches(2): work()", 0, 2),
    "async-messages": (TWO_TASKS.replace("ITERATOR", "c"), 0, 1),
    "async-batches": (TWO_TASKS.replace("ITERATOR", "c.batches(2)"), 0, 2),
}


@pytest.mark.parametrize("loop", LOOPS)
def test_a_loop_drains(run: Run, consumer: Any, topic: str, loop: str) -> None:
    program, status, offset = LOOPS[loop]
    done = run(program)
    assert (done.returncode, done.stdout) == (status, "finished\n"), done.stderr
    assert "Traceback" not in done.stderr
    assert consumer().committed([wellhead.TopicPartition(topic, 0)], 60)[0].offset == offset


@pytest.mark.parametrize(
    "program",
    [
        "for m in consumer(): work(); work()",
        "for m in consumer(): work(); break",
        "for m in consumer(): break\nprint('finished', flush=True); work()",
        "wellhead._sigterm.ITERATION_GRACE_S = 0; kept = iter(consumer()); next(kept)\n"
        "print('finished', flush=True); signal.raise_signal(15); threading.Event().wait()",
    ],
    ids=["second-signal", "break", "after-the-loop", "abandoned-iterator"],
)
def test_the_signal_is_never_lost(run: Run, program: str) -> None:
    done = run(program)
    assert (done.returncode, done.stdout) == (-signal.SIGTERM, "finished\n"), done.stderr


def test_children_threads_and_nested_loops(run: Run) -> None:
    done = run("""
        for m in consumer():
            if (child := os.fork()) == 0:
                threading.Event().wait(60)
                os._exit(0)
            os.kill(child, signal.SIGTERM)
            print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
            began = threading.Event()
            rows.foreach(lambda _: began.set())
            thread = threading.Thread(target=app.run)
            thread.start()
            began.wait()
            work()
            thread.join()
            print(app.state, next(iter(consumer())).offset())
    """)
    assert (done.returncode, done.stdout) == (0, "-15\nfinished\nstopped 0\n"), done.stderr
