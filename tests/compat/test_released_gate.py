"""`make test-released` fails when it should. These tests run none of the release's tests."""

import shutil
import sys

import pytest

from kit import CHECKOUT

sys.path.append(str(CHECKOUT / "tests/tools"))

import released
import released_jobs
from run import Job, Outcome, run


def test_the_exceptions_have_kinds_and_reasons():
    exceptions = released.parse_exceptions((CHECKOUT / released.EXCEPTIONS).read_text())
    assert released.unmatched([], exceptions, []) == {}
    with pytest.raises(SystemExit, match="new-default is not a kind"):
        released.parse_exceptions("[new-default]\n'go/a::T' = 'It is better.'")
    with pytest.raises(SystemExit, match="go/a::T needs a reason"):
        released.parse_exceptions("[wording]\n'go/a::T' = ''")


def test_a_test_must_fail_if_and_only_if_it_is_excepted():
    statuses = {"a": "failed", "ab": "failed", "c[1]": "failed", "c[2]": "passed", "d": "passed"}
    assert released.judge(False, statuses, ["a", "c"]) == {
        "ab": "fails",
        "c[2]": "passes, so remove its exception",
    }


def test_selectors_and_selected_exceptions_must_match_a_test():
    exceptions = ["go/a::T", "go/a::Gone", "go/a", "go/ab::Unselected", "misspelled::T"]
    found = released.unmatched(["go/a::T"], exceptions, ["go/a", "go/c"])
    assert set(found) == {"go/a::Gone", "go/a", "misspelled::T", "go/c"}


def test_sources_are_current_and_tests_are_released():
    sources = ["go/go.mod", "go/kafka/admin.go", "python/python/wellhead/a.py", "core/cli/src/a.rs"]
    tests = ["go/kafka/a_test.go", "go/a/testdata/a.go", "python/tests/a.py", "docs/tutorial.md"]
    assert list(filter(released.CURRENT.match, sources + tests)) == sources


def test_an_exception_does_not_hide_a_crash_of_its_rust_binary():
    output = """{ "type": "suite", "event": "started", "test_count": 2 }
        a server's log{ "type": "test", "name": "a", "event": "failed" }\n"""

    def problems(output):
        results = released_jobs.read_libtest(Outcome(Job("f.rs", []), False, 0, 0, output))
        return released.judge(False, results.statuses, ["f.rs::a"])

    assert problems(output) == {"": "did not build or did not finish"}
    assert problems(output + '{ "type": "suite", "event": "failed" }\n') == {}


def test_a_go_test_that_ends_its_process_has_failed():
    output = '{"Action":"run","Test":"T"}\n{"Action":"pass","Test":"T/sub"}\nkilled\n'
    results = released_jobs.read_go("go/a", Outcome(Job("go/a", []), False, 0, 0, output))
    assert (results.statuses, results.log) == ({"go/a::T": "failed"}, "killed\n")


def test_python_failures_include_imports_and_teardowns(tmp_path, monkeypatch):
    monkeypatch.setattr(released_jobs, "TREE", tmp_path)
    tests = tmp_path / "python/tests"
    tests.mkdir(parents=True)
    shutil.copy(CHECKOUT / "python/pyproject.toml", tests.parent)
    (tests / "test_a.py").write_text("from os import removed")
    (tests / "test_b.py").write_text(
        "def test_right(): pass\n"
        "def test_wrong(): assert False\n"
        "def test_teardown(request): request.addfinalizer(lambda: 1 / 0)\n"
    )
    ((job, read),) = released_jobs.python_suites(["python"])
    assert read(run(job)).statuses == {
        "python/tests/test_a.py": "failed",
        "python/tests/test_b.py::test_right": "passed",
        "python/tests/test_b.py::test_wrong": "failed",
        "python/tests/test_b.py::test_teardown": "failed",
    }
