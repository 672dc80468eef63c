"""`wait_for`: a projection has reached a version of an event store."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from test_queue import secured as secured
from testkit import until

import wellhead
from wellhead import ANY, KafkaError
from wellhead.dbapi import OperationalError, ProgrammingError

VIEWS = """
    CREATE STREAM accounts (account text KEY, kind text, cents bigint) WITH (strict = true);
    CREATE MATERIALIZED VIEW balances AS
      SELECT account, sum(cents) AS balance FROM accounts WHERE kind <> 'note' GROUP BY account;
    CREATE MATERIALIZED VIEW bank AS
      SELECT balance > 0 AS is_credit, sum(balance) AS total FROM balances GROUP BY balance > 0;
    CREATE VIEW credit AS SELECT total FROM bank WHERE is_credit
"""


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path) as db:
        yield db


@pytest.fixture
def store(db):
    with wellhead.EventStore("accounts", db, partitions=2) as store:
        db.execute(VIEWS)
        yield store


def deposit(store, account, cents=1, kind="deposit"):
    return store.append(account, [{"kind": kind, "cents": cents}], expected=ANY)


def failure(code, call, *args, **options):
    with pytest.raises(OperationalError) as raised:
        call(*args, **options)
    assert raised.value.__cause__.args[0].code() == code
    return str(raised.value)


def balance_of(db, account):
    return db.execute("SELECT balance FROM balances WHERE account = ?", [account]).fetchone()[0]


def credit(db):
    return db.execute("SELECT total FROM bank WHERE is_credit = true").fetchone()[0]


def test_lookups_include_the_version_through_a_chain_of_views(db, store):
    for total in range(1, 21):
        db.wait_for("credit", deposit(store, f"account-{total % 3}"))
        assert credit(db) == total


def test_threads_read_their_own_writes(db, store):
    def session(account):
        for balance in range(1, 6):
            db.wait_for("balances", deposit(store, account))
            assert balance_of(db, account) == balance

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(session, "abcd"))


def test_a_connection_waits_also_with_asyncio(db, store):
    for balance in range(1, 6):
        asyncio.run(db.wait_for_async("balances", deposit(store, "ann")))
        assert balance_of(db, "ann") == balance


def test_the_last_event_need_not_change_a_row(db, store):
    deposit(store, "ann", 5)
    db.wait_for("bank", deposit(store, "ann", 100, kind="note"))
    assert credit(db) == 5
    db.wait_for("bank", deposit(store, "bob", kind="note"))
    db.wait_for("bank", store.read("nobody").version)
    db.wait_for("accounts", store.read("ann").version)


def test_a_paused_query_on_the_way_is_reported(db, store):
    db.execute("PAUSE balances")
    version = deposit(store, "ann")
    text = failure(KafkaError._STATE, db.wait_for, "credit", version, timeout=None)
    assert (
        text == "cannot wait for credit: the query balances is paused; RESUME balances continues it"
    )
    db.execute("RESUME balances; PAUSE bank")
    db.wait_for("balances", version)


def test_a_failed_query_is_reported(db, store):
    version = deposit(store, "ann", cents="many")
    text = failure(KafkaError._STATE, db.wait_for, "bank", version, timeout=None)
    assert "the query balances" in text


def test_another_topic_and_bad_arguments_are_refused(db, store):
    with wellhead.EventStore("carts", db) as carts:
        version = deposit(carts, "ann")
    text = failure(KafkaError.FOREIGN_VERSION, db.wait_for, "balances", version)
    assert "does not read the version's topic" in text
    with pytest.raises(ProgrammingError, match="did you mean balances"):
        db.wait_for("balance", version)
    with pytest.raises(ProgrammingError, match="expected the wellhead.Version"):
        db.wait_for("balances", 7)


def test_an_event_behind_an_open_transaction_is_not_reached(db):
    config = {"bootstrap.servers": db.bootstrap_servers, "transactional.id": "open"}
    with wellhead.EventStore("accounts", db) as store, wellhead.Producer(config) as producer:
        db.execute(VIEWS)
        with producer.transaction():
            producer.produce("accounts", '{"kind": "note"}', "bob")
            producer.flush()
            version = deposit(store, "ann")
            wait = db.wait_for
            until(
                lambda: failure(KafkaError._TIMED_OUT, wait, "balances", version, timeout=1),
                lambda text: "behind an open transaction" in text,
            )
        db.wait_for("balances", version)
        assert balance_of(db, "ann") == 1


def test_a_reader_may_wait_for_another_users_query(secured, tmp_path):
    owner = f"embedded:{tmp_path}"
    with (
        wellhead.EventStore("accounts", owner) as store,
        wellhead.connect({"bootstrap.servers": owner}) as db,
        wellhead.connect(secured.config) as ann,
    ):
        db.execute(VIEWS)
        with pytest.raises(ProgrammingError, match="has no stream, table, query or sink bank"):
            ann.wait_for("bank", deposit(store, "ann"))
        secured.grant("read", "topic", "bank")
        for total in range(2, 6):
            ann.wait_for("bank", deposit(store, "ann"))
            assert credit(ann) == total
        db.execute("PAUSE balances")
        text = failure(KafkaError._STATE, ann.wait_for, "bank", deposit(store, "ann"))
        assert text.endswith("the query of another user is paused")
