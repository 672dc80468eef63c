"""Lets Ctrl-C stop a native call that does not check for signals.

Python runs signal handlers only on the main thread, which that call blocks. So another thread
learns of the signal from the wakeup descriptor, and cancels the work.
"""

import os
import signal
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from ._wellhead import _Cancellation

T = TypeVar("T")


def interruptibly(work: Callable[[], T], cancellation: _Cancellation) -> T:
    """Calls `work`. A program with its own SIGINT handler decides for itself what stops."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        return work()
    watcher = _Watcher(cancellation)
    try:
        return watcher.call(work)
    except BaseException as e:
        if watcher.is_interrupted or isinstance(e, KeyboardInterrupt):
            cancellation.cancel()
            raise KeyboardInterrupt from None
        raise


class _Watcher:
    def __init__(self, cancellation: _Cancellation) -> None:
        self._cancellation = cancellation
        self._previous_fd = -1
        self.is_interrupted = False

    def call(self, work: Callable[[], T]) -> T:
        reader, writer = socket.socketpair()
        thread = threading.Thread(
            target=self._watch, args=(reader,), name="wellhead-interrupt", daemon=True
        )
        with writer:
            reader.setblocking(True)
            writer.setblocking(False)
            thread.start()
            try:
                self._previous_fd = signal.set_wakeup_fd(writer.fileno())
                return work()
            finally:
                signal.set_wakeup_fd(self._previous_fd)
                writer.shutdown(socket.SHUT_WR)
                thread.join()

    def _watch(self, reader: socket.socket) -> None:
        with reader:
            while numbers := reader.recv(64):
                if signal.SIGINT in numbers:
                    self.is_interrupted = True
                    self._cancellation.cancel()
                # An event loop may wait for these signals too.
                with suppress(OSError):
                    os.write(self._previous_fd, numbers)
