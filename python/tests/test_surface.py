"""The page of what confluent-kafka has and we lack says what is so."""

import importlib.util
import subprocess
import sys

import pytest
import surface

NEEDED = "confluent_kafka fastavro avro jsonschema google.protobuf celpy jsonata".split()


def test_the_page_is_as_its_script_writes_it():
    missing = [m for m in NEEDED if not _is_there(m)]
    if missing:
        pytest.skip(f"{', '.join(missing)} is not installed")
    # Alone, as a module that another test loaded would be found where it is not imported.
    command = [sys.executable, surface.__file__, "--print"]
    out = subprocess.run(command, capture_output=True, text=True)
    assert out.returncode == 0, out.stderr
    assert out.stdout == surface.PAGE.read_text(), f"{sys.executable} {surface.__file__} writes it"


def test_a_missing_name_needs_a_reason_and_a_reason_a_name():
    reasons = {":A$": "one", "^m": "two"}
    assert surface.rows({"m": ["A", "B", "C"], "m.n": []}, reasons) == [
        "| `m` | `A` | one |\n",
        "| `m` | `B`, `C` | two |\n",
        "| `m.n` | the whole module | two |\n",
    ]
    with pytest.raises(LookupError, match="x:D is missing"):
        surface.rows({"m": ["A", "B"], "x": ["D"]}, reasons)
    with pytest.raises(LookupError, match="nothing is missing for the reason ':A"):
        surface.rows({"m": ["B"]}, reasons)


def _is_there(module):
    try:
        return importlib.util.find_spec(module) is not None
    except ModuleNotFoundError:
        return False
