"""How the bytes of keys and values are written. A plain text names those that need nothing else."""

import json
from typing import Any, Callable, Dict, List, Mapping, Optional, Tuple, Union

from .._wellhead import _registered

#: `json`, `text`, `raw`, `csv`, `int64`, `int32`, `double`, or what `avro`, `protobuf` and `csv` give.
FormatLike = Union[str, Mapping[str, Any]]

#: What the one column of a format is, where it has one.
ONE_COLUMN = {"text": "string", "raw": "bytes", "int64": "int", "int32": "int", "double": "float"}
_NAMES = ("json", "csv", "registry", *ONE_COLUMN)
_KINDS = ("avro", "json", "protobuf")


def csv(delimiter: str = ",") -> Dict[str, Any]:
    """The CSV format, with fields in column order."""
    return {"csv": {"delimiter": delimiter}}


def _framed(framed: bool, schema_id: Optional[int]) -> Dict[str, Any]:
    if schema_id is None:
        return {"framed": True} if framed else {}
    return {"framed": True, "schema_id": schema_id}


def avro(
    schema: str,
    framed: bool = False,
    schema_id: Optional[int] = None,
    *,
    writers: Union[str, Mapping[int, str], None] = None,
    single_object: bool = False,
) -> Dict[str, Any]:
    """Avro's binary encoding with this schema, given as JSON text.

    `framed` selects Confluent's wire format, which prefixes a schema ID. Records are written with
    `schema_id`. To read records with other IDs, map those IDs to their schemas in `writers`; Avro's
    schema resolution then applies. Without framing, `writers` is the one writer schema.
    `single_object` selects Avro's single-object encoding.
    """
    options: Dict[str, Any] = {"schema": schema, "framed": framed, **_framed(framed, schema_id)}
    if single_object:
        options["single_object"] = True
    if writers is not None:
        by_id = {None: writers} if isinstance(writers, str) else writers
        options["writers"] = [{"schema": text} if id is None else {"id": id, "schema": text} for id, text in by_id.items()]
    return {"avro": options}


def protobuf(descriptors: bytes, message: str, framed: bool = False, schema_id: Optional[int] = None) -> Dict[str, Any]:
    """A Protobuf message from a serialized FileDescriptorSet. See `avro` for framing."""
    return {"protobuf": {"descriptors": list(descriptors), "message": message, **_framed(framed, schema_id)}}


def registry(
    url: Optional[str] = None,
    *,
    kind: Optional[str] = None,
    subject: Optional[str] = None,
    message: Optional[str] = None,
) -> Dict[str, Any]:
    """Avro, Protobuf or JSON in Confluent's wire format, with schemas from a registry.

    `format="registry"` is equivalent to `registry()`. A source gets its columns from all versions
    of the subject. A sink derives a schema from its columns and registers it with the first row.

    `url`: defaults to the `schema.registry.url` property, then the embedded broker's registry, then
        $WELLHEAD_REGISTRY. It may include credentials: `http://name:password@host:8081`.
    `kind`: a sink writes Avro unless this is "json".
    `subject`: defaults to TOPIC-value.
    `message`: selects a type in a Protobuf file that has several.
    """
    if kind is not None and kind not in _KINDS:
        raise ValueError(f"kind: {kind!r} is not one of {', '.join(_KINDS)}")
    given = {"url": url, "kind": kind, "subject": subject, "message": message}
    return {"registry": {name: value for name, value in given.items() if value is not None}}


#: Who knows where schemas are when a format does not say it.
Where = Callable[[], Optional[str]]


def of_registry(written: Any, topic: str, part: str, where: Where) -> Optional[Dict[str, Any]]:
    """What the plan has for a `registry` format of a topic's keys or values; None for others."""
    if isinstance(written, dict) and "debezium" in written:
        inner = of_registry(written["debezium"], topic, part, where)
        return inner and {"debezium": inner}
    if isinstance(written, dict) and "time_units" in written:
        inner = of_registry(written["time_units"]["of"], topic, part, where)
        return inner and {"time_units": {**written["time_units"], "of": inner}}
    if not isinstance(written, dict) or "registry" not in written:
        return None
    options = dict(written["registry"])
    url = options.pop("url", None) or where()
    if url is None:
        raise ValueError(
            f"{topic}: no schema registry is configured: pass "
            "schema_registry_url='http://localhost:8081', or use registry('http://localhost:8081')"
        )
    subject = options.pop("subject", f"{topic}-{part}")
    return {"registered": {"registry": url, "subject": subject, **options}}


def look_up(written: Dict[str, Any], declared: bool, name: str) -> Tuple[Any, Dict[str, str]]:
    """With what the registry has, and the columns."""
    found = json.loads(_registered(json.dumps(written), declared, name))
    fields: List[Dict[str, str]] = found["fields"] or []
    return found["format"], {f["name"]: f["type"] for f in fields}


def sink_format(given: FormatLike, what: str, topic: str, part: str, where: Where) -> Any:
    """The format of what is written to a topic."""
    written = format_json(given, what)
    made = of_registry(written, topic, part, where)
    if made is None:
        return written
    if made.get("registered", {}).get("kind") == "protobuf":
        return look_up(made, False, part)[0]  # of columns alone none is made
    return made


def framed_json(schema_id: Optional[int] = None) -> Dict[str, Any]:
    """JSON in Confluent's wire format. `schema_id` is as in `avro`."""
    return {"json": _framed(True, schema_id)}


def connect_json() -> Dict[str, Any]:
    """Kafka Connect's JSON envelope (`schemas.enable`), with the columns in `payload`."""
    return {"json": {"connect": True}}


def debezium(of: FormatLike = "json") -> Dict[str, Any]:
    """Debezium's change events, as the rows of the captured table.

    `of` is the connector's converter: "json" (with or without schemas), `registry()` or `avro()`.
    """
    return {"debezium": format_json(of)}


def timestamp_units(units: Mapping[str, str], of: FormatLike = "json") -> Dict[str, Any]:
    """The format `of`, where the numbers in these timestamp columns are not milliseconds.

    Units are "d", "s", "ms", "us" and "ns": `timestamp_units({"at": "s"})`.
    """
    return {"time_units": {"of": format_json(of), "units": dict(units)}}


def format_json(given: FormatLike, what: str = "format") -> Any:
    if isinstance(given, str):
        if given == "csv":
            return csv()
        if given == "registry":
            return registry()
        if given in ("debezium", "debezium_json", "debezium_avro"):
            return debezium("registry" if given == "debezium_avro" else "json")
        if given == "connect_json":
            return connect_json()
        if given not in _NAMES:
            import difflib

            near = difflib.get_close_matches(given, _NAMES, 1)
            hint = f"; did you mean {near[0]!r}?" if near else ""
            raise ValueError(
                f"{what}: {given!r} is not one of {', '.join(_NAMES)}, avro(...), "
                f"protobuf(...){hint}"
            )
        return given
    return dict(given)


def format_name(given: Any) -> str:
    if isinstance(given, str):
        return given
    inner = given.get("debezium") or given.get("time_units", {}).get("of")
    if inner and format_name(inner) == "json":
        return "json"
    # Behind a frame it is no JSON that Python's own could read.
    return "framed_json" if given.get("json", {}).get("framed") else str(next(iter(given)))
