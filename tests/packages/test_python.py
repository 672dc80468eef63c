"""The Python package from an empty folder, in an environment that has nothing else."""

import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from pathlib import Path

import pytest
from stranger import HELLO, REPO, python_package, run

QUERY_OF_A_FILE = """
import importlib.util
import wellhead

assert not importlib.util.find_spec("datafusion")
with wellhead.connect("./data") as db:
    print(db.execute("SELECT city, sum(amount) FROM 'sales.csv' GROUP BY city").fetchall())
"""


def installed(
    into: Path, *what: str | Path, seconds: float = 300, by: str | Path = sys.executable
) -> Path:
    """Installs it into a fresh environment, by pip alone, and uses it. Returns its interpreter."""
    run([by, "-m", "venv", into / "venv"])
    python = into / "venv" / "bin" / "python"
    # What the tests of this checkout see is not there.
    env = {"PYTHONPATH": "", "PYTHONNOUSERSITE": "1"}
    run([python, "-m", "pip", "install", "-q", *what], cwd=into, env=env, seconds=seconds)
    assert run([python, "-c", HELLO], cwd=into, env=env) == "Hello Kafka!\n"
    assert "wellhead" in run([into / "venv" / "bin" / "wellhead", "--version"], env=env)
    return python


def test_the_wheel_needs_nothing(tmp_path: Path) -> None:
    wheel = python_package("*.whl")
    with zipfile.ZipFile(wheel) as files:
        assert b"Tokio Contributors" in files.read("wellhead/licenses.txt")
    python = installed(tmp_path, "--no-index", wheel)

    (tmp_path / "sales.csv").write_text("city,amount\nOslo,2\nOslo,5\n")
    assert run([python, "-I", "-c", QUERY_OF_A_FILE], cwd=tmp_path) == "[('Oslo', 7)]\n"


def test_the_wheel_has_the_abi_of_the_required_python() -> None:
    """Cargo.toml sets the ABI, and pyproject.toml sets the requirement."""
    project = tomllib.loads((REPO / "python" / "pyproject.toml").read_text())["project"]
    version = project["requires-python"].removeprefix(">=").replace(".", "")
    assert f"-cp{version}-abi3-" in python_package("*.whl").name


@pytest.fixture
def source(tmp_path: Path) -> Path:
    with tarfile.open(python_package("*.tar.gz")) as tar:
        tar.extractall(tmp_path)
    (folder,) = tmp_path.iterdir()
    return folder


def packages(lock: Path) -> set[str]:
    """Each package with its version and its sum."""
    return set(
        re.findall(r"name = .*\nversion = .*(?:\nsource = .*\nchecksum = .*)?", lock.read_text())
    )


def test_the_source_distribution_is_whole(source: Path) -> None:
    """Its workspace is a part of ours, with the versions of our lock file."""
    for name in ("LICENSE", "README.md", "PKG-INFO", "Cargo.lock"):
        assert (source / name).stat().st_size > 1000, name
    run(["cargo", "metadata", "--locked", "--offline", "--format-version=1"], cwd=source)
    locked = packages(source / "Cargo.lock")
    assert locked < packages(REPO / "Cargo.lock") and len(locked) > 100
    for file in (source / "core").rglob("*.rs"):
        assert (REPO / file.relative_to(source)).exists()
    for crate in (source / "core").iterdir():
        there = {p.relative_to(source) for p in (crate / "src").rglob("*") if p.is_file()}
        ours = (p for p in (REPO / "core" / crate.name / "src").rglob("*") if p.is_file())
        assert there == {p.relative_to(REPO) for p in ours}


@pytest.mark.compiles
def test_the_source_distribution_builds(tmp_path: Path) -> None:
    installed(tmp_path, python_package("*.tar.gz"), seconds=7200)


@pytest.mark.compiles
def test_an_unoptimized_install_says_so(tmp_path):
    profile = "--config-settings=build-args=--profile=dev"
    python = installed(tmp_path, REPO / "python", profile, seconds=7200)
    done = subprocess.run([python, "-m", "wellhead", "--version"], capture_output=True, text=True)
    assert "unoptimized" in done.stderr


@pytest.mark.compiles
def test_a_git_address_builds(tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    run(["git", "clone", "-q", REPO, clone])
    installed(tmp_path, f"git+{clone.as_uri()}#subdirectory=python", seconds=7200)
    shutil.rmtree(clone)
