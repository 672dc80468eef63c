"""A released version's directory becomes the first node of a cluster, which outlives that node."""

import json
import shutil
from pathlib import Path

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, ResourceType

import kit
from kit import WELLHEAD, Server, differences, until
from test_data import FIXTURES, Json, unpack

pytestmark = pytest.mark.cluster


def spread(address: str, brokers: set[int]) -> bool:
    """Whether each partition is in sync on exactly these nodes, and no leader is about to move."""
    try:
        topics = AdminClient({"bootstrap.servers": address}).list_topics(timeout=5).topics
    except KafkaException:
        return False  # librdkafka leaves a question with a broker that has just died.
    partitions = [p for t in topics.values() for p in t.partitions.values()]
    if any(p.replicas[0] in brokers and p.leader != p.replicas[0] for p in partitions):
        return False
    return all(set(p.isrs) == brokers and p.leader in brokers for p in partitions)


def from_node(address: str, topic: str) -> set[str]:
    """The configs that a topic inherits from the settings of this one node."""
    admin = AdminClient({"bootstrap.servers": address})
    [described] = admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]).values()
    source = ConfigSource.DYNAMIC_BROKER_CONFIG.value
    return {name for name, config in described.result().items() if config.source == source}


@pytest.mark.parametrize("fixture", FIXTURES)
def test_two_more_nodes_have_all_that_the_first_one_had(fixture: str, tmp_path: Path) -> None:
    want = unpack(fixture, tmp_path)["clean"]["everything"]
    home = tmp_path / "clean"
    first = Server(home)
    mine = {topic: from_node(first.address, topic) for topic in want["topics"]}
    token = kit.run(WELLHEAD, "cluster", "token", "--data", home).strip()
    join = [f"wellhead.join={first.address}", f"wellhead.cluster.token={token}"]
    with Server(tmp_path / "second", *join) as second, Server(tmp_path / "third", *join) as third:
        status = ["cluster", "status", "--json", "-b", first.address]
        # Before three nodes vote the first one may not go.
        until(lambda: len(json.loads(kit.run(WELLHEAD, *status))["voters"]) == 3)
        for topic in want["topics"]:
            alter = ["topic", "alter", topic, "--replicas", 3, "-b", first.address]
            kit.run(WELLHEAD, *alter)
        until(lambda: spread(first.address, {1, 2, 3}))
        first.kill()
        shutil.rmtree(home)
        until(lambda: spread(second.address, {2, 3}) and spread(third.address, {2, 3}))
        found = kit.everything(f"{second.address},{third.address}")
        assert found["cluster"] == want["cluster"]
        assert not differences(want["groups"], found["groups"], "groups")
        # What was set for the first node alone went with it.
        missing = [line for t in want["topics"] for line in lost(want, found, t, mine[t])]
        assert not missing, "\n".join(missing[:20])


def lost(want: Json, found: Json, topic: str, mine: set[str]) -> list[str]:
    """What of a topic is not there any more, a line each."""
    before, now = want["topics"][topic], found["topics"][topic]
    configs = {k: v for k, v in before["configs"].items() if k not in mine}
    # A topic that had none gains this setting with its third replica.
    configs.setdefault("min.insync.replicas", "2")
    then = {"id": before["id"], "configs": configs, "partitions": before["partitions"]}
    return differences(then, {k: now[k] for k in then}, topic)
