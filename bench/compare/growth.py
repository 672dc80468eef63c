"""Measures each feature at a usual size and at ten times that, and flags superlinear growth."""

import json
import re
from collections.abc import Callable
from pathlib import Path

from common import OURS, Figures, Wellhead, number, run, section, table
from growth_loads import USUAL_SIZES, Node
from harness import Result, cpu_seconds
from settings import scaled

FEATURES = {load.__name__: load for load in USUAL_SIZES}
FACTOR = 10
# Linear growth gives 10 and quadratic 100. Logarithms and cache misses stay below this.
GROWTH_MAX = 20
# Smaller costs are noise, and count as this much.
FLOORS = {"cpu_ms": 5, "memory_mb": 2}
BROKERS, PARTITIONS = 30, 200_000


def growth_of(small: float, large: float, floor: float) -> float:
    return max(large, floor) / max(small, floor)


def cells(f: Figures, name: str, key: str, small: float, large: float) -> list[str]:
    factor = growth_of(small, large, FLOORS[key])
    f.at_most(f"growth of {name}: {key}", factor, GROWTH_MAX, "x")
    flag = ", **superlinear**" if factor > GROWTH_MAX else ""
    return [f"{number(small)}; {number(large)}", f"{factor:.1f}x{flag}"]


def cost(load: Callable[[Node, int], None], size: int) -> Result:
    with Node() as node:
        load(node, size)
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        peak_mb = int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) / 1024
        return {"cpu_ms": cpu_seconds(node.process.pid) * 1000, "memory_mb": peak_mb}


def growth(f: Figures, names: list[str]) -> None:
    rows = []
    for name in names:
        load = FEATURES[name]
        usual = scaled(USUAL_SIZES[load])
        sizes = (1, usual, usual * FACTOR)
        for size in sizes * f.rounds:
            f.note(name, OURS, size=size, **cost(load, size))
        row = [load.__doc__, f"{usual:,}"]
        for key in FLOORS:
            fixed, small, large = (f.median(name, key, size=size) for size in sizes)
            row += cells(f, name, key, max(0, small - fixed), max(0, large - fixed))
        rows.append(row)
    text = (
        "The CPU time and peak memory of a new node, at a usual size and at ten times that. The "
        "cost at size 1 is subtracted, since it would hide the growth. Linear growth is 10x; over "
        f"{GROWTH_MAX}x is flagged. Less than {FLOORS['cpu_ms']} ms or {FLOORS['memory_mb']} MB "
        "counts as that much."
    )
    head = ["what grows", "usual size", "CPU ms", "growth", "memory MB", "growth"]
    section("Growth", [text, "", *table(head, rows)])


def large_cluster(f: Figures) -> None:
    program = Path(str(Wellhead.binary)).parent / "examples" / "large_cluster"
    sizes, rows = (scaled(PARTITIONS) // FACTOR, scaled(PARTITIONS)), []
    for size in sizes * f.rounds:
        for line in run([program, BROKERS, size]).splitlines():
            f.note("large_cluster", OURS, size=size, **json.loads(line))
    for step in dict.fromkeys(f.values("large_cluster", "step")):
        small, large = (f.median("large_cluster", "cpu_ms", step=step, size=n) for n in sizes)
        keys = ("records", "batch_mb", "peak_mb")
        totals = [f.median("large_cluster", key, step=step, size=sizes[1]) for key in keys]
        rows.append([step, *cells(f, step, "cpu_ms", small, large), *map(number, totals)])
    text = (
        f"The controller's state machine with {BROKERS} simulated brokers in three racks, and "
        f"{sizes[0]:,} or {sizes[1]:,} partitions with three replicas. Every decision is encoded, "
        "decoded and replayed. There is no network, disk or partition log. The last three columns "
        "are for the larger cluster."
    )
    head = ["step", "CPU ms", "growth", "records", "largest batch MB", "peak memory MB"]
    section("A large cluster", [text, "", *table(head, rows)])
