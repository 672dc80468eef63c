"""Several addresses of one registry: who is asked in which order, and when there is a pause."""

import asyncio
import base64
import socket
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from conftest import NOWHERE
from registry import Served

from wellhead.schema_registry import (
    AsyncSchemaRegistryClient,
    RegistryUnreachableError,
    SchemaRegistryClient,
    SchemaRegistryError,
)

DEAD = f"http://{NOWHERE}"
STARTING = (503, {"error_code": 50301, "message": "starting"})
PAUSE = "pause"


@pytest.fixture
def one():
    with closing(Served()) as served:
        yield served


@pytest.fixture
def other():
    with closing(Served()) as served:
        yield served


@pytest.fixture(params=[SchemaRegistryClient, AsyncSchemaRegistryClient])
def watched(request):
    """Makes a client. Gives a call of it, and the addresses and pauses of the latest call."""
    sessions = []

    def make(*urls, **conf):
        client = request.param({"url": ",".join(urls), **conf})
        rest, steps = client._rest_client, []
        sessions.append(rest.session)
        send = rest.session.request

        def noted(method, url, **more):
            steps.append("http://" + urlsplit(url).netloc.rpartition("@")[2])
            return send(method, url, **more)

        def call():
            steps.clear()
            answer = client.get_subjects()
            return asyncio.run(answer) if asyncio.iscoroutine(answer) else answer

        rest.session.request = noted
        rest._sleep = lambda seconds: steps.append(PAUSE)
        return call, steps

    yield make
    for session in sessions:
        session.close()


def test_the_next_is_asked_at_once_and_first_from_then_on(watched, one):
    call, steps = watched(DEAD, one.url)
    assert (call(), steps) == ([], [DEAD, one.url])
    assert (call(), steps) == ([], [one.url])
    assert len(one.asked) == 2


def test_a_frozen_one_is_waited_for_once(watched, one):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        frozen = f"http://127.0.0.1:{silent.getsockname()[1]}"
        call, steps = watched(frozen, one.url, timeout=0.2, **{"max.retries": 9})
        # On a busy machine the one that lives may miss the time as well: then more rounds follow.
        assert (call(), steps[:2]) == ([], [frozen, one.url])
        assert (call(), steps[0]) == ([], one.url)


def test_the_first_has_its_turn_again_when_the_last_fails(watched, one, other):
    call, steps = watched(one.url, other.url)
    one.refusals = [STARTING]
    assert (call(), steps) == ([], [one.url, other.url])
    other.refusals = [STARTING]
    assert (call(), steps) == ([], [other.url, one.url])
    assert (call(), steps) == ([], [one.url])


def test_pauses_are_between_rounds_and_an_answer_says_more_than_none(watched, one):
    call, steps = watched(one.url, DEAD, **{"max.retries": 2})
    one.refusals = [STARTING] * 3
    with pytest.raises(SchemaRegistryError, match="starting") as e:
        call()
    assert e.value.http_status_code == 503
    assert steps == [one.url, DEAD, PAUSE, one.url, DEAD, PAUSE, one.url, DEAD]


def test_a_refusal_is_an_answer(watched, one, other):
    call, steps = watched(DEAD, one.url, other.url)
    one.refusals = [(404, {"error_code": 40401, "message": "no such"})]
    with pytest.raises(SchemaRegistryError, match="no such"):
        call()
    assert steps == [DEAD, one.url]
    assert (call(), steps) == ([], [one.url])


def test_the_login_of_the_first_is_for_all(watched, one):
    one.login = "Basic " + base64.b64encode(b"me:secret").decode()
    call, steps = watched(f"http://me:secret@{NOWHERE}", one.url)
    assert (call(), steps) == ([], [DEAD, one.url])
    assert (call(), steps) == ([], [one.url])


def test_each_that_does_not_answer_is_named_once(watched):
    call, steps = watched(f"{DEAD}/a", f"{DEAD}/b", **{"max.retries": 1})
    with pytest.raises(RegistryUnreachableError, match="after 2 attempts") as e:
        call()
    assert steps == [DEAD, DEAD, PAUSE, DEAD, DEAD]
    assert [str(e.value).count(f"{DEAD}/{path}: ") for path in "ab"] == [1, 1]
    assert isinstance(e.value.__cause__, ConnectionRefusedError)
