"""Runs a continuous SQL query as a stored query, in an application, and in Apache Flink."""

import json
import os
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import common
from common import BUILD, HERE, Wellhead
from harness import resident, wellhead
from settings import OPTIONS, shortened

STORED, APPLICATION, FLINK = "stored", "application", "flink"
TIMEOUT_S = 7200
CHECKPOINT_INTERVAL_S = 10

# docs/internals/benchmarking.md gives the reason for each of Flink's settings.
FLINK_KAFKA = """'properties.bootstrap.servers' = '{address}',
    'properties.receive.buffer.bytes' = '-1', 'properties.send.buffer.bytes' = '-1'"""
FLINK_SOURCE = """'value.format' = 'json', 'scan.bounded.mode' = 'latest-offset',
    'properties.max.poll.records' = '10000', 'properties.fetch.max.wait.ms' = '10'"""
FLINK_SINK = """'properties.batch.size' = '262144', 'properties.linger.ms' = '20',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{output}-',
    'sink.transaction-naming-strategy' = 'POOLING',
    'properties.transaction.timeout.ms' = '900000'"""
FLINK_UPSERT = "'connector' = 'upsert-kafka', 'key.format' = 'json'"
FLINK_BUFFER = "'sink.buffer-flush.max-rows' = '50000', 'sink.buffer-flush.interval' = '1 s'"
FLINK_SPELLINGS = {"varchar": "string", "to_timestamp_millis(ms)": "TO_TIMESTAMP_LTZ(ms, 3)"}


class Source(NamedTuple):
    kind: str  # STREAM, or TABLE if the columns end with a primary key
    name: str
    columns: str
    topic: str


class Job(NamedTuple):
    sources: list[Source]
    views: list[str]
    select: str
    kind: str  # of Wellhead's result: STREAM or MATERIALIZED VIEW
    #: If Flink's result has updates, it writes upserts by this key, or else a Debezium changelog.
    upsert_key: str = ""
    is_changelog: bool = False


#: Runs a job into an output topic until all results are committed, and yields the CPU seconds that
#: this took outside the broker. Leaving the context cleans up, which is not measured.
Engine = Callable[[Job, str], AbstractContextManager[float]]


def wellhead_script(job: Job, output: str) -> str:
    script = []
    for source in job.sources:
        key_format = ", key_format = 'json'" if source.kind == "TABLE" else ""
        options = f"topic = '{source.topic}'{key_format}"
        script.append(f"CREATE {source.kind} {source.name} ({source.columns}) WITH ({options})")
    query = f"CREATE {job.kind} {output} WITH (key_format = 'json') AS {job.select}"
    return ";".join([*script, *job.views, query])


@contextmanager
def run_application(address: str, job: Job, output: str) -> Iterator[float]:
    one_core = ["taskset", "-c", min(os.sched_getaffinity(0))]
    program = [sys.executable, HERE / "sql_application.py"]
    arguments = [address, f"application-{output}", wellhead_script(job, output)]
    yield float(common.run([*one_core, *program, *arguments], TIMEOUT_S))


def check_stored(report: str) -> None:
    """Exits unless the output of the wait and of SHOW QUERIES describes an undisturbed query."""
    lines = report.splitlines()
    rows = [json.loads(line) for line in lines if line.startswith("{")]
    states = [(row["state"], row["restarts"], row["dropped"]) for row in rows if "state" in row]
    # Any line that is not a row is a warning.
    if states != [("running", 0, 0)] or len(rows) != len(lines):
        raise SystemExit(f"the stored query did not process all its input:\n{report}")


def check_offsets(address: str, group: str, topics: list[str]) -> None:
    """Exits unless the group has committed the end of each topic."""
    from confluent_kafka import Consumer, TopicPartition

    with closing(Consumer({"bootstrap.servers": address, "group.id": group})) as consumer:
        for committed in consumer.committed([TopicPartition(t, 0) for t in topics], 60):
            _, end = consumer.get_watermark_offsets(committed, 60)
            if committed.offset != end:
                raise SystemExit(
                    f"{group} committed {committed.offset} of {end}: {committed.topic}"
                )


@contextmanager
def run_stored(address: str, job: Job, output: str) -> Iterator[float]:
    sql = ["--json", "--timeout", TIMEOUT_S, "shell", "-c"]
    # A one-off query waits until the queries that feed its topic have committed. It reads no rows.
    wait = f"SELECT count(*) FROM {output} WHERE false; SHOW QUERIES"
    script = f"{wellhead_script(job, output)};{wait}"
    report, _, cpu_s = common.timed([Wellhead.binary, "-b", address, *sql, script], TIMEOUT_S)
    yield cpu_s
    check_stored(report)
    (group,) = re.findall(r"Group: ([\w-]+)", wellhead(address, *sql, f"EXPLAIN {output}"))
    check_offsets(address, group, [source.topic for source in job.sources])
    objects = [f"{job.kind} {output}", *(f"VIEW {view.split()[2]}" for view in job.views)]
    objects += [f"{source.kind} {source.name}" for source in job.sources]
    wellhead(address, *sql, ";".join(f"DROP {name}" for name in objects))


def flink_script(address: str, job: Job, output: str) -> str:
    kafka, script = FLINK_KAFKA.format(address=address), []
    for kind, name, columns, topic in job.sources:
        connector = "'connector' = 'kafka', 'scan.startup.mode' = 'earliest-offset'"
        if kind == "TABLE":
            columns, connector = f"{columns} NOT ENFORCED", FLINK_UPSERT
        for ours, theirs in FLINK_SPELLINGS.items():
            columns = columns.replace(ours, theirs)
        if job.upsert_key:  # A primary key cannot be nullable.
            columns = re.sub("BIGINT|STRING", r"\g<0> NOT NULL", columns)
        options = f"{connector}, 'topic' = '{topic}', {kafka}, {FLINK_SOURCE}"
        script.append(f"CREATE TABLE {name} ({columns}) WITH ({options})")
    key, connector = "", "'connector' = 'kafka'"
    if job.upsert_key:
        key = f"(PRIMARY KEY ({job.upsert_key}) NOT ENFORCED)"
        connector = f"{FLINK_UPSERT}, {FLINK_BUFFER}"
    options = f"""{connector}, 'topic' = '{output}', {kafka}, {FLINK_SINK.format(output=output)},
        'value.format' = '{"debezium-json" if job.is_changelog else "json"}'"""
    script += [*job.views, f"CREATE TABLE {output} {key} WITH ({options}) AS {job.select}"]
    return " ".join(";".join(script).split())


class Flink:
    """An `Engine` whose JVM starts with the first job, and stays warm until `close`."""

    def __init__(self, broker: Wellhead, jars: Path) -> None:
        classes, source = BUILD / "classes", HERE / FLINK / "SqlRunner.java"
        common.run(["javac", "-cp", f"{jars}/*", "-d", classes, source])
        heap = ["-Xms2g", f"-XX:MaxRAMPercentage={75 if OPTIONS.scale > 1 else 40}"]
        jvm = [*heap, "-XX:+UseParallelGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
        checkpoints = [(broker.folder / "checkpoints").as_uri(), shortened(CHECKPOINT_INTERVAL_S)]
        self.command = ["java", *jvm, "-cp", f"{classes}:{jars}/*", "SqlRunner", *checkpoints]
        self.address, self.stack = broker.address, ExitStack()
        self.request: Callable[[str], float] | None = None

    @contextmanager
    def __call__(self, job: Job, output: str) -> Iterator[float]:
        self.request = self.request or self.stack.enter_context(resident(*self.command))
        yield self.request(flink_script(self.address, job, output))

    def close(self) -> None:
        self.stack.close()
        self.request = None
