"""Reverse proxies for a console. Each yields the URL that a user opens, without a final slash."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from conftest import need, until
from jvm import free_port

NGINX = """daemon off; master_process off; pid nginx.pid; events {{}}
http {{
    access_log off;
    {temp_paths}
    server {{
        listen 127.0.0.1:{port};
        location /wellhead {{
            proxy_pass {console};
            proxy_set_header Host $host;
            proxy_ignore_headers X-Accel-Buffering;
        }}
    }}
}}"""


@contextmanager
def nginx(console: str, folder: Path) -> Iterator[str]:
    port, kinds = free_port(), ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    paths = " ".join(f"{kind}_temp_path {kind};" for kind in kinds)
    (folder / "nginx.conf").write_text(NGINX.format(temp_paths=paths, port=port, console=console))
    with serving([need("nginx"), "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"], port, {}):
        yield f"http://127.0.0.1:{port}/wellhead"


@contextmanager
def jupyter(console: str, folder: Path) -> Iterator[str]:
    port, token = free_port(), os.urandom(16).hex()
    command = [sys.executable, "-m", "jupyter_server", "--allow-root", "--ip=127.0.0.1"]
    command += [f"--port={port}", "--ServerApp.port_retries=0", "--ServerApp.base_url=/user/ann/"]
    command += ["--ServerApp.jpserver_extensions=jupyter_server_proxy=True"]
    path = f"/user/ann/proxy/{urlsplit(console).port}"
    env = {f"JUPYTER_{kind}_DIR": str(folder) for kind in ("DATA", "CONFIG", "RUNTIME")}
    with serving(command, port, env | {"JUPYTER_TOKEN": token}):
        yield f"http://127.0.0.1:{port}/user/ann/login?token={token}&next={path}"


@contextmanager
def serving(command: list[str], port: int, env: dict[str, str]) -> Iterator[None]:
    def is_listening() -> bool:
        assert process.poll() is None, command
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(command, env=os.environ | env) as process:
        try:
            until(is_listening, 120)
            yield
        finally:
            process.kill()
