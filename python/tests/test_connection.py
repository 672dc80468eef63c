"""`wellhead.connect`, with DataFusion and without it, and `wellhead shell`."""

import json
import subprocess
import sys
import threading
import warnings
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

import pytest

import wellhead
from wellhead import dbapi
from wellhead._wellhead import _use_datafusion

TOTALS = """
    CREATE STREAM sales (city string, amount int) WITH (partitions = 2);
    CREATE MATERIALIZED VIEW totals AS SELECT city, sum(amount) AS total FROM sales GROUP BY city"""
LOOKUP = "SELECT total FROM totals WHERE city = ?"


@pytest.fixture(params=[pytest.param("datafusion", marks=pytest.mark.second_tier), "streams"])
def engine(request):
    is_used = request.param == "datafusion"
    assert _use_datafusion(is_used) or not is_used, "the module was built without DataFusion"
    yield
    _use_datafusion(True)


@pytest.fixture
def db(tmp_path):
    with wellhead.connect(tmp_path / "data") as connection:
        yield connection


def test_a_frozendict_is_a_json_parameter(db):
    db.execute("CREATE TABLE t (j jsonb)")
    db.execute("INSERT INTO t VALUES (?)", [frozendict(a=frozendict(b=1))])
    assert db.execute("SELECT j FROM t").fetchall() == [({"a": {"b": 1}},)]


def test_a_view_of_a_loaded_file_has_the_inserted_row(db, engine, tmp_path):
    (tmp_path / "sales-1.csv").write_text("city,amount\nOslo,1\nRome,2\n")
    (tmp_path / "sales-2.csv").write_text("city,amount\nOslo,3\n")
    db.load(tmp_path / "sales-*.csv", "sales")
    for _ in range(2):
        db.execute(
            "CREATE MATERIALIZED VIEW IF NOT EXISTS totals AS "
            "SELECT city, sum(amount) AS total FROM sales GROUP BY city"
        )
    assert db.execute("INSERT INTO sales (city, amount) VALUES (?, ?)", ["Oslo", 5]).rowcount == 1
    assert sorted(db.execute("SELECT * FROM totals")) == [("Oslo", 9), ("Rome", 2)]


def test_a_lookup_sees_each_write_of_the_process(db, tmp_path):
    db.execute(TOTALS)
    with wellhead.connect(str(tmp_path / "data")) as other:
        for n in range(1, 7):
            if n % 3:
                (db, other)[n % 2].execute("INSERT INTO sales VALUES ('Oslo', 1)")
            else:
                wellhead.load([{"city": "Oslo", "amount": 1}], "sales", db, again=True)
            assert db.execute(LOOKUP, ["Oslo"]).fetchall() == [(n,)]
            assert db.execute(LOOKUP, ["Oslo"]).fetchall() == [(n,)]
    assert db.execute(LOOKUP, ["Rome"]).fetchone() is None


def test_views_resume_with_their_directory(tmp_path):
    with wellhead.connect(tmp_path) as db:
        db.execute("""
            CREATE STREAM orders (item text, price numeric(30, 2), ts timestamptz)
              WITH (timestamp = 'ts', partitions = 2);
            CREATE MATERIALIZED VIEW totals AS SELECT item, sum(price) FROM orders GROUP BY item;
            CREATE MATERIALIZED VIEW hourly AS
              SELECT item, count(*) AS n FROM orders GROUP BY item, TUMBLE('1h');
            INSERT INTO orders VALUES ('tea', 1.25, '2026-01-01T00:10:00Z');
            SELECT count(*) FROM totals, hourly""")

    with wellhead.connect(tmp_path) as db:
        db.execute("INSERT INTO orders VALUES ('tea', 2, '2026-01-01T01:10:00Z')")
        total = db.execute("SELECT * FROM totals WHERE item = 'tea'")
        assert total.fetchall() == [("tea", Decimal("3.25"))]
        of_tea = "SELECT n FROM hourly WHERE item = 'tea'"
        hour = datetime(2026, 1, 1, 1, tzinfo=timezone.utc)
        assert db.execute(of_tea).fetchall() == [(1,), (1,)]
        assert db.execute(f"{of_tea} AND window_start = ?", [hour]).fetchall() == [(1,)]


def test_a_lookup_equals_its_scan(db, engine):
    db.execute("""
        CREATE TABLE t (id int, day date, "Name" string, price decimal(9,2), PRIMARY KEY (id, day))
            WITH (partitions = 2);
        INSERT INTO t VALUES (1, '2024-01-02', 'a', 1.5), (1, '2024-01-03', NULL, 2),
            (2, '2024-01-02', 'b', NULL)""")

    def outcome(query):
        try:
            cursor = db.execute(query)
        except (dbapi.ProgrammingError, dbapi.DataError) as e:
            return e.sqlstate
        return cursor.description, sorted(cursor, key=repr)

    conditions = ["id = 1", "ID = 2", "id = 1.0", "id = 1.5", "id = '1'", "id = 'x'", "id = NULL"]
    conditions += ["id = true", "id = 1 AND id = 2", "name = 'a'", "day = '2024-01-02'"]
    conditions += [f"id = 1 AND day = {day}" for day in ("'2024-01-03'", "DATE '2024-01-02'", 0)]
    for columns in ["*", "price, id", "NAME, DAY", "id, id", "current_date"]:
        for condition in conditions if columns == "*" else conditions[:1]:
            query = f"SELECT {columns} FROM t WHERE {condition}"
            assert outcome(query) == outcome(f"{query} AND 1 + 1 = 2"), query


def test_a_stopped_view_is_an_error_with_its_remedy(db):
    db.execute(f"{TOTALS}; CREATE MATERIALIZED VIEW large AS SELECT * FROM totals WHERE total > 1")
    db.execute("INSERT INTO sales VALUES ('Oslo', 1)")
    assert db.execute(LOOKUP, ["Oslo"]).fetchall() == [(1,)]

    db.execute("PAUSE totals; INSERT INTO sales VALUES ('Oslo', 1)")
    for query in ["SELECT * FROM totals", LOOKUP.replace("?", "'Oslo'"), "SELECT * FROM large"]:
        with pytest.raises(dbapi.OperationalError, match="totals is paused; RESUME totals"):
            db.execute(query)
    with pytest.raises(dbapi.OperationalError, match="totals is paused; RESUME totals"):
        db.subscribe("SELECT * FROM large")
    assert db.execute("SELECT count(*) FROM sales").fetchone() == (2,)
    assert db.execute("RESUME totals; SELECT * FROM large").fetchall() == [("Oslo", 2)]


def test_an_error_has_its_class_position_and_names(db, engine):
    db.execute("CREATE TABLE t (id bigint PRIMARY KEY, n bigint NOT NULL)")
    db.execute("INSERT INTO t VALUES (1, 0)")

    def details(kind, script):
        with pytest.raises(kind) as caught:
            db.execute(script)
        e = caught.value
        return e.sqlstate, e.position, e.table_name, e.column_name, e.constraint_name

    assert details(dbapi.ProgrammingError, "SELECT 1;\nSELECT m FROM t")[:2] == ("42703", (2, 8))
    assert details(dbapi.DataError, "SELECT id / n FROM t")[0] == "22012"
    assert details(dbapi.NotSupportedError, "SELECT * FROM t TABLESAMPLE SYSTEM (1)")[0] == "0A000"
    duplicate = details(dbapi.IntegrityError, "INSERT INTO t VALUES (1, 2)")
    assert (duplicate[0], *duplicate[2:]) == ("23505", "t", None, "t_pkey")
    missing = details(dbapi.IntegrityError, "INSERT INTO t VALUES (2, NULL)")
    assert (missing[0], *missing[2:]) == ("23502", "t", "n", None)


def test_a_view_has_its_group_of_nulls(db, engine):
    db.execute(f"{TOTALS}; INSERT INTO sales VALUES ('Oslo', 1), (NULL, 2)")
    assert set(db.execute("SELECT * FROM totals").fetchall()) == {("Oslo", 1), (None, 2)}


def test_values_come_back_as_they_were_given(db, engine):
    db.execute("""
        CREATE STREAM v (b bool, i bigint, f float, d numeric(30,3), s text, y bytea, t timestamptz,
            day date, clock time, span interval, j json, l date[])
        WITH (partitions = 1)""")
    moment = datetime(2024, 3, 31, 1, 2, 3, 4001, timezone.utc)
    row = (True, -(2**63), 0.1, Decimal("12345678901234567890.125"), "it's é", b"\0\xff", moment)
    row += (date(1969, 12, 31), time(9, 30, 0, 1), timedelta(days=-1, microseconds=5))
    row += ({"a": [1, None]}, [date(2024, 2, 29), None])
    rows = [row, (None,) * len(row)]
    assert db.executemany(f"INSERT INTO v VALUES ({', '.join('?' * len(row))})", rows).rowcount == 2

    cursor = db.execute("SELECT * FROM v")
    assert cursor.fetchall() == rows
    kinds = {column.name: column.type_code for column in cursor.description}
    assert [name for name in kinds if kinds[name] == dbapi.NUMBER] == ["i", "f", "d"]
    assert [name for name in kinds if kinds[name] == dbapi.DATETIME] == [
        "t", "day", "clock", "span"]  # fmt: skip

    nested = "SELECT {'at': t, 'n': i} AS s, MAP['k', day] AS m, '2024-01-02'::date AS p FROM v"
    assert db.execute(nested).fetchone() == (
        {"at": moment, "n": -(2**63)}, {"k": date(1969, 12, 31)}, date(2024, 1, 2))  # fmt: skip
    assert db.execute("SELECT NULL AS nothing").fetchall() == [(None,)]


def test_an_insert_into_a_loaded_topic_is_written_like_its_other_rows(db, tmp_path):
    (tmp_path / "in.csv").write_text("id,day,at,price\n1,2024-01-02,2024-01-02T03:04:05Z,1.5\n")
    db.load(tmp_path / "in.csv", "loaded", key="id", time="at")
    types = db.execute("DESCRIBE SELECT * FROM loaded").fetchall()
    db.execute("INSERT INTO loaded (id, day, at, price) VALUES (2, '2024-01-03', '2024-01-03', 2)")

    assert db.execute("DESCRIBE SELECT * FROM loaded").fetchall() == types
    midnight = datetime(2024, 1, 3, tzinfo=timezone.utc)
    found = db.execute("SELECT key, day::date, at, _timestamp, price FROM loaded WHERE id = 2")
    assert found.fetchall() == [("2", date(2024, 1, 3), midnight, midnight, 2.0)]

    db.load(tmp_path / "in.csv", "positional", format="csv")
    with pytest.raises(dbapi.ProgrammingError, match="needs a declaration of the topic positional"):
        db.execute("INSERT INTO positional (id) VALUES (3)")


def test_executemany_writes_all_rows_or_none(db):
    db.execute(TOTALS)
    insert = "INSERT INTO sales VALUES ($city, $amount)"
    rows = [{"city": "x" * 1000, "amount": n} for n in range(2000)]
    for bad, kind, why in [
        ({"city": "a"}, dbapi.ProgrammingError, "row 2001.*amount has no value"),
        ({"city": "a", "amount": "b"}, dbapi.DataError, "amount: 'b' is not a valid"),
        ({"city": "a" * 2**20, "amount": 1}, dbapi.ProgrammingError, "row 2001 is too large"),
    ]:
        with pytest.raises(kind, match=why):
            db.executemany(insert, [*rows, bad])
    with pytest.raises(dbapi.ProgrammingError, match="only one INSERT"):
        db.executemany("SELECT ?", [[1]])

    assert db.executemany(insert, []).rowcount == 0
    assert db.executemany(insert, iter(rows)).rowcount == 2000
    assert db.execute("SELECT count(*), sum(amount) FROM sales").fetchone() == (2000, 1999 * 1000)


@pytest.mark.second_tier
def test_a_cursor_returns_each_row_once(db):
    query = "SELECT * FROM generate_series(1, 6) AS t (n) ORDER BY n"
    with db.cursor() as cursor:
        assert (cursor.description, cursor.rowcount) == (None, -1)
        assert cursor.execute(query).rowcount == 6
        assert (cursor.fetchone(), cursor.fetchmany(2)) == ((1,), [(2,), (3,)])
        assert next(iter(cursor)) == (4,)
        assert cursor.arrow().to_pydict() == {"n": [5, 6]}
        assert cursor.fetchall() == []

        cursor.execute(TOTALS)
        assert cursor.message == "Created stream sales\nCreated materialized view totals"
        with pytest.raises(dbapi.ProgrammingError, match="has no rows"):
            cursor.fetchall()
    with pytest.raises(dbapi.InterfaceError, match="cursor is closed"):
        cursor.execute(query)

    assert db.execute(query).df()["n"].sum() == db.execute(query).pl()["n"].sum() == 21
    assert list(db.execute("SELECT * FROM totals").df()) == ["city", "total"]


def test_an_invalid_statement_names_its_position_and_changes_nothing(db):
    db.execute(TOTALS)
    insert = "INSERT INTO sales VALUES ('Oslo', 1);\n"
    for script, why in [(f"{insert}SELEC 1", r"did you mean SELECT.*line 2, column 1"),
                        (f"{insert}SELECT * FROM sales EMIT CHANGES", r"subscribe.*line 2"),
                        ("SELECT ?, amont FROM sales", r"amont.*column 11")]:  # fmt: skip
        with pytest.raises(dbapi.ProgrammingError, match=why):
            db.execute(script, ["a long value"] if "?" in script else None)
    assert db.execute("SELECT count(*) FROM sales").fetchone() == (0,)


def test_a_warning_names_the_callers_line(db):
    db.execute("CREATE TABLE tagged (tags text[])")
    with wellhead.Producer({"bootstrap.servers": db.bootstrap_servers}) as producer:
        producer.produce("tagged", "no JSON")
    for run in (db.execute, db.stream):
        with pytest.warns(dbapi.Warning, match="dropped as invalid") as caught:
            run("SELECT tags FROM tagged").fetchall()
        assert caught[0].filename == __file__

    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert "defined in the cluster's catalog" in db.execute("DESCRIBE tagged").message


def test_a_subscription_has_upserts_and_deletions(db):
    db.execute("""
        CREATE TABLE stock (id int PRIMARY KEY, n int);
        INSERT INTO stock VALUES (1, 5)""")
    changes = db.subscribe("SELECT n FROM stock WHERE n > ?", [0])
    assert next(changes) == ((1,), {"n": 5})
    db.execute("UPDATE stock SET n = 6")
    assert next(changes) == ((1,), {"n": 6})
    db.execute("UPDATE stock SET n = 0")
    assert next(changes) == ((1,), None)

    db.execute(f"{TOTALS}; INSERT INTO sales VALUES ('Oslo', 1)")
    assert list(db.subscribe("SELECT city FROM sales LIMIT 1")) == [(None, {"city": "Oslo"})]
    assert list(db.subscribe("SELECT * FROM sales WHERE amount > 1", timeout=0)) == []
    with pytest.raises(dbapi.ProgrammingError, match="takes one SELECT"):
        db.subscribe("DROP TABLE stock")

    with ThreadPoolExecutor() as pool:
        rest = pool.submit(list, changes)
        db.close()
        assert rest.result() == []


def test_a_short_script_needs_no_close(python, tmp_path):
    script = """
        import gc, sys, wellhead
        _, data, totals = sys.argv
        wellhead.connect(data).execute(totals)
        wellhead.connect(data).execute("INSERT INTO sales VALUES ('Oslo', 1)")
        changes = wellhead.connect(data).subscribe("SELECT * FROM totals")
        gc.collect()
        print(next(changes).row)"""
    done = python(script, tmp_path / "data", TOTALS)
    assert (done.returncode, done.stdout, done.stderr) == (0, "{'city': 'Oslo', 'total': 1}\n", "")


def test_threads_share_a_connection(db):
    db.execute(TOTALS)
    barrier = threading.Barrier(3)

    def write_and_read(city):
        barrier.wait()
        db.execute("INSERT INTO sales VALUES (?, ?)", [city, len(city)])
        return db.execute(LOOKUP, [city]).fetchone()

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(write_and_read, ["a", "bb", "ccc"])) == [(1,), (2,), (3,)]


def test_every_kind_of_address_reaches_the_same_catalog(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for address in ["data", "", "a:1,b"]:
        with pytest.raises(dbapi.ProgrammingError, match=r"\./data"):
            wellhead.connect(address)
    assert list(tmp_path.iterdir()) == []

    with wellhead.connect("./data") as db:
        db.execute(f"{TOTALS}; INSERT INTO sales VALUES ('Oslo', 1)")
    with pytest.raises(dbapi.InterfaceError, match="connection is closed"):
        db.execute("SELECT 1")

    # This needs the directory for itself.
    with wellhead.Broker("data", "127.0.0.1:0") as broker:
        listen = broker.listen
        for address in ["data", broker, listen, {"bootstrap.servers": listen}]:
            with wellhead.connect(address) as db:
                assert db.execute(LOOKUP, ["Oslo"]).fetchall() == [(1,)]
                assert wellhead.table("totals", bootstrap=db).to_pylist()[0]["total"] == 1
        assert not broker.closed
    with pytest.raises(dbapi.OperationalError, match=listen):
        wellhead.connect(listen, timeout=0.5)


def test_the_shell_runs_the_same_statements(db, tmp_path):
    def shell(script, *options):
        command = [sys.executable, "-m", "wellhead", "shell", tmp_path / "data", *options]
        return subprocess.run(command, input=script, capture_output=True, text=True)

    done = shell(f"{TOTALS}; INSERT INTO sales VALUES ('Oslo', $n); {LOOKUP[:-1]}'Oslo'",
                 "--param", "n=5")  # fmt: skip
    assert (done.returncode, json.loads(done.stdout)) == (0, {"total": 5}), done.stderr
    assert db.execute("SELECT * FROM totals").fetchall() == [("Oslo", 5)]

    done = shell("SELECT date '2024-01-31' AS d, '2024-01-31 10:00Z'::timestamptz(3) AS t")
    assert json.loads(done.stdout) == {"d": "2024-01-31", "t": "2024-01-31T10:00:00.000000Z"}

    done = shell("", "-c", "PAUSE totals", "-c", "SELECT * FROM totals")
    assert (done.returncode, done.stdout) == (1, "")
    assert "RESUME totals" in done.stderr


@pytest.mark.second_tier
def test_pandas_gets_the_values_of_json(db):
    db.load([{"cart": {"total": 31}}, {"cart": {"total": 4}}, {"cart": {}}], "carts")
    frame = db.execute("SELECT cart->'total' AS total, cart FROM carts ORDER BY 1").df()
    assert list(frame["total"]) == [4, 31, None]
    assert frame["cart"][0] == {"total": 4}


@pytest.mark.second_tier
def test_cells_run_on_a_connection(db, monkeypatch):
    # IPython sets the prompt, which would make later tests look like an interactive session.
    monkeypatch.setattr(sys, "ps1", "", raising=False)
    shell = pytest.importorskip("IPython").InteractiveShell()
    shell.user_ns.update(db=db, city="Oslo")
    shell.run_line_magic("load_ext", "wellhead")
    try:
        shell.run_line_magic("wellhead", "db")
        shell.run_cell_magic("wellhead", "", f"{TOTALS}; INSERT INTO sales VALUES ($city, 2)")
        result = shell.run_cell_magic("wellhead", "", "SELECT * FROM totals")
        shell.run_cell_magic("wellhead", "", """SET TIME ZONE 'Asia/Tokyo';
            CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL, at timestamptz);
            INSERT INTO t VALUES (1, 6, '2024-01-01 00:00Z'); UPDATE t SET n = 7""")
        query = "SELECT n / 2 AS half, extract(hour FROM at)::int AS hour FROM t EMIT CHANGES"
        live = shell.run_cell_magic("wellhead", "--rows 1", query)
    finally:
        shell.run_line_magic("unload_ext", "wellhead")
    assert live.to_pylist() == [{"half": 3, "hour": 9}]
    assert result.to_pylist() == [{"city": "Oslo", "total": 2}]
    assert not db.closed
