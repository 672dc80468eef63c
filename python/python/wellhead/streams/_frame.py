"""`Frame`: rows as columns, as functions get them and as tables show them."""

import base64
import datetime as _dt
import decimal
import enum
import functools
import json as _json
import numbers
import uuid
from typing import Any, Dict, Iterator, List, Optional, Tuple

from .. import _large
from .._frames import with_index_columns
from .._record_classes import is_record_class, to_builtin
from .._text import printable, table_lines
from .._wellhead import _Frame
from ._polars import typed
from ._times import datetime_of_ms, is_moment, is_span, moment_ms, span_ms
from ._types import Columns, SchemaLike, fields

#: A comparison of a column with one of these is meant for its values.
_VALUE_CLASSES = (str, bytes, numbers.Number, _dt.date, enum.Enum, uuid.UUID, list, tuple)


class Column:
    """One column of a Frame. Values are converted to Python objects on access."""

    __slots__ = ("_frame", "_index", "name", "type")

    def __init__(self, frame: "_Frame", index: int, name: str, type: str) -> None:
        self._frame = frame
        self._index = index
        self.name = name
        self.type = type

    def to_pylist(self) -> List[Any]:
        """All values: None for null, datetime (UTC) for a timestamp."""
        return _python(self._frame.values(self._index, 0, len(self._frame)), self.type)

    def __len__(self) -> int:
        return len(self._frame)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.to_pylist())

    def __getitem__(self, row: int) -> Any:
        n = len(self._frame)
        at = row + n if row < 0 else row
        if not 0 <= at < n:
            raise IndexError("row out of range")
        return _python(self._frame.values(self._index, at, 1), self.type)[0]

    def __eq__(self, other: object) -> bool:
        if other is self or not isinstance(other, (Column, *_VALUE_CLASSES)):
            return NotImplemented
        raise TypeError(
            f"the column {self.name!r} cannot be compared as a whole: compare its values, as in "
            f"[row for row in batch if row[{self.name!r}] == ...], or use batch.to_pandas()"
        )

    __hash__ = object.__hash__

    def __repr__(self) -> str:
        return f"<column {self.name} {self.type}, {len(self)} values>"


class Frame:
    """A columnar batch: key columns, value columns, and then the event time as `_timestamp`.

    It implements the Arrow PyCapsule interface, so `pyarrow.table(frame)`,
    `polars.DataFrame(frame)` and DuckDB read it without copying. Those libraries are optional.
    Timestamps are in UTC. Iterating yields a dict for each row.
    """

    __slots__ = ("_native",)

    def __init__(self, native: _Frame) -> None:
        self._native = native

    @staticmethod
    def from_dict(columns: Dict[str, Any], schema: SchemaLike) -> "Frame":
        """Builds a frame from lists. Columns that are not in `schema` are ignored."""
        return Frame(native(columns, [(f["name"], f["type"]) for f in fields(schema)]))

    def __len__(self) -> int:
        return len(self._native)

    @property
    def num_rows(self) -> int:
        """The number of rows."""
        return len(self._native)

    @property
    def column_names(self) -> List[str]:
        """The column names, in order."""
        return self._native.names()

    @property
    def schema(self) -> Dict[str, str]:
        """The type name of each column."""
        return dict(zip(self._native.names(), self._native.types()))

    def column(self, name: str) -> Column:
        """Returns a column, as `frame[name]` does. Raises KeyError for an unknown name."""
        names = self._native.names()
        if name not in names:
            raise KeyError(f"there is no column {name!r} among {', '.join(names)}")
        at = names.index(name)
        return Column(self._native, at, name, self._native.types()[at])

    __getitem__ = column

    def __contains__(self, name: object) -> bool:
        return name in self._native.names()

    def __iter__(self) -> Iterator[Dict[str, Any]]:
        return iter(self.to_pylist())

    def slice(self, start: int, count: Optional[int] = None) -> "Frame":
        """Returns `count` rows (default: all) from row `start`, without copying."""
        return Frame(self._native.slice(start, len(self) if count is None else count))

    def find(self, **columns: Any) -> "Frame":
        """Scans for the rows whose columns equal these values. None matches null."""
        types = self.schema
        wanted = []
        for name, value in columns.items():
            if name not in types:
                raise KeyError(f"there is no column {name!r} among {', '.join(types)}")
            wanted.append((name, _engine(to_builtin(value), types[name])))
        return Frame(self._native.find(wanted))

    def to_dict(self) -> Dict[str, List[Any]]:
        """A list for each column."""
        return {name: self.column(name).to_pylist() for name in self.column_names}

    def to_pylist(self) -> List[Dict[str, Any]]:
        """A dict for each row."""
        names = self.column_names
        return [dict(zip(names, row)) for row in zip(*(self.column(n).to_pylist() for n in names))]

    def rows(self) -> List[Tuple[Any, ...]]:
        """A tuple for each row."""
        return list(zip(*(self.column(n).to_pylist() for n in self.column_names)))

    def to_arrow(self) -> Any:
        """A `pyarrow.Table`. ImportError without pyarrow."""
        return _large.pyarrow.table(self)

    def to_polars(self) -> Any:
        """A `polars.DataFrame`. ImportError without polars."""
        return _large.polars.DataFrame(self)

    def to_pandas(self) -> Any:
        """A `pandas.DataFrame`. ImportError without pandas and pyarrow."""
        _large.pandas  # noqa: B018 - whoever lacks it is told its name and not pyarrow's
        from .._pandas import to_pandas

        return to_pandas(self.to_arrow())

    def __arrow_c_stream__(self, requested_schema: Optional[object] = None) -> object:
        return self._native.__arrow_c_stream__(requested_schema)

    def __arrow_c_array__(self, requested_schema: Optional[object] = None) -> Tuple[object, object]:
        return self._native.__arrow_c_array__(requested_schema)

    def __arrow_c_schema__(self) -> object:
        return self._native.__arrow_c_schema__()

    def __repr__(self) -> str:
        columns = ", ".join(f"{n} {t}" for n, t in self.schema.items())
        return printable(f"<Frame of {len(self)} rows: {columns}>")

    def __str__(self) -> str:
        return self.text()

    def text(self, rows: int = 20) -> str:
        """The first rows as a table of text."""
        names = self.column_names
        cells = [[_cell(v) for v in row] for row in self.slice(0, rows).rows()]
        lines = table_lines(names, cells)
        if len(self) > rows:
            lines.append(f"... {len(self)} rows")
        return "\n".join(lines)

    def html(self, rows: int = 20) -> str:
        """The first rows as a table for a notebook."""
        from html import escape

        head = "".join(f"<th>{escape(n)}</th>" for n in self.column_names)
        body = "".join(
            "<tr>" + "".join(f"<td>{escape(_cell(v))}</td>" for v in row) + "</tr>" for row in self.slice(0, rows).rows()
        )
        foot = f"<p>{len(self)} rows</p>"
        return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>{foot}"

    def _repr_html_(self) -> str:
        return self.html()


def _cell(v: Any) -> str:
    """A value with all its digits. A timestamp is in UTC, as SQL computes with it."""
    if v is None:
        return ""
    if isinstance(v, _dt.datetime):
        utc = v.astimezone(_dt.timezone.utc) if v.utcoffset() else v
        fraction = f".{v.microsecond:06}".removesuffix("000") if v.microsecond else ""
        return utc.strftime("%Y-%m-%d %H:%M:%S") + fraction
    if isinstance(v, float):
        text = repr(v)
        return text[:-2] if text.endswith(".0") else text
    if isinstance(v, list):
        return f"[{', '.join('null' if item is None else _cell(item) for item in v)}]"
    return str(v)


@functools.lru_cache(maxsize=256)
def _type_parts(type: str) -> Tuple[str, Dict[str, str]]:
    kind, parts = _Frame.type_parts(type)
    return kind, dict(parts)


def _member_type(type: str, name: Any) -> str:
    """The type of a struct's member or of a map's values."""
    kind, parts = _type_parts(type)
    return parts.get(name if kind == "struct" else "item", "")


def _python(values: List[Any], type: str) -> List[Any]:
    """The border's values as Python's own."""
    if type == "timestamp":
        return [None if v is None else datetime_of_ms(v) for v in values]
    if type == "date":
        times = _python(values, "timestamp")
        return [t.date() if isinstance(t, _dt.datetime) else t for t in times]
    if type.startswith("list<"):
        inner = type[5:-1]
        return [None if v is None else _python(v, inner) for v in values]
    if type.startswith(("struct<", "map<")) and "timestamp" in type:
        for value in filter(None, values):
            value.update({k: _python([v], _member_type(type, k))[0] for k, v in value.items()})
    return values


def _engine(value: Any, type: str) -> Any:
    """A value as the border wants it."""
    if value is None:
        return None
    if type in ("timestamp", "date"):
        return moment_ms(value) if is_moment(value) else value
    if type == "json" and not isinstance(value, str):
        return _json.dumps(value, default=json_default)
    if type.startswith("list<") and not isinstance(value, (str, bytes)):
        inner = type[5:-1]
        if _converts(inner):
            return [_engine(v, inner) for v in value]
    if type.startswith("struct<") and not isinstance(value, dict):
        value = to_builtin(value)
    if isinstance(value, dict):
        return {k: _engine(v, _member_type(type, k)) for k, v in value.items()}
    return value


def native(given: Any, types: Columns) -> _Frame:
    """The engine's frame of what a function gave."""
    if isinstance(given, Frame):
        return given._native
    if isinstance(given, list) and all(is_record_class(type(r)) or type(r) is dict for r in given):
        rows = to_builtin(given)
        names = {name for row in rows for name in row} if rows else dict(types)
        given = {name: [row.get(name) for row in rows] for name in names}
    if not isinstance(given, dict):
        return _Frame.of(typed(with_index_columns(given)), types)
    return _Frame.of({n: _engine_column(given[n], t) for n, t in types if n in given}, types)


def _engine_column(values: Any, type: str) -> Any:
    return [_engine(value, type) for value in values] if _converts(type) else values


def json_default(value: Any) -> Any:
    """Encodes what JSON has no type for, as a source reads it."""
    if is_moment(value):
        return moment_ms(value)
    if is_span(value):
        return span_ms(value)
    if isinstance(value, decimal.Decimal):
        return str(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if (builtin := to_builtin(value)) is not value:
        return builtin
    if hasattr(value, "item"):
        return value.item()  # numpy's numbers
    raise TypeError(f"{value!r} is not JSON serializable")


def _converts(type: Optional[str]) -> bool:
    return type is not None and (type in ("timestamp", "json") or bool(_type_parts(type)[1]))
