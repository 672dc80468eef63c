"""The tests of confluent-kafka-python with the import exchanged, and nothing else.

    WELLHEAD_BIN=build/test-venv/bin/wellhead build/test-venv/bin/python \\
        tests/interop/confluent_python.py path/to/confluent-kafka-python

With names of suites behind it (`schema_registry`), the script runs only these.

They are read where they lie and never kept here: its packages on PyPI come without them, so that a
checkout has to be given. Owns `EXPECTED`: each test that does not pass, with the reason. One that
passes although it is listed fails the run as well, so that the list stays true."""

import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as xml
from contextlib import ExitStack
from pathlib import Path
from typing import Dict, List, Optional

REPO = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(REPO / "tests" / "interop"))

# What the tests need beside those of `make test-setup`.
PACKAGES = ["pytest-asyncio==1.5.0", "pytest-timeout==2.4.0"]
# What those of the registry need, with all that these need themselves.
FORMATS = """fastavro==1.16.0 avro==1.12.2 protobuf==7.37.1 googleapis-common-protos==1.76.1
jsonschema==4.26.0 orjson==3.13.0 httpx==0.29.0 respx==0.23.1 requests==2.34.2 pyflakes==4.1.0
cel-python==0.5.0 jsonata-python==0.7.2""".split()

# Everything that needs no container.
SUITES = """test_Admin.py test_AIOConsumer.py test_AIOProducer.py test_Consumer.py test_Messages.py
test_Producer.py test_Wakeable.py test_enums.py test_error.py test_kafka_error.py test_log.py
test_message.py test_misc.py test_oauth_cb.py test_partitioners.py test_threads.py
test_serializer_error.py test_topic_partition.py integration/admin integration/consumer
integration/producer integration/serialization integration/schema_registry/_sync schema_registry
avro""".split()

# Addresses at which they expect no broker. On a developer's machine there may be one.
NO_BROKER = (
    r"(localhost|nonexistent-broker|mybroker):(9092|65531)|127\.0\.0\.1:1\b"
    r'|(?<="bootstrap.servers": ")test'
)

# Nodes as they start Kafka: with ACLs, and open where no entry says otherwise.
WITH_ACLS = """-c authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
-c allow.everyone.if.no.acl.found=true""".split()
WITH_LOGIN = [
    "-c",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config="
    'org.apache.kafka.common.security.plain.PlainLoginModule required user_sasl_user="sasl_user";',
]

# A reason that begins so stands for a race: the test may pass as well.
AT_TIMES = "at times: "

# A pattern of test names, and why they do not pass.
EXPECTED: Dict[str, str] = {
    r"oauth_cb_failure": "a client whose `oauth_cb` fails is made all the same, and asks again",
    r"test_AIO(Consumer|Producer)": "they patch what is inside of the original's asyncio clients",
    r"test_Consumer.test_basic_api": "`seek` right after `assign` works here; there it is an error",
    r"test_produce_batch_scalability": "`produce_batch` takes time stamps here",
    r"flush_interruptibility": "without a broker `close()` waits for message.timeout.ms, as there",
    r"test_kafkaError_unknown_error": "a KafkaError that is raised is caught as a KafkaError",
    r"test_message_create_empty": "a message that `__init__` never saw has None for its numbers",
    r"test_delete_records.test_delete_records": AT_TIMES + "calls nobody waits for go side by side",
    r"test_incremental_alter_configs": "Kafka 4.1 has min.insync.replicas in its cluster config",
    r"test_consumer_topicpartition_metadata": "metadata committed as an empty text come as None",
    r"_serdes.*(encrypt|of_with_refs|nested_refs)": "encryption by rules is refused",
    r"test_hcvault|config_encrypt_executor": "there is no encryption by rules",
    r"send_request_|url_no_double_slash|token_retry_logic": "they patch the original's HTTP client",
    r"register_schema_incompatible": "the registry's own code for that is 40901, and not 409",
    r"delete_version_soft_then_hard": "it looks into the original's cache",
    r"protobuf_reference_registration": "they look into the original's serializer",
    r"avro.test_avro_producer": "a ConnectionError is Python's here, and not one of requests",
    r"test_cached_client.*test_basic_auth": "they look into a session of requests",
    r"test_cached_client.*(cert_with_key|init_with_dict)": "a missing certificate is told at once",
}

# Modules and names that we lack: whatever is made of them skips its test.
CONFTEST = '''
import importlib, os, re, sys, types
import pytest, wellhead, wellhead.admin, wellhead.aio

class Missing:
    def __init__(self, *args, **kwargs):
        pytest.skip("the test needs a missing module")

class Module(types.ModuleType):
    def __getattr__(self, name):
        if name.startswith("__"):
            raise AttributeError(name)
        return type(name, (Exception if name.endswith("Error") else Missing,), {})

def stand_in(name, **there):
    try:
        importlib.import_module(name)
    except ImportError:
        made = Module(name)
        made.__path__ = []
        made.__dict__.update(there)
        sys.modules[name] = made
        parent, _, leaf = name.rpartition(".")
        if parent:
            setattr(sys.modules[parent], leaf, made)

stand_in("wellhead.aio._AIOConsumer", AIOConsumer=wellhead.aio.AIOConsumer)
stand_in("wellhead.aio.producer._AIOProducer", AIOProducer=wellhead.aio.AIOProducer)

# The registry's tests name modules and classes of the original's inside: ours are elsewhere.
class Inside(types.ModuleType):
    def __init__(self, name, *modules):
        super().__init__(name)
        self.modules = [importlib.import_module(f"{REGISTRY}.{m}") for m in modules]

    def __getattr__(self, name):
        for module in self.__dict__.get("modules", ()):
            if hasattr(module, name):
                return getattr(module, name)
        raise AttributeError(name)

# Encryption by rules is refused: its tests register executors that are none.
class Nobody(type):
    def __getattr__(cls, name):
        if name.startswith("__"):
            raise AttributeError(name)
        return lambda *args, **kwargs: cls()

class Rules(types.ModuleType):
    __path__ = []
    def __getattr__(self, name):
        if name.startswith("__"):
            raise AttributeError(name)
        return Nobody(name, (), {"__init__": lambda self, *args, **kwargs: None})

REGISTRY = "wellhead.schema_registry"
PLACES = {
    "schema_registry_client": ["schema_registry_client", "_client", "_rest", "_auth", "_mock"],
    "serde": ["serde", "_subjects"], "_oauthbearer": ["_auth"],
}
try:
    for name in ("json_schema", "protobuf"):
        sys.modules[f"{REGISTRY}._sync.{name}"] = importlib.import_module(f"{REGISTRY}.{name}")
    sys.modules[f"{REGISTRY}._sync"] = types.ModuleType("_sync")
    for package in ("common", "_sync", "_async"):
        top = importlib.import_module(f"{REGISTRY}.{package}")
        for name, modules in PLACES.items():
            inside = Inside(f"{REGISTRY}.{package}.{name}", *modules)
            sys.modules[inside.__name__] = inside
            setattr(top, name, inside)
    sys.modules[f"{REGISTRY}.common"].json_schema = importlib.import_module(f"{REGISTRY}._json")
    importlib.import_module(f"{REGISTRY}.rules")
    for name in """encryption encryption.awskms.aws_driver
            encryption.azurekms.azure_driver encryption.dek_registry.dek_registry_client
            encryption.encrypt_executor encryption.gcpkms.gcp_driver encryption.hcvault
            encryption.hcvault.hcvault_driver encryption.localkms.local_driver""".split():
        at = f"{REGISTRY}.rules"
        for part in name.split("."):
            at = f"{at}.{part}"
            sys.modules.setdefault(at, Rules(at))

    # `respx` answers in a registry's place, and what it does not know goes nowhere.
    import httpx, respx
    from wellhead.schema_registry import _http

    def answered(self, method, url, headers=None, content=None, params=None):
        if self.auth is not None:
            headers = {**headers, "Authorization": self.auth._auth_header}
        with httpx.Client(transport=httpx.MockTransport(respx.mock.handler)) as client:
            url = _http.with_query(url, params)
            return client.request(method, url, headers=headers, content=content)

    real = _http.Session.request

    def request(self, method, url, **kwargs):
        if re.search(r"127.0.0.1:(9001|65534)\\b", url):  # where they expect that nobody listens
            raise ConnectionRefusedError
        here = url.startswith("http://127.0.0.1:")
        return (real if here else answered)(self, method, url, **kwargs)

    _http.Session.request = request
except ImportError as e:
    print("the registry's tests are left out:", e)
for name in ("trivup", "trivup.clusters", "trivup.clusters.KafkaCluster"):
    stand_in(name)

# The clusters that they would start: one with a login is there.
from tests.integration import cluster_fixture

def cluster(conf):
    if "sasl_mechanism" not in conf:
        pytest.skip("it starts a certain version of Confluent's own")
    login = {"sasl.mechanism": "PLAIN", "sasl.username": "sasl_user", "sasl.password": "sasl_user"}
    where = {"bootstrap.servers": os.environ["SASL_BROKERS"], "security.protocol": "SASL_PLAINTEXT"}
    return cluster_fixture.ByoFixture({**where, **login})

cluster_fixture.TrivupFixture = cluster
'''


def exchange(source: Path, to: Path, nowhere: str) -> None:
    """A copy of the tests that imports us, and looks for no broker that may be somebody's."""
    shutil.copytree(source / "tests", to / "tests")
    for file in (to / "tests").rglob("*.py"):
        text = re.sub(NO_BROKER, nowhere, file.read_text())
        file.write_text(re.sub(r"\bconfluent_kafka\b", "wellhead", text))
    (to / "conftest.py").write_text(CONFTEST)
    (to / "pytest.ini").write_text("[pytest]\nasyncio_mode = auto\n")


def run(at: Path, addresses: Dict[str, str], suites: List[str]) -> Dict[str, Optional[str]]:
    """Each test's name, and "" or why it failed; None for one that was skipped."""
    plugins = at / "plugins"
    pip = [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--target", str(plugins)]
    subprocess.run([*pip, *PACKAGES], check=True)
    subprocess.run([p for p in pip if p != "--no-deps"] + FORMATS, check=True)
    paths = [str(plugins), *filter(None, [os.environ.get("PYTHONPATH")])]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(paths), **addresses}
    outcomes: Dict[str, Optional[str]] = {}
    for i, suite in enumerate(suites):
        report = at / f"{i}.xml"
        pytest = [sys.executable, "-m", "pytest", "-q", "--timeout=90", f"--junitxml={report}"]
        # A test of interrupts may end the whole run: each file has a process of its own.
        subprocess.run([*pytest, f"tests/{suite}"], cwd=at, env=env, check=False)
        if not report.exists():
            outcomes[suite] = "the run was ended"
            continue
        for case in xml.parse(report).iter("testcase"):
            wrong = [e for e in case if e.tag in ("failure", "error")]
            name = f"{case.get('classname', '').replace('tests.', '', 1)}.{case.get('name')}"
            outcomes[name] = (wrong[0].get("message") or "failed")[:300] if wrong else ""
            if not wrong and case.find("skipped") is not None:
                outcomes[name] = None
    return outcomes


def differences(outcomes: Dict[str, Optional[str]], whole: bool) -> List[str]:
    """What is not as `EXPECTED` says."""
    out = []
    for name, wrong in outcomes.items():
        if wrong and not any(re.search(p, name) for p in EXPECTED):
            out.append(f"{name} fails: {wrong}")
    always = [p for p, reason in EXPECTED.items() if whole and not reason.startswith(AT_TIMES)]
    for pattern in always:
        if not any(wrong for name, wrong in outcomes.items() if re.search(pattern, name)):
            out.append(f"{pattern!r} is expected to fail, and nothing of that name does")
    return out


def main() -> None:
    from conftest import Server, until

    source, only = Path(sys.argv[1]), sys.argv[2:]
    if not (source / "tests").is_dir():
        sys.exit(f"{source} is no checkout of confluent-kafka-python: it has no folder 'tests'")
    with ExitStack() as stack:
        at = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nowhere = stack.enter_context(socket.socket())
        nowhere.bind(("127.0.0.1", 0))  # and it does not listen
        exchange(source, at, f"127.0.0.1:{nowhere.getsockname()[1]}")
        node = Server(at / "data", [*WITH_ACLS, "--registry", "127.0.0.1:0"])
        stack.callback(node.stop)
        guarded = Server(at / "guarded", WITH_ACLS + WITH_LOGIN, "SASL_PLAINTEXT://")
        stack.callback(guarded.stop)
        said = re.compile(r"(http://\S+) is a schema registry")
        url = until(lambda: said.findall(node.log_path.read_text()))[0]
        addresses = {"BROKERS": node.address, "SASL_BROKERS": guarded.address, "SR_URL": url}
        outcomes = run(at, addresses, only or SUITES)
    passed, skipped = (list(outcomes.values()).count(outcome) for outcome in ("", None))
    print(f"of {len(outcomes)} tests {passed} pass and {skipped} are skipped")
    wrong = differences(outcomes, whole=not only)
    sys.exit("\n".join(wrong) if wrong else 0)


if __name__ == "__main__":
    main()
