"""Builds share their compiled crates, and a missing tool is named before one begins."""

import json
import shutil
import subprocess
from functools import cache

import pytest
from stranger import REPO, run

pytestmark = pytest.mark.sources


def crates(selection):
    """Each unit that Cargo compiles: its name, and a hash of its options and dependencies."""
    build = ["cargo", "build", "--locked", "-Zunstable-options", "--unit-graph"]
    graph = run([*build, *selection.split()], cwd=REPO, env={"RUSTC_BOOTSTRAP": "1"})
    units = json.loads(graph)["units"]

    @cache
    def digest(index):
        dependencies = sorted(digest(d["index"]) for d in units[index]["dependencies"])
        return hash(str(units[index] | {"dependencies": dependencies}))

    found = {(unit["target"]["name"], digest(i)) for i, unit in enumerate(units)}
    return {unit for unit in found if not unit[0].startswith("build-script")}


def names(found):
    return {name for name, _ in found}


def make_variable(name):
    return run(["make", "-s", f"--eval=show: ; @echo $({name})", "show"], cwd=REPO)


def test_the_wheel_reuses_the_crates_of_the_command():
    wheel = crates("--release -p wellhead-python --features sql")
    command = crates("--release " + make_variable("PACKAGES"))
    assert names(wheel - command) & names(command) == set()
    assert "datafusion" in names(command & wheel)


def test_the_first_tier_is_a_part_of_the_test_build():
    first = crates(make_variable("WELLHEAD_FIRST_PACKAGES") + " --lib --tests")
    # Only the Python module is compiled again, to add DataFusion and PostgreSQL's protocol.
    assert names(first - crates(make_variable("WELLHEAD_TEST_TARGETS"))) == {"_wellhead"}
    assert "pgwire" not in names(first)
    assert "wellhead_broker" in names(first) and "datafusion" not in names(first)


def test_the_quick_build_is_a_part_of_the_first_tier():
    quick = crates(make_variable("QUICK_TARGETS"))
    assert quick - crates(make_variable("WELLHEAD_FIRST_PACKAGES") + " --lib --tests") == set()
    assert {"_wellhead", "wellhead_c", "wellhead_console"} <= names(quick)


def test_help_shows_eight_of_the_targets():
    def targets(goal):
        lines = run(["make", "-s", goal], cwd=REPO).splitlines()
        return [line.split()[0] for line in lines if line.startswith("  ")]

    main = targets("help")
    assert len(main) == 8 and main[0] == "quick" and set(main) < set(targets("help-all"))


def test_cargo_run_selects_the_command():
    metadata = json.loads(run(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=REPO))
    members = [p for p in metadata["packages"] if p["id"] in metadata["workspace_default_members"]]
    assert [p["default_run"] for p in members if p["default_run"]] == ["wellhead"]


TOOLS = {
    "uname": "echo Linux",
    "cargo": "echo cargo 1.100.0",
    "rustc": "echo rustc 1.100.0",
    "cc": "",
    "c++": "",
    "go": "echo go version go1.30rc1 linux/amd64",
    "python3": "echo Python 3.15.0",
    "javac": "echo javac 25",
    "mvn": "echo Apache Maven 3.10.0",
    "node": "echo v26.0.0",
    "npm": "",
}


@pytest.mark.parametrize(
    ("changes", "errors"),
    [
        ({}, []),
        ({"uname": "echo Darwin"}, []),
        ({"uname": "echo MINGW64_NT-10.0"}, ["on Windows, use WSL 2"]),
        ({"cargo": "echo cargo 1.99.0"}, ["Rust 1.99.0 is older than 1."]),
        ({"rustc": "echo rustc 1.75.0"}, ["rustc 1.75.0 is older than 1."]),
        ({"cargo": "exit 1"}, ["`cargo --version` failed"]),
        ({"cargo": None, "cc": None}, ["cargo is not on the PATH", "cc is not on the PATH"]),
        ({"c++": None, "go": "echo go1.19.8"}, ["C++ compiler", "Go 1.19.8 is older than 1."]),
        ({"go": "[ $1 = env ] && echo 0 || echo go1.30"}, ["CGO_ENABLED=1"]),
        ({"python3": "echo Python 3.14.7"}, ["Python 3.14.7 is older than 3.15"]),
        ({"python3": "[ $1 != -c ] && echo Python 3.15.0"}, ["lacks pip or venv"]),
        ({"javac": "echo javac 21.0.9"}, ["Java 21.0.9 is older than 25"]),
        ({"mvn": "echo Apache Maven 3.9.11"}, ["Maven 3.9.11 is older than 3.10"]),
        ({"node": "echo v24.1.0"}, ["Node.js 24.1.0 is older than 26"]),
        ({"npm": None}, ["npm is not on the PATH"]),
    ],
)
def test_preflight_names_each_unusable_tool(changes, errors, tmp_path):
    for name in ("sed", "sort"):
        (tmp_path / name).symlink_to(shutil.which(name))
    for name, script in (TOOLS | changes).items():
        if script is not None:
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
    command = [REPO / "tests/tools/preflight", "rust", "c++", "go", "python", "java", "node"]
    done = subprocess.run(command, env={"PATH": str(tmp_path)}, capture_output=True, text=True)
    assert done.returncode == bool(errors), done.stderr
    for line, error in zip(done.stderr.splitlines(), errors, strict=True):
        assert error in line
