"""Through a real broker, one-off queries on both engines and stored views must give DuckDB's rows.

WELLHEAD_SEED=1000..1100 runs other seeds.
"""

import json
import re
import time
from collections import Counter

import pytest
from testkit import seeds

import wellhead
from wellhead.dbapi import NotSupportedError, ProgrammingError

pytest.importorskip("duckdb")

import duckdb
from differential.relational import DOMAINS, Generator, Relation
from differential.server import BINARY, TIMEOUT, Server
from one_off import ENGINES

pytestmark = [
    pytest.mark.skipif(not BINARY, reason="WELLHEAD_BIN names the command"),
    pytest.mark.filterwarnings("ignore:.* in separate commits"),
]

REFUSED_EDIT = "cannot (turn a stream into a table|turn a table into a stream)"


@pytest.fixture
def server(tmp_path):
    started = Server(tmp_path)
    yield started
    started.kill()


class Scenario:
    """Two inputs and a chain of stored queries, on the server and in DuckDB."""

    def __init__(self, server, seed):
        self.server, self.draw, self.oracle = server, Generator(seed), duckdb.connect()
        self.kind = "STREAM" if seed % 3 == 2 else "TABLE"
        self.inputs = [self.declare("a"), self.declare("b")]
        self.views = {}

    def execute(self, statement):
        print(f"{statement};")
        self.server.execute(statement)

    def declare(self, name):
        relation = self.draw.input(name)
        key, *values = (f"{c} {DOMAINS[domain][0]}" for c, domain in relation.columns.items())
        columns, options = ", ".join(values), f"partitions = {self.draw.pick([2, 3])}"
        self.oracle.execute(f"CREATE TABLE {name} ({key}, {columns})")
        key += " PRIMARY KEY" if self.kind == "TABLE" else " KEY"
        self.execute(f"CREATE {self.kind} {name} ({key}, {columns}) WITH ({options})")
        return relation

    def store_query(self, readable, depth):
        self.draw.readable = readable
        name, query = f"v{len(self.views)}", self.draw.query(depth)
        self.oracle.execute(f"CREATE VIEW {name} AS {query.sql}")
        self.execute(f"CREATE MATERIALIZED VIEW {name} AS {query.sql[1:-1]}")
        self.views[name] = query
        return Relation(name, query.columns)

    def edit(self, name):
        """Replaces a query over the inputs. A refused edit must leave the old result."""
        self.draw.readable = self.inputs
        for _ in range(10):
            query = self.draw.edit(self.views[name])
            head = f"CREATE OR REPLACE MATERIALIZED VIEW {name} WITH (backfill = true)"
            try:
                self.execute(f"{head} AS {query.sql[1:-1]}")
            except ProgrammingError as error:
                print(error)
                assert re.search(REFUSED_EDIT, str(error))
                continue
            self.views[name] = query
            for view, definition in self.views.items():
                self.oracle.execute(f"CREATE OR REPLACE VIEW {view} AS {definition.sql}")
            return
        pytest.fail(f"every edit of {name} was refused")

    def write(self, count):
        """Inserts rows. In tables, some of them update or delete earlier ones."""
        with wellhead.Producer({"bootstrap.servers": self.server.address}) as producer:
            for relation in self.inputs * count:
                name, key, row = relation.sql, self.draw.pick(range(9)), self.draw.row(relation)
                if self.kind == "TABLE":
                    self.oracle.execute(f"DELETE FROM {name} WHERE k = {key}")
                    row = None if self.draw.chance(0.2) else row
                if row:
                    insert = f"INSERT INTO {name} VALUES ({key}{', ?' * len(row)})"
                    self.oracle.execute(insert, list(row.values()))
                producer.produce(name, key=str(key), value=row and json.dumps(row))
            assert producer.flush(TIMEOUT) == 0

    def check(self, text, engine=ENGINES[0]):
        expected = Counter(self.oracle.execute(text).fetchall())
        assert Counter(self.server.execute(text, engine)) == expected, f"{engine}: {text}"

    def check_stored_queries(self):
        for name in self.views:
            self.check(f"SELECT * FROM {name}")


@pytest.mark.parametrize("seed", seeds(range(9)))
def test_views_and_one_off_queries_equal_duckdb(server, seed):
    scenario = Scenario(server, seed)
    live = scenario.store_query(scenario.inputs, depth=1)
    scenario.check_stored_queries()

    scenario.write(8)
    backlog = scenario.store_query(scenario.inputs, depth=1)
    scenario.store_query([live, backlog], depth=0)
    scenario.check_stored_queries()

    scenario.write(6)
    if seed % 4 == 1:
        server.kill()
        server.start()
    scenario.check_stored_queries()
    for query in scenario.views.values():
        for engine in ENGINES:
            scenario.check(query.sql[1:-1], engine)


@pytest.mark.parametrize("seed", seeds([0, 1, 2, 3, 4, 5, 7, 12]))
def test_an_edited_chain_equals_duckdb(server, seed):
    scenario = Scenario(server, seed)
    first = scenario.store_query(scenario.inputs, depth=0)
    second = scenario.store_query([first, scenario.inputs[0]], depth=0)
    scenario.store_query([first, second], depth=0)
    scenario.write(8)
    for _ in range(2):
        if scenario.draw.chance(0.7):
            scenario.check_stored_queries()
        scenario.edit(first.sql)
        scenario.write(4)
        if scenario.draw.chance(0.3):
            server.kill()
            server.start()
    scenario.check_stored_queries()


#: Stages that keep the columns, and mix the partitions of their input.
STAGES = [
    "SELECT g, n FROM {} WHERE n % 7 <> 0",
    "SELECT g, n + 1 AS n FROM {} PARTITION BY g",
    "SELECT n % 5 AS g, n FROM {} PARTITION BY n",
    "SELECT g, n FROM {0} WHERE n % 2 = 0 UNION ALL SELECT g, n FROM {0} WHERE n % 3 = 0",
]


@pytest.mark.parametrize("seed", seeds(range(3)))
def test_a_window_after_a_chain_of_streams_equals_duckdb(server, seed):
    draw, oracle, start_ms = Generator(seed), duckdb.connect(), int(time.time() - 86_400) * 1000
    server.execute("CREATE STREAM s0 (g bigint, n bigint) WITH (partitions = 3)")

    def write(numbers):
        with wellhead.Producer({"bootstrap.servers": server.address}) as producer:
            for n in numbers:
                value, at = json.dumps({"g": n % 4, "n": n}), start_ms + n * 1000
                producer.produce("s0", value, partition=draw.pick(range(3)), timestamp=at)
            assert producer.flush(TIMEOUT) == 0

    write(range(3000))
    rows = f"SELECT {start_ms} + n * 1000 AS ms, n % 4 AS g, n FROM range(6000) t(n)"
    oracle.execute(f"CREATE VIEW s0 AS {rows}")
    last = draw.pick([2, 3])
    for number in range(1, last + 1):
        stage, partitions = draw.pick(STAGES).format(f"s{number - 1}"), draw.pick([1, 2, 4])
        server.execute(f"CREATE STREAM s{number} WITH (partitions = {partitions}) AS {stage}")
        timed = stage.partition("PARTITION BY")[0].replace("SELECT", "SELECT ms,")
        oracle.execute(f"CREATE VIEW s{number} AS {timed}")
    totals = f"SELECT g, count(*) AS c, sum(n) AS total FROM s{last} GROUP BY g"
    server.execute(f"CREATE MATERIALIZED VIEW minutes AS {totals}, TUMBLE('1 minute') GRACE '0s'")
    server.execute("PAUSE s1")
    write(range(3000, 6000))
    server.execute("RESUME s1")
    if draw.chance(0.4):
        server.kill()
        server.start()
    expected = oracle.execute(f"{totals}, ms // 60000").fetchall()
    assert sorted(server.execute("SELECT g, c, total FROM minutes")) == sorted(expected)


def test_every_engine_refuses_alike(server):
    server.execute("CREATE STREAM s (n int) WITH (partitions = 1)")
    for query, kind, word in [
        ("SELECT n,\n  nope FROM s", ProgrammingError, "nope"),
        ("SELECT n FROM\n  nowhere", ProgrammingError, "nowhere"),
        ("SELECT n,\n  nothing(n) FROM s", ProgrammingError, "nothing"),
        ("SELECT n FROM s\n  TABLESAMPLE BERNOULLI (10)", NotSupportedError, "TABLESAMPLE"),
    ]:
        error = f"{word}.*line 2, column 3"
        for engine in ENGINES:
            with pytest.raises(kind, match=error):
                server.execute(query, engine)
        with pytest.raises(kind, match=error):
            server.execute(f"CREATE STREAM refused AS {query}")
    assert server.execute("SHOW QUERIES").to_pylist() == []
    with wellhead.AdminClient({"bootstrap.servers": server.address}) as admin:
        assert not {"refused", "nowhere"} & set(admin.list_topics(timeout=TIMEOUT).topics)
