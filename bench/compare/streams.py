"""Stream engines side by side over the same records on the same broker.

Each side is a process of its own that reads one topic from its first to its last record, at its documented best settings; the sides run in
turn, A B A B, and each figure is a median with its least and greatest. The broker is one `wellhead serve` for all of them, with its default
durability (fsync)."""

import json
import shutil
import statistics
import subprocess

from common import BUILD, HERE, Figures, Wellhead, jars, run, section, warn
from settings import OPTIONS, scaled

RECORDS, PARTITIONS = 2_000_000, 2
WORKLOADS = {
    "stateless": "filter and map, JSON in and out",
    "count": "count by key",
    "tumbling": "count by key in 10 s windows",
    "hop": "count by key, 10 s every 2 s, final results",
    "session": "count by key in sessions of 500 ms, final results",
    "join": "stream joined with a table",
    "words": "count by another key (repartitioned)",
}
# What the Python engines are asked for: what has one way to be said in them.
IN_PYTHON = ("stateless", "count", "tumbling", "hop", "session")
# Each one's package, and the newest Python on which it installs. Quix Streams requires a
# confluent-kafka that has no wheel for 3.15, and the wheels of Bytewax end at 3.12.
PACKAGES = {
    "quix": ("quixstreams==3.28.2", "python3.14"),
    "bytewax": ("bytewax[kafka]==0.21.1", "python3.12"),
}


def java_side():
    """Measure compiled against Kafka's jars. None without Java."""
    lib, classes = jars(), BUILD / "classes"
    if lib is None:
        return None
    classes.mkdir(parents=True, exist_ok=True)
    run(["javac", "-nowarn", "-cp", f"{lib}/*", "-d", classes, HERE / "java" / "Measure.java"])
    return ["java", "-Xms1g", "-Xmx2g", "-XX:+UseParallelGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", f"{classes}:{lib}/*", "Measure"]


def python_side(name):
    """The rival's program in a virtual environment with its package. None without its Python."""
    package, interpreter = PACKAGES[name]
    venv = BUILD / f"venv-{name}-{package.partition('==')[2]}-{interpreter}"
    python = venv / "bin" / "python"
    if not (venv / "complete").exists():
        # A version manager has commands even for the versions that it does not select.
        if not shutil.which(interpreter) or subprocess.run([interpreter, "-c", ""]).returncode:
            warn(f"{name} is skipped: {interpreter} is needed")
            return None
        run([interpreter, "-m", "venv", "--clear", venv])
        run([python, "-m", "pip", "install", "-q", package])
        (venv / "complete").touch()
    return [python, HERE / f"measure_{name}.py"]


def sides(packages=PACKAGES):
    if not OPTIONS.has_rivals:
        return {"wellhead": [measure_program()]}
    out = {"wellhead": [measure_program()], "kafka-streams": java_side(), **{name: python_side(name) for name in packages}}
    if out["kafka-streams"] is None:
        warn("kafka-streams is skipped: java and mvn are needed")
    return {name: command for name, command in out.items() if command}


def measure_program():
    return Wellhead.binary.parent / "examples" / "measure"


def median(values):
    return f"{statistics.median(values):,.0f} ({min(values):,.0f} - {max(values):,.0f})"


def exactly_once(f: Figures, bootstrap: str) -> list[str]:
    """Both guarantees at the same commit interval, in alternating runs."""
    program, records, commit_ms = measure_program(), scaled(5 * RECORDS), 100
    run([program, "generate", bootstrap, "guarantees", records, PARTITIONS])
    lines = [
        f"The cost of exactly-once: {records:,} records, with a commit every {commit_ms} ms.",
        "",
        "| workload | `at_least_once`, records/s | `exactly_once_v2`, records/s | ratio |",
        "|---|---|---|---|",
    ]
    for workload in ("stateless", "tumbling", "words"):
        command = [program, "run", workload, bootstrap, "guarantees", records]
        plain, exact = [], []
        for _ in range(f.rounds):
            for guarantee, found in (("at_least_once", plain), ("exactly_once_v2", exact)):
                found.append(json.loads(run([*command, guarantee, commit_ms]))["per_second"])
        ratio = statistics.median(exact) / statistics.median(plain)
        lines.append(f"| {WORKLOADS[workload]} | {median(plain)} | {median(exact)} | {ratio:.2f} |")
        f.aim(ratio >= 0.85, f"{workload} exactly-once >= 0.85 of at-least-once: {ratio:.2f}")
    return lines


def measure(f):
    with Wellhead() as broker:
        section("Streams: exactly-once", exactly_once(f, broker.address))
