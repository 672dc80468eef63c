"""Copies of a data directory leave the bucket alone, and short logs continue from their archive."""

import json
import os
import shutil
import subprocess
import time
from contextlib import ExitStack

import conftest
import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from conftest import WELLHEAD, Server, skip, until

WAIT_S = 120
SETTINGS = [
    "wellhead.tier.connection=b",
    "wellhead.tier.interval.ms=1",
    "log.retention.check.interval.ms=50",
    "log.cleaner.backoff.ms=50",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
]
DELETES_ALL = "log.retention.ms=1"


class Node(Server):
    def attempt(self, line, text=""):
        command = [WELLHEAD, "-b", self.address, *line.split()]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=WAIT_S)

    def run(self, line, text=""):
        done = self.attempt(line, text)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def write(self, topic, numbers):
        self.run(f"produce {topic} -X enable.idempotence=true", "".join(f"{n}\n" for n in numbers))

    def read(self, topic):
        return [int(n) for n in self.run(f"consume {topic} -o beginning -e").split()]

    def wait_for_upload(self, topic):
        until(lambda: "All records are in the" in self.run(f"topic describe {topic}"), WAIT_S)

    def wait_for_status(self, text):
        until(lambda: f"Tiered storage {text}" in self.attempt("cluster status").stdout, WAIT_S)

    def wait_for_log(self, text):
        until(lambda: text in self.log_path.read_text(), WAIT_S)


class Site(ExitStack):
    def __init__(self, home):
        super().__init__()
        self.home, self.data, self.copy = home, home / "data", home / "copy"
        self.bucket = home / "bucket"
        self.bucket.mkdir()

    def start(self, *settings, name="data", args=()):
        settings = [f"wellhead.connection.b.url=file://{self.bucket}", *SETTINGS, *settings]
        node = Node(self.home / name, [*args, *(w for s in settings for w in ("-c", s))])
        self.callback(node.kill)
        return node

    def with_backup(self, configs=""):
        """A node that was copied when its topic `t` had the numbers below 10."""
        node = self.start()
        node.run(f"topic create t {configs}")
        node.write("t", range(10))
        self.back_up(node)
        return node

    def back_up(self, node):
        node.stop()
        shutil.copytree(self.data, self.copy)
        node.start()

    def roll_back(self):
        """Keeps the directory itself, like a volume's snapshot."""
        for entry in self.data.iterdir():
            shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
        shutil.copytree(self.copy, self.data, dirs_exist_ok=True)

    def disguise_as_release_0_4(self):
        shutil.rmtree(next(self.bucket.glob("*/fence")))
        (self.data / "tier.origin").unlink()
        owner = self.data / "broker.process"
        written = owner.stat()
        owner.write_text(json.dumps(json.loads(owner.read_text()) | {"stores_settings": False}))
        os.utime(owner, ns=(written.st_atime_ns, written.st_mtime_ns))

        # File systems take birth times from a coarse clock, which must pass the last upload.
        now_ns, probe = time.time_ns(), self.home / "probe"
        until(lambda: probe.touch() or probe.stat().st_mtime_ns > now_ns + 20_000_000, WAIT_S)

    def objects(self):
        return {path: path.read_bytes() for path in self.bucket.rglob("*") if path.is_file()}

    def restored(self):
        node = self.start(name="restored")
        node.run("cluster restore --execute")
        return node


@pytest.fixture
def site(tmp_path):
    with Site(tmp_path) as site:
        yield site


def edit_origin(data, **fields):
    path = data / "tier.origin"
    path.write_text(json.dumps(json.loads(path.read_text()) | fields))


@pytest.mark.parametrize("has_tokens", [True, False])
def test_an_older_copy_continues_its_logs_and_changes_no_object(site, has_tokens):
    node = site.with_backup()
    node.write("t", range(10, 20))
    node.write("newer", range(5))
    node.stop()
    site.roll_back()
    if not has_tokens:
        shutil.rmtree(next(site.bucket.glob("*/fence")))
    before = site.objects()

    node = site.start(DELETES_ALL)
    # This producer gets the id and the sequence numbers of the one that wrote 10 to 19.
    node.write("t", range(20, 30))
    assert node.read("t") == [*range(30)]
    node.wait_for_status("is read-only")
    assert "replaces the bucket's metadata" in node.attempt("topic restore newer").stderr
    node.stop()
    assert site.objects() == before
    assert site.restored().read("newer") == [*range(5)]


@pytest.mark.parametrize("name", ["data", "copy"])
def test_a_claimed_copy_has_the_archived_records_and_offsets_and_uploads(site, name):
    node = site.start()
    node.write("t", range(10))
    node.run("consume t -G readers -c 5")
    site.back_up(node)
    node.write("t", range(10, 20))
    node.run("consume t -G readers -c 10")
    node.stop()
    site.roll_back()
    node = site.start(name=name)
    node.wait_for_status("is read-only")
    node.run("cluster claim --execute")
    node.write("t", range(20, 30))
    assert node.read("t") == [*range(30)]
    assert node.run("consume t -G readers -c 1") == "15\n"
    node.stop()
    assert site.restored().read("t") == [*range(30)]


@pytest.mark.parametrize("kind", ["current", "0.4", "0.4 without file times"])
def test_a_copy_that_starts_before_the_original_is_read_only(site, kind):
    (volume := site.home / "volume").mkdir()
    site.with_backup().stop()
    if kind != "current":
        if subprocess.getoutput(f"stat -c %W {site.data}") == "0":
            skip("the file system has no birth times")
        site.disguise_as_release_0_4()
    site.data.rename(site.home / "original")
    if kind == "0.4":
        # This directory is older than the manifests, so only its files tell.
        volume.rename(site.data)
    copy = shutil.copy if kind == "0.4 without file times" else shutil.copy2
    shutil.copytree(site.home / "original", site.data, copy_function=copy, dirs_exist_ok=True)
    before = site.objects()
    clone = site.start(DELETES_ALL)
    clone.wait_for_status("is read-only")
    clone.stop()
    assert site.objects() == before

    shutil.rmtree(site.data)
    (site.home / "original").rename(site.data)
    node = site.start()
    node.write("t", [10])
    node.wait_for_upload("t")


def test_the_original_reports_a_snapshot_that_took_the_bucket_and_uploads_again(site):
    node = site.start()
    node.write("t", range(10))
    node.stop()
    shutil.copytree(site.data, site.copy)
    snapshot = site.start(DELETES_ALL)
    until(lambda: not [*site.bucket.glob("*/*/0/data/*")], WAIT_S)
    snapshot.stop()

    site.roll_back()
    node = site.start()
    node.wait_for_log("has written to the bucket, and may have deleted records there")
    node.wait_for_status("is read-only")
    node.run("cluster claim --execute")
    until(lambda: [*site.bucket.glob("*/*/0/data/*")], WAIT_S)
    assert node.read("t") == [*range(10)]
    node.stop()
    assert site.restored().read("t") == [*range(10)]


def test_each_command_says_that_a_moved_directory_has_no_backup(site):
    node = site.start()
    node.write("t", [0])
    node.stop()
    site.data.rename(site.copy)
    command = [WELLHEAD, "-b", f"embedded://{site.copy}", "produce", "t"]
    for _ in range(2):
        done = subprocess.run(command, input="1\n", capture_output=True, text=True, timeout=WAIT_S)
        assert done.returncode == 0 and "nothing is uploaded" in done.stderr, done.stderr


@pytest.mark.parametrize("is_snapshot", [False, True])
def test_a_clone_at_the_same_path_leaves_the_running_original_alone(site, is_snapshot, monkeypatch):
    if subprocess.run("unshare -rm true", shell=True).returncode:
        skip("there are no mount namespaces")
    node = site.with_backup("-c local.retention.ms=0")
    until(lambda: not (site.data / f"t-0/{0:020}.log").exists(), WAIT_S)
    node.wait_for_status("works")
    shutil.rmtree(site.copy)
    subprocess.run(["cp", "-a", site.data, site.copy], check=True)
    if is_snapshot:
        edit_origin(site.copy, created=None, inode=None, host="elsewhere")
    container = site.home / "container"
    inside = f'mount --bind {site.copy} {site.data} && exec {WELLHEAD} "$@"'
    container.write_text(f"#!/bin/sh\nexec unshare -rm sh -c '{inside}' sh \"$@\"\n")
    container.chmod(0o700)
    monkeypatch.setattr(conftest, "WELLHEAD", str(container))

    clone = site.start(DELETES_ALL)
    if is_snapshot:
        clone.wait_for_log("unless that process still runs")
    node.wait_for_status("works")
    clone.wait_for_status("is read-only")
    node.write("t", [10])
    node.wait_for_upload("t")
    assert node.read("t") == [*range(11)]

    clone.run("cluster claim --execute")
    node.wait_for_status("is read-only")


def test_a_node_that_crashed_elsewhere_uploads_after_an_unanswered_challenge(site):
    site.with_backup().kill()
    edit_origin(site.data, host="elsewhere")
    node = site.start()
    node.wait_for_log("unless that process still runs")
    node.write("t", [10])
    node.stop()
    node.start()
    node.wait_for_status("cannot use its bucket")
    # It was made in 1970.
    next(site.bucket.glob("*/fence/*.challenge")).write_text("wellhead-tier 1 629e1ae0\n0")
    node.wait_for_upload("t")


def test_a_run_with_another_bucket_does_not_make_the_node_a_copy(site):
    site.with_backup().stop()
    (other := site.home / "other").mkdir()
    site.start(f"wellhead.connection.b.url=file://{other}").stop()
    assert [*other.glob("*/fence/*")]
    node = site.start()
    node.write("t", [10])
    node.wait_for_upload("t")


def test_an_older_folder_of_one_partition_gets_its_committed_records(site):
    node = site.with_backup()
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": "a"})
    producer.init_transactions()
    for value, end in [("99", producer.abort_transaction), ("10", producer.commit_transaction)]:
        producer.begin_transaction()
        producer.produce("t", value)
        producer.flush()
        end()
    node.stop()
    shutil.rmtree(site.data / "t-0")
    shutil.copytree(site.copy / "t-0", site.data / "t-0")
    node.start()
    node.write("t", [11])
    node.wait_for_upload("t")
    assert node.read("t") == [*range(12)]


def test_a_copy_keeps_the_records_that_the_bucket_has_deleted_until_its_claim(site):
    node = site.with_backup()
    node.write("t", range(10, 20))
    node.wait_for_upload("t")
    admin = AdminClient({"bootstrap.servers": node.address})
    [deletion] = admin.delete_records([TopicPartition("t", 0, 15)]).values()
    deletion.result(WAIT_S)
    node.stop()
    site.roll_back()
    node.start()
    assert node.read("t") == [*range(10)]
    node.run("cluster claim --execute")
    assert node.read("t") == [*range(15, 20)]


def test_a_key_whose_tombstone_has_left_the_archive_does_not_return(site):
    node = site.start("wellhead.tier.chunk.bytes=1000")
    eager = "-c segment.ms=1 -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0"
    node.run(f"topic create t -c cleanup.policy=compact {eager}")
    node.run("produce t -K :", "kept:1\nerased:2\n")
    site.back_up(node)
    producer = Producer({"bootstrap.servers": node.address})
    producer.produce("t", None, "erased")

    def is_erased():
        producer.produce("t", "3", "other")
        producer.flush()
        return subprocess.run(["grep", "-rqs", "erased", site.bucket]).returncode == 1

    until(is_erased, WAIT_S)
    node.stop()
    site.roll_back()
    node.start()
    assert set(node.read("t")) == {1, 3}


def test_a_replaced_disk_waits_for_the_bucket_and_continues_its_archive(site, monkeypatch):
    small = "wellhead.tier.chunk.bytes=100"
    first = site.start(small)
    monkeypatch.setenv("WELLHEAD_TOKEN", first.run(f"cluster token --data {first.data}").strip())
    second = site.start(small, name="second", args=["--join", first.address])
    until(lambda: first.attempt("topic create u --replication-factor 2").returncode == 0, WAIT_S)
    first.run("topic create t -p 2 --replication-factor 1 -c unclean.leader.election.enable=true")
    for n in range(12):
        first.write(f"t -p {n % 2}", [n])
    first.wait_for_upload("t")
    second.kill()
    shutil.rmtree(second.data)
    site.bucket.rename(site.home / "away")
    second.start()
    second.wait_for_log("is unavailable until it has its records from the bucket")
    (site.home / "away").rename(site.bucket)

    for n in (12, 13):
        first.write(f"t -p {n % 2}", [n])
    first.wait_for_upload("t")
    second.stop()
    second.start()
    assert sorted(first.read("t")) == [*range(14)]
    assert "are missing" not in second.log_path.read_text()


def test_a_copy_of_a_cluster_is_read_only_but_a_copied_member_uploads(site, monkeypatch):
    def replace_with_copy(node):
        node.stop()
        shutil.copytree(node.data, site.copy)
        shutil.rmtree(node.data)
        site.copy.rename(node.data)

    first = site.start()
    monkeypatch.setenv("WELLHEAD_TOKEN", first.run(f"cluster token --data {first.data}").strip())
    second = site.start(name="second", args=["--join", first.address])
    until(lambda: first.attempt("topic create u --replication-factor 2").returncode == 0, WAIT_S)
    first.run("topic create t -p 2")
    for is_copied in (False, True):
        if is_copied:
            replace_with_copy(second)
            second.start()
        for partition in (0, 1):
            first.write(f"t -p {partition}", [1])
        first.wait_for_upload("t")

    for node in (second, first):
        replace_with_copy(node)
    before = site.objects()
    for node in (first, second):
        node.args += ["-c", DELETES_ALL]
        node.start()
    first.wait_for_status("is read-only")
    assert first.read("t") == [1] * 4
    assert site.objects() == before


@pytest.mark.parametrize(("root", "allowed"), [(0o775, 0o700), (0o2775, 0o770)])
def test_a_backup_folder_is_private(site, root, allowed):
    site.bucket.chmod(root)
    node = site.with_backup()
    node.stop()
    # Release 0.4 left it to the umask.
    (folder := next(site.bucket.iterdir())).chmod(0o755)
    node.start()
    node.stop()
    assert folder.stat().st_mode & 0o777 == allowed
    assert [path for path in folder.rglob("*") if path.stat().st_mode & 0o777 & ~allowed] == []
    assert site.bucket.stat().st_mode & 0o7777 == root
