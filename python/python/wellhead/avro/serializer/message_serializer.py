"""Encodes and decodes Avro records with a schema ID prefix."""

import io
import struct
from typing import Any, Callable, Dict, Optional

from ...schema_registry._extra import needs
from ..cached_schema_registry_client import plain
from ..error import ClientError
from . import KeySerializerError, SerializerError, ValueSerializerError

with needs("avro"):
    import fastavro as _fastavro

MAGIC_BYTE = 0
#: Whether fastavro does the format: here it always does.
HAS_FAST = True
#: Programs that take messages apart themselves read them with this, in a `with`.
ContextStringIO = io.BytesIO


class MessageSerializer:
    """`registry_client` is a CachedSchemaRegistryClient, or has its methods."""

    def __init__(
        self, registry_client: Any, reader_key_schema: Any = None, reader_value_schema: Any = None
    ) -> None:
        self.registry_client = registry_client
        self.id_to_decoder_func: Dict[Any, Callable[[io.BytesIO], Any]] = {}
        self.id_to_writers: Dict[int, Callable[[Any, io.BytesIO], None]] = {}
        self.reader_key_schema = reader_key_schema
        self.reader_value_schema = reader_value_schema

    def _get_encoder_func(self, writer_schema: Any) -> Callable[[Any, io.BytesIO], None]:
        parsed = _fastavro.parse_schema(plain(writer_schema))
        return lambda record, out: _fastavro.schemaless_writer(out, parsed, record)

    def encode_record_with_schema(
        self, topic: str, schema: Any, record: Any, is_key: bool = False
    ) -> bytes:
        """Encodes a record, registering its schema under `TOPIC-value` or `TOPIC-key`."""
        subject = f"{topic}-{'key' if is_key else 'value'}"
        client = self.registry_client
        ask = client.register if client.auto_register_schemas else client.check_registration
        id = ask(subject, schema)
        if not id:
            raise _error(is_key)(f"Unable to retrieve schema id for subject {subject}")
        if id not in self.id_to_writers:
            self.id_to_writers[id] = self._get_encoder_func(schema)
        return self.encode_record_with_schema_id(id, record, is_key)

    def encode_record_with_schema_id(
        self, schema_id: int, record: Any, is_key: bool = False
    ) -> bytes:
        if schema_id not in self.id_to_writers:
            try:
                schema = self.registry_client.get_by_id(schema_id)
            except ClientError as e:
                raise _error(is_key)(f"unable to fetch schema with id {schema_id}: {e}") from e
            if not schema:
                raise _error(is_key)(f"Schema does not exist: {schema_id}")
            self.id_to_writers[schema_id] = self._get_encoder_func(schema)
        out = io.BytesIO()
        out.write(struct.pack(">bI", MAGIC_BYTE, schema_id))
        self.id_to_writers[schema_id](record, out)
        return out.getvalue()

    def _get_decoder_func(self, schema_id: int, is_key: bool) -> Callable[[io.BytesIO], Any]:
        try:
            schema = self.registry_client.get_by_id(schema_id)
        except ClientError as e:
            raise SerializerError(f"unable to fetch schema with id {schema_id}: {e}") from e
        if schema is None:
            raise SerializerError(f"unable to fetch schema with id {schema_id}")
        writer = _fastavro.parse_schema(plain(schema))
        wanted = self.reader_key_schema if is_key else self.reader_value_schema
        reader = None if wanted is None else _fastavro.parse_schema(plain(wanted))
        return lambda data: _fastavro.schemaless_reader(data, writer, reader)

    def decode_message(self, message: Optional[bytes], is_key: bool = False) -> Any:
        if message is None:
            return None
        if len(message) <= 5:
            raise SerializerError("message is too small to decode")
        magic, id = struct.unpack(">bI", message[:5])
        if magic != MAGIC_BYTE:
            raise SerializerError(
                "message does not start with magic byte: it was not written with a serializer of a "
                "schema registry"
            )
        key = (id, is_key)
        if key not in self.id_to_decoder_func:
            self.id_to_decoder_func[key] = self._get_decoder_func(id, is_key)
        return self.id_to_decoder_func[key](io.BytesIO(message[5:]))


def _error(is_key: bool) -> type[SerializerError]:
    return KeySerializerError if is_key else ValueSerializerError
