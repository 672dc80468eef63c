"""`%load_ext wellhead` in IPython's own shell: what cells say, give, bind and close."""

import json
import re
import sys

import pytest
from conftest import NOWHERE

import wellhead

pytest.importorskip("datafusion")
shells = pytest.importorskip("IPython.core.interactiveshell")


class Cells:
    """Runs cells and keeps what they wrote."""

    def __init__(self, shell, capsys):
        self.shell, self._capsys = shell, capsys

    def run(self, text):
        self._capsys.readouterr()
        ran = self.shell.run_cell(text)
        self.out, self.err = self._capsys.readouterr()
        return ran

    def __call__(self, text):
        ran = self.run(text)
        assert ran.success, self.out + self.err
        return ran.result

    def mistake(self, text):
        ran = self.run(text)
        assert not ran.success
        said = re.sub(r"\x1b\[[\d;]*m", "", self.out + self.err).strip()
        assert "Traceback" not in said, said
        return said

    def html(self, value):
        return self.shell.display_formatter.format(value)[0].get("text/html")


@pytest.fixture
def cells(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path / "ipython"))
    monkeypatch.setenv("WELLHEAD_BOOTSTRAP", NOWHERE)
    # IPython sets the prompt, which would make later tests look like an interactive session.
    monkeypatch.setattr(sys, "ps1", "", raising=False)
    shell = shells.InteractiveShell.instance()
    shell.run_line_magic("load_ext", "wellhead")
    yield Cells(shell, capsys)
    shell.run_line_magic("unload_ext", "wellhead")
    shells.InteractiveShell.clear_instance()


ORDERS = [{"item": "tea", "n": 1, "who": {"id": 1}}, {"item": "jam", "n": 4, "who": {"id": 2}}]


@pytest.fixture
def orders(cells):
    cells("%wellhead ./data")
    wellhead.load(ORDERS, "orders")
    return cells


def servers():
    """Those that `%wellhead` named."""
    return {"bootstrap.servers": wellhead._broker.nearest_cluster().bootstrap_servers}


def test_a_directory(cells):
    shown = cells("%wellhead ./data")
    assert repr(shown) == "a broker on ./data: 0 topics"
    wellhead.load(ORDERS, "orders")
    assert "<td>orders</td><td>1</td><td>2</td>" in cells.html(cells("%wellhead"))
    # A cell that is run twice finds what it opened, another directory takes its place.
    (first,) = [b for b in wellhead._live.brokers if not b.closed]
    cells("%wellhead ./data")
    assert not first.closed
    cells("%wellhead ./other")
    assert first.closed
    cells("%unload_ext wellhead")
    assert all(b.closed for b in wellhead._live.brokers if str(b.data).startswith("./"))
    cells("%load_ext wellhead")


@pytest.mark.parametrize("first", ["", "import wellhead; broker = wellhead.Broker('./data')"])
def test_the_directory_survives_cd(cells, tmp_path, first):
    (tmp_path / "reports").mkdir()
    cells(first)
    cells("%wellhead ./data")
    with wellhead._broker._open_on("./data"):
        cells("%cd reports")
        wellhead.load(ORDERS, "orders")
        assert "<td>orders</td><td>1</td><td>2</td>" in cells.html(cells("%wellhead"))
    assert not any((tmp_path / "reports").iterdir())


@pytest.mark.parametrize(
    "line, folder",
    [
        ("./data   # a broker's directory", "data"),
        ("./a#b", "a#b"),
        ("'./a #b'  # in 'quotes'", "a #b"),
        ("./ann's # and not bob's", "ann's"),
    ],
)
def test_a_comment_is_no_part_of_a_directory(cells, tmp_path, line, folder):
    assert repr(cells(f"%wellhead {line}")) == f"a broker on ./{folder}: 0 topics"
    assert {p.name for p in tmp_path.iterdir()} - {"ipython"} == {folder}


def test_a_comment_may_end_any_first_line(orders):
    assert "orders" in orders.html(orders("%wellhead # what is there"))
    orders("%%wellhead total  # of --all\nSELECT sum(n) AS n FROM orders")
    assert orders.shell.user_ns["total"].to_pylist() == [{"n": 5}]
    assert orders("%wellhead SELECT 'a #b' AS t # a text").to_pylist() == [{"t": "a #b"}]


def test_a_broker_of_the_notebook(cells, broker):
    cells.shell.user_ns["mine"] = broker
    cells("%wellhead mine")
    cells("%unload_ext wellhead")
    assert not broker.closed, "who opened it closes it"
    cells("%load_ext wellhead")


def test_where_nothing_is(cells):
    said = cells.mistake(f"%wellhead {NOWHERE}")
    assert said.startswith(f"UsageError: cannot connect to {NOWHERE} (")
    assert "`wellhead serve`" in said and "%wellhead ./data" in said
    assert "%wellhead data:9092, or %wellhead ./data" in cells.mistake("%wellhead data")


def test_an_answer(orders):
    text = "SELECT item, sum(n) AS n FROM orders GROUP BY item ORDER BY n;"
    answer = orders(f"%%wellhead totals\n{text}\n")
    assert answer is orders.shell.user_ns["totals"]
    assert answer.to_pylist() == [{"item": "tea", "n": 1}, {"item": "jam", "n": 4}]
    assert (len(answer), answer.columns, answer["n"]) == (2, ["item", "n"], [1, 4])
    assert list(answer.to_pandas().n) == [1, 4] and answer.to_polars().height == 2
    assert "<td>jam</td><td>4</td>" in orders.html(answer) and repr(answer).endswith("2 rows")
    # It is a table for the next cell, but a topic's name is the topic's.
    assert orders("%wellhead SELECT max(n) AS n FROM totals")["n"] == [4]
    orders("%%wellhead orders\nSELECT 1 AS one FROM orders")
    assert orders("%%wellhead\nSELECT count(*) AS c, max(n) AS n FROM orders")["n"] == [4]


def test_mistakes(orders):
    for text, says, at in [
        ("SELECT item,\n  SUMM(n)\nFROM orders", "no function summ", "  ^"),
        ("SELECT item\nFROM orders ORDER item", "line 2, column 13", " " * 12 + "^"),
        ("SELECT item, itm\nFROM orders", 'no column "itm"', " " * 13 + "^"),
    ]:
        said = orders.mistake(f"%%wellhead\n{text}")
        assert says in said and said.splitlines()[-1] == at, said
    assert "did you mean orders" in orders.mistake("%%wellhead\nSELECT * FROM order_s")
    assert "no query" in orders.mistake("%%wellhead\n\n")
    assert "%%wellhead [NAME]" in orders.mistake("%%wellhead a b\nSELECT 1")
    assert "--rows takes a number" in orders.mistake("%%wellhead --rows x\nSELECT 1")
    assert "EMIT CHANGES" in orders.mistake("%%wellhead --rows 3\nSELECT 1")


def test_rows_that_are_left_out_are_told(orders):
    with wellhead.Producer(servers()) as p:
        p.produce("orders", "no JSON")
    answer = orders("%%wellhead\nSELECT count(*) AS n FROM orders")
    assert answer["n"] == [2] and answer.dropped_records[0].count == 1
    assert "1 row of orders was dropped as invalid" in orders.html(answer)


def test_a_query_that_goes_on(orders):
    text = "SELECT item, sum(n) AS n FROM orders GROUP BY item EMIT CHANGES"
    answer = orders(f"%%wellhead now --rows 2\n{text}")
    assert answer.to_pylist() == [{"item": "jam", "n": 4}, {"item": "tea", "n": 1}]
    assert orders.shell.user_ns["now"] is answer
    assert len(orders("%%wellhead\nSELECT * FROM orders EMIT CHANGES LIMIT 1")) >= 1
    with wellhead.AdminClient(servers()) as admin:
        assert admin.list_consumer_groups().result(30).valid == [], "it leaves nothing behind"


def test_an_interrupt_ends_a_view(orders, monkeypatch):
    from wellhead.notebook import _follow, live

    look, looks = _follow.Rows.look, []

    def interrupted(self, wait):
        looks.append(self)
        if len(looks) > 1:
            raise KeyboardInterrupt
        return look(self, 30)

    monkeypatch.setattr(_follow.Rows, "look", interrupted)
    answer = live("orders")
    assert sorted(answer["item"]) == ["jam", "tea"]
    with pytest.raises(wellhead.KafkaException, match="closed"):
        look(looks[0], 0)


def test_a_table_of_a_program(orders):
    from wellhead.notebook import live
    from wellhead.streams import App, count

    app = App("counts", "embedded://./data")
    counts = app.stream("orders", schema={"item": str}).group_by("item").agg(n=count())
    with app:
        app.wait_running(30)
        app.catch_up(30)
        assert sorted(live(counts, seconds=0.1, every=0.05)["item"]) == ["jam", "tea"]
        assert "<td>jam</td><td>1</td>" in orders.html(counts)
    assert "<td>jam</td><td>4</td>" in orders.html(wellhead.table("orders"))


def test_what_clients_show(orders, broker, topic):
    servers = {"bootstrap.servers": broker.bootstrap_servers}
    with wellhead.Producer(servers) as p:
        p.produce(topic, json.dumps({"a": "<b>"}), key="k")
        p.flush(30)
        assert "0 records pending" in orders.html(p)
    assert "closed" in orders.html(p)
    with wellhead.Consumer({**servers, "group.id": topic, "auto.offset.reset": "earliest"}) as c:
        c.subscribe([topic])
        batch = next(c.batches(timeout=30))
        assert "&lt;b&gt;" in orders.html(batch) and "1 records" in orders.html(batch)
        assert f"<td>{topic}</td>" in orders.html(c)
    assert "closed" in orders.html(c)
    assert f"<td>{topic}</td>" in orders.html(broker)
    with wellhead.AdminClient(servers) as a:
        assert "admin client" in orders.html(a)


def test_declarations_parameters_and_live_limits(cells, tmp_path):
    cells(f"%wellhead {tmp_path}/events")
    events = [{"n": n, "at": f"2024-01-01T00:{n:02}:00Z"} for n in range(60)]
    with wellhead.Producer({"bootstrap.servers": f"embedded:{tmp_path}/events"}) as producer:
        for event in events:
            producer.produce("events", json.dumps(event))
    assert "inferred" in repr(cells("%%wellhead\nDESCRIBE events"))
    cells("least = 50")
    cells("%%wellhead\nCREATE VIEW large AS SELECT n FROM events WHERE n >= $least")
    assert cells("%%wellhead\nSELECT count(*) AS c FROM large")["c"] == [10]
    assert cells("%%wellhead\nSELECT n FROM large EMIT CHANGES LIMIT 2")["n"] == [50, 51]
    assert cells("%%wellhead --rows 3\nSELECT n FROM events EMIT CHANGES")["n"] == [0, 1, 2]
    windows = "SELECT count(*) AS c FROM events GROUP BY TUMBLE(at, '20m') EMIT FINAL LIMIT 2"
    assert cells(f"%%wellhead\n{windows}")["c"] == [20, 20]


def test_declarations_can_be_repeated_edited_and_dropped(orders):
    stream = "CREATE STREAM o (item string, n int) WITH (topic = 'orders')"
    for least, want in [(0, 2), (0, 2), (2, 1)]:
        orders(f"%%wellhead\n{stream}; CREATE VIEW v AS SELECT * FROM o WHERE n > {least}")
        orders("%wellhead ./data")
        assert len(orders("%wellhead SELECT * FROM v")) == want
    orders("%%wellhead\nCREATE VIEW IF NOT EXISTS v AS SELECT * FROM o")
    assert "nope" in orders.mistake("%%wellhead\nCREATE VIEW v AS SELECT nope FROM o")
    assert len(orders("%wellhead SELECT * FROM v")) == 1
    for _ in range(2):
        orders("%%wellhead\nDROP VIEW IF EXISTS v")
    assert "no stream or table v" in orders.mistake("%wellhead SELECT * FROM v")
    orders("%wellhead ./other")
    assert "no stream or table o" in orders.mistake("%wellhead SELECT * FROM o")


def test_a_stored_definition_can_be_repeated_but_is_not_replaced_unasked(orders):
    cell = """%%wellhead --server
        CREATE STREAM other (a int) WITH (partitions = 1);
        -- The totals.
        create view v AS SELECT * FROM orders;
        CREATE TABLE t AS SELECT item, sum(n) AS n FROM v GROUP BY item"""
    orders(cell)
    orders(cell)
    assert orders.out == "other is unchanged\nv is unchanged\nt is unchanged\n"
    assert "use CREATE OR REPLACE" in orders.mistake(cell.replace("sum(n)", "count(*)"))
    assert "--server" in orders.mistake("%%wellhead\nDROP TABLE IF EXISTS t")
    assert orders("%wellhead SELECT sum(n) AS n FROM t")["n"] == [5]


def test_the_connection_has_its_broker(orders, broker):
    cluster = orders("cluster = %wellhead ./data\nown = cluster.broker\ncluster")
    for name in ("own", "cluster"):
        assert "orders" in repr(orders(f"%wellhead {name}"))
    assert len(wellhead.table("orders", bootstrap=cluster.broker).to_pandas()) == 2
    with pytest.raises(ValueError, match="no embedded broker: run `wellhead -b"):
        orders(f"%wellhead {broker.bootstrap_servers}").console()


def test_every_table_displays_utc(orders):
    import pandas

    frame = pandas.DataFrame({"at": pandas.to_datetime(["2024-01-01"]).tz_localize("Europe/Oslo")})
    orders.shell.user_ns["frame"] = frame
    wellhead.load(frame, "times")
    for value in [
        orders("%wellhead SELECT * FROM frame"),
        orders("%wellhead SELECT * FROM times"),
        wellhead.table("times"),
    ]:
        assert re.search("2023-12-31 23:00:00.*times in UTC", orders.html(value))
    assert list(orders("%wellhead DESCRIBE frame")) == [{"column": "at", "type": "timestamp"}]


def test_limits_hold_for_every_live_source(orders):
    from wellhead.notebook import live

    wellhead.load([{"n": n, "k": n % 100} for n in range(3000)], "many", partitions=3)
    assert len(live("SELECT k, count(*) FROM many GROUP BY k EMIT CHANGES LIMIT 5")) == 5
    assert len(live("SELECT * FROM many LIMIT 7", rows=9)) == 7
    assert len(live("SELECT * FROM many EMIT CHANGES LIMIT 0")) == 0
    for source in ["many", wellhead.table("many"), wellhead.table("many").to_arrow]:
        assert len(live(source, rows=5)) == 5


def test_a_background_view_replaces_that_of_an_earlier_run(monkeypatch):
    from unittest.mock import Mock

    from wellhead.streams import Frame, LiveView, _live_view

    def frame():
        return Frame.from_dict({"n": [1]}, {"n": "int"})

    display = Mock()
    monkeypatch.setattr(_live_view, "_notebook", lambda: display)
    first, second = LiveView(frame).start(), LiveView(frame).start().start()
    assert display.call_count == 3 and second._thread.is_alive() and not first._thread.is_alive()
    second.stop()


def test_options_may_quote_column_names(orders, monkeypatch):
    shown = []
    monkeypatch.setattr("wellhead.notebook._plot.notebook_display", lambda: lambda *_, **__: None)
    monkeypatch.setattr("wellhead.notebook._plot.draw", lambda _, chart: shown.append(chart.y))
    for option in ['"item,units sold"', "item,'units sold'"]:
        orders(f'%%wellhead --plot {option}\nSELECT item, n AS "units sold" FROM orders')
    assert shown == [["units sold"]] * 2


def test_the_listing_omits_the_internal_topics_of_queries(orders):
    orders("%%wellhead --server\nCREATE TABLE t AS SELECT item, sum(n) FROM orders GROUP BY item")
    assert repr(orders("%wellhead")).splitlines()[0].endswith(": 2 topics")
