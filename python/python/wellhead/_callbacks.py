"""Ensures that the body of a user's callback runs.

Calling a coroutine function or a generator function runs none of its code. Such a callback is
awaited, or refused when it is given. A lambda or a decorator can hide it, so results are checked
too.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from types import AsyncGeneratorType, CoroutineType, FunctionType, GeneratorType, MethodType
from typing import Any

# The code flags of `inspect`, which is slow to import.
_GENERATOR, _COROUTINE, _ASYNC_GENERATOR = 0x20, 0x80, 0x200
_LAZY = (GeneratorType, AsyncGeneratorType, map)
USE_DEF = "define it without async"
_USE_AIO = "use a client of wellhead.aio"


def _code_flags(callback: object) -> int:
    while isinstance(callback, (partial, MethodType)):
        callback = callback.func if isinstance(callback, partial) else callback.__func__
    if callable(callback) and not isinstance(callback, FunctionType):
        callback = type(callback).__call__
    return callback.__code__.co_flags if isinstance(callback, FunctionType) else 0


def refuse_generator(callback: object, name: str) -> None:
    """Checks a callback that may be async."""
    if _code_flags(callback) & (_GENERATOR | _ASYNC_GENERATOR):
        raise TypeError(f"{name} is a generator function, so it would never run: remove its yield")


def require_sync(callback: object, name: str, alternative: str = _USE_AIO) -> None:
    """Checks a callback that cannot be awaited."""
    refuse_generator(callback, name)
    refuse_coroutine(callback, name, alternative)


def refuse_coroutine(callback: object, name: str, alternative: str = _USE_AIO) -> None:
    """Checks a callback whose result is used, and so may be a generator."""
    if _code_flags(callback) & _COROUTINE:
        raise TypeError(f"{name} cannot be a coroutine function here: {alternative}")


def sync_value(result: Any, name: str) -> Any:
    """Returns the result of a callback that cannot be awaited."""
    if type(result) is CoroutineType:
        check_result(result, name)
    return result


def is_pending(result: object) -> bool:
    """Whether a discarded result holds work that has not run. A task or future runs by itself."""
    if isinstance(result, (list, tuple)):
        return any(isinstance(item, CoroutineType) for item in result)
    if isinstance(result, Awaitable):
        return not hasattr(result, "add_done_callback")
    return isinstance(result, _LAZY)


def check_result(result: object, name: str) -> None:
    """Checks the discarded result of a callback that cannot be awaited."""
    if result is not None and is_pending(result):
        for item in result if isinstance(result, (list, tuple)) else [result]:
            if isinstance(item, CoroutineType):
                item.close()
        kind = "a generator" if isinstance(result, _LAZY) else "an awaitable"
        raise TypeError(f"{name} returned {kind}, which was not run: do the work before returning")


async def complete(result: Any, name: str) -> None:
    """Awaits the discarded result of a callback, or each coroutine of a list in turn."""
    if isinstance(result, Awaitable):
        result = await result
    if isinstance(result, _LAZY):
        check_result(result, name)
    elif is_pending(result):
        for item in result if isinstance(result, (list, tuple)) else [result]:
            await complete(item, name)


def synchronous(
    callback: Callable[..., Any] | None, name: str, alternative: str = _USE_AIO
) -> Callable[..., None] | None:
    """Applies `require_sync` now, and `check_result` to each call."""
    if callback is None:
        return None
    require_sync(callback, name, alternative)
    return lambda *args: check_result(callback(*args), name)
