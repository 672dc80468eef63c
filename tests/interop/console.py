"""Starts web consoles, and calls their API as the front end does."""

import contextlib
import http.client
import json
import re
import subprocess
import urllib.request
from urllib.parse import quote, urlsplit

from confluent_kafka import Consumer, Producer, TopicPartition
from conftest import WELLHEAD, Server, until


class Node(Server):
    """A node with a writable console and a schema registry."""

    def __init__(self, data, *args):
        own = ["--console", "0", "--console-write", "--registry", "127.0.0.1:0"]
        super().__init__(data, [*own, *args])
        self.url, self.registry = self.printed("the web console"), self.printed("a schema registry")

    def printed(self, what):
        return until(lambda: re.search(rf"(\S+) is {what}", self.log_path.read_text()))[1]

    def run(self, *args, stdin=None):
        """Runs the command. With the data directory's default name, it acts as the owner."""
        command = [WELLHEAD, "-b", self.address, *map(str, args)]
        done = subprocess.run(
            command, input=stdin, capture_output=True, text=True, cwd=self.data.parent, timeout=120
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def register(self, subject, schema, kind="AVRO"):
        body = json.dumps({"schema": schema, "schemaType": kind}).encode()
        url = f"{self.registry}/subjects/{quote(subject, safe='')}/versions"
        request = urllib.request.Request(url, body, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request) as response:
            return json.load(response)["id"]


@contextlib.contextmanager
def standalone(bootstrap, *args):
    """Yields the URL of a `wellhead console`."""
    command = [WELLHEAD, "console", "-b", bootstrap, "--listen", "0", *args]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().split()[0]
        finally:
            process.terminate()
    assert process.returncode == 0


def produce(server, topic, records):
    """Each record is a dict of the arguments of `Producer.produce`."""
    errors = []
    producer = Producer({"bootstrap.servers": server.address, "enable.idempotence": True})
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0 and not any(errors)


def commit(server, group, topic, offsets):
    with Consumer({"bootstrap.servers": server.address, "group.id": group}) as consumer:
        positions = [TopicPartition(topic, *position) for position in enumerate(offsets)]
        consumer.commit(offsets=positions, asynchronous=False)


class Refused(Exception):
    """Its text is the status and the message."""


class Api:
    def __init__(self, url, tls=None):
        self.address, self.token, self.tls = urlsplit(url).netloc, url.partition("token=")[2], tls

    def open(self, route, args, **headers):
        if self.tls:
            connection = http.client.HTTPSConnection(self.address, timeout=60, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=60)
        defaults = {
            "Content-Type": "application/json",
            "X-Wellhead-Token": self.token,
            "Connection": "close",
        }
        connection.request("POST", f"/api/{route}", json.dumps(args), defaults | headers)
        return connection.getresponse()

    def __call__(self, route, **args):
        """The response, or the last line of a streamed one."""
        with self.open(route, args) as response:
            body = response.read()
        if route.endswith("/download") and response.status == 200:
            end = -4 - int.from_bytes(body[-4:], "big")
            last = json.loads(body[end:-4]) | {"file": body[:end]}
        else:
            last = json.loads(body.splitlines()[-1])
        if "error" in last:
            raise Refused(f"{last['status']} {last['error']}")
        return last

    def sign_in(self, user, password):
        session = self("session/sign-in", user=user, password=password, mechanism="SCRAM-SHA-512")
        self.token = session["token"]
        return self

    def search(self, topic, start="earliest", **args):
        """The records of all pages."""
        records, cursor = [], None
        while True:
            page = self("records", topic=topic, cursor=cursor, **{"from": start}, **args)
            records += page["records"]
            if not (cursor := page["cursor"]):
                return records
            assert len(page["records"]) == 100
