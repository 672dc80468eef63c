"""Windows of time. Lengths are texts ("10s", "1h30m") or timedeltas; windows begin at multiples of their advance since 1970, UTC."""

from typing import Any, Dict

from ._times import Duration, ms


class Window:
    """A window definition. Create one with `tumble`, `hop`, `sliding` or `session`."""

    __slots__ = ("_json",)

    def __init__(self, json: Dict[str, Dict[str, int]]) -> None:
        self._json = json

    def __repr__(self) -> str:
        ((kind, lengths),) = self._json.items()
        return f"<{kind} window {', '.join(f'{k}={v}' for k, v in lengths.items())}>"


def tumble(size: Duration) -> Window:
    """Tumbling windows: fixed-size and non-overlapping, so each row is in exactly one."""
    return Window({"tumbling": {"size_ms": ms(size, "size")}})


def hop(size: Duration, every: Duration) -> Window:
    """Hopping windows: fixed-size windows that start at intervals of `every` and may overlap."""
    return Window({"hopping": {"size_ms": ms(size, "size"), "advance_ms": ms(every, "every")}})


def sliding(size: Duration) -> Window:
    """Sliding windows: one for each set of rows within `size` of each other, inclusive."""
    return Window({"sliding": {"size_ms": ms(size, "size")}})


def session(gap: Duration) -> Window:
    """Session windows: a session ends when its group has no rows for more than `gap`."""
    return Window({"session": {"gap_ms": ms(gap, "gap")}})


def window_json(window: Any) -> Any:
    if not isinstance(window, Window):
        raise TypeError(f"a window must be tumble(), hop(), sliding() or session(), not {window!r}")
    return window._json
