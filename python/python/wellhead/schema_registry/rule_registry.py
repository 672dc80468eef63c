"""Registries of rule executors and actions, either global or per serializer."""

import threading
from dataclasses import dataclass
from typing import Dict, List, Optional

from .._callbacks import USE_DEF, require_sync
from .._fork import PerProcess
from ._rules import RuleAction, RuleExecutor

__all__ = ["RuleOverride", "RuleRegistry"]


@dataclass(frozen=True)
class RuleOverride:
    """Local settings that override those of all rules of a type."""

    type: str
    on_success: Optional[str]
    on_failure: Optional[str]
    disabled: Optional[bool]


class RuleRegistry:
    """Executors, actions and overrides by type. Threads may share it."""

    def __init__(self) -> None:
        self._lock = PerProcess(threading.Lock)
        self._executors: Dict[str, RuleExecutor] = {}
        self._actions: Dict[str, RuleAction] = {}
        self._overrides: Dict[str, RuleOverride] = {}

    def register_executor(self, rule_executor: RuleExecutor) -> None:
        require_sync(rule_executor.transform, "a rule executor's transform()", USE_DEF)
        with self._lock.own():
            self._executors[rule_executor.type()] = rule_executor

    def get_executor(self, name: str) -> Optional[RuleExecutor]:
        return self._executors.get(name)

    def get_executors(self) -> List[RuleExecutor]:
        with self._lock.own():
            return list(self._executors.values())

    def register_action(self, rule_action: RuleAction) -> None:
        require_sync(rule_action.run, "a rule action's run()", USE_DEF)
        with self._lock.own():
            self._actions[rule_action.type()] = rule_action

    def get_action(self, name: str) -> Optional[RuleAction]:
        return self._actions.get(name)

    def get_actions(self) -> List[RuleAction]:
        with self._lock.own():
            return list(self._actions.values())

    def register_override(self, rule_override: RuleOverride) -> None:
        with self._lock.own():
            self._overrides[rule_override.type] = rule_override

    def get_override(self, name: str) -> Optional[RuleOverride]:
        return self._overrides.get(name)

    def get_overrides(self) -> List[RuleOverride]:
        with self._lock.own():
            return list(self._overrides.values())

    def clear(self) -> None:
        with self._lock.own():
            self._executors.clear()
            self._actions.clear()
            self._overrides.clear()

    @staticmethod
    def get_global_instance() -> "RuleRegistry":
        """Returns the registry that serializers use by default."""
        return _global_instance

    @staticmethod
    def register_rule_executor(rule_executor: RuleExecutor) -> None:
        _global_instance.register_executor(rule_executor)

    @staticmethod
    def register_rule_action(rule_action: RuleAction) -> None:
        _global_instance.register_action(rule_action)

    @staticmethod
    def register_rule_override(rule_override: RuleOverride) -> None:
        _global_instance.register_override(rule_override)


_global_instance = RuleRegistry()
