"""One-off queries in Python follow the clause and ordering rules of the built-in engine."""

import json

import pytest

import wellhead

pytest.importorskip("datafusion")


@pytest.fixture
def ask(broker, producer, topic):
    name = f"{topic}.v1"
    for x, y in [(10, 9), (9, 10)]:
        producer.produce(name, json.dumps({"n": x, "j": {"x": x, "y": y}}))
    assert producer.flush(30) == 0

    def first_column(query):
        rows = wellhead.sql(query.replace("TOPIC", f'"{name}"'), bootstrap=broker).to_pylist()
        return [next(iter(row.values())) for row in rows]

    return first_column


def test_clauses_that_datafusion_would_ignore_are_refused(ask):
    for query, clause in [
        ("SELECT n FROM TOPIC WITH (dates = 'dmy')", "WITH"),
        ("SELECT arrow_typeof(n) FILTER (WHERE n > 9) FROM TOPIC", "FILTER"),
        ("SELECT arrow_typeof(n) OVER () FROM TOPIC", "OVER"),
    ]:
        with pytest.raises((ValueError, wellhead.KafkaException), match=f"{clause} .*supported"):
            ask(query)


def test_json_members_of_a_subquery_are_ordered_by_value(ask):
    inner = "WITH s AS (SELECT n, j.x AS x, j.y AS y, CAST(j.x AS string) AS t FROM TOPIC) "
    for query, expected in [
        ("SELECT x FROM s ORDER BY x", ["9", "10"]),
        ("SELECT n FROM s ORDER BY s.x", [9, 10]),
        ("SELECT * FROM s ORDER BY x", [9, 10]),
        ("SELECT DISTINCT x FROM s ORDER BY x", ["9", "10"]),
        ("SELECT x, count(*) FROM s GROUP BY x ORDER BY x", ["9", "10"]),
        ("SELECT max(x) FROM s", ["10"]),
        ("SELECT sum(x) FROM s", [19]),
        ("SELECT n FROM s WHERE x > y", [10]),
        ("SELECT n FROM s WHERE x > 9", [10]),
        ("SELECT rank() OVER (ORDER BY x) FROM s ORDER BY n", [1, 2]),
        ("SELECT t FROM s ORDER BY t", ["10", "9"]),
    ]:
        assert ask(inner + query) == expected, query
