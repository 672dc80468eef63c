"""`make compare [ONLY=part,...] [FIGURES=name,...]`: everything, or some of `PARTS`, measured
beside its rivals on this machine. Each run of a figure is a JSON line on standard output; tables
and plots go to docs/benchmarks.md; the last line counts the aims."""

import argparse
from pathlib import Path

import broker
import clients
import cluster
import common
import groups
import package
import queries
import secure
import sql
import streams
import transactions

PARTS = {
    part.__name__: part
    for part in (
        *(broker, secure, cluster, transactions, groups),
        *(clients, package, streams, sql, queries),
    )
}


def main():
    p = argparse.ArgumentParser(prog="compare", description=__doc__)
    p.add_argument("--target", type=Path, required=True, help="the Cargo target folder")
    p.add_argument("--only", default="", help=", ".join(PARTS))
    p.add_argument("--figures", default="", help="some of a part's figures, with commas between")
    p.add_argument("--rounds", type=int, default=3)
    a = p.parse_args()
    common.BUILD.mkdir(parents=True, exist_ok=True)
    common.Wellhead.binary = a.target / "release" / "wellhead"
    f = common.Figures(a.rounds)
    names = [n for n in a.figures.split(",") if n]
    for name, part in PARTS.items():
        if not a.only or name in a.only.split(","):
            part.measure(f, names)
    which = ": " + "; ".join(f.short) if f.short else ""
    print(f"{len(f.held)} aims hold, {len(f.short)} fall short{which}")


if __name__ == "__main__":
    main()
