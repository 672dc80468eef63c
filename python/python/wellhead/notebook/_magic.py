"""`%wellhead` and `%%wellhead`: a cluster or a directory, and questions to it.

Owns: which cluster the cells mean and whether the notebook opened it, what a cell's first line may
say, and that a mistake is told in a few lines and not by a page of calls.
"""

import os
import re
import shlex
from typing import Any, Dict, List, Optional

from IPython.core.error import UsageError  # type: ignore[import-not-found,unused-ignore]
from IPython.core.magic import (  # type: ignore[import-not-found,unused-ignore]
    Magics,
    line_cell_magic,
    magics_class,
)

from .. import _broker
from .._broker import EMBEDDED, Bootstrap, Broker, borrow, give_back, nearest_cluster
from .._connection import Connection
from .._dbapi_errors import Error
from .._large import pyarrow as pa
from .._parameters import encode, encode_for_connection
from .._queries import QueryClient
from .._session import Session
from .._topic_table import _Cluster
from .._wellhead import KafkaException, _Catalog, _placeholders, _Script
from ..admin import AdminClient
from ..streams._frame import Frame
from ._answer import QueryResult
from ._follow import Rows
from ._live import _Table, follow, plot_once
from ._plot import Plot
from ._shown import Cluster

#: Seconds to wait for a cluster that is named.
PATIENCE_S = 5.0

_ADDRESS = re.compile(r"(\[[0-9a-fA-F:]+\]|[\w.-]+):\d{1,5}(,(\[[0-9a-fA-F:]+\]|[\w.-]+):\d{1,5})*")
_QUESTION = re.compile(
    r"(SELECT|WITH|VALUES|FROM|COPY|EXPLAIN)\b\s*[^.]|(DESCRIBE|SHOW|CREATE|DROP)\s", re.I
)
_DESCRIBE = re.compile(r"\s*DESC(?:RIBE)?\s+(\w+)[\s;]*", re.I)
_PLACE = re.compile(r"\(line (\d+), column (\d+)[^)]*\)")
#: A text in quotes, or else the `#` that begins a comment. An apostrophe in a word opens nothing.
_COMMENT = re.compile(r"""(?<!\w)(?:"[^"]*"|'[^']*')|(?<!\S)(#)""")
#: What the engine says before it says something.
_PREFIX = re.compile(
    r"\A((DataFusion|Schema|SQL|Execution) error|Error during planning"
    r"|type_coercion|caused by|\s|:)+"
)

USAGE = """\
%wellhead ADDRESS-or-DIRECTORY      connect to localhost:9092, ./data, a Broker, or a Connection
%wellhead                           list the topics
%%wellhead [NAME] [OPTIONS]         run SQL; the result is the cell's value, also assigned to NAME
%%wellhead --server                 manage the queries that the cluster stores and runs
options with EMIT CHANGES: --seconds N, --rows N, --every N
plots: --plot X,Y[,Y...], --by COLUMN[,COLUMN...], --kind line|bar|scatter"""
_LIVE_OPTIONS = ("seconds", "rows", "every")
_PLOT_OPTIONS = ("plot", "by", "kind")


@magics_class  # type: ignore[misc,unused-ignore]
class Wellhead(Magics):  # type: ignore[misc,unused-ignore]
    """The `%wellhead` and `%%wellhead` magics."""

    def __init__(self, shell: Any) -> None:
        super().__init__(shell)
        self._notebook = shell
        #: None: the only broker of this process, else as for the command.
        self._at: Optional[Bootstrap] = None
        #: Its address or absolute directory.
        self._address: Optional[str] = None
        #: The broker that was opened for the cells.
        self._lent: Optional[Broker] = None
        #: What the cells have declared since they connected.
        self._declared: Optional[_Catalog] = None

    @line_cell_magic  # type: ignore[misc,unused-ignore]
    def wellhead(self, line: str, cell: Optional[str] = None) -> Any:
        """`%wellhead ADDRESS-or-DIRECTORY` connects; `%%wellhead [NAME]` runs a SQL query."""
        line = _uncommented(line.strip())
        try:
            if cell is not None and line == "--server" and isinstance(self._at, Connection):
                return self._ask(cell, [])
            if cell is not None and line == "--server":
                with QueryClient(self._at) as queries:
                    result = queries._execute(cell, self._parameters(cell), 30, is_repeatable=True)
                return print(result) if isinstance(result, str) else result
            if cell is not None:
                return self._ask(cell, shlex.split(line))
            if _QUESTION.match(line):
                return self._ask(line, [])
            if line:
                address, declared = self._address, self._declared
                self._connect(line)
                self._declared = declared if self._address == address else None
            if isinstance(self._at, Connection):
                return self._at
            return Cluster(nearest_cluster() if self._at is None else self._at, PATIENCE_S)
        except Error as e:
            raise UsageError(_words(e, cell or line)) from None
        except (KafkaException, ValueError, TypeError, ImportError, OSError, RuntimeError) as e:
            raise UsageError(_words(e, cell or line)) from None
        except Exception as e:
            if type(e) is not Exception:  # DataFusion's errors have no class of their own
                raise
            raise UsageError(_words(e, cell or line)) from None

    def close(self) -> None:
        """Lets go of the cluster; a broker that was opened for the cells closes."""
        lent, self._lent = self._lent, None
        self._mean(None)
        give_back(lent)

    def _mean(self, at: Optional[Bootstrap]) -> None:
        """Calls of this notebook that name no cluster mean this one too."""
        self._at = _broker._said = at
        self._address = at if isinstance(at, str) else getattr(at, "_directory", None)
        self._declared = None

    def _connect(self, where: str) -> None:
        given = self._notebook.user_ns.get(where)
        if isinstance(given, Cluster):
            where = given.bootstrap_servers
            given = given.broker
        if isinstance(given, (Broker, Connection)):
            if given is not self._lent:
                self.close()
            self._mean(given)
            return
        if _ADDRESS.fullmatch(where):
            with AdminClient({"bootstrap.servers": where}) as admin:
                try:
                    admin.list_topics(timeout=PATIENCE_S)
                except KafkaException as e:
                    raise ValueError(
                        f"cannot connect to {where} ({e.args[0].str()}). Start a broker there "
                        "with `wellhead serve`, or open one in this notebook: %wellhead ./data"
                    ) from None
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
        self.close()
        self._lent = lent
        self._mean(lent or _broker._open_on(folder))

    def _ask(self, text: str, words: List[str]) -> Any:
        name, given = _options(words)
        if not text.strip():
            raise ValueError("this cell contains no query")
        # The cell's result shows the dropped records.
        connection = self._at if isinstance(self._at, Connection) else None
        cluster = _Cluster(self._at, {} if connection is None else connection._config)
        session = Session(cluster, variable=self._variable, logs=False, declared=self._declared)
        if connection is None:
            script = _Script(text, encode(self._parameters(text)))
        else:
            script = connection._open().parse(text, encode_for_connection(self._parameters(text)))
        answer: Optional[QueryResult]
        picture = _plot(given)
        if script.is_continuous():
            rows = None if "rows" not in given else int(given["rows"])
            seconds = None if "seconds" not in given else float(given["seconds"])
            every = float(given.get("every", 0.5))
            answer = follow(Rows(script, session), picture or _Table(), seconds, rows, every)
        elif live := [option for option in given if option in _LIVE_OPTIONS]:
            raise ValueError(f"--{live[0]} needs a continuous query: add EMIT CHANGES")
        else:
            if connection is None:
                answer = self._run(text, script, session)
            else:
                answer = _execute(connection, text, self._parameters(text))
            if picture is not None and answer is not None:
                answer = plot_once(answer, picture)
        self._declared = session.declared
        if name is not None:
            self._notebook.user_ns[name] = answer
        return answer

    def _run(self, text: str, script: _Script, session: Session) -> Optional[QueryResult]:
        try:
            return _run(script, session)
        except (KafkaException, ValueError):
            # Only a query resolves the notebook's variables.
            described = _DESCRIBE.fullmatch(text)
            if described is None or self._variable(described[1]) is None:
                raise
            return _run(_Script(f'DESCRIBE SELECT * FROM "{described[1]}"', "null"), session)

    def _parameters(self, text: str) -> Dict[str, Any]:
        """The variables that a cell's `$name` placeholders stand for."""
        variables = self._notebook.user_ns
        return {name: variables[name] for name in _placeholders(text) if name in variables}

    def _variable(self, name: str) -> Any:
        """A table of this notebook, as `FROM frame` means it where no topic is called so."""
        found = self._notebook.user_ns.get(name)
        return found if hasattr(found, "__arrow_c_stream__") else None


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


def _run(script: _Script, session: Session) -> Optional[QueryResult]:
    """The whole result of a script that ends. Declarations have none."""
    if script.one_off() is None:
        executed = session.execute(script)
        if executed["message"]:
            print(executed["message"])
        rows = executed["rows"]
        return None if rows is None else QueryResult(pa.table(Frame(rows)), (), session.warnings)
    try:
        result = session.query(script)
    except ImportError as e:
        raise ImportError(f'{e}: pip install "wellhead[notebook]"') from e
    rows = result.to_arrow_table()
    return QueryResult(rows, result.dropped_records(), session.warnings)


def _execute(
    connection: Connection, text: str, parameters: Dict[str, Any]
) -> Optional[QueryResult]:
    cursor = connection.execute(text, parameters)
    if cursor.message:
        print(cursor.message)
    return None if cursor.description is None else QueryResult(cursor.arrow())


def _words(e: BaseException, text: str) -> str:
    """An error in words, with the place in the cell that it speaks of."""
    first: Any = e.args[0] if e.args else None
    said = first.str() if isinstance(e, KafkaException) and hasattr(first, "str") else str(e)
    said = _PREFIX.sub("", said)
    lines = text.splitlines()
    place = _PLACE.search(said)
    at = (int(place[1]) - 1, int(place[2]) - 1) if place else None
    if at is None or not 0 <= at[0] < len(lines):
        return said
    return f"{said}\n{lines[at[0]]}\n{' ' * at[1]}^"
