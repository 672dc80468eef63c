"""Programs that release 0.1.0 ran with correct results still run. Options without effect, and
functions whose meaning changed, get a warning."""

import pytest

STREAMS = """
    from wellhead.streams import App, TestDriver
    app = App("released")
    people = app.global_table("people", schema={"name": str}, key="id")
    orders = app.stream("orders", schema={"n": int}, key="id")
    %s.to("out")
    driver = TestDriver(app)
    driver.pipe("people", {"name": "Ann"}, key="a")
    driver.pipe("orders", {"n": 100}, key="a")
    print(driver.values("out"))
"""

CLIENT = """
    import sys, wellhead
    with wellhead.Broker(sys.argv[1], **%r) as broker:
        conf = {"bootstrap.servers": broker.bootstrap_servers, **%r}
        with wellhead.Producer(conf) as producer:
            producer.produce("t", "value")
        with wellhead.Consumer({**conf, "group.id": "g", "auto.offset.reset": "earliest"}) as c:
            c.subscribe(["t"])
            print(c.poll(60).value().decode())
"""


def test_a_function_whose_meaning_changed_gets_a_warning(python):
    done = python(STREAMS % 'orders.select(l="log(n)")')
    assert "'l': 2.0" in done.stdout and "log10(x) or ln(x)" in done.stderr, done


def test_a_join_option_without_effect_is_refused(python):
    done = python(STREAMS % 'orders.join(people, grace="1s")')
    assert "ValueError" in done.stderr and "grace has no effect" in done.stderr, done


@pytest.mark.parametrize(
    "broker, client",
    [
        ({"process.roles": "controller"}, {}),
        ({"max.connections.per.ip": 0}, {}),
    ],
    ids=lambda properties: next(iter(properties), ""),
)
def test_properties(python, tmp_path, broker, client):
    done = python(CLIENT % (broker, client), tmp_path / "data")
    assert done.stdout == "value\n", done
    assert next(iter(broker or client)) in done.stderr, done
