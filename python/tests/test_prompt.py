"""`wellhead shell` at a terminal: whoever ends it from outside does not wait for the next key."""

import os
import pty
import signal
import subprocess
import sys
import termios

import pytest

PROGRAM = "import sys; from wellhead._cli import main; sys.argv[1:] = ['shell', {!r}]; main()"


def read_until(terminal: int, word: bytes) -> bytes:
    seen = b""
    while word not in seen:
        seen += os.read(terminal, 4096)
    return seen


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_prompt_that_waits_ends_at_once(tmp_path, number):
    ours, its = pty.openpty()
    before = termios.tcgetattr(its)
    program = PROGRAM.format(str(tmp_path / "data"))
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=its, stdout=its, stderr=its
    ) as shell:
        read_until(ours, b"wellhead> ")
        os.write(ours, b"SELECT 1 AS")
        read_until(ours, b"SELECT 1 AS")
        shell.send_signal(number)
        # Nobody types: it ends by itself, or this test does by its timeout.
        assert shell.wait(60) == 0
    assert termios.tcgetattr(its) == before, "the terminal is as it was"
    os.close(its)
    os.close(ours)
