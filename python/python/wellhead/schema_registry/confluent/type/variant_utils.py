"""Reads and builds values in Parquet's Variant encoding, and converts them to and from JSON.

A variant is two byte strings: `metadata` holds the object keys, and `value` holds the rest. The
lowest two bits of a value's first byte are its basic type. Numbers are little-endian. Decoding is
lazy, so malformed bytes raise VariantError only when they are reached.
"""

import base64
import datetime
import json
import math
import struct
import uuid
from decimal import Decimal
from enum import Enum
from itertools import accumulate
from typing import Any, Dict, Iterable, List, Optional, Tuple

__all__ = [
    "Variant",
    "VariantBuilder",
    "VariantError",
    "VariantType",
    "from_bytes",
    "parse_json",
    "to_json_string",
]


class VariantError(ValueError):
    """The variant is malformed, or its value does not have the requested type."""


class VariantType(Enum):
    OBJECT = "OBJECT"
    ARRAY = "ARRAY"
    NULL = "NULL"
    BOOLEAN = "BOOLEAN"
    BYTE = "BYTE"
    SHORT = "SHORT"
    INT = "INT"
    LONG = "LONG"
    STRING = "STRING"
    DOUBLE = "DOUBLE"
    DECIMAL4 = "DECIMAL4"
    DECIMAL8 = "DECIMAL8"
    DECIMAL16 = "DECIMAL16"
    DATE = "DATE"
    TIMESTAMP_TZ = "TIMESTAMP_TZ"
    TIMESTAMP_NTZ = "TIMESTAMP_NTZ"
    FLOAT = "FLOAT"
    BINARY = "BINARY"
    TIME = "TIME"
    TIMESTAMP_NANOS_TZ = "TIMESTAMP_NANOS_TZ"
    TIMESTAMP_NANOS_NTZ = "TIMESTAMP_NANOS_NTZ"
    UUID = "UUID"


_PLAIN, _SHORT_TEXT, _OBJECT, _ARRAY = range(4)
#: The plain types by their numbers (true, then false), and the bytes of each; -1: four say that.
_NAMES = """NULL BOOLEAN BOOLEAN BYTE SHORT INT LONG DOUBLE DECIMAL4 DECIMAL8 DECIMAL16 DATE
TIMESTAMP_TZ TIMESTAMP_NTZ FLOAT BINARY STRING TIME TIMESTAMP_NANOS_TZ TIMESTAMP_NANOS_NTZ
UUID""".split()
_SIZES = (0, 0, 0, 1, 2, 4, 8, 8, 5, 9, 17, 4, 8, 8, 4, -1, -1, 8, 8, 8, 16)
_WHOLE = ("BYTE", "SHORT", "INT", "LONG")
_TIMES = tuple(name for name in _NAMES if name.startswith(("DATE", "TIME")))
#: The most digits of each.
_DECIMALS = {"DECIMAL4": 9, "DECIMAL8": 18, "DECIMAL16": 38}


def _part(data: bytes, at: int, size: int) -> bytes:
    if at < 0 or size < 0 or at + size > len(data):
        raise VariantError("malformed variant: it ends too early")
    return data[at : at + size]


def _number(data: bytes, at: int, size: int) -> int:
    return int.from_bytes(_part(data, at, size), "little")


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as e:
        raise VariantError(f"malformed variant: {e}") from e


class Variant:
    """The variant value at `pos`. Its fields and elements share its bytes."""

    def __init__(self, value: bytes, metadata: bytes, pos: int = 0) -> None:
        self.value, self.metadata, self.pos = bytes(value), bytes(metadata), pos
        version = _number(self.metadata, 0, 1) & 15
        if version != 1:
            raise VariantError(f"unsupported variant metadata version: {version}")

    def standalone_value_bytes(self) -> bytes:
        """Returns only this value's bytes, which form a variant with the same metadata."""
        _, at, size = self._extent()
        return _part(self.value, self.pos, at + size - self.pos)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Variant):
            return NotImplemented
        same = self.standalone_value_bytes() == other.standalone_value_bytes()
        return same and self.metadata == other.metadata

    def __hash__(self) -> int:
        return hash((self.standalone_value_bytes(), self.metadata))

    def get_type(self) -> VariantType:
        return VariantType(self._extent()[0])

    def get_boolean(self) -> bool:
        self._of("BOOLEAN")
        return self.value[self.pos] >> 2 == 1

    def get_byte(self) -> int:
        return self._whole(*_WHOLE[:1])

    def get_short(self) -> int:
        return self._whole(*_WHOLE[:2])

    def get_int(self) -> int:
        return self._whole(*_WHOLE[:3])

    def get_long(self) -> int:
        """Returns an integer value, a date in days, or a time in micro- or nanoseconds."""
        return self._whole(*_WHOLE, *_TIMES)

    def get_float(self) -> float:
        return float(struct.unpack("<f", self._of("FLOAT"))[0])

    def get_double(self) -> float:
        return float(struct.unpack("<d", self._of("DOUBLE"))[0])

    def get_decimal(self) -> Decimal:
        data = self._of(*_DECIMALS)
        sign, digits, _ = Decimal(int.from_bytes(data[1:], "little", signed=True)).as_tuple()
        if max(len(digits), data[0]) > _DECIMALS[self._extent()[0]]:
            raise VariantError("malformed variant: decimal out of range")
        return Decimal((sign, digits, -data[0]))

    def get_binary(self) -> bytes:
        return self._of("BINARY")

    def get_uuid(self) -> uuid.UUID:
        return uuid.UUID(bytes=self._of("UUID"))

    def get_string(self) -> str:
        return _text(self._of("STRING"))

    def num_object_fields(self) -> int:
        self._expect("OBJECT")
        return self._table()[0]

    def num_array_elements(self) -> int:
        self._expect("ARRAY")
        return self._table()[0]

    def get_field_by_key(self, key: str) -> Optional["Variant"]:
        """Returns the object's field with this key, or None."""
        fitting = (i for i in range(self.num_object_fields()) if self._key(i) == key)
        return next(map(self._within, fitting), None)

    def get_field_at_index(self, idx: int) -> Tuple[str, "Variant"]:
        """Returns the object's field at this index. Fields are sorted by key."""
        if not 0 <= idx < self.num_object_fields():
            raise VariantError(f"the object has no field at index {idx}")
        return self._key(idx), self._within(idx)

    def get_element_at_index(self, index: int) -> Optional["Variant"]:
        """Returns the array's element at this index, or None."""
        return self._within(index) if 0 <= index < self.num_array_elements() else None

    def to_json(self) -> str:
        """Converts to JSON, with times in ISO 8601 and bytes in Base64."""
        kind = self._extent()[0]
        if kind == "OBJECT":
            members = map(self.get_field_at_index, range(self._table()[0]))
            return "{" + ",".join(f"{_json(key)}:{v.to_json()}" for key, v in members) + "}"
        if kind == "ARRAY":
            return "[" + ",".join(self._within(i).to_json() for i in range(self._table()[0])) + "]"
        if kind in _DECIMALS:
            return format(self.get_decimal(), "f")
        if kind in _TIMES:
            return _json(_iso(kind, self.get_long()))
        plain: Dict[str, Any] = {
            "NULL": lambda: None,
            "BOOLEAN": self.get_boolean,
            "STRING": self.get_string,
            "DOUBLE": self.get_double,
            "FLOAT": lambda: _shortest(self.get_float()),
            "BINARY": lambda: base64.b64encode(self.get_binary()).decode(),
            "UUID": lambda: str(self.get_uuid()),
        }
        return _json(plain.get(kind, self.get_long)())

    def _extent(self) -> Tuple[str, int, int]:
        """The type, where its content begins, and the bytes of that."""
        more, kind = divmod(_number(self.value, self.pos, 1), 4)
        at = self.pos + 1
        if kind == _SHORT_TEXT:
            return "STRING", at, more
        if kind != _PLAIN:
            count, ids, id_size, size = self._table()
            end = ids + count * (id_size + size)
            name = "OBJECT" if kind == _OBJECT else "ARRAY"
            return name, end + size, _number(self.value, end, size)
        if more >= len(_NAMES):
            raise VariantError(f"unknown variant primitive type: {more}")
        if _SIZES[more] < 0:
            return _NAMES[more], at + 4, _number(self.value, at, 4)
        return _NAMES[more], at, _SIZES[more]

    def _table(self) -> Tuple[int, int, int, int]:
        """The number of members, where the ids of their keys begin, and the bytes of an id and of
        an offset. The offsets follow the ids, and an array has no ids."""
        more, kind = divmod(self.value[self.pos], 4)
        large, id_size = (more & 16, (more >> 2 & 3) + 1) if kind == _OBJECT else (more & 4, 0)
        size = 4 if large else 1
        return _number(self.value, self.pos + 1, size), self.pos + 1 + size, id_size, (more & 3) + 1

    def _within(self, index: int) -> "Variant":
        count, ids, id_size, size = self._table()
        offset = _number(self.value, ids + count * id_size + index * size, size)
        return Variant(self.value, self.metadata, self._extent()[1] + offset)

    def _key(self, index: int) -> str:
        _, ids, id_size, _ = self._table()
        id = _number(self.value, ids + index * id_size, id_size)
        size = (self.metadata[0] >> 6) + 1
        count = _number(self.metadata, 1, size)
        if id >= count:
            raise VariantError("malformed variant: field id out of range")
        start, end = (_number(self.metadata, 1 + (id + i) * size, size) for i in (1, 2))
        return _text(_part(self.metadata, 1 + (count + 2) * size + start, end - start))

    def _expect(self, *names: str) -> Tuple[int, int]:
        name, at, size = self._extent()
        if name not in names:
            raise VariantError(f"the variant is {name}, and not {' or '.join(names)}")
        return at, size

    def _of(self, *names: str) -> bytes:
        return _part(self.value, *self._expect(*names))

    def _whole(self, *names: str) -> int:
        return int.from_bytes(self._of(*names), "little", signed=True)


def _json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def _shortest(number: float) -> float:
    """The number of the fewest digits that is the same in 32 bits."""
    if not math.isfinite(number) or (number.is_integer() and abs(number) < 1e16):
        return number
    for digits in range(1, 9):
        short = float(f"{number:.{digits}g}")
        if abs(short) < 3.4028235677e38 and struct.pack("<f", short) == struct.pack("<f", number):
            return short
    return float(f"{number:.9g}")


def _iso(kind: str, number: int) -> str:
    nanos_each = 86400 * 10**9 if kind == "DATE" else 1 if "NANOS" in kind else 1000
    seconds, nanos = divmod(number * nanos_each, 10**9)
    try:
        if kind == "TIME" and not 0 <= seconds < 86400:
            raise OverflowError
        text = (datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=seconds)).isoformat()
    except OverflowError:
        raise VariantError(f"{number} is out of the range of {kind}") from None
    if kind == "DATE":
        return text[:10]
    if nanos:
        text += f".{nanos:09}".removesuffix("000").removesuffix("000")
    return text[11:] if kind == "TIME" else text + ("Z" if kind.endswith("_TZ") else "")


def _width(number: int) -> int:
    return max(1, (number.bit_length() + 7) // 8)


def _packed(numbers: Iterable[int], size: int) -> bytes:
    return b"".join(n.to_bytes(size, "little") for n in numbers)


class VariantBuilder:
    """Builds one variant: a scalar, or the values appended between `start_*` and `end_*` calls.

    In an object, call `append_key` before each value. `size_limit` is in bytes.
    """

    DEFAULT_SIZE_LIMIT = 16 << 20

    def __init__(self, size_limit: int = DEFAULT_SIZE_LIMIT) -> None:
        self.size_limit = size_limit
        self._size = 0
        self._ids: Dict[str, int] = {}
        #: The root and what is open within it: the keys, of an object only, and the values.
        self._open: List[Tuple[Optional[List[str]], List[bytes]]] = [(None, [])]

    def build(self) -> Variant:
        if len(self._open) > 1:
            raise VariantError("cannot build with an open container")
        if not self._open[0][1]:
            raise VariantError("cannot build an empty variant")
        keys = [key.encode() for key in self._ids]
        offsets = list(accumulate(map(len, keys), initial=0))
        size = _width(max(offsets[-1], len(keys)))
        head = bytes([1 | size - 1 << 6]) + _packed([len(keys), *offsets], size)
        self._fit(len(head) + offsets[-1])
        return Variant(self._open[0][1][0], head + b"".join(keys))

    def append_null(self) -> None:
        self._plain("NULL", b"")

    def append_boolean(self, b: bool) -> None:
        self._append(b"\4" if b else b"\10")

    def append_byte(self, value: int) -> None:
        self._whole("BYTE", value)

    def append_short(self, value: int) -> None:
        self._whole("SHORT", value)

    def append_int(self, value: int) -> None:
        self._whole("INT", value)

    def append_long(self, value: int) -> None:
        self._whole("LONG", value)

    def append_float(self, value: float) -> None:
        self._plain("FLOAT", struct.pack("<f", value))

    def append_double(self, value: float) -> None:
        self._plain("DOUBLE", struct.pack("<d", value))

    def append_decimal(self, unscaled: Any, scale: Optional[int] = None) -> None:
        """Appends a Decimal, or an unscaled value (int or big-endian bytes) with its `scale`."""
        if isinstance(unscaled, Decimal) and unscaled.is_finite() and scale is None:
            sign, digits, exponent = unscaled.as_tuple()
            unscaled, scale = int(Decimal((sign, digits, 0))), -int(exponent)
        elif isinstance(unscaled, (bytes, bytearray)):
            unscaled = int.from_bytes(unscaled, "big", signed=True)
        if not isinstance(unscaled, int) or scale is None or scale < 0:
            raise VariantError(
                "expected a finite Decimal or an unscaled value, with a non-negative scale"
            )
        for name, most in _DECIMALS.items():
            if abs(unscaled) < 10**most and scale <= most:
                data = unscaled.to_bytes(_SIZES[_NAMES.index(name)] - 1, "little", signed=True)
                return self._plain(name, bytes([scale]) + data)
        raise VariantError("decimal exceeds maximum precision (38)")

    def append_string(self, s: str) -> None:
        data = s.encode()
        if len(data) < 64:
            self._append(bytes([len(data) << 2 | _SHORT_TEXT]) + data)
        else:
            self._plain("STRING", _packed([len(data)], 4) + data)

    def append_binary(self, data: bytes) -> None:
        self._plain("BINARY", _packed([len(data)], 4) + bytes(data))

    def append_uuid(self, value: Any) -> None:
        """A UUID, or its bytes."""
        data = value.bytes if isinstance(value, uuid.UUID) else bytes(value)
        if len(data) != 16:
            raise VariantError("uuid must be 16 bytes")
        self._plain("UUID", data)

    def append_date(self, days_since_epoch: int) -> None:
        self._whole("DATE", days_since_epoch)

    def append_time(self, micros_since_midnight: int) -> None:
        self._whole("TIME", micros_since_midnight)

    def append_timestamp_tz(self, micros: int) -> None:
        self._whole("TIMESTAMP_TZ", micros)

    def append_timestamp_ntz(self, micros: int) -> None:
        self._whole("TIMESTAMP_NTZ", micros)

    def append_timestamp_nanos_tz(self, nanos: int) -> None:
        self._whole("TIMESTAMP_NANOS_TZ", nanos)

    def append_timestamp_nanos_ntz(self, nanos: int) -> None:
        self._whole("TIMESTAMP_NANOS_NTZ", nanos)

    def start_object(self) -> None:
        self._place()
        self._open.append(([], []))

    def append_key(self, key: str) -> None:
        keys, values = self._open[-1]
        if keys is None or len(keys) > len(values):
            raise VariantError("append_key must be called inside an object, once per value")
        self._ids.setdefault(key, len(self._ids))
        keys.append(key)

    def end_object(self) -> None:
        keys, values = self._open[-1]
        if keys is None or len(keys) > len(values):
            raise VariantError("no object is open, or its last key has no value")
        if len(set(keys)) < len(keys):
            raise VariantError("the object has a duplicate key")
        self._end(keys, values)

    def start_array(self) -> None:
        self._place()
        self._open.append((None, []))

    def end_array(self) -> None:
        if len(self._open) == 1 or self._open[-1][0] is not None:
            raise VariantError("no array is open")
        self._end(*self._open[-1])

    def _end(self, keys: Optional[List[str]], values: List[bytes]) -> None:
        *offsets, total = accumulate(map(len, values), initial=0)
        size, large = _width(total), len(values) > 255
        first, ids = large << 4 | size - 1 << 2 | _ARRAY, b""
        if keys is not None:
            members = sorted(zip(keys, offsets))
            numbers, offsets = [self._ids[k] for k, _ in members], [at for _, at in members]
            id_size = _width(max(numbers, default=0))
            first = large << 6 | id_size - 1 << 4 | size - 1 << 2 | _OBJECT
            ids = _packed(numbers, id_size)
        head = bytes([first]) + _packed([len(values)], 4 if large else 1)
        self._open.pop()
        self._size -= total
        self._append(b"".join([head, ids, _packed([*offsets, total], size), *values]))

    def _place(self) -> List[bytes]:
        """Where the next value goes."""
        keys, values = self._open[-1]
        if len(self._open) == 1 and values:
            raise VariantError("cannot append multiple root values")
        if keys is not None and len(keys) == len(values):
            raise VariantError("a value in an object must follow append_key")
        return values

    def _fit(self, size: int) -> None:
        if size > self.size_limit:
            raise VariantError(f"variant size limit exceeded: {self.size_limit} bytes")

    def _append(self, data: bytes) -> None:
        self._fit(self._size + len(data))
        self._place().append(data)
        self._size += len(data)

    def _plain(self, name: str, data: bytes) -> None:
        self._append(bytes([_NAMES.index(name) << 2]) + data)

    def _whole(self, name: str, value: int) -> None:
        try:
            data = int(value).to_bytes(_SIZES[_NAMES.index(name)], "little", signed=True)
        except OverflowError:
            raise VariantError(f"{value} is out of the range of {name}") from None
        self._plain(name, data)

    def _json(self, value: Any) -> None:
        if isinstance(value, dict):
            self.start_object()
            for key, member in value.items():
                self.append_key(key)
                self._json(member)
            self.end_object()
        elif isinstance(value, list):
            self.start_array()
            for element in value:
                self._json(element)
            self.end_array()
        elif isinstance(value, bool):
            self.append_boolean(value)
        elif isinstance(value, int):
            bits = max(value, ~value).bit_length()
            fitting = [name for i, name in enumerate(_WHOLE) if bits < 8 << i]
            self._whole(fitting[0], value) if fitting else self.append_decimal(value, 0)
        elif isinstance(value, float):
            self.append_double(value)
        elif isinstance(value, str):
            self.append_string(value)
        else:
            self.append_null()


def from_bytes(value: bytes, metadata: bytes) -> Variant:
    return Variant(value, metadata)


def to_json_string(variant: Variant) -> str:
    return variant.to_json()


def parse_json(json_str: str) -> Variant:
    """Parses JSON. Integers get the smallest type that fits; other numbers become doubles."""
    builder = VariantBuilder()
    builder._json(json.loads(json_str))
    return builder.build()
