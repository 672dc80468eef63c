"""A client from before a fork. Children once shared its connection and read each other's answers,
and so decoded records with the wrong schema."""

import os
import textwrap

import pytest
from registry import Served

pytestmark = pytest.mark.skipif(not hasattr(os, "fork"), reason="there is no fork here")

IN_A_CHILD = """
import asyncio, faulthandler, os, sys, threading, traceback
from wellhead.schema_registry import *

def in_a_child(work):
    if pid := os.fork():
        assert os.waitpid(pid, 0)[1] == 0
        return
    faulthandler.dump_traceback_later(40, exit=True)
    try:
        work()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)
"""

CLIENTS = {
    "blocking": "ask = SchemaRegistryClient(conf).get_subjects",
    "asyncio": "c = AsyncSchemaRegistryClient(conf); ask = lambda: asyncio.run(c.get_subjects())",
    "old": """
        from wellhead.avro import CachedSchemaRegistryClient
        c = CachedSchemaRegistryClient(conf); ask = lambda: c.get_by_id(1)
    """,
    "token": """
        from wellhead.schema_registry._auth import _OAuthClient
        ask = _OAuthClient("id", "secret", "all", conf["url"], "cluster", 0, 0, 0).fetch_token
    """,
}


@pytest.fixture
def served():
    served = Served()
    yield served
    served.close()


@pytest.mark.parametrize("client", CLIENTS)
def test_a_child_has_its_own_connection(python, served, client):
    if client == "old":
        pytest.importorskip("avro")
    answers = {"token": (200, {"access_token": "t"}), "old": (404, {"error_code": 40403})}
    served.refusals += [answers.get(client, (200, []))] * 4
    script = f"conf = {{'url': sys.argv[1]}}\n{textwrap.dedent(CLIENTS[client])}\n"
    script += "ask(), in_a_child(lambda: (ask(), ask())), ask()"
    out = python(IN_A_CHILD + script, served.url)
    assert out.returncode == 0, out.stderr
    parent, child, child_again, parent_again = served.peers
    assert parent == parent_again != child == child_again


def test_locks_that_were_held_at_the_fork_are_free_in_the_child(python, served):
    script = """
client = SchemaRegistryClient({"url": sys.argv[1]})
parts = [*vars(client).values(), client._rest_client.session]
locks = [part._lock.own() for part in parts if hasattr(part, "_lock")]
assert len(locks) >= 3
for lock in locks:
    lock.acquire()
in_a_child(lambda: (client.register_schema("s", Schema('"int"')), client.get_latest_version("s")))
"""
    out = python(IN_A_CHILD + script, served.url)
    assert out.returncode == 0, out.stderr


def test_a_child_sends_dead_letters_with_its_own_producer(python, broker, topic):
    script = """
from wellhead.schema_registry.rules.dlq.dlq_action import DlqAction
action = DlqAction({"bootstrap.servers": sys.argv[1]})
def send():
    action._producer().produce(sys.argv[2], b"letter")
    assert action._producer().flush(30) == 0
send(), in_a_child(lambda: (send(), action.close())), send()
"""
    out = python(IN_A_CHILD + script, broker.listen, topic)
    assert out.returncode == 0, out.stderr
