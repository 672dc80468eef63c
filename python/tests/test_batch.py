"""A `Batch` in parts, and on its way to another process."""

import pickle
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

import pytest

from wellhead import Batch, TopicPartition

HEADERS = [("a", b"1"), ("a", None), ("é", b"")]


def told(records):
    return [(m.topic(), m.partition(), m.offset(), m.key(), m.value(), m.headers(), m.timestamp(), m.leader_epoch()) for m in records]


@pytest.fixture
def batch(consumer, producer, fill, topic):
    """Records 0 to 9 of each of two partitions; the second one's have headers, and no keys."""
    fill(topic, 0, partitions=2)
    for i in range(10):
        producer.produce(topic, b"v%d" % i, key=b"k%d" % i, partition=0, timestamp=1000 + i)
        producer.produce(topic, b"w%d" % i if i else None, partition=1, headers=HEADERS, timestamp=2000 + i)
    producer.flush(20)
    c = consumer()
    c.assign([TopicPartition(topic, p, 0) for p in range(2)])
    return next(c.batches(max_rows=20, timeout=20, linger=20))


def test_it_is_cut_as_a_sequence(batch):
    whole = batch.messages()
    assert len(whole) == 20
    for cut in (slice(None), slice(3, 7), slice(5, 15), slice(-4, None), slice(12, 5), slice(30, 40), slice(None, -15)):
        part = batch[cut]
        assert type(part) is Batch and len(part) == len(whole[cut]) and told(part.messages()) == told(whole[cut])
    assert batch[5:15][3:6][1].offset() == whole[9].offset()
    with pytest.raises(ValueError, match="cannot have a step"):
        batch[::2]
    with pytest.raises(TypeError):
        batch["x"]
    first = batch[:1]
    assert first.commit()[0].offset == first[0].offset() + 1


def test_it_is_pickled(batch):
    for part in (batch, batch[7:13], batch[:0]):
        again = pickle.loads(pickle.dumps(part))
        assert told(again.messages()) == told(part.messages())
        assert [(t.topic, t.partition, t.offset) for t in again.next_offsets()] == [(t.topic, t.partition, t.offset) for t in part.next_offsets()]
    with pytest.raises(RuntimeError, match="next_offsets"):
        again.commit()


def test_a_pool_works_on_it(batch):
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        assert pool.submit(values, batch).result(60) == [m.value() for m in batch.messages()]


def values(batch):
    return [m.value() for m in batch.messages()]
