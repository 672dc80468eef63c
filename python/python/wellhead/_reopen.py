"""`Reopening`: the clients of a long-lived object, which a forked child opens again on first use.

A child has none of its parent's threads, so it neither uses nor closes the parent's clients. That
suits objects whose calls leave nothing behind, unlike a producer's buffer or a group membership.
"""

import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Generic, TypeVar

from ._broker import EMBEDDED, Bootstrap, Broker, borrow, give_back, resolve_bootstrap, serving
from ._fork import PerProcess

T = TypeVar("T")

_IN_PROCESS = "embedded:"


class _Opened(Generic[T]):
    """The clients of one process. The lock is its own too, so no fork leaves it held."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.clients: T | None = None
        self.resources = ExitStack()


class Reopening(Generic[T]):
    """Calls `open(address, resources)` now, and once in each forked process that needs the result.

    `open` registers its cleanup in `resources`. It must not refer to the owner of this object,
    because the cycle would keep a directory open until a garbage collection. Its paths must be
    absolute (`resolve_paths`), because a child may have another working directory.
    """

    def __init__(
        self, owner_name: str, bootstrap: Bootstrap, open: Callable[[str, ExitStack], T]
    ) -> None:
        self._owner_name, self._open = owner_name, open
        self._opened: PerProcess[_Opened[T]] = PerProcess(_Opened)
        self.is_closed = False
        self._child_bootstrap = _for_children(bootstrap, self._connect(bootstrap))

    def get(self) -> T:
        """This process's clients. Raises RuntimeError after `close()`; retries a failed open."""
        opened = self._opened.own()
        while (clients := opened.clients) is None:
            with opened.lock:
                if opened.clients is None:
                    self._reopen()
        return clients

    def close(self, *exception: Any) -> None:
        """Closes this process's clients. It takes the arguments of `__exit__`, or none."""
        opened = self._opened.own()
        with opened.lock:
            self.is_closed, opened.clients = True, None
            resources = opened.resources.pop_all()
        resources.__exit__(*(exception or (None, None, None)))

    def _reopen(self) -> None:
        if self.is_closed:
            raise RuntimeError(f"{self._owner_name} has been closed")
        if self._child_bootstrap is None:
            raise RuntimeError(
                f"this {self._owner_name} was created before a fork, and its Broker serves only "
                "the parent process; open that Broker with shared=True or with a listener"
            )
        self._connect(self._child_bootstrap)

    def _connect(self, bootstrap: Bootstrap) -> str:
        opened = self._opened.own()
        with ExitStack() as resources:
            address, broker = borrow(bootstrap)
            resources.callback(give_back, broker)
            opened.clients = self._open(address, resources)
            opened.resources = resources.pop_all()
        return address


def _for_children(bootstrap: Bootstrap, address: str) -> Bootstrap | None:
    """How a child reaches the cluster that this process has reached at `address`, if it can."""
    if isinstance(bootstrap, str) and bootstrap.startswith(EMBEDDED):
        return resolve_bootstrap(bootstrap)
    if not address.startswith(_IN_PROCESS):
        return address
    broker = bootstrap if isinstance(bootstrap, Broker) else serving(address)
    if broker is None or not broker._shared:
        return None
    # A borrowed broker closes with its last borrower, while the user's own has properties.
    return EMBEDDED + broker._directory if broker._lent else broker
