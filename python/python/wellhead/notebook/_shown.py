"""What a cell shows of brokers, clients and batches.

Owns: that looking changes nothing: nothing is polled, committed or made, a cluster that does not
answer is waited for two seconds, and then the object's own text stands there.
"""

from datetime import datetime, timezone
from typing import Any, Callable, Dict, List, Optional, Tuple, Union

import pyarrow as pa  # type: ignore[import-untyped,import-not-found,unused-ignore]

from .._broker import Bootstrap, Broker
from .._clients import Consumer, Producer
from .._console import Console
from .._topic_table import TopicTable
from .._wellhead import Batch, KafkaException, TopicPartition
from ..admin import AdminClient, OffsetSpec
from ..streams import Table
from ..streams._frame import _cell
from ._answer import SHOWN, QueryResult, html

#: Seconds that a display waits for a cluster.
PATIENCE_S = 2.0
#: Letters of a key or value.
LETTERS = 80


def _topics(admin: AdminClient, patience: float) -> List[Tuple[str, int, int]]:
    """The cluster's topics: partitions and records. Those that are internal are left out."""
    found = admin.list_topics(timeout=patience).topics
    names = sorted(n for n in found if not n.startswith(("_", "wellhead-query-", "wellhead-sql-")))
    all = [TopicPartition(n, p) for n in names for p in found[n].partitions]
    counts = dict.fromkeys(names, 0)
    for sign, of in ((1, OffsetSpec.latest()), (-1, OffsetSpec.earliest())):
        asked = admin.list_offsets({tp: of for tp in all}, request_timeout=patience) if all else {}
        for tp, answer in asked.items():
            counts[tp.topic] += sign * answer.result(patience).offset
    return [(n, len(found[n].partitions), counts[n]) for n in names]


class Cluster:
    """The value of `%wellhead`: the connection, displayed as its topics at that time."""

    def __init__(self, at: Bootstrap, patience: float = PATIENCE_S) -> None:
        address = at if isinstance(at, str) else at.bootstrap_servers
        #: For the configuration of clients and applications.
        self.bootstrap_servers = address
        #: The embedded broker, or None for a cluster at an address.
        self.broker = at if isinstance(at, Broker) else None
        with AdminClient({"bootstrap.servers": address}) as admin:
            self._rows = _topics(admin, patience)
        self._title = f"a broker on {at.data}" if isinstance(at, Broker) else f"the cluster at {at}"

    def console(self, *args: Any, **options: Any) -> Console:
        """Starts the web console of the embedded broker. See `Broker.console`."""
        if self.broker is None:
            command = f"wellhead -b {self.bootstrap_servers} console"
            raise ValueError(f"this notebook has no embedded broker: run `{command}`")
        return self.broker.console(*args, **options)

    def _foot(self) -> List[str]:
        n = len(self._rows)
        more = f", the first {SHOWN} are shown" if n > SHOWN else ""
        return [f"{self._title}: {n} topic{'' if n == 1 else 's'}{more}"]

    def __repr__(self) -> str:
        rows = [f"  {n}: {p} partitions, {r:,} records" for n, p, r in self._rows[:SHOWN]]
        return "\n".join(self._foot() + rows)

    def _repr_html_(self) -> str:
        if not self._rows:
            return html([], [], self._foot())
        cells = [(n, str(p), f"{r:,}") for n, p, r in self._rows[:SHOWN]]
        return html(["topic", "partitions", "records"], cells, self._foot())


def _broker(b: Broker) -> Optional[str]:
    if b.closed:
        return html([], [], [f"a broker on {b.data}, closed"])
    shown = Cluster(b)
    if b.listen:
        shown._title += f", at {b.listen}"
    return shown._repr_html_()


def _brokers(c: Union[Producer, Consumer, AdminClient]) -> str:
    found: Any = c.list_topics(timeout=PATIENCE_S)
    at = [f"{b.host}:{b.port}" if b.port else f"{b.host}" for b in found.brokers.values()]
    return ", ".join(at)


def _producer(p: Producer) -> Optional[str]:
    if p._closed():
        return html([], [], ["a producer, closed"])
    return html([], [], [f"a producer to {_brokers(p)}: {len(p):,} records pending"])


def _consumer(c: Consumer) -> Optional[str]:
    if c._closed():
        return html([], [], ["a consumer, closed"])
    member = c._group_metadata()
    group = "" if member is None else f" of the group {member[0]}"
    rows = []
    for at in c.position(c.assignment()):
        low, high = c.get_watermark_offsets(at, timeout=PATIENCE_S)
        place = str(at.offset) if at.offset >= 0 else ""
        rows.append((at.topic, str(at.partition), place, f"{low:,} to {high:,}"))
    foot = [f"a consumer{group}: {len(rows)} partitions"]
    return html(["topic", "partition", "next", "available offsets"] if rows else [], rows, foot)


def _admin(a: AdminClient) -> Optional[str]:
    return html([], [], [f"an admin client of {_brokers(a)}"])


def _text(data: Any) -> str:
    """A key or value, as far as it is text."""
    if data is None:
        return ""
    try:
        text: str = data.decode()
    except UnicodeDecodeError:
        text = repr(data)
    return text if len(text) <= LETTERS else text[:LETTERS] + "..."


def _batch(b: Batch) -> Optional[str]:
    rows = []
    for m in b[:SHOWN].messages():
        at = _cell(datetime.fromtimestamp(m.timestamp()[1] / 1000, timezone.utc))
        place = (m.topic() or "", str(m.partition()), str(m.offset()), at)
        rows.append((*place, _text(m.key()), _text(m.value())))
    names = ["topic", "partition", "offset", "timestamp", "key", "value"]
    return html(names, rows, [f"{len(b):,} records"])


def _topic(t: TopicTable) -> Optional[str]:
    """A topic's first rows; nothing behind them is read."""
    rows = pa.RecordBatchReader.from_stream(t)
    first = next((b for b in rows if b.num_rows), None)
    if first is None:
        return html(t.columns, [], [f"{t.name}: no rows"])
    shown = QueryResult(pa.table(first.slice(0, SHOWN)))
    shown.caption = f"{t.name}: first rows" if len(shown) == SHOWN else f"{t.name}"
    return shown._repr_html_()


def _table(t: Table) -> Optional[str]:
    """What a table of a running program holds."""
    return t.frame().html()


SHOW: Dict[type, Callable[[Any], Optional[str]]] = {
    TopicTable: _topic,
    Table: _table,
    Broker: _broker,
    Producer: _producer,
    Consumer: _consumer,
    AdminClient: _admin,
    Batch: _batch,
}


def calm(show: Callable[[Any], Optional[str]]) -> Callable[[Any], Optional[str]]:
    """The same without its errors: the object's own text stands there then."""

    def shown(of: Any) -> Optional[str]:
        try:
            return show(of)
        except (KafkaException, RuntimeError, TimeoutError, ValueError):
            return None

    return shown


def register(shell: Any, known: bool = True) -> None:
    """Tells IPython how it shows these, or no longer."""
    formatter = shell.display_formatter.formatters["text/html"]
    for of, show in SHOW.items():
        if known:
            formatter.for_type(of, calm(show))
        else:
            formatter.pop(of, None)
