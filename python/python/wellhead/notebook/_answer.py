"""`QueryResult`: rows that are there, as a cell shows them and as other libraries take them."""

from html import escape
from typing import Any, Dict, Iterator, List, Sequence, Tuple

from .._text import table_lines
from ..streams._frame import _cell

#: Rows that a cell shows.
SHOWN = 20


class QueryResult:
    """The result of a query, held in memory.

    Convert it with `to_pandas()`, `to_polars()`, `to_arrow()` or `to_pylist()`, or pass it to any
    Arrow consumer. `caption` and `warnings` are the lines displayed below the rows.
    """

    def __init__(self, table: Any, warnings: Sequence[str] = ()) -> None:
        self._table = table
        #: Notes on the result, such as the records that the query has dropped.
        self.warnings = list(warnings)
        #: What stands below the rows.
        self.caption = f"{len(self):,} row{'' if len(self) == 1 else 's'}"

    @property
    def columns(self) -> List[str]:
        """The column names."""
        return list(self._table.column_names)

    def __len__(self) -> int:
        return int(self._table.num_rows)

    def __getitem__(self, column: str) -> List[Any]:
        """A column's values."""
        if column not in self.columns:
            raise KeyError(f"there is no column {column!r} among {', '.join(self.columns)}")
        return list(self._table.column(column).to_pylist())

    def __iter__(self) -> Iterator[Dict[str, Any]]:
        return iter(self.to_pylist())

    def to_arrow(self) -> Any:
        """Returns the rows as a `pyarrow.Table`."""
        return self._table

    def to_pandas(self) -> Any:
        """Returns the rows as a `pandas.DataFrame`."""
        return self._table.to_pandas()

    def to_polars(self) -> Any:
        """Returns the rows as a `polars.DataFrame`."""
        import polars  # type: ignore[import-not-found,unused-ignore]

        return polars.DataFrame(self)

    def to_pylist(self) -> List[Dict[str, Any]]:
        """Returns a dict for each row."""
        return list(self._table.to_pylist())

    def __arrow_c_schema__(self) -> object:
        return self._table.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._table.__arrow_c_stream__(requested_schema)

    def _cells(self) -> List[Tuple[str, ...]]:
        first = self._table.slice(0, SHOWN)
        # By place: two columns may have one name.
        columns = [[_cell(v) for v in c.to_pylist()] for c in first.columns]
        return list(zip(*columns)) if columns else []

    def _foot(self) -> List[str]:
        has_zone = any(getattr(field.type, "tz", None) for field in self._table.schema)
        caption = f"{self.caption}; times in UTC" if has_zone else self.caption
        return [caption, *self.warnings]

    def __repr__(self) -> str:
        return "\n".join(table_lines(self.columns, self._cells()) + self._foot())

    def _repr_html_(self) -> str:
        return html(self.columns, self._cells(), self._foot())


def html(names: Sequence[str], rows: Sequence[Sequence[str]], foot: Sequence[str]) -> str:
    """A table for a notebook; the lines of `foot` stand below it."""
    head = "".join(f"<th>{escape(n)}</th>" for n in names)
    body = "".join(
        "<tr>" + "".join(f"<td>{escape(v)}</td>" for v in row) + "</tr>" for row in rows
    )
    below = "".join(f"<p>{escape(line)}</p>" for line in foot)
    if not names:
        return below
    return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>{below}"
