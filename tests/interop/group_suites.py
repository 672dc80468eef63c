"""Other projects' tests of consumer groups (KIP-848) and share groups, on one node and on three.

They take too long for CI, so pytest collects this file only by name:

    LIBRDKAFKA=path/to/its/checkout make test-suite ONLY=tests/interop/group_suites.py
"""

import os
import re
import shlex
from contextlib import closing
from pathlib import Path

import jvm
import pytest
from conftest import skip
from leaders import Cluster
from suites import (
    built,
    configure_librdkafka,
    franz_go,
    link_librdkafka_tests,
    patch,
    run,
    run_go_test,
)

CONSUMER_TESTS = "0018 0029 0030 0033 0045 0056 0069 0089 0091 0093 0102 0113 0118".split()
SHARE_TESTS = [f"0{number}" for number in (*range(170, 182), 184, 185)]


@pytest.fixture(params=[1, 3], ids=["one_node", "three_nodes"])
def cluster(request, tmp_path):
    # As in librdkafka's own test cluster.
    properties = ["num.partitions=4", "group.share.min.record.lock.duration.ms=1000"]
    if request.node.callspec.params.get("number") == "0113":
        # It destroys consumers without close(), which hangs if an assignment has just arrived.
        properties.append("group.consumer.min.heartbeat.interval.ms=5000")
    with closing(Cluster(tmp_path, request.param, *properties)) as started:
        yield started


def librdkafka_groups(folder):
    checkout = os.environ.get("LIBRDKAFKA", "")
    if not checkout:
        skip("LIBRDKAFKA does not name a checkout; no package has its share consumer tests")
    configure_librdkafka(Path(checkout), folder)
    # Kafka assigns a pattern's topics one heartbeat after the named ones. We assign both at once,
    # which is what this test expects of a classic group.
    branch = r'test_consumer_group_protocol_classic\(\)(?=\) {\s+await_assignment\("[^"]*topic_a")'
    patch(folder / "tests" / "0045-subscribe_update.c", branch, "1")
    link_librdkafka_tests(folder, CONSUMER_TESTS + SHARE_TESTS)


@pytest.mark.parametrize("number", CONSUMER_TESTS + SHARE_TESTS)
def test_librdkafka(cluster, tmp_path, number):
    folder, config = built(librdkafka_groups), tmp_path / "test.conf"
    config.write_text(f"bootstrap.servers={cluster.address}\ntest.timeout.multiplier=5\n")
    topics = tmp_path / "bin" / "kafka-topics.sh"
    topics.parent.mkdir()
    java = jvm.java("org.apache.kafka.tools.TopicCommand")
    topics.write_text(f'#!/bin/sh\nexec {shlex.join(java)} "$@"\n')
    topics.chmod(0o755)
    env = {"RDKAFKA_TEST_CONF": config, "TESTS": number, "KAFKA_PATH": tmp_path, "CI": 1}
    env |= {"BROKERS": cluster.address, "TEST_CONSUMER_GROUP_PROTOCOL": "consumer"}
    output = run(folder / "runner", "-L", cwd=tmp_path, KAFKA_VERSION=jvm.NEWEST, **env)
    assert re.search(rf"{number}_\w+ *\| +PASSED", output), output[-3000:]


@pytest.mark.parametrize(
    "test",
    [
        "TestGroupETL",
        "TestGroupSimple",
        "Test848RegexBrokerResolves",
        "TestShareGroupETL",
        "TestShareGroupAckOnClose",
        "TestShareGroupOffsetsAdmin",
    ],
)
def test_franz_go(cluster, tmp_path, test):
    env = {"KGO_SEEDS": cluster.address, "KGO_TEST_RF": cluster.size}
    run_go_test(built(franz_go), test, tmp_path, **env)
