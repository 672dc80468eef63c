"""What the READMEs show runs word for word."""

import re
import sys
import tarfile
from pathlib import Path

import pytest
from stranger import REPO, one, run

README = REPO / "README.md"


def blocks(page: Path, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", page.read_text(), re.M | re.S)


@pytest.fixture(scope="module")
def command(tmp_path_factory: pytest.TempPathFactory) -> Path:
    into = tmp_path_factory.mktemp("readme")
    with tarfile.open(one("*.tar.gz")) as tar:
        tar.extractall(into)
    (folder,) = into.iterdir()
    return folder / "bin" / "wellhead"


@pytest.mark.sources
def test_python_runs(tmp_path: Path) -> None:
    """One after the other, as in a notebook."""
    found = blocks(REPO / "python/README.md", "python")
    assert found
    program = tmp_path / "page.py"
    program.write_text("\n".join(found))
    assert run([sys.executable, program], cwd=tmp_path)


@pytest.mark.sources
def test_the_first_example_prints_the_same_on_every_run(tmp_path: Path) -> None:
    example = REPO / "examples/hello/python/orders.py"
    shown = example.read_text()
    for _ in range(2):
        assert run([sys.executable, example], cwd=tmp_path) == shown.rpartition("# ")[2]


def test_sql_prints_what_the_page_shows(command: Path, tmp_path: Path) -> None:
    lines = "".join(blocks(README, "sh")).splitlines()
    (prompt,) = [line for line in lines if line.startswith("wellhead shell")]
    (script,) = blocks(README, "sql")
    (shown,) = blocks(README, "text")
    assert run([command, *prompt.split()[1:]], cwd=tmp_path, given=script) == shown
