"""Requests about groups and their offsets: this node answers what Apache Kafka answers. judge.py
has the rules of the comparison."""

import pytest
from judge import Saved, ask, both, judge, topic, with_wanted

NOBODY = "00000000-0000-0000-0000-000000000009"


def join(group="~g", member="", protocols=("range",), version=None, **more):
    body = {
        "GroupId": group,
        "MemberId": member,
        "ProtocolType": "consumer",
        "SessionTimeoutMs": 10000,
        "RebalanceTimeoutMs": 10000,
    }
    return ask(
        "JoinGroup",
        version,
        **{
            **body,
            "Protocols": [{"Name": p, "Metadata": b"\0\0\0\0\0\0\0\0\0\0"} for p in protocols],
            **more,
        }
    )


def member(group="~g", **more):
    """A group with one stable member, `m`, in generation 1."""
    assignments = [{"MemberId": Saved("m"), "Assignment": b"mine"}]
    return [
        join(group, version=9, save={"m": "MemberId"}, **more),
        join(group, Saved("m"), version=9, **more),
        ask(
            "SyncGroup",
            5,
            GroupId=group,
            GenerationId=1,
            MemberId=Saved("m"),
            ProtocolType="consumer",
            ProtocolName="range",
            Assignments=assignments,
        ),
    ]


def commit(name, *offsets, version=None, group="~g", generation=-1, member="", **more):
    """OffsetCommit of (partition, offset[, metadata])."""
    partitions = [
        {"PartitionIndex": p, "CommittedOffset": o, "CommittedMetadata": (m or [""])[0]}
        for p, o, *m in offsets
    ]
    topics = [
        {"Name": name, "TopicId": Saved(name) if name == "~a" else NOBODY, "Partitions": partitions}
    ]
    return ask(
        "OffsetCommit",
        version,
        GroupId=group,
        GenerationIdOrMemberEpoch=generation,
        MemberId=member,
        Topics=topics,
        **more
    )


def committed(*names, group="~g", partitions=(0,), version=None, **more):
    """OffsetFetch in both of its forms; all topics without a name."""
    old = [{"Name": n, "PartitionIndexes": list(partitions)} for n in names] if names else None
    new = (
        [
            {
                "Name": n,
                "TopicId": Saved(n) if n == "~a" else NOBODY,
                "PartitionIndexes": list(partitions),
            }
            for n in names
        ]
        if names
        else None
    )
    first = [ask("OffsetFetch", range(1 if names else 2, 8), GroupId=group, Topics=old, **more)]
    return [
        *first,
        ask("OffsetFetch", range(8, 11), Groups=[{"GroupId": group, "Topics": new}], **more),
    ]


def coordinator(kind, *keys):
    return [
        ask("FindCoordinator", range(1, 4), Key=keys[0], KeyType=kind),
        ask("FindCoordinator", range(4, 7), CoordinatorKeys=list(keys), KeyType=kind),
    ]


def mine(answer):
    answer["Groups"] = [g for g in answer["Groups"] if g["GroupId"].startswith("~")]
    return answer


def groups(**more):
    return ask("ListGroups", None, only=mine, **more)


CASES = {
    "join, refused": [
        join(""),
        join("~g", "who"),
        join("~g", SessionTimeoutMs=1),
        join("~g", SessionTimeoutMs=1 << 30),
        join("~g", protocols=()),
        join("~g", ProtocolType=""),
        join("~g", "who", GroupInstanceId="i", version=range(5, 10)),
    ],
    "join and come again": [
        *member(),
        groups(),
        ask("DescribeGroups", None, Groups=["~g"]),
        join(member=Saved("m"), protocols=("other",), version=9, GroupInstanceId=None),
    ],
    "join a group of another kind": [
        *member(),
        join(ProtocolType="connect", version=9),
        join(protocols=("other",), version=9),
        join(protocols=(), version=9),
        join(member="who", version=9),
        join(member=Saved("m"), GroupInstanceId="i", version=9),
    ],
    "a static member": [
        join(GroupInstanceId="i", version=9, save={"m": "MemberId"}),
        ask(
            "SyncGroup",
            5,
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("m"),
            GroupInstanceId="i",
            ProtocolType="consumer",
            ProtocolName="range",
            Assignments=[{"MemberId": Saved("m"), "Assignment": b"x"}],
        ),
        join(GroupInstanceId="i", version=9, save={"n": "MemberId"}),
        ask(
            "Heartbeat",
            [3, 4],
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("m"),
            GroupInstanceId="i",
        ),
        ask(
            "Heartbeat",
            [3, 4],
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("n"),
            GroupInstanceId="i",
        ),
        ask(
            "Heartbeat",
            [3, 4],
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("n"),
            GroupInstanceId="j",
        ),
        ask(
            "SyncGroup",
            [3, 4, 5],
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("n"),
            GroupInstanceId="i",
            ProtocolType="consumer",
            ProtocolName="range",
        ),
        ask("DescribeGroups", None, Groups=["~g"]),
        ask(
            "LeaveGroup",
            5,
            GroupId="~g",
            Members=[
                {"MemberId": "", "GroupInstanceId": "j"},
                {"MemberId": Saved("m"), "GroupInstanceId": "i"},
            ],
        ),
        ask("LeaveGroup", 5, GroupId="~g", Members=[{"MemberId": "", "GroupInstanceId": "i"}]),
        ask("DescribeGroups", None, Groups=["~g"]),
        groups(),
    ],
    "heartbeat": [
        ask("Heartbeat", None, GroupId="~no", GenerationId=1, MemberId="m"),
        ask("Heartbeat", None, GroupId="", GenerationId=1, MemberId="m"),
        *member(),
        *(
            ask("Heartbeat", None, GroupId="~g", GenerationId=g, MemberId=m)
            for g in (-1, 0, 1, 2)
            for m in (Saved("m"), "", "who")
        ),
        ask(
            "Heartbeat",
            [3, 4],
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("m"),
            GroupInstanceId="i",
        ),
    ],
    "sync": [
        ask(
            "SyncGroup",
            None,
            GroupId="~no",
            GenerationId=1,
            MemberId="m",
            ProtocolType="consumer",
            ProtocolName="range",
        ),
        ask(
            "SyncGroup",
            None,
            GroupId="",
            GenerationId=1,
            MemberId="m",
            ProtocolType="consumer",
            ProtocolName="range",
        ),
        ask("SyncGroup", None, GroupId="~no", GenerationId=1, MemberId="m"),
        *member(),
        *(
            ask(
                "SyncGroup",
                None,
                GroupId="~g",
                GenerationId=g,
                MemberId=m,
                ProtocolType="consumer",
                ProtocolName="range",
            )
            for g in (-1, 0, 1, 2)
            for m in (Saved("m"), "", "who")
        ),
        ask(
            "SyncGroup",
            5,
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("m"),
            ProtocolType="connect",
            ProtocolName="range",
        ),
        ask(
            "SyncGroup",
            5,
            GroupId="~g",
            GenerationId=1,
            MemberId=Saved("m"),
            ProtocolType="consumer",
            ProtocolName="other",
        ),
    ],
    "leave": [
        ask("LeaveGroup", range(0, 3), GroupId="~no", MemberId="m"),
        ask("LeaveGroup", range(0, 3), GroupId="", MemberId="m"),
        ask(
            "LeaveGroup",
            range(3, 6),
            GroupId="~no",
            Members=[{"MemberId": "m"}, {"MemberId": "", "GroupInstanceId": "i"}],
        ),
        ask("LeaveGroup", range(3, 6), GroupId="~no", Members=[]),
        ask("LeaveGroup", range(3, 6), GroupId="", Members=[{"MemberId": "m"}]),
        *member(),
        ask("LeaveGroup", range(0, 3), GroupId="~g", MemberId="who"),
        ask("LeaveGroup", range(3, 6), GroupId="~g", Members=[]),
        ask(
            "LeaveGroup",
            range(3, 6),
            GroupId="~g",
            Members=[
                {"MemberId": "who"},
                {"MemberId": ""},
                {"MemberId": "", "GroupInstanceId": "i"},
            ],
        ),
        ask(
            "LeaveGroup",
            5,
            GroupId="~g",
            Members=[{"MemberId": Saved("m")}, {"MemberId": Saved("m")}],
        ),
        ask("LeaveGroup", None, GroupId="~g", MemberId="m", Members=[{"MemberId": "m"}]),
    ],
    "leave before the second join": (
        [
            join(version=9, save={"m": "MemberId"}),
            ask("LeaveGroup", 5, GroupId="~g", Members=[{"MemberId": Saved("m")}]),
            join(member=Saved("m"), version=9),
            ask("DescribeGroups", None, Groups=["~g"]),
            groups(),
        ],
        {
            "ListGroups|DescribeGroups": "a group that holds nothing is gone, in Kafka later"
        },
    ),
    "describe and list": [
        ask("DescribeGroups", None, Groups=["~no", "", "~no"]),
        ask("DescribeGroups", None, Groups=[]),
        topic("~a"),
        commit("~a", (0, 5), version=9),
        ask("DescribeGroups", None, Groups=["~g"], IncludeAuthorizedOperations=True),
        groups(),
        *(groups(StatesFilter=[s]) for s in ("Empty", "empty", "Stable", "Dead", "nonsense", "")),
        *(groups(TypesFilter=[t]) for t in ("classic", "Classic", "consumer", "nonsense", "")),
        groups(StatesFilter=["Empty", "nonsense"], TypesFilter=["classic", "share"]),
    ],
    "commit outside of a group": [
        topic("~a", 2),
        commit("~a", (0, 5), (1, 6, "words"), (2, 7), (-1, 7)),
        *committed("~a", partitions=(0, 1, 2, -1)),
        *committed("~a", "~no"),
        *committed(),
        *committed(RequireStable=True),
        *committed("~a", group="~no"),
        *committed(group="~no"),
        *committed("~a", group=""),
        commit("~no", (0, 5)),
        commit("~a", (0, -5), (1, -1)),
        *committed("~a", partitions=(0, 1)),
        commit("~a", (0, 1), (0, 2)),
        *committed("~a", partitions=(0, 0)),
        commit("~a"),
        ask("OffsetCommit", None, GroupId="~g", GenerationIdOrMemberEpoch=-1, Topics=[]),
        commit("~a", (0, 5), group=""),
        commit("~a", (0, 5), generation=3),
        commit("~a", (0, 5), generation=0, group="~new"),
        commit("~a", (0, 5), member="who"),
        commit("~a", (0, 5), member="who", group="~new"),
        commit("~a", (0, 5), GroupInstanceId="i"),
        groups(),
    ],
    "commit with words": [
        topic("~a"),
        *(
            commit("~a", (0, n, letter * count))
            for n, (letter, count) in enumerate(
                [
                    ("a", 4096),
                    ("a", 4097),
                    ("ä", 4096),
                    ("ä", 4097),
                    ("漢", 4096),
                    ("漢", 4097),
                    ("😀", 2048),
                    ("😀", 2049),
                    ("😀", 4096),
                ]
            )
        ),
        *committed("~a"),
        commit("~a", (0, 99, None)),
        *committed("~a"),
    ],
    "commit as a member": [
        topic("~a"),
        *member(),
        *(
            commit("~a", (0, 5), generation=g, member=m)
            for g in (-1, 0, 1, 2)
            for m in (Saved("m"), "", "who")
        ),
        commit("~a", (0, 5), generation=1, member=Saved("m"), GroupInstanceId="i"),
        commit("~no", (0, 5), generation=9, member=Saved("m")),
        *committed("~a"),
    ],
    "several groups at once": [
        topic("~a"),
        commit("~a", (0, 5), version=9),
        ask(
            "OffsetFetch",
            range(8, 10),
            Groups=[
                {"GroupId": "~g", "Topics": None},
                {"GroupId": "~no", "Topics": None},
                {"GroupId": "~g", "Topics": [{"Name": "~a", "PartitionIndexes": [0]}]},
            ],
        ),
        ask("OffsetFetch", range(8, 11), Groups=[]),
        ask("OffsetFetch", range(8, 10), Groups=[{"GroupId": "~g", "Topics": []}]),
        ask(
            "OffsetFetch",
            range(9, 10),
            Groups=[{"GroupId": "~g", "MemberId": "who", "MemberEpoch": 5, "Topics": None}],
        ),
        ask(
            "OffsetFetch",
            range(9, 10),
            Groups=[{"GroupId": "~no", "MemberId": "who", "MemberEpoch": 5, "Topics": None}],
        ),
    ],
    "delete offsets": [
        topic("~a", 2),
        topic("~b"),
        ask(
            "OffsetDelete",
            0,
            GroupId="~no",
            Topics=[{"Name": "~a", "Partitions": [{"PartitionIndex": 0}]}],
        ),
        ask(
            "OffsetDelete",
            0,
            GroupId="",
            Topics=[{"Name": "~a", "Partitions": [{"PartitionIndex": 0}]}],
        ),
        commit("~a", (0, 5), (1, 5), version=9),
        ask(
            "OffsetDelete",
            0,
            GroupId="~g",
            Topics=[
                {"Name": n, "Partitions": [{"PartitionIndex": p} for p in (0, 7, 0)]}
                for n in ("~a", "~b", "~no")
            ],
        ),
        ask("OffsetDelete", 0, GroupId="~g", Topics=[]),
        *committed("~a", partitions=(0, 1)),
        ask(
            "OffsetDelete",
            0,
            GroupId="~g",
            Topics=[{"Name": "~a", "Partitions": [{"PartitionIndex": 1}]}],
        ),
    ],
    "delete groups": [
        topic("~a"),
        commit("~a", (0, 5), version=9),
        ask("DeleteGroups", None, GroupsNames=["~no", ""]),
        ask("DeleteGroups", 2, GroupsNames=["~g", "~g"]),
        groups(),
        *member("~h"),
        ask("DeleteGroups", None, GroupsNames=["~h", "~no", "~h"]),
        ask("DeleteGroups", None, GroupsNames=[]),
    ],
    "find a coordinator": [
        *coordinator(0, "~g"),
        *coordinator(0, ""),
        *coordinator(0, "~g", "~g", ""),
        *coordinator(1, "~t"),
        *coordinator(7, "~g"),
        *coordinator(-1, "~g"),
        ask("FindCoordinator", 0, Key="~g"),
        ask("FindCoordinator", range(4, 7), CoordinatorKeys=[], KeyType=0),
    ],
    "find a share coordinator": coordinator(2, "~g:AAAAAAAAAAAAAAAAAAAAAQ:0"),
}


@pytest.mark.parametrize("case", CASES)
def test_groups(both, case):
    judge(both, *with_wanted(CASES[case]))
