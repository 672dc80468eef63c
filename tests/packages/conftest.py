"""Which tests run. Those that compile take minutes each: `make test-packages ALL=1` has them."""

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--compile", action="store_true", help="also the tests that compile Wellhead")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "compiles: compiles Wellhead, which takes minutes")
    config.addinivalue_line("markers", "sources: needs no package, so `make test-all` runs it")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--compile"):
        return
    left_out = [item for item in items if item.get_closest_marker("compiles")]
    config.hook.pytest_deselected(items=left_out)
    items[:] = [item for item in items if item not in left_out]
