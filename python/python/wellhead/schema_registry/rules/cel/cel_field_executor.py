"""The `CEL_FIELD` rule type: evaluates an expression with each field bound to `value`."""

from typing import Any

from ..._fields import FieldContext
from ..._model import RuleKind
from ..._rules import FieldRuleExecutor, FieldTransform, RuleContext
from ...rule_registry import RuleRegistry
from .cel_executor import CelExecutor, field_value_to_cel, msg_to_cel, to_cel


class CelFieldExecutor(FieldRuleExecutor):
    """Expressions can use `value`, `name`, `fullName`, `typeName`, `tags` and `message`."""

    def __init__(self) -> None:
        self._executor = CelExecutor()

    def type(self) -> str:
        return "CEL_FIELD"

    def new_transform(self, ctx: RuleContext) -> FieldTransform:
        return self._one

    def _one(self, ctx: RuleContext, at: FieldContext, value: Any) -> Any:
        if not at.is_primitive():
            return value if ctx.rule.kind == RuleKind.TRANSFORM else True
        names = {
            "fullName": at.full_name,
            "name": at.name,
            "typeName": at.type_name(),
            "tags": sorted(at.tags),
        }
        args = {name: to_cel(v) for name, v in names.items()}
        args.update(value=field_value_to_cel(at, value), message=msg_to_cel(at.containing_message))
        return self._executor.execute(ctx, value, args)

    @classmethod
    def register(cls) -> None:
        """Registers this executor globally."""
        RuleRegistry.register_rule_executor(cls())
