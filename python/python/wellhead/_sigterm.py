"""Graceful shutdown of main loops on SIGTERM.

The handler only sets a flag, which each loop checks between units of work. It is installed while
a loop runs on the main thread, and only in place of the default action: an application with its
own handler decides for itself. A second SIGTERM terminates the process.
"""

import os
import signal
import sys
import threading
from typing import Self

#: How long the body of a `for` loop may run after SIGTERM. Without a limit, an iterator that is
#: kept but never advanced would make the process ignore the signal.
ITERATION_GRACE_S = 30.0
_POLL_INTERVAL_S = 0.05

#: The running loops of all threads, oldest first.
_active: list["Sigterm"] = []
_forking = threading.local()


class Sigterm:
    """A context manager around a main loop, which drains once `received` is true."""

    def __init__(self) -> None:
        self.received = False
        self._on_main_thread = _on_main_thread()
        self._drained = False

    def __enter__(self) -> Self:
        _active.append(self)
        if any(loop.received for loop in _active):
            self._notify()
        elif self._on_main_thread and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            signal.signal(signal.SIGTERM, _handle)
        return self

    def __exit__(self, *exception: object) -> None:
        if self in _active:
            _active.remove(self)
        if _on_main_thread() and not _main_loops():
            _uninstall()

    def exit_if_received(self) -> None:
        """For a bounded call, whose caller would take a return for completion."""
        if self.received:
            raise SystemExit(128 + signal.SIGTERM)

    def _notify(self) -> None:
        self.received = True


class IteratorSigterm(Sigterm):
    """For an endless iterator, which raises SystemExit between two items.

    `task` is the asyncio task that iterates, if any.
    """

    def __init__(self, task: object = None) -> None:
        super().__init__()
        self._caller = task or threading.current_thread()
        self._deadline: threading.Timer | None = None

    def __exit__(self, *exception: object) -> None:
        super().__exit__()
        if self._deadline is not None:
            self._deadline.cancel()
            if not self._drained and not _main_loops():
                _terminate()  # The body left the loop, so nothing else would act on the signal.

    def exit(self) -> None:
        """Raises SystemExit, unless that would interrupt the work of an enclosing loop."""
        if self._on_main_thread and _main_loops()[:1] == [self]:
            self._drained = True
            raise SystemExit(0)

    async def exit_async(self) -> None:
        """Like `exit`, but first waits for the loops of other tasks, which SystemExit cancels."""
        import asyncio

        own = [loop for loop in _main_loops() if getattr(loop, "_caller", None) is self._caller]
        if own[:1] == [self] and self._deadline is not None:
            self._drained = True
            self._deadline.cancel()
            while not self._is_first_of_drained():  # noqa: ASYNC110 - the others only set a flag
                await asyncio.sleep(_POLL_INTERVAL_S)
            # Raised outside any task, it makes asyncio.run() cancel all of them and await their
            # cleanup. From a task, it would be raised again during that cleanup.
            asyncio.get_running_loop().call_soon(sys.exit, 0)
            await asyncio.Event().wait()

    def _is_first_of_drained(self) -> bool:
        loops = _main_loops()
        return loops[0] is self and all(loop._drained for loop in loops)

    def _notify(self) -> None:
        if self._on_main_thread and not self.received:
            self.received = True
            self._deadline = threading.Timer(ITERATION_GRACE_S, _terminate)
            self._deadline.daemon = True
            self._deadline.start()


def _on_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _main_loops() -> list[Sigterm]:
    return [loop for loop in list(_active) if loop._on_main_thread]


def _handle(_number: int, _frame: object) -> None:
    if signal.getsignal(signal.SIGTERM) is _handle:
        _uninstall()
        if not _main_loops():  # Another thread finalized the last iterator.
            _terminate()
    for loop in list(_active):
        loop._notify()


def _uninstall() -> None:
    if signal.getsignal(signal.SIGTERM) is _handle:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _terminate() -> None:
    os.kill(os.getpid(), signal.SIGTERM)


def _before_fork() -> None:
    # Python discards a signal that reaches the child before `_after_fork_in_child`.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])


def _after_fork() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _after_fork_in_child() -> None:
    """The child runs none of the loops, and `multiprocessing` relies on SIGTERM to end it."""
    _active.clear()
    _uninstall()
    _after_fork()


os.register_at_fork(
    before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork_in_child
)
