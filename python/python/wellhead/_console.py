"""`Console`: the web console of an embedded broker."""

import html
import os
from importlib.util import find_spec
from typing import Optional
from urllib.parse import urlsplit

from ._wellhead import _Console


class Console:
    """A running web console, from `Broker.console()`. A notebook displays it as a link."""

    def __init__(self, native: _Console) -> None:
        self._native = native

    @property
    def url(self) -> str:
        """The address to open in a browser, including the access token if one is needed."""
        return self._native.url()

    def close(self) -> None:
        """Stops the console and its queries. Closing the broker does that too."""
        self._native.close()

    def __enter__(self) -> "Console":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<wellhead.Console {self.url} >"

    def _repr_html_(self) -> str:
        proxied = _jupyter_proxy_url(self.url)
        if proxied is None:
            return _link(self.url, "Open the Wellhead console")
        direct = _link(self.url, "without Jupyter's proxy")
        return f"{_link(proxied, 'Open the Wellhead console')} (or {direct})"


def _link(url: str, text: str) -> str:
    return f'<a href="{html.escape(url)}" target="_blank" rel="noopener">{text}</a>'


def _jupyter_proxy_url(url: str) -> Optional[str]:
    """The console's path in jupyter-server-proxy, which forwards only to plain HTTP."""
    parts = urlsplit(url)
    prefix = os.environ.get("JUPYTERHUB_SERVICE_PREFIX", "")
    if parts.scheme != "http" or not (prefix or find_spec("jupyter_server_proxy")):
        return None
    return f"{prefix.rstrip('/')}/proxy/{parts.port}/#{parts.fragment}"
