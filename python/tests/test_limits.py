"""Memory limits of SQL, and users' text in tables and exports."""

import pty
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from one_off import rows

import wellhead
from wellhead._wellhead import _Frame
from wellhead.streams import Frame

pa = pytest.importorskip("pyarrow")


def test_text_tables_escape_control_characters() -> None:
    from wellhead.notebook._answer import QueryResult

    batch = pa.record_batch({"\x07": ["\x1b[2J\n\x9b"], "n": [1]})
    want = [r"\u{7}             n", "----------------  -", r"\u{1b}[2J \u{9b}  1"]
    assert str(Frame(_Frame.of(batch, []))).splitlines() == want
    assert repr(QueryResult(pa.table(batch))).splitlines()[:3] == want


def test_copy_escapes_formulas(broker: Any, tmp_path: Path) -> None:
    values = "('=1+1', -1), (' @x,y', -2), ('-1.5', -3), ('-1+1', -4), ('a=b', -5), (NULL, -6)"
    out = tmp_path / "out.csv"
    query = f'SELECT * FROM (VALUES {values}) t ("=A.b", n) ORDER BY n'
    rows(broker, f"COPY ({query}) TO '{out}' (ESCAPE_FORMULAS)")
    want = ["'=A.b,n", ",-6", "a=b,-5", "'-1+1,-4", "-1.5,-3", '"\' @x,y",-2', "'=1+1,-1"]
    assert out.read_text().splitlines() == want


def test_the_memory_limit_applies(broker: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    collect = "SELECT cardinality(array_agg(value)) AS n FROM range(4000000)"
    monkeypatch.setenv("WELLHEAD_SQL_MEMORY_LIMIT", "16MB")
    with pytest.raises(wellhead.dbapi.DatabaseError, match="memory limit of 16 MB"):
        rows(broker, collect)
    with wellhead.connect(broker.bootstrap_servers, memory_limit="1GB") as db:
        assert db.execute(collect).fetchall() == [(4000000,)]
    with wellhead.connect(broker.bootstrap_servers, memory_limit=20_000_000) as db:
        with pytest.raises(wellhead.dbapi.DatabaseError, match="memory limit of 20 MB"):
            db.execute("SELECT range(0, 20000000)")
        endless = "SELECT n FROM generate_series(1, 1000000000000) n LIMIT 2"
        assert db.execute(endless).fetchall() == [(1,), (2,)]


def test_a_sort_of_wide_rows_spills(broker: Any, tmp_path: Path) -> None:
    path = tmp_path / "pages.jsonl"
    path.write_text("".join(f'{{"id":{i},"page":"{"x" * 50_000}"}}\n' for i in range(1000)))
    with wellhead.connect(broker.bootstrap_servers, memory_limit="32MB") as db:
        pages = db.stream(f"SELECT * FROM '{path}' ORDER BY id DESC")
        assert [number for number, _ in pages] == list(reversed(range(1000)))


def test_the_sql_table_on_a_terminal_has_no_escape_codes(tmp_path: Path) -> None:
    path = tmp_path / "codes.json"
    path.write_text(r'{"a\u001b":"\u001b[2J\u009b"}')
    command = [sys.executable, "-m", "wellhead", "shell", str(tmp_path / "data")]
    command += ["--memory-limit", "100MB", "-c", f"SELECT * FROM '{path}'"]
    screen, terminal = pty.openpty()
    with open(screen) as shown, open(terminal, "w") as stdout:
        subprocess.run(command, stdout=stdout, check=True, timeout=120)
        assert [shown.readline(), shown.readline()] == ["a\\u{1b}\n", "\\u{1b}[2J\\u{9b}\n"]


def test_a_sum_of_many_terms(broker: Any) -> None:
    total = " + ".join(["n"] * 80)
    assert rows(broker, f"SELECT {total} AS s FROM (VALUES (2)) t (n)") == [{"s": 160}]
