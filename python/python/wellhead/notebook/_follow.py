"""What a live view looks at: rows that go on coming, or a table that changes.

Owns: what is open while somebody looks, and the rows that are kept for him: of a stream the last
ones, of a table those that hold. Does not own: how they are shown.
"""

import re
import time
from collections import deque
from typing import Any, Callable, Deque, Dict, List, Optional, Sequence, Tuple

import pyarrow as pa  # type: ignore[import-untyped,import-not-found,unused-ignore]

from .._sql import Names
from .._table import TopicTable
from .._told import DroppedRecords, left_out
from .._wellhead import _Query, _sql_names
from ..streams._frame import Frame
from ..streams._plan import PlanBuilder

#: Rows of a stream that are kept: its last ones.
KEPT = 100_000

#: The end of a query that goes on.
_EMIT = re.compile(r"\bEMIT\s+(CHANGES|FINAL|EVERY)\b\s*(?:LIMIT\s+(\d+)\s*)?;?\s*\Z", re.I)
_ASIDE = re.compile(r"--[^\n]*|/\*.*?\*/|'(?:[^']|'')*'|\"[^\"]*\"", re.S)


def emit(statement: str) -> "Optional[re.Match[str]]":
    """Where a query says that it goes on; None of a question that ends."""
    blank = _ASIDE.sub(lambda m: re.sub(r"[^\n]", " ", m.group()), statement)
    return _EMIT.search(blank)


class Rows:
    """Rows of a query that goes on. `close()` leaves nothing behind."""

    def __init__(self, statement: str, names: Names, timeout: float) -> None:
        goes_on = emit(statement)
        if goes_on is None:
            raise ValueError("a live view needs a continuous query: add EMIT CHANGES")
        #: `LIMIT n` of the statement.
        self.limit = None if goes_on.group(2) is None else int(goes_on.group(2))
        plan, read = PlanBuilder(), {}
        held: List[TopicTable] = []
        for name, _ in _sql_names(statement[: goes_on.start()]):
            topic = names.find(name)
            if not isinstance(topic, TopicTable):
                raise ValueError(f"{name} is not a topic: a continuous query can only read topics")
            held.append(topic)
            read[name] = plan.push({"source": topic._topic.source}, [])
        if not held:
            raise ValueError("a continuous query must read a topic")
        text = statement[: goes_on.start()] + f"EMIT {goes_on.group(1)}"
        made = plan.sql(text, read)[-1].get("query")
        node = made["node"] if isinstance(made, dict) else made
        if node is None:
            raise ValueError("a live view needs a SELECT statement")
        #: Whoever opened the broker that is read.
        self._held = held
        self._query = _Query(plan.json(), node, held[0]._topic.cluster.client(), timeout)
        self._key = self._query.key()
        self._latest: Dict[Tuple[Any, ...], Tuple[Any, ...]] = {}
        self._last: Deque[Frame] = deque()
        self._kept = 0
        self.names: List[str] = [n for n in plan.shapes[node].names]
        self.from_end = not self._key
        #: Rows that came so far.
        self.came = 0

    def look(self, wait: float) -> bool:
        """Takes what comes within so many seconds; whether there was something."""
        frames = [Frame(f) for f in self._query.next(wait)]
        for f in frames:
            self.came += len(f)
            self._take(f)
        return bool(frames)

    def _take(self, f: Frame) -> None:
        if not self._key:
            self._last.append(f)
            self._kept += len(f)
            while self._kept - len(self._last[0]) >= KEPT:
                self._kept -= len(self._last.popleft())
            return
        gone = f.column("_deleted").to_pylist()
        keys = list(zip(*(f.column(k).to_pylist() for k in self._key)))
        values = list(zip(*(f.column(n).to_pylist() for n in self.names)))
        for key, row, deleted in zip(keys, values, gone):
            if deleted:
                self._latest.pop(key, None)
            else:
                self._latest[key] = row

    def table(self) -> Any:
        """What there is now, as a `pyarrow.Table`."""
        if self._key:
            rows = list(self._latest.values())
            now = pa.table({n: [r[i] for r in rows] for i, n in enumerate(self.names)})
            return now.sort_by([(k, "ascending") for k in self._key if k in self.names])
        if not self._last:
            return pa.table({n: [] for n in self.names})
        return pa.concat_tables([pa.table(f) for f in self._last]).select(self.names)

    def told(self) -> List[DroppedRecords]:
        return left_out(self._query.told(), False)

    def close(self) -> None:
        self._query.close()
        self._held = []


class Polled:
    """A table that somebody else keeps, asked again and again."""

    limit: Optional[int] = None
    from_end = False

    def __init__(self, ask: Callable[[], Any]) -> None:
        self._ask = ask
        self._table: Any = None
        self.came = 0

    def look(self, wait: float) -> bool:
        if self._table is not None:
            time.sleep(wait)
        table = pa.table(self._ask())
        if self._table is not None and table.equals(self._table):
            return False
        self._table = table
        self.came = table.num_rows
        return True

    def table(self) -> Any:
        return self._table

    def told(self) -> Sequence[DroppedRecords]:
        return ()

    def close(self) -> None:
        pass
