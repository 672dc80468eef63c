"""DataFusion's DataFrame, with interrupts and a progress line."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from ._interrupt import interruptibly
from ._large import datafusion
from ._progress import running
from ._wellhead import _Cancellation

#: The prefixes of the methods that run the query.
_ACTIONS = tuple("to_ write_ collect count show cache describe tail explain __repr _repr".split())


class DataFrame(datafusion.DataFrame):  # type: ignore[misc,unused-ignore]
    """A DataFusion DataFrame that Ctrl-C stops, as it does those that are derived from it."""

    def __init__(self, rows: datafusion.DataFrame, cancellation: _Cancellation) -> None:
        self._rows, self._cancellation = rows, cancellation

    @property
    def df(self) -> Any:  # type: ignore[override,unused-ignore]
        """Internal: every inherited method that runs the query begins here."""
        self._cancellation.reset()
        return self._start()

    def _start(self) -> Any:
        return self._rows.df


def _wrap(method: Callable[..., Any], is_action: bool) -> Callable[..., Any]:
    @functools.wraps(method)
    def call(self: DataFrame, /, *args: Any, **kwargs: Any) -> Any:
        work = functools.partial(method, self, *args, **kwargs)
        if is_action:
            with running("the query"):
                result = interruptibly(work, self._cancellation)
        else:
            result = work()
        is_derived = type(result) is datafusion.DataFrame
        return DataFrame(result, self._cancellation) if is_derived else result

    return call


for _name, _method in vars(datafusion.DataFrame).items():
    if inspect.isfunction(_method) and _name != "__init__":
        setattr(DataFrame, _name, _wrap(_method, _name.startswith(_ACTIONS)))
