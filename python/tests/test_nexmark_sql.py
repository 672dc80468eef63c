"""All 24 Nexmark queries, each as one SQL statement, against DuckDB.

The events, batches, partitions and restarts are those of test_nexmark.py.
"""

import functools

import duckdb
import nexmark as nx
import pyarrow
import pytest
from sql_oracle import LOOKUP, Batch, assert_same, run_continuous, windows
from test_nexmark import FIRST, batches

import wellhead.streams as ws

TIME = "dateTime timestamp, extra string, WATERMARK FOR dateTime AS dateTime - INTERVAL '1' HOUR"
DECLARE = f"""
    CREATE STREAM person (id int KEY, name string, city string, state string, {TIME});
    CREATE STREAM auction (
        id int KEY, itemName string, expires timestamp, seller int, category int, {TIME});
    CREATE STREAM bid (auction int, bidder int, price int, channel string, url string, {TIME});
    CREATE TABLE labels (n int KEY, label string);
"""
#: Twenty seconds before a midnight, so that the events span two days.
START = 1_600_041_580_000
LABELS = [{"n": n, "label": f"label {n}"} for n in range(1000, 1040, 2)]

VALID_BIDS = """auction a JOIN bid b ON b.auction = a.id
    WHERE b.dateTime >= a.dateTime AND b.dateTime <= a.expires"""
WINNERS = f"""SELECT a.id, a.itemName, a.seller, b.bidder, b.price, b.dateTime AS won
    FROM {VALID_BIDS}
    QUALIFY row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime) = 1"""
DAY, MINUTE = "strftime(dateTime, '%Y-%m-%d')", "strftime(dateTime, '%H:%M')"


def by_price_band(*counted: str) -> str:
    bands = ["true", "price < 10000", "price BETWEEN 10000 AND 999999", "price > 999999"]
    calls = [f"count({what}) FILTER (WHERE {band})" for what in counted for band in bands]
    return ", ".join(f"{call} AS n{i}" for i, call in enumerate(calls))


STATISTICS = by_price_band("*", "DISTINCT bidder", "DISTINCT auction")
QUERIES = {
    0: "SELECT * FROM bid",
    1: "SELECT auction, bidder, price * 0.908 AS euros, dateTime FROM bid",
    2: "SELECT auction, price FROM bid WHERE auction % 41 = 0",
    3: """SELECT a.id AS lot, name, city, state FROM person p JOIN auction a ON p.id = a.seller
          WHERE state IN ('CA', 'ID', 'OR') AND category = 10""",
    4: f"""WITH sold AS (
               SELECT category, max(price) AS paid FROM {VALID_BIDS} GROUP BY id, category)
           SELECT category, avg(paid) AS mean FROM sold GROUP BY category""",
    5: f"""SELECT window_end, auction, count(*) AS bids FROM {windows("bid", "dateTime", 10, 2)}
           GROUP BY window_start, window_end, auction
           QUALIFY rank() OVER (PARTITION BY window_end ORDER BY count(*) DESC) = 1""",
    6: f"""SELECT seller,
               avg(price) OVER (PARTITION BY seller ORDER BY won ROWS 10 PRECEDING) AS mean
           FROM ({WINNERS})""",
    7: f"""SELECT auction, bidder, price, dateTime FROM {windows("bid", "dateTime", 10)}
           QUALIFY rank() OVER (PARTITION BY window_end ORDER BY price DESC) = 1""",
    8: f"""SELECT DISTINCT p.id, p.name, p.window_start
           FROM {windows("person", "dateTime", 10)} p JOIN {windows("auction", "dateTime", 10)} a
           ON a.seller = p.id AND a.window_start = p.window_start""",
    9: WINNERS,
    10: f"SELECT *, {DAY} AS folder, {MINUTE} AS subfolder FROM bid",
    11: """SELECT bidder, window_start, window_end, count(*) AS bids FROM bid
           GROUP BY bidder, SESSION('10s')""",
    12: f"""WITH arrivals AS (SELECT bidder, proctime() AS arrived FROM bid)
            SELECT bidder, window_end, count(*) AS bids FROM {windows("arrivals", "arrived", 10)}
            GROUP BY window_start, window_end, bidder""",
    13: f"""SELECT auction, price, dateTime, label
            FROM bid JOIN labels {LOOKUP} ON auction % 10000 = n""",
    14: """SELECT bidder, price * 0.908 AS euros, occurrences(extra, 'c') AS letters,
               CASE WHEN hour(dateTime) BETWEEN 8 AND 18 THEN 'day'
                    WHEN hour(dateTime) IN (7, 19) THEN 'twilight' ELSE 'night' END AS light
           FROM bid WHERE price * 0.908 BETWEEN 1e6 AND 5e7""",
    15: f"SELECT {DAY} AS date, {STATISTICS} FROM bid GROUP BY 1",
    16: f"SELECT channel, {DAY} AS date, max({MINUTE}) AS hm, {STATISTICS} FROM bid GROUP BY 1, 2",
    17: f"""SELECT auction, {DAY} AS date, {by_price_band("*")}, min(price) AS low,
                max(price) AS high, avg(price) AS mean, sum(price) AS total
            FROM bid GROUP BY 1, 2""",
    18: """SELECT * FROM bid
           QUALIFY row_number() OVER (PARTITION BY auction, bidder ORDER BY dateTime DESC) = 1""",
    19: """SELECT *, row_number() OVER (PARTITION BY auction ORDER BY price DESC, dateTime) AS place
           FROM bid QUALIFY place < 11""",
    20: """SELECT b.*, itemName, seller, a.dateTime AS opened
           FROM bid b JOIN auction a ON a.id = b.auction AND category = 10""",
    21: """SELECT * FROM (
               SELECT bidder, price,
                   CASE upper(channel) WHEN 'APPLE' THEN '0' WHEN 'GOOGLE' THEN '1'
                   ELSE regexp_extract(url, '&channel_id=([0-9]+)', 1) END AS source FROM bid)
           WHERE source <> ''""",
    22: """SELECT bidder, price, split_part(url, '/', 4) AS first,
               split_part(url, '/', 5) AS second, split_part(url, '/', 6) AS third FROM bid""",
    23: """SELECT name, itemName, price, b.dateTime AS offered
           FROM person p JOIN auction a ON a.seller = p.id JOIN bid b ON b.bidder = p.id""",
}
#: DuckDB has no session windows.
SESSIONS = """
    WITH gaps AS (SELECT *, dateTime > lag(dateTime, 1, dateTime) OVER w + INTERVAL 10 SECOND AS new
                  FROM bid WINDOW w AS (PARTITION BY bidder ORDER BY dateTime))
    SELECT bidder, min(dateTime) AS window_start, max(dateTime) AS window_end, count(*) AS bids
    FROM (SELECT *, sum(new::int) OVER (PARTITION BY bidder ORDER BY dateTime) AS n FROM gaps)
    GROUP BY bidder, n"""


def occurrences(text: str, letter: str) -> int:
    return text.count(letter)


@functools.cache
def world() -> tuple[dict[str, int], list[Batch], duckdb.DuckDBPyConnection]:
    events = nx.events(FIRST, 1_000, START)
    db = duckdb.connect(config={"threads": 1})
    for topic in ("person", "auction", "bid"):
        db.register("input", pyarrow.Table.from_pylist([e.row for e in events if e.topic == topic]))
        db.execute(f"CREATE TABLE {topic} AS FROM input")
        db.execute(f"ALTER TABLE {topic} ALTER dateTime TYPE timestamp USING epoch_ms(dateTime)")
    db.register("labels", pyarrow.Table.from_pylist(LABELS))
    db.execute("""
        ALTER TABLE auction ALTER expires TYPE timestamp USING epoch_ms(expires);
        CREATE MACRO occurrences(text, letter) AS len(split(text, letter)) - 1;
        CREATE MACRO proctime() AS epoch_ms(0);  -- the test driver's wall clock
    """)
    partitions, cut = batches(events, FIRST)
    labels = ("labels", 0, [(row, row["n"], 0) for row in LABELS])
    return {**partitions, "labels": 1}, [labels, *cut], db


@pytest.mark.parametrize("number", range(24))
def test_query_equals_duckdb(number: int) -> None:
    partitions, cut, db = world()
    app = ws.App("nexmark", "localhost:1")
    app.register_function(occurrences)
    rows = run_continuous(app, DECLARE + QUERIES[number], partitions, cut)
    assert_same(rows, db, SESSIONS if number == 11 else QUERIES[number])
