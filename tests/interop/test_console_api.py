"""The console's server without a browser: searches, guards, sessions and the SQL sandbox."""

import json
import random
import ssl
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, Producer
from conftest import until
from console import Api, Node, Refused, commit, produce, standalone

WRITES = """topic/create topic/config topic/partitions topic/delete record/produce group/reset
    queue/redrive sql/execute query/pause query/resume topic/empty record/resend
    group/delete""".split()
DECLARE = "CREATE TEMPORARY STREAM numbers (n int);"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = Node(tmp_path_factory.mktemp("console") / "data")
    yield node
    node.stop()


@pytest.fixture(scope="module")
def api(node):
    """With the topic `numbers`: skewed partitions, one of them empty, and unordered timestamps."""
    api, rng = Api(node.url), random.Random(1)
    api("topic/create", name="numbers", partitions=7, configs=[["retention.ms", "-1"]])
    records = [
        {
            "key": f"k{n % 50}",
            "value": json.dumps({"n": n, "user": {"name": f"u{n}"}}),
            "headers": {"trace.id": f"t{n}"},
            "partition": rng.choice([0] * 9 + [1, 2, 3, 4, 5]),
            "timestamp": 1000 + n + rng.randrange(300),
        }
        for n in range(2000)
    ]
    produce(node, "numbers", records)
    return api


def with_lag(api, route, **arguments):
    """The first complete response. A request reads time lags for 2 s, which includes connecting."""
    partial = "The time lag of some partitions could not be read in time"

    def complete():
        response = api(route, **arguments)
        return partial not in response.get("warnings", []) and response

    return until(complete)


def numbers(records):
    return sorted(json.loads(record["value"]["text"])["n"] for record in records)


@pytest.mark.parametrize("start", ["earliest", "latest"])
@pytest.mark.parametrize("step", [1, 7, 999])
def test_pages_have_each_match_once_and_in_offset_order(api, start, step):
    records = api.search("numbers", start, filter=f"n % {step} = 0")
    assert numbers(records) == list(range(0, 2000, step))
    for partition in range(7):
        offsets = [r["offset"] for r in records if r["partition"] == partition]
        assert offsets == sorted(offsets, reverse=start == "latest")


def test_filters_and_starting_points(api):
    for condition in [
        "user.name = 'u7'",
        "user.name LIKE '%u7'",
        "_key = 'k7' AND n < 50",
        "_headers['trace.id'] = 't7'",
        "_value LIKE '%\"u7\"%'",
    ]:
        assert numbers(api.search("numbers", filter=condition)) == [7], condition
    assert numbers(api.search("numbers", key="k7")) == list(range(7, 2000, 50))
    assert len(api.search("numbers", filter="_offset = 3 AND _partition < 2")) == 2
    assert api.search("numbers", {"offset": 90}, partition=1)[0]["offset"] == 90
    assert api.search("numbers", {"time": 3000})[0]["timestamp"] >= 3000
    assert api.search("numbers", {"time": 9000}) == api.search("numbers", {"offset": 2**62}) == []
    typo = api("records", topic="numbers", filter="m = 1", **{"from": "latest"})
    assert "field m" in typo["warnings"][0]


def test_filters_have_the_types_of_sql_and_of_the_registry(node, api):
    def warnings(topic, condition):
        return str(api("records", topic=topic, filter=condition, **{"from": "latest"})["warnings"])

    rows = [{"n": n, "id": 2**62 + n, "ok": n == 1, "tags": [f"t{n}"]} for n in range(3)]
    produce(node, "ids", [{"value": json.dumps(row)} for row in rows])
    for condition in [
        f"id = {2**62 + 1}",
        "ok",
        "(n::bigint + 2) / 2 = 1 AND to_timestamp_millis(n) > '1970-01-01'",
        "array_contains(tags, 't1')",
        "ok AND _timestamp < now() + INTERVAL '1 month'",
    ]:
        assert numbers(api.search("ids", filter=condition)) == [1], condition
    assert "division by zero" in warnings("ids", "1 / n > 0")
    assert "field user.nmae" in warnings("numbers", "user.nmae = 'u7'")

    def record(name, **types):
        fields = [{"name": field, "type": of} for field, of in types.items()]
        return {"type": "record", "name": name, "fields": fields}

    sent = record("Sent", at={"type": "long", "logicalType": "timestamp-millis"})
    avro = record("Dated", n="long", day={"type": "int", "logicalType": "date"}, sent=sent)
    frame = node.register("dated", json.dumps(avro)).to_bytes(5, "big")
    values = [frame + bytes([2 * n] * 3) for n in range(3)] + ['{"n": 3}']
    produce(node, "dated", [{"value": value} for value in values])
    for condition in ["day + 1 = DATE '1970-01-04'", "sent.at > '1970-01-01 00:00:00.001'"]:
        assert numbers(api.search("dated", filter=condition)) == [2], condition


def test_bad_input_gets_an_error(api):
    for condition in ["n >", "nothing(n)", "(" * 9000, "1 + " * 9000 + "1", "_offset"]:
        with pytest.raises(Refused, match="^400"):
            api.search("numbers", filter=condition)
    for route, args in [
        ("topic", {"name": "absent"}),
        ("group", {"name": "absent"}),
        ("schema", {"name": "absent"}),
        ("record", {"topic": "numbers", "partition": 0, "offset": 10**9}),
        ("record", {"topic": "numbers", "partition": 99, "offset": 0}),
        ("record/produce", {"topic": "absent", "value": "x"}),
    ]:
        with pytest.raises(Refused, match="^404"):
            api(route, **args)
    for route in WRITES:
        with pytest.raises(Refused, match="^400 invalid request"):
            api(route)
    assert "absent" not in [topic["name"] for topic in api("topics")["topics"]]


def test_transaction_markers_are_neither_records_nor_lag(node, api):
    """redpanda-data/console#241 (short pages) and redpanda-data/redpanda#25918 (a lag of 1)."""
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": "markers"})
    producer.init_transactions(60)
    for count, end in [
        (300, producer.abort_transaction),
        (120, producer.commit_transaction),
        (600, producer.abort_transaction),
    ]:
        producer.begin_transaction()
        for n in range(count):
            producer.produce("markers", json.dumps({"n": n}))
        producer.flush(60)
        end(60)
    until(lambda: api("topic", name="markers")["partitions"][0]["offsets"]["end"] == 1023)
    assert numbers(api.search("markers", "latest")) == list(range(120))
    assert len(api.search("markers", uncommitted=True)) == 1020
    commit(node, "finished", "markers", [1022])
    commit(node, "behind", "markers", [23])
    lags = {g["name"]: (g["lag"], g["lag_ms"] > 0) for g in with_lag(api, "groups")["groups"]}
    assert (lags["finished"], lags["behind"]) == ((0, False), (1000, True))


def test_decoding(node, api):
    avro = {"type": "record", "name": "R", "fields": [{"name": "n", "type": "long"}]}
    frame = lambda schema_id: schema_id.to_bytes(5, "big")
    values = [
        frame(node.register("a", json.dumps(avro))) + b"\x02",
        frame(node.register("p", 'syntax = "proto3"; message M { int32 n = 1; }', "PROTOBUF"))
        + b"\x00\x08\x02",
        frame(node.register("j", "{}", "JSON")) + b'{"n":3}',
        frame(999) + b"\x01",
        b"\xff\x00",
        "caf\u00e9",
        None,
        "x" * 900_000,
    ]
    produce(node, "formats", [{"value": value} for value in values])
    assert numbers(api.search("formats", filter="n > 0")) == [1, 2, 3]
    page = api("records", topic="formats", **{"from": {"offset": 3}})
    texts = [record["value"] and record["value"]["text"] for record in page["records"]]
    assert texts == ["00000003e701", "ff00", "caf\u00e9", None, "x" * 400]
    assert "no schema 999" in page["warnings"][0]
    assert api("record", topic="formats", partition=0, offset=7)["value"]["text"] == values[7]


def test_a_reset_applies_only_to_the_previewed_state(node, api):
    commit(node, "moving", "numbers", [5])
    preview = api("group/reset-preview", name="moving", topic="numbers", to="latest")
    commit(node, "moving", "numbers", [6])
    with pytest.raises(Refused, match="preview again"):
        api("group/reset", name="moving", **preview)


def test_scans_are_limited_and_end_with_their_connection(api):
    live = {"topic": "numbers", "from": "latest", "live": True}
    query = {"sql": f"{DECLARE} SELECT count(*) FROM numbers EMIT CHANGES"}
    for is_first_round in (True, False):
        scans = [api.open(*scan) for scan in [("records", live), ("sql/run", query)] * 4]
        assert all("error" not in json.loads(scan.readline()) for scan in scans)
        if is_first_round:
            with pytest.raises(Refused, match="^429"):
                api.search("numbers")
            assert api("cluster")["offline"] == 0
        for scan in scans:
            scan.close()


def start_polled(api, route, args):
    """The arguments of the next poll."""
    with api.open(route, args, Prefer="respond-async") as response:
        assert response.status == 202
        return {"id": response.headers["X-Wellhead-Scan"], "offset": len(response.read())}


def poll(api, scan):
    with api.open("scan/poll", scan) as response:
        scan["offset"] += len(response.read())
        return response.status


def test_abandoned_scans_give_up_their_slots(node, api):
    live = {"topic": "numbers", "partition": 6, "from": "latest", "live": True}
    with standalone(node.address) as url:
        own, other = Api(url), Api(f"{url}#token=other")
        scan = start_polled(own, "records", live)
        other("scan/cancel", **scan)
        assert poll(other, dict(scan)) == poll(own, scan | {"offset": 2**40}) == 410
        assert poll(own, scan) == 202
        own("scan/cancel", **scan)
        assert poll(own, scan) == 410
        # These take the slots of live searches, and then those of all other scans.
        abandoned = [start_polled(own, "records", live) for _ in range(40)]
        assert numbers(own.search("numbers", filter="n = 7")) == [7]
        assert any(poll(own, scan) == 410 for scan in reversed(abandoned))


def test_unknown_lag_is_not_zero(node, api):
    def lag(group):
        (listed,) = (g for g in api("groups")["groups"] if g["name"] == group)
        graph = api("queries/progress", groups=[group], topics=["orders", "refunds"])["groups"]
        assert listed["lag"] == api("group", name=group)["lag"] == graph[group]["lag"]
        return listed["lag"], listed["known_lag"], listed["problems"]

    api("topic/create", name="orders", partitions=3)
    produce(node, "orders", [{"partition": 0}, {"partition": 1}] * 10)
    produce(node, "refunds", [{}])
    for group, offsets, expected in [
        ("crashed", [10], (None, 0, ["no_offset"])),
        ("ahead", [7, 11], (None, 3, ["beyond_end"])),
        ("billing", [10, 10], (0, 0, [])),
    ]:
        commit(node, group, "orders", offsets)
        assert lag(group) == expected
    config = {"group.id": "billing", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with Consumer({"bootstrap.servers": node.address, **config}) as stuck:
        stuck.subscribe(["orders", "refunds"])
        assert stuck.poll(60).topic() == "refunds"
        assert lag("billing") == (None, 0, ["no_offset"])
        with pytest.raises(Refused, match="has active members"):
            api("group/delete", name="billing")
    api("topic/empty", name="orders")
    assert lag("ahead") == (None, 0, ["beyond_end", "before_start"])


def test_other_sites_are_refused(node, api):
    def status(**headers):
        with api.open("topics", {}, **headers) as response:
            return response.status

    assert status(Origin=node.url.rstrip("/")) == status(Host="localhost:1") == 200
    assert status(Host="other.example") == status(Host="localhost.other.example") == 403
    assert status(Origin="http://127.0.0.1:1") == status(Origin="null") == 403
    portless = {"Host": "localhost", "Origin": "http://localhost:8"}
    assert status(**portless) == 200
    assert status(**portless, **{"Sec-Fetch-Site": "same-site"}) == 403
    assert status(Host="localhost", Origin="http://other.example:8") == 403
    assert status(Host="other.example", **{"X-ProxyContextPath": "/proxy/1"}) == 403
    assert status(**{"Content-Type": "text/plain; application/json"}) == 403
    with urlopen(node.url) as response:
        policy = response.headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy and "unsafe" not in policy


def test_a_console_is_read_only_by_default_and_needs_a_token_behind_a_proxy(node, api):
    with standalone(node.address, "--host", "console.example") as url:
        with pytest.raises(Refused, match="^401"):
            Api(url[:-1])("topics")
        reader = Api(url)
        with reader.open("topics", {}, Host="console.example") as response:
            assert response.status == 200
        jupyter = {"Host": "hub.example", "X-ProxyContextPath": "/proxy/1"}
        for client, status in [(reader, 200), (Api(url[:-1]), 401)]:
            with client.open("topics", {}, **jupyter) as response:
                assert response.status == status
        for route in WRITES:
            with pytest.raises(Refused, match="^403 this console is read-only"):
                reader(route)
        for change in [
            "INSERT INTO numbers VALUES (1)",
            "DROP STREAM numbers DELETE TOPIC",
            "CREATE OR REPLACE STREAM copy AS SELECT * FROM numbers",
            "PAUSE other",
        ]:
            with pytest.raises(Refused, match="read-only"):
                reader("sql/run", sql=DECLARE + change)


def test_sql_opens_no_files_or_urls(node, api, tmp_path):
    file = tmp_path / "private.csv"
    file.write_text("n\n1\n")
    options = f"WITH (format = 'avro', SCHEMA_FILE = '{file}')"
    for route, sql in [
        ("run", f"SELECT * FROM '{file}'"),
        ("run", f"DESCRIBE '{file}'"),
        ("run", f"EXPLAIN SELECT (SELECT max(n) FROM read_csv('{file}'))"),
        ("download", f"COPY (SELECT 2) TO '{file}'"),
        ("run", f"CREATE TEMPORARY STREAM s {options}"),
        ("run", f"EXPLAIN CREATE STREAM s {options}"),
        ("run", f"EXPLAIN SCRIPT SHOW SINKS; CREATE STREAM s {options}"),
        ("execute", f"CREATE OR REPLACE STREAM s {options}"),
        ("run", f"CREATE TEMPORARY STREAM s WITH (format = 'avro', registry = '{node.registry}')"),
    ]:
        with pytest.raises(Refused, match="opens no files"):
            api(f"sql/{route}", sql=sql)
    assert file.read_text() == "n\n1\n"


def test_a_declared_table_reports_its_retention_and_leaves_it(api):
    api("topic/create", name="accounts", partitions=1, configs=[])
    for query in ("", "SELECT * FROM accounts"):
        sql = f"CREATE TEMPORARY TABLE accounts (k text PRIMARY KEY, n int); {query}"
        result = api("sql/run", sql=sql)
        assert "accounts has retention.ms=604800000, which deletes" in result["warnings"][0]


def test_the_grid_is_bounded_and_downloads_are_complete(api):
    def download(sql):
        return api("sql/download", sql=sql)["file"].decode().splitlines()

    sql = f"{DECLARE} WITH few AS (FROM numbers LIMIT 6) SELECT a.n FROM numbers a, few"
    grid = api("sql/run", sql=sql)
    assert (len(grid["rows"]), grid["truncated"], len(download(sql))) == (10_000, True, 12_001)
    assert download(f"{DECLARE} SELECT count(*) AS n FROM numbers EMIT CHANGES") == ["n", "2000"]
    assert download("SELECT '=1+1' AS a, ARRAY[1, 2] AS b") == ["a,b", '\'=1+1,"[1,2]"']
    for emit in ("", "EMIT CHANGES"):
        unreadable = f'CREATE TEMPORARY STREAM numbers ("user" int); SELECT * FROM numbers {emit}'
        assert "2000" in api("sql/download", sql=unreadable)["warnings"][0].replace(",", "")
    windows = "TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(_timestamp), INTERVAL '1' DAY))"
    assert api("sql/run", sql=f"{DECLARE} SELECT count(*) FROM {windows}")["rows"] == [["2000"]]


def test_each_session_has_its_own_acls_over_tls(tmp_path, request):
    node = Node(tmp_path / "wellhead-data", "--sasl", "--tls")
    request.addfinalizer(node.stop)
    node.run("user", "add", "root", "--admin", stdin="root-password")
    node.run("user", "add", "ann", stdin="ann-password")
    node.run("acl", "grant", "ann", "read", "orders")
    (tmp_path / "orders.csv").write_text("n\n7\n")
    node.run("load", "orders.csv", "--format", "avro", "--registry", node.registry)
    ca = str(node.data / "tls-authority.pem")
    tls = ssl.create_default_context(cafile=ca)
    root, ann = (Api(node.url, tls).sign_in(user, f"{user}-password") for user in ("root", "ann"))

    sql = "CREATE TEMPORARY STREAM orders WITH (format = 'registry'); SELECT n FROM orders"
    assert numbers(root.search("orders")) == [7] and root("sql/run", sql=sql)["rows"] == [["7"]]
    # Ann may not read schemas, although another session has cached this one.
    assert ann.search("orders")[0]["value"]["format"] == "hex"
    for route in ("schemas", "sql/run"):
        with pytest.raises(Refused, match="access denied"):
            ann(route, sql=sql)
    for route in ("acls", "users", "topic/delete", "record/produce"):
        with pytest.raises(Refused, match="^403"):
            ann(route, name="orders", topic="orders")

    # Describe is enough for the lag in records, but not for its age.
    node.run("produce", "listed", stdin="record")
    node.run("acl", "grant", "ann", "describe", "listed", "group:audit")
    root("group/reset", name="audit", topic="listed", changes=[{"partition": 0, "to": 0}])
    group = with_lag(ann, "group", name="audit")
    assert (group["lag"], group["lag_ms"]) == (1, None)
    assert group["warnings"] == ["Time lag needs the Read permission on the topic"]

    record = {"partition": 0, "offset": 0}
    for route, args in [
        ("topic/empty", {"name": "orders"}),
        ("group/delete", {"name": "audit"}),
        ("record/resend", {"topic": "orders", **record}),
        ("record/resend", {"topic": "listed", **record}),
        ("records/download", {"topic": "listed", "from": "latest"}),
    ]:
        with pytest.raises(Refused, match="^403"):
            ann(route, **args)
    assert root("cluster/failures")["unknown"] == []
    assert "may not describe the cluster" in ann("cluster/failures")["unknown"][0]
    node.run("acl", "grant", "ann", "describe", "cluster")
    assert "topics that you cannot describe" in ann("cluster/failures")["unknown"][0]

    client = ["-X", "security.protocol=SASL_SSL", "-X", f"ssl.ca.location={ca}"]
    with standalone(node.address, *client) as url:
        assert Api(url).sign_in("root", "root-password")("acls")["acls"]
    client += [
        "-Xsasl.mechanism=SCRAM-SHA-512",
        "-Xsasl.username=ann",
        "-Xsasl.password=ann-password",
    ]
    with standalone(node.address, *client) as url:
        assert Api(url)("session")["user"] == "ann"
        assert not Api(url.partition("#")[0])("session")["authenticated"]

    with root.open("records", {"topic": "orders", "from": "latest", "live": True}) as live:
        root("session/sign-out")
        assert json.loads(live.read().splitlines()[-1])["status"] == 401
    node.run("user", "delete", "ann")
    until(lambda: ann.open("topics", {}).status == 401)
    assert not ann("session")["authenticated"]


def test_a_node_with_only_tls_needs_the_token(tmp_path, request):
    node = Node(tmp_path / "data", "--tls")
    request.addfinalizer(node.stop)
    tls = ssl.create_default_context(cafile=node.data / "tls-authority.pem")
    assert Api(node.url, tls)("cluster")["has_controller"]
    assert Api(node.url, tls)("schemas")["subjects"] == []
    with pytest.raises(Refused, match="^401"):
        Api(node.url.partition("#")[0], tls)("cluster")


def test_apache_kafka(kafka):
    with standalone(kafka.address, "--write") as url:
        api = Api(url)
        api("topic/create", name="browsed", partitions=1, configs=[["retention.ms", "-1"]])
        api("record/produce", topic="browsed", value='{"n": 4}')
        commit(kafka, "browser", "browsed", [0])
        assert numbers(api.search("browsed", filter="n = 4")) == [4]
        assert api("group", name="browser")["lag"] == 1
        assert api("topics/stats")["topics"]["browsed"]["bytes"] > 0
        configs = api("configs", topic="browsed")["configs"]
        assert [c["name"] for c in configs if c["source"] == "topic"] == ["retention.ms"]
        sql = "CREATE TEMPORARY STREAM browsed (n int); SELECT sum(n) FROM browsed"
        assert api("sql/run", sql=sql)["rows"] == [["4"]]
        for view in "cluster cluster/failures queues queries transactions users acls".split():
            assert api(view)["warnings"] == [], view
        until(lambda: api("cluster/failures")["unknown"] == [])
        api("record/resend", topic="browsed", partition=0, offset=0)
        copies = api.search("browsed", uncommitted=True)
        assert [record["visibility"] for record in copies] == ["committed"] * 2
        api("topic/empty", name="browsed")
        assert api.search("browsed") == []
        api("group/delete", name="browser")
        api("topic/delete", name="browsed")
