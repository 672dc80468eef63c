"""`import wellhead` loads what a producer and a consumer need; the rest comes when it is named."""

import subprocess
import sys

import pytest

import wellhead


def said(script: str) -> str:
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_what_is_slow_to_load_waits_for_its_use() -> None:
    script = "import sys; had = set(sys.modules); import wellhead; print(*set(sys.modules) - had)"
    loaded = set(said(script).split())
    assert "wellhead._wellhead" in loaded
    assert not loaded & {"asyncio", "dataclasses", "difflib", "inspect", "pyarrow", "ssl"}


@pytest.mark.parametrize("name", ["AsyncProducer", "Loaded", "TopicTable", "load", "sql", "table"])
def test_a_name_that_comes_later_may_be_the_first(name: str) -> None:
    script = f"import wellhead as w; print({name!r} in dir(w), w.{name}.__name__)"
    assert said(script) == f"True {name}"


def test_every_name_is_there_and_no_other() -> None:
    assert said("from wellhead import *; print(table.__module__)") == "wellhead._table"
    with pytest.raises(AttributeError, match="no attribute 'tabel'"):
        wellhead.tabel


def test_the_messages_that_come_with_the_package_can_be_pickled() -> None:
    script = (
        "import pickle; from wellhead.schema_registry.confluent.type.decimal_pb2 import Decimal;"
        "print(pickle.loads(pickle.dumps(Decimal(scale=2))).scale)"
    )
    assert said(script) == "2"
