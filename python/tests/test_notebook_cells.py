"""`%load_ext wellhead` in IPython's own shell: what cells say, give, bind and close."""

import json
import re
import sys
from datetime import timedelta

import pytest
from conftest import NOWHERE

import wellhead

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


def test_where_nothing_is(cells, monkeypatch):
    monkeypatch.setattr("wellhead.notebook._magic.PATIENCE_S", 0.2)
    said = cells.mistake(f"%wellhead {NOWHERE}")
    assert said.startswith(f"UsageError: cannot connect to {NOWHERE} (")
    assert "`wellhead serve`" in said and "%wellhead ./data" in said
    # Another test's broker would be the nearest cluster.
    monkeypatch.setattr("wellhead.notebook._magic.nearest_cluster", lambda: NOWHERE)
    assert cells.mistake("%wellhead SELECT 1").endswith("%wellhead ./data")
    assert "%wellhead data:9092, or %wellhead ./data" in cells.mistake("%wellhead data")


def test_an_answer(orders):
    text = "SELECT item, sum(n) AS n FROM orders GROUP BY item ORDER BY n;"
    answer = orders(f"%%wellhead totals\n{text}\n")
    assert answer is orders.shell.user_ns["totals"]
    assert answer.to_pylist() == [{"item": "tea", "n": 1}, {"item": "jam", "n": 4}]
    assert (len(answer), answer.columns, answer["n"]) == (2, ["item", "n"], [1, 4])
    assert list(answer.to_pandas().n) == [1, 4] and answer.to_polars().height == 2
    assert "<td>jam</td><td>4</td>" in orders.html(answer) and repr(answer).endswith("2 rows")


def test_an_interval_is_a_duration(orders):
    answer = orders("%wellhead SELECT interval '1 day 2 hours' AS span")
    assert answer["span"] == answer.to_polars()["span"].to_list() == [timedelta(hours=26)]
    assert "1 day, 2:00:00" in repr(answer)


def test_a_variable_must_be_loaded_first(orders):
    orders("import pandas, wellhead; Frame = pandas.DataFrame({'n': [7]}); number = 1")
    orders("%%wellhead totals\nSELECT sum(n) AS n FROM orders")
    for name, want in [("Frame", [7]), ("totals", [5])]:
        assert "Load it first" in orders.mistake(f"%wellhead DESCRIBE {name}")
        said, _, caret = orders.mistake(f"%wellhead SELECT n FROM {name}").splitlines()
        assert caret == " " * 14 + "^"
        orders(said.partition("Load it first: ")[2])
        assert orders(f"%wellhead SELECT n FROM {name}")["n"] == want
    assert "no stream or table number" in orders.mistake("%wellhead SELECT * FROM number")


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


def test_every_run_of_a_cell_shows_its_warnings(orders):
    with wellhead.Producer(servers()) as p:
        p.produce("orders", "no JSON")
        p.produce("orders", '{"n": 9}')
    for line, emit in [("", ""), ("", ""), ("--rows 3", "EMIT CHANGES")]:
        answer = orders(f"%%wellhead {line}\nSELECT n FROM orders {emit}")
        (warning,) = answer.warnings
        assert answer["n"] == [1, 4, 9] and "1 row of orders was dropped as invalid" in warning
        assert "1 row of orders was dropped as invalid" in answer._repr_html_()
    for _ in range(2):
        orders("%wellhead DROP TABLE IF EXISTS orders")
        assert "the topic orders keeps its rows" in orders.err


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
    assert cells("%%wellhead\nDESCRIBE events")["column"] == ["n", "at"]
    assert "inferred" in cells.out
    cells("least = 50")
    cells("%%wellhead\nCREATE TEMPORARY VIEW large AS SELECT n FROM events WHERE n >= $least")
    assert cells("%%wellhead\nSELECT count(*) AS c FROM large")["c"] == [10]
    assert cells("%%wellhead\nSELECT n FROM large EMIT CHANGES LIMIT 2")["n"] == [50, 51]
    assert cells("%%wellhead --rows 3\nSELECT n FROM events EMIT CHANGES")["n"] == [0, 1, 2]
    windows = "SELECT count(*) AS c FROM events GROUP BY TUMBLE(at, '20m') EMIT FINAL LIMIT 2"
    assert cells(f"%%wellhead\n{windows}")["c"] == [20, 20]


@pytest.mark.parametrize("place", ["./data", "own", "its address"])
def test_the_cells_keep_their_connection_until_they_name_another_cluster(cells, place):
    with wellhead.Broker("data", "127.0.0.1:0") as own:
        cells.shell.user_ns["own"] = own
        place = own.listen if place == "its address" else place
        wellhead.load(ORDERS, "orders", own)
        cells(f"%wellhead {place}")
        cells("%wellhead CREATE TEMPORARY VIEW v AS SELECT item, n / 2 AS n FROM orders")
        cells(f"%wellhead {place}")
        assert cells("%wellhead SELECT n FROM v")["n"] == [0, 2]
        view = wellhead.table("v").select("n")
        assert view.to_pylist() == wellhead.notebook.live(view, rows=2).to_pylist()
        assert view.to_pylist() == [{"n": 0}, {"n": 2}]
        cells("%wellhead ./other")
        assert "no stream or table v" in cells.mistake("%wellhead SELECT * FROM v")


def test_a_line_may_be_a_statement_that_changes_rows(orders, tmp_path):
    orders("%wellhead INSERT INTO orders (item, n) VALUES ('tea/jam', 2)")
    assert orders("%wellhead SELECT sum(n) AS n FROM orders")["n"] == [7]
    assert {p.name for p in tmp_path.iterdir()} - {"ipython"} == {"data"}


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
    wellhead.load(frame, "times")
    for value in [orders("%wellhead SELECT * FROM times"), wellhead.table("times")]:
        assert re.search("2023-12-31 23:00:00.*times in UTC", orders.html(value))


def test_limits_hold_for_every_live_source(orders):
    from wellhead.notebook import live

    wellhead.load([{"n": n, "k": n % 100} for n in range(3000)], "many", partitions=3)
    assert len(live("SELECT k, count(*) FROM many GROUP BY k EMIT CHANGES LIMIT 5")) == 5
    assert len(live("SELECT * FROM many LIMIT 7", rows=9)) == 7
    assert len(live("SELECT * FROM many EMIT CHANGES LIMIT 0")) == 0
    for source in ["many", wellhead.table("many"), wellhead.table("many").to_arrow]:
        assert len(live(source, rows=5)) == 5
    assert live(wellhead.table("many").select("k", "_offset"), rows=1).columns == ["k", "_offset"]
    assert live("SELECT n FROM many WHERE n = ?", rows=1, params=[7])["n"] == [7]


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
    orders("%wellhead CREATE MATERIALIZED VIEW t AS SELECT item, sum(n) FROM orders GROUP BY 1")
    orders("%wellhead SELECT * FROM t")
    assert repr(orders("%wellhead")).splitlines()[0].endswith(": 2 topics")
