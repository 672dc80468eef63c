"""The application of test_restore_drill.py: ADDRESS PROPERTIES_JSON JOBS_FILE.

It runs until it is killed. With an `embedded://` address, it hosts the broker itself.
"""

import itertools
import json
import sys
import threading
import time

import wellhead
from conftest import until
from wellhead.admin import AdminClient

#: The orders that expire before the load begins.
EXPIRED = range(300)
ITEMS, ACCOUNTS = 7, 5
STATEMENTS = """
CREATE TABLE orders (id bigint, item text) WITH (partitions = 3);
CREATE TABLE deposits (account text, n bigint);
CREATE PIPELINE shop AS BEGIN
  CREATE MATERIALIZED VIEW invoices AS SELECT id, item FROM orders WHERE id >= 0;
  CREATE MATERIALIZED VIEW totals AS SELECT item, count(*) AS n FROM invoices GROUP BY item;
  CREATE MATERIALIZED VIEW balances AS SELECT account, sum(n) AS n FROM deposits GROUP BY account;
END;
CREATE SINK report FROM totals WITH (connection = 'warehouse', table = 'totals');
CREATE SINK page FROM invoices WITH (connection = 'hook')
"""


def order(number):
    return {"id": number, "item": f"item{number % ITEMS}"}


def host(address, properties):
    """The embedded broker, or None."""
    directory = address.removeprefix("embedded://")
    return wellhead.Broker(directory, config=properties) if directory != address else None


def expire_orders(address):
    admin = AdminClient({"bootstrap.servers": address})
    resource = wellhead.admin.ConfigResource
    for retention_ms in ("1", "604800000"):
        entry = wellhead.admin.ConfigEntry(
            "retention.ms", retention_ms, incremental_operation=wellhead.admin.AlterConfigOpType.SET
        )
        changes = [resource("topic", "orders", incremental_configs=[entry])]
        for future in admin.incremental_alter_configs(changes).values():
            future.result(60)
        with wellhead.connect(address) as db:
            until(lambda: db.execute("SELECT count(*) FROM orders").fetchone()[0] == 0, 120)


def main(address, properties, jobs_path):
    broker = host(address, json.loads(properties))
    address = broker.bootstrap_servers if broker else address
    store = wellhead.EventStore("deposits", address, partitions=2)
    queue = wellhead.JobQueue("emails", address, partitions=1)
    producer = wellhead.Producer({"bootstrap.servers": address})
    with wellhead.connect(address) as db:
        db.execute(STATEMENTS)

    def finish(job):
        with open(jobs_path, "ab") as jobs:
            jobs.write(job.value() + b"\n")

    # The queue's start offset stays at this job.
    queue.put("-1", delay=30 * 86400)
    threading.Thread(target=queue.work, args=[finish], daemon=True).start()
    queue.put_many([str(number) for number in EXPIRED])
    for number in EXPIRED:
        producer.produce("orders", json.dumps(order(number)), partition=number % 3)
    producer.flush()
    with wellhead.connect(address) as db:
        until(lambda: db.execute("SELECT sum(n) FROM totals").fetchone()[0] == len(EXPIRED), 120)
    expire_orders(address)
    print("expired", flush=True)

    for number in itertools.count(len(EXPIRED)):
        account = f"account{number % ACCOUNTS}"
        version = store.read(account, last=1).version
        store.append(account, [{"account": account, "n": number}], expected=version)
        producer.produce("orders", json.dumps(order(number)), partition=number % 3)
        queue.put(str(number))
        time.sleep(0.005)


if __name__ == "__main__":
    main(*sys.argv[1:])
