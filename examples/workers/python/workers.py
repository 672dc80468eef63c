"""A worker pool that computes square roots, with retries, a delayed job and a dead letter.

Usage: workers.py [HOST:PORT]. Without an address, the broker runs in this process.
"""

import math
import sys
import tempfile
import uuid

import wellhead

JOBS = 100
roots: set[int] = set()


def handle(job: wellhead.Message) -> None:
    text = job.value().decode()
    if not text.isdigit():
        raise wellhead.Reject(f"{text!r} is not a number")
    if text == "49" and job.delivery_count() == 1:
        raise ConnectionError("a simulated outage")
    # A job may run twice, so its effect is idempotent.
    roots.add(math.isqrt(int(text)))


def main(bootstrap: str) -> None:
    name = f"squares-{uuid.uuid4().hex[:8]}"
    with wellhead.JobQueue(name, bootstrap, max_attempts=3, retry_backoff=0.1) as queue:
        queue.put("0", delay=0.3)
        queue.put("seven")
        queue.put_many(str(n * n) for n in range(1, JOBS))
        queue.work(handle, workers=4, until_empty=True)
        dead = queue.redrive(dry_run=True).redriven
    if roots != set(range(JOBS)) or dead != 1:
        sys.exit(f"wrong result: {len(roots)} roots and {dead} dead letters")
    print(f"{len(roots)} jobs done and {dead} dead letter, as expected")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(sys.argv[1] if len(sys.argv) > 1 else f"embedded://{directory}")
