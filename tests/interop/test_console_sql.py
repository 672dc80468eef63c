"""The console's SQL routes on a connection: queries, changes, and their guards."""

import datetime
import io
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow.parquet
import pytest
from conftest import until
from console import Api, Node, Refused, produce, standalone

STOCK = """CREATE TABLE {0} (item text PRIMARY KEY, n integer);
    INSERT INTO {0} VALUES ('tea', 5), ('cake', 9)"""
STOCKED = [["cake", "9"], ["tea", "5"]]
#: A file in the node's working directory, and also a valid name of a topic.
PRIVATE = "private.csv"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    folder = tmp_path_factory.mktemp("console")
    (folder / PRIVATE).write_text("item,n\nsecret,1\n")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        node = Node(folder / "data")
    yield node
    node.stop()


@pytest.fixture(scope="module")
def api(node: Node) -> Api:
    return Api(node.url)


def send(api: Api, route: str, sql: str, **args: Any) -> Any:
    return api(f"sql/{route}", sql=sql, **args)


def stock(api: Api, table: str) -> Any:
    return send(api, "run", f"SELECT * FROM {table} ORDER BY item")["rows"]


def test_a_query_has_the_values_of_postgres(api: Api) -> None:
    sql = "SELECT (ARRAY[10, 20])[1] AS element, TIMESTAMP '2024-01-31 12:00:00' AS at"
    assert send(api, "run", sql)["rows"] == [["10", "2024-01-31T12:00:00.000000"]]
    assert send(api, "download", sql)["file"].splitlines()[1].startswith(b"10,")

    zoned = "SET TIME ZONE 'Europe/Oslo'; SELECT extract(hour FROM ?::timestamptz)::int"
    assert send(api, "run", zoned, params=["2024-01-31 12:00Z"])["rows"] == [["13"]]
    with pytest.raises(Refused, match="^400 .*division by zero"):
        send(api, "run", "SELECT 1 / n FROM (VALUES (0)) AS t (n)")


def test_a_read_only_console_has_temporary_declarations_for_one_script(node: Node) -> None:
    produce(node, "readings", [{"value": json.dumps({"celsius": n})} for n in (20, 22)])
    declare = "CREATE TEMPORARY STREAM mine (celsius integer) WITH (topic = 'readings')"
    query = "SELECT sum(celsius) FROM mine"
    with standalone(node.address) as url:
        reader = Api(url)
        assert send(reader, "run", f"{declare}; {query}")["rows"] == [["42"]]
        assert "last for one script" in send(reader, "run", declare)["message"]
        with pytest.raises(Refused, match="^400 .*no stream or table.*mine"):
            send(reader, "run", query)
        with pytest.raises(Refused, match="^400 .*read-only. CREATE TEMPORARY declares"):
            send(reader, "run", f"{declare.replace('TEMPORARY ', '')}; {query}")


def test_changes_and_their_results(api: Api) -> None:
    result = send(
        api,
        "execute",
        f"""{STOCK.format("stock")};
        CREATE MATERIALIZED VIEW scarce AS SELECT item, n FROM stock WHERE n < 3;
        UPDATE stock SET n = n - 4 WHERE item = 'tea';
        SELECT * FROM scarce""",
    )
    assert result["rows"] == [["tea", "1"]]
    assert result["applied"][1::2] == ["2 rows into stock", "1 row updated in stock"]
    assert send(api, "run", "SELECT n FROM stock WHERE item = 'tea'")["rows"] == [["1"]]
    deleted = send(api, "execute", "DELETE FROM stock WHERE n > 5 RETURNING item")
    assert deleted["rows"] == [["cake"]]

    with pytest.raises(Refused, match=r"two rows with the key \(tea\).*\nApplied: 1 row into"):
        send(
            api,
            "execute",
            "; ".join(f"INSERT INTO stock VALUES ('{i}', 2)" for i in ("jam", "tea")),
        )
    with pytest.raises(Refused, match="^400 .*a query must be last"):
        send(api, "execute", "TRUNCATE stock; SELECT 1; SELECT 2")
    assert stock(api, "stock") == [["jam", "2"], ["tea", "1"]]

    live = "SELECT sum(n) AS n FROM stock EMIT CHANGES"
    assert send(api, "download", live)["file"] == b"n\n3\n"
    with api.open("sql/run", {"sql": live}) as response:
        until(lambda: json.loads(response.readline())["rows"] == [["3"]])
        send(api, "execute", "UPDATE stock SET n = 10")
        until(lambda: json.loads(response.readline())["rows"] == [["20"]])

    send(api, "execute", "PAUSE scarce")
    with pytest.raises(Refused, match="the result would be out of date"):
        stock(api, "scarce")


def test_only_the_writing_route_of_a_writable_console_changes_anything(
    node: Node, api: Api
) -> None:
    send(api, "execute", STOCK.format("kept"))
    catalog = api("sql/catalog")
    changes = [
        "INSERT INTO kept VALUES ('jam', 1) RETURNING *",
        "INSERT INTO kept SELECT item || 's', n FROM kept",
        "UPDATE kept SET n = 0",
        "DELETE FROM kept",
        "TRUNCATE kept",
        "ALTER TABLE kept ADD COLUMN note text",
        "DROP TABLE kept CASCADE",
        "CREATE TABLE other (n integer)",
        "CREATE TABLE other AS SELECT * FROM kept",
        "CREATE VIEW other AS SELECT * FROM kept",
        "CREATE MATERIALIZED VIEW other AS SELECT * FROM kept",
        "PAUSE other",
    ]
    with standalone(node.address) as url:
        reader = Api(url)
        for change in changes:
            scripts = [change, f"{change}; SELECT 1", f"SET TIME ZONE 'UTC'; {change}"]
            for sql in scripts:
                with pytest.raises(Refused, match="^403 this console is read-only"):
                    send(reader, "execute", sql)
                for route in ("run", "download"):
                    with pytest.raises(Refused, match="^400 .*this console is read-only"):
                        send(reader, route, sql)
                    with pytest.raises(Refused, match='^400 .*use "Apply to cluster"'):
                        send(api, route, sql)
        with pytest.raises(Refused, match="^400 .*this console is read-only"):
            reader("sql/run", sql="DELETE FROM kept USING DIALECT postgres")
        for sql, why in [
            ("EXPLAIN INSERT INTO kept VALUES ('jam', 1)", "EXPLAIN takes a name"),
            ("EXPLAIN ANALYZE DELETE FROM kept", "expected SELECT"),
            ("WITH gone AS (DELETE FROM kept RETURNING *) SELECT * FROM gone", "only reads"),
            ("SELECT * INTO other FROM kept", "INTO is not supported"),
        ]:
            with pytest.raises(Refused, match=f"^400 .*{why}"):
                send(reader, "run", sql)
        report = send(reader, "run", "EXPLAIN SCRIPT DELETE FROM kept; DROP TABLE kept")
        assert report["message"].startswith("Dry run")
        assert stock(reader, "kept") == STOCKED
    assert api("sql/catalog") == catalog


def test_no_statement_opens_a_file_or_url(node: Node, api: Api) -> None:
    send(api, "execute", STOCK.format("target"))
    file = node.data.parent / PRIVATE
    sources = [f"'{file}'", f"'{PRIVATE}'", f'"{PRIVATE}"', "'*.csv'", f"read_csv('{file}')"]
    for source in [*sources, f"'{node.registry}/subjects'"]:
        for route, sql in [
            ("run", f"SELECT * FROM {source}"),
            ("download", f"SELECT * FROM {source}"),
            ("execute", f"SELECT * FROM {source}"),
            ("execute", f"INSERT INTO target SELECT * FROM {source}"),
            ("execute", f"INSERT INTO target VALUES ('jam', (SELECT max(n) FROM {source}))"),
            ("execute", f"CREATE TABLE copied AS SELECT * FROM {source}"),
            ("execute", f"UPDATE target SET n = (SELECT max(n) FROM {source})"),
            ("execute", f"UPDATE target SET n = f.n FROM {source} AS f"),
            ("execute", f"DELETE FROM target WHERE EXISTS (SELECT 1 FROM {source})"),
        ]:
            with pytest.raises(Refused, match="^400 .*opens no files"):
                send(api, route, sql)
        for sql, why in [
            (f"DELETE FROM target RETURNING (SELECT max(n) FROM {source})", "only allowed in"),
            (f"CREATE VIEW copied AS SELECT * FROM {source}", "no stream or table"),
            (f"CREATE MATERIALIZED VIEW copied AS SELECT * FROM {source}", "no stream or table"),
        ]:
            with pytest.raises(Refused, match=f"^400 .*{why}"):
                send(api, "execute", sql)
    options = f"WITH (format = 'avro', schema_file = '{file}')"
    for sql in [
        f"COPY (SELECT 2) TO '{file}'",
        f"CREATE TABLE copied (n integer) {options}",
        f"CREATE TEMPORARY STREAM copied {options}",
        f"EXPLAIN SCRIPT CREATE STREAM copied {options}",
        f"CREATE STREAM copied WITH (format = 'avro', registry = '{node.registry}')",
    ]:
        with pytest.raises(Refused, match="^400 .*opens no files"):
            send(api, "execute", sql)
    assert stock(api, "target") == STOCKED and file.read_text() == "item,n\nsecret,1\n"

    # A topic hides the file of its name, which it would not in a shell.
    produce(node, PRIVATE, [{"value": '{"item": "public", "n": 2}'}])
    for name in (f'"{PRIVATE}"', f"'{PRIVATE}'"):
        copy = f"INSERT INTO target SELECT * FROM {name} RETURNING item"
        assert send(api, "execute", f"TRUNCATE target; {copy}")["rows"] == [["public"]]


def test_a_change_has_the_limits_of_a_query(node: Node, api: Api) -> None:
    produce(node, "wide", [{"value": json.dumps({"n": n, "pad": "x" * 1000})} for n in range(600)])
    send(api, "execute", "CREATE TABLE pads (pad text)")
    with pytest.raises(Refused, match="^400 .*exceed the memory limit of 256 MiB"):
        send(api, "execute", "INSERT INTO pads SELECT a.pad FROM wide a, wide b")
    grid = send(api, "execute", "SELECT a.n FROM wide a, wide b")
    assert (len(grid["rows"]), grid["truncated"]) == (10_000, True)

    # Each would take days. One more starts only if a cancelled one has freed its slot.
    count = """SELECT max(a.n + b.n + c.n + d.n + e.n)::text
        FROM wide a, wide b, wide c, wide d, wide e"""
    endless = {"sql": f"INSERT INTO pads {count}; INSERT INTO pads VALUES ('next')"}
    for _ in range(9):
        with api.open("sql/execute", endless, Prefer="respond-async") as response:
            assert response.status == 202
            api("scan/cancel", id=response.headers["X-Wellhead-Scan"])
    assert send(api, "run", "SELECT count(*) FROM pads")["rows"] == [["0"]]


def test_a_change_has_the_permissions_of_its_user(
    tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    node = Node(tmp_path / "wellhead-data", "--sasl")
    request.addfinalizer(node.stop)
    node.run("user", "add", "root", "--admin", stdin="root-password")
    node.run("user", "add", "ann", stdin="ann-password")
    root, ann = (Api(node.url).sign_in(user, f"{user}-password") for user in ("root", "ann"))
    send(root, "execute", "; ".join(map(STOCK.format, ("readable", "listed", "own"))))
    for grant in ("read readable", "describe listed", "read own", "write own"):
        node.run("acl", "grant", "ann", *grant.split())

    copy = "INSERT INTO own SELECT item || 's', n FROM"
    assert send(ann, "execute", f"{copy} readable")["applied"] == ["2 rows into own"]
    for sql in [f"{copy} listed", "SELECT * FROM listed WHERE item = 'tea'"]:
        with pytest.raises(Refused, match="^403 .*Read permission on the topic listed"):
            send(ann, "execute", sql)
    for sql in [
        "INSERT INTO readable VALUES ('jam', 1)",
        "UPDATE readable SET n = 0",
        "DELETE FROM listed WHERE item = 'tea' RETURNING *",
        "DROP TABLE readable",
    ]:
        with pytest.raises(Refused, match="^403"):
            send(ann, "execute", sql)
    assert stock(root, "readable") == stock(root, "listed") == STOCKED


def test_csv_is_safe_in_a_spreadsheet_of_any_locale(node: Node, api: Api) -> None:
    sql = """SELECT 'a;=3+3' AS "x;y", 'b,=1' AS comma, 'c\t=1' AS tab, '=1' AS formula, -1 AS n"""
    for args, expected in [
        ({}, ['"x;y",comma,tab,formula,n', '"a;=3+3","b,=1","c\t=1",\'=1,-1']),
        ({"delimiter": ";"}, ['"x;y";comma;tab;formula;n', '"a;=3+3";"b,=1";"c\t=1";\'=1;-1']),
    ]:
        assert api("sql/download", sql=sql, **args)["file"].decode().splitlines() == expected
    with pytest.raises(Refused, match="^400 invalid request: unknown variant `=`"):
        api("sql/download", sql=sql, delimiter="=")

    produce(node, "cells", [{"key": "=1", "value": "a;=3+3"}])
    search = {"topic": "cells", "from": "earliest", "file_format": "csv", "delimiter": ";"}
    assert b';"\'=1";"text";"a;=3+3";' in api("records/download", **search)["file"]


def test_parquet_has_the_dates_and_times_of_postgres(api: Api) -> None:
    at = "'2024-01-31 12:00:00.000001'"
    sql = f"SELECT DATE '2024-01-31' AS day, TIMESTAMP {at} AS local, TIMESTAMPTZ {at} AS instant"
    file = send(api, "download", sql, format="parquet")["file"]
    local = datetime.datetime(2024, 1, 31, 12, 0, 0, 1)
    assert pyarrow.parquet.read_table(io.BytesIO(file)).to_pylist() == [
        {
            "day": local.date(),
            "local": local,
            "instant": local.replace(tzinfo=datetime.timezone.utc),
        }
    ]
