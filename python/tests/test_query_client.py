"""`wellhead.QueryClient`, against an embedded broker."""

import datetime
import decimal

import pytest

import wellhead

SCRIPT = """
CREATE STREAM orders (item string, price decimal(30, 2), ts timestamp)
  WITH (timestamp = 'ts', partitions = 2);
CREATE TABLE totals AS SELECT item, sum(price) AS total FROM orders GROUP BY item;
CREATE TABLE hourly AS SELECT item, count(*) AS n FROM orders GROUP BY item, TUMBLE('1h');
INSERT INTO orders VALUES ('tea', 1.25, '2026-01-01T00:10:00Z');
"""


def test_stored_queries_resume_with_the_broker(tmp_path):
    with wellhead.QueryClient(f"embedded://{tmp_path}") as queries:
        queries.execute(SCRIPT)
        queries.catch_up()
    with pytest.raises(RuntimeError, match="closed"):
        queries.execute("SHOW QUERIES")

    with wellhead.QueryClient(f"embedded://{tmp_path}") as queries:
        queries.execute("INSERT INTO orders VALUES ('tea', 2, '2026-01-01T01:10:00Z')")
        queries.catch_up()
        row = {"item": "tea", "total": decimal.Decimal("3.25")}
        assert queries.get("totals", "tea") == row
        assert queries.get("totals", "coffee") is None
        assert queries.execute("SELECT * FROM totals WHERE item = 'tea'").to_pylist() == [row]

        hour = datetime.datetime(2026, 1, 1, 1, tzinfo=datetime.timezone.utc)
        assert queries.get("hourly", "tea", hour)["n"] == 1
        assert len(queries.find("hourly", "tea")) == 2
        with pytest.raises(ValueError, match="2 rows"):
            queries.get("hourly", "tea")

        with pytest.raises(ValueError, match="(?s)prize.*line 1"):
            queries.execute("CREATE STREAM bad AS SELECT prize FROM orders")
        shown = queries.execute("SHOW QUERIES").to_pylist()
        assert sorted(query["name"] for query in shown) == ["hourly", "totals"]
