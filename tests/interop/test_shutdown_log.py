"""A node logs why it shuts down."""

import signal
import subprocess
from pathlib import Path

import pytest
from conftest import WELLHEAD, Server


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_the_signal_is_logged_at_the_default_level(server: Server, number: signal.Signals) -> None:
    server.kill(number)
    assert f"shutting down on {number.name}" in server.log_path.read_text()


def test_a_node_that_cannot_log_still_shuts_down(tmp_path: Path) -> None:
    command = [WELLHEAD, "serve", "--data", str(tmp_path), "--listen", "127.0.0.1:0"]
    with open("/dev/full", "w") as full:
        node = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=full)
    try:
        assert node.stdout and b"listens on" in node.stdout.readline()
        node.terminate()
        assert node.wait(60) == 0
    finally:
        node.kill()
