"""Kafka's tools move replicas between log directories, and remove a voter."""

import json
import re
from contextlib import closing
from pathlib import Path

from conftest import REPO, until
from jvm import Jvm
from leaders import Cluster


def tool(jvm: Jvm, cluster: Cluster, main: str, *args: object) -> str:
    main = f"org.apache.kafka.tools.{main}"
    outcome = jvm.call(main, "--bootstrap-server", cluster.address, *args)
    assert outcome.code == 0, outcome
    return outcome.out


def test_a_throttled_move_is_listed_cancelled_and_repeated(tmp_path: Path, newest_jvm: Jvm) -> None:
    first, second, plan = tmp_path / "1", tmp_path / "second", tmp_path / "plan.json"
    moves = [{"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [str(second)]}]
    plan.write_text(json.dumps({"version": 1, "partitions": moves}))
    with closing(Cluster(tmp_path, 1, f"log.dirs={first},{second}")) as cluster:

        def reassign(*args: object) -> str:
            main = "reassign.ReassignPartitionsCommand"
            return tool(newest_jvm, cluster, main, "--reassignment-json-file", plan, *args)

        records = "record\n" * 1000
        cluster.run("topic", "create", "t", "--partitions", 1)
        cluster.run("produce", "t", stdin=records)
        reassign("--execute", "--replica-alter-log-dirs-throttle", 1)
        listed = tool(newest_jvm, cluster, "LogDirsCommand", "--describe")
        assert '"isFuture":true' in listed and '"offsetLag":1000' in listed, listed
        until(lambda: list(second.glob("t-0*")))
        reassign("--cancel", "--preserve-throttles")
        until(lambda: not list(second.glob("t-0*")))

        reassign("--execute", "--replica-alter-log-dirs-throttle", 1 << 30)
        until(lambda: not list(first.glob("t-0*")))
        assert "t-0-1 completed successfully" in reassign("--verify")
        assert cluster.run("consume", "t", "-o", "beginning", "-e") == records

        topics = [{"Name": "t", "Partitions": [0]}]
        dirs = [{"Path": str(tmp_path / "unknown"), "Topics": topics}]
        (result,) = cluster.request("AlterReplicaLogDirs", 2, Dirs=dirs)["Results"]
        assert result["Partitions"][0]["ErrorCode"] == 57


def test_the_quorum_tool_removes_a_voter(tmp_path: Path, newest_jvm: Jvm) -> None:
    with closing(Cluster(tmp_path, 3)) as cluster:
        main = "MetadataQuorumCommand"
        replicas = tool(newest_jvm, cluster, main, "describe", "--replication")
        directory = re.findall(r"(?m)^3\s+(\S+)", replicas)[0]
        voter = ("--controller-id=3", f"--controller-directory-id={directory}")
        tool(newest_jvm, cluster, main, "remove-controller", *voter)
        assert sorted(cluster.status()["voters"]) == [1, 2]


def test_the_api_reference_compares_with_kafkas_own_list(newest_jvm: Jvm) -> None:
    assert newest_jvm.call("ApiTable").out == (REPO / "tests/vectors/kafka_apis.tsv").read_text()
