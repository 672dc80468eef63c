"""JSON serializers for a schema registry, validated by jsonschema. Requires `wellhead[json]`."""

# mypy: disable-error-code="import-untyped"

from typing import Any, Callable, Dict, NamedTuple, Optional, Union

from .._callbacks import USE_DEF, refuse_coroutine
from ..serialization import DeserializerBuilder, SerializationError, SerializerBuilder
from ._base import AsyncBaseDeserializer, AsyncBaseSerializer, BaseDeserializer, BaseSerializer
from ._builders import Builds, BuildsAsync
from ._drive import run
from ._extra import needs
from ._fields import JSONFields
from ._frame import SchemaId
from ._json import _json_dumps, _json_loads
from ._model import Schema
from ._serde import Awaited, Client, Conf, Ctx, FromDict, Plan, Reader, ToDict, Writer
from .common.json_schema import (
    DEFAULT_SPEC,
    JsonMessage,
    JsonSchema,
    get_inline_tags,
    get_type,
    transform,
    validate_message,
)
from .rule_registry import RuleRegistry

with needs("json"):
    import jsonschema as _jsonschema
    import referencing

_referencing: Any = referencing  # type checkers do not see the arguments of its classes

__all__ = [
    "AsyncJSONDeserializer",
    "AsyncJSONDeserializerBuilder",
    "AsyncJSONSerializer",
    "AsyncJSONSerializerBuilder",
    "DEFAULT_SPEC",
    "JSONDeserializer",
    "JSONDeserializerBuilder",
    "JSONSerializer",
    "JSONSerializerBuilder",
    "JsonMessage",
    "JsonSchema",
    "get_inline_tags",
    "get_type",
    "transform",
    "validate_message",
]


class _Parsed(NamedTuple):
    contents: Any
    validator: Any


def _fetched(uri: str) -> Any:
    """A schema may name another by an address: nobody is asked who is not the registry."""
    raise _referencing.exceptions.NoSuchResource(ref=uri)


class _JSON:
    schema_type = "JSON"

    def _parse(self, schema: Schema, references: Dict[str, Schema]) -> _Parsed:
        known = _referencing.Registry(retrieve=_fetched)
        for name, used in references.items():
            contents = _json_loads(used.schema_str or "")
            resource = _referencing.Resource.from_contents(contents, DEFAULT_SPEC)
            known = known.with_resource(name, resource)
        contents = _json_loads(schema.schema_str or "")
        kind = _jsonschema.validators.validator_for(contents)
        kind.check_schema(contents)
        return _Parsed(contents, kind(contents, registry=known))

    def _fields(self, parsed: Any) -> JSONFields:
        return JSONFields(parsed.validator)


def _title(parsed: Optional[_Parsed]) -> Optional[str]:
    contents = parsed.contents if parsed is not None else None
    return contents.get("title") if isinstance(contents, dict) else None


def _check(parsed: _Parsed, value: Any) -> None:
    """SerializationError that says which member is wrong."""
    try:
        parsed.validator.validate(value)
    except _jsonschema.ValidationError as e:
        at = "" if e.json_path == "$" else f"{e.json_path}: "
        raise SerializationError(f"{at}{e.message}") from e
    except _referencing.exceptions.Unresolvable as e:
        raise SerializationError(
            f"the schema refers to {e.ref}, which is not among its references: register that "
            "schema and add it to `references`"
        ) from e


class _JSONWriter(_JSON, Writer):
    own = {"validate": True}

    def __init__(
        self,
        schema_str: Union[str, Schema, None],
        schema_registry_client: Client,
        to_dict: ToDict = None,
        conf: Conf = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
        json_encode: Optional[Callable[..., Any]] = None,
    ) -> None:
        schema = Schema(schema_str, "JSON") if isinstance(schema_str, str) else schema_str
        super().__init__(schema_registry_client, schema, to_dict, conf, rule_conf, rule_registry)
        refuse_coroutine(json_encode, "json_encode", USE_DEF)
        self._json_encode: Callable[..., Any] = json_encode or _json_dumps
        self._validate = self._flag("validate")
        self._schema_name: Optional[str] = None
        self._parsed_schema: Optional[_Parsed] = None
        self._ready()

    async def _open(self) -> None:
        if self._schema is not None and self._parsed_schema is None:
            self._parsed_schema = await self._parsed(self._schema)
            self._schema_name = _title(self._parsed_schema)

    def _record_name(self, obj: Any) -> Optional[str]:
        return self._schema_name

    def _encode(self, plan: Plan, value: Any) -> bytes:
        if self._validate:
            _check(plan.parsed, value)
        text = self._json_encode(value)
        return text.encode() if isinstance(text, str) else bytes(text)


class JSONSerializer(_JSONWriter, BaseSerializer):
    """Validates objects and serializes them to JSON, with the schema ID in a prefix or a header.

    If `schema_str` is None, the schema comes from the registry (see use.latest.version).
    `to_dict(obj, ctx)` converts an object to a dict. See docs/guides/schemas.md for `conf`.
    """

    def __call__(self, obj: Any, ctx: Ctx = None) -> Optional[bytes]:
        return run(self._serialize(obj, ctx))


class AsyncJSONSerializer(Awaited, _JSONWriter, AsyncBaseSerializer):
    """JSONSerializer for asyncio: `serializer = await AsyncJSONSerializer(...)`."""

    async def __call__(  # type: ignore[override]
        self, obj: Any, ctx: Ctx = None
    ) -> Optional[bytes]:
        await self._open()
        return await self._serialize(obj, ctx)


class _JSONReader(_JSON, Reader):
    own = {"validate": True}

    def __init__(
        self,
        schema_str: Union[str, Schema, None],
        from_dict: FromDict = None,
        schema_registry_client: Client = None,
        conf: Conf = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
        json_decode: Optional[Callable[..., Any]] = None,
    ) -> None:
        if schema_str is not None and not isinstance(schema_str, (str, Schema)):
            raise TypeError("You must pass either str or Schema")
        schema = Schema(schema_str, "JSON") if isinstance(schema_str, str) else schema_str
        if schema_registry_client is None:
            missing = "schema_registry_client must be provided if "
            if schema is None:
                raise ValueError(missing + '"schema_str" is not provided')
            if schema.references:
                raise ValueError(missing + '"schema_str" is a Schema instance with references')
        super().__init__(schema_registry_client, schema, from_dict, conf, rule_conf, rule_registry)
        refuse_coroutine(json_decode, "json_decode", USE_DEF)
        self._json_decode: Callable[..., Any] = json_decode or _json_loads
        self._validate = self._flag("validate")
        self._ready()

    async def _open(self) -> None:
        if self._schema is not None:
            await self._parsed(self._schema)

    def _name_of(self, parsed: Any, id: SchemaId) -> Optional[str]:
        return _title(parsed)

    def _decode(self, payload: bytes, writer: Any, reader: Any) -> Any:
        try:
            return self._json_decode(payload)
        except ValueError as e:
            raise SerializationError(f"the message is not JSON: {e}") from e

    def _check(self, schema: Optional[Schema], parsed: Any, value: Any) -> None:
        if self._validate and parsed is not None:
            _check(parsed, value)


class JSONDeserializer(_JSONReader, BaseDeserializer):
    """Deserializes JSON to dicts, or to objects with `from_dict(dict, ctx)`.

    Messages are validated against `schema_str`, or by default against their writer schema. See
    docs/guides/schemas.md for `conf`.
    """

    def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return run(self._deserialize(data, ctx))


class AsyncJSONDeserializer(Awaited, _JSONReader, AsyncBaseDeserializer):
    """JSONDeserializer for asyncio: `deserializer = await AsyncJSONDeserializer(...)`."""

    async def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return await self._deserialize(data, ctx)


class JSONSerializerBuilder(Builds, SerializerBuilder):
    """Makes a JSONSerializer when a client is made."""

    kind = JSONSerializer


class JSONDeserializerBuilder(Builds, DeserializerBuilder):
    """Makes a JSONDeserializer when a client is made."""

    kind = JSONDeserializer


class AsyncJSONSerializerBuilder(BuildsAsync, SerializerBuilder):  # type: ignore[misc]
    """Makes an AsyncJSONSerializer when a client is made."""

    kind = AsyncJSONSerializer


class AsyncJSONDeserializerBuilder(BuildsAsync, DeserializerBuilder):  # type: ignore[misc]
    """Makes an AsyncJSONDeserializer when a client is made."""

    kind = AsyncJSONDeserializer
