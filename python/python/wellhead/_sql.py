"""`sql`: one-off queries."""

from typing import TYPE_CHECKING, Any, Mapping, Optional, Union

from ._broker import Bootstrap
from ._parameters import Parameters, encode
from ._session import Session
from ._topic_table import _Cluster
from ._wellhead import _placeholders, _Script
from .streams._frame import Frame

if TYPE_CHECKING:
    from ._engine import SqlResult


def sql(
    statement: str,
    params: Parameters = None,
    *,
    bootstrap: Optional[Bootstrap] = None,
    strict: bool = False,
    timeout: float = 30.0,
    config: Optional[Mapping[str, Any]] = None,
    memory_limit: Union[int, str, None] = None,
    cache: Optional[bool] = None,
    **tables: Any,
) -> "SqlResult":
    """Runs a one-off SQL query on the current contents of topics. Requires `wellhead[sql]`.

        wellhead.sql("SELECT item, sum(price) AS total FROM orders GROUP BY item").to_pandas()
        wellhead.sql("SELECT name, price FROM orders JOIN people ON buyer = id", people=data_frame)
        wellhead.sql("SELECT * FROM orders WHERE item = $item", {"item": "tea"})

    A name in FROM is one of `tables` (a `wellhead.table` or any Arrow-compatible table), a file in
    single quotes, a stream, table or view of the cluster, or any topic. Declarations may precede
    the query. `params` has the values of `?` and `$1` as a list, or those of `$name` as a dict.

    Returns a lazy DataFusion DataFrame: each call of `to_pandas()`, `to_polars()`, `to_pylist()`,
    `show()` or `write_parquet()` runs the query again. Unreadable records are skipped, logged, and
    reported by the result's `dropped_records()`.

    `memory_limit` bounds sorts, groups and joins, in bytes or as "2GB". The default is
    $WELLHEAD_SQL_MEMORY_LIMIT, or part of the machine's or container's memory.

    `cache` keeps decoded topic data on this machine's disk, for later queries. The default is
    $WELLHEAD_SQL_CACHE, or off.

    The other arguments are as in `wellhead.table`.
    """
    try:
        from ._engine import ask
    except ImportError as e:
        raise ImportError(
            f'sql() requires DataFusion ({e}): pip install "wellhead[sql]"'
        ) from e

    given: object = memory_limit
    if given is not None and not isinstance(given, (int, float, str)):
        # In 0.2.0 this keyword could name a table, and it still can.
        tables["memory_limit"], memory_limit = given, None
    given = cache
    if given is not None and not isinstance(given, bool):
        if isinstance(given, (int, str)):
            raise TypeError(f"cache must be True, False or None, not {given!r}")
        tables["cache"], cache = given, None
    if params is not None and not _placeholders(statement):
        if "params" in (name.lower() for name in _Script(statement, "null").inputs()):
            tables["params"], params = params, None
    script = _Script(statement, encode(params))
    session = Session(_Cluster(bootstrap, config or {}), tables, timeout, strict)
    if script.one_off() is not None:
        return session.query(script, memory_limit, cache)
    rows = None if script.is_continuous() else session.execute(script)["rows"]
    if rows is None:
        raise ValueError(
            "sql() needs a SELECT without EMIT, SHOW or DESCRIBE: run other statements with "
            "`wellhead sql`, `wellhead.notebook.live` or a streams application"
        )
    return ask("SELECT * FROM listing", lambda *_: Frame(rows))
