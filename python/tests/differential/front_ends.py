"""A server, and each way to send it a SELECT. Every front end returns lists of values."""

import json
import os
import re
import subprocess
import sys
from urllib.request import Request, urlopen

import wellhead

BINARY = os.environ.get("WELLHEAD_BIN", "")
TIMEOUT = 180
PLAIN_WHEEL = "import sys; sys.modules['datafusion'] = None; import wellhead._cli as c; c.main()"


class Server:
    def __init__(self, folder):
        self.folder = folder
        self.start()

    def start(self):
        ports = ["--listen", "127.0.0.1:0", "--console", "127.0.0.1:0"]
        command = [BINARY, "serve", "--data", self.folder, *ports]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.address = self._announced(r"127\.0\.0\.1:\d+")
        self.console_url = self._announced(r"http://\S+")
        self.queries = wellhead.QueryClient(self.address)

    def _announced(self, pattern):
        return next(found[0] for line in self.process.stdout if (found := re.search(pattern, line)))

    def kill(self):
        self.queries.close()
        self.process.kill()
        self.process.communicate()

    def execute(self, statement):
        return self.queries.execute(statement, TIMEOUT)


def _command(program, server, query):
    arguments = ["sql", "--json", "--timeout", str(TIMEOUT), "-b", server.address, "-e", query]
    done = subprocess.run([*program, *arguments], capture_output=True, text=True, timeout=TIMEOUT)
    if done.returncode:
        raise ValueError(done.stderr)
    return [list(json.loads(line, parse_float=str).values()) for line in done.stdout.splitlines()]


def binary(server, query):
    return _command([BINARY], server, query)


def plain_wheel(server, query):
    return _command([sys.executable, "-c", PLAIN_WHEEL], server, query)


def wheel(server, query):
    rows = wellhead.sql(query, bootstrap=server.address, timeout=TIMEOUT).to_pylist()
    return [list(row.values()) for row in rows]


def console(server, query):
    return console_result(server, query)["rows"]


def console_result(server, query):
    base, _, token = server.console_url.partition("#/?token=")
    headers = {"Content-Type": "application/json", "X-Wellhead-Token": token}
    request = Request(f"{base}api/sql/run", json.dumps({"sql": query}).encode(), headers)
    with urlopen(request, timeout=TIMEOUT) as response:
        result = json.loads(response.read().splitlines()[-1])
    if "error" in result:
        raise ValueError(result["error"])
    return result


FRONT_ENDS = [binary, wheel, plain_wheel, console]
