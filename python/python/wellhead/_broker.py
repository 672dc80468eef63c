"""`Broker`: the log itself, in this process."""

import os
import sys
from typing import TYPE_CHECKING, Any, Dict, Iterable, List, Optional, Self, Tuple, Type, Union
from weakref import WeakValueDictionary

from . import _live
from ._conf import _text
from ._wellhead import KafkaError, KafkaException, _Broker, _resolve_path

if TYPE_CHECKING:
    from ._connection import Connection
    from ._console import Console

#: What development servers set in the second run of a program, which they begin anew at each change of its files.
RELOADERS = {"WERKZEUG_RUN_MAIN": "Flask's debug mode", "RUN_MAIN": "Django's runserver"}


def _for_reloaders(e: KafkaException) -> KafkaException:
    """The error of a directory in use says who most probably uses it."""
    error = e.args[0]
    name = next((name for name in RELOADERS if os.environ.get(name) == "true"), None)
    if name is None or error._cause != "DIRECTORY_LOCKED":
        return e
    why = (
        f"{error.str()}. {RELOADERS[name]} runs the program twice, and the first process has "
        "locked the directory. Pass shared=True, or disable the reloader"
    )
    return KafkaException(KafkaError(error.code(), why))


#: What names a cluster: `host:port`, a broker of this process, or `embedded://./data` for the one
#: on that directory.
Bootstrap = Union[str, "Broker", "Connection"]
EMBEDDED = "embedded://"

#: The latest console of each directory and `listen`.
_last_consoles: "WeakValueDictionary[Tuple[str, str], Console]" = WeakValueDictionary()


class Broker:
    """A durable broker that runs in this process and stores its data in a directory.

        with wellhead.Broker("./data") as broker:
            producer = Producer({"bootstrap.servers": broker.bootstrap_servers})

    It opens a port only if `listen` is set, as in "127.0.0.1:9092"; port 0 picks a free one.
    `config` takes Kafka broker properties, which can also be keywords with underscores
    (`auto_create_topics_enable=False`). Raises KafkaException if another broker, in any process, is
    using the directory, unless `shared` is set.

    With `shared=True`, it attaches to the process that has the directory open, and may take over
    when that one ends. Use it in notebooks and web workers. The properties apply if this process
    runs the broker. The address `embedded://./data` does the same for a single client.

    To join a cluster, pass one or more of its nodes as `join`:

        Broker("./data2", "two.example:9092", join="one.example:9092", token="wh1...")

    `token` is the output of `wellhead cluster token` on a node, and defaults to $WELLHEAD_TOKEN.
    The directory must be empty the first time; after that it remembers its cluster.
    """

    #: How many users it has that opened it by an address alone; with the last of them it closes.
    _lent = 0

    def __init__(
        self,
        data: Union[str, "os.PathLike[str]"] = "./wellhead-data",
        listen: Optional[str] = None,
        config: Optional[Dict[str, Any]] = None,
        *,
        join: Union[str, Iterable[str], None] = None,
        token: Optional[str] = None,
        shared: bool = False,
        **properties: Any,
    ) -> None:
        given: Dict[str, Any] = dict(config or {})
        for key, value in properties.items():
            given[key if "." in key else key.replace("_", ".")] = value
        if listen is not None:
            given["listeners"] = listen
        if join is not None:
            given["wellhead.join"] = join if isinstance(join, str) else ",".join(join)
            if os.environ.get("WELLHEAD_TOKEN"):
                given.setdefault("wellhead.cluster.token", os.environ["WELLHEAD_TOKEN"])
        if token is not None:
            given["wellhead.cluster.token"] = token
        self._directory = os.path.realpath(data)
        self._properties = [(str(k), _text(v)) for k, v in given.items() if v is not None]
        self._shared = shared
        self.data = os.fspath(data)
        self._open(self.data)

    def _open(self, directory: str) -> None:
        try:
            start = _Broker.shared if self._shared else _Broker
            self._broker = start(directory, self._properties)
        except KafkaException as e:
            raise _for_reloaders(e) from None
        self._pid = os.getpid()
        self._consoles: List["Console"] = []
        _live.brokers.add(self)

    def _native(self) -> _Broker:
        """A forked child attaches to a shared directory when it first uses it."""
        if self._shared and self._pid != os.getpid() and not self.closed:
            self._open(self._directory)
        return self._broker

    @property
    def bootstrap_servers(self) -> str:
        """The `bootstrap.servers` for clients: the listener, or else an in-process address.
        A shared broker always has the latter, which stays valid through takeovers."""
        return self._native().bootstrap_servers()

    @property
    def owner_pid(self) -> Optional[int]:
        """The process that runs the broker, or None during a takeover and after `close`."""
        return self._native().owner_pid()

    @property
    def listen(self) -> Optional[str]:
        """The listener address for other processes, or None."""
        found = self._broker.listen_addrs()
        return found[0] if found else None

    @property
    def listen_addresses(self) -> List[str]:
        """The addresses of the broker's TCP listeners."""
        return self._broker.listen_addrs()

    @property
    def registry_url(self) -> Optional[str]:
        """The `url` for a `SchemaRegistryClient`, or None if `registry.listeners` is not set."""
        return self._broker.registry_url()

    @property
    def ingest_url(self) -> Optional[str]:
        """The base URL of HTTP ingest, or None if `wellhead.ingest.listeners` is not set."""
        return self._broker.ingest_url()

    @property
    def postgres_url(self) -> Optional[str]:
        """The URL for PostgreSQL's clients, or None if `wellhead.postgres.listeners` is not set."""
        return self._broker.postgres_url()

    def console(
        self, listen: Union[str, int] = 0, *, write: bool = False, hosts: Iterable[str] = ()
    ) -> "Console":
        """Starts a web console, which runs until it or the broker is closed.

        `listen` is "HOST:PORT" or a port on loopback; 0 picks a free one. `write` allows changes.
        `hosts` are further host names by which browsers reach it. In an interactive session, it
        replaces the directory's earlier console with the same `listen`.
        """
        from ._console import Console
        from ._wellhead import _Console

        names = [hosts] if isinstance(hosts, str) else list(hosts)
        earlier = _last_consoles.get((self._directory, str(listen)))
        if earlier is not None and hasattr(sys, "ps1"):
            earlier.close()
        console = Console(_Console(self._native(), str(listen), write, names))
        self._consoles.append(console)
        _last_consoles[self._directory, str(listen)] = console
        return console

    @property
    def closed(self) -> bool:
        """Whether the broker has been closed."""
        return self._broker.closed()

    def close(self) -> None:
        """Shuts down gracefully: acknowledged records are on disk, and the next start is fast."""
        for console in self._consoles:
            console.close()
        self._broker.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exc_type: Optional[Type[BaseException]], exc_value: Any, exc_traceback: Any) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<wellhead.Broker {self.data!r} {'closed' if self.closed else self.bootstrap_servers}>"


def _require_broker(value: "Union[Broker, Connection]") -> "Union[Broker, Connection]":
    """Rejects a `bootstrap` argument of the wrong type, such as a client's configuration."""
    if not hasattr(value, "bootstrap_servers"):
        raise TypeError(
            f"bootstrap must be 'HOST:PORT,...', '{EMBEDDED}DIR' or a Broker, "
            f"not {type(value).__name__}"
        )
    return value


def resolve_bootstrap(bootstrap: Bootstrap) -> Bootstrap:
    """Makes the directory of `embedded://DIR` absolute, for an object that connects later."""
    if isinstance(bootstrap, str) and bootstrap.startswith(EMBEDDED):
        return EMBEDDED + _resolve_path(bootstrap[len(EMBEDDED) :])
    return bootstrap


def borrow(bootstrap: Bootstrap) -> Tuple[str, Optional[Broker]]:
    """The address of `bootstrap` for clients, and the broker to `give_back` afterwards, if any.
    `embedded://DIR` shares the directory, unless this process has opened it exclusively."""
    if not isinstance(bootstrap, str):
        return _require_broker(bootstrap).bootstrap_servers, None
    if not bootstrap.startswith(EMBEDDED):
        return bootstrap, None
    data = bootstrap[len(EMBEDDED) :]
    known = _open_on(data)
    if known is not None and not known._shared:
        return known.bootstrap_servers, None
    broker = known if known is not None and known._lent else Broker(data, shared=True)
    broker._lent += 1
    return broker.bootstrap_servers, broker


def _open_brokers() -> List[Broker]:
    """This process's brokers whose directories are still in place, the borrowed ones first."""
    # A server that forks in C, as uWSGI does, may leave the parent's brokers in the list.
    own = (b for b in list(_live.brokers) if b._pid == os.getpid())
    found = (b for b in own if not (b.closed or b._broker.is_directory_removed()))
    return sorted(found, key=lambda broker: not broker._lent)


def _open_on(data: str) -> Optional[Broker]:
    """A broker of this process on a directory."""
    wanted = os.path.realpath(data)
    return next((b for b in _open_brokers() if b._directory == wanted), None)


def serving(address: str) -> Optional[Broker]:
    """The broker of this process with these bootstrap servers, preferably not a borrowed one."""
    return next((b for b in reversed(_open_brokers()) if b.bootstrap_servers == address), None)


def registry_of(bootstrap: Bootstrap) -> Optional[str]:
    """The schema registry that belongs to a cluster: that of its broker, if it is one of this
    process and serves one, else $WELLHEAD_REGISTRY."""
    broker: "Union[Broker, Connection, None]" = None
    if not isinstance(bootstrap, str):
        broker = _require_broker(bootstrap)
    elif bootstrap.startswith(EMBEDDED):
        broker = _open_on(bootstrap[len(EMBEDDED) :])
    else:
        named = (b for b in list(_live.brokers) if not b.closed and b.bootstrap_servers == bootstrap)
        broker = next(named, None)
    own = None if broker is None or broker.closed else broker.registry_url
    return own or os.environ.get("WELLHEAD_REGISTRY") or None


def same_cluster(a: Bootstrap, b: Bootstrap) -> bool:
    """Whether both name one cluster, as far as their names tell. Opens nothing."""

    def name(of: Bootstrap) -> str:
        if isinstance(of, str) and of.startswith(EMBEDDED):
            data = of[len(EMBEDDED) :]
            return getattr(_open_on(data), "bootstrap_servers", os.path.realpath(data))
        return of if isinstance(of, str) else of.bootstrap_servers

    return name(a) == name(b)


def give_back(broker: Optional[Broker]) -> None:
    """Closes a borrowed broker when nobody else uses it."""
    if broker is not None:
        broker._lent -= 1
        if broker._lent == 0:
            broker.close()


#: What a notebook said by `%wellhead`: it is meant there before all others.
_said: Optional[Bootstrap] = None


def nearest_cluster() -> Bootstrap:
    """The cluster that is meant where none is named: the one broker of this process or, as for the
    command, $WELLHEAD_BOOTSTRAP or localhost:9092."""
    if _said is not None:
        return _said
    here = _open_brokers() or [b for b in list(_live.brokers) if not b.closed]
    if len({broker._directory for broker in here}) == 1:
        return here[-1]  # One that the user opened outlives a borrowed one.
    return os.environ.get("WELLHEAD_BOOTSTRAP") or "localhost:9092"
