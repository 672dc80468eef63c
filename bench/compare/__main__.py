"""Measures Wellhead beside its rivals on this machine.

Each run prints a JSON line, each figure a table, and the end lists the regression checks. A
complete figure with its rivals is kept under the command's commit, this machine, the rounds and
the scale. With at least five rounds at scale 1, it is also published: it replaces the figure in
bench/results, docs/benchmarks.md and bench/RESULTS.md. Without a selection, the figures that are
not kept yet are measured.
"""

import argparse
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path

import broker
import clients
import cluster
import common
import engines
import event_store
import groups
import growth
import idle
import large_inputs
import nexmark
import package
import page
import processes
import queries
import replication
import secure
import spilling
import sql
import streams
import summary
import synced_writers
import tpch
import transactions
from settings import OPTIONS, ROUNDS

Figure = Callable[..., None]

# These run only if they or their part are named.
OPTIONAL = {"partitions", "transaction_intervals", "transaction_failover", "rebalances"}
OPTIONAL |= {"growth", "large_cluster", "large_inputs"}
# These figures take a list of their cases.
CASES = {"stream_rates": streams.WORKLOADS, "nexmark": nexmark.QUERIES, "tpch": tpch.QUERIES}
CASES |= {"growth": growth.FEATURES, "large_inputs": large_inputs.QUERIES}


def by_name(*figures: Figure) -> dict[str, Figure]:
    return {figure.__name__: figure for figure in figures}


def of_module(measure: Figure, *names: str) -> dict[str, Figure]:
    return {name: partial(measure, names=[name]) for name in names}


PARTS: dict[str, dict[str, Figure]] = {
    "broker": broker.FIGURES,
    "secure": secure.FIGURES,
    "cluster": by_name(replication.replicated, replication.failover, cluster.many)
    | by_name(synced_writers.synced_writers),
    "transactions": by_name(
        transactions.transaction_rate,
        transactions.transaction_intervals,
        transactions.transaction_failover,
    ),
    "groups": by_name(groups.rebalances, groups.queues),
    "event-store": by_name(event_store.conditional_appends, event_store.key_reads),
    "clients": of_module(clients.measure, *clients.FIGURES),
    "package": of_module(package.measure, "import"),
    "streams": by_name(engines.stream_rates, engines.threads, nexmark.nexmark, tpch.tpch)
    | by_name(large_inputs.large_inputs, engines.restore, engines.stream_latency)
    | by_name(processes.processes, spilling.spilled_state)
    | {"exactly-once": streams.measure},
    "sql": {"sql": partial(sql.measure, names=[])} | by_name(sql.time_range),
    "queries": by_name(queries.query_failover, queries.pull_queries, idle.idle_queries),
    "growth": by_name(growth.growth, growth.large_cluster),
}
FIGURES = {name: figure for part in PARTS.values() for name, figure in part.items()}


def parse_args() -> argparse.Namespace:
    def names(text: str) -> list[str]:
        return [name for name in text.split(",") if name]

    parser = argparse.ArgumentParser(prog="compare", description=__doc__)
    add = parser.add_argument
    add("binary", type=Path, nargs="?", help="the command; Cargo's `examples` folder is beside it")
    add("--only", type=names, default=[], help="parts: " + ", ".join(PARTS))
    add("--figures", type=names, default=[], help=", ".join(FIGURES))
    add("--cases", type=names, default=[], help="some cases of one of: " + ", ".join(CASES))
    add("--rounds", type=int, default=ROUNDS)
    add("--scale", type=float, default=1, help="multiplies most loads; below 0.25, a smoke test")
    add("--no-rivals", action="store_true", help="skips Kafka and the other stream engines")
    add(
        "--publish",
        action="store_true",
        help="measures nothing, and publishes the figures that are kept for this command, --rounds "
        "and --scale; without a command, it only rewrites the pages from bench/results",
    )
    args = parser.parse_args()
    if not args.binary and (args.figures or args.only or not args.publish):
        parser.error("the path of the command is required")
    cases = CASES.get(",".join(args.figures), {})
    for given, known in ((args.only, PARTS), (args.figures, FIGURES), (args.cases, cases)):
        if unknown := set(given) - set(known):
            parser.error(f"unknown name {min(unknown)}; the choices are {list(known)}")
    if args.rounds < 1 or args.scale <= 0:
        parser.error("--rounds and --scale must be positive")
    return args


def publish(kept: page.Kept, names: list[str]) -> None:
    if not names or not all(map(kept.has, names)):
        missing = ", ".join(name for name in names if not kept.has(name)) or "any figure"
        sys.exit(f"{kept.root} has no result of {missing}; give the run's --rounds and --scale")
    for name in names:
        kept.publish(name, common.REPO)
    page.write(list(FIGURES), common.REPO)
    common.warn(f"published {', '.join(names)}")


def measure(name: str, f: common.Figures, cases: list[str], kept: page.Kept) -> None:
    # Any selection of large inputs is a complete figure.
    is_large = name == "large_inputs"
    is_kept = OPTIONS.has_rivals and (is_large or not cases)
    OPTIONS.results = kept.folder(name) if is_kept else None
    if is_kept:
        kept.folder(name).mkdir(parents=True, exist_ok=True)
    f.all.clear()
    common.SECTIONS.clear()
    default = large_inputs.DEFAULT_QUERIES if is_large else CASES.get(name)
    FIGURES[name](f, *([cases or list(default)] if default else []))
    if is_kept and common.SECTIONS:
        kept.store(name, summary.rows_of(name, f), common.SECTIONS)
        if f.rounds >= ROUNDS and OPTIONS.scale == 1:
            publish(kept, [name])


def main() -> None:
    args = parse_args()
    if not args.binary:
        page.write(list(FIGURES), common.REPO)
        common.warn(f"rewrote the pages from {page.PUBLISHED}")
        return
    common.BUILD.mkdir(parents=True, exist_ok=True)
    common.Wellhead.binary = args.binary.absolute()
    version = common.run([args.binary.absolute(), "--version"]).strip()
    common.warn(version)
    OPTIONS.scale, OPTIONS.has_rivals = args.scale, not args.no_rivals
    origin = summary.Origin(version, common.machine(), args.rounds, args.scale)
    kept = page.Kept(common.BUILD / "results", origin)
    selected = args.figures or [name for part in args.only for name in PARTS[part]]
    if args.publish:
        publish(kept, args.figures or list(filter(kept.has, selected or FIGURES)))
        return
    required = [name for name in FIGURES if name not in OPTIONAL]
    selected = selected or [name for name in required if args.no_rivals or not kept.has(name)]
    f, failed = common.Figures(args.rounds), []
    for name in selected:
        began = time.monotonic()
        try:
            measure(name, f, args.cases, kept)
        except (Exception, SystemExit):  # One failure must not cost the other figures.
            traceback.print_exc()
            failed.append(name)
        common.warn(f"{name} took {time.monotonic() - began:.0f} s")
    for verdict, checks in (("ok", f.held), ("FAILED", f.short)):
        for check in checks:
            print(f"{verdict}: {check}")
    if failed:
        sys.exit(f"these figures failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
