"""Keeps the figures of one build on one machine, and writes the summary and the full tables."""

import json
import re
import shutil
import textwrap
from pathlib import Path
from typing import Any

import saturation
import summary
from common import Figures
from settings import ROUNDS

INTRODUCTION = """\
All figures are from **{version}**, on **{machine}**. Brokers, clients and engines share these cores
and one disk. A figure is the median of at least five alternating runs, unless its full table says
otherwise. `make compare` generates this page. {links}

There are two durability classes. **page-cache** acknowledges before the disk sync, as Apache Kafka
does by default. **fsync** acknowledges after it, as Wellhead does by default. Unless a table names
the class, each broker has its default.

A **saturated** system did not sustain the load, so its figure would describe a backlog. With
**generator-bound**, the load generator used a whole core or fell behind its schedule, so the system
is at least this fast. The system's own stalls can cause the latter."""

SUMMARY_LINKS = """\
`bench/RESULTS.md` has the full tables, and `bench/README.md` explains the results.
[Benchmarking](internals/benchmarking.md) has the method and the rivals' versions and settings."""

TABLES_LINKS = """\
Ranges are in parentheses. The [summary](../docs/benchmarks.md) says what the figures leave out,
[Benchmarking](../docs/internals/benchmarking.md) has the method, and [Performance](README.md)
explains the results."""


class Results:
    """A folder with a file for each complete figure, and its plots."""

    def __init__(self, root: Path, version: str, machine: str) -> None:
        self.version, self.machine = version, machine
        self.folder = root / re.sub(r"[^\w.]+", "-", f"{version} {machine}")
        self.folder.mkdir(parents=True, exist_ok=True)

    def path(self, figure: str) -> Path:
        return self.folder / f"{figure}.json"

    def missing(self, figures: list[str]) -> list[str]:
        return [name for name in figures if not self.path(name).exists()]

    def store(self, figure: str, runs: list[dict[str, Any]], sections: list[str]) -> None:
        content = {"runs": list(map(saturation.with_reasons, runs)), "sections": sections}
        self.path(figure).write_text(json.dumps(content))

    def load(self, figures: list[str]) -> tuple[Figures, list[str]]:
        """The runs and the sections of those figures that are stored."""
        f, sections = Figures(ROUNDS), []
        for path in filter(Path.exists, map(self.path, figures)):
            content = json.loads(path.read_text())
            f.all += map(saturation.from_reasons, content["runs"])
            sections += content["sections"]
        return f, sections


def introduction(results: Results, title: str, links: str) -> str:
    text = INTRODUCTION.format(version=results.version, machine=results.machine, links=links)
    paragraphs = [textwrap.fill(p, 100, break_on_hyphens=False) for p in text.split("\n\n")]
    return f"# {title}\n" + "\n\n".join(paragraphs) + "\n"


def write(results: Results, figures: list[str], repo: Path) -> None:
    f, sections = results.load(figures)
    selected = summary.section(f, results.folder)
    parts = [introduction(results, "Benchmarks", SUMMARY_LINKS), selected, summary.CAVEATS]
    (repo / "docs/benchmarks.md").write_text("\n".join(parts))
    parts = [introduction(results, "Benchmark results", TABLES_LINKS), *sections]
    (repo / "bench/RESULTS.md").write_text("\n".join(parts))

    for plot in results.folder.glob("*.svg"):
        folder = "docs/plots" if plot.name.startswith("summary-") else "bench/plots"
        shutil.copy(plot, repo / folder)
