"""Support for released names that have been renamed."""

import warnings
from typing import Generic, TypeVar, cast

T = TypeVar("T")


def warn_renamed(old: str, new: str) -> None:
    """Issues a DeprecationWarning at the line that called the deprecated function."""
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=3)


class RenamedAttribute(Generic[T]):
    """A deprecated alias that reads and writes another attribute of the same object."""

    def __init__(self, new: str) -> None:
        self._new = new
        self.__doc__ = f"Deprecated alias of `{new}`."

    def __set_name__(self, owner: type, name: str) -> None:
        self._old = name

    def __get__(self, instance: object, owner: type | None = None) -> T:
        if instance is None:
            return cast(T, self)
        warn_renamed(self._old, self._new)
        return cast(T, getattr(instance, self._new))

    def __set__(self, instance: object, value: T) -> None:
        warn_renamed(self._old, self._new)
        setattr(instance, self._new, value)
