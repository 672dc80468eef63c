"""The Python API reference is current and complete."""

import os

import pytest
from api_reference import FOLDER, Reference


@pytest.fixture(scope="module")
def reference() -> Reference:
    return Reference()


def test_the_pages_are_current(reference: Reference) -> None:
    if os.environ.get("WELLHEAD_REGENERATE"):
        for name, text in reference.pages.items():
            (FOLDER / name).write_text(text)
    stale = [name for name, text in reference.pages.items() if (FOLDER / name).read_text() != text]
    assert not stale, "run this test with WELLHEAD_REGENERATE=1"


def test_every_public_name_has_a_docstring(reference: Reference) -> None:
    assert reference.undocumented == []
