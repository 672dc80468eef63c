"""`Broker.console()`. The console's own tests are in tests/interop."""

import json
import subprocess
import sys
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import pytest

import wellhead
from wellhead._wellhead import _use_datafusion

SCRIPT = (
    """CREATE STREAM orders (n int) WITH (partitions = 1); INSERT INTO orders VALUES (2), (3)"""
)


def post(url, route, **args):
    base, _, token = url.partition("#/?token=")
    headers = {"Content-Type": "application/json", "X-Wellhead-Token": token}
    return urlopen(Request(f"{base}api/{route}", json.dumps(args).encode(), headers), timeout=60)


def call(url, route, **args):
    with post(url, route, **args) as response:
        return json.loads(response.read().splitlines()[-1])


@pytest.mark.parametrize("has_datafusion", [True, False])
def test_sql_with_and_without_datafusion(tmp_path, request, has_datafusion):
    request.addfinalizer(lambda: _use_datafusion(True))
    assert _use_datafusion(has_datafusion)
    with wellhead.Broker(tmp_path) as broker:
        url = broker.console(write=True).url
        call(url, "sql/execute", sql=SCRIPT)
        result = call(url, "sql/run", sql="SELECT sum(n) FROM orders WHERE n > ?", params=[0])
        assert (result["rows"], result["warnings"]) == ([["5"]], [])
        # A declaration must not make a file of the same name readable.
        sql = """CREATE TEMPORARY STREAM "a.csv" (n int) WITH (topic = 'orders');
            SELECT * FROM read_csv('a.csv')"""
        assert "opens no files" in call(url, "sql/run", sql=sql)["error"]


def test_a_subquery_in_a_computed_column_opens_no_file(tmp_path):
    path = tmp_path / "private.csv"
    path.write_text("word\nconfidential\n")
    with wellhead.Broker(tmp_path / "data") as broker:
        url = broker.console(write=True).url
        call(url, "sql/execute", sql=SCRIPT)
        sql = f"""CREATE STREAM "{path}" (word text) WITH (topic = 'words', partitions = 1);
            CREATE STREAM s (n int, w AS (SELECT max(word) FROM "{path}")) WITH (topic = 'orders');
            DROP STREAM "{path}";"""
        assert "error" not in call(url, "sql/execute", sql=sql)
        result = call(url, "sql/run", sql="SELECT w FROM s")
        assert "confidential" not in str(result)
        assert path.name in result["error"]


def test_it_needs_its_token_and_closes_with_the_broker(tmp_path):
    with wellhead.Broker(tmp_path) as broker:
        console = broker.console()
        assert console.url in console._repr_html_()
        assert all(b["address"] for b in call(console.url, "cluster")["brokers"].values())
        with pytest.raises(HTTPError, match="401"):
            call(console.url[:-1], "cluster")
        with pytest.raises(HTTPError, match="403"):
            call(console.url, "topic/create", name="orders")
        with pytest.raises(wellhead.KafkaException, match="cannot listen"):
            broker.console(console.url.split("/")[2])
    with pytest.raises(URLError, match="refused"):
        call(console.url, "cluster")
    with pytest.raises(wellhead.KafkaException, match="closed"):
        broker.console()


def test_the_link_on_jupyterhub_uses_its_proxy(tmp_path, monkeypatch):
    monkeypatch.setenv("JUPYTERHUB_SERVICE_PREFIX", "/user/ann/")
    with wellhead.Broker(tmp_path) as broker:
        console = broker.console()
        proxied = console.url.replace("http://127.0.0.1:", "/user/ann/proxy/")
        assert console._repr_html_().startswith(f'<a href="{proxied}"')


def test_a_program_exits_during_a_live_query(tmp_path):
    program = "import wellhead; b = wellhead.Broker('d'); print(b.console(write=True).url); input()"
    command, pipe = [sys.executable, "-uc", program], subprocess.PIPE
    with subprocess.Popen(command, cwd=tmp_path, stdin=pipe, stdout=pipe, text=True) as process:
        url = process.stdout.readline().strip()
        call(url, "sql/execute", sql=SCRIPT)
        with post(url, "sql/run", sql="SELECT * FROM orders EMIT CHANGES") as live:
            assert json.loads(live.readline())["mode"] == "stream"
            process.communicate("\n", timeout=60)
    assert process.returncode == 0


def test_the_command_attaches_to_a_directory_in_use(tmp_path):
    command = [sys.executable, "-m", "wellhead", "console", "--listen", "0", "--data", tmp_path]
    with wellhead.Broker(tmp_path) as broker:
        call(broker.console(write=True).url, "topic/create", name="orders")
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                url = process.stdout.readline().split()[0]
                assert "orders" in [topic["name"] for topic in call(url, "topics")["topics"]]
                with pytest.raises(HTTPError, match="401"):
                    call(url.partition("#")[0], "topics")
            finally:
                process.terminate()
    assert process.returncode == 0
