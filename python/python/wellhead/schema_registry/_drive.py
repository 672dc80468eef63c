"""One code for two worlds: what talks to a registry is written once, as coroutines.

Owns how the blocking classes run them. Nothing in a blocking client suspends, so that a coroutine
runs to its end at the first step: no event loop, no thread, and a plain traceback."""

import functools
import inspect
from typing import Any, Callable, Concatenate, Coroutine, ParamSpec, TypeVar, cast

P = ParamSpec("P")
R = TypeVar("R")


def run(work: Coroutine[Any, Any, R]) -> R:
    """What a coroutine returns that never waits."""
    try:
        work.send(None)
    except StopIteration as end:
        return cast(R, end.value)
    work.close()
    raise TypeError(
        "blocking and asyncio classes cannot be mixed: use SchemaRegistryClient with serializers "
        "such as AvroSerializer, and AsyncSchemaRegistryClient with AsyncAvroSerializer"
    )


async def settle(value: Any) -> Any:
    """The value, or what it is awaited for: callers may hold a client of either world."""
    return await value if inspect.isawaitable(value) else value


def blocking(
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[Any, P], R]:
    """A method of an asyncio class, for its blocking twin."""

    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return run(method(self, *args, **kwargs))

    return call
