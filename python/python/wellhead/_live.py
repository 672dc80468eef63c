"""The clients and brokers that live, so that the end of the program can end them in order."""

import os
import sys
import threading
import time
import weakref
from typing import Any, List, Optional, Set

from . import _wellhead


class _Clients(weakref.WeakSet):  # type: ignore[type-arg]
    """Those of this process."""

    def add(self, item: Any) -> None:
        _watch_the_end()
        super().add(item)


producers = _Clients()
consumers = _Clients()
share_consumers = _Clients()
admins = _Clients()
brokers = _Clients()
#: Programs of streams that run. They are held: one that was started goes on, whoever forgets it.
apps: Set[Any] = set()

#: Seconds that all producers together get at the end of the program for what was not flushed.
EXIT_FLUSH_S = 5.0
#: Seconds that the threads which wait for answers of the cluster get to see that it is over.
EXIT_THREADS_S = 0.5

#: What a parent of this process had. It is kept, since its end would wait for threads that are not here.
_inherited: List[Any] = []
_watched: Optional[int] = None


def _watch_the_end() -> None:
    """Has a worker of `multiprocessing` call `end`: a forked one drops its `atexit` handlers."""
    global _watched
    if _watched == os.getpid():
        return
    _watched = os.getpid()
    processes = sys.modules.get("multiprocessing.process")
    if processes is not None and processes.parent_process() is not None:
        from multiprocessing import util

        # A priority below 0 is after the worker's own children have ended, which may still use what is here.
        util.Finalize(None, end, exitpriority=-1)


def forked() -> None:
    """In a child of a fork: nothing that lives is its own."""
    global producers, consumers, share_consumers, admins, brokers, apps
    _inherited.append((producers, consumers, share_consumers, admins, brokers, apps))
    share_consumers = _Clients()
    producers, consumers, admins, brokers, apps = _Clients(), _Clients(), _Clients(), _Clients(), set()


def _children_first() -> None:
    """Child processes that Python waits for at its end may use a broker that is here."""
    processes = sys.modules.get("multiprocessing")
    if processes is not None and len(brokers) > 0:
        for child in processes.active_children():
            if not child.daemon:
                child.join()


def _failed() -> bool:
    """An exception that nobody caught ends the program. A session goes on after one."""
    return isinstance(getattr(sys, "last_exc", None), Exception) and not hasattr(sys, "ps1")


def end() -> None:
    """Ends everything. Called before the interpreter is taken apart; a second call finds nothing."""
    try:
        _children_first()
    except BaseException:  # Ctrl-C: who waits no longer wants the rest as well
        pass
    # From here on a thread that still polls is not told that its client is closed: nobody closed it.
    _wellhead._leaving()
    # First, while Python is whole: a program calls functions of Python, and reads and writes what the others close.
    until = time.monotonic() + EXIT_FLUSH_S
    for app in list(apps):
        try:
            app.stop(max(until - time.monotonic(), 0.1))
        except BaseException:
            pass
    lost = 0
    try:
        lost = _wellhead._end_clients(list(producers), list(consumers), EXIT_FLUSH_S, _failed())
    except BaseException:  # the exit goes on, whatever the clients say
        pass
    if lost:
        print(f"wellhead: {lost} records were not delivered before the program exited; call flush()", file=sys.stderr)
    until = time.monotonic() + EXIT_FLUSH_S
    for consumer in list(share_consumers):
        try:
            consumer._native.close(max(until - time.monotonic(), 0))
        except BaseException:  # failed acknowledgements are logged
            pass
    for closed in list(admins) + list(brokers):
        try:
            closed.close()
        except BaseException:
            pass
    # Who still waits in the engine gives up now; what is asked of the cluster in the background would else meet a half-ended interpreter.
    try:
        _wellhead._ending()
    except BaseException:
        pass
    until = time.monotonic() + EXIT_THREADS_S
    for t in threading.enumerate():
        if t.name in ("wellhead-admin", "wellhead-aio"):
            t.join(max(until - time.monotonic(), 0))
