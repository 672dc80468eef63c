"""`QueryClient`: continuous queries that the cluster stores and runs."""

import base64
import decimal
import json
import warnings
from collections.abc import Mapping
from contextlib import ExitStack
from functools import partial
from typing import Any

from ._broker import Bootstrap, nearest_cluster
from ._conf import resolve_paths
from ._parameters import AsOf, Parameters, as_of_ms, encode
from ._record_classes import to_builtin
from ._reopen import Reopening
from ._wellhead import Version, _QueryClient
from .admin import AdminClient
from .streams._frame import Frame
from .streams._times import is_moment, moment_ms


class QueryClient:
    """Manages stored queries and looks up rows of their tables. See docs/guides/queries.md.

        with wellhead.QueryClient("embedded://./data") as queries:
            queries.execute("CREATE TABLE totals AS SELECT item, sum(n) FROM orders GROUP BY item")
            queries.get("totals", "tea")

    `bootstrap` is `host:port`, a `Broker` or `embedded://DIR`, and has the default of
    `wellhead.sql`. `config` is as for `AdminClient`. Timeouts are in seconds, or None for no limit.
    An invalid statement raises ValueError, and any other failure KafkaException. A forked child
    reconnects when it first uses the client.
    """

    def __init__(
        self, bootstrap: Bootstrap | None = None, config: Mapping[str, Any] | None = None
    ) -> None:
        config = config or {}
        cluster = bootstrap or config.get("bootstrap.servers") or nearest_cluster()
        self._client = Reopening("QueryClient", cluster, partial(_open, resolve_paths(config)))

    def execute(
        self, script: str, timeout: float | None = 30.0, *, params: Parameters = None
    ) -> Any:
        """Runs statements in order, and returns the last one's result.

        That is a `Frame` for SHOW, DESCRIBE and a pull query, and otherwise a message. If a
        statement fails, the ones before it stay in effect. `params` is as in `wellhead.sql`; a
        stored query keeps those values.
        """
        return self._execute(script, params, timeout, is_repeatable=False)

    def _execute(
        self, script: str, params: Parameters, timeout: float | None, *, is_repeatable: bool
    ) -> Any:
        results = self._client.get().execute(script, encode(params), timeout, is_repeatable)
        message, rows = results[-1] if results else ("", None)
        if is_repeatable and rows is None:
            # A cell also shows the warnings of its earlier statements.
            message = "\n".join(text for text, _ in results if text)
        if message and rows is not None:
            warnings.warn(message, RuntimeWarning, stacklevel=3)
        return message if rows is None else Frame(rows)

    def find(
        self, table: str, *key: Any, timeout: float | None = 10.0, as_of: AsOf = None
    ) -> list[dict[str, Any]]:
        """Returns the committed rows whose key starts with `key`, such as a key's windows.

        `as_of` is as in `wellhead.table`. It reads the table's topic.
        """
        encoded = json.dumps(to_builtin(key), default=_key_value)
        message, rows = self._client.get().get(table, encoded, as_of_ms(as_of), timeout)
        if message:
            warnings.warn(message, RuntimeWarning, stacklevel=2)
        return [] if rows is None else Frame(rows).to_pylist()

    def get(
        self, table: str, *key: Any, timeout: float | None = 10.0, as_of: AsOf = None
    ) -> dict[str, Any] | None:
        """Returns the committed row of a key, or None. Raises ValueError if several rows match."""
        rows = self.find(table, *key, timeout=timeout, as_of=as_of)
        if len(rows) > 1:
            raise ValueError(f"{len(rows)} rows of {table} match: pass a whole key, or use find()")
        return rows[0] if rows else None

    def catch_up(self, timeout: float | None = 30.0) -> None:
        """Waits until the running queries have committed their current input, but not for sinks."""
        for warning in self._client.get().catch_up(timeout):
            warnings.warn(warning, RuntimeWarning, stacklevel=2)

    def wait_for(self, name: str, version: Version, timeout: float | None = 30.0) -> None:
        """Waits until a projection has committed the results of an event store's `version`.

        `name` is a stored stream, table, view or query, which may read the store through others.
        Later reads of this client include the version. Raises KafkaException with `_STATE` if a
        query on the way is paused or has failed, with `FOREIGN_VERSION` if none reads the version's
        topic, and with `_TIMED_OUT`.
        """
        self._client.get().wait_for(name, version_text(version), timeout)

    async def wait_for_async(
        self, name: str, version: Version, timeout: float | None = 30.0
    ) -> None:
        """`wait_for()` for asyncio."""
        from .aio._watch import in_thread

        await in_thread(self.wait_for, name, version, timeout)

    def close(self) -> None:
        """Closes the client, and the embedded broker if the client opened it."""
        self._client.close()

    def __enter__(self) -> "QueryClient":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def version_text(version: Version) -> str:
    if not isinstance(version, Version):
        raise TypeError(f"expected the wellhead.Version of an append or a read, not {version!r}")
    return str(version)


def _open(config: Mapping[str, Any], address: str, resources: ExitStack) -> _QueryClient:
    admin = resources.enter_context(AdminClient({**config, "bootstrap.servers": address}))
    return _QueryClient(admin._admin)


def _key_value(value: Any) -> int | str | None:
    if is_moment(value):
        return moment_ms(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    raise TypeError(f"{value!r} cannot be part of a key")
