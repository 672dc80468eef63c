"""Worker pools: examples/workers, which check their own results, and a failover."""

import subprocess
import sys
import threading
from pathlib import Path

import pytest
from conftest import REPO, need
from nodes import Nodes

import wellhead


@pytest.mark.parametrize("language", ["python", "go"])
def test_worker_pool_example(language: str) -> None:
    command = [sys.executable, "workers/python/workers.py"]
    if language == "go":
        command = [need("go"), "run", "./workers/go"]
    printed = subprocess.check_output(command, cwd=REPO / "examples", text=True, timeout=300)
    assert printed == "100 jobs done and 1 dead letter, as expected\n"


def test_a_queue_with_default_settings_survives_a_node(tmp_path: Path) -> None:
    nodes, finished = Nodes(tmp_path, 3), threading.Event()
    jobs = {b"%d" % n for n in range(30)}

    def handle(job: wellhead.Message) -> None:
        jobs.discard(job.value())
        nodes.all[1].process.kill()
        if not jobs:
            finished.set()

    watchdog = threading.Timer(120, finished.set)
    watchdog.start()
    try:
        nodes.together()
        with wellhead.JobQueue("jobs", nodes.all[0].address, partitions=3) as queue:
            for job in jobs:
                queue.put(job, key=job)
            queue.work(handle, stop=finished)
    finally:
        watchdog.cancel()
        nodes.stop()
    assert not jobs
