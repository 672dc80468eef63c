"""How release 0.3 read an undeclared topic, for WELLHEAD_COMPAT=0.3. These rules are frozen.

That release inferred the columns from the first records, and only in Python. It knew no stored
schemas, and did not consult the cluster's catalog.
"""

import json
import logging
import re
from collections.abc import Iterable
from typing import Any

from ._clients import Consumer
from ._topic_table import _Cluster
from ._wellhead import KafkaError, KafkaException, TopicPartition, _is_restored
from .admin import AdminClient
from .cimpl import OFFSET_BEGINNING

_SAMPLE_RECORDS = 1000
_SAMPLE_BYTES = 10_000_000
_ISO_TIME = re.compile(
    r"\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[+-]\d\d:?\d\d)?)?", re.ASCII
)
_COMMON_TYPES: dict[tuple[str, ...], str] = {
    ("float", "int"): "float",
    ("string", "timestamp"): "string",
}
_CONSUMER_OVERRIDES = {
    "group.id": "wellhead-table",
    "enable.auto.commit": "false",
    "enable.partition.eof": "true",
    "allow.auto.create.topics": "false",
}


def is_enabled() -> bool:
    return all(map(_is_restored, ("InferredTypes", "LoadedFrames", "DeclaredReads")))


def find_topics(cluster: _Cluster, names: Iterable[str], timeout: float) -> dict[str, str]:
    """The topic of each name that has one. The case of a name matters only if it is ambiguous."""
    with AdminClient(dict(cluster.client())) as admin:
        topics = admin.list_topics(timeout=timeout).topics
    found = {}
    for name in names:
        alike = [name] if name in topics else [t for t in topics if t.lower() == name.lower()]
        if len(alike) == 1:
            found[name] = alike[0]
    return found


def infer_source(
    cluster: _Cluster, topic: str, timeout: float, key: Any = None, key_format: Any = None
) -> dict[str, Any] | None:
    """The source of a plan, or None for a name that the SQL session must resolve."""
    from .streams._source import source_json

    if (sample := _sample(cluster, topic, timeout)) is None:
        return None
    keys, values = sample
    format, columns = _value_columns(values)
    is_registered = _have_schema_ids(values) and cluster.registry() is not None

    if is_registered and key_format is None and _have_schema_ids(keys):
        key_format = "registry"
    elif key is None and keys:
        key = {"_key" if "key" in columns else "key": "string" if _is_text(keys) else "bytes"}

    if is_registered:
        try:
            return source_json(topic, "stream", None, key, "registry", key_format, cluster.registry)
        except ValueError:
            # The topic has no subject. The session finds its schema by the records' ids.
            return None
    if _have_schema_ids(values):
        logging.getLogger("wellhead").warning(
            f"{topic}: the records appear to start with a schema ID. To decode them, pass the "
            "registry, as in schema_registry_url='http://localhost:8081'"
        )
    return source_json(topic, "stream", columns, key, format, key_format, cluster.registry)


def _sample(
    cluster: _Cluster, topic: str, timeout: float
) -> tuple[list[bytes], list[bytes]] | None:
    """The keys and values of the first records, without nulls. None if there is no such topic."""
    records: list[tuple[Any, Any]] = []
    with Consumer({**dict(cluster.client()), **_CONSUMER_OVERRIDES}) as consumer:
        metadata = consumer.list_topics(topic, timeout).topics[topic]
        if metadata.error is not None:
            return None
        unread, size = set(metadata.partitions), 0
        consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in unread])

        while unread and len(records) < _SAMPLE_RECORDS and size < _SAMPLE_BYTES:
            if (message := consumer.poll(timeout)) is None:
                why = f"the topic {topic} was not read within {timeout} s"
                raise KafkaException(KafkaError(KafkaError._TIMED_OUT, why))
            if (error := message.error()) is None:
                records.append((message.key(), message.value()))
                size += len(message.value() or b"")
            elif error.code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())
            elif error.fatal() or error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise KafkaException(error)
    return [k for k, _ in records if k is not None], [v for _, v in records if v is not None]


def _value_columns(values: list[bytes]) -> tuple[str, dict[str, str]]:
    """The format of the values, and the type of each column."""
    objects = [parsed for parsed in map(_parse, values) if isinstance(parsed, dict)]
    if not objects or 2 * len(objects) < len(values):
        return ("text", {"value": "string"}) if _is_text(values) else ("raw", {"value": "bytes"})

    seen: dict[str, set[str]] = {}
    for fields in objects:
        for name, value in fields.items():
            seen.setdefault(name, set()).update([] if value is None else [_type_of(value)])
    return "json", {name: _common_type(tuple(sorted(types))) for name, types in seen.items()}


def _type_of(value: object) -> str:
    if isinstance(value, str):
        return "timestamp" if _ISO_TIME.fullmatch(value) else "string"
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int) and -(2**63) <= value < 2**63:
        return "int"
    return "float" if isinstance(value, float) else "json"


def _common_type(types: tuple[str, ...]) -> str:
    return types[0] if len(types) == 1 else _COMMON_TYPES.get(types, "json")


def _parse(value: bytes) -> object:
    try:
        return json.loads(value)
    except (ValueError, RecursionError):
        return None


def _is_text(payloads: list[bytes]) -> bool:
    try:
        return not any("\0" in payload.decode() for payload in payloads)
    except UnicodeDecodeError:
        return False


def _have_schema_ids(payloads: list[bytes]) -> bool:
    return bool(payloads) and all(len(payload) >= 5 and payload[0] == 0 for payload in payloads)
