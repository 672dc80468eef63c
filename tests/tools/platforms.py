"""Checks other platforms from Linux: platforms.py CHECK... `make check-platforms` calls it.

Nothing here runs macOS code. Zig supplies the C compiler, Apple's C headers and a stub of
libSystem, and Rust's own lld links. The tests for arm64 Linux run under qemu.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]
TARGET_DIR = Path(os.environ["CARGO_TARGET_DIR"])
WORK = TARGET_DIR / "platforms"
SDK = WORK / "sdk"

#: Rust's targets for macOS, with Zig's and Go's names for their architectures.
APPLE = {"aarch64-apple-darwin": ("aarch64", "arm64"), "x86_64-apple-darwin": ("x86_64", "amd64")}
#: Linking needs code generation, which takes longer than both checks. One target is enough.
LINKED = "aarch64-apple-darwin"
ARM64 = "aarch64-unknown-linux-gnu"
WINDOWS = "x86_64-pc-windows-msvc"

#: Apple's SDK may be used only on a Mac, so each framework's stub is made from its bindings.
FRAMEWORKS = {
    "CoreFoundation": ("core-foundation-sys", "objc2-core-foundation"),
    "Security": ("security-framework-sys",),
    "SystemConfiguration": ("objc2-system-configuration",),
}
#: Apple's functions and variables. Macros declare some of the constants, whose names begin with k.
DECLARATION = re.compile(r"\b(?:fn |static |(?=k[A-Z]))(_*k?[A-Z]\w+)")
#: The slowest crates that the dev profile optimizes. Code that never runs does not need that.
UNOPTIMIZED = [
    f"--config=profile.dev.package.{name}.opt-level=0"
    for name in ("ring", "tokio", "wellhead-auth", "wellhead-log", "zstd-sys")
]
ARM64_CRATES = ("sys", "log", "net", "client", "formats")

Env = dict[str, str]


def run(*command: str | Path, env: Env | None = None, cwd: Path = REPO) -> str:
    """Returns the command's output. A failure ends this script."""
    environment = {**os.environ, "CARGO_INCREMENTAL": "0", **(env or {})}
    done = subprocess.run(command, cwd=cwd, env=environment, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}Failed: {shlex.join(map(str, command))}")
    return done.stdout.strip()


def cargo(command: str, target: str) -> list[str]:
    """The start of a Cargo command. Installs the target's standard library if it is missing."""
    if not Path(run("rustc", "--print=target-libdir", f"--target={target}")).is_dir():
        run("rustup", "target", "add", target)
    return ["cargo", command, "--locked", "--quiet", f"--target={target}"]


def target_variable(target: str, name: str) -> str:
    return f"CARGO_TARGET_{target.upper().replace('-', '_')}_{name}"


def zig() -> Path:
    (folder,) = (REPO / "build/zig").glob("lib/python*/site-packages/ziglang")
    return folder.resolve()


def write_script(name: str, text: str) -> str:
    WORK.mkdir(parents=True, exist_ok=True)
    (WORK / name).write_text(f"#!/bin/bash\n{text}\n")
    (WORK / name).chmod(0o755)
    return str(WORK / name)


def apple_cc(target: str) -> str:
    # Zig rejects LLVM's names of targets, which the crate `cc` passes.
    machine = f"{APPLE[target][0]}-macos"
    command = f'exec {zig()}/zig cc -target {machine} "${{@/#--target=*/--target={machine}}}"'
    # Go identifies the compiler with a dry run, for which Zig writes an object file all the same.
    dry_run = f'[ "$1" != "-###" ] || cd {WORK}'
    return write_script(f"cc-{target}", f"{dry_run}\n{command} -fno-sanitize=undefined")


def apple_cargo(command: str, target: str, *options: str) -> None:
    env = {
        f"CC_{target}": apple_cc(target),
        f"AR_{target}": write_script("ar", f'exec {zig()}/zig ar "$@"'),
        target_variable(target, "LINKER"): "rust-lld",
        "SDKROOT": str(SDK),
    }
    SDK.mkdir(exist_ok=True)
    run(*cargo(command, target), *UNOPTIMIZED, *options, env=env)


def write_stub(path: str, symbols: set[str]) -> None:
    """Writes the text stub (.tbd) of the library that macOS has at `path`."""
    file = SDK / f"{path.removesuffix('.dylib')}.tbd"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(
        f"--- !tapi-tbd\ntbd-version: 4\ntargets: [arm64-macos]\ninstall-name: /{path}\n"
        f"exports:\n  - targets: [arm64-macos]\n"
        f"    symbols: [{', '.join(f'_{name}' for name in sorted(symbols))}]\n...\n"
    )


def write_sdk() -> None:
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1"))
    folders = {p["name"]: Path(p["manifest_path"]).parent for p in metadata["packages"]}
    for name, crates in FRAMEWORKS.items():
        files = (file for crate in crates for file in folders[crate].glob("src/**/*.rs"))
        symbols = {symbol for file in files for symbol in DECLARATION.findall(file.read_text())}
        write_stub(f"System/Library/Frameworks/{name}.framework/{name}", symbols)
    write_stub("usr/lib/libiconv.dylib", {"iconv", "iconv_close", "iconv_open"})
    # lld rejects the whole stub for an architecture that it does not know.
    system = (zig() / "lib/libc/darwin/libSystem.tbd").read_text().replace("arm64e.x1", "arm64e")
    for name in ("System", "c", "m"):
        (SDK / f"usr/lib/lib{name}.tbd").write_text(system)


def system_libraries(system: str) -> list[str]:
    """What the pkg-config files name where `uname` prints `system`."""
    script = f"uname() {{ echo {system}; }}; . packaging/system.sh; echo $system_libraries"
    return run("bash", "-c", script).split()


def macos_check() -> None:
    """The workspace compiles. Its tests do not differ by architecture, so one target has them."""
    for target in APPLE:
        tests = ["--tests"] if target == LINKED else []
        apple_cargo("check", target, "--workspace", "--lib", "--bins", *tests)


def macos_link() -> None:
    """The Python module and the C library link, and so does a C program with the static one."""
    write_sdk()
    apple_cargo("build", LINKED, "-p", "wellhead-ffi", "-p", "wellhead-python", "--lib")
    built = TARGET_DIR / LINKED / "debug"
    hello = WORK / "hello"
    run(apple_cc(LINKED), "-c", "-Iffi/include", "examples/hello/c/hello.c", "-o", f"{hello}.o")
    lld = Path(run("rustc", "--print=target-libdir")).with_name("bin") / "rust-lld"
    link = [str(lld), *"-flavor darwin -arch arm64 -platform_version macos 15.0 15.0".split()]
    link += ["-syslibroot", str(SDK), "-lSystem", "-o", str(hello), f"{hello}.o"]
    run(*link, built / "libwellhead_c.a", *system_libraries("Darwin"))
    run(*link, built / "libwellhead_c.dylib")
    if b"@rpath/libwellhead.dylib\0" not in hello.read_bytes():
        sys.exit("The C library's install name is not @rpath/libwellhead.dylib: see ffi/build.rs")


def macos_go() -> None:
    """The Go code passes `go vet`."""
    env = {
        "GOARCH": APPLE[LINKED][1],
        "GOFLAGS": "-tags=wellhead_checkout",
        "CGO_ENABLED": "1",
        "CGO_CFLAGS": f"-I{REPO}/ffi/include",
        "CC": apple_cc(LINKED),
    }
    for folder in ("go", "examples"):
        run("go", "vet", "./...", env={**env, "GOOS": "darwin"}, cwd=REPO / folder)


def macos() -> None:
    macos_check()
    macos_link()
    macos_go()


def arm64() -> None:
    """Emulation runs the NEON code, but with this machine's memory ordering."""
    compiler, qemu = "aarch64-linux-gnu-gcc", "qemu-aarch64-static"
    if not (shutil.which(compiler) and shutil.which(qemu)):
        packages = "gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user-static"
        sys.exit(f"The arm64 tests need {compiler} and {qemu}: apt-get install {packages}")
    env = {
        target_variable(ARM64, "LINKER"): compiler,
        target_variable(ARM64, "RUNNER"): qemu,
        "WELLHEAD_TEST_RUNNER": qemu,  # for the tests that start themselves again
        "QEMU_LD_PREFIX": "/usr/aarch64-linux-gnu",
    }
    crates = [f"--package=wellhead-{name}" for name in ARM64_CRATES]
    test = [*cargo("test", ARM64), *crates, "--features=wellhead-client/tls", "--tests"]
    output = run(*test, "--no-fail-fast", env=env)
    print(*re.findall(r"^test result: .*", output, re.M), sep="\n")


def windows() -> None:
    """The first error of a build says what to do. Every crate depends on this one."""
    check = [*cargo("check", WINDOWS), "--color=never", "--package=wellhead-base"]
    errors = subprocess.run(check, cwd=REPO, stderr=subprocess.PIPE, text=True).stderr
    first = re.search(r"^error.*", errors, re.M)
    if not first or "WSL 2" not in first[0]:
        sys.exit(f"{errors}A build for Windows must fail first with an error that names WSL 2")


CHECKS: dict[str, Callable[[], None]] = {
    "macos": macos,
    "arm64": arm64,
    "windows": windows,
}

if __name__ == "__main__":
    if not sys.argv[1:] or not set(sys.argv[1:]) <= set(CHECKS):
        sys.exit(f"{__doc__}\nChecks: {' '.join(CHECKS)}")
    for check_name in sys.argv[1:]:
        CHECKS[check_name]()
        print(f"ok  {check_name}", flush=True)
