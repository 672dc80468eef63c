"""The legacy, Avro-only schema registry client.

It wraps `wellhead.schema_registry`, and returns None for a missing schema.
"""

import json
import re
import warnings
from typing import Any, Dict, Optional, Tuple, Union

from ..schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from ..schema_registry._rest import ACCEPT
from .error import ClientError
from .load import loads

#: What requests say in `Accept`, and the methods that they have.
ACCEPT_HDR = ACCEPT
VALID_METHODS = ["GET", "POST", "PUT", "DELETE"]
VALID_LEVELS = ["NONE", "FULL", "FORWARD", "BACKWARD"]
VALID_AUTH_PROVIDERS = ["URL", "USER_INFO", "SASL_INHERIT"]

Latest = Tuple[Optional[int], Any, Optional[int]]
_NONE: Latest = (None, None, None)


def _login(conf: Dict[str, Any]) -> None:
    """Which name and password `basic.auth.credentials.source` means."""
    source = str(conf.pop("basic.auth.credentials.source", "URL")).upper()
    if source not in VALID_AUTH_PROVIDERS:
        raise ValueError(
            f"schema.registry.basic.auth.credentials.source must be one of {VALID_AUTH_PROVIDERS}"
        )
    mechanism = str(conf.pop("sasl.mechanism", ""))
    name, password = conf.pop("sasl.username", ""), conf.pop("sasl.password", "")
    if source == "SASL_INHERIT":
        if mechanism.upper() == "GSSAPI":
            raise ValueError("SASL_INHERIT does not support SASL mechanism GSSAPI")
        conf["basic.auth.user.info"] = f"{name}:{password}"
    elif source == "URL":
        conf.pop("basic.auth.user.info", None)
    if source != "URL" and isinstance(conf.get("url"), str):
        conf["url"] = re.sub(r"//[^/,]*@", "//", conf["url"])


class CachedSchemaRegistryClient:
    """Registers and looks up Avro schemas. New code should use SchemaRegistryClient."""

    def __init__(
        self,
        url: Union[str, Dict[str, Any]],
        max_schemas_per_subject: int = 1000,
        ca_location: Optional[str] = None,
        cert_location: Optional[str] = None,
        key_location: Optional[str] = None,
    ) -> None:
        if isinstance(url, dict):
            conf = dict(url)
        else:
            warnings.warn(
                "give CachedSchemaRegistryClient a dict: {'url': ...}, with ssl.ca.location, "
                "ssl.certificate.location and ssl.key.location for the other arguments",
                DeprecationWarning,
                stacklevel=2,
            )
            conf = {
                "url": url,
                "ssl.ca.location": ca_location,
                "ssl.certificate.location": cert_location,
                "ssl.key.location": key_location,
            }
        if bool(conf.get("ssl.certificate.location")) != bool(conf.get("ssl.key.location")):
            raise ValueError(
                "Both schema.registry.ssl.certificate.location and "
                "schema.registry.ssl.key.location must be set"
            )
        _login(conf)
        self.auto_register_schemas: bool = conf.pop("auto.register.schemas", True)
        self._client = SchemaRegistryClient({"url": "", **conf})
        self.url = self._client._rest_client.base_urls[0]
        self.id_to_schema: Dict[int, Any] = {}

    def __enter__(self) -> "CachedSchemaRegistryClient":
        return self

    def __exit__(self, *args: Any) -> None:
        self.close()

    def close(self) -> None:
        self._client.close()

    def _known(self, schema_id: int, schema: Any) -> Any:
        return self.id_to_schema.setdefault(schema_id, schema)

    def register(self, subject: str, avro_schema: Any) -> int:
        """Registers a schema and returns its ID. An existing schema keeps its ID."""
        try:
            id = self._client.register_schema(subject, Schema(str(avro_schema)))
        except SchemaRegistryError as e:
            raise _told(e, "Unable to register schema") from e
        self._known(id, avro_schema)
        return id

    def check_registration(self, subject: str, avro_schema: Any) -> int:
        """Returns the ID of a schema. Raises ClientError if it is not registered."""
        try:
            found = self._client.lookup_schema(subject, Schema(str(avro_schema)))
        except SchemaRegistryError as e:
            raise _told(e, "Unable to check schema registration") from e
        id = found.schema_id or 0
        self._known(id, avro_schema)
        return id

    def delete_subject(self, subject: str) -> Any:
        try:
            return self._client.delete_subject(subject)
        except SchemaRegistryError as e:
            raise _told(e, "Unable to delete subject") from e

    def get_by_id(self, schema_id: int) -> Any:
        """Returns the schema with this ID, or None."""
        if schema_id not in self.id_to_schema:
            try:
                found = self._client.get_schema(schema_id)
            except SchemaRegistryError as e:
                return _missing(e)
            self._known(schema_id, loads(found.schema_str or ""))
        return self.id_to_schema[schema_id]

    def get_latest_schema(self, subject: str) -> Latest:
        """Returns (ID, schema, version), or three Nones if there is no schema."""
        return self.get_by_version(subject, "latest")

    def get_by_version(self, subject: str, version: Any) -> Latest:
        try:
            found = self._client.get_version(subject, version)
        except SchemaRegistryError as e:
            return _missing(e) or _NONE
        id = found.schema_id or 0
        known = self.id_to_schema.get(id) or loads(found.schema.schema_str or "")
        return id, self._known(id, known), found.version

    def get_version(self, subject: str, avro_schema: Any) -> Optional[int]:
        """Returns the schema's version in the subject, or None."""
        try:
            return self._client.lookup_schema(subject, Schema(str(avro_schema))).version
        except SchemaRegistryError as e:
            _missing(e)
            return None

    def test_compatibility(self, subject: str, avro_schema: Any, version: Any = "latest") -> bool:
        """Whether the schema is compatible with a version. False if the version does not exist."""
        try:
            return self._client.test_compatibility(subject, Schema(str(avro_schema)), version)
        except SchemaRegistryError as e:
            _missing(e)
            return False

    def update_compatibility(self, level: str, subject: Optional[str] = None) -> str:
        if level not in VALID_LEVELS:
            raise ClientError(f"Invalid level specified: {level}: expected one of {VALID_LEVELS}")
        try:
            return str(self._client.set_compatibility(subject, level)["compatibility"])
        except SchemaRegistryError as e:
            raise _told(e, f"Unable to update level: {level}") from e

    def get_compatibility(self, subject: Optional[str] = None) -> str:
        try:
            return self._client.get_compatibility(subject)
        except SchemaRegistryError as e:
            raise _told(e, "Unable to fetch compatibility level") from e


def _told(e: SchemaRegistryError, what: str) -> Exception:
    """A refusal under the old name. That nobody answers keeps its own."""
    if isinstance(e, ConnectionError):
        return e
    return ClientError(f"{what}: {e}", e.http_status_code)


def _missing(e: SchemaRegistryError) -> Any:
    """None where something is not there; anything else is no answer, and raised."""
    if e.http_status_code in (404, 422):
        return None
    raise _told(e, "the registry rejected the request") from e


def plain(schema: Any) -> Any:
    """Converts a schema of the `avro` library to its JSON form."""
    return json.loads(str(schema))
