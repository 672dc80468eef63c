"""`KafkaError` is an exception class: `except KafkaError` may stand anywhere, and a program may raise it itself."""

import copy
import pickle

import pytest

import wellhead
from wellhead import KafkaError, KafkaException


@pytest.mark.parametrize("clause", [KafkaError, (KafkaError, OSError), (KafkaError, KafkaException)])
def test_a_clause_lets_others_pass(clause):
    for wrong, kind in [(lambda: int("x"), ValueError), (lambda: wellhead.Producer({"no.such.property": 1}), KafkaException)]:
        with pytest.raises(kind) as raised:
            try:
                wrong()
            except clause:
                raise
        assert raised.type is kind


def test_it_can_be_raised():
    with pytest.raises(KafkaError) as raised:
        raise KafkaError(KafkaError._ALL_BROKERS_DOWN, "gone", fatal=True)
    e = raised.value
    assert (e.code(), e.name(), e.str(), e.fatal()) == (-187, "_ALL_BROKERS_DOWN", "gone", True)
    assert str(e) == repr(e) == 'KafkaError{FATAL,code=_ALL_BROKERS_DOWN,val=-187,str="gone"}'


def test_it_stands_for_its_number():
    e = KafkaError(3)
    assert e == 3 and e == KafkaError(3, "other text") and e != 4 and e < 5 and e <= 3 < KafkaError(4) and not e > 3
    assert e != "3" and e is not None and hash(e) == hash(3) and {3: "x"}[e] == "x" and bool(KafkaError(0))
    with pytest.raises(TypeError):
        e < "4"  # noqa: B015 - it raises
    with pytest.raises(TypeError):
        KafkaError("3")
    assert KafkaError(3).str() == "Broker: Unknown topic or partition" and KafkaError(30_000).str() == "Err-30000?"


class Special(KafkaError):
    def __init__(self, where):
        super().__init__(KafkaError.INVALID_MSG, f"in {where}")
        self.where = where


@pytest.mark.parametrize("protocol", range(pickle.HIGHEST_PROTOCOL + 1))
def test_it_travels(protocol):
    for e in (KafkaError(error=3, reason="why", retriable=True), Special("the yard"), KafkaException(KafkaError(5)).args[0]):
        for again in (pickle.loads(pickle.dumps(e, protocol)), copy.copy(e), copy.deepcopy(e)):
            assert type(again) is type(e) and repr(again) == repr(e) and again.retriable() == e.retriable()
    assert pickle.loads(pickle.dumps(Special("the yard"), protocol)).where == "the yard"


def test_errors_of_the_engine_are_of_the_class():
    with pytest.raises(KafkaException) as raised:
        wellhead.Producer({"no.such.property": 1})
    assert isinstance(raised.value.args[0], KafkaError) and "no.such.property" in raised.value.args[0].str()
    with pytest.raises(TypeError):
        wellhead.TopicPartition("t").error = "text"


def test_what_was_caught_has_its_error_in_args():
    """`e.args[0].code()` is what programs write for a KafkaException, and they catch both in one clause."""
    error = wellhead.KafkaError(3, "gone")
    for raised in (error, wellhead.KafkaException(error)):
        try:
            raise raised
        except (wellhead.KafkaError, wellhead.KafkaException) as e:
            assert e.args[0].code() == 3 and e.args[0].str() == "gone"
