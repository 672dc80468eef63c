"""The progress of long scans, queries and loads.

A notebook always shows it, and a terminal after `watch()`. Concurrent work shares one display.
"""

import sys
import threading
import time
from contextlib import contextmanager
from typing import Any, Callable, Iterator, List, Optional, TextIO, Tuple

#: A reading that takes no longer is not spoken of.
SHORT_S = 1.0
#: Seconds between two looks.
EVERY_S = 0.25


class Reading:
    """One table, topic or file that is being read."""

    def __init__(self, name: str, share: Callable[["Reading"], Optional[float]]) -> None:
        self.name = name
        self.rows = 0
        self.begun = time.monotonic()
        self.ended: Optional[float] = None
        self._share = share

    def text(self, now: float) -> str:
        """`orders: 1,200,000 rows, 400,000/s, 12 s left`."""
        took = max(now - self.begun, 1e-3)
        text = f"{self.name}: {self.rows:,} rows, {self.rows / took:,.0f}/s"
        share = self._share(self)
        if share is not None and 0 < share < 1:
            text += f", {_duration(took / share - took)} left"
        return text

    def summary(self, now: float) -> str:
        return f"{self.name}: {self.rows:,} rows in {_duration(now - self.begun)}"


class Activity(Reading):
    """Work without a row count, such as a join. It is shown while nothing is being read."""

    def __init__(self, name: str) -> None:
        super().__init__(name, lambda _: None)

    def text(self, now: float) -> str:
        return f"{self.name} has been running for {_duration(now - self.begun)}"

    def summary(self, now: float) -> str:
        return f"{self.name} ran for {_duration(now - self.begun)}"


def _duration(seconds: float) -> str:
    if seconds < 10:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"


class _Terminal:
    """A line that is written over."""

    def __init__(self, out: TextIO) -> None:
        self._out = out
        self._width = 0

    def show(self, lines: List[str]) -> None:
        text = "; ".join(lines)
        self._out.write("\r" + text.ljust(self._width))
        self._out.flush()
        self._width = len(text)

    def end(self, lines: List[str]) -> None:
        self.show([])
        self._out.write("\r")
        self._out.flush()


class _Notebook:
    """A line below the cell; the last one stays."""

    def __init__(self, display: Callable[..., Any]) -> None:
        self._display = display
        self._handle: Any = None

    def show(self, lines: List[str]) -> None:
        said = Line("\n".join(lines))
        if self._handle is None:
            self._handle = self._display(said, display_id=True)
        else:
            self._handle.update(said)

    end = show


class Line:
    """A few words that a notebook shows without quotes around them."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


class Watch:
    """Shows what is read. Its thread lives only while something is."""

    def __init__(self, screen: Callable[[], Any]) -> None:
        self._screen = screen
        self._lock = threading.Lock()
        self._readings: List[Reading] = []
        self._over: List[Reading] = []
        self._ended = threading.Event()

    def begin(self, reading: Reading) -> None:
        with self._lock:
            self._readings.append(reading)
            if len(self._readings) > 1:
                return
            self._over = []
            self._ended = threading.Event()
            self._thread = threading.Thread(
                target=self._look,
                args=(self._ended, self._over),
                name="wellhead-progress",
                daemon=True,
            )
            self._thread.start()

    def end(self, reading: Reading) -> None:
        reading.ended = time.monotonic()
        with self._lock:
            self._readings.remove(reading)
            self._over.append(reading)
            if self._readings:
                return
            self._ended.set()
            thread = self._thread
        # The last line must reach the cell before that ends.
        if isinstance(reading, Activity):
            thread.join(SHORT_S)

    def _look(self, ended: threading.Event, over: List[Reading]) -> None:
        if ended.wait(SHORT_S):
            return
        screen = self._screen()
        while not ended.is_set():
            with self._lock:
                readings = list(self._readings)
            shown = [r for r in readings if not isinstance(r, Activity)] or readings[:1]
            screen.show([r.text(time.monotonic()) for r in shown])
            ended.wait(EVERY_S)
        screen.end([r.summary(r.ended or r.begun) for r in sorted(over, key=lambda r: r.begun)])


_watch: Optional[Watch] = None


def watch() -> None:
    """From now on long reads of this process are shown, where there is somebody to see it."""
    global _watch
    if notebook_display() is not None or sys.stderr.isatty():
        _watch = Watch(_screen)


def unwatch() -> None:
    global _watch
    _watch = None


def _current() -> Optional[Watch]:
    if _watch is None and notebook_display() is not None:
        watch()
    return _watch


@contextmanager
def running(name: str) -> Iterator[None]:
    """Shows the elapsed time of a block."""
    shown, activity = _current(), Activity(name)
    if shown is not None:
        shown.begin(activity)
    try:
        yield
    finally:
        if shown is not None:
            shown.end(activity)


def _screen() -> Any:
    display = notebook_display()
    return _Terminal(sys.stderr) if display is None else _Notebook(display)


def notebook_display() -> Optional[Callable[..., Any]]:
    """IPython's display, where there is a notebook to show something in."""
    if "IPython" not in sys.modules:
        return None
    from ._large import IPython, ipython_display

    shell = IPython.get_ipython()
    if shell is None or not hasattr(shell, "kernel"):
        return None
    found: Callable[..., Any] = ipython_display.display
    return found


def counted(name: str, rows: Any, share: Callable[[Reading], Optional[float]]) -> Any:
    """The same rows (a `pyarrow.RecordBatchReader`), which are counted as they pass."""
    shown = _current()
    if shown is None:
        return rows
    from ._large import pyarrow

    def passing() -> Iterator[Any]:
        reading = Reading(name, share)
        shown.begin(reading)
        try:
            for batch in rows:
                reading.rows += batch.num_rows
                yield batch
        finally:
            shown.end(reading)

    return pyarrow.RecordBatchReader.from_batches(rows.schema, passing())


class Counter:
    """What `load` tells while it goes on, shown in the same way."""

    def __init__(self, total_rows: Optional[int] = None) -> None:
        self._shown = _current()
        self._total_rows = total_rows
        self._reading: Optional[Reading] = None
        self._done: Tuple[int, Optional[int]] = (0, None)

    def __bool__(self) -> bool:
        return self._shown is not None

    def __call__(self, name: str, rows: int, read: int, total: Optional[int]) -> None:
        if self._shown is None:
            return
        if self._reading is None or self._reading.name != name:
            self.close()
            self._reading = Reading(name, self._share)
            self._shown.begin(self._reading)
        self._done = (read, total) if total else (rows, self._total_rows)
        self._reading.rows = rows

    def _share(self, _: Reading) -> Optional[float]:
        read, total = self._done
        return read / total if total else None

    def close(self, rows: Optional[int] = None) -> None:
        if self._reading is not None and self._shown is not None:
            self._reading.rows = self._reading.rows if rows is None else rows
            self._shown.end(self._reading)
            self._reading = None
