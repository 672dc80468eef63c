"""`TestDriver`: a program without a broker, for tests."""

import datetime as _dt
import json
import struct
from typing import Any, Callable, Dict, Iterable, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Union

from .._record_classes import to_builtin
from .._dropped import DroppedRecords, left_out
from .._wellhead import _TestDriver
from ._app import App
from ._formats import format_name
from ._frame import Frame, json_default
from . import _find
from ._stream import _Rows
from ._times import Duration, is_moment, is_span, moment_ms, ms, time_ms

_NUMBERS = {"int64": ">q", "int32": ">i", "double": ">d"}


class Record(NamedTuple):
    """An output record. JSON and text are decoded; other formats are bytes."""

    key: Any
    value: Any
    #: Milliseconds since 1970.
    timestamp: int


class TestDriver:
    """Runs an app's topology synchronously, without a broker or a real clock.

    `pipe` processes its record before it returns. Records and `advance_time` move event time.
    `advance_wall` moves the wall clock, which starts at 0. Each source topic has one partition
    unless `partitions` sets more. An exception in a callback propagates to the caller.
    """

    __test__ = False  # pytest, it is no test

    def __init__(self, app: App, partitions: Optional[Mapping[str, int]] = None) -> None:
        self._app = app
        plan = app._plan
        self._driver = _TestDriver(plan.json(), dict(plan.map), dict(plan.foreach), dict(plan.process), dict(partitions or {}))
        # What a record without a time of its own gets, and what event time has come to.
        self._last = self._time = 0

    def pipe(
        self, topic: str, value: Any = None, *, key: Any = None, timestamp: Union[int, _dt.datetime, None] = None, partition: int = 0
    ) -> None:
        """Processes one record.

        A dict, dataclass, model, number or string is encoded in the source's format, bytes are used
        unchanged, and None is a tombstone. `timestamp` is epoch milliseconds or a datetime, and
        defaults to that of the previous record.
        """
        self.pipe_all(topic, [(value, key, timestamp)], partition=partition)

    def pipe_all(self, topic: str, records: Iterable[Any], *, partition: int = 0) -> None:
        """Processes values, or (value, key, timestamp) tuples, as one batch."""
        known = self._app._sources.get(topic)
        source: Dict[str, Any] = known[0] if known is not None else {"format": "json"}
        out = []
        for r in records:
            value, key, timestamp = r if _is_triple(r, source) else (r, None, None)
            if timestamp is not None:
                self._last = time_ms(timestamp, "timestamp")
                self._time = max(self._time, self._last)
            out.append((_write(key, source.get("key_format", "text"), source.get("key")), _write(value, source["format"], source.get("fields")), self._last))
        self._driver.pipe(topic, partition, out)

    def advance_time(self, to: Union[int, _dt.datetime, Duration]) -> None:
        """Advances event time, and emits the windows that close.

        `to` is epoch milliseconds, a datetime, or a duration to add, such as "10s".
        """
        if isinstance(to, str) or is_span(to):
            self._time += ms(to, "to")
        else:
            self._time = max(self._time, time_ms(to, "to"))
        self._last = self._time
        self._driver.advance_time(self._time)

    def advance_wall(self, by: Duration) -> None:
        """Advances the wall clock, which drives wall-clock timers and idle sources."""
        self._driver.advance_wall(ms(by, "by"))

    def read(self, topic: str) -> Optional[Record]:
        """Returns the next output record of a topic, or None.

        A likely misspelling of an output topic raises KeyError. Other unknown topics are empty.
        """
        found = self._driver.read(topic)
        if found is None:
            return None
        shape, sink = self._app._sinks.get(topic, (None, {}))
        key, value, timestamp = found
        names = sink.get("key") or (shape.key if shape is not None else [])
        types = dict(shape.columns) if shape is not None else {}
        key_types = [types.get(n, "string") for n in names]
        default = ("raw" if key_types[0] == "bytes" else "json" if key_types[0].startswith("list<") else "text") if len(key_types) == 1 else "json"
        return Record(_read(key, sink.get("key_format") or default, key_types), _read(value, sink.get("format", "json"), []), timestamp)

    def read_all(self, topic: str) -> List[Record]:
        """Returns all unread output records of a topic."""
        return list(iter(lambda: self.read(topic), None))

    def values(self, topic: str) -> List[Any]:
        """The values of `read_all`."""
        return [r.value for r in self.read_all(topic)]

    def table(self, table: _Rows) -> Frame:
        """Returns a table's rows, sorted by key."""
        return Frame(self._driver.table(table._node))

    def _ask(self, table: _Rows) -> Callable[[str], Frame]:
        return lambda keys: Frame(self._driver.find(table._node, keys))

    def get(self, table: _Rows, *key: Any) -> Optional[Dict[str, Any]]:
        """Returns the row for a key. See `Table.get`."""
        return _find.get(self._ask(table), table._shape, key)

    def range(self, table: _Rows, first: Any = None, last: Any = None) -> Frame:
        """Returns the rows in a key range. See `Table.range`."""
        return _find.between(self._ask(table), table._shape, first, last)

    def scan(self, table: _Rows, page: int = 10_000) -> Iterator[Frame]:
        """Yields all rows in pages. See `Table.scan`."""
        return _find.pages(self._ask(table), table._shape, page)

    def metrics(self) -> Dict[str, int]:
        """records_in, records_out, dead, late, skipped."""
        found: Dict[str, int] = json.loads(self._driver.counters())
        return found

    def dropped_records(self, *, strict: bool = False) -> List[DroppedRecords]:
        """Reports the records dropped so far. See `App.dropped_records`."""
        return left_out(self._driver.told(), strict)

    def restart(self, app: Optional[App] = None) -> None:
        """Simulates a crash after a commit, and restores the state from the changelogs.

        Pass `app` to restart with a new version of the topology.
        """
        self._app = self._app if app is None else app
        plan = self._app._plan
        self._driver.restart(plan.json(), dict(plan.map), dict(plan.foreach), dict(plan.process))


def _is_triple(record: Any, source: Mapping[str, Any]) -> bool:
    """Whether it is (value, key, timestamp). A NamedTuple with the source's columns is a value."""
    names = set(getattr(record, "_fields", ())) - {"value", "key", "timestamp"}
    columns = (field["name"] for field in source.get("fields", ()))
    return isinstance(record, tuple) and names.isdisjoint(columns)


def _text(v: Any) -> bytes:
    if isinstance(v, bool):
        return b"true" if v else b"false"
    if is_moment(v):
        return str(moment_ms(v)).encode()
    return str(v).encode()


def _write(v: Any, format: Any, fields: Optional[Sequence[Mapping[str, str]]]) -> Optional[bytes]:
    if v is None or isinstance(v, bytes):
        return v
    name = format_name(format)
    if name != "csv" or not isinstance(v, tuple):
        v = to_builtin(v)
    if name == "json" or (name == "text" and isinstance(v, dict)):
        return json.dumps(v, default=json_default).encode()
    if name == "text":
        return _text(v)
    if name in _NUMBERS:
        return struct.pack(_NUMBERS[name], v)
    if name == "csv" and isinstance(v, (dict, list, tuple)):
        import csv
        import io

        line = io.StringIO()
        row = [v.get(f["name"]) for f in fields or []] if isinstance(v, dict) else v
        csv.writer(line, delimiter=format["csv"].get("delimiter", ","), lineterminator="").writerow(row)
        return line.getvalue().encode()
    if isinstance(v, str):
        return v.encode()
    raise TypeError(f"a value in format {name} must be bytes, not {v!r}")


def _number(text: str, parse: Callable[[str], Any]) -> Any:
    try:
        return parse(text)
    except ValueError:
        return text


def _read(b: Optional[bytes], format: Any, types: Sequence[str]) -> Any:
    if b is None:
        return None
    name = format_name(format)
    if name == "json":
        return json.loads(b)
    if name in _NUMBERS:
        return struct.unpack(_NUMBERS[name], b)[0]
    if name not in ("text", "csv"):
        return b
    text = b.decode()
    if types == ["int"]:
        return _number(text, int)
    if types == ["float"]:
        return _number(text, float)
    if types == ["bool"]:
        return {"true": True, "false": False}.get(text, text)
    return text
