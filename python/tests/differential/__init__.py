"""The generators and engines of test_statements.py and test_sql_differential.py."""

import os
from collections.abc import Iterable


def seeds(variable: str, default: Iterable[int]) -> Iterable[int]:
    if variable not in os.environ:
        return default
    first, count = map(int, os.environ[variable].split(":"))
    return range(first, first + count)
