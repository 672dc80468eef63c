"""Writes features-NAME.tar.gz: transactions, a queue and a stored query.

It has them on a killed node and on a killed cluster. These features raise the data format, so the
other fixtures lack them. `make fixture NAME=v3` runs this.
"""

import json
import sys
import tarfile
import tempfile
from pathlib import Path

import wellhead
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from cluster import Cluster
from kit import HERE, WELLHEAD, Server, run
from make_data import nobodys
from make_topics import create, until, wait
from wire import PATIENCE_S

#: A fixture is opened years after it was written.
NO_EXPIRY = ("log.retention.ms=-1", f"offsets.retention.minutes={2**31 - 1}")


def sql(address, statements):
    output = run(WELLHEAD, "-b", address, "--json", "sql", "--server", "-e", statements)
    return [json.loads(line) for line in output.splitlines()]


def wait_for_total(address, n):
    query = "SELECT n FROM totals WHERE item = 'tea'"
    until(f"a total of {n}", lambda: sql(address, query) == [{"n": n}])


def begin_transaction(address, value):
    producer = Producer({"bootstrap.servers": address, "transactional.id": "ledger"})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    producer.produce("ledger", value)
    assert producer.flush(PATIENCE_S) == 0
    return producer


def populate(address):
    with wellhead.JobQueue("jobs", address) as queue:
        queue.put("finished")
        queue.work(lambda job: None, until_empty=True)
        queue.put("waiting")

    sql(
        address,
        """CREATE STREAM orders (item string, n int) WITH (partitions = 1);
        CREATE TABLE totals AS SELECT item, sum(n) AS n FROM orders GROUP BY item;
        INSERT INTO orders VALUES ('tea', 2), ('tea', 3)""",
    )
    wait_for_total(address, 5)
    # Without its input, the total can only come from the stored state.
    admin = AdminClient({"bootstrap.servers": address})
    wait(admin.delete_records([TopicPartition("orders", 0, 2)]))

    create(address, "ledger")
    begin_transaction(address, "committed").commit_transaction(PATIENCE_S)
    begin_transaction(address, "aborted").abort_transaction(PATIENCE_S)
    begin_transaction(address, "open")


def main(name):
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        server = Server(data, *NO_EXPIRY)
        try:
            populate(server.address)
        finally:
            server.kill()
        with Cluster(WELLHEAD, Path(folder) / "cluster", *NO_EXPIRY) as cluster:
            cluster.found()
            populate(cluster.address)
        with tarfile.open(HERE / f"features-{name}.tar.gz", "w:gz") as tar:
            tar.add(data, data.name, filter=nobodys)
            for node in cluster.nodes:
                tar.add(node.data, node.data.relative_to(folder), filter=nobodys)


if __name__ == "__main__":
    main(sys.argv[1])
