"""Warnings about a declaration, which a program may repeat many times."""

import functools
import logging

_REMEMBERED_MAX = 256


@functools.lru_cache(maxsize=_REMEMBERED_MAX)
def warn_once(message: str) -> None:
    """Logs instead of using `warnings`, which `-W error` turns into a failure."""
    logging.getLogger("wellhead").warning(message)
