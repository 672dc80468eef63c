"""Expressions give the results that they gave in the releases, since stored plans have them."""

import pytest

from kit import differences
from make_expressions import INPUTS, evaluate, load


@pytest.mark.parametrize("name", INPUTS)
def test_released_expressions_keep_their_results(name: str) -> None:
    released = load(name)
    found = differences(released, evaluate(name, list(released)), name)
    assert released and not found, "\n".join(found[:50])
