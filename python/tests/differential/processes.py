"""Runs a case in one to three processes, with kills, rebalances and an edit between its phases."""

import json
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import wellhead
from wellhead.admin import NewTopic

from .engines import difference, final_rows
from .formats import encode
from .rows import END_MS, PLACEMENTS, TABLES, Record, Row, partition_of
from .statements import Case, Query

#: Only a failing test waits this long.
TIMEOUT_S = 120


class Topics:
    """A case's source topics, each written with a partitioner of its own."""

    def __init__(self, case: Case, bootstrap: str, prefix: str) -> None:
        rng = random.Random(f"topics {case.seed}")
        self.bootstrap, self.prefix, self.formats = bootstrap, prefix, case.query.formats
        self.partitions = rng.choice([3, 4])
        self.placement = {s: rng.choice(PLACEMENTS) for s in case.query.relation.sources}
        self.config = {"bootstrap.servers": bootstrap}
        keep = {"retention.ms": "-1"}
        topics = [NewTopic(prefix + s, self.partitions, 1, config=keep) for s in self.placement]
        with wellhead.AdminClient(self.config) as admin:
            for created in admin.create_topics(topics).values():
                created.result(TIMEOUT_S)

    def write(self, records: list[Record]) -> None:
        with wellhead.Producer(self.config) as producer:
            self.send(producer, records)
            assert producer.flush(TIMEOUT_S) == 0

    def send(self, producer: wellhead.Producer, records: list[Record]) -> None:
        for r in records:
            producer.produce(
                self.prefix + r.source,
                json.dumps(value) if (value := encode(r, self.formats)) else None,
                r.key,
                partition=partition_of(r, self.placement[r.source], self.partitions),
                timestamp=r.time_ms,
            )

    def delete_records(self, source: str) -> None:
        topic, end = self.prefix + source, wellhead.OFFSET_END
        ends = [wellhead.TopicPartition(topic, p, end) for p in range(self.partitions)]
        with wellhead.AdminClient(self.config) as admin:
            for deleted in admin.delete_records(ends).values():
                deleted.result(TIMEOUT_S)

    def output(self) -> list[tuple[bytes | None, Row | None]]:
        return list(self.output_by_offset().values())

    def output_by_offset(self) -> dict[tuple[int, int], tuple[bytes | None, Row | None]]:
        topic, records = self.prefix + "out", {}
        config = {"group.id": topic, "enable.partition.eof": True, "enable.auto.commit": False}
        with wellhead.Consumer({**self.config, **config, "fetch.wait.max.ms": 10}) as consumer:
            unread = set(consumer.list_topics(topic, TIMEOUT_S).topics[topic].partitions)
            consumer.assign([wellhead.TopicPartition(topic, p, 0) for p in unread])
            while unread:
                message = consumer.poll(TIMEOUT_S)
                if error := message.error():
                    assert error.code() == wellhead.KafkaError._PARTITION_EOF, error
                    unread.discard(message.partition())
                else:
                    value = json.loads(message.value() or "null")
                    records[message.partition(), message.offset()] = message.key(), value
        return records


class Group:
    """The running processes of one program."""

    def __init__(self, topics: Topics, properties: dict[str, int]) -> None:
        self.topics, self.properties = topics, properties
        self.members: list[subprocess.Popen[str]] = []

    def resize(self, size: int, query: Query) -> None:
        while len(self.members) > size:
            self.members[0].communicate(timeout=TIMEOUT_S)
            assert self.members.pop(0).returncode == 0, "a process failed: see its stderr"
        prefix, pipe = self.topics.prefix, subprocess.PIPE
        command = [sys.executable, str(Path(__file__).with_name("member.py")), prefix + "app"]
        command += [self.topics.bootstrap, query.continuous(prefix), json.dumps(self.properties)]
        while len(self.members) < size:
            self.members.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True))

    def kill(self, count: int) -> None:
        for member in self.members[:count]:
            member.kill()
            member.communicate()
        del self.members[:count]

    def ask(self, command: str, metric: str = "tasks") -> list[int]:
        for member in self.members:
            print(command, file=member.stdin, flush=True)
        answers = [member.stdout.readline() for member in self.members]
        assert all(answers), "a process failed: see its stderr"
        return [json.loads(answer)[metric] for answer in answers]

    def write_backlog(self, records: list[Record]) -> None:
        """Pauses the processes meanwhile: a partition that is caught up holds no watermark back."""
        for member in self.members:
            member.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, member.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.topics.write(records)
        for member in self.members:
            member.send_signal(signal.SIGCONT)


def eventually(condition: Callable[[], bool], interval_s: float = 0.02) -> bool:
    deadline = time.monotonic() + TIMEOUT_S
    while not (met := condition()) and time.monotonic() < deadline:
        time.sleep(interval_s)
    return met


def lose_unread_orders(group: Group, query: Query, orders: list[Record]) -> None:
    """Writes and deletes orders while the program is down. It must report their number."""
    group.resize(0, query)
    group.resize(1, query)
    group.ask("catch up")
    group.resize(0, query)
    group.topics.write(orders)
    group.topics.delete_records("orders")
    group.resize(1, query)
    eventually(lambda: group.ask("catch up", "lost") == [len(orders)])
    assert group.ask("metrics", "lost") == [len(orders)], "lost input was not reported"


def check_in_processes(case: Case, topics: Topics, expected: list[Row]) -> None:
    rng = random.Random(f"processes {case.seed}")
    properties = {"commit.interval.ms": rng.choice([200, 3000]), "session.timeout.ms": 6000}
    group, query = Group(topics, properties), case.before

    def mismatch() -> str:
        group.ask("catch up")
        return difference(case, final_rows(query, topics.output()), expected, duplicates=True)

    print(f"{case}\n{topics.partitions} partitions, {topics.placement}, {properties}")
    try:
        for phase in case.phases:
            if phase is case.phases[-1] and case.edit:
                group.ask("catch up")
                group.resize(0, query)
                query = case.query
            if phase is case.phases[-1] and case.loses_input:
                lose_unread_orders(group, query, [r for r in phase if r.source == "orders"])
            size = rng.choice([1, 2, 2, 3])
            kills = 0 if query.retracts or rng.random() < 0.65 else rng.randint(1, size)
            print(f"{size} processes, then {len(phase)} records, then {kills} kills")
            group.resize(size, query)
            assert eventually(lambda: all(group.ask("metrics"))), "a process has no task"
            read_before = group.ask("metrics", "records_in")
            group.write_backlog(phase)
            # The kill or the next rebalance strikes work that has begun and is not committed.
            assert eventually(lambda: group.ask("metrics", "records_in") != read_before)
            group.kill(kills)
        group.resize(max(1, len(group.members)), query)
        # A record without a value advances event time and adds no row. It reaches one partition of
        # each stream, and must close the windows and joins of the idle ones too.
        streams = [source for source in topics.placement if source not in TABLES]
        group.write_backlog([Record(source, "end", None, END_MS) for source in streams])
        eventually(lambda: not mismatch(), interval_s=0.5)
        # The result must also be final, and not a total that was passing through.
        group.ask("catch up")
        group.resize(0, query)
        found = mismatch()
        assert not found, found
    finally:
        group.kill(len(group.members))
