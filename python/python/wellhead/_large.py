"""Large libraries that `import wellhead` can reach, and that most programs never use.

They are loaded by name, so that a freezer, which follows import statements, does not pack them and
pandas with every producer. A frozen program that wants one imports it itself. `_large.pyi` has the
statements for type checkers, and `_frozen` those that freezers are to see."""

import importlib
import sys
from typing import Any

_MODULES = {
    "IPython": "IPython",
    "ipython_display": "IPython.display",
    "pandas": "pandas",
    "polars": "polars",
    "pyarrow": "pyarrow",
    "pyarrow_compute": "pyarrow.compute",
    "pyarrow_dataset": "pyarrow.dataset",
}


def __getattr__(name: str) -> Any:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module = _MODULES[name]
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError as e:
        if not getattr(sys, "frozen", False):
            raise
        said = f"{e}; to bundle {module} in a frozen application, add `import {module}` to it"
        raise ModuleNotFoundError(said, name=e.name) from e
