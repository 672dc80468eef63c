"""Properties as operators have them: Kafka's own server.properties, its list of properties, and its
tool that changes settings of a running broker."""

import re
import signal
import subprocess

from conftest import REPO, WELLHEAD, until

# What Apache Kafka 4 ships as config/server.properties, without its comments; ports and directory are
# the test's own.
SHIPPED = """\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs={dir}/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
#log.flush.interval.messages=10000
log.retention.hours=168
#log.retention.bytes=1073741824
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
"""


def test_kafkas_own_server_properties_starts_a_broker(tmp_path):
    config = tmp_path / "server.properties"
    config.write_text(SHIPPED.format(dir=tmp_path))
    log = tmp_path / "log"
    with open(log, "wb") as to:
        process = subprocess.Popen([WELLHEAD, "serve", "--config", str(config)], stdout=to, stderr=to)
    try:
        listening = until(lambda: re.search(r"listens on (\S+),", log.read_text()) or process.poll() is not None)
        assert listening is not True, log.read_text()
        made = subprocess.run([WELLHEAD, "topic", "create", "t", "--bootstrap", listening[1]], capture_output=True, text=True, timeout=60)
        assert made.returncode == 0, made
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait(30)
    assert (tmp_path / "kraft-combined-logs" / "meta.properties").exists()
    # What changes nothing is said once.
    said = [line for line in log.read_text().splitlines() if "no effect here" in line]
    assert len(said) == 1 and "num.io.threads" in said[0] and "num.partitions" not in said[0], said


def test_kafkas_list_of_properties_is_the_one_that_ours_is_held_against(newest_jvm):
    outcome = newest_jvm.call("ConfigTable", seconds=120)
    assert outcome.code == 0, outcome
    listed = REPO / "tests" / "vectors" / "kafka_properties.tsv"
    assert outcome.out == listed.read_text(), f"{listed} is not what tests/interop/java/src/ConfigTable.java prints"


def test_levels_of_the_log_are_shown_and_changed_by_kafkas_tool(jvm, server):
    def tool(*args, code=0):
        entity = ["--entity-type", "broker-loggers", "--entity-name", "1"]
        outcome = jvm.call("kafka.admin.ConfigCommand", "--bootstrap-server", server.address, *entity, *args)
        assert outcome.code == code, outcome
        return outcome.out + outcome.err

    assert "wellhead_log=WARN" in tool("--describe")
    tool("--alter", "--add-config", "wellhead_log=DEBUG")
    described = tool("--describe")
    assert "wellhead_log=DEBUG" in described and "wellhead_net=WARN" in described, described
    tool("--alter", "--delete-config", "wellhead_log")
    assert "wellhead_log=WARN" in tool("--describe")
    assert "Invalid broker logger(s): kafka.server" in tool("--alter", "--add-config", "kafka.server=DEBUG", code=1)
