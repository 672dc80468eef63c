"""One streams program as one process and as two, over the same backlog.

The processes form their group on an empty topic and are paused while the backlog is written. The
time runs from their release until all have caught up, so it leaves out their start.
"""

import itertools
import json
import signal
import subprocess
import time
from pathlib import Path

from common import OURS, Figures, Wellhead, section, spread, table
from harness import Result
from settings import scaled
from streams import measure_program

RECORDS = 10_000_000
PARTITIONS = (2, 64)
PROCESSES = (1, 2)


def catch_up(members: list["subprocess.Popen[str]"]) -> list[Result]:
    for member in members:
        print(file=member.stdin, flush=True)
    return [json.loads(member.stdout.readline()) for member in members if member.stdout]


def once(
    program: Path, bootstrap: str, topic: str, records: int, partitions: int, processes: int
) -> Result:
    subprocess.run([program, "topic", bootstrap, topic, str(partitions)], check=True)
    command = [str(program), "member", "windowed-words", bootstrap, topic]
    members = [
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        for _ in range(processes)
    ]
    try:
        share = 2 * partitions // processes
        while any(figures["tasks"] != share for figures in catch_up(members)):
            time.sleep(0.1)
        before = sum(figures["cpu_seconds"] for figures in catch_up(members))
        for member in members:
            member.send_signal(signal.SIGSTOP)
        generate = [str(program), "generate", bootstrap, topic, str(records), str(partitions)]
        subprocess.run(generate, check=True, capture_output=True)
        begun = time.monotonic()
        for member in members:
            member.send_signal(signal.SIGCONT)
        after = catch_up(members)
        seconds = time.monotonic() - begun
    finally:
        for member in members:
            member.kill()
            member.wait()
    # Between processes each row is read twice: from the source and from the repartition topic.
    read, late = (sum(figures[name] for figures in after) for name in ("records_in", "late"))
    if late or read != records * min(processes, 2):
        raise SystemExit(f"{topic}: {read} rows were read, and {late} were late")
    return {
        "rate": records / seconds,
        "cpu": (sum(figures["cpu_seconds"] for figures in after) - before) * 1e6 / records,
        "memory": max(figures["memory_mb"] for figures in after),
    }


def processes(f: Figures) -> None:
    cases, records = list(itertools.product(PARTITIONS, PROCESSES)), scaled(RECORDS)
    for partitions, count in cases * f.rounds:
        with Wellhead() as broker:
            result = once(measure_program(), broker.address, "words", records, partitions, count)
        f.note("processes", OURS, partitions=partitions, processes=count, **result)
    columns = {"rate": "records/s", "cpu": "CPU us/record", "memory": "memory MB of one"}
    rows = [
        [p, n, *(spread(f.values("processes", k, partitions=p, processes=n)) for k in columns)]
        for p, n in cases
    ]
    text = (
        f"Count by another key in 10 s windows without grace, over a backlog of {records:,} "
        "records, without the start. Two processes exchange rows and watermarks through a "
        "repartition topic (fsync). No row was late."
    )
    head = ["partitions", "processes", *columns.values()]
    section("Streams: two processes", [text, "", *table(head, rows)])
