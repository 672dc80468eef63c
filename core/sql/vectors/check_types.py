"""Checks the values of types.tsv against DuckDB, and prints the lines that differ."""

import datetime
import pathlib
import sys
from decimal import Decimal

import duckdb


def same(kind: str, ours: str, theirs: str | None) -> bool:
    if theirs is None or ours == "null":
        return theirs is None and ours == "null"
    if kind == "timestamp":
        parse = datetime.datetime.fromisoformat
        return parse(ours).replace(tzinfo=None) == parse(theirs).replace(tzinfo=None)
    if kind.startswith(("int", "float", "decimal")) and not kind.startswith("interval"):
        return Decimal(ours) == Decimal(theirs)
    return ours == theirs


db = duckdb.connect()
db.execute("SET TimeZone = 'UTC'")
columns: list[str] = []
wrong = 0
for line in pathlib.Path(__file__).with_name("types.tsv").read_text().splitlines():
    if line.startswith("#"):
        continue
    expression, kind, value, *other = line.split("\t")
    if expression.startswith("column "):
        columns.append(f"CAST('{value}' AS {kind}) AS {expression.split()[1]}")
    elif kind != "error" and other != ["-"]:
        text = f"CAST({other[0] if other else expression} AS text)"
        [(theirs,)] = db.execute(f"SELECT {text} FROM (SELECT {', '.join(columns)})").fetchall()
        if not same(kind, value, theirs):
            print(f"{expression}: {value}, but DuckDB gives {theirs}")
            wrong += 1
sys.exit(wrong > 0)
