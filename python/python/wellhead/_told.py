"""`LeftOut`: rows that are in no answer, with the first of them."""

import json
from dataclasses import dataclass
from typing import List, Optional

from ._text import printable
from ._wellhead import KafkaError, KafkaException

#: Rows of these kinds are where the program wanted them.
_TAKEN = ("dead_letter", "aside")


@dataclass(frozen=True)
class LeftOut:
    """Rows of one source that are in no answer for the same reason. Its text is a sentence."""

    #: `unreadable`, `late` or `skipped` (without a key or a value where one is needed). What a
    #: program reads by `dead_letters()` or `late()` is told too, as `dead_letter` and `aside`.
    fate: str
    #: The topic; of rows that an operator made before, that operator.
    source: str
    count: int
    #: Why the first of them is left out, and where it is: None where it is no record.
    reason: str
    partition: Optional[int]
    offset: Optional[int]
    text: str

    def __str__(self) -> str:
        return printable(self.text)


def left_out(told: str, strict: bool) -> List[LeftOut]:
    """What the engine tells, as JSON. `strict`: KafkaException where something is lost."""
    out = []
    for e in json.loads(told):
        first = e["first"]
        where = first.get("partition"), first.get("offset")
        out.append(
            LeftOut(e["fate"], e["source"], e["count"], first["reason"], *where, e["text"])
        )
    lost = [str(r) for r in out if r.fate not in _TAKEN]
    if strict and lost:
        raise KafkaException(KafkaError(KafkaError._BAD_MSG, "\n".join(lost)))
    return out
