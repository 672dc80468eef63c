"""Runs a case as a stored pipeline over transactions, and compares each commit with DuckDB."""

import random
import re
from dataclasses import replace

import wellhead
from wellhead.admin import NewTopic

from .engines import difference, final_rows, in_duckdb
from .processes import TIMEOUT_S, Topics
from .rows import Row
from .statements import Case

TRANSACTIONS = 24
#: A query waits for the views that feed it.
CATCH_UP = "SELECT count(*) FROM out"


def follows_input(case: Case) -> bool:
    """Whether its result is a table that depends on neither event time nor the order of sources."""
    timed = r"TUMBLE|HOP|SESSION|CUMULATE|WITHIN|ASOF|SYSTEM_TIME|OVER|orders o (LEFT )?JOIN"
    text = case.query.continuous("")
    return case.query.is_table and not case.query.branches and not re.search(timed, text)


def has_interval_join(case: Case) -> bool:
    """It orders rows by event time, so its commits are whole only without a backlog."""
    return bool(re.search(r"\b[ab]\.ts (>|BETWEEN)", case.query.continuous("")))


def as_pipeline(case: Case, prefix: str) -> str:
    statements = case.query.continuous(prefix).split(";\n")
    sources = len(case.query.relation.sources)
    declarations, queries = ";".join(statements[:sources]), ";".join(statements[sources:])
    return f"{declarations}; CREATE PIPELINE checked AS BEGIN {queries}; END"


def committed_tables(case: Case, topics: Topics) -> list[list[Row]]:
    """The result has one partition, in which the marker of each commit leaves a gap."""
    records = topics.output_by_offset()
    output = list(records.values())
    ends = [n + 1 for n, (_, offset) in enumerate(records) if (0, offset + 1) not in records]
    return [final_rows(case.query, output[:end]) for end in ends]


def check_commits(case: Case, topics: Topics) -> None:
    rng, records = random.Random(f"commits {case.seed}"), case.records
    ends = [*sorted(rng.sample(range(1, len(records)), TRANSACTIONS - 1)), len(records)]
    with wellhead.AdminClient(topics.config) as admin:
        for created in admin.create_topics([NewTopic(topics.prefix + "out", 1, 1)]).values():
            created.result(TIMEOUT_S)

    print(f"{case}\n{topics.partitions} partitions, {topics.placement}")
    with (
        wellhead.connect(topics.bootstrap, timeout=TIMEOUT_S) as db,
        wellhead.Producer({**topics.config, "transactional.id": "input"}) as producer,
    ):
        db.execute(as_pipeline(case, topics.prefix))
        producer.init_transactions(TIMEOUT_S)
        for start, end in zip([0, *ends], ends):
            producer.begin_transaction()
            topics.send(producer, records[start:end])
            producer.commit_transaction(TIMEOUT_S)
            if rng.random() < 0.2 or has_interval_join(case):
                db.execute(CATCH_UP)
        db.execute(CATCH_UP)

    tables = committed_tables(case, topics)
    prefixes = [in_duckdb(replace(case, phases=[records[:end]])) for end in ends]
    found = difference(case, tables[-1] if tables else [], prefixes[-1])
    assert not found, found
    for number, table in enumerate(tables):
        while prefixes and difference(case, table, prefixes[0]):
            del prefixes[0]
        assert prefixes, f"commit {number} is the result of no prefix: {table}"
