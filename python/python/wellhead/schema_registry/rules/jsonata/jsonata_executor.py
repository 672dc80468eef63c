"""The `JSONATA` rule type: transforms a whole message, usually between schema versions."""

# mypy: disable-error-code="import-untyped"

from typing import Any, Dict

from ..._extra import needs
from ..._rules import RuleContext, RuleExecutor
from ...rule_registry import RuleRegistry

with needs("rules"):
    import jsonata as _jsonata


class JsonataExecutor(RuleExecutor):
    def __init__(self) -> None:
        self._parsed: Dict[str, Any] = {}

    def type(self) -> str:
        return "JSONATA"

    def transform(self, ctx: RuleContext, message: Any) -> Any:
        text = ctx.rule.expr or "$"
        if text not in self._parsed:
            self._parsed[text] = _jsonata.Jsonata(text)
        return self._parsed[text].evaluate(message)

    @classmethod
    def register(cls) -> None:
        """Registers this executor globally."""
        RuleRegistry.register_rule_executor(cls())
