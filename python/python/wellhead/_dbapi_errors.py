"""The exceptions of PEP 249, and the translation of the core's errors to them."""

import builtins
from collections.abc import Iterator
from contextlib import contextmanager

from ._wellhead import KafkaException


class Warning(builtins.Warning):
    """A note on a statement that has succeeded, such as records that a query could not read."""


class Error(Exception):
    """The base of a connection's exceptions.

    `sqlstate` is PostgreSQL's code, such as `"23505"`, and `position` the line and column in the
    script. A violation has its `table_name`, and a `column_name` or `constraint_name`. Each is None
    if it is unknown.
    """

    sqlstate: str | None = None
    position: tuple[int, int] | None = None
    table_name: str | None = None
    column_name: str | None = None
    constraint_name: str | None = None


class InterfaceError(Error):
    """The connection or cursor is closed."""


class DatabaseError(Error):
    """A statement has failed."""


class ProgrammingError(DatabaseError):
    """A statement, a parameter or an address is invalid."""


class OperationalError(DatabaseError):
    """The cluster is unreachable or refuses, or a view is stopped.

    Its `__cause__` is a `KafkaException`. After a timeout, a change may have taken effect.
    """


class DataError(DatabaseError):
    """A value is invalid or cannot be computed, as in a division by zero."""


class IntegrityError(DatabaseError):
    """A row would repeat a primary key, or break NOT NULL or CHECK."""


class InternalError(DatabaseError):
    """Not raised."""


class NotSupportedError(DatabaseError):
    """The statement uses a feature that Wellhead lacks. The message names an alternative."""


#: By the class of a SQLSTATE, which is its first two characters.
_CLASSES: dict[str, type[Error]] = {"0A": NotSupportedError, "22": DataError, "23": IntegrityError}


@contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except (ValueError, TypeError) as e:
        kind = _CLASSES.get(_class_of(e), ProgrammingError)
        raise _with_details(kind(str(e)), e) from None
    except KafkaException as e:
        if _class_of(e) == "23":
            raise _with_details(IntegrityError(e.args[0].str()), e) from None
        raise _with_details(OperationalError(e.args[0].str()), e) from e


def _class_of(native: Exception) -> str:
    state: str = getattr(native, "_sql_details", [""])[0]
    return state[:2]


def _with_details(error: Error, native: Exception) -> Error:
    names = ("sqlstate", "position", "table_name", "column_name", "constraint_name")
    vars(error).update(zip(names, getattr(native, "_sql_details", ()), strict=False))
    return error
