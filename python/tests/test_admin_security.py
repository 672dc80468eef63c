"""ACLs, SCRAM credentials and elections of leaders: what confluent-kafka's AdminClient answers,
with its types and errors.

A broker without an authorizer has no ACLs, so those are asked of a border that answers as one with
it would."""

import hashlib

import pytest
from conftest import heard

from wellhead import ElectionType, KafkaError, KafkaException, TopicPartition
from wellhead.admin import (
    AclBinding,
    AclBindingFilter,
    NewTopic,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialAlteration,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

READ = AclBinding("topic", "orders", "literal", "User:ann", "*", "read", "allow")
WRITE = AclBinding("topic", "orders", "prefixed", "User:bob", "*", "write", "deny")
ALL = AclBindingFilter("any", None, "any", None, None, "any", "any")
SHA_256 = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)


def code(call):
    with pytest.raises(KafkaException) as e:
        call()
    return e.value.args[0].code()


def test_without_an_authorizer(admin):
    """Wellhead's broker and Apache Kafka's answer alike."""
    assert code(lambda: admin.create_acls([READ])[READ].result(10)) == KafkaError.SECURITY_DISABLED
    assert code(lambda: admin.delete_acls([ALL])[ALL].result(10)) == KafkaError.SECURITY_DISABLED


class Border:
    """Answers as a broker with an authorizer."""

    def __init__(self):
        self.asked = []
        self.refused = KafkaError(KafkaError.INVALID_REQUEST, "no such host")

    def close(self):
        pass

    def create_acls(self, acls, timeout):
        self.asked.append(acls)
        return [None, self.refused]

    def describe_acls(self, given, timeout):
        self.asked.append(given)
        return [READ._key(), (7, "new", 3, "User:x", "*", 99, 3)]

    def delete_acls(self, filters, timeout):
        return [(None, [WRITE._key()]), (self.refused, [])]


@pytest.fixture
def border(admin):
    real, admin._admin = admin._admin, Border()
    yield admin._admin
    admin._admin = real


def test_acls(admin, border):
    made = admin.create_acls([READ, WRITE])
    assert list(made) == [READ, WRITE] and made[READ].result(10) is None
    assert code(lambda: made[WRITE].result(10)) == KafkaError.INVALID_REQUEST
    first, unknown = admin.describe_acls(ALL).result(10)
    assert first == READ and (unknown.restype, unknown.operation.name) == (
        ResourceType.UNKNOWN,
        "UNKNOWN",
    )
    assert border.asked == [
        [(2, "orders", 3, "User:ann", "*", 3, 3), (2, "orders", 4, "User:bob", "*", 4, 2)],
        (1, None, 1, None, None, 1, 1),
    ]
    of_ann = AclBindingFilter("any", None, "any", "User:ann", None, "any", "any")
    gone = admin.delete_acls([ALL, of_ann])
    assert gone[ALL].result(10) == [WRITE]
    assert code(lambda: gone[of_ann].result(10)) == KafkaError.INVALID_REQUEST


def test_credentials(admin):
    assert admin.describe_user_scram_credentials([]) == {}
    assert (
        code(lambda: admin.describe_user_scram_credentials(["nobody"])["nobody"].result(10))
        == KafkaError.RESOURCE_NOT_FOUND
    )
    assert (
        code(lambda: admin.describe_user_scram_credentials(["a", "a"])["a"].result(10))
        == KafkaError._INVALID_ARG
    )
    ann = UserScramCredentialUpsertion("ann", SHA_256, b"secret")
    gone = UserScramCredentialDeletion("ann", ScramMechanism.SCRAM_SHA_256)
    assert admin.alter_user_scram_credentials([ann])["ann"].result(10) is None
    users = heard(lambda: admin.describe_user_scram_credentials().result(10), lambda u: "ann" in u)
    for described in (
        users["ann"],
        admin.describe_user_scram_credentials(["ann"])["ann"].result(10),
    ):
        (info,) = described.scram_credential_infos
        assert (described.user, info.mechanism, info.iterations) == (
            "ann",
            ScramMechanism.SCRAM_SHA_256,
            4096,
        )
    assert admin.alter_user_scram_credentials([gone])["ann"].result(10) is None
    assert (
        code(lambda: admin.alter_user_scram_credentials([gone])["ann"].result(10))
        == KafkaError.RESOURCE_NOT_FOUND
    )


def test_a_password_is_never_sent(admin, border):
    border.alter_scram = lambda changes, timeout: (
        border.asked.append(changes) or [("ann", None, None), ("bob", None, None)]
    )
    wanted = [
        UserScramCredentialUpsertion("ann", SHA_256, b"secret", salt=b"salt"),
        UserScramCredentialUpsertion(
            "bob", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 5000), b"secret"
        ),
        UserScramCredentialDeletion("bob", ScramMechanism.SCRAM_SHA_256),
    ]
    assert {u: f.result(10) for u, f in admin.alter_user_scram_credentials(wanted).items()} == {
        "ann": None,
        "bob": None,
    }
    ((ann, bob, gone),) = border.asked
    assert ann == (
        "ann",
        1,
        (4096, b"salt", hashlib.pbkdf2_hmac("sha256", b"secret", b"salt", 4096)),
    )
    user, mechanism, (iterations, salt, salted) = bob
    assert (user, mechanism, iterations, len(salt), len(salted)) == ("bob", 2, 5000, 64, 64)
    assert salted == hashlib.pbkdf2_hmac("sha512", b"secret", salt, 5000) and gone == (
        "bob",
        1,
        None,
    )


def test_elections(admin, topic):
    admin.create_topics([NewTopic(topic, 2, 1)])[topic].result(10)
    there, missing = TopicPartition(topic, 0), TopicPartition(topic, 9)
    found = admin.elect_leaders(ElectionType.PREFERRED, [there, missing]).result(10)
    assert {t: e.code() for t, e in found.items()} == {
        there: KafkaError.ELECTION_NOT_NEEDED,
        missing: KafkaError.UNKNOWN_TOPIC_OR_PART,
    }
    assert all(t.error == e for t, e in found.items())
    assert (
        admin.elect_leaders(ElectionType.PREFERRED).result(10)
        == admin.elect_leaders(ElectionType.UNCLEAN, []).result(10)
        == {}
    )
    assert (
        code(lambda: admin.elect_leaders(ElectionType.UNCLEAN, [there, there]).result(10))
        == KafkaError._INVALID_ARG
    )


def test_wrong_arguments(admin):
    for call in (admin.create_acls, admin.delete_acls, admin.alter_user_scram_credentials):
        for wrong in ("x", ["x"], [None], None):
            with pytest.raises((TypeError, ValueError)):
                call(wrong)
        with pytest.raises(ValueError):
            call([])
    with pytest.raises(ValueError, match="twice"):
        admin.create_acls([READ, READ])
    for wrong in (None, ALL._key(), READ):
        with pytest.raises(TypeError):
            admin.describe_acls(wrong)
    with pytest.raises(TypeError):
        admin.alter_user_scram_credentials([UserScramCredentialAlteration("ann")])
    with pytest.raises(TypeError):
        admin.elect_leaders("preferred")
    with pytest.raises(ValueError):
        admin.elect_leaders(ElectionType.PREFERRED, [TopicPartition("t", -1)])


def test_operations_are_not_told_to_whoever_wants_none(admin, topic, fill, consumer, group):
    fill(topic, 1)
    consumer().commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)

    def allowed(include):
        option = {"include_authorized_operations": include}
        cluster = admin.describe_cluster(**option).result(30)
        described = admin.describe_consumer_groups([group], **option)[group].result(30)
        return cluster.authorized_operations, described.authorized_operations

    assert allowed(False) == (None, None)
    assert all(allowed(True))
