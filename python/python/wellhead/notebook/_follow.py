"""What a live view looks at: rows that go on coming, or a table that changes.

Owns: what is open while somebody looks, and the rows that are kept for him: of a stream the last
ones, of a table those that hold. Does not own: how they are shown.
"""

import time
from collections import deque
from contextlib import ExitStack
from typing import Any, Callable, Deque, Dict, List, Optional, Sequence, Tuple

import pyarrow as pa  # type: ignore[import-untyped,import-not-found,unused-ignore]

from .._connection import Connection
from .._dropped import left_out
from .._frames import with_index_columns
from .._wellhead import _Query
from ..streams._frame import Frame

#: Rows of a stream that are kept: its last ones.
KEPT = 100_000
_TRUNCATED = f"older rows were discarded: a live view keeps about the last {KEPT:,}"


class Rows:
    """Rows of a query that goes on. `close()` leaves nothing behind."""

    def __init__(self, query: _Query, connection: Connection) -> None:
        #: What closes after the query.
        self.resources = ExitStack()
        self._query = query
        #: An unreferenced connection would close.
        self._connection = connection
        self.warnings = query.warnings()
        self._key = self._query.key()
        self._latest: Dict[str, Tuple[Any, ...]] = {}
        self._last: Deque[Frame] = deque()
        self._kept = 0
        empty = pa.table(Frame(self._query.empty()))
        self._schema = (empty if self._key is None else empty.drop(["_deleted"])).schema
        self.names: List[str] = self._schema.names
        #: The columns that identify a table's row.
        self.key = self._key or []
        self.from_end = self._key is None
        self.ended = False

    def limit(self, rows: int) -> None:
        self._query.limit(rows)

    def look(self, wait: float) -> bool:
        """Takes what comes within so many seconds; whether there was something."""
        frames = self._query.next(wait)
        self.ended = frames is None
        for f in frames or ():
            self._take(Frame(f))
        new = [warning for warning in self._query.warnings() if warning not in self.warnings]
        self.warnings += new
        return bool(frames or new)

    def _take(self, f: Frame) -> None:
        if self._key is None:
            self._last.append(f)
            self._kept += len(f)
            while self._kept - len(self._last[0]) >= KEPT:
                self._kept -= len(self._last.popleft())
                if _TRUNCATED not in self.warnings:
                    self.warnings.append(_TRUNCATED)
            return
        for *values, deleted in zip(*(column.to_pylist() for column in pa.table(f).columns)):
            # Lists have no hash, and a NaN differs from itself.
            key, row = repr(values[: len(self._key)]), tuple(values)
            if deleted:
                self._latest.pop(key, None)
            else:
                self._latest[key] = row

    def table(self) -> Any:
        """What there is now, as a `pyarrow.Table`."""
        if self._key is not None:
            columns = [[row[i] for row in self._latest.values()] for i in range(len(self.names))]
            now = pa.table(columns, schema=self._schema)
            order = [(k, "ascending") for k in self._key if not pa.types.is_nested(now[k].type)]
            return (now.sort_by(order) if order else now).select(self._query.select_list)
        if not self._last:
            return self._schema.empty_table()
        return pa.concat_tables([pa.table(f) for f in self._last]).select(self.names)

    def dropped(self) -> List[str]:
        """Describes the records that the query has dropped so far."""
        return list(map(str, left_out(self._query.told(), False)))

    def close(self) -> None:
        self._query.close()
        self.resources.close()


class Polled:
    """A table that somebody else keeps, asked again and again."""

    warnings: Sequence[str] = ()
    key: Sequence[str] = ()
    from_end = False

    def __init__(self, ask: Callable[[], Any]) -> None:
        self._ask = ask
        self._table: Any = None
        self._limit: Optional[int] = None
        self.ended = False

    def limit(self, rows: int) -> None:
        self._limit = rows

    def look(self, wait: float) -> bool:
        if self._table is not None:
            time.sleep(wait)
        table = pa.table(with_index_columns(self._ask())).slice(0, self._limit)
        if self._table is not None and table.equals(self._table):
            return False
        self._table = table
        self.ended = self._limit is not None and table.num_rows >= self._limit
        return True

    def table(self) -> Any:
        return self._table

    def dropped(self) -> Sequence[str]:
        return ()

    def close(self) -> None:
        pass
