"""What encryption costs a broker beside Apache Kafka: the same records read over plain text and over TLS, by the same clients."""

import json
import re
import subprocess

import saturation
from broker import Clock, bench, fresh, librdkafka_consume, sides
from common import BUILD, KAFKA, OURS, Wellhead, free_port, run, section, spread, table, topic
from settings import shortened

FIGURES = {}
RECORDS, SIZE, PARTITIONS = 1_000_000, 1_000, 4
RUN_S = 10


def figure(f):
    FIGURES[f.__name__] = f
    return f


def identity():
    """A key and its certificate, in one file, which is also who signs it."""
    made = BUILD / "tls.pem"
    if not made.exists():
        key, certificate = BUILD / "tls.key", BUILD / "tls.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "3650", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1",
                        "-keyout", key, "-out", certificate], check=True, capture_output=True)
        made.write_text(key.read_text() + certificate.read_text())
    return made


def both_listeners(side):
    """A server with a listener of each kind, and the address of the one with TLS."""
    port = free_port()
    server = fresh(side, **{"ssl.keystore.type": "PEM", "ssl.keystore.location": str(identity())})
    if side == KAFKA:
        text = server.config.read_text()
        text = re.sub(r"(?m)^listeners=(.*)$", rf"listeners=\1,SSL://127.0.0.1:{port}", text)
        server.config.write_text(text + "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\n")
        server.start()
    else:
        server.address = f"127.0.0.1:{free_port()}"
        server.spawn([Wellhead.binary, "serve", "--data", server.folder / "data", "--listen", f"PLAINTEXT://{server.address},SSL://127.0.0.1:{port}",
                      *(x for k, v in server.properties.items() for x in ("-c", f"{k}={v}"))])
        server.listening()
    return server, f"127.0.0.1:{port}"


def own_consume(address, name, conf):
    extra = [x for k, v in conf.items() for x in ("-X", f"{k}={v}")]
    out = json.loads(run([Wellhead.binary, "--bootstrap", address, "--json", *extra, "bench", "consume", "--topic", name, "-n", RECORDS]))
    return out["records_per_s"]


def read_repeatedly(server, client, address, conf, seconds):
    """The mean rate and the broker's CPU time per read, over reads of this long in all."""
    clock, durations = Clock(server), []
    while not durations or sum(durations) < seconds:
        if client == OURS:
            rate = own_consume(address, "t", conf)
        else:
            rate, _ = librdkafka_consume(server, "t", RECORDS, PARTITIONS, address, **conf)
        durations.append(RECORDS / rate)
    mean = saturation.mark(RECORDS * len(durations) / sum(durations), saturation.reason_of(rate))
    return mean, clock.cpu() / len(durations)


@figure
def tls(f):
    """A gigabyte read by librdkafka and by our client."""
    secure = {"security.protocol": "ssl", "ssl.ca.location": str(identity())}
    servers = [both_listeners(s) for s in sides()]
    try:
        for s, _ in servers:
            topic(s, "t", PARTITIONS, s.topic_config("page-cache"))
            bench(s, "t", RECORDS, SIZE)
        # Two rounds warm up the JVM.
        for n in range(-1, f.rounds + 1):
            for s, encrypted in servers:
                for how, address, conf in (("plain", s.address, {}), ("TLS", encrypted, secure)):
                    for client in ("librdkafka", OURS):
                        seconds = shortened(RUN_S) if n > 0 else 0
                        rate, cpu_s = read_repeatedly(s, client, address, conf, seconds)
                        if n > 0:
                            f.note("tls", s.name, how=how, client=client, durability="page-cache", consume_mb_s=rate * SIZE / 1e6, broker_cpu_s=cpu_s)
    finally:
        for s, _ in servers:
            s.close()
    rows = [[c, h, s, *(spread(f.values("tls", k, side=s, how=h, client=c)) for k in ("consume_mb_s", "broker_cpu_s"))] for c in ("librdkafka", OURS) for h in ("plain", "TLS") for s in sides()]
    section("Reading over TLS", [f"{RECORDS:,} records of 1 KB (page-cache) from {PARTITIONS} partitions, over TLS 1.3 and without it, again and again for {RUN_S} s. The client's decryption "
                                        "takes a share of the same cores, so it limits every rate.", "", *table(["client", "connection", "broker", "MB/s", "broker CPU s for the GB"], rows)])
