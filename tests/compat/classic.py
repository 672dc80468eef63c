"""The input of the fixture classic-v5, and the results that it must give, computed in Python.

The input comes in numbered batches, and the fixture has the first one. In the classic dialect,
`7 / 2` is 3.5, lists count from 0, and a number is added to a time as milliseconds.
"""

import json
from collections.abc import Callable, Iterable
from datetime import UTC, date, datetime, time, timedelta
from decimal import ROUND_DOWN, Decimal
from typing import Any

import kit
from cluster import Json
from make_topics import send

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
START = datetime(2024, 2, 29, 23, 58, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
CITIES = {"north": "Oslo", "south": "Lima", "west": "Oslo"}
#: A batch spans 70 seconds, so it closes a window and leaves the next one open.
BATCH_ROWS = 10

#: The column names of a relation, separated by spaces, and its rows in any order.
Result = tuple[str, list[tuple[Any, ...]]]


def epoch_ms(at: datetime) -> int:
    return (at - EPOCH) // timedelta(milliseconds=1)


def midnight(day: date) -> datetime:
    """A date is this time in topics, and in a sum with an interval."""
    return datetime.combine(day, time(), UTC)


def sale(i: int) -> Json:
    return {
        "id": i,
        "shop": list(CITIES)[i % 3],
        "qty": i % 7 + 1,
        "price": Decimal(i * 137 + 99).scaleb(-2),
        "tags": [f"color {i % 2}", f"size {i % 3}", "last"],
        "buyer": {"name": f"user {i % 4}"},
        "day": date(2024, 2, 28) + timedelta(days=i % 3),
        "at": START + timedelta(seconds=7 * i, milliseconds=i),
    }


def refunded_ids(batch: int) -> list[int]:
    """A sale of the previous batch, and one of the next, so both sides of the join need state."""
    return [(batch - 1) * BATCH_ROWS + 3, (batch + 1) * BATCH_ROWS + 4]


def write(address: str, batch: int) -> None:
    def encode(value: Decimal | date) -> float | str:
        return float(value) if isinstance(value, Decimal) else value.isoformat()

    sales = [sale(i) for i in range(batch * BATCH_ROWS, (batch + 1) * BATCH_ROWS)]
    refunds = [{"sale": i, "at": sales[-1]["at"]} for i in refunded_ids(batch)]
    for topic, rows in {"orders": sales, "sales": sales, "refunds": refunds}.items():
        records = [(0, None, json.dumps(r, default=encode), None, epoch_ms(r["at"])) for r in rows]
        send(address, topic, records, enable_idempotence=True)


def sales_of(batches: int) -> list[Json]:
    """The sales of the first batches, with their computed columns."""
    return [
        s
        | {"total": s["qty"] * s["price"], "half": s["qty"] / 2, "tag": s["tags"][0]}
        | {"due": s["at"] + timedelta(seconds=5)}
        for s in map(sale, range(batches * BATCH_ROWS))
    ]


def groups(rows: Iterable[Json], key: Callable[[Json], Any]) -> list[tuple[Any, list[Json]]]:
    found: dict[Any, list[Json]] = {}
    for row in rows:
        found.setdefault(key(row), []).append(row)
    return list(found.items())


def total(rows: list[Json], column: str) -> Any:
    return sum(row[column] for row in rows)


def greatest(rows: list[Json], column: str) -> Any:
    return max(row[column] for row in rows)


def quotient(dividend: Decimal, divisor: int) -> Decimal:
    """The quotient of a `decimal(10,2)` is truncated after six places."""
    return (dividend / divisor).quantize(Decimal("0.000001"), ROUND_DOWN)


def minute(row: Json) -> datetime:
    return row["at"].replace(second=0, microsecond=0)


def by_minute(rows: list[Json]) -> list[tuple[Any, list[Json]]]:
    return groups(rows, lambda s: (s["shop"], minute(s), minute(s) + MINUTE))


def views(batches: int) -> dict[str, Result]:
    rows = sales_of(batches)
    return {
        "orders": (" ".join(rows[0]), [tuple(s.values()) for s in rows]),
        "parts": (
            "id quarter size name seventh next_day epoch total",
            [
                (s["id"], s["qty"] / 4, s["tags"][1], s["buyer"]["name"], quotient(s["price"], 7))
                + (midnight(s["day"]) + timedelta(days=1), EPOCH + timedelta(seconds=s["id"]))
                + (s["total"],)
                for s in rows
            ],
        ),
        "nested": (
            "id col1 col2",
            [(s["id"], s["half"], s["buyer"]["name"].upper()) for s in rows if s["qty"] > 2],
        ),
        "unnamed": (
            "shop count sum_qty mean_qty mean_price col5",
            [
                (shop, len(g), total(g, "qty"), total(g, "qty") / len(g))
                + (quotient(total(g, "price"), len(g)), greatest(g, "price") * 2)
                for shop, g in groups(rows, lambda s: s["shop"])
            ],
        ),
        "located": ("id city half", [(s["id"], CITIES[s["shop"]], s["half"]) for s in rows]),
        "minutes": ("shop since n", [(*key[:2], len(g)) for key, g in by_minute(rows)]),
    }


def queries(batches: int) -> dict[str, Result]:
    rows = sales_of(batches)
    shops = groups(rows, lambda s: s["shop"])
    days = groups(rows, lambda s: (s["day"], s["tag"]))
    buyers = groups((s for s in rows if s["half"] > 1), lambda s: s["buyer"]["name"])
    cities = groups(rows, lambda s: CITIES[s["shop"]])
    in_hops = (s | {"start": minute(s) - n * MINUTE} for s in rows for n in (0, 1))
    hops = groups(in_hops, lambda s: (s["shop"], s["start"], s["start"] + 2 * MINUTE))
    closed = by_minute([s for s in rows if minute(s) < minute(rows[-1])])
    refunded = {i for batch in range(batches) for i in refunded_ids(batch)}
    return {
        "totals": (
            "shop count sum_total mean_qty eighth last_day",
            [
                (shop, len(g), total(g, "total"), total(g, "qty") / len(g))
                + (total(g, "qty") / 8, greatest(g, "day"))
                for shop, g in shops
            ],
        ),
        "days": ("day tag halves", [(*key, total(g, "half")) for key, g in days]),
        "buyers": ("name halves", [(name, total(g, "half")) for name, g in buyers]),
        "hops": ("shop window_start window_end n", [(*key, len(g)) for key, g in hops]),
        "sessions": (
            "shop window_start window_end qty",
            [(shop, g[0]["at"], g[-1]["at"], total(g, "qty")) for shop, g in shops],
        ),
        "closed": (
            "shop window_start window_end qty",
            [(*key, total(g, "qty")) for key, g in closed],
        ),
        "labels": (
            "shop id city size",
            [(s["shop"], s["id"], CITIES[s["shop"]], s["tags"][1]) for s in rows],
        ),
        "cities": ("city mean", [(c, quotient(total(g, "price"), len(g))) for c, g in cities]),
        "refunded": ("id total", [(s["id"], s["total"]) for s in rows if s["id"] in refunded]),
        "copies": ("id half", [(s["id"], s["half"]) for s in rows]),
    }


def program(batches: int) -> dict[str, Result]:
    """The topics of programs/classic.py, with values as their JSON has them."""
    rows = sales_of(batches)
    return {
        "app_totals": (
            "tag count halves total mean_qty last_day",
            [
                (tag, len(g), total(g, "half"), float(total(g, "total")))
                + (total(g, "qty") / len(g), epoch_ms(midnight(greatest(g, "day"))))
                for tag, g in groups(rows, lambda s: s["tag"])
            ],
        ),
        "app_minutes": (
            "shop window_start window_end n",
            [
                (shop, epoch_ms(start), epoch_ms(end), len(g))
                for (shop, start, end), g in by_minute(rows)
            ],
        ),
    }


def assert_equal(name: str, found: Result, expected: Result) -> None:
    assert found[0] == expected[0], f"{name} has the columns {found[0]}, not {expected[0]}"
    rows, wanted = (sorted(result[1], key=repr) for result in (found, expected))
    assert rows == wanted, f"{name} has the rows\n{rows}\nand not\n{wanted}"


def check_relations(db: Any, expected: dict[str, Result]) -> None:
    """A query first waits for the stored queries that feed it."""
    for name, result in expected.items():
        cursor = db.execute(f"SELECT * FROM {name}")
        columns = " ".join(column[0] for column in cursor.description)
        assert_equal(name, (columns, cursor.fetchall()), result)


def check_topics(address: str, expected: dict[str, Result]) -> None:
    for name, table in kit.tables(address, list(expected)).items():
        columns = " ".join(next(iter(table.values())))
        assert_equal(name, (columns, [tuple(r.values()) for r in table.values()]), expected[name])
