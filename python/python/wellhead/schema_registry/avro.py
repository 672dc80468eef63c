"""Avro serializers for a schema registry, based on fastavro. Requires `wellhead[avro]`."""

import io
import json
from typing import Any, Dict, Optional, Union

from ..serialization import DeserializerBuilder, SerializationError, SerializerBuilder
from ._base import AsyncBaseDeserializer, AsyncBaseSerializer, BaseDeserializer, BaseSerializer
from ._builders import Builds, BuildsAsync
from ._drive import run
from ._extra import needs
from ._fields import AvroFields
from ._frame import SchemaId
from ._model import Schema
from ._serde import Awaited, Client, Conf, Ctx, FromDict, Plan, Reader, ToDict, Writer
from .common.avro import (
    AvroMessage,
    AvroSchema,
    LocalSchemaRepository,
    _schema_loads,
    get_inline_tags,
    get_type,
    parse_schema_with_repo,
    transform,
    validate_message,
)
from .rule_registry import RuleRegistry

with needs("avro"):
    import fastavro as _fastavro
    import fastavro.schema

_schemas: Any = fastavro.schema  # it has types in part only

__all__ = [
    "AsyncAvroDeserializer",
    "AsyncAvroDeserializerBuilder",
    "AsyncAvroSerializer",
    "AsyncAvroSerializerBuilder",
    "AvroDeserializer",
    "AvroDeserializerBuilder",
    "AvroMessage",
    "AvroSchema",
    "AvroSerializer",
    "AvroSerializerBuilder",
    "LocalSchemaRepository",
    "get_inline_tags",
    "get_type",
    "parse_schema_with_repo",
    "transform",
    "validate_message",
]


def _given(schema: Any) -> Optional[Schema]:
    if isinstance(schema, str):
        return _schema_loads(schema)
    return schema if isinstance(schema, Schema) else None


def _full_name(schema: Any) -> Optional[str]:
    if not isinstance(schema, dict) or "name" not in schema:
        return None
    name, namespace = schema["name"], schema.get("namespace")
    return f"{namespace}.{name}" if namespace and "." not in name else str(name)


class _Avro:
    schema_type = "AVRO"

    def _parse(self, schema: Schema, references: Dict[str, Schema]) -> Any:
        named: Dict[str, Any] = {}
        for name, used in references.items():
            named[name] = json.loads(used.schema_str or "")
            named[_full_name(named[name]) or name] = named[name]
        text = (_given(schema.schema_str) or schema).schema_str or ""
        try:
            named["$root"] = json.loads(text)
        except ValueError as e:
            hint = "a primitive type name needs JSON quotes, as in '\"string\"'"
            raise ValueError(f"the schema is not JSON: {e} in {text[:200]}; {hint}") from e
        try:
            return _schemas.load_schema("$root", repo=LocalSchemaRepository(named))
        except _schemas.UnknownType as e:
            raise _schemas.UnknownType(
                f"the schema uses {e.name}, which is neither an Avro type nor a reference"
            ) from e

    def _fields(self, parsed: Any) -> AvroFields:
        return AvroFields(parsed)


def _type_name(parsed: Any) -> Optional[str]:
    """The name of a record, or of a plain type; a union has none."""
    if isinstance(parsed, dict):
        name = parsed.get("name", parsed.get("type"))
        return name if isinstance(name, str) else None
    return parsed if isinstance(parsed, str) else None


def _is_bytes(parsed: Any) -> bool:
    """Such messages are their bytes, without the length that Avro has before them elsewhere."""
    plain = parsed.get("type") if isinstance(parsed, dict) else parsed
    return bool(plain == "bytes")


class _AvroWriter(_Avro, Writer):
    own = {"validate.strict": False, "validate.strict.allow.default": False}

    def __init__(
        self,
        schema_registry_client: Client,
        schema_str: Union[str, Schema, None] = None,
        to_dict: ToDict = None,
        conf: Conf = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
    ) -> None:
        schema = _given(schema_str)
        super().__init__(schema_registry_client, schema, to_dict, conf, rule_conf, rule_registry)
        self._strict = self._flag("validate.strict")
        self._strict_allow_default = self._flag("validate.strict.allow.default")
        self._schema_name: Optional[str] = None
        self._parsed_schema: Any = None
        self._ready()

    async def _open(self) -> None:
        if self._schema is not None and self._parsed_schema is None:
            self._parsed_schema = await self._parsed(self._schema)
            self._schema_name = _type_name(self._parsed_schema)

    def _record_name(self, obj: Any) -> Optional[str]:
        return self._schema_name

    def _encode(self, plan: Plan, value: Any) -> bytes:
        if _is_bytes(plan.parsed):
            return value.encode() if isinstance(value, str) else bytes(value)
        out = io.BytesIO()
        strict = {"strict": self._strict, "strict_allow_default": self._strict_allow_default}
        _fastavro.schemaless_writer(out, plan.parsed, value, **strict)
        return out.getvalue()


class AvroSerializer(_AvroWriter, BaseSerializer):
    """Serializes objects to Avro, with the schema ID in a prefix or a header.

    If `schema_str` is None, the schema comes from the registry (see use.latest.version).
    `to_dict(obj, ctx)` converts an object to a dict. See docs/guides/schemas.md for `conf`.
    """

    def __call__(self, obj: Any, ctx: Ctx = None) -> Optional[bytes]:
        return run(self._serialize(obj, ctx))


class AsyncAvroSerializer(Awaited, _AvroWriter, AsyncBaseSerializer):
    """AvroSerializer for asyncio: `serializer = await AsyncAvroSerializer(...)`."""

    async def __call__(  # type: ignore[override]
        self, obj: Any, ctx: Ctx = None
    ) -> Optional[bytes]:
        await self._open()
        return await self._serialize(obj, ctx)


class _AvroReader(_Avro, Reader):
    def __init__(
        self,
        schema_registry_client: Client,
        schema_str: Union[str, Schema, None] = None,
        from_dict: FromDict = None,
        return_record_name: bool = False,
        conf: Conf = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
    ) -> None:
        schema = _given(schema_str)
        if schema is None and schema_str is not None:
            raise TypeError("You must pass either schema string or schema object")
        if not isinstance(return_record_name, bool):
            raise ValueError("return_record_name must be a boolean value")
        super().__init__(schema_registry_client, schema, from_dict, conf, rule_conf, rule_registry)
        self._return_record_name = return_record_name
        self._ready()

    async def _open(self) -> None:
        if self._schema is not None:
            await self._parsed(self._schema)

    def _name_of(self, parsed: Any, id: SchemaId) -> Optional[str]:
        return _type_name(parsed)

    def _decode(self, payload: bytes, writer: Any, reader: Any) -> Any:
        if _is_bytes(writer):
            return payload
        wanted = None if reader is writer else reader
        try:
            data = io.BytesIO(payload)
            return _fastavro.schemaless_reader(data, writer, wanted, self._return_record_name)
        except (EOFError, IndexError) as e:
            raise SerializationError("the message is too short for its schema") from e


class AvroDeserializer(_AvroReader, BaseDeserializer):
    """Deserializes Avro to dicts, or to objects with `from_dict(dict, ctx)`.

    `schema_str` is the reader schema, and defaults to each message's writer schema. See
    docs/guides/schemas.md for `conf`.
    """

    def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return run(self._deserialize(data, ctx))


class AsyncAvroDeserializer(Awaited, _AvroReader, AsyncBaseDeserializer):
    """AvroDeserializer for asyncio: `deserializer = await AsyncAvroDeserializer(...)`."""

    async def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return await self._deserialize(data, ctx)


class AvroSerializerBuilder(Builds, SerializerBuilder):
    """Makes an AvroSerializer when a client is made."""

    kind = AvroSerializer


class AvroDeserializerBuilder(Builds, DeserializerBuilder):
    """Makes an AvroDeserializer when a client is made."""

    kind = AvroDeserializer


class AsyncAvroSerializerBuilder(BuildsAsync, SerializerBuilder):  # type: ignore[misc]
    """Makes an AsyncAvroSerializer when a client is made."""

    kind = AsyncAvroSerializer


class AsyncAvroDeserializerBuilder(BuildsAsync, DeserializerBuilder):  # type: ignore[misc]
    """Makes an AsyncAvroDeserializer when a client is made."""

    kind = AsyncAvroDeserializer
