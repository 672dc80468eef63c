"""`Cursor`: the result of a connection's statement."""

import json
import sys
import warnings
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _large
from ._dbapi_errors import InterfaceError, ProgrammingError, Warning, translated
from ._parameters import Parameters, encode_for_connection
from ._values import Row, Rows
from ._wellhead import _Rows, _RowStream
from .streams._frame import Frame

if TYPE_CHECKING:
    from ._connection import Connection

#: How many rows an iteration converts at once.
_BATCH_ROWS = 1024
_PACKAGE = __name__.partition(".")[0]


class Column(NamedTuple):
    """An item of `Cursor.description`. Its `type_code` is the name of the SQL type."""

    name: str
    type_code: str
    display_size: None = None
    internal_size: None = None
    precision: None = None
    scale: None = None
    null_ok: None = None


class Cursor:
    """The result of a statement. Each row is returned once, by any method."""

    def __init__(self, connection: "Connection") -> None:
        self.connection = connection
        #: How many rows `fetchmany` returns by default.
        self.arraysize = 1
        #: How many rows the last statement has returned or changed, or -1.
        self.rowcount = -1
        #: What the statements have reported, such as the effects of an edit or the text of EXPLAIN.
        self.message = ""
        #: The whole result, or the current batch of `_stream`.
        self._rows: Rows | None = None
        self._stream: _RowStream | None = None
        self._position = 0
        self._is_closed = False

    def execute(self, script: str, parameters: Parameters = None) -> "Cursor":
        """Runs statements as `Connection.execute` does, and returns this cursor."""
        self._reset()
        with translated():
            executed = self.connection._open().execute(script, encode_for_connection(parameters))
        return self._store(*executed)

    def stream(self, query: str, parameters: Parameters = None) -> "Cursor":
        """Runs a query as `Connection.stream` does, and returns this cursor."""
        self._reset()
        with translated():
            session = self.connection._current()
            self._stream = session.native.stream(query, encode_for_connection(parameters))
        session.queries.add(self)
        try:
            self._advance()
        except BaseException:
            self._reset()
            raise
        return self

    def executemany(self, statement: str, parameters: Iterable[Parameters]) -> "Cursor":
        """Runs a statement as `Connection.executemany` does, and returns this cursor."""
        self._reset()
        sets = list(parameters)
        with translated():
            encoded = list(map(encode_for_connection, sets))
            executed = self.connection._open().execute_many(statement, encoded)
        return self._store(*executed)

    @property
    def description(self) -> list[Column] | None:
        """The columns, or None if the statement has no rows."""
        return None if self._rows is None else list(map(Column, self._rows.names, self._rows.types))

    def fetchone(self) -> Row | None:
        """The next row as a tuple, or None after the last."""
        return next(iter(self.fetchmany(1)), None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """Up to `size` rows."""
        size = self.arraysize if size is None else size
        self._result()
        if size < 0:
            raise ProgrammingError(f"size must not be negative, but is {size}")
        found: list[Row] = []
        while len(found) < size and self._has_rows():
            rows = self._result()
            batch = rows.read(self._position, min(size - len(found), len(rows)))
            self._position += len(batch)
            found += batch
        return found

    def fetchall(self) -> list[Row]:
        """The remaining rows."""
        return self.fetchmany(sys.maxsize)

    def __iter__(self) -> Iterator[Row]:
        while self._has_rows():
            rows = self._result()
            for row in rows.read(self._position, _BATCH_ROWS):
                self._position = expected = self._position + 1
                yield row
                # The loop's body may have fetched rows too.
                if self._position != expected or self._rows is not rows:
                    break

    def to_pylist(self) -> list[dict[str, Any]]:
        """The remaining rows as dicts."""
        names = self._result().names
        return [dict(zip(names, row, strict=True)) for row in self.fetchall()]

    def to_pandas(self) -> Any:
        """The remaining rows as a `pandas.DataFrame`. Requires pandas and pyarrow."""
        frame = self._remaining(Frame.to_pandas, _Rows.with_durations)
        for at, sql_type in enumerate(self._result().types):
            if sql_type in ("json", "jsonb"):
                frame.isetitem(at, _parsed(frame.iloc[:, at]))
        return frame

    def to_polars(self) -> Any:
        """The remaining rows as a `polars.DataFrame`."""
        for name, sql_type in zip(self._result().names, self._result().types, strict=True):
            if "interval>" in sql_type or "interval," in sql_type:
                raise ProgrammingError(f"Polars cannot hold the intervals in {name}: cast them")
        return self._remaining(Frame.to_polars, _Rows.with_durations)

    def to_arrow(self) -> Any:
        """The remaining rows as a `pyarrow.Table`."""
        return self._remaining(Frame.to_arrow, _Rows.exported)

    def df(self) -> Any:
        """The same as `to_pandas`."""
        return self.to_pandas()

    def pl(self) -> Any:
        """The same as `to_polars`."""
        return self.to_polars()

    def arrow(self) -> Any:
        """The same as `to_arrow`."""
        return self.to_arrow()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """The remaining rows, batch by batch. Requires pyarrow."""

        def current() -> Any:
            with translated():
                return Frame(self._result().native.exported()).slice(self._position).to_arrow()

        def batches() -> Iterator[Any]:
            while self._has_rows():
                table, self._position = current(), len(self._result())
                yield from table.to_batches()

        reader = _large.pyarrow.RecordBatchReader.from_batches(current().schema, batches())
        return reader.__arrow_c_stream__(requested_schema)

    def close(self) -> None:
        """Frees the rows, and ends a streamed query."""
        self._end_stream()
        self._rows, self._is_closed = None, True

    def setinputsizes(self, sizes: object) -> None:
        """Has no effect."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Has no effect."""

    def __enter__(self) -> "Cursor":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        if self._rows is None:
            return f"<wellhead.Cursor: {self.message or 'no result'}>"
        count = "streamed" if self._stream else self.rowcount
        return f"<wellhead.Cursor of {count} rows: {', '.join(self._rows.names)}>"

    def _reset(self) -> None:
        self._check_open()
        self._end_stream()
        self._rows, self._position, self.rowcount, self.message = None, 0, -1, ""

    def _end_stream(self) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream = None

    def _has_rows(self) -> bool:
        """Moves on to a batch with unread rows, if there is one."""
        while self._position == len(self._result()) and self._stream is not None:
            self._advance()
        return self._position < len(self._result())

    def _advance(self) -> None:
        assert self._stream is not None
        with translated():
            batch, count, message, notes = self._stream.next()
        if batch is not None:
            self._rows, self._position = Rows(batch), 0
            return
        self._end_stream()
        self._report(count, message, notes)

    def _store(
        self, rows: _Rows | None, count: int | None, message: str, notes: list[str]
    ) -> "Cursor":
        self._rows = None if rows is None else Rows(rows)
        self._report(count, message, notes)
        return self

    def _report(self, count: int | None, message: str, notes: list[str]) -> None:
        self.rowcount, self.message = -1 if count is None else count, message
        for note in notes:
            warn(note)

    def _check_open(self) -> None:
        if self._is_closed:
            raise InterfaceError("the cursor is closed")

    def _result(self) -> Rows:
        self._check_open()
        if self._rows is None:
            text = ": its text is in `message`" if self.message else ""
            raise ProgrammingError(f"the last statement has no rows{text}")
        return self._rows

    def _receive_all(self) -> None:
        """Joins the rest of a streamed result to the current batch, also up to an error."""
        if self._stream is None:
            return
        current, later = self._result().native, []
        try:
            with translated():
                while (part := self._stream.next())[0] is not None:
                    later.append(part[0])
        finally:
            self._rows, self._position = Rows(current.joined(self._position, later)), 0
        self._end_stream()
        self._report(*part[1:])

    def _remaining(self, convert: Any, export: Any) -> Any:
        self._receive_all()
        rows = self._result()
        with translated():
            frame = Frame(export(rows.native)).slice(self._position)
        table = convert(frame)
        self._position = len(rows)
        return table


def _parsed(texts: Any) -> Any:
    """The values of a `pandas.Series` of JSON. As objects, long integers stay exact."""
    values = [json.loads(text) if isinstance(text, str) else None for text in texts]
    return type(texts)(values, index=texts.index, dtype=object)


def warn(text: str) -> None:
    """Warns at the caller's line, however many of the package's frames lie between."""
    frame, level = sys._getframe(), 1
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] == _PACKAGE:
        frame, level = frame.f_back, level + 1
    warnings.warn(text, Warning, stacklevel=level)
