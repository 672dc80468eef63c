"""A pipeline from CSV to Parquet and SQLite: a file through a topic, cleaned by a program of streams, written by it to both.

usage: etl.py FOLDER [--bootstrap HOST:PORT] [--out FOLDER]

`wellhead.load` brings weather.csv (FOLDER has it: `make data`) into a topic. It finds out what its columns are, and NA is no value; some of
its lines are broken on purpose, and each is named with its reason. The program makes kilometres of miles and Celsius of Fahrenheit. Each batch
becomes a file of Parquet, named after its first offset, and rows of SQLite under their key, so that a batch that comes again after a crash
changes nothing. What is there in the end is checked against the CSV. Without an address the broker runs in this process, in a temporary
folder. Needs pyarrow.
"""

import argparse
import csv
import sqlite3
import sys
import tempfile
import warnings
from pathlib import Path

import pyarrow
import pyarrow.parquet

import wellhead
from wellhead.streams import App

#: Seconds after which what is missing is not awaited any longer.
PATIENCE_S = 60
#: The columns that the program reads.
RAW = {"origin": str, "temp": float, "wind_speed": float, "visib": float, "time_hour": "timestamp"}
CLEAN = ["origin", "at", "celsius", "wind_kmh", "visib_km"]
#: Too few fields, a word for a number, and a day that is none.
BROKEN = ["EWR,2013,1", "JFK,2013,1,1,not an hour,39,26,59,270,10,NA,0,1012,10,2013-01-01T06:00:00Z", "LGA,2013,1,1,1,39,26,59,270,10,NA,0,1012,10,yesterday"]


def program(bootstrap, out):
    app = App("weather-etl", bootstrap, commit_interval_ms=200, create_sources=True)
    raw = app.stream("weather", schema=RAW, time="time_hour")
    clean = raw.select(
        "origin",
        at="time_hour",
        celsius="round((temp - 32) / 1.8, 2)",
        wind_kmh="round(wind_speed * 1.609344, 2)",
        visib_km="round(visib * 1.609344, 2)",
        offset="_offset",
    ).filter("celsius IS NOT NULL")
    clean.foreach(to_parquet(out / "parquet")).foreach(to_sqlite(out / "weather.db"))
    return app


def to_parquet(folder):
    folder.mkdir(parents=True, exist_ok=True)

    def write(frame):
        table = pyarrow.table(frame)
        pyarrow.parquet.write_table(table.select(CLEAN), folder / f"{table['offset'][0]}.parquet")

    return write


def to_sqlite(path):
    def write(frame):
        # The program's thread is another than the one that made it, so the connection is made here.
        with sqlite3.connect(path) as db:
            db.execute("CREATE TABLE IF NOT EXISTS weather (origin TEXT, at TEXT, celsius REAL, wind_kmh REAL, visib_km REAL, PRIMARY KEY (origin, at))")
            rows = zip(*(frame[c].to_pylist() for c in CLEAN))
            db.executemany("INSERT OR REPLACE INTO weather VALUES (?, ?, ?, ?, ?)", [(o, f"{at:%Y-%m-%dT%H:%M:%SZ}", *more) for o, at, *more in rows])
        db.close()

    return write


def expected(lines):
    out = []
    for r in csv.DictReader(lines):
        number = {c: None if r[c] == "NA" else float(r[c]) for c in ("temp", "wind_speed", "visib")}
        if number["temp"] is not None:
            km = [None if number[c] is None else number[c] * 1.609344 for c in ("wind_speed", "visib")]
            out.append((r["origin"], r["time_hour"], (number["temp"] - 32) / 1.8, *km))
    return sorted(out)


def same(got, want):
    """Equal, but for how a hundredth is rounded."""
    near = (a == b or (isinstance(a, float) and isinstance(b, float) and abs(a - b) <= 0.00501) for g, w in zip(got, want) for a, b in zip(g, w))
    return len(got) == len(want) and all(near)


def main():
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument("folder", type=Path)
    a.add_argument("--bootstrap")
    a.add_argument("--out", type=Path, help="where what it writes stays")
    a = a.parse_args()
    lines = (a.folder / "weather.csv").read_text().splitlines()
    want = expected(lines)
    for i, line in enumerate(BROKEN):
        lines.insert((i + 1) * 1_000, line)

    with tempfile.TemporaryDirectory() as tmp:
        out = a.out or Path(tmp)
        source = Path(tmp) / "weather.csv"
        source.write_text("\n".join(lines) + "\n")
        app = program(a.bootstrap or f"embedded://{tmp}/data", out)
        with app:
            app.wait_running(PATIENCE_S)
            # strict=False skips the broken lines. They are printed below; a warning says so, too.
            warnings.simplefilter("ignore")
            servers = app.bootstrap_servers
            loaded = wellhead.load(
                source, "weather", servers, key="origin", time="time_hour", strict=False
            )
            app.catch_up(PATIENCE_S)
        parquet = pyarrow.parquet.read_table(out / "parquet").to_pylist()
        with sqlite3.connect(out / "weather.db") as db:
            sqlite = db.execute("SELECT * FROM weather ORDER BY origin, at").fetchall()
            coldest = db.execute("SELECT origin, at, celsius FROM weather ORDER BY celsius, at LIMIT 1").fetchone()
        db.close()
        files = len(list((out / "parquet").iterdir()))
    rows = sorted((r["origin"], f"{r['at']:%Y-%m-%dT%H:%M:%SZ}", r["celsius"], r["wind_kmh"], r["visib_km"]) for r in parquet)
    if not same(rows, want):
        sys.exit(f"etl: {len(rows)} rows of Parquet, {len(want)} of the CSV")
    if not same(sqlite, want):
        sys.exit(f"etl: {len(sqlite)} rows of SQLite, {len(want)} of the CSV")
    if [e.text for e in loaded.errors] != BROKEN:
        sys.exit(f"etl: other lines are broken: {loaded.errors}")
    for e in loaded.errors:
        print(f"line {e.line} is left out: {e.reason}")
    print(f"coldest: {coldest[2]} degrees at {coldest[0]}, {coldest[1]}")
    print(f"{loaded.rows} lines: {len(rows)} rows in {files} files of Parquet, {len(sqlite)} rows of SQLite, {loaded.dropped} broken, as the CSV says")


if __name__ == "__main__":
    main()
