"""Clients side by side: ours in Rust, Go and Python beside librdkafka, Java, franz-go and confluent's, each against one Wellhead
broker. Each is a process of its own that says its rate and the CPU it took; they run in turn."""

import json
import sys

import broker
from common import HERE, OURS, Wellhead, go_program, plot, run, section, spread, steady, table, topic

RECORDS = 2_000_000
# Of Python's ways, as many as each takes a second or more for; the first columns of a process load half of pandas.
WAYS = {"produce": 2_000_000, "produce-reports": 1_000_000, "produce-async": 100_000, "poll": 2_000_000, "consume": 4_000_000, "batches": 12_000_000, "poll-async": 200_000}
SLOW = {"produce": 1_000_000, "produce-async": 20_000, "poll": 1_000_000, "consume": 2_000_000, "poll-async": 20_000}
TITLES = {
    "produce": "`produce()`, a record a call",
    "produce-reports": "`produce()` with a callback a record",
    "produce-async": "`await produce()` from 100 tasks",
    "poll": "`poll()`, a record a call",
    "consume": "`consume(10000)`",
    "batches": "`batches()` into Arrow",
    "poll-async": "`await poll()`",
}


def rust(server, verb, name, records=RECORDS):
    out = json.loads(run([Wellhead.binary, "--bootstrap", server.address, "--json", "bench", verb, "--topic", name, "-n", records, "-s", 100]))
    return out["records_per_s"], out["cpu_us_per_record"]


def librdkafka(server, verb, name):
    rate, cpu = broker.librdkafka_produce(server, name, RECORDS, 100) if verb == "produce" else broker.librdkafka_consume(server, name, RECORDS, 4)
    return float(rate), cpu / RECORDS * 1e6  # Here the generator is the subject.


def jvm(server, verb, name):
    if verb == "produce":
        rate, cpu = broker.java_produce(server, name, RECORDS, 100)
    else:
        out = broker.java_consume(server, name, RECORDS, f"g-{name}-{server.cpu()}")
        rate, cpu = out["consume_per_s"], out["consume_client_cpu_s"]
    return rate, cpu / RECORDS * 1e6


def go(which, many=False):
    program = go_program(which)

    def measure(server, verb, name):
        if many and verb == "consume":
            verb = "consume-many"
        out = json.loads(run([program, "-n", RECORDS, "-s", 100, "-p", 4, verb, server.address, name]))
        return out["records_per_s"], out["cpu_us_per_record"]

    return measure if program else None


def programs():
    out = {"wellhead (Rust)": rust, "librdkafka": librdkafka, "java": jvm, "franz-go": go("franz"), "wellhead (Go)": go("wellhead"), "wellhead (Go, many a call)": go("wellhead", many=True), "confluent-kafka-go": go("confluent")}
    return {k: v for k, v in out.items() if v}


def script(*args):
    out = json.loads(run([sys.executable, HERE / "python_client.py", *args]).strip().splitlines()[-1])
    return out["records_per_s"], out["cpu_us_per_record"]


def beside(server, records, measure, *args):
    """What a client says of itself, and what a record took the broker, in microseconds of CPU."""
    clock = broker.Clock(server)
    return *measure(*args), clock.cpu() / records * 1e6


def rates(f, servers):
    """Everything that produces and consumes 100 B."""
    for n in range(f.rounds):
        for client, measure in programs().items():
            for s in servers:
                name = f"c{n}-{''.join(c for c in client if c.isalnum())}"
                topic(s, name, 4, s.topic_config("page-cache"))
                for verb in ("produce", "consume"):
                    rate, cpu, theirs = steady(lambda: beside(s, RECORDS, measure, s, verb, name))
                    f.note("client", s.name, client=client, verb=verb, durability="page-cache", per_s=rate, cpu_us=cpu, broker_cpu_us=theirs)
                broker.drop(s, name)


def python(f, servers):
    for s in servers:
        topic(s, "read", 4, s.topic_config("page-cache"))
        rust(s, "produce", "read", max(WAYS.values()))
    for n in range(f.rounds):
        for way, records in WAYS.items():
            for module in ("wellhead", "confluent_kafka"):
                if module == "confluent_kafka" and way == "batches":
                    continue
                for s in servers:
                    name = "read"
                    if way.startswith("produce"):
                        name = f"p{n}-{way}-{module}".replace("_", "-")
                        topic(s, name, 4, s.topic_config("page-cache"))
                    count = SLOW.get(way, records) if module == "confluent_kafka" else records
                    rate, cpu, theirs = steady(lambda: beside(s, count, script, module, way, s.address, name, count))
                    f.note("python", s.name, client=module, way=way, durability="page-cache", per_s=rate, cpu_us=cpu, broker_cpu_us=theirs)
                    if name != "read":
                        broker.drop(s, name)


def show_rates(f):
    clients = list(dict.fromkeys(r["client"] for r in f.rows("client")))
    rows = []
    for client in clients:
        for s in dict.fromkeys(r["side"] for r in f.rows("client")):
            col = lambda verb, k, scale=1.0: spread(f.values("client", k, side=s, client=client, verb=verb), scale)
            rows.append([client, *(col(verb, k, scale) for verb in ("produce", "consume") for k, scale in (("per_s", 1e-3), ("cpu_us", 1), ("broker_cpu_us", 1)))])
    lines = ["2 M records of 100 B, 4 partitions, acks=all, linger 5 ms, and a Wellhead broker (page-cache). "
             "The Java tools start a new JVM for each run, so their figures include JIT compilation and understate a warm client.", "",
             *table(["client", "produce, 1000/s", "client CPU us/record", "broker CPU us", "consume, 1000/s", "client CPU us/record", "broker CPU us"], rows)]
    for verb in ("produce", "consume"):
        series = {s: [[v / 1000 for v in f.values("client", "per_s", side=s, client=c, verb=verb)] for c in clients] for s in (OURS,)}
        lines.append(plot(f"clients-{verb}", f"Clients: {verb}, 100 B", "1000 records/s", clients, {s: v for s, v in series.items() if any(v)}))
    section("Clients", lines)
    for verb in ("produce", "consume"):
        for s in (OURS,):
            on = {"side": s, "verb": verb}
            f.at_least(f"Rust client, {verb} on {s}, beside franz-go", f.ratio("client", "per_s", {"client": "wellhead (Rust)", **on}, {"client": "franz-go", **on}), 2)
            f.at_most(f"its CPU a record, {verb} on {s}, beside franz-go's", f.ratio("client", "cpu_us", {"client": "wellhead (Rust)", **on}, {"client": "franz-go", **on}), 0.5, "x")
            f.at_least(f"Go client, {verb} on {s}, beside confluent-kafka-go", f.ratio("client", "per_s", {"client": "wellhead (Go)", **on}, {"client": "confluent-kafka-go", **on}), 3)


def show_python(f):
    rows = []
    for way, title in TITLES.items():
        for module in ("wellhead", "confluent_kafka"):
            for s in dict.fromkeys(r["side"] for r in f.rows("python")):
                got = f.rows("python", way=way, client=module, side=s)
                if got:
                    rows.append([title, module, spread([r["per_s"] for r in got], 1e-3), *(spread([r[k] for r in got]) for k in ("cpu_us", "broker_cpu_us"))])
    section("Python", [f"Records of 100 B, 4 partitions, acks=all, a Wellhead broker (page-cache), and one process of CPython {sys.version.split()[0]}.", "",
                                 *table(["call", "package", "1000 records/s", "CPU us/record", "broker CPU us"], rows)])
    for s in (OURS,):
        def times(way):
            return f.ratio("python", "per_s", {"client": "wellhead", "way": way, "side": s}, {"client": "confluent_kafka", "way": way, "side": s})

        f.at_least(f"Python, produce per message on {s}", times("produce"), 3)
        f.at_least(f"Python, poll per message on {s}", times("poll"), 3)
        f.at_least(f"Python, async on {s}", times("poll-async"), 50)


FIGURES = {"rates": (rates, show_rates), "python": (python, show_python)}


def measure(f, names):
    wanted = [v for k, v in FIGURES.items() if not names or k in names]
    if wanted:
        with Wellhead() as server:
            for what, _ in wanted:
                what(f, [server])
        for _, show in wanted:
            show(f)
