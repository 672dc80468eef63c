"""Registers the tables and functions of a `_Program` in the `datafusion` package."""

from dataclasses import dataclass
from functools import lru_cache, partial
from types import SimpleNamespace
from typing import Any, Callable, Dict, Iterator, List, Mapping, Optional, Sequence, Tuple

from ._large import datafusion
from ._large import pyarrow as pa
from ._large import pyarrow_dataset as ds
from ._progress import counted
from ._wellhead import _Program, _Told

Pairs = Sequence[Tuple[str, str]]
#: The client properties, the timeout in seconds, and whether to use the scan cache.
Connection = Tuple[List[Tuple[str, str]], float, Optional[bool]]


@dataclass
class Source:
    """How a topic or file is read."""

    report: _Told
    connection: Connection = ([], 0.0, False)
    strict: bool = False
    #: Keeps an embedded broker open.
    owner: object = None


def session_for(
    program: _Program, source_of: Callable[[str], Source], frames: Mapping[str, Any]
) -> datafusion.SessionContext:
    """Returns a session that can run the program's SQL."""
    session = datafusion.SessionContext(
        datafusion.SessionConfig(dict(program.settings())),
        datafusion.RuntimeEnvBuilder().with_fair_spill_pool(program.memory_bytes()),
    )
    if rule := program.disabled_rule():
        session.remove_optimizer_rule(rule)
    for index, (table, name, kind, schema, urls) in enumerate(program.inputs()):
        if kind == "frame":
            rows = frames[name]
        elif kind == "parquet":
            rows = _union([session.read_parquet(u, file_extension="", schema=schema) for u in urls])
        else:
            dataset = _Dataset(program, index, name, schema, source_of(name))
            rows = session.read_table(dataset).select(*map(_unfiltered, schema))
        session.register_view(table, rows)
    for index, (name, arguments, returns, is_window) in enumerate(program.functions()):
        if is_window:
            evaluator = partial(_FrameFunction, program, index)
            session.register_udwf(datafusion.udwf(evaluator, arguments, returns, "immutable", name))
        else:
            call = partial(_call, program, index)
            session.register_udf(datafusion.udf(call, arguments, returns, "immutable", name))
    return session


def plan_of(
    program: _Program,
    session: datafusion.SessionContext,
    connection_of: Callable[[str], Connection],
) -> Dict[str, List[str]]:
    """The rows of an EXPLAIN. The last is the physical plan."""
    plans: Dict[str, List[str]] = program.plan(lambda q: session.sql(f"EXPLAIN {q}")).to_pydict()
    texts = [program.explain(plan) for plan in plans["plan"]]
    for index, (_, name, kind, *_) in enumerate(program.inputs()):
        if kind == "topic":
            texts[-1] += program.explain_input(index, *connection_of(name)[:2])
    return {**plans, "plan": texts}


def run_for_command(program: _Program, connection: Connection) -> Any:
    """Returns the query's DataFrame, or the text of an EXPLAIN."""
    session = session_for(program, lambda _: Source(_Told(False), connection), {})
    if program.kind == "explain":
        return plan_of(program, session, lambda _: connection)["plan"][-1]
    rows = program.plan(session.sql)
    return rows.limit(0) if program.kind == "describe" else rows


def is_aggregate(name: str) -> Optional[bool]:
    """None if DataFusion has no such function."""
    return _functions().get(name)


def type_of(query: str, table: str, schema: Any, settings: Pairs) -> Any:
    """The type of a query's only column."""
    session = datafusion.SessionContext(datafusion.SessionConfig(dict(settings)))
    session.register_record_batches(table, [[pa.RecordBatch.from_pylist([], schema)]])
    return session.sql(query).schema().field(0).type


def column(name: str) -> datafusion.Expr:
    return datafusion.col('"' + name.replace('"', '""') + '"')


@lru_cache(maxsize=None)
def _functions() -> Dict[str, bool]:
    session = datafusion.SessionContext()
    return {**dict.fromkeys(session.udafs(), True), **dict.fromkeys(session.udfs(), False)}


def _call(program: _Program, index: int, *arguments: Any) -> Any:
    return program.call(index, arguments)


def _unfiltered(field: Any) -> datafusion.Expr:
    """An identity that keeps conditions from pyarrow, which has other rules for nulls and NaN."""
    value = column(field.name)
    if pa.types.is_nested(field.type):
        return value
    return datafusion.functions.greatest(value).alias(field.name)


def _union(parts: List[datafusion.DataFrame]) -> datafusion.DataFrame:
    half = len(parts) // 2
    return _union(parts[:half]).union(_union(parts[half:])) if half else parts[0]


class _FrameFunction(datafusion.user_defined.WindowEvaluator):  # type: ignore[misc,unused-ignore]
    """A window function over one partition. Consecutive rows often have the same frame."""

    def __init__(self, program: _Program, index: int) -> None:
        self._call = partial(program.call, index)
        self._frame: Optional[Tuple[int, int]] = None
        self._value = None

    def uses_window_frame(self) -> bool:
        return True

    def evaluate(self, values: List[Any], eval_range: Tuple[int, int]) -> Any:
        if eval_range != self._frame:
            self._frame, self._value = eval_range, self._call(values, eval_range)[0]
        return self._value


class _Dataset(ds.Dataset):  # type: ignore[misc,unused-ignore]
    """The part of pyarrow's Dataset and Fragment through which DataFusion passes a projection."""

    def __init__(
        self, program: _Program, index: int, name: str, schema: Any, source: Source
    ) -> None:
        self._program, self._index, self._name = program, index, name
        self._schema, self._source = schema, source

    @property
    def schema(self) -> Any:
        return self._schema

    def get_fragments(self, filter: Any = None) -> Iterator["_Dataset"]:
        # DataFusion lists the fragments of all of a query's scans before it starts any.
        self._program.restart()
        yield self

    def scanner(
        self,
        schema: Any = None,
        *,
        columns: Optional[List[str]] = None,
        filter: Any = None,
        batch_size: int = 8192,
    ) -> Any:
        names = self._schema.names if columns is None else columns
        return SimpleNamespace(
            projected_schema=pa.schema([self._schema.field(name) for name in names]),
            to_batches=partial(self._batches, names, filter, batch_size),
        )

    def _batches(self, names: List[str], filter: Any, batch_size: int) -> Iterator[Any]:
        """`filter` is a constant, or tests nested columns for null."""
        if filter is None:
            yield from self._scan(names, batch_size)
            return
        nested = [f.name for f in self._schema if f.type.num_fields and f.name not in names]
        condition = ds.scalar(filter) if isinstance(filter, pa.Scalar) else filter
        for batch in self._scan(names + nested or self._schema.names[-1:], batch_size):
            yield from (b.select(names) for b in pa.table(batch).filter(condition).to_batches())

    def _scan(self, names: List[str], batch_size: int) -> Any:
        columns = [self._schema.get_field_index(name) for name in names]
        source = self._source
        scan = self._program.scan(
            self._index, columns, batch_size, source.connection, source.report, source.strict
        )
        rows = pa.RecordBatchReader.from_stream(scan)
        return counted(self._name, rows, lambda _: scan.progress())
