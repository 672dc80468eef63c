"""What a registry keeps, as Python sees it, and its form in JSON.

Owns the classes and how they become JSON and back. Members that are None stay out of it."""

import dataclasses
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Callable, Dict, List, Optional, Self, Type

_Read = Callable[[Any], Any]


def _json_name(name: str) -> str:
    """`schema_type` is schemaType there."""
    first, *rest = name.split("_")
    return first + "".join(part.capitalize() for part in rest)


def _plain(value: Any) -> Any:
    if isinstance(value, (_Wire, _Mapping)):
        return value.to_dict()
    if isinstance(value, Enum):
        return value.value
    return [_plain(v) for v in value] if isinstance(value, (list, tuple)) else value


def _as(read: _Read, missing: Optional[Callable[[], Any]] = None) -> Dict[str, Any]:
    """A member that is read by `read`, and is `missing()` where a registry says nothing."""
    return {"read": read, "missing": missing}


def _each(read: _Read) -> _Read:
    return lambda values: [read(v) for v in values]


def _enum(kind: Type[Enum]) -> _Read:
    """A registry may be newer than we are: a value that we do not know stays a text."""

    def read(value: Any) -> Any:
        try:
            return kind(value)
        except ValueError:
            return value

    return read


class _Wire:
    """A class whose members are those of a JSON object."""

    def to_dict(self) -> Dict[str, Any]:
        """Returns the object as the registry's JSON."""
        out = {}
        for f in dataclasses.fields(self):  # type: ignore[arg-type]
            value = getattr(self, f.name)
            if value is not None:
                out[f.metadata.get("name") or _json_name(f.name)] = _plain(value)
        return out

    @classmethod
    def from_dict(cls, src_dict: Dict[str, Any]) -> Self:
        """Creates the object from the registry's JSON."""
        given = {}
        for f in dataclasses.fields(cls):  # type: ignore[arg-type]
            value = src_dict.get(f.metadata.get("name") or _json_name(f.name))
            read, missing = f.metadata.get("read"), f.metadata.get("missing")
            if value is None:
                value = missing() if missing else None
            elif read:
                value = read(value)
            given[f.name] = value
        return cls(**given)


class _Mapping:
    """A class that is one dict, whose keys are the program's own."""

    def to_dict(self) -> Dict[str, Any]:
        """Returns the object as the registry's JSON."""
        (only,) = dataclasses.fields(self)  # type: ignore[arg-type]
        return dict(getattr(self, only.name))

    @classmethod
    def from_dict(cls, src_dict: Dict[str, Any]) -> Any:
        """Creates the object from the registry's JSON."""
        return cls(dict(src_dict))  # type: ignore[call-arg]


class RuleKind(str, Enum):
    """Whether a rule checks a message or changes it."""

    CONDITION = "CONDITION"
    TRANSFORM = "TRANSFORM"

    def __str__(self) -> str:
        return str(self.value)


class RulePhase(str, Enum):
    """The phase of a rule: migration between versions, domain (messages) or encoding (bytes)."""

    MIGRATION = "MIGRATION"
    DOMAIN = "DOMAIN"
    ENCODING = "ENCODING"

    def __str__(self) -> str:
        return str(self.value)


class RuleMode(str, Enum):
    """When a rule is run."""

    UPGRADE = "UPGRADE"
    DOWNGRADE = "DOWNGRADE"
    UPDOWN = "UPDOWN"
    READ = "READ"
    WRITE = "WRITE"
    WRITEREAD = "WRITEREAD"

    def __str__(self) -> str:
        return str(self.value)


class ConfigCompatibilityLevel(str, Enum):
    """The compatibility that a new schema version must have with earlier ones."""

    BACKWARD = "BACKWARD"
    BACKWARD_TRANSITIVE = "BACKWARD_TRANSITIVE"
    FORWARD = "FORWARD"
    FORWARD_TRANSITIVE = "FORWARD_TRANSITIVE"
    FULL = "FULL"
    FULL_TRANSITIVE = "FULL_TRANSITIVE"
    NONE = "NONE"

    def __str__(self) -> str:
        return str(self.value)


@dataclass(unsafe_hash=True)
class RuleParams(_Mapping):
    """The parameters of a rule."""

    params: Dict[str, str] = field(default_factory=dict, hash=False)


@dataclass(frozen=True)
class Rule(_Wire):
    """A data contract rule. The registry stores it with a schema, and clients execute it."""

    name: Optional[str]
    doc: Optional[str]
    kind: Optional[RuleKind] = field(metadata=_as(_enum(RuleKind)))
    mode: Optional[RuleMode] = field(metadata=_as(_enum(RuleMode)))
    type: Optional[str]
    tags: Optional[List[str]] = field(hash=False)
    params: Optional[RuleParams] = field(metadata=_as(RuleParams.from_dict))
    expr: Optional[str]
    on_success: Optional[str]
    on_failure: Optional[str]
    disabled: Optional[bool]


@dataclass(unsafe_hash=True)
class RuleSet(_Wire):
    """The migration, domain and encoding rules of a schema."""

    migration_rules: Optional[List[Rule]] = field(
        metadata=_as(_each(Rule.from_dict), list), hash=False
    )
    domain_rules: Optional[List[Rule]] = field(
        metadata=_as(_each(Rule.from_dict), list), hash=False
    )
    encoding_rules: Optional[List[Rule]] = field(
        metadata=_as(_each(Rule.from_dict), list), hash=False, default=None
    )
    enable_at: Optional[str] = None


@dataclass(unsafe_hash=True)
class MetadataTags(_Mapping):
    """The tags of a schema's fields, by path."""

    tags: Dict[str, List[str]] = field(default_factory=dict, hash=False)


@dataclass(unsafe_hash=True)
class MetadataProperties(_Mapping):
    """The user-defined properties of a schema."""

    properties: Dict[str, str] = field(default_factory=dict, hash=False)


@dataclass(frozen=True)
class Metadata(_Wire):
    """User-defined tags and properties of a schema."""

    tags: Optional[MetadataTags] = field(metadata=_as(MetadataTags.from_dict))
    properties: Optional[MetadataProperties] = field(metadata=_as(MetadataProperties.from_dict))
    sensitive: Optional[List[str]] = field(metadata=_as(list, list), hash=False, default=None)


@dataclass(frozen=True)
class SchemaVersion(_Wire):
    subject: Optional[str]
    version: Optional[int]


@dataclass(frozen=True)
class SchemaReference(_Wire):
    """A named reference to another schema."""

    name: Optional[str]
    subject: Optional[str]
    version: Optional[int]


@dataclass(unsafe_hash=True)
class ServerConfig(_Wire):
    """How a registry, or one subject of it, treats new schemas."""

    compatibility: Optional[ConfigCompatibilityLevel] = field(
        metadata=_as(_enum(ConfigCompatibilityLevel)), default=None
    )
    compatibility_level: Optional[ConfigCompatibilityLevel] = field(
        metadata=_as(_enum(ConfigCompatibilityLevel)), default=None
    )
    compatibility_group: Optional[str] = None
    default_metadata: Optional[Metadata] = field(metadata=_as(Metadata.from_dict), default=None)
    override_metadata: Optional[Metadata] = field(metadata=_as(Metadata.from_dict), default=None)
    default_rule_set: Optional[RuleSet] = field(metadata=_as(RuleSet.from_dict), default=None)
    override_rule_set: Optional[RuleSet] = field(metadata=_as(RuleSet.from_dict), default=None)


@dataclass(frozen=True)
class Schema(_Wire):
    """A schema definition. `schema_type` is AVRO, JSON or PROTOBUF."""

    schema_str: Optional[str] = field(metadata={"name": "schema"})
    schema_type: Optional[str] = field(metadata=_as(str, lambda: 'AVRO'), default='AVRO')
    references: Optional[List[SchemaReference]] = field(
        metadata=_as(_each(SchemaReference.from_dict), list), default_factory=list, hash=False
    )
    metadata: Optional[Metadata] = field(metadata=_as(Metadata.from_dict), default=None)
    rule_set: Optional[RuleSet] = field(metadata=_as(RuleSet.from_dict), default=None)


@dataclass(frozen=True)
class RegisteredSchema(_Wire):
    """A schema with its ID, subject and version. `guid` is the same in every registry."""

    subject: Optional[str]
    version: Optional[int]
    schema_id: Optional[int]
    guid: Optional[str]
    schema: Schema

    def to_dict(self) -> Dict[str, Any]:
        place = {
            "id": self.schema_id,
            "guid": self.guid,
            "subject": self.subject,
            "version": self.version,
        }
        return {**self.schema.to_dict(), **{k: v for k, v in place.items() if v is not None}}

    @classmethod
    def from_dict(cls, src_dict: Dict[str, Any]) -> Self:
        get = src_dict.get
        schema = Schema.from_dict(src_dict)
        return cls(get("subject"), get("version"), get("id"), get("guid"), schema)


@dataclass(frozen=True)
class Association(_Wire):
    """Which subject holds the schema of a resource, such as a topic."""

    subject: Optional[str]
    guid: Optional[str]
    resource_name: Optional[str]
    resource_namespace: Optional[str]
    resource_id: Optional[str]
    resource_type: Optional[str]
    association_type: Optional[str]
    frozen: bool = field(metadata=_as(bool, bool), default=False)


@dataclass
class AssociationInfo(_Wire):
    """An association in an `AssociationResponse`."""

    subject: Optional[str] = None
    association_type: Optional[str] = None
    lifecycle: Optional[str] = None
    frozen: bool = field(metadata=_as(bool, bool), default=False)
    schema: Optional[Schema] = field(metadata=_as(Schema.from_dict), default=None)


@dataclass
class AssociationCreateOrUpdateInfo(_Wire):
    """A subject to associate with a resource."""

    subject: Optional[str] = None
    association_type: Optional[str] = None
    lifecycle: Optional[str] = None
    frozen: Optional[bool] = None
    schema: Optional[Schema] = field(metadata=_as(Schema.from_dict), default=None)
    normalize: Optional[bool] = None


@dataclass
class AssociationCreateOrUpdateRequest(_Wire):
    """A resource, such as a topic, and the subjects to associate with it."""

    resource_name: Optional[str] = None
    resource_namespace: Optional[str] = None
    resource_id: Optional[str] = None
    resource_type: Optional[str] = None
    associations: Optional[List[AssociationCreateOrUpdateInfo]] = field(
        metadata=_as(_each(AssociationCreateOrUpdateInfo.from_dict)), default=None
    )


@dataclass
class AssociationResponse(_Wire):
    """A resource and its associations."""

    resource_name: Optional[str] = None
    resource_namespace: Optional[str] = None
    resource_id: Optional[str] = None
    resource_type: Optional[str] = None
    associations: Optional[List[AssociationInfo]] = field(
        metadata=_as(_each(AssociationInfo.from_dict)), default=None
    )
