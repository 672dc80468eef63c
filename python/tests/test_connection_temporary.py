"""CREATE TEMPORARY: declarations that only their connection knows."""

import pytest

import wellhead
from wellhead.dbapi import ProgrammingError

ORDERS = "CREATE TEMPORARY STREAM orders (item text, n bigint) WITH (topic = 'raw')"


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path) as db:
        with wellhead.Producer({"bootstrap.servers": db.bootstrap_servers}) as producer:
            for item, n in [("tea", 1), ("cake", 2), ("tea", 4)]:
                producer.produce("raw", f'{{"item": "{item}", "n": {n}}}', item)
        yield db


def rows(db, query, *values):
    return db.execute(query, values).fetchall()


def test_only_its_connection_knows_a_declaration(db):
    db.execute(f"{ORDERS}; CREATE TEMP VIEW halves AS SELECT item, n / 2 AS n FROM orders")
    assert rows(db, "SELECT sum(n) FROM halves") == [(3,)]
    assert rows(db, "SHOW TABLES") == [("halves", "temporary view"), ("orders", "temporary stream")]
    assert rows(db, "DESCRIBE orders") == [("item", "text"), ("n", "bigint")]
    assert wellhead.table("halves", bootstrap=db).schema == {"item": "string", "n": "int"}
    with db.subscribe("SELECT n FROM halves WHERE item = 'cake'") as changes:
        assert next(changes).row == {"n": 1}

    with wellhead.connect(db.bootstrap_servers) as other:
        assert rows(other, "SHOW TABLES") == []
        with pytest.raises(ProgrammingError, match="there is no stream or table orders"):
            other.execute("SELECT * FROM orders")


@pytest.mark.filterwarnings("ignore:.*retention")
def test_a_declaration_hides_a_stored_table_until_it_is_dropped(db):
    db.execute("CREATE TABLE stock (item text PRIMARY KEY, n bigint)")
    db.execute("INSERT INTO stock VALUES ('tea', 100)")
    lookup = "SELECT n FROM stock WHERE item = ?"
    assert [rows(db, lookup, "tea") for _ in range(3)] == [[(100,)]] * 3

    db.execute("CREATE TEMP TABLE stock (item text PRIMARY KEY, n bigint) WITH (topic = 'raw')")
    assert [rows(db, lookup, "tea") for _ in range(3)] == [[(4,)]] * 3

    db.execute("DROP TABLE stock")
    assert rows(db, lookup, "tea") == [(100,)]
    assert rows(db, "SELECT count(*) FROM raw") == [(3,)]


def test_a_table_is_warned_of_retention_and_changes_no_topic(db):
    with pytest.warns(wellhead.dbapi.Warning, match="raw has retention.ms"):
        db.execute("CREATE TEMP TABLE raw (item text PRIMARY KEY, n bigint)")


def test_a_declaration_is_replaced_only_on_request(db):
    db.execute(ORDERS)
    with pytest.raises(ProgrammingError, match="orders already exists"):
        db.execute(ORDERS)
    with pytest.raises(ProgrammingError, match="the topic other does not exist"):
        db.execute("CREATE OR REPLACE TEMP STREAM orders (x text) WITH (topic = 'other')")
    assert len(db.execute("SELECT * FROM orders").description) == 2

    db.execute("CREATE OR REPLACE TEMP STREAM orders (n bigint) WITH (topic = 'raw')")
    assert sorted(rows(db, "SELECT * FROM orders")) == [(1,), (2,), (4,)]


def test_its_rows_can_be_copied(db):
    db.execute(f"{ORDERS}; CREATE TABLE kept AS SELECT * FROM orders")
    db.execute("INSERT INTO kept SELECT * FROM orders WHERE n = 4")
    assert rows(db, "SELECT sum(n) FROM kept") == [(11,)]


@pytest.mark.parametrize(
    ("statement", "error"),
    [
        ("INSERT INTO orders VALUES ('tea', 1)", "orders is temporary"),
        ("DELETE FROM orders", "orders is temporary"),
        ("ALTER TABLE orders ADD COLUMN x text", "orders is temporary"),
        ("CREATE VIEW v AS SELECT * FROM orders", "orders is temporary"),
        ("CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM orders", "orders is temporary"),
        ("EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM orders", "orders is temporary"),
        ("CREATE SINK s FROM orders WITH (connection = 'lake')", "orders is temporary"),
        ("DROP STREAM orders DELETE TOPIC", "does not own its topic"),
        ("CREATE TEMP TABLE t (n bigint)", "the topic t does not exist: omit TEMPORARY"),
        ("CREATE TEMP TABLE t AS SELECT * FROM orders", "use CREATE TEMPORARY VIEW"),
    ],
)
def test_nothing_is_written_or_stored_through_it(db, statement, error):
    db.execute(ORDERS)
    with pytest.raises(ProgrammingError, match=error):
        db.execute(statement)
    assert rows(db, "SHOW TABLES") == [("orders", "temporary stream")]


def test_a_forked_child_keeps_the_declarations(python, tmp_path):
    script = f"""
import os, wellhead
db = wellhead.connect({str(tmp_path / "data")!r})
db.execute("CREATE TABLE t (n bigint); INSERT INTO t VALUES (3)")
db.execute("CREATE TEMP VIEW doubled AS SELECT 2 * n AS n FROM t; SELECT * FROM doubled")
if os.fork() == 0:
    print(db.execute("SELECT * FROM doubled").fetchall(), flush=True)
    os._exit(0)
os.wait()
"""
    assert python(script).stdout == "[(6,)]\n"


def test_a_drop_can_keep_its_topic(db):
    db.execute("CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM raw")
    assert rows(db, "SELECT n FROM total") == [(7,)]
    db.execute("DROP MATERIALIZED VIEW total KEEP TOPIC")
    assert rows(db, "SHOW QUERIES") == []
    assert rows(db, "SELECT n FROM total") == [(7,)]
