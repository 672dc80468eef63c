"""`%wellhead` and `%%wellhead`: a cluster or a directory, and questions to it.

Owns: which cluster the cells mean and whether the notebook opened it, what a cell's first line may
say, and that a mistake is told in a few lines and not by a page of calls.
"""

import os
import re
import shlex
import sys
from typing import Any, Dict, List, Optional, Tuple

from IPython.core.error import UsageError  # type: ignore[import-not-found,unused-ignore]
from IPython.core.magic import (  # type: ignore[import-not-found,unused-ignore]
    Magics,
    line_cell_magic,
    magics_class,
)

from .. import _broker
from .._broker import EMBEDDED, Bootstrap, Broker, borrow, give_back, nearest_cluster
from .._connection import Connection
from .._dbapi_errors import Error, translated
from .._parameters import encode_for_connection
from .._progress import running
from .._wellhead import KafkaException, _placeholders
from ..admin import AdminClient
from ..streams._frame import Frame
from ._answer import QueryResult
from ._live import _Table, follow, plot_once, started
from ._plot import Plot
from ._shown import Cluster

#: Seconds to wait for a cluster that is named.
PATIENCE_S = 5.0

_ADDRESS = re.compile(r"(\[[0-9a-fA-F:]+\]|[\w.-]+):\d{1,5}(,(\[[0-9a-fA-F:]+\]|[\w.-]+):\d{1,5})*")
_QUESTION = re.compile(
    r"(SELECT|WITH|VALUES|FROM|COPY|EXPLAIN)\b\s*[^.]"
    r"|(DESCRIBE|SHOW|SET|CREATE|ALTER|DROP|INSERT|UPDATE|DELETE|TRUNCATE"
    r"|PAUSE|RESUME|TERMINATE|SKIP|REPLAY)\s",
    re.I,
)
_UNKNOWN_NAME = re.compile(r"there is no stream or table (\w+)(?![\w./-])")
#: A text in quotes, or else the `#` that begins a comment. An apostrophe in a word opens nothing.
_COMMENT = re.compile(r"""(?<!\w)(?:"[^"]*"|'[^']*')|(?<!\S)(#)""")

USAGE = """\
%wellhead ADDRESS-or-DIRECTORY      connect to localhost:9092, ./data, a Broker, or a Connection
%wellhead                           list the topics
%%wellhead [NAME] [OPTIONS]         run SQL; the result is the cell's value, also assigned to NAME
options with EMIT CHANGES: --seconds N, --rows N, --every N
plots: --plot X,Y[,Y...], --by COLUMN[,COLUMN...], --kind line|bar|scatter"""
#: They are reported without a traceback.
_MISTAKES = (Error, KafkaException, ValueError, TypeError, ImportError, OSError, RuntimeError)
_LIVE_OPTIONS = ("seconds", "rows", "every")
_PLOT_OPTIONS = ("plot", "by", "kind")


@magics_class  # type: ignore[misc,unused-ignore]
class Wellhead(Magics):  # type: ignore[misc,unused-ignore]
    """The `%wellhead` and `%%wellhead` magics."""

    def __init__(self, shell: Any) -> None:
        super().__init__(shell)
        self._notebook = shell
        #: What `%wellhead` has named. Without it, the cells use `nearest_cluster()`.
        self._at: Optional[Bootstrap] = None
        #: The broker that was opened for the cells.
        self._lent: Optional[Broker] = None
        #: The connection that was opened for them, and its cluster.
        self._own: Optional[Tuple[Connection, Bootstrap]] = None

    @line_cell_magic  # type: ignore[misc,unused-ignore]
    def wellhead(self, line: str, cell: Optional[str] = None) -> Any:
        """`%wellhead ADDRESS-or-DIRECTORY` connects; `%%wellhead [NAME]` runs a SQL query."""
        line = _uncommented(line.strip())
        try:
            if cell is not None:
                return self._ask(cell, shlex.split(line))
            if _QUESTION.match(line):
                return self._ask(line, [])
            if line:
                self._connect(line)
            if isinstance(self._at, Connection):
                return self._at
            return Cluster(nearest_cluster() if self._at is None else self._at, PATIENCE_S)
        except _MISTAKES as e:
            raise UsageError(_words(e, cell or line, self._notebook.user_ns)) from None

    def close(self) -> None:
        """Lets go of the cluster; a broker that was opened for the cells closes."""
        lent, self._lent = self._lent, None
        self._mean(None)
        give_back(lent)

    def _mean(self, at: Optional[Bootstrap]) -> None:
        """Calls of this notebook that name no cluster mean this one too."""
        if at is not None and at == self._at:
            return
        self._close_own()
        self._at = _broker._said = at
        if at is not None:
            _broker._said = self._connection()

    def _connection(self) -> Connection:
        at = nearest_cluster() if self._at is None else self._at
        if isinstance(at, Connection):
            return at
        if self._own is None or self._own[1] != at:
            self._close_own()
            if isinstance(at, str) and self._at is None and _ADDRESS.fullmatch(at):
                _check_reachable(at)
            self._own = Connection(at), at
        return self._own[0]

    def _close_own(self) -> None:
        own, self._own = self._own, None
        if own is not None:
            own[0].close()

    def _connect(self, where: str) -> None:
        given = self._notebook.user_ns.get(where)
        if isinstance(given, Cluster):
            where = given.bootstrap_servers
            given = given.broker
        if isinstance(given, (Broker, Connection)):
            if given is not self._lent and given is not self._at:
                self.close()
            self._mean(given)
            return
        if _ADDRESS.fullmatch(where):
            _check_reachable(where)
            if where != self._at:
                self.close()
            self._mean(where)
            return
        folder = where[len(EMBEDDED) :] if where.startswith(EMBEDDED) else where
        folder = os.path.expanduser(folder.strip("\"'"))
        if not os.path.isdir(folder) and os.path.basename(folder) == folder:
            raise ValueError(
                f"{where} is neither a directory nor an address with a port: use %wellhead "
                f"{where}:9092, or %wellhead ./{where} for a new directory"
            )
        _, lent = borrow(EMBEDDED + folder)
        broker = lent or _broker._open_on(folder)
        if broker is self._at:
            give_back(lent)
            return
        self.close()
        self._lent = lent
        self._mean(broker)

    def _ask(self, text: str, words: List[str]) -> Any:
        name, given = _options(words)
        if not text.strip():
            raise ValueError("this cell contains no query")
        connection, parameters, picture = self._connection(), self._parameters(text), _plot(given)
        answer: Optional[QueryResult]
        if changes := started(connection, text, parameters):
            rows = None if "rows" not in given else int(given["rows"])
            seconds = None if "seconds" not in given else float(given["seconds"])
            every = float(given.get("every", 0.5))
            answer = follow(changes, picture or _Table(), seconds, rows, every)
        elif live := [option for option in given if option in _LIVE_OPTIONS]:
            raise ValueError(f"--{live[0]} needs a continuous query: add EMIT CHANGES")
        else:
            answer = _execute(connection, text, parameters)
            if picture is not None and answer is not None:
                answer = plot_once(answer, picture)
        if name is not None:
            self._notebook.user_ns[name] = answer
        return answer

    def _parameters(self, text: str) -> Dict[str, Any]:
        """The variables that a cell's `$name` placeholders stand for."""
        variables = self._notebook.user_ns
        return {name: variables[name] for name in _placeholders(text) if name in variables}


def _check_reachable(address: str) -> None:
    with AdminClient({"bootstrap.servers": address}) as admin:
        try:
            admin.list_topics(timeout=PATIENCE_S)
        except KafkaException as e:
            raise ValueError(
                f"cannot connect to {address} ({e.args[0].str()}). Start a broker there "
                "with `wellhead serve`, or open one in this notebook: %wellhead ./data"
            ) from None


def _uncommented(line: str) -> str:
    """A line without its comment: a `#` within a word or within quotes begins none."""
    end = next((found.start() for found in _COMMENT.finditer(line) if found[1]), len(line))
    return line[:end].rstrip()


def _options(words: List[str]) -> Any:
    """The name to bind, and the options."""
    name: Optional[str] = None
    given: Dict[str, str] = {}
    rest = iter(words)
    for word in rest:
        option, _, value = word.removeprefix("--").partition("=")
        if word.startswith("--") and option in _LIVE_OPTIONS + _PLOT_OPTIONS:
            value = value or next(rest, "")
            try:
                if option in ("seconds", "every") and float(value) <= 0:
                    raise ValueError
                if option == "rows" and int(value) <= 0:
                    raise ValueError
            except ValueError:
                raise ValueError(f"--{option} takes a number above 0, not {value!r}") from None
            if not value:
                raise ValueError(f"--{option} takes a value\n{USAGE}")
            given[option] = value
        elif word.isidentifier() and name is None:
            name = word
        else:
            raise ValueError(f"unknown %%wellhead argument {word!r}\n{USAGE}")
    return name, given


def _plot(options: Dict[str, str]) -> Optional[Plot]:
    if "plot" not in options:
        if "by" in options:
            raise ValueError("--by needs --plot X,Y")
        return None
    x, *y = options["plot"].split(",")
    by = options["by"].split(",") if "by" in options else None
    return Plot(x, y, by, options.get("kind"), None)


def _execute(
    connection: Connection, text: str, parameters: Dict[str, Any]
) -> Optional[QueryResult]:
    # Python would show the warning of a cursor only in the first run of a cell.
    with running("the query"), translated():
        native = connection._open()
        rows, _, message, warnings = native.execute(text, encode_for_connection(parameters))
    if message:
        print(message)
    if rows is not None:
        return QueryResult(Frame(rows.with_durations()).to_arrow(), warnings)
    for warning in warnings:
        print(f"Warning: {warning}", file=sys.stderr)
    return None


def _words(e: BaseException, text: str, variables: Dict[str, Any]) -> str:
    """An error in words, with the place in the cell that it speaks of."""
    first: Any = e.args[0] if e.args else None
    said = first.str() if isinstance(e, KafkaException) and hasattr(first, "str") else str(e)
    lines = text.splitlines()
    place, unknown = getattr(e, "position", None), _UNKNOWN_NAME.search(said)
    if unknown and hasattr(variables.get(name := unknown[1]), "__arrow_c_stream__"):
        said = (
            f"{name} is a variable of this notebook, which SQL cannot read. Load it first: "
            f'wellhead.load({name}, "{name}")'
        )
    at = (place[0] - 1, place[1] - 1) if place else None
    if at is None or not 0 <= at[0] < len(lines):
        return said
    return f"{said}\n{lines[at[0]]}\n{' ' * at[1]}^"
