"""The `DLQ` action for `onFailure`: copies a record to a dead-letter topic, then rejects it.

A consumed record is copied as it arrived, and a produced one as JSON. Fields that were to be
encrypted are redacted.
"""

# mypy: disable-error-code="import-untyped"

import dataclasses
import json
import logging
import struct
import threading
import uuid
from typing import Any, Dict, List, Optional, Tuple

from ...._clients import Producer
from ...._conf import resolve_paths
from ....serialization import SerializationError
from ... import _rules
from ..._extra import needs
from ..._fields import FieldContext, FieldType
from ...._fork import PerProcess
from ..._model import RuleKind
from ..._rules import FieldRuleExecutor, FieldTransform, RuleAction, RuleContext
from ...rule_registry import RuleRegistry

__all__ = ["DlqAction", "FieldRedactionExecutor"]

_log = logging.getLogger("wellhead")


class FieldRedactionExecutor(FieldRuleExecutor):
    """The `REDACT` rule type: replaces strings and bytes with `<REDACTED>`."""

    TYPE = "REDACT"
    REDACTED_STRING = "<REDACTED>"
    REDACTED_BYTES = b"<REDACTED>"

    def type(self) -> str:
        return self.TYPE

    def new_transform(self, ctx: RuleContext) -> FieldTransform:
        return self._one

    def _one(self, ctx: RuleContext, at: FieldContext, value: Any) -> Any:
        hidden = {FieldType.STRING: self.REDACTED_STRING, FieldType.BYTES: self.REDACTED_BYTES}
        return None if value is None else hidden.get(at.field_type, value)

    @classmethod
    def register(cls) -> "FieldRedactionExecutor":
        """Registers this executor globally."""
        executor = cls()
        RuleRegistry.register_rule_executor(executor)
        return executor


class DlqAction(RuleAction):
    """Sends rejected records to a dead-letter topic.

    `conf` takes the `dlq.*` properties (docs/guides/schemas.md), and either a `producer` or
    producer properties. A serializer's `rule_conf` may also set `dlq.*` and `producer`.
    """

    TYPE = "DLQ"
    DLQ_TOPIC = "dlq.topic"
    DLQ_AUTO_FLUSH = "dlq.auto.flush"
    DLQ_REDACT_RULE_TYPES = "dlq.redact.rule.types"
    DLQ_REDACT_RULE_TYPES_DEFAULT = "ENCRYPT,ENCRYPT_PAYLOAD"
    PRODUCER = "producer"
    HEADER_PREFIX = _rules.DLQ_HEADER_PREFIX
    RULE_NAME = _rules.DLQ_RULE_NAME_HEADER
    RULE_MODE = _rules.DLQ_RULE_MODE_HEADER
    RULE_SUBJECT = _rules.DLQ_RULE_SUBJECT_HEADER
    RULE_TOPIC = _rules.DLQ_RULE_TOPIC_HEADER
    RULE_EXCEPTION = _rules.DLQ_RULE_EXCEPTION_HEADER

    def __init__(self, conf: Optional[Dict[str, Any]] = None) -> None:
        self._conf: Dict[str, Any] = {}
        self._producer_conf = resolve_paths(
            {k: v for k, v in (conf or {}).items() if not self._is_own(k)}
        )
        self._lock = PerProcess(threading.Lock)
        #: The producer, once there is one.
        self._made: PerProcess[List[Producer]] = PerProcess(list)
        self.configure({}, conf or {})

    def type(self) -> str:
        return self.TYPE

    def configure(self, client_conf: Dict[str, Any], rule_conf: Dict[str, Any]) -> None:
        own = {k: v for k, v in (rule_conf or {}).items() if self._is_own(k)}
        known = (self.DLQ_TOPIC, self.DLQ_AUTO_FLUSH, self.DLQ_REDACT_RULE_TYPES, self.PRODUCER)
        if unknown := [name for name in own if name not in known]:
            raise ValueError(f"Unrecognized properties: {', '.join(unknown)}")
        self._conf.update(own)

    def run(self, ctx: RuleContext, message: Any, ex: Optional[Exception]) -> None:
        failed = f"Rule failed: {ctx.rule.name}" + (f": {ex}" if ex is not None else "")
        topic = self._conf.get(self.DLQ_TOPIC) or ctx.get_parameter(self.DLQ_TOPIC)
        if not topic:
            raise SerializationError(
                f"{failed}. Could not send to DLQ as no topic is configured: set dlq.topic"
            ) from ex
        lost: List[Any] = []

        def report(error: Any, _: Any = None) -> None:
            if error is not None:
                lost.append(error)
                _log.error("a dead letter did not reach %s: %s", topic, error)

        try:
            key, value = (self._bytes(ctx, part) for part in (ctx.original_key, ctx.original_value))
            headers, producer = self._headers(ctx, ex), self._producer()
            producer.produce(topic, key=key, value=value, headers=headers, on_delivery=report)
            producer.poll(0)
            if str(self._conf.get(self.DLQ_AUTO_FLUSH)).lower() == "true":
                producer.flush()
        except Exception as e:
            report(e)
        said = f"; its dead letter did not reach {topic}: {lost[0]}" if lost else ""
        raise SerializationError(failed + said) from ex

    def close(self) -> None:
        """Waits until the dead letters are delivered."""
        with self._lock.own():
            made = self._made.own()
            producer = made.pop() if made else None
        if producer is not None:
            producer.close()
        if self._conf.get(self.PRODUCER) is not None:
            self._conf[self.PRODUCER].flush()

    @classmethod
    def register(cls, conf: Optional[Dict[str, Any]] = None) -> "DlqAction":
        """Registers this action globally."""
        action = cls(conf)
        RuleRegistry.register_rule_action(action)
        return action

    def _is_own(self, name: str) -> bool:
        return name == self.PRODUCER or name.startswith("dlq.")

    def _producer(self) -> Any:
        if self._conf.get(self.PRODUCER) is not None:
            return self._conf[self.PRODUCER]
        with self._lock.own():
            made = self._made.own()
            if not made:
                if not self._producer_conf:
                    raise ValueError("DlqAction needs bootstrap.servers, or a producer")
                made.append(Producer(self._producer_conf))
            return made[0]

    def _bytes(self, ctx: RuleContext, value: Any) -> Optional[bytes]:
        if value is None or isinstance(value, (bytes, bytearray, memoryview)):
            return None if value is None else bytes(value)
        if isinstance(value, (str, uuid.UUID)):
            return str(value).encode()
        if isinstance(value, float):
            return struct.pack(">d", value)
        if isinstance(value, int) and not isinstance(value, bool) and -(2**63) <= value < 2**63:
            return struct.pack(">q", value)
        value = self._redacted(ctx, value)
        if hasattr(value, "DESCRIPTOR"):
            with needs("protobuf"):
                from google.protobuf import json_format
            text: str = json_format.MessageToJson(value)
            return text.encode()
        return json.dumps(value, default=_as_text).encode()

    def _redacted(self, ctx: RuleContext, value: Any) -> Any:
        types = self._conf.get(self.DLQ_REDACT_RULE_TYPES, self.DLQ_REDACT_RULE_TYPES_DEFAULT)
        names = [name.strip() for name in str(types).split(",")]
        for secret in (rule for rule in ctx.rules if rule.type in names):
            rule = dataclasses.replace(secret, kind=RuleKind.TRANSFORM)
            at = dataclasses.replace(ctx, rule=rule, index=0, rules=[rule])
            value = FieldRedactionExecutor().transform(at, value)
        return value

    def _headers(self, ctx: RuleContext, ex: Optional[Exception]) -> List[Tuple[str, Any]]:
        given: Any = ctx.ser_ctx.headers if ctx.ser_ctx is not None else None
        headers = [
            *(given.items() if isinstance(given, dict) else given or ()),
            (self.RULE_NAME, ctx.rule.name),
            (self.RULE_MODE, ctx.rule_mode.value),
            (self.RULE_SUBJECT, ctx.subject),
            (self.RULE_TOPIC, ctx.ser_ctx.topic if ctx.ser_ctx is not None else None),
            *([] if ex is None else [(self.RULE_EXCEPTION, str(ex))]),
        ]
        return [(k, v.encode() if isinstance(v, str) else v) for k, v in headers]


def _as_text(value: Any) -> str:
    """What JSON has no form for. Bytes are a character each, as in Avro's JSON."""
    if isinstance(value, (bytes, bytearray)):
        return value.decode("latin-1")
    return str(value.to_json() if hasattr(value, "to_json") else value)
