"""Fetches and builds other projects' test suites, in build/suites."""

import fcntl
import hashlib
import inspect
import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import confluent_kafka
import pytest
from conftest import REPO, need

BUILD = REPO / "build" / "suites"


def run(*command: object, cwd: Path, **env: object) -> str:
    """Returns the output of a successful command. It is also in `cwd`, as output.log."""
    log = cwd / "output.log"
    environment = os.environ | {name: str(value) for name, value in env.items()}
    with open(log, "w") as out:
        args = list(map(str, command))
        code = subprocess.call(args, cwd=cwd, env=environment, stdout=out, stderr=out, timeout=3000)
    output = log.read_text(errors="replace")
    if code:
        pytest.fail(f"{command[0]} exited with {code}; see {log}\n{output[-3000:]}", pytrace=False)
    return output


def built(build: Callable[[Path], None]) -> Path:
    """The folder that `build` fills. It is reused until the function changes."""
    folder = BUILD / build.__name__
    stamp = folder / hashlib.sha256(inspect.getsource(build).encode()).hexdigest()
    BUILD.mkdir(parents=True, exist_ok=True)
    with open(BUILD / f"{folder.name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists():
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            build(folder)
            stamp.touch()
    return folder


def patch(file: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, file.read_text())
    assert count, f"{file} no longer has {pattern}"
    file.write_text(text)


def copy_go_module(module: str, folder: Path) -> None:
    source = json.loads(run(need("go"), "mod", "download", "-json", module, cwd=folder))["Dir"]
    run("cp", "-r", "--no-preserve=mode", f"{source}/.", folder, cwd=folder)


def run_go_test(folder: Path, test: str, cwd: Path, **env: object) -> None:
    output = run(folder / "runner", "-test.v", "-test.run", f"^{test}$", cwd=cwd, **env)
    assert f"--- PASS: {test} " in output, output[-3000:]
    assert not re.findall(r"--- SKIP: (\S+)", output)


def franz_go(folder: Path) -> None:
    copy_go_module("github.com/twmb/franz-go@v1.22.6", folder)
    helpers = folder / "pkg" / "kgo" / "helpers_test.go"
    patch(helpers, r'seeds = "127.0.0.1:9092"', 'panic("KGO_SEEDS is not set")')
    # Run alone, this test would skip KIP-848 before it has asked for the broker's versions.
    patch(helpers.with_name("consumer_test.go"), r"func TestGroupSimple.*", r"\g<0> adm()")
    run("go", "test", "-c", "-vet=off", "-gcflags=-N -l", "-o", "runner", "./pkg/kgo", cwd=folder)


def configure_librdkafka(source: Path, folder: Path) -> None:
    shutil.copytree(source, folder, dirs_exist_ok=True)
    run("./configure", "--no-download", "--disable-ssl", "--disable-curl", cwd=folder)
    tests = folder / "tests"
    # Tests that are not compiled stay unresolved, and topics get a replica on each node.
    patch(tests / "test.c", r"extern int main_##NAME", r"__attribute__((weak)) \g<0>")
    patch(tests / "test.c", r"(NewTopic_new\(topicname, partition_cnt,) \w+", r"\1 -1")


def link_librdkafka_tests(folder: Path, numbers: list[str]) -> None:
    """Builds `runner` from these tests and the library of confluent-kafka's wheel."""
    tests = folder / "tests"
    patterns = "".join(f"{n}-* " for n in numbers) + "test.c testcpp.cpp rusage.c sockem*.c"
    patterns += " ../src/tinycthread*.c ../src/rdlist.c ../src-cpp/*.cpp"
    sources = [file for pattern in patterns.split() for file in tests.glob(pattern)]
    wheel = Path(confluent_kafka.__file__).parents[1] / "confluent_kafka.libs"
    libraries = [*wheel.glob("librdkafka*"), f"-Wl,-rpath,{wheel}", "-lstdc++", "-lm", "-lpthread"]
    flags = ["-w", "-I../src", "-I../src-cpp", "-o", folder / "runner"]
    run(need("gcc"), *flags, *sources, *libraries, cwd=tests)
