"""The generators and engines of test_statements.py and test_sql_differential.py."""

import os
from collections.abc import Iterable


def seeds(default: Iterable[int]) -> Iterable[int]:
    if "WELLHEAD_SEED_RANGE" not in os.environ:
        return default
    first, count = map(int, os.environ["WELLHEAD_SEED_RANGE"].split(":"))
    return range(first, first + count)
