"""The Python package on what this machine is not: another processor, another C library, an
interpreter without a global lock. Runs them with what Debian has for that: mmdebstrap, qemu's user
mode and musl-tools."""

import os
import platform
import shutil
import sys
import tarfile
import urllib.request
from pathlib import Path

import pytest
from stranger import HELLO, REPO, one, python_package, run, skip
from test_python import installed

WHEELS = REPO / "build" / "wheels-all"
MIRROR = os.environ.get("DEBIAN_MIRROR", "http://deb.debian.org/debian")
#: CPython's sources, as a .tar.xz.
CPYTHON = os.environ.get(
    "CPYTHON_SOURCES", f"{MIRROR}/pool/main/p/python3.15/python3.15_3.15.2.orig.tar.xz"
)

pytestmark = pytest.mark.compiles


@pytest.fixture(autouse=True)
def tools() -> None:
    for tool in ("mmdebstrap", "qemu-aarch64-static", "musl-gcc"):
        if os.geteuid() or not shutil.which(tool):
            skip(f"the Python package on other platforms: {tool} is missing, or root's rights")


@pytest.mark.parametrize("python", ["cp315-abi3", "cp315-cp315t"])
@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
@pytest.mark.parametrize("library", ["manylinux2014", "musllinux_1_2"])
def test_each_platform_has_a_wheel(library: str, machine: str, python: str) -> None:
    assert one(f"wellhead-*-{python}-*{library}_{machine}*.whl", WHEELS).is_file()


def unpacked(wheels: Path, platform_tag: str, into: Path) -> Path:
    """What pip takes for this platform, without running anything there."""
    pip = [sys.executable, "-m", "pip", "install", "-q", "--no-index", "--find-links", wheels]
    names = ["--only-binary=:all:", "--platform", platform_tag, "--python-version", "3.15"]
    run([*pip, *names, "--target", into, "wellhead"])
    return into


@pytest.mark.parametrize("machine", ["arm64", "amd64"])
def test_debians_interpreter_runs_it(machine: str, tmp_path: Path) -> None:
    suite, python = "sid", "python3.15"
    root = tmp_path / "root"
    get = ["mmdebstrap", "--quiet", "--variant=extract", f"--architectures={machine}"]
    # A mirror may be behind, and its list is old then.
    late = ["--aptopt=Acquire::Check-Valid-Until false", f"--include=base-files,{python}"]
    run([*get, *late, suite, root, MIRROR], seconds=900)
    into = ["chroot", root]
    if machine == "arm64":
        shutil.copy(shutil.which("qemu-aarch64-static") or "", root / "qemu")
        into.append("/qemu")
    tag = {"arm64": "manylinux2014_aarch64", "amd64": "manylinux2014_x86_64"}[machine]
    unpacked(WHEELS, tag, root / "site")
    told = run([*into, f"/usr/bin/{python}", "-c", HELLO], env={"PYTHONPATH": "/site"})
    assert told == "Hello Kafka!\n"


def compiled(into: Path, *options: str, env: dict[str, str | Path] | None = None) -> Path:
    """CPython, compiled here: some minutes."""
    sources = into / "sources.tar.xz"
    with urllib.request.urlopen(CPYTHON, timeout=60) as answer, sources.open("wb") as out:
        shutil.copyfileobj(answer, out)
    with tarfile.open(sources) as tar:
        tar.extractall(into)
    (source,) = into.glob("Python-*")
    home = into / "python"
    run([source / "configure", "-q", f"--prefix={home}", *options], cwd=source, env=env)
    run(["make", "-s", f"-j{os.cpu_count()}", "install"], cwd=source, env=env, seconds=3600)
    return home / "bin" / "python3"


def test_an_interpreter_with_musl_runs_it(tmp_path: Path) -> None:
    machine = platform.machine()
    compiler = tmp_path / "musl-cc"
    # Its configure asks for this name, and musl-gcc answers with the other library's.
    compiler.write_text(
        f'#!/bin/sh\n[ "$1" = --print-multiarch ] && echo {machine}-linux-musl && exit\n'
        'exec musl-gcc "$@"\n'
    )
    compiler.chmod(0o755)
    # None of this machine's libraries fits.
    env: dict[str, str | Path] = {"CC": compiler, "PKG_CONFIG_LIBDIR": "/nowhere"}
    python = compiled(tmp_path, "--without-ensurepip", "--disable-test-modules", env=env)
    site = unpacked(WHEELS, f"musllinux_1_2_{machine}", tmp_path / "site")
    assert run([python, "-c", HELLO], cwd=tmp_path, env={"PYTHONPATH": site}) == "Hello Kafka!\n"


THREADS = """
import sys
from concurrent.futures import ThreadPoolExecutor

import wellhead

assert not sys._is_gil_enabled(), "the module leaves the interpreter free"
with wellhead.Broker("./threads") as broker:
    servers = {"bootstrap.servers": broker.bootstrap_servers}
    with wellhead.Producer(servers) as producer, ThreadPoolExecutor(4) as pool:
        for done in [pool.submit(producer.produce, "t", b"x") for _ in range(20000)]:
            done.result()
    reads = {**servers, "group.id": "g", "auto.offset.reset": "earliest"}
    with wellhead.Consumer(reads) as consumer, ThreadPoolExecutor(4) as pool:
        consumer.subscribe(["t"])
        seen = 0
        while seen < 20000:
            seen += sum(map(len, pool.map(lambda _: consumer.consume(1000, 1), range(4))))
        print(seen)
"""


@pytest.fixture(scope="module")
def free(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A free-threaded CPython: this machine's, or one that is compiled for the test."""
    if found := shutil.which("python3.15t"):
        return Path(found)
    return compiled(tmp_path_factory.mktemp("free"), "--disable-gil", "--disable-test-modules")


def test_a_free_threaded_interpreter_has_a_wheel(free: Path, tmp_path: Path) -> None:
    wheel = ["--no-index", "--only-binary=:all:", f"--find-links={WHEELS}", "wellhead"]
    assert run([installed(tmp_path, *wheel, by=free), "-c", THREADS], cwd=tmp_path) == "20000\n"


def test_a_free_threaded_interpreter_builds_it(free: Path, tmp_path: Path) -> None:
    python = installed(tmp_path, python_package("*.tar.gz"), seconds=7200, by=free)
    assert run([python, "-c", THREADS], cwd=tmp_path) == "20000\n"
