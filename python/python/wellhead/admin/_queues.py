"""The admin calls for group configs, share groups and dead letters."""

from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any, NamedTuple

from .._conf import _text
from .._wellhead import KafkaError, TopicPartition
from ._calls import Options, _Calls, expect


class SharePartitionOffset(NamedTuple):
    """A share group's progress in one partition. None means that the broker did not report it."""

    topic: str
    partition: int
    #: The first unfinished record.
    start_offset: int | None
    #: All unfinished records.
    lag: int | None
    in_flight: int | None
    #: Records that wait for a retry backoff or their due time.
    waiting: int | None
    dead_letter_pending: int | None
    #: The total written to the dead-letter topic. A redrive does not lower it.
    dead_lettered: int | None
    #: The total that failed while the group had no dead-letter topic.
    discarded: int | None
    #: The total that was deleted from the topic while unfinished.
    lost: int | None
    warnings: list[str]
    error: KafkaError | None


class RedriveReport(NamedTuple):
    """The outcome of returning dead letters to their queue."""

    dead_letter_topic: str
    redriven: int
    #: Letters that repeated an earlier one.
    duplicates: int
    #: Letters that have no copy of their record, and whose original has been deleted.
    unrecoverable: int


class _Queues(_Calls):
    def create_queue(
        self,
        topic: str,
        group: str | None = None,
        num_partitions: int = -1,
        config: Mapping[str, Any] | None = None,
        **kwargs: Any,
    ) -> "Future[None]":
        """Creates a job queue's missing topics and configures its share group. It is idempotent.

        By default the group has the topic's name, starts at the earliest record, retries with a
        backoff, and copies dead letters to `dlq.TOPIC`. `config` takes group configs.
        """
        timeout = self._request_timeout(kwargs)
        pairs = [(name, _text(v)) for name, v in (config or {}).items() if v is not None]
        return self._one(
            lambda: self._admin.create_queue(topic, group or topic, num_partitions, pairs, timeout)
        )

    def group_configs(self, group: str, **kwargs: Any) -> "Future[dict[str, str | None]]":
        """Returns a group's effective configs. `incremental_alter_configs()` changes them."""
        timeout = self._request_timeout(kwargs)
        return self._one(lambda: dict(self._admin.group_configs(group, timeout)))

    def list_share_group_offsets(
        self, group: str, **kwargs: Any
    ) -> "Future[list[SharePartitionOffset]]":
        """Returns a share group's progress. Check each partition's `error`."""
        timeout = self._request_timeout(kwargs)
        fetch = self._admin.list_share_group_offsets
        return self._one(lambda: [SharePartitionOffset(*row) for row in fetch(group, timeout)])

    def alter_share_group_offsets(
        self, group: str, offsets: list[TopicPartition], **kwargs: Any
    ) -> "Future[list[TopicPartition]]":
        """Sets the start offsets of an empty share group. Check each partition's `error`."""
        timeout, offsets = self._request_timeout(kwargs), expect(offsets, TopicPartition)
        return self._one(lambda: self._admin.alter_share_group_offsets(group, offsets, timeout))

    def delete_share_group_offsets(
        self, group: str, topics: list[str], **kwargs: Any
    ) -> dict[str, "Future[None]"]:
        """Deletes an empty share group's offsets and delivery state for these topics."""
        timeout, topics = self._request_timeout(kwargs), expect(topics, str)
        delete = self._admin.delete_share_group_offsets
        return self._many(topics, lambda: delete(group, topics, timeout), lambda _k, _v: None)

    def redrive(
        self,
        group: str,
        max_records: int | None = None,
        *,
        topic: str | None = None,
        to_topic: str | None = None,
        dry_run: bool = False,
        **kwargs: Any,
    ) -> "Future[RedriveReport]":
        """Produces a share group's dead letters to their source topics, or to `to_topic`.

        It continues after the previous redrive. `topic` selects the letters of one source topic.
        `request_timeout` applies to each step.
        """
        arguments = (group, max_records, (topic, to_topic), dry_run, self._request_timeout(kwargs))
        return self._one(lambda: RedriveReport(*self._admin.redrive(*arguments)))

    def _request_timeout(self, kwargs: dict[str, Any]) -> float:
        options = Options(self, kwargs)
        if options.validate_only:
            raise TypeError("this call does not support validate_only")
        return options.timeout
