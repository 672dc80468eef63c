"""The summary of docs/benchmarks.md: selected figures beside their rivals, as plots and tables."""

import string
import textwrap
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import nexmark_queries
import saturation
import sql
import streams
import tpch
from common import KAFKA, OURS, Figures, number, table
from large_inputs import FACTOR, SUITES
from settings import ROUNDS, scaled
from sql_engines import APPLICATION, FLINK, STORED
from sql_suite import TOO_SHORT, mean

Selection = dict[str, object]

LOWER_IS_BETTER = ("ms", "s", "CPU s", "CPU ms", "CPU us", "MB")
SYNCED: Selection = {"durability": "fsync"}
CLASSES: dict[str, Selection] = {"": SYNCED, ", both page-cache": {"durability": "page-cache"}}

CAVEATS = """\
## What the figures leave out
- **Nexmark and TPC-H** read a backlog from one partition per topic, so they show neither latency
  nor scaling. A stored query commits every 100 ms, or less often if its commits are slow, and Flink
  at each checkpoint, every 10 s. Flink keeps all state on its heap; RocksDB is not measured.
- **Nexmark's mean** includes six stateless queries. It omits q10, which writes files, and q12,
  whose windows in processing time have no comparable result.
- **Transactions** are back to back, from one producer. Kafka rejects a transaction until the
  previous one's markers are written, so its client retries, while Wellhead holds the request. That
  probably explains Kafka's low rate with three replicas, but the cause has not been isolated.
- **Kafka's restart** includes waiting for its old session to expire, which takes 9 s by default.
- **The pause of a failover** is either short or nearly a second, depending on when librdkafka asks
  for metadata. After a power failure, Wellhead also waits for its session timeout.
- **State on disk** is compared only with Wellhead in memory. Redpanda is not measured, nor is a
  streaming SQL engine that is written in Rust.
"""


class Origin(NamedTuple):
    """How a figure was measured."""

    build: str
    machine: str
    rounds: int
    scale: float

    @property
    def rounds_text(self) -> str:
        return "1 round" if self.rounds == 1 else f"{self.rounds} rounds"

    @property
    def warning(self) -> str:
        """A suffix for the rows of a figure with fewer rounds than the method requires."""
        return f", {self.rounds_text}" if self.rounds < ROUNDS else ""

    def __str__(self) -> str:
        scale = "" if self.scale == 1 else f", scale {self.scale:g}"
        return f"{self.build}; {self.machine}; {self.rounds_text}{scale}"


class Row(NamedTuple):
    title: str
    rival: str
    unit: str
    ours: float
    theirs: float

    @property
    def advantage(self) -> float:
        """Above 1 if Wellhead is better."""
        if min(self.ours, self.theirs) <= 0:
            return saturation.mark(1, TOO_SHORT)
        ratio = saturation.ratio(self.ours, self.theirs)
        inverse = saturation.mark(1 / ratio, saturation.reason_of(ratio))
        return inverse if self.unit in LOWER_IS_BETTER else ratio


class Source(NamedTuple):
    """The runs of one section, and the selections of Wellhead's side and of its rival's."""

    f: Figures
    figure: str
    rival: str
    ours: Selection
    theirs: Selection

    def row(self, title: str, metric: str, unit: str, **case: object) -> Row:
        sides = [self.f.median(self.figure, metric, **s | case) for s in (self.ours, self.theirs)]
        if None in sides:
            raise SystemExit(f"the summary lacks runs of {self.figure} for: {title}")
        return Row(title, self.rival, unit, *sides)


def beside_kafka(f: Figures, figure: str, **ours: object) -> Source:
    return Source(f, figure, "Kafka", {"side": OURS, **ours}, {"side": KAFKA})


def beside(f: Figures, figure: str, rival: str, side: str) -> Source:
    return Source(f, figure, rival, {"side": OURS}, {"side": side})


def start(f: Figures) -> Iterator[Row]:
    brokers = beside_kafka(f, "start")
    yield brokers.row("Startup to the first acknowledged record", "first_ack_ms", "ms")
    yield brokers.row("Idle memory", "memory_mb", "MB")


def restart(f: Figures) -> Iterator[Row]:
    title = f"Restart after kill -9, {scaled(62) * 100:,} partitions"
    yield beside_kafka(f, "restart").row(title, "killed_ms", "ms")


def throughput(f: Figures) -> Iterator[Row]:
    rates = beside_kafka(f, "throughput", **SYNCED)
    title = f"Broker CPU, {scaled(2_000_000) / 1e6:g} M records of 100 B"
    yield rates.row(title, "broker_cpu_s", "CPU s", case="100 B")
    yield rates.row("Producing 10 KB records", "produce_mb_s", "MB/s", case="10 KB")


def fsync(f: Figures) -> Iterator[Row]:
    title = "Producing 10 KB records, both fsync"
    yield beside_kafka(f, "fsync-1").row(title, "mb_s", "MB/s", client=OURS, size=10_000)


def tls(f: Figures) -> Iterator[Row]:
    reads = beside_kafka(f, "tls")
    for how in ("plain", "TLS"):
        title = f"Reading with librdkafka, {how}"
        yield reads.row(title, "consume_mb_s", "MB/s", client="librdkafka", how=how)


def latency(f: Figures) -> Iterator[Row]:
    for rate in sorted(set(f.values("latency", "rate"))):
        for name, ours in CLASSES.items():
            brokers = beside_kafka(f, "latency", **ours)
            yield brokers.row(f"p99 at {rate:,} records/s{name}", "p99_ms", "ms", rate=rate)


def queues(f: Figures) -> Iterator[Row]:
    queue = beside_kafka(f, "records/s, 500 per poll")
    title = "A job queue, one consumer, 500 per poll"
    yield queue.row(title, "records_per_s", "records/s", members=1)


def conditional_appends(f: Figures) -> Iterator[Row]:
    for writers, name in ((1, "one writer"), (64, "64 writers")):
        figure = f"appends of {writers} writers with 1 events per key"
        appends = beside(f, figure, "PostgreSQL", "postgresql")
        yield appends.row(f"Conditional appends, {name}, both fsync", "appends_per_s", "appends/s")


def replicated(f: Figures) -> Iterator[Row]:
    for name, ours in CLASSES.items():
        replicas = beside_kafka(f, "replicated", **ours)
        yield replicas.row(f"Three replicas: producing{name}", "produce", "records/s", client=OURS)
        for linger, how in ((0, "without"), (5, "with")):
            title = f"Three replicas: p99 {how} linger{name}"
            yield replicas.row(title, "p99_ms", "ms", linger_ms=linger)


def transaction_rate(f: Figures) -> Iterator[Row]:
    commits = beside_kafka(f, "transactions/s, back to back")
    for nodes, name in ((1, "One node"), (3, "Three replicas")):
        yield commits.row(f"{name}: transactions", "transactions_per_s", "commits/s", nodes=nodes)


def failover(f: Figures) -> Iterator[Row]:
    side, event = "kafka, 3 s sessions", "a leader, kill -9"
    title = "Pause after kill -9 of a leader, Kafka tuned"
    pause = beside(f, "failover", "Kafka", side).row(title, "gap_ms", "ms", event=event)
    yield pause
    longest = [max(f.values("failover", "gap_ms", side=s, event=event)) for s in (OURS, side)]
    yield pause._replace(title="The same pause, longest run", ours=longest[0], theirs=longest[1])


def extremes(suite: str, rows: list[Row]) -> Iterator[Row]:
    """The geometric mean of a suite's cases, its best case, and its worst."""
    sides = [[row.ours for row in rows], [row.theirs for row in rows]]
    ours, theirs = (mean(side) or 0 for side in sides)
    yield rows[0]._replace(title=f"{suite}: geometric mean", ours=ours, theirs=theirs)
    for name, pick in (("best", max), ("worst", min)):
        row = pick(rows, key=lambda row: row.advantage)
        yield row._replace(title=f"{suite}: {name} ({row.title})")


def sql_suite(f: Figures, title: str, suite: str, queries: Iterable[str]) -> Iterator[Row]:
    """Stored queries beside Flink, and their mean beside the same queries in an application."""

    def stored_beside(rival: str, side: str) -> Iterator[Row]:
        sides: list[Selection] = [{"side": STORED}, {"side": side}]
        sources = {name: Source(f, f"{suite} {name}", rival, *sides) for name in queries}
        rows = [source.row(name, "rate", "events/CPU s") for name, source in sources.items()]
        return extremes(f"{title}, stored", rows)

    yield from stored_beside("Flink with checkpoints", FLINK)
    yield next(stored_beside("in an application", APPLICATION))


def stream_rates(f: Figures) -> Iterator[Row]:
    engines = beside(f, "streams", "Kafka Streams", "kafka-streams")
    rows = [engines.row(name, "rate", "records/s", workload=name) for name in streams.WORKLOADS]
    return extremes("Streams", rows)


def stream_latency(f: Figures) -> Iterator[Row]:
    engines = beside(f, "stream_latency", "Kafka Streams", "kafka-streams")
    yield engines.row("Streams: p99 of a filter", "p99_ms", "ms")


def large_inputs(f: Figures) -> Iterator[Row]:
    for figure in dict.fromkeys(run["figure"] for run in f.all):
        suite, name = figure.split()
        query = Source(f, figure, "Flink with checkpoints", {"side": STORED}, {"side": FLINK})
        title = f"{SUITES[suite]}, stored: {name} at {FACTOR} times the size"
        yield query.row(title, "rate", "events/CPU s")


def one_off_queries(f: Figures) -> Iterator[Row]:
    for title, ours, form in (
        ("20 one-off queries", OURS, "JSON"),
        ("20 one-off queries", OURS, "Parquet"),
        ("20 one-off queries, cached", "wellhead, cached", "Parquet"),
    ):
        queries = Source(f, "sql", f"DuckDB on {form}", {"side": ours}, {"side": f"duckdb, {form}"})
        yield queries.row(title, "cpu_ms", "CPU ms")


def time_range(f: Figures) -> Iterator[Row]:
    for side in (sql.FIRST, sql.SAME_PROCESS):
        query = Source(f, "time_range", "its full scan", {"side": side}, {"side": sql.FULL})
        yield query.row(f"A topic's {side}", "cpu_ms", "CPU ms")


def spilled_state(f: Figures) -> Iterator[Row]:
    spill = Source(f, "spill", "itself in memory", {"spills": True}, {"spills": False})
    for keys in ("uniform", "Zipf"):
        yield spill.row(f"State on disk, {keys} keys", "records_per_s", "records/s", keys=keys)


def processes(f: Figures) -> Iterator[Row]:
    two = Source(f, "processes", "one process", {"processes": 2}, {"processes": 1})
    yield two.row("Two processes, per record", "cpu", "CPU us", partitions=2)


class Group(NamedTuple):
    """A table of the summary, and its plot."""

    title: str
    plot: str

    @property
    def caption(self) -> str:
        return f"{self.title}: Wellhead beside each rival"


#: Selects the rows of each figure, in the summary's order.
ROWS: dict[Group, dict[str, Callable[[Figures], Iterator[Row]]]] = {
    Group("The broker", "summary-broker.svg"): {
        "start": start,
        "restart": restart,
        "throughput": throughput,
        "fsync": fsync,
        "tls": tls,
        "latency": latency,
        "queues": queues,
        "conditional_appends": conditional_appends,
        "replicated": replicated,
        "transaction_rate": transaction_rate,
        "failover": failover,
    },
    Group("Stream processing and SQL", "summary-processing.svg"): {
        "stream_rates": stream_rates,
        "stream_latency": stream_latency,
        "nexmark": lambda f: sql_suite(f, "Nexmark", "nexmark", nexmark_queries.QUERIES),
        "tpch": lambda f: sql_suite(f, "TPC-H under changes", "tpch", tpch.QUERIES),
        "large_inputs": large_inputs,
        "sql": one_off_queries,
        "time_range": time_range,
        "spilled_state": spilled_state,
        "processes": processes,
    },
}
Groups = dict[Group, list[tuple[Origin, Row]]]


def rows_of(figure: str, f: Figures) -> list[Row]:
    return [row for group in ROWS.values() if figure in group for row in group[figure](f)]


def grouped(figures: dict[str, tuple[Origin, list[Row]]]) -> Groups:
    return {
        group: [(figures[n][0], row) for n in names if n in figures for row in figures[n][1]]
        for group, names in ROWS.items()
    }


def factor(row: Row) -> str:
    ratio = max(row.advantage, 1 / row.advantage)
    text = f"{ratio:.0f}x" if ratio >= 9.95 else f"{ratio:.1f}x"
    return "equal" if text == "1.0x" else f"{text} {'better' if row.advantage > 1 else 'worse'}"


def cells(row: Row) -> list[str]:
    verdict = f"**{factor(row)}**" if factor(row).endswith("worse") else factor(row)
    if reason := saturation.reason_of(row.advantage):
        verdict = f"{verdict}, {reason}" if reason == saturation.GENERATOR else "inconclusive"
    values = [number(row.ours), f"{number(row.theirs)} ({row.rival})"]
    return [row.title, row.unit, *values, verdict]


def plot(group: Group, entries: list[tuple[Origin, Row]], folder: Path) -> None:
    import matplotlib.pyplot as plt

    conclusive = (None, saturation.GENERATOR)
    entries = [(o, row) for o, row in entries if saturation.reason_of(row.advantage) in conclusive]
    rows, title, path = [row for _, row in entries], group.caption, folder / group.plot
    with plt.rc_context({"svg.hashsalt": path.stem, "svg.fonttype": "none", "font.size": 9}):
        figure, axes = plt.subplots(figsize=(5.5, 0.27 * len(rows) + 0.6))
        colors = ["#1f6f8b" if row.advantage >= 1 else "#c7893b" for row in rows]
        labels = [f"{row.title} ({row.rival}{origin.warning})" for origin, row in entries]
        bars = axes.barh(labels, [row.advantage - 1 for row in rows], left=1, color=colors)
        axes.bar_label(bars, list(map(factor, rows)), padding=3, fontsize=8)
        ticks = [0.1, 1, 10, 100]
        axes.set(xscale="log", xlim=(0.01, 1500), ylim=(len(rows) - 0.4, -0.6), title=title)
        axes.set_xticks(ticks, ["10x worse", "equal", "10x", "100x better"])
        axes.minorticks_off()
        axes.axvline(1, color="#555", linewidth=0.8)
        axes.spines[["top", "right", "left"]].set_visible(False)
        axes.tick_params(axis="y", length=0)
        figure.savefig(path, metadata={"Date": None, "Creator": None}, bbox_inches="tight")
        plt.close(figure)


def section(groups: Groups) -> str:
    origins = dict.fromkeys(origin for entries in groups.values() for origin, _ in entries)
    letters = dict(zip(origins, string.ascii_uppercase))
    text = (
        "Unless a row names the class, Wellhead syncs each write, and Kafka does not. A small "
        "difference often lies within the ranges of the full tables."
    )
    if any(origin.warning for origin in origins):
        text += (
            f" A row with fewer than {ROUNDS} rounds says so, and is less certain. One round is a "
            "single measurement without a range."
        )
    lines = ["## Summary", textwrap.fill(text, 100), ""]
    for group in groups:
        lines += [f"![{group.caption}](plots/{group.plot})", ""]
    for group, entries in groups.items():
        rows = [[*cells(row), f"{letters[origin]}{origin.warning}"] for origin, row in entries]
        lines += table([group.title, "unit", "Wellhead", "rival", "Wellhead is", "run"], rows)
    runs = [[x, o.build, o.machine, o.rounds, f"{o.scale:g}"] for o, x in letters.items()]
    return "\n".join(lines + table(["run", "build", "machine", "rounds", "scale"], runs))
