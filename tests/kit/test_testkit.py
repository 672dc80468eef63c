"""The tests' own server, polling and time limit."""

import signal
import subprocess
from pathlib import Path

import pytest
from testkit import Server, first_seed, rounds, seeds, until


def test_polling_returns_or_shows_the_last_observation():
    assert until(iter(range(9)).__next__, lambda n: n == 2) == 2
    with pytest.raises(AssertionError, match=r"the last observation is \[\]"):
        until(list, timeout_s=0)


def test_the_environment_selects_seeds_and_rounds(monkeypatch):
    monkeypatch.delenv("WELLHEAD_SEED", raising=False)
    monkeypatch.delenv("WELLHEAD_ROUNDS", raising=False)
    assert (seeds([3, 9]), first_seed(3), rounds(2)) == ([3, 9], 3, 2)

    monkeypatch.setenv("WELLHEAD_ROUNDS", "50")
    for text, selected in [("0", [0]), ("17", [17]), ("5..8", [5, 6, 7])]:
        monkeypatch.setenv("WELLHEAD_SEED", text)
        assert (list(seeds([3, 9])), first_seed(3), rounds(2)) == (selected, selected[0], 50)
    for text in ["", "-1", "1:3", "3..3", "3..0", "..3", "1..2..3"]:
        monkeypatch.setenv("WELLHEAD_SEED", text)
        with pytest.raises(ValueError, match="FROM..TO"):
            seeds([3, 9])


def test_a_killed_server_returns_with_its_address_and_data(tmp_path):
    with Server(tmp_path / "data") as server:
        address = server.address
        server.run("produce", "t", stdin="a\n")
        assert server.stop(signal.SIGKILL) == -signal.SIGKILL

        server.start()
        assert (server.address, server.run("consume", "t", "-e").stdout) == (address, "a\n")
        server.await_log("this build is unoptimized")
    assert server.process.returncode == 0


def test_a_server_that_does_not_start_shows_its_error(tmp_path):
    with pytest.raises(AssertionError, match="(?s)the server ended.*num.partitions"):
        Server(tmp_path / "data", config={"num.partitions": "many"}).start()


def test_a_hung_test_fails_with_its_stack(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[1] / "tools")
    import run

    (tmp_path / "test_a.py").write_text("import signal\ndef test_hangs(): signal.pause()")
    [job] = run.pytest("hung", 2, *run.time_limit(2))
    done = subprocess.run(job.command, cwd=tmp_path, capture_output=True, text=True, timeout=120)

    assert done.returncode == 1
    assert "Timeout" in done.stderr and "most recent call first" in done.stderr
