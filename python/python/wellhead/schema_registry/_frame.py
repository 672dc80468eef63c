"""How a message says which schema it has: in front of its bytes, or in a header.

Owns the bytes of both. In front: 0 and the id in four bytes; in a header: 1 and the guid in
sixteen. Protobuf adds where in its file the message stands."""

import io
import struct
import uuid
from typing import Any, List, Optional

from ..serialization import MessageField, SerializationContext, SerializationError

MAGIC_ID, MAGIC_GUID = 0, 1
KEY_HEADER, VALUE_HEADER = "__key_schema_id", "__value_schema_id"
#: Messages are not nested deeper.
INDEXES_MAX = 100_000


def _write_varint(out: io.BytesIO, number: int, zigzag: bool = True) -> None:
    if zigzag:
        number = (number << 1) ^ (number >> 63)
    while number & ~0x7F:
        out.write(bytes((number & 0x7F | 0x80,)))
        number >>= 7
    out.write(bytes((number,)))


def _read_varint(data: io.BytesIO, zigzag: bool = True) -> int:
    number = shift = 0
    while True:
        byte = data.read(1)
        if not byte or shift > 63:
            raise SerializationError("the Protobuf message indexes are truncated or corrupt")
        number |= (byte[0] & 0x7F) << shift
        if not byte[0] & 0x80:
            return (number >> 1) ^ -(number & 1) if zigzag else number
        shift += 7


def write_indexes(out: io.BytesIO, indexes: List[int], zigzag: bool = True) -> None:
    """Where a message stands in its file: the first one, which most are, is one byte."""
    if indexes == [0]:
        out.write(b"\0")
        return
    for number in (len(indexes), *indexes):
        _write_varint(out, number, zigzag)


def read_indexes(data: io.BytesIO, zigzag: bool = True) -> List[int]:
    size = _read_varint(data, zigzag)
    if not 0 <= size <= INDEXES_MAX:
        raise SerializationError(
            f"invalid Protobuf message index count {size}: expected 0 to {INDEXES_MAX}"
        )
    return [_read_varint(data, zigzag) for _ in range(size)] or [0]


class SchemaId:
    """Identifies a schema: `id` within one registry, `guid` across registries."""

    __slots__ = ("schema_type", "id", "guid", "message_indexes")

    def __init__(
        self,
        schema_type: str,
        schema_id: Optional[int] = None,
        guid: Optional[str] = None,
        message_indexes: Optional[List[int]] = None,
    ) -> None:
        self.schema_type = schema_type
        self.id = schema_id
        self.guid = None if guid is None else uuid.UUID(guid)
        self.message_indexes = message_indexes

    def from_bytes(self, payload: io.BytesIO) -> io.BytesIO:
        """Reads the schema ID from the start of the payload, and leaves the rest unread."""
        magic = payload.read(1)
        if magic == b"\0":
            number = payload.read(4)
            if len(number) == 4:
                self.id = int.from_bytes(number, "big")
                return self._with_indexes(payload)
        elif magic == b"\1":
            guid = payload.read(16)
            if len(guid) == 16:
                self.guid = uuid.UUID(bytes=guid)
                return self._with_indexes(payload)
        else:
            found = f"it begins with {magic!r}" if magic else "it is empty"
            raise SerializationError(
                f"Invalid magic byte: {found}, but 0 and a schema ID were expected. The message "
                "was not written by a schema registry serializer; use a plain deserializer such "
                "as StringDeserializer"
            )
        raise SerializationError("the message is truncated within its schema ID")

    def _with_indexes(self, payload: io.BytesIO) -> io.BytesIO:
        if self.schema_type == "PROTOBUF":
            self.message_indexes = read_indexes(payload)
        return payload

    def id_to_bytes(self) -> bytes:
        """Encodes the ID as a message prefix."""
        if self.id is None:
            raise SerializationError("Schema ID is not set")
        return struct.pack(">bI", MAGIC_ID, self.id) + self._indexes()

    def guid_to_bytes(self) -> bytes:
        """Encodes the GUID as a header value."""
        if self.guid is None:
            raise SerializationError(
                "Schema GUID is not set: this registry does not provide GUIDs; use "
                "prefix_schema_id_serializer"
            )
        return bytes((MAGIC_GUID,)) + self.guid.bytes + self._indexes()

    def _indexes(self) -> bytes:
        if self.message_indexes is None:
            return b""
        out = io.BytesIO()
        write_indexes(out, self.message_indexes)
        return out.getvalue()

    # Under the names that programs know which build such bytes themselves.
    _write_varint = staticmethod(_write_varint)
    _decode_varint = staticmethod(_read_varint)
    _encode_varints = staticmethod(write_indexes)
    _read_index_array = staticmethod(read_indexes)


def _header(ctx: SerializationContext) -> str:
    return KEY_HEADER if ctx.field == MessageField.KEY else VALUE_HEADER


def header_schema_id_serializer(
    payload: bytes, ctx: Optional[SerializationContext], schema_id: Any
) -> bytes:
    """Adds the schema GUID to the message headers. You must pass `headers` to produce()."""
    if ctx is None:
        raise SerializationError("SerializationContext is required for header_schema_id_serializer")
    headers: Any = ctx.headers
    if headers is None:
        raise SerializationError("Missing headers: pass a list or a dict as headers to produce()")
    if isinstance(headers, dict):
        headers[_header(ctx)] = schema_id.guid_to_bytes()
    elif isinstance(headers, list):
        headers.append((_header(ctx), schema_id.guid_to_bytes()))
    else:
        raise SerializationError(
            f"Invalid headers type: expected a list or a dict, not {type(headers)}"
        )
    return payload


def prefix_schema_id_serializer(
    payload: bytes, ctx: Optional[SerializationContext], schema_id: Any
) -> bytes:
    """Prefixes the payload with the schema ID."""
    front: bytes = schema_id.id_to_bytes()
    return front + payload


def dual_schema_id_deserializer(
    payload: bytes, ctx: Optional[SerializationContext], schema_id: Any
) -> io.BytesIO:
    """Reads the schema ID from the header if there is one, otherwise from the payload prefix."""
    headers: Any = ctx.headers if ctx is not None else None
    if headers:
        name = _header(ctx)  # type: ignore[arg-type]
        pairs = headers.items() if isinstance(headers, dict) else headers
        value = next((v for k, v in pairs if k == name), None)
        if value is not None:
            schema_id.from_bytes(io.BytesIO(value))
            return io.BytesIO(payload)
    return prefix_schema_id_deserializer(payload, ctx, schema_id)


def prefix_schema_id_deserializer(
    payload: bytes, ctx: Optional[SerializationContext], schema_id: Any
) -> io.BytesIO:
    """Reads the schema ID from the payload prefix."""
    rest: io.BytesIO = schema_id.from_bytes(io.BytesIO(payload))
    return rest
