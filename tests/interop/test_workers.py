"""Runs examples/workers, which check their own results."""

import subprocess
import sys

import pytest
from conftest import REPO, need


@pytest.mark.parametrize("language", ["python", "go"])
def test_worker_pool_example(language: str) -> None:
    command = [sys.executable, "workers/python/workers.py"]
    if language == "go":
        command = [need("go"), "run", "./workers/go"]
    printed = subprocess.check_output(command, cwd=REPO / "examples", text=True, timeout=300)
    assert printed == "100 jobs done and 1 dead letter, as expected\n"
