"""Encodes a record's value as plain JSON, Kafka Connect's JSON or a Debezium change event."""

import base64

from .rows import START_MS, Record, Row

#: Further columns of `orders` in Connect's format. Their values are functions of `seq`.
LOGICAL_COLUMNS = {"due": "timestamp", "placed": "timestamp", "total": "decimal(10,2)"}
#: Expressions over those columns, each with DuckDB's expression for the same value.
LOGICAL_EXPRESSIONS = {
    "strftime(o.due, '%Y-%m-%d')": "strftime(DATE '1970-01-01' + (o.seq * 50)::INT, '%Y-%m-%d')",
    "strftime(o.placed, '%Y %M:%S')": f"strftime(epoch_ms({START_MS} + o.seq * 700), '%Y %M:%S')",
    "CAST(o.total AS double)": "((o.seq - 30) * 1.37)::DOUBLE",
}
LOGICAL_FIELDS = [
    {"field": "due", "type": "int32", "name": "io.debezium.time.Date"},
    {"field": "placed", "type": "int64", "name": "io.debezium.time.MicroTimestamp"},
    {
        "field": "total",
        "type": "bytes",
        "name": "org.apache.kafka.connect.data.Decimal",
        "parameters": {"scale": "2"},
    },
]


def encode(record: Record, formats: dict[str, str]) -> Row | None:
    row, format_ = record.value, formats.get(record.source)
    if format_ == "debezium_json":
        # No tombstone follows a delete, as with tombstones.on.delete=false.
        return {"op": "u" if row else "d", "before": None if row else {}, "after": row}
    if format_ == "connect_json" and row:
        seq = row["seq"]
        total = base64.b64encode(((seq - 30) * 137).to_bytes(3, "big", signed=True)).decode()
        logical = {"due": seq * 50, "placed": (START_MS + seq * 700) * 1000, "total": total}
        return {"schema": {"type": "struct", "fields": LOGICAL_FIELDS}, "payload": row | logical}
    return row
