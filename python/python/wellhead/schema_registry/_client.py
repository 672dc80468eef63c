"""`SchemaRegistryClient` and its twin for asyncio: each call of a registry's interface.

Owns the paths, what is asked once only, and nothing of how a request travels (`_rest`). Each
method is written once; `_drive` makes the blocking one of it."""

from typing import Any, Dict, List, Literal, Optional, Self, Type, Union
from urllib.parse import quote

from ._cache import Recent, SchemaCache
from ._drive import blocking, settle
from ._mock import _AsyncMemory, _Memory
from ._model import (
    Association,
    AssociationCreateOrUpdateRequest,
    AssociationResponse,
    RegisteredSchema,
    Schema,
    SchemaVersion,
    ServerConfig,
)
from ._rest import _AsyncRestClient, _RestClient
from .error import SchemaRegistryError

Version = Union[int, Literal["latest"]]


def _of(name: Any) -> str:
    return quote(str(name), safe="")


def _page(offset: int, limit: int) -> Dict[str, Any]:
    return {"offset": offset, "limit": limit}


def _given(**query: Any) -> Dict[str, Any]:
    """The parameters that were given."""
    return {name: value for name, value in query.items() if value is not None}


def _body(schema: Schema) -> Dict[str, Any]:
    if isinstance(schema, str):
        raise TypeError("expected a Schema, not a string: use Schema(text, 'AVRO')")
    return schema.to_dict()


class _Client:
    """What both twins hold."""

    _rest: Type[_AsyncRestClient]

    def __init__(self, conf: Dict[str, Any]) -> None:
        self._conf = conf
        self._rest_client = self._rest(conf)
        capacity, ttl = self._rest_client.cache_capacity, self._rest_client.cache_latest_ttl_sec
        self._cache = SchemaCache()
        self._latest: Recent[RegisteredSchema] = Recent(capacity, ttl)
        self._latest_with: Recent[RegisteredSchema] = Recent(capacity, ttl)

    def config(self) -> Dict[str, Any]:
        """The properties that the client was made with."""
        return self._conf

    def _changed(self, subject: str) -> None:
        """What was the latest version may no longer be it."""
        self._latest.drop_subject(subject)
        self._latest_with.drop_subject(subject)


class AsyncSchemaRegistryClient(_Client):
    """A schema registry client for asyncio.

    `url` is the registry's address, or a comma-separated list for failover. See
    docs/guides/schemas.md for the other properties. A rejected request raises SchemaRegistryError.
    """

    _rest = _AsyncRestClient

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *args: Any) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the client's connections."""
        self._rest_client.session.close()

    async def register_schema(
        self, subject_name: str, schema: Schema, normalize_schemas: bool = False
    ) -> int:
        """Registers a schema and returns its ID. An existing schema keeps its ID."""
        registered: RegisteredSchema = await settle(
            self.register_schema_full_response(subject_name, schema, normalize_schemas)
        )
        return registered.schema_id  # type: ignore[return-value]

    async def register_schema_full_response(
        self, subject_name: str, schema: Schema, normalize_schemas: bool = False
    ) -> RegisteredSchema:
        """Like register_schema, but returns the full response. Its `version` may be None."""
        id = self._cache.id_of(subject_name, schema)
        known = None if id is None else self._cache.by_id(subject_name, id)
        if known is not None:
            return RegisteredSchema(subject_name, None, id, known[0], known[1])
        path, query = f"subjects/{_of(subject_name)}/versions", {"normalize": normalize_schemas}
        try:
            answer = await settle(self._rest_client.post(path, _body(schema), query))
        except SchemaRegistryError as e:
            if e.http_status_code == 409 and e.hint is None:
                e.hint = await self._why(subject_name, schema, normalize_schemas)
            raise
        said = RegisteredSchema.from_dict(answer)
        kept = said.schema if said.schema.schema_str is not None else schema
        self._cache.set_schema(subject_name, said.schema_id, said.guid, schema)
        self._changed(subject_name)
        subject = said.subject or subject_name
        return RegisteredSchema(subject, said.version, said.schema_id, said.guid, kept)

    async def _why(self, subject: str, schema: Schema, normalize: bool) -> Optional[str]:
        """Which member of a schema does not fit: not every registry says it when it refuses."""
        query = {"normalize": normalize, "verbose": True}
        path = f"compatibility/subjects/{_of(subject)}/versions/latest"
        try:
            answer = await settle(self._rest_client.post(path, _body(schema), query))
            return "; ".join(str(m) for m in answer["messages"]) or None
        except (SchemaRegistryError, LookupError, TypeError):
            return None  # the refusal itself is what counts

    async def get_schema(
        self,
        schema_id: int,
        subject_name: Optional[str] = None,
        fmt: Optional[str] = None,
        reference_format: Optional[str] = None,
    ) -> Schema:
        """Returns the schema with this ID."""
        known = self._cache.by_id(subject_name, schema_id, fmt)
        if known is not None:
            return known[1]
        query = _given(subject=subject_name, format=fmt, reference_format=reference_format)
        said = RegisteredSchema.from_dict(
            await settle(self._rest_client.get(f"schemas/ids/{schema_id}", query))
        )
        self._cache.set_schema(subject_name, schema_id, said.guid, said.schema, fmt)
        if subject_name is not None and said.subject is not None:
            self._cache.set_registered_schema(said.schema, said, fmt)
        return said.schema

    async def get_schema_by_guid(self, guid: str, fmt: Optional[str] = None) -> Schema:
        """Returns the schema with this GUID."""
        known = self._cache.by_guid(guid, fmt)
        if known is not None:
            return known
        said = RegisteredSchema.from_dict(
            await settle(self._rest_client.get(f"schemas/guids/{_of(guid)}", _given(format=fmt)))
        )
        self._cache.set_schema(None, said.schema_id, guid, said.schema, fmt)
        return said.schema

    async def get_schema_types(self) -> List[str]:
        """Returns the schema types that the registry supports."""
        types: List[str] = await settle(self._rest_client.get("schemas/types"))
        return types

    async def get_subjects_by_schema_id(
        self,
        schema_id: int,
        subject_name: Optional[str] = None,
        deleted: bool = False,
        offset: int = 0,
        limit: int = -1,
    ) -> List[str]:
        """Returns the subjects that use this schema ID."""
        query = {**_page(offset, limit), **_given(subject=subject_name, deleted=deleted or None)}
        subjects: List[str] = await settle(
            self._rest_client.get(f"schemas/ids/{schema_id}/subjects", query)
        )
        return subjects

    async def get_schema_versions(
        self,
        schema_id: int,
        subject_name: Optional[str] = None,
        deleted: bool = False,
        offset: int = 0,
        limit: int = -1,
    ) -> List[SchemaVersion]:
        """Returns the subjects and versions that use this schema ID."""
        query = {**_page(offset, limit), **_given(subject=subject_name, deleted=deleted or None)}
        found = await settle(self._rest_client.get(f"schemas/ids/{schema_id}/versions", query))
        return [SchemaVersion.from_dict(v) for v in found]

    async def lookup_schema(
        self,
        subject_name: str,
        schema: Schema,
        normalize_schemas: bool = False,
        fmt: Optional[str] = None,
        deleted: bool = False,
    ) -> RegisteredSchema:
        """Looks up a schema in a subject. Raises SchemaRegistryError if it is not registered."""
        known = self._cache.registered(subject_name, "schema", schema)
        if known is not None:
            return known
        query = _given(normalize=normalize_schemas, deleted=deleted, format=fmt)
        said = RegisteredSchema.from_dict(
            await settle(
                self._rest_client.post(f"subjects/{_of(subject_name)}", _body(schema), query)
            )
        )
        subject = said.subject or subject_name
        found = RegisteredSchema(subject, said.version, said.schema_id, said.guid, schema)
        self._cache.set_registered_schema(schema, found)
        return found

    async def get_subjects(
        self,
        subject_prefix: Optional[str] = None,
        deleted: bool = False,
        deleted_only: bool = False,
        offset: int = 0,
        limit: int = -1,
    ) -> List[str]:
        """The names of all subjects, or of those that begin with `subject_prefix`."""
        query = {"deleted": deleted, "deleted_only": deleted_only, **_page(offset, limit)}
        query.update(_given(subjectPrefix=subject_prefix))
        subjects: List[str] = await settle(self._rest_client.get("subjects", query))
        return subjects

    async def delete_subject(self, subject_name: str, permanent: bool = False) -> List[int]:
        """Deletes all versions and returns them. `permanent` requires an earlier soft delete."""
        path, query = f"subjects/{_of(subject_name)}", _given(permanent=permanent or None)
        versions: List[int] = await settle(self._rest_client.delete(path, query))
        self._cache.drop(subject_name)
        self._changed(subject_name)
        return versions

    async def get_latest_version(
        self, subject_name: str, fmt: Optional[str] = None
    ) -> RegisteredSchema:
        """Returns the latest version. The result is cached: see `cache.latest.ttl.sec`."""
        key = (subject_name, fmt)
        known = self._latest.get(key)
        if known is not None:
            return known
        path = f"subjects/{_of(subject_name)}/versions/latest"
        found = RegisteredSchema.from_dict(
            await settle(self._rest_client.get(path, _given(format=fmt)))
        )
        self._latest.put(key, found)
        return found

    async def get_latest_with_metadata(
        self,
        subject_name: str,
        metadata: Dict[str, str],
        deleted: bool = False,
        fmt: Optional[str] = None,
    ) -> RegisteredSchema:
        """The newest version that has these properties in its metadata."""
        key = (subject_name, frozenset(metadata.items()), deleted, fmt)
        known = self._latest_with.get(key)
        if known is not None:
            return known
        query = _given(deleted=deleted, format=fmt)
        query.update(key=list(metadata), value=list(metadata.values()))
        path = f"subjects/{_of(subject_name)}/metadata"
        found = RegisteredSchema.from_dict(await settle(self._rest_client.get(path, query)))
        self._latest_with.put(key, found)
        return found

    async def get_version(
        self,
        subject_name: str,
        version: Version = "latest",
        deleted: bool = False,
        fmt: Optional[str] = None,
    ) -> RegisteredSchema:
        """One version of a subject."""
        known = self._cache.registered(subject_name, "version", version, fmt)
        if known is not None:
            return known
        path = f"subjects/{_of(subject_name)}/versions/{version}"
        found = RegisteredSchema.from_dict(
            await settle(self._rest_client.get(path, _given(deleted=deleted, format=fmt)))
        )
        self._cache.set_registered_schema(found.schema, found, fmt)
        return found

    async def get_referenced_by(
        self, subject_name: str, version: Version = "latest", offset: int = 0, limit: int = -1
    ) -> List[int]:
        """The ids of the schemas that use this one."""
        path = f"subjects/{_of(subject_name)}/versions/{version}/referencedby"
        ids: List[int] = await settle(self._rest_client.get(path, _page(offset, limit)))
        return ids

    async def get_versions(
        self,
        subject_name: str,
        deleted: bool = False,
        deleted_only: bool = False,
        offset: int = 0,
        limit: int = -1,
    ) -> List[int]:
        """The numbers of a subject's versions."""
        query = {"deleted": deleted, "deleted_only": deleted_only, **_page(offset, limit)}
        versions: List[int] = await settle(
            self._rest_client.get(f"subjects/{_of(subject_name)}/versions", query)
        )
        return versions

    async def delete_version(
        self, subject_name: str, version: int, permanent: bool = False
    ) -> int:
        """Deletes one version and returns it. `permanent` requires an earlier soft delete."""
        path = f"subjects/{_of(subject_name)}/versions/{version}"
        deleted: int = await settle(
            self._rest_client.delete(path, _given(permanent=permanent or None))
        )
        self._cache.drop(subject_name, version)
        self._changed(subject_name)
        return deleted

    async def set_compatibility(
        self, subject_name: Optional[str] = None, level: Optional[str] = None
    ) -> Any:
        """Sets the compatibility level of a subject, or the global default."""
        if level is None:
            raise ValueError("level must be set")
        body = {"compatibility": str(level).upper()}
        return await settle(self._rest_client.put(_config(subject_name), body))

    async def get_compatibility(self, subject_name: Optional[str] = None) -> str:
        """Returns the compatibility level of a subject, or the global default."""
        said = await settle(self._rest_client.get(_config(subject_name)))
        return str(said["compatibilityLevel"])

    async def test_compatibility(
        self,
        subject_name: str,
        schema: Schema,
        version: Union[int, str] = "latest",
        normalize: bool = False,
        verbose: bool = False,
    ) -> bool:
        """Whether a schema is compatible with one version."""
        query = {"normalize": normalize, "verbose": verbose}
        path = f"compatibility/subjects/{_of(subject_name)}/versions/{version}"
        said = await settle(self._rest_client.post(path, _body(schema), query))
        return bool(said["is_compatible"])

    async def test_compatibility_all_versions(
        self, subject_name: str, schema: Schema, normalize: bool = False, verbose: bool = False
    ) -> bool:
        """Whether a schema is compatible with all versions that the subject's level covers."""
        query = {"normalize": normalize, "verbose": verbose}
        path = f"compatibility/subjects/{_of(subject_name)}/versions"
        said = await settle(self._rest_client.post(path, _body(schema), query))
        return bool(said["is_compatible"])

    async def set_config(
        self, subject_name: Optional[str] = None, config: Optional[ServerConfig] = None
    ) -> Any:
        """Sets the configuration of a subject, or the global configuration."""
        if config is None:
            raise ValueError("config must be set")
        return await settle(self._rest_client.put(_config(subject_name), config.to_dict()))

    async def delete_config(self, subject_name: Optional[str] = None) -> ServerConfig:
        """Resets a subject to the global configuration, or the global one to its defaults."""
        return ServerConfig.from_dict(
            await settle(self._rest_client.delete(_config(subject_name))) or {}
        )

    async def get_config(self, subject_name: Optional[str] = None) -> ServerConfig:
        """Returns the configuration of a subject, or the global configuration."""
        return ServerConfig.from_dict(await settle(self._rest_client.get(_config(subject_name))))

    async def get_mode(self, subject_name: str) -> str:
        """READWRITE, READONLY or IMPORT, as it was set for a subject."""
        said = await settle(self._rest_client.get(f"mode/{_of(subject_name)}"))
        return str(said["mode"])

    async def update_mode(self, subject_name: str, mode: str, force: bool = False) -> str:
        """Sets a subject's mode. `force` allows IMPORT even if schemas exist."""
        path, query = f"mode/{_of(subject_name)}", {"force": force}
        said = await settle(self._rest_client.put(path, {"mode": mode}, query))
        return str(said["mode"])

    async def delete_mode(self, subject_name: str) -> str:
        """Resets a subject to the global mode, and returns its previous mode."""
        said = await settle(self._rest_client.delete(f"mode/{_of(subject_name)}"))
        return str(said["mode"])

    async def get_global_mode(self) -> str:
        """Returns the default mode of subjects."""
        return str((await settle(self._rest_client.get("mode")))["mode"])

    async def update_global_mode(self, mode: str, force: bool = False) -> str:
        """Sets the default mode of subjects."""
        said = await settle(self._rest_client.put("mode", {"mode": mode}, {"force": force}))
        return str(said["mode"])

    async def get_contexts(self, offset: int = 0, limit: int = -1) -> List[str]:
        """Returns the registry's contexts, which are separate namespaces of subjects and IDs."""
        contexts: List[str] = await settle(self._rest_client.get("contexts", _page(offset, limit)))
        return contexts

    async def clear_latest_caches(self) -> None:
        """Clears the caches of latest versions."""
        self._latest.clear()
        self._latest_with.clear()

    async def clear_caches(self) -> None:
        """Clears all caches."""
        self._latest.clear()
        self._latest_with.clear()
        self._cache.clear()

    async def get_associations_by_resource_name(
        self,
        resource_name: str,
        resource_namespace: str,
        resource_type: Optional[str] = None,
        association_types: Optional[List[str]] = None,
        offset: int = 0,
        limit: int = -1,
    ) -> List[Association]:
        """The subjects that are bound to a resource, such as a topic. "-" is any namespace."""
        query = _given(resourceType=resource_type, associationType=association_types)
        query.update(_given(offset=offset or None, limit=limit if limit > 0 else None))
        path = f"associations/resources/{_of(resource_namespace)}/{_of(resource_name)}"
        found = await settle(self._rest_client.get(path, query))
        return [Association.from_dict(a) for a in found]

    async def create_association(
        self, request: AssociationCreateOrUpdateRequest
    ) -> AssociationResponse:
        """Binds subjects to a resource."""
        said = await settle(self._rest_client.post("associations", request.to_dict()))
        return AssociationResponse.from_dict(said)

    async def delete_associations(
        self,
        resource_id: str,
        resource_type: Optional[str] = None,
        association_types: Optional[List[str]] = None,
        cascade_lifecycle: bool = False,
    ) -> None:
        """Unbinds subjects from a resource."""
        query = _given(resourceType=resource_type, associationType=association_types)
        query["cascadeLifecycle"] = cascade_lifecycle
        await settle(
            self._rest_client.delete(f"associations/resources/{_of(resource_id)}", query)
        )

    @staticmethod
    def new_client(conf: Dict[str, Any]) -> "AsyncSchemaRegistryClient":
        """Creates a client. The URL `mock://` selects an in-memory registry."""
        if str(conf.get("url")).startswith("mock:"):
            return AsyncMockSchemaRegistryClient(conf)
        return AsyncSchemaRegistryClient(conf)


def _config(subject: Optional[str]) -> str:
    return "config" if subject is None else f"config/{_of(subject)}"


_Async = AsyncSchemaRegistryClient


class SchemaRegistryClient(_Client):
    """A thread-safe schema registry client.

    `url` is the registry's address, or a comma-separated list for failover. See
    docs/guides/schemas.md for the other properties. A rejected request raises SchemaRegistryError.
    """

    _rest = _RestClient

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *args: Any) -> None:
        self.close()

    def close(self) -> None:
        """Closes the client's connections."""
        self._rest_client.session.close()

    _why = _Async._why
    register_schema = blocking(_Async.register_schema)
    register_schema_full_response = blocking(_Async.register_schema_full_response)
    get_schema = blocking(_Async.get_schema)
    get_schema_by_guid = blocking(_Async.get_schema_by_guid)
    get_schema_types = blocking(_Async.get_schema_types)
    get_subjects_by_schema_id = blocking(_Async.get_subjects_by_schema_id)
    get_schema_versions = blocking(_Async.get_schema_versions)
    lookup_schema = blocking(_Async.lookup_schema)
    get_subjects = blocking(_Async.get_subjects)
    delete_subject = blocking(_Async.delete_subject)
    get_latest_version = blocking(_Async.get_latest_version)
    get_latest_with_metadata = blocking(_Async.get_latest_with_metadata)
    get_version = blocking(_Async.get_version)
    get_referenced_by = blocking(_Async.get_referenced_by)
    get_versions = blocking(_Async.get_versions)
    delete_version = blocking(_Async.delete_version)
    set_compatibility = blocking(_Async.set_compatibility)
    get_compatibility = blocking(_Async.get_compatibility)
    test_compatibility = blocking(_Async.test_compatibility)
    test_compatibility_all_versions = blocking(_Async.test_compatibility_all_versions)
    set_config = blocking(_Async.set_config)
    delete_config = blocking(_Async.delete_config)
    get_config = blocking(_Async.get_config)
    get_mode = blocking(_Async.get_mode)
    update_mode = blocking(_Async.update_mode)
    delete_mode = blocking(_Async.delete_mode)
    get_global_mode = blocking(_Async.get_global_mode)
    update_global_mode = blocking(_Async.update_global_mode)
    get_contexts = blocking(_Async.get_contexts)
    clear_latest_caches = blocking(_Async.clear_latest_caches)
    clear_caches = blocking(_Async.clear_caches)
    get_associations_by_resource_name = blocking(_Async.get_associations_by_resource_name)
    create_association = blocking(_Async.create_association)
    delete_associations = blocking(_Async.delete_associations)

    @staticmethod
    def new_client(conf: Dict[str, Any]) -> "SchemaRegistryClient":
        """Creates a client. The URL `mock://` selects an in-memory registry."""
        if str(conf.get("url")).startswith("mock:"):
            return MockSchemaRegistryClient(conf)
        return SchemaRegistryClient(conf)


class AsyncMockSchemaRegistryClient(AsyncSchemaRegistryClient):
    """A client with its own in-memory registry, for tests."""

    _rest = _AsyncMemory


class MockSchemaRegistryClient(SchemaRegistryClient):
    """A client with its own in-memory registry, for tests."""

    _rest = _Memory
