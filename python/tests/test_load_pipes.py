"""Loads of sources that can be read only once, and that exceed the 8 MiB held in memory."""

import gzip
import io
import json
import subprocess
import sys

import pytest
from one_off import rows

import wellhead

PADDING = "x" * 4500
COUNT = 2000


def csv(**late):
    """Row 1950, which lies beyond those 8 MiB, has the values in `late`."""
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
    data = csv(n="oops", day="soon")
    code, output = command(broker, data, "load", path, "-t", topic, "--strict=false")
    assert code == 0 and 'line 1952 has "oops"' in output, output

    table = wellhead.table(topic, bootstrap=broker.bootstrap_servers).select("id", "n", "day")
    assert table.schema == {"id": "int", "n": "int", "day": "date"}
    found = [(row["id"], row["n"]) for row in table.to_pylist()]
    assert found == [(i, None if i == 1950 else i) for i in range(COUNT)]
    raw = wellhead.table(topic, {"n": "json", "day": str}, bootstrap=broker.bootstrap_servers)
    assert raw.to_pylist()[1950] == {"n": '"oops"', "day": "soon"}


def test_a_late_fraction_decides_the_type(broker, topic):
    source = io.BytesIO(csv(n=0.5))
    loaded = wellhead.load(source, topic, broker.bootstrap_servers, file_format="csv")
    assert "n double precision" in loaded.sql and loaded.notices == []
    assert rows(broker, f'SELECT n FROM "{topic}" WHERE id = 1950') == [{"n": 0.5}]


@pytest.mark.parametrize("late", [["11.0.2"] * 30, ["offline"] * 50])
def test_a_column_that_proves_to_be_text_keeps_its_spelling(broker, topic, late):
    values = [*["10.50"] * 1900, *late, "10.10", "+7"]
    data = "\n".join(["v,pad", *(f"{value},{PADDING}" for value in values), ""]).encode()
    code, output = command(broker, data, "load", "-", "-t", topic)
    assert code == 0 and "text, since line 1902" in output, output

    table = wellhead.table(topic, bootstrap=broker.bootstrap_servers).select("v")
    assert [row["v"] for row in table.to_pylist()] == values


def test_a_generator_stores_its_late_fields(broker, topic):
    late = {"n": 0.5, "coupon": "SAVE"}
    source = (late if i == COUNT else {"n": i, "pad": PADDING} for i in range(2 * COUNT))
    wellhead.load(source, topic, broker.bootstrap_servers)
    assert rows(broker, f'SELECT n, coupon FROM "{topic}" WHERE pad IS NULL') == [late]


def test_a_row_without_its_time_is_skipped_on_request(broker, topic):
    args = "load", "-", "-t", topic, "--time", "day", "--strict=false"
    code, output = command(broker, csv(day="soon"), *args)
    assert code == 0 and "Line 1,952" in output and "has 1,999 rows" in output, output


def test_a_dry_run_agrees_with_the_load(broker):
    lines = [json.dumps({"n": n, "pad": PADDING}) for n in [*range(COUNT), "oops"]]
    data = "\n".join(lines).encode()
    code, output = command(broker, data, "load", "-", "--dry-run")
    assert code == 1 and 'line 2001: field "n"' in output, output
    code, output = command(broker, data, "load", "-", "--dry-run", "--strict=false")
    assert code == 0 and "2,001 rows" in output, output


@pytest.mark.parametrize("path", ["-", "/dev/stdin"])
def test_a_load_writes_all_or_nothing(broker, topic, path):
    code, output = command(broker, csv(n="oops"), "load", path, "-t", topic)
    assert code == 1 and "line 1952" in output, output
    assert command(broker, b"a,b\n1,2\n", "load", path, "-t", topic)[0] == 0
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
        code, output = command(broker, data, "load", *args, "-t", topic, "--strict=false")
        assert code == 1 and advice in output, output


def test_a_query_refuses_a_pipe(broker):
    code, output = command(broker, b"a,b\n1,2\n", "shell", "-c", "SELECT * FROM '/dev/stdin'")
    assert code == 1 and "not a regular file" in output, output
