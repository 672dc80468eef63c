"""Logins by token: one that the program has, one that a function gives, one of a provider.

Owns the properties `bearer.auth.*` and when a token is fetched anew. The blocking classes and
those for asyncio are the same code; `_drive` says how."""

import random
import time
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Tuple, Union
from urllib.parse import urlencode, urlsplit, urlunsplit

from ._drive import blocking, settle
from ._http import BasicAuth, Session
from .error import OAuthTokenError

#: Where Azure's machines ask for their own tokens.
AZURE_IMDS = "http://169.254.169.254/metadata/identity/oauth2/token"
#: A token is fetched anew when so much of its life is over.
RENEW_AT = 0.8
#: How long a provider may take for one answer.
TOKEN_TIMEOUT_S = 60.0

_CLUSTER, _POOL = "bearer.auth.logical.cluster", "bearer.auth.identity.pool.id"
_TOKEN, _ENDPOINT = "bearer.auth.token", "bearer.auth.issuer.endpoint.url"

Fields = Dict[str, str]


def full_jitter(base_delay_ms: int, max_delay_ms: int, retries_attempted: int) -> float:
    """Returns a retry delay in milliseconds, using capped exponential backoff with full jitter."""
    return random.random() * min(base_delay_ms * 2.0**retries_attempted, max_delay_ms)


def normalize_identity_pool(identity_pool_raw: Union[str, List[str], None]) -> Optional[str]:
    """Returns the identity pools as a comma-separated string."""
    if identity_pool_raw is None or isinstance(identity_pool_raw, str):
        return identity_pool_raw
    if not isinstance(identity_pool_raw, list):
        given = type(identity_pool_raw)
        raise TypeError(f"identity pool id must be a str or list, not {given}")
    if not all(isinstance(pool, str) for pool in identity_pool_raw):
        raise TypeError("All items in identity pool list must be strings")
    return ",".join(identity_pool_raw)


class _AsyncStaticFieldProvider:
    """A token that never changes."""

    def __init__(self, token: str, logical_cluster: str, identity_pool: Optional[str] = None):
        self.token = token
        self.logical_cluster = logical_cluster
        self.identity_pool = identity_pool

    async def get_bearer_fields(self) -> Fields:
        return _fields(self.token, self.logical_cluster, self.identity_pool)


def _fields(token: str, cluster: str, pool: Optional[str]) -> Fields:
    fields = {_TOKEN: token, _CLUSTER: cluster}
    if pool is not None:
        fields[_POOL] = pool
    return fields


class _StaticFieldProvider(_AsyncStaticFieldProvider):
    get_bearer_fields: Any = blocking(_AsyncStaticFieldProvider.get_bearer_fields)


class _AsyncCustomOAuthClient:
    """A function of the program's own, asked before each request."""

    def __init__(self, custom_function: Callable[[Any], Any], custom_config: Dict[str, Any]):
        self.custom_function = custom_function
        self.custom_config = custom_config

    async def get_bearer_fields(self) -> Fields:
        given: Fields = await settle(self.custom_function(self.custom_config))
        return given


class _CustomOAuthClient(_AsyncCustomOAuthClient):
    get_bearer_fields: Any = blocking(_AsyncCustomOAuthClient.get_bearer_fields)


class _Application(NamedTuple):
    """As whom a provider knows the program."""

    client_id: str
    client_secret: str
    scope: str


class _Provided:
    """A token of a provider: kept until it is old, and asked for again when the answer is none."""

    def __init__(
        self,
        token_endpoint: str,
        logical_cluster: str,
        identity_pool: Optional[str],
        max_retries: int,
        retries_wait_ms: int,
        retries_max_wait_ms: int,
    ) -> None:
        self.token_endpoint = token_endpoint
        self.logical_cluster = logical_cluster
        self.identity_pool = identity_pool
        self.max_retries = max_retries
        self.retries_wait_ms = retries_wait_ms
        self.retries_max_wait_ms = retries_max_wait_ms
        self.token = ""
        self.token_object: Dict[str, Any] = {}
        self._session = Session(timeout=TOKEN_TIMEOUT_S)

    def token_expired(self) -> bool:
        ends = self.token_object.get("expires_at", self.token_object.get("expires_on", 0))
        spare = float(self.token_object.get("expires_in", 0)) * (1 - RENEW_AT)
        return float(ends) < time.time() + spare

    async def get_bearer_fields(self) -> Fields:
        token = await settle(self.get_access_token())
        return _fields(token, self.logical_cluster, self.identity_pool)

    async def get_access_token(self) -> str:
        if not self.token or self.token_expired():
            await settle(self.generate_access_token())
        return self.token

    async def generate_access_token(self) -> None:
        for attempt in range(self.max_retries + 1):
            try:
                self.token = await settle(self.fetch_token())
                return
            except Exception as e:
                if attempt >= self.max_retries:
                    said = e.message if isinstance(e, OAuthTokenError) else str(e)
                    raise OAuthTokenError(
                        f"no token from {self.token_endpoint} after {attempt + 1} attempts: {said}",
                        getattr(e, "status_code", None),
                        getattr(e, "response_text", None),
                    ) from e
            wait = full_jitter(self.retries_wait_ms, self.retries_max_wait_ms, attempt) / 1000
            await settle(self._sleep(wait))

    async def fetch_token(self) -> str:
        """One attempt."""
        method, headers, body = self._question()
        url = self.token_endpoint
        answer = await settle(self._request(method, url, headers=headers, content=body))
        if answer.status_code != 200:
            text = answer.content[:500].decode(errors="replace")
            raise OAuthTokenError("request rejected", answer.status_code, text)
        given = answer.json()
        given.setdefault("expires_in", 3600)
        if "expires_on" not in given:
            given.setdefault("expires_at", time.time() + float(given["expires_in"]))
        self.token_object = given
        return str(given["access_token"])

    def _question(self) -> Tuple[str, Dict[str, str], Optional[str]]:
        raise NotImplementedError

    async def _sleep(self, seconds: float) -> None:
        import asyncio  # others do not load it

        await asyncio.sleep(seconds)

    async def _request(self, *args: Any, **kwargs: Any) -> Any:
        import asyncio

        return await asyncio.to_thread(self._session.request, *args, **kwargs)


class _Blocking(_Provided):
    """The same for a program without an event loop."""

    get_bearer_fields: Any = blocking(_Provided.get_bearer_fields)
    get_access_token: Any = blocking(_Provided.get_access_token)
    generate_access_token: Any = blocking(_Provided.generate_access_token)
    fetch_token: Any = blocking(_Provided.fetch_token)

    def _sleep(self, seconds: float) -> None:  # type: ignore[override]
        time.sleep(seconds)

    def _request(self, *args: Any, **kwargs: Any) -> Any:
        return self._session.request(*args, **kwargs)


class _AsyncOAuthClient(_Provided):
    """OAuth 2.0, where the program itself is the client (`client_credentials`)."""

    def __init__(
        self,
        client_id: str,
        client_secret: str,
        scope: str,
        token_endpoint: str,
        logical_cluster: str,
        max_retries: int,
        retries_wait_ms: int,
        retries_max_wait_ms: int,
        identity_pool: Optional[str] = None,
    ) -> None:
        retries = (max_retries, retries_wait_ms, retries_max_wait_ms)
        super().__init__(token_endpoint, logical_cluster, identity_pool, *retries)
        self.client = _Application(client_id, client_secret, scope)

    def _question(self) -> Tuple[str, Dict[str, str], Optional[str]]:
        who = BasicAuth(self.client.client_id, self.client.client_secret)
        headers = {
            "Accept": "application/json",
            "Authorization": who._auth_header,
            "Content-Type": "application/x-www-form-urlencoded;charset=UTF-8",
        }
        form = {"grant_type": "client_credentials", "scope": self.client.scope}
        return "POST", headers, urlencode(form)


class _AsyncOAuthAzureIMDSClient(_Provided):
    """The identity that Azure gives a machine."""

    def _question(self) -> Tuple[str, Dict[str, str], Optional[str]]:
        return "GET", {"Metadata": "true"}, None


class _OAuthClient(_Blocking, _AsyncOAuthClient):
    pass


class _OAuthAzureIMDSClient(_Blocking, _AsyncOAuthAzureIMDSClient):
    pass


Provider = Union[_AsyncStaticFieldProvider, _AsyncCustomOAuthClient, _Provided]
Retries = Tuple[int, int, int]


def _missing(conf: Dict[str, Any], names: List[str], what: str) -> None:
    missing = [name for name in names if name not in conf]
    if missing:
        raise ValueError(f"Missing required {what} configuration properties: {', '.join(missing)}")


def _take(conf: Dict[str, Any], name: str, called: Optional[str] = None) -> str:
    value = conf.pop(name)
    if not isinstance(value, str):
        raise TypeError(f"{called or name} must be a str, not {type(value)}")
    return value


def _azure_endpoint(conf: Dict[str, Any]) -> str:
    given = _ENDPOINT in conf
    endpoint = _take(conf, _ENDPOINT) if given else AZURE_IMDS
    try:
        at = urlsplit(endpoint)
    except ValueError as e:
        raise ValueError(f"Failed to parse token endpoint URL: {e}") from e
    name = "bearer.auth.issuer.endpoint.query"
    if conf.get(name):
        return urlunsplit(at._replace(query=_take(conf, name), fragment=""))
    conf.pop(name, None)
    if not given:
        raise ValueError(f"{name} must be provided when {_ENDPOINT} isn't overridden")
    return endpoint


def provider(
    conf: Dict[str, Any], retries: Retries, is_async: bool
) -> Tuple[Optional[str], Optional[Provider]]:
    """Takes the properties `bearer.auth.*` out of `conf`: their source, and who gives tokens."""
    source = conf.pop("bearer.auth.credentials.source", None)
    if source is None:
        return None, None
    if source == "CUSTOM":
        function, config = (f"bearer.auth.custom.provider.{n}" for n in ("function", "config"))
        _missing(conf, [function, config], "custom OAuth")
        ask, given = conf.pop(function), conf.pop(config)
        if not callable(ask):
            raise TypeError(f"{function} must be a callable, not {type(ask)}")
        if not isinstance(given, dict):
            raise TypeError(f"{config} must be a dict, not {type(given)}")
        return source, (_AsyncCustomOAuthClient if is_async else _CustomOAuthClient)(ask, given)
    if source not in ("OAUTHBEARER", "OAUTHBEARER_AZURE_IMDS", "STATIC_TOKEN"):
        raise ValueError(
            "Unrecognized bearer.auth.credentials.source: expected STATIC_TOKEN, OAUTHBEARER, "
            f"OAUTHBEARER_AZURE_IMDS or CUSTOM, not {source!r}"
        )
    _missing(conf, [_CLUSTER], "bearer")
    cluster = _take(conf, _CLUSTER, "logical cluster")
    pool = normalize_identity_pool(conf.pop(_POOL, None))
    if source == "STATIC_TOKEN":
        if _TOKEN not in conf:
            raise ValueError(f"Missing {_TOKEN}")
        static = _AsyncStaticFieldProvider if is_async else _StaticFieldProvider
        return source, static(_take(conf, _TOKEN), cluster, pool)
    if source == "OAUTHBEARER_AZURE_IMDS":
        azure = _AsyncOAuthAzureIMDSClient if is_async else _OAuthAzureIMDSClient
        return source, azure(_azure_endpoint(conf), cluster, pool, *retries)
    names = [f"bearer.auth.{n}" for n in ("client.id", "client.secret", "scope")] + [_ENDPOINT]
    _missing(conf, names, "OAuth")
    oauth = _AsyncOAuthClient if is_async else _OAuthClient
    who = [_take(conf, name) for name in names]
    return source, oauth(who[0], who[1], who[2], who[3], cluster, *retries, identity_pool=pool)
