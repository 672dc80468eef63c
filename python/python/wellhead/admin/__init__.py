"""`AdminClient`: manages topics, partitions, configs, groups, offsets and ACLs.

As in confluent-kafka, calls return immediately with a Future, or with a dict of futures keyed by
topic, resource, group or partition.
"""

import time
import warnings
from concurrent.futures import Future
from typing import Any, Dict, List, Optional, Self, Set, Tuple, Type

from .. import _live, _oauth
from .._callbacks import USE_DEF, synchronous
from .._conf import Conf, check_credentials
from .._constants import (
    CONFIG_SOURCE_DEFAULT_CONFIG,
    CONFIG_SOURCE_DYNAMIC_BROKER_CONFIG,
    CONFIG_SOURCE_DYNAMIC_DEFAULT_BROKER_CONFIG,
    CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG,
    CONFIG_SOURCE_GROUP_CONFIG,
    CONFIG_SOURCE_STATIC_BROKER_CONFIG,
    CONFIG_SOURCE_UNKNOWN_CONFIG,
    OFFSET_INVALID,
    RESOURCE_ANY,
    RESOURCE_BROKER,
    RESOURCE_GROUP,
    RESOURCE_TOPIC,
    RESOURCE_TRANSACTIONAL_ID,
    RESOURCE_UNKNOWN,
)
from .._model import (
    _STATES,
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    ConsumerGroupType,
    ElectionType,
    IsolationLevel,
    Node,
    ThrottleEvent,
    TopicCollection,
    TopicPartitionInfo,
)
from .._wellhead import KafkaError as KafkaError  # programs import it from here, too
from .._wellhead import KafkaException, TopicPartition, _Admin
from . import _metadata
from ._calls import Options, expect, partition
from ._calls import WrongArgument as WrongArgument
from ._metadata import (
    BrokerMetadata,
    ClusterMetadata,
    GroupMember,
    GroupMetadata,
    PartitionMetadata,
    TopicMetadata,
)
from ._queues import RedriveReport, SharePartitionOffset, _Queues
from ._security import _Security
from ._types import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ConsumerGroupDescription,
    ConsumerGroupListing,
    DeletedRecords,
    DescribeClusterResult,
    ListConsumerGroupsResult,
    ListOffsetsResultInfo,
    MemberAssignment,
    MemberDescription,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    TopicDescription,
    UserScramCredentialAlteration,
    UserScramCredentialDeletion,
    UserScramCredentialsDescription,
    UserScramCredentialUpsertion,
    operations,
)

__all__ = [
    "AclBinding",
    "AclBindingFilter",
    "AclOperation",
    "AclPermissionType",
    "AdminClient",
    "AlterConfigOpType",
    "BrokerMetadata",
    "CONFIG_SOURCE_DEFAULT_CONFIG",
    "CONFIG_SOURCE_DYNAMIC_BROKER_CONFIG",
    "CONFIG_SOURCE_DYNAMIC_DEFAULT_BROKER_CONFIG",
    "CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG",
    "CONFIG_SOURCE_GROUP_CONFIG",
    "CONFIG_SOURCE_STATIC_BROKER_CONFIG",
    "CONFIG_SOURCE_UNKNOWN_CONFIG",
    "ClusterMetadata",
    "ConfigEntry",
    "ConfigResource",
    "ConfigSource",
    "ConsumerGroupDescription",
    "ConsumerGroupListing",
    "DeletedRecords",
    "DescribeClusterResult",
    "GroupMember",
    "GroupMetadata",
    "ListConsumerGroupsResult",
    "ListOffsetsResultInfo",
    "MemberAssignment",
    "MemberDescription",
    "NewPartitions",
    "NewTopic",
    "OffsetSpec",
    "PartitionMetadata",
    "RESOURCE_ANY",
    "RESOURCE_BROKER",
    "RESOURCE_GROUP",
    "RESOURCE_TOPIC",
    "RESOURCE_TRANSACTIONAL_ID",
    "RESOURCE_UNKNOWN",
    "RedriveReport",
    "ResourcePatternType",
    "ResourceType",
    "ScramCredentialInfo",
    "ScramMechanism",
    "SharePartitionOffset",
    "TopicDescription",
    "TopicMetadata",
    "UserScramCredentialAlteration",
    "UserScramCredentialDeletion",
    "UserScramCredentialUpsertion",
    "UserScramCredentialsDescription",
]

#: confluent-kafka's own name for it, which programs import.
_ElectionType = ElectionType

#: Kafka numbers the group resource differently than librdkafka does.
_CONFIG_RESOURCES = {ResourceType.TOPIC: 2, ResourceType.BROKER: 4, ResourceType.GROUP: 32}


class AdminClient(_Security, _Queues):
    """Manages a cluster. `AdminClient({"bootstrap.servers": ...})`."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        conf = Conf(args, kwargs)
        self._error_cb = synchronous(conf.callbacks["error_cb"], "error_cb", USE_DEF)
        self._throttle_cb = synchronous(conf.callbacks["throttle_cb"], "throttle_cb", USE_DEF)
        self._stats_every_s = conf.stats_interval_ms / 1000
        stats_cb = synchronous(conf.callbacks["stats_cb"], "stats_cb", USE_DEF)
        self._stats_cb = stats_cb if self._stats_every_s > 0 else None
        self._stats_due = time.monotonic() + self._stats_every_s
        told = (self._error_cb, self._stats_cb, self._throttle_cb)
        self._tells = any(cb is not None for cb in told)
        self._admin = _Admin(conf.pairs, self._tells)
        self._timeout_s = int(conf.get("socket.timeout.ms") or 60_000) / 1000
        self._open = True
        _oauth.serve(conf, self)
        conf.announce("admin client")
        _live.admins.add(self)

    def close(self) -> None:
        """Closes the client's connections."""
        if self._open:
            self._open = False
            self._admin.close()

    def __len__(self) -> int:
        """Always 0: the admin client has no queue."""
        return 0

    def __bool__(self) -> bool:
        return True

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any
    ) -> None:
        self.close()

    def poll(self, timeout: float = -1) -> int:
        """Runs pending `error_cb`, `stats_cb` and `throttle_cb` calls, and returns their number.

        Waits up to `timeout` seconds (negative: forever) for the first, if a callback is set.
        Futures complete without polling.
        """
        self._check()
        if not self._tells:
            return 0
        end = None if timeout < 0 else time.monotonic() + timeout
        while True:
            errors = self._admin.next_troubles()
            if errors is None:
                return 0
            calls = self._tell_figures()
            if self._error_cb is not None:
                for e in errors:
                    self._error_cb(e)
                    calls += 1
            if calls or (end is not None and time.monotonic() >= end):
                return calls

    def _tell_figures(self) -> int:
        calls = 0
        if self._throttle_cb is not None:
            for broker, node, seconds in self._admin.quotas():
                self._throttle_cb(ThrottleEvent(broker, node, seconds))
                calls += 1
        if self._stats_cb is not None and time.monotonic() >= self._stats_due:
            self._stats_due = time.monotonic() + self._stats_every_s
            self._stats_cb(self._admin.stats())
            calls += 1
        return calls

    # Topics

    def create_topics(self, new_topics: List[NewTopic], **kwargs: Any) -> Dict[str, "Future[None]"]:
        """Creates topics from a list of `NewTopic`. Returns a future per topic name."""
        o = Options(self, kwargs)
        topics = expect(new_topics, NewTopic)
        for t in topics:
            if t.config is not None and not isinstance(t.config, dict):
                got = type(t.config).__name__
                raise TypeError(f"Expected the config of {t.topic} to be a dict, got '{got}'")
        plain = [
            (
                t.topic,
                t.num_partitions,
                t.replication_factor,
                t.replica_assignment or [],
                [(k, str(v)) for k, v in (t.config or {}).items()],
            )
            for t in topics
        ]
        return self._many(
            [t.topic for t in topics],
            lambda: self._admin.create_topics(plain, o.validate_only, o.timeout),
            lambda _k, _v: None,
        )

    def delete_topics(self, topics: List[str], **kwargs: Any) -> Dict[str, "Future[None]"]:
        """Deletes topics with their records. Returns a future per topic name."""
        o = Options(self, kwargs)
        names = expect(topics, str)
        return self._many(
            names, lambda: self._admin.delete_topics(names, o.timeout), lambda _k, _v: None
        )

    def create_partitions(
        self, new_partitions: List[NewPartitions], **kwargs: Any
    ) -> Dict[str, "Future[None]"]:
        """Adds partitions to topics. Returns a future per topic name."""
        o = Options(self, kwargs)
        wanted = expect(new_partitions, NewPartitions)
        plain = [(p.topic, p.new_total_count, p.replica_assignment or []) for p in wanted]
        return self._many(
            [p.topic for p in wanted],
            lambda: self._admin.create_partitions(plain, o.validate_only, o.timeout),
            lambda _k, _v: None,
        )

    def list_topics(self, topic: Optional[str] = None, timeout: float = -1) -> ClusterMetadata:
        """Returns the cluster's metadata, for all topics or for one. This call blocks."""
        self._check("Handle")
        return _metadata.cluster(self._admin.metadata(topic, timeout))

    def cluster_id(self, timeout: float = -1) -> str:
        """Returns the cluster's ID."""
        self._check("Handle")
        return self._admin.metadata(None, timeout)[0] or ""

    def describe_topics(
        self, topics: TopicCollection, **kwargs: Any
    ) -> Dict[str, "Future[TopicDescription]"]:
        """Returns a future of a `TopicDescription` per topic name."""
        o = Options(self, kwargs, "include_authorized_operations")
        if not isinstance(topics, TopicCollection):
            raise TypeError("Expected input to be instance of TopicCollection")
        names = [_topic_name(t) for t in topics.topic_names]
        if not names:
            return {}

        def call() -> Any:
            brokers = {b[0]: Node(*b) for b in self._admin.describe_cluster(o.timeout)[2]}
            told = kwargs.get("include_authorized_operations") and self._admin.topic_operations(
                names, o.timeout
            )
            allowed = {name: operations(bits) for name, bits in told or []}
            for raw in self._admin.describe_topics(names, o.timeout):
                partitions = [
                    TopicPartitionInfo(
                        p[0], brokers.get(p[1]), _nodes(brokers, p[3]), _nodes(brokers, p[4])
                    )
                    for p in raw[4]
                ]
                yield (
                    raw[0],
                    raw[3],
                    TopicDescription(
                        raw[0], _metadata.uuid(raw), raw[2], partitions, allowed.get(raw[0])
                    ),
                )

        return self._many(names, call)

    def delete_records(
        self, topic_partition_offsets: List[TopicPartition], **kwargs: Any
    ) -> Dict[TopicPartition, "Future[DeletedRecords]"]:
        """Deletes the records before each offset. OFFSET_END deletes all of them."""
        o = Options(self, kwargs)
        wanted = [partition(t) for t in expect(topic_partition_offsets, TopicPartition)]
        return self._many(
            wanted,
            lambda: (
                (t, t.error, DeletedRecords(t.offset))
                for t in self._admin.delete_records(wanted, o.timeout)
            ),
        )

    # The cluster

    def describe_cluster(self, **kwargs: Any) -> "Future[DescribeClusterResult]":
        """Returns a future of a `DescribeClusterResult`."""
        o = Options(self, kwargs, "include_authorized_operations")

        def call() -> DescribeClusterResult:
            cluster_id, controller, raw, bits = self._admin.describe_cluster(o.timeout)
            nodes = [Node(*n) for n in raw]
            first = [n for n in nodes if n.id == controller]
            return DescribeClusterResult(
                first[0] if first else None, nodes, cluster_id, _allowed(bits, kwargs)
            )

        return self._one(call)

    # Configs

    def describe_configs(
        self, resources: List[ConfigResource], **kwargs: Any
    ) -> Dict[ConfigResource, "Future[Dict[str, ConfigEntry]]"]:
        """Returns a future per resource, of its `ConfigEntry` objects by name."""
        o = Options(self, kwargs)
        wanted = expect(resources, ConfigResource)
        by_number = {_resource(r): r for r in wanted}

        def call() -> Any:
            for key, error, entries in self._admin.describe_configs(list(by_number), o.timeout):
                yield (
                    by_number.get(key),
                    error,
                    None if error is not None else {e[0]: _entry(e) for e in entries},
                )

        return self._many(wanted, call)

    def alter_configs(
        self, resources: List[ConfigResource], **kwargs: Any
    ) -> Dict[ConfigResource, "Future[None]"]:
        """Replaces all configs of each resource. Omitted configs revert to their defaults."""
        o = Options(self, kwargs)
        wanted = expect(resources, ConfigResource)
        by_number = {_resource(r): r for r in wanted}
        plain = [
            (n, [(k, _value(v)) for k, v in r.set_config_dict.items()])
            for n, r in by_number.items()
        ]
        return self._many(
            wanted,
            lambda: (
                (by_number.get(k), e, v)
                for k, e, v in self._admin.alter_configs(plain, o.validate_only, o.timeout)
            ),
            lambda _k, _v: None,
        )

    def incremental_alter_configs(
        self, resources: List[ConfigResource], **kwargs: Any
    ) -> Dict[ConfigResource, "Future[None]"]:
        """Changes individual configs according to each ConfigEntry's `incremental_operation`."""
        o = Options(self, kwargs)
        wanted = expect(resources, ConfigResource)
        by_number = {_resource(r): r for r in wanted}
        plain = []
        for number, r in by_number.items():
            changes = []
            for e in expect(r.incremental_configs, ConfigEntry, "incremental_configs"):
                if not isinstance(e.name, str):
                    raise TypeError(
                        f"Expected a config's name to be a string, got '{type(e.name).__name__}'"
                    )
                if not isinstance(e.incremental_operation, AlterConfigOpType):
                    raise WrongArgument(
                        f"config {e.name}: incremental_operation is not set to an AlterConfigOpType"
                    )
                changes.append((e.name, int(e.incremental_operation.value), _value(e.value)))
            plain.append((number, changes))
        return self._many(
            wanted,
            lambda: (
                (by_number.get(k), e, v)
                for k, e, v in self._admin.incremental_alter_configs(
                    plain, o.validate_only, o.timeout
                )
            ),
            lambda _k, _v: None,
        )

    # Groups

    def list_consumer_groups(self, **kwargs: Any) -> "Future[ListConsumerGroupsResult]":
        """Lists consumer groups, optionally filtered by the sets `states` and `types`.

        Share and streams groups are listed only if `types` names them.
        """
        o = Options(self, kwargs, "states", "types")
        states: Set[ConsumerGroupState] = _set(kwargs.get("states"), ConsumerGroupState, "states")
        types: Set[ConsumerGroupType] = _set(kwargs.get("types"), ConsumerGroupType, "types")

        def call() -> ListConsumerGroupsResult:
            names = [name for name, state in _STATES.items() if state in states]
            groups, errors = self._admin.list_groups(
                names, [t.name.lower() for t in types], o.timeout
            )
            found = [
                ConsumerGroupListing(
                    g[0],
                    not g[1],
                    ConsumerGroupState.named(g[2]) if g[2] else None,
                    ConsumerGroupType.named(g[3]) if g[3] else None,
                )
                for g in groups
                if g[1] in ("consumer", "") or (types and g[3].lower() in ("share", "streams"))
            ]
            return ListConsumerGroupsResult(found, [KafkaException(e) for e in errors])

        return self._one(call)

    def list_groups(self, group: Optional[str] = None, timeout: float = -1) -> List[GroupMetadata]:
        """Deprecated: use list_consumer_groups() and describe_consumer_groups()."""
        self._check("Handle")
        warnings.warn(
            "list_groups() is deprecated, use list_consumer_groups() and "
            "describe_consumer_groups() instead.",
            DeprecationWarning,
            stacklevel=2,
        )
        names = [g[0] for g in self._admin.list_groups([], [], timeout)[0] if group in (None, g[0])]
        out = []
        for name, error, raw in self._admin.describe_groups(names, timeout) if names else []:
            g = GroupMetadata()
            g.id, g.error = name, error
            if raw is not None:
                g.state, g.protocol_type, g.protocol, g.broker = (
                    raw[1],
                    raw[2],
                    raw[3],
                    _metadata.broker(raw[5]),
                )
                for m in raw[4]:
                    member = GroupMember()
                    member.id, member.client_id, member.client_host = m[0], m[2], m[3]
                    g.members.append(member)
            out.append(g)
        return out

    def describe_consumer_groups(
        self, group_ids: List[str], **kwargs: Any
    ) -> Dict[str, "Future[ConsumerGroupDescription]"]:
        """Returns a future of a `ConsumerGroupDescription` per group ID."""
        o = Options(self, kwargs, "include_authorized_operations")
        if not isinstance(group_ids, list):
            raise TypeError("Expected input to be list of group ids to be described")
        if not group_ids:
            raise ValueError("Expected at least one group to be described")

        def target(partitions: Any) -> Optional[MemberAssignment]:
            return None if partitions is None else MemberAssignment(partitions)

        def value(_key: str, g: Any) -> ConsumerGroupDescription:
            members = [
                MemberDescription(m[0], m[2], m[3], MemberAssignment(m[4]), m[1], target(m[5]))
                for m in g[4]
            ]
            return ConsumerGroupDescription(
                g[0],
                not g[2],
                members,
                g[3],
                ConsumerGroupState.named(g[1]),
                Node(*g[5]),
                _allowed(g[6], kwargs),
                ConsumerGroupType.named(g[7]),
            )

        return self._many(
            group_ids, lambda: self._admin.describe_groups(group_ids, o.timeout), value
        )

    def delete_consumer_groups(
        self, group_ids: List[str], **kwargs: Any
    ) -> Dict[str, "Future[None]"]:
        """Deletes empty groups with their offsets. Returns a future per group ID."""
        o = Options(self, kwargs)
        names = expect(group_ids, str)
        return self._many(
            names, lambda: self._admin.delete_groups(names, o.timeout), lambda _k, _v: None
        )

    def list_consumer_group_offsets(
        self, list_consumer_group_offsets_request: List[ConsumerGroupTopicPartitions], **kwargs: Any
    ) -> Dict[str, "Future[ConsumerGroupTopicPartitions]"]:
        """Fetches a group's committed offsets for its `topic_partitions` (None: all)."""
        o = Options(self, kwargs, "require_stable")
        request = _single(list_consumer_group_offsets_request)
        if any(t.offset != OFFSET_INVALID for t in request.topic_partitions or ()):
            raise ValueError("Expected partitions without offsets")
        stable = bool(kwargs.get("require_stable", False))

        def call() -> Any:
            found = self._admin.list_group_offsets(
                request.group_id, request.topic_partitions, stable, o.timeout
            )
            yield request.group_id, None, ConsumerGroupTopicPartitions(request.group_id, found)

        return self._many([request.group_id], call)

    def alter_consumer_group_offsets(
        self,
        alter_consumer_group_offsets_request: List[ConsumerGroupTopicPartitions],
        **kwargs: Any,
    ) -> Dict[str, "Future[ConsumerGroupTopicPartitions]"]:
        """Sets the committed offsets of a group without members."""
        o = Options(self, kwargs)
        request = _single(alter_consumer_group_offsets_request)
        offsets = request.topic_partitions
        if not offsets or any(t.offset < 0 for t in offsets):
            raise ValueError("Expected a non-empty list of TopicPartition with offsets")

        def call() -> Any:
            done = self._admin.alter_group_offsets(request.group_id, offsets, o.timeout)
            yield request.group_id, None, ConsumerGroupTopicPartitions(request.group_id, done)

        return self._many([request.group_id], call)

    def list_offsets(
        self, topic_partition_offsets: Dict[TopicPartition, OffsetSpec], **kwargs: Any
    ) -> Dict[TopicPartition, "Future[ListOffsetsResultInfo]"]:
        """Looks up an `OffsetSpec` in each partition. Returns a future per partition."""
        o = Options(self, kwargs, "isolation_level")
        level = kwargs.get("isolation_level", IsolationLevel.READ_UNCOMMITTED)
        if not isinstance(level, IsolationLevel):
            raise TypeError(
                f"Expected isolation_level to be an IsolationLevel, got '{type(level).__name__}'"
            )
        if not isinstance(topic_partition_offsets, dict):
            raise TypeError("Expected a dict of TopicPartition to OffsetSpec")
        for t, spec in topic_partition_offsets.items():
            if not isinstance(t, TopicPartition) or not isinstance(spec, OffsetSpec):
                raise TypeError("Expected a dict of TopicPartition to OffsetSpec")
            partition(t)
        if not topic_partition_offsets:
            return {}
        specs = [(t, s._value) for t, s in topic_partition_offsets.items()]
        return self._many(
            list(topic_partition_offsets),
            lambda: self._admin.list_offsets(
                specs, level is IsolationLevel.READ_COMMITTED, o.timeout
            ),
            lambda _k, v: ListOffsetsResultInfo(*v),
        )

    def set_sasl_credentials(self, username: str, password: str) -> None:
        """Sets the SASL PLAIN or SCRAM credentials for new connections.

        Other mechanisms ignore them.
        """
        check_credentials(username, password)
        self._admin._set_credentials(username, password)

    def _set_token(self, value: str, expires: float, extensions: List[Tuple[str, str]]) -> None:
        self._admin._set_token(value, expires, extensions)

    def _closed(self) -> bool:
        return not self._open


def _allowed(bits: int, kwargs: Dict[str, Any]) -> Optional[List[AclOperation]]:
    """They come with the answer anyway, and are told unless the program says that it wants none."""
    return operations(bits) if kwargs.get("include_authorized_operations", True) else None


def _nodes(brokers: Dict[int, Node], ids: List[int]) -> List[Node]:
    return [brokers.get(i, Node(i, "", -1)) for i in ids]


def _topic_name(name: Any) -> str:
    if not isinstance(name, str):
        raise TypeError("Expected list of topic strings")
    if not name:
        raise ValueError("Expected non-empty topic strings")
    return name


def _value(value: Any) -> Optional[str]:
    """A config's value as text; programs give numbers as well."""
    return None if value is None else str(value)


def _resource(r: ConfigResource) -> Any:
    if r.restype not in _CONFIG_RESOURCES:
        raise ValueError(f"{r.restype} has no configs")
    return _CONFIG_RESOURCES[r.restype], r.name


def _source(number: int) -> int:
    known = {s.value for s in ConfigSource}
    return number if number in known else ConfigSource.UNKNOWN_CONFIG.value


def _entry(e: Any) -> ConfigEntry:
    name, value, source, read_only, is_default, sensitive, synonyms = e
    more = {s[0]: ConfigEntry(s[0], s[1], _source(s[2]), is_synonym=True) for s in synonyms}
    return ConfigEntry(name, value, _source(source), read_only, is_default, sensitive, False, more)


def _single(request: Any) -> ConsumerGroupTopicPartitions:
    """The one group that a request is about so far, with partitions that there can be."""
    if not isinstance(request, list):
        raise TypeError(f"Expected Request to be a list, got '{type(request).__name__}'")
    if len(request) != 1:
        raise ValueError("Expected a list with one ConsumerGroupTopicPartitions")
    one: ConsumerGroupTopicPartitions = expect(request, ConsumerGroupTopicPartitions)[0]
    if not isinstance(one.group_id, str):
        raise TypeError(f"Expected group_id to be a string, got '{type(one.group_id).__name__}'")
    if not one.group_id:
        raise ValueError("Expected group_id not to be empty")
    if one.topic_partitions is not None:
        for t in expect(one.topic_partitions, TopicPartition, "topic_partitions"):
            partition(t)
    return one


def _set(given: Any, kind: type, name: str) -> Set[Any]:
    if given is None:
        return set()
    if not isinstance(given, set) or not all(isinstance(g, kind) for g in given):
        raise TypeError(f"Expected {name} to be a set of {kind.__name__}")
    return given
