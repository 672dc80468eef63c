"""The engine's threads and this module's state are one per process. A sub-interpreter would share them with the main one, under another
lock, so it is refused here, before the extension is loaded."""

import _interpreters

if _interpreters.get_current() != _interpreters.get_main():
    raise ImportError(
        "wellhead cannot be imported in a sub-interpreter: use it in the main interpreter, or in a "
        "process of its own"
    )
