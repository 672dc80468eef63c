"""The checks that keep a misleading figure out of the tables. Nothing here is timed."""

import json
import re
import runpy
import statistics
import time
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import disk_probe
import duckdb
import growth
import nexmark
import nexmark_queries
import page
import pytest
import replication
import summary
from common import HERE, REPO, Figures, spread
from harness import await_removal
from saturation import (
    BACKLOG,
    GENERATOR,
    check_latency,
    check_throughput,
    mark,
    reason_of,
    sustained_rate,
)
from settings import OPTIONS, shortened
from sql_engines import APPLICATION, FLINK, STORED, Job, check_stored
from sql_suite import Cost, Outcome, measure_queries, repeat, result_rows

FIGURES = list(runpy.run_path(str(HERE / "__main__.py"))["FIGURES"])
ORIGIN = summary.Origin("0.4.0 (abc)", "2 cores", 5, 1)


def queue(rate: int, capacity: int, stall_at_s: float = 0, stall_s: float = 0) -> dict[str, float]:
    """Five seconds of a model server with one queue."""
    free_at, delays_ms = 0.0, []
    for due in (n / rate for n in range(5 * rate)):
        free_at = max(free_at, due, stall_at_s + stall_s if due >= stall_at_s else 0) + 1 / capacity
        delays_ms.append((free_at - due) * 1000)
    cuts = statistics.quantiles(delays_ms, n=100)
    return check_latency({"p50_ms": cuts[49], "p99_ms": cuts[98], "drain_s": free_at - 5}, 5)


def test_a_backlog_is_not_printed_as_a_latency() -> None:
    """Overload was read as latency in redpanda-data/redpanda#608."""
    assert spread([queue(1030, 1000)["p99_ms"]]) == BACKLOG
    assert spread([queue(900, 1000, stall_at_s=4, stall_s=2)["p99_ms"]]) == BACKLOG
    assert spread([1, 2, mark(9, BACKLOG)]) == "2 (1 - 9); 1 saturated"
    assert sustained_rate(3600, lambda rate: queue(rate, 1000)["p99_ms"]) == 900


def test_a_stall_that_drains_counts_as_latency() -> None:
    """A paused server went unnoticed in PerfCake/PerfCake#258."""
    p99_ms = queue(100, 1000, stall_at_s=1, stall_s=1)["p99_ms"]
    assert p99_ms > 900 and reason_of(p99_ms) is None


def test_a_slow_generator_is_named() -> None:
    """See openmessaging/benchmark#247 for a fixed rate, and nexmark/nexmark#56 for throughput."""
    for delay_ms, cell in ((15, "generator-bound: 20"), (2, "20")):
        run = check_latency({"p50_ms": 1, "p99_ms": 20, "send_delay_ms": delay_ms}, 5)
        assert spread([run["p99_ms"]]) == cell
    for generator_s, server_s, reason in ((2.5, 1, GENERATOR), (1, 0.5, None), (1.9, 2.1, None)):
        assert reason_of(check_throughput(500, 1000, generator_s, server_s)) == reason


@pytest.mark.parametrize("ours", [None, GENERATOR, BACKLOG])
@pytest.mark.parametrize("rival", [None, GENERATOR, BACKLOG])
def test_no_target_is_met_against_a_limited_rival(ours: str | None, rival: str | None) -> None:
    f = Figures(1)
    f.note("x", "ours", rate=mark(10, ours))
    f.note("x", "rival", rate=mark(1, rival))
    f.at_least("x", f.ratio("x", "rate", {"side": "ours"}, {"side": "rival"}), 4)
    assert bool(f.held) == (rival is None and ours != BACKLOG)


def test_results_of_another_origin_do_not_count(tmp_path: Path) -> None:
    kept = page.Kept(tmp_path, ORIGIN)
    kept.folder("x").mkdir(parents=True)
    rows = [summary.Row("x", "Kafka", "ms", mark(10, GENERATOR), 2)]
    kept.store("x", rows, ["## X\n"])
    for other in ({"build": "0.4.0 (def)"}, {"machine": "4 cores"}, {"rounds": 1}, {"scale": 0.5}):
        assert not page.Kept(tmp_path, ORIGIN._replace(**other)).has("x")
    result = page.Result.load(kept.path("x"))
    assert result == (ORIGIN, rows, "## X\n")
    assert reason_of(result.rows[0].ours) == GENERATOR


def test_each_section_and_row_names_its_origin() -> None:
    quick = summary.Origin("0.4.0 (def)", "4 cores", 1, 0.5)
    rows = [summary.Row("x", "Kafka", "ms", 1, 2)]
    results = {"start": page.Result(ORIGIN, rows, "## A\n")}
    pages = page.pages(results | {"tls": page.Result(quick, rows, "## B\n")})
    assert "## A\n*0.4.0 (abc); 2 cores; 5 rounds*\n" in pages[page.TABLES]
    assert "## B\n*0.4.0 (def); 4 cores; 1 round, scale 0.5*\n" in pages[page.TABLES]
    for text in ("better | A |", "better | B, 1 round |", "| B | 0.4.0 (def) | 4 cores | 1 | 0.5"):
        assert text in pages[page.SUMMARY]


def test_the_pages_are_those_of_the_published_results() -> None:
    """`bench/compare --publish` rewrites them."""
    for path, text in page.pages(page.published(FIGURES, REPO)).items():
        assert (REPO / path).read_text() == text


def test_the_summary_and_the_published_results_name_known_figures() -> None:
    names = {name for group in summary.ROWS.values() for name in group}
    assert names | {path.stem for path in (REPO / page.PUBLISHED).iterdir()} <= set(FIGURES)


@pytest.mark.parametrize("scale, seconds", [(0.1, 1), (0.25, 10), (0.5, 10), (10, 10)])
def test_only_a_smoke_test_shortens_a_run(
    monkeypatch: pytest.MonkeyPatch, scale: float, seconds: int
) -> None:
    monkeypatch.setattr(OPTIONS, "scale", scale)
    assert shortened(10) == seconds


def test_a_suite_resumes_with_its_failed_query(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    kept, measured = page.Kept(tmp_path, ORIGIN), []
    kept.folder("s").mkdir(parents=True)
    monkeypatch.setattr(OPTIONS, "results", kept.folder("s"))
    monkeypatch.setattr("sql_suite.open_suite", lambda *_: nullcontext())

    def measure(_: object, name: str) -> Outcome:
        measured.append(name)
        if measured == ["q1", "q2"]:
            raise SystemExit("the results differ")
        runs = [{"figure": f"s {name}", "side": STORED, "rate": mark(1, GENERATOR)}]
        return Outcome(name, 1, 1, runs)

    run = partial(measure_queries, Figures(1), "s", ["q1", "q2", "q3"], measure)
    with pytest.raises(SystemExit, match="failed: q2$"):
        run()
    table = run()
    assert measured == ["q1", "q2", "q3", "q2"]
    assert [line.split()[1] for line in table if GENERATOR in line] == ["q1", "q2", "q3"]
    kept.store("s", [], table)
    run()
    assert measured[4:] == ["q1", "q2", "q3"]


@pytest.mark.parametrize(
    "unit, ours, theirs, verdict",
    [
        ("records/s", 30, 2, "15x better"),
        ("ms", 30, 20, "**1.5x worse**"),
        ("ms", 101, 100, "equal"),
        ("ms", mark(1, GENERATOR), 2, "2.0x better, generator-bound"),
        ("ms", 1, mark(2, GENERATOR), "inconclusive"),
        ("ms", mark(9, BACKLOG), 2, "inconclusive"),
        ("CPU ms", 0, 2, "inconclusive"),
    ],
)
def test_the_summary_names_losses_and_limits(unit, ours, theirs, verdict):
    assert summary.cells(summary.Row("x", "Kafka", unit, ours, theirs))[-1] == verdict


def test_the_summary_of_a_suite_has_its_worst_case():
    rows = [summary.Row(name, "Flink", "CPU s", s, 4) for name, s in (("q1", 8), ("q2", 0.5))]
    assert [(row.title, summary.factor(row)) for row in summary.extremes("S", rows)] == [
        ("S: geometric mean", "2.0x better"),
        ("S: best (q2)", "8.0x better"),
        ("S: worst (q1)", "2.0x worse"),
    ]


def test_no_run_starts_while_a_deleted_topic_has_files(tmp_path):
    (tmp_path / "load-10-0").mkdir()
    await_removal([tmp_path], "load-1", timeout_s=-1)
    (tmp_path / "load-1-0.abc-delete").mkdir()
    with pytest.raises(SystemExit, match="abc-delete is still there"):
        await_removal([tmp_path], "load-1", timeout_s=-1)


def test_the_failover_probe_builds_no_backlog() -> None:
    sent = []
    producer = SimpleNamespace(produce=lambda *_, partition, on_delivery: sent.append(partition))
    probe = replication.AvailabilityProbe(producer)
    for _ in range(10):
        probe.send()
    probe.delivered(None, SimpleNamespace(partition=lambda: 0))
    probe.send()
    assert sorted(sent) == [0, *range(replication.PARTITIONS)]


@pytest.mark.parametrize("side", [STORED, APPLICATION])
@pytest.mark.parametrize("ours, flink", [([1, 1], [1]), ([1], [1, 2]), ([1], [2]), ([], [])])
def test_different_or_empty_nexmark_results_fail(
    side: str, ours: list[int], flink: list[int]
) -> None:
    results = dict.fromkeys([STORED, APPLICATION, FLINK], flink) | {side: ours}
    with duckdb.connect() as db:
        for name, prices in results.items():
            rows = f"SELECT NULL::TEXT AS k, json_object('price', unnest({prices}::INT[])) AS v"
            db.execute(f"CREATE TABLE {name} AS {rows}")
        with pytest.raises(SystemExit, match=side if ours else "no side"):
            nexmark.check_outputs(db, "q0", list(results), 0)


def test_each_nexmark_query_is_measured_or_named_as_omitted() -> None:
    names = [*nexmark_queries.QUERIES, *nexmark_queries.OMITTED]
    assert sorted(names) == sorted(f"q{n}" for n in range(24))
    assert re.findall(r"\bq\d+", summary.CAVEATS) == list(nexmark_queries.OMITTED)


def test_a_result_is_what_remains_of_its_changes() -> None:
    job = Job([], [], "", "MATERIALIZED VIEW", is_changelog=True)
    upserts = [("a", "1"), ("b", "2"), ("c", "3"), ("a", "2"), ("c", None)]
    changes = [(None, 1), (None, 2), (1, None), (None, 2)]
    debezium = [(None, json.dumps({"before": old, "after": new})) for old, new in changes]
    with duckdb.connect() as db:
        for side, records in ((STORED, upserts), (FLINK, debezium)):
            db.execute("CREATE OR REPLACE TABLE records (n BIGINT, k TEXT, v TEXT)")
            rows = [(n, *record) for n, record in enumerate(records)]
            db.executemany("INSERT INTO records VALUES (?, ?, ?)", rows)
            assert [v for _, v in db.sql(result_rows("records", job, side)).fetchall()] == ["2"] * 2


@pytest.mark.parametrize("cpu_s, wall_s, jobs", [(3, 8, 4), (6, 3, 4), (12, 11, 1)])
def test_neither_waiting_nor_a_second_core_shortens_a_run(
    cpu_s: float, wall_s: float, jobs: int
) -> None:
    cost = Cost(cpu_s, wall_s)
    assert len(repeat(cost, lambda: cost, 10)) == jobs


def test_a_stored_query_that_is_behind_or_lost_records_fails() -> None:
    healthy = {"state": "running", "restarts": 0, "dropped": 0}
    check_stored('{"count":0}\n' + json.dumps(healthy))
    faults = [{"state": "failed"}, {"restarts": 1}, {"dropped": 1}]
    reports = [json.dumps(healthy | fault) for fault in faults]
    for report in [*reports, json.dumps(healthy) + "\nthe result may be out of date", ""]:
        with pytest.raises(SystemExit, match="did not process"):
            check_stored(report)


def test_the_summary_compares_stored_queries() -> None:
    f = Figures(1)
    for side, rate in ((STORED, 6), (APPLICATION, 9), (FLINK, 2)):
        f.note("tpch q1", side, rate=rate)
    rows = [(row.rival, summary.factor(row)) for row in summary.sql_suite(f, "T", "tpch", ["q1"])]
    assert rows == [("Flink with checkpoints", "3.0x better")] * 3 + [
        ("in an application", "1.5x worse")
    ]


def test_the_disk_probe_shows_a_stall_beside_runs_with_fsync(monkeypatch, tmp_path) -> None:
    stalls = [0.05]
    monkeypatch.setattr(disk_probe, "BUILD", tmp_path)
    monkeypatch.setattr("os.fdatasync", lambda _: time.sleep(stalls.pop() if stalls else 0))
    assert disk_probe.beside(lambda: {"p99_ms": 1}, "page-cache") == {"p99_ms": 1}
    result = disk_probe.beside(lambda: {"p99_ms": 1})
    assert list(result) == ["p99_ms", *disk_probe.COLUMNS] and result["disk_max_ms"] >= 50


def test_superlinear_growth_is_flagged_but_noise_is_not() -> None:
    for small, large, is_flagged in ((10, 130, False), (10, 1000, True), (0, 30, False)):
        cell = growth.cells(Figures(1), "x", "cpu_ms", small, large)[1]
        assert ("superlinear" in cell) == is_flagged


def test_changed_or_missing_instruction_counts_fail() -> None:
    """Uncounted threads and processes looked free in gungraun/gungraun#28 and #255."""
    check = runpy.run_path(str(HERE.parent / "instructions.py"))["check"]
    assert [check("x", 100, lambda _: count) for count in (102, 110, 0)] == [True, False, False]
