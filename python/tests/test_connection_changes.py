"""What PostgreSQL cannot judge of a connection's changes: topics, producers and restarts."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pytest
from test_streams_app import until

import wellhead
from wellhead import dbapi

COUNTERS = "CREATE TABLE counters (name text PRIMARY KEY, n bigint) WITH (partitions = 2)"


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path) as connection:
        yield connection


def concurrently(tmp_path, work):
    def run(number):
        with wellhead.connect(tmp_path) as db:
            return work(db, number)

    with ThreadPoolExecutor(3) as pool:
        return list(pool.map(run, range(3)))


def test_no_concurrent_update_is_lost(db, tmp_path):
    db.execute(f"{COUNTERS}; INSERT INTO counters VALUES ('a', 0)")
    increments = [
        "UPDATE counters SET n = n + 1 WHERE name = 'a'",
        "UPDATE counters SET n = n + 1 WHERE n >= 0",
        "INSERT INTO counters VALUES ('a', 1) ON CONFLICT (name) DO UPDATE SET n = counters.n + 1",
    ]

    def increment(db, number):
        return [db.execute(f"{increments[number]} RETURNING n").fetchone()[0] for _ in range(8)]

    assert sorted(sum(concurrently(tmp_path, increment), [])) == list(range(1, 25))
    assert db.execute("SELECT * FROM counters").fetchall() == [("a", 24)]


def test_one_of_concurrent_inserts_gets_the_key(db, tmp_path):
    db.execute(COUNTERS)

    def claim(db, number):
        insert = "INSERT INTO counters VALUES (?, ?) ON CONFLICT DO NOTHING RETURNING *"
        return [row for name in "abcdef" for row in db.execute(insert, [name, number])]

    claimed = sorted(sum(concurrently(tmp_path, claim), []))
    assert [name for name, _ in claimed] == list("abcdef")
    assert sorted(db.execute("SELECT * FROM counters")) == claimed


def test_a_producers_record_is_a_row(db):
    db.execute(COUNTERS)
    with wellhead.Producer({"bootstrap.servers": db.bootstrap_servers}) as producer:
        for name in "abcd":
            producer.produce("counters", json.dumps({"n": 1}), key=name)
    with pytest.raises(dbapi.IntegrityError, match=r"two rows with the key \(d\)"):
        db.execute("INSERT INTO counters VALUES ('d', 0)")
    assert db.executemany("UPDATE counters SET n = n + 1 WHERE name = ?", [["a"], ["b"]]).rowcount
    assert db.execute("SELECT sum(n), count(*) FROM counters").fetchone() == (6, 4)


def test_a_view_keeps_its_zone_and_a_table_its_constraints(tmp_path):
    with wellhead.connect(tmp_path) as db:
        db.execute("""
            CREATE TABLE visits (id int PRIMARY KEY, at timestamptz NOT NULL DEFAULT now());
            SET TIME ZONE 'America/New_York';
            CREATE MATERIALIZED VIEW days AS SELECT at::date, count(*) FROM visits GROUP BY 1;
            CREATE VIEW hours AS SELECT id, extract(hour FROM at) AS hour FROM visits""")

    with wellhead.connect(tmp_path) as db:
        assert db.execute("SHOW timezone").fetchone() == ("UTC",)
        db.execute("INSERT INTO visits VALUES (1, '2024-03-01 02:10')")
        assert db.execute("SELECT * FROM days").fetchall() == [(date(2024, 2, 29), 1)]
        assert db.execute("SELECT hour FROM hours").fetchall() == [(21,)]
        for statement, why in [("(1, now())", "two rows"), ("(2, NULL)", "cannot be null")]:
            with pytest.raises(dbapi.IntegrityError, match=why):
                db.execute(f"INSERT INTO visits VALUES {statement}")


def test_drop_deletes_only_a_topic_that_the_table_has_created(db):
    db.load([{"n": 1}], "loaded")
    for _ in range(2):
        db.execute("""
            CREATE TABLE loaded (n int);
            CREATE TABLE own (n int);
            CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM own;
            INSERT INTO own SELECT * FROM loaded""")
        assert db.execute("SELECT * FROM total").fetchall() == [(1,)]
        db.execute("DROP TABLE own CASCADE; DROP TABLE loaded")


def test_a_loaded_topic_is_not_dropped_silently(db):
    db.load([{"n": 1}], "loaded")
    with pytest.warns(dbapi.Warning, match="the topic loaded keeps its rows"):
        db.execute("DROP TABLE IF EXISTS loaded")
    assert db.execute("SELECT n FROM loaded WHERE n <> ALL (?)", [[]]).fetchall() == [(1,)]


def test_a_view_counts_what_its_topic_cannot_store(db):
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, j jsonb, s text);
        INSERT INTO t VALUES (1, '{"y": null}', '1'), (2, '{"y": 2}', 'NaN');
        CREATE MATERIALIZED VIEW v AS SELECT id, j->'y' AS y, s::float8 AS f FROM t""")
    with pytest.warns(dbapi.Warning, match="query v has had failed values"):
        assert db.execute("SELECT * FROM v ORDER BY id").fetchall() == [(1, None, 1), (2, 2, None)]
    until(lambda: "invalid argument in 2 values" in str(db.execute("SHOW QUERIES").fetchall()))


REFUSALS = [
    ("UPDATE counters SET name = 'b'", "0A000", "part of the key"),
    ("UPDATE total SET n = 1", "42809", "computed by a query"),
    ("DELETE FROM log", "0A000", "no primary key"),
    ("CREATE TABLE u (a int UNIQUE)", "0A000", "UNIQUE is not supported"),
    ("CREATE MATERIALIZED VIEW v AS SELECT name, now() FROM counters", "0A000", "clock"),
    ("CREATE MATERIALIZED VIEW v (a) AS\n  SELECT nme FROM counters", "42703", "nme.*2, column 10"),
    ("SELECT 1 / (n - 1) FROM counters", "22012", "division by zero"),
    ("UPDATE counters SET n = " + "(n + " * 500 + "1" + ")" * 500, "54001", "nested"),
    ("BEGIN", "0A000", "transaction"),
]


def test_a_refusal_names_its_reason(db):
    db.execute(f"""{COUNTERS}; CREATE TABLE log (n int); INSERT INTO counters VALUES ('a', 1);
        CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM counters""")
    for statement, state, why in REFUSALS:
        with pytest.raises(dbapi.DatabaseError, match=why) as caught:
            db.execute(statement)
        assert caught.value.sqlstate == state, statement
    assert db.execute("SELECT * FROM counters").fetchall() == [("a", 1)]


@pytest.mark.parametrize("added", ["excluded.trail", "$2"])
def test_many_upserts_apply_the_rows_of_a_key_in_order(db, added):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, trail text); INSERT INTO t VALUES (1, '-')")
    upsert = f"""INSERT INTO t VALUES ($1, $2)
        ON CONFLICT (id) DO UPDATE SET trail = t.trail || {added}"""
    sets = [(1, "a"), (2, "b"), (2, "b"), (1, "c"), (3, "d"), (2, "e"), (1, "a")]

    assert db.executemany(upsert, sets).rowcount == len(sets)
    assert sorted(db.execute("SELECT * FROM t")) == [(1, "-aca"), (2, "bbe"), (3, "d")]


@pytest.mark.second_tier
def test_a_uuid_is_the_same_in_any_spelling(db):
    upper = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
    lower, bare = upper.lower(), upper.replace("-", "")
    db.execute("""
        CREATE TABLE t (id uuid PRIMARY KEY, n int);
        CREATE MATERIALIZED VIEW v AS SELECT id AS owner, sum(n) AS n FROM t GROUP BY id""")
    db.execute("INSERT INTO t VALUES (?, 1)", [upper])
    db.load([{"owner": upper}], "loaded")

    assert db.execute("UPDATE t SET n = 2 WHERE id = ?", [bare]).rowcount == 1
    for query in [
        "SELECT * FROM t WHERE id = ?",
        "SELECT * FROM v WHERE owner = ?",
        "SELECT * FROM t WHERE id IN (?)",
        "SELECT * FROM t WHERE id = ANY(ARRAY[?])",
        "SELECT id, n FROM t JOIN loaded ON id = owner WHERE id = ?",
        "SELECT min(id), max(n) FROM t WHERE coalesce(id, id) >= ?",
    ]:
        for spelling in (lower, upper, bare):
            assert db.execute(query, [spelling]).fetchall() == [(lower, 2)], query
    texts = "SELECT id || '!', left(id::text, 2), to_jsonb(id), ARRAY[id] FROM t"
    assert db.execute(texts).fetchall() == [(lower + "!", "a0", lower, [lower])]
    assert db.execute("SELECT id FROM t").pl()["id"][0] == lower
    with pytest.raises(dbapi.DataError, match="'junk' is not a valid uuid"):
        db.execute("SELECT * FROM t WHERE id = 'junk'")


def test_an_upsert_can_assign_the_key_to_itself(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
    upsert = "INSERT INTO t VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET id = {} RETURNING n"
    assert db.execute(upsert.format("excluded.id")).fetchall() == [(1,)]
    with pytest.raises(dbapi.NotSupportedError, match="id is part of the key"):
        db.execute(upsert.format("excluded.n"))


def test_no_insert_bypasses_a_constraint(db):
    db.execute("CREATE TABLE t (n int CHECK (n > 0)); CREATE TABLE source (n int)")
    for insert, why in [
        ("INSERT INTO t SELECT n FROM source EMIT CHANGES", "needs a name"),
        ("CREATE QUERY copy AS INSERT INTO t SELECT n FROM source", "would bypass the defaults"),
    ]:
        with pytest.raises(dbapi.ProgrammingError, match=why):
            db.execute(insert)
    assert db.execute("SELECT * FROM t").fetchall() == []


def test_many_upserts_say_how_many_rows_a_failure_leaves(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n > 0))")
    upsert = "INSERT INTO t VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET n = t.n - excluded.n"
    with pytest.raises(dbapi.IntegrityError, match="2 of 3 rows were written before"):
        db.executemany(upsert, [(1, 1), (1, 3), (2, 5)])
    assert sorted(db.execute("SELECT * FROM t")) == [(1, 1), (2, 5)]


def test_a_producer_may_spell_a_uuid_in_upper_case(db):
    upper = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
    db.execute("""CREATE TABLE t (id uuid);
        CREATE MATERIALIZED VIEW v AS SELECT id, count(*) AS n FROM t GROUP BY id""")
    db.execute("INSERT INTO t VALUES (?)", [upper])
    producer = wellhead.Producer({"bootstrap.servers": db.bootstrap_servers})
    producer.produce("t", f'{{"id": "{upper}"}}')
    producer.flush()

    assert db.execute("SELECT count(*) FROM t WHERE id = ?", [upper]).fetchall() == [(2,)]
    assert db.execute("SELECT * FROM v").fetchall() == [(upper.lower(), 2)]


def test_a_view_keeps_a_uuid_as_its_key(db):
    key = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
    db.execute("""CREATE TABLE t (id uuid PRIMARY KEY, n int);
        CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE n > 0""")
    db.execute("INSERT INTO t VALUES (?, 1)", [key])
    assert db.execute("SELECT * FROM v WHERE id = ?", [key.upper()]).fetchall() == [(key, 1)]


def test_a_row_is_looked_up_by_its_uuid(db):
    key = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
    db.execute("CREATE TABLE t (id uuid PRIMARY KEY, n int); CREATE TABLE visits (id uuid)")
    db.execute("INSERT INTO t VALUES (?, 1)", [key])
    db.execute("""CREATE MATERIALIZED VIEW v AS
        SELECT n FROM visits JOIN t FOR SYSTEM_TIME AS OF PROCTIME() ON visits.id = t.id""")
    db.execute("INSERT INTO visits VALUES (?)", [key.upper()])
    assert db.execute("SELECT n FROM v").fetchall() == [(1,)]
