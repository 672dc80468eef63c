"""Runs the configuration of packaging/compose.yaml and kubernetes.yaml."""

import json
import re
import shutil
import subprocess

import pytest
import yaml
from conftest import REPO, WELLHEAD, until
from containers import Container, Network

RECORDS = "".join(f"{n}\n" for n in range(100))


@pytest.fixture
def network(tmp_path):
    network = Network(tmp_path)
    yield network
    network.close()


@pytest.fixture
def token():
    return subprocess.check_output([WELLHEAD, "cluster", "token", "--new"], text=True)


def start(nodes, **probe):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ok(**probe)


def fill(network, servers, options=""):
    network.wellhead(servers, f"topic create orders {options}")
    network.wellhead(servers, "produce orders", RECORDS)
    assert_replicated(network, servers)


def assert_replicated(network, servers):
    def isr():
        partitions = network.query(servers, "topic describe orders").get("partitions", [])
        return [sorted(p["isr"]) for p in partitions]

    until(lambda: sorted(network.query(servers, "cluster status").get("voters") or []) == [1, 2, 3])
    until(lambda: isr() == [[1, 2, 3]])
    assert network.wellhead(servers, "consume orders -o beginning -e") == RECORDS


def addresses(network, servers):
    return [node["address"] for node in network.query(servers, "cluster status").get("nodes", [])]


def test_the_compose_file_forms_a_cluster_and_refills_a_lost_volume(network, token):
    compose = yaml.safe_load((REPO / "packaging/compose.yaml").read_text())
    nodes = []
    for name, service in compose["services"].items():
        env = {
            key: re.sub(r"\$\{WELLHEAD_TOKEN:\?.*\}", token.strip(), value)
            for key, value in service["environment"].items()
        }
        volume, path = service["volumes"][0].split(":")
        assert volume in compose["volumes"]
        _, published, port = service["ports"][0].split(":")
        assert f"HOST://:{port}," in env["KAFKA_LISTENERS"]
        assert f"HOST://localhost:{published}," in env["KAFKA_ADVERTISED_LISTENERS"]
        mounts = {path: network.home / volume}
        nodes.append(Container(network, name, service["command"], env, mounts))
    network.publish(nodes)
    start(nodes)
    fill(network, "wellhead-1:19092")

    nodes[0].kill()
    shutil.rmtree(nodes[0].mounts["/data"])
    start(nodes[:1])
    assert_replicated(network, "wellhead-1:19092")
    assert addresses(network, "wellhead-1:19092") == [f"{node.name}:19092" for node in nodes]


def pod(network, stateful_set, ordinal):
    """What the kubelet makes of the template."""
    name = f"{stateful_set['metadata']['name']}-{ordinal}"
    spec = stateful_set["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    fields = {"metadata.name": name, "metadata.namespace": "events"}
    # The links to a Service named kafka in the same namespace.
    env = {"KAFKA_PORT": "tcp://192.0.2.99:9092", "KAFKA_SERVICE_HOST": "192.0.2.99"}
    expand = lambda text: re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], text)
    for entry in container["env"]:
        value = entry.get("value") or fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
        env[entry["name"]] = expand(value)
    volumes = {v["name"]: v["secret"]["secretName"] for v in spec["template"]["spec"]["volumes"]}
    volumes |= {claim["metadata"]["name"]: name for claim in spec["volumeClaimTemplates"]}
    mounts = {m["mountPath"]: network.home / volumes[m["name"]] for m in container["volumeMounts"]}
    (network.home / name / "lost+found").mkdir(parents=True)
    host = f"{name}.{spec['serviceName']}.events.svc"
    return Container(network, host, map(expand, container["args"]), env, mounts)


def test_the_stateful_set_survives_late_dns_new_addresses_and_a_lost_claim(network, token):
    documents = yaml.safe_load_all((REPO / "packaging/kubernetes.yaml").read_text())
    objects = {(d["kind"], d["metadata"]["name"]): d for d in documents}
    stateful_set = objects["StatefulSet", "wellhead"]
    spec = stateful_set["spec"]
    # The test starts all pods at once, and publishes their names before they are ready.
    assert spec["podManagementPolicy"] == "Parallel"
    assert objects["Service", spec["serviceName"]]["spec"]["publishNotReadyAddresses"]
    (network.home / "wellhead").mkdir()
    (network.home / "wellhead/token").write_text(token)
    pods = [pod(network, stateful_set, n) for n in range(spec["replicas"])]
    for p in pods:
        p.start()
    until(lambda: "waiting for the other seeds" in pods[0].log.read_text())
    network.publish(pods)
    probe = spec["template"]["spec"]["containers"][0]["readinessProbe"]["httpGet"]
    for p in pods:
        p.wait_ok(**probe)
    assert pods[0].status("/metrics", scheme="HTTPS") == "401"

    servers, data = f"{pods[0].name}:9092", pods[0].mounts["/data"]
    add = [WELLHEAD, "user", "add", "admin", "--admin", "--data", data, "-b", "localhost:9092"]
    pods[0].run(*add, input="secret\n").check_returncode()
    trusted = network.home / "ca.pem"
    trusted.write_text(network.wellhead(servers, f"cluster ca --data {data}"))
    settings = f"security.protocol=SASL_SSL ssl.ca.location={trusted} sasl.mechanism=SCRAM-SHA-512"
    settings += " sasl.username=admin sasl.password=secret"
    network.client_args = [f"-X{setting}" for setting in settings.split()]
    # SCRAM takes seconds in a debug build on a busy machine.
    network.query_timeout = "15"
    fill(network, servers)

    for number, p in enumerate(pods, 11):
        p.kill()
        p.move(number)
    shutil.rmtree(pods[0].mounts["/data"])
    pods.append(pod(network, stateful_set, 3))
    network.publish(pods)
    start(pods[:3], **probe)
    assert_replicated(network, servers)
    start(pods[3:], **probe)
    until(lambda: addresses(network, servers) == [f"{p.name}:9092" for p in pods])
    pods[0].wait_ok("/restartz", scheme="HTTPS")


def test_wildcard_listeners_with_tls_survive_restarts_and_new_addresses(network, token):
    args = "serve --data=/data --listen=0.0.0.0:9092 --admin=0.0.0.0:9644 --tls --join=a,b,c"
    args += " --allow-unauthenticated"
    env = {"WELLHEAD_TOKEN": token}
    nodes = [Container(network, n, args.split(), env, {"/data": network.home / n}) for n in "abc"]
    network.publish(nodes)
    start(nodes)
    # Clients keep the CA of the first start.
    trusted = shutil.copy(network.home / "c/tls-authority.pem", network.home)
    network.client_args = ["-X", "security.protocol=ssl", "-X", f"ssl.ca.location={trusted}"]
    fill(network, f"{nodes[0].address}:9092", "--replication-factor 3")
    for first_number in (1, 11):
        for number, node in enumerate(nodes, first_number):
            node.kill()
            node.move(number)
        network.publish(nodes)
        start(nodes)
        expected = [f"{node.address}:9092" for node in nodes]
        until(lambda: addresses(network, expected[0]) == expected)
        assert_replicated(network, expected[0])


def test_a_survivor_with_a_wildcard_listener_recovers(network: Network, token: str) -> None:
    args = "serve --data=/data --listen=0.0.0.0:9092 --admin=0.0.0.0:9644 --join=a,b,c"
    args += " --allow-unauthenticated"
    env = {"WELLHEAD_TOKEN": token}
    nodes = [Container(network, n, args.split(), env, {"/data": network.home / n}) for n in "abc"]
    network.publish(nodes)
    start(nodes)
    fill(network, "c:9092", "--replication-factor 3")
    for node in reversed(nodes):
        node.kill()
    *lost, survivor = nodes
    network.wellhead("c:9092", f"cluster recover --execute --data {network.home / 'c'}")
    token = network.wellhead("c:9092", f"cluster token --data {network.home / 'c'}")
    for node in nodes:
        node.env["WELLHEAD_TOKEN"] = token
    survivor.move(13)
    network.publish(nodes)
    start([survivor])
    until(lambda: addresses(network, "c:9092") == [f"{survivor.address}:9092"])
    for node in lost:
        shutil.rmtree(node.mounts["/data"])
    start(lost)
    assert_replicated(network, "c:9092")


def test_user_add_takes_the_address_from_the_data_directory(network):
    args = "serve --data=/data --listen=192.0.2.1:19092 --admin=0.0.0.0:9644 --sasl"
    start([Container(network, "a", args.split(), {}, {"/data": network.home / "a"})])
    user = lambda *words: [WELLHEAD, "user", *words, "--data", network.home / "a"]
    network.run(*user("add", "alice"), input="a long password\n").check_returncode()
    assert "alice" in network.run(*user("list")).stdout


def test_the_image_starts_only_with_a_decision_on_authentication(network: Network) -> None:
    args = json.loads(re.search(r"(?m)^CMD (.*)", (REPO / "Dockerfile").read_text())[1])
    node = Container(network, "a", args, {}, {"/data": network.home / "a"})
    node.start()
    assert node.process.wait(60) == 1
    variable, value = re.search(r"(KAFKA_\w+)=(\w+)", node.log.read_text()).groups()
    node.env[variable] = value
    node.start()
    until(lambda: "listens on" in node.log.read_text())
    network.wellhead(f"{node.address}:9092", "topic create orders")


def test_metrics_take_no_unencrypted_password_from_another_host(network: Network) -> None:
    for name, admin, status in ("a", "0.0.0.0", "403"), ("b", "http://0.0.0.0", "401"):
        args = f"serve --data=/data --listen=0.0.0.0:9092 --tls --sasl --admin={admin}:9644"
        node = Container(network, name, args.split(), {}, {"/data": network.home / name})
        start([node])
        assert node.status("/metrics") == status
