"""Runs the last release's tests, unedited, on the test build. `make test-released` calls it.

The variable ONLY selects parts, files or tests: see tests/README.md.
"""

import io
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
from collections import Counter

import released_jobs
import tomllib
from released_jobs import TREE, Suite, covers
from run import REPO, Outcome, run_all

EXCEPTIONS = "tests/compat/released-exceptions.toml"
KINDS = ("corrected-result", "lifted-refusal", "wording", "internal")
PARTS = {
    "python": ["python"],
    "go": ["go"],
    "command": ["core/cli/tests"],
    "manual": ["python/tests/test_manual.py", "docs"],
}
#: The files that come from the checkout. All others come from the release.
CURRENT = re.compile(
    r"""go/(?!.*(_test\.go$|/testdata/))             # Go's tests are compiled inside its packages.
    | (core/[^/]+/src|python/src|python/python)/     # Some tests search the sources.
    | docs/reference/(python/|confluent-kafka\.md)   # Tests generate these from the Python package.
    """,
    re.X,
)


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=REPO, check=True, stdout=subprocess.PIPE).stdout


def unpack(commit: str) -> None:
    """Fills TREE with the release's files around the checkout's sources."""
    try:
        archive = git("archive", commit)
    except subprocess.CalledProcessError:
        sys.exit(f"The last release's tests need commit {commit}: run git fetch --unshallow")
    if TREE.exists():
        shutil.rmtree(TREE)
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = [file for file in tar if not file.isdir() and not CURRENT.match(file.name)]
        tar.extractall(TREE, files, filter="data")

    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").decode()
    for path in filter(CURRENT.match, listed.split("\0")):
        if (REPO / path).exists():
            (TREE / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPO / path, TREE / path)

    (TREE / "build").mkdir()
    library = [f"go/internal/cabi/{name}" for name in ("lib", "include", "stamp.h", "built.go")]
    for path in [*library, "build/skipped"]:
        (TREE / path).symlink_to(REPO / path)


def parse_exceptions(text: str) -> list[str]:
    exceptions = []
    for kind, entries in tomllib.loads(text).items():
        if kind not in KINDS:
            sys.exit(f"{EXCEPTIONS}: {kind} is not a kind of exception; use {', '.join(KINDS)}")
        for test, reason in entries.items():
            if not isinstance(reason, str) or not reason.strip():
                sys.exit(f"{EXCEPTIONS}: {test} needs a reason, as in 'ID' = \"Reason.\"")
            exceptions.append(test)
    return exceptions


def is_excepted(test: str, exceptions: list[str]) -> bool:
    return test in exceptions or test.partition("[")[0] in exceptions


def judge(has_passed: bool, statuses: dict[str, str], exceptions: list[str]) -> dict[str, str]:
    """The problems of one job by test id. The empty id stands for the job itself."""
    problems = {}
    for test, status in statuses.items():
        if status == "failed" and not is_excepted(test, exceptions):
            problems[test] = "fails"
        elif status == "passed" and is_excepted(test, exceptions):
            problems[test] = "passes, so remove its exception"
    if not has_passed and "failed" not in statuses.values():
        problems[""] = "did not build or did not finish"
    return problems


def unmatched(tests: list[str], exceptions: list[str], selectors: list[str]) -> dict[str, str]:
    """The selectors, and the exceptions within them, that match none of the tests that ran."""
    problems = {s: "selects no test" for s in selectors if not any(covers(s, t) for t in tests)}
    for exception in exceptions:
        is_selected = any(covers(selector, exception) for selector in selectors)
        is_in_a_part = any(covers(path, exception) for part in PARTS.values() for path in part)
        if (is_selected or not is_in_a_part) and not any(
            is_excepted(t, [exception]) for t in tests
        ):
            problems[exception] = "is an exception that matches no test"
    return problems


def run_suites(suites: list[Suite], exceptions: list[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the statuses and the problems, both by test id."""
    readers = {job.name: reader for job, reader in suites}
    assert len(readers) == len(suites), "jobs have distinct names"
    statuses: dict[str, str] = {}
    problems: dict[str, str] = {}

    def report(outcome: Outcome) -> None:
        name = outcome.job.name
        results = readers[name](outcome)
        found = judge(outcome.passed, results.statuses, exceptions)
        statuses.update(results.statuses)
        problems.update({test or name: problem for test, problem in found.items()})

        if found:
            print(results.log)
        verdict, counts = "FAILED" if found else "ok", summary(results.statuses, exceptions)
        print(f"{verdict:6} {outcome.seconds:6.1f} s  {name} ({counts})", flush=True)

    run_all([job for job, _ in suites], report)
    return statuses, problems


def summary(statuses: dict[str, str], exceptions: list[str]) -> str:
    counts = Counter(
        "failed as expected" if status == "failed" and is_excepted(test, exceptions) else status
        for test, status in statuses.items()
    )
    return ", ".join(f"{count} {status}" for status, count in counts.most_common()) or "no results"


def main() -> int:
    releases = (REPO / "tests/compat/releases.txt").read_text()
    version, commit = re.findall(r"(?m)^([\d.]+):(\w+)$", releases)[0]
    exceptions = parse_exceptions((REPO / EXCEPTIONS).read_text())
    words = shlex.split(os.environ.get("ONLY", "")) or list(PARTS)
    selectors = [path for word in words for path in PARTS.get(word, [word.rstrip("/")])]

    unpack(commit)
    suites = [
        *released_jobs.python_suites(selectors),
        *released_jobs.go_suites(selectors, exceptions),
        *released_jobs.command_suites(selectors, exceptions),
        *released_jobs.rust_block_suites(selectors),
    ]
    statuses, problems = run_suites(suites, exceptions)
    problems = unmatched(list(statuses), exceptions, selectors) | problems

    print(f"Tests of {version} ({commit}): {summary(statuses, exceptions)}")
    for test, problem in sorted(problems.items()):
        print(f"  {test} {problem}")
    if problems:
        only = " ".join(shlex.quote(t) if re.search(r"""[\s'"\\]""", t) else t for t in problems)
        print(f"Fix the change, or update {EXCEPTIONS}. To repeat these tests, run:")
        print(f"  make test-released ONLY={shlex.quote(only.replace('$', '$$'))}")
    return bool(problems)


if __name__ == "__main__":
    sys.exit(main())
