"""What the serializers of all three formats share: from an object to a subject, its schema and its
rules, and back from the schema that a message names.

Owns the properties, the order of the steps, and what is asked of the registry once only. A format
says how its schemas are read and its bytes are made. Each step is written once, see `_drive`."""

import io
from types import CoroutineType
from typing import (
    Any,
    Callable,
    Dict,
    Generator,
    List,
    NamedTuple,
    Optional,
    Self,
    Set,
    Tuple,
    Union,
    cast,
)

from .._callbacks import USE_DEF, refuse_coroutine
from ..serialization import MessageField, SerializationContext, SerializationError
from ._base import _Base
from ._cache import ParsedSchemaCache
from ._client import AsyncSchemaRegistryClient, SchemaRegistryClient
from ._drive import run, settle
from ._frame import SchemaId, dual_schema_id_deserializer, prefix_schema_id_serializer
from ._model import RegisteredSchema, RuleMode, RulePhase, Schema
from ._rules import Migration, Runner, clear_original_key, has_rules, rules_of, set_original_key
from ._validation import ValidationRulesExecution
from .error import SchemaRegistryError
from .rule_registry import RuleRegistry

Ctx = Optional[SerializationContext]
Conf = Optional[Dict[str, Any]]
Client = Union[SchemaRegistryClient, AsyncSchemaRegistryClient, None]
ToDict = Optional[Callable[[Any, SerializationContext], Any]]
FromDict = Optional[Callable[[Any, SerializationContext], Any]]

_BOTH = {
    "use.latest.version": False,
    "use.latest.with.metadata": None,
    "subject.name.strategy.type": None,
    "subject.name.strategy.conf": None,
    "subject.name.strategy": None,
}
_WRITER = {
    "auto.register.schemas": True,
    "normalize.schemas": False,
    "use.schema.id": None,
    "schema.id.serializer": prefix_schema_id_serializer,
}
_READER = {"schema.id.deserializer": dual_schema_id_deserializer}


class Plan(NamedTuple):
    """How the messages of a subject are written, as long as the registry says the same."""

    chosen: Optional[RegisteredSchema]
    schema: Schema
    id: SchemaId
    parsed: Any


class Serde(_Base):
    """A serializer or a deserializer. `registry` is a client of either world, or None."""

    #: AVRO, JSON or PROTOBUF; and the form in which a registry is asked for schemas.
    schema_type = ""
    fmt: Optional[str] = None
    own: Dict[str, Any] = {}

    def __init__(
        self,
        registry: Any,
        defaults: Dict[str, Any],
        conf: Conf,
        rule_conf: Conf,
        rule_registry: Optional[RuleRegistry],
    ) -> None:
        if not self.is_async and isinstance(registry, AsyncSchemaRegistryClient):
            raise TypeError(
                f"{type(self).__name__} needs a SchemaRegistryClient: an AsyncSchemaRegistryClient "
                f"goes with Async{type(self).__name__}"
            )
        self._registry = registry
        self._options = {**_BOTH, **defaults, **self.own, **(conf or {})}
        self._use_latest_version = self._flag("use.latest.version")
        self._use_schema_id = self._typed("use.schema.id", int, "an int")
        self._use_latest_with_metadata = self._typed("use.latest.with.metadata", dict, "a dict")
        #: The registry may change its mind about the schema of a subject.
        self._follows = self._use_schema_id is None and (
            self._use_latest_version or self._use_latest_with_metadata is not None
        )
        strategy = (self._options.pop(f"subject.name.strategy{s}") for s in (".type", ".conf", ""))
        self.configure_subject_name_strategy(*strategy)
        self._rule_registry = rule_registry or RuleRegistry.get_global_instance()
        client_conf = registry.config() if registry is not None else {}
        for rule in [*self._rule_registry.get_executors(), *self._rule_registry.get_actions()]:
            rule.configure(client_conf, rule_conf or {})
        self._parsed_schemas = ParsedSchemaCache()

    def _ready(self) -> None:
        """All properties are taken. One that waits for the registry reads its schema now."""
        if self._options:
            raise ValueError(f"Unrecognized properties: {', '.join(self._options)}")
        if not self.is_async:
            run(self._open())

    async def _open(self) -> None:
        """Reads the schema that the program gave."""

    def _flag(self, name: str) -> bool:
        value: bool = self._typed(name, bool, "a boolean")
        return value

    def _typed(self, name: str, kind: type, called: str) -> Any:
        value = self._options.pop(name, None)
        if value is not None and not isinstance(value, kind):
            raise ValueError(f"{name} must be {called} value, not {value!r}")
        return value

    def _function(self, name: str) -> Callable[..., Any]:
        value: Any = self._options.pop(name)
        if not callable(value):
            raise ValueError(f"{name} must be callable")
        function: Callable[..., Any] = value
        return function

    def _parse(self, schema: Schema, references: Dict[str, Schema]) -> Any:
        """A schema as its format's library has it. `references` are by the names it uses."""
        raise NotImplementedError

    async def _parsed(self, schema: Schema) -> Any:
        known = self._parsed_schemas.get_parsed_schema(schema)
        if known is None:
            if schema.schema_str is None:
                raise SerializationError("the registry returned this schema without its definition")
            references: Dict[str, Schema] = {}
            await self._resolve(schema, references, set())
            known = self._parse(schema, references)
            self._parsed_schemas.set(schema, known)
        return known

    async def _resolve(self, schema: Schema, found: Dict[str, Schema], seen: Set[str]) -> None:
        """The schemas that one uses, and theirs: each after those that it uses itself."""
        for reference in schema.references or []:
            name = reference.name
            if name is None or reference.subject is None or reference.version is None:
                raise TypeError(f"a reference needs a name, a subject and a version: {reference}")
            if name in seen or self._is_builtin(name):
                continue
            seen.add(name)
            used = await settle(
                self._registry.get_version(reference.subject, reference.version, True, self.fmt)
            )
            await self._resolve(used.schema, found, seen)
            found[name] = used.schema

    def _is_builtin(self, name: str) -> bool:
        return False

    def _fields(self, parsed: Any) -> Callable[..., Any]:
        """How rules for single members go through a message."""
        raise NotImplementedError


class Writer(Serde):
    """An object to the bytes of a message."""

    def __init__(
        self,
        registry: Any,
        schema: Optional[Schema],
        to_dict: Optional[Callable[..., Any]],
        conf: Conf,
        rule_conf: Conf,
        rule_registry: Optional[RuleRegistry],
    ) -> None:
        if registry is None:
            raise ValueError(f"{type(self).__name__} needs a schema registry client")
        super().__init__(registry, _WRITER, conf, rule_conf, rule_registry)
        if to_dict is not None and not callable(to_dict):
            raise ValueError(
                "to_dict must be callable with the signature "
                "to_dict(object, SerializationContext)->dict"
            )
        self._schema = schema
        if not isinstance(self, Awaited):
            refuse_coroutine(to_dict, "to_dict", "use an async serializer")
        self._to_dict = to_dict
        self._auto_register = self._flag("auto.register.schemas")
        self._normalize_schemas = self._flag("normalize.schemas")
        if self._use_latest_version and self._auto_register:
            raise ValueError("cannot enable both use.latest.version and auto.register.schemas")
        self._schema_id_serializer = self._function("schema.id.serializer")
        refuse_coroutine(self._schema_id_serializer, "schema.id.serializer", USE_DEF)
        self.configure_validation_rules(self._options)
        self._plans: Dict[str, Plan] = {}

    def _record_name(self, obj: Any) -> Optional[str]:
        raise NotImplementedError

    def _encode(self, plan: Plan, value: Any) -> bytes:
        raise NotImplementedError

    async def _own_schema(self, ctx: Ctx) -> Schema:
        """The schema that the program gave."""
        if self._schema is None:
            raise SerializationError(
                "there is no schema: give one to the serializer, or set use.latest.version (with "
                "auto.register.schemas=False) or use.schema.id"
            )
        return self._schema

    def _indexes(self) -> Optional[List[int]]:
        return None

    async def _registered(self, subject: str, schema: Schema) -> RegisteredSchema:
        client, normalize = self._registry, self._normalize_schemas
        if self._auto_register:
            registered: RegisteredSchema = await settle(
                client.register_schema_full_response(subject, schema, normalize_schemas=normalize)
            )
            return registered
        try:
            registered = await settle(
                client.lookup_schema(subject, schema, normalize_schemas=normalize)
            )
        except SchemaRegistryError as e:
            if e.http_status_code == 404 and e.hint is None:
                e.hint = f"{subject} has no such schema, and auto.register.schemas is False"
            raise
        return cast(RegisteredSchema, registered)

    async def _plan(self, subject: Optional[str], ctx: Ctx) -> Plan:
        if subject is None:
            raise SerializationError(
                "the message has no subject: the strategy needs a record name, which this schema "
                "lacks; use topic_subject_name_strategy"
            )
        known = self._plans.get(subject)
        if known is not None and not self._follows:
            return known
        chosen = await self._chosen(subject, self.fmt)
        if known is not None and known.chosen is chosen:
            return known
        if chosen is not None:
            at, schema = chosen, chosen.schema
        else:
            schema = await self._own_schema(ctx)
            at = await self._registered(subject, schema)
        id = SchemaId(self.schema_type, at.schema_id, at.guid, self._indexes())
        plan = Plan(chosen, schema, id, await self._parsed(schema))
        self._plans[subject] = plan
        return plan

    async def _serialize(self, obj: Any, ctx: Ctx) -> Optional[bytes]:
        try:
            if obj is None:
                return None
            subject = await self._subject(ctx, self._record_name(obj))
            plan = await self._plan(subject, ctx)
            value = obj if self._to_dict is None else self._to_dict(obj, ctx)
            if type(value) is CoroutineType:
                value = await value
            if plan.schema.rule_set is None and self._validation_rule_executor is None:
                return self._framed(self._encode(plan, value), ctx, plan)
            return self._framed(self._ruled(plan, value, ctx, str(subject)), ctx, plan)
        finally:
            _leave_key(obj, ctx)

    def _ruled(self, plan: Plan, value: Any, ctx: Ctx, subject: str) -> bytes:
        """The bytes of a message that may have rules."""
        runner, fields = Runner(self._rule_registry, ctx, subject), self._fields(plan.parsed)
        self._validate_rules(ValidationRulesExecution.BEFORE_DOMAIN_RULES, fields, value)
        value = runner.run(RulePhase.DOMAIN, RuleMode.WRITE, None, plan.schema, value, fields)
        self._validate_rules(ValidationRulesExecution.AFTER_DOMAIN_RULES, fields, value)
        payload = self._encode(plan, value)
        payload = runner.run(RulePhase.ENCODING, RuleMode.WRITE, None, plan.schema, payload)
        return cast(bytes, payload)

    def _framed(self, payload: bytes, ctx: Ctx, plan: Plan) -> bytes:
        message: bytes = self._schema_id_serializer(payload, ctx, plan.id)
        return message


class Reader(Serde):
    """The bytes of a message to an object."""

    def __init__(
        self,
        registry: Any,
        schema: Optional[Schema],
        from_dict: Optional[Callable[..., Any]],
        conf: Conf,
        rule_conf: Conf,
        rule_registry: Optional[RuleRegistry],
    ) -> None:
        super().__init__(registry, _READER, conf, rule_conf, rule_registry)
        if from_dict is not None and not callable(from_dict):
            raise ValueError(
                "from_dict must be callable with the signature "
                "from_dict(dict, SerializationContext) -> object"
            )
        self._schema = schema
        if not isinstance(self, Awaited):
            refuse_coroutine(from_dict, "from_dict", "use an async deserializer")
        self._from_dict = from_dict
        self._schema_id_deserializer = self._function("schema.id.deserializer")
        refuse_coroutine(self._schema_id_deserializer, "schema.id.deserializer", USE_DEF)
        # What an id means never changes.
        self._writers: Dict[Any, Tuple[Schema, Any]] = {}

    def _name_of(self, parsed: Any, id: SchemaId) -> Optional[str]:
        """The name of the record that a message is."""
        raise NotImplementedError

    def _decode(self, payload: bytes, writer: Any, reader: Any) -> Any:
        """`reader` is None where the message is wanted as it was written."""
        raise NotImplementedError

    def _migrated(self, value: Any, reader: Any) -> Any:
        """A message that rules brought to another version, as its reader wants it."""
        return value

    def _plain(self, payload: bytes, writer: Any, id: SchemaId) -> Any:
        """The message in the form that rules between versions take."""
        return self._decode(payload, writer, None)

    async def _written(self, id: SchemaId, subject: Optional[str]) -> Tuple[Schema, Any]:
        """The schema of a message, as text and as the format's library has it."""
        key = (id.id, id.guid, subject)
        known = self._writers.get(key)
        if known is None:
            schema = await self._asked(id, subject, self.fmt)
            known = self._writers[key] = schema, await self._parsed(schema)
        return known

    async def _deserialize(self, data: Optional[bytes], ctx: Ctx) -> Any:
        try:
            return None if data is None else await self._object(data, ctx)
        finally:
            _leave_key(data, ctx)

    async def _object(self, data: bytes, ctx: Ctx) -> Any:
        id = SchemaId(self.schema_type)
        payload: Any = self._schema_id_deserializer(data, ctx, id)
        if isinstance(payload, io.BytesIO):
            payload = payload.read()
        subject = await self._subject(ctx, None) if ctx is not None else None
        written: Optional[Schema] = None
        writer: Any = None
        if self._registry is not None:
            written, writer = await self._written(id, subject)
            if subject is None and ctx is not None:
                subject = await self._subject(ctx, self._name_of(writer, id))
        if written is not None and written.rule_set is not None:
            runner = Runner(self._rule_registry, ctx, str(subject), data)
            payload = runner.run(RulePhase.ENCODING, RuleMode.READ, None, written, payload)
        chosen = await self._chosen(subject, self.fmt)
        wanted = chosen.schema if chosen is not None else self._schema or written
        reader = writer if wanted is written or wanted is None else await self._parsed(wanted)
        value: Any = None
        steps: List[Migration] = []
        if chosen is not None and written is not None and subject is not None:
            steps = await self._steps(subject, written, chosen)
        if steps:
            value = self._plain(payload, writer, id)
            for mode, source, target in steps:
                value = self._execute_rules(
                    ctx, str(subject), mode, source.schema, target.schema, value, None, None, data
                )
            value = self._migrated(value, reader)
        else:
            value = self._decode(payload, writer, reader)
        if wanted is not None and wanted.rule_set is not None:
            fields = self._fields(reader)
            value = self._execute_rules(
                ctx, str(subject), RuleMode.READ, None, wanted, value, None, fields, data
            )
        self._check(wanted, reader, value)
        value = value if self._from_dict is None else self._from_dict(value, ctx)
        return await value if type(value) is CoroutineType else value

    def _check(self, schema: Optional[Schema], parsed: Any, value: Any) -> None:
        """Whether the object is what its schema says, where that is not known by now."""

    async def _steps(
        self, subject: str, written: Schema, wanted: RegisteredSchema
    ) -> List[Migration]:
        """The versions with rules between the message's and the one that is wanted."""
        client = self._registry
        first: RegisteredSchema = await settle(
            client.lookup_schema(subject, written, False, None, True)
        )
        if first.version is None or wanted.version is None or first.version == wanted.version:
            return []
        up = first.version < wanted.version
        low, high = (first, wanted) if up else (wanted, first)
        versions = [low]
        for number in range((low.version or 0) + 1, high.version or 0):
            versions.append(await settle(client.get_version(subject, number, True, self.fmt)))
        versions.append(high)
        mode = RuleMode.UPGRADE if up else RuleMode.DOWNGRADE
        steps = [
            Migration(mode, older, newer) if up else Migration(mode, newer, older)
            for older, newer in zip(versions, versions[1:])
            if has_rules(rules_of(newer.schema, RulePhase.MIGRATION), mode)
        ]
        return steps if up else steps[::-1]


def _leave_key(given: Any, ctx: Ctx) -> None:
    """The rules of a record's value know its key, and those of the next record do not."""
    if ctx is not None and ctx.field == MessageField.KEY:
        set_original_key(given)
    else:
        clear_original_key()


class Awaited:
    """What only those for asyncio have: `await` makes them ready, and tells what is wrong."""

    _open: Callable[[], Any]

    def __await__(self) -> Generator[Any, None, Self]:
        yield from self._open().__await__()
        return self
