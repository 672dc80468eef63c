"""Requests about the cluster, and for what is switched off: this node answers what an Apache Kafka
of one node answers that has neither an authorizer nor delegation tokens. judge.py has the rules of
the comparison."""

import re

import pytest
from judge import ask, both, codes, judge, records, topic, with_wanted
from protocol import CLOSED, Connection, versions

ANY_ACL = {
    "ResourceTypeFilter": 1,
    "ResourceNameFilter": None,
    "PatternTypeFilter": 1,
    "PrincipalFilter": None,
    "HostFilter": None,
    "Operation": 1,
    "PermissionType": 1,
}
ACL = {
    "ResourceType": 2,
    "ResourceName": "t",
    "ResourcePatternType": 3,
    "Principal": "User:a",
    "Host": "*",
    "Operation": 3,
    "PermissionType": 3,
}


def quotas(*components, strict=False):
    return ask(
        "DescribeClientQuotas",
        None,
        Components=[{"EntityType": e, "MatchType": m, "Match": x} for e, m, x in components],
        Strict=strict,
    )


def reassign(*asked, **more):
    return ask(
        "AlterPartitionReassignments",
        None,
        Topics=[
            {"Name": n, "Partitions": [{"PartitionIndex": p, "Replicas": r}]} for n, p, r in asked
        ],
        **more
    )


def elect(kind, partitions, version=None):
    return ask("ElectLeaders", version, ElectionType=kind, TopicPartitions=partitions)


def features(*updates, version=None, **more):
    return ask(
        "UpdateFeatures",
        version,
        FeatureUpdates=[
            {"Feature": f, "MaxVersionLevel": n, "UpgradeType": u} for f, n, u in updates
        ],
        ValidateOnly=True,
        **more
    )


CASES = {
    "acls": [
        ask("DescribeAcls", None, **ANY_ACL),
        ask("DescribeAcls", 3, **{**ANY_ACL, "ResourceTypeFilter": 99}),
        ask("CreateAcls", None, Creations=[ACL, ACL]),
        ask("CreateAcls", None, Creations=[]),
        ask("DeleteAcls", None, Filters=[ANY_ACL, ANY_ACL]),
        ask("DeleteAcls", None, Filters=[]),
    ],
    "quotas": [
        quotas(),
        quotas(strict=True),
        quotas(("user", 0, "~u")),
        quotas(("user", 1, None)),
        quotas(("user", 2, None), ("client-id", 2, None)),
        quotas(("ip", 0, "127.0.0.9")),
        quotas(("ip", 2, None), ("user", 2, None)),
        quotas(("user", 0, None)),
        quotas(("user", 1, "x")),
        quotas(("user", 2, "x")),
        quotas(("user", 7, None)),
        quotas(("nonsense", 2, None)),
        quotas(("", 2, None)),
        quotas(("user", 2, None), ("user", 2, None)),
    ],
    "scram users": [
        ask("DescribeUserScramCredentials", 0, Users=None),
        ask("DescribeUserScramCredentials", 0, Users=[]),
        ask("DescribeUserScramCredentials", 0, Users=[{"Name": "~u"}, {"Name": "~v"}]),
        ask("DescribeUserScramCredentials", 0, Users=[{"Name": "~u"}, {"Name": "~u"}]),
        ask("DescribeUserScramCredentials", 0, Users=[{"Name": ""}]),
    ],
    "delegation tokens": [
        ask("CreateDelegationToken", None, Renewers=[], MaxLifetimeMs=-1),
        ask("RenewDelegationToken", None, Hmac=b"x", RenewPeriodMs=1),
        ask("ExpireDelegationToken", None, Hmac=b"x", ExpiryTimePeriodMs=1),
        ask("DescribeDelegationToken", None, Owners=None),
        ask("DescribeDelegationToken", None, Owners=[]),
        ask(
            "DescribeDelegationToken",
            None,
            Owners=[{"PrincipalType": "User", "PrincipalName": "a"}],
        ),
    ],
    "producers": [
        topic("~a", 2),
        ask(
            "DescribeProducers",
            0,
            Topics=[
                {"Name": n, "PartitionIndexes": [0, 1, 2, -1]} for n in ("~a", "~no", "", "a b")
            ],
        ),
        records("~a", [b"1"]),
        ask("DescribeProducers", 0, Topics=[{"Name": "~a", "PartitionIndexes": [0, 0]}]),
        ask("DescribeProducers", 0, Topics=[]),
    ],
    "ids for producers": [
        ask(
            "InitProducerId",
            None,
            TransactionalId=None,
            TransactionTimeoutMs=60000,
            save={"p": "ProducerId"},
        ),
        *(
            ask(
                "InitProducerId",
                range(3, 6),
                TransactionalId=None,
                TransactionTimeoutMs=t,
                ProducerId=p,
                ProducerEpoch=e,
                only=lambda a: (a["ErrorCode"], a["ProducerEpoch"]),
            )
            for t in (60000, 0, -1)
            for p, e in ((5, 1), (-1, 1), (5, -1), (-5, -5), (5, 32767))
        ),
        ask("InitProducerId", None, TransactionalId="", TransactionTimeoutMs=60000),
    ],
    "elections": [
        topic("~a", 2),
        *(
            elect(
                kind,
                [{"Topic": "~a", "Partitions": [0, 1, 7]}, {"Topic": "~no", "Partitions": [0]}],
            )
            for kind in (0, 1)
        ),
        elect(0, []),
        elect(0, [{"Topic": "~a", "Partitions": []}]),
        elect(0, [{"Topic": "~a", "Partitions": [0, 0]}]),
        elect(2, [{"Topic": "~a", "Partitions": [0]}], range(1, 3)),
    ],
    "reassignments": [
        topic("~a", 2),
        reassign(("~a", 0, [1])),
        reassign(("~a", 0, [2])),
        reassign(("~a", 0, [])),
        reassign(("~a", 0, [1, 1])),
        reassign(("~a", 0, [-1])),
        reassign(("~a", 0, None)),
        reassign(("~a", 7, [1]), ("~no", 0, [1]), ("", 0, None)),
        reassign(),
        ask("ListPartitionReassignments", 0, Topics=None),
        ask("ListPartitionReassignments", 0, Topics=[]),
        ask(
            "ListPartitionReassignments",
            0,
            Topics=[
                {"Name": "~a", "PartitionIndexes": [0, 7]},
                {"Name": "~no", "PartitionIndexes": [0]},
            ],
        ),
    ],
    "features": [
        features(("metadata.version", 1, 1)),
        features(("metadata.version", 0, 3)),
        features(("metadata.version", 999, 1)),
        features(("group.version", 0, 3), version=2),
        features(("share.version", 0, 3), version=2),
        features(("nonsense", 1, 1)),
        features(("nonsense", 0, 1)),
        features(("nonsense", -1, 1)),
        features(("", 1, 1)),
        features(("metadata.version", 7, 9)),
        features(),
    ],
    "the cluster": [
        ask("DescribeCluster", None),
        ask("DescribeCluster", None, IncludeClusterAuthorizedOperations=True),
        ask("DescribeCluster", range(1, 3), EndpointType=2),
        ask("DescribeCluster", range(1, 3), EndpointType=0),
        ask("DescribeCluster", range(1, 3), EndpointType=7),
        ask("DescribeCluster", 2, IncludeFencedBrokers=True),
        ask(
            "Metadata",
            None,
            Topics=[],
            AllowAutoTopicCreation=False,
            only=lambda a: (a["Brokers"], a.get("ClusterAuthorizedOperations")),
        ),
        ask("UnregisterBroker", 0, BrokerId=7),
        ask("UnregisterBroker", 0, BrokerId=-1),
    ],
    "the quorum": [
        ask(
            "DescribeQuorum",
            None,
            Topics=[{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 1}]}],
        ),
        ask(
            "DescribeQuorum",
            None,
            Topics=[{"TopicName": "~no", "Partitions": [{"PartitionIndex": 0}]}],
        ),
        ask("DescribeQuorum", None, Topics=[]),
    ],
    "what clients tell of themselves": [
        *(
            ask(
                "ApiVersions",
                range(3, 5),
                ClientSoftwareName=n,
                ClientSoftwareVersion=v,
                only=lambda a: a["ErrorCode"],
            )
            for n, v in (
                ("a", "1"),
                ("", "1"),
                ("a", ""),
                ("a b", "1"),
                ("-a", "1"),
                ("a.", "1"),
                ("ä", "1"),
                ("a_b", "1"),
            )
        ),
        ask("ApiVersions", range(0, 3), only=lambda a: a["ErrorCode"]),
    ],
}


@pytest.mark.parametrize("case", CASES)
def test_cluster(both, case):
    judge(both, *with_wanted(CASES[case]))


def test_what_is_advertised_is_kafkas(both):
    """Each API that is served has Kafka's versions; the others are not named."""
    kafka, ours = (
        {k["ApiKey"]: (k["MinVersion"], k["MaxVersion"]) for k in a["ApiKeys"]}
        for a in (Connection(address).ask("ApiVersions", 0, {}) for address in both)
    )
    assert len(ours) > 40 and {k: kafka[k] for k in ours} == ours


def test_versions_that_nobody_serves(both):
    """Below the first and above the last one; ApiVersions alone is answered all the same."""
    for name in (
        "Fetch",
        "Metadata",
        "OffsetCommit",
        "DescribeAcls",
        "CreateTopics",
        "ApiVersions",
    ):
        served = versions(name)
        for version in {served[0] - 1, served[-1] + 1, 99} - {-1}:
            kafka, ours = (Connection(a).ask(name, version, b"") for a in both)
            assert codes(kafka) == codes(ours) if name == "ApiVersions" else kafka == ours == CLOSED


# Kafka's own tools for what is switched off here.
TOOLS = [
    ("org.apache.kafka.tools.TransactionsCommand", "list", "--transactional-id-pattern", "none"),
    ("org.apache.kafka.tools.TransactionsCommand", "describe", "--transactional-id", "t"),
    ("org.apache.kafka.tools.AclCommand", "--list"),
    ("kafka.admin.ConfigCommand", "--describe", "--entity-type", "users"),
    ("kafka.admin.ConfigCommand", "--describe", "--entity-type", "clients"),
    ("kafka.admin.ConfigCommand", "--describe", "--entity-type", "ips"),
    ("org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "--list"),
]


@pytest.mark.parametrize("tool", TOOLS, ids=" ".join)
def test_kafkas_tools_say_the_same(both, jvm, tool):
    said = []
    for address in both:
        outcome = jvm.call(tool[0], "--bootstrap-server", address, *tool[1:])
        thrown = re.findall(r"\b\w+Exception\b", outcome.out + outcome.err)
        said.append((outcome.code, outcome.out.split("Exception")[0], thrown))
    assert said[0] == said[1]
