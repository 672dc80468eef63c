"""A bank's books balance in every commit and every read, through kills and an edit.

librdkafka books each transfer as a transaction of two postings, usually in two partitions.
"""

import json
import random
import threading
from collections import Counter
from contextlib import closing

import pytest
from confluent_kafka import KafkaException, Producer
from conftest import until
from nodes import Nodes
from sink_targets import Postgres, connection, eventually, queries
from testkit import first_seed

import wellhead

ACCOUNTS = 12
PIPELINE = """
CREATE OR REPLACE PIPELINE bank AS BEGIN
  CREATE MATERIALIZED VIEW credits AS
    SELECT account, sum(n) AS n FROM postings WHERE n > 0 GROUP BY account;
  CREATE MATERIALIZED VIEW debits AS
    SELECT account, -sum(n) AS n FROM postings WHERE n < 0 GROUP BY account;
  CREATE MATERIALIZED VIEW balances AS
    SELECT account, sum(coalesce(c.n, 0) - coalesce(d.n, 0)) AS balance {column}
    FROM credits c FULL JOIN debits d USING (account) GROUP BY account;
  CREATE MATERIALIZED VIEW books AS SELECT sum(balance) AS total, sum(abs(balance)) AS lent
    FROM balances;
  CREATE MATERIALIZED VIEW branches AS
    SELECT account / 100 AS branch, account, sum(balance) AS balance FROM balances GROUP BY 1, 2;
  {statement}
END"""
EDIT = {
    "column": ", max(c.n) AS received",
    "statement": "CREATE MATERIALIZED VIEW volume AS SELECT sum(n) AS n FROM credits;",
}
#: Records the total at every commit of the sink, which polling could miss.
AUDIT = """
CREATE TABLE totals (total numeric);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN INSERT INTO totals SELECT sum(balance) FROM balances; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON balances
  DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
"""


class Teller(threading.Thread):
    def __init__(self, servers):
        super().__init__(daemon=True)
        self.producer = Producer({"bootstrap.servers": servers, "transactional.id": "teller"})
        self.rng = random.Random(str(first_seed(1)))
        self.balances, self.volume, self.transfers = Counter(), 0, 0
        self.stopped = threading.Event()

    def run(self):
        self.producer.init_transactions(120)
        while not self.stopped.wait(0.01):
            (payer, payee), amount = self.rng.sample(range(ACCOUNTS), 2), self.rng.randint(1, 9)
            postings = {payer: -amount, payee: amount}
            if self.book(postings, commits=self.rng.random() < 0.9):
                self.balances.update(postings)
                self.volume += amount
                self.transfers += 1

    def book(self, postings, commits):
        self.producer.begin_transaction()
        for account, n in postings.items():
            posting = json.dumps({"account": account, "n": n})
            self.producer.produce("postings", posting, partition=self.rng.randrange(3))
        self.producer.flush()
        while True:
            try:
                (self.producer.commit_transaction if commits else self.producer.abort_transaction)()
                return commits
            except KafkaException as failure:
                error = failure.args[0]
                assert error.retriable() or error.txn_requires_abort(), error
                commits = commits and not error.txn_requires_abort()


class Reader(threading.Thread):
    """Sums the balances of pull queries, which show whole commits. All accounts are of branch 0."""

    def __init__(self, servers):
        super().__init__(daemon=True)
        self.servers, self.totals, self.stopped = servers, Counter(), threading.Event()

    def run(self):
        with wellhead.connect(self.servers) as db:
            while not self.stopped.wait(0.02):
                try:
                    rows = db.execute("SELECT balance FROM branches WHERE branch = 0").fetchall()
                except wellhead.dbapi.DatabaseError:
                    continue
                self.totals[sum(balance for (balance,) in rows)] += 1


@pytest.mark.slow
def test_the_total_is_always_zero(tmp_path):
    with closing(Postgres()) as postgres:
        small = ["-coffsets.topic.num.partitions=3", "-ctransaction.state.log.num.partitions=3"]
        nodes = Nodes(tmp_path, 3, [*small, *connection("warehouse", postgres.keys())])
        try:
            drill(nodes, postgres)
        finally:
            for node in nodes.all:
                node.kill()


def drill(nodes, postgres):
    def sql(script):
        return nodes.run("shell", "--json", "-c", script)

    def await_commits():
        audited = lambda: int(postgres.execute("SELECT count(*) FROM totals"))
        transfers, commits = teller.transfers, audited()
        until(lambda: teller.transfers > transfers + 20 and audited() > commits + 20, 120)

    nodes.together()
    sql("CREATE TABLE postings (account integer, n integer) WITH (partitions = 3)")
    sql(PIPELINE.format(column="", statement=""))
    sql("CREATE SINK report FROM balances WITH (connection = 'warehouse', table = 'balances')")
    servers = ",".join(node.address for node in nodes.all)
    teller, reader = Teller(servers), Reader(servers)
    teller.start()
    reader.start()
    until(lambda: postgres.rows("balances"), 120)
    postgres.execute(AUDIT)

    for node in nodes.all:
        eventually(lambda: (len(nodes.up()), nodes.status().get("behind")), (3, 0))
        await_commits()
        node.kill()
        await_commits()
        if node is nodes.all[1]:
            sql(PIPELINE.format(**EDIT))
            await_commits()
        node.start()

    for thread in (teller, reader):
        assert thread.is_alive()
        thread.stopped.set()
        thread.join()
    in_postgres = lambda: {row["account"]: row["balance"] for row in postgres.rows("balances")}
    eventually(in_postgres, dict(teller.balances))
    assert int(json.loads(sql("SELECT n FROM volume"))["n"]) == teller.volume

    commits = [json.loads(line) for line in nodes.run("consume", "books", "-e").splitlines()]
    assert len(commits) > 20
    assert {int(row["total"] or 0) for row in commits} == {0}
    assert postgres.execute("SELECT DISTINCT total FROM totals") == "0"
    assert set(reader.totals) == {0}
    assert [query["warnings"] for query in queries(nodes).values()] == [None, None]
