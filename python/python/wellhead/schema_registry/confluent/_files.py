"""The files themselves, as their authors declare them: names, numbers and types are the format.

They go into Protobuf's common pool, where a name is one file: one that is there already stays."""

# mypy: disable-error-code="import-untyped"

from typing import Any, Sequence, Tuple

from .._extra import needs

with needs("protobuf"):
    import google.protobuf.descriptor_pb2 as _descriptor
    import google.protobuf.descriptor_pool as _pools
    import google.protobuf.message_factory as _classes

#: Name, number and type; "*" before a type is any number of them, and "." begins a message's name.
Field = Tuple[str, int, str]


def _add(fields: Any, given: Sequence[Field], extendee: str = "") -> None:
    for name, number, kind in given:
        many, kind = kind.startswith("*"), kind.lstrip("*")
        field = fields.add(name=name, number=number, label=3 if many else 1)
        if extendee:
            field.extendee = extendee
        if kind.startswith("."):
            field.type, field.type_name = 11, kind
        else:
            field.type = _descriptor.FieldDescriptorProto.Type.Value(f"TYPE_{kind.upper()}")


def _meta(file: Any) -> None:
    file.package = "confluent"
    file.dependency.append("google/protobuf/descriptor.proto")
    file.options.go_package = "../confluent"
    meta = file.message_type.add(name="Meta")
    params = ("params", 2, "*.confluent.Meta.ParamsEntry")
    rules = ("rules", 4, "*.confluent.Rule")
    _add(meta.field, [("doc", 1, "string"), params, ("tags", 3, "*string"), rules])
    entry = meta.nested_type.add(name="ParamsEntry")
    _add(entry.field, [("key", 1, "string"), ("value", 2, "string")])
    entry.options.map_entry = True
    rule = file.message_type.add(name="Rule")
    _add(rule.field, [(n, i + 1, "string") for i, n in enumerate(("name", "doc", "expr", "sql"))])
    for what in ("File", "Message", "Field", "Enum", "EnumValue"):
        name = {"EnumValue": "enum_value"}.get(what, what.lower())
        options = f".google.protobuf.{what}Options"
        _add(file.extension, [(f"{name}_meta", 1088, ".confluent.Meta")], options)


def _decimal(file: Any) -> None:
    file.package = "confluent.type"
    fields = [("value", 1, "bytes"), ("precision", 2, "uint32"), ("scale", 3, "int32")]
    _add(file.message_type.add(name="Decimal").field, fields)


def _variant(file: Any) -> None:
    file.package = "confluent.type"
    fields = [("metadata", 1, "bytes"), ("value", 2, "bytes")]
    _add(file.message_type.add(name="Variant").field, fields)


def _old_decimal(file: Any) -> None:
    file.dependency.append("confluent/type/decimal.proto")
    file.public_dependency.append(0)


_FILES = {
    "confluent/meta.proto": _meta,
    "confluent/type/decimal.proto": _decimal,
    "confluent/type/variant.proto": _variant,
    "confluent/types/decimal.proto": _old_decimal,
}


def file(name: str) -> Any:
    """A file's descriptor."""
    pool = _pools.Default()
    try:
        return pool.FindFileByName(name)
    except KeyError:
        made = _descriptor.FileDescriptorProto(name=name, syntax="proto3")
        _FILES[name](made)
        for needed in made.dependency:
            if needed in _FILES:
                file(needed)
        pool.AddSerializedFile(made.SerializeToString())
        return pool.FindFileByName(name)


def message(of: Any, name: str, module: str = __name__) -> Any:
    """The class of a message, which `module` has under that name: pickle looks for it there."""
    made = _classes.GetMessageClass(of.message_types_by_name[name])
    made.__module__ = made.__module__ or module
    return made
