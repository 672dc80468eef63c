"""Programs on a broker: edits, lost input, key placement, large state and wrong timestamps."""

import json
import time

import pytest
from conftest import heard

import wellhead
from wellhead.admin import NewPartitions, NewTopic
from wellhead.streams import App

COUNT = "SELECT k, count(*) AS n FROM a GROUP BY k"
LOOKUP = "a JOIN b FOR SYSTEM_TIME AS OF PROCTIME()"


class Shop:
    """An application over a stream `a` and a table `b`."""

    def __init__(self, broker, admin, name):
        self.address, self.admin, self.name = broker.bootstrap_servers, admin, name

    def create(self, topic, partitions=1):
        new = NewTopic(f"{self.name}.{topic}", partitions, config={"retention.ms": "-1"})
        for future in self.admin.create_topics([new]).values():
            future.result(30)

    def write(self, topic, rows, partitioner="consistent_random", timestamp=2000):
        conf = {"bootstrap.servers": self.address, "partitioner": partitioner}
        with wellhead.Producer(conf) as producer:
            for key, v in rows:
                value = json.dumps({"v": v})
                producer.produce(f"{self.name}.{topic}", value, key, timestamp=timestamp)
            assert producer.flush(30) == 0

    def expire(self, offset, partitions=1):
        places = [wellhead.TopicPartition(f"{self.name}.a", p, offset) for p in range(partitions)]
        for future in self.admin.delete_records(places).values():
            future.result(30)

    def build(self, query, v="int", key_format="text", conf=None):
        self.app = App(self.name, self.address, conf or {})
        self.table = self.app.sql(f"""
            CREATE STREAM a (k string KEY, v {v}) WITH (topic = '{self.name}.a');
            CREATE TABLE b (id string KEY, v int)
              WITH (topic = '{self.name}.b', key_format = '{key_format}');
            {query}""")
        return self.app

    def rows(self):
        self.app.catch_up(60)
        rows = self.table.to_pylist()
        return [{k: v for k, v in row.items() if k != "_timestamp"} for row in rows]

    def run(self, query, **options):
        with self.build(query, **options):
            return self.rows()


@pytest.fixture
def shop(broker, admin, group):
    return Shop(broker, admin, group)


def test_an_edit_is_rebuilt_migrated_or_refused(shop):
    shop.create("a")
    shop.write("a", [("ann", 10)] * 100)
    assert shop.run(COUNT) == [{"k": "ann", "n": 100}]
    both = COUNT.replace("AS n", "AS n, max(v) AS top")
    with pytest.raises(wellhead.KafkaException, match="rebuild is never"):
        shop.run(both, conf={"state.rebuild": "never"})
    assert shop.run(both) == [{"k": "ann", "n": 100, "top": 10}]
    shop.expire(100)
    with pytest.raises(wellhead.KafkaException, match=r"store aggregate-.*offsets 0 to 99"):
        shop.run(COUNT.replace("count(*)", "sum(v)"))
    shop.write("a", [("ann", 2.5)])
    assert shop.run(both, v="float") == [{"k": "ann", "n": 101, "top": 10.0}]


def test_a_rebuild_joins_old_rows_with_a_table_that_is_added(shop):
    shop.create("a")
    shop.create("b")
    shop.write("b", [("ann", 7)], timestamp=1000)
    shop.write("a", [("ann", 1)] * 3)
    shop.run(COUNT)
    joined = f"SELECT sum(b.v) AS total FROM {LOOKUP} ON a.k = b.id"
    assert shop.run(f"{COUNT}; {joined}") == [{"total": 21}]


def test_a_deleted_changelog_is_rebuilt(shop, admin):
    shop.create("a")
    shop.write("a", [("ann", 1)] * 3)
    before = shop.run(COUNT)
    own = [t for t in admin.list_topics(timeout=30).topics if t.startswith(f"{shop.name}-agg")]
    [deleted] = admin.delete_topics(own).values()
    deleted.result(30)
    assert shop.run(COUNT) == before == [{"k": "ann", "n": 3}]


def test_input_that_retention_deleted_is_reported(shop):
    shop.create("a")
    shop.write("a", [("ann", 1)] * 10)
    shop.run(COUNT)
    shop.write("a", [("ann", 1)] * 100)
    shop.expire(100)
    with pytest.raises(wellhead.KafkaException, match="offsets 10 to 99"):
        shop.run(COUNT, conf={"auto.offset.reset": "error"})
    assert shop.run(COUNT) == [{"k": "ann", "n": 20}]
    assert [(lost.count, lost.offset) for lost in shop.app.dropped_records()] == [(90, 10)]


@pytest.mark.parametrize("starts_first", [False, True])
@pytest.mark.parametrize(
    ("column", "partitioner", "partitions", "key_format"),
    [
        ("v", "murmur2_random", 3, "text"),
        ("k", "murmur2_random", 3, "text"),
        ("k", "fnv1a", 2, "text"),
        ("v", "murmur2_random", 3, "json"),
    ],
)
def test_a_join_finds_every_row(shop, starts_first, column, partitioner, partitions, key_format):
    shop.create("a", 3)
    shop.create("b", partitions)
    query = f"SELECT count(*) AS n FROM {LOOKUP} ON a.{column} = b.id"
    app = shop.build(query, v="string", key_format=key_format)
    if starts_first:
        app.start().wait_running(60)
    keys = [f"c{i}" for i in range(60)]
    # Python's JSON has a space that ours has not, so the same key has another hash.
    written = [json.dumps({"id": k}) for k in keys] if key_format == "json" else keys
    shop.write("b", [(k, 1) for k in written], partitioner, timestamp=1000)
    shop.write("a", [(k, k) for k in keys] * 2)
    if not starts_first:
        app.start()
    try:
        assert shop.rows() == [{"n": 120}]
    finally:
        app.stop()


def test_totals_continue_when_a_source_gets_more_partitions(shop, admin):
    shop.create("a", 2)
    rows = [(f"c{i:02}", 1) for i in range(40)]
    shop.write("a", rows, "murmur2_random")
    with shop.build(COUNT):
        shop.rows()
        shop.expire(wellhead.OFFSET_END, 2)
        for future in admin.create_partitions([NewPartitions(f"{shop.name}.a", 5)]).values():
            future.result(30)
        shop.write("a", rows, "murmur2_random")
        assert shop.rows() == [{"k": k, "n": 2} for k, _ in rows]


def test_the_state_of_a_key_may_exceed_a_record(shop):
    shop.create("a")
    query = "SELECT k, length(min(v)) + length(max(v)) AS n FROM a GROUP BY k"
    shop.write("a", [("ann", "b" * 800_000)])
    assert shop.run(query, v="string") == [{"k": "ann", "n": 1_600_000}]
    shop.expire(1)
    shop.write("a", [("ann", "a")])
    for _ in range(2):
        assert shop.run(query, v="string") == [{"k": "ann", "n": 800_001}]


def test_a_row_from_the_future_makes_no_other_late(shop):
    shop.create("a")
    future = int(time.time() * 1000) + 365 * 86_400_000
    shop.write("a", [("ann", at) for at in (1000, future, 2000, 3000)])
    app = App(shop.name, shop.address)
    table = app.sql(f"""
        CREATE STREAM a (k string KEY, v timestamp) WITH (topic = '{shop.name}.a', timestamp = 'v');
        SELECT count(*) AS n FROM a GROUP BY k, TUMBLE('1m')""")
    with app:
        app.catch_up(60)
        assert [row["n"] for row in table.to_pylist()] == [3]
        assert [v for k, v in app.metrics().items() if k.startswith("watermark.")] == [3000]
    [left_out] = app.dropped_records()
    assert left_out.offset == 1 and "in the future" in left_out.reason


def test_two_members_count_a_backlog_that_one_is_slow_to_read(shop):
    shop.create("a", 2)
    query = "SELECT v, count(*) AS n FROM a GROUP BY v, TUMBLE('1s')"
    with shop.build(query) as first:
        tables = [shop.table]
        with shop.build(query, conf={"poll.records": 1}) as second:
            tables.append(shop.table)
            heard(lambda: [app.metrics(60)["tasks"] for app in (first, second)], [2, 2].__eq__)
            for second_of_day in range(1, 9):
                shop.write("a", [(f"c{i}", i) for i in range(50)], timestamp=second_of_day * 1000)
            for app in (first, second):
                app.catch_up(60)
            assert [sum(row["n"] for row in table.to_pylist()) for table in tables] == [400, 400]
