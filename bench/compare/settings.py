"""The options of a run, and Kafka's settings, which docs/internals/benchmarking.md explains."""

import os
from dataclasses import dataclass
from pathlib import Path

ROUNDS = 5
#: A lower `--scale` is a smoke test.
FULL_METHOD_SCALE_MIN = 0.25

KAFKA_JVM = """-Xmx1g -Xms1g -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20
    -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -XX:MetaspaceSize=96m
    -XX:G1HeapRegionSize=16M -XX:MinMetaspaceFreeRatio=50 -XX:MaxMetaspaceFreeRatio=80
    -Djava.awt.headless=true -Dorg.slf4j.simpleLogger.defaultLogLevel=error""".split()
KAFKA_PROPERTIES = {
    "socket.send.buffer.bytes": "-1",
    "socket.receive.buffer.bytes": "-1",
    "replica.socket.receive.buffer.bytes": "-1",
    "group.initial.rebalance.delay.ms": "0",
    "num.recovery.threads.per.data.dir": str(max(2, os.cpu_count() or 1)),
}
# By default, Kafka removes a deleted topic's files a minute later, during some other run.
KAFKA_PROMPT_DELETION = {"log.segment.delete.delay.ms": "100", "log.initial.task.delay.ms": "1000"}
KAFKA_FAST_FAILOVER = {
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "500",
    "controller.quorum.fetch.timeout.ms": "1000",
    "replica.fetch.backoff.ms": "100",
}


@dataclass
class Options:
    scale: float = 1
    #: The folder of the figure that is being measured, if its result will be kept.
    results: Path | None = None
    has_rivals: bool = True


OPTIONS = Options()


def scaled(size: int) -> int:
    """A count of records or seconds, times `--scale`."""
    return max(1, round(size * OPTIONS.scale))


def shortened(size: int) -> int:
    """A duration or the size of a warm-up, which only a smoke test scales."""
    return scaled(size) if OPTIONS.scale < FULL_METHOD_SCALE_MIN else size


def duration_s(seconds: int) -> int:
    """The length of a run at a fixed rate, which a scale above 1 extends."""
    return max(scaled(seconds), shortened(seconds))
