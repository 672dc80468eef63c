"""What the extension imports, as statements: freezers such as PyInstaller read no Rust.

Nothing loads this module; `__init__` names it where only freezers and type checkers look."""

import datetime as datetime
import decimal as decimal
import logging as logging
import pathlib as pathlib
import traceback as traceback

from . import _callbacks as _callbacks
from . import _errors as _errors
from . import _record_classes as _record_classes
