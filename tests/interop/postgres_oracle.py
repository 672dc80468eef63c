"""Runs a statement in PostgreSQL and through a connection, and compares the outcomes."""

import math
from datetime import datetime
from decimal import Decimal
from typing import Any, NamedTuple

import psycopg
import slt

from wellhead import dbapi


class Outcome(NamedTuple):
    names: list[str] = []
    rows: list[tuple[Any, ...]] = []
    count: int = -1
    error: Exception | None = None


def statements(file: str) -> list[str]:
    return [record.sql for record in slt.read(file)]


def run(connection: Any, statement: str) -> Outcome:
    try:
        cursor = connection.execute(statement)
    except (psycopg.DataError, psycopg.ProgrammingError, psycopg.IntegrityError) as e:
        return Outcome(error=e)
    except (psycopg.NotSupportedError, psycopg.InternalError) as e:
        return Outcome(error=e)
    except (dbapi.DataError, dbapi.ProgrammingError, dbapi.IntegrityError) as e:
        return Outcome(error=e)
    except dbapi.NotSupportedError as e:
        return Outcome(error=e)
    if cursor.description is None:
        return Outcome(count=cursor.rowcount)
    names = [column.name for column in cursor.description]
    return Outcome(names, cursor.fetchall(), cursor.rowcount)


def same_rows(expected: list[Any], found: list[Any], in_order: bool = False) -> bool:
    if in_order or len(expected) != len(found):
        return same(expected, found)
    unmatched = list(found)
    for row in expected:
        at = next((at for at, other in enumerate(unmatched) if same(row, other)), None)
        if at is None:
            return False
        del unmatched[at]
    return True


def same(expected: Any, found: Any) -> bool:
    """Numbers may differ in their type, and quotients and floats in their last digits."""
    if isinstance(expected, (list, tuple)) and isinstance(found, (list, tuple)):
        return len(expected) == len(found) and all(map(same, expected, found))
    if type(expected) in (int, float, Decimal) and type(found) in (int, float, Decimal):
        if math.isnan(expected):
            return math.isnan(found)
        if float not in (type(expected), type(found)) and expected == round(expected, 6):
            return abs(expected - found) < Decimal("1e-11")
        return math.isclose(expected, found, rel_tol=1e-11, abs_tol=1e-13)
    if type(expected) is type(found) is datetime and expected.tzinfo and found.tzinfo:
        # In an hour that repeats, times of different zones are never equal.
        return expected.astimezone(found.tzinfo) == found
    return type(expected) is type(found) and expected == found
