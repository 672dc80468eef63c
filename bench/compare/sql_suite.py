"""Measures a suite of continuous SQL queries, Nexmark or TPC-H, on the sides of sql_engines.py."""

import itertools
import json
import statistics
import subprocess
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import common
import saturation
from broker import drop
from common import Figures, Wellhead, spread, table
from harness import cpu_seconds, wellhead
from settings import OPTIONS, shortened
from sql_engines import (
    APPLICATION,
    FLINK,
    STORED,
    TIMEOUT_S,
    Engine,
    Flink,
    Job,
    run_application,
    run_stored,
)

RUN_S = 10
JVM_WARM_UPS = 3
TOO_SHORT = "too short to measure"
TOPIC_NUMBERS = itertools.count()


class Case(NamedTuple):
    """One query, as jobs over three sizes of input."""

    name: str
    title: str
    events: int
    full: Job
    warm_up: Job
    startup: Job  # with hardly any input


class Outcome(NamedTuple):
    """A finished query."""

    title: str
    events: int
    result_rows: int
    runs: list[dict[str, Any]]

    def store(self, path: Path) -> None:
        runs = list(map(saturation.with_reasons, self.runs))
        path.write_text(json.dumps(self._replace(runs=runs)._asdict()))

    @staticmethod
    def load(path: Path) -> "Outcome":
        content = json.loads(path.read_text())
        return Outcome(**content | {"runs": list(map(saturation.from_reasons, content["runs"]))})


class Cost(NamedTuple):
    cpu_s: float  # of the engine and the broker
    wall_s: float

    @property
    def busy_s(self) -> float:
        """The duration, to which neither idle waiting nor a second core adds."""
        return min(self.cpu_s, self.wall_s)


def repeat(first: Cost, again: Callable[[], Cost], seconds: float) -> list[Cost]:
    """Repeats a job until it has been busy for this long in all."""
    costs = [first]
    while sum(cost.busy_s for cost in costs) < seconds:
        costs.append(again())
    return costs


def result_rows(records: str, job: Job, side: str) -> str:
    """A query of the result's rows as JSON (k, v), from the topic's records (n, k, v)."""
    if side == FLINK and job.is_changelog:
        changes = f"""SELECT coalesce(v->>'after', v->>'before') AS image,
            sum(if((v->>'after') IS NULL, -1, 1))::BIGINT AS copies FROM {records} GROUP BY image"""
        rows = f"SELECT image, unnest(range(copies)) FROM ({changes})"
        return f"SELECT NULL::TEXT AS k, image AS v FROM ({rows})"
    is_table = bool(job.upsert_key) if side == FLINK else job.kind != "STREAM"
    latest = "QUALIFY n = max(n) OVER (PARTITION BY k)" if is_table else ""
    return f"SELECT k, v FROM (FROM {records} {latest}) WHERE v IS NOT NULL"


class Suite:
    """A broker with the input topics, the engines, and a DuckDB database for inputs and results."""

    def __init__(
        self, f: Figures, name: str, broker: Wellhead, db: Any, flink: Flink | None
    ) -> None:
        self.f, self.name, self.broker, self.db, self.flink = f, name, broker, db, flink
        self.inputs: dict[str, int] = {}  # the number of records in each topic
        self.engines: dict[str, Engine] = {
            STORED: partial(run_stored, broker.address),
            APPLICATION: partial(run_application, broker.address),
        }
        if flink:
            self.engines[FLINK] = flink

    def produce(self, topic: str, lines: str, has_keys: bool = False) -> None:
        """Fills a new topic from a query of lines. A tab ends the key, if there is one."""
        path = self.broker.folder / "input.txt"
        self.db.execute(f"COPY ({lines}) TO '{path}' (FORMAT csv, HEADER 0, QUOTE '')")
        (count,) = self.db.fetchone()
        common.topic(self.broker, topic, 1)
        keys = ["-Z", "-K", "\t"] if has_keys else []
        wellhead(self.broker.address, "produce", topic, *keys, path, seconds=TIMEOUT_S)
        path.unlink()
        self.inputs[topic] = count

    def load_result(self, side: str, job: Job, topic: str) -> None:
        """Loads the committed result as the table `side`."""
        path = self.broker.folder / "output.tsv"
        client = [
            Wellhead.binary,
            "-b",
            self.broker.address,
            "-X",
            "isolation.level=read_committed",
        ]
        with path.open("w") as file:
            consume = [*map(str, client), "consume", topic, "-e", "-f", r"%o\t%k\t%s\n"]
            subprocess.run(consume, stdout=file, check=True)
        records = f"""read_csv('{path}', delim = '\t', quote = '', auto_detect = false,
            columns = {{n: 'BIGINT', k: 'TEXT', v: 'TEXT'}})"""
        rows = result_rows(records, job, side)
        self.db.execute(f"CREATE OR REPLACE TEMP TABLE {side} AS {rows}")
        path.unlink()

    def run(self, side: str, job: Job, keeps_result: bool = False) -> Cost:
        assert self.broker.process
        broker_cpu_s = partial(cpu_seconds, self.broker.process.pid)
        output = f"result_{next(TOPIC_NUMBERS)}"
        common.topic(self.broker, output, 1)
        before_s, began = broker_cpu_s(), time.monotonic()
        with self.engines[side](job, output) as engine_s:
            cost = Cost(engine_s + broker_cpu_s() - before_s, time.monotonic() - began)
        if keeps_result:
            self.load_result(side, job, output)
        # The broker would compact a leftover changelog during a later run, at that run's expense.
        for topic in wellhead(self.broker.address, "topic", "list").split():
            if topic == output or topic.endswith(("-changelog", "-repartition")):
                drop(self.broker, topic)
        return cost

    def warm_up(self, case: Case) -> None:
        if self.flink:
            for _ in range(1 if self.flink.request else shortened(JVM_WARM_UPS)):
                self.run(FLINK, case.warm_up)

    def measure(self, case: Case, check: Callable[[], int]) -> Outcome:
        """`check` compares the first round's results, and counts rows."""
        figure, start_s = f"{self.name} {case.name}", {}
        for turn in range(self.f.rounds):
            for side in self.engines:
                # The heap of a large job must be free before the next side runs.
                restarts = side == FLINK and OPTIONS.scale > 1
                if restarts or (side == FLINK and turn == 0):
                    self.warm_up(case)
                if turn == 0:
                    tries = range(min(2, self.f.rounds))
                    start_s[side] = min(self.run(side, case.startup).cpu_s for _ in tries)
                first = self.run(side, case.full, keeps_result=turn == 0)
                again = partial(self.run, side, case.full)
                costs = repeat(first, again, shortened(RUN_S))
                if restarts and self.flink:
                    self.flink.close()
                cpu_s = statistics.mean(cost.cpu_s for cost in costs) - start_s[side]
                reason = TOO_SHORT if cpu_s < start_s[side] / 2 else None
                rate = saturation.mark(case.events / max(cpu_s, 0.001), reason)
                details = {"start_s": start_s[side], "wall_s": first.wall_s, "jobs": len(costs)}
                self.f.note(figure, side, rate=rate, cpu_s=cpu_s, **details)
            if turn == 0:
                rows = check()
        return Outcome(case.title, case.events, rows, self.f.rows(figure))


def measure_queries(
    f: Figures, suite_name: str, names: list[str], measure: Callable[[Suite, str], Outcome]
) -> list[str]:
    """Returns the table. Each finished query is kept, and is not measured again after a failure."""
    outcomes, paths = {}, {}
    if OPTIONS.results:
        paths = {name: OPTIONS.results / f"query-{suite_name}-{name}.json" for name in names}
        outcomes = {name: Outcome.load(path) for name, path in paths.items() if path.exists()}
    pending = [name for name in names if name not in outcomes]
    while pending:
        try:
            with open_suite(Figures(f.rounds), suite_name) as suite:
                while pending:
                    name = pending[0]
                    outcomes[name] = measure(suite, name)
                    if paths:
                        outcomes[name].store(paths[name])
                    del pending[0]
        except (Exception, SystemExit):
            # The other queries get a new broker and JVM, because the failed job may still run.
            traceback.print_exc()
            del pending[:1]
    if failed := [name for name in names if name not in outcomes]:
        raise SystemExit(f"these queries of {suite_name} failed: {', '.join(failed)}")
    return report(f, {f"{suite_name} {name}": outcomes[name] for name in names})


def report(f: Figures, outcomes: dict[str, Outcome]) -> list[str]:
    """Adds the queries' runs and regression checks to `f`, and returns their table."""
    rows, speedups, overheads = [], [], []
    for figure, outcome in outcomes.items():
        f.all += outcome.runs
        speedups.append(f.ratio(figure, "rate", {"side": STORED}, {"side": FLINK}))
        overheads.append(f.ratio(figure, "rate", {"side": APPLICATION}, {"side": STORED}))
        f.at_least(f"{figure}, stored, beside Flink", speedups[-1], 1)
        stored, flink, application = (
            spread(f.values(figure, "rate", side=side), 1e-3)
            for side in (STORED, FLINK, APPLICATION)
        )
        sizes = [outcome.title, f"{outcome.events:,}", f"{outcome.result_rows:,}"]
        rows.append([*sizes, stored, flink, cell(speedups[-1]), application, cell(overheads[-1])])
    rows.append(["geometric mean", "", "", "", "", cell(mean(speedups)), "", cell(mean(overheads))])
    head = ["query", "events", "result rows", STORED, FLINK, "stored beside Flink"]
    return list(table([*head, APPLICATION, "stored CPU beside application"], rows))


def mean(ratios: Sequence[float | None]) -> float | None:
    """The geometric mean. It is limited if any ratio is."""
    known = [ratio for ratio in ratios if ratio]
    reason = next(filter(None, map(saturation.reason_of, known)), None)
    return saturation.mark(statistics.geometric_mean(known), reason) if all(ratios) else None


def cell(ratio: float | None) -> str:
    return str(spread([ratio])) if ratio else ""


@contextmanager
def open_suite(f: Figures, name: str) -> Iterator[Suite]:
    import duckdb

    with Wellhead(**{"log.retention.ms": -1}) as broker, ExitStack() as stack:
        database = duckdb.connect(broker.folder / "suite.duckdb", config={"memory_limit": "4GB"})
        db, flink = stack.enter_context(database), None
        db.execute("SET enable_progress_bar = false")
        if OPTIONS.has_rivals and (jars := common.jars(FLINK, FLINK)):
            flink = stack.enter_context(closing(Flink(broker, jars)))
        yield Suite(f, name, broker, db, flink)
