"""Rules for single members: how each format's messages are gone through.

Owns the walk, and which members a rule's tags mean. A message stays as it is: what comes back is a
new one. Members are told apart by their place, so that a rule may name them. `checks` gives
the rules that the schema itself has, each with its value; where there is no value there is none."""

# mypy: disable-error-code="import-untyped"

from dataclasses import dataclass
from enum import Enum
from typing import Any, Callable, Dict, Iterator, List, Optional, Set, Tuple

from ._extra import needs
from ._validation import VALIDATION_RULES_PROP, Check, ValidationRule, parse_validation_rules


class FieldType(str, Enum):
    """The type of a field, independent of the schema format."""

    RECORD = "RECORD"
    ENUM = "ENUM"
    ARRAY = "ARRAY"
    MAP = "MAP"
    COMBINED = "COMBINED"
    FIXED = "FIXED"
    STRING = "STRING"
    BYTES = "BYTES"
    INT = "INT"
    LONG = "LONG"
    FLOAT = "FLOAT"
    DOUBLE = "DOUBLE"
    BOOLEAN = "BOOLEAN"
    NULL = "NULL"


_WHOLE = ("RECORD", "ENUM", "ARRAY", "MAP", "COMBINED", "FIXED")


@dataclass
class FieldContext:
    """The field that a rule is applied to. `full_name` starts with the record's name."""

    containing_message: Any
    full_name: str
    name: str
    field_type: FieldType
    tags: Set[str]
    #: Protobuf's.
    field_descriptor: Any = None

    def is_primitive(self) -> bool:
        return self.field_type.value not in _WHOLE

    def type_name(self) -> str:
        return self.field_type.name


Transform = Callable[[Any, FieldContext, Any], Any]


def _leaf(ctx: Any, kind: FieldType, value: Any, transform: Transform) -> Any:
    """One value, if it is within a member that the rule means."""
    at = ctx.current_field()
    wanted = set(ctx.rule.tags or [])
    if at is None or (wanted and not wanted & at.tags):
        return value
    at.field_type = kind
    return transform(ctx, at, value)


def _written(source: Any, schema: Any, value: Any, path: str) -> Iterator[Check]:
    """The rules that an object of Avro or of JSON Schema has."""
    for rule in parse_validation_rules(source.get(VALIDATION_RULES_PROP)):
        yield rule, schema, value, path


def _below(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


class AvroFields:
    """`parsed` is a schema as fastavro has it."""

    def __init__(self, parsed: Any) -> None:
        self._parsed = parsed
        self._named: Dict[str, Any] = {}
        self._find(parsed)

    def _find(self, schema: Any) -> None:
        """The types that others name."""
        if isinstance(schema, list):
            for branch in schema:
                self._find(branch)
        elif isinstance(schema, dict):
            if "name" in schema:
                self._named[schema["name"]] = schema
            for field in schema.get("fields", []):
                self._find(field["type"])
            for inner in ("items", "values", "type"):
                self._find(schema.get(inner))

    def __call__(self, ctx: Any, transform: Transform, message: Any) -> Any:
        return self._walk(ctx, self._parsed, message, transform)

    def _walk(self, ctx: Any, schema: Any, value: Any, transform: Transform) -> Any:
        schema = self._named.get(schema, schema) if isinstance(schema, str) else schema
        if isinstance(schema, list):
            branch, within = self._branch(schema, value)
            new = self._walk(ctx, branch, within, transform)
            return new if within is value else (value[0], new)
        kind = schema.get("type") if isinstance(schema, dict) else schema
        if kind == "array" and isinstance(value, (list, tuple)):
            return [self._walk(ctx, schema["items"], v, transform) for v in value]
        if kind == "map" and isinstance(value, dict):
            return {k: self._walk(ctx, schema["values"], v, transform) for k, v in value.items()}
        if kind == "record" and isinstance(value, dict):
            return self._record(ctx, schema, value, transform)
        if isinstance(kind, (dict, list)):  # a type within a type
            return self._walk(ctx, kind, value, transform)
        if kind is None or kind == "null":
            return value
        return _leaf(ctx, FieldType(str(kind).upper()), value, transform)

    def _record(self, ctx: Any, schema: Any, value: Any, transform: Transform) -> Any:
        out = dict(value)
        for field in schema["fields"]:
            name = field["name"]
            if name in value:
                tags = set(field.get("confluent:tags") or [])
                ctx.enter_field(value, f"{schema['name']}.{name}", name, FieldType.NULL, tags)
                try:
                    out[name] = self._walk(ctx, field["type"], value[name], transform)
                finally:
                    ctx.exit_field()
        return out

    def checks(self, message: Any) -> Iterator[Check]:
        return self._checks(self._parsed, message, "")

    def _checks(self, schema: Any, value: Any, path: str) -> Iterator[Check]:
        schema = self._named.get(schema, schema) if isinstance(schema, str) else schema
        kind = schema.get("type") if isinstance(schema, dict) else None
        if isinstance(schema, list):
            yield from self._checks(*self._branch(schema, value), path)
        elif kind == "array" and isinstance(value, (list, tuple)):
            for i, item in enumerate(value):
                yield from self._checks(schema["items"], item, f"{path}[{i}]")
        elif kind == "map" and isinstance(value, dict):
            for key, item in value.items():
                yield from self._checks(schema["values"], item, f'{path}["{key}"]')
        elif kind == "record" and isinstance(value, dict):
            yield from _written(schema, schema, value, path)
            for field in schema["fields"]:
                member: Any = value.get(field["name"])
                at = _below(path, field["name"])
                bare = member[1] if _names_branch(field["type"], member) else member
                if bare is not None:
                    yield from _written(field, field["type"], bare, at)
                    yield from self._checks(field["type"], member, at)

    def _branch(self, union: List[Any], value: Any) -> Tuple[Any, Any]:
        """The branch that a value is written as, and the value without the name of that."""
        if _names_branch(union, value):
            return next((b for b in union if self._is_named(b, value[0])), None), value[1]
        found = [self._named.get(b, b) if isinstance(b, str) else b for b in union if b != "null"]
        if len(found) > 1 or value is None:
            found = [b for b in found if self._fits(b, value)]

        def shared(branch: Any) -> int:
            fields = branch.get("fields", []) if isinstance(branch, dict) else []
            return sum(f["name"] in value for f in fields) if isinstance(value, dict) else 0

        # Of several records fastavro takes the one that has most of the value's members.
        return max(found, key=shared, default=None), value

    def _is_named(self, branch: Any, name: str) -> bool:
        own = branch.get("name", branch.get("type")) if isinstance(branch, dict) else branch
        return own == name or str(own).rpartition(".")[2] == name

    def _fits(self, schema: Any, value: Any) -> bool:
        """Whether a value may be of a branch."""
        schema = self._named.get(schema, schema) if isinstance(schema, str) else schema
        if isinstance(schema, list):
            return _names_branch(schema, value) or any(self._fits(b, value) for b in schema)
        kind = schema.get("type") if isinstance(schema, dict) else schema
        if value is None or kind == "null":
            return value is None and kind == "null"
        if kind == "record":
            if not isinstance(value, dict):
                return False
            if "-type" in value:
                return self._is_named(schema, value["-type"])
            given = [f for f in schema["fields"] if f["name"] in value or "default" not in f]
            return all(self._fits(f["type"], value.get(f["name"])) for f in given)
        if isinstance(schema, dict) and "logicalType" in schema:
            return not isinstance(value, (dict, list))
        if kind == "enum":
            return value in schema["symbols"]
        types: Dict[str, Any] = {
            "string": str,
            "bytes": (bytes, bytearray),
            "fixed": (bytes, bytearray),
            "boolean": bool,
            "int": int,
            "long": int,
            "float": (int, float),
            "double": (int, float),
            "array": (list, tuple),
            "map": dict,
        }
        if isinstance(value, bool) and kind != "boolean":
            return False
        return isinstance(value, types.get(str(kind), ()))


def _names_branch(schema: Any, value: Any) -> bool:
    """A value of a union may be (the name of the branch, the value)."""
    return isinstance(schema, list) and isinstance(value, tuple) and len(value) == 2


JSON_TYPES = {
    "string": FieldType.STRING,
    "integer": FieldType.INT,
    "number": FieldType.DOUBLE,
    "boolean": FieldType.BOOLEAN,
}


def _json_type(schema: Any, value: Any) -> Optional[FieldType]:
    """What a plain value is there; None where the schema does not say."""
    if "enum" in schema or "const" in schema:
        return FieldType.ENUM
    given = schema.get("type")
    if isinstance(given, list):
        python = {str: "string", bool: "boolean", int: "integer", float: "number"}
        found = python.get(type(value), "")
        given = "number" if found == "integer" and found not in given else found
    return JSON_TYPES.get(str(given))


class JSONFields:
    """`validator` is jsonschema's, which knows where references lead."""

    def __init__(self, validator: Any) -> None:
        self._validator = validator

    def __call__(self, ctx: Any, transform: Transform, message: Any, path: str = "$") -> Any:
        validator = self._validator
        return self._walk(ctx, validator.schema, validator._resolver, path, message, transform)

    def checks(self, message: Any) -> Iterator[Check]:
        return self._checks(self._validator.schema, self._validator._resolver, message, "$")

    def _checks(self, schema: Any, resolver: Any, value: Any, path: str) -> Iterator[Check]:
        if value is None or not isinstance(schema, dict):
            return
        yield from _written(schema, schema, value, path)
        if "$ref" in schema:
            at = resolver.lookup(schema["$ref"])
            yield from self._checks(at.contents, at.resolver, value, path)
        for part in self._parts(schema, resolver, value):
            yield from self._checks(part, resolver, value, path)
        if isinstance(value, dict):
            for name, inner in (schema.get("properties") or {}).items():
                yield from self._checks(inner, resolver, value.get(name), f"{path}.{name}")
        elif isinstance(value, list):
            for i, item in enumerate(value):
                yield from self._checks(schema.get("items"), resolver, item, f"{path}[{i}]")

    def _parts(self, schema: Any, resolver: Any, value: Any) -> List[Any]:
        """Those of the schemas that one is made of which hold for a value."""
        parts: List[Any] = list(schema.get("allOf") or [])
        for name in ("oneOf", "anyOf"):
            valid = [s for s in schema.get(name) or [] if self._is_valid(s, resolver, value)]
            parts += valid[:1] if name == "oneOf" else valid
        return parts

    def _is_valid(self, schema: Any, resolver: Any, value: Any) -> bool:
        checked = self._validator.evolve(schema=schema, _resolver=resolver)
        return bool(checked.is_valid(value))

    def _walk(
        self, ctx: Any, schema: Any, resolver: Any, path: str, value: Any, transform: Transform
    ) -> Any:
        if value is None or not isinstance(schema, dict):
            return value
        if "$ref" in schema:
            at = resolver.lookup(schema["$ref"])
            return self._walk(ctx, at.contents, at.resolver, path, value, transform)
        parts = self._parts(schema, resolver, value)
        for part in parts:
            value = self._walk(ctx, part, resolver, path, value, transform)
        if isinstance(value, dict):
            out = dict(value)
            for name, inner in (schema.get("properties") or {}).items():
                if value.get(name) is not None and isinstance(inner, dict):
                    full, tags = f"{path}.{name}", set(inner.get("confluent:tags") or [])
                    ctx.enter_field(value, full, name, FieldType.NULL, tags)
                    try:
                        args = (ctx, inner, resolver, full, value[name], transform)
                        out[name] = self._walk(*args)
                    finally:
                        ctx.exit_field()
            return out
        if isinstance(value, list):
            items = schema.get("items")
            return [self._walk(ctx, items, resolver, path, v, transform) for v in value]
        kind = _json_type(schema, value)
        return value if kind is None or parts else _leaf(ctx, kind, value, transform)


def is_map_field(fd: Any) -> bool:
    """Returns whether a field descriptor is that of a map."""
    return fd.message_type is not None and bool(fd.message_type.GetOptions().map_entry)


def protobuf_type(fd: Any) -> FieldType:
    """What the values of a member are."""
    if fd.message_type is not None:
        return FieldType.MAP if is_map_field(fd) else FieldType.RECORD
    if fd.enum_type is not None:
        return FieldType.ENUM
    return {
        fd.CPPTYPE_INT32: FieldType.INT,
        fd.CPPTYPE_UINT32: FieldType.INT,
        fd.CPPTYPE_INT64: FieldType.LONG,
        fd.CPPTYPE_UINT64: FieldType.LONG,
        fd.CPPTYPE_FLOAT: FieldType.FLOAT,
        fd.CPPTYPE_DOUBLE: FieldType.DOUBLE,
        fd.CPPTYPE_BOOL: FieldType.BOOLEAN,
        fd.CPPTYPE_STRING: FieldType.BYTES if fd.type == fd.TYPE_BYTES else FieldType.STRING,
    }[fd.cpp_type]


def protobuf_meta(descriptor: Any, extension: str = "field_meta") -> Any:
    """What the options of a member, or of a message, say."""
    from .confluent import meta_pb2

    # The options are of a class that knows this extension, whichever pool they come from.
    return descriptor.GetOptions().Extensions[getattr(meta_pb2, extension)]


def _protobuf_checks(message: Any, path: str) -> Iterator[Check]:
    def written(at: Any, extension: str, value: Any, path: str) -> Iterator[Check]:
        for rule in protobuf_meta(at, extension).rules:
            yield ValidationRule(rule.name, rule.doc, rule.expr, rule.sql), at, value, path

    yield from written(message.DESCRIPTOR, "message_meta", message, path)
    for fd in message.DESCRIPTOR.fields:
        if fd.has_presence and not message.HasField(fd.name):
            continue
        value, at = getattr(message, fd.name), _below(path, fd.name)
        yield from written(fd, "field_meta", value, at)
        if is_map_field(fd):
            within = [(item, f'{at}["{key}"]') for key, item in value.items()]
        elif fd.message_type is not None and not fd.has_presence:
            within = [(item, f"{at}[{i}]") for i, item in enumerate(value)]
        else:
            within = [(value, at)]
        for item, where in within:
            if hasattr(item, "DESCRIPTOR"):
                yield from _protobuf_checks(item, where)


class ProtobufFields:
    """`named` finds a message in the registry's schema, whose tags and rules hold; or None."""

    def __init__(self, named: Callable[[str], Any]) -> None:
        self._named = named

    def __call__(self, ctx: Any, transform: Transform, message: Any) -> Any:
        descriptor = self._named(message.DESCRIPTOR.full_name) or message.DESCRIPTOR
        return self._walk(ctx, descriptor, message, transform)

    def checks(self, message: Any) -> Iterator[Check]:
        descriptor = self._named(message.DESCRIPTOR.full_name) or message.DESCRIPTOR
        if descriptor is not message.DESCRIPTOR:
            # Rules call the members as their schema does, which may be newer than the class.
            with needs("protobuf"):
                from google.protobuf import message_factory
            kind = message_factory.GetMessageClass(descriptor)
            message = kind.FromString(message.SerializeToString())
        return _protobuf_checks(message, "")

    def _walk(self, ctx: Any, descriptor: Any, message: Any, transform: Transform) -> Any:
        out = type(message)()
        out.CopyFrom(message)
        for fd in message.DESCRIPTOR.fields:
            known = descriptor.fields_by_number.get(fd.number, fd)
            if fd.has_presence and not message.HasField(fd.name):
                continue
            tags = set(protobuf_meta(known).tags)
            ctx.enter_field(message, known.full_name, known.name, FieldType.NULL, tags, fd)
            try:
                self._member(ctx, fd, known, out, transform)
            finally:
                ctx.exit_field()
        return out

    def _member(self, ctx: Any, fd: Any, known: Any, out: Any, transform: Transform) -> None:
        value = getattr(out, fd.name)
        if fd.message_type is None:

            def new(v: Any) -> Any:
                return _leaf(ctx, protobuf_type(fd), v, transform)

            if hasattr(value, "extend"):
                value[:] = [new(v) for v in value]
            else:
                setattr(out, fd.name, new(value))
            return
        inner = known.message_type or fd.message_type
        if is_map_field(fd):
            of = fd.message_type.fields_by_name["value"]
            for key in list(value):
                if of.message_type is None:
                    value[key] = _leaf(ctx, protobuf_type(of), value[key], transform)
                else:
                    within = inner.fields_by_name["value"].message_type
                    value[key].CopyFrom(self._walk(ctx, within, value[key], transform))
            return
        for one in value if hasattr(value, "extend") else [value]:
            one.CopyFrom(self._walk(ctx, inner, one, transform))
