"""What the Python package costs before its first record: the wheel's size and the time of its
import, beside other clients of Kafka."""

import sys

from common import HERE, Figures, run, section, spread, table

MODULES = ("wellhead", "confluent_kafka", "kafka", "aiokafka")
RUNS = 21
IMPORT = "import time; t = time.perf_counter(); import {}; print((time.perf_counter() - t) * 1e3)"


def measure(f: Figures, names: list[str]) -> None:
    if names and "import" not in names:
        return
    for _ in range(RUNS):
        for module in MODULES:
            f.note("import", module, ms=float(run([sys.executable, "-c", IMPORT.format(module)])))
    (wheel,) = (HERE.parents[1] / "build" / "wheels").glob("*.whl")
    size = wheel.stat().st_size / 1e6
    rows = [[f"`import {m}`", spread(f.values("import", "ms", side=m))] for m in MODULES]
    told = (
        f"The wheel of `make wheel` has {size:.1f} MB. Each import is the first statement of a new "
        f"CPython {sys.version.split()[0]}, its files in the page cache; medians of {RUNS} runs in "
        "turn."
    )
    section("The Python package", [told, "", *table(["", "ms"], rows)])
    f.at_most("import wellhead", f.median("import", "ms", side="wellhead"), 100, "ms")
