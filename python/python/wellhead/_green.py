"""Waits that let other greenlets run, in a process that gevent has patched."""

import sys
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")


def is_green() -> bool:
    """Whether `time.sleep` yields to other greenlets, which a wait in native code would freeze."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("time"))


def call_blocking(call: Callable[..., T], *args: Any) -> T:
    """Under gevent it runs on a real thread, because `threading` starts greenlets there."""
    if not is_green():
        return call(*args)

    def outcome() -> tuple[Any, Exception | None]:
        try:
            return call(*args), None
        except Exception as e:  # the pool would also print it
            return None, e

    result: T
    result, error = sys.modules["gevent"].get_hub().threadpool.apply(outcome)
    if error is not None:
        raise error
    return result
