"""Under which subject a registry has the schema of a message.

Owns the strategies, and which one the properties `subject.name.strategy*` mean. A registry may
bind a topic to a subject (an association); without any it is the topic's own."""

from enum import Enum
from typing import Any, Callable, Dict, List, Optional, Tuple, Union

from ..serialization import MessageField, SerializationContext, SerializationError
from ._drive import blocking, settle
from ._model import Association, SchemaReference
from .error import SchemaRegistryError

KAFKA_CLUSTER_ID = "subject.name.strategy.kafka.cluster.id"
FALLBACK_TYPE = "subject.name.strategy.fallback.type"
#: What a registry takes for "of whichever cluster".
ANY_CLUSTER = "-"

Ctx = Optional[SerializationContext]
Strategy = Callable[..., Any]


def _needed(ctx: Ctx, strategy: str) -> SerializationContext:
    if ctx is None:
        raise ValueError(
            f"SerializationContext is required for {strategy}. Either provide a "
            "SerializationContext or use record_subject_name_strategy."
        )
    return ctx


def topic_subject_name_strategy(ctx: Ctx, record_name: Optional[str]) -> Optional[str]:
    """Names the subject after the topic: `orders-value` or `orders-key`."""
    at = _needed(ctx, "topic_subject_name_strategy")
    return f"{at.topic}-{at.field}"


def topic_record_subject_name_strategy(ctx: Ctx, record_name: Optional[str]) -> Optional[str]:
    """Names the subject after the topic and record type: `orders-com.example.Order`."""
    at = _needed(ctx, "topic_record_subject_name_strategy")
    return None if record_name is None else f"{at.topic}-{record_name}"


def record_subject_name_strategy(ctx: Ctx, record_name: Optional[str]) -> Optional[str]:
    """Names the subject after the record type: `com.example.Order`."""
    return record_name


def reference_subject_name_strategy(ctx: Ctx, schema_ref: SchemaReference) -> Optional[str]:
    """Names the subject of a Protobuf import after the imported file."""
    return None if schema_ref is None else schema_ref.name


class SubjectNameStrategyType(str, Enum):
    """The strategies by name, as `subject.name.strategy.type` takes them."""

    NONE = "NONE"
    TOPIC = "TOPIC"
    RECORD = "RECORD"
    TOPIC_RECORD = "TOPIC_RECORD"
    ASSOCIATED = "ASSOCIATED"


STRATEGY_TYPE_MAP: Dict[SubjectNameStrategyType, Strategy] = {
    SubjectNameStrategyType.TOPIC: topic_subject_name_strategy,
    SubjectNameStrategyType.RECORD: record_subject_name_strategy,
    SubjectNameStrategyType.TOPIC_RECORD: topic_record_subject_name_strategy,
}


def _named(name: Any, prop: str, but: SubjectNameStrategyType) -> SubjectNameStrategyType:
    given = name.value if isinstance(name, Enum) else str(name)
    valid = [t.value for t in SubjectNameStrategyType if t != but]
    if given.upper() not in valid:
        raise ValueError(f"Invalid {prop}: {given}. Valid values are: {', '.join(valid)}")
    return SubjectNameStrategyType(given.upper())


class AsyncAssociatedNameStrategy:
    """Uses the subject that the registry associates with the topic.

    If there is none, it uses `subject.name.strategy.fallback.type`, by default the topic strategy.
    """

    def __init__(self, cache_capacity: int = 1000) -> None:
        # Asked for each record: a dict needs no lock, and is emptied when it is full.
        self._known: Dict[Tuple[str, bool, Optional[str]], str] = {}
        self._capacity = cache_capacity
        self._cluster_id: Optional[Callable[[], Any]] = None

    def set_cluster_id_resolver(self, resolver: Callable[[], Any]) -> None:
        """Sets the function that returns the cluster ID. It is called only for associated topics.
        """
        self._cluster_id = resolver

    # It may be a coroutine's function; that has a name of its own there.
    set_async_cluster_id_resolver = set_cluster_id_resolver

    async def clear_cache(self) -> None:
        self._known.clear()

    def known(self, ctx: Ctx, record_name: Optional[str]) -> Optional[str]:
        """Returns the cached subject, if any."""
        at = _needed(ctx, "AssociatedNameStrategy")
        return self._known.get((at.topic, at.field == MessageField.KEY, record_name))

    async def __call__(
        self,
        ctx: Ctx,
        record_name: Optional[str],
        schema_registry_client: Any,
        conf: Optional[Dict[str, Any]] = None,
    ) -> Optional[str]:
        at = _needed(ctx, "AssociatedNameStrategy")
        if at.topic is None:
            return None
        known = self.known(ctx, record_name)
        if known is not None:
            return known
        conf = conf or {}
        subject: Optional[str] = None
        if schema_registry_client is not None:
            subject = await self._bound(at, schema_registry_client, conf)
        if subject is None:
            subject = self._otherwise(at, record_name, conf)
        if subject is not None:
            if len(self._known) >= self._capacity:
                self._known.clear()
            self._known[at.topic, at.field == MessageField.KEY, record_name] = subject
        return subject

    async def _bound(
        self, at: SerializationContext, client: Any, conf: Dict[str, Any]
    ) -> Optional[str]:
        cluster = conf.get(KAFKA_CLUSTER_ID)
        try:
            found: List[Association] = await settle(
                client.get_associations_by_resource_name(
                    resource_name=at.topic,
                    resource_namespace=cluster or ANY_CLUSTER,
                    resource_type="topic",
                    association_types=["key" if at.field == MessageField.KEY else "value"],
                    offset=0,
                    limit=-1,
                )
            )
        except SchemaRegistryError as e:
            if e.http_status_code not in (404, 405):
                raise
            found = []  # most registries know nothing of this
        if found and not cluster and self._cluster_id is not None:
            cluster = await self._ask_cluster(self._cluster_id)
            found = [a for a in found if a.resource_namespace in (cluster, ANY_CLUSTER)]
        if len(found) > 1:
            names = ", ".join(str(a.subject) for a in found)
            raise SerializationError(
                f"Multiple associated subjects found for topic {at.topic}: {names}"
            )
        return found[0].subject if found else None

    async def _ask_cluster(self, resolver: Callable[[], Any]) -> str:
        try:
            cluster = await settle(resolver())
        except Exception as e:
            raise SerializationError(
                "cannot choose the topic's associated subject, because the Kafka cluster ID is "
                f"unknown: {e}. Set {KAFKA_CLUSTER_ID}"
            ) from e
        if not cluster:
            raise SerializationError(
                f"the Kafka cluster has no ID: set {KAFKA_CLUSTER_ID}"
            )
        return str(cluster)

    def _otherwise(
        self, at: SerializationContext, record_name: Optional[str], conf: Dict[str, Any]
    ) -> Optional[str]:
        given = conf.get(FALLBACK_TYPE) or SubjectNameStrategyType.TOPIC
        fallback = _named(given, FALLBACK_TYPE, SubjectNameStrategyType.ASSOCIATED)
        if fallback == SubjectNameStrategyType.NONE:
            raise SerializationError(f"No associated subject found for topic {at.topic}")
        subject: Optional[str] = STRATEGY_TYPE_MAP[fallback](at, record_name)
        return subject


class AssociatedNameStrategy(AsyncAssociatedNameStrategy):
    """The blocking version of AsyncAssociatedNameStrategy."""

    __call__: Any = blocking(AsyncAssociatedNameStrategy.__call__)
    clear_cache: Any = blocking(AsyncAssociatedNameStrategy.clear_cache)


def strategy_of(
    strategy: Optional[Strategy], kind: Union[SubjectNameStrategyType, str, None], is_async: bool
) -> Tuple[Strategy, bool]:
    """What the properties mean, and whether it asks the registry."""
    if strategy is not None:
        if not callable(strategy):
            raise ValueError("subject.name.strategy must be callable")
        return strategy, isinstance(strategy, AsyncAssociatedNameStrategy)
    if kind is not None:
        named = _named(kind, "subject.name.strategy.type", SubjectNameStrategyType.NONE)
        if named in STRATEGY_TYPE_MAP:
            return STRATEGY_TYPE_MAP[named], False
    return (AsyncAssociatedNameStrategy if is_async else AssociatedNameStrategy)(), True
