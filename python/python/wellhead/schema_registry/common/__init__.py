"""What blocking serializers and those for asyncio share, for programs that write their own."""

from typing import Any

__all__ = ["asyncinit"]


def asyncinit(cls: Any) -> Any:
    """For a class whose `__init__` is a coroutine's function: `made = await Class(...)`."""
    new = cls.__new__

    async def make(kind: Any, /, *args: Any, **kwargs: Any) -> Any:
        made = new(kind)
        await made.__init__(*args, **kwargs)
        return made

    cls.__new__ = staticmethod(make)
    return cls
