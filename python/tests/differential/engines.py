"""Runs a case in DuckDB, a one-off query and the test driver, and compares results."""

import itertools
import json
import random
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import duckdb
import pyarrow as pa
from one_off import connect

import wellhead.streams as ws
from wellhead import KafkaException

from .formats import encode
from .rows import END_MS, SOURCES, TABLES, Row, partition_of
from .statements import Case, Query

ARROW_TYPES = {
    "text": pa.string(),
    "int": pa.int64(),
    "json": pa.struct([("offer", pa.int64()), ("reserve", pa.int64())]),
    "int[]": pa.list_(pa.int64()),
}


def in_duckdb(case: Case) -> list[Row]:
    with duckdb.connect(config={"threads": 1}) as db:
        for source in case.query.relation.sources:
            records = [r for r in case.records if r.source == source]
            if source in TABLES:
                records = list({r.key: r for r in records}.values())
            key = next(iter(SOURCES[source]))
            rows = [{key: r.key, **r.value, "t": r.time_ms} for r in records if r.value]
            types = {name: ARROW_TYPES[type_] for name, type_ in SOURCES[source].items()}
            if "price" in types and "price" in case.query.types:
                types["price"] = pa.float64()
            table = pa.Table.from_pylist(rows, pa.schema({**types, "t": pa.int64()}))
            db.from_arrow(table).create(source)
        result = db.execute(case.query.duckdb())
        names = [column[0] for column in result.description]
        return [dict(zip(names, row)) for row in result.fetchall()]


def in_one_off_query(case: Case, engine: str, bootstrap: str, prefix: str) -> list[Row]:
    with connect(engine, bootstrap) as db:
        return db.execute(case.query.one_off(prefix)).to_pylist()


def in_test_driver(case: Case) -> list[Row]:
    """With drawn partition counts, batch sizes and restarts."""

    def program(query: Query) -> ws.App:
        app = ws.App("differential", "unused")
        app.sql(query.continuous(""))
        return app

    rng = random.Random(case.seed)
    partitions, batch_size = rng.choice([1, 1, 2, 3]), rng.choice([1, 7, 1000])
    sources = case.query.relation.sources
    driver = ws.TestDriver(program(case.before), dict.fromkeys(sources, partitions))
    output = []
    for phase in case.phases:
        output += driver.read_all("out")
        if phase is case.phases[-1] and case.edit:
            try:
                driver.restart(program(case.query))
            except KafkaException as e:
                # These edits may need a rebuild, for which the driver keeps no input.
                assert case.edit in ("add aggregate", "int to float"), e
                assert "must be rebuilt" in str(e), e
                return in_test_driver(replace(case, before=case.query, edit=None))
        elif rng.random() < 0.5:
            driver.restart()
        runs = itertools.groupby(phase, lambda r: (r.source, partition_of(r, "crc32", partitions)))
        for (source, partition), run in runs:
            encoded = ((encode(r, case.query.formats), r.key, r.time_ms) for r in run)
            for batch in itertools.batched(encoded, batch_size, strict=False):
                driver.pipe_all(source, list(batch), partition=partition)
    driver.advance_time(END_MS)
    return final_rows(case.query, [(r.key, r.value) for r in output + driver.read_all("out")])


def final_rows(query: Query, output: list[tuple[Any, Row | None]]) -> list[Row]:
    """A stream's rows, or the last row of each key of a table."""
    if query.is_table:
        output = list({repr(key): value for key, value in output}.items())
    return [value for _, value in output if value is not None]


def difference(case: Case, actual: list[Row], expected: list[Row], duplicates: bool = False) -> str:
    """Empty if the results agree. `duplicates`: a stream's sink is at-least-once."""
    names = list(expected[0]) if expected else []
    # A row that has not changed since an edit may lack the added column.
    added = case.query.columns.keys() - case.before.columns.keys()
    common = [name for name in names if name not in added]
    got, wanted = _multiset(actual, common), _multiset(expected, common)
    if duplicates and not case.query.is_table:
        got = Counter(set(got))
    missing, unexpected = wanted - got, got - wanted
    if added and not (missing or unexpected):
        rewritten = [row for row in actual if added <= row.keys()]
        unexpected = _multiset(rewritten, names) - _multiset(expected, names)
    if not (missing or unexpected):
        return ""
    return (
        f"{missing.total()} of {len(expected)} rows are missing: {sorted(missing)[:2]}\n"
        f"{unexpected.total()} are unexpected: {sorted(unexpected)[:2]}\n{case}"
    )


def _multiset(rows: Iterable[Row], names: list[str]) -> Counter[str]:
    return Counter(" ".join(f"{n}={_text(row.get(n, 'absent'))}" for n in names) for row in rows)


def _text(value: Any) -> str:
    if isinstance(value, list):
        return f"[{','.join(map(_text, value))}]"
    if value is None or isinstance(value, bool | str):
        return json.dumps(value)
    if isinstance(value, datetime):
        value = (value - datetime.fromtimestamp(0, UTC)) / timedelta(milliseconds=1)
    # Engines add floats in different orders. Adding 0.0 removes the sign of a zero.
    return repr(round(float(value), 7) + 0.0)
