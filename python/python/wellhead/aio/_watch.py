"""How coroutines wait for the engine: it tells through a descriptor, which event loops watch.

Owns: which loops watch, and who waits in them. A loop watches only while somebody there waits for something. Nothing here knows records, and the time is the
loop's own (`loop.time()`), which tests may set. One client may serve several loops in several threads: each loop is touched from its own thread alone.
"""

import asyncio
import inspect
import logging
import threading
from threading import get_ident
from typing import Any, Callable, Dict, Optional, Set

from .._callbacks import complete, is_pending

Loop = asyncio.AbstractEventLoop

#: Seconds after which an event loop gets its turn, however much is at hand.
TURN_S = 0.005
#: Seconds after which a consumer that waits looks for what the descriptor does not tell: statistics that are due, lines of the log.
LOOK_S = 1.0
#: How long closing a client waits for its async callbacks.
CALLBACKS_JOIN_S = 30.0


class Here:
    """Those who wait in one event loop. Used as a context: inside it no news is missed."""

    def __init__(self, loop: Loop, watch: "Watch") -> None:
        self.loop, self.thread = loop, get_ident()
        #: For work that only one at a time can do; the others need not even be woken.
        self.turn = asyncio.Lock()
        self._watch = watch
        self.reasons = 0
        #: In the order in which they came: who waits longest is woken first.
        self._waiting: "Dict[asyncio.Future[None], None]" = {}

    def runs(self) -> bool:
        """Whether the caller is in this loop."""
        return get_ident() == self.thread and self.loop.is_running()

    def __enter__(self) -> "Here":
        if self.reasons == 0:
            self._watch.begin(self)
        self.reasons += 1
        return self

    def __exit__(self, *_: Any) -> None:
        self.reasons -= 1
        if self.reasons == 0 and not self.loop.is_closed():
            # Not at once: who is woken now most often goes on to wait for the next thing.
            self.loop.call_soon(self._leave)

    def _leave(self) -> None:
        if self.reasons == 0:
            self._watch.end(self)

    async def news(self, timeout: Optional[float] = None) -> None:
        """Waits until there is something to look at, or the time is over."""
        waiter: "asyncio.Future[None]" = self.loop.create_future()
        timer = None if timeout is None else self.loop.call_later(max(timeout, 0), _settle, waiter)
        self._waiting[waiter] = None
        try:
            await waiter
        finally:
            self._waiting.pop(waiter, None)
            if timer is not None:
                timer.cancel()

    def wake(self) -> None:
        for waiter in self._waiting:
            _settle(waiter)


class Watch:
    """A descriptor, and the event loops that watch it. A loop that finds it readable calls `serve`, or wakes those who wait in it."""

    def __init__(self, fd: int, serve: Optional[Callable[[], Any]] = None) -> None:
        self._fd, self._serve = fd, serve
        self._here: Dict[Loop, Here] = {}

    def here(self) -> Here:
        """The running loop's place. It lasts as long as somebody is in it, so it is not kept across an `await`."""
        loop = asyncio.get_running_loop()
        return self._here.get(loop) or Here(loop, self)

    def begin(self, here: Here) -> None:
        if self._here.get(here.loop) is not here:
            for ended in [loop for loop in list(self._here) if loop.is_closed()]:
                self._here.pop(ended, None)
            self._here[here.loop] = here
            here.loop.add_reader(self._fd, self._serve or here.wake)

    def end(self, here: Here) -> None:
        if self._here.get(here.loop) is here:
            del self._here[here.loop]
            here.loop.remove_reader(self._fd)

    def wake_all(self) -> None:
        """Wakes those who wait, in every loop."""
        for loop, here in list(self._here.items()):
            if here.runs():
                here.wake()
            elif not in_loop(loop, here.wake):
                self._here.pop(loop, None)  # it has ended, and with it those who waited


class Turns:
    """Tells when an event loop must get its turn by `asyncio.sleep(0)`: others live in it, too."""

    def __init__(self) -> None:
        self._last = 0.0

    def due(self, loop: Loop) -> bool:
        now = loop.time()
        if 0 <= now - self._last < TURN_S:
            return False
        self._last = now  # it is enough when one of those who ask gives way
        return True


def _settle(waiter: "asyncio.Future[None]") -> None:
    if not waiter.done():
        waiter.set_result(None)


def in_loop(loop: Loop, call: Callable[..., Any], *args: Any) -> bool:
    """Has a loop of another thread call it. False: that loop has ended."""
    try:
        loop.call_soon_threadsafe(call, *args)
    except RuntimeError:
        return False
    return True


class CallbackTasks:
    """The tasks of a client's async callbacks. Their exceptions go to the loop's handler."""

    def __init__(self) -> None:
        self._tasks: Set["asyncio.Task[None]"] = set()

    def wrap(self, callback: Any, name: str = "the callback") -> Any:
        return None if callback is None else lambda *args: self.spawn(callback(*args), name)

    def spawn(self, result: Any, name: str) -> None:
        """Runs what a callback has returned, if that is unfinished work."""
        if result is not None and (is_pending(result) or inspect.isawaitable(result)):
            task = asyncio.ensure_future(complete(result, name))
            self._tasks.add(task)
            task.add_done_callback(self._finished)

    async def join(self) -> None:
        """Waits for the tasks of this loop, which `asyncio.run()` would cancel on its return."""
        if asyncio.current_task() in self._tasks:
            return  # Callbacks that close their client would wait for each other.
        tasks = [t for t in list(self._tasks) if t.get_loop() is asyncio.get_running_loop()]
        if tasks and (pending := (await asyncio.wait(tasks, timeout=CALLBACKS_JOIN_S))[1]):
            text = "%d async callbacks are still running %g s after their client was closed"
            logging.getLogger("wellhead").warning(text, len(pending), CALLBACKS_JOIN_S)

    def _finished(self, task: "asyncio.Task[None]") -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            complain(task.get_loop(), error)


awaited = CallbackTasks().wrap


def complain(loop: Loop, error: BaseException) -> None:
    """An exception of a callback concerns nobody who waits for something else: it goes where asyncio's own callbacks say theirs."""
    loop.call_exception_handler({"message": "exception in a wellhead client callback", "exception": error})


async def in_thread(call: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Runs a blocking question on a thread of its own.

    Not on the loop's executor: asyncio.run() joins those threads, so that Ctrl-C would wait for an answer that may never come.
    """
    loop = asyncio.get_running_loop()
    future: "asyncio.Future[Any]" = loop.create_future()

    def settle(error: Optional[BaseException], value: Any) -> None:
        if future.done():
            return  # cancelled meanwhile
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(value)

    def work() -> None:
        error: Optional[BaseException] = None
        value: Any = None
        try:
            value = call(*args, **kwargs)
        except BaseException as e:  # noqa: B902 - it belongs to whoever awaits
            error = e
        in_loop(loop, settle, error, value)

    threading.Thread(target=work, name="wellhead-aio", daemon=True).start()
    return await future
