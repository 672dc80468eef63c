"""One file holds the version, and every part tells it."""

import ctypes
import re
import tarfile
import tomllib
from pathlib import Path

import pytest
from stranger import REPO, commit, one, python_package, run

MANIFEST = tomllib.loads((REPO / "Cargo.toml").read_text())
VERSION = MANIFEST["workspace"]["package"]["version"]


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Path:
    into = tmp_path_factory.mktemp("versions")
    with tarfile.open(one(f"wellhead-{VERSION}-*.tar.gz")) as tar:
        tar.extractall(into, filter="data")
    (folder,) = into.iterdir()
    return folder


@pytest.mark.sources
def test_the_sources_agree() -> None:
    """Cargo wants the version beside the path of each crate of ours; Go has a constant."""
    ours = MANIFEST["workspace"]["dependencies"]
    beside = {name: d["version"] for name, d in ours.items() if name.startswith("wellhead")}
    assert set(beside.values()) == {VERSION} and len(beside) > 10
    for lock in (REPO / "Cargo.lock", REPO / "tests" / "fuzz" / "Cargo.lock"):
        locked = re.findall(r'name = "(wellhead.*)"\nversion = "(.+)"', lock.read_text())
        assert {v for name, v in locked if name != "wellhead-fuzz"} == {VERSION}, lock
    constant = (REPO / "go" / "kafka" / "version.go").read_text()
    assert f'const Version = "{VERSION}"\n' in constant


def test_the_command_and_the_library_tell_it(unpacked: Path) -> None:
    printed = run([unpacked / "bin" / "wellhead", "--version"])
    assert printed == f"wellhead {VERSION} ({commit()})\n"
    library = ctypes.CDLL(str(unpacked / "lib" / "libwellhead.so"))
    library.wh_version.restype = library.wh_commit.restype = ctypes.c_char_p
    assert (library.wh_version().decode(), library.wh_commit().decode()) == (VERSION, commit())
    described = (unpacked / "lib" / "pkgconfig" / "wellhead.pc").read_text()
    assert f"\nVersion: {VERSION}\n" in described


def test_the_python_package_tells_it() -> None:
    import wellhead

    assert (wellhead.__version__, wellhead.__commit__) == (VERSION, commit())
    pep_440 = VERSION.replace("-dev", ".dev0")
    assert python_package("*.whl").name.split("-")[1] == pep_440
    assert python_package("*.tar.gz").name == f"wellhead-{pep_440}.tar.gz"


def test_every_package_has_it_in_its_name() -> None:
    assert one("*.deb").name.split("_")[1] == VERSION.replace("-", "~")
    assert {p.name for p in one("go").rglob("*.zip")} == {f"v{VERSION}.zip"}
