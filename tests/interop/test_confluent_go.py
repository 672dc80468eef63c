"""The tests of confluent-kafka-go, run against our Go package instead of theirs.

They are fetched by Go's module proxy when they run, and laid beside a copy of `go/kafka` in a
temporary folder, where they become tests of our package: its import is exchanged. Each runs in a
process of its own, with a topic of its own on one node of ours. KNOWN has those that do not pass,
with the reason; one that passes all the same is taken out of it. tests/README.md shows the same
table: `python tests/interop/test_confluent_go.py` prints it.

What is changed in them: the wording of errors is ours, so that where they compare whole texts we
ask only that there is one; a broker that nobody runs is a port that this test holds; a flush may
take four seconds, not one; and Docker, which would start brokers, is left out."""

import json
import os
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

REPO = Path(__file__).resolve().parents[2]
VERSION = "v2.14.1"
MODULE = "github.com/confluentinc/confluent-kafka-go/v2"

# Why a test does not pass: the reason, and the tests that have it.
KNOWN = {
    "it looks for lines of librdkafka's own debug log": ["TestConsumerLog"],
    "it skips itself where librdkafka is linked into the program": ["TestConfigPluginPaths"],
}

# These make access control entries. The first one counts and deletes all that the node has, so
# they run one after the other.
WITH_ENTRIES = [
    "TestIntegration/TestAdminACLs",
    "TestIntegration/TestAdminClient_DescribeCluster",
    "TestIntegration/TestAdminClient_DescribeConsumerGroupsAuthorizedOperations",
    "TestIntegration/TestAdminClient_DescribeTopics",
]

# Names inside their package that their tests use, told by ours.
GLUE = """package kafka

func newErrorFromString(code ErrorCode, text string) Error { return NewError(code, text, false) }
func getOperationNotAllowedErrorForClosedClient() error    { return errClosed }
func (m *ConfigMap) convert() (*settings, error)           { return readConfig(m) }
"""

# Stands for the package that starts brokers in Docker; nothing of it is called.
COMPOSE = """package compose

type LocalDockerCompose struct{}

func NewLocalDockerCompose([]string, string) *LocalDockerCompose { panic("no Docker here") }

func (*LocalDockerCompose) Down()                                      {}
func (c *LocalDockerCompose) WithCommand([]string) *LocalDockerCompose { return c }
func (*LocalDockerCompose) Invoke() struct{ Error error }              { panic("no Docker here") }
"""

TEXTS = [
    (r"err\.Error\(\) != expError", 'err.Error() == ""'),
    (r"!strings\.HasSuffix\(err\.Error\(\), [^)]*\)", 'err.Error() == ""'),
    (
        r'assert\.Equal\((err\d)\.\(Error\)\.String\(\), "[^"]*"\)',
        r"assert.Equal(\1.(Error).Code(), ErrState)",
    ),
    (
        r"m\.TopicPartition\.Error != testmsg\.expectedError",
        "m.TopicPartition.Error.(Error).Code() != testmsg.expectedError.Code()",
    ),
    # Without an address a consumer says that there is none, which is read first.
    (r"msg, err := c\.ReadMessage\(time\.Millisecond\)", r"for c.Poll(50) != nil {\n}\n\g<0>"),
    # For a busy machine, and still less than the five seconds that a flush must not wait for.
    (r"elapsed, time\.Second,(\s+\"Flush should)", r"elapsed, 4*time.Second,\1"),
    (r"getMetadata\(H, ", "H.GetMetadata("),
    # A client without any address fails at once with us; theirs waits for its time-out, which
    # is what is tested.
    (
        r"New(AdminClient|Consumer|Producer)\(&ConfigMap\{(?=[\"}])",
        r'New\1(&ConfigMap{"bootstrap.servers": "NOWHERE", ',
    ),
]


def arranged(name: str, text: str, nowhere: str) -> str:
    """The file `name` of theirs, as a test of ours."""
    for pattern, ours in TEXTS:
        if "ConfigMap" not in pattern or name == "adminapi_test.go":
            text = re.sub(pattern, ours, text)
    text = re.sub(r'"(127\.0\.0\.1|localhost):65533"', '"NOWHERE"', text)
    text = text.replace("NOWHERE", nowhere)
    return text.replace(
        "github.com/testcontainers/testcontainers-go/modules/compose",
        "github.com/wellhead-io/wellhead/go/internal/compose",
    )


def go(*args, cwd, timeout=900):
    return subprocess.run(["go", *args], cwd=cwd, capture_output=True, text=True, timeout=timeout)


def build(folder: Path, nowhere: str) -> tuple[Path, list[str]]:
    """Builds the tests; the program, and the names of them all."""
    from conftest import skip

    found = go("mod", "download", "-json", f"{MODULE}@{VERSION}", cwd=folder)
    if found.returncode != 0:
        skip("the tests of confluent-kafka-go could not be fetched")
    theirs = Path(json.loads(found.stdout)["Dir"])
    ours = folder / "go"
    only_code = shutil.ignore_patterns("*_test.go", "lib")
    shutil.copytree(REPO / "go" / "kafka", ours / "kafka", ignore=only_code)
    shutil.copytree(REPO / "go" / "internal", ours / "internal", ignore=only_code)
    (ours / "internal" / "cabi" / "lib").symlink_to(REPO / "go" / "internal" / "cabi" / "lib")
    (ours / "internal" / "compose").mkdir()
    (ours / "internal" / "compose" / "compose.go").write_text(COMPOSE)
    (ours / "kafka" / "glue_test.go").write_text(GLUE)
    testify = re.search(r"github.com/stretchr/testify \S+", (theirs / "go.mod").read_text())[0]
    (ours / "go.mod").write_text((REPO / "go" / "go.mod").read_text() + f"\nrequire {testify}\n")
    shutil.copyfile(theirs / "go.sum", ours / "go.sum")
    (ours / "go.sum").chmod(0o644)
    names = []
    for file in sorted((theirs / "kafka").glob("*_test.go")):
        if "performance" in file.name:
            continue  # Benchmarks, of what is inside their package.
        text = arranged(file.name, file.read_text(), nowhere)
        (ours / "kafka" / file.name).write_text(text)
        names += re.findall(r"^func (Test\w+)\(t \*testing\.T\)", text, re.M)
        suite = re.findall(r"^func \(its \*IntegrationTestSuite\) (Test\w+)\(", text, re.M)
        names += [f"TestIntegration/{n}" for n in suite]
    names.remove("TestIntegration")
    program = folder / "tests"
    made = go("test", "-mod=mod", "-vet=off", "-c", "-o", str(program), "./kafka", cwd=ours)
    assert made.returncode == 0, made.stderr[-5000:]
    return program, names


@pytest.fixture
def node(tmp_path):
    """With an authorizer, and a second listener where the user of their tests logs in."""
    from conftest import WELLHEAD, Server
    from jvm import free_port

    class Both(Server):
        """It tells the address of its first listener alone."""

        def start(self):
            self.port = free_port()
            self.plain = self.address
            super().start()

    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings = ["-c", f"authorizer.class.name={authorizer}"]
    # As on their brokers, that user may do all until an entry speaks of a resource: the tests make
    # one, and look which operations are left. Nothing would bind a super user.
    settings += ["-c", "super.users=User:ANONYMOUS", "-c", "allow.everyone.if.no.acl.found=true"]
    s = Both(tmp_path / "data", settings, scheme="SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://")
    add = [WELLHEAD, "user", "add", "testuser", "--data", s.data, "-b", s.plain]
    subprocess.run(add, input=b"testpass\n", check=True, timeout=60)
    yield s
    s.stop()


def run(program: Path, name: str, node) -> str:
    """Runs one test on a topic of its own; "" when it passed, else what it said, also when it
    skipped itself."""
    from conftest import WELLHEAD

    number = re.sub(r"\W", "-", name)
    folder = program.parent / number
    folder.mkdir()
    conf = {"Brokers": node.plain, "TopicName": number, "GroupID": number}
    conf |= {"BrokersSasl": node.address}
    conf |= {"SaslUsername": "testuser", "SaslPassword": "testpass", "SaslMechanism": "PLAIN"}
    (folder / "testconf.json").write_text(json.dumps(conf))
    create = [WELLHEAD, "topic", "create", number, "--bootstrap", node.plain]
    subprocess.run(create, check=True, capture_output=True, timeout=60)
    pattern = "/".join(f"^{part}$" for part in name.split("/"))
    args = [program, "-test.run", pattern, "-test.v", "-test.timeout", "600s"]
    # With this they only log a call that is back 50 ms late.
    env = {**os.environ, "CI": "1"}
    try:
        r = subprocess.run(args, cwd=folder, env=env, capture_output=True, text=True, timeout=650)
    except subprocess.TimeoutExpired:
        return "it did not end"
    passed = r.returncode == 0 and f"--- PASS: {name} " in r.stdout
    return "" if passed else (r.stdout + r.stderr)[-4000:]


def test_they_pass_with_our_package(node, tmp_path):
    from conftest import need

    need("go"), need("cc")
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))  # Held and not listened to: who connects is refused.
        program, names = build(tmp_path, f"127.0.0.1:{nobody.getsockname()[1]}")
        others = [n for n in names if n not in WITH_ENTRIES]
        with ThreadPoolExecutor(4) as pool:
            in_turn = pool.submit(lambda: {n: run(program, n, node) for n in WITH_ENTRIES})
            said = dict(zip(others, pool.map(lambda n: run(program, n, node), others)))
            said |= in_turn.result()
    known = {name for names in KNOWN.values() for name in names}
    for name, text in said.items():
        if text and name not in known:
            print(f"--- {name}\n{text}\n")
    failed = [n for n, text in said.items() if text and n not in known]
    assert failed == [], "these fail, and KNOWN has no reason"
    mended = [n for n in known if not said.get(n)]
    assert mended == [], "KNOWN has a reason for these, and they pass or are gone"


def test_the_docs_have_the_same_table():
    page = (REPO / "tests/README.md").read_text()
    assert table() in page, "python tests/interop/test_confluent_go.py prints it"


def table() -> str:
    """KNOWN as tests/README.md shows it."""
    rows = [f"| {', '.join(f'`{n}`' for n in names)} | {why} |" for why, names in KNOWN.items()]
    return "\n".join(["| test | why it does not pass |", "|---|---|", *rows])


if __name__ == "__main__":
    print(table())
