"""Produces and consumes orders, with a broker in this process."""

import tempfile

import wellhead

# A broker in this process. With Broker("./data"), the records outlive the program.
with tempfile.TemporaryDirectory() as data, wellhead.Broker(data) as broker:
    servers = {"bootstrap.servers": broker.bootstrap_servers}
    with wellhead.Producer(servers) as producer:
        for item in ("tea", "milk", "bread"):
            producer.produce("orders", key="ann", value=item)

    group = {"group.id": "report", "auto.offset.reset": "earliest"}
    with wellhead.Consumer(servers | group) as consumer:
        consumer.subscribe(["orders"])
        print([order.value() for order in consumer.consume(3)])  # [b'tea', b'milk', b'bread']
