"""Reads, runs and rewrites the sqllogictest files of tests/slt, which hold PostgreSQL's answers.

A record is an optional `skipif NAME`, a directive, a statement, and for a query `----` with the
names of its columns and its rows. The directives are `statement ok`, `statement count N`,
`statement error (SQLSTATE)` and `query`, with `rowsort` if the order is undefined. `skipif` names
an engine that refuses the statement, or `wellhead` for both.

The crate sqllogictest would add to the build of the first tier, and this module also records.
"""

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).resolve().parents[1] / "slt"
#: Each of them runs after tables.slt.
FILES = ("queries.slt", "changes.slt", "errors.slt", "types.slt", "functions.slt")


@dataclass(frozen=True)
class Record:
    comment: str
    refused_by: str | None
    directive: str
    sql: str
    result: tuple[str, ...] = ()

    def __str__(self) -> str:
        condition = [f"skipif {self.refused_by}"] if self.refused_by else []
        result = ["----", *self.result] if self.result else []
        return self.comment + "\n".join([*condition, self.directive, self.sql, *result])


def read(name: str) -> list[Record]:
    records = []
    for block in (FOLDER / name).read_text().rstrip("\n").split("\n\n"):
        parts = re.fullmatch(r"(?s)((?:#[^\n]*\n)*)(?:skipif (\w+)\n)?([^\n]+)\n(.+)", block)
        assert parts, f"{name} has a malformed record: {block}"
        sql, _, result = parts[4].partition("\n----\n")
        records.append(Record(parts[1], parts[2], parts[3], sql, tuple(result.splitlines())))
    return records


def write(name: str, records: list[Record]) -> None:
    (FOLDER / name).write_text("\n\n".join(map(str, records)) + "\n")


def is_ordered(query: str) -> bool:
    return re.search(r"ORDER BY [^()]*$", query) is not None


def answer(connection: Any, error: Any, record: Record) -> Record:
    """The record with the outcome on a connection of Wellhead or psycopg, which raises `error`."""
    try:
        cursor = connection.execute(record.sql)
    except error as e:
        return replace(record, directive=f"statement error ({e.sqlstate})", result=())

    if cursor.description is None:
        is_change = record.sql.startswith(("INSERT", "UPDATE", "DELETE"))
        outcome = f"count {cursor.rowcount}" if is_change else "ok"
        return replace(record, directive=f"statement {outcome}", result=())

    names = [column.name for column in cursor.description]
    rows = [" | ".join(map(_text, row)) for row in cursor.fetchall()]
    directive = "query " + "?" * len(names)
    if not is_ordered(record.sql):
        directive, rows = directive + " rowsort", sorted(rows)
    return replace(record, directive=directive, result=(" | ".join(names), *rows))


def _text(value: Any) -> str:
    """Numbers of all types look alike, and fractions have 11 digits."""
    match value:
        case None:
            return "NULL"
        case bool():
            return str(value).lower()
        case int():
            return str(value)
        case Decimal() if value == value.to_integral_value():
            return str(int(value))
        case float() | Decimal():
            return f"{float(value):.11g}"
        case str():
            return repr(value)
        case datetime() if value.tzinfo:
            return str(value.astimezone(UTC))
        case list() | tuple():
            return "[" + ", ".join(map(_text, value)) + "]"
        case dict():
            return "{" + ", ".join(f"{k!r}: {_text(v)}" for k, v in sorted(value.items())) + "}"
    return str(value)
