"""Selected queries of Nexmark and TPC-H at ten times the size, where state outgrows the caches."""

import nexmark
import tpch
from common import Figures, section
from nexmark_queries import QUERIES as NEXMARK_QUERIES
from settings import OPTIONS
from sql_suite import measure_queries

FACTOR = 10
SUITES = {"nexmark": "Nexmark", "tpch": "TPC-H"}
#: The suite and the query of each case.
QUERIES = {name: ("nexmark", name) for name in NEXMARK_QUERIES}
QUERIES |= {f"tpch-{name}": ("tpch", name) for name in tpch.QUERIES}
DEFAULT_QUERIES = ["q4", "q20"]


def large_inputs(f: Figures, cases: list[str]) -> None:
    lines = [
        f"Selected queries of [Nexmark](#nexmark) or [TPC-H](#tpc-h-under-changes), with {FACTOR} "
        "times the input of this scale. The sides and the checks of the results are the same. "
        "Figures are thousands of events per CPU second.",
        "",
    ]
    scale = OPTIONS.scale
    OPTIONS.scale *= FACTOR
    try:
        for suite, measure in (("nexmark", nexmark.measure_query), ("tpch", tpch.measure_query)):
            if names := [name for of, name in map(QUERIES.__getitem__, cases) if of == suite]:
                lines += [f"{SUITES[suite]}:", "", *measure_queries(f, suite, names, measure)]
    finally:
        OPTIONS.scale = scale
    section("Large inputs", lines)
