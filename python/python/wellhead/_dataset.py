"""A topic as a `pyarrow.dataset.Dataset`, for engines that tell those which columns they need.

Loaded by `TopicTable.dataset` alone, as it wants pyarrow.
"""

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Iterator, List, Optional

from ._large import pyarrow as pa
from ._large import pyarrow_compute as pc
from ._large import pyarrow_dataset as ds
from ._progress import counted

if TYPE_CHECKING:
    from ._topic_table import TopicTable


def _names_in(filter: Any, names: List[str]) -> List[str]:
    """The columns that a filter may speak of: those whose names stand in its text."""
    text = str(filter)
    return [n for n in names if n in text]


class TopicDataset(ds.Dataset):  # type: ignore[misc,unused-ignore]
    """A pyarrow dataset that rereads its source for each query, decoding only the needed columns.
    """

    def __init__(self, table: "TopicTable") -> None:  # the base class cannot be constructed
        self._table = table
        self._is_fragment = False

    @property
    def schema(self) -> Any:
        return pa.schema(self._table)

    def get_fragments(self, filter: Any = None) -> Iterator["TopicDataset"]:
        """Returns a single fragment that covers all partitions."""
        # DataFusion lists the fragments of all of a query's scans before it starts any.
        self._table._begin_query()
        fragment = TopicDataset(self._table)
        fragment._is_fragment = True
        yield fragment

    def scanner(
        self,
        schema: Any = None,
        *,
        columns: Optional[Any] = None,
        filter: Any = None,
        **options: Any,
    ) -> Any:
        """Returns a scanner for a query's columns and filter."""
        names = self._table.columns
        if isinstance(filter, pa.Scalar):  # of a join that is never, or always, met
            filter = pc.scalar(filter)
        wanted = names
        if isinstance(columns, list):
            wanted = [c for c in names if c in columns or c in _names_in(filter, names)]
        # Who counts rows needs none of their columns: this one costs nothing.
        of = self._table.select(*wanted or [self._table.cheapest])
        scan = SimpleNamespace(__arrow_c_stream__=of._scan) if self._is_fragment else of
        rows = counted(self._table.name, pa.RecordBatchReader.from_stream(scan), self._table.share)
        known = ("batch_size", "use_threads", "memory_pool")
        more = {k: v for k, v in options.items() if k in known}
        return ds.Scanner.from_batches(rows, columns=columns, filter=filter, **more)
