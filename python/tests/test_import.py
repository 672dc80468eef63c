"""`import wellhead` loads what a producer and a consumer need; the rest comes when it is named."""

import ast
import subprocess
import sys
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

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


@pytest.mark.parametrize("name", ["AsyncProducer", "Loaded", "TopicTable", "load", "table"])
def test_a_name_that_comes_later_may_be_the_first(name: str) -> None:
    script = f"import wellhead as w; print({name!r} in dir(w), w.{name}.__name__)"
    assert said(script) == f"True {name}"


def test_every_name_is_there_and_no_other() -> None:
    assert said("from wellhead import *; print(table.__module__)") == "wellhead._table"
    with pytest.raises(AttributeError, match="no attribute 'tabel'"):
        wellhead.tabel  # noqa: B018 - it raises


def test_the_messages_that_come_with_the_package_can_be_pickled() -> None:
    script = (
        "import pickle; from wellhead.schema_registry.confluent.type.decimal_pb2 import Decimal;"
        "print(pickle.loads(pickle.dumps(Decimal(scale=2))).scale)"
    )
    assert said(script) == "2"


def is_for_types(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.If) and ast.unparse(statement.test).endswith("TYPE_CHECKING")


def imports(package: Path) -> dict[str, set[str]]:
    """The modules of a package, each with those of them that it imports, also in functions."""
    files = {
        ".".join(f.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__"): f
        for f in [*package.rglob("*.pyi"), *package.rglob("*.py")]
    }
    found: dict[str, set[str]] = {module: set() for module in files}
    for module, file in files.items():
        home = module if file.stem == "__init__" else module.rpartition(".")[0]
        body = [s for s in ast.parse(file.read_bytes()).body if not is_for_types(s)]
        for node in ast.walk(ast.Module(body, [])):
            if isinstance(node, ast.ImportFrom):
                source = resolve_name("." * node.level + (node.module or ""), home)
                named = (f"{source}.{alias.name}" for alias in node.names)
                found[module] |= {name if name in files else source for name in named} & {*files}
    return found


def test_no_modules_import_each_other() -> None:
    graph = imports(Path(wellhead.__file__).parent)
    assert "wellhead.admin._metadata" in graph["wellhead._clients"]
    TopologicalSorter(graph).prepare()  # its error names a circle
