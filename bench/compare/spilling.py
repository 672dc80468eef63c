"""A count whose state is ten times its budget, beside the same count in memory."""

import json
import sys
import tempfile

from broker import drop
from common import BUILD, HERE, OURS, Figures, Wellhead, run, section, spread, table
from harness import Result
from settings import scaled

sys.path.append(str(HERE.parent))

BUDGET_MIB = 32
FACTOR = 10
SOURCES = ("uniform", "Zipf")


def count(broker: Wellhead, source: str, budget: int) -> Result:
    """One run of a new application. Its changelog is deleted afterwards."""
    from confluent_kafka.admin import AdminClient

    with tempfile.TemporaryDirectory(dir=BUILD) as state:
        arguments = ["--child", broker.address, source, budget, state]
        result: Result = json.loads(run([sys.executable, HERE.parent / "spill.py", *arguments]))
    if bool(result["spilled_stores"]) != bool(budget):
        raise SystemExit(f"{result['spilled_stores']} stores spilled with a budget of {budget}")
    for topic in AdminClient({"bootstrap.servers": broker.address}).list_topics(timeout=30).topics:
        if topic.endswith("-changelog"):
            drop(broker, topic)
    return result


def spilled_state(f: Figures) -> None:
    import spill

    budget = scaled(BUDGET_MIB << 20)
    keys = FACTOR * budget // spill.KEY_BYTES
    cases = [(source, limit) for source in SOURCES for limit in (0, budget)]
    with Wellhead() as broker:
        for source in SOURCES:
            spill.produce(broker.address, source, keys, is_zipf=source == "Zipf")
        for source, limit in cases * f.rounds:
            f.note("spill", OURS, keys=source, spills=bool(limit), **count(broker, source, limit))
    columns = {"records_per_s": "records/s", "cpu_s": "CPU s", "peak_data_mb": "memory MB"}
    rows = [
        [source, f"{limit / 2**20:g} MiB" if limit else "none"]
        + [spread(f.values("spill", key, keys=source, spills=bool(limit))) for key in columns]
        for source, limit in cases
    ]
    text = (
        f"A count of {keys:,} keys, whose state is {FACTOR} times `state.max.bytes`, and the same "
        "without a budget. Uniform keys occur twice each, in scattered order. In the other load, "
        "each key occurs once, and then five times as many records follow Zipf's law with the "
        "exponent 1. Memory is the peak growth of the application's anonymous memory."
    )
    head = ["keys", "budget", *columns.values()]
    section("Streams: state beyond memory", [text, "", *table(head, rows)])
