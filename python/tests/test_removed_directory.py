"""A broker whose directory is taken away says so."""

import subprocess
import sys

SCRIPT = """
import tempfile, wellhead
with tempfile.TemporaryDirectory() as d:
    broker = wellhead.Broker(d)
"""


def test_nobody_is_told_to_restart_the_machine() -> None:
    done = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True)
    assert "was removed or moved while its broker ran" in done.stderr
    assert "restart the machine" not in done.stderr
