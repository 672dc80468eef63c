"""Serializers that a client makes for itself, by `value.serializer.builder` and its like.

Owns what a program says beforehand, and that a registry's client made here is closed with its
serializer. The client of Kafka calls `build` when it is made, and closes what came of it."""

from typing import Any, Callable, ClassVar, Dict, Tuple, TypeVar

from ._base import built
from ._client import AsyncSchemaRegistryClient, SchemaRegistryClient
from ._drive import run

B = TypeVar("B", bound="_Builder")

#: What a program says, and the arguments of a serializer that it becomes.
_ARGUMENTS = {
    "schema": "schema_str",
    "to_dict": "to_dict",
    "from_dict": "from_dict",
    "return_record_name": "return_record_name",
    "json_encode": "json_encode",
    "json_decode": "json_decode",
    "serializer_config": "conf",
    "deserializer_config": "conf",
    "rule_config": "rule_conf",
    "rule_registry": "rule_registry",
}
_OWN = ("schema_registry_config", "schema_registry_client", "message_type")
_INIT = ("serializer_init", "deserializer_init")


def _setter(name: str) -> Callable[[B, Any], B]:
    def set(self: B, value: Any) -> B:
        self._given[name] = value
        return self

    set.__name__ = f"set_{name}"
    return set


class _Builder:
    """Each argument has a method `set_...`, too, which gives the builder back."""

    kind: ClassVar[Any]
    client: ClassVar[Any]

    def __init__(self, **given: Any) -> None:
        known = {*_ARGUMENTS, *_OWN, *_INIT}
        unknown = [name for name in given if name not in known]
        if unknown:
            raise TypeError(f"{type(self).__name__} has no argument {', '.join(unknown)}")
        self._given: Dict[str, Any] = given

    set_schema_registry_config = _setter("schema_registry_config")
    set_schema_registry_client = _setter("schema_registry_client")
    set_schema = _setter("schema")
    set_message_type = _setter("message_type")
    set_to_dict = _setter("to_dict")
    set_from_dict = _setter("from_dict")
    set_return_record_name = _setter("return_record_name")
    set_json_encode = _setter("json_encode")
    set_json_decode = _setter("json_decode")
    set_serializer_config = _setter("serializer_config")
    set_deserializer_config = _setter("deserializer_config")
    set_rule_config = _setter("rule_config")
    set_rule_registry = _setter("rule_registry")
    set_serializer_init = _setter("serializer_init")
    set_deserializer_init = _setter("deserializer_init")

    async def _build(self, conf: Dict[str, Any]) -> Tuple[Any, Dict[str, Any]]:
        given = {name: value for name, value in self._given.items() if value is not None}
        arguments = {_ARGUMENTS[name]: v for name, v in given.items() if name in _ARGUMENTS}
        arguments.update(self._first(given))
        made = await built(
            self.client,
            given.get("schema_registry_client"),
            given.get("schema_registry_config"),
            lambda client: self.kind(schema_registry_client=client, **arguments),
            next((given[name] for name in _INIT if name in given), None),
        )
        return made, dict(conf)

    def _first(self, given: Dict[str, Any]) -> Dict[str, Any]:
        """What a serializer cannot do without, although it may be None."""
        if not hasattr(self.kind, "_type_argument"):
            return {"schema_str": given.get("schema")}
        if "message_type" not in given:
            raise ValueError("Protobuf needs a message type: call set_message_type()")
        return {self.kind._type_argument: given["message_type"]}


class Builds(_Builder):
    client = SchemaRegistryClient

    def build(self, conf: Dict[str, Any], is_key: bool) -> Tuple[Any, Dict[str, Any]]:
        return run(self._build(conf))


class BuildsAsync(_Builder):
    client = AsyncSchemaRegistryClient

    async def build(self, conf: Dict[str, Any], is_key: bool) -> Tuple[Any, Dict[str, Any]]:
        return await self._build(conf)
