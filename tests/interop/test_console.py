"""The web console in Chromium. Elements are found by role and label, as a screen reader does.

WELLHEAD_SCREENSHOTS=DIR saves each view in both themes.
"""

import csv
import itertools
import json
import os
import re
import time
from collections import Counter
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import pyarrow.parquet
import pytest
import wellhead
import wellhead.streams
from confluent_kafka import Producer
from conftest import need
from console import Api, Node, commit, produce, standalone
from http_proxies import jupyter, nginx
from nodes import Nodes
from playwright.sync_api import expect, sync_playwright

FLIGHTS = 5000
MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>\"'&amp;"
OFFLINE = [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-quic",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
expect.set_options(timeout=60_000)


class Tab:
    def __init__(self, page):
        self.page, self.main = page, page.get_by_role("main")
        self.dialog = page.get_by_role("dialog")

    def open(self, url, view="", **params):
        self.page.goto(f"{url}#/{view}?{urlencode(params)}")

    def scope(self):
        return self.dialog if self.dialog.count() else self.page

    def press(self, *buttons):
        for name in buttons:
            self.scope().get_by_role("button", name=name, exact=True).click()

    def follow(self, *links):
        for name in links:
            self.page.get_by_role("link", name=name, exact=True).first.click()

    def field(self, label):
        return self.scope().get_by_label(label, exact=True)

    def fill(self, values):
        for label, value in values.items():
            self.field(label).fill(value)

    def confirm(self, verb, kind, name):
        self.press(verb)
        self.fill({f"Type the {kind}'s name to confirm": name})
        self.press(f"{verb} {kind}")

    def rows(self, table):
        return self.page.get_by_role("table", name=table, exact=True).locator("tbody tr")

    def stat(self, label):
        return self.page.locator(f"dt:text-is('{label}') + dd")

    def sees(self, text):
        expect(self.page.locator("body")).to_contain_text(text)

    def run(self, sql):
        self.field("SQL").fill(sql)
        self.page.keyboard.press("Control+Enter")

    def shot(self, name):
        """Checks that the view fits the window."""
        assert self.page.evaluate("document.documentElement.scrollWidth <= innerWidth"), name
        if folder := os.environ.get("WELLHEAD_SCREENSHOTS"):
            for theme in ("dark", "light"):
                self.page.emulate_media(color_scheme=theme)
                self.page.screenshot(path=f"{folder}/{name}-{theme}.png", caret="initial")


@pytest.fixture(scope="module")
def browser():
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(
            executable_path=need("chromium"), args=["--disable-gpu", *OFFLINE]
        )


@pytest.fixture
def tab(browser):
    """Fails on a script error, an alert, a violated policy or a request to another host."""
    problems, hosts = [], set()
    with browser.new_context(viewport={"width": 1280, "height": 800}) as context:
        context.set_default_timeout(60_000)
        page = context.new_page()
        page.on("pageerror", lambda error: problems.append(error.stack))
        page.on("dialog", lambda dialog: (problems.append(dialog.message), dialog.dismiss()))
        page.on(
            "console",
            lambda message: problems.append(message.text) if message.type == "error" else None,
        )
        page.on("request", lambda request: hosts.add(urlsplit(request.url).netloc))
        yield Tab(page)
    assert [p for p in problems if not p.startswith("Failed to load resource")] == []
    assert len(hosts) == 1


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = Node(tmp_path_factory.mktemp("console") / "data")
    yield node
    node.stop()


@pytest.fixture(scope="module")
def flights(node):
    """The first flights, as JSON records and as dicts."""
    with open(Path(os.environ["WELLHEAD_DATA"]) / "flights.csv") as file:
        rows = list(itertools.islice(csv.DictReader(file), FLIGHTS))
    columns = "carrier flight origin dest dep_delay distance time_hour".split()
    lines = [",".join(columns), *(",".join(row[name] for name in columns) for row in rows)]
    (node.data.parent / "flights.csv").write_text("\n".join(lines))
    node.run("load", "flights.csv", "--key", "carrier", "--partitions", 4)
    return rows


def test_empty_states_keyboard_and_themes(tab, server):
    with standalone(server.address) as url:
        tab.open(url)
        tab.sees("Healthy")
        tab.page.keyboard.press("Tab")
        tab.page.keyboard.press("Enter")
        expect(tab.main).to_be_focused()
        for link, text in {
            "Consumer groups": "No consumer groups",
            "Queues": "No queues",
            "Transactions": "No open transactions",
            "Queries": "No continuous queries",
            "Schemas": "No schema registry",
            "Users and ACLs": "No ACLs",
            "SQL": "stores no streams",
            "Topics": "No topics",
        }.items():
            tab.page.get_by_role("link", name=link).press("Enter")
            tab.sees(text)
            expect(tab.main).to_be_focused()
        expect(tab.page).to_have_title("Topics · Wellhead")
        expect(tab.main.get_by_role("button", name="Create topic")).to_have_count(0)
        tab.shot("empty")
        tab.field("Theme").select_option("Dark")
        tab.page.reload()
        expect(tab.page.locator("html")).to_have_css("background-color", "rgb(15, 19, 24)")
        tab.open(url, "topic", name="absent")
        tab.sees("Not found")


def test_finding_flights(tab, node, flights):
    commit(node, "dashboard", "flights", [0, 0, 0, 0])
    tab.open(node.url, "topics")
    expect(tab.rows("Topics").filter(has_text="flights")).to_contain_text(
        re.compile(r"5,000\d+ KiB0/sdashboard$")
    )
    tab.shot("topics")
    tab.follow("flights")
    tab.sees("100 records")
    newest = tab.rows("Records").first.text_content()
    tab.follow("Older")
    expect(tab.rows("Records").first).not_to_have_text(newest)

    late = [
        f for f in flights if f["origin"] == "JFK" and int(f["dep_delay"].replace("NA", "0")) > 120
    ]
    tab.page.keyboard.press("/")
    tab.page.keyboard.insert_text("origin = 'JFK' AND dep_delay > 120")
    tab.page.keyboard.press("Enter")
    tab.sees(f"{len(late)} records · scanned 5,000 of 5,000")
    tab.shot("records")
    tab.fill({"Key": "MQ"})
    tab.press("Search")
    expect(tab.rows("Records")).to_have_count(sum(f["carrier"] == "MQ" for f in late))
    tab.page.go_back()
    expect(tab.field("Key")).to_have_value("")
    expect(tab.rows("Records")).to_have_count(len(late))
    tab.rows("Records").first.click()
    tab.page.reload()
    expect(tab.dialog).to_contain_text('"origin": "JFK"')
    tab.shot("record")
    tab.page.keyboard.press("Escape")

    tab.follow("Records")
    tab.field("From").select_option("Offset")
    tab.fill({"Offset": "42"})
    tab.press("Search")
    expect(tab.rows("Records").first.get_by_role("link")).to_have_text("42")
    tab.field("From").select_option("Time")
    tab.fill({"Time (UTC)": "2200-01-01T00:00"})
    tab.press("Search")
    tab.sees("No matching records")
    tab.follow("Partitions")
    expect(tab.rows("Partitions")).to_have_count(4)
    tab.shot("partitions")
    tab.page.set_viewport_size({"width": 420, "height": 800})
    tab.shot("narrow")


def test_lag_and_a_reset_with_a_preview(tab, node, flights):
    commit(node, "billing", "flights", [10, 10, 10, 10])
    tab.open(node.url, "groups")
    expect(tab.rows("Groups").filter(has_text="billing")).to_contain_text("4,960")
    tab.shot("groups")
    tab.follow("billing")
    expect(tab.stat("Time lag")).to_have_text(re.compile(r"[1-9].* (ms|s|min)"))
    tab.press("Reset offsets", "Preview")
    expect(tab.rows("Preview")).to_contain_text(["Replays 10 records"] * 4)
    tab.shot("reset")
    tab.press("Cancel")
    assert Api(node.url)("group", name="billing")["lag"] == 4960
    tab.press("Reset offsets")
    tab.field("Reset to").select_option("The end")
    tab.press("Preview", "Reset offsets")
    expect(tab.stat("Lag")).to_have_text("0")
    chart = tab.page.get_by_role("figure", name="Lag in records")
    chart.hover(position={"x": 62, "y": 50})
    expect(chart).to_contain_text("4,960")
    tab.shot("group")


def test_sql_tables_charts_and_downloads(tab, node, flights):
    tab.open(node.url, "topic", name="flights")
    tab.follow("Query with SQL")
    expect(tab.field("SQL")).to_have_value("SELECT * FROM flights LIMIT 100;")
    tab.press("Run")
    expect(tab.rows("Result")).to_have_count(100)
    tab.shot("sql")
    tab.run("SELECT carrier, count(*) AS n FROM flights GROUP BY 1 ORDER BY 1")
    counts = sorted(Counter(flight["carrier"] for flight in flights).items())
    expect(tab.rows("Result")).to_have_text([f"{carrier}{n}" for carrier, n in counts])
    for label, read in {
        "CSV": lambda path: csv.DictReader(path.read_text().splitlines()),
        "CSV (;)": lambda path: csv.DictReader(path.read_text().splitlines(), delimiter=";"),
        "JSON lines": lambda path: map(json.loads, path.read_text().splitlines()),
        "Parquet": lambda path: pyarrow.parquet.read_table(path).to_pylist(),
    }.items():
        with tab.page.expect_download() as download:
            tab.press(label)
        assert [(row["carrier"], int(row["n"])) for row in read(download.value.path())] == counts
    tab.press("Chart")
    chart = tab.page.get_by_role("figure", name="n by carrier")
    chart.hover(position={"x": 70, "y": 50})
    expect(chart).to_contain_text(str(counts[0][1]))
    tab.shot("bars")
    tab.run("SELECT carier FROM flights")
    expect(tab.page.get_by_role("alert")).to_contain_text("carrier")


def test_the_editor_is_a_connection(tab: Tab, node: Node) -> None:
    def apply(sql: str) -> None:
        tab.fill({"SQL": sql})
        tab.press("Apply to cluster", "Apply")

    tab.open(node.url, "sql")
    tab.run('CREATE TABLE "user" (name text PRIMARY KEY, seen timestamptz)')
    expect(tab.page.get_by_role("alert")).to_contain_text('use "Apply to cluster"')
    apply("""CREATE TABLE "user" (name text PRIMARY KEY, seen timestamptz);
INSERT INTO "user" VALUES ('ann', '2024-01-31 12:00:00.25'), ('bob', '2024-02-01');
SELECT * FROM "user" ORDER BY name""")
    tab.sees("2 rows into user")
    seen = ["ann2024-01-31 12:00:00.25+00", "bob2024-02-01 00:00:00+00"]
    expect(tab.rows("Result")).to_have_text(seen)
    expect(tab.main.get_by_role("button", name="Parquet")).to_have_count(0)
    expect(tab.page.get_by_role("complementary", name="Catalog")).to_contain_text("user table")
    tab.shot("applied")
    apply("""DELETE FROM "user" WHERE name = 'bob' RETURNING name""")
    expect(tab.rows("Result")).to_have_text(["bob"])

    tab.open(node.url, "topic", name="user")
    tab.follow("Query with SQL")
    expect(tab.field("SQL")).to_have_value('SELECT * FROM "user" LIMIT 100;')
    tab.press("Run")
    expect(tab.rows("Result")).to_have_text(seen[:1])

    tab.follow("Queries")
    tab.press("Create query")
    tab.fill({"Statements": 'CREATE MATERIALIZED VIEW names AS SELECT name FROM "user"'})
    tab.press("Review", "Apply")
    tab.follow("names")
    tab.press("Pause", "Pause")
    expect(tab.stat("State")).to_have_text("Paused")
    tab.follow("SQL")
    apply('DROP TABLE "user" CASCADE')
    tab.sees("stores no streams")

    # The catalog can change before the script ends. Unlike the shortcut, the button waits for that.
    tab.fill({"SQL": "SELECT ARRAY[10, 20][1]"})
    tab.press("Run")
    expect(tab.rows("Result")).to_have_text(["10"])
    tab.follow("Topics", "SQL")
    expect(tab.field("SQL")).to_have_value("SELECT ARRAY[10, 20][1]")


@pytest.mark.parametrize("kind", ["date", "timestamp", "timestamptz"])
def test_a_chart_has_a_time_axis_and_keeps_null_apart(tab: Tab, node: Node, kind: str) -> None:
    tab.open(node.url, "sql", show="chart")
    rows = "('null', '2024-03-01', 1), (NULL, '2024-03-01', 2), (NULL, '2024-01-01', 4)"
    tab.run(f"SELECT who, day::{kind} AS day, n FROM (VALUES {rows}) AS t (who, day, n)")
    chart = tab.page.get_by_role("figure", name="n by day")
    expect(chart.locator("th")).to_have_text(["UTC", '"null"', "null"])
    chart.hover(position={"x": 70, "y": 50})
    expect(chart.locator("td")).to_have_text(["2024-01-01 00:00:00", "–", "4"])
    tab.field("X axis").select_option("who")
    tab.field("Series").select_option("One")
    chart = tab.page.get_by_role("figure", name="n by who")
    chart.hover(position={"x": 70, "y": 50})
    expect(chart.locator("td")).to_have_text(['"null"', "1"])


def test_lists_keep_spaces(tab: Tab, node: Node) -> None:
    produce(node, "spaced", [{"key": " a  b", "value": "c   d\ne", "headers": {"f": "g  h"}}])
    tab.open(node.url, "topic", name="spaced")
    expect(tab.rows("Records")).to_have_count(1)
    assert tab.rows("Records").locator("td").all_inner_texts()[3:] == [" a  b", "c   d↵e"]
    tab.rows("Records").click()
    expect(tab.rows("Headers")).to_have_count(1)
    assert tab.rows("Headers").locator("td").all_inner_texts() == ["f", "g  h"]


def test_retention_is_chosen_and_listed(tab: Tab, node: Node) -> None:
    for name, configs in {
        "kept-default": [],
        "kept-keys": [["cleanup.policy", "compact"]],
        "kept-little": [["retention.ms", "3600000"], ["retention.bytes", "1048576"]],
    }.items():
        Api(node.url)("topic/create", name=name, configs=configs)
    tab.open(node.url, "topics")
    tab.press("Create topic")
    tab.field("Retention").select_option("Forever")
    tab.fill({"Name": "kept-all", "Configs, one per line": "retention.ms=1"})
    tab.press("Create")
    expect(tab.dialog.get_by_role("alert")).to_contain_text("Retention is set twice")
    tab.fill({"Configs, one per line": ""})
    tab.press("Create")
    tab.sees("No records")
    tab.open(node.url, "topics", q="kept-")
    retentions = ["Forever", "7 d", "Compacted", "1 h, 1 MiB per partition"]
    expect(tab.rows("Topics").locator("td:nth-child(5)")).to_have_text(retentions)
    tab.shot("retention")


def test_stored_queries(tab, node, flights):
    tab.open(node.url, "queries")
    tab.press("Create query")
    script = """CREATE STREAM departures (origin text, dep_delay int, time_hour timestamptz)
  WITH (topic = 'flights', timestamp = 'time_hour', grace = '2 days');
CREATE STREAM delayed AS SELECT * FROM departures WHERE dep_delay > 60;
CREATE MATERIALIZED VIEW hourly AS
  SELECT origin, count(*) AS n FROM departures GROUP BY origin, TUMBLE('1h')"""
    tab.fill({"Statements": script})
    tab.press("Review", "Apply")
    graph = tab.page.get_by_role("figure", name="Data flow")
    expect(graph.get_by_role("link")).to_have_count(5)
    expect(graph).to_contain_text(re.compile(r"hourlyRunning [\d,.]+/sWatermark 2013-01"))
    tab.shot("queries")
    tab.follow("hourly")
    tab.press("Pause", "Pause")
    expect(tab.stat("State")).to_have_text("Paused")
    tab.shot("query")
    tab.press("Resume", "Resume")
    expect(tab.stat("State")).to_have_text("Running")

    tab.follow("Cluster")
    tab.sees("Healthy")
    tab.follow("Consumer groups", "Query hourly")
    expect(tab.stat("Lag")).to_have_text("0")

    tab.open(node.url, "sql", show="chart")
    tab.page.reload()
    tab.run("""SELECT window_start, origin, count(*) AS flights
FROM departures
GROUP BY origin, TUMBLE('1 hour')
EMIT CHANGES""")
    expect(tab.page.get_by_role("figure")).to_contain_text(re.compile("EWR.*JFK.*LGA"))
    tab.shot("lines")
    tab.fill({"SQL": "DROP STREAM departures CASCADE"})
    tab.press("Apply to cluster")
    expect(tab.dialog).to_contain_text("permanently")
    tab.press("Apply")
    tab.sees("stores no streams")


def test_the_statements_of_a_pipeline_in_the_graph(tab, node):
    tab.open(node.url, "queries")
    tab.press("Create query")
    script = """CREATE TABLE sales (item text, n integer);
CREATE PIPELINE shop AS BEGIN
  CREATE MATERIALIZED VIEW sold AS SELECT item, sum(n) AS n FROM sales GROUP BY item;
  CREATE MATERIALIZED VIEW best AS SELECT max(n) AS n FROM sold;
END"""
    tab.fill({"Statements": script})
    tab.press("Review", "Apply")
    tab.follow("shop")
    nodes = tab.page.get_by_role("figure").get_by_role("link")
    expect(nodes).to_contain_text(["sales", "sold", "best", "shop: sold", "shop: best"])
    edges = tab.page.get_by_role("figure").locator("path")
    expect(edges).to_have_count(4)
    tab.shot("pipeline")

    tab.open(node.url, "sql")
    tab.fill({"SQL": "DROP PIPELINE shop; DROP TABLE sales"})
    tab.press("Apply to cluster")
    expect(tab.dialog).to_contain_text("permanently")
    tab.press("Apply")
    tab.sees("stores no streams")


def test_an_application_in_the_graph(tab, node, flights):
    app = wellhead.streams.App("airport-counter", node.address)
    origins = app.stream("flights", {"origin": "string"}).group_by("origin")
    origins.agg(n=wellhead.streams.count()).to("airports")
    with app:
        app.wait_running(60)
        app.catch_up(60)
    tab.open(node.url, "queries")
    tab.follow("airport-counter")
    nodes = tab.page.get_by_role("figure").get_by_role("link")
    expect(nodes).to_contain_text(["flights", "airports", "airport-counterStopped"])
    expect(tab.stat("Lag")).to_have_text("0")
    tab.shot("application")


def test_a_topic_from_creation_to_deletion(tab, node):
    tab.open(node.url, "topics")
    tab.press("Create topic")
    tab.fill({"Name": "not valid", "Configs, one per line": "retention.ms=3600000"})
    tab.press("Create")
    expect(tab.dialog.get_by_role("alert")).to_be_visible()
    tab.shot("create")
    tab.fill({"Name": "constructor"})
    tab.press("Create")
    tab.sees("No records")
    tab.press("Produce record")
    tab.fill({"Key": "k", "Value": '{"item": "tea"}', "Headers, one per line": "a=b=c"})
    tab.press("Produce")
    expect(tab.rows("Records")).to_contain_text(["tea"])
    assert node.run("consume", "constructor", "-e", "-f", "%k %h").strip() == "k a=b=c"
    tab.press("Add partitions")
    tab.fill({"New total (now 1)": "2"})
    tab.press("Add")
    expect(tab.stat("Partitions")).to_have_text("2")

    tab.follow("Configs")
    expect(tab.rows("Configs")).to_contain_text(["3600000 (1 h)"])
    tab.shot("configs")
    tab.press("Edit")
    tab.fill({"Value": str(2**63 - 1)})  # tchiotludo/akhq#2402 rounded it
    tab.press("Save")
    expect(tab.rows("Configs")).to_contain_text([str(2**63 - 1)])
    tab.press("Reset", "Reset")
    tab.sees("Every config has its default value")

    tab.follow("SQL")
    tab.run("""CREATE TEMPORARY STREAM constructor (item text);
SELECT item, count(*) FROM constructor GROUP BY item EMIT CHANGES""")
    expect(tab.rows("Result")).to_have_text(["tea1"])
    produce(node, "constructor", [{"value": '{"item": "tea"}'}])
    expect(tab.rows("Result")).to_have_text(["tea2"])
    tab.press("Stop")
    tab.sees("Stopped")

    tab.follow("Topics", "constructor")
    tab.press("Delete")
    for name, outcome in [("other", "does not match"), ("constructor", "Deleted constructor")]:
        assert "constructor" in node.run("topic", "list")
        tab.fill({"Type the topic's name to confirm": name})
        tab.press("Delete topic")
        tab.sees(outcome)
    assert "constructor" not in node.run("topic", "list")


def test_markup_and_large_numbers_stay_as_they_are(tab, node):
    """Rounded numbers: redpanda-data/console#630. Names that break URLs: tchiotludo/akhq#1101."""
    value = json.dumps({"id": 2**62 + 1, MARKUP: MARKUP})
    produce(node, "markup", [{"key": MARKUP, "value": value, "headers": {MARKUP: MARKUP}}])
    group = f"../a/b?c=%2F#d+{MARKUP}"
    commit(node, group, "markup", [0])
    injected = tab.main.locator("img, script")
    tab.open(node.url, "groups")
    tab.follow(group)
    expect(tab.page.get_by_role("heading", level=1)).to_have_text(group)
    expect(tab.stat("Lag")).to_have_text("1")
    tab.follow("markup", "0")
    expect(tab.rows("Headers")).to_have_text([MARKUP * 2])
    expect(tab.dialog.locator("pre")).to_have_text(
        [MARKUP, json.dumps(json.loads(value), indent=2)]
    )
    expect(injected).to_have_count(0)
    tab.field("Key format").select_option("Hex")
    tab.sees("3c 69 6d 67")
    tab.shot("hex")
    tab.press("Close")
    tab.follow("Query with SQL")
    tab.press("Run")
    expect(tab.rows("Result")).to_have_text([f"{MARKUP}{2**62 + 1}{MARKUP}"])
    tab.press("Chart")
    expect(tab.page.get_by_role("figure")).to_contain_text(MARKUP)
    expect(injected).to_have_count(0)


def test_finding_resending_and_deleting(tab, node):
    Api(node.url)("topic/create", name="guests", partitions=2)
    names = ["José", "invoice\u202efdp.exe"]
    records = [
        {"key": (42 + n).to_bytes(8, "big"), "value": json.dumps({"name": name}), "partition": n}
        for n, name in enumerate(names)
    ]
    produce(node, "guests", records)
    commit(node, "reception", "guests", [1])
    tab.open(node.url, "group", name="reception")
    expect(tab.stat("Lag")).to_have_text("Unknown")
    tab.shot("stuck")
    tab.confirm("Delete", "group", "reception")
    tab.sees("Deleted reception")
    assert "reception" not in node.run("group", "list")

    tab.open(node.url, "topic", name="guests")
    tab.sees(r"invoice\u202efdp.exe")
    tab.shot("keys")
    tab.fill({"SQL filter": "josé"})
    tab.press("Search")
    tab.follow("Search for the text “josé” instead")
    expect(tab.rows("Records")).to_have_text([re.compile("42 int64.*José")])
    tab.rows("Records").click()
    expect(tab.dialog).to_contain_text("int64 42")
    tab.press("Resend")
    tab.shot("resend")
    tab.press("Resend record")
    expect(tab.rows("Records")).to_have_count(2)
    tab.confirm("Empty", "topic", "guests")
    expect(tab.stat("Records")).to_have_text("0")


@pytest.mark.parametrize("proxy", [nginx, pytest.param(jupyter, marks=pytest.mark.slow)])
def test_streamed_routes_behind_a_proxy(tab, node, tmp_path, proxy):
    def lines(button):
        with tab.page.expect_download() as download:
            tab.press(button)
        return len([json.loads(line) for line in download.value.path().read_text().splitlines()])

    topic = proxy.__name__
    produce(node, topic, [{"value": json.dumps({"item": "tea", "pad": "x" * 300_000})}] * 9)
    with proxy(node.url, tmp_path) as url:
        tab.open(url, "topic", name=topic)
        tab.sees("9 records")
        assert lines("JSON lines") == 9
        tab.field("From").select_option("Live")
        tab.sees("9 records received")
        produce(node, topic, [{"value": '{"item": "nougat"}'}])
        tab.sees("nougat")
        tab.shot(topic)
        with tab.page.expect_response("**/scan/cancel"):
            tab.follow("SQL")
        tab.run(f"SELECT item FROM {topic} EMIT CHANGES")
        expect(tab.rows("Result")).to_have_count(10)
        produce(node, topic, [{"value": '{"item": "fudge"}'}])
        tab.sees("fudge")
        assert lines("JSON lines") == 11


@pytest.mark.slow
def test_many_live_tabs(tab, node):
    produce(node, "watched", [{"value": "before"}])
    watchers = [Tab(tab.page.context.new_page()) for _ in range(12)]
    for watcher in watchers:
        watcher.open(node.url, "topic", name="watched", **{"from": "live"})
        watcher.sees("1 record received")
    produce(node, "watched", [{"value": "after"}])
    tab.open(node.url, "topic", name="watched")
    for each in [tab, *watchers]:
        expect(each.rows("Records")).to_contain_text(["after", "before"])


@pytest.mark.slow
def test_a_live_view_restarts_after_its_lease_expired(tab, node):
    produce(node, "slept", [{"value": "before"}])
    tab.open(node.url, "topic", name="slept", **{"from": "live"})
    tab.sees("1 record received")
    with tab.page.expect_response(lambda response: response.status == 410):
        tab.page.route("**/scan/poll", lambda route: (time.sleep(35), route.continue_()), times=1)
    produce(node, "slept", [{"value": "after"}])
    tab.sees("2 records received")


def test_schema_differences(tab, node):
    """With a slash in the subject, as in provectus/kafka-ui#1995."""
    for kind, more in [("int", []), ("long", [{"name": "gate", "type": "string", "default": ""}])]:
        fields = [{"name": "number", "type": kind}, *more]
        node.register("air/flight", json.dumps({"type": "record", "name": "F", "fields": fields}))
    tab.open(node.url, "schemas")
    tab.sees("air/flight")
    tab.shot("schemas")
    tab.follow("air/flight")
    expect(tab.page.get_by_role("deletion")).to_have_text(['"type": "int"'])
    expect(tab.page.get_by_role("insertion")).to_contain_text(["long", "gate"])
    tab.shot("schema")
    tab.field("Version").select_option("1")
    expect(tab.main.locator("pre")).not_to_contain_text("gate")


def test_an_open_transaction_and_what_it_blocks(tab, node):
    producer = Producer(
        {
            "bootstrap.servers": node.address,
            "transactional.id": "checkout",
            "transaction.timeout.ms": 600_000,
        }
    )
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("payments", "undecided")
    producer.flush(60)
    produce(node, "payments", [{"value": "waiting"}] * 2)
    commit(node, "ledger", "payments", [0])
    tab.open(node.url, "transactions")
    cells = tab.page.get_by_role("region", name="checkout").get_by_role("cell")
    expect(cells).to_have_text(["payments", "0", "0", "3", "ledger"])
    tab.shot("transactions")
    cells.nth(2).get_by_role("link").click()
    tab.sees("Pending undecided")
    tab.sees("An open transaction hides 3 records")
    tab.shot("pending")
    producer.commit_transaction(60)
    tab.follow("Transactions")
    tab.sees("No open transactions")


def test_dead_letters_and_redrive(tab, node):
    def send(job):
        if b"@" not in job.value():
            raise wellhead.Reject("not an address")

    with wellhead.JobQueue("emails", node.address) as queue:
        queue.put_many(["ada@example.com", "nobody"])
        queue.work(send, until_empty=True)
    tab.open(node.url, "queues")
    tab.sees("emails")
    tab.shot("queues")
    tab.follow("emails")
    expect(tab.stat("Dead-lettered")).to_have_text("1")
    expect(tab.stat("State")).to_have_text("No workers")
    tab.shot("queue")
    tab.follow("Dead letters")
    expect(tab.rows("Records")).to_contain_text(["not an address"])
    tab.shot("dead-letters")
    tab.rows("Records").filter(has_text="nobody").click()
    expect(tab.dialog).to_contain_text("not an address")
    tab.shot("dead-letter")
    tab.press("Close", "Redrive dead letters", "Preview", "Redrive 1 record")
    tab.sees("Redrove 1 record")
    tab.press("Redrive dead letters", "Preview")
    tab.sees("no new dead letters")
    assert node.run("consume", "emails", "-e").split().count("nobody") == 2
    tab.press("Cancel")
    tab.confirm("Delete", "queue", "emails")
    tab.sees("No queues")


def test_a_user_without_permission(tab, tmp_path, request):
    node = Node(tmp_path / "wellhead-data", "--sasl")
    request.addfinalizer(node.stop)
    node.run("user", "add", "root", "--admin", stdin="root-password")
    node.run("user", "add", "ann", stdin="ann-password")
    for topic in ("public", "listed", "secret"):
        node.run("produce", topic, stdin=f"{topic} record")
    node.run("acl", "grant", "ann", "read", "public")
    node.run("acl", "grant", "ann", "describe", "listed")

    def sign_in(user, password):
        tab.fill({"User": user, "Password": password})
        tab.press("Sign in")

    tab.open(node.url, "topics")
    sign_in("ann", "wrong")
    tab.sees("Authentication failed")
    tab.shot("sign-in")
    sign_in("ann", "ann-password")
    expect(tab.rows("Topics").get_by_role("link")).to_have_text(["listed", "public"])
    tab.follow("public")
    tab.sees("public record")
    tab.follow("Topics", "listed")
    tab.sees("You need the Read permission")
    tab.shot("denied")
    tab.follow("Cluster")
    tab.sees("Health unknown")
    expect(tab.rows("Cost of a failure")).to_contain_text(["No broker would remain"])
    tab.shot("unknown")
    tab.follow("SQL")
    tab.run("""CREATE TEMPORARY STREAM secret (line text) WITH (format = 'text');
SELECT * FROM secret""")
    tab.sees("Permission denied")
    tab.follow("Users and ACLs")
    expect(tab.page.get_by_role("alert")).to_contain_text(["Permission denied"] * 2)
    tab.press("Sign out")
    sign_in("root", "root-password")
    expect(tab.rows("ACLs").filter(has_text="User:ann")).to_contain_text(["public"])
    tab.shot("security")


def test_a_broker_that_stops_and_returns(tab, server):
    produce(server, "events", [{"value": "before"}])
    with standalone(server.address, "--host", "console.example") as url:
        tab.page.goto(url)
        tab.follow("Topics", "events")
        tab.field("From").select_option("Live")
        tab.sees("1 record received")
        server.kill()
        tab.sees("The cluster does not respond")
        expect(tab.rows("Records")).to_contain_text(["before"])
        tab.shot("outage")
        server.start()
        produce(server, "events", [{"value": "after"}])
        expect(tab.rows("Records")).to_contain_text(["after", "before"])
        expect(tab.page.get_by_role("alert")).to_have_count(0)
        tab.press("Stop")
        tab.sees("Stopped")
    tab.sees("The console is unreachable")


def test_the_cost_of_one_more_failure(tab, tmp_path, request):
    nodes = Nodes(tmp_path, 3)
    request.addfinalizer(lambda: [node.kill() for node in nodes.all])
    nodes.together()
    with standalone(nodes.all[0].address, "--write") as url:
        Api(url)(
            "topic/create",
            name="orders",
            partitions=3,
            replicas=3,
            configs=[["min.insync.replicas", "2"]],
        )
        tab.open(url)
        costs = tab.rows("Cost of a failure")
        expect(costs).to_contain_text(["No outage"] * 3)
        expect(tab.rows("Brokers").filter(has_text="Controller")).to_have_count(1)
        tab.shot("cluster")
        nodes.all[2].stop()
        tab.sees("Broker 3 is down. 3 under-replicated partitions.")
        expect(costs).to_have_text([re.compile("3 partitions would reject writes.*quorum")] * 2)
        tab.shot("degraded")
        nodes.all[2].start()
        tab.sees("Healthy")
        tab.follow("Broker 1")
        expect(tab.rows("Configs")).to_contain_text(["listeners"])
        tab.shot("broker")
