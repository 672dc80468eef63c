"""Measures Python's worker pools on a backlog of empty jobs, with the broker in another process.

    python bench/workers.py [JOBS]

It prints the rate and the worker's CPU time per job, from the first job to the last.
"""

import asyncio
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

import wellhead

BROKER = """
import sys, wellhead
with wellhead.Broker(sys.argv[1], listen="127.0.0.1:0") as broker:
    print(broker.bootstrap_servers, flush=True)
    sys.stdin.read()
"""


def measure(address: str, executor: str, workers: int, jobs: int) -> None:
    stop: Any = threading.Event() if executor == "threads" else asyncio.Event()
    marks: list[tuple[float, float]] = []

    def handle(job: wellhead.Message) -> None:
        if job.offset() in (0, jobs):
            marks.append((time.monotonic(), time.process_time()))
            if len(marks) == 2:
                stop.set()

    async def handle_async(job: wellhead.Message) -> None:
        handle(job)

    async def run_tasks() -> None:
        async with wellhead.AsyncShareConsumer(queue.consumer_config) as consumer:
            await consumer.subscribe([queue.name])
            await consumer.run(handle_async, workers=workers, stop=stop)

    batches = {"batch.num.messages": 100}
    with wellhead.JobQueue(f"{executor}-{workers}", address, partitions=1, config=batches) as queue:
        queue.put_many([bytes(100)] * (jobs + 1))
        if executor == "threads":
            queue.work(handle, workers=workers, stop=stop)
        else:
            asyncio.run(run_tasks())
    seconds, cpu = (end - start for start, end in zip(*marks, strict=True))
    print(f"{executor} x {workers:3}: {jobs / seconds:7,.0f} jobs/s, {cpu / jobs * 1e6:5.0f} µs")


def main(jobs: int) -> None:
    with tempfile.TemporaryDirectory() as data:
        command = [sys.executable, "-c", BROKER, data]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as broker:
            assert broker.stdout is not None
            address = broker.stdout.readline().decode().strip()
            for executor in "threads", "asyncio":
                for workers in 1, 8, 100:
                    measure(address, executor, workers, jobs * min(workers, 10) // 10)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 50_000)
