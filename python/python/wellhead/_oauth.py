"""`oauth_cb`: the program's function that fetches tokens for logins by OAUTHBEARER, at once and before each one ends."""

import logging
import threading
import time
import weakref
from typing import Any, Callable

from ._callback_loop import CallbackLoop
from ._conf import Conf

#: After this part of its life a token is replaced.
RENEWED_AT = 0.8
#: Seconds until the function is called again after it failed.
RETRY_S = 10.0
#: Seconds between looks whether the client still lives.
LOOK_S = 1.0


def serve(conf: Conf, client: Any) -> None:
    """Fetches the first token, then more in the background while the client lives. Without OAUTHBEARER the function is not called."""
    fetch = conf.callbacks["oauth_cb"]
    mechanism = conf.get("sasl.mechanisms", "sasl.mechanism") or ""
    if fetch is None or mechanism.upper() != "OAUTHBEARER":
        return
    fetch = CallbackLoop().for_value(fetch, "oauth_cb")
    log = conf.logger if conf.logger is not None else logging.getLogger("wellhead")
    config = conf.get("sasl.oauthbearer.config") or ""
    due = time.monotonic() + _renew(client, fetch, config, log)
    arguments = (weakref.ref(client), fetch, config, log, due)
    threading.Thread(target=_go_on, args=arguments, name="wellhead-oauth", daemon=True).start()


def _renew(client: Any, fetch: Callable[..., Any], config: str, log: Any) -> float:
    """Returns the seconds until the next time."""
    try:
        token, expires, *more = fetch(config)
        extensions = dict(more[1]) if len(more) > 1 and more[1] else {}  # more[0], the principal, stands in the token
        client._set_token(token, float(expires), [(str(k), str(v)) for k, v in extensions.items()])
        return max((float(expires) - time.time()) * RENEWED_AT, LOOK_S)
    except Exception as e:
        log.error("oauth_cb returned no token; retrying in %d s: %s: %s", RETRY_S, type(e).__name__, e)
        return RETRY_S


def _go_on(alive: "weakref.ref[Any]", fetch: Callable[..., Any], config: str, log: Any, due: float) -> None:
    while True:
        time.sleep(min(max(due - time.monotonic(), 0), LOOK_S))
        client = alive()
        if client is None or client._closed():
            return
        if time.monotonic() >= due:
            due = time.monotonic() + _renew(client, fetch, config, log)
        del client  # the program's reference is the last one
