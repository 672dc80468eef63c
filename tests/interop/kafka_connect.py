"""Debezium on Kafka Connect, and MirrorMaker 2, each with the configuration in the manual.

Their JVMs take minutes, so pytest does not collect this file by itself. `make test-release` does.
"""

import json
import re
import subprocess
import urllib.request
from contextlib import ExitStack, closing
from decimal import Decimal

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from conftest import REPO, WELLHEAD, Server, need, until
from jvm import FAST, HERE, LOGGING, dependencies, free_port
from nodes import Nodes
from sink_targets import PASSWORD, USER, Postgres, connection, eventually, queries

START_SECONDS = 300


def block(page, heading, language):
    section = (REPO / "docs" / page).read_text().partition(heading)[2]
    return re.search(rf"```{language}\n(.*?)```", section, re.S)[1]


def properties(text):
    return dict(line.split("=", 1) for line in text.splitlines() if not line.startswith("#"))


class Worker:
    """A main class of Kafka Connect that takes a properties file."""

    def __init__(self, home, main, config):
        self.log, path = home / "connect.log", home / "connect.properties"
        path.write_text("".join(f"{name}={value}\n" for name, value in config.items()))
        classpath = f"{dependencies('connect', HERE / 'connect/pom.xml')}/*"
        self.command = [need("java"), "-Xmx768m", *FAST, *LOGGING, "-cp", classpath]
        self.command += [f"org.apache.kafka.connect.{main}", path]
        self.start()

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def close(self):
        self.process.kill()
        self.process.wait(30)

    def wait_for(self, condition):
        try:
            until(lambda: self.process.poll() is not None or condition(), START_SECONDS)
            assert self.process.poll() is None
        except AssertionError:
            pytest.fail(self.log.read_text()[-4000:])


ORDERS = """
    CREATE TABLE orders (id integer PRIMARY KEY, city text DEFAULT 'Oslo', price numeric(10,2),
      note text, paid boolean, day date, at timestamptz(3), opens time, wait interval, uid uuid,
      doc jsonb, tags text[], weight float8);
    ALTER TABLE orders ALTER note SET STORAGE EXTERNAL;
    ALTER TABLE orders REPLICA IDENTITY FULL;
    INSERT INTO orders (id, city, price) SELECT n, 'c' || n % 5, n / 4.0
      FROM generate_series(1, 200) n;
    INSERT INTO orders VALUES (0, 'Rome', 0.5, repeat('large', 2000), true, '2024-02-29',
      '2024-02-29 12:30:05.25+01', '09:30:00.000001', '1 year 2 mons -3 days 04:05:06.000007',
      gen_random_uuid(), '{"a": [1, null]}', '{x,NULL}', 0.1);
"""
CHANGES = """
    UPDATE orders SET price = price + 1 WHERE id % 3 = 0;
    DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE id > 0 ORDER BY id LIMIT 10);
    UPDATE orders SET id = id + 1000, city = 'Bern' WHERE id % 50 = 17;
    INSERT INTO orders (id, city, price, wait) SELECT max(id) + 1, NULL, 7, '-1.5 s' FROM orders;
"""


class Capture:
    """PostgreSQL, a node, and a distributed worker with the guide's connector."""

    def __init__(self, home, stack):
        self.postgres = postgres = stack.enter_context(closing(Postgres()))
        assert postgres.client("psql", "-c", "ALTER SYSTEM SET wal_level=logical").returncode == 0
        postgres.crash()
        postgres.start()
        postgres.execute(ORDERS)

        self.server = Server(home / "data", connection("warehouse", postgres.keys()))
        stack.callback(self.server.stop)
        self.node, self.url = Nodes.of([self.server]), f"http://127.0.0.1:{free_port()}"

        (home / "plugins").mkdir()
        (home / "plugins/debezium").symlink_to(dependencies("debezium", HERE / "debezium/pom.xml"))
        config = {
            "bootstrap.servers": self.server.address,
            "listeners": self.url,
            "group.id": "connect",
            "plugin.path": home / "plugins",
            "plugin.discovery": "service_load",
            "scheduled.rebalance.max.delay.ms": 0,
            "offset.flush.interval.ms": 1000,
        }
        for part in "key", "value":
            config[f"{part}.converter"] = "org.apache.kafka.connect.storage.StringConverter"
        for topic in "config", "offset", "status":
            config[f"{topic}.storage.topic"] = f"connect-{topic}"
            config[f"{topic}.storage.replication.factor"] = 1
        self.worker = stack.enter_context(closing(Worker(home, "cli.ConnectDistributed", config)))
        self.worker.wait_for(lambda: self.rest("/health"))

    def rest(self, path, body=None):
        data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        request = urllib.request.Request(self.url + path, data, headers, method=body and "PUT")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(request, timeout=120) as response:
                return json.load(response)
        except OSError:
            if body:
                raise
            return {}

    def connect(self, **overrides):
        config = properties(block("use-cases/pipelines.md", "## Change data", "properties"))
        database = {"hostname": "127.0.0.1", "port": self.postgres.port, "dbname": "postgres"}
        database |= {"user": USER, "password": PASSWORD}
        config |= {f"database.{name}": value for name, value in database.items()}
        config |= {name.replace("_", "."): value for name, value in overrides.items()}
        self.rest(f"/connectors/{config['name']}/config", config)

    def wait_for_records(self, topic, count):
        consume = ("consume", topic, "-o", "beginning", "-e", "-f", "%o\n")
        self.worker.wait_for(lambda: len(self.node.run(*consume, check=False).split()) >= count)

    def shell(self, script):
        command = [WELLHEAD, "shell", self.server.address, "--json", "-c", script]
        return subprocess.run(command, capture_output=True, text=True, timeout=120)

    def rows(self, script):
        done = self.shell(script)
        assert done.returncode == 0, done.stderr
        return [json.loads(line, parse_float=Decimal) for line in done.stdout.splitlines()]

    def expect_sinks(self):
        for sink, source in [
            ("SELECT city, total FROM revenue", "SELECT city, sum(price) FROM orders GROUP BY 1"),
            ("SELECT {} FROM copied", "SELECT {} FROM orders"),
        ]:
            columns = "id, city, price, md5(note), paid, day, at, opens, wait, uid, doc, weight"
            columns += ", to_jsonb(tags)"
            expected = self.postgres.execute(f"{source.format(columns)} ORDER BY 1")
            query = f"{sink.format(columns)} ORDER BY 1"
            eventually(
                lambda q=query: self.postgres.client("psql", "-XAtc", q).stdout.strip(), expected
            )


@pytest.fixture(scope="module")
def capture(tmp_path_factory):
    with ExitStack() as stack:
        yield Capture(tmp_path_factory.mktemp("capture"), stack)


def test_debezium_keeps_the_sinks_equal_to_the_database_through_kills(capture):
    postgres, topic = capture.postgres, "shop.public.orders"
    capture.connect()
    capture.wait_for_records(topic, 201)
    assert "cleanup.policy=compact" in capture.node.run("topic", "describe", topic).replace(" ", "")

    script = block("use-cases/pipelines.md", "## Change data", "sql")
    script += "CREATE SINK copy FROM orders WITH (connection = 'warehouse', table = 'copied')"
    done = capture.shell(script)
    assert done.returncode == 0 and "arning" not in done.stderr, done.stderr
    capture.expect_sinks()
    postgres.execute(CHANGES)
    capture.expect_sinks()

    postgres.execute(CHANGES)
    capture.worker.close()
    capture.server.kill()
    postgres.execute(CHANGES)
    capture.server.start()
    capture.worker.start()
    last_id = postgres.execute("SELECT max(id) FROM orders")
    latest = f"SELECT id FROM orders WHERE id = {last_id}"
    capture.worker.wait_for(lambda: capture.shell(latest).stdout)
    capture.expect_sinks()
    assert [query["dropped"] for query in queries(capture.node).values()] == [0] * 3

    postgres.execute("ALTER TABLE orders ADD rush boolean; UPDATE orders SET rush = true")
    total = int(postgres.execute("SELECT count(*) FROM orders"))
    rushed = script.replace("CREATE TABLE", "CREATE OR REPLACE TABLE").partition(";")[0]
    rushed += "; SELECT count(*) AS n FROM orders WHERE rush"
    eventually(lambda: capture.shell(rushed).stdout.strip(), f'{{"n":{total}}}')
    eventually(
        lambda: postgres.client("psql", "-XAtc", "SELECT count(rush) FROM copied").stdout,
        f"{total}\n",
    )

    postgres.execute("TRUNCATE orders")
    task = lambda: capture.rest("/connectors/shop/status").get("tasks", [{}])[0]
    eventually(lambda: task().get("state"), "FAILED")
    assert "Compacted topic cannot accept message without key" in task()["trace"]

    postgres.execute("INSERT INTO orders (id) VALUES (1)")
    capture.connect(topic_prefix="again")
    capture.wait_for_records("again.public.orders", 1)
    postgres.execute("INSERT INTO orders (id) VALUES (2)")
    capture.wait_for_records("again.public.orders", 2)
    again = script.partition(";")[0].replace("shop.", "again.").replace("TABLE orders", "TABLE t")
    assert capture.rows(f"{again}; SELECT id FROM t ORDER BY id") == [{"id": 1}, {"id": 2}]


def test_debezium_keys_with_microseconds_and_tables_without_a_key(capture):
    capture.postgres.execute("""
        CREATE TABLE ticks (at timestamp PRIMARY KEY, wait interval);
        INSERT INTO ticks SELECT '2024-01-01'::timestamp + n * interval '250 us', '1 day 2 s'
          FROM generate_series(0, 99) n;
        CREATE TABLE visits (page text);
        INSERT INTO visits VALUES ('home'), ('home');
    """)
    capture.connect(
        name="other",
        slot_name="other",
        publication_name="other",
        topic_prefix="other",
        table_include_list="public.ticks,public.visits",
        interval_handling_mode="numeric",
        topic_creation_default_cleanup_policy="delete",
    )
    capture.wait_for_records("other.public.ticks", 100)
    capture.wait_for_records("other.public.visits", 2)
    ticks, visits = (
        f"WITH (topic = 'other.public.{table}', format = 'debezium_json')"
        for table in ("ticks", "visits")
    )

    assert capture.rows(f"""
        CREATE TABLE ticks {ticks};
        CREATE MATERIALIZED VIEW waits AS SELECT wait, count(*) AS n FROM ticks GROUP BY wait;
        SELECT wait::text, n FROM waits""") == [{"wait": "1 day 00:00:02", "n": 100}]
    capture.rows(f"""
        CREATE TABLE coarse (at timestamp PRIMARY KEY, wait interval) {ticks};
        CREATE MATERIALIZED VIEW merged AS SELECT count(*) AS n FROM coarse""")
    eventually(lambda: "digits beyond milliseconds" in str(queries(capture.node)["merged"]), True)

    assert "its records have no key" in capture.shell(f"CREATE TABLE visits {visits}").stderr
    keyed = f"CREATE TABLE keyed (page text PRIMARY KEY) {visits}; SELECT count(*) FROM keyed"
    assert "the records without a key are left out" in capture.shell(keyed).stderr
    streamed = f"CREATE STREAM visits {visits}; SELECT page FROM visits"
    assert capture.rows(streamed) == [{"page": "home"}] * 2


def committed_records(address, topic):
    config = {"bootstrap.servers": address, "group.id": "reader", "enable.partition.eof": True}
    with closing(Consumer({**config, "enable.auto.commit": False})) as consumer:
        open_partitions = set(consumer.list_topics(timeout=30).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, 0) for partition in open_partitions])
        records = []
        while open_partitions:
            m = consumer.poll(60)
            if m.error():
                open_partitions.discard(m.partition())
            else:
                records.append((m.partition(), m.key(), m.value(), m.headers(), m.timestamp()))
    return sorted(records, key=lambda record: record[0])


def test_mirror_maker_copies_committed_records_configs_and_group_offsets(kafka, server, tmp_path):
    source, target = ({"bootstrap.servers": cluster.address} for cluster in (kafka, server))
    admin = AdminClient(source)
    topic = NewTopic("orders", 2, config={"cleanup.policy": "compact"})
    admin.create_topics([topic])["orders"].result()
    producer = Producer({**source, "transactional.id": "orders"})
    producer.init_transactions()

    def write(numbers, end):
        producer.begin_transaction()
        for n in numbers:
            value = None if n % 10 == 9 else f"order {n}"
            producer.produce("orders", value, str(n), partition=n % 2, headers=[("n", b"%d" % n)])
        assert producer.flush(60) == 0
        end()

    write(range(100), producer.commit_transaction)
    write(range(100, 150), producer.abort_transaction)
    write(range(150, 200), producer.commit_transaction)

    config = properties(block("guides/migrating.md", "### Copy the records", "properties"))
    config |= {"old.bootstrap.servers": kafka.address, "new.bootstrap.servers": server.address}
    # Both clusters have one node. Checkpoints are otherwise a minute apart, and approximate.
    topics = "config.storage offset.storage status.storage"
    topics += " checkpoints.topic heartbeats.topic offset-syncs.topic"
    config |= {f"{name}.replication.factor": 1 for name in topics.split()}
    config |= {"replication.factor": 1, "offset.lag.max": 0, "plugin.discovery": "service_load"}
    config |= {f"{job}.interval.seconds": 1 for job in ("emit.checkpoints", "sync.group.offsets")}
    config |= {"refresh.groups.interval.seconds": 1, "offset.flush.interval.ms": 1000}
    with closing(Consumer({**source, "group.id": "billing"})) as billing:
        billing.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)

    node = Nodes.of([server])
    with closing(Worker(tmp_path, "mirror.MirrorMaker", config)) as worker:
        consume = ("consume", "orders", "-o", "beginning", "-e", "-f", "%k\n")
        worker.wait_for(lambda: len(node.run(*consume, check=False).split()) >= 150)
        write(range(200, 220), producer.commit_transaction)
        expected = committed_records(kafka.address, "orders")
        assert len(expected) == 170
        eventually(lambda: committed_records(server.address, "orders"), expected)
        assert "cleanup.policy=compact" in node.run("topic", "describe", "orders").replace(" ", "")

        # Partition 0 has 85 committed records, 25 aborted ones and four markers.
        with closing(Consumer({**source, "group.id": "billing"})) as billing:
            billing.commit(offsets=[TopicPartition("orders", 0, 113)], asynchronous=False)
        with closing(Consumer({**target, "group.id": "billing"})) as billing:
            first = [TopicPartition("orders", 0)]
            worker.wait_for(lambda: billing.committed(first, 30)[0].offset == 85)
