"""Random OTLP requests, and their rows according to Python's Protobuf decoder.

Both follow the messages' descriptors, so a field that the broker lacks is a difference.
"""

import base64
import json
import math
import random
from collections.abc import Iterator
from typing import Any

from google.protobuf.json_format import MessageToDict
from ingest import Row

INTEGERS = {
    "INT32": [0, 3, -4, -(2**31)],
    "INT64": [0, 7, -1, 2**53 + 1, -(2**63)],
    "UINT32": [0, 1, 2**32 - 1],
    "UINT64": [0, 5_000_000, 1_772_445_601_123_456_789, 2**64 - 1],
}
DOUBLES = [0.0, 0.1, -2.0, 1e300, 5e-324, math.nan, math.inf, -math.inf]
TEXTS = ["", "a", "b", "service.name", 'é"\\\n\0😀']
RENAMED = {
    "as_double": "value",
    "as_int": "value_int",
    "aggregation_temporality": "temporality",
    "quantile_values": "quantiles",
    "resource_attributes": "resource",
    "scope_name": "scope",
}
INLINE = {"resource", "scope", "status", "positive", "negative"}


def fill(message: Any, rng: random.Random, depth: int = 0) -> None:
    message.SetInParent()
    for field in rng.sample(list(message.DESCRIPTOR.fields), len(message.DESCRIPTOR.fields)):
        # String indexes are for profiles only.
        if field.name.endswith("_strindex") or rng.random() < (depth - 2) / 10:
            continue
        value = getattr(message, field.name)
        for _ in range(rng.randint(1, 2) if field.is_repeated else 1):
            if field.message_type:
                fill(value.add() if field.is_repeated else value, rng, depth + 1)
            elif field.is_repeated:
                value.append(scalar(field, rng))
            else:
                setattr(message, field.name, scalar(field, rng))


def scalar(field: Any, rng: random.Random) -> object:
    if field.enum_type:
        return rng.choice(field.enum_type.values).number
    if field.type == field.TYPE_BYTES:
        return rng.randbytes(rng.choice([0, 8, 16]))
    choices: Row = {**INTEGERS, "DOUBLE": DOUBLES, "STRING": TEXTS, "BOOL": [False, True]}
    [kind] = (kind for kind in choices if getattr(field, f"CPPTYPE_{kind}") == field.cpp_type)
    return rng.choice(choices[kind])


def reversed_fields(message: Any) -> bytes:
    """An encoding with the outer message's fields in descending order."""
    parts = [type(message)(**{field.name: value}) for field, value in message.ListFields()]
    return b"".join(part.SerializeToString() for part in reversed(parts))


def to_json(message: Any, is_unusual: bool) -> bytes:
    """The OTLP/JSON of a request. An unusual one has other spellings, and unknown fields."""

    def convert(value: Any, name: str) -> Any:
        if isinstance(value, list):
            return [convert(element, name) for element in value]
        if isinstance(value, dict):
            unknown = {"later": [{"a": "}"}], "flags": None} if is_unusual else {}
            return unknown | {key: convert(member, key) for key, member in value.items()}
        if name.lower().endswith("id"):
            digits = base64.b64decode(value).hex()
            return digits.upper() if is_unusual else digits
        if is_unusual and name == "bytes_value":
            return base64.urlsafe_b64encode(base64.b64decode(value)).decode().rstrip("=")
        if is_unusual and isinstance(value, str) and value.lstrip("-").isdigit():
            return int(value)
        return str(value) if is_unusual and type(value) in (int, float) else value

    fields = MessageToDict(
        message, use_integers_for_enums=True, preserving_proto_field_name=is_unusual
    )
    return json.dumps(convert(fields, ""), indent=1 if is_unusual else None).encode()


def plain(value: Any) -> Any:
    if isinstance(value, float):
        return {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}.get(str(value), value)
    if isinstance(value, bytes):
        return value.hex()
    return value if isinstance(value, int | str) else columns(value)


def any_value(message: Any) -> Any:
    match kind := message.WhichOneof("value"):
        case "array_value":
            return [any_value(element) for element in message.array_value.values]
        case "kvlist_value":
            return attributes(message.kvlist_value.values)
        case "bytes_value":
            return base64.b64encode(message.bytes_value).decode()
    return kind and plain(getattr(message, kind))


def attributes(pairs: Any) -> Row:
    return {pair.key: any_value(pair.value) for pair in pairs}


def columns(message: Any, prefix: str = "", without: str = "") -> Row:
    row: Row = {}
    for field in message.DESCRIPTOR.fields:
        name, value = field.name, getattr(message, field.name)
        if name == without or field.containing_oneof and not message.HasField(name):
            continue
        if name in INLINE:
            row |= columns(value, f"{name}_")
            continue
        if name == "body":
            value = any_value(value)
        elif field.message_type and field.message_type.name == "KeyValue":
            value = attributes(value)
        elif field.enum_type and name != "severity_number":
            value = field.enum_type.values_by_number[value].name.split("_")[-1].lower()
            value = value.replace("unspecified", "")
        else:
            value = [plain(element) for element in value] if field.is_repeated else plain(value)
        if name == "as_int":
            row["value"] = float(value)
        empty: list[object] = [None, ""] if name == "body" else ["", [], {}]
        if name.startswith(("dropped_", "flags", "severity_")) or name.endswith("_nano"):
            empty.append(0)
        if value not in empty:
            row[RENAMED.get(prefix + name, prefix + name)] = value
    return row


def rows(request: Any, noun: str) -> Iterator[Row]:
    """`time` is missing where it is the arrival. `body` and `service` are not converted to text."""
    items = "log_records" if noun == "logs" else noun
    for resource in getattr(request, f"resource_{noun}"):
        outer = columns(resource, "resource_", f"scope_{noun}")
        if (service := outer.get("resource", {}).get("service.name")) not in (None, ""):
            outer["service"] = service
        for scope in getattr(resource, f"scope_{noun}"):
            shared = outer | columns(scope, "scope_", items)
            for item in getattr(scope, items):
                for row in points(item) if noun == "metrics" else [columns(item)]:
                    yield shared | move_out_of_range(convert_times(row, noun))


def points(metric: Any) -> Iterator[Row]:
    data = getattr(metric, kind := metric.WhichOneof("data"))
    shared = columns(metric, without=kind) | columns(data, without="data_points") | {"kind": kind}
    return (shared | columns(point) for point in data.data_points)


def convert_times(row: Row, noun: str) -> Row:
    if noun == "spans" and "start_time_unix_nano" in row:
        row["time_unix_nano"] = row.pop("start_time_unix_nano")
        if "end_time_unix_nano" in row:
            row["duration_ns"] = row["end_time_unix_nano"] - row["time_unix_nano"]
    for name in ("start_time", "end_time", "observed_time"):
        if nanos := row.pop(f"{name}_unix_nano", 0):
            row[name] = nanos // 10**6
    fallback = row.get("observed_time") or row.get("end_time")
    time = row.get("time_unix_nano", 0) // 10**6 or fallback
    return row | {"time": time} if time else row


def move_out_of_range(row: Row) -> Row:
    def fits(value: Any) -> bool:
        if isinstance(value, list):
            return all(map(fits, value))
        if isinstance(value, int):
            return -(2**63) <= value < 2**63
        return value not in ("NaN", "Infinity", "-Infinity")

    moved = {name: row.pop(name) for name in list(row) if name != "body" and not fits(row[name])}
    return row | {"out_of_range": moved} if moved else row
