"""Measures prepared lookups by key with pgbench: python bench/postgres_lookups.py WELLHEAD

WELLHEAD is a release build of the command. Both servers have the same table and take turns.
"""

import importlib
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg

ROUNDS, ROWS, SECONDS = 3, 100_000, 5
LOOKUP = f"\\set id random(1, {ROWS})\nSELECT name, amount FROM accounts WHERE id = :id;\n"
TABLE = "CREATE TABLE accounts (id bigint PRIMARY KEY, name text, amount double precision)"
FILL = f"INSERT INTO accounts SELECT n, 'customer ' || n, n / 4.0 FROM generate_series(1, {ROWS}) n"


@contextmanager
def wellhead(command: str) -> Iterator[str]:
    """The URL of a new server."""
    with tempfile.TemporaryDirectory() as data:
        options = ["--data", data, "--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0"]
        server = subprocess.Popen([command, "serve", *options], stdout=subprocess.PIPE, text=True)
        try:
            assert server.stdout
            yield next(line for line in server.stdout if line.startswith("postgresql:")).split()[0]
        finally:
            server.terminate()
            server.wait()


def lookups_per_s(pgbench: Path, url: str, clients: int) -> float:
    options = f"-n -M prepared -f - -c {clients} -T {SECONDS}".split()
    report = subprocess.check_output([str(pgbench), *options, url], input=LOOKUP, text=True)
    return float(re.findall(r"tps = ([\d.]+)", report)[0])


def main() -> None:
    sys.path.insert(0, str(Path(__file__).parent / "compare"))
    importlib.import_module("common").BUILD.mkdir(parents=True, exist_ok=True)
    rival = importlib.import_module("event_store")
    pgbench = rival.postgres_tool("pgbench")
    with wellhead(sys.argv[1]) as ours, rival.postgres() as theirs:
        for url in (ours, theirs):
            with psycopg.connect(url, autocommit=True, client_encoding="utf8") as db:
                db.execute(TABLE)
                db.execute(FILL)
                found = db.execute("SELECT name, amount FROM accounts WHERE id = 6").fetchone()
                assert found == ("customer 6", 1.5)

        print("| clients | wellhead | postgresql | ratio |\n|--:|--:|--:|--:|")
        for clients in (1, 16):
            # The first turn warms both sides.
            _, *turns = [
                [lookups_per_s(pgbench, url, clients) for url in (ours, theirs)]
                for _ in range(ROUNDS + 1)
            ]
            rates = [statistics.median(side) for side in zip(*turns, strict=True)]
            print(f"| {clients} | {rates[0]:,.0f} | {rates[1]:,.0f} | {rates[0] / rates[1]:.2f} |")


if __name__ == "__main__":
    main()
