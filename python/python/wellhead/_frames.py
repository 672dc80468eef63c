"""The index of a pandas object. A named index is data, but Arrow omits a RangeIndex."""

from typing import Any


def with_index_columns(frame: Any) -> Any:
    """Makes Arrow export a named index as columns. Other objects are returned unchanged."""
    if not hasattr(type(frame), "iloc") or type(frame.index).__name__ != "RangeIndex":
        return frame
    # `set_index(drop=False)` leaves the same values in a column.
    if frame.index.name is None or frame.index.name in getattr(frame, "columns", ()):
        return frame
    from ._large import pandas

    return frame.set_axis(pandas.Index(frame.index.to_numpy(), name=frame.index.name))
