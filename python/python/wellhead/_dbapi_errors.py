"""The exceptions of PEP 249, and the translation of the core's errors to them."""

import builtins
from collections.abc import Iterator
from contextlib import contextmanager

from ._wellhead import KafkaError, KafkaException


class Warning(builtins.Warning):
    """A note on a statement that has succeeded, such as records that a query could not read."""


class Error(Exception):
    """The base of a connection's exceptions."""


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
    """Not raised: an invalid value is a `ProgrammingError`."""


class IntegrityError(DatabaseError):
    """A row would repeat a primary key, or break NOT NULL or CHECK."""


class InternalError(DatabaseError):
    """Not raised."""


class NotSupportedError(DatabaseError):
    """Not raised: an unsupported statement is a `ProgrammingError`."""


@contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except (ValueError, TypeError) as e:
        raise ProgrammingError(str(e)) from None
    except KafkaException as e:
        if e.args[0].code() == KafkaError.INVALID_RECORD:
            raise IntegrityError(e.args[0].str()) from None
        raise OperationalError(e.args[0].str()) from e
