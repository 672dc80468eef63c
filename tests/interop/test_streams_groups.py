"""Streams groups (KIP-1071) and group configs, with Kafka Streams and Kafka's tools."""

import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from conftest import Server, until
from jvm import Jvm
from leaders import Cluster
from test_access import JAAS, Client, options

STREAMS_GROUPS = "org.apache.kafka.tools.streams.StreamsGroupCommand"
RESET = ("--all-input-topics", "--to-earliest", "--execute")
NO_DELAY = "group.streams.initial.rebalance.delay.ms=0"
TOPIC, GROUP = 2, 3
READ, CREATE, DESCRIBE, ALTER_CONFIGS = 3, 5, 8, 11
TOPIC_DENIED, GROUP_DENIED = 29, 30


@pytest.mark.parametrize("size", [1, 3])
def test_exactly_once_with_standbys_and_the_tools(
    tmp_path: Path, newest_jvm: Jvm, size: int
) -> None:
    with closing(Cluster(tmp_path, size, NO_DELAY)) as cluster:

        def tool(*args: str, main: str = STREAMS_GROUPS) -> str:
            outcome = newest_jvm.call(main, "--bootstrap-server", cluster.address, *args)
            assert outcome.code == 0, outcome
            return outcome.out

        outcome = newest_jvm.call("StreamsGroups", cluster.address, seconds=240)
        assert outcome.code == 0, outcome
        app = outcome.out.split()[0]
        until(lambda: re.search(rf"{app} +Empty", tool("--list", "--state")), 90)
        listed = tool("--list", main="org.apache.kafka.tools.GroupsCommand")
        assert re.search(rf"{app} +Streams +streams", listed)
        configs = tool("--describe", "--group", app, main="org.apache.kafka.tools.ConfigCommand")
        assert "streams.num.standby.replicas=1" in configs
        assert "Empty" in tool("--describe", "--group", app, "--state")
        reset = tool("--reset-offsets", "--group", app, *RESET)
        assert re.search(rf"{app}-in +1 +0", reset), reset

        assert f"{app}-counts-changelog" in cluster.run("topic", "list")
        tool("--delete", "--group", app, "--delete-all-internal-topics")
        until(lambda: f"{app}-counts" not in cluster.run("topic", "list"))
        assert app not in tool("--list")


@pytest.fixture
def secured(tmp_path: Path) -> Iterator[Server]:
    authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    args = options(JAAS, "super.users=User:root", authorizer, NO_DELAY)
    node = Server(tmp_path / "data", args, "SASL_PLAINTEXT://")
    yield node
    node.stop()


def test_a_member_acts_with_its_own_acls(secured: Server) -> None:
    root, app = Client(secured, "root"), Client(secured, "app")
    root.create_topic("app-in", 3)

    def grant(kind: int, operation: int) -> None:
        acl = {"ResourceType": kind, "ResourceName": "app", "ResourcePatternType": 4}
        acl |= {"Principal": "User:app", "Host": "*", "Operation": operation, "PermissionType": 3}
        assert root.ask("CreateAcls", 2, {"Creations": [acl]})["Results"][0]["ErrorCode"] == 0

    def join(client: Client, group: str) -> dict:
        subtopology = {"SourceTopics": ["app-in"], "StateChangelogTopics": [{"Name": f"{group}-s"}]}
        request = {"GroupId": group, "MemberId": "m", "RebalanceTimeoutMs": 1000}
        request |= {"ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": []}
        request |= {"Topology": {"Subtopologies": [subtopology]}}
        return client.ask("StreamsGroupHeartbeat", 0, request)

    def describe() -> int:
        return app.ask("StreamsGroupDescribe", 0, {"GroupIds": ["app0"]})["Groups"][0]["ErrorCode"]

    def configure() -> int:
        config = {"Name": "streams.num.standby.replicas", "Value": "1"}
        request = {"Resources": [{"ResourceType": 32, "ResourceName": "app", "Configs": [config]}]}
        return app.ask("IncrementalAlterConfigs", 1, request)["Responses"][0]["ErrorCode"]

    assert join(root, "app0")["ErrorCode"] == 0
    assert join(app, "app1")["ErrorCode"] == describe() == GROUP_DENIED
    grant(GROUP, READ)
    assert join(app, "app1")["ErrorCode"] == describe() == TOPIC_DENIED
    grant(TOPIC, DESCRIBE)
    assert describe() == 0
    until(lambda: "lacks the Create permission" in join(app, "app1")["Status"][0]["StatusDetail"])
    grant(TOPIC, CREATE)
    assert until(lambda: join(app, "app2")["ActiveTasks"])[0]["Partitions"] == [0, 1, 2]

    assert configure() == GROUP_DENIED
    grant(GROUP, ALTER_CONFIGS)
    assert configure() == 0
    secured.kill()
    secured.start()
    listed = Client(secured, "root").ask("ListConfigResources", 1, {"ResourceTypes": [32]})
    assert [resource["ResourceName"] for resource in listed["ConfigResources"]] == ["app"]
