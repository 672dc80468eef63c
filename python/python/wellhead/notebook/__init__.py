"""SQL cells, live tables and plots for notebooks. Requires `wellhead[notebook]`.

    %load_ext wellhead
    %wellhead ./data

    %%wellhead totals
    SELECT item, sum(price) AS total FROM orders GROUP BY item

`live` and `plot` refresh their output while the cell runs.
"""

from typing import Any

from .. import _progress

try:
    from ._answer import QueryResult
    from ._live import live, plot
except ImportError as e:
    raise ImportError(f'{e}: pip install "wellhead[notebook]"') from e

__all__ = ["QueryResult", "live", "plot"]


def load(shell: Any) -> None:
    """Implements `%load_ext wellhead`. Loading it again has no effect."""
    from ._magic import Wellhead
    from ._shown import register

    if "Wellhead" not in shell.magics_manager.registry:
        shell.register_magics(Wellhead)
    register(shell)
    _progress.watch()


def unload(shell: Any) -> None:
    """Implements `%unload_ext wellhead`, and closes any broker that `%wellhead` opened."""
    from ._shown import register

    magics = shell.magics_manager.registry.pop("Wellhead", None)
    if magics is not None:
        magics.close()
        for kind in ("line", "cell"):
            shell.magics_manager.magics[kind].pop("wellhead", None)
    register(shell, known=False)
    _progress.unwatch()
