"""Counts the instructions of the hot paths with callgrind, and compares them with a baseline.

Each path runs over a few records and over many. The difference per record excludes startup and
shutdown. Counts include all threads but not the kernel. They depend on the architecture and the
compiler, and hardly on the machine's load.
"""

import argparse
import json
import platform
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

BASELINE = Path(__file__).with_name("instructions.json")
TOLERANCE = 0.05
# Thread scheduling adds instructions now and then; a regression does in every attempt.
ATTEMPTS = 3
WORKLOADS = ("stateless", "count", "tumbling", "hop", "session", "join", "words")


def run(*command: object) -> str:
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=600)
    if result.returncode:
        sys.exit(f"{' '.join(result.args)} failed:\n{result.stderr[-2000:]}")
    return result.stdout


class Run:
    """One run with a new broker. Exactly one of its processes is under callgrind."""

    def __init__(self, binary: Path, folder: Path, records: int) -> None:
        self.binary, self.folder, self.records = binary, folder, records
        output = f"--callgrind-out-file={folder}/counts"
        self.callgrind = ["valgrind", "-q", "--tool=callgrind", "--fair-sched=yes", output]

    @contextmanager
    def broker(self, *prefix: str) -> Iterator[str]:
        serve = [str(self.binary), "serve", "--data", f"{self.folder}/data"]
        command = [*prefix, *serve, "--listen", "127.0.0.1:0"]
        pipe, merged = subprocess.PIPE, subprocess.STDOUT
        with subprocess.Popen(command, stdout=pipe, stderr=merged, text=True) as process:
            try:
                log = ""
                for line in process.stdout or ():
                    log += line
                    if address := re.search(r"127\.0\.0\.1:[1-9]\d*", line):
                        yield address[0]
                        return
                sys.exit(f"the broker did not start:\n{log}")
            finally:
                process.terminate()
                process.communicate()

    def bench(self, address: str, verb: str, batch: int, *properties: str) -> list[object]:
        """Batches are full and requests serial, so that timing does not change their number."""
        fixed = [f"batch.num.messages={batch}", "linger.ms=300", "max.in.flight=1"]
        flags = [f"-X{setting}" for setting in (*(fixed if verb == "produce" else ()), *properties)]
        load = ["--topic", "t", "-p", 1, "-s", 100, "-n", self.records]
        return [self.binary, "-b", address, *flags, "bench", verb, *load]

    def append(self, batch: int, codec: str = "none") -> None:
        with self.broker(*self.callgrind) as address:
            run(*self.bench(address, "produce", batch), "--codec", codec)

    def fetch(self) -> None:
        with self.broker() as address:
            run(*self.bench(address, "produce", 10))
        with self.broker(*self.callgrind) as address:
            run(*self.bench(address, "consume", 0, "max.partition.fetch.bytes=1200"))

    def producer(self) -> None:
        with self.broker() as address:
            run(*self.callgrind, *self.bench(address, "produce", 1000))

    def consumer(self) -> None:
        with self.broker() as address:
            run(*self.bench(address, "produce", 1000))
            run(*self.callgrind, *self.bench(address, "consume", 0))

    def streams(self, workload: str) -> None:
        program = self.binary.parent / "examples" / "measure"
        properties = ["num.stream.threads=1", "commit.interval.ms=600000"]
        with self.broker() as address:
            run(program, "generate", address, "t", self.records, 1)
            run(*self.callgrind, program, "run", workload, address, "t", self.records, *properties)


PATHS: dict[str, tuple[Callable[[Run], None], int]] = {
    "append": (partial(Run.append, batch=1000), 500_000),
    "append-lz4": (partial(Run.append, batch=1000, codec="lz4"), 200_000),
    "append-single": (partial(Run.append, batch=1), 2000),
    "fetch": (Run.fetch, 20_000),
    "producer": (Run.producer, 800_000),
    "consumer": (Run.consumer, 500_000),
    **{f"streams-{name}": (partial(Run.streams, workload=name), 300_000) for name in WORKLOADS},
}


def per_record(binary: Path, name: str) -> float:
    path, many = PATHS[name]
    few, totals = many // 100, []
    for records in (few, many):
        with tempfile.TemporaryDirectory(prefix="wellhead-instructions-") as folder:
            path(Run(binary, Path(folder), records))
            totals += re.findall(r"(?m)^summary: (\d+)", Path(folder, "counts").read_text())
    return round((int(totals[1]) - int(totals[0])) / (many - few), 1)


def typical(measure: Callable[[str], float], name: str) -> float:
    """An outlier must not become the baseline."""
    counts = [measure(name), measure(name)]
    if max(counts) > min(counts) * (1 + TOLERANCE / 2):
        counts.append(measure(name))
    print(f"{name}: {counts} instructions per record", flush=True)
    return statistics.median_low(counts)


def check(name: str, baseline: float, measure: Callable[[str], float]) -> bool:
    """A lower count fails too: the baseline is outdated, or the path no longer does its work."""
    for _ in range(ATTEMPTS):
        count = measure(name)
        change = count / baseline - 1
        print(f"{name}: {count:,} instructions per record, {change:+.1%}", flush=True)
        if abs(change) <= TOLERANCE:
            return True
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the release command, beside `examples/measure`")
    parser.add_argument("--only", nargs="+", choices=PATHS, default=list(PATHS), dest="names")
    parser.add_argument("--update", action="store_true", help="stores the counts as the baseline")
    args = parser.parse_args()
    if not shutil.which("valgrind"):
        sys.exit("instruction counts need valgrind on the PATH")
    baselines = json.loads(BASELINE.read_text())
    baseline = baselines.setdefault(platform.machine(), {})
    measure = partial(per_record, args.binary.absolute())
    with ThreadPoolExecutor(2) as pool:
        if args.update:
            baseline["build"] = [run(tool, "--version").strip() for tool in (args.binary, "rustc")]
            baseline.update(zip(args.names, pool.map(partial(typical, measure), args.names)))
            BASELINE.write_text(json.dumps(baselines, indent=2) + "\n")
            return
        if missing := [name for name in args.names if name not in baseline]:
            sys.exit(f"{missing} have no baseline here: run `make instructions UPDATE=1`")
        passed = pool.map(lambda name: check(name, baseline[name], measure), args.names)
        if failed := [name for name, is_close in zip(args.names, passed) if not is_close]:
            sys.exit(
                f"{', '.join(failed)}: over {TOLERANCE:.0%} from the baseline of "
                f"{baseline['build']}. If that is intended, run `make instructions UPDATE=1`."
            )


if __name__ == "__main__":
    main()
