"""`wellhead topic copy`."""

import json
import signal
import subprocess
from collections import defaultdict

import pytest
from testkit import PATIENCE_S, Server, until

import wellhead
from wellhead import ANY, NEW, EventStore, TopicPartition


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("copy") / "data") as server:
        yield server


def copy(server, topic, partitions=5, status=0):
    return server.run("topic", "copy", topic, f"{topic}-new", "-p", partitions, status=status)


def describe(server, topic):
    return json.loads(server.run("topic", "describe", topic, "--json").stdout)


def producer(server, **config):
    return wellhead.Producer(bootstrap_servers=server.address, **config)


def records(server, topic):
    """The committed records of each key."""
    count, found = len(describe(server, topic)["partitions"]), defaultdict(list)
    config = {"bootstrap.servers": server.address, "group.id": "g", "enable.partition.eof": True}
    with wellhead.Consumer({**config, "fetch.wait.max.ms": 10}) as consumer:
        consumer.assign([TopicPartition(topic, p, wellhead.OFFSET_BEGINNING) for p in range(count)])
        while count:
            if (record := consumer.poll(PATIENCE_S)).error():
                count -= 1
            else:
                found[record.key()].append(
                    (record.value(), record.headers(), record.timestamp()[1])
                )
    return found


def fill(server, topic, keys=20, **options):
    with EventStore(topic, server.address, **options) as store:
        for round in range(2):
            for key in range(keys):
                headers = [("a", "1"), ("a", None)]
                events = [{"round": round}, None]
                store.append(f"k{key}", events, expected=ANY, headers=headers, timestamp=key + 1)
        return store.read("k0").version


@pytest.mark.parametrize("partitioner", ["consistent", "murmur2"])
def test_a_copy_has_the_committed_records_and_the_settings(server, topic, partitioner):
    config = {"wellhead.key.partitioner": partitioner, "segment.ms": 86_400_000}
    version = fill(server, topic, partitions=2, topic_config=config)
    with producer(server, transactional_id=topic, partitioner=partitioner) as p:
        with p.transaction():
            p.produce(topic, "{}", "k1")
            p.produce(topic, "without a key", partition=1)
        with pytest.raises(LookupError), p.transaction():
            p.produce(topic, '"aborted"', "k1")
            p.flush()
            raise LookupError
    refusal = server.run("topic", "alter", topic, "-p", 5, status=1).stderr
    assert f"`wellhead topic copy {topic} NEW --partitions N`" in refusal

    printed = copy(server, topic).stdout
    assert f"Copied 82 event(s). {topic}-new has all 82 of {topic}, in 5 partition(s)." in printed
    assert "Discard snapshots and stored versions" in printed
    assert records(server, f"{topic}-new") == records(server, topic)
    old, new = describe(server, topic), describe(server, f"{topic}-new")
    assert (new["config"], new["purposes"]) == (old["config"], ["events"])
    assert all(partition["next_offset"] > 0 for partition in new["partitions"])

    with EventStore(f"{topic}-new", server.address, create=False) as store:
        events, current = store.read("k0")
        assert events == [{"round": 0}, None, {"round": 1}, None]
        with pytest.raises(wellhead.VersionConflict):
            store.append("k0", [{}], expected=NEW)
        with pytest.raises(wellhead.ForeignVersion):
            store.append("k0", [{}], expected=version)
        store.append("k0", [{}], expected=current)
    assert "has records that" in copy(server, topic, status=1).stderr


def test_another_run_adds_only_the_rest_with_the_sources_timestamps(server, topic):
    config = {"message.timestamp.type": "LogAppendTime"}
    fill(server, topic, keys=3, partitions=3, topic_config=config)
    copy(server, topic)
    assert "Copied 0 event(s)" in copy(server, topic).stdout
    fill(server, topic, keys=5)
    report = json.loads(server.run("topic", "copy", topic, f"{topic}-new", "-p5", "--json").stdout)
    assert (report["events"], report["added"]) == (32, 20)
    assert records(server, f"{topic}-new") == records(server, topic)
    assert describe(server, f"{topic}-new")["config"] == describe(server, topic)["config"]


def start_slow_copy(server, topic):
    """Returns a run that has written some events. Each of its transactions takes a while."""
    with EventStore(topic, server.address, format="raw") as store:
        for n in range(60):
            store.append(f"k{n % 7}", [b"%d" % n * 40_000] * 3, expected=ANY)
    arguments = ["topic", "copy", topic, f"{topic}-new", "-p3", "-Xbatch.num.messages=1"]
    command = [server.binary, "-b", server.address, *arguments]
    run = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    with wellhead.Consumer(bootstrap_servers=server.address, group_id="g") as consumer:

        def has_written():
            try:
                return consumer.get_watermark_offsets(TopicPartition(f"{topic}-new", 0), 5)[1]
            except wellhead.KafkaException:
                return False

        until(has_written)
    return run


def test_a_killed_run_leaves_whole_appends_and_resumes_without_duplicates(server, topic):
    with start_slow_copy(server, topic) as run:
        run.kill()
    assert all(len(events) % 3 == 0 for events in records(server, f"{topic}-new").values())
    copy(server, topic, 3)
    assert records(server, f"{topic}-new") == records(server, topic)


def test_a_second_run_fences_one_that_is_still_going(server, topic):
    with start_slow_copy(server, topic) as run:
        run.send_signal(signal.SIGSTOP)
        try:
            copy(server, topic, 3)
        finally:
            run.send_signal(signal.SIGCONT)
        errors = run.communicate()[1]
    assert run.returncode == 0 or "has taken over" in errors, errors
    assert records(server, f"{topic}-new") == records(server, topic)


def test_a_source_that_grows_during_the_copy_is_reported(server, topic):
    fill(server, topic, keys=1)
    config = {"wellhead.key.index": True, "wellhead.key.partitioner": "consistent"}
    EventStore(f"{topic}-new", server.address, partitions=5, topic_config=config).close()
    # The run lists the source's end, and then waits for a transaction in the target.
    with producer(server, transactional_id=topic) as p, EventStore(topic, server.address) as store:
        p.init_transactions()
        p.begin_transaction()
        p.produce(f"{topic}-new", "{}", "k0")
        p.flush()
        command = [server.binary, "-b", server.address, "--timeout", "600", "topic", "copy"]
        with subprocess.Popen(
            [*command, topic, f"{topic}-new", "-p5"],
            stderr=subprocess.PIPE,
            text=True,
            env={"WELLHEAD_LOG": "wellhead_cli=debug", "PATH": "/usr/bin:/bin"},
        ) as run:
            assert any("copying offsets" in line for line in run.stderr)
            store.append("k0", [{}], expected=ANY)
            p.abort_transaction()
            assert "has grown by 1 record(s) during the copy" in run.stderr.read()
    assert run.returncode == 1
    assert "Copied 1 event(s)" in copy(server, topic).stdout


def test_a_copy_with_events_that_the_source_has_lost_is_refused(server, topic):
    fill(server, topic, keys=2)
    copy(server, topic)
    with wellhead.AdminClient(bootstrap_servers=server.address) as admin:
        [deleted] = admin.delete_records([TopicPartition(topic, 0, 2)]).values()
        deleted.result()
    assert f"`wellhead topic delete {topic}-new`" in copy(server, topic, status=1).stderr


def test_unsuitable_topics_are_refused_and_stay_unchanged(server, topic):
    fill(server, topic, keys=2, partitions=2)
    fill(server, f"{topic}-new", keys=3, partitions=5, topic_config={"segment.ms": 86_400_000})
    server.run("topic", "create", f"{topic}-plain", "-p", 5)
    server.run("topic", "create", f"{topic}-mixed", "-p", 2, "-c", "wellhead.key.index=true")
    with producer(server) as p:
        p.produce(f"{topic}-mixed", "{}", "k", partition=0)
        p.produce(f"{topic}-mixed", "{}", "k", partition=1)
    before = describe(server, f"{topic}-new")

    for source, target, partitions, text in [
        ("", "-new", 5, "has records that"),
        ("", "-new", 6, "exists, and has 5 partition(s), not 6"),
        ("", "-plain", 5, "wellhead.key.partitioner=none"),
        ("", "-small", 1, "needs at least as many"),
        ("", "", 5, "to itself"),
        ("-plain", "-other", 5, "is not an event store"),
        ("-mixed", "-other", 5, "the order of the key's events is unknown"),
        ("-missing", "-other", 5, "There is no topic"),
    ]:
        arguments = "topic", "copy", topic + source, topic + target, "-p", partitions
        assert text in server.run(*arguments, status=1).stderr
    assert describe(server, f"{topic}-new") == before


def test_an_erased_key_is_not_copied_and_an_earlier_copy_of_it_is_refused(server, topic):
    with EventStore(topic, server.address) as store:
        for key in ("ann", "bob", "eve"):
            store.append(key, [{"name": key}], expected=NEW)
        store.erase("ann")
        copy(server, topic)
        assert set(records(server, f"{topic}-new")) == {b"bob", b"eve"}

        store.erase("bob")
        assert "a key that was erased there" in copy(server, topic, status=1).stderr
