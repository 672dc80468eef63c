"""Keeps each figure in a file of its own, and generates the two pages from the published files."""

import json
import re
import shutil
import textwrap
from pathlib import Path
from typing import NamedTuple

import saturation
import summary
from summary import Origin, Row

PUBLISHED = "bench/results"
SUMMARY, TABLES = "docs/benchmarks.md", "bench/RESULTS.md"

INTRODUCTION = """\
Each figure was measured beside its rivals, and names its build and machine. Absolute values from
different machines are not comparable. Brokers, clients and engines share the cores and one disk.
The systems take turns, and a figure is the median of its rounds, unless its section gives another
number of runs. `bench/compare` generates this page. {links}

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


class Result(NamedTuple):
    """All that the pages show of one figure."""

    origin: Origin
    rows: list[Row]  # of the summary
    text: str  # its sections of the full tables

    def store(self, path: Path) -> None:
        rows = [saturation.with_reasons(row._asdict()) for row in self.rows]
        content = self.origin._asdict() | {"summary": rows, "text": self.text.splitlines()}
        path.write_text(json.dumps(content, indent=1) + "\n")

    @staticmethod
    def load(path: Path) -> "Result":
        content = json.loads(path.read_text())
        rows = [Row(**saturation.from_reasons(row)) for row in content.pop("summary")]
        text = "\n".join(content.pop("text")) + "\n"
        return Result(Origin(**content), rows, text)


class Kept:
    """The figures of one origin. Each has a folder for its result, plots and finished queries."""

    def __init__(self, root: Path, origin: Origin) -> None:
        self.root, self.origin = root / re.sub(r"[^\w.]+", "-", str(origin)), origin

    def folder(self, figure: str) -> Path:
        return self.root / figure

    def path(self, figure: str) -> Path:
        return self.folder(figure) / "result.json"

    def has(self, figure: str) -> bool:
        return self.path(figure).exists()

    def store(self, figure: str, rows: list[Row], sections: list[str]) -> None:
        """Drops the figure's finished queries, so that its next run measures all of them."""
        Result(self.origin, rows, "\n".join(sections)).store(self.path(figure))
        for path in self.folder(figure).glob("query-*.json"):
            path.unlink()

    def publish(self, figure: str, repo: Path) -> None:
        shutil.copy(self.path(figure), repo / PUBLISHED / f"{figure}.json")
        for plot in self.folder(figure).glob("*.svg"):
            shutil.copy(plot, repo / "bench/plots")


def published(figures: list[str], repo: Path) -> dict[str, Result]:
    """The published results, in the order of `figures`."""
    paths = sorted((repo / PUBLISHED).glob("*.json"), key=lambda path: figures.index(path.stem))
    return {path.stem: Result.load(path) for path in paths}


def introduction(title: str, links: str) -> str:
    text = INTRODUCTION.format(links=links)
    paragraphs = [textwrap.fill(p, 100, break_on_hyphens=False) for p in text.split("\n\n")]
    return f"# {title}\n" + "\n\n".join(paragraphs) + "\n"


def groups(results: dict[str, Result]) -> summary.Groups:
    return summary.grouped({name: (r.origin, r.rows) for name, r in results.items()})


def with_origin(result: Result) -> str:
    """The result's sections, each with its origin below the title."""
    origin = textwrap.fill(f"*{result.origin}*", 100, break_on_hyphens=False)
    return re.sub(r"(?m)^## .*\n", lambda title: f"{title[0]}{origin}\n\n", result.text)


def pages(results: dict[str, Result]) -> dict[str, str]:
    """The text of each page, by its path."""
    selected = summary.section(groups(results))
    sections = list(map(with_origin, results.values()))
    return {
        SUMMARY: "\n".join([introduction("Benchmarks", SUMMARY_LINKS), selected, summary.CAVEATS]),
        TABLES: "\n".join([introduction("Benchmark results", TABLES_LINKS), *sections]),
    }


def write(figures: list[str], repo: Path) -> None:
    results = published(figures, repo)
    for path, text in pages(results).items():
        (repo / path).write_text(text)
    for group, rows in groups(results).items():
        summary.plot(group, rows, repo / "docs/plots")
