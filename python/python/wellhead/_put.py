"""`Put`: follows the jobs of one call through a producer that other calls share. It never waits.

When its deadline passes, it withdraws the unsent records, so that a job whose call has failed is
not added minutes later. That affects all calls, and the others queue their jobs again.
"""

import json
import math
import time
from collections import deque
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, NamedTuple

from ._clients import Producer
from ._event_store import OutcomeUnknown
from ._wellhead import KafkaError, KafkaException

JobValue = str | bytes | Mapping[str, Any]

#: How long an expired call waits for the producer to say which jobs it has withdrawn.
_WITHDRAWAL_S = 1.0
#: Queueing a job again restarts its message.timeout.ms, so a call then gets that default itself.
_REQUEUED_TIMEOUT_S = 300.0


class JobId(NamedTuple):
    """Identifies a job. A handler gets the same values from the job's methods of these names."""

    topic: str
    partition: int
    offset: int


class Put:
    def __init__(
        self,
        producer: Producer,
        topic: str,
        values: Iterable[JobValue],
        key: str | bytes | None,
        headers: Mapping[str, str | bytes],
        deadline: float,
    ) -> None:
        self._producer, self._topic, self._key, self._headers = producer, topic, key, headers
        self._values = iter(values)
        self._deadline = deadline
        #: When to stop waiting for reports, once the deadline has passed.
        self._withdrawn_by: float | None = None
        self._count, self._is_exhausted = 0, False
        #: By index. Any thread that polls the producer adds to these two.
        self._results: dict[int, JobId | KafkaError] = {}
        self._unsent: deque[tuple[int, str | bytes]] = deque()

    def advance(self) -> bool:
        """Queues the jobs that fit. Returns whether the result is ready."""
        if self._withdrawn_by is None:
            self._send()
            if self._is_exhausted and len(self._results) == self._count:
                return True
            if time.monotonic() < self._deadline:
                return False
            self._withdrawn_by = time.monotonic() + _WITHDRAWAL_S
            self.withdraw()
        return self.unreported() == 0 or time.monotonic() >= self._withdrawn_by

    def withdraw(self) -> None:
        if self.unreported() > 0 and not self._producer._closed():
            self._producer._purge_unsent()

    def unreported(self) -> int:
        return self._count - len(self._results) - len(self._unsent)

    def result(self) -> list[JobId]:
        unreported, results = self.unreported(), dict(self._results)
        if unreported > 0:
            reason = (
                f"timed out: {unreported} job(s) were sent to the queue {self._topic} without a "
                "response, and may be added now or later"
            )
            raise OutcomeUnknown(KafkaError(KafkaError.APPEND_OUTCOME_UNKNOWN, reason))
        ids = [self._job_id(results[index]) for index in sorted(results)]
        if len(ids) < self._count:
            added = f"only {len(ids)} job(s) were" if ids else "no job was"
            reason = f"timed out: {added} added to the queue {self._topic}"
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT, reason, retriable=True))
        return ids

    def _send(self) -> None:
        while (self._unsent or self._take_value()) and time.monotonic() < self._deadline:
            index, value = self._unsent[0]
            done = partial(self._report, index)
            try:
                self._producer.produce(
                    self._topic, value, self._key, headers=self._headers, callback=done
                )
            except BufferError:
                return
            self._unsent.popleft()

    def _take_value(self) -> bool:
        for value in self._values:
            self._unsent.append((self._count, _encode(value)))
            self._count += 1
            return True
        self._is_exhausted = True
        return False

    def _report(self, index: int, error: KafkaError | None, job: Any) -> None:
        if error is not None and error.code() == KafkaError._PURGE_QUEUE:
            if self._deadline == math.inf:
                self._deadline = time.monotonic() + _REQUEUED_TIMEOUT_S
            self._unsent.append((index, job.value()))
        else:
            self._results[index] = error or JobId(self._topic, job.partition(), job.offset())

    def _job_id(self, result: JobId | KafkaError) -> JobId:
        if isinstance(result, JobId):
            return result
        # A client that may write to no topic is already denied its producer id.
        no_producer_id = result._cause == "CLUSTER_AUTHORIZATION_FAILED"
        if no_producer_id or result.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
            reason = f"adding a job needs the ACL Write on topic {self._topic}"
            result = KafkaError(result.code(), reason, fatal=result.fatal())
        raise KafkaException(result)


def _encode(value: JobValue) -> str | bytes:
    if isinstance(value, (list, tuple, int, float)) or hasattr(value, "__dataclass_fields__"):
        raise TypeError(f"a job must be a dict, a str or bytes, not {type(value).__name__}")
    if not isinstance(value, Mapping):
        return value
    text = json.dumps(dict(value), ensure_ascii=False, allow_nan=False)
    _check_keys(value)
    return text


def _check_keys(value: Any) -> None:
    """JSON would turn other keys into strings."""
    if isinstance(value, Mapping):
        for key in value:
            if not isinstance(key, str):
                raise TypeError(f"the keys of a job's dict must be strings, not {key!r}")
        value = list(value.values())
    if isinstance(value, (list, tuple)):
        for item in value:
            _check_keys(item)
