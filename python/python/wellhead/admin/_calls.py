"""What every admin call does alike: its options are read, its arguments checked, and a thread waits
for the answer and settles the futures."""

import threading
from concurrent.futures import Future
from typing import Any, Callable, Dict, Iterable, List, Optional

from .._wellhead import KafkaError, KafkaException, TopicPartition, _Admin


class WrongArgument(TypeError, ValueError):
    """An invalid list or list item. It is both a TypeError and a ValueError, because
    confluent-kafka raises either.
    """


class Options:
    """The keyword arguments that the calls share; and nobody calls a client that is closed."""

    def __init__(self, admin: "_Calls", kwargs: Dict[str, Any], *more: str) -> None:
        admin._check()
        known = {"request_timeout", "operation_timeout", "validate_only", "broker", *more}
        for key, value in kwargs.items():
            if key not in known:
                raise TypeError(f"{key!r} is an invalid keyword argument for this function")
            if key in ("request_timeout", "operation_timeout") and value is not None:
                if isinstance(value, bool) or not isinstance(value, (int, float)):
                    raise TypeError(
                        f"{key} must be a number of seconds, not {type(value).__name__}"
                    )
                if value < 0:
                    raise ValueError(f"{key} must not be negative")
            if key in (
                "validate_only",
                "include_authorized_operations",
                "require_stable",
            ) and not isinstance(value, bool):
                raise TypeError(f"{key} must be True or False, not {type(value).__name__}")
        request, operation = kwargs.get("request_timeout"), kwargs.get("operation_timeout")
        self.timeout = (
            float(request) if request is not None else max(float(operation or 0), admin._timeout_s)
        )
        self.validate_only = bool(kwargs.get("validate_only", False))


def expect(items: Any, kind: type, name: str = "request") -> List[Any]:
    """A list of `kind`, not empty."""
    if not isinstance(items, (list, tuple)):
        raise WrongArgument(
            f"Expected {name.capitalize()} to be a list, got '{type(items).__name__}'"
        )
    if not items:
        raise ValueError(f"Expected a non-empty list of {kind.__name__}")
    for i in items:
        if not isinstance(i, kind):
            raise WrongArgument(
                f"Element of the {name} list must be of type '{kind.__name__}' "
                f"got '{type(i).__name__}'"
            )
    return list(items)


def partition(t: TopicPartition) -> TopicPartition:
    """A partition that there can be."""
    if not t.topic:
        raise ValueError("Expected a topic's name not to be empty")
    if t.partition < 0:
        raise ValueError(f"Expected a valid partition number for {t.topic}, not {t.partition}")
    return t


def _settle(future: "Future[Any]", error: Optional[KafkaError], value: Any) -> None:
    if error is not None:
        future.set_exception(KafkaException(error))
    else:
        future.set_result(value)


class _Calls:
    """The part of `AdminClient` that turns calls of the border, which block, into futures."""

    _admin: _Admin
    _timeout_s: float
    #: Until `__init__` has run, which a subclass may forget to call.
    _open = False

    def _check(self, what: str = "AdminClient") -> None:
        if not self._open:
            raise RuntimeError(f"{what} has been closed")

    # How a call becomes futures: a thread waits for the answer and settles them. It holds nothing
    # of the interpreter while it waits.

    @staticmethod
    def _start(work: Callable[[], None]) -> None:
        threading.Thread(target=work, name="wellhead-admin", daemon=True).start()

    def _many(
        self,
        keys: Iterable[Any],
        call: Callable[[], Iterable[Any]],
        value: Callable[[Any, Any], Any] = lambda _k, v: v,
    ) -> Dict[Any, "Future[Any]"]:
        """A future per key. `call` returns (key, error, value) triples; `value` makes the result
        out of key and value."""
        futures: Dict[Any, "Future[Any]"] = {k: Future() for k in keys}
        for f in futures.values():
            f.set_running_or_notify_cancel()

        def work() -> None:
            try:
                for key, error, found in call():
                    if key in futures and not futures[key].done():
                        _settle(
                            futures[key], error, None if error is not None else value(key, found)
                        )
                missing = KafkaException(
                    KafkaError(KafkaError._FAIL, "missing from the broker's response")
                )
            except BaseException as e:
                missing = e  # type: ignore[assignment]
            for f in futures.values():
                if not f.done():
                    f.set_exception(missing)

        self._start(work)
        return dict(futures)  # the caller may take it apart

    def _one(self, call: Callable[[], Any]) -> "Future[Any]":
        future: "Future[Any]" = Future()
        future.set_running_or_notify_cancel()

        def work() -> None:
            try:
                future.set_result(call())
            except BaseException as e:
                future.set_exception(e)

        self._start(work)
        return future
