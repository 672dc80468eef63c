"""Containers without an engine: processes in network namespaces on a private bridge, with a hosts
file of their own in place of DNS. Nothing in them reaches the machine's network."""

import json
import os
import subprocess
import sys

from conftest import WELLHEAD, need, skip, until

ENVIRONMENT = {"PATH": os.environ["PATH"]}
# Like a kubelet's probe, it verifies no certificate.
GET = """import http.client, ssl, sys
connection = http.client.HTTPConnection(sys.argv[1], timeout=5)
if sys.argv[3] == "HTTPS":
    context = ssl._create_unverified_context()
    connection = http.client.HTTPSConnection(sys.argv[1], timeout=5, context=context)
connection.request("GET", sys.argv[2])
print(connection.getresponse().status)"""


class Namespace:
    def __init__(self, unshare):
        # The holder ends with its input, also when the test's process is killed.
        self.holder = subprocess.Popen(
            [*unshare, "sh", "-c", "echo; read _"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self.holder.stdout.readline()
        self.enter = ["nsenter", "-t", str(self.holder.pid), "--net", "--mount"]
        self.ip("link set lo up")

    def ip(self, line):
        subprocess.run([*self.enter, "ip", *line.split()], check=True)

    def run(self, *command, input=""):
        options = dict(env=ENVIRONMENT, capture_output=True, text=True, timeout=60)
        return subprocess.run([*self.enter, *command], input=input, **options)

    def close(self):
        self.holder.communicate()


class Network(Namespace):
    """The bridge. Clients run in its namespace."""

    def __init__(self, home):
        need("ip"), need("nsenter")
        unshare = [need("unshare"), "--net", "--mount"]
        if subprocess.run([*unshare, "ip", "link", "add", "br0", "type", "bridge"]).returncode:
            skip("deployment files: their tests need root, for network namespaces")
        super().__init__(unshare)
        self.home, self.containers, self.client_args = home, [], []
        self.query_timeout = "3"
        self.publish([])
        (home / "nsswitch.conf").write_text("hosts: files\n")
        for name in ("hosts", "nsswitch.conf"):
            self.run("mount", "--bind", home / name, f"/etc/{name}").check_returncode()
        self.ip("link add br0 address 02:00:00:00:00:fe type bridge forward_delay 0")
        self.ip("addr add 192.0.2.254/24 dev br0")
        self.ip("link set br0 up")

    def publish(self, containers):
        """Makes exactly these containers' names resolve."""
        lines = [f"{c.address} {c.name}\n" for c in containers]
        (self.home / "hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))

    def wellhead(self, servers, line, input=""):
        done = self.run(WELLHEAD, "-b", servers, *self.client_args, *line.split(), input=input)
        assert done.returncode == 0, done
        return done.stdout

    def query(self, servers, line):
        """The command's JSON output; empty while the cluster does not answer."""
        args = [*self.client_args, "--json", "--timeout", self.query_timeout, *line.split()]
        done = self.run(WELLHEAD, "-b", servers, *args)
        return json.loads(done.stdout or "{}")

    def close(self):
        for container in self.containers:
            container.kill()
            container.close()
            print(f"---- {container.name}\n{container.log.read_text()}")
        super().close()


class Container(Namespace):
    """`mounts` maps the paths in `args` and `env` to directories of the test."""

    def __init__(self, network, name, args, env, mounts):
        super().__init__([*network.enter, "unshare", "--net"])
        network.containers.append(self)
        self.network, self.name, self.mounts, self.process = network, name, mounts, None
        self.args = [self.mounted(arg) for arg in args]
        self.env = ENVIRONMENT | {key: self.mounted(value) for key, value in env.items()}
        self.log = network.home / f"{name}.log"
        self.log.touch()
        number = len(network.containers)
        network.ip(f"link add v{number} type veth peer name eth0 netns {self.holder.pid}")
        network.ip(f"link set v{number} master br0 up")
        self.ip("link set eth0 up")
        self.move(number)

    def mounted(self, text):
        flag, equals, value = text.rpartition("=")
        if not value.startswith("/"):
            return text
        (path,) = [path for path in self.mounts if value.startswith(path)]
        return f"{flag}{equals}{self.mounts[path]}{value.removeprefix(path)}"

    def move(self, number):
        self.address = f"192.0.2.{number}"
        self.ip("addr flush dev eth0")
        self.ip(f"addr add {self.address}/24 dev eth0")

    def start(self):
        with open(self.log, "a") as log:
            command = [*self.enter, WELLHEAD, *self.args]
            self.process = subprocess.Popen(command, env=self.env, stdout=log, stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def status(self, path: str, port: int = 9644, scheme: str = "HTTP") -> str:
        """The HTTP status that another host gets; empty if the request fails."""
        assert self.process.poll() is None, f"{self.name} has exited"
        get = [sys.executable, "-S", "-c", GET, f"{self.address}:{port}", path, scheme]
        return self.network.run(*get).stdout.strip()

    def wait_ok(self, path="/readyz", port=9644, scheme="HTTP"):
        until(lambda: self.status(path, port, scheme) == "200", 60)
