"""What `cluster restore`, `topic restore` and `cluster verify` bring back, with a folder."""

import json
import shutil
import time
import urllib.request

import pytest
import wellhead
from confluent_kafka import Producer
from conftest import until
from jvm import free_port
from sink_targets import eventually
from test_tiered_copies import WAIT_S, Node, Site

DEFAULT_INTERVAL = "wellhead.tier.interval.ms=600000"
UNTIERED = "-c remote.storage.enable=false -c remote.log.delete.on.disable=true"
TOTALS = """CREATE STREAM orders (item text, n int) WITH (partitions = 2);
            CREATE MATERIALIZED VIEW totals AS
              SELECT item, sum(n) AS n FROM orders GROUP BY item;"""


@pytest.fixture
def site(tmp_path):
    with Site(tmp_path) as site:
        yield site


def total(node):
    rows = node.attempt("--json shell", "SELECT sum(n) AS n FROM totals;").stdout
    return json.loads(rows or "{}").get("n")


def order(node, count):
    node.run("produce orders", "".join(f'{{"item":"i{n % 5}","n":1}}\n' for n in range(count)))


def passed_ms():
    """A time that lies over a second from the last write, and from the next."""
    time.sleep(1.2)
    now_ms = int(time.time() * 1000)
    time.sleep(1.2)
    return now_ms


def objects_with(site, folder, content):
    """Objects also hold timestamps and random ids, so `content` must be more than a few digits."""
    objects = site.objects().items()
    return [path for path, data in objects if path.parent.name == folder and content in data]


def read_json(path):
    """The body of a manifest or a restore point, which follows a header line."""
    return json.loads(path.read_text().partition("\n")[2])


def newest(paths):
    """A file with `#` in its name is an upload that has not finished."""
    return max(path for path in paths if "#" not in path.name)


def newest_point(site):
    return read_json(newest(site.bucket.glob("*/points/*")))


def newest_manifest(site, topic):
    (entry,) = [entry for entry in newest_point(site)["topics"].values() if entry["name"] == topic]
    return newest(site.bucket.glob(f"*/{entry['archive']}/0/manifests/*"))


def has_point_after(node, earlier_ms):
    """The status first shows the bucket's point, while the node is about to take its own."""
    asked_ms = time.time() * 1000
    age_ms = json.loads(node.run("--json cluster status"))["tiered_storage"]["restore_point_age_ms"]
    return age_ms is not None and int(asked_ms) - age_ms > earlier_ms


def transaction(node, name, topics, value):
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": name})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    for topic in topics:
        producer.produce(topic, str(value))
    producer.flush()
    return producer


def test_state_survives_the_expiry_of_its_input_between_two_intervals(site):
    node = site.start(DEFAULT_INTERVAL, "wellhead.tier.chunk.bytes=200")
    node.run("shell", TOTALS)
    order(node, 100)
    eventually(lambda: total(node), 100)
    until(lambda: "restore point is" in node.run("cluster status"), WAIT_S)
    node.run("topic alter orders -c retention.ms=1 -c wellhead.tier.interval.ms=1")
    eventually(lambda: node.run("consume orders -e"), "")
    node.kill()

    node = site.start(name="restored")
    plan = node.run("cluster restore --resume -c retention.ms=-1 --execute")
    assert "from the restore point" in plan and "rebuilt" not in plan
    order(node, 1)
    eventually(lambda: total(node), 101)


def test_a_shutdown_takes_its_point_beside_an_open_transaction(site):
    node = site.start(DEFAULT_INTERVAL)
    node.run("topic create a b")
    transaction(node, "first", "ab", 1).commit_transaction()
    unfinished = transaction(node, "second", "ab", 2)
    node.stop()
    del unfinished

    node = site.restored()
    assert [node.read("a"), node.read("b")] == [[1], [1]]


def test_a_transaction_that_only_one_archive_has_is_left_out_and_named(site):
    node = site.start(DEFAULT_INTERVAL, "wellhead.tier.chunk.bytes=1000")
    node.run("topic create a b")
    transaction(node, "first", "ab", 1).commit_transaction()
    node.stop()
    shutdown_ms = newest_point(site)["ms"]
    node.start()
    node.wait_for_status("works")
    until(lambda: has_point_after(node, shutdown_ms), WAIT_S)

    # The second transaction's record has offset 3. Only `a` gets enough records for a chunk.
    node.write("a", [2])
    transaction(node, "second", "ab", 3).commit_transaction()
    for _ in range(2):
        node.write("a", range(1000, 1200))
    until(lambda: read_json(newest_manifest(site, "a"))["end"] > 3, WAIT_S)
    node.kill()

    node = site.start(name="restored")
    assert "are left out of a." in node.run("cluster restore --execute")
    assert [node.read("a"), node.read("b")] == [[1, 2], [1]]


def test_an_earlier_time_has_the_topics_and_the_state_of_then(site):
    node = site.start()
    node.run("shell", TOTALS)
    node.run("topic create deleted")
    node.write("deleted", [1])
    order(node, 10)
    eventually(lambda: total(node), 10)
    then_ms = passed_ms()
    node.run("topic delete deleted")
    node.run("topic create later")
    order(node, 10)
    eventually(lambda: total(node), 20)
    node.stop()

    node = site.start(name="restored")
    node.run(f"cluster restore --until {then_ms} --resume --execute")
    assert node.read("deleted") == [1] and "later" not in node.run("topic list")
    order(node, 1)
    eventually(lambda: total(node), 11)


def test_deleted_topics_return_with_their_schemas_and_last_records(site):
    node = site.start(DEFAULT_INTERVAL)
    node.run("shell", TOTALS)
    for count in (1, 2, 3):
        order(node, 1)
        eventually(lambda: total(node), count)
    node.run("shell", "DROP MATERIALIZED VIEW totals; DROP STREAM orders;")
    until(lambda: not {"totals", "orders"} & set(node.run("topic list").split()), WAIT_S)

    node.run("topic restore totals --execute")
    node.run("topic restore orders --download --execute")
    assert "local.retention.ms=-2" in node.run("topic describe orders").replace(" ", "")
    node.run(f"topic alter orders {UNTIERED}")
    assert (total(node), len(node.run("consume orders -e").split())) == (3, 3)


def test_a_verification_has_the_leader_repair_and_a_restore_salvages_the_rest(site):
    node = site.start()
    node.run("topic create t")
    for value in ("first", "second", "third"):
        node.write("t", [value])
        node.wait_for_upload("t")

    def damage():
        (chunk,) = objects_with(site, "data", b"second")
        chunk.write_bytes(chunk.read_bytes().replace(b"second", b"XXXXXX"))
        return chunk.name

    name, verified = damage(), node.attempt("cluster verify")
    assert verified.returncode == 1 and f"{name} is damaged" in verified.stdout
    until(lambda: "All objects are intact" in node.attempt("cluster verify").stdout, WAIT_S)
    node.stop()

    name, node = damage(), site.start(name="restored")
    assert f"{name} is damaged" in node.attempt("cluster restore --execute").stderr
    assert f"{name} is damaged" in node.run("cluster restore --salvage --execute")
    assert node.run("consume t -e -f %o=%s,") == "0=first,2=third,"


def test_a_new_bucket_gets_everything_and_none_is_needed_afterwards(site):
    node = site.start()
    node.run("shell", TOTALS)
    order(node, 10)
    eventually(lambda: total(node), 10)
    node.stop()
    shutil.rmtree(site.bucket)
    site.bucket.mkdir()
    node.start()
    until(lambda: "restore point is" in node.run("cluster status"), WAIT_S)
    node.stop()

    node = site.start(name="restored")
    node.run("cluster restore --resume --execute")
    order(node, 1)
    eventually(lambda: total(node), 11)


def test_a_node_works_without_the_connection_once_no_topic_is_tiered(site):
    node = site.start("log.remote.storage.enable=false")
    node.run("shell", TOTALS)
    node.run("topic alter orders -c remote.storage.enable=true")
    needs = "needed by totals: totals, its state"
    until(lambda: needs in node.attempt(f"doctor --data {site.data}").stdout, WAIT_S)
    verified = node.attempt("cluster verify")
    assert verified.returncode == 1 and "lacks topics" in verified.stderr, verified
    node.run(f"topic alter orders {UNTIERED}")
    node.stop()

    node = Node(site.data, ["-c", "wellhead.tier.connection="])
    site.callback(node.kill)
    until(lambda: "Tiered storage" not in node.run("cluster status"), WAIT_S)


def test_a_topic_is_refused_where_its_schema_id_means_another_schema(site):
    def start(name, schema):
        registry = f"127.0.0.1:{free_port()}"
        node = site.start(name=name, args=["--registry", registry])
        body = json.dumps({"schema": json.dumps(schema)}).encode()
        url = f"http://{registry}/subjects/t-value/versions"
        request = urllib.request.Request(url, body, {"Content-Type": "application/json"})
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
        return node

    source = start("source", "int")
    source.run("topic create t")
    source.stop()
    target = start("target", "string")
    assert "another schema" in target.attempt("topic restore t").stderr


def test_an_idle_embedded_directory_claims_no_archive(site):
    config = {
        "wellhead.connection.b.url": site.bucket.as_uri(),
        "wellhead.tier.connection": "b",
        "log.remote.storage.enable": "true",
    }

    def run(*jobs):
        with (
            wellhead.Broker(site.data, config=config) as broker,
            wellhead.JobQueue("emails", broker.bootstrap_servers) as queue,
        ):
            queue.put_many(jobs)
        return {path for path in site.objects() if path.parent.name != "fence"}

    # Each start writes a record to the partition of the queue's group.
    changed = run("first") ^ run()
    assert len({path.parent.parent for path in changed if path.parent.name != "points"}) <= 1
    assert run("second") and objects_with(site, "data", b"second")


def test_a_verification_finds_and_replaces_lost_manifests_state_and_metadata(site):
    node = site.start(DEFAULT_INTERVAL)
    node.run("shell", TOTALS)
    order(node, 10)
    eventually(lambda: total(node), 10)
    node.stop()
    node.start()
    until(lambda: "All objects are intact" in node.attempt("cluster verify").stdout, WAIT_S)

    for folder in {path.parent for path in objects_with(site, "manifests", b'-changelog","id"')}:
        for chunk in folder.parent.glob("data/*"):
            chunk.unlink()
    newest(site.bucket.glob("*/metadata/*")).write_bytes(b"damaged")
    assert "-changelog-" in node.attempt("cluster verify").stdout
    until(lambda: "All objects are intact" in node.attempt("cluster verify").stdout, WAIT_S)
    order(node, 1)
    node.stop()

    shutil.copytree(site.bucket, site.home / "intact")
    point = newest_point(site)
    (orders,) = [topic for topic in point["topics"].values() if topic["name"] == "orders"]
    for folder in site.bucket.glob(f"*/{orders['archive']}/*/manifests"):
        newest(folder.iterdir()).unlink()
    node = site.start(name="restored")
    assert "cannot restore orders: the manifest" in node.attempt("cluster restore").stderr

    shutil.copytree(site.home / "intact", site.bucket, dirs_exist_ok=True)
    node.run("cluster restore --resume --execute")
    eventually(lambda: total(node), 11)


def test_state_is_kept_without_its_result_once_the_input_has_expired(site):
    node = site.start()
    node.run("shell", TOTALS)
    order(node, 10)
    eventually(lambda: total(node), 10)
    node.run("topic alter orders -c retention.ms=1")
    eventually(lambda: node.run("consume orders -e"), "")
    node.stop()

    node = site.start(name="restored")
    restore = "cluster restore --without totals --resume -c retention.ms=-1 --execute"
    assert "totals keeps its state" in node.run(restore)
    order(node, 1)
    eventually(lambda: total(node), 11)


def test_a_dropped_table_returns_with_its_declared_columns_and_key(site):
    node = site.start(DEFAULT_INTERVAL)
    with wellhead.connect(node.address) as db:
        db.execute("""CREATE TABLE t (k int PRIMARY KEY, d date, price numeric(8, 2));
                      INSERT INTO t VALUES (1, '2026-01-01', 1.50), (2, '2026-01-02', 2.50);
                      UPDATE t SET price = 9.90 WHERE k = 1; DELETE FROM t WHERE k = 2""")
        before = db.execute("SELECT * FROM t").fetchall()
        db.execute("DROP TABLE t")
        node.run("topic restore t --execute")
        assert db.execute("SELECT * FROM t").fetchall() == before


def test_a_restored_cluster_tiers_its_new_topics_and_names_its_source(site):
    node = site.start()
    node.run("topic create t")
    source = json.loads(node.run("--json cluster status"))["cluster"]
    node.stop()

    properties = [f"wellhead.connection.b.url=file://{site.bucket}", "wellhead.tier.connection=b"]
    node = Node(site.home / "restored", [f"-c{setting}" for setting in properties])
    site.callback(node.kill)
    node.run("cluster restore --execute")
    node.run("topic create later")
    node.write("later", [1])
    node.stop()

    node = site.start(name="third")
    listed = json.loads(node.attempt("--json cluster restore").stdout)["candidates"]
    (copy,) = [cluster["cluster"] for cluster in listed if cluster["restored_from"] == source]
    node.run(f"cluster restore --cluster {copy} --execute")
    assert node.read("later") == [1]


def test_a_cluster_with_the_usual_token_is_restored_twice_and_a_drill_changes_nothing(site):
    def found(name):
        """The first node of a cluster takes its id from the token."""
        (site.home / name).mkdir()
        identity = "version=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nnode.id=1\n"
        (site.home / name / "meta.properties").write_text(identity)
        return site.start(name=name)

    first = found("first")
    first.write("t", range(3))
    first.stop()
    [original] = site.bucket.iterdir()
    before = site.objects()

    second = found("second")
    second.run("cluster restore --execute")
    second.write("t", range(3, 6))
    second.wait_for_upload("t")
    second.wait_for_status("works")

    drill = found("drill")
    drill.run("cluster restore --execute")
    drill.write("t", [99])
    drill.stop()
    second.write("t", [6])
    second.stop()
    assert {p: c for p, c in site.objects().items() if original in p.parents} == before

    third = found("third")
    assert "2 clusters that match" in third.attempt("cluster restore").stderr
    third.run(f"cluster restore --execute --cluster {original.name}")
    assert third.read("t") == list(range(7))
