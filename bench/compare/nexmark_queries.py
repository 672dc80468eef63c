"""Nexmark's events and queries, in SQL that both Wellhead and Flink accept.

As in the original, 50 events are one person, three auctions and 46 bids, and half of the bids go to
a hot auction. There is one event per millisecond, so that every query has exactly one result.
"""

from typing import NamedTuple

START_MS = 1_700_000_000_000
# Each topic ends with an event this long after the others, which closes their windows.
TAIL_MS = 3_600_000

COMMON = """ms BIGINT, extra STRING, ts AS to_timestamp_millis(ms),
    WATERMARK FOR ts AS ts - INTERVAL '4' SECOND"""
SOURCES = {
    "person": ("STREAM", f"id BIGINT, name STRING, city STRING, state STRING, {COMMON}"),
    "auction": (
        "STREAM",
        f"id BIGINT, item STRING, expires BIGINT, seller BIGINT, category BIGINT, {COMMON}",
    ),
    "bid": (
        "STREAM",
        f"auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, {COMMON}",
    ),
    "side_input": ("TABLE", f"id BIGINT, {COMMON}, PRIMARY KEY (id)"),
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
        100 + pick(i, 5, 10000000) AS price,
        if(pick(i, 6, 2) = 0, ['Apple', 'Google', 'Facebook', 'Baidu'][1 + pick(i, 7, 4)],
            'channel-' || pick(i, 7, 10000)) AS channel,
        format('https://example.com/{}/{}/{}/item?query=1', extra[:3], extra[4:6], extra[7:9])
            || if(pick(i, 0, 10) = 0, '', '&channel_id=' || pick(i, 7, 10000)) AS url, ms, extra
        FROM events WHERE i % 50 > 3""",
    # Its last row advances the watermark past all bids.
    "side_input": f"""SELECT i AS id, md5(i::TEXT) AS extra,
        if(i < 10000, {START_MS}, (SELECT max(ms) FROM events) + {TAIL_MS}) AS ms
        FROM range(10001) AS t(i)""",
}


class Query(NamedTuple):
    title: str
    sql: str
    kind: str = "STREAM"  # of Wellhead's result
    upsert_key: str = ""  # if Flink's result has updates
    events: int = 5_000_000  # enough to keep Flink busy for 10 seconds


def tumble(topic: str) -> str:
    return f"TABLE(TUMBLE(TABLE {topic}, DESCRIPTOR(ts), INTERVAL '10' SECOND))"


def top(count: int, columns: str, rows: str, window: str) -> str:
    ranked = f"SELECT *, row_number() OVER ({window}) AS place FROM {rows}"
    return f"SELECT {columns} FROM ({ranked}) WHERE place {'=' if count == 1 else '<='} {count}"


def first(columns: str, rows: str, window: str) -> str:
    return top(1, columns, rows, window)


def counts(**counted: str) -> str:
    """Each count in total, and for three bands of prices."""
    bands = {"low": "< 10000", "middle": "BETWEEN 10000 AND 999999", "high": ">= 1000000"}
    filters = {"all": ""} | {band: f"FILTER (WHERE price {test})" for band, test in bands.items()}
    return ", ".join(
        f"count({what}) {condition} AS {band}_{name}"
        for name, what in counted.items()
        for band, condition in filters.items()
    )


BOUNDS = "window_start, window_end"
HOP_COUNTS = f"""(SELECT {BOUNDS}, auction, count(*) AS bids
    FROM TABLE(HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
    GROUP BY {BOUNDS}, auction)"""
BID = "auction, bidder, price, ms, extra"
VALID_BIDS = """(SELECT a.id AS id, item, seller, expires, bidder, price, b.ms AS ms
    FROM auction a JOIN bid b ON a.id = b.auction WHERE b.ms BETWEEN a.ms AND a.expires)"""
WINNERS = first(
    "id, item, seller, expires, bidder, price, ms",
    VALID_BIDS,
    "PARTITION BY id ORDER BY price DESC, ms",
)
LAST_SALES = top(
    10, "seller, price", f"({WINNERS})", "PARTITION BY seller ORDER BY expires DESC, id"
)
# The day is in the key of Flink's result, so it must not be nullable.
DATED_BIDS = "(SELECT *, coalesce(date_format(ts, 'yyyy-MM-dd'), '') AS bid_day FROM bid)"
STATISTICS = counts(bids="*", bidders="DISTINCT bidder", auctions="DISTINCT auction")

OMITTED = {
    "q10": "it writes partitioned files, so it would measure each engine's file sink",
    "q12": "its windows are in processing time, so no two runs have the same result",
}
QUERIES = {
    "q0": Query("pass through", f"SELECT {BID} FROM bid"),
    "q1": Query(
        "currency conversion", "SELECT auction, bidder, price * 0.908 AS euros, ms, extra FROM bid"
    ),
    "q2": Query(
        "selection", "SELECT auction, price FROM bid WHERE auction % 123 = 0", events=12_000_000
    ),
    "q3": Query(
        "local item suggestion",
        """SELECT name, city, state, a.id AS lot FROM auction a JOIN person p ON a.seller = p.id
        WHERE category = 10 AND state IN ('OR', 'ID', 'CA')""",
        events=60_000_000,
    ),
    "q4": Query(
        "average price by category",
        """SELECT category, avg(CAST(paid AS DOUBLE)) AS mean FROM (
            SELECT category, max(price) AS paid FROM auction a JOIN bid b ON a.id = b.auction
            WHERE b.ms BETWEEN a.ms AND a.expires GROUP BY a.id, category)
        GROUP BY category""",
        "MATERIALIZED VIEW",
        "category",
    ),
    "q5": Query(
        "hot items",
        first(
            "window_start, auction, bids",
            HOP_COUNTS,
            f"PARTITION BY {BOUNDS} ORDER BY bids DESC, auction",
        ),
        "MATERIALIZED VIEW",
    ),
    "q6": Query(
        "average price by seller",
        f"SELECT seller, avg(CAST(price AS DOUBLE)) AS mean FROM ({LAST_SALES}) GROUP BY seller",
        "MATERIALIZED VIEW",
        "seller",
        events=3_000_000,
    ),
    "q7": Query(
        "highest bid",
        first(
            f"window_start, {BID}", tumble("bid"), f"PARTITION BY {BOUNDS} ORDER BY price DESC, ms"
        ),
        "MATERIALIZED VIEW",
    ),
    "q8": Query(
        "new users",
        f"""SELECT p.id AS id, p.name AS name, p.window_start AS window_start
        FROM (SELECT id, name, {BOUNDS} FROM {tumble("person")} GROUP BY id, name, {BOUNDS}) p
        JOIN (SELECT seller, {BOUNDS} FROM {tumble("auction")} GROUP BY seller, {BOUNDS}) a
        ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end""",
        events=40_000_000,
    ),
    "q9": Query("winning bids", WINNERS, "MATERIALIZED VIEW", "id", events=3_000_000),
    "q11": Query(
        "user sessions",
        f"""SELECT bidder, {BOUNDS}, count(*) AS bids
        FROM TABLE(SESSION(TABLE bid PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY bidder, {BOUNDS}""",
        "MATERIALIZED VIEW",
    ),
    "q13": Query(
        "side input, as a temporal join",
        """SELECT auction, bidder, price, b.ms AS ms, s.extra AS label
        FROM (SELECT *, auction % 10000 AS slot FROM bid) b
        JOIN side_input FOR SYSTEM_TIME AS OF b.ts AS s ON b.slot = s.id""",
        events=3_000_000,
    ),
    "q14": Query(
        "calculation",
        """SELECT auction, bidder, price * 0.908 AS euros, ms, extra,
            CASE WHEN hour(ts) BETWEEN 8 AND 18 THEN 'day'
                WHEN hour(ts) <= 6 OR hour(ts) >= 20 THEN 'night' ELSE 'other' END AS time_of_day,
            char_length(extra) - char_length(replace(extra, 'c', '')) AS letters
        FROM bid WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000""",
    ),
    "q15": Query(
        "bidding statistics",
        f"SELECT bid_day, {STATISTICS} FROM {DATED_BIDS} GROUP BY bid_day",
        "MATERIALIZED VIEW",
        "bid_day",
    ),
    "q16": Query(
        "channel statistics",
        f"""SELECT channel, bid_day, max(date_format(ts, 'HH:mm')) AS last_minute, {STATISTICS}
        FROM {DATED_BIDS} GROUP BY channel, bid_day""",
        "MATERIALIZED VIEW",
        "channel, bid_day",
        events=3_000_000,
    ),
    "q17": Query(
        "auction statistics",
        f"""SELECT auction, bid_day, {counts(bids="*")}, min(price) AS lowest,
            max(price) AS highest, avg(CAST(price AS DOUBLE)) AS mean, sum(price) AS total
        FROM {DATED_BIDS} GROUP BY auction, bid_day""",
        "MATERIALIZED VIEW",
        "auction, bid_day",
    ),
    "q18": Query(
        "last bid",
        first(BID, "bid", "PARTITION BY bidder, auction ORDER BY ts DESC"),
        "MATERIALIZED VIEW",
        "bidder, auction",
    ),
    "q19": Query(
        "ten highest bids",
        top(10, f"{BID}, place", "bid", "PARTITION BY auction ORDER BY price DESC, ms"),
        "MATERIALIZED VIEW",
        "auction, place",
        events=3_000_000,
    ),
    "q20": Query(
        "bids with their auction",
        """SELECT b.auction AS auction, bidder, price, b.ms AS ms, item, seller
        FROM bid b JOIN auction a ON b.auction = a.id WHERE category = 10""",
    ),
    "q21": Query(
        "channel id",
        """SELECT * FROM (SELECT auction, bidder, price, channel,
            CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1'
                WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
                ELSE regexp_extract(url, '[?&]channel_id=([^&]*)', 1) END AS channel_id FROM bid)
        WHERE channel_id <> ''
        """,
    ),
    "q22": Query(
        "URL directories",
        """SELECT auction, bidder, price, channel, split_index(url, '/', 3) AS dir1,
            split_index(url, '/', 4) AS dir2, split_index(url, '/', 5) AS dir3 FROM bid""",
    ),
    "q23": Query(
        "bids with the bidder's auctions",
        """SELECT bidder, price, b.ms AS ms, name, item
        FROM bid b JOIN person p ON b.bidder = p.id JOIN auction a ON a.seller = b.bidder""",
        events=2_000_000,
    ),
}
