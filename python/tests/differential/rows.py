"""The source topics: their columns, seeded records, and the partition of each record."""

import random
import zlib
from dataclasses import dataclass
from typing import Any

from wellhead import murmur2

Row = dict[str, Any]

START_MS = 1_700_000_040_000
#: Later than the end of every window and join.
END_MS = START_MS + 6 * 3_600_000
#: The input is written in this many parts, with faults and edits between them.
PHASES = 3
PLACEMENTS = ("crc32", "murmur2", "arbitrary")

#: The first column is the key.
SOURCES = {
    "orders": {
        "id": "text",
        "customer": "text",
        "city": "text",
        "seq": "int",
        "qty": "int",
        "price": "int",
        "bid": "json",
        "sizes": "int[]",
    },
    "payments": {"pid": "text", "payer": "text", "pseq": "int", "amount": "int"},
    "shipments": {"sid": "text", "receiver": "text", "sseq": "int", "weight": "int"},
    "customers": {"cid": "text", "region": "text", "tier": "int"},
    "accounts": {"aid": "text", "sponsor": "text", "balance": "int"},
}
TABLES = ("customers", "accounts")


@dataclass(frozen=True)
class Record:
    source: str
    key: str
    value: Row | None
    time_ms: int


def draw_phases(
    rng: random.Random,
    sources: list[str],
    fractions: bool,
    counts: tuple[int, ...] = (60, 120, 400),
) -> list[list[Record]]:
    """Records in time order, so that none is late. `fractions`: the last phase has float prices."""

    def nullable(value: Any) -> Any:
        return None if rng.random() < 0.15 else value

    def number() -> int | None:
        # One to three digits, so that the order of texts differs from the order of numbers.
        return nullable(rng.choice([rng.randint(-3, 12), rng.randint(0, 400)]))

    def customer() -> str:
        return f"c{rng.randrange(24)}"

    # Tables are complete before the streams begin: a join then sees what a one-off query sees.
    records = []
    for i in range(80):
        source = rng.choice(TABLES)
        if source == "customers":
            row = {"region": nullable(rng.choice(["north", "south", "west"])), "tier": number()}
        else:
            row = {"sponsor": nullable(customer()), "balance": number()}
        records.append(Record(source, customer(), nullable(row), START_MS - 100_000 + i))

    # 400 distinct values are more than a sketch counts exactly.
    count, now = rng.choice(counts), START_MS
    for seq in rng.sample(range(count), count):
        # Multiples of 500 ms often fall on the bounds of windows and joins.
        now += rng.choice([0, 500, 500, 1000, 2000, 9000])
        who = customer()
        order = {
            "customer": nullable(who),
            "city": nullable(rng.choice(["Oslo", "Tromsø", "Bergen", "oslo"])),
            "seq": seq,
            "qty": number(),
            "price": number(),
            "bid": nullable({"offer": number(), "reserve": number()}),
            "sizes": nullable([number() for _ in range(rng.randrange(3))]),
        }
        records.append(Record("orders", f"o{seq}", order, now))
        for source in ("payments", "shipments"):
            for _ in range(rng.choice([0, 1, 1, 2])):
                row = dict(zip(list(SOURCES[source])[1:], (nullable(who), len(records), number())))
                records.append(Record(source, f"o{seq}", row, now + 500 * rng.randint(-6, 16)))

    records = sorted((r for r in records if r.source in sources), key=lambda r: r.time_ms)
    size = -(-len(records) // PHASES)
    phases = [records[i * size : (i + 1) * size] for i in range(PHASES)]
    for record in phases[-1] if fractions else []:
        if record.value and record.value.get("price") is not None:
            record.value["price"] += 0.5
    return phases


def partition_of(record: Record, placement: str, partitions: int) -> int:
    key = record.key.encode()
    if placement == "crc32":
        return zlib.crc32(key) % partitions
    if placement == "murmur2":
        return murmur2(key, partitions)
    # A table's key stays in one partition, or its updates would have no order.
    salt = 0 if record.source in TABLES else record.time_ms
    return random.Random(f"{record.key} {salt}").randrange(partitions)
