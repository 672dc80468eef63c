"""Libraries that only some programs need: named when they lack.

They are imported by statements, and not by name, so that freezers such as PyInstaller find them."""

from contextlib import contextmanager
from typing import Iterator

#: What people install, where a module is called otherwise. The first that fits counts.
_PACKAGES = {
    "google.type": "googleapis-common-protos",
    "google": "protobuf",
    "celpy": "cel-python",
    "jsonata": "jsonata-python",
}


@contextmanager
def needs(extra: str) -> Iterator[None]:
    """Around imports: their ImportError says which package lacks, and which extra brings it."""
    try:
        yield
    except ImportError as e:
        if e.name is None:
            raise
        known = (p for module, p in _PACKAGES.items() if f"{e.name}.".startswith(f"{module}."))
        raise ImportError(
            f"{next(known, e.name.partition('.')[0])} is not installed, and wellhead's {extra} "
            f"schemas need it: pip install 'wellhead[{extra}]'",
            name=e.name,
        ) from e
