"""Nexmark through programs of streams, against DuckDB's answers over the same events: exactly equal, whatever the batches, partitions and restarts.

A seed decides the events, the order in which they come, how they are cut into batches, what partition each is in and when the program
restarts; it is in the test's name. WELLHEAD_SEED=FROM..TO runs others. That a row more or less makes these tests fail is a
test by itself (`test_a_lost_row_is_seen`).
"""

import functools
import json
import os
import random
import time
import zlib
from collections import Counter

import nexmark as nx
import pytest
from testkit import rounds, seeds

import wellhead
import wellhead.streams as ws
from wellhead.admin import NewTopic

SEEDS = seeds(range(1, 4))
FIRST = SEEDS[0]
EVENTS = 2_500
#: A commit or stop that takes this long hangs. One poll of all queries needs up to 5 s of CPU time
#: on the test build, and other suites can leave it a tenth of a core.
HANG_SECONDS = 180
#: Where time begins for the driver; it has no opinion on what is old.
START = 1_600_000_000_000


@functools.lru_cache(maxsize=None)
def world(seed):
    """The events of a seed and DuckDB over them."""
    events = nx.events(seed, EVENTS, START)
    return events, nx.Batch(events)


def partition(event, n, r):
    """Where a producer puts it: librdkafka's default."""
    return r.randrange(n) if event.key is None else zlib.crc32(event.key) % n


def batches(events, seed):
    """The events in batches of one topic and partition, as (topic, partition, records), and None where the program restarts."""
    r = random.Random(seed)
    counts = {topic: r.randrange(1, 5) for topic in ("person", "auction", "bid")}
    events = list(events)
    if seed % 2:  # every other seed in no order at all, but that the tail stays behind
        head = events[: -nx.TAIL]
        r.shuffle(head)
        events[: -nx.TAIL] = head
    out = []
    while events:
        take = min(r.choice([1, 7, 60, 300]), len(events) - nx.TAIL) or nx.TAIL
        by = {}
        for e in events[:take]:
            by.setdefault((e.topic, partition(e, counts[e.topic], r)), []).append((e.value, e.key, e.time))
        del events[:take]
        cut = [(topic, p, records) for (topic, p), records in by.items()]
        r.shuffle(cut)
        out += cut
        if r.random() < 0.1:
            out.append(None)
    out.insert(len(out) // 2, None)
    return counts, out


def program(query, sql=False):
    app = ws.App("nexmark", "localhost:1")
    rows = nx.by_sql(app, query) if sql else nx.QUERIES[query].program(nx.sources(app))
    rows.to(query)
    return app, rows


def answer(query, rows, records):
    """What the records that a program wrote say: all of a stream's, the last of each key of a table's. Records are (key, value)."""
    if isinstance(rows, ws.Table):
        last = {json.dumps(key): value for key, value in records}
        values = [v for v in last.values() if v is not None]
    else:
        values = [v for _, v in records]
    return sorted((tuple(v[c] for c in nx.QUERIES[query].columns) for v in values), key=repr)


def run(query, events, seed, sql=False):
    """A query over the events in the driver."""
    app, rows = program(query, sql)
    counts, cut = batches(events, seed)
    driver = ws.TestDriver(app, partitions=counts)
    for b in cut:
        if b is None:
            driver.restart()
        else:
            driver.pipe_all(b[0], b[2], partition=b[1])
    return answer(query, rows, [(r.key, r.value) for r in driver.read_all(query)])


def same(got, want, about):
    """Two sorted lists of rows are equal. Says the first rows that differ: pytest's own difference of thousands takes minutes."""
    if got != want:
        extra, missing = list((Counter(got) - Counter(want)).elements()), list((Counter(want) - Counter(got)).elements())
        pytest.fail(f"{about}: {len(extra)} rows too many, as {extra[:3]}; {len(missing)} missing, as {missing[:3]}")


@pytest.mark.parametrize("query", nx.QUERIES)
@pytest.mark.parametrize("seed", SEEDS)
def test_a_query_gives_what_a_batch_gives(seed, query):
    events, batch = world(seed)
    want = batch.answer(query)
    assert len(want) >= 5, "hardly anything is compared"
    same(run(query, events, seed), want, f"{query}, seed {seed}")


@pytest.mark.parametrize("query", nx.SQL)
def test_sql_gives_what_a_batch_gives(query):
    events, batch = world(FIRST)
    same(run(query, events, FIRST, sql=True), batch.answer(query), f"{query} in SQL, seed {FIRST}")


@pytest.mark.parametrize("query", nx.QUERIES)
def test_a_lost_row_is_seen(query):
    """The mutation: without one event, on which the answer depends, the program's answer is another one - that of the other events."""
    seed = FIRST
    events, batch = world(seed)
    want = batch.answer(query)
    r = random.Random(seed)
    for _ in range(1_000):
        lost = r.randrange(len(events) - nx.TAIL)
        fewer = events[:lost] + events[lost + 1 :]
        # Of an event on no open auction, by a stranger, nobody hears.
        if matters(query, events[lost]) and (without := nx.Batch(fewer).answer(query)) != want:
            break
    else:
        pytest.fail(f"{query} depends on no event of seed {seed}")
    got = run(query, fewer, seed)
    assert got != want, f"{query}, seed {seed}: the loss of {events[lost]} is not seen"
    same(got, without, f"{query}, seed {seed} without event {lost}")


def matters(query, event):
    """Whether the query looks at such an event at all; it saves most of the tries."""
    if query in ("q3", "q8"):
        return event.topic != "bid"
    if event.topic != "bid":
        return False
    return event.row["auction"] % 123 == 0 if query == "q2" else query != "q7" or event.row["price"] > 9_000_000


WINDOWS = {
    "tumbling": (ws.tumble("10s"), lambda t: [(t // 10_000 * 10_000, t // 10_000 * 10_000 + 10_000)]),
    "hopping": (ws.hop("3s", every="1s"), lambda t: [(s, s + 3_000) for s in range(t // 1_000 * 1_000 - 2_000, t + 1, 1_000)]),
}


@pytest.mark.parametrize("kind", WINDOWS)
@pytest.mark.parametrize("seed", SEEDS)
def test_rows_are_counted_or_late(seed, kind):
    """With a grace that is too short: a window has exactly the rows that came before stream time closed it, counted by hand here, and a
    row that misses all of its windows is given to `late()`."""
    window, windows_of = WINDOWS[kind]
    grace = 500
    app = ws.App("late", "localhost:1")
    counts = nx.sources(app).bids.group_by("auction").window(window, grace=f"{grace}ms").agg(n=ws.count(), total=ws.functions.sum("price"))
    counts.to("counts", emit="final")
    counts.late().to("late")
    events, _ = world(seed)
    r = random.Random(seed)
    bids = [e for e in events if e.topic == "bid"]
    want, late, time = {}, [], -1
    for e in bids:
        time = max(time, e.time)
        open_ = [w for w in windows_of(e.time) if w[1] + grace > time]
        for w in open_:
            n, total = want.get((e.row["auction"], w[0]), (0, 0))
            want[e.row["auction"], w[0]] = n + 1, total + e.row["price"]
        if not open_:
            late.append(e.time)
    assert late, f"seed {seed}: nothing is late"
    driver = ws.TestDriver(app)
    while bids:
        take = r.choice([1, 20, 200])
        driver.pipe_all("bid", [(e.value, e.key, e.time) for e in bids[:take]])
        del bids[:take]
        if r.random() < 0.1:
            driver.restart()
    driver.advance_time(time + 3_600_000)
    same(sorted(v["dateTime"] for v in driver.values("late")), sorted(late), f"late, seed {seed}")
    got = [(v["auction"], v["window_start"], v["n"], v["total"]) for v in driver.values("counts")]
    same(sorted(got), sorted((*k, *v) for k, v in want.items()), f"counts, seed {seed}")


@pytest.fixture
def stage(broker, group, tmp_path):
    """Topics on the module's broker, the events of a seed and the program."""
    return Stage(broker.bootstrap_servers, group, tmp_path / "state")


#: Tables whose rows can go again. A row that came and went between two commits, of which the crash let only the coming out, stays in the topic:
#: the program that goes on may never see it. So it is with outputs at least once (docs/reference/streams.md).
GOING = ["q5", "q11"]


class Stage:
    partitions = 3

    def __init__(self, bootstrap, group, state):
        self.program = bootstrap, group, state
        self.servers = {"bootstrap.servers": bootstrap}
        self.r = random.Random(FIRST)
        self.events = nx.events(FIRST, EVENTS, int(time.time()) * 1000 - 86_400_000)
        self.batch = nx.Batch(self.events)
        self.app = all_queries(*self.program)
        self.inputs = ["person", "auction", "bid"]
        with wellhead.AdminClient(self.servers) as admin:
            old = [t for t in admin.list_topics(timeout=10).topics if t in (*self.inputs, *nx.QUERIES)]
            for gone in admin.delete_topics(old).values() if old else []:
                gone.result(30)
            topics = [NewTopic(t, self.partitions, 1, config={"retention.ms": "-1"}) for t in (*self.inputs, *nx.QUERIES)]
            for made in admin.create_topics(topics).values():
                made.result(30)

    def send(self, producer, some):
        for e in some:
            producer.produce(e.topic, e.value, e.key, partition(e, self.partitions, self.r), timestamp=e.time)

    def finish(self, producer, exactly_once):
        """Waits until the program has read everything, and compares. After a crash what a stream had written may be there again."""
        with self.app as app:
            app.wait_running(60)
            assert producer.flush(30) == 0
            # The partitions are read each at its own pace: the tail of one must not make late what another still has.
            self.committed(len(self.events) - nx.TAIL)
            self.send(producer, self.events[-nx.TAIL :])
            assert producer.flush(30) == 0
            self.committed(len(self.events))
            assert app.metrics()["late"] == 0
            app.stop(HANG_SECONDS)
        for query in nx.QUERIES:
            with wellhead.Consumer({**self.servers, "group.id": "check", "enable.partition.eof": True}) as c:
                c.assign([wellhead.TopicPartition(query, p, 0) for p in range(self.partitions)])
                got = answer(query, self.app.rows[query], to_the_end(c, self.partitions))
            want = self.batch.answer(query)
            if not exactly_once and not isinstance(self.app.rows[query], ws.Table):
                got, want = sorted(set(got), key=repr), sorted(set(want), key=repr)
            if not exactly_once and query in GOING:
                got = [row for row in got if row in want]
            same(got, want, f"{query}, seed {FIRST}")

    def committed(self, n):
        """Waits until the program has committed n records of its sources."""
        sources = [wellhead.TopicPartition(t, p) for t in self.inputs for p in range(self.partitions)]
        end = time.monotonic() + HANG_SECONDS
        with wellhead.Consumer({**self.servers, "group.id": self.app.application_id}) as c:
            while (so_far := sum(max(p.offset, 0) for p in c.committed(sources, timeout=10))) < n:
                assert time.monotonic() < end, f"the program committed {so_far} of {n} records"
                self.app.commit(max(end - time.monotonic(), 0))
        assert so_far == n


def test_the_same_against_a_broker(stage):
    """All queries as one program over a broker, stopped and started again while the events come."""
    rest = stage.events[: -nx.TAIL]
    with wellhead.Producer(stage.servers) as producer:
        while rest:
            # A stop may come while much or nothing was read.
            with stage.app as app:
                app.wait_running(60)
                take = stage.r.randrange(500, 1_500)
                stage.send(producer, rest[:take])
                del rest[:take]
                if stage.r.random() < 0.5:
                    app.commit(HANG_SECONDS)
                app.stop(HANG_SECONDS)
        stage.finish(producer, exactly_once=True)


def test_the_same_with_kills(stage, python):
    """The program in a process of its own, which is killed while the events come: state counts nothing twice, and nothing is lost."""
    rest = stage.events[: -nx.TAIL]
    with wellhead.Producer(stage.servers) as producer:
        for left in range(rounds(3), 0, -1):
            p = python(CHILD, os.path.dirname(__file__), *stage.program, start=True)
            assert p.stdout.readline() == "running\n", p.communicate()
            take = len(rest) // left
            for at in range(0, take, 100):
                stage.send(producer, rest[at : min(at + 100, take)])
                producer.poll(0.01)
            del rest[:take]
            # Somewhere between the first record and the last commit.
            time.sleep(stage.r.random() * 0.3)
            p.kill()
            p.communicate()
        stage.finish(producer, exactly_once=False)


CHILD = """
import sys
sys.path[:0] = [sys.argv[1], sys.argv[1] + "/../../tests/kit"]
import test_nexmark
app = test_nexmark.all_queries(*sys.argv[2:])
app.start().wait_running(60)
print("running", flush=True)
app.wait()
"""


def all_queries(bootstrap, group, state):
    # With an id of its own the next process takes the place of one that was killed at once.
    app = ws.App(group, bootstrap, commit_interval_ms=100, state_dir=state, group_instance_id="one")
    s = nx.sources(app)
    app.rows = {name: q.program(s) for name, q in nx.QUERIES.items()}
    for name, rows in app.rows.items():
        rows.to(name)
    return app


def to_the_end(consumer, partitions):
    """The records of the assigned partitions, as (key, value)."""
    ends, last = 0, time.monotonic() + 60
    while ends < partitions:
        assert time.monotonic() < last, "the ends do not come"
        for m in consumer.consume(10_000, timeout=1):
            if m.error() is None:
                yield m.key() and m.key().decode(), m.value() and json.loads(m.value())
            else:
                assert m.error().code() == wellhead.KafkaError._PARTITION_EOF, m.error()
                ends += 1
