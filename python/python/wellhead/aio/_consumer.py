"""`AsyncConsumer`. Owns: the order in which coroutines get what the engine's border has. Every record stays there until it is returned: nothing is held
across an `await`, so that a call which is cancelled loses none, and one of a partition that went elsewhere meanwhile is given to nobody here."""

import asyncio
import inspect
from functools import partial
from typing import (
    Any,
    AsyncIterator,
    Callable,
    Iterable,
    List,
    Literal,
    Mapping,
    Optional,
    Self,
    Sequence,
    Tuple,
    Type,
    TypeVar,
    overload,
)

from .._callbacks import complete, is_pending, refuse_generator
from .._clients import Consumer, ConsumerGroupMetadata
from .._conf import Conf
from .._sigterm import IteratorSigterm
from .._wellhead import Batch, Message, TopicPartition
from ..admin._metadata import ClusterMetadata
from ._watch import LOOK_S, CallbackTasks, Turns, Watch, in_thread

T = TypeVar("T")

#: Seconds that close() gives the last commit and the goodbye to the group.
_CLOSE_S = 30.0


class _Border(Consumer):
    """The consumer of the border, with callbacks that may be coroutine functions."""

    def _adapt_callbacks(self, conf: Conf) -> dict[str, Any]:
        self.tasks = CallbackTasks()
        return {name: self.tasks.wrap(callback, name) for name, callback in conf.callbacks.items()}


class AsyncConsumer:
    """A consumer for asyncio.

    Use `await consumer.poll()`, `await consumer.consume(n)`, `async for message in consumer` or
    `async for batch in consumer.batches()`. Callbacks may be coroutine functions. A rebalance waits
    for its callbacks to finish.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._consumer = _Border(*args, **kwargs)
        self._arrived = Watch(self._consumer._event_fd())
        self._turns = Turns()
        #: How many records poll() may still return before it looks whether the loop must get its turn.
        self._unasked = 0
        # A coroutine callback that answers a rebalance. Until it has, the border gives out nothing.
        self._answering: "Optional[asyncio.Task[None]]" = None
        self._closing: "Optional[asyncio.Task[None]]" = None

    # Reading

    async def poll(self, timeout: float = -1) -> Optional[Message]:
        """Returns the next message, or None after `timeout` seconds (negative: no timeout).

        Check the message's `error()` before using it.
        """
        # The clock is not asked for each record.
        if self._unasked > 0 and (message := self._consumer.poll(0)) is not None:
            self._unasked -= 1
            return message
        self._unasked = 15
        return await self._until(lambda over: self._consumer.poll(0), timeout)

    async def consume(self, num_messages: int = 1, timeout: float = -1) -> List[Message]:
        """Returns `num_messages` messages, or fewer after `timeout` seconds."""
        return await self._until(lambda over: self._consumer._consume_now(num_messages, over), timeout) or []

    def __aiter__(self) -> AsyncIterator[Message]:
        return self._messages()

    async def _messages(self) -> AsyncIterator[Message]:
        """Every message until the consumer is closed. An error that passes by itself goes to `error_cb`, or to the log; others are raised."""
        loop, turns, following = asyncio.get_running_loop(), self._turns, self._consumer._next_now
        with IteratorSigterm(asyncio.current_task()) as sigterm:
            while True:
                if turns.due(loop):
                    await asyncio.sleep(0)
                if sigterm.received:
                    await sigterm.exit_async()
                message = following()
                if message is None:
                    message = await self._until(lambda over: following(), LOOK_S)
                if message is not None:
                    yield message
                elif self._is_exhausted():
                    return

    async def batches(self, max_rows: int = 32768, timeout: Optional[float] = None, linger: float = 0.1) -> AsyncIterator[Batch]:
        """Yields Arrow batches. See Consumer.batches()."""
        if max_rows < 1:
            raise ValueError("max_rows must be at least 1")
        has_records, take = self._consumer._some_now, partial(self._consumer._batch_now, max_rows)
        if timeout is not None and timeout >= 0:
            while await self._until(lambda over: has_records(), timeout):
                if (batch := await self._until(take, linger)) is not None:
                    yield batch
            return
        with IteratorSigterm(asyncio.current_task()) as sigterm:
            while True:
                # This also marks the last batch as processed.
                ready = await self._until(lambda over: has_records(), LOOK_S)
                if sigterm.received:
                    await sigterm.exit_async()
                if ready and (batch := await self._until(take, linger)) is not None:
                    yield batch
                elif self._is_exhausted():
                    return

    def _is_exhausted(self) -> bool:
        """Whether no record can come: the consumer is closed, or this is its rebalance callback."""
        return self._consumer._closed() or self._answering is asyncio.current_task()

    async def _until(self, look: Callable[[bool], Optional[T]], timeout: float) -> Optional[T]:
        """What `look` finds. It is told when the time is over, and takes what is there then. None: nothing, or the consumer was closed meanwhile."""
        loop = asyncio.get_running_loop()
        end = loop.time() + timeout if timeout > 0 else None
        over, asked = timeout == 0, False
        while True:
            if self._turns.due(loop):
                await asyncio.sleep(0)
            if asked and self._consumer._closed():
                return None
            found, asked = look(over), True
            if found is not None or self._consumer._closed():
                return found
            if self._answering is not None:
                if self._answering is asyncio.current_task():
                    return None  # it asks itself
                await self._answered()
            elif over:
                return None
            else:
                with self._arrived.here() as here:
                    await here.news(LOOK_S if end is None else min(end - loop.time(), LOOK_S))
                over = end is not None and loop.time() >= end

    # The group

    async def subscribe(
        self,
        topics: Sequence[str],
        on_assign: Optional[Callable[..., Any]] = None,
        on_revoke: Optional[Callable[..., Any]] = None,
        on_lost: Optional[Callable[..., Any]] = None,
    ) -> None:
        """Like Consumer.subscribe(). Callbacks receive this object, and may be coroutine functions,
        which are awaited while polling.
        """
        self._consumer.subscribe(topics, self._callback(on_assign, False), self._callback(on_revoke, True), self._callback(on_lost, True))

    def _callback(self, callback: Optional[Callable[..., Any]], revoke: bool) -> Optional[Callable[..., Any]]:
        if callback is None or not callable(callback):
            return callback  # the border says what is wrong
        refuse_generator(callback, "a rebalance callback")

        def called(_consumer: Any, partitions: List[TopicPartition]) -> None:
            said = callback(self, partitions)
            if is_pending(said) or inspect.isawaitable(said):
                self._consumer._defer()
                self._answering = asyncio.ensure_future(self._answer(said, revoke, partitions))

        return called

    async def _answer(self, said: Any, revoke: bool, partitions: List[TopicPartition]) -> None:
        try:
            await complete(said, "a rebalance callback")
        finally:
            self._consumer._answer(revoke, partitions)

    async def _answered(self) -> None:
        """Waits for the callback that answers a rebalance, and raises what it raised. Who is cancelled here does not end it."""
        task = self._answering
        if task is not None:
            try:
                await asyncio.shield(task)
            finally:
                if task.done() and self._answering is task:
                    self._answering = None

    async def unsubscribe(self) -> None:
        self._consumer.unsubscribe()

    async def assign(self, partitions: Iterable[TopicPartition]) -> None:
        self._consumer.assign(partitions)

    async def unassign(self) -> None:
        self._consumer.unassign()

    async def incremental_assign(self, partitions: Iterable[TopicPartition]) -> None:
        self._consumer.incremental_assign(partitions)

    async def incremental_unassign(self, partitions: Iterable[TopicPartition]) -> None:
        self._consumer.incremental_unassign(partitions)

    async def assignment(self) -> List[TopicPartition]:
        return self._consumer.assignment()

    async def subscription(self) -> List[str]:
        return self._consumer.subscription()

    async def consumer_group_metadata(self) -> Optional[ConsumerGroupMetadata]:
        return self._consumer.consumer_group_metadata()

    async def memberid(self) -> Optional[str]:
        return self._consumer.memberid()

    # Offsets

    @overload
    async def commit(
        self,
        message: Optional[Message] = None,
        offsets: Optional[Iterable[TopicPartition]] = None,
        *,
        asynchronous: Literal[False],
        timeout: float = -1,
    ) -> List[TopicPartition]: ...

    @overload
    async def commit(
        self,
        message: Optional[Message],
        offsets: Optional[Iterable[TopicPartition]],
        asynchronous: Literal[False],
        timeout: float = -1,
    ) -> List[TopicPartition]: ...

    @overload
    async def commit(
        self,
        message: Optional[Message] = None,
        offsets: Optional[Iterable[TopicPartition]] = None,
        asynchronous: bool = True,
        timeout: float = -1,
    ) -> Optional[List[TopicPartition]]: ...

    async def commit(
        self,
        message: Optional[Message] = None,
        offsets: Optional[Iterable[TopicPartition]] = None,
        asynchronous: bool = True,
        timeout: float = -1,
    ) -> Optional[List[TopicPartition]]:
        if asynchronous:
            return self._consumer.commit(message, offsets, True)
        done: Optional[List[TopicPartition]] = await in_thread(self._consumer.commit, message, offsets, False, timeout)
        return done

    async def store_offsets(self, message: Optional[Message] = None, offsets: Optional[Iterable[TopicPartition]] = None) -> None:
        self._consumer.store_offsets(message, offsets)

    async def committed(self, partitions: Iterable[TopicPartition], timeout: float = -1) -> List[TopicPartition]:
        found: List[TopicPartition] = await in_thread(self._consumer.committed, partitions, timeout)
        return found

    async def position(self, partitions: Iterable[TopicPartition]) -> List[TopicPartition]:
        return self._consumer.position(partitions)

    async def seek(self, partition: TopicPartition, timeout: float = 30) -> None:
        await in_thread(self._consumer.seek, partition, timeout)

    async def pause(self, partitions: Iterable[TopicPartition]) -> None:
        self._consumer.pause(partitions)

    async def resume(self, partitions: Iterable[TopicPartition]) -> None:
        self._consumer.resume(partitions)

    async def get_watermark_offsets(self, partition: TopicPartition, timeout: float = -1, cached: bool = False) -> Tuple[int, int]:
        if cached:
            return self._consumer.get_watermark_offsets(partition, timeout, True)
        found: Tuple[int, int] = await in_thread(self._consumer.get_watermark_offsets, partition, timeout)
        return found

    async def offsets_for_times(self, partitions: Iterable[TopicPartition], timeout: float = -1) -> List[TopicPartition]:
        found: List[TopicPartition] = await in_thread(self._consumer.offsets_for_times, partitions, timeout)
        return found

    async def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        found: ClusterMetadata = await in_thread(self._consumer.list_topics, topic, timeout)
        return found

    async def cluster_id(self, timeout: float = -1) -> str:
        return str(await in_thread(self._consumer.cluster_id, timeout))

    async def set_sasl_credentials(self, username: str, password: str) -> None:
        self._consumer.set_sasl_credentials(username, password)

    async def close(self) -> None:
        """Commits offsets (with enable.auto.commit), leaves the group and closes the consumer.

        Iterators stop, and pending calls return no messages.
        """
        if self._closing is None:
            self._closing = asyncio.ensure_future(self._close())
        await asyncio.shield(self._closing)
        await self._consumer.tasks.join()

    async def _close(self) -> None:
        try:
            self._consumer._begin_close()
            await self._answered()
        finally:
            await in_thread(self._consumer._end, _CLOSE_S)
            self._consumer._last()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any) -> None:
        failed = exc_type is not None and issubclass(exc_type, Exception)
        if failed and not self._consumer._closed():
            self._consumer._work_failed()
        await self.close()


class AIOConsumer(AsyncConsumer):
    """confluent-kafka's name for AsyncConsumer. The worker arguments are ignored."""

    def __init__(self, consumer_conf: Mapping[str, Any], max_workers: int = 100, executor: Any = None) -> None:
        super().__init__(consumer_conf)

