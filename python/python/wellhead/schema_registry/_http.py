"""HTTP with what Python brings: a few connections that are kept, proxies, TLS, a time limit.

Owns one exchange at a time; whoever calls decides what is asked again. A redirect is an answer."""

import base64
import http.client
import json
import ssl
import threading
import urllib.request
from typing import Any, Dict, List, Optional, Tuple, Union
from urllib.parse import SplitResult, unquote, urlencode, urlsplit

from .._fork import PerProcess

#: Connections that wait for the next request; more may be busy.
IDLE_MAX = 8
#: An answer longer than this is none of a registry's.
ANSWER_BYTES_MAX = 256 << 20

#: What the network, or whoever answers in a registry's place, may raise.
ERRORS = (OSError, http.client.HTTPException)

_Key = Tuple[str, str]


class BasicAuth:
    """A name and a password, as a header has them."""

    def __init__(self, username: str, password: str) -> None:
        both = base64.b64encode(f"{username}:{password}".encode()).decode("ascii")
        self._auth_header = f"Basic {both}"


class Response:
    def __init__(self, status_code: int, content: bytes) -> None:
        self.status_code = status_code
        self.content = content

    def json(self) -> Any:
        return json.loads(self.content)


def _text(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def with_query(url: str, params: Optional[Dict[str, Any]]) -> str:
    """The address with its parameters: a list gives one for each of its values."""
    if not params:
        return url
    pairs = [
        (name, _text(v))
        for name, value in params.items()
        for v in (value if isinstance(value, (list, tuple)) else [value])
    ]
    return f"{url}{'&' if '?' in url else '?'}{urlencode(pairs)}"


class Session:
    """Threads may share it. The child of a fork makes connections of its own."""

    def __init__(
        self,
        context: Optional[ssl.SSLContext] = None,
        auth: Optional[BasicAuth] = None,
        proxy: Optional[str] = None,
        timeout: Optional[float] = None,
    ) -> None:
        self.auth = auth
        self._context = context
        self._proxy = proxy
        self._timeout = timeout
        self._lock = PerProcess(threading.Lock)
        self._idle: PerProcess[Dict[_Key, List[http.client.HTTPConnection]]] = PerProcess(dict)

    def request(
        self,
        method: str,
        url: str,
        headers: Optional[Dict[str, str]] = None,
        content: Union[str, bytes, None] = None,
        params: Optional[Dict[str, Any]] = None,
    ) -> Response:
        """One exchange. Raises one of `ERRORS` where there was no answer."""
        at = urlsplit(with_query(url, params))
        sent = dict(headers or {})
        if self.auth is not None and "Authorization" not in sent:
            sent["Authorization"] = self.auth._auth_header
        body = content.encode() if isinstance(content, str) else content
        proxy = self._proxy_for(at)
        target = f"{at.path or '/'}?{at.query}" if at.query else at.path or "/"
        if proxy is not None and at.scheme == "http":
            target = f"http://{at.netloc.rpartition('@')[2]}{target}"
            sent.update(_proxy_headers(proxy))
        key = (at.scheme, at.netloc)
        kept = self._take(key)
        if kept is not None:
            try:
                return self._exchange(key, kept, method, target, body, sent)
            except (ConnectionError, http.client.BadStatusLine):
                pass  # the registry closed it while nobody looked: a new one tells how things are
        return self._exchange(key, self._connect(at, proxy), method, target, body, sent)

    def close(self) -> None:
        with self._lock.own():
            idle = list(self._idle.own().values())
            self._idle.own().clear()
        for connections in idle:
            for connection in connections:
                connection.close()

    def _take(self, key: _Key) -> Optional[http.client.HTTPConnection]:
        with self._lock.own():
            idle = self._idle.own().get(key)
            return idle.pop() if idle else None

    def _proxy_for(self, at: SplitResult) -> Optional[SplitResult]:
        proxy = self._proxy
        if proxy is None:
            if urllib.request.proxy_bypass(at.hostname or ""):
                return None
            proxy = urllib.request.getproxies().get(at.scheme)
        if not proxy:
            return None
        return urlsplit(proxy if "://" in proxy else f"http://{proxy}")

    def _connect(self, at: SplitResult, proxy: Optional[SplitResult]) -> http.client.HTTPConnection:
        to = at if proxy is None else proxy
        host, port = to.hostname or "", to.port
        if at.scheme == "http":
            return http.client.HTTPConnection(host, port, timeout=self._timeout)
        if self._context is None:
            self._context = default_context()
        port = port or (443 if proxy is None else 80)
        secure = http.client.HTTPSConnection(
            host, port, timeout=self._timeout, context=self._context
        )
        if proxy is not None:
            secure.set_tunnel(at.hostname or "", at.port or 443, _proxy_headers(proxy))
        return secure

    def _exchange(
        self,
        key: _Key,
        connection: http.client.HTTPConnection,
        method: str,
        target: str,
        body: Optional[bytes],
        headers: Dict[str, str],
    ) -> Response:
        try:
            connection.request(method, target, body=body, headers=headers)
            answer = connection.getresponse()
            content = answer.read(ANSWER_BYTES_MAX + 1)
            if len(content) > ANSWER_BYTES_MAX:
                raise http.client.HTTPException(
                    f"the response has more than {ANSWER_BYTES_MAX} bytes"
                )
        except BaseException:
            connection.close()
            raise
        with self._lock.own():
            idle = self._idle.own().setdefault(key, [])
            keep = not answer.will_close and answer.isclosed() and len(idle) < IDLE_MAX
            if keep:
                idle.append(connection)
        if not keep:
            connection.close()
        return Response(answer.status, content)


def _proxy_headers(proxy: SplitResult) -> Dict[str, str]:
    if proxy.username is None:
        return {}
    auth = BasicAuth(unquote(proxy.username), unquote(proxy.password or ""))
    return {"Proxy-Authorization": auth._auth_header}


def default_context() -> ssl.SSLContext:
    """The authorities that the machine trusts; those of certifi where a Python has none."""
    context = ssl.create_default_context()
    paths = ssl.get_default_verify_paths()
    if not context.get_ca_certs() and paths.cafile is None and paths.capath is None:
        try:
            import certifi  # type: ignore[import-not-found,unused-ignore]
        except ImportError:
            return context
        context.load_verify_locations(cafile=certifi.where())
    return context
