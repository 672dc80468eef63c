"""The bases of all serializers with a registry, ours and a program's own.

Owns how a subject and a schema are found, how rules are run, and what is closed with a serializer.
It has no constructor: a subclass sets `_registry` and what else differs from the defaults here."""

from typing import Any, Callable, Dict, Optional, Set, TypeVar, Union, cast

from ..serialization import Deserializer, SerializationContext, SerializationError, Serializer
from ._cache import SchemaCache
from ._client import AsyncSchemaRegistryClient, SchemaRegistryClient
from ._drive import blocking, run, settle
from ._frame import SchemaId
from ._model import RegisteredSchema, RuleMode, RulePhase, Schema
from ._rules import FieldTransformer, Runner
from ._subjects import SubjectNameStrategyType, strategy_of, topic_subject_name_strategy
from ._validation import ValidationRuleExecutor, ValidationRulesExecution, violations
from .error import SchemaRegistryError
from .rule_registry import RuleRegistry

Ctx = Optional[SerializationContext]
Conf = Optional[Dict[str, Any]]
S = TypeVar("S", bound="_Base")


def default_validation_rule_executor() -> ValidationRuleExecutor:
    """Returns the CEL executor. Raises ValueError if its library is not installed."""
    try:  # only now: the library is optional, and slow to load
        from .rules.cel.cel_validator import CelValidator
    except ImportError as e:
        raise ValueError(f"{e}; or give an executor in validation.rules.executor") from e
    return CelValidator()


class _Base:
    is_async = False
    #: A client of either world, or None.
    _registry: Any = None
    _owns_registry = False
    _rule_registry = RuleRegistry.get_global_instance()
    _use_schema_id: Optional[int] = None
    _use_latest_version = False
    _use_latest_with_metadata: Optional[Dict[str, str]] = None
    _subject_name_func: Any = staticmethod(topic_subject_name_strategy)
    _subject_name_conf: Conf = None
    _strategy_accepts_client = False
    _validation_rules_execution = ValidationRulesExecution.DISABLED
    _validation_rules_fail_fast = False
    _validation_rule_executor: Optional[ValidationRuleExecutor] = None

    def configure_subject_name_strategy(
        self,
        subject_name_strategy_type: Union[SubjectNameStrategyType, str, None] = None,
        subject_name_strategy_conf: Conf = None,
        subject_name_strategy: Optional[Callable[..., Any]] = None,
    ) -> None:
        """Applies the `subject.name.strategy*` settings. A function overrides a type."""
        self._subject_name_func, self._strategy_accepts_client = strategy_of(
            subject_name_strategy, subject_name_strategy_type, self.is_async
        )
        self._subject_name_conf = subject_name_strategy_conf

    def configure_validation_rules(self, conf: Dict[str, Any]) -> None:
        """Applies the `validation.rules.*` properties and removes them from `conf`."""
        when = conf.pop("validation.rules.execution", "DISABLED")
        fail_fast = conf.pop("validation.rules.fail.fast", False)
        executor = conf.pop("validation.rules.executor", None)
        valid = [e.value for e in ValidationRulesExecution]
        if when not in valid:
            raise ValueError(f"validation.rules.execution must be one of {', '.join(valid)}")
        if not isinstance(fail_fast, bool):
            raise ValueError("validation.rules.fail.fast must be a boolean value")
        if executor is not None and not isinstance(executor, ValidationRuleExecutor):
            raise ValueError("validation.rules.executor must be a ValidationRuleExecutor instance")
        if executor is None and when != "DISABLED":
            executor = default_validation_rule_executor()
        self._validation_rules_execution = ValidationRulesExecution(when)
        self._validation_rules_fail_fast = fail_fast
        self._validation_rule_executor = executor

    def set_cluster_id_resolver(self, resolver: Callable[[], Any]) -> None:
        """Sets the function that returns the Kafka cluster ID, on which subjects may depend."""
        if self._strategy_accepts_client:
            self._subject_name_func.set_cluster_id_resolver(resolver)

    # It may be a coroutine's function; that has a name of its own there.
    set_async_cluster_id_resolver = set_cluster_id_resolver

    def own_schema_registry_client(self) -> None:
        """Takes ownership of the registry client, which is then closed with this object."""
        self._owns_registry = True

    def close(self) -> None:
        """Closes the rules, and the registry client if this object owns it."""
        run(self._closed())

    async def _closed(self) -> None:
        rules = self._rule_registry
        try:
            if rules is not None and rules is not RuleRegistry.get_global_instance():
                for rule in [*rules.get_actions(), *rules.get_executors()]:
                    rule.close()
        finally:
            if self._owns_registry:
                self._owns_registry = False
                await _close(self._registry)

    async def _subject(self, ctx: Ctx, record_name: Optional[str]) -> Optional[str]:
        strategy = self._subject_name_func
        found: Optional[str]
        if self._strategy_accepts_client:
            found = strategy.known(ctx, record_name)
            if found is None:
                found = await settle(
                    strategy(ctx, record_name, self._registry, self._subject_name_conf)
                )
            return cast(Optional[str], found)
        found = strategy(ctx, record_name)
        return found if isinstance(found, str) else await settle(found)

    async def _chosen(
        self, subject: Optional[str], fmt: Optional[str] = None
    ) -> Optional[RegisteredSchema]:
        """The schema that the properties want, where they do not leave it to the message."""
        client = self._registry
        if subject is None or client is None:
            return None
        if self._use_schema_id is not None:
            id = self._use_schema_id
            schema = await settle(client.get_schema(id, subject, fmt))
            cache = getattr(client, "_cache", None)
            known = cache.by_id(subject, id, fmt) if isinstance(cache, SchemaCache) else None
            return RegisteredSchema(subject, None, id, known[0] if known else None, schema)
        if self._use_latest_with_metadata is not None:
            wanted = self._use_latest_with_metadata
            found = await settle(client.get_latest_with_metadata(subject, wanted, True, fmt))
        elif self._use_latest_version:
            found = await settle(client.get_latest_version(subject, fmt))
        else:
            return None
        return cast(RegisteredSchema, found)

    async def _asked(
        self, schema_id: SchemaId, subject: Optional[str] = None, fmt: Optional[str] = None
    ) -> Schema:
        """The schema that a message names."""
        client, id = self._registry, schema_id
        try:
            if id.id is not None:
                schema = await settle(client.get_schema(id.id, subject, fmt))
            else:
                schema = await settle(client.get_schema_by_guid(str(id.guid), fmt))
        except SchemaRegistryError as e:
            if e.http_status_code == 404 and e.hint is None:
                which = id.id if id.id is not None else id.guid
                e.hint = (
                    f"the message names the schema {which}: was it written with another registry?"
                )
            raise
        return cast(Schema, schema)

    def _execute_rules(
        self,
        ser_ctx: Ctx,
        subject: str,
        rule_mode: RuleMode,
        source: Optional[Schema],
        target: Optional[Schema],
        message: Any,
        inline_tags: Optional[Dict[str, Set[str]]],
        field_transformer: Optional[FieldTransformer],
        original_message: Any = None,
    ) -> Any:
        """The message after the rules that its schema has for it in this mode."""
        between = rule_mode in (RuleMode.UPGRADE, RuleMode.DOWNGRADE)
        phase = RulePhase.MIGRATION if between else RulePhase.DOMAIN
        runner = Runner(self._rule_registry, ser_ctx, subject, original_message, inline_tags)
        return runner.run(phase, rule_mode, source, target, message, field_transformer)

    def _validate_rules(self, when: ValidationRulesExecution, fields: Any, message: Any) -> None:
        """Runs the rules within a schema, if now is their time."""
        if when != self._validation_rules_execution:
            return
        executor, fail_fast = self._validation_rule_executor, self._validation_rules_fail_fast
        if found := violations(executor, fields.checks(message), fail_fast):
            count = f"{len(found)} violation{'s' if len(found) > 1 else ''}"
            lines = "".join(f"\n  - {violation}" for violation in found)
            raise SerializationError(f"Validation rule failed ({count}):{lines}")


class BaseSerde(_Base):
    """Base class of blocking serializers and deserializers."""

    _get_reader_schema = blocking(_Base._chosen)


class BaseSerializer(BaseSerde, Serializer):
    pass


class BaseDeserializer(BaseSerde, Deserializer):
    _get_writer_schema = blocking(_Base._asked)


class AsyncBaseSerde(_Base):
    """A serializer or a deserializer for asyncio."""

    is_async = True
    _get_reader_schema = _Base._chosen

    async def aclose(self) -> None:
        """Closes the rules, and the registry client if this object owns it."""
        await self._closed()


class AsyncBaseSerializer(AsyncBaseSerde, Serializer):
    async def __call__(  # type: ignore[override]
        self, obj: Any, ctx: Ctx = None
    ) -> Optional[bytes]:
        raise NotImplementedError


class AsyncBaseDeserializer(AsyncBaseSerde, Deserializer):
    _get_writer_schema = _Base._asked


def build_serde(
    schema_registry_client: Optional[SchemaRegistryClient],
    schema_registry_conf: Conf,
    construct: Callable[[Any], S],
    init: Optional[Callable[[S], Any]] = None,
) -> S:
    """Calls `construct` with the given registry client, or with a new one that the result owns."""
    given = (schema_registry_client, schema_registry_conf, construct, init)
    made: S = run(built(SchemaRegistryClient, *given))
    return made


async def async_build_serde(
    schema_registry_client: Optional[AsyncSchemaRegistryClient],
    schema_registry_conf: Conf,
    construct: Callable[[Any], Any],
    init: Optional[Callable[[Any], Any]] = None,
) -> Any:
    """Like `build_serde`, but awaits the results of `construct` and `init`."""
    given = (schema_registry_client, schema_registry_conf, construct, init)
    return await built(AsyncSchemaRegistryClient, *given)


async def built(kind: Any, client: Any, conf: Conf, construct: Any, init: Any) -> Any:
    if conf is not None:
        if client is not None:
            raise ValueError(
                "Cannot specify both a Schema Registry client and a configuration; use one or the "
                "other"
            )
        client = kind.new_client(conf)
    try:
        made = await settle(construct(client))
    except BaseException:
        if conf is not None:
            await _close(client)
        raise
    if conf is not None:
        made.own_schema_registry_client()
    try:
        if init is not None:
            await settle(init(made))
    except BaseException:
        await _close(made)
        raise
    return made


async def _close(what: Any) -> None:
    await settle(what.aclose() if hasattr(what, "aclose") else what.close())
