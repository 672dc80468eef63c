"""`Console`: the web console of an embedded broker."""

import html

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
        link = f'href="{html.escape(self.url)}" target="_blank" rel="noopener"'
        return f"<a {link}>Open the Wellhead console</a>"
