"""Freezers such as PyInstaller pack what import statements name, as `modulefinder` finds it.
A frozen program once died at `import wellhead`, for a module that only Rust imports."""

import ast
import modulefinder
import re
import sys
from pathlib import Path

import pytest

import wellhead

PACKAGE = Path(wellhead.__file__).parent
LARGE = {"datafusion", "IPython", "matplotlib", "numpy", "pandas", "polars", "pyarrow"}


def named(tmp_path, program):
    """The modules that a program and our package name; other libraries are not looked into."""
    (tmp_path / "program.py").write_text(program)
    names = set()

    class Finder(modulefinder.ModuleFinder):
        def scan_opcodes(self, code):
            for what, args in super().scan_opcodes(code):
                if what == "absolute_import":
                    members, module = args
                    names.update([module, *(f"{module}.{m}" for m in members or ())])
                    if module.partition(".")[0] != "wellhead":
                        continue
                yield what, args

    finder = Finder([str(PACKAGE.parent)])
    finder.run_script(str(tmp_path / "program.py"))
    return names | set(finder.modules)


def test_what_rust_imports_and_what_comes_later_is_found(tmp_path):
    rust = "".join(p.read_text() for p in (Path(__file__).parents[1] / "src").rglob("*.rs"))
    wanted = set(re.findall(r'\bimport(?:\("|_exception!\()([\w.]+)', rust))
    assert {"wellhead._errors", "decimal"} <= wanted
    statements = ast.parse((PACKAGE / "__init__.py").read_text()).body
    lazy = [s for s in statements if isinstance(s, ast.ImportFrom) and s.is_lazy]
    wanted |= {f"wellhead.{s.module or s.names[0].name}" for s in lazy}
    assert {"wellhead.aio", "wellhead.dbapi"} <= wanted
    assert wanted - named(tmp_path, "import wellhead") == set()


def test_no_large_library_comes_unasked(tmp_path):
    found = named(tmp_path, "import wellhead.streams, wellhead.schema_registry.avro")
    assert not {name.partition(".")[0] for name in found} & LARGE


@pytest.mark.parametrize(
    "ours, wanted",
    [
        ("avro", "avro.schema fastavro"),
        ("schema_registry", "certifi"),
        ("schema_registry.avro", "fastavro fastavro.repository"),
        ("schema_registry.json_schema", "jsonschema orjson referencing"),
        ("schema_registry.protobuf", "google.protobuf.timestamp_pb2 google.type.money_pb2"),
        ("schema_registry.rules.cel.cel_executor", "celpy.celtypes"),
        ("schema_registry.rules.jsonata.jsonata_executor", "jsonata"),
        ("notebook", "matplotlib.figure pyarrow"),
    ],
)
def test_a_format_brings_its_libraries(tmp_path, ours, wanted):
    assert set(wanted.split()) - named(tmp_path, f"import wellhead.{ours}") == set()


def test_protobuf_brings_all_of_our_files(tmp_path):
    files = [p.relative_to(PACKAGE.parent).with_suffix("") for p in PACKAGE.rglob("*_pb2.py")]
    assert files
    found = named(tmp_path, "import wellhead.schema_registry.protobuf")
    assert {".".join(p.parts) for p in files} - found == set()


def test_a_frozen_program_is_told_what_to_import(monkeypatch):
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    monkeypatch.setitem(sys.modules, "polars", None)
    with pytest.raises(ModuleNotFoundError, match="add `import polars` to it"):
        from wellhead._large import polars  # noqa: F401 - it raises
