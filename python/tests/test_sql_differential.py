"""Through a real broker, every front end and every stored query must give DuckDB's rows.

WELLHEAD_FRONT_END_SEEDS=1000:100 runs 100 seeds from 1000 on.
"""

import json
from collections import Counter
from datetime import datetime, timedelta
from decimal import Decimal

import pytest

import wellhead

pytest.importorskip("duckdb")
pytest.importorskip("datafusion")

import duckdb
from differential import seeds
from differential.front_ends import BINARY, FRONT_ENDS, TIMEOUT, Server, wheel
from differential.relational import DOMAINS, Generator, Relation

pytestmark = pytest.mark.skipif(not BINARY, reason="WELLHEAD_BIN names the command")


def parse_date(text):
    """The command's JSON output has milliseconds since the epoch."""
    if text.lstrip("-").isdigit():
        return datetime(1970, 1, 1) + timedelta(milliseconds=int(text))
    return datetime.fromisoformat(text)


PARSERS = {"int": int, "id": int, "text": str, "money": Decimal, "date": parse_date}


@pytest.fixture
def server(tmp_path):
    started = Server(tmp_path)
    yield started
    started.kill()


def multiset(rows, relation):
    parsers = [PARSERS[domain] for domain in relation.columns.values()]
    return Counter(
        tuple(None if v is None else parse(str(v)) for parse, v in zip(parsers, row, strict=True))
        for row in rows
    )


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
        self.execute(f"CREATE {self.kind} {name} ({key} KEY, {columns}) WITH ({options})")
        return relation

    def store_query(self, readable, depth):
        self.draw.readable = readable
        name, query = f"v{len(self.views)}", self.draw.query(depth)
        self.oracle.execute(f"CREATE VIEW {name} AS {query.sql}")
        self.execute(f"CREATE MATERIALIZED VIEW {name} AS {query.sql[1:-1]}")
        self.views[name] = query
        return Relation(name, query.columns)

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

    def check(self, front_end, text, query):
        expected = multiset(self.oracle.execute(text).fetchall(), query)
        found = multiset(front_end(self.server, text), query)
        assert found == expected, f"{front_end.__name__}: {text}"

    def check_stored_queries(self):
        self.server.queries.catch_up(TIMEOUT)
        for name, query in self.views.items():
            self.check(wheel, f"SELECT {', '.join(query.columns)} FROM {name}", query)


@pytest.mark.parametrize("seed", seeds("WELLHEAD_FRONT_END_SEEDS", range(9)))
def test_every_front_end_equals_duckdb(server, seed):
    scenario = Scenario(server, seed)
    live = scenario.store_query(scenario.inputs, depth=1)
    scenario.check_stored_queries()

    scenario.write(8)
    backlog = scenario.store_query(scenario.inputs, depth=1)
    # A stream's join with a table is a lookup, whose result depends on the time of each row.
    chained = [live, backlog] if scenario.kind == "TABLE" else [live]
    scenario.store_query(chained, depth=0)
    scenario.check_stored_queries()

    scenario.write(6)
    if seed % 4 == 1:
        server.kill()
        server.start()
    scenario.check_stored_queries()
    for query in scenario.views.values():
        for front_end in FRONT_ENDS:
            scenario.check(front_end, query.sql[1:-1], query)


def test_every_front_end_refuses_alike(server):
    server.execute("CREATE STREAM s (n int) WITH (partitions = 1)")
    for query, error in [
        ("SELECT n,\n  nope FROM s", r"nope.*line 2, column 3"),
        ("SELECT n FROM\n  nowhere", r"nowhere.*line 2, column 3"),
        ("SELECT n,\n  nothing(n) FROM s", r"nothing.*line 2, column 3"),
        ("SELECT n FROM s\n  TABLESAMPLE BERNOULLI (10)", r"TABLESAMPLE.*line 2, column 3"),
    ]:
        for front_end in FRONT_ENDS:
            with pytest.raises(ValueError, match=error):
                front_end(server, query)
        with pytest.raises(ValueError, match=error):
            server.execute(f"CREATE STREAM refused AS {query}")
    assert server.execute("SHOW QUERIES").to_pylist() == []
    with wellhead.AdminClient({"bootstrap.servers": server.address}) as admin:
        assert not {"refused", "nowhere"} & set(admin.list_topics(timeout=TIMEOUT).topics)
