"""A server, polling and seeds for the Python tests of every folder: `from testkit import until`.

New tests use these instead of their own. `WELLHEAD_BIN` names the command, and `make` sets it.
"""

import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
#: Only a failing test waits this long.
PATIENCE_S = 120.0


def until(
    observe: Callable[[], T], accept: Callable[[T], object] = bool, timeout_s: float = PATIENCE_S
) -> T:
    """Polls until `accept` holds for an observation, and returns it. A failure shows the last."""
    deadline, pause_s = time.monotonic() + timeout_s, 0.005
    while not accept(observed := observe()):
        if time.monotonic() >= deadline:
            raise AssertionError(f"after {timeout_s} s, the last observation is {observed!r}")
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, 0.2)
    return observed


def seeds(default: Sequence[int]) -> Sequence[int]:
    """The seeds that `WELLHEAD_SEED` selects, as `17` or `0..5000`, or else `default`."""
    text = os.environ.get("WELLHEAD_SEED")
    if text is None:
        return default
    found = re.fullmatch(r"(\d+)(?:\.\.(\d+))?", text)
    selected = found and range(int(found[1]), int(found[2] or int(found[1]) + 1))
    if not selected:
        raise ValueError(f"WELLHEAD_SEED must be N, or FROM..TO with FROM < TO, not {text!r}")
    return selected


def first_seed(default: int) -> int:
    """The first of the selected seeds, for a test that runs only one."""
    return seeds([default])[0]


def rounds(default: int) -> int:
    """The number of repetitions in `WELLHEAD_ROUNDS`, or else `default`."""
    return int(os.environ.get("WELLHEAD_ROUNDS", default))


class Server:
    """`wellhead serve` on a free port, for a `with` block. A restart keeps the port and data."""

    def __init__(self, data: Path, *flags: str, config: Mapping[str, object] | None = None) -> None:
        self.binary = os.environ["WELLHEAD_BIN"]
        self.data, self.address = data, "127.0.0.1:0"
        self.flags = [*flags, *(f"-c{name}={value}" for name, value in (config or {}).items())]
        self._log = data.with_name(f"{data.name}.log")

    def __enter__(self) -> "Server":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        serve = [self.binary, "serve", "--data", str(self.data), "--listen", self.address]
        with self._log.open("wb") as log:
            self.process = subprocess.Popen([*serve, *self.flags], stdout=log, stderr=log)

        try:
            self.address = self.await_log(r"listens on (127\.0\.0\.1:\d+),")[1]
        except BaseException:
            self.stop(signal.SIGKILL)
            raise

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Returns the exit status. The server may have ended already."""
        self.process.send_signal(number)
        try:
            return self.process.wait(PATIENCE_S)
        finally:
            self.process.kill()

    def log(self) -> str:
        """What the server has printed since its last start."""
        return self._log.read_text(errors="replace")

    def await_log(self, pattern: str) -> re.Match[str]:
        until(self.log, lambda log: re.search(pattern, log) or self.process.poll() is not None)
        found = re.search(pattern, self.log())
        assert found, f"the server ended with status {self.process.returncode}:\n{self.log()}"
        return found

    def run(
        self, *words: object, stdin: str = "", status: int = 0
    ) -> subprocess.CompletedProcess[str]:
        """Runs the command against this server, and checks its exit status."""
        command = [self.binary, "-b", self.address, *map(str, words)]
        done = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=PATIENCE_S
        )
        assert done.returncode == status, done
        return done
