"""Runs the `sh`, `python`, `sql` and `go` blocks of the manual. Rust blocks are doc tests.

- A page's blocks run in order, in an empty directory, against a new broker on free ports. Its
  addresses replace `localhost:9092`, `localhost:8081` (registry) and `localhost:9644` (admin).
- Each page has its own network namespace, so no block can reach a real broker, not even through
  a default address.
- Shell blocks share one `bash -eo pipefail`, and Python blocks share one interpreter. Each SQL
  block is one run of `wellhead shell`. Each Go block is a whole program.
- A block after the line `<!-- output -->` is the expected standard output of the block before it.
  In it, `...` matches any text.
- A block after the line `<!-- not run: REASON -->` is not run.
"""

import os
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
from manual import ISOLATE, REPO, PageError, run_page

DOCS = REPO / "docs"
PATTERNS = ["tutorial.md", "guides/*.md", "use-cases/*.md", "../examples/streams/operators.md"]
PAGES = [str(p.relative_to(DOCS)) for pattern in PATTERNS for p in sorted(DOCS.glob(pattern))]


@pytest.fixture(scope="module", autouse=True)
def network_namespaces() -> None:
    if shutil.which("unshare") and subprocess.run([*ISOLATE, "true"]).returncode == 0:
        return
    reason = "the manual's examples: they need `unshare`, `ip`, and root or user namespaces"
    if os.environ.get("WELLHEAD_NO_SKIP"):
        pytest.fail(reason)
    (REPO / "build").mkdir(exist_ok=True)
    with (REPO / "build/skipped").open("a") as skipped:
        print(reason, file=skipped)
    pytest.skip(reason)


def run_text(text: str, scratch: Path) -> None:
    (scratch / "page.md").write_text(text)
    run_page(scratch / "page.md", scratch)


def fenced(language: str, code: str) -> str:
    return f"```{language}\n{code}\n```\n"


def output(text: str) -> str:
    return "<!-- output -->\n" + fenced("text", text)


@pytest.mark.parametrize("page", PAGES)
def test_page(page: str, tmp_path: Path) -> None:
    run_page(DOCS / page, tmp_path)


@pytest.mark.parametrize("pattern", PATTERNS)
def test_pages_exist(pattern: str) -> None:
    assert list(DOCS.glob(pattern))


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (fenced("sh", "false | cat\ntrue"), "page.md:1 exited with status 1"),
        (fenced("python", "n = 0") + fenced("python", "1 / n"), "ZeroDivisionError"),
        (fenced("sql", "SELECT * FROM missing;"), "missing"),
        (fenced("go", 'package main\nfunc main() { panic("oh") }'), "panic: oh"),
        (fenced("sh", "n=12") + fenced("sh", "echo $n") + output("1"), "printed:\n12"),
        ("<!-- not run: -->\n" + fenced("sh", "exit 3"), "status 3"),
        ("<!-- not run: root -->\n" + fenced("sh", "id") + output("0"), "does not follow"),
        (fenced("bash", "true"), "label the block"),
    ],
    ids=["sh", "python", "sql", "go", "output", "no-reason", "unchecked-output", "label"],
)
def test_runner_rejects_a_broken_page(text: str, error: str, tmp_path: Path) -> None:
    with pytest.raises(PageError, match=error):
        run_text(text, tmp_path)


def test_runner_isolates_blocks_from_servers_on_this_machine(tmp_path: Path) -> None:
    # Not 127.0.0.1, where the page's own broker could get the same port number.
    with socket.create_server(("127.0.0.2", 0)) as server:
        connect = f"import socket; socket.create_connection({server.getsockname()})"
        with pytest.raises(PageError, match="ConnectionRefusedError"):
            run_text(fenced("python", connect), tmp_path)
