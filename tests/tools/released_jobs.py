"""Jobs that run a release's tests with pytest, Go and libtest, and the readers of their results."""

import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

import run
import tomllib
from run import REPO, Job, Outcome

#: The path is fixed, because it is a part of the keys of Go's build cache.
TREE = REPO / "build" / "released-tests"
LIBTEST_JSON = ["-Zunstable-options", "--format=json"]
COMPILE_FAILED = "The test file does not compile."
EXCEPTED_SECONDS_MAX = 120


@dataclass
class Results:
    #: "passed", "failed" or "skipped" by test id. It is empty if the runner did not finish.
    statuses: dict[str, str]
    log: str


Suite = tuple[Job, Callable[[Outcome], Results]]


def covers(selector: str, test: str) -> bool:
    """Whether the selector is the test's id, or its folder, file, module or function."""
    return test == selector or test.startswith((f"{selector}/", f"{selector}::", f"{selector}["))


def select(pattern: str, selectors: list[str]) -> Iterator[tuple[str, list[str]]]:
    """The selected paths, each with the names of its selected tests, or with none for all."""
    for path in sorted(str(path.relative_to(TREE)) for path in TREE.glob(pattern)):
        if any(covers(selector, path) for selector in selectors):
            yield path, []
        elif names := [s.partition("::")[2] for s in selectors if s.startswith(f"{path}::")]:
            yield path, names


def python_suites(selectors: list[str]) -> Iterator[Suite]:
    files = dict(select("python/tests/**/test_*.py", selectors))
    if not files:
        return
    tests = []
    for path, names in files.items():
        file = path.removeprefix("python/")
        tests += [f"{file}::{name}" for name in names] or [file]

    shutil.copy(Path(__file__).with_name("pytest_results.py"), TREE / "python")
    options = ["-p", "pytest_results", "--continue-on-collection-errors", "--tb=short"]
    (job,) = run.pytest("python", min(3, len(files)), *options, *tests, folder=TREE / "python")
    job.seconds_max *= 2  # It has the tests of both tiers.
    yield job, read_pytest


def read_pytest(outcome: Outcome) -> Results:
    line = re.compile(r"^TEST-RESULT (\w+) (.+)\n", re.M)
    statuses = {f"python/{test}": status for status, test in line.findall(outcome.output)}
    return Results(statuses, line.sub("", outcome.output))


def go_suites(selectors: list[str], exceptions: list[str]) -> Iterator[Suite]:
    # One file that does not compile would stop all tests of its package.
    broken = {file for file in exceptions if file.endswith("_test.go") and (TREE / file).exists()}
    for file in sorted(broken):
        if any(covers(selector, file) for selector in selectors):
            job = go_test(file, os.path.dirname(file), broken - {file}, "-c", "-o", os.devnull)
            yield job, read_exit_status

    folders = select("go/**/", selectors)
    packages = {path: names for path, names in folders if any((TREE / path).glob("*_test.go"))}
    if len(packages) > 1:
        # Otherwise, concurrent jobs would each compile the dependencies that they share.
        paths = [TREE / package for package in packages]
        subprocess.run(["go", "build", "-race", *paths], cwd=TREE / "go", check=True)

    for package, names in packages.items():
        # A panic ends the whole test binary, so a test that must fail runs alone.
        alone = names or [e.partition("::")[2] for e in exceptions if e.startswith(f"{package}::")]
        filters = {f"{package}::{name}": f"-run=^{name}$" for name in alone}
        if not names:
            filters[package] = f"-skip=^({'|'.join(alone)})$"
        for name, option in filters.items():
            yield go_test(name, package, broken, "-json", option), partial(read_go, package)


def go_test(name: str, package: str, hidden_files: set[str], *options: str) -> Job:
    overlay = TREE / "build" / f"{name.replace('/', '-')}.json"
    overlay.write_text(json.dumps({"Replace": {str(TREE / file): "" for file in hidden_files}}))
    job = run.go(shlex.join([f"-overlay={overlay}", "-timeout=30m", *options]))
    job.name, job.folder = name, TREE / package
    return job


def read_exit_status(outcome: Outcome) -> Results:
    return Results({outcome.job.name: "passed" if outcome.passed else "failed"}, outcome.output)


def read_go(package: str, outcome: Outcome) -> Results:
    # A test that starts and has no result has ended its process.
    by_action = {"run": "failed", "fail": "failed", "pass": "passed", "skip": "skipped"}
    statuses, output = {}, []
    for line in outcome.output.splitlines(keepends=True):
        event = json.loads(line) if line.startswith('{"') else {"Output": line}
        name, _, subtest = event.get("Test", "").partition("/")
        if name and not subtest and event["Action"] in by_action:
            statuses[f"{package}::{name}"] = by_action[event["Action"]]
        output.append((f"{package}::{name}", event.get("Output", "")))
    log = "".join(text for test, text in output if statuses.get(test) != "passed")
    return Results(statuses, log)


def command_suites(selectors: list[str], exceptions: list[str]) -> Iterator[Suite]:
    workspace = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]
    env = {
        "RUSTC_BOOTSTRAP": "1",
        "CARGO_BIN_EXE_wellhead": os.environ["WELLHEAD_BIN"],
        "CARGO_MANIFEST_DIR": str(TREE / "core/cli"),
        "CARGO_PKG_VERSION": workspace["package"]["version"],
    }
    for file, names in select("core/cli/tests/*.rs", selectors):
        # A query that is no longer refused may never end, so a test that must fail runs alone.
        excepted = [e.partition("::")[2] for e in exceptions if e.startswith(f"{file}::")]
        for name in (name for name in excepted if name in names or not names):
            job = command_test(f"{file}::{name}", env, name)
            job.seconds_max = EXCEPTED_SECONDS_MAX
            yield job, read_exit_status
        if not names or set(names) - set(excepted):
            skips = [f"--skip={name}" for name in excepted]
            yield command_test(file, env, *names, *skips), read_libtest


def command_test(name: str, env: dict[str, str], *filters: str) -> Job:
    file, binary = name.partition("::")[0], str(TREE / "build" / re.sub(r"\W+", "-", name))
    rustc = ["rustc", "--test", str(TREE / file), "-o", binary, *rust_options("core/cli")]
    script = f"""{shlex.join(rustc)} || {{ echo '{COMPILE_FAILED}'; exit 1; }}
        {shlex.join([binary, *LIBTEST_JSON, "--exact", *filters])}"""
    return Job(name, ["sh", "-c", script], TREE / "core/cli", env)


def rust_block_suites(selectors: list[str]) -> Iterator[Suite]:
    doc_tests = (TREE / "tests/src/lib.rs").read_text()
    for page, lines in select("docs/**/*.md", selectors):
        if page in doc_tests:
            # A block's name ends in `(line N)`, and rustdoc splits these arguments at spaces.
            arguments = " ".join([*LIBTEST_JSON, *(f"{line})" for line in lines)])
            rustdoc = ["rustdoc", "--test", page, f"--test-args={arguments}"]
            env = {"RUSTC_BOOTSTRAP": "1"}
            yield Job(page, [*rustdoc, *rust_options("tests")], TREE, env), read_libtest


def rust_options(crate: str) -> list[str]:
    """Links a released crate's tests to the test build. Cargo would compile that build again."""
    workspace = tomllib.loads((TREE / "Cargo.toml").read_text())["workspace"]
    manifest = tomllib.loads((TREE / crate / "Cargo.toml").read_text())
    dependencies = manifest.get("dependencies", {}) | manifest["dev-dependencies"]
    names = {name.replace("-", "_") for name in dependencies}
    return [
        f"--edition={workspace['package']['edition']}",
        "--cap-lints=allow",
        f"-Ldependency={Path(os.environ['WELLHEAD_BIN']).with_name('deps')}",
        *(f"--extern={name}={path}" for name, path in rust_libraries().items() if name in names),
    ]


@cache
def rust_libraries() -> dict[str, str]:
    """The test build's libraries by name.

    Among several of a name, it takes the newest version, and then the one with the most features,
    which rules out a copy for build scripts.
    """
    found = []
    for message in run.build_messages():
        for path in message.get("filenames", []):
            if path.endswith(".rlib"):
                version = re.findall(r"\d+", re.split("[#@]", message["package_id"])[-1])
                rank = list(map(int, version)), len(message["features"])
                found.append((rank, message["target"]["name"], path))
    return {name: path for _, name, path in sorted(found)}


def read_libtest(outcome: Outcome) -> Results:
    if outcome.output.endswith(f"{COMPILE_FAILED}\n"):
        return read_exit_status(outcome)

    # Servers log to the same file, so an event need not begin its line.
    line = re.compile(r'\{ "type": "(?:test|suite)".*\}\n')
    by_event = {"ok": "passed", "failed": "failed", "ignored": "skipped"}
    statuses, log, has_finished = {}, line.sub("", outcome.output), False
    for event in map(json.loads, line.findall(outcome.output)):
        if event["type"] == "suite":
            has_finished = event["event"] != "started"
        elif event["event"] in by_event:
            name = re.sub(r".*\(line (\d+)\).*", r"\1", event["name"])
            statuses[f"{outcome.job.name}::{name}"] = by_event[event["event"]]
            log += event.get("stdout", "")
    return Results(statuses if has_finished else {}, log)
