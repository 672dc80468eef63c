"""The pair of serializers, or deserializers, of one client: given ready made, or built from its
configuration.

Owns: which of them the client had built, and so closes; and what of the configuration the builders
leave to it. Written once for both kinds of clients: what may wait is a coroutine, and `at_once`
runs one that never does. What is done for each record is the clients' own.
"""

import weakref
from collections.abc import Awaitable
from typing import Any, Callable, Coroutine, Dict, List, Optional, Tuple, TypeVar

from ._callbacks import refuse_coroutine

T = TypeVar("T")

#: Seconds that a serializer waits for the id of the cluster, as long as Java's client.
_CLUSTER_ID_S = 60.0


def at_once(work: "Coroutine[Any, Any, T]") -> T:
    """What a coroutine comes to that waits for nothing."""
    try:
        work.send(None)
    except StopIteration as e:
        done: T = e.value
        return done
    work.close()
    raise TypeError(
        "async serializers require AsyncSerializingProducer or AsyncDeserializingConsumer"
    )


async def awaited(value: Any) -> Any:
    return await value if isinstance(value, Awaitable) else value


class Serdes:
    """`kind` is "serializer" or "deserializer"; `conf` may have `key.<kind>`, or
    `key.<kind>.builder`, and the same of the value."""

    def __init__(self, kind: str, conf: Dict[str, Any]) -> None:
        self._conf = dict(conf)
        #: Those of the key and of the value.
        self.pair: List[Optional[Callable[..., Any]]] = []
        self._builders: List[Tuple[str, Any]] = []
        self._built: List[Any] = []
        for part in ("key", "value"):
            name = f"{part}.{kind}"
            self.pair.append(self._conf.pop(name, None))
            self._builders.append((f"{name}.builder", self._conf.pop(f"{name}.builder", None)))
            if self.pair[-1] is not None and self._builders[-1][1] is not None:
                raise ValueError(f"{name} and {name}.builder are both set: remove one of them")

    def require_sync(self) -> None:
        """Refuses async serializers, which a blocking client cannot await."""
        for serde, (builder, _) in zip(self.pair, self._builders):
            refuse_coroutine(serde, builder.removesuffix(".builder"))

    async def build(self) -> Dict[str, Any]:
        """Has the builders do their work, each with the whole configuration. Gives what none of
        them took for itself."""
        left: Optional[Dict[str, Any]] = None
        try:
            for i, (name, builder) in enumerate(self._builders):
                if builder is None:
                    continue
                made = await awaited(builder.build(dict(self._conf), i == 0))
                if not (isinstance(made, tuple) and len(made) == 2 and isinstance(made[1], dict)):
                    raise ValueError(
                        f"{name}: build() must return the serializer and a dict of the remaining "
                        f"configuration, not {made!r}"
                    )
                self.pair[i], rest = made
                self._built.append(made[0])
                left = rest if left is None else {k: v for k, v in rest.items() if k in left}
        except BaseException:
            await self.close()
            raise
        return self._conf if left is None else left

    async def open(self, client: Any, make: Callable[..., None], setter: str, **more: Any) -> None:
        """Has `make` make the client of what the builders leave. Where it fails, what they built
        ends."""
        left = await self.build()
        try:
            make(left, **more)
            self.introduce(client, setter)
        except BaseException:
            await self.close()
            raise

    def introduce(self, client: Any, setter: str) -> None:
        """Tells those that want to know how to ask for the cluster's id. Nobody is asked yet, and
        the client is not held."""
        asked = weakref.ref(client)

        def cluster_id() -> Any:
            there = asked()
            return None if there is None else there.cluster_id(timeout=_CLUSTER_ID_S)

        for serde in self.pair:
            tell = getattr(serde, setter, None)
            if callable(tell):
                tell(cluster_id)

    async def close(self) -> None:
        """Ends those that were built here. All of them, whatever one says; then its exception is
        raised."""
        built, self._built = self._built, []
        failed: Optional[BaseException] = None
        for serde in built:
            end = getattr(serde, "aclose", None) or getattr(serde, "close", None)
            try:
                await awaited(end() if callable(end) else None)
            except BaseException as e:  # noqa: B902 - the others are ended first
                failed = failed or e
        if failed is not None:
            raise failed
