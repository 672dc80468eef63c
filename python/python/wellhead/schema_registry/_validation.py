"""Rules that are written into a schema itself, at a record or at a member, and only check.

Owns what a rule's result means, and how violations are told. `_fields` finds the rules and their
values; an executor runs them."""

import abc
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Iterable, List, Optional, Tuple

from ..serialization import SerializationError
from .error import RuleError

#: Where Avro and JSON Schema have them. Protobuf has them in the options of `confluent.Meta`.
VALIDATION_RULES_PROP = "confluent:rules"


class ValidationRulesExecution(str, Enum):
    """Whether validation rules are disabled, or run before or after the domain rules."""

    DISABLED = "DISABLED"
    BEFORE_DOMAIN_RULES = "BEFORE_DOMAIN_RULES"
    AFTER_DOMAIN_RULES = "AFTER_DOMAIN_RULES"


@dataclass(unsafe_hash=True)
class ValidationRule:
    """A validation rule. `expr` is executed; `doc` and `sql` only document it."""

    name: Optional[str] = None
    doc: Optional[str] = None
    expr: Optional[str] = None
    sql: Optional[str] = None


@dataclass(unsafe_hash=True)
class ValidationRuleError:
    """A violation. `message` is the rule's result, and `cause` is any error from executing it."""

    rule: ValidationRule
    field_path: Optional[str] = None
    message: Optional[str] = None
    cause: Optional[Exception] = field(default=None, compare=False)

    def __str__(self) -> str:
        rule = self.rule
        said = self.message or rule.doc or rule.sql or rule.expr
        cause = "" if self.cause is None else f" (caused by: {self.cause})"
        return f"{self.field_path or '<root>'}: {rule.name or 'unnamed'}: {said}{cause}"


class ValidationRuleExecutor(metaclass=abc.ABCMeta):
    """Executes validation rules."""

    @abc.abstractmethod
    def execute(self, rule: ValidationRule, schema: Any, message: Any) -> Any:
        """Returns True or "" for a valid value, otherwise False or an error message."""


#: A rule, the part of the schema that has it, the value there, and the way to that.
Check = Tuple[ValidationRule, Any, Any, str]


def parse_validation_rules(prop_value: Any) -> List[ValidationRule]:
    """The rules in a value of `confluent:rules`: a list of objects."""
    entries = prop_value if isinstance(prop_value, list) else []
    names = ("name", "doc", "expr", "sql")
    return [ValidationRule(*map(e.get, names)) for e in entries if isinstance(e, dict)]


def evaluate_validation_rule(
    executor: ValidationRuleExecutor,
    rule: ValidationRule,
    schema: Any,
    value: Any,
    path: str,
    out: List[ValidationRuleError],
) -> None:
    """Runs a rule and appends any violation to `out`. An execution error counts as a violation."""
    try:
        result = executor.execute(rule, schema, value)
    except RuleError as e:
        out.append(ValidationRuleError(rule, path, None, e))
        return
    if not isinstance(result, (bool, str)):
        raise SerializationError(
            f"Validation rule '{rule.name or 'unnamed'}' resolved to an unexpected type: "
            f"{type(result).__name__}; expected a boolean or a string"
        )
    if result is False or (isinstance(result, str) and result):
        out.append(ValidationRuleError(rule, path, result or None))


def violations(
    executor: Optional[ValidationRuleExecutor], checks: Iterable[Check], fail_fast: bool
) -> List[ValidationRuleError]:
    """All of them, or the first."""
    out: List[ValidationRuleError] = []
    if executor is not None:
        for check in checks:
            evaluate_validation_rule(executor, *check, out)
            if fail_fast and out:
                break
    return out
