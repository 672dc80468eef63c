"""`CallbackLoop`: runs async callbacks for a caller that has no event loop."""

import os
import threading
import weakref
from collections.abc import Awaitable, Callable
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from ._callbacks import complete, is_pending, refuse_generator

if TYPE_CHECKING:
    import asyncio


class CallbackLoop:
    """An event loop on its own thread, from the first awaitable until this object is collected.

    It is not the application's loop, which may be blocked in a call that waits for the callback.
    All calls share it, so callbacks can keep connections open. Callers make one call at a time.
    """

    def __init__(self) -> None:
        self._thread: threading.Thread | None = None
        self._loop: asyncio.AbstractEventLoop

    def for_value(self, callback: Callable[..., Any], name: str) -> Callable[..., Any]:
        """Wraps a callback whose result is used."""
        refuse_generator(callback, name)
        return lambda *args: self.resolve(callback(*args))

    def for_effect(self, callback: Callable[..., Any], name: str) -> Callable[..., None]:
        """Wraps a callback whose result is discarded."""
        refuse_generator(callback, name)

        def call(*args: Any) -> None:
            if is_pending(result := callback(*args)):
                self.resolve(complete(result, name))

        return call

    def resolve(self, result: Any) -> Any:
        """Blocks until an awaitable is done, and returns its value. Other values pass through."""
        if not isinstance(result, Awaitable):
            return result
        import asyncio

        if self._thread is None or not self._thread.is_alive():  # as after a fork
            self._start()
        value, error = asyncio.run_coroutine_threadsafe(_outcome(result), self._loop).result()
        if error is not None:
            raise error
        return value

    def is_current(self) -> bool:
        return threading.current_thread() is self._thread

    def _start(self) -> None:
        import asyncio

        started: SimpleQueue[tuple[asyncio.AbstractEventLoop, asyncio.Event] | Exception]
        started = SimpleQueue()

        async def serve() -> None:
            started.put((asyncio.get_running_loop(), stop := asyncio.Event()))
            await stop.wait()

        def run() -> None:
            try:
                asyncio.run(serve())
            except Exception as e:
                started.put(e)

        thread = threading.Thread(target=run, name="wellhead-callbacks", daemon=True)
        thread.start()
        if isinstance(result := started.get(), Exception):
            raise result
        self._thread, self._loop = thread, result[0]
        # At exit, applications still run their callbacks while they stop.
        weakref.finalize(self, _stop, *result, os.getpid()).atexit = False


async def _outcome(work: Awaitable[Any]) -> tuple[Any, BaseException | None]:
    """Returns any exception, because SystemExit in a task would end the loop."""
    try:
        return await work, None
    except BaseException as e:
        return None, e


def _stop(loop: "asyncio.AbstractEventLoop", stop: "asyncio.Event", pid: int) -> None:
    if pid == os.getpid() and not loop.is_closed():
        loop.call_soon_threadsafe(stop.set)
