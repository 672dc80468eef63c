"""The class `KafkaError`. The extension (`_wellhead`) fills its table of codes and exports it."""

import operator
from typing import Any, ClassVar, Dict, Optional, Tuple, Type


class KafkaError(Exception):
    """A Kafka or client error code with a message. It compares and hashes as its code.

    Clients raise it as `args[0]` of a `KafkaException`. It can also be raised and caught directly.
    """

    #: By number: the name and the text. The border fills it, and makes a constant of each name.
    _known: ClassVar[Dict[int, Tuple[str, str]]] = {}
    #: What the code leaves open: `DIRECTORY_LOCKED`, or the name of the code behind `_FATAL`.
    _cause: Optional[str] = None

    def __init__(
        self, error: int, reason: Optional[str] = None, fatal: bool = False, retriable: bool = False, txn_requires_abort: bool = False
    ) -> None:
        super().__init__(error, reason, fatal, retriable, txn_requires_abort)
        self._code, self._reason = operator.index(error), reason
        self._fatal, self._retriable, self._abort = bool(fatal), bool(retriable), bool(txn_requires_abort)

    @property
    def args(self) -> Tuple[Any, ...]:  # type: ignore[override]
        """A tuple of this error, so that `args[0]` works as it does for a KafkaException."""
        return (self,)

    def code(self) -> int:
        """The error code: -1 and above for Kafka errors, below -100 for client errors."""
        return self._code

    def name(self) -> str:
        """The name, such as `UNKNOWN_TOPIC_OR_PART`. Client errors start with an underscore."""
        known = self._known.get(self._code)
        return f"ERR_{self._code}?" if known is None else known[0]

    def fatal(self) -> bool:
        """Whether the client that reported the error is no longer usable."""
        return self._fatal

    def retriable(self) -> bool:
        """Whether the same call may succeed later."""
        return self._retriable

    def txn_requires_abort(self) -> bool:
        """Whether the transaction must be aborted."""
        return self._abort

    def __repr__(self) -> "str":
        return f'KafkaError{{{"FATAL," if self._fatal else ""}code={self.name()},val={self._code},str="{self.str()}"}}'

    def __str__(self) -> "str":
        return self.__repr__()

    def __bool__(self) -> bool:
        return True

    def __hash__(self) -> int:
        return hash(self._code)

    def __eq__(self, value: object, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code == other

    def __ne__(self, value: object, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code != other

    def __lt__(self, value: Any, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code < other

    def __le__(self, value: Any, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code <= other

    def __gt__(self, value: Any, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code > other

    def __ge__(self, value: Any, /) -> bool:
        other = _number(value)
        return NotImplemented if other is None else self._code >= other

    def __reduce__(self) -> Any:
        # Not by calling the class: a subclass may have a constructor of its own.
        return _restored, (type(self), self._code), self.__dict__

    # The last one, as it hides the type of this name from what follows it.
    def str(self) -> "str":
        """The human-readable error message."""
        if self._reason is not None:
            return self._reason
        known = self._known.get(self._code)
        return f"Err-{self._code}?" if known is None else known[1]


def _number(value: object) -> Optional[int]:
    if isinstance(value, KafkaError):
        return value._code
    try:
        return operator.index(value)  # type: ignore[arg-type]
    except TypeError:
        return None


def _restored(cls: Type[KafkaError], code: int) -> KafkaError:
    return cls.__new__(cls, code)


KafkaError.__module__ = "wellhead"


class IllegalStateException(RuntimeError):
    """A call that the object's state does not allow."""
