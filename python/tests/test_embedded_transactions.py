"""The transaction of a producer in the broker's process ends with that process."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import wellhead

PROGRAM = """
import os, sys, wellhead
broker = wellhead.Broker(sys.argv[1])
config = {"bootstrap.servers": broker.bootstrap_servers}
producer = wellhead.Producer({**config, "transactional.id": "a", "transaction.timeout.ms": 900000})
with producer.transaction():
    producer.produce("orders", "uncommitted", partition=0)
    producer.flush()
    with wellhead.Producer(config) as plain:
        plain.produce("orders", "plain", partition=0)
    if sys.argv[2] == "close":
        broker.close()
    os._exit(0)
"""


@pytest.mark.parametrize("ending", ["crash", "close"])
def test_the_next_process_reads_past_an_open_transaction(tmp_path: Path, ending: str) -> None:
    subprocess.run([sys.executable, "-c", PROGRAM, str(tmp_path), ending], check=True, timeout=60)
    with wellhead.Broker(tmp_path) as broker:
        config = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "report"}
        with wellhead.Consumer(config) as consumer:
            consumer.assign([wellhead.TopicPartition("orders", 0, 0)])
            assert [m.value() for m in consumer.consume(1, 60)] == [b"plain"]


MEMBER = """
import os, sys, wellhead
folder, seed, token = sys.argv[1:]
broker = wellhead.Broker(folder, "127.0.0.1:0", join=seed, token=token)
config = {"bootstrap.servers": broker.bootstrap_servers, "transaction.timeout.ms": 900000}
producer = wellhead.Producer({**config, "transactional.id": "member"})
with producer.transaction():
    producer.produce("orders", "uncommitted", partition=0)
    assert producer.flush(60) == 0
    os._exit(0)
"""


@pytest.mark.skipif("WELLHEAD_BIN" not in os.environ, reason="WELLHEAD_BIN names the command")
def test_a_members_restart_aborts_only_its_own_transactions(tmp_path):
    with wellhead.Broker(tmp_path / "one", "127.0.0.1:0") as founder:
        config = {"bootstrap.servers": founder.bootstrap_servers}
        command = [os.environ["WELLHEAD_BIN"], "cluster", "token", "--data", tmp_path / "one"]
        token = subprocess.check_output(command, text=True).strip()
        seed, folder = founder.bootstrap_servers, tmp_path / "two"
        ours = {"transactional.id": "founder", "transaction.timeout.ms": 900000}
        with wellhead.Producer(config | ours) as producer, producer.transaction():
            # The founder is still alone, so it becomes the coordinator of both transactions.
            producer.produce("orders", "first", partition=0)
            assert producer.flush(60) == 0
            member = [sys.executable, "-c", MEMBER, folder, seed, token]
            subprocess.run(member, check=True, timeout=120)
            restarted = wellhead.Broker(folder, "127.0.0.1:0", join=seed, token=token)
            producer.produce("orders", "last", partition=0)
        with restarted, wellhead.Consumer(config | {"group.id": "report"}) as consumer:
            consumer.assign([wellhead.TopicPartition("orders", 0, 0)])
            assert [m.value() for m in consumer.consume(2, 60)] == [b"first", b"last"]
