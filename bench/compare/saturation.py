"""Detects runs that measure a backlog or the load generator instead of the system under test.

The result of such a run is a `Limited` number. It keeps its reason through medians and ratios, so
that tables and checks show the reason.
"""

import statistics
from collections.abc import Callable, Sequence
from typing import Any

BACKLOG = "saturated"
GENERATOR = "generator-bound"
RIVAL = "inconclusive: the rival's figure is limited"

# A load 2 % above capacity delays the median record by 1 % of the run.
MEDIAN_DELAY_MAX = 0.01
# A backlog that begins late in a run shows only in the time that it takes to drain.
DRAIN_MAX = 0.1
# Each generator has one thread that handles every record.
GENERATOR_CORES_MAX = 0.9
TIMER_SLACK_MS = 1
HALVINGS_MAX = 3


class Limited(float):
    """A measurement that is worse than what the system can do, and why."""

    reason: str


def mark(value: float, reason: str | None) -> float:
    if reason is None:
        return value
    limited = Limited(value)
    limited.reason = reason
    return limited


def reason_of(value: object) -> str | None:
    return value.reason if isinstance(value, Limited) else None


def with_reasons(row: dict[str, Any]) -> dict[str, Any]:
    """A run's values for JSON, where a limited one needs a second key for its reason."""
    return row | {f"{key}_limit": why for key, value in row.items() if (why := reason_of(value))}


def from_reasons(row: dict[str, Any]) -> dict[str, Any]:
    """The inverse of `with_reasons`."""
    keys = [key for key in row if not key.endswith("_limit")]
    return {key: mark(row[key], row.get(f"{key}_limit")) for key in keys}


def check_latency(
    run: dict[str, float], seconds: float, expected_ms: float = 0
) -> dict[str, float]:
    """Marks the latencies of a run at a fixed rate, which count from each record's due time.

    `expected_ms` is a delay by design, such as a commit interval. A generator may also report
    `drain_s` and `send_delay_ms`, the p99 of its own lag behind the schedule.
    """
    queued_s = (run["p50_ms"] - expected_ms) / 1000
    reason = None
    if queued_s > MEDIAN_DELAY_MAX * seconds or run.get("drain_s", 0) > DRAIN_MAX * seconds:
        reason = BACKLOG
    elif run.get("send_delay_ms", 0) > max(TIMER_SLACK_MS, run["p99_ms"] / 2):
        reason = GENERATOR
    return {key: mark(value, reason if key.endswith("_ms") else None) for key, value in run.items()}


def check_throughput(rate: float, records: float, generator_cpu_s: float, cpu_s: float) -> float:
    """Marks an unthrottled rate if its generator used a whole core, and more than the servers."""
    cores = generator_cpu_s * rate / records
    is_bound = cores >= GENERATOR_CORES_MAX and generator_cpu_s > cpu_s
    return mark(rate, GENERATOR if is_bound else None)


def sustained_rate(rate: int, latency_at: Callable[[int], float]) -> int:
    """Halves a rate until it builds no backlog. Runs at the lowest rate may still be saturated."""
    for _ in range(HALVINGS_MAX):
        if reason_of(latency_at(rate)) != BACKLOG:
            break
        rate //= 2
    return rate


def median(values: Sequence[float]) -> float:
    """The median of all runs. It is limited if at least half of them are."""
    reasons = [reason for reason in map(reason_of, values) if reason]
    reason = statistics.mode(reasons) if 2 * len(reasons) >= len(values) else None
    return mark(float(statistics.median(values)), reason)


def ratio(ours: float, rival: float) -> float:
    return mark(ours / rival, RIVAL if reason_of(rival) else reason_of(ours))


def annotate(text: str, values: Sequence[float]) -> str:
    """The table cell for these runs. The size of a backlog is not shown."""
    reason = reason_of(median(values))
    if reason:
        return f"{reason}: {text}" if reason == GENERATOR else reason.split(":")[0]
    saturated = sum(reason_of(value) == BACKLOG for value in values)
    return f"{text}; {saturated} {BACKLOG}" if saturated else text


def verdict(holds: bool, text: str, value: float) -> tuple[bool, str]:
    """A limit only harms its own side, so Wellhead can pass a check despite its generator."""
    reason = reason_of(value)
    return holds and reason in (None, GENERATOR), f"{text} ({reason})" if reason else text
