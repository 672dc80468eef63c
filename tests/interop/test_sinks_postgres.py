"""A PostgreSQL sink equals its table at every commit, through transactions and compaction."""

import json
import random
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import confluent_kafka
import pytest
import wellhead
from nodes import Nodes
from sink_node import SinkNode
from sink_targets import Postgres, connection, eventually, queries


class Setup(SinkNode):
    def __init__(self, home: Path, postgres: Postgres) -> None:
        args = [
            "-c",
            "log.cleaner.backoff.ms=100",
            *connection("folder", {"url": f"file://{home}"}),
        ]
        args += connection("db", postgres.keys()) + connection("alias", postgres.keys())
        # The markers of a transaction travel to other nodes.
        self.postgres, self.node = postgres, Nodes(home, 3, args)
        self.node.together()
        self.config = {"bootstrap.servers": self.node.all[0].address}

    def expect_rows(self, table: str, *rows: tuple[object, ...]) -> None:
        eventually(lambda: [tuple(row.values()) for row in self.postgres.rows(table)], list(rows))

    def expect_warning(self, sink: str, text: str) -> None:
        eventually(lambda: text in (queries(self.node)[sink]["warnings"] or ""), True)

    def pause(self, *sinks: str) -> None:
        self.sql("".join(f"PAUSE {sink};" for sink in sinks))
        eventually(lambda: {queries(self.node)[sink]["state"] for sink in sinks}, {"paused"})

    def producer(self, name: str, client=wellhead):
        producer = client.Producer(self.config | {"transactional.id": name, "linger.ms": 0})
        producer.init_transactions()
        return producer

    def audit(self, table: str) -> Callable[[], list[int]]:
        """Returns the sums of the column n at all later commits of the table's sink."""
        self.postgres.execute(f"""CREATE TABLE {table}_sums (id bigint PRIMARY KEY, total numeric);
            CREATE FUNCTION {table}_audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                INSERT INTO {table}_sums SELECT txid_current(), coalesce(sum(n), 0) FROM {table}
                ON CONFLICT (id) DO UPDATE SET total = excluded.total; RETURN NULL; END $$;
            CREATE TRIGGER {table}_audit AFTER UPDATE ON wellhead_sink_offsets FOR EACH ROW
                WHEN (NEW.topic = '{table}') EXECUTE FUNCTION {table}_audit()""")
        return lambda: [row["total"] for row in self.postgres.rows(f"{table}_sums")]

    def keys(self, topic: str) -> list[bytes]:
        """Those of all records in the first partition."""
        config = {"group.id": "keys", "enable.partition.eof": True, "enable.auto.commit": False}
        with closing(wellhead.Consumer(self.config | config)) as consumer:
            consumer.assign([wellhead.TopicPartition(topic, 0, wellhead.OFFSET_BEGINNING)])
            keys = []
            while not (record := consumer.poll(30)).error():
                keys.append(record.key())
            return keys


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Setup]:
    with closing(Postgres()) as postgres:
        setup = Setup(tmp_path_factory.mktemp("postgres-sinks"), postgres)
        yield setup
        setup.node.stop()


@pytest.fixture
def s(servers: Setup) -> Iterator[Setup]:
    yield servers
    servers.drop_sinks()


def write(producer, topic: str, *rows: tuple[int, int, int]) -> None:
    """Begins a transaction with these partitions, ids and values of n."""
    producer.begin_transaction()
    for partition, key, n in rows:
        producer.produce(topic, json.dumps({"n": n}), str(key), partition=partition)
    assert producer.flush(30) == 0


def compacted_table(s: Setup, name: str, retention_ms: int) -> None:
    configs = ["cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01"]
    configs.append(f"delete.retention.ms={retention_ms}")
    s.node.run("topic", "create", name, "--partitions", 1, *(a for c in configs for a in ("-c", c)))
    s.sql(f"CREATE TABLE {name} (id text PRIMARY KEY, n int)")


def compact_until(s: Setup, topic: str, is_done: Callable[[list[bytes]], bool]) -> None:
    """Rolls segments by writing the key 9."""
    eventually(lambda: s.produce(topic, ("9", '{"n":1}')) or is_done(s.keys(topic)), True)


def test_rows_whose_tombstones_expired_are_deleted_or_reported(s: Setup) -> None:
    s.postgres.execute("""CREATE TABLE known (n int PRIMARY KEY); INSERT INTO known VALUES (1);
        CREATE TABLE own (id int UNIQUE, n int REFERENCES known);
        CREATE TABLE loaded (id text UNIQUE, n int); INSERT INTO loaded VALUES ('mine', 0)""")
    compacted_table(s, "users", 100)
    rows = [(key, '{"n":1}') for key in ("1", "2", "9", "\0<null>", "x")]
    s.produce("users", *rows, ("3", '{"n":2}'))
    s.sinks("users", "db", "folder", options=", strict = true")
    for table in ("own", "loaded"):
        s.sql(f"CREATE SINK {table} FROM users WITH (connection = 'db', table = '{table}')")
    sinks = {"users_db": 6, "users_folder": 6, "own": 4, "loaded": 6}
    for sink, written in sinks.items():
        s.expect_shown(sink, written=written)
    s.pause(*sinks)

    s.produce("users", ("1", None), ("3", None), ("4", '{"n":1}'))
    compact_until(s, "users", lambda keys: not {b"1", b"3"} & {*keys})
    s.sql("".join(f"RESUME {sink};" for sink in sinks))
    s.expect_rows("users", ("2", 1), ("4", 1), ("9", 1), ("x", 1), (None, 1))
    s.expect_status("users_db", "running", "moved 2 row(s)")
    s.expect_rows("own", (2, 1), (4, 1), (9, 1), (None, 1))
    assert s.postgres.rows("wellhead_sink_retries") == []
    removed = [
        (r["target"], json.loads(r["data"])) for r in s.postgres.rows("wellhead_sink_removed")
    ]
    assert ("users", {"id": "3", "n": 2}) in removed and len(removed) == 3
    s.expect_status("users_folder", "running", "may keep deleted rows")
    s.expect_status("loaded", "running", "also has rows of other origin")
    assert {"id": "mine", "n": 0} in s.postgres.rows("loaded")


def test_compaction_within_the_retention_of_tombstones_needs_no_repair(s: Setup) -> None:
    compacted_table(s, "recent", 86_400_000)
    s.produce("recent", ("1", '{"n":1}'))
    s.sinks("recent", "db", "folder")
    s.expect_rows("recent", ("1", 1))
    s.postgres.execute("INSERT INTO recent VALUES ('mine', 0)")
    s.pause("recent_db", "recent_folder")
    s.produce("recent", ("2", '{"n":1}'), ("2", '{"n":2}'), ("1", None))
    compact_until(s, "recent", lambda keys: keys.count(b"2") == 1)
    s.sql("RESUME recent_db; RESUME recent_folder")
    s.expect_rows("recent", ("2", 2), ("9", 1), ("mine", 0))
    for sink in ("recent_db", "recent_folder"):
        s.expect_shown(sink, state="running", lag=0, error=None)


def test_a_commit_waits_for_the_part_of_a_transaction_that_another_one_hides(s: Setup) -> None:
    s.sql("CREATE STREAM hidden (id int KEY, n int) WITH (partitions = 2)")
    s.sinks("hidden", "db")
    first, second = s.producer("first"), s.producer("second")
    write(first, "hidden", (0, 1, 0))
    write(second, "hidden", (0, 2, 5), (1, 3, -5))
    second.commit_transaction()
    s.expect_warning("hidden_db", "open in hidden [0] from offset 0")
    assert s.postgres.rows("hidden") == []

    # A later transaction holds nothing back, although it is open in only one partition.
    s.pause("hidden_db")
    first.commit_transaction()
    write(second, "hidden", (1, 4, 7))
    s.sql("RESUME hidden_db")
    s.expect_rows("hidden", (1, 0), (2, 5), (3, -5))
    s.expect_shown("hidden_db", warnings=None)
    second.abort_transaction()


@pytest.mark.parametrize("client", [wellhead, confluent_kafka], ids=lambda c: c.__name__)
def test_the_entries_of_a_bank_sum_to_zero_at_every_commit(s: Setup, client) -> None:
    topic, rng = f"bank_{client.__name__}", random.Random(1)
    s.sql(f"""CREATE STREAM {topic} (id int KEY, n int) WITH (partitions = 3);
        CREATE SINK ledger FROM {topic} WITH (connection = 'db', commit_bytes = 1)""")
    s.expect_shown("ledger", written=0)
    sums, producer = s.audit(topic), s.producer(topic, client)
    burst_started = time.monotonic()
    for key in range(80):
        payer, payee = rng.sample(range(3), 2)
        write(producer, topic, (payer, key, -key), (payee, key, key))
        producer.commit_transaction()
        # A sink that finds no gap between transactions for 5 seconds commits anyway, and warns.
        if time.monotonic() - burst_started > 1:
            s.expect_shown("ledger", written=2 * (key + 1))
            burst_started = time.monotonic()
    s.expect_shown("ledger", written=160, warnings=None)
    assert set(sums()) == {0}


def test_the_balances_of_a_query_sum_to_zero_through_an_edit(s: Setup) -> None:
    table = """CREATE OR REPLACE MATERIALIZED VIEW balances AS SELECT id, sum(n) AS n {} FROM (
        SELECT payee AS id, n FROM transfers UNION ALL SELECT payer AS id, -n AS n FROM transfers)
        GROUP BY id;
        CREATE OR REPLACE SINK books FROM balances WITH (connection = 'db', commit_bytes = 1)"""
    s.sql("CREATE STREAM transfers (payer int, payee int, n int) WITH (partitions = 3)")
    s.sql(table.format(""))
    s.expect_shown("books", written=0)
    sums, rng, balances = s.audit("balances"), random.Random(1), [0] * 10
    producer = wellhead.Producer(s.config | {"linger.ms": 0})
    for columns in ("", ", max(n) AS largest"):
        s.sql(table.format(columns))
        for n in range(150):
            payer, payee = rng.sample(range(10), 2)
            balances[payer] -= n
            balances[payee] += n
            producer.produce("transfers", json.dumps({"payer": payer, "payee": payee, "n": n}))
            assert producer.flush(30) == 0
        eventually(lambda: [row["n"] for row in s.postgres.rows("balances")], balances)
    assert set(sums()) == {0}


def test_only_rows_that_exceed_the_memory_split_a_transaction(s: Setup) -> None:
    s.sql("CREATE STREAM large (id int KEY, n int) WITH (partitions = 2)")
    s.sinks("large", "db", options=", memory = '8 MiB', key = 'id'")
    s.sinks("large", "alias", options=", memory = '8 MiB', table = 'appended'")
    s.expect_shown("large_db", written=0)
    producer = s.producer("large")
    write(producer, "large", *((n % 2, n % 10, n) for n in range(40_000)))
    producer.commit_transaction()
    s.expect_shown("large_db", written=40_000, warnings=None)
    s.expect_rows("large", *((key, 39_990 + key) for key in range(10)))
    s.expect_warning("large_alias", "may have split a transaction of large")
    s.expect_shown("large_alias", written=40_000)


def test_rows_swap_the_values_of_a_unique_column(s: Setup) -> None:
    def rank(**items: str) -> None:
        s.produce("top", *((key[1:], json.dumps({"item": item})) for key, item in items.items()))

    columns = "rank int PRIMARY KEY, item text UNIQUE, note serial"
    s.postgres.execute(f"CREATE TABLE top ({columns}); CREATE TABLE top_strict ({columns})")
    s.create("TABLE top (rank int PRIMARY KEY, item text)")
    rank(r1="a", r2="b", r3="c")
    s.sinks("top", "db")
    s.sinks("top", "alias", options=", table = 'top_strict', strict = true")
    for sink in ("top_db", "top_alias"):
        s.expect_shown(sink, written=3)
    rank(r1="b", r2="c", r3="a")
    for table in ("top", "top_strict"):
        s.expect_rows(table, (1, "b", 1), (2, "c", 2), (3, "a", 3))

    # The halves of a swap come in two commits, and a true duplicate waits beside them.
    s.sql("DROP SINK top_alias")
    s.postgres.execute("INSERT INTO top VALUES (0, 'mine', 0)")
    rank(r1="c", r3="mine")
    s.expect_shown("top_db", written=6, lag=2)
    s.postgres.execute("""LOCK wellhead_sink_offsets;
        UPDATE wellhead_sink_retries SET deferred_at = now() - interval '1 day',
            retry_at = now() + interval '1 day'""")
    rank(r2="b")
    s.expect_rows("top", (0, "mine", 0), (1, "c", 1), (2, "b", 2), (3, "a", 3))
    s.expect_shown("top_db", written=8, lag=1)
    s.sql("SKIP 'top-0@7' IN top_db")
    rank(r4="mine")
    s.expect_shown("top_db", dropped=1)
    rank(r4="d")
    s.expect_shown("top_db", lag=0)


def test_a_swap_deletes_no_children(s: Setup) -> None:
    s.postgres.execute("""CREATE TABLE seats (id int PRIMARY KEY, n int UNIQUE);
        CREATE TABLE tickets (id int REFERENCES seats ON DELETE CASCADE)""")
    s.create("TABLE seats (id int PRIMARY KEY, n int)")
    s.produce("seats", ("1", '{"n":1}'), ("2", '{"n":2}'))
    s.sinks("seats", "db")
    s.expect_rows("seats", (1, 1), (2, 2))
    s.postgres.execute("INSERT INTO tickets VALUES (1)")
    s.produce("seats", ("1", '{"n":2}'), ("2", '{"n":1}'))
    s.expect_status("seats_db", "running", "duplicate key")
    assert s.postgres.rows("tickets") == [{"id": 1}]
    s.postgres.execute("DELETE FROM wellhead_sink_retries")


def test_a_row_that_a_trigger_fails_on_is_named_and_skipped(s: Setup) -> None:
    s.postgres.execute("""CREATE TABLE guarded (n int);
        CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN ASSERT NEW.n > 0; RETURN NEW; END $$;
        CREATE TRIGGER guard BEFORE INSERT ON guarded FOR EACH ROW EXECUTE FUNCTION guard()""")
    s.create("STREAM guarded (n int)")
    s.produce_numbers("guarded", [1, -2, 3])
    s.sinks("guarded", "db")
    s.expect_status("guarded_db", "waiting", "SKIP 'guarded-0@1' IN guarded_db")
    s.sql("SKIP 'guarded-0@1' IN guarded_db")
    s.expect_rows("guarded", (1,), (3,))
    s.expect_shown("guarded_db", dead_letters=1)


def test_a_sink_runs_under_a_publication_of_all_tables(s: Setup) -> None:
    s.postgres.execute("CREATE PUBLICATION everything FOR ALL TABLES")
    try:
        s.create("TABLE published (id int PRIMARY KEY, n int)")
        s.produce("published", ("1", '{"n":1}'), ("2", '{"n":2}'), ("1", None))
        s.sinks("published", "db")
        s.expect_rows("published", (2, 2))
    finally:
        s.postgres.execute("DROP PUBLICATION everything")
