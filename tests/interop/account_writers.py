"""Withdraws from shared accounts until its input ends, and prints each operation as a JSON line.

The last line has the topic's events by key, as librdkafka reads them.
"""

import itertools
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import wellhead
from conftest import drain

TOPIC, PARTITIONS, WRITERS = "accounts", 3, 16
ACCOUNTS = ["ann", "bob", "eve", "joe"]
OUTCOMES = {
    wellhead.VersionConflict: "conflict",
    wellhead.OutcomeUnknown: "unknown",
    wellhead.StaleVersion: "stale",
    wellhead.ForeignVersion: "foreign",
}
OUTPUT = threading.Lock()


def report(outcome, **fields):
    line = json.dumps({"outcome": outcome, "end": time.monotonic_ns(), **fields})
    with OUTPUT:
        print(line, flush=True)


def decide(name, history):
    """Withdraws the whole balance with a fee, or refills an empty account."""
    balance = sum(event["amount"] for event in history)
    previous, events = history[-1]["id"] if history else None, []
    for index, amount in enumerate([1 - balance, -1] if balance else [100]):
        events.append({"id": f"{name}-{index}", "previous": previous, "amount": amount})
        previous = events[-1]["id"]
    return events


def write(store, number, stop):
    key, history, version = ACCOUNTS[number % len(ACCOUNTS)], [], None
    # Half of the writers give up during a fault, and the others retry through it.
    timeout = 2 if number < WRITERS / 2 else 60
    for attempt in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        call = {"writer": number, "key": key, "start": time.monotonic_ns(), "ids": []}
        try:
            events, version = store.read(key, after=version, timeout=timeout)
            report("read", position=len(history), **call | {"ids": [e["id"] for e in events]})
            history += events
            events = decide(f"{number}-{attempt}", history)
            call |= {"start": time.monotonic_ns(), "ids": [e["id"] for e in events]}
            call["position"] = len(history)
            version = store.append(key, events, expected=version, timeout=timeout)
            report("appended", partition=version.partition, **call)
            history += events
        except wellhead.KafkaException as error:
            report(OUTCOMES.get(type(error), "failed"), error=str(error), **call)


def main(servers):
    # Each account's writers use different stores, which learn of a new leader at different times.
    stores = [wellhead.EventStore(TOPIC, servers, partitions=PARTITIONS) for _ in range(3)]
    stop = threading.Event()
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, stores[n % len(stores)], n, stop) for n in range(WRITERS)]
        sys.stdin.read()
        stop.set()
    for writer in writers:
        writer.result()
    log = {key: [] for key in ACCOUNTS}
    for _, _, key, value in drain(SimpleNamespace(address=servers), TOPIC, PARTITIONS):
        log[key.decode()].append(json.loads(value))
    report("log", events=log)


if __name__ == "__main__":
    main(sys.argv[1])
