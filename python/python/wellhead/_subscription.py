"""`Subscription`: the changes of a query's result."""

import time
from collections import deque
from typing import Any, NamedTuple

from ._cursor import warn
from ._dbapi_errors import translated
from ._values import Rows
from ._wellhead import _Rows, _Subscription

#: The longest wait between two checks for Ctrl-C, in seconds.
_POLL_INTERVAL_S = 0.1
#: The count in a warning about dropped records changes, so it is repeated at most this often.
_WARNING_INTERVAL_S = 60.0


class Change(NamedTuple):
    """A new row of a stream, or the new state of a table's row."""

    #: Identifies a table's row, which this change replaces. None in a stream.
    key: tuple[Any, ...] | None
    #: By column name, with the key of a table. None if the row was deleted.
    row: dict[str, Any] | None


class Subscription:
    """Iterates over `Change`s until it or its connection is closed.

    The query runs in this process while you iterate, and leaves nothing in the cluster.
    """

    def __init__(self, native: _Subscription, connection: object, timeout: float | None) -> None:
        #: Keeps an embedded directory open.
        self._connection = connection
        self._native, self._timeout = native, timeout
        self._changes: deque[Change] = deque()
        self._reported: list[str] = []
        self._next_warning_s = 0.0

    def __iter__(self) -> "Subscription":
        return self

    def __next__(self) -> Change:
        started_s = time.monotonic()
        while not self._changes:
            with translated():
                batches = self._native.poll(_POLL_INTERVAL_S)
            for rows, deletions in batches or ():
                self._add(rows, deletions)

            is_idle = self._timeout is not None and time.monotonic() - started_s >= self._timeout
            has_ended = not self._changes and (batches is None or is_idle)
            self._report(is_last=has_ended)
            if has_ended:
                raise StopIteration
        return self._changes.popleft()

    def close(self) -> None:
        """Ends the query. An iteration on another thread ends too."""
        self._report(is_last=True)
        self._native.close()

    def __enter__(self) -> "Subscription":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _add(self, native: _Rows, deletions: list[bool]) -> None:
        rows, key_len = Rows(native), self._native.key_len
        selected = [(rows.names[index], index) for index in self._native.select_list]
        for values, is_deleted in zip(rows.read(0, len(rows)), deletions):
            row = None if is_deleted else {name: values[index] for name, index in selected}
            self._changes.append(Change(None if key_len is None else values[:key_len], row))

    def _report(self, is_last: bool) -> None:
        if not is_last and time.monotonic() < self._next_warning_s:
            return
        earlier, self._reported = self._reported, self._native.warnings()
        for text in self._reported:
            if text not in earlier:
                self._next_warning_s = time.monotonic() + _WARNING_INTERVAL_S
                warn(text)
