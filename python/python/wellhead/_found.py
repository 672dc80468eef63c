"""What a topic holds, found out from its first records, where nobody declared it.

Owns: which formats are known by their looks, and the types of JSON's members. A member that had
values of several types is kept as JSON, so that no record of those that were seen is left out.
"""

import json
import re
from typing import Any, Dict, List, Optional, Sequence, Tuple

from ._clients import Consumer
from ._wellhead import KafkaError, KafkaException, TopicPartition
from .cimpl import OFFSET_BEGINNING

#: Records that are looked at, and the most bytes of them: the first of every partition.
RECORDS, BYTES = 1000, 10_000_000

_TIME = re.compile(
    r"\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[+-]\d\d:?\d\d)?)?", re.ASCII
)
Payloads = List[Optional[bytes]]


def first_records(client: Dict[str, str], topic: str, timeout: float) -> Tuple[Payloads, Payloads]:
    """The keys and values of the first records. KafkaException where the topic is not there."""
    ours = {
        "group.id": "wellhead-table",
        "enable.auto.commit": "false",
        "enable.partition.eof": "true",
        "allow.auto.create.topics": "false",
    }
    keys: Payloads = []
    values: Payloads = []
    with Consumer({**client, **ours}) as c:
        found = c.list_topics(topic, timeout).topics[topic]
        if found.error is not None:
            raise KafkaException(KafkaError(found.error.code(), f"topic {topic} does not exist"))
        open_ones = set(found.partitions)
        c.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in open_ones])
        size = 0
        while open_ones and len(values) < RECORDS and size < BYTES:
            m = c.poll(timeout)
            if m is None:
                raise KafkaException(
                    KafkaError(KafkaError._TIMED_OUT, f"{topic} was not read within {timeout} s")
                )
            error = m.error()
            if error is None:
                keys.append(m.key())
                values.append(m.value())
                size += len(m.value() or b"")
            elif error.code() == KafkaError._PARTITION_EOF:
                open_ones.discard(m.partition())
            elif error.fatal():
                raise KafkaException(error)
    return keys, values


def _of(value: Any) -> Optional[str]:
    """The type of one of JSON's values; None for null."""
    if value is None:
        return None
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int):
        return "int" if -(1 << 63) <= value < 1 << 63 else "json"
    if isinstance(value, float):
        return "float"
    if isinstance(value, str):
        return "timestamp" if _TIME.fullmatch(value) else "string"
    return "json"


def _both(a: Optional[str], b: Optional[str]) -> Optional[str]:
    """The type that holds values of both."""
    if a is None or b is None or a == b:
        return a or b
    return {"float int": "float", "string timestamp": "string"}.get(
        " ".join(sorted((a, b))), "json"
    )


def _object(value: bytes) -> Optional[Dict[str, Any]]:
    try:
        found = json.loads(value)
    except ValueError:
        return None
    return found if isinstance(found, dict) else None


def _is_text(payloads: Sequence[bytes]) -> bool:
    try:
        return not any("\0" in p.decode() for p in payloads)
    except UnicodeDecodeError:
        return False


def schema_ids(payloads: Payloads) -> List[int]:
    """The ids of schemas in a registry that all of these records begin with; none where one of them
    does not."""
    given = [p for p in payloads if p is not None]
    if not all(len(p) >= 5 and p[0] == 0 for p in given):
        return []
    return sorted({int.from_bytes(p[1:5], "big") for p in given})


def columns(keys: Payloads, values: Payloads) -> Tuple[str, Dict[str, str], Dict[str, str]]:
    """The format of the values, their columns, and the key's, with their types."""
    payloads = [v for v in values if v is not None]
    objects = [o for o in map(_object, payloads) if o is not None]
    schema: Dict[str, Optional[str]] = {}
    if objects and 2 * len(objects) >= len(payloads):  # some may be damaged: they are told when they are read
        format = "json"
        for o in objects:
            for name, value in o.items():
                schema[name] = _both(schema.get(name), _of(value))
    else:
        format = "text" if _is_text(payloads) else "raw"
        schema["value"] = "string" if format == "text" else "bytes"
    given = [k for k in keys if k is not None]
    key = {}
    if given:
        name = "key" if "key" not in schema else "_key"
        key[name] = "string" if _is_text(given) else "bytes"
    return format, {n: t or "json" for n, t in schema.items()}, key
