"""What a process may not share with the children that it forks: connections, producers, locks.

Two processes on one connection read each other's answers. A lock that another thread held at the
fork stays held in the child for good, as that thread is not there."""

import os
from typing import Callable, Dict, Generic, Tuple, TypeVar

T = TypeVar("T")

#: Tells a process from an ancestor that had its id. The id is needed as well: a server that forks
#: in C, as uWSGI does, may run none of Python's hooks.
_forks = 0


def _forked() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forked)


class PerProcess(Generic[T]):
    """A value that each process makes for itself. A child leaves its parent's untouched."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._made: Dict[Tuple[int, int], T] = {}

    def own(self) -> T:
        """Threads that ask at once get the same one, though each may have made one."""
        process = (os.getpid(), _forks)
        try:
            return self._made[process]
        except KeyError:
            return self._made.setdefault(process, self._make())
