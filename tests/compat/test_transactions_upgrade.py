"""Transactions wait until an upgrade from 0.2.0 is finalized, and then keep that release out."""

import json
import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from cluster import Cluster, until
from kit import WELLHEAD, Server, run
from make_topics import create
from test_rolling_upgrade import released
from wire import PATIENCE_S

pytestmark = pytest.mark.upgrade


def new_producer(address: str) -> Producer:
    return Producer({"bootstrap.servers": address, "transactional.id": "a", "log_level": 0})


def abort_and_commit(address: str) -> None:
    create(address, "t")
    producer = new_producer(address)
    producer.init_transactions(PATIENCE_S)
    producer.list_topics("t", PATIENCE_S)
    for value, end in [(b"no", producer.abort_transaction), (b"yes", producer.commit_transaction)]:
        producer.begin_transaction()
        producer.produce("t", value, partition=0)
        assert producer.flush(PATIENCE_S) == 0
        end(PATIENCE_S)
    consumer = Consumer({"bootstrap.servers": address, "group.id": "g"})
    consumer.assign([TopicPartition("t", 0, 0)])
    assert [m.value() for m in consumer.consume(1, PATIENCE_S)] == [b"yes"]
    consumer.close()


def refusal(data: Path) -> str:
    command = [str(released("0.2.0")), "serve", "--data", str(data), "--listen", "127.0.0.1:0"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 1
    return done.stderr


def test_release_2_refuses_a_directory_with_transactions(tmp_path: Path) -> None:
    with Server(tmp_path / "data") as server:
        abort_and_commit(server.address)
    assert 'format "3"' in refusal(tmp_path / "data")


def level(address: str) -> int:
    status = run(WELLHEAD, "cluster", "status", "--json", "-b", address)
    return int(json.loads(status)["wellhead_version"])


def test_an_upgrade_can_be_rolled_back_until_it_is_finalized(tmp_path: Path) -> None:
    with Cluster(released("0.2.0"), tmp_path) as c:
        c.found()
        for node in c.nodes:
            node.end()
            node.start(WELLHEAD)
            c.settle()
        with pytest.raises(KafkaException):
            new_producer(c.address).init_transactions(1)
        topics = new_producer(c.address).list_topics(timeout=PATIENCE_S).topics
        assert "__transaction_state" not in topics
        assert level(c.address) == 0
        until("it is logged", lambda: "cluster finalize" in c.nodes[0].log.read_text())
        for binary in (released("0.2.0"), WELLHEAD):
            c.nodes[0].end()
            c.nodes[0].start(binary)
            c.settle()
        assert "from 0 to 5" in run(WELLHEAD, "cluster", "finalize", "-b", c.address)
        assert level(c.address) == 5
        abort_and_commit(c.address)
        files = [node.data / "meta.properties" for node in c.nodes]
        until("all have format 4", lambda: all("format=4" in f.read_text() for f in files))
        c.nodes[0].end()
        assert 'format "4"' in refusal(c.nodes[0].data)
        c.nodes[0].start(WELLHEAD)
        c.settle()
