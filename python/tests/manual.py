"""Runs the code blocks of one page of the manual. test_manual.py describes the rules."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]
#: A block that takes this long hangs.
BLOCK_SECONDS_MAX = 300
SUFFIXES = {"sh": "sh", "python": "py", "sql": "sql", "go": "go"}
#: Runs a command in a new network namespace, which has only its own loopback interface.
ISOLATE = [
    *("unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])),
    *("sh", "-ec", 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up; exec "$@"', "-"),
]
FENCE = re.compile(
    r"^(?: *<!-- (?P<marker>[^\n]*) -->\n+)?"
    r"(?P<indent> *)```(?P<language>[^\n]*)\n(?P<code>.*?)^ *```$",
    re.M | re.S,
)
# Each interpreter reads file names from standard input, runs the file, and creates FILE.done.
SHELL_LOOP = 'while read -r _block; do . "$_block" </dev/null; : >"$_block.done"; done'
PYTHON_LOOP = """
import pathlib as _pathlib, sys as _sys
for _block in map(str.strip, _sys.stdin):
    exec(compile(_pathlib.Path(_block).read_text(), _block, "exec"))
    _pathlib.Path(_block + ".done").touch()
"""


class PageError(Exception):
    """A page is malformed, or one of its blocks failed."""


@dataclass
class Block:
    line: int
    language: str
    code: str
    expected: str | None = None


def runnable_blocks(text: str) -> list[Block]:
    blocks: list[Block] = []
    previous = None
    for fence in FENCE.finditer(text):
        line = text.count("\n", 0, fence.start("code"))
        marker, language = fence["marker"] or "", fence["language"]
        code = re.sub(f"(?m)^{fence['indent']}", "", fence["code"])
        if marker == "output":
            if previous is None:
                raise PageError(f"line {line}: this output does not follow a block that is run")
            previous.expected = code
        previous = None
        if language in ("bash", "shell", "console", "py", "golang"):
            raise PageError(f"line {line}: label the block as one of {', '.join(SUFFIXES)}")
        if language in SUFFIXES and not re.match(r"not run: \S", marker):
            blocks.append(previous := Block(line, language, code))
    return blocks


def matches(expected: str, actual: str) -> bool:
    """Compares output, ignoring trailing spaces. `...` matches any text."""
    expected, actual = (re.sub(r"(?m)[ \t]+$", "", s).strip("\n") for s in (expected, actual))
    return bool(re.fullmatch(".*".join(map(re.escape, expected.split("..."))), actual, re.S))


class Process:
    """A child whose output goes to files, so that its background jobs cannot block a reader."""

    def __init__(self, log: Path, *command: str) -> None:
        self.stdout, self.stderr = log.with_suffix(".out"), log.with_suffix(".err")
        with self.stdout.open("a") as out, self.stderr.open("a") as err:
            self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=err)

    def wait_until(self, condition: Callable[[], bool], name: str) -> None:
        deadline = time.monotonic() + BLOCK_SECONDS_MAX
        while not condition():
            status = self.child.poll()
            if status is not None or time.monotonic() > deadline:
                why = "timed out" if status is None else f"exited with status {status}"
                raise PageError(f"{name} {why}\n{self.stdout.read_text()}{self.stderr.read_text()}")
            time.sleep(0.01)

    def execute(self, script: Path, name: str) -> str:
        """Has the interpreter run a script, and returns the script's standard output."""
        assert self.child.stdin
        self.stdout.write_text("")
        self.stderr.write_text("")
        os.write(self.child.stdin.fileno(), f"{script}\n".encode())
        self.wait_until(Path(f"{script}.done").exists, name)
        return self.stdout.read_text(errors="replace")


def start_broker(scratch: Path) -> dict[str, str]:
    """Starts a broker on free ports, and maps the addresses that pages use to its addresses."""
    ports = [f"--{name}=127.0.0.1:0" for name in ("listen", "admin", "registry")]
    broker = Process(scratch / "broker", "wellhead", "serve", f"--data={scratch}/data", *ports)
    documented = ["localhost:9092", "localhost:9644", "localhost:8081"]

    def announced() -> list[str]:
        return re.findall(r"127\.0\.0\.1:\d+", broker.stdout.read_text())

    broker.wait_until(lambda: len(announced()) == len(documented), "the broker")
    return dict(zip(documented, announced()))


def write_script(block: Block, scratch: Path, addresses: dict[str, str]) -> Path:
    """Writes the file to execute. SQL and Go get a shell script that runs them."""
    code = block.code
    for documented, real in addresses.items():
        code = code.replace(documented, real)
    source = scratch / f"line{block.line}.{SUFFIXES[block.language]}"
    source.write_text(code)
    path, module = shlex.quote(str(source)), shlex.quote(str(REPO / "go"))
    broker, _, registry = addresses.values()
    commands = {
        "sql": f"wellhead shell {broker} -r http://{registry} -f {path}",
        "go": f"go build -C {module} -o {path}.bin {path}; {path}.bin",
    }
    if block.language not in commands:
        return source
    script = source.with_suffix(".sh")
    script.write_text(commands[block.language])
    return script


def _run_isolated(page: str, directory: str) -> None:
    """The part of `run_page` that runs inside the network namespace."""
    scratch = Path(directory)
    addresses = start_broker(scratch)
    os.environ["WELLHEAD_BOOTSTRAP"] = addresses["localhost:9092"]
    os.chdir(scratch / "work")
    shell = Process(scratch / "shell", "bash", "-eo", "pipefail", "-c", SHELL_LOOP)
    strict = "-Werror::DeprecationWarning:__main__"
    python = Process(scratch / "python", sys.executable, "-u", strict, "-c", PYTHON_LOOP)
    failed = False
    for block in runnable_blocks(Path(page).read_text()):
        name = f"{page}:{block.line}"
        interpreter = python if block.language == "python" else shell
        actual = interpreter.execute(write_script(block, scratch, addresses), name)
        for documented, real in addresses.items():
            actual = actual.replace(real, documented)
        if block.expected is not None and not matches(block.expected, actual):
            print(f"{name} printed:\n{actual}\nbut the page shows:\n{block.expected}", flush=True)
            failed = True
    sys.exit(failed)


def run_page(page: Path, scratch: Path) -> None:
    """Runs a page, with its files below `scratch`. Raises PageError if a block fails."""
    blocks = runnable_blocks(page.read_text())
    if not blocks:
        return
    if any(block.language == "go" for block in blocks):
        # Downloads the modules, which the namespace cannot do.
        download = ["go", "list", "-deps", "./..."]
        subprocess.run(download, cwd=REPO / "go", check=True, stdout=subprocess.DEVNULL)
    (scratch / "work").mkdir()
    (scratch / "bin").mkdir()
    if command := os.environ.get("WELLHEAD_BIN"):
        (scratch / "bin/wellhead").symlink_to(Path(command).resolve())
    env = {k: v for k, v in os.environ.items() if not re.match(r"(?i)WELLHEAD_|KAFKA_|.*_proxy", k)}
    env["PATH"] = f"{scratch}/bin:{Path(sys.executable).parent}:{env['PATH']}"
    program = "import manual, sys; sys.tracebacklimit = 0; manual._run_isolated(*sys.argv[1:])"
    runner = subprocess.Popen(
        [*ISOLATE, sys.executable, "-c", program, page, scratch],
        cwd=Path(__file__).parent,
        env=env,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    try:
        report, _ = runner.communicate()
    finally:
        # Ends the broker, the interpreters and their background jobs.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(runner.pid, signal.SIGKILL)
    if runner.returncode:
        raise PageError(report)
