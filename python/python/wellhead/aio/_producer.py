"""`AsyncProducer`. Owns: the futures of records, each settled in the event loop that asked for it, whoever serves its report. How many are under way the
engine knows alone."""

import asyncio
import logging
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from threading import get_ident
from typing import Any, AsyncIterator, Callable, Iterator, Mapping, Optional, Self, Type, TypeVar

from .._callbacks import refuse_generator
from .._clients import Producer
from .._conf import Conf
from .._live import EXIT_FLUSH_S
from .._transaction import STEP_MAX_S, Deadline, Step, rewinding, timed_out
from .._wellhead import KafkaError, KafkaException, Message
from ..admin._metadata import ClusterMetadata
from ._consumer import AsyncConsumer
from ._watch import CallbackTasks, Here, Turns, Watch, complain, in_loop, in_thread

T = TypeVar("T")


class _Border(Producer):
    """The producer of the border, with callbacks that may be coroutine functions."""

    def _adapt_callbacks(self, conf: Conf) -> dict[str, Any]:
        self.tasks = CallbackTasks()
        return {name: self.tasks.wrap(callback, name) for name, callback in conf.callbacks.items()}


class AsyncProducer:
    """A producer for asyncio.

    `await producer.send(topic, value)` returns the delivered message. `await producer.produce(...)`
    only queues the record and returns a future, so that many records can be in flight. Event loops
    in different threads may share a producer.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._producer = _Border(*args, **kwargs)
        self._reports = Watch(self._producer._event_fd(), self._serve)
        self._turns = Turns()
        #: One entry for each `produce()` that is waiting for queue space.
        self._blocked: list[None] = []
        self._transactional = self._producer._transaction_timeout() > 0
        #: Futures need every report, so delivery.report.only.error applies only to `on_delivery`.
        self._only_errors = self._producer._report_successes()

    def produce_nowait(
        self,
        topic: str,
        value: Any = None,
        key: Any = None,
        partition: int = -1,
        timestamp: int = 0,
        headers: Any = None,
        on_delivery: Optional[Callable[..., Any]] = None,
    ) -> "asyncio.Future[Message]":
        """Queues a record, or raises BufferError if the queue is full.

        The returned future resolves to the delivered message or raises KafkaException.
        """
        return self._send(self._reports.here(), topic, value, key, partition, timestamp, headers, on_delivery)

    async def produce(
        self,
        topic: str,
        value: Any = None,
        key: Any = None,
        partition: int = -1,
        timestamp: int = 0,
        headers: Any = None,
        on_delivery: Optional[Callable[..., Any]] = None,
    ) -> "asyncio.Future[Message]":
        """Queues a record, waiting if the queue is full, and returns a future for its delivery."""
        here = self._reports.here()
        if not here.turn.locked():
            try:
                future = self._send(here, topic, value, key, partition, timestamp, headers, on_delivery)
            except BufferError:
                pass
            else:
                if self._turns.due(here.loop):
                    await asyncio.sleep(0)  # behind the record: before it, others would overtake
                return future
        # One tries, and the others wait behind it: of thousands that all tried at each report most would fail.
        with here, self._count_blocked():
            async with here.turn:
                while True:
                    try:
                        return self._send(here, topic, value, key, partition, timestamp, headers, on_delivery)
                    except BufferError:
                        await here.news()

    @contextmanager
    def _count_blocked(self) -> Iterator[None]:
        self._blocked.append(None)  # Unlike `+=`, this is atomic across threads.
        try:
            yield
        finally:
            self._blocked.pop()

    def _send(
        self, here: Here, topic: str, value: Any, key: Any, partition: int, timestamp: int, headers: Any, on_delivery: Optional[Callable[..., Any]]
    ) -> "asyncio.Future[Message]":
        if on_delivery is not None:
            refuse_generator(on_delivery, "on_delivery")
        future: "asyncio.Future[Message]" = here.loop.create_future()
        # No closure that posts itself on: it would be a cycle for each record.
        delivered = partial(self._delivered, here, future, on_delivery)
        self._producer.produce(topic, value, key, partition, on_delivery=delivered, timestamp=timestamp, headers=headers)
        if here.reasons > 0:
            here.reasons += 1
        else:
            here.__enter__()
        return future

    def _delivered(
        self,
        here: Here,
        future: "asyncio.Future[Message]",
        on_delivery: Optional[Callable[..., Any]],
        error: Optional[KafkaError],
        message: Message,
    ) -> None:
        """A record's report. Settles its future in the loop that sent it."""
        if get_ident() == here.thread and here.loop.is_running():
            if not future.done():
                if error is None:
                    future.set_result(message)
                else:
                    future.set_exception(KafkaException(error))
                    if self._transactional:
                        future.exception()  # The commit reports it, so asyncio need not log it.
            if here.reasons > 1:
                here.reasons -= 1
            else:
                here.__exit__()
        elif in_loop(here.loop, self._delivered, here, future, on_delivery, error, message):
            return
        # Else its loop has ended, and the callback is all that is left.
        if on_delivery is not None and (error is not None or not self._only_errors):
            try:
                self._producer.tasks.spawn(on_delivery(error, message), "on_delivery")
            except Exception as e:  # noqa: B902 - it concerns this record alone
                complain(here.loop, e)

    async def send(self, topic: str, value: Any = None, key: Any = None, **kwargs: Any) -> Message:
        """Queues a record and waits until it is delivered."""
        return await (await self.produce(topic, value, key, **kwargs))

    async def flush(self, timeout: float = -1) -> int:
        """Waits until the records queued before this call are delivered or have failed.

        Returns the number of records still pending.
        """
        loop = asyncio.get_running_loop()
        end = loop.time() + timeout if timeout > 0 else None
        begun, left = None, 0
        with self._reports.here() as here:
            while True:
                begun, left = self._run(lambda: self._producer._flush_now(begun), (begun, 1))
                if left == 0:
                    return 0
                if timeout == 0 or (end is not None and loop.time() >= end):
                    return len(self._producer)
                await here.news(None if end is None else end - loop.time())
                if self._producer._closed():
                    return 0

    async def poll(self, timeout: float = 0) -> int:
        """Handles delivery reports and returns their number. The event loop does this for you."""
        with self._reports.here() as here:
            served = self._serve()
            if served == 0 and timeout != 0 and (before := len(self._producer)) > 0:
                await here.news(None if timeout < 0 else timeout)
                served = max(before - len(self._producer), 0)
        return served

    async def purge(self, in_queue: bool = True, in_flight: bool = True, blocking: bool = True) -> None:
        self._producer.purge(in_queue, in_flight, blocking)

    async def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        found: ClusterMetadata = await in_thread(self._producer.list_topics, topic, timeout)
        return found

    async def cluster_id(self, timeout: float = -1) -> str:
        return str(await in_thread(self._producer.cluster_id, timeout))

    async def set_sasl_credentials(self, username: str, password: str) -> None:
        self._producer.set_sasl_credentials(username, password)

    @asynccontextmanager
    async def transaction(
        self, timeout: float = -1, *, rewind: AsyncConsumer | None = None
    ) -> AsyncIterator[Self]:
        """`Producer.transaction()` for `async with`. Cancelling the block aborts it.

        A producer has one transaction at a time, so tasks that share it need an `asyncio.Lock`.
        """
        with rewinding(None if rewind is None else rewind._consumer):
            await self.init_transactions(timeout)
            await self._wait_for(self._check_no_blocked_records, Deadline(timeout))
            await self.begin_transaction()
            committing = False
            try:
                yield self
                committing = True
                await self.commit_transaction(timeout)
            except BaseException as e:
                if self._producer._exit_block(committing and timed_out(e)):
                    with suppress(KafkaException):
                        await self.abort_transaction(EXIT_FLUSH_S)
                raise

    async def init_transactions(self, timeout: float = -1) -> None:
        deadline = self._producer._init_deadline(timeout)
        await self._wait_for(self._producer._init_transactions, deadline)

    async def begin_transaction(self) -> None:
        self._producer.begin_transaction()

    async def send_offsets_to_transaction(
        self, positions: Any, group_metadata: Any, timeout: float = -1
    ) -> None:
        step = partial(self._producer._send_offsets, list(positions), group_metadata)
        await self._wait_for(step, Deadline(timeout))

    async def commit_transaction(self, timeout: float = -1) -> None:
        deadline = Deadline(timeout)
        if self._transactional:
            await self._wait_for(self._check_no_blocked_records, deadline)
            await self.flush(deadline.timeout())
        await self._wait_for(self._producer._commit_transaction, deadline)

    async def abort_transaction(self, timeout: float = -1) -> None:
        deadline = Deadline(timeout)
        await self._wait_for(self._producer._abort_transaction, deadline)
        await self.flush(0)
        await self._wait_for(self._check_no_blocked_records, deadline)

    def _check_no_blocked_records(self, _timeout: float) -> None:
        """A `produce()` that is waiting for queue space must not slip into the next transaction."""
        if self._blocked:
            text = "produce() calls are still waiting for queue space; repeat this call"
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT, text, retriable=True))

    async def _wait_for(self, step: Step, deadline: Deadline) -> None:
        # Polls with backoff. A helper thread could outlive a cancelled await, and then commit or
        # abort the next transaction.
        delay = 0.0005
        while not deadline.attempt(step, 0):
            self._serve()
            await asyncio.sleep(delay)
            delay = min(delay * 1.1, STEP_MAX_S)

    async def close(self, timeout: float = -1) -> None:
        """Flushes and closes the producer, and waits for its async callbacks.

        Records that are not delivered within `timeout` seconds (negative: message.timeout.ms) fail.
        """
        if self._producer._closed():
            return
        if await self.flush(timeout) > 0:
            self._producer.purge()
            await self.flush(1)  # the reports of this
        while not self._producer._closed():  # a callback that raises interrupts it
            self._run(lambda: self._producer.close(0), True)
        await self._producer.tasks.join()

    def __len__(self) -> int:
        return len(self._producer)

    def __bool__(self) -> bool:
        return True

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any) -> None:
        if exc_type is not None:
            # Who leaves by an exception, a time-out perhaps, does not want to wait for a cluster that takes nothing.
            before = len(self._producer)
            while 0 < (left := await self.flush(EXIT_FLUSH_S)) < before:
                before = left
            if left > 0:
                text = "the with block raised %s, and %d records were not delivered: no delivery completed for %s s"
                logging.getLogger("wellhead").warning(text, exc_type.__name__, left, EXIT_FLUSH_S)
                await self.close(0)
        await self.close()

    def _serve(self) -> int:
        """Runs the callbacks that are due."""
        return 0 if self._producer._closed() else self._run(lambda: self._producer.poll(0), 0)

    def _run(self, call: Callable[[], T], otherwise: T) -> T:
        """Has the border run callbacks, and wakes those who wait for room or for the end."""
        if self._producer._closed():
            return call()  # it says so
        try:
            return call()
        except Exception as e:  # noqa: B902 - of `error_cb`, `stats_cb` or a handler of the log
            loop = asyncio.get_running_loop()
            complain(loop, e)
            loop.call_soon(self._serve)  # what is behind it
            return otherwise
        finally:
            self._reports.wake_all()


class AIOProducer(AsyncProducer):
    """confluent-kafka's name for AsyncProducer. The worker and buffer arguments are ignored."""

    def __init__(
        self, producer_conf: Mapping[str, Any], max_workers: int = 4, executor: Any = None, batch_size: int = 1000, buffer_timeout: float = 1.0
    ) -> None:
        super().__init__(producer_conf)
