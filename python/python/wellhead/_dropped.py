"""`DroppedRecords`: rows that are in no answer, with the first of them."""

import json
from dataclasses import dataclass
from typing import List, Optional

from ._text import printable
from ._wellhead import KafkaError, KafkaException

#: Rows of these kinds are where the program wanted them.
_TAKEN = ("dead_letter", "late_output")


@dataclass(frozen=True)
class DroppedRecords:
    """Records from one source that were dropped for the same kind of reason.

    `source` is the topic, or the operator that produced the rows. `reason`, `partition` and
    `offset` describe the first of the `count` records. `str()` returns a one-line summary.
    """

    #: "unreadable", "late" or "skipped" (no key or value). Records that the topology handles with
    #: `dead_letters()` or `late()` are "dead_letter" or "late_output" instead.
    kind: str
    #: The topic; of rows that an operator made before, that operator.
    source: str
    count: int
    #: Why the first of them is left out, and where it is: None where it is no record.
    reason: str
    partition: Optional[int]
    offset: Optional[int]
    text: str

    def __repr__(self) -> str:
        names = ("kind", "source", "count", "reason", "partition", "offset")
        return f"DroppedRecords({', '.join(f'{n}={getattr(self, n)!r}' for n in names)})"

    def __str__(self) -> str:
        return printable(self.text)


def left_out(told: str, strict: bool) -> List[DroppedRecords]:
    """What the engine tells, as JSON. `strict`: KafkaException where something is lost."""
    out = []
    for e in json.loads(told):
        first = e["first"]
        where = first.get("partition"), first.get("offset")
        kind = "late_output" if e["fate"] == "aside" else e["fate"]
        out.append(DroppedRecords(kind, e["source"], e["count"], first["reason"], *where, e["text"]))
    if strict:
        require_none_lost(out)
    return out


def require_none_lost(dropped: List[DroppedRecords]) -> None:
    """Raises KafkaException for the records that the application does not handle."""
    lost = [str(r) for r in dropped if r.kind not in _TAKEN]
    if lost:
        raise KafkaException(KafkaError(KafkaError._BAD_MSG, "\n".join(lost)))
