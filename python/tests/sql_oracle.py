"""Runs a SELECT as a continuous query in the test driver, and in DuckDB, for comparison."""

import json
import re
from collections import Counter
from collections.abc import Iterable
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import duckdb

import wellhead.streams as ws

#: A topic, a partition and its records. None is a restart.
Batch = tuple[str, int, list[Any]] | None

#: Follows the name of a table that a stream looks up.
LOOKUP = "FOR SYSTEM_TIME AS OF PROCTIME()"
WINDOW = re.compile(
    r"TABLE\(\s*(?:TUMBLE|HOP)\(TABLE (\w+), DESCRIPTOR\((\w+)\),"
    r"(?: INTERVAL '(\d+)' SECOND,)? INTERVAL '(\d+)' SECOND\)\)"
)


def windows(topic: str, time: str, size_s: int, advance_s: int | None = None) -> str:
    """A call of a window table function."""
    name, advance = ("HOP", f" INTERVAL '{advance_s}' SECOND,") if advance_s else ("TUMBLE", "")
    return f"TABLE({name}(TABLE {topic}, DESCRIPTOR({time}),{advance} INTERVAL '{size_s}' SECOND))"


def _windows_in_duckdb(call: re.Match[str]) -> str:
    time, advance, size = (
        f"epoch_ms({call[2]})",
        int(call[3] or call[4]) * 1000,
        int(call[4]) * 1000,
    )
    starts = f"range({time} // {advance} * {advance}, {time} - {size}, -{advance})"
    return f"""(SELECT * EXCLUDE w, epoch_ms(w) AS window_start, epoch_ms(w + {size}) AS window_end
                FROM (SELECT *, unnest({starts}) AS w FROM {call[1]}))"""


def comparable(value: Any) -> Any:
    if isinstance(value, datetime):
        return (value - datetime(1970, 1, 1)) // timedelta(milliseconds=1)
    if isinstance(value, (float, Decimal)):
        return float(f"{float(value):.12g}")
    return tuple(value) if isinstance(value, list) else value


def run_continuous(
    app: ws.App, sql: str, partitions: dict[str, int], batches: Iterable[Batch]
) -> list[dict[str, Any]]:
    """The rows of a stream, or the final rows of a table, after all windows have closed."""
    result = app.sql(sql)
    result.to("result")
    read = set(re.findall(r"\d (?:stream|table) (\w+)", app.describe()))
    driver = ws.TestDriver(app, partitions={topic: partitions[topic] for topic in read})
    for batch in batches:
        if batch is None:
            driver.restart()
        elif batch[0] in read:
            driver.pipe_all(batch[0], batch[2], partition=batch[1])
    driver.advance_time(4_000_000_000_000)
    records = driver.read_all("result")
    if isinstance(result, ws.Table):
        latest = {json.dumps(record.key): record.value for record in records}
        return [row for row in latest.values() if row is not None]
    return [record.value for record in records]


def assert_same(rows: list[dict[str, Any]], db: duckdb.DuckDBPyConnection, sql: str) -> None:
    """Compares the columns that DuckDB returns. A table also has the columns of its key."""
    cursor = db.execute(WINDOW.sub(_windows_in_duckdb, sql).replace(LOOKUP, ""))
    names = [column[0] for column in cursor.description]
    want = Counter(tuple(map(comparable, row)) for row in cursor.fetchall())
    got = Counter(tuple(comparable(row[name]) for name in names) for row in rows)
    assert want, "the query selects nothing"
    extra, missing = list(got - want)[:3], list(want - got)[:3]
    assert not extra and not missing, f"{names}: extra {extra}, missing {missing}"
