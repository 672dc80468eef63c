"""The Go module from an empty folder: `go mod init`, and a program of confluent-kafka-go with its
import changed."""

import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
from stranger import MADE, REPO, at_home, commit, one, read, run, serving, skip

MODULE = "github.com/wellhead-io/wellhead/go"
BUILT = shutil.ignore_patterns("lib", "include", "stamp.h", "built.go")


@pytest.fixture(scope="module")
def sdk() -> Path:
    """The tarball's folder. Go keeps what pkg-config said with what it compiled, so it has to stay
    in its place."""
    if not shutil.which("go"):
        skip("packages for Go: go is not installed")
    into = REPO / "build" / "installed"
    shutil.rmtree(into, ignore_errors=True)
    with tarfile.open(one("*.tar.gz")) as tar:
        tar.extractall(into, filter="data")
    (folder,) = into.iterdir()
    return folder.rename(into / "sdk")


def go(program: Path, env: dict[str, str | Path], *commands: str) -> None:
    for command in commands:
        run(["go", *command.split()], cwd=program, env=env)


def test_the_module_brings_its_library(sdk: Path, tmp_path: Path) -> None:
    others = run(["go", "env", "GOPROXY"]).strip()
    modules = REPO / "build" / "go-modules"
    shutil.rmtree(modules, ignore_errors=True)  # the version is the same, and the module is not
    env: dict[str, str | Path] = {
        "GOPROXY": f"{(MADE / 'go' / 'proxy').as_uri()},{others}",
        "GONOSUMDB": "github.com/wellhead-io/*",
        "GOMODCACHE": modules,
        "GODEBUG": "goindex=0",  # Go remembers which files a version has
        "GOFLAGS": "-modcacherw",
        "PKG_CONFIG_PATH": "",
    }
    command = [sdk / "bin" / "wellhead"]
    with serving(command, tmp_path / "data") as address:
        program = tmp_path / "hello"
        program.mkdir()
        text = at_home(REPO / "examples/hello/go/producer/main.go", address)
        (program / "main.go").write_text(text)
        go(program, env, "mod init hello", f"get {MODULE}/kafka", "run .")
        assert read(command, "my-topic", address) == "Hello Kafka!\n"


def test_a_program_links_with_the_installed_library(sdk: Path, tmp_path: Path) -> None:
    if not shutil.which("pkg-config"):
        skip("packages for Go: pkg-config is not installed")
    env: dict[str, str | Path] = {
        "PKG_CONFIG_PATH": sdk / "lib" / "pkgconfig",
        "GOFLAGS": "-mod=mod",
    }
    command = [sdk / "bin" / "wellhead"]
    with serving(command, tmp_path / "data") as address:
        program = tmp_path / "hello"
        program.mkdir()
        text = at_home(REPO / "examples/hello/go/producer/main.go", address)
        (program / "main.go").write_text(text)
        go(
            program,
            env,
            "mod init hello",
            f"mod edit -require={MODULE}@v0.0.0 -replace={MODULE}={REPO / 'go'}",
            "run -tags dynamic .",
        )
        assert read(command, "my-topic", address) == "Hello Kafka!\n"


def test_a_git_address_links_with_the_installed_library(sdk: Path, tmp_path: Path) -> None:
    """`go get` from git, then `go build` without a tag. The tarball has `make install`'s layout."""
    if not shutil.which("pkg-config"):
        skip("packages for Go: pkg-config is not installed")
    env: dict[str, str | Path] = {
        "PKG_CONFIG_PATH": sdk / "lib" / "pkgconfig",
        "GOPRIVATE": "github.com/wellhead-io/*",
        "GOMODCACHE": tmp_path / "modules",
        "GOFLAGS": "-modcacherw",
        # Git reads this checkout in place of the repository's public address.
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": f"url.{REPO.as_uri()}.insteadOf",
        "GIT_CONFIG_VALUE_0": "https://github.com/wellhead-io/wellhead",
        "GIT_ALLOW_PROTOCOL": "file",
    }
    command = [sdk / "bin" / "wellhead"]
    with serving(command, tmp_path / "data") as address:
        program = tmp_path / "hello"
        program.mkdir()
        text = at_home(REPO / "examples/hello/go/producer/main.go", address)
        (program / "main.go").write_text(text)
        go(program, env, "mod init hello", f"get {MODULE}/kafka@{commit()}", "build")
        assert "libwellhead" not in run(["ldd", program / "hello"])
        run([program / "hello"])
        assert read(command, "my-topic", address) == "Hello Kafka!\n"


@pytest.mark.parametrize("machine", ["bare", "installed", "no pkg-config"])
def test_a_checkout_links_its_own_library(machine: str, sdk: Path, tmp_path: Path) -> None:
    if machine != "no pkg-config" and not shutil.which("pkg-config"):
        skip("packages for Go: pkg-config is not installed")
    checkout = tmp_path / "a checkout"
    for folder in ("go", "ffi/include", "packaging", "tests/tools"):
        shutil.copytree(REPO / folder, checkout / folder, ignore=BUILT)
    run([checkout / "tests/tools/go-library", sdk / "lib" / "libwellhead.so"])
    env: dict[str, str | Path] = {
        "PKG_CONFIG_PATH": sdk / "lib" / "pkgconfig" if machine == "installed" else "",
        "PKG_CONFIG_LIBDIR": tmp_path,
        "GOFLAGS": "-mod=mod",
    }
    if machine == "no pkg-config":
        env |= {"PKG_CONFIG": "false", "GOFLAGS": "-mod=mod -tags=wellhead_checkout"}
    command = [sdk / "bin" / "wellhead"]
    with serving(command, tmp_path / "data") as address:
        program = tmp_path / "hello"
        program.mkdir()
        text = at_home(REPO / "examples/hello/go/producer/main.go", address)
        (program / "main.go").write_text(text)
        go(program, env, "mod init hello", f"mod edit -require={MODULE}@v0.0.0")
        run(["go", "mod", "edit", f"-replace={MODULE}={checkout / 'go'}"], cwd=program, env=env)
        go(program, env, "build")
        assert f"{checkout}/go/internal/cabi/lib/libwellhead.so" in run(["ldd", program / "hello"])
        run([program / "hello"])
        assert read(command, "my-topic", address) == "Hello Kafka!\n"


def test_what_is_missing_is_said(tmp_path: Path) -> None:
    """The sources as git has them, without a library; and any of them without cgo."""
    if not shutil.which("go"):
        skip("packages for Go: go is not installed")
    bare = tmp_path / "go"
    shutil.copytree(REPO / "go", bare, ignore=BUILT)

    def refused(cgo: str) -> str:
        env = {**os.environ, "CGO_ENABLED": cgo, "PKG_CONFIG_LIBDIR": str(tmp_path)}
        done = subprocess.run(
            ["go", "build", "./kafka"], cwd=bare, env=env, capture_output=True, text=True
        )
        assert done.returncode != 0
        return done.stderr

    assert "wellhead-static" in refused("1")
    assert "set_CGO_ENABLED_1_and_have_a_C_compiler" in refused("0")
