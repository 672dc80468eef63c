"""What is said of long reads: only where somebody sees it, and only of those that are long."""

import io
import threading

import pytest

import wellhead
from wellhead import _progress


class Screen:
    def __init__(self):
        self.lines, self.last = [], None

    def show(self, lines):
        self.lines += lines

    def end(self, lines):
        self.last = lines


@pytest.fixture
def screen(monkeypatch):
    """Somebody who looks at once and again and again."""
    found = Screen()
    monkeypatch.setattr(_progress, "SHORT_S", 0)
    monkeypatch.setattr(_progress, "EVERY_S", 0.001)
    monkeypatch.setattr(_progress, "_watch", _progress.Watch(lambda: found))
    return found


def test_a_reading_in_words():
    reading = _progress.Reading("orders", lambda r: r.rows / 400_000)
    reading.begun, reading.rows = 100.0, 100_000
    assert reading.text(104.0) == "orders: 100,000 rows, 25,000/s, 12 s left"
    assert reading.summary(230.0) == "orders: 100,000 rows in 2 min 10 s"
    reading.rows = 400_000
    assert reading.text(104.0) == "orders: 400,000 rows, 100,000/s"


def test_a_topic(broker, topic, screen):
    wellhead.load(({"n": i} for i in range(1000)), topic, broker)
    table = wellhead.table(topic, bootstrap=broker)
    assert table.to_arrow().num_rows == 1000
    reading = _progress._watch._over[0]
    assert reading.summary(reading.ended).startswith(f"{topic}: 1,000 rows in ")
    assert table.share(type("Reading", (), {"rows": 250})) == 0.25


def test_nobody_is_told_where_nobody_looks(monkeypatch):
    monkeypatch.setattr(_progress, "_watch", None)
    monkeypatch.setattr("sys.stderr", io.StringIO())
    _progress.watch()
    assert _progress._watch is None
    rows = object()
    assert _progress.counted("orders", rows, lambda _: None) is rows


def test_a_terminal_has_one_line():
    out = io.StringIO()
    line = _progress._Terminal(out)
    line.show(["a: 1,000 rows"])
    line.show(["a: 2 rows"])
    line.end(["a: 3 rows in 1 s"])
    assert out.getvalue() == "\ra: 1,000 rows\ra: 2 rows    \r" + " " * 9 + "\r"


def test_work_without_rows_shows_its_time(screen):
    shown = threading.Event()
    screen.show = lambda lines: (screen.lines.extend(lines), shown.set())
    with _progress.running("the query"):
        assert shown.wait(30)
    _progress._watch._thread.join(30)
    assert screen.lines[0].startswith("the query has been running for ")
    assert screen.last[0].startswith("the query ran for ")
