"""A server in a process that a test can kill, and a connection to it for each engine."""

import os
import re
import subprocess

from one_off import ENGINES, connect

BINARY = os.environ.get("WELLHEAD_BIN", "")
TIMEOUT = 180


class Server:
    def __init__(self, folder):
        self.folder = folder
        self.start()

    def start(self):
        command = [BINARY, "serve", "--data", self.folder, "--listen", "127.0.0.1:0"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        announced = (re.search(r"127\.0\.0\.1:\d+", line) for line in self.process.stdout)
        self.address = next(found[0] for found in announced if found)
        self.connections = {e: connect(e, self.address, timeout=TIMEOUT) for e in ENGINES}

    def kill(self):
        for db in self.connections.values():
            db.close()
        self.process.kill()
        self.process.communicate()

    def execute(self, statement, engine=ENGINES[0]):
        return self.connections[engine].execute(statement)
