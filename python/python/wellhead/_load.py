"""`load`: files and tables into a topic."""

import base64
import io
import json
import logging
import os
import re
import sys
import warnings
from collections.abc import Sized
from contextlib import nullcontext
from itertools import chain, islice
from typing import IO, Any, Callable, Dict, Iterable, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Tuple, Union

from ._broker import Bootstrap, borrow, give_back, nearest_cluster
from ._callbacks import synchronous
from ._conf import _text
from ._exact_types import SAMPLE_ROWS, HeldRows, exact_types
from ._frames import with_index_columns
from ._progress import Counter, running
from ._record_classes import is_record_class, to_builtin
from ._wellhead import _load

Path = Union[str, "os.PathLike[str]"]

#: The topics about whose appends this process has warned.
_appended_topics: set[str] = set()

#: Arguments of other readers, such as pandas' and Polars', and what to use instead.
_FOREIGN_ARGUMENTS = {
    name: remedy
    for names, remedy in {
        "sep delim delimiter": "pass separator=",
        "type dtype dtypes schema schema_overrides parse_dates": "pass types={column: type}",
        "skiprows skip_rows": "pass skip=",
        "na_values null_values": "pass null=",
        "quotechar quote_char": "pass quote=",
        "has_header": "pass header=",
        "sheet_name": "pass sheet=, with a name or a position from 1",
        "dayfirst date_format": 'pass dates="dmy", "mdy" or "ymd"',
        "thousands": "pass the decimal mark as decimal=",
        "usecols nrows index_col converters": "read the file with pandas, and load the frame",
    }.items()
    for name in names.split()
}


class Unreadable(NamedTuple):
    """A row that could not be read."""

    file: str
    line: int
    text: str
    reason: str


class Loaded:
    """The result of `load`. Printing it shows a summary.

    `rows`: the number of rows that this call wrote.
    `already_loaded`: the number of rows that an earlier call wrote.
    `dropped`: the number of rows that `strict=False` skipped. `errors` lists the first few.
    `inferred`: a (file, setting, value, overriding argument) tuple for each detected setting.
    `columns`: the column types, after a dry run.
    `notices`: how the topic's stored schema changed, and how a replacement affects its readers.
    `sql`: the SQL statement that declares the topic.
    """

    def __init__(self, topic: Optional[str], found: Dict[str, Any]) -> None:
        files = found["files"]
        #: None of a dry run.
        self.topic = topic
        #: Rows that were written by this call.
        self.rows: int = sum(f.get("rows", 0) for f in files)
        #: Rows that an earlier call had written.
        self.already_loaded: int = sum(f.get("already_there", 0) for f in files)
        #: How many rows could not be read or written, and the first of them.
        self.dropped: int = sum(f[kind][0] for f in files for kind in ("unreadable", "refused") if kind in f)
        self.errors: List[Unreadable] = [
            Unreadable(f["name"], *row) for f in files for kind in ("unreadable", "refused") if kind in f for row in f[kind][1]
        ]
        #: What was found out about each file: what, as what, and the argument that corrects it.
        self.inferred: List[Tuple[str, str, str, str]] = [
            (f["name"], what, as_what, _argument(option))
            for f, lines in zip(files, found["understood"])
            for what, as_what, option, _ in lines
        ]
        #: The columns and their types, of a dry run.
        self.columns: Dict[str, str] = {name: type_ for f in files for name, type_ in f.get("columns", [])}
        #: The statement that declares the topic in SQL.
        self.sql: Optional[str] = found.get("sql")
        self.notices: List[str] = found.get("notices", [])
        self._known = [f["name"] for f in files if f.get("known")]

    def __repr__(self) -> str:
        lines = [f"{file}: {what}: {as_what}  ({option}=)" for file, what, as_what, option in self.inferred]
        if self.topic is None:
            lines += [f"{name} {type_}" for name, type_ in self.columns.items()]
        else:
            there = f", {self.already_loaded:,} already loaded" if self.already_loaded else ""
            rows = "1 row" if self.rows == 1 else f"{self.rows:,} rows"
            lines.append(f"{rows} loaded into {self.topic}{there}, {self.dropped:,} dropped")
        lines += [f"{e.file}, line {e.line}: {e.reason}: {e.text}" for e in self.errors]
        return "\n".join(lines + self.notices)


def load(
    source: Union[Path, IO[Any], Iterable[Any], Any],
    topic: Optional[str] = None,
    bootstrap: Optional[Bootstrap] = None,
    config: Optional[Mapping[str, Any]] = None,
    *,
    key: Optional[str] = None,
    time: Optional[str] = None,
    format: Optional[str] = None,
    partitions: Optional[int] = None,
    again: bool = False,
    replace: bool = False,
    strict: bool = True,
    dry_run: bool = False,
    progress: Optional[Callable[[str, int, int, Optional[int]], Any]] = None,
    types: Union[None, Mapping[str, Any], type] = None,
    names: Optional[Sequence[str]] = None,
    file_format: Optional[str] = None,
    encoding: Optional[str] = None,
    separator: Optional[str] = None,
    quote: Optional[str] = None,
    decimal: Optional[str] = None,
    header: Union[None, bool, int] = None,
    skip: Optional[int] = None,
    dates: Optional[str] = None,
    member: Optional[str] = None,
    null: Union[None, str, Sequence[str]] = None,
    spaces: Optional[bool] = None,
    comment: Optional[str] = None,
    units: Optional[bool] = None,
    totals: Optional[bool] = None,
    time_unit: Optional[str] = None,
    sheet: Union[None, str, int] = None,
    **properties: Any,
) -> Loaded:
    """Loads files or a table into a topic, creating the topic if necessary.

    The column types and a data frame's index are stored with the topic.

    `source`: one or more paths or glob patterns, an open file, dicts, or a pandas, Polars, pyarrow
        or DuckDB table. Compression and the format (CSV, TSV, XLSX, JSON, Parquet, Avro or log
        lines) are detected from the content.
    `topic`: defaults to the file name.
    `bootstrap`: as in `wellhead.table`.
    `key`, `time`: the columns to use as record key and timestamp.
    `format`: "json", "csv" or "text". By default rows become JSON objects.
    `strict`: raise ValueError and load nothing if a row is invalid, or if an inferred setting would
        drop or move values. With False, such rows are skipped, and both cause a warning.
    `again`: append a file that was loaded before. By default it is skipped, an interrupted load
        resumes, and a file with a changed row is refused. Other sources are always appended, and
        `again` only turns off the warning.
    `replace`: replace the topic's records and schema, and rebuild the stored queries that read it.
        A load that fails or is interrupted keeps the earlier records.
    `dry_run`: only report the inferred settings and columns.
    `progress`: called during the load with (name, rows, bytes, total).

    `types` and the arguments after it override inference, as in `types={"zip": str}`, `dates="dmy"`
    or `decimal=","`. `header` is True, False, or as in pandas the header's line, counted from 0.
    Text is UTF-8, unless it has a byte-order mark or `encoding` names another encoding. `config`
    and any other keywords are client properties.
    """
    progress = synchronous(progress, "progress", "use a plain function")
    _check_foreign_arguments(properties, dry_run)
    if isinstance(header, int) and not isinstance(header, bool):
        if header < 0:
            raise ValueError(f"header must be True, False or a line from 0, not {header}")
        header, skip = True, (skip or 0) + header
    if isinstance(types, type):
        from .streams._types import columns_of

        types = columns_of(types)
    options = [
        (name, _text(value))
        for name, value in {
            "file_format": file_format, "encoding": encoding, "separator": separator, "quote": quote, "decimal": decimal, "header": header,
            "skip": skip, "dates": dates, "member": member, "spaces": spaces, "strict": strict, "names": names,
            "comment": comment, "units": units, "totals": totals, "time_unit": time_unit, "sheet": sheet,
        }.items()
        if value is not None
    ]  # fmt: skip
    if properties.pop("_has_local_zone", False):
        options.append(("local_zone", ""))
    options += [("null", text) for text in ([null] if isinstance(null, str) else null or [])]
    options += [("type", f"{column}={_type(type_)}") for column, type_ in (types or {}).items()]
    check_topic = properties.pop("_check_topic", None)
    given: Dict[str, Any] = dict(config or {})
    given.update({k if "." in k else k.replace("_", "."): v for k, v in properties.items()})
    pairs = [(str(k), _text(v)) for k, v in given.items() if v is not None]

    sources = _sources(source)
    if len(sources) == 1 and isinstance(sources[0][1], _Rows):
        exact = exact_types(sources[0][1].held_rows, sources[0][1].holds_all).items()
        options += [("type", f"{name}={type_}") for name, type_ in exact if name not in (types or {})]
    if topic is None and not dry_run:
        topic = _topic(sources[0][0]) if sources else None
        if topic is None:
            raise TypeError("load() needs a topic: the source has no name")
    if check_topic and not dry_run:
        check_topic(topic)
    shape = (key, time, format, partitions, again, replace)
    counter, lent = Counter(_row_count(source)), None
    with nullcontext() if progress else running("the load"):
        try:
            if not dry_run:
                servers, lent = borrow(nearest_cluster() if bootstrap is None else bootstrap)
                pairs.append(("bootstrap.servers", servers))
            told = progress or counter or None
            found = _load(sources, None if dry_run else topic, shape, pairs, options, told)
            counter.close(found["files"][-1].get("rows", 0) if found["files"] else None)
        finally:
            counter.close()
            give_back(lent)
    loaded = Loaded(None if dry_run else topic, found)
    _warn(loaded, found)
    if topic is not None and found.get("appended"):
        _warn_of_append(topic)
    return loaded


def _check_foreign_arguments(properties: Mapping[str, Any], dry_run: bool) -> None:
    for name, value in properties.items():
        if name in _FOREIGN_ARGUMENTS and value is not None:
            message = f"load() has no argument {name}: {_FOREIGN_ARGUMENTS[name]}"
            if not dry_run:
                raise ValueError(message)
            # A dry run has no client, so it accepts any property.
            warnings.warn(message, stacklevel=3)


def _argument(option: str) -> str:
    """The argument of `load` that sets an option of the engine."""
    return "types" if option == "type" else option


def _row_count(source: Any) -> Optional[int]:
    """None unless the rows are in memory: `len` would run a DuckDB query."""
    is_table = any(hasattr(type(source), name) for name in ("iloc", "height", "num_rows"))
    return len(source) if isinstance(source, Sized) and (is_table or type(source) is list) else None


def _warn_of_append(topic: str) -> None:
    """A program often appends on purpose, so only an interactive session warns each time."""
    if hasattr(sys, "ps1") or topic not in _appended_topics:
        _appended_topics.add(topic)
        logging.getLogger("wellhead").warning(
            f"{topic} already had records, and these rows were appended to them. Pass replace=True "
            "to replace them, or again=True to append without this warning"
        )


def _type(given: Any) -> str:
    return {str: "string", int: "int", float: "float", bool: "bool"}.get(given) or (given if isinstance(given, str) else given.__name__)


def _sources(source: Any) -> List[Tuple[str, Any]]:
    """What the engine reads, each with its name: paths as text, tables with Arrow's interface, files."""
    if isinstance(source, (str, os.PathLike)):
        path = os.path.expanduser(os.fspath(source))
        if not os.path.exists(path) and not any(c in path for c in "*?["):
            raise FileNotFoundError(2, "no such file", path)
        return [(path, path)]
    if hasattr(source, "to_frame"):  # one column of pandas or polars
        source = source.to_frame()
    if hasattr(source, "collect") and not hasattr(source, "__arrow_c_stream__"):  # a plan of polars
        source = source.collect()
    if hasattr(source, "to_dict") and hasattr(source, "iloc"):
        return [("DataFrame", _of_pandas(source))]
    if hasattr(source, "set_column") and hasattr(source, "itercolumns"):  # pyarrow
        source = _periods_as_text(source)
    if hasattr(source, "__arrow_c_stream__") or hasattr(source, "read"):
        name = getattr(source, "name", None)
        return [(name if isinstance(name, str) else type(source).__name__, getattr(source, "buffer", source))]
    if isinstance(source, Mapping):
        raise TypeError("load() takes rows as a list of dicts, or a table: pyarrow.table(...), polars.DataFrame(...)")
    if isinstance(source, Iterable):
        rows = iter(source)
        first = next(rows, None)
        if isinstance(first, (str, os.PathLike)):
            return [one for path in [first, *rows] for one in _sources(path)]
        if type(source) in (list, tuple):
            head = [] if first is None else [_row(first)]
            return [("rows.jsonl", _Rows(head, rows, lambda: map(_row, source), True))]
        return [("rows.jsonl", _sampled(rows if first is None else chain([_row(first)], rows)))]
    raise TypeError(f"load() takes a path, a file, a table or rows as dicts, not {type(source).__name__}")


def _sampled(rows: Iterator[Any]) -> "_Rows":
    """Rows that can be read only once, of which the first are held."""
    head: List[Dict[str, Any]] = []
    try:
        for row in islice(rows, SAMPLE_ROWS):
            head.append(dict(_row(row)))  # a generator may yield the same dict with other values
    except Exception as e:
        rows = _raising(e)
    return _Rows(head, rows, lambda: head, len(head) < SAMPLE_ROWS)


def _raising(error: Exception) -> Iterator[Any]:
    """Leaves the error to the load, which reports it like that of any later row."""
    yield from ()
    raise error


def _of_pandas(frame: Any) -> Any:
    """A table; rows where a column has values of several kinds, as Arrow has no type for it."""
    from ._large import pyarrow

    try:
        return _periods_as_text(pyarrow.Table.from_pandas(with_index_columns(frame)))
    except (pyarrow.ArrowInvalid, pyarrow.ArrowTypeError):
        named = _index_as_columns(frame)

        def rows() -> Iterable[Dict[str, Any]]:
            return (dict(zip(named.columns, row)) for row in named.itertuples(index=False, name=None))

        return _Rows([], rows(), rows, True)


def _index_as_columns(frame: Any) -> Any:
    """Adds the index to the columns, under the names that Arrow gives its levels."""
    from ._large import pandas

    index = frame.index
    if index.names == [None] and type(index).__name__ == "RangeIndex":
        return frame
    named = [n for n in index.names if n is not None and n not in frame.columns]
    result = frame.reset_index(named) if named else frame.copy(deep=False)
    for at, name in enumerate(index.names):
        level = index.get_level_values(at)
        if name is None or name not in named and not level.equals(pandas.Index(frame[name])):
            result.insert(len(result.columns), f"__index_level_{at}__", level)
    return result


def _periods_as_text(table: Any) -> Any:
    """Arrow stores a pandas Period as its ordinal, such as 648 for the month 2024-01."""
    from ._large import pyarrow

    for at, field in enumerate(table.schema):
        type_ = field.type.value_type if pyarrow.types.is_dictionary(field.type) else field.type
        if getattr(type_, "extension_name", None) == "pandas.period":
            chunks = [c if c.type == type_ else c.dictionary_decode() for c in table[at].chunks]
            texts = pyarrow.chunked_array(chunks, type_).to_pandas().astype("string")
            table = table.set_column(at, field.name, pyarrow.array(texts, pyarrow.string()))
    return table


def _row(row: Any) -> Dict[str, Any]:
    """A row by the names of its columns: a dict, or what can be one, as those of sqlite3."""
    if isinstance(row, Mapping):
        return dict(row)
    if hasattr(row, "_asdict"):
        return dict(row._asdict())
    if hasattr(row, "keys"):
        return {name: row[name] for name in row.keys()}  # noqa: SIM118 - it is no dict
    if is_record_class(type(row)):
        return dict(to_builtin(row))
    names = getattr(getattr(row, "dtype", None), "names", None)
    if names:  # of numpy's tables
        return {name: row[name] for name in names}
    raise TypeError(f"load() takes rows as dicts, not {type(row).__name__}")


class _Rows(io.RawIOBase):
    """Rows as lines of JSON, a few at a time."""

    def __init__(self, first: List[Dict[str, Any]], rows: Iterable[Any], held_rows: HeldRows, holds_all: bool) -> None:
        self._rows = chain(first, rows)
        #: Iterates over the same rows again, or over the first ones if they can be read only once.
        self.held_rows = held_rows
        self.holds_all = holds_all

    def read(self, size: int = -1) -> bytes:
        out: List[bytes] = []
        length = 0
        for row in self._rows:
            line = json.dumps(_row(row), default=_json, ensure_ascii=False)
            if _EXACT in line:
                line = _NUMBER.sub(r"\1", line)
            out.append(line.encode() + b"\n")
            length += len(out[-1])
            if 0 <= size <= length:
                break
        return b"".join(out)


#: Stands around a decimal until its row is written: `json` writes no number but its own.
_EXACT = "\\u0000number "
_NUMBER = re.compile(r'"\\u0000number ([^"]*)"')


def _json(value: Any) -> Any:
    """A value that JSON has no type for, as streams write it."""
    if value is getattr(sys.modules.get("pandas"), "NA", None):
        return None
    if hasattr(value, "as_tuple"):  # a decimal, whose module is loaded by those who have one
        return f"\0number {value:f}" if value.is_finite() else float(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(value).decode()
    if isinstance(value, (set, frozenset)):
        return list(value)
    if hasattr(value, "isoformat"):
        return None if value != value else value.isoformat()  # pandas' NaT is no time
    if getattr(getattr(value, "dtype", None), "kind", "") == "M":
        return None if value != value else str(value)
    if hasattr(value, "tolist"):  # numpy's numbers and arrays
        return value.tolist()
    return str(value) if (builtin := to_builtin(value)) is value else builtin


def _topic(name: str) -> Optional[str]:
    stem = next((part for part in os.path.basename(name).split(".") if part), "")
    topic = "".join(c if c.isascii() and (c.isalnum() or c in "_-") else "_" for c in stem)
    return topic if any(c.isalnum() for c in topic) else None


def _warn(loaded: Loaded, found: Dict[str, Any]) -> None:
    """Nothing is left out, and nothing open is decided, without a word."""
    for file, lines in zip(found["files"], found["understood"]):
        for what, as_what, option, sure in lines:
            if not sure:
                remedy = f"override with {_argument(option)}="
                warnings.warn(f"{file['name']}: {what}: {as_what} ({remedy})", stacklevel=3)
        if file.get("warning"):
            warnings.warn(file["warning"], stacklevel=3)
        if file.get("changed"):
            warnings.warn(f"{file['name']} changed while it was being read: load it again when it is complete", stacklevel=3)
        if file.get("known"):
            warnings.warn(f"{file['name']} is already loaded into {loaded.topic}: pass again=True to reload it", stacklevel=3)
    if loaded.dropped:
        e = loaded.errors[0]
        many = f"{loaded.dropped} rows were dropped; the first is"
        dropped = "1 row was dropped:" if loaded.dropped == 1 else many
        warnings.warn(f"{dropped} line {e.line} of {e.file}: {e.reason}", stacklevel=3)
