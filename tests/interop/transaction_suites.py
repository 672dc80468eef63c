"""Other projects' transaction tests, with their own libraries, against Wellhead.

Each suite runs against one node, and against three while leaders and coordinators move. They
take too long for CI, so pytest collects this file only by name:

    make test-suite ONLY=tests/interop/transaction_suites.py::test_franz_go

The sources come from package registries into build/suites, and are not kept in the repository.
Each suite is given its cluster's address, and the default addresses in its copy are removed.
tests/README.md lists the requirements and the other changes.
"""

import json
import os
import re
import shlex
import shutil
import sys
import warnings
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import jvm
import pytest
from conftest import need, skip
from leaders import Cluster
from suites import (
    built,
    configure_librdkafka,
    copy_go_module,
    franz_go,
    link_librdkafka_tests,
    patch,
    run,
    run_go_test,
)

HERE = Path(__file__).resolve().parent
LIBRDKAFKA_TESTS = ["0061", "0098", "0103", "0129", "0137"]
# Seconds between leader moves, and the broker properties of each suite's own test cluster.
CONDITIONS = {
    "test_librdkafka": (1, ["num.partitions=4"]),
    "test_franz_go": (3, []),
    "test_confluent_kafka_go": (0.3, []),
    "test_confluent_kafka_python": (0.3, []),
    "test_kafka_streams": (3, [f"transaction.max.timeout.ms={2**31 - 1}"]),
}


@pytest.fixture(params=[1, 3], ids=["one_node", "three_nodes"])
def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Cluster]:
    interval_s, properties = CONDITIONS[request.node.originalname]
    with closing(Cluster(tmp_path, request.param, *properties)) as started:
        with started.moving_leaders(interval_s) as moves:
            yield started
    print(f" coordinator moves: {moves['__transaction_state']}")
    if started.size > 1 and not moves["__transaction_state"]:
        warnings.warn("the test ended before a transaction coordinator moved", stacklevel=1)


def librdkafka(folder: Path) -> None:
    """The tests in the crate rdkafka-sys, linked with the library of confluent-kafka's wheel."""
    manifest = HERE / "rust" / "Cargo.toml"
    query = ["metadata", "-q", "--locked", "--format-version=1", "--manifest-path", manifest]
    packages = json.loads(run(need("cargo"), *query, cwd=folder))["packages"]
    crate = next(Path(p["manifest_path"]).parent for p in packages if p["name"] == "rdkafka-sys")
    configure_librdkafka(crate / "librdkafka", folder)
    if "WITH_RAPIDJSON 1" not in (folder / "config.h").read_text():
        skip("librdkafka's tests need RapidJSON (rapidjson-dev)")
    tests = folder / "tests"
    # After a fetch from a former leader, the statistics have offsets of -1: take the next sample.
    resample = "should_capture_stats = !(has_captured_stats = partition_0_hi_offset != -1);"
    patch(tests / "0098-consumer-txn.cpp", r'\["ls_offset"\].GetInt\(\);', rf"\g<0> {resample}")
    link_librdkafka_tests(folder, LIBRDKAFKA_TESTS)
    producer = tests / "java" / "TransactionProducerCli.java"
    run(need("javac"), "-cp", f"{jvm.jars()}/*", "-d", folder, producer, cwd=folder)


@pytest.mark.parametrize("number", LIBRDKAFKA_TESTS)
def test_librdkafka(cluster: Cluster, tmp_path: Path, number: str) -> None:
    folder, config = built(librdkafka), tmp_path / "test.conf"
    config.write_text(f"bootstrap.servers={cluster.address}\ntest.timeout.multiplier=5\n")
    # 0098 starts Java's producer by this script.
    launcher = tmp_path / "java" / "run-class.sh"
    launcher.parent.mkdir()
    java = ["java", *jvm.FAST, *jvm.LOGGING, "-cp", f"{folder}:{jvm.jars()}/*"]
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(java)} "$@"\n')
    launcher.chmod(0o755)
    env = {"RDKAFKA_TEST_CONF": config, "TESTS": number, "KAFKA_PATH": tmp_path, "CI": 1}
    if number == "0137":
        env["SUBTESTS"] = "control_msgs"  # Its other parts have no transactions.
    output = run(folder / "runner", "-L", "-V", "4.3.1", cwd=tmp_path, **env)
    assert re.search(rf"{number}_\w+ +\| +PASSED", output), output[-3000:]


def test_franz_go(cluster: Cluster, tmp_path: Path) -> None:
    env = {"KGO_SEEDS": cluster.address, "KGO_TEST_RF": cluster.size}
    run_go_test(built(franz_go), "TestTxnEtl", tmp_path, **env)


def confluent_kafka_go(folder: Path) -> None:
    # The latest release no longer has these tests in its module.
    copy_go_module("github.com/confluentinc/confluent-kafka-go/v2@v2.14.1", folder)
    for file in (folder / "kafka").glob("*_test.go"):
        if file.name not in ("txn_integration_test.go", "testhelpers_test.go"):
            file.unlink()  # They import Docker's libraries.
    patch(folder / "kafka" / "testhelpers_test.go", r'"localhost:909\d"', '""')
    # With a negative timeout, Flush does not wait at all.
    patch(folder / "kafka" / "txn_integration_test.go", r"Flush\(-1\)", "Flush(60000)")
    run("go", "test", "-c", "-vet=off", "-o", "runner", "./kafka", cwd=folder, CGO_CFLAGS="-O0")


@pytest.mark.parametrize("test", ["TestTransactionalProducer", "TestTransactionalSendOffsets"])
def test_confluent_kafka_go(cluster: Cluster, tmp_path: Path, test: str) -> None:
    (tmp_path / "testconf.json").write_text(json.dumps({"Brokers": cluster.address}))
    run_go_test(built(confluent_kafka_go), test, tmp_path)


def test_confluent_kafka_python(cluster: Cluster, tmp_path: Path) -> None:
    checkout = os.environ.get("CONFLUENT_KAFKA_PYTHON", "")
    if not checkout:
        skip("CONFLUENT_KAFKA_PYTHON does not name a checkout; the PyPI packages have no tests")
    shutil.copytree(Path(checkout) / "tests", tmp_path / "tests")
    # These tests need neither the cluster launcher nor the schema registry's packages.
    unused = r"from (trivup|\S+schema_registry).*"
    patch(tmp_path / "tests/integration/cluster_fixture.py", unused, "")
    command = [sys.executable, "-m", "pytest", "tests/integration/producer/test_transactions.py"]
    output = run(*command, cwd=tmp_path, BROKERS=cluster.address)
    assert re.search(r"= \d+ passed", output) and "skipped" not in output, output[-3000:]


def kafka_streams(folder: Path) -> None:
    modules = ["streams-integration-tests", "streams", "clients", "server-common"]
    artifacts = [f"org.apache.kafka:kafka-{module}:4.3.1:jar:test" for module in modules]
    artifacts += ["org.junit.platform:junit-platform-console-standalone:6.1.3"]
    artifacts += ["org.hamcrest:hamcrest:3.0", "org.mockito:mockito-core:5.25.0"]
    copy = ["-B", "-f", jvm.HERE / "pom.xml", "dependency:copy", f"-DoutputDirectory={folder}"]
    for artifact in artifacts:
        run(need("mvn"), *copy, f"-Dartifact={artifact}", cwd=folder)


@pytest.mark.parametrize(
    "test",
    [
        "EosIntegrationTest",
        "EOSUncleanShutdownIntegrationTest",
        "GlobalKTableEOSIntegrationTest",
        "StandbyTaskEOSIntegrationTest",
        "StandbyTaskEOSMultiRebalanceIntegrationTest",
    ],
)
def test_kafka_streams(cluster: Cluster, tmp_path: Path, test: str) -> None:
    classes = tmp_path / "classes"
    path = ["-cp", f"{classes}:{jvm.jars()}/*:{built(kafka_streams)}/*"]
    sources = (jvm.HERE / "streams").glob("*.java")
    run(need("javac"), *path, "-d", classes, *sources, cwd=tmp_path)
    java = ["java", "-Xmx1g", f"-Djava.io.tmpdir={tmp_path}", *jvm.FAST, *jvm.LOGGING, *path]
    junit = ["org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests"]
    junit += ["--details=testfeed"]
    junit += [f"--select-class=org.apache.kafka.streams.integration.{test}"]
    output = run(*java, *junit, cwd=tmp_path, BROKERS=cluster.address)
    assert re.search(r" [1-9]\d* tests successful", output), output[-3000:]
