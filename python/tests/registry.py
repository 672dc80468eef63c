"""A schema registry for tests, on a port that the system chooses. What it keeps is `mock://`'s."""

import http.server
import json
import threading
from urllib.parse import parse_qs, urlsplit

from wellhead.schema_registry import SchemaRegistryError
from wellhead.schema_registry._mock import Registry


class Served:
    """`url` is where it listens. `refusals` answer before the registry does, each once."""

    def __init__(self, context=None):
        self.registry = Registry()
        self.refusals = []
        self.asked = []
        self.peers = []
        self.login = None
        served = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_message(self, *args):
                pass

            def answer(self):
                served.peers.append(self.client_address)
                size = int(self.headers.get("Content-Length") or 0)
                body = self.rfile.read(size) if size else None
                if body and "json" in self.headers.get("Content-Type", ""):
                    body = json.loads(body)
                status, said = served.answer(self.command, self.path, self.headers, body)
                content = b"" if said is None else json.dumps(said).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST = do_PUT = do_DELETE = answer

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        if context is not None:
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        scheme = "http" if context is None else "https"
        self.url = f"{scheme}://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def answer(self, method, target, headers, body):
        at = urlsplit(target)
        self.asked.append((method, at.path, dict(headers), body))
        if self.login is not None and headers.get("Authorization") != self.login:
            return 401, {"error_code": 401, "message": "Unauthorized"}
        if self.refusals:
            return self.refusals.pop(0)
        lists = ("key", "value", "associationType")
        query = {k: v if k in lists else v[0] for k, v in parse_qs(at.query).items()}
        query = {k: {"true": True, "false": False}.get(str(v), v) for k, v in query.items()}
        try:
            return 200, self.registry.answer(method, at.path, query, body)
        except SchemaRegistryError as e:
            said = {"error_code": e.error_code, "message": e.error_message}
            return e.http_status_code, said

    def close(self):
        self._server.shutdown()
        self._server.server_close()
