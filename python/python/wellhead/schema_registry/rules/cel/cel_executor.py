"""The `CEL` rule type: evaluates an expression with the whole message bound to `message`.

`guard ; expression` evaluates the expression only if the guard is true. A rule that calls an
unsupported function rejects the message.
"""

import datetime
import ipaddress
import re
import uuid
from email.utils import parseaddr
from typing import Any, Callable, Dict
from urllib.parse import urlsplit

from ....serialization import SerializationError
from ..._extra import needs
from ..._fields import FieldContext, is_map_field
from ..._model import RuleKind
from ..._rules import RuleContext, RuleExecutor
from ...rule_registry import RuleRegistry

with needs("rules"):
    import celpy.celtypes

# Its own types are narrower than what it takes.
_celpy: Any = celpy
_types: Any = celpy.celtypes

_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)
_PART = r"(?!-)[A-Za-z0-9-]{1,63}(?<!-)"
_HOST = re.compile(rf"(?=.{{1,253}}$)({_PART}\.)*(?!\d+$){_PART}")


def to_cel(value: Any, field: Any = None) -> Any:
    """Converts a Python value to CEL. `field` is its Protobuf field descriptor, if any."""
    if hasattr(value, "DESCRIPTOR"):
        return _message(value)
    if field is not None and is_map_field(field):
        key, field = field.message_type.fields
        if hasattr(value, "items"):
            return _types.MapType({to_cel(k, key): to_cel(v, field) for k, v in value.items()})
    if isinstance(value, dict):
        return _types.MapType({_types.StringType(str(k)): to_cel(v) for k, v in value.items()})
    if isinstance(value, (list, tuple)) or (field is not None and hasattr(value, "extend")):
        return _types.ListType([to_cel(v, field) for v in value])
    if field is not None and field.cpp_type in (field.CPPTYPE_UINT32, field.CPPTYPE_UINT64):
        return _types.UintType(value)
    if isinstance(value, datetime.date) and not isinstance(value, datetime.datetime):
        return _types.IntType(value.toordinal() - _EPOCH.toordinal())
    for python, cel in (
        (bool, _types.BoolType),
        (int, _types.IntType),
        (float, _types.DoubleType),
        ((str, uuid.UUID), lambda v: _types.StringType(str(v))),
        ((bytes, bytearray), _types.BytesType),
        (datetime.datetime, _types.TimestampType),
        (datetime.timedelta, _types.DurationType),
    ):
        if isinstance(value, python):
            return cel(value)
    return value


def msg_to_cel(msg: Any) -> Any:
    """Converts a message to the CEL variable `message`."""
    return to_cel(msg)


def field_value_to_cel(field_ctx: FieldContext, field_value: Any) -> Any:
    """Converts a field value to the CEL variable `value`."""
    return to_cel(field_value, field_ctx.field_descriptor)


class _Asked(str):
    """The name of a member within `has()`."""


class _Members(_types.MapType):  # type: ignore[misc]
    """A message of Protobuf. Members that are not set have their defaults, but for `has()`."""

    def __init__(self, message: Any) -> None:
        super().__init__({fd.name: to_cel(value, fd) for fd, value in message.ListFields()})
        self._message = message

    def __missing__(self, name: str) -> Any:
        fd = self._message.DESCRIPTOR.fields_by_name.get(name)
        if fd is None or isinstance(name, _Asked):
            raise KeyError(name)
        return None if _is_wrapper(fd.message_type) else to_cel(getattr(self._message, name), fd)


def _is_wrapper(descriptor: Any) -> bool:
    return descriptor is not None and descriptor.file.name == "google/protobuf/wrappers.proto"


def _message(message: Any) -> Any:
    descriptor = message.DESCRIPTOR
    if descriptor.full_name in ("google.protobuf.Timestamp", "google.protobuf.Duration"):
        time = datetime.timedelta(seconds=message.seconds, microseconds=message.nanos // 1000)
        return to_cel(time if descriptor.name == "Duration" else _EPOCH + time)
    if _is_wrapper(descriptor):
        return to_cel(message.value, descriptor.fields[0])
    return _Members(message)


def _mark_asked(tree: Any) -> None:
    """The library runs `has(a.b)` as `a.b` and looks whether that fails: `a` has to be told."""
    for call in tree.find_data("ident_arg"):
        at = call.children[-1]
        while len(getattr(at, "children", ())) == 1:
            at = at.children[0]
        if call.children[0] == "has" and getattr(at, "data", "") == "member_dot":
            at.children[1].value = _Asked(at.children[1].value)


def from_cel(value: Any) -> Any:
    """Converts a CEL value to Python."""
    if isinstance(value, dict):
        return {str(k): from_cel(v) for k, v in value.items()}
    if isinstance(value, (list, tuple)):
        return [from_cel(v) for v in value]
    if isinstance(value, _types.BoolType):
        return bool(value)
    plain: Any
    for plain in (int, float, str, bytes):
        if isinstance(value, plain):
            return plain(value)
    return value


def _parses(read: Callable[[str], Any]) -> Callable[[Any], bool]:
    def check(value: Any) -> bool:
        try:
            return bool(read(str(value)))
        except ValueError:
            return False

    return check


def _is_email(text: str) -> bool:
    name, at, host = text.rpartition("@")
    alone = parseaddr(text)[1] == text and len(text) <= 254
    return bool(at and 0 < len(name) <= 64 and alone and _HOST.fullmatch(host))


def _is_uri(text: str) -> bool:
    at = urlsplit(text)
    return bool(at.scheme and at.netloc and at.path)


#: What schemas may call beside CEL's own.
FUNCTIONS = {
    "isEmail": _parses(_is_email),
    "isHostname": _parses(_HOST.fullmatch),
    "isIpv4": _parses(ipaddress.IPv4Address),
    "isIpv6": _parses(ipaddress.IPv6Address),
    "isUri": _parses(_is_uri),
    "isUuid": _parses(uuid.UUID),
}


class CelExecutor(RuleExecutor):
    def __init__(self) -> None:
        self._env = _celpy.Environment()
        self._functions = {
            name: lambda v, check=check: _types.BoolType(check(v))
            for name, check in FUNCTIONS.items()
        }
        self._programs: Dict[str, Any] = {}

    def type(self) -> str:
        return "CEL"

    def transform(self, ctx: RuleContext, message: Any) -> Any:
        if hasattr(message, "DESCRIPTOR") and ctx.rule.kind == RuleKind.TRANSFORM:
            raise SerializationError(
                f"the rule {ctx.rule.name} builds a new Protobuf message with CEL, which is not "
                "supported; use CEL_FIELD to change fields"
            )
        return self.execute(ctx, message, {"message": msg_to_cel(message)})

    def execute(self, ctx: RuleContext, msg: Any, args: Dict[str, Any]) -> Any:
        """Evaluates the rule's guard and expression."""
        guard, semicolon, expression = (ctx.rule.expr or "").partition(";")
        if not semicolon:
            guard, expression = "", guard
        if guard.strip() and not self.execute_rule(ctx, guard, args):
            return msg if ctx.rule.kind == RuleKind.TRANSFORM else True
        return self.execute_rule(ctx, expression, args)

    def execute_rule(self, ctx: RuleContext, expr: str, args: Dict[str, Any]) -> Any:
        """Evaluates one expression with the variables in `args`."""
        try:
            return from_cel(self._evaluate(expr, args))
        except NameError as e:
            raise SerializationError(
                f"the rule {ctx.rule.name} of {ctx.subject} uses a feature that this client does "
                f"not support: {e}"
            ) from None

    def _evaluate(self, text: str, names: Dict[str, Any]) -> Any:
        """NameError where it uses what is not there, and ValueError where it fails otherwise."""
        now = _types.TimestampType(datetime.datetime.now(datetime.timezone.utc))
        try:
            if text not in self._programs:
                compiled = self._env.compile(text.strip())
                _mark_asked(compiled)
                self._programs[text] = self._env.program(compiled, functions=self._functions)
            return self._programs[text].evaluate({"now": now, **names})
        except _celpy.CELParseError as e:
            raise ValueError(
                f"{text.strip()}: invalid CEL expression at column {e.column}"
            ) from None
        except _celpy.CELEvalError as e:
            said = str(e.args[0]).partition(" (in activation")[0]
            if "undeclared reference" in said:
                raise NameError(said) from None
            raise ValueError(f"{text.strip()}: {said}") from None

    @classmethod
    def register(cls) -> None:
        """Registers this executor globally."""
        RuleRegistry.register_rule_executor(cls())
