"""Runs test suites in one pool of processes and reports their times. `make` calls it.

    run.py NAME...

A name is a suite of `SUITES`, or a path for pytest such as tests/interop/test_java.py::test_name.
Each test's time is added to build/test-times.

Most tests wait for a server, so the pool has more slots than the machine has cores. WELLHEAD_JOBS
sets their number.
"""

import json
import os
import re
import resource
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

REPO = Path(__file__).resolve().parents[2]
TIMES = REPO / "build" / "test-times"
SLOTS = int(os.environ.get("WELLHEAD_JOBS", (os.cpu_count() or 1) + 2))
#: A job that takes this long hangs.
JOB_SECONDS_MAX = 40 * 60
#: So does a Python test that takes this long, with its fixtures, unless it compiles a project.
TEST_SECONDS_MAX = 10 * 60
#: OPEN_MAX, which every version of macOS allows.
OPEN_FILES_MACOS = 10240
#: The lines in which libtest, pytest and `go test -v` give the time of a test.
TIME_LINES = [
    re.compile(r"^test (?P<name>\S+) \.\.\. \w+ <(?P<seconds>[\d.]+)s>", re.M),
    re.compile(r"^(?P<seconds>[\d.]+)s call +(?P<name>.+)$", re.M),
    re.compile(r"^--- \w+: (?P<name>\S+) \((?P<seconds>[\d.]+)s\)", re.M),
]
#: Rust test targets of the suite `faults`: real processes and networks, and voters.
FAULT_TARGETS = ("operations", "faults", "processes", "wellhead-quorum-sim")
#: The targets that neither tier runs.
SLOW_TARGETS = (*FAULT_TARGETS, "hostile")
#: The unit tests that belong to `faults` too, by target: the seeded simulations of streams.
STREAMS_SIMULATIONS = {"wellhead_streams": "run::sim::", "wellhead_streams_engine": "spill_tests::"}
#: The Python files that run only in the first tier, which has only the packages of `SETUP_PINS`.
FIRST_PYTHON = [
    f"tests/test_{name}.py"
    for name in """admin aio aio_producer arrow batch callbacks clients committed conf group readme
        share streams_aggregates streams_functions streams_keys streams_process
        streams_sql""".split()
]
#: These run in both tiers, because only the second has DataFusion. The first one leaves out their
#: tests with the mark `second_tier`.
CONNECTION_PYTHON = [
    f"tests/test_{name}.py"
    for name in ("connection", "connection_changes", "connection_temporary", "sqllogic")
]
FIRST_GO = ("kafka", "streams")
FIRST_COMPAT = "tests/compat/test_data.py"
#: Simulations run on a virtual clock, so they leave the cores to tests that have real timeouts.
NICE = ["nice", "-n", "10"]

#: The process groups of the jobs that run, for Ctrl-C.
running: set[int] = set()


@dataclass
class Job:
    name: str
    command: list[str]
    folder: Path = REPO
    env: dict[str, str] = field(default_factory=dict)


@dataclass
class Outcome:
    job: Job
    passed: bool
    seconds: float
    cpu_seconds: float
    output: str


def cargo(command: str, *options: str) -> list[str]:
    """A Cargo command that shares the artifacts of the test build."""
    return ["cargo", command, *os.environ["WELLHEAD_TEST_CARGO"].split(), *options]


def executables(first_tier: bool = False) -> list[Any]:
    """Cargo's messages about the executables of the test build or of its first tier."""
    first = os.environ["WELLHEAD_FIRST_PACKAGES"] + " --lib --tests"
    targets = first if first_tier else os.environ["WELLHEAD_TEST_TARGETS"]
    build = cargo("build", *targets.split(), "--message-format=json")
    output = subprocess.run(build, cwd=REPO, check=True, stdout=subprocess.PIPE).stdout
    return [m for m in map(json.loads, output.splitlines()) if m.get("executable")]


def rust_binaries(first_tier: bool = False) -> Iterator[tuple[str, Job]]:
    """Each test binary of the test build or of its first tier, with the name of its target."""
    for message in executables(first_tier):
        if message["profile"]["test"] and message["target"]["kind"] != ["bench"]:
            folder, target = Path(message["manifest_path"]).parent, message["target"]["name"]
            # libtest prints times only behind its unstable flag.
            command = [message["executable"], "-Zunstable-options", "--report-time"]
            env = {"RUSTC_BOOTSTRAP": "1", "CARGO_MANIFEST_DIR": str(folder)}
            yield target, Job(f"{folder.relative_to(REPO)} {target}", command, folder, env)


def rust() -> list[Job]:
    docs = Job("doc tests", cargo("test", "--workspace", "--doc"))
    jobs = list(rust_binaries())
    for target, tests in STREAMS_SIMULATIONS.items():
        dict(jobs)[target].command.append(f"--skip={tests}")
    return [*(job for target, job in jobs if target not in SLOW_TARGETS), docs]


def faults() -> list[Job]:
    jobs = dict(rust_binaries())
    for target, tests in STREAMS_SIMULATIONS.items():
        jobs[target].command.append(tests)
    return [jobs[target] for target in (*FAULT_TARGETS, *STREAMS_SIMULATIONS)]


def time_limit(seconds: int) -> list[str]:
    """Options that end a hung test with the stacks of its threads, even inside native code."""
    return ["-o", f"faulthandler_timeout={seconds}", "-o", "faulthandler_exit_on_timeout=true"]


def pytest(name: str, workers: int, *selection: str, folder: Path = REPO) -> list[Job]:
    # Files share servers, so each worker takes its files in the order of a serial run.
    by_file = ["--dist", "loadfile", "--no-loadscope-reorder"]
    # A restarted worker would run the test that hung again.
    parallel = ["-n", str(workers), *by_file, "--max-worker-restart=0"] if workers > 1 else []
    options = ["-q", "-p", "no:cacheprovider", "--durations=20", *parallel]
    options += time_limit(TEST_SECONDS_MAX)
    return [Job(name, [sys.executable, "-m", "pytest", *options, *selection], folder)]


def python(*selection: str) -> list[Job]:
    return pytest("python", 3, *selection, folder=REPO / "python")


def compat(*selection: str) -> list[Job]:
    return pytest("compat", 1, *selection, "-m", "not (cluster or upgrade)")


def go_job(name: str, script: str, folder: str) -> Job:
    # With the same flags, all Go commands share the compiled dependencies, also those that a test
    # starts. The compiler is a fifth faster with fewer garbage collections.
    env = {"GOFLAGS": os.environ.get("GOFLAGS", "") + " -race", "GOGC": "400"}
    return Job(name, ["sh", "-ec", script], REPO / folder, env)


def go(packages: str) -> Job:
    runtime = "env GOGC=100 GODEBUG=cgocheck=1"
    return go_job("go", f"go test -vet=off -count=1 -v -exec '{runtime}' {packages}", "go")


def go_vet_and_examples() -> Job:
    examples = """go -C ../go vet ./...
        go vet ./...
        go run ./streams/go/wordcount ../README.md ../LICENSE
        go run ./streams/go/account
        go run ./streams/go/flights -data "$WELLHEAD_DATA" -rows 20000"""
    return go_job("go vet and examples", examples, "examples")


def simulations() -> list[Job]:
    """Ten seeds on the test build, and one with tiered topics."""
    programs = (m for m in executables() if not m["profile"]["test"])
    paths = {m["target"]["name"]: m["executable"] for m in programs}
    tiered = [paths["wellhead-cluster-sim"], "--seeds", "1", "--from", "2000000004"]
    return [Job("cluster-sim, a tiered seed", [*NICE, *tiered])] + [
        Job(f"{name}, {n} seeds", [*NICE, paths[f"wellhead-{name}"], "--seeds", str(n)])
        for name, n in {"cluster-sim": 10, "sim": 10, "quorum-sim": 1}.items()
    ]


def first_tier() -> list[Job]:
    return [
        *python(*CONNECTION_PYTHON, *FIRST_PYTHON, "-m", "not second_tier"),
        go(" ".join(f"./{name}" for name in FIRST_GO)),
        *compat(FIRST_COMPAT),
        *(job for target, job in rust_binaries(first_tier=True) if target not in SLOW_TARGETS),
    ]


def second_tier() -> list[Job]:
    """Everything that the first tier leaves out, so a new test needs no entry here."""
    done = {job.name for _, job in rust_binaries(first_tier=True)}
    return [
        *python("tests", *(f"--ignore={path}" for path in FIRST_PYTHON)),
        go(f"$(go list ./... | grep -vE '/go/({'|'.join(FIRST_GO)})$')"),
        go_vet_and_examples(),
        *compat("tests/compat", f"--ignore={FIRST_COMPAT}"),
        *(job for job in rust() if job.name not in done),
        *simulations(),
        *pytest("package sources", 1, "tests/packages", "-m", "sources"),
        *pytest("test kit", 1, "tests/kit"),
        *pytest("benchmark harness", 1, "bench/compare"),
    ]


def upgrades() -> list[Job]:
    return [
        *pytest("compat of clusters", 1, "tests/compat", "-m", "cluster"),
        *pytest("rolling upgrade", 1, "tests/compat", "-m", "upgrade"),
    ]


COMPILING = time_limit(3 * TEST_SECONDS_MAX)
SUITES: dict[str, Callable[[], list[Job]]] = {
    "first-tier": first_tier,
    "second-tier": second_tier,
    "integration": lambda: [*pytest("interop", 3, "tests/interop", "-m", "not slow"), *faults()],
    "rust": rust,
    "python": lambda: python("tests"),
    "go": lambda: [go("./..."), go_vet_and_examples()],
    "compat": lambda: compat("tests/compat"),
    "upgrades": upgrades,
    "interop": lambda: pytest("interop", 3, "tests/interop", *COMPILING),
    "faults": faults,
    "hostile": lambda: [dict(rust_binaries())["hostile"]],
}


def end_group(group: int) -> None:
    try:
        os.killpg(group, signal.SIGKILL)
    except ProcessLookupError:
        pass


def run(job: Job) -> Outcome:
    began = time.monotonic()
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(
            job.command,
            cwd=job.folder,
            env={**os.environ, **job.env},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            process_group=0,
        )
        running.add(process.pid)
        while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
            if time.monotonic() - began > JOB_SECONDS_MAX:
                os.write(log.fileno(), f"\nKilled after {JOB_SECONDS_MAX} s\n".encode())
                end_group(process.pid)
            time.sleep(0.05)
        _, status, usage = ended
        process.returncode = os.waitstatus_to_exitcode(status)
        end_group(process.pid)  # servers that a failed test left behind
        running.discard(process.pid)
        log.seek(0)
        output = log.read().decode(errors="replace")
    seconds, cpu_seconds = time.monotonic() - began, usage.ru_utime + usage.ru_stime
    return Outcome(job, process.returncode == 0, seconds, cpu_seconds, output)


def run_all(jobs: list[Job]) -> list[Outcome]:
    # Background commands ignore SIGINT and SIGQUIT, and `nohup` ignores SIGHUP. Children inherit an
    # ignored signal, so the tests that send one would hang; a handler is reset for them.
    under_nohup = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    if under_nohup:
        signal.signal(signal.SIGHUP, lambda *_: None)
    if sys.platform == "darwin":
        # Its default of 256 open files is too low for tests that run several brokers at once.
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, OPEN_FILES_MACOS), hard))

    with ThreadPoolExecutor(SLOTS) as pool:
        try:
            futures = [pool.submit(run, job) for job in jobs]
            for future in as_completed(futures):
                report(future.result())
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            for group in list(running):
                end_group(group)
    return [future.result() for future in futures]


def report(outcome: Outcome) -> None:
    if not outcome.passed:
        lines = outcome.output.splitlines()
        print("\n".join(s for s in lines if not re.match(r"\s*(=== |--- PASS|test .* ok\b)", s)))
    verdict = "ok" if outcome.passed else "FAILED"
    times = f"{outcome.seconds:6.1f} s ({outcome.cpu_seconds:5.1f} s CPU)"
    passed = max(map(int, re.findall(r"(\d+) passed", outcome.output)), default=0)
    count = f" ({passed} passed)" if passed else ""
    print(f"{verdict:6} {times}  {outcome.job.name}{count}", flush=True)
    with TIMES.open("a") as file:
        for test in (m for line in TIME_LINES for m in line.finditer(outcome.output)):
            file.write(f"{test['seconds']}\t{outcome.job.name}: {test['name']}\n")


def select(name: str) -> list[Job]:
    if name in SUITES:
        return SUITES[name]()
    if not (REPO / name.partition("::")[0]).exists():
        sys.exit(f"{name} is neither a path in the checkout nor a suite: {' '.join(SUITES)}")
    folder = REPO / "python" if name.startswith("python/") else REPO
    return pytest(name, 1, name.removeprefix("python/"), *COMPILING, folder=folder)


def main(names: list[str]) -> int:
    if not names:
        sys.exit(f"{__doc__}\nSuites: {' '.join(SUITES)}")
    # Jobs start in this order, so the longest suites are named first.
    jobs = [job for name in names for job in select(name)]
    failed = [outcome.job.name for outcome in run_all(jobs) if not outcome.passed]
    if failed:
        print(f"Failed: {', '.join(failed)}")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
