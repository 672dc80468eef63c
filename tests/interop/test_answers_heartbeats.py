"""Consumer and share group membership: the responses are compared with Apache Kafka's (see
judge.py)."""

import pytest
from judge import Saved, ask, both, judge, topic, with_wanted

INTERVAL = {"HeartbeatIntervalMs": "ours is shorter, and adapts"}


def beat(member="a", epoch=0, **more):
    full = {"RebalanceTimeoutMs": 300_000, "SubscribedTopicNames": ["~t"], "TopicPartitions": []}
    body = {"GroupId": "~g", "MemberId": member, "MemberEpoch": epoch}
    return ask("ConsumerGroupHeartbeat", 1, **body | (full if epoch == 0 else {}) | more)


def share_beat(epoch=0, **more):
    body = {"GroupId": "~s", "MemberId": "a", "MemberEpoch": epoch, "SubscribedTopicNames": ["~u"]}
    return ask("ShareGroupHeartbeat", 1, **body | more)


def commit(member, epoch, version=9, group="~g"):
    body = {"GroupId": group, "MemberId": member, "GenerationIdOrMemberEpoch": epoch}
    topics = [{"Name": "~t", "Partitions": [{"PartitionIndex": 0, "CommittedOffset": 1}]}]
    return ask("OffsetCommit", version, Topics=topics, **body)


def fetch(member, epoch):
    group = {"GroupId": "~g", "MemberId": member, "MemberEpoch": epoch, "Topics": None}
    return ask("OffsetFetch", 9, Groups=[group])


# Kafka leads a new topic before its group coordinator learns of it. It publishes metadata changes
# one at a time, so the coordinator has the first topic once the second is led.
TOPIC = [topic("~t"), topic("~barrier")]
DESCRIBE = [
    ask(api, GroupIds=["~g", "~s"], IncludeAuthorizedOperations=True)
    for api in ["ConsumerGroupDescribe", "ShareGroupDescribe"]
]

CASES = {
    "invalid heartbeats": [
        beat(""),
        beat(GroupId=""),
        beat(RackId=""),
        beat(epoch=-2),
        beat(TopicPartitions=None),
        beat(ServerAssignor="sticky"),
        beat(SubscribedTopicRegex="["),
        share_beat(SubscribedTopicNames=[]),
        share_beat(-2),
    ],
    "a consumer": (
        [
            *TOPIC,
            beat(),
            beat(),
            beat(epoch=2, TopicPartitions=[{"TopicId": Saved("~t"), "Partitions": [0]}]),
            beat(epoch=3),
            beat("b", 2),
            *(f(*by) for by in [("a", 2), ("a", 1), ("a", 3), ("b", 2)] for f in (commit, fetch)),
            commit("a", 2, version=8),
            commit("", -1),
            *DESCRIBE,
            ask("DescribeGroups", Groups=["~g"]),
            share_beat(GroupId="~g"),
            ask("DeleteGroups", 2, GroupsNames=["~g"]),
            beat(epoch=-1),
            ask("DeleteGroups", 2, GroupsNames=["~g"]),
        ],
        INTERVAL,
    ),
    "a static consumer": (
        [
            *TOPIC,
            beat(InstanceId="i"),
            beat("b", InstanceId="i"),
            beat(epoch=-2, InstanceId="i"),
            *DESCRIBE,
            beat("b", InstanceId="i"),
            beat(epoch=2, InstanceId="i"),
            ask("LeaveGroup", 5, GroupId="~g", Members=[{"MemberId": "", "GroupInstanceId": "i"}]),
        ],
        INTERVAL,
    ),
    "a share consumer": (
        [
            topic("~t"),
            share_beat(),
            share_beat(9),
            *DESCRIBE,
            beat(GroupId="~s"),
            commit("", -1, group="~s"),
            share_beat(-1),
        ],
        INTERVAL,
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_heartbeats(both, case):
    judge(both, *with_wanted(CASES[case]))
