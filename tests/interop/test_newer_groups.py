"""A directory of a Kafka whose consumers used the newer group protocol (KIP-848): its offsets are
read, and the consumers go on."""

import confluent_kafka as ck
from conftest import Server
from jvm import Kafka, copy_data


def read(address, n, **more):
    c = ck.Consumer(
        {
            "bootstrap.servers": address,
            "group.id": "newer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            **more,
        }
    )
    c.subscribe(["t"])
    got = []
    while len(got) < n:
        got += [m.value() for m in c.consume(n - len(got), 30) if m.error() is None]
    c.commit(asynchronous=False)
    c.close()
    return got


def test_a_newer_group_goes_on_here(jvm, tmp_path):
    kafka = Kafka(tmp_path / "kafka")
    kafka.start(jvm)
    try:
        p = ck.Producer({"bootstrap.servers": kafka.address})
        for i in range(10):
            p.produce("t", b"%d" % i, partition=0)
        assert p.flush(30) == 0
        assert read(kafka.address, 4, **{"group.protocol": "consumer"}) == [b"0", b"1", b"2", b"3"]
    finally:
        kafka.stop()
    copy_data(kafka.data, tmp_path / "data")
    ours = Server(tmp_path / "data", ["-c", "node.id=1"])
    try:
        assert read(ours.address, 3) == [b"4", b"5", b"6"]
        assert read(ours.address, 3, **{"group.protocol": "consumer"}) == [b"7", b"8", b"9"]
    finally:
        ours.stop()
