"""Helpers for writing custom blocking or asyncio serializers."""

from typing import Any

__all__ = ["asyncinit"]


def asyncinit(cls: Any) -> Any:
    """Decorates a class whose `__init__` is a coroutine function: `obj = await Class(...)`."""
    new = cls.__new__

    async def make(kind: Any, /, *args: Any, **kwargs: Any) -> Any:
        made = new(kind)
        await made.__init__(*args, **kwargs)
        return made

    cls.__new__ = staticmethod(make)
    return cls
