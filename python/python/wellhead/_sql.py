"""`sql`: a question to topics that ends."""

import difflib
import glob
from functools import partial
from typing import TYPE_CHECKING, Any, Callable, List, Mapping, Optional, Sequence, Tuple, Union

from ._broker import Bootstrap
from ._files import FileTable
from ._table import table
from ._wellhead import KafkaException

if TYPE_CHECKING:
    from ._large import datafusion

#: How the names of files end: who misspelt one asks for no topic.
FILES = (".csv", ".tsv", ".json", ".jsonl", ".ndjson", ".parquet", ".avro", ".gz", ".zst", ".zip")


class Names:
    """What the names of a statement stand for: tables that are given, files, topics, and at last
    what `around` knows."""

    def __init__(
        self,
        tables: Mapping[str, Any],
        bootstrap: Optional[Bootstrap] = None,
        strict: bool = False,
        timeout: float = 30.0,
        config: Optional[Mapping[str, Any]] = None,
        around: Callable[[str], Any] = lambda _: None,
    ) -> None:
        self._tables = tables
        self._of_topics = partial(
            table, bootstrap=bootstrap, strict=strict, timeout=timeout, config=config
        )
        self._timeout = timeout
        self._around = around
        #: Those of the cluster, once they were asked for.
        self._topics: Optional[List[str]] = None

    def find(self, name: str, given: Sequence[Tuple[str, str]] = ()) -> Any:
        """`given` is what the statement says of a file."""
        if name in self._tables:
            return self._tables[name]
        if "/" in name or ("." in name and glob.glob(name)):
            return FileTable(name, options=given)
        topic = self._of_topics(name)
        if self._topics is None:
            try:
                self._topics = topic._topic.cluster.topics(self._timeout)
            except KafkaException as e:
                if (near := self._around(name)) is not None:
                    return near
                if name.endswith(FILES):
                    why = f"there is no such file, nor a topic: {e}"
                    raise FileNotFoundError(2, why, name) from e
                raise
        if name in self._topics:
            return topic
        if (near := self._around(name)) is not None:
            return near
        known = [*self._tables, *self._topics]
        alike = [n for n in known if n.lower() == name.lower()]
        if len(alike) == 1:
            return self.find(alike[0])
        if name.endswith(FILES):
            raise FileNotFoundError(2, "there is no such file, nor a topic", name)
        meant = difflib.get_close_matches(name, known, 1)
        hint = f"; did you mean {meant[0]!r}?" if meant else ""
        raise ValueError(f"there is no topic and no table {name!r}{hint}")


def sql(
    statement: str,
    *,
    bootstrap: Optional[Bootstrap] = None,
    strict: bool = False,
    timeout: float = 30.0,
    config: Optional[Mapping[str, Any]] = None,
    memory_limit: Union[int, str, None] = None,
    **tables: Any,
) -> "datafusion.DataFrame":
    """Asks all of SQL of what topics hold now, as `wellhead sql` does.
    `pip install "wellhead[sql]"` brings the engine.

        wellhead.sql("SELECT item, sum(price) AS total FROM orders GROUP BY item").to_pandas()
        wellhead.sql("SELECT name, price FROM orders JOIN people ON who = id", people=data_frame)

    A name is a topic's, whose columns are found out from its first records, or one of `tables`:
    what `wellhead.table` gives, where the columns are declared, and data frames and tables of any
    library that speaks Arrow; or a file's, in apostrophes: `FROM 'orders.csv'`. The answer is
    DataFusion's own: `to_pandas()`, `to_polars()`, `to_pylist()`, `show()`, `write_parquet()` and
    so on; each of these makes it anew, of what is there then. `memory_limit` bounds sorts, groups
    and joins, in bytes or as "2GB"; the default is $WELLHEAD_SQL_MEMORY_LIMIT, or part of what the
    machine or container allows. The other arguments are those of `wellhead.table`.
    """
    try:
        from ._engine import ask
    except ImportError as e:
        raise ImportError(
            f'sql() asks DataFusion, which is not there ({e}): pip install "wellhead[sql]"'
        ) from e

    given: object = memory_limit
    if given is not None and not isinstance(given, (int, float, str)):
        # In 0.2.0 this keyword could name a table, and it still can.
        tables["memory_limit"], memory_limit = given, None
    return ask(statement, Names(tables, bootstrap, strict, timeout, config).find, memory_limit)
