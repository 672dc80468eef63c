"""Protobuf messages with their schemas in a registry. protobuf does the format.

    pip install 'wellhead[protobuf]'
"""

# mypy: disable-error-code="import-untyped"

import base64
import binascii
import importlib
from typing import TYPE_CHECKING, Any, Dict, List, Optional

from ..serialization import DeserializerBuilder, SerializationError, SerializerBuilder
from ._base import AsyncBaseDeserializer, AsyncBaseSerializer, BaseDeserializer, BaseSerializer
from ._builders import Builds, BuildsAsync
from ._drive import run, settle
from ._extra import needs
from ._fields import ProtobufFields
from ._frame import SchemaId, write_indexes
from ._model import Schema, SchemaReference
from ._serde import Awaited, Client, Conf, Ctx, Plan, Reader, Writer
from ._subjects import reference_subject_name_strategy
from .common.protobuf import (
    decimal_to_protobuf,
    get_inline_tags,
    get_type,
    is_map_field,
    protobuf_to_decimal,
    protobuf_to_variant,
    transform,
    validate_message,
    variant_to_protobuf,
)
from .rule_registry import RuleRegistry

with needs("protobuf"):
    import google.protobuf.descriptor_pb2 as _descriptors
    import google.protobuf.descriptor_pool as _pools
    import google.protobuf.json_format as _json_format
    import google.protobuf.message as _messages
    import google.protobuf.message_factory as _classes

if TYPE_CHECKING:  # for freezers
    from . import _frozen as _frozen

__all__ = [
    "AsyncProtobufDeserializer",
    "AsyncProtobufDeserializerBuilder",
    "AsyncProtobufSerializer",
    "AsyncProtobufSerializerBuilder",
    "ProtobufDeserializer",
    "ProtobufDeserializerBuilder",
    "ProtobufSerializer",
    "ProtobufSerializerBuilder",
    "decimal_to_protobuf",
    "get_inline_tags",
    "get_type",
    "is_map_field",
    "protobuf_to_decimal",
    "protobuf_to_variant",
    "transform",
    "validate_message",
    "variant_to_protobuf",
]

_BUILTIN = ("confluent/", "google/protobuf/", "google/type/")


def _create_index_array(descriptor: Any) -> List[int]:
    """Where a message stands in its file: its number there, or those of the ones around it."""
    outer = descriptor.containing_type
    siblings = (
        list(descriptor.file.message_types_by_name.values())
        if outer is None
        else list(outer.nested_types)
    )
    at = [d.full_name for d in siblings].index(descriptor.full_name)
    return [at] if outer is None else [*_create_index_array(outer), at]


def _checked(message_type: Any) -> Any:
    if not hasattr(message_type, "DESCRIPTOR"):
        raise TypeError(f"a class of messages that protoc made is needed, not {message_type!r}")
    return message_type


def _schema_to_str(file: Any) -> str:
    """A file in the form that registries call `serialized`."""
    return base64.b64encode(file.serialized_pb).decode("ascii")


def _builtin_file(name: str) -> Any:
    """A file that comes with a library, and not from a registry."""
    module = name.removesuffix(".proto").replace("/", ".") + "_pb2"
    try:
        if name.startswith("confluent/"):
            return importlib.import_module(f"{__package__}.{module}").DESCRIPTOR
        with needs("protobuf"):
            return importlib.import_module(module).DESCRIPTOR
    except ImportError as e:
        raise SerializationError(f"the schema imports {name}, which is not known here: {e}") from e


class _File:
    """A schema's file. It is read when its descriptors are wanted, which rules and strategies do:
    not every registry can give it in a form that they are read from."""

    def __init__(self, schema: Schema, references: Dict[str, Schema]) -> None:
        self._schema = schema
        self._references = references
        self._read: Any = None

    @property
    def descriptor(self) -> Any:
        if self._read is None:
            pool = _pools.DescriptorPool()
            added: Dict[str, Any] = {}
            for name, schema in self._references.items():
                self._add(pool, added, self._proto(name, schema))
            own = self._proto("default", self._schema)
            self._add(pool, added, own)
            self._read = pool.FindFileByName(own.name)
        return self._read

    def _proto(self, name: str, schema: Schema) -> Any:
        proto = _descriptors.FileDescriptorProto()
        try:
            proto.ParseFromString(base64.b64decode(schema.schema_str or "", validate=True))
        except (binascii.Error, _messages.DecodeError) as e:
            raise SerializationError(
                f"the registry gives {name} as text, and its rules and its record's name need "
                "the form `serialized`, which this registry does not have"
            ) from e
        proto.name = name
        return proto

    def _add(self, pool: Any, added: Dict[str, Any], proto: Any) -> None:
        if proto.name in added:
            return
        added[proto.name] = proto
        for needed in proto.dependency:
            if needed not in added and needed.startswith(_BUILTIN):
                builtin = _descriptors.FileDescriptorProto()
                _builtin_file(needed).CopyToProto(builtin)
                self._add(pool, added, builtin)
        pool.AddSerializedFile(proto.SerializeToString())

    def named(self, full_name: str) -> Any:
        """The descriptor of a message; None where this version of the file has none."""
        try:
            return self.descriptor.pool.FindMessageTypeByName(full_name)
        except KeyError:
            return None

    def message(self, indexes: List[int]) -> Any:
        """The descriptor of the message that stands there."""
        inner = list(self.descriptor.message_types_by_name.values())
        found: Any = None
        for index in indexes:
            if not 0 <= index < len(inner):
                raise SerializationError(
                    f"the message says that its type is number {index} of {len(inner)} in its "
                    "schema: it is damaged, or the schema is another one's"
                )
            found = inner[index]
            inner = list(found.nested_types)
        return found


class _Protobuf:
    schema_type = "PROTOBUF"
    fmt: Optional[str] = "serialized"

    def _parse(self, schema: Schema, references: Dict[str, Schema]) -> _File:
        return _File(schema, references)

    def _is_builtin(self, name: str) -> bool:
        return name.startswith(_BUILTIN)

    def _fields(self, parsed: Any) -> ProtobufFields:
        return ProtobufFields(parsed.named)

    def _no_old_format(self, options: Dict[str, Any]) -> None:
        if options.pop("use.deprecated.format") is not False:
            raise ValueError("use.deprecated.format is no longer supported: it must be False")


class _ProtobufWriter(_Protobuf, Writer):
    own = {
        "skip.known.types": True,
        "reference.subject.name.strategy": reference_subject_name_strategy,
        "use.deprecated.format": False,
    }

    def __init__(
        self,
        msg_type: Any,
        schema_registry_client: Client,
        conf: Conf = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
    ) -> None:
        file = _checked(msg_type).DESCRIPTOR.file
        schema = Schema(_schema_to_str(file), "PROTOBUF")
        super().__init__(schema_registry_client, schema, None, conf, rule_conf, rule_registry)
        self._no_old_format(self._options)
        self._msg_class = msg_type
        self._index_array = _create_index_array(msg_type.DESCRIPTOR)
        self._skip_known_types = self._flag("skip.known.types")
        self._reference_subject = self._function("reference.subject.name.strategy")
        self._complete: Optional[Schema] = None
        self._ready()

    #: The argument that a type of messages is given by.
    _type_argument = "msg_type"
    # For programs that write such bytes themselves.
    _encode_varints = staticmethod(write_indexes)

    def _record_name(self, obj: Any) -> Optional[str]:
        if not isinstance(obj, self._msg_class):
            raise ValueError(f"message must be of type {self._msg_class} not {type(obj)}")
        name: str = self._msg_class.DESCRIPTOR.full_name
        return name

    def _indexes(self) -> Optional[List[int]]:
        return self._index_array

    async def _own_schema(self, ctx: Ctx) -> Schema:
        if self._complete is None:
            file = self._msg_class.DESCRIPTOR.file
            self._complete = Schema(
                _schema_to_str(file), "PROTOBUF", await self._references(ctx, file)
            )
        return self._complete

    async def _references(self, ctx: Ctx, file: Any) -> List[SchemaReference]:
        """The files that this one imports, each registered under a subject of its own."""
        found = []
        for needed in file.dependencies:
            if self._skip_known_types and self._is_builtin(needed.name):
                continue
            theirs = await self._references(ctx, needed)
            subject = await settle(self._reference_subject(ctx, needed))
            schema = Schema(_schema_to_str(needed), "PROTOBUF", theirs)
            if self._auto_register:
                await self._registered(subject, schema)
            at = await settle(
                self._registry.lookup_schema(
                    subject, schema, normalize_schemas=self._normalize_schemas
                )
            )
            found.append(SchemaReference(needed.name, subject, at.version))
        return found

    def _encode(self, plan: Plan, value: Any) -> bytes:
        data: bytes = value.SerializeToString()
        return data


class ProtobufSerializer(_ProtobufWriter, BaseSerializer):
    """Messages of one type to their bytes, with the schema's id in front or in a header.

    The schema is the type's own, with the files that it imports. docs/guides/schemas.md has the
    properties of `conf`.
    """

    def __call__(self, message: Any, ctx: Ctx = None) -> Optional[bytes]:
        return run(self._serialize(message, ctx))


class AsyncProtobufSerializer(Awaited, _ProtobufWriter, AsyncBaseSerializer):
    """ProtobufSerializer for asyncio: `serializer = await AsyncProtobufSerializer(...)`."""

    async def __call__(  # type: ignore[override]
        self, message: Any, ctx: Ctx = None
    ) -> Optional[bytes]:
        return await self._serialize(message, ctx)


class _ProtobufReader(_Protobuf, Reader):
    own = {"use.deprecated.format": False}
    #: The argument that a type of messages is given by.
    _type_argument = "message_type"

    def __init__(
        self,
        message_type: Any,
        conf: Conf = None,
        schema_registry_client: Client = None,
        rule_conf: Conf = None,
        rule_registry: Optional[RuleRegistry] = None,
    ) -> None:
        super().__init__(schema_registry_client, None, None, conf, rule_conf, rule_registry)
        self._no_old_format(self._options)
        self._msg_class = _classes.GetMessageClass(_checked(message_type).DESCRIPTOR)
        self._ready()

    def _name_of(self, parsed: Any, id: SchemaId) -> Optional[str]:
        name: str = parsed.message(id.message_indexes or [0]).full_name
        return name

    def _decode(self, payload: bytes, writer: Any, reader: Any) -> Any:
        return self._read(self._msg_class, payload)

    def _read(self, kind: Any, payload: bytes) -> Any:
        message = kind()
        try:
            message.ParseFromString(payload)
        except _messages.DecodeError as e:
            raise SerializationError(f"no {kind.DESCRIPTOR.full_name}: {e}") from e
        return message

    def _plain(self, payload: bytes, writer: Any, id: SchemaId) -> Any:
        kind = _classes.GetMessageClass(writer.message(id.message_indexes or [0]))
        return _json_format.MessageToDict(self._read(kind, payload), True)

    def _migrated(self, value: Any, reader: Any) -> Any:
        return _json_format.ParseDict(value, self._msg_class(), ignore_unknown_fields=True)


class ProtobufDeserializer(_ProtobufReader, BaseDeserializer):
    """Bytes to messages of one type. Without a registry's client their schema is not looked at.

    docs/guides/schemas.md has the properties of `conf`.
    """

    def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return run(self._deserialize(data, ctx))


class AsyncProtobufDeserializer(Awaited, _ProtobufReader, AsyncBaseDeserializer):
    """ProtobufDeserializer for asyncio: `d = await AsyncProtobufDeserializer(...)`."""

    async def __call__(self, data: Optional[bytes], ctx: Ctx = None) -> Any:
        return await self._deserialize(data, ctx)


class ProtobufSerializerBuilder(Builds, SerializerBuilder):
    """Makes a ProtobufSerializer when a client is made."""

    kind = ProtobufSerializer


class ProtobufDeserializerBuilder(Builds, DeserializerBuilder):
    """Makes a ProtobufDeserializer when a client is made."""

    kind = ProtobufDeserializer


class AsyncProtobufSerializerBuilder(BuildsAsync, SerializerBuilder):  # type: ignore[misc]
    """Makes an AsyncProtobufSerializer when a client is made."""

    kind = AsyncProtobufSerializer


class AsyncProtobufDeserializerBuilder(BuildsAsync, DeserializerBuilder):  # type: ignore[misc]
    """Makes an AsyncProtobufDeserializer when a client is made."""

    kind = AsyncProtobufDeserializer
