"""Loads of sources that can be read only once, and whose types come from their first 8 MiB."""

import gzip
import io
import json
import subprocess
import sys

import pytest
from test_sql_session import rows

import wellhead

PADDING = "x" * 4500
COUNT = 2000


def csv(**late):
    """Row 1950, which lies beyond the sample, has the values in `late`."""
    table = [{"id": i, "n": i, "day": "2024-03-01", "pad": PADDING} for i in range(COUNT)]
    table[1950] |= late
    lines = (",".join(map(str, row.values())) for row in table)
    return "\n".join(["id,n,day,pad", *lines, ""]).encode()


def command(broker, data, *args):
    line = [sys.executable, "-m", "wellhead", "-b", broker.bootstrap_servers, *args]
    done = subprocess.run(line, input=data, capture_output=True, timeout=180, check=False)
    return done.returncode, (done.stdout + done.stderr).decode()


@pytest.mark.parametrize("path", ["-", "/dev/stdin"])
def test_late_words_are_loaded_and_reported(broker, topic, path):
    code, output = command(broker, csv(n="oops", day="soon"), "load", path, "-t", topic)
    assert code == 0 and 'line 1952 has "oops"' in output, output

    table = wellhead.table(topic, bootstrap=broker.bootstrap_servers).select("id", "n", "day")
    assert table.schema == {"id": "int", "n": "int", "day": "date"}
    found = [(row["id"], row["n"]) for row in table.to_pylist()]
    assert found == [(i, None if i == 1950 else i) for i in range(COUNT)]
    raw = wellhead.table(topic, {"n": "json", "day": str}, bootstrap=broker.bootstrap_servers)
    assert raw.to_pylist()[1950] == {"n": '"oops"', "day": "soon"}


def test_a_late_fraction_widens_the_stored_schema(broker, topic):
    with pytest.warns(UserWarning, match=r"line 1952 has 0\.5"):
        source = io.BytesIO(csv(n=0.5))
        loaded = wellhead.load(source, topic, broker.bootstrap_servers, file_format="csv")
    assert "n float" in loaded.sql and "widened from int to float" in loaded.notices[0]
    assert rows(broker, f'SELECT n FROM "{topic}" WHERE id = 1950') == [{"n": 0.5}]


@pytest.mark.parametrize("early", ["10.5", "tbd"])
def test_a_column_that_proves_to_be_text_keeps_its_spelling(broker, topic, early):
    late = ["11.0.1", "10.20", *["11.0.2"] * 30, "10.10", "", "+7"]
    head = [f"{value},{PADDING}" for value in [*["10.5"] * 100, early, *["10.5"] * 1800]]
    data = "\n".join(["v,pad", *head, *(f"{value},late" for value in late), ""]).encode()
    code, output = command(broker, data, "load", "-", "-t", topic)
    assert code == 0 and "text after line 1923" in output, output

    table = wellhead.table(topic, {"v": "json"}, bootstrap=broker.bootstrap_servers)
    stored = [row["v"] for row in table.to_pylist()[len(head) :]]
    assert stored == ['"11.0.1"', "10.20", *['"11.0.2"'] * 30, '"10.10"', None, '"+7"']


@pytest.mark.parametrize("early", ["10.5", "offline"])
def test_numbers_stay_numbers_after_a_burst_of_words(broker, topic, early):
    head = [f"{value},{PADDING}" for value in [*["10.5"] * 100, early, *["10.5"] * 1800]]
    data = "\n".join(["v,pad", *head, *["offline,late"] * 50, "4.5,last", ""]).encode()
    code, output = command(broker, data, "load", "-", "-t", topic)
    assert code == 0, output

    table = wellhead.table(topic, {"v": "json"}, bootstrap=broker.bootstrap_servers)
    assert [row["v"] for row in table.to_pylist()[-2:]] == ['"offline"', "4.5"]


def test_a_generator_stores_what_no_sample_sees(broker, topic):
    late = {"n": 0.5, "coupon": "SAVE"}
    source = (late if i == COUNT else {"n": i, "pad": PADDING} for i in range(2 * COUNT))
    wellhead.load(source, topic, broker.bootstrap_servers)
    assert rows(broker, f'SELECT n, coupon FROM "{topic}" WHERE pad IS NULL') == [late]


@pytest.mark.parametrize("option", [("--time", "day"), ("--key", "n"), ("--format", "csv")])
def test_a_row_that_needs_the_type_is_skipped(broker, topic, option):
    code, output = command(broker, csv(n="oops", day="soon"), "load", "-", "-t", topic, *option)
    assert code == 0 and "Line 1,952" in output and "has 1,999 rows" in output, output


def test_a_dry_run_agrees_with_the_load(broker):
    lines = [json.dumps({"n": n, "pad": PADDING}) for n in [*range(COUNT), "oops"]]
    data = "\n".join(lines).encode()
    assert "2,001 rows" in command(broker, data, "load", "-", "--dry-run")[1]
    assert "2,000 rows" in command(broker, data, "load", "-", "--dry-run", "--key", "n")[1]


@pytest.mark.parametrize("path", ["-", "/dev/stdin"])
def test_a_strict_load_writes_all_or_nothing(broker, topic, path):
    code, output = command(broker, csv(n="oops"), "load", path, "-t", topic, "--strict")
    assert code == 1 and "line 1952" in output, output
    assert command(broker, b"a,b\n1,2\n", "load", path, "-t", topic, "--strict")[0] == 0
    assert rows(broker, f'SELECT * FROM "{topic}"') == [{"a": 1, "b": 2}]


def test_only_a_load_of_files_is_said_to_resume(broker, topic, tmp_path):
    truncated, file = gzip.compress(b"a,b\n" + b"1,2\n" * 100_000)[:-20], tmp_path / "a.csv.gz"
    file.write_bytes(truncated)
    for data, args, advice in [
        (truncated, ["-"], "cannot resume"),
        (truncated, ["/dev/stdin"], "cannot resume"),
        (b"a,b\n1,2\n", ["-", file], "cannot resume"),
        (b"", [file], "same command to resume"),
        (b"", [file, "--again"], "without --again"),
    ]:
        code, output = command(broker, data, "load", *args, "-t", topic)
        assert code == 1 and advice in output, output


def test_a_query_refuses_a_pipe(broker):
    code, output = command(broker, b"a,b\n1,2\n", "sql", "-e", "SELECT * FROM '/dev/stdin'")
    assert code == 1 and "not a regular file" in output, output
