"""Memory limits of SQL, and users' text in tables and exports."""

import pty
import subprocess
import sys
from pathlib import Path

import pytest

import wellhead
from wellhead._wellhead import _Frame
from wellhead.streams import Frame

pytest.importorskip("datafusion")
pa = pytest.importorskip("pyarrow")


def test_text_tables_escape_control_characters() -> None:
    from wellhead.notebook._answer import QueryResult

    rows = pa.record_batch({"\x07": ["\x1b[2J\n\x9b"], "n": [1]})
    want = [r"\u{7}             n", "----------------  -", r"\u{1b}[2J \u{9b}  1"]
    assert str(Frame(_Frame.of(rows, []))).splitlines() == want
    assert repr(QueryResult(pa.table(rows))).splitlines()[:3] == want


def test_copy_escapes_formulas(tmp_path: Path) -> None:
    rows = {"=A.b": ["=1+1", " @x,y", "-1.5", "-1+1", "a=b", None], "n": [-1, -2, -3, -4, -5, -6]}
    out = tmp_path / "out.csv"
    copy = f"COPY (SELECT * FROM t ORDER BY n) TO '{out}' (ESCAPE_FORMULAS)"
    wellhead.sql(copy, t=rows).collect()
    want = ["'=A.b,n", ",-6", "a=b,-5", "'-1+1,-4", "-1.5,-3", '"\' @x,y",-2', "'=1+1,-1"]
    assert out.read_text().splitlines() == want


def test_the_memory_limit_applies(monkeypatch: pytest.MonkeyPatch) -> None:
    collect = "SELECT cardinality(array_agg(value)) AS n FROM range(4000000)"
    monkeypatch.setenv("WELLHEAD_SQL_MEMORY_LIMIT", "16MB")
    with pytest.raises(Exception, match="Resources exhausted"):
        wellhead.sql(collect).collect()
    assert wellhead.sql(collect, memory_limit="1GB").to_pylist() == [{"n": 4000000}]
    with pytest.raises(ValueError, match="memory limit of 20 MB"):
        wellhead.sql("SELECT range(0, 20000000)", memory_limit=20_000_000)


def test_a_sort_of_wide_rows_spills(tmp_path: Path) -> None:
    path = tmp_path / "pages.jsonl"
    path.write_text("".join(f'{{"id":{i},"page":"{"x" * 50_000}"}}\n' for i in range(1000)))
    rows = wellhead.sql(f"SELECT * FROM '{path}' ORDER BY id DESC", memory_limit="32MB")
    assert rows.to_arrow_table()["id"].to_pylist() == list(reversed(range(1000)))


def test_the_sql_table_on_a_terminal_has_no_escape_codes(tmp_path: Path) -> None:
    path = tmp_path / "codes.json"
    path.write_text(r'{"a\u001b":"\u001b[2J\u009b"}')
    command = [sys.executable, "-m", "wellhead", "sql", "--data", str(tmp_path / "data")]
    command += ["--memory-limit", "100MB", "-e", f"SELECT * FROM '{path}'"]
    screen, terminal = pty.openpty()
    with open(screen) as shown, open(terminal, "w") as stdout:
        subprocess.run(command, stdout=stdout, check=True, timeout=120)
        assert [shown.readline(), shown.readline()] == ["a\\u{1b}\n", "\\u{1b}[2J\\u{9b}\n"]


def test_a_sum_of_many_terms() -> None:
    total = " + ".join(["n"] * 80)
    assert wellhead.sql(f"SELECT {total} AS s FROM t", t={"n": [2]}).to_pylist() == [{"s": 160}]


def test_a_table_may_be_named_memory_limit(broker):
    rows = wellhead.sql("SELECT n FROM memory_limit", bootstrap=broker, memory_limit={"n": [7]})
    assert rows.to_pylist() == [{"n": 7}]
