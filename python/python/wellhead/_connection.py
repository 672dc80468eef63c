"""`connect`: one connection for every SQL statement, embedded or remote."""

import os
import weakref
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from ._broker import Broker, nearest_cluster
from ._cursor import Cursor
from ._dbapi_errors import InterfaceError, ProgrammingError, translated
from ._parameters import Parameters, encode_for_connection
from ._reopen import Reopening
from ._subscription import Subscription
from ._topic_table import _Cluster
from ._wellhead import Version, _bootstrap_servers, _Connection, _SessionSettings

if TYPE_CHECKING:
    from ._load import Loaded


def connect(
    address: "str | os.PathLike[str] | Broker | Mapping[str, Any]",
    config: Mapping[str, Any] | None = None,
    *,
    timeout: float = 30.0,
    memory_limit: int | str | None = None,
) -> "Connection":
    """Connects to a data directory or a cluster. See docs/reference/connections.md.

        with wellhead.connect("./data") as db:
            db.load("sales-*.csv", "sales")
            db.execute("SELECT city, sum(amount) FROM sales GROUP BY city").fetchall()

    `address` is a directory, which is created if necessary and which other processes may share;
    brokers as `HOST:PORT,...`; a `Broker`; or client properties with `bootstrap.servers`. `config`
    has further properties of a client and of a schema registry. `timeout` limits each request, in
    seconds.

    `memory_limit` bounds the sorts, groups and joins of a query, and also the result of `execute`.
    It is in bytes, or a text such as "2GB". The default is $WELLHEAD_SQL_MEMORY_LIMIT or part of
    the machine's memory, and does not bound a result.
    """
    return Connection(address, config, timeout=timeout, memory_limit=memory_limit)


class Connection:
    """A connection of PEP 249 in autocommit mode. It is accepted wherever a `Broker` is.

    The cluster stores what the statements create. Threads may share a connection, and their
    statements run one at a time. A forked child reconnects when it first uses it.
    """

    def __init__(
        self,
        address: "str | os.PathLike[str] | Broker | Mapping[str, Any]",
        config: Mapping[str, Any] | None = None,
        *,
        timeout: float = 30.0,
        memory_limit: int | str | None = None,
    ) -> None:
        self._config = dict(config or {})
        if isinstance(address, Mapping):
            self._config = {**address, **self._config}
            if "bootstrap.servers" not in self._config:
                raise ProgrammingError("the properties must include bootstrap.servers")
            address = self._config.pop("bootstrap.servers")
        elif "bootstrap.servers" in self._config:
            raise ProgrammingError("pass either an address or bootstrap.servers, not both")

        with translated():
            bootstrap = _bootstrap_of(address)
            self._cluster = _Cluster(bootstrap, self._config)
            limit = None if memory_limit is None else str(memory_limit)
            open_session = partial(_open_session, self._cluster, timeout, limit, _SessionSettings())
            self._session = Reopening("connection", bootstrap or nearest_cluster(), open_session)

    def execute(self, script: str, parameters: Parameters = None) -> Cursor:
        """Runs statements in order, and returns a cursor with the last one's result.

        `parameters` has the values of `?` and `$1` as a list, or those of `$name` as a dict. If a
        statement fails, those before it stay in effect.
        """
        return self.cursor().execute(script, parameters)

    def stream(self, query: str, parameters: Parameters = None) -> Cursor:
        """Runs one query, and returns a cursor that computes the rows as they are fetched.

            for item, price in db.stream("SELECT item, price FROM orders"):
                print(item, price)

        The connection can run other statements meanwhile. A fetch may raise the query's error. The
        warnings and `rowcount` follow the last row.
        """
        return self.cursor().stream(query, parameters)

    def executemany(self, statement: str, parameters: Iterable[Parameters]) -> Cursor:
        """Runs one INSERT, UPDATE or DELETE for each set of values.

        The rows of INSERT ... VALUES travel together, and none is written if one is invalid. If
        DO UPDATE has parameters or meets a key twice, the error says how far the call has come.
        """
        return self.cursor().executemany(statement, parameters)

    def subscribe(
        self, query: str, parameters: Parameters = None, *, timeout: float | None = None
    ) -> Subscription:
        """Follows the result of a SELECT, from the first records of its topics on.

            for change in db.subscribe("SELECT * FROM totals"):
                print(change.key, change.row)

        With a `timeout`, the iteration ends once nothing has changed for that many seconds.
        """
        with translated():
            native = self._open().subscribe(query, encode_for_connection(parameters))
        subscription = Subscription(native, self, timeout)
        self._current().queries.add(subscription)
        return subscription

    def load(self, source: Any, topic: str | None = None, **options: Any) -> "Loaded":
        """Loads files or a table into a topic. It has the options and errors of `wellhead.load`.

        A table with a key, a default or a constraint is refused, because only INSERT applies those.
        """
        from ._load import load

        native = self._open()

        def check(target: str) -> None:
            with translated():
                native.check_load_target(target)

        options["_check_topic"] = check
        options["_has_local_zone"] = not native.is_in_utc()
        client = {k: v for k, v in self._config.items() if not k.startswith("schema.registry.")}
        return load(source, topic, self.bootstrap_servers, client, **options)

    def wait_for(self, name: str, version: Version, timeout: float | None = 30.0) -> None:
        """Waits until a projection has committed the results of an event store's `version`.

        `name` is a stored stream, table, view or query, which may read the store through others.
        Later reads of this process include the version. Raises OperationalError after the timeout,
        if a query on the way is paused or has failed, or if none reads the version's topic.
        """
        with translated():
            if not isinstance(version, Version):
                raise TypeError(
                    f"expected the wellhead.Version of an append or a read, not {version!r}"
                )
            self._open().wait_for(name, str(version), timeout)

    async def wait_for_async(
        self, name: str, version: Version, timeout: float | None = 30.0
    ) -> None:
        """`wait_for()` for asyncio."""
        from .aio._watch import in_thread

        await in_thread(self.wait_for, name, version, timeout)

    def cursor(self) -> Cursor:
        """A cursor without a result."""
        self._open()
        return Cursor(self)

    def commit(self) -> None:
        """Has no effect: each statement has committed when it returns."""
        self._open()

    def rollback(self) -> None:
        """Has no effect, and undoes nothing."""
        self._open()

    @property
    def bootstrap_servers(self) -> str:
        """The `bootstrap.servers` for other clients."""
        return self._current().address

    @property
    def registry_url(self) -> str | None:
        """The URL of the schema registry, if the connection was given one."""
        if not self.closed:
            self._current()  # an embedded broker may serve one
        return self._cluster.registry()

    @property
    def closed(self) -> bool:
        """Whether the connection has been closed."""
        return self._session.is_closed

    def close(self) -> None:
        """Ends its queries, and closes a directory that nothing else in this process uses."""
        self._session.close()

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<wellhead.Connection {'closed' if self.closed else self._cluster._bootstrap}>"

    def _open(self) -> _Connection:
        return self._current().native

    def _current(self) -> "_Session":
        if self.closed:
            raise InterfaceError("the connection is closed")
        with translated():
            return self._session.get()


class _Session(NamedTuple):
    """What a connection has open in one process."""

    address: str
    native: _Connection
    queries: weakref.WeakSet[Subscription | Cursor]


def _open_session(
    cluster: _Cluster,
    timeout: float,
    memory_limit: str | None,
    settings: _SessionSettings,
    address: str,
    resources: ExitStack,
) -> _Session:
    native = _Connection(cluster.properties(address), timeout, memory_limit, settings)
    resources.callback(native.close)
    session = _Session(address, native, weakref.WeakSet())
    resources.callback(_close_all, session.queries)
    return session


def _close_all(queries: Iterable[Subscription | Cursor]) -> None:
    for query in list(queries):
        query.close()


def _bootstrap_of(address: Any) -> Any:
    if isinstance(address, os.PathLike):
        return f"embedded://{os.path.expanduser(address)}"
    return _bootstrap_servers(os.path.expanduser(address)) if isinstance(address, str) else address
