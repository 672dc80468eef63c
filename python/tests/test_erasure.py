"""`EventStore.erase`, and what it does to the disk and to stored queries."""

import asyncio

import pytest
from test_queue import secured as secured

import wellhead
from wellhead import ANY, NEW, Erasure, EventStore, KafkaException
from wellhead.aio import AsyncEventStore

STREAM = """
    CREATE STREAM accounts (account text KEY, mail text, cents bigint, at timestamptz)
    WITH (strict = true{})
"""
BY_KEY = {
    "plain": "SELECT account, sum(cents) AS n FROM accounts GROUP BY account",
    "filtered": "SELECT account, count(*) AS n FROM accounts WHERE cents > 0 GROUP BY account",
    "renamed": "SELECT account AS who, max(mail) AS mail FROM accounts GROUP BY 1",
    "distinct_mails": "SELECT account, count(DISTINCT mail) AS n FROM accounts GROUP BY account",
    "large": "SELECT account, sum(cents) AS n FROM accounts GROUP BY 1 HAVING sum(cents) > 50",
    "latest": "SELECT DISTINCT ON (account) account, mail FROM accounts ORDER BY account, at DESC",
    "best_two": """
        SELECT account, cents, place FROM (
          SELECT *, row_number() OVER (PARTITION BY account ORDER BY cents DESC) AS place
          FROM accounts) AS ranked
        WHERE place <= 2
    """,
    "keys": "SELECT DISTINCT account FROM accounts",
    "united": """
        SELECT account, sum(cents) AS n FROM (
          SELECT account, cents FROM accounts WHERE cents < 150
          UNION ALL SELECT account, cents FROM accounts WHERE cents >= 150) AS both_sizes
        GROUP BY account
    """,
    "chained": "SELECT account, n + 1 AS n FROM plain",
}


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path) as db:
        yield db


@pytest.fixture
def store(db):
    with EventStore("accounts", db, partitions=2) as store:
        yield store


def deposit(store, account, cents=100):
    event = {"mail": f"{account}@example.com", "cents": cents, "at": "2026-01-01T00:00:00Z"}
    return store.append(account, [event], expected=ANY)


def rows(db, view):
    return sorted(db.execute(f"SELECT * FROM {view}").fetchall())


def files_with(folder, text):
    def has_text(path):
        try:
            return text in path.read_bytes()
        except FileNotFoundError:
            return False

    return [path for path in folder.rglob("*") if path.is_file() and has_text(path)]


def test_an_erased_key_is_new_again_and_others_are_unchanged(store):
    ann, bob = deposit(store, "ann"), deposit(store, "bob")
    assert store.erase("ann") == Erasure(existed=True, derived_topics=[], sinks=[])

    assert store.read("ann").events == []
    assert store.read("bob").version == bob
    with pytest.raises(wellhead.VersionConflict):
        store.append("ann", [{}], expected=ann)
    with pytest.raises(wellhead.StaleVersion, match="erased"):
        store.read("ann", after=ann)
    store.append("ann", [{"cents": 1}], expected=NEW)
    assert store.read("ann").events == [{"cents": 1}]


def test_a_missing_key_and_a_repeat_are_no_errors(db):
    async def erase():
        async with AsyncEventStore("accounts", db) as store:
            await store.append(7, [{}], expected=NEW)
            return [(await store.erase(key)).existed for key in ("nobody", 7, 7)]

    assert asyncio.run(erase()) == [False, True, False]


def test_a_short_script_leaves_no_bytes(tmp_path):
    address = f"embedded://{tmp_path}"
    with EventStore("accounts", address) as store:
        for account in ("ann", "bob", "ann"):
            deposit(store, account)
    with EventStore("accounts", address) as store:
        assert files_with(tmp_path, b"ann@example.com")
        deposit(store, "ann")
        store.erase("ann")

    assert files_with(tmp_path, b"ann@example.com") == []
    with EventStore("accounts", address) as store:
        assert [len(store.read(account).events) for account in ("ann", "bob")] == [0, 1]


def test_a_producer_cannot_forge_a_marker(store):
    deposit(store, "ann")
    with pytest.raises(KafkaException, match="wellhead.erasure"):
        store.append("ann", [None], expected=ANY, headers={"wellhead.erasure": None})
    assert len(store.read("ann").events) == 1


def test_it_waits_for_an_open_transaction_with_the_key(db):
    config = {"bootstrap.servers": db.bootstrap_servers, "transactional.id": "open"}
    with EventStore("accounts", db) as store, wellhead.Producer(config) as producer:
        with producer.transaction():
            producer.produce("accounts", "{}", "ann")
            producer.flush()
            deposit(store, "bob")
            assert store.erase("bob").existed
            with pytest.raises(KafkaException, match="TIMED_OUT.*transaction"):
                store.erase("ann", timeout=1)
        assert store.erase("ann").existed


def test_it_frees_a_follower_that_cannot_decode_an_event(db, store):
    with EventStore("accounts", db, format="text") as texts:
        texts.append("ann", ["not JSON"], expected=NEW)
    with store.follow() as follower:
        with pytest.raises(KafkaException, match="cannot decode the event"):
            next(follower)
        store.erase("ann")
        # The failure has dropped the event, and the next call reads again.
        assert next(follower) == wellhead.Erased("ann")


def test_it_needs_the_acl_delete(secured, tmp_path):
    with EventStore("accounts", f"embedded:{tmp_path}") as owner:
        deposit(owner, "bob")
    for operation in ("read", "write"):
        secured.grant(operation, "topic", "accounts")

    with EventStore("accounts", config=secured.config) as store:
        with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED.*ACLs Delete"):
            store.erase("bob")
        assert len(store.read("bob").events) == 1
        secured.grant("delete", "topic", "accounts")
        assert store.erase("bob").existed


@pytest.mark.parametrize("options", ["", ", timestamp = 'at'"])
def test_projections_by_the_key_drop_its_rows(db, store, options):
    db.execute(STREAM.format(options))
    for name, query in BY_KEY.items():
        db.execute(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    deposit(store, "bob")
    only_bob = {name: rows(db, name) for name in BY_KEY}
    for cents in (100, 200, 300):
        deposit(store, "ann", cents)
    assert all(rows(db, name) != only_bob[name] for name in BY_KEY)

    derived = store.erase("ann").derived_topics
    assert [name for name in derived if not name.startswith("wellhead-query-")] == sorted(BY_KEY)
    assert any(name.endswith("-changelog") for name in derived)
    assert {name: rows(db, name) for name in BY_KEY} == only_bob

    deposit(store, "ann", 5)
    assert rows(db, "plain") == [("ann", 5), ("bob", 100)]
    assert rows(db, "best_two") == [("ann", 5, 1), ("bob", 100, 1)]


def test_a_union_keeps_the_events_that_follow_the_marker_in_its_backlog(db, store):
    db.execute(STREAM.format(""))
    db.execute(f"CREATE MATERIALIZED VIEW united AS {BY_KEY['united']}")
    db.wait_for("united", deposit(store, "ann"))
    db.execute("PAUSE united")
    store.erase("ann")
    for cents in (5, 500):
        deposit(store, "ann", cents)
    db.execute("RESUME united")
    assert rows(db, "united") == [("ann", 505)]


def test_other_queries_keep_running_and_do_not_count_the_marker(db, store):
    db.execute(STREAM.format(", timestamp = 'at'"))
    views = {
        "total": "SELECT count(*) AS n FROM accounts",
        "by_mail": "SELECT mail, count(*) AS n FROM accounts GROUP BY mail",
        "by_size": "SELECT account, cents, count(*) AS n FROM accounts GROUP BY account, cents",
    }
    for name, query in views.items():
        db.execute(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    deposit(store, "ann")
    before = {name: rows(db, name) for name in views}

    assert set(store.erase("ann").derived_topics) >= set(views)
    assert {name: rows(db, name) for name in views} == before
    deposit(store, "bob")
    assert rows(db, "total") == [(2,)]


def test_one_off_queries_and_new_views_do_not_see_the_events(db, store):
    db.execute(STREAM.format(""))
    for account in ("ann", "bob"):
        deposit(store, account)
    assert len(rows(db, "accounts")) == 2
    store.erase("ann")

    assert [row[0] for row in rows(db, "accounts")] == ["bob"]
    assert rows(db, "accounts WHERE account = 'ann'") == []
    db.execute("CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM accounts")
    assert rows(db, "total") == [(1,)]


def test_a_restarted_projection_does_not_bring_the_row_back(tmp_path):
    with wellhead.connect(tmp_path) as db, EventStore("accounts", db) as store:
        db.execute(STREAM.format(""))
        db.execute(f"CREATE MATERIALIZED VIEW plain WITH (history = '1 day') AS {BY_KEY['plain']}")
        db.wait_for("plain", deposit(store, "ann"))
        db.execute("PAUSE plain")
        store.erase("ann")
        deposit(store, "bob")

    with wellhead.connect(tmp_path) as db, EventStore("accounts", db) as store:
        db.execute("RESUME plain")
        assert rows(db, "plain") == [("bob", 100)]
        deposit(store, "ann", 5)
        assert rows(db, "plain") == [("ann", 5), ("bob", 100)]
