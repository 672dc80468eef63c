"""Inline validation rules in CEL, with the validated value bound to `this`."""

from typing import Any

from ..._validation import ValidationRule, ValidationRuleExecutor
from ...error import RuleError
from .cel_executor import CelExecutor, from_cel, to_cel

__all__ = ["CelValidator"]


class CelValidator(ValidationRuleExecutor):
    """An expression returns a boolean, or an error message that is empty for a valid value."""

    def __init__(self) -> None:
        self._cel = CelExecutor()

    def execute(self, rule: ValidationRule, schema: Any, message: Any) -> Any:
        called = f"Validation rule '{rule.name or 'unnamed'}'"
        if not rule.expr:
            raise RuleError(f"{called} has no expression")
        try:
            this = to_cel(message, schema if hasattr(schema, "cpp_type") else None)
            result = from_cel(self._cel._evaluate(rule.expr, {"this": this}))
        except (ValueError, TypeError, NameError) as e:
            raise RuleError(f"{called} cannot be run: {e}") from e
        if not isinstance(result, (bool, str)):
            raise RuleError(f"{called} must return bool or string; got {type(result).__name__}")
        return result
