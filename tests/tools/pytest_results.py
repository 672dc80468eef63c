"""A pytest plugin that prints each test's result for released_jobs.py."""

from typing import Any

#: A later line overrides an earlier one, as when the teardown of a passed test fails.
STATUSES = {
    "passed": "passed",
    "xpassed": "passed",
    "skipped": "skipped",
    "xfailed": "skipped",
    "failed": "failed",
    "error": "failed",
}


def pytest_terminal_summary(terminalreporter: Any, exitstatus: int) -> None:
    # Any other status means that pytest did not run all the tests.
    if exitstatus in (0, 1):
        for category, status in STATUSES.items():
            for report in terminalreporter.stats.get(category, []):
                terminalreporter.write_line(f"TEST-RESULT {status} {report.nodeid}")
