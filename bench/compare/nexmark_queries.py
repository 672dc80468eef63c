"""Nexmark's events and queries, in SQL that both Wellhead and Flink accept.

As in the original, 50 events are one person, three auctions and 46 bids, and half of the bids go to
a hot auction. There is one event per millisecond, so that every query has exactly one result.
"""

from typing import NamedTuple

START_MS = 1_700_000_000_000
# Each topic ends with an event this long after the others, which closes their windows.
TAIL_MS = 3_600_000

COLUMNS = {
    "person": "id BIGINT, name STRING, city STRING, state STRING",
    "auction": "id BIGINT, item STRING, expires BIGINT, seller BIGINT, category BIGINT",
    "bid": "auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING",
}
# For DuckDB, over events(i, ms, extra). pick(i, salt, n) is a fixed random number below n.
GENERATORS = {
    "person": """SELECT i // 50 AS id, 'person ' || pick(i, 1, 200) AS name,
        'city ' || pick(i, 2, 10) AS city,
        ['AZ', 'CA', 'ID', 'OR', 'WA', 'WY'][1 + pick(i, 3, 6)] AS state, ms, extra
        FROM events WHERE i % 50 = 0""",
    "auction": """SELECT i // 50 * 3 + i % 50 AS id, 'item ' || i AS item,
        ms + pick(i, 1, 3000) AS expires, greatest(0, i // 50 - pick(i, 2, 100)) AS seller,
        10 + pick(i, 3, 5) AS category, ms, extra FROM events WHERE i % 50 BETWEEN 1 AND 3""",
    "bid": """SELECT
        greatest(1, if(pick(i, 1, 2) = 0, i // 1500 * 90, i // 50 * 3 - pick(i, 2, 100)))
            AS auction,
        greatest(0, if(pick(i, 3, 4) > 0, i // 5000 * 100, i // 50 - pick(i, 4, 1000))) AS bidder,
        100 + pick(i, 5, 10000000) AS price, 'channel-' || pick(i, 6, 4) AS channel,
        'https://example.com/item?id=' || pick(i, 7, 10000) AS url, ms, extra
        FROM events WHERE i % 50 > 3""",
}


class Query(NamedTuple):
    title: str
    sql: str
    kind: str = "STREAM"  # of Wellhead's result
    upsert_key: str = ""  # if Flink's result has updates


def tumble(topic: str) -> str:
    return f"TABLE(TUMBLE(TABLE {topic}, DESCRIPTOR(ts), INTERVAL '10' SECOND))"


def first(columns: str, rows: str, window: str) -> str:
    ranked = f"SELECT *, row_number() OVER ({window}) AS place FROM {rows}"
    return f"SELECT {columns} FROM ({ranked}) WHERE place = 1"


BOUNDS = "window_start, window_end"
HOP_COUNTS = f"""(SELECT {BOUNDS}, auction, count(*) AS bids
    FROM TABLE(HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
    GROUP BY {BOUNDS}, auction)"""
BID = "auction, bidder, price, ms, extra"
QUERIES = {
    "q0": Query("pass through", f"SELECT {BID} FROM bid"),
    "q1": Query(
        "currency conversion", "SELECT auction, bidder, price * 0.908 AS euros, ms, extra FROM bid"
    ),
    "q2": Query("selection", "SELECT auction, price FROM bid WHERE auction % 123 = 0"),
    "q3": Query(
        "local item suggestion",
        """SELECT name, city, state, a.id AS lot FROM auction a JOIN person p ON a.seller = p.id
        WHERE category = 10 AND state IN ('OR', 'ID', 'CA')""",
    ),
    "q4": Query(
        "average price by category",
        """SELECT category, avg(CAST(paid AS DOUBLE)) AS mean FROM (
            SELECT category, max(price) AS paid FROM auction a JOIN bid b ON a.id = b.auction
            WHERE b.ms BETWEEN a.ms AND a.expires GROUP BY a.id, category)
        GROUP BY category""",
        "TABLE",
        "category",
    ),
    "q5": Query(
        "hot items",
        first(
            "window_start, auction, bids",
            HOP_COUNTS,
            f"PARTITION BY {BOUNDS} ORDER BY bids DESC, auction",
        ),
        "TABLE",
    ),
    "q7": Query(
        "highest bid",
        first(
            f"window_start, {BID}", tumble("bid"), f"PARTITION BY {BOUNDS} ORDER BY price DESC, ms"
        ),
        "TABLE",
    ),
    "q8": Query(
        "new users",
        f"""SELECT p.id AS id, p.name AS name, p.window_start AS window_start
        FROM (SELECT id, name, {BOUNDS} FROM {tumble("person")} GROUP BY id, name, {BOUNDS}) p
        JOIN (SELECT seller, {BOUNDS} FROM {tumble("auction")} GROUP BY seller, {BOUNDS}) a
        ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end""",
    ),
    "q11": Query(
        "user sessions",
        f"""SELECT bidder, {BOUNDS}, count(*) AS bids
        FROM TABLE(SESSION(TABLE bid PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY bidder, {BOUNDS}""",
        "TABLE",
    ),
    "q18": Query(
        "last bid",
        first(BID, "bid", "PARTITION BY bidder, auction ORDER BY ts DESC"),
        "TABLE",
        "bidder, auction",
    ),
    "q20": Query(
        "bids with their auction",
        """SELECT b.auction AS auction, bidder, price, b.ms AS ms, item, seller
        FROM bid b JOIN auction a ON b.auction = a.id WHERE category = 10""",
    ),
}
