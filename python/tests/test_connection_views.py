"""A connection's views of the clock, its loads and listings, and its repeated lookups."""

import warnings
from datetime import datetime, timedelta, timezone

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from test_connection_changes import db as db
from test_streams_app import until

import wellhead
from wellhead import dbapi

MOMENT = datetime(2024, 3, 5, 10, 0, 0, 123456, timezone.utc)


def rows(db, query, parameters=None):
    return sorted(db.execute(query, parameters))


def test_rows_enter_and_leave_a_view_while_its_directory_is_closed(tmp_path):
    with wellhead.connect(tmp_path) as db:
        db.execute("""
            CREATE TABLE leases (name text, ends timestamptz) WITH (partitions = 2);
            CREATE MATERIALIZED VIEW active AS SELECT name FROM leases WHERE ends > now();
            CREATE MATERIALIZED VIEW ended AS
              SELECT name FROM leases GROUP BY name HAVING max(ends) <= now();
            INSERT INTO leases VALUES ('old', now() - interval '1 day'),
              ('long', now() + interval '1 day'), ('long', now() + interval '1 day'),
              ('short', now() + interval '2 seconds')""")
        assert rows(db, "SELECT * FROM active WHERE name <> 'short'") == [("long",), ("long",)]

    with wellhead.connect(tmp_path) as db:
        until(lambda: rows(db, "SELECT * FROM active") == [("long",), ("long",)])
        until(lambda: rows(db, "SELECT * FROM ended") == [("old",), ("short",)])


def test_a_subscription_follows_the_clock(db):
    db.execute("CREATE TABLE jobs (id int PRIMARY KEY, due timestamptz)")
    db.execute("INSERT INTO jobs VALUES (1, now() + interval '1 second'), (2, '9000-01-01')")
    with db.subscribe("SELECT id FROM jobs WHERE due <= now()", timeout=60) as changes:
        assert next(iter(changes)).row == {"id": 1}


def test_an_edit_of_the_interval_brings_rows_back(db):
    view = "CREATE OR REPLACE MATERIALIZED VIEW recent AS SELECT n FROM t WHERE at > now() - ?"
    db.execute("CREATE TABLE t (n int, at timestamptz)")
    db.execute("INSERT INTO t SELECT n, now() - n * interval '1 day' FROM generate_series(0, 3) n")
    for days in (1.5, 2.5, 0.5):
        db.execute(view, [timedelta(days)])
        assert rows(db, "SELECT n FROM recent") == [(n,) for n in range(int(days) + 1)]


def test_a_read_names_a_view_that_has_failed_values(db):
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
        CREATE MATERIALIZED VIEW v AS SELECT id, 10 / n AS part FROM t""")

    with pytest.warns(dbapi.Warning, match="query v has had failed values"):
        assert rows(db, "SELECT * FROM v") == [(1, None)]
    for _ in range(2):
        with pytest.warns(dbapi.Warning, match="query v has had failed values"):
            assert rows(db, "SELECT * FROM v WHERE id = ?", [1]) == [(1, None)]


def test_a_view_stays_incomplete_until_it_is_computed_without_losses(tmp_path):
    view = "CREATE OR REPLACE MATERIALIZED VIEW v {} AS SELECT sum({}) AS total FROM t"
    with wellhead.connect(tmp_path) as db:
        db.execute("CREATE TABLE t (n int); INSERT INTO t VALUES (0), (5)")
        db.execute(view.format("", "10 / n"))
        with pytest.warns(dbapi.Warning, match="query v has had failed values"):
            assert rows(db, "SELECT * FROM v") == [(2,)]

    with wellhead.connect(tmp_path) as db:
        for change, total in [("PAUSE v; RESUME v", 2), (view.format("", "20 / n"), 4)]:
            db.execute(change)
            with pytest.warns(dbapi.Warning, match="query v has had failed values"):
                assert rows(db, "SELECT * FROM v") == [(total,)]

        db.execute(view.format("", "20 / nullif(n, 0)"))
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            assert rows(db, "SELECT * FROM v") == [(4,)]


def test_a_backfill_clears_the_losses_of_rows_that_are_corrected(db):
    view = "CREATE OR REPLACE MATERIALIZED VIEW v {} AS SELECT k, 10 / sum(n) FROM t GROUP BY k"
    db.execute("CREATE TABLE t (k text, n int); INSERT INTO t VALUES ('a', 0)")
    db.execute(view.format(""))
    with pytest.warns(dbapi.Warning, match="query v has had failed values"):
        assert rows(db, "SELECT * FROM v") == [("a", None)]

    db.execute("INSERT INTO t VALUES ('a', 5)")
    with pytest.warns(dbapi.Warning, match="query v has had failed values"):
        assert rows(db, "SELECT * FROM v") == [("a", 2)]

    db.execute(view.format("WITH (backfill = true)"))
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert rows(db, "SELECT * FROM v") == [("a", 2)]


@pytest.mark.parametrize("kind", ["csv", "json", "parquet", "table"])
def test_a_load_keeps_microseconds(db, tmp_path, kind):
    times = [MOMENT, MOMENT.replace(microsecond=0), None, MOMENT.replace(year=1960)]
    table = pa.table({"n": range(4), "at": times})
    texts = [(n, at.isoformat() if at else "") for n, at in enumerate(times)]
    path = tmp_path / f"times.{kind}"
    if kind == "csv":
        path.write_text("n,at\n" + "".join(f"{n},{at}\n" for n, at in texts))
    elif kind == "parquet":
        pq.write_table(table, path)
    source = {"table": table, "json": [{"n": n, "at": at or None} for n, at in texts]}

    assert db.load(source.get(kind, path), "times").dropped == 0
    assert ("at", "timestamp with time zone") in rows(db, "DESCRIBE times")
    db.execute("INSERT INTO times VALUES (4, ?)", [MOMENT])
    assert rows(db, "SELECT n, at FROM times") == list(enumerate([*times, MOMENT]))


def test_a_comment_ends_at_a_carriage_return(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY); -- rows\rINSERT INTO t VALUES (1), (2), (3)")
    db.execute("CREATE MATERIALIZED VIEW v AS SELECT id FROM t -- it's\rWHERE id < 3")
    assert db.execute("DELETE FROM t -- which?\rWHERE id = ?", [1]).rowcount == 1
    assert rows(db, "SELECT id FROM v") == [(2,)]


def test_a_window_reads_a_time_with_microseconds(db):
    db.load([{"at": MOMENT.isoformat()}], "times")
    query = "SELECT count(*) AS n FROM TUMBLE(times, at, INTERVAL '1 hour') GROUP BY window_start"
    db.execute(f"CREATE MATERIALIZED VIEW hourly AS {query} EMIT CHANGES")
    assert rows(db, "SELECT n FROM hourly") == rows(db, query) == [(1,)]


@pytest.mark.parametrize(
    "column",
    ["n int PRIMARY KEY", "n int NOT NULL", "n int DEFAULT 1", "n int CHECK (n > 0)", "n smallint"],
)
def test_a_load_cannot_bypass_a_tables_rules(db, column):
    db.execute(f"CREATE TABLE t ({column}, note text)")
    with pytest.raises(dbapi.ProgrammingError, match="INSERT INTO t SELECT"):
        db.load([{"n": 1}], "t")

    db.load([{"n": 1}], "staged")
    db.execute("INSERT INTO t SELECT * FROM staged")
    assert rows(db, "SELECT n FROM t") == [(1,)]


def test_listings_have_postgresqls_names(db):
    db.load([{"n": 1}], "loaded")
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, price numeric(8, 2) NOT NULL DEFAULT 0, note text);
        CREATE VIEW plain AS SELECT id FROM t;
        CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM t""")
    assert db.execute("SHOW TABLES").fetchall() == [
        ("counted", "materialized view"),
        ("loaded", "topic"),
        ("plain", "view"),
        ("t", "table"),
    ]
    assert db.execute("DESCRIBE t").fetchall() == [
        ("id", "integer PRIMARY KEY"),
        ("price", "numeric(8, 2) NOT NULL DEFAULT 0"),
        ("note", "text"),
    ]


def test_a_repeated_lookup_means_what_its_text_does(db):
    db.execute("CREATE TABLE t (a text, b int, n int, PRIMARY KEY (a, b))")
    db.executemany("INSERT INTO t VALUES (?, ?, ?)", [("x", 1, 10), ("it's", 2, 20)])
    lookup = "SELECT n FROM t WHERE b = ? AND a = ?"
    for parameters, found in [
        ([1, "x"], [(10,)]),
        ([2, "it's"], [(20,)]),
        ([2, "x"], []),
        (["1", "x"], [(10,)]),
        ([1.5, "x"], []),
        ([None, "x"], []),
    ]:
        assert rows(db, lookup, parameters) == found, parameters
    with pytest.raises(dbapi.ProgrammingError, match="no placeholder"):
        db.execute(lookup, [1, "x", 3])

    db.execute("UPDATE t SET n = 11 WHERE b = 1")
    assert rows(db, lookup, [1, "x"]) == [(11,)]
    db.execute("DROP TABLE t")
    with pytest.raises(dbapi.ProgrammingError, match="no stream or table t"):
        db.execute(lookup, [1, "x"])


def test_a_view_has_the_everyday_operators(db):
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, n int, day date, name text, tags text[]);
        INSERT INTO t VALUES (1, 2, '2024-01-01', 'Tea', '{a}'), (2, 4, '2024-01-03', 'jam', '{b}'),
          (3, NULL, NULL, NULL, NULL)""")
    series = "generate_series(DATE '2024-01-01', DATE '2024-01-03', INTERVAL '1 day') g(d)"
    for number, (query, wanted) in enumerate(
        [
            (
                f"SELECT count(id) AS x, d FROM {series} LEFT JOIN t ON day = d GROUP BY d",
                [0, 1, 1],
            ),
            ("SELECT corr(id, n) + regr_slope(n, id) + covar_samp(n, id) AS x FROM t", [4]),
            ("SELECT id AS x FROM t WHERE name ~* '^tea' AND tags @> ARRAY['a']", [1]),
            ("SELECT id AS x FROM t WHERE (n & 4) <> 0 AND name !~* 'TEA'", [2]),
            ("SELECT sum(n) AS x FROM t LIMIT 100", [6]),
        ]
    ):
        db.execute(f"CREATE MATERIALIZED VIEW v{number} AS {query}")
        for source in (f"v{number}", f"({query}) q"):
            assert [x for (x,) in rows(db, f"SELECT x FROM {source}")] == pytest.approx(wanted)


def test_a_repeated_lookup_keeps_its_types(db):
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, at timestamptz, day date, span interval, days date[]);
        INSERT INTO t VALUES (1, '2024-03-05 10:00:00.123456Z', '2024-03-05', '1 day',
          '{2024-03-05}')""")
    for _ in range(3):
        found = rows(db, "SELECT * FROM t WHERE id = ?", [1])
        assert found == [(1, MOMENT, MOMENT.date(), timedelta(1), [MOMENT.date()])]


def test_a_plain_view_reads_the_clock_of_its_reader(db):
    db.execute("""
        CREATE TABLE plans (id int PRIMARY KEY, began date, ends timestamptz);
        INSERT INTO plans VALUES (1, '2020-01-01', '9000-01-01'), (2, '8000-01-01', '2020-01-01');
        CREATE VIEW states AS SELECT id, ends > now() AS is_active FROM plans;
        CREATE VIEW active AS SELECT id FROM plans WHERE ends > now();
        CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM active;
        CREATE MATERIALIZED VIEW young AS SELECT id FROM plans WHERE current_date - began < 30""")

    assert rows(db, "SELECT * FROM states") == [(1, True), (2, False)]
    assert rows(db, "SELECT * FROM active") == rows(db, "SELECT * FROM counted") == [(1,)]
    assert rows(db, "SELECT * FROM young") == [(2,)]


def test_a_subscription_fails_when_its_table_is_dropped(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY)")
    with db.subscribe("SELECT * FROM t", timeout=60) as changes:
        db.execute("DROP TABLE t")
        with pytest.raises(dbapi.OperationalError, match="t was dropped"):
            list(changes)


def test_intervals_keep_their_microseconds_in_loads_and_frames(db):
    spans = [timedelta(microseconds=1500), timedelta(days=-2, microseconds=400)]
    db.load(pa.table({"span": spans}), "spans")
    query = "SELECT span FROM spans UNION ALL SELECT interval '1 year 1 month' ORDER BY 1"

    expected = [*sorted(spans), timedelta(395)]
    assert [span for (span,) in db.execute(query)] == expected
    assert list(db.execute(query).df()["span"]) == list(db.execute(query).pl()["span"]) == expected
    with pytest.raises(dbapi.ProgrammingError, match="Polars cannot hold the intervals in spans"):
        db.execute("SELECT array_agg(span) AS spans FROM spans").pl()


def test_a_connection_in_another_zone_reads_no_local_time_as_utc(db, tmp_path):
    path, noon = tmp_path / "times.csv", datetime(2024, 7, 1, 10, tzinfo=timezone.utc)
    path.write_text("day,at\n2024-07-01,2024-07-01 12:00:00\n")
    db.execute("SET TIME ZONE 'Europe/Oslo'")
    refusal = "times without a zone in at would be read as UTC"
    for source in path, pa.table({"at": [datetime(2024, 7, 1, 12)]}):
        with pytest.raises(ValueError, match=refusal):
            db.load(source, "times")
    with pytest.raises(dbapi.ProgrammingError, match=refusal):
        db.execute(f"SELECT at FROM '{path}'")

    db.load(path, "texts", types={"at": "string"})
    db.load(pa.table({"at": [noon]}), "instants")
    assert rows(db, "SELECT at::timestamptz FROM texts") == [(noon,)]
    assert rows(db, "SELECT at FROM instants") == [(noon,)]


def test_a_dry_run_names_the_changes_that_it_cannot_check(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY)")
    report = db.execute("EXPLAIN SCRIPT CREATE VIEW v AS SELECT id FROM t;\nDELETE FROM t").message
    assert "Created view v\nNot checked: line 2 would change rows of t" in report
    with pytest.raises(dbapi.ProgrammingError, match="cannot know the columns of copied"):
        db.execute("EXPLAIN SCRIPT CREATE TABLE copied AS SELECT id FROM t")


@pytest.mark.parametrize(
    ("x_scale", "y_scale", "offset"), [(1e9, 1e-6, 0), (1e-6, 1e9, 0), (1, 1, 1e9), (1, -1, 0)]
)
def test_a_correlation_keeps_its_digits_at_any_scale(db, x_scale, y_scale, offset):
    db.execute("""CREATE TABLE t (x float8, y float8);
        CREATE MATERIALIZED VIEW v AS SELECT corr(y, x) AS r, covar_samp(y, x) AS c,
          regr_r2(y, x) AS r2, regr_slope(y, x) AS slope FROM t""")
    points = [(offset + n * x_scale, offset + n * y_scale) for n in (1, 2, 4)]
    db.executemany("INSERT INTO t VALUES (?, ?)", points)

    expected = (1 if y_scale > 0 else -1, 7 / 3 * x_scale * y_scale, 1, y_scale / x_scale)
    assert rows(db, "SELECT * FROM v") == [pytest.approx(expected, rel=1e-9, abs=0)]


def test_a_covariance_keeps_its_digits_far_from_zero_and_after_deletions(db):
    db.execute("""CREATE TABLE t (id int PRIMARY KEY, x float8, y float8);
        CREATE MATERIALIZED VIEW v AS SELECT corr(y, x) AS r, covar_samp(y, x) AS c FROM t""")
    points = [(n, 1e15 + n * 1e6, 1 + n * 2**-30) for n in (1, 2, 4)]
    db.executemany("INSERT INTO t VALUES (?, ?, ?)", [*points, (5, 3e15, 7), (6, None, 1)])
    db.execute("DELETE FROM t WHERE id = 5")
    assert rows(db, "SELECT * FROM v") == [pytest.approx((1, 7 / 3 * 1e6 * 2**-30), rel=1e-9)]
