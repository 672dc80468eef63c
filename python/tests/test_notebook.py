"""The example notebook, in a real kernel. Its last cells compare its results with pandas."""

import importlib.util
import os
from pathlib import Path

import nbformat
import pytest

NOTEBOOKS = Path(__file__).parents[2] / "examples" / "notebooks"
DATA = Path(os.environ.get("WELLHEAD_DATA", NOTEBOOKS.parents[1] / "build" / "flights"))


@pytest.fixture(scope="module")
def execute():
    spec = importlib.util.spec_from_file_location("execute", NOTEBOOKS / "execute.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize("path", sorted(NOTEBOOKS.glob("*.ipynb")), ids=lambda p: p.name)
def test_no_outputs_are_kept(path):
    notebook = nbformat.read(path, as_version=4)
    nbformat.validate(notebook)
    for c in notebook.cells:
        empty = c.cell_type != "code" or (c.outputs == [] and c.execution_count is None)
        assert empty, f"{path.name}: run it and clear its outputs"


def displayed(cell, kind):
    return [output.data[kind] for output in cell.outputs if kind in output.get("data", {})]


def test_flights_with_each_cell_twice(execute, tmp_path, monkeypatch):
    monkeypatch.setenv("WELLHEAD_DATA", str(DATA.resolve()))
    notebook = nbformat.read(NOTEBOOKS / "flights.ipynb", as_version=4)
    sources = [cell.source for cell in notebook.cells if cell.cell_type == "code"] + ["late"]
    notebook.cells = [nbformat.v4.new_code_cell(text) for text in sources for _ in range(2)]
    nbformat.write(notebook, tmp_path / "flights.ipynb")
    notebook = execute.execute(tmp_path / "flights.ipynb")
    assert [p.name for p in tmp_path.iterdir()] == ["flights.ipynb"], "nothing is left behind"
    assert execute.printed(notebook).count("12,067 flights: all results match pandas") == 2
    for first, second in zip(notebook.cells[::2], notebook.cells[1::2]):
        assert len(displayed(first, "image/png")) == ("--plot" in first.source)
        assert len(displayed(second, "image/png")) == ("--plot" in first.source)
        if first.source.startswith("%%wellhead"):
            assert displayed(first, "text/html") == displayed(second, "text/html")
        # A live result is displayed once in its own cell, and again as the value of another.
        if first.source.startswith(("%%wellhead late", "late")):
            (table,) = displayed(second, "text/html")
            assert "5 rows; times in UTC" in table
