"""`JobQueue`: a producer, a share group and a dead-letter topic behind one object."""

import math
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Self, TypeVar

from ._broker import EMBEDDED, Bootstrap
from ._clients import Producer
from ._conf import _text, resolve_paths
from ._green import call_blocking, is_green
from ._live import EXIT_FLUSH_S
from ._put import JobId as JobId
from ._put import JobValue, Put
from ._record_classes import iterates_over_fields
from ._reopen import Reopening
from ._serdes import at_once
from ._share import ShareConsumer
from ._sigterm import Sigterm
from ._wellhead import KafkaError, KafkaException, Message
from ._workers import JOB_TIMEOUT_S, TICK_S, ThreadExecutor, run_executors, seconds
from .admin import AdminClient, RedriveReport, SharePartitionOffset

#: Errors of an outage, and of a group that no worker has joined yet.
_UNAVAILABLE = (
    KafkaError._TIMED_OUT,
    KafkaError._TRANSPORT,
    KafkaError._RESOLVE,
    KafkaError._ALL_BROKERS_DOWN,
    KafkaError.GROUP_ID_NOT_FOUND,
)
T = TypeVar("T")

_DELAY_HEADER = "wellhead.share.delay.header"
_EXPIRY_CHECK_INTERVAL_S = 60
#: A greenlet polls for its reports, with a pause that doubles between these bounds.
_GREEN_PAUSE_S = (0.0005, 0.02)


class QueueClients:
    """A queue's clients in one process."""

    def __init__(self, config: Mapping[str, Any], address: str, resources: ExitStack) -> None:
        self.config = {**config, "bootstrap.servers": address}
        self.admin = resources.enter_context(AdminClient(self.config))
        # Each call waits for its jobs, so lingering would only delay it.
        self.producer = resources.enter_context(Producer({"linger.ms": 0, **self.config}))
        #: A call has given up on jobs that it had sent.
        self.has_abandoned_jobs = False
        resources.callback(self._drop_abandoned_jobs)

    def _drop_abandoned_jobs(self) -> None:
        if self.has_abandoned_jobs:
            self.producer.close(EXIT_FLUSH_S)


class _BaseJobQueue:
    """What the blocking and the asyncio queue share. They differ in `_call` and `_finish`."""

    _clients_type = QueueClients

    def __init__(
        self,
        name: str,
        bootstrap: Bootstrap,
        *,
        group: str | None = None,
        partitions: int = -1,
        max_attempts: int | None = None,
        retry_backoff: float | timedelta | None = None,
        lock_timeout: float | timedelta | None = None,
        group_config: Mapping[str, Any] | None = None,
        config: Mapping[str, Any] | None = None,
        timeout: float | timedelta | None = None,
    ) -> None:
        _refuse_path(bootstrap)
        self.name, self.group = name, group or name
        self._timeout_s = math.inf if timeout is None else _timeout_s(timeout)
        self._delay_header: str | None = None
        self._expiry_s = math.inf
        self._next_check = -math.inf
        self._is_created = False
        settings = {
            "share.delivery.count.limit": max_attempts,
            "wellhead.share.retry.backoff.ms": _milliseconds(retry_backoff),
            "share.record.lock.duration.ms": _milliseconds(lock_timeout),
            **(group_config or {}),
        }
        self._setup = partitions, [(k, _text(v)) for k, v in settings.items() if v is not None]
        open_clients = partial(self._clients_type, resolve_paths(config or {}))
        self._clients = Reopening(type(self).__name__, bootstrap, open_clients)
        self._first_config = self._clients.get().config
        try:
            self._initialize()
        except BaseException:
            self._clients.close()
            raise

    @property
    def consumer_config(self) -> dict[str, Any]:
        """The configuration of a `ShareConsumer` or `AsyncShareConsumer` for this queue alone."""
        config = self._first_config if self._clients.is_closed else self._clients.get().config
        return {**config, "group.id": self.group, "share.acknowledgement.mode": "explicit"}

    @property
    def _admin(self) -> AdminClient:
        return self._clients.get().admin

    def _initialize(self) -> None:
        """Runs at the end of the constructor."""

    async def _call(self, call: Callable[..., T], *args: Any) -> T:
        """Makes a blocking call."""
        raise NotImplementedError

    async def _finish(self, put: Put, clients: Any) -> None:
        """Advances `put` until its result is ready."""
        raise NotImplementedError

    async def _create(self, deadline: float = math.inf) -> None:
        arguments = self.name, self.group, *self._setup, self._request_timeout_s(deadline)
        await self._call(self._admin._admin.create_queue, *arguments)
        self._is_created = True

    async def _open(self, deadline: float = math.inf) -> None:
        if not self._is_created:
            await self._create(deadline)

    async def _prepare_work(self) -> None:
        await self._open()
        # Joining a deleted queue would start a plain share group, which discards failed jobs.
        if await self._call(self._is_missing):
            await self._create()

    async def _put(
        self,
        values: Iterable[JobValue],
        key: str | bytes | None,
        headers: Mapping[str, str | bytes] | None,
        delay: float | timedelta | datetime,
        timeout: float | timedelta | None,
    ) -> list[JobId]:
        deadline = time.monotonic() + (self._timeout_s if timeout is None else _timeout_s(timeout))
        await self._open(deadline)
        headers = dict(headers or {})
        if delay:
            headers.update(await self._due_header(delay, deadline))
        clients = self._clients.get()
        put = Put(clients.producer, self.name, values, key, headers, deadline)
        await self._finish(put, clients)
        if put.unreported() > 0:
            clients.has_abandoned_jobs = True
        return put.result()

    async def _due_header(
        self, delay: float | timedelta | datetime, deadline: float
    ) -> dict[str, str]:
        now = time.time()
        due = delay.timestamp() if isinstance(delay, datetime) else now + seconds(delay)
        if not abs(due) * 1000 < 2**63:
            raise ValueError(f"the delay {delay!r} is out of range")
        if time.monotonic() >= self._next_check or due - now >= self._expiry_s:
            describe, timeout_s = (
                self._admin._admin.describe_queue,
                self._request_timeout_s(deadline),
            )
            self._delay_header, expiry_s = await self._call(
                describe, self.group, self.name, timeout_s
            )
            self._expiry_s = math.inf if expiry_s is None else expiry_s
            self._next_check = time.monotonic() + _EXPIRY_CHECK_INTERVAL_S
        if not self._delay_header:
            raise ValueError(f"a delay needs a Wellhead broker and the config {_DELAY_HEADER}")
        if due - now >= self._expiry_s:
            raise ValueError(
                f"the topic {self.name} deletes jobs after {self._expiry_s:.0f} s, before this one "
                "is due: raise its retention.ms"
            )
        return {self._delay_header: str(_milliseconds(due))} if due > now else {}

    def _request_timeout_s(self, deadline: float) -> float:
        limit_s = self._timeout_s if deadline == math.inf else max(deadline - time.monotonic(), 0)
        return self._admin._timeout_s if limit_s == math.inf else limit_s

    def _status(self) -> list[SharePartitionOffset]:
        try:
            partitions = self._admin.list_share_group_offsets(self.group).result()
        except KafkaException as e:
            if e.args[0].code() != KafkaError.GROUP_ID_NOT_FOUND:
                raise
            return []
        return [p for p in partitions if p.topic == self.name]

    def _redrive(self, max_records: int | None, dry_run: bool) -> RedriveReport:
        report = self._admin.redrive(self.group, max_records, topic=self.name, dry_run=dry_run)
        return report.result()

    def _is_missing(self) -> bool:
        """False if that is unknown: the pool waits through an outage, and reports other errors."""
        request = self._admin.list_share_group_offsets(self.group, request_timeout=5)
        try:
            return all(p.topic != self.name for p in request.result())
        except KafkaException as e:
            return bool(e.args[0].code() == KafkaError.GROUP_ID_NOT_FOUND)

    def _is_empty(self, ignore_waiting: bool = False) -> bool:
        def is_done(p: SharePartitionOffset) -> bool:
            return p.lag == 0 or (ignore_waiting and p.lag is not None and p.lag == p.waiting)

        # The request blocks the pool, so it must not wait for the end of an outage.
        request = self._admin.list_share_group_offsets(self.group, request_timeout=5)
        try:
            return {is_done(p) for p in request.result() if p.topic == self.name} == {True}
        except KafkaException as e:
            if e.args[0].retriable() or e.args[0].code() in _UNAVAILABLE:
                return False
            raise


class JobQueue(_BaseJobQueue):
    """A durable job queue with retries, delays and dead letters. It is created if it is missing.

        with wellhead.JobQueue("emails", "embedded://./data") as queue:
            queue.put({"to": "ada@example.com"})
            queue.work(lambda job: print(job.json()["to"]), until_empty=True)

    `bootstrap` is `embedded://DIRECTORY`, a `Broker`, or a cluster's `HOST:PORT`. `name` is the
    topic, and also the default `group`. Times are seconds or `timedelta`s. A setting that is None
    keeps its current value, and an existing topic grows to `partitions`. `group_config` takes other
    group configs, and `config` client properties. `timeout` limits each request of the opening (60
    seconds by default), and is the default of `put()`. Threads and forked children may share it.
    """

    def put(
        self,
        value: JobValue,
        *,
        key: str | bytes | None = None,
        headers: Mapping[str, str | bytes] | None = None,
        delay: float | timedelta | datetime = 0,
        timeout: float | timedelta | None = None,
    ) -> JobId:
        """Adds a job, and returns its id when it is durable. A dict is stored as JSON.

        No worker gets it before `delay`, which is a duration or the due time. A `datetime` without
        a time zone is local time.

        After `timeout`, it raises KafkaException with `_TIMED_OUT`, and the job is never added. If
        the job was sent and has no response a second later, it raises `OutcomeUnknown`. Without a
        timeout, it waits for message.timeout.ms, which is five minutes.
        """
        return self.put_many([value], key=key, headers=headers, delay=delay, timeout=timeout)[0]

    def put_many(
        self,
        values: Iterable[JobValue],
        *,
        key: str | bytes | None = None,
        headers: Mapping[str, str | bytes] | None = None,
        delay: float | timedelta | datetime = 0,
        timeout: float | timedelta | None = None,
    ) -> list[JobId]:
        """Like `put()`, but waits only once. If it raises, some of the jobs may have been added."""
        check_many(values)
        return at_once(self._put(values, key, headers, delay, timeout))

    def work(
        self,
        handler: Callable[[Message], object],
        *,
        workers: int = 1,
        job_timeout: float | timedelta = JOB_TIMEOUT_S,
        until_empty: bool = False,
        until_idle: bool = False,
        stop: threading.Event | None = None,
    ) -> None:
        """Processes jobs, as `ShareConsumer.run()` describes.

        With `until_empty`, it returns when all jobs are finished, including delayed and retried
        ones. With `until_idle`, it leaves those that are not due yet. Both wait through an outage,
        and raise SystemExit after SIGTERM.
        """
        JobQueue.work_many(
            {self: handler},
            workers=workers,
            job_timeout=job_timeout,
            until_empty=until_empty,
            until_idle=until_idle,
            stop=stop,
        )

    @staticmethod
    def work_many(
        handlers: Mapping["JobQueue", Callable[[Message], object]],
        *,
        workers: int = 1,
        job_timeout: float | timedelta = JOB_TIMEOUT_S,
        until_empty: bool = False,
        until_idle: bool = False,
        stop: threading.Event | None = None,
    ) -> None:
        """Like `work()`, with a handler for each queue. Each queue gets `workers` threads."""
        check_handlers(handlers, JobQueue)
        for queue in handlers:
            at_once(queue._prepare_work())
        on_idle = end_condition(handlers, until_empty, until_idle)
        with Sigterm() as sigterm, ExitStack() as consumers:
            executors = []
            for queue, handler in handlers.items():
                consumer = consumers.enter_context(ShareConsumer(queue.consumer_config))
                consumer.subscribe([queue.name])
                executors.append(ThreadExecutor(consumer, handler, workers, seconds(job_timeout)))
            run_executors(executors, stop, on_idle)
        if on_idle is not None:
            sigterm.exit_if_received()

    def status(self) -> list[SharePartitionOffset]:
        """The counters of each partition."""
        return self._status()

    def redrive(self, max_records: int | None = None, *, dry_run: bool = False) -> RedriveReport:
        """Returns the dead letters to the queue, each only once."""
        return self._redrive(max_records, dry_run)

    def close(self) -> None:
        """Closes the queue's clients, and the embedded broker if the queue opened it."""
        self._clients.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exc_type: Any, exc_value: Any, exc_traceback: Any) -> None:
        self._clients.close(exc_type, exc_value, exc_traceback)

    def _initialize(self) -> None:
        at_once(self._open())

    async def _call(self, call: Callable[..., T], *args: Any) -> T:
        return call_blocking(call, *args)

    async def _finish(self, put: Put, clients: QueueClients) -> None:
        pause_s, pause_max_s = _GREEN_PAUSE_S
        while not put.advance():
            if is_green():
                time.sleep(pause_s)  # noqa: ASYNC251 - at_once runs this without an event loop
                pause_s = min(2 * pause_s, pause_max_s)
                clients.producer.poll(0)
            else:
                clients.producer.flush(TICK_S)


def check_many(values: Iterable[JobValue]) -> None:
    if isinstance(values, (str, bytes)) or iterates_over_fields(values):
        raise TypeError(
            f"expected an iterable of jobs, not {type(values).__name__}: put() adds a single one"
        )


def check_handlers(handlers: Mapping[Any, Any], queue_type: type) -> None:
    if not isinstance(handlers, Mapping) or not all(isinstance(q, queue_type) for q in handlers):
        raise TypeError(f"expected a dict with a handler for each {queue_type.__name__}")
    if not handlers:
        raise ValueError("expected at least one queue")


def end_condition(
    queues: Iterable[_BaseJobQueue], until_empty: bool, until_idle: bool
) -> Callable[[], bool] | None:
    """Tells idle workers whether to return. It blocks."""
    if not (until_empty or until_idle):
        return None
    return lambda: all(queue._is_empty(ignore_waiting=until_idle) for queue in queues)


def _refuse_path(bootstrap: Bootstrap) -> None:
    """No host has such a name, and a client would take a minute to give up on it."""
    if isinstance(bootstrap, str) and bootstrap.startswith((".", "/", "~")):
        reason = f"{bootstrap} is not a broker's address: a directory is {EMBEDDED}{bootstrap}"
        raise KafkaException(KafkaError(KafkaError._INVALID_ARG, reason))


def _timeout_s(timeout: float | timedelta) -> float:
    if not (timeout_s := seconds(timeout)) > 0:
        raise ValueError(f"timeout must be positive, not {timeout!r}")
    return timeout_s


def _milliseconds(duration: float | timedelta | None) -> int | None:
    return None if duration is None else math.ceil(seconds(duration) * 1000)
