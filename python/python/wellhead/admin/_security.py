"""Who may do what (ACLs), users' SCRAM credentials, and elections of leaders.

A broker without an authorizer, as Wellhead's own, has no ACLs: their calls end with
SECURITY_DISABLED.
"""

import hashlib
import os
from concurrent.futures import Future
from typing import Any, Callable, Dict, List, Optional, Tuple, Union

from .._model import ElectionType
from .._wellhead import KafkaError, KafkaException, TopicPartition
from ._calls import _Calls, Options, expect, partition
from ._types import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialAlteration,
    UserScramCredentialDeletion,
    UserScramCredentialsDescription,
    UserScramCredentialUpsertion,
)

#: Bytes of a salt that is drawn here.
SALT_BYTES = 64
_HASHES = {ScramMechanism.SCRAM_SHA_256: "sha256", ScramMechanism.SCRAM_SHA_512: "sha512"}


class _Security(_Calls):
    """These calls of `AdminClient`."""

    def create_acls(
        self, acls: List[AclBinding], **kwargs: Any
    ) -> Dict[AclBinding, "Future[None]"]:
        """Creates ACLs. Each future resolves to None.

            acl = AclBinding("topic", "orders", "literal", "User:ann", "*", "read", "allow")
            admin.create_acls([acl])
        """
        o = Options(self, kwargs)
        wanted = _once(expect(acls, AclBinding))
        plain = [a._key() for a in wanted]
        return self._many(
            wanted,
            lambda: (
                (a, e, None) for a, e in zip(wanted, self._admin.create_acls(plain, o.timeout))
            ),
        )

    def describe_acls(
        self, acl_binding_filter: AclBindingFilter, **kwargs: Any
    ) -> "Future[List[AclBinding]]":
        """Lists the ACLs that match the filter. None and ANY match everything."""
        o = Options(self, kwargs)
        if not isinstance(acl_binding_filter, AclBindingFilter):
            raise TypeError(
                f"Expected an AclBindingFilter, got '{type(acl_binding_filter).__name__}'"
            )
        plain = acl_binding_filter._key()
        return self._one(lambda: [_binding(a) for a in self._admin.describe_acls(plain, o.timeout)])

    def delete_acls(
        self, acl_binding_filters: List[AclBindingFilter], **kwargs: Any
    ) -> Dict[AclBindingFilter, "Future[List[AclBinding]]"]:
        """Deletes the matching ACLs. Each filter's future resolves to the deleted bindings."""
        o = Options(self, kwargs)
        wanted = _once(expect(acl_binding_filters, AclBindingFilter))
        plain = [a._key() for a in wanted]
        call: Callable[[], Any] = lambda: (
            (a, e, gone) for a, (e, gone) in zip(wanted, self._admin.delete_acls(plain, o.timeout))
        )
        return self._many(wanted, call, lambda _key, gone: [_binding(a) for a in gone])

    def describe_user_scram_credentials(
        self, users: Optional[List[str]] = None, **kwargs: Any
    ) -> Union[
        "Future[Dict[str, UserScramCredentialsDescription]]",
        Dict[str, "Future[UserScramCredentialsDescription]"],
    ]:
        """Describes SCRAM credentials.

        Returns a future per user or, without `users`, one future for all users with credentials.
        """
        o = Options(self, kwargs)
        if users is None:
            # What could not be told of a single user stands in its place.
            return self._one(
                lambda: {
                    u: _description(u, c) if e is None else e
                    for u, e, c in self._admin.describe_scram(None, o.timeout)
                }
            )
        if not isinstance(users, list):
            raise TypeError(f"Expected users to be a list, got '{type(users).__name__}'")
        for u in users:
            _user(u)
        return (
            self._many(users, lambda: self._admin.describe_scram(users, o.timeout), _description)
            if users
            else {}
        )

    def alter_user_scram_credentials(
        self, alterations: List[UserScramCredentialAlteration], **kwargs: Any
    ) -> Dict[str, "Future[None]"]:
        """Sets and deletes SCRAM credentials, atomically per user.

        Passwords are not sent to the broker, only their PBKDF2 hashes.
        """
        o = Options(self, kwargs)
        wanted = expect(alterations, UserScramCredentialAlteration)
        for a in wanted:
            _user(a.user)
            a._check()
        return self._many(
            [a.user for a in wanted],
            lambda: self._admin.alter_scram([_change(a) for a in wanted], o.timeout),
            lambda _user, _done: None,
        )

    def elect_leaders(
        self,
        election_type: ElectionType,
        partitions: Optional[List[TopicPartition]] = None,
        **kwargs: Any,
    ) -> "Future[Dict[TopicPartition, Optional[KafkaError]]]":
        """Triggers leader elections for these partitions, or for all.

        The future resolves to None or an error per partition. Without `partitions`, it covers only
        those that needed an election.
        """
        o = Options(self, kwargs)
        if not isinstance(election_type, ElectionType):
            raise TypeError(f"Expected an ElectionType, got '{type(election_type).__name__}'")
        if partitions is not None and not isinstance(partitions, list):
            raise TypeError(
                f"Expected 'partitions' to be a list, got '{type(partitions).__name__}'"
            )
        for t in expect(partitions, TopicPartition, "'partitions'") if partitions else ():
            partition(t)
        if partitions is not None and not partitions:
            return self._one(dict)
        unclean = election_type is ElectionType.UNCLEAN
        return self._one(
            lambda: {t: t.error for t in self._admin.elect_leaders(unclean, partitions, o.timeout)}
        )


def _once(wanted: List[Any]) -> List[Any]:
    if len(set(wanted)) < len(wanted):
        raise ValueError(f"the same {type(wanted[0]).__name__} is listed twice")
    return wanted


def _known(kind: Any, number: int) -> Any:
    """The member of a number; a broker may have more of them than this client."""
    return kind(number) if any(m.value == number for m in kind) else kind.UNKNOWN


def _binding(a: Tuple[int, str, int, str, str, int, int]) -> AclBinding:
    resource, name, pattern, principal, host, operation, permission = a
    return AclBinding(
        _known(ResourceType, resource),
        name,
        _known(ResourcePatternType, pattern),
        principal,
        host,
        _known(AclOperation, operation),
        _known(AclPermissionType, permission),
    )


def _user(name: Any) -> None:
    if not isinstance(name, str):
        raise TypeError("Expected a user's name to be a string")
    if not name:
        raise ValueError("Expected a user's name not to be empty")


def _description(user: str, credentials: Any) -> UserScramCredentialsDescription:
    return UserScramCredentialsDescription(
        user, [ScramCredentialInfo(_known(ScramMechanism, m), n) for m, n in credentials]
    )


def _change(
    a: UserScramCredentialAlteration,
) -> Tuple[str, int, Optional[Tuple[int, bytes, bytes]]]:
    if not isinstance(a, UserScramCredentialUpsertion):
        assert isinstance(a, UserScramCredentialDeletion)  # `_check` knows no other kind
        return a.user, a.mechanism.value, None
    info = a.scram_credential_info
    if info.mechanism not in _HASHES:
        raise KafkaException(
            KafkaError(
                KafkaError._INVALID_ARG,
                f"{info.mechanism} is not a supported SCRAM mechanism",
            )
        )
    salt = os.urandom(SALT_BYTES) if a.salt is None else a.salt
    return (
        a.user,
        info.mechanism.value,
        (
            info.iterations,
            salt,
            hashlib.pbkdf2_hmac(_HASHES[info.mechanism], a.password, salt, info.iterations),
        ),
    )
