"""`State`: what a function of `process` keeps for its keys, and its timers."""

import datetime as _dt
from typing import Any, Callable, Dict, List, Optional, Tuple, Union

from .._wellhead import _Frame
from ._frame import Frame, native
from ._times import time_ms
from ._types import Columns

#: What a change does, by its number at the border.
_PUT, _DELETE, _SET, _CANCEL = 0, 1, 2, 4
_CLOCKS = {"event": 0, "wall": 1}
_CHANGES: Columns = [("_key", "int"), ("what", "int"), ("value", "bytes"), ("time", "int")]


class State:
    """Per-key state and timers for `Stream.process`.

    Methods take the index of a row in the batch. Rows with the same key share state. After a
    restart, state and timers are restored from the changelog as of the last commit.
    """

    def __init__(self, keys: List[int], kept: List[Optional[bytes]], event_time: Optional[int]) -> None:
        self._keys = keys
        #: Event time: the greatest time of a row so far, milliseconds since 1970; None before the first.
        self.event_time = event_time
        self._now: Dict[int, Optional[bytes]] = {}
        for key, value in zip(keys, kept):
            self._now.setdefault(key, value)
        self._changes: Dict[str, List[Any]] = {name: [] for name, _ in _CHANGES}

    def __len__(self) -> int:
        return len(self._keys)

    def _change(self, row: int, what: int, value: Optional[bytes], time: Optional[int]) -> int:
        key = self._keys[row]
        for name, v in zip(self._changes, (key, what, value, time)):
            self._changes[name].append(v)
        return key

    def get(self, row: int) -> Optional[bytes]:
        """Returns the state for this row's key, or None."""
        return self._now[self._keys[row]]

    def put(self, row: int, value: bytes) -> None:
        """Stores bytes as the state for this row's key."""
        if not isinstance(value, (bytes, bytearray)):
            raise TypeError(
                f"state must be bytes, not {value!r}: encode it, for example with "
                "json.dumps(v).encode()"
            )
        self._now[self._change(row, _PUT, bytes(value), None)] = bytes(value)

    def delete(self, row: int) -> None:
        """Deletes the state for this row's key, but not its timers."""
        self._now[self._change(row, _DELETE, None, None)] = None

    def set_timer(self, row: int, time: Union[int, _dt.datetime], clock: str = "event") -> None:
        """Schedules a call of `timers` for this row's key.

        `time` is epoch milliseconds or a datetime, in event time unless `clock="wall"`. A timer
        that is set twice for the same time fires once.
        """
        self._change(row, _SET + self._clock(clock), None, time_ms(time))

    def cancel_timer(self, row: int, time: Union[int, _dt.datetime], clock: str = "event") -> None:
        """Cancels the timer for this row's key and time."""
        self._change(row, _CANCEL + self._clock(clock), None, time_ms(time))

    @staticmethod
    def _clock(clock: str) -> int:
        if clock not in _CLOCKS:
            raise ValueError(f"clock: {clock!r} is neither event nor wall")
        return _CLOCKS[clock]

    def _frame(self) -> Optional[_Frame]:
        return native(self._changes, _CHANGES) if self._changes["what"] else None


def called(
    rows: Callable[[Frame, State], Any], timers: Optional[Callable[[Frame, str, State], Any]], types: Columns
) -> Callable[[int, Optional[int], _Frame], Tuple[Optional[_Frame], Optional[_Frame]]]:
    """How the engine calls a function of `process`."""

    def call(why: int, event_time: Optional[int], given: _Frame) -> Tuple[Optional[_Frame], Optional[_Frame]]:
        frame = Frame(given)
        state = State(frame.column("_key").to_pylist(), frame.column("_state").to_pylist(), event_time)
        if why == 0:
            gave = rows(frame, state)
        elif timers is not None:
            gave = timers(frame, "event" if why == 1 else "wall", state)
        else:
            raise ValueError("a timer is due, but process() was called without timers=")
        return None if gave is None else native(gave, types), state._frame()

    return call
