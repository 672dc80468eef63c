"""Rules that travel with schemas: which of them apply to a message, in which order.

Owns that none is passed over: a rule that is to be run, and that nobody here can run, refuses the
message in words. What a rule does is its executor's, which a program registers."""

import abc
import re
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Sequence, Set

from .._callbacks import check_result, sync_value
from ..serialization import MessageField, SerializationContext, SerializationError
from ._fields import FieldContext, FieldType, Transform
from ._model import RegisteredSchema, Rule, RuleKind, RuleMode, RulePhase, RuleSet, Schema
from .error import RuleError

#: The headers of a dead letter: which rule refused it, where, and why.
DLQ_HEADER_PREFIX = "__rule."
DLQ_RULE_NAME_HEADER = "__rule.name"
DLQ_RULE_MODE_HEADER = "__rule.mode"
DLQ_RULE_SUBJECT_HEADER = "__rule.subject"
DLQ_RULE_TOPIC_HEADER = "__rule.topic"
DLQ_RULE_EXCEPTION_HEADER = "__rule.exception"

_key: ContextVar[Any] = ContextVar("original_key", default=None)


def set_original_key(key: Any) -> None:
    """Stores a record's key, per thread or task, for the rules that then process its value."""
    _key.set(key)


def get_original_key() -> Any:
    return _key.get()


def clear_original_key() -> None:
    if _key.get() is not None:
        _key.set(None)


class RuleConditionError(RuleError):
    """A message violates a rule's condition."""

    def __init__(self, rule: Rule) -> None:
        super().__init__(self.error_message(rule))

    @staticmethod
    def error_message(rule: Rule) -> str:
        return rule.doc or f"Rule {rule.name} failed" + (f": {rule.expr}" if rule.expr else "")


class Migration(NamedTuple):
    """A step from one version of a schema to the next, or to the one before."""

    rule_mode: RuleMode
    source: RegisteredSchema
    target: RegisteredSchema


def wildcard_match(text: str, matcher: str) -> bool:
    """Matches a dotted name against a pattern. `*` stays within one part; `**` spans parts."""
    pattern, i = "", 0
    matcher = matcher.replace("**.*", "**")
    while i < len(matcher):
        if matcher.startswith("**", i):
            pattern, i = pattern + ".*", i + 2
            continue
        c, i = matcher[i], i + 1
        if c == "\\" and i < len(matcher):
            c, i = matcher[i], i + 1
            pattern += re.escape(c)
        else:
            pattern += {"*": "[^.]*", "?": "[^.]"}.get(c) or re.escape(c)
    return re.fullmatch(pattern, text, re.DOTALL) is not None


@dataclass
class RuleContext:
    """The message and schema information that is passed to a rule executor."""

    enabled_env: Optional[str]
    ser_ctx: Optional[SerializationContext]
    source: Optional[Schema]
    target: Optional[Schema]
    subject: str
    rule_mode: RuleMode
    rule: Rule
    index: int
    rules: Sequence[Rule]
    #: By the full names of members; for those whose tags `enter_field` is not told.
    inline_tags: Optional[Dict[str, Set[str]]] = None
    field_transformer: Optional[Callable[..., Any]] = None
    #: As they were before any rule; when reading, the bytes.
    original_key: Any = None
    original_value: Any = None
    _at: List[FieldContext] = field(default_factory=list, init=False)

    def get_parameter(self, name: str) -> Optional[str]:
        """Returns a parameter of the rule, falling back to the schema's metadata."""
        params = self.rule.params
        if params is not None and params.params.get(name) is not None:
            return params.params[name]
        metadata = self.target.metadata if self.target is not None else None
        if metadata is None or metadata.properties is None:
            return None
        return metadata.properties.properties.get(name)

    def get_tags(self, full_name: str) -> Set[str]:
        """Returns the tags that the schema's metadata assigns to a field."""
        metadata = self.target.metadata if self.target is not None else None
        if metadata is None or metadata.tags is None:
            return set()
        given = metadata.tags.tags.items()
        return {t for pattern, tags in given if wildcard_match(full_name, pattern) for t in tags}

    def current_field(self) -> Optional[FieldContext]:
        return self._at[-1] if self._at else None

    def enter_field(
        self,
        containing_message: Any,
        full_name: str,
        name: str,
        field_type: FieldType,
        tags: Optional[Set[str]],
        field_descriptor: Any = None,
    ) -> FieldContext:
        if tags is None:
            tags = (self.inline_tags or {}).get(full_name, set())
        tags = {*tags, *self.get_tags(full_name)}
        at = FieldContext(containing_message, full_name, name, field_type, tags, field_descriptor)
        self._at.append(at)
        return at

    def exit_field(self) -> None:
        self._at.pop()


#: What makes the new value of a member, and what goes through a message with that.
FieldTransform = Callable[[RuleContext, FieldContext, Any], Any]
FieldTransformer = Callable[[RuleContext, FieldTransform, Any], Any]


def by_kind(transform: Transform) -> Transform:
    """Where the rule is one that checks, what comes of a member says whether that is right."""

    def one(ctx: RuleContext, at: FieldContext, value: Any) -> Any:
        result = sync_value(transform(ctx, at, value), "a field transform")
        if ctx.rule.kind == RuleKind.TRANSFORM:
            return result
        if not result:
            raise RuleConditionError(ctx.rule)
        return value

    return one


class RuleBase(metaclass=abc.ABCMeta):
    """Base class of rule executors and actions."""

    def configure(self, client_conf: Dict[str, Any], rule_conf: Dict[str, Any]) -> None:
        """Called with the properties of each client and serializer that may need it."""

    @abc.abstractmethod
    def type(self) -> str:
        """The type name that rules refer to."""

    def close(self) -> None:
        """Releases resources."""


class RuleExecutor(RuleBase):
    """Runs the rules of one type."""

    @abc.abstractmethod
    def transform(self, ctx: RuleContext, message: Any) -> Any:
        """Returns the transformed message or, for a condition, whether the message is valid."""


class FieldRuleExecutor(RuleExecutor):
    """Executes rules on individual fields, such as those with a tag."""

    @abc.abstractmethod
    def new_transform(self, ctx: RuleContext) -> Transform:
        """Returns a function that maps (context, field, value) to the new value."""

    def transform(self, ctx: RuleContext, message: Any) -> Any:
        checks = ctx.rule.kind != RuleKind.TRANSFORM
        if not checks and self._is_done(ctx):
            return message
        if ctx.field_transformer is None:
            raise SerializationError(
                f"the rule {ctx.rule.name} applies to fields, so it cannot be an encoding or "
                "migration rule"
            )
        changed = ctx.field_transformer(ctx, by_kind(self.new_transform(ctx)), message)
        return True if checks else changed

    @staticmethod
    def are_transforms_with_same_tag(rule1: Rule, rule2: Rule) -> bool:
        """Whether both rules apply the same transform to the same fields."""
        one, other = ((r.kind, r.mode, r.type, r.tags) for r in (rule1, rule2))
        return bool(rule1.tags) and rule1.kind == RuleKind.TRANSFORM and one == other

    def _is_done(self, ctx: RuleContext) -> bool:
        """Of several rules that change the same members, the schema's first one does."""
        backwards = ctx.rule_mode in _BACKWARDS
        others = ctx.rules[ctx.index + 1 :] if backwards else ctx.rules[: ctx.index]
        return any(self.are_transforms_with_same_tag(ctx.rule, other) for other in others)


class RuleAction(RuleBase):
    """An action that runs after a rule succeeds or fails."""

    @abc.abstractmethod
    def run(self, ctx: RuleContext, message: Any, ex: Optional[Exception]) -> None:
        """`ex` is why the rule failed, or None."""


class ErrorAction(RuleAction):
    """Rejects the message."""

    def type(self) -> str:
        return "ERROR"

    def run(self, ctx: RuleContext, message: Any, ex: Optional[Exception]) -> None:
        said = f": {ex}" if ex is not None else ""
        raise SerializationError(f"rule {ctx.rule.name} of {ctx.subject} failed{said}") from ex


class NoneAction(RuleAction):
    """Does nothing."""

    def type(self) -> str:
        return "NONE"

    def run(self, ctx: RuleContext, message: Any, ex: Optional[Exception]) -> None:
        return


#: In which modes of a rule it is run.
_RUN_IN = {
    RuleMode.WRITE: (RuleMode.WRITE, RuleMode.WRITEREAD),
    RuleMode.READ: (RuleMode.READ, RuleMode.WRITEREAD),
    RuleMode.UPGRADE: (RuleMode.UPGRADE, RuleMode.UPDOWN),
    RuleMode.DOWNGRADE: (RuleMode.DOWNGRADE, RuleMode.UPDOWN),
}
_BACKWARDS = (RuleMode.READ, RuleMode.DOWNGRADE)


def has_rules(rules: Optional[Sequence[Rule]], mode: RuleMode) -> bool:
    return any(rule.mode in _RUN_IN[mode] for rule in rules or [])


def rules_of(schema: Optional[Schema], phase: RulePhase) -> Sequence[Rule]:
    rule_set: Optional[RuleSet] = schema.rule_set if schema is not None else None
    if rule_set is None or (rule_set.enable_at or "ALL") not in ("ALL", "CLIENT"):
        return ()
    rules: Optional[List[Rule]] = getattr(rule_set, f"{phase.value.lower()}_rules")
    return rules or ()


def _refused_by(ctx: Optional[SerializationContext]) -> Any:
    """The name of the rule that made a dead letter of the message, if it is one."""
    headers: Any = ctx.headers if ctx is not None else None
    name = dict(headers or ()).get(DLQ_RULE_NAME_HEADER)
    return name.decode(errors="replace") if isinstance(name, (bytes, bytearray)) else name


class Runner(NamedTuple):
    """Runs the rules of one message with what a registry of executors and actions holds."""

    registry: Any
    ctx: Optional[SerializationContext]
    subject: str
    #: The message as actions get it; None: as the rules do.
    original: Any = None
    inline_tags: Optional[Dict[str, Set[str]]] = None

    def run(
        self,
        phase: RulePhase,
        mode: RuleMode,
        source: Optional[Schema],
        target: Optional[Schema],
        message: Any,
        fields: Optional[Callable[..., Any]] = None,
    ) -> Any:
        """The message after its rules. SerializationError where one refuses it, or has nobody."""
        owner = source if mode == RuleMode.DOWNGRADE else target  # the newer one
        rules = list(rules_of(owner, phase))
        if owner is None or owner.rule_set is None or not rules:
            return message
        if mode in _BACKWARDS:
            rules.reverse()
        ctx, subject = self.ctx, self.subject
        where = (owner.rule_set.enable_at, ctx, source, target, subject, mode)
        original = message if self.original is None else self.original
        is_key = ctx is not None and ctx.field == MessageField.KEY
        key, value = (original, None) if is_key else (get_original_key(), original)
        refused_by = _refused_by(ctx)
        for index, rule in enumerate(rules):
            if rule.mode not in _RUN_IN[mode] and rule.mode in list(RuleMode):
                continue
            override = self.registry.get_override(rule.type) if rule.type else None
            disabled = getattr(override, "disabled", None)
            if rule.disabled if disabled is None else disabled:
                continue
            if refused_by is not None and refused_by == rule.name:
                continue  # or nobody could read a dead letter
            at = RuleContext(*where, rule, index, rules, self.inline_tags, fields, key, value)
            executor = self.registry.get_executor(rule.type.upper()) if rule.type else None
            if executor is None or rule.mode not in _RUN_IN[mode]:
                raise SerializationError(_cannot(rule, subject))
            message = self._one(executor, at, message, override)
        return message

    def _one(self, executor: Any, at: RuleContext, message: Any, override: Any) -> Any:
        failed: Optional[Exception] = None
        try:
            result = sync_value(executor.transform(at, message), "a rule executor")
            if at.rule.kind == RuleKind.TRANSFORM:
                message = result
            elif not result:
                raise RuleConditionError(at.rule)
        except SerializationError:
            raise
        except Exception as e:
            failed = e
        bad = failed is not None or message is None
        which = "on_failure" if bad else "on_success"
        name = getattr(override, which, None) or getattr(at.rule, which) or ""
        if "," in name:  # one for each way
            name = name.split(",")[at.rule_mode in _BACKWARDS]
        action: Any = self._action(name or ("ERROR" if bad else "NONE"))
        check_result(action.run(at, message, failed), "a rule action")
        return message

    def _action(self, name: str) -> RuleAction:
        if name in ("ERROR", "NONE"):
            return ErrorAction() if name == "ERROR" else NoneAction()
        action: Optional[RuleAction] = self.registry.get_action(name)
        if action is None:
            raise SerializationError(
                f"Could not find rule action of type {name}: register one with "
                "RuleRegistry.register_rule_action"
            )
        return action


def _cannot(rule: Rule, subject: str) -> str:
    return (
        f"the schema of {subject} has the rule {rule.name!r} of the type {rule.type}, which this "
        "client cannot run. Register a RuleExecutor of that type with "
        "RuleRegistry.register_rule_executor, or disable the rule in the schema or with "
        "RuleRegistry.register_rule_override"
    )
