"""The lazy DataFrames of `wellhead.sql`. This module needs `wellhead[sql]`."""

import json
import warnings
from typing import Any, Callable, Iterable, List, Optional, Union

from ._data_frame import DataFrame
from ._executor import Pairs, Source, column, plan_of, session_for
from ._frames import with_index_columns
from ._large import datafusion
from ._large import pyarrow as pa
from ._topic_table import TopicTable
from ._dropped import DroppedRecords, left_out, require_none_lost
from ._wellhead import _Program, _sql_names, _Told
from .streams._polars import typed


class FileTable:
    """Marks a name as that of a file or pattern, which the query opens itself."""

    def __init__(self, log_dropped: bool) -> None:
        self.report = _Told(log_dropped)


class SqlResult(DataFrame):
    """The lazy DataFrame that `wellhead.sql` returns."""

    def __init__(
        self, rows: datafusion.DataFrame, program: _Program, tables: Iterable[Any]
    ) -> None:
        super().__init__(rows, program.cancellation())
        self._program = program
        self._inputs = [table for table in tables if isinstance(table, SqlResult)]

    def _start(self) -> Any:
        self._program.restart()
        if self._program.kind != "copy":
            return self._rows.df
        batches = (batch.to_pyarrow() for batch in self._rows.execute_stream())
        return _count(self._program.export(self._rows.schema(), batches)).df

    def schema(self) -> Any:
        """The Arrow schema of the result."""
        return (_count(0) if self._program.kind == "copy" else self._rows).schema()

    def dropped_records(self, *, strict: bool = False) -> List[DroppedRecords]:
        """Reports the records that the last run skipped, and its overflows and failed conversions.

        Call it after the query has run. With `strict`, raises KafkaException if it skipped any.
        """
        dropped = left_out(self._program.dropped_records(), False)
        dropped += [records for result in self._inputs for records in result.dropped_records()]
        if strict:
            require_none_lost([records for records in dropped if records.kind == "unreadable"])
        return dropped


def ask(
    statement: str,
    find: Callable[[str, Pairs], Any],
    memory_limit: Union[int, str, None] = None,
    cache: Optional[bool] = None,
    catalog: Any = None,
) -> SqlResult:
    """Plans a statement. `find` returns the table of a name and its options: a TopicTable, a
    FileTable, or anything that Arrow reads."""
    found = {name: find(name, options) for name, options in _sql_names(statement, catalog)}
    topics, frames = [], {}
    for name, rows in found.items():
        if isinstance(rows, TopicTable):
            source, columns = json.dumps(rows._topic.source), list(rows.schema.items())
            topics.append((name, source, columns, rows._topic.as_of_ms))
        elif not isinstance(rows, FileTable):
            frames[name] = _data_frame(rows)
    schemas = [(name, frame.schema(), _beyond_int(frame)) for name, frame in frames.items()]
    limit = None if memory_limit is None else str(memory_limit)
    program = _Program(statement, catalog, topics, schemas, limit)
    for line in program.notes():
        warnings.warn(line, stacklevel=3)

    def source_of(name: str) -> Source:
        table = found.get(name) or find(name, ())
        if isinstance(table, FileTable):
            return Source(table.report)
        topic = table._topic
        connection = topic.cluster.client(), table._timeout, cache
        return Source(topic.told, connection, topic.source.get("strict", False), table)

    session = session_for(program, source_of, frames)
    if program.kind == "describe":
        rows = session.from_pylist([{"column": c, "type": t} for c, t in program.columns()])
    elif program.kind == "explain":
        rows = session.from_pydict(plan_of(program, session, lambda n: source_of(n).connection))
    else:
        rows = program.plan(session.sql)
    return SqlResult(rows, program, found.values())


def _data_frame(rows: Any) -> datafusion.DataFrame:
    """Accepts what Arrow reads, and also a column, a plan of Polars, and dicts."""
    session = datafusion.SessionContext()
    if isinstance(rows, DataFrame):
        rows = rows.to_arrow_table()
    if isinstance(rows, dict):
        return session.from_pydict(rows)
    if hasattr(rows, "to_frame"):
        rows = rows.to_frame()
    if hasattr(rows, "collect") and not hasattr(rows, "__arrow_c_stream__"):
        rows = rows.collect()
    if isinstance(rows, list):
        return session.from_pylist(rows)
    return session.from_arrow(typed(with_index_columns(rows)))


def _beyond_int(frame: datafusion.DataFrame) -> List[str]:
    """The unsigned columns that have a value of 2**63 or more."""
    least = datafusion.lit(pa.scalar(2**63, pa.uint64()))
    unsigned = [field.name for field in frame.schema() if field.type == pa.uint64()]
    return [name for name in unsigned if frame.filter(column(name) >= least).count()]


def _count(rows: int) -> datafusion.DataFrame:
    return datafusion.SessionContext().from_pydict({"count": [rows]})
