"""The option `application`, on the queries that `wellhead sql` ran in release 0.5.0."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import wellhead
from confluent_kafka import Consumer
from confluent_kafka.admin import AdminClient
from wellhead import dbapi
from wellhead.streams import App

import kit
from cluster import Node
from kit import WELLHEAD, Server
from make_connections import start
from test_data import Json, send_more_visits, unpack
from wire import PATIENCE_S

PER_MINUTE_ID = "wellhead-sql-46b2ecb2769b7981"
PER_WHO_ID = "wellhead-sql-8916e78ab6f97377"
NAMED_ID = "wellhead-sql-b3b7403ee536f5a5"
PEOPLE = """CREATE TABLE people (id text PRIMARY KEY, name text, since timestamp)
    WITH (timestamp = 'since')"""
VISITS = """CREATE STREAM visits (who text KEY, page text, ms bigint, at timestamp)
    WITH (timestamp = 'at')"""
ACLS = ("super.users=User:root", "allow.everyone.if.no.acl.found=true")


def view(options: str = f"application = '{PER_MINUTE_ID}'", name: str = "per_minute") -> str:
    return f"""CREATE OR REPLACE MATERIALIZED VIEW {name} WITH ({options}) AS
        SELECT who, count(*) AS n, sum(ms) AS total
        FROM visits GROUP BY who, TUMBLE(at, '1 minute')"""


@pytest.fixture
def expected(tmp_path: Path) -> Json:
    return unpack("data-v5", tmp_path)


@pytest.fixture
def server(expected: Json, tmp_path: Path) -> Iterator[Server]:
    with Server(tmp_path / "clean") as server:
        kit.shell(server.address, VISITS)
        yield server


def refusal(address: str, statement: str) -> str:
    with wellhead.connect(address) as db, pytest.raises(dbapi.Error) as raised:
        db.execute(statement)
    return str(raised.value)


def totals(address: str) -> Any:
    return kit.shell(address, "SELECT sum(n) AS n, sum(total) AS total FROM per_minute")


def resources(address: str, *prefixes: str) -> list[str]:
    admin = AdminClient({"bootstrap.servers": address})
    names = [*admin.list_topics(timeout=PATIENCE_S).topics, *kit.group_names(admin)]
    return sorted(name for name in names if name.startswith(prefixes))


def test_a_view_outlasts_its_script_a_restart_and_an_edit_and_drop_removes_it(
    expected: Json, tmp_path: Path
) -> None:
    """The first 100 visits are deleted."""
    with Server(tmp_path / "clean") as s:
        others = resources(s.address, PER_WHO_ID)
        kit.shell(s.address, f"{VISITS}; {view()}; {view()}")
        assert totals(s.address) == [{"n": 100, "total": sum(range(100))}]

    with Server(tmp_path / "clean") as s:
        kit.shell(s.address, view("memory = '16 MB'"))
        send_more_visits(s.address, expected)
        assert totals(s.address) == [{"n": 160, "total": sum(range(160))}]
        assert not resources(s.address, "wellhead-query-")
        assert "has its own offsets" in refusal(s.address, view(f"application = '{PER_WHO_ID}'"))
        assert "per_minute has adopted it" in refusal(s.address, view(name="twin"))

        kit.shell(s.address, "DROP MATERIALIZED VIEW per_minute")
        kit.until(lambda: not resources(s.address, PER_MINUTE_ID, "per_minute"))
        assert resources(s.address, PER_WHO_ID) == others


def test_a_wrong_id_or_statement_is_refused_and_changes_nothing(server: Server) -> None:
    before = kit.tables(server.address, ["per_minute"])
    for statement, reason in [
        (view("application = 'python-program'"), "must be an id such as"),
        (view(f"application = '{PER_MINUTE_ID}0'"), "it does not exist"),
        (view(f"application = '{PER_WHO_ID}'"), "has not written the topic per_minute"),
        (view().replace("1 minute", "2 minutes"), "cannot be rebuilt"),
    ]:
        assert reason in refusal(server.address, statement)

    assert kit.tables(server.address, ["per_minute"]) == before
    kit.shell(server.address, view())
    assert totals(server.address)[0]["n"] == 100


def test_a_running_application_is_refused(server: Server) -> None:
    config = {"group.id": PER_MINUTE_ID, "enable.auto.commit": False}
    member = Consumer({"bootstrap.servers": server.address, **config})
    member.subscribe(["visits"])
    kit.until(lambda: member.poll(0.1) is None and bool(member.assignment()))
    assert "it is running" in refusal(server.address, view())
    member.close()


@pytest.mark.parametrize("resource", ["group", "topic"])
@pytest.mark.usefixtures("expected")
def test_the_caller_needs_the_acls_of_the_application(tmp_path: Path, resource: str) -> None:
    """A resource with an ACL is closed to all other users."""
    name = PER_MINUTE_ID if resource == "group" else f"{PER_MINUTE_ID}-streams-plan"
    target = f"group:{name}" if resource == "group" else name
    alone = ("default.replication.factor=1", "min.insync.replicas=1")
    node = Node(1, tmp_path / "clean", *ACLS, *alone)
    node.start(WELLHEAD)
    try:
        kit.until(node.ready)
        kit.shell(node.address, VISITS)
        kit.run(WELLHEAD, "-b", node.address, "acl", "grant", "root", "read", target)

        for operation in ["read", "delete"] if resource == "group" else ["read", "write", "delete"]:
            reason = f"allows {operation} on {resource} {name}"
            assert reason in refusal(node.address, view()).lower()
            kit.run(WELLHEAD, "-b", node.address, "acl", "grant", "ANONYMOUS", operation, target)
        kit.shell(node.address, view())
        assert totals(node.address)[0]["n"] == 100
    finally:
        node.end()


def test_a_refill_replaces_the_application(server: Server) -> None:
    """The stream `named` still has its records."""
    old = "wellhead-sql-fdfe64f0aa07423e"
    create = f"CREATE OR REPLACE MATERIALIZED VIEW per_name WITH (application = '{old}') AS"
    kit.shell(server.address, "CREATE STREAM named (who text KEY, page text, name text)")
    kit.shell(server.address, f"{create} SELECT name, count(*) AS n FROM named GROUP BY name")
    by_page = "SELECT page, count(*) AS n FROM named GROUP BY page"
    edit = f"{create.replace(') AS', ', backfill = true) AS')} {by_page}"
    kit.shell(server.address, f"{edit}; {edit}")

    found = kit.shell(server.address, "SELECT page, n FROM per_name ORDER BY page")
    assert found and found == kit.shell(server.address, f"{by_page} ORDER BY page")
    kit.until(lambda: not resources(server.address, old))


def test_a_restored_view_continues_from_its_state(expected: Json, tmp_path: Path) -> None:
    (bucket := tmp_path / "bucket").mkdir()
    with start(tmp_path / "clean", bucket) as d:
        d.sql(f"{VISITS}; {view()}")
        assert totals(d.address)[0]["n"] == 100

    with start(tmp_path / "restored", bucket) as d:
        d.command("cluster", "restore", "--resume", "--execute")
        send_more_visits(d.address, expected)
        assert totals(d.address) == [{"n": 160, "total": sum(range(160))}]


def test_an_insert_continues_without_repeating_its_rows(server: Server, expected: Json) -> None:
    """The stream `named` has one row for each visit that found its person."""
    kit.shell(
        server.address,
        f"""{PEOPLE};
        CREATE STREAM named (who text KEY, page text, name text);
        CREATE QUERY naming WITH (application = '{NAMED_ID}') AS INSERT INTO named
          SELECT v.who, page, name
          FROM visits v JOIN people FOR SYSTEM_TIME AS OF PROCTIME() AS p ON v.who = p.id""",
    )
    send_more_visits(server.address, expected)

    count = sum(row["n"] for row in expected["clean"]["tables"]["per_name"].values())
    assert kit.shell(server.address, "SELECT count(*) AS n FROM named") == [{"n": count}]
    kit.shell(server.address, "TERMINATE naming")
    kit.until(lambda: not resources(server.address, NAMED_ID))
    assert kit.shell(server.address, "SELECT count(*) AS n FROM named") == [{"n": count}]


def test_a_program_with_an_unported_lookup_is_refused(server: Server, tmp_path: Path) -> None:
    """Its JOIN is a regular one now, whose state would lack the deleted visits."""
    app = App(NAMED_ID, server.address, state_dir=tmp_path / "state")
    app.sql(f"""{VISITS}; {PEOPLE};
        CREATE STREAM named AS SELECT v.who, page, name FROM visits v JOIN people ON who = id""")
    with pytest.raises(wellhead.KafkaException, match="unbounded_join.* must be rebuilt"), app:
        app.wait_running(PATIENCE_S)
