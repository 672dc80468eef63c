"""`mock://`: a registry in the memory of a client, for a program's own tests.

Owns the answers, by method and path, as a real one gives them. It checks no compatibility, and
says so when it is asked."""

import re
import threading
import uuid
from typing import Any, Callable, Dict, List, Optional, Tuple
from urllib.parse import unquote

from ._drive import blocking
from .._fork import PerProcess
from ._model import Schema
from ._rest import _AsyncRestClient, _RestClient
from .error import SchemaRegistryError

Body = Dict[str, Any]
Answer = Callable[..., Any]

#: Where the namespace of a resource does not matter.
ANY_NAMESPACE = "-"


def _no(status: int, code: int, message: str) -> SchemaRegistryError:
    return SchemaRegistryError(status, code, message)


def _page(found: List[Any], query: Body) -> List[Any]:
    offset, limit = int(query.get("offset", 0)), int(query.get("limit", -1))
    return found[offset:] if limit < 0 else found[offset : offset + limit]


def _equal(a: Body, b: Body) -> bool:
    """Whether both are the same schema: what is left out is as good as what is empty."""
    return Schema.from_dict(a) == Schema.from_dict(b)


class Registry:
    """A registry without a network: `answer` is one request. Refusals are raised."""

    def __init__(self) -> None:
        self._lock = PerProcess(threading.Lock)
        self._schemas: List[Body] = []  # the one with the id n is at n - 1
        self._versions: Dict[str, List[Body]] = {}
        self._configs: Dict[str, Body] = {"": {"compatibilityLevel": "BACKWARD"}}
        self._modes: Dict[str, str] = {"": "READWRITE"}
        self._associations: List[Body] = []
        one, all = r"/([^/]+)", r"(?:/([^/]+))?"
        self._paths: List[Tuple[str, str, Answer]] = [
            ("GET", "schemas/types", lambda q, b: ["AVRO", "JSON", "PROTOBUF"]),
            ("GET", f"schemas/ids{one}", self._by_id),
            ("GET", f"schemas/guids{one}", self._by_guid),
            ("GET", f"schemas/ids{one}/subjects", self._subjects_of),
            ("GET", f"schemas/ids{one}/versions", self._places_of),
            ("GET", "contexts", lambda q, b: ["."]),
            ("GET", "subjects", self._subjects),
            ("POST", f"subjects{one}", self._lookup),
            ("DELETE", f"subjects{one}", self._delete_subject),
            ("GET", f"subjects{one}/metadata", self._with_metadata),
            ("GET", f"subjects{one}/versions", self._numbers),
            ("POST", f"subjects{one}/versions", self._register),
            ("GET", f"subjects{one}/versions{one}", self._version),
            ("DELETE", f"subjects{one}/versions{one}", self._delete_version),
            ("GET", f"subjects{one}/versions{one}/referencedby", self._referenced_by),
            ("GET", f"config{all}", self._get_config),
            ("PUT", f"config{all}", self._set_config),
            ("DELETE", f"config{all}", self._delete_config),
            ("GET", f"mode{all}", lambda q, b, s=None: {"mode": self._modes[s or ""]}),
            ("PUT", f"mode{all}", self._set_mode),
            ("DELETE", f"mode{one}", lambda q, b, s: {"mode": self._modes.pop(s)}),
            ("GET", f"associations/resources{one}{one}", self._find_associations),
            ("POST", "associations", self._associate),
            ("DELETE", f"associations/resources{one}", self._dissociate),
        ]

    def answer(self, method: str, path: str, query: Body, body: Optional[Body]) -> Any:
        """What a registry answers; SchemaRegistryError where it refuses."""
        for known, pattern, answer in self._paths:
            match = re.fullmatch(pattern, path.strip("/")) if known == method else None
            if match:
                parts = [None if p is None else unquote(p) for p in match.groups()]
                with self._lock.own():
                    try:
                        return answer(query, body, *parts)
                    except KeyError as e:
                        raise _no(404, 40401, f"Subject '{e.args[0]}' not found.") from None
        raise _no(501, 50101, f"the mock registry does not support {method} {path}")

    def _live(self, subject: str, deleted: Any = False) -> List[Body]:
        found = self._versions.get(subject, [])
        found = [v for v in found if deleted or not v["deleted"]]
        if not found:
            raise KeyError(subject)
        return found

    def _shown(self, version: Body) -> Body:
        known = self._schemas[version["id"] - 1]
        return {**known, "subject": version["subject"], "version": version["version"]}

    def _by_id(self, query: Body, body: Body, id: str) -> Body:
        if not 1 <= int(id) <= len(self._schemas):
            raise _no(404, 40403, f"Schema {id} not found.")
        return self._schemas[int(id) - 1]

    def _by_guid(self, query: Body, body: Body, guid: str) -> Body:
        for schema in self._schemas:
            if schema["guid"] == guid:
                return schema
        raise _no(404, 40403, f"Schema {guid} not found.")

    def _places_of(self, query: Body, body: Body, id: str) -> List[Body]:
        every = [v for versions in self._versions.values() for v in versions]
        found = [v for v in every if v["id"] == int(id) and not v["deleted"]]
        return _page([{k: v[k] for k in ("subject", "version")} for v in found], query)

    def _subjects_of(self, query: Body, body: Body, id: str) -> List[str]:
        return list(dict.fromkeys(v["subject"] for v in self._places_of(query, body, id)))

    def _subjects(self, query: Body, body: Body) -> List[str]:
        prefix, deleted = query.get("subjectPrefix", ""), query.get("deleted")
        found = [
            name
            for name, versions in self._versions.items()
            if name.startswith(prefix) and any(deleted or not v["deleted"] for v in versions)
        ]
        return _page(sorted(found), query)

    def _same(self, subject: str, body: Body, deleted: Any) -> Optional[Body]:
        for version in self._versions.get(subject, []):
            known = self._schemas[version["id"] - 1]
            if (deleted or not version["deleted"]) and _equal(body, known):
                return version
        return None

    def _lookup(self, query: Body, body: Body, subject: str) -> Body:
        self._live(subject, query.get("deleted"))
        found = self._same(subject, body, query.get("deleted"))
        if found is None:
            raise _no(404, 40403, "Schema not found")
        return self._shown(found)

    def _register(self, query: Body, body: Body, subject: str) -> Body:
        found = self._same(subject, body, deleted=False)
        if found is None:
            known = [s for s in self._schemas if _equal(body, s)]
            if not known:
                known = [{**body, "id": len(self._schemas) + 1, "guid": str(uuid.uuid4())}]
                self._schemas += known
            versions = self._versions.setdefault(subject, [])
            number = versions[-1]["version"] + 1 if versions else 1
            found = {"subject": subject, "version": number, "id": known[0]["id"], "deleted": False}
            versions.append(found)
        return self._shown(found)

    def _version(self, query: Body, body: Body, subject: str, version: str) -> Body:
        found = self._live(subject, query.get("deleted"))
        if version in ("latest", "-1"):
            return self._shown(found[-1])
        for v in found:
            if str(v["version"]) == version:
                return self._shown(v)
        raise _no(404, 40402, f"Version {version} not found.")

    def _with_metadata(self, query: Body, body: Body, subject: str) -> Body:
        wanted = dict(zip(query.get("key", []), query.get("value", [])))
        for v in reversed(self._live(subject, query.get("deleted"))):
            shown = self._shown(v)
            has = (shown.get("metadata") or {}).get("properties") or {}
            if wanted.items() <= has.items():
                return shown
        raise _no(404, 40402, f"No version of {subject} has {wanted} in its metadata.")

    def _numbers(self, query: Body, body: Body, subject: str) -> List[int]:
        return _page([v["version"] for v in self._live(subject, query.get("deleted"))], query)

    def _delete_subject(self, query: Body, body: Body, subject: str) -> List[int]:
        found = self._live(subject, query.get("permanent"))
        for v in found:
            v["deleted"] = True
        if query.get("permanent"):
            del self._versions[subject]
        return [v["version"] for v in found]

    def _delete_version(self, query: Body, body: Body, subject: str, version: str) -> int:
        number: int = self._version({"deleted": query.get("permanent")}, body, subject, version)[
            "version"
        ]
        versions = self._versions[subject]
        for v in [v for v in versions if v["version"] == number]:
            v["deleted"] = True
            if query.get("permanent"):
                versions.remove(v)
        return number

    def _referenced_by(self, query: Body, body: Body, subject: str, version: str) -> List[int]:
        number = self._version(query, body, subject, version)["version"]
        place = {"subject": subject, "version": number}
        return [
            s["id"]
            for s in self._schemas
            if any(place.items() <= r.items() for r in s.get("references") or [])
        ]

    def _get_config(self, query: Body, body: Body, subject: Optional[str] = None) -> Body:
        return self._configs[subject or ""]

    def _set_config(self, query: Body, body: Body, subject: Optional[str] = None) -> Body:
        level = body.get("compatibility") or body.get("compatibilityLevel")
        self._configs[subject or ""] = {**body, "compatibilityLevel": level}
        return body

    def _delete_config(self, query: Body, body: Body, subject: Optional[str] = None) -> Body:
        had = self._configs.pop(subject or "")
        self._configs.setdefault("", {"compatibilityLevel": "BACKWARD"})
        return had

    def _set_mode(self, query: Body, body: Body, subject: Optional[str] = None) -> Body:
        self._modes[subject or ""] = body["mode"]
        return body

    def _find_associations(
        self, query: Body, body: Body, namespace: str, name: str
    ) -> List[Body]:
        types, kind = query.get("associationType"), query.get("resourceType")
        return [
            a
            for a in self._associations
            if a.get("resourceName") == name
            and namespace in (ANY_NAMESPACE, a.get("resourceNamespace"))
            and (kind is None or a.get("resourceType") == kind)
            and (types is None or a.get("associationType") in types)
        ]

    def _associate(self, query: Body, body: Body) -> Body:
        resource = {k: v for k, v in body.items() if k != "associations"}
        self._associations += [{**a, **resource} for a in body.get("associations") or []]
        return body

    def _dissociate(self, query: Body, body: Body, id: str) -> None:
        types, kind = query.get("associationType"), query.get("resourceType")
        self._associations = [
            a
            for a in self._associations
            if a.get("resourceId") != id
            or (kind is not None and a.get("resourceType") != kind)
            or (types is not None and a.get("associationType") not in types)
        ]


class _AsyncMemory(_AsyncRestClient):
    """Requests that end in memory."""

    def __init__(self, conf: Dict[str, Any]) -> None:
        super().__init__(conf)
        self.registry = Registry()

    async def send_request(
        self, url: str, method: str, body: Any = None, query: Optional[Body] = None
    ) -> Any:
        return self.registry.answer(method, url, query or {}, body)


class _Memory(_AsyncMemory, _RestClient):
    _is_async = False
    send_request: Any = blocking(_AsyncMemory.send_request)
