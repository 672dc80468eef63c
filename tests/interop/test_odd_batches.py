"""The same odd batches to Apache Kafka and to us: what a producer may send, and what is made of it.

A row is a batch that some client could send, and a kind of topic. Both brokers are asked the same; the code, the records to blame and
what then lies in the log (its greatest time, its offsets and the records' own times) are compared. Where we differ it is on purpose:
`OURS` says how and why. Run as a script with an address, it prints what that broker answers."""

import gzip
import socket
import struct
import sys
import time
from compression import zstd

from conftest import Server, until

p = struct.pack
NOW = int(time.time() * 1000)
DAY = 86_400_000
PLAIN, GZIP, ZSTD = 0, 1, 4
# What Kafka says of a topic that was just made: it does not know it yet, or does not lead it yet.
BEING_MADE = (3, 6)

# What each kind of topic is made with.
TOPICS = {
    "plain": {},
    "append": {"message.timestamp.type": "LogAppendTime"},
    "compact": {"cleanup.policy": "compact"},
    "bounded": {"message.timestamp.before.max.ms": "3600000"},
    "gzip": {"compression.type": "gzip"},
    "uncompressed": {"compression.type": "uncompressed"},
    "small": {"max.message.bytes": "2000", "compression.type": "uncompressed"},
}

CRC = []
for i in range(256):
    for _ in range(8):
        i = i >> 1 ^ (0x82F63B78 if i & 1 else 0)
    CRC.append(i)


def crc32c(data):
    c = 0xFFFFFFFF
    for x in data:
        c = c >> 8 ^ CRC[(c ^ x) & 255]
    return c ^ 0xFFFFFFFF


def varint(n):
    n, out = (n << 1 ^ n >> 63) & 0xFFFFFFFFFFFFFFFF, b""
    while n > 127:
        out, n = out + bytes([n & 127 | 128]), n >> 7
    return out + bytes([n])


def sized(data):
    return varint(-1) if data is None else varint(len(data)) + data


def record(delta=0, ts=0, key=b"k", value=b"v", headers=(), longer=0, count=None, attributes=0, tail=b""):
    """One record; `longer` is added to its length, `count` is the count of headers it claims. A key may be bytes of any kind."""
    body = p(">b", attributes) + varint(ts) + varint(delta) + (key if isinstance(key, Raw) else sized(key))
    body += value if isinstance(value, Raw) else sized(value)
    body += varint(len(headers) if count is None else count)
    for k, v in headers:
        body += sized(k) + (v if isinstance(v, Raw) else sized(v))
    return varint(len(body) + len(tail) + longer) + body + tail


class Raw(bytes):
    """Stands in a record as it is, with its length."""


def batch(*records, codec=PLAIN, body=None, bits=0, base=NOW, top=None, count=None, last=None, offset=0, producer=(-1, -1, -1), magic=2, crc=0, length=0):
    """A batch whose header says what it should where nothing else is asked for."""
    plain = b"".join(records)
    body = body if body is not None else {PLAIN: bytes, GZIP: gzip.compress, ZSTD: zstd.compress}[codec](plain)
    count = len(records) if count is None else count
    head = p(">hiqqqhii", codec | bits, count - 1 if last is None else last, base, base if top is None else top, *producer, count)
    tail = p(">ibI", -1, magic, crc32c(head + body) ^ crc) + head + body
    return p(">qi", offset, len(tail) + length) + tail


def three(codec=PLAIN, deltas=(0, 1, 2), times=(0, 5, 3), **k):
    return batch(*(record(d, t) for d, t in zip(deltas, times)), codec=codec, **k)


def both(name, topic, make):
    """A row for a batch as it is, and one for it compressed."""
    return [(name, topic, make(PLAIN)), (f"{name}, gzip", topic, make(GZIP)), (f"{name}, zstd", topic, make(ZSTD))]


ROWS = [
    *both("as it should be", "plain", lambda c: three(c, top=NOW + 5)),
    # The greatest time stamp is the records', whatever the header says.
    *both("no greatest time", "plain", lambda c: three(c, top=-1)),
    *both("greatest time too low", "plain", lambda c: three(c, top=NOW - DAY)),
    *both("greatest time too high", "plain", lambda c: three(c, top=NOW + 100)),
    *both("greatest time of the far future", "plain", lambda c: three(c, top=NOW + 400 * DAY)),
    *both("no times at all", "plain", lambda c: three(c, times=(0, 0, 0), base=-1, top=-1)),
    *both("times below -1", "plain", lambda c: three(c, times=(0, 0, 0), base=-1000, top=-1000)),
    *both("a record of the future, and a header of now", "plain", lambda c: three(c, times=(0, 2 * DAY, 3))),
    *both("two records of the future", "plain", lambda c: three(c, times=(0, 2 * DAY, 3 * DAY))),
    *both("an old record", "bounded", lambda c: three(c, times=(0, -DAY, 3))),
    *both("a time below -1 where they are bounded", "bounded", lambda c: three(c, times=(0, 0, 0), base=-1000, top=-1000)),
    *both("no times where they are bounded", "bounded", lambda c: three(c, times=(0, 0, 0), base=-1, top=-1)),
    *both("a record of the future", "append", lambda c: three(c, times=(0, 2 * DAY, 3))),
    *both("the producer says LogAppendTime", "plain", lambda c: three(c, bits=8, top=NOW + 7)),
    *both("the producer says LogAppendTime, of the future", "plain", lambda c: three(c, bits=8, top=NOW + 2 * DAY)),
    *both("the producer says LogAppendTime", "append", lambda c: three(c, bits=8, top=NOW + 7)),
    # Offsets and counts.
    *both("all offsets are 0", "plain", lambda c: three(c, deltas=(0, 0, 0))),
    *both("offsets from 1 on", "plain", lambda c: three(c, deltas=(1, 2, 3))),
    *both("offsets that go back", "plain", lambda c: three(c, deltas=(2, 1, 0))),
    *both("offsets with a gap", "plain", lambda c: three(c, deltas=(0, 1, 9))),
    *both("a gap that the header knows", "plain", lambda c: three(c, deltas=(0, 1, 9), last=9)),
    *both("a base offset", "plain", lambda c: three(c, offset=7)),
    *both("one record less than said", "plain", lambda c: three(c, count=4)),
    *both("one record more than said", "plain", lambda c: three(c, count=2)),
    *both("no record", "plain", lambda c: batch(codec=c)),
    *both("a count of 0", "plain", lambda c: three(c, count=0)),
    *both("a count below 0", "plain", lambda c: three(c, count=-1)),
    *both("two billion records", "plain", lambda c: three(c, count=2**31 - 1)),
    # Records that are not what their lengths say.
    *both("a length past the record", "plain", lambda c: batch(record(longer=1), codec=c)),
    *both("a length past the record, another behind it", "plain", lambda c: batch(record(longer=1), record(1), codec=c)),
    *both("a length short of the record", "plain", lambda c: batch(record(longer=-1), codec=c)),
    *both("a length below 0", "plain", lambda c: batch(varint(-5) + bytes(20), codec=c)),
    *both("bytes behind a record's headers", "plain", lambda c: batch(record(tail=b"xy"), codec=c)),
    *both("bytes behind the last record", "plain", lambda c: batch(record() + b"xyz", codec=c)),
    *both("a key past the record", "plain", lambda c: batch(record(key=Raw(varint(1000) + b"k")), codec=c)),
    *both("a key of length -2", "plain", lambda c: batch(record(key=Raw(varint(-2))), codec=c)),
    *both("a value of length -7", "plain", lambda c: batch(record(value=Raw(varint(-7))), codec=c)),
    *both("a varint without an end", "plain", lambda c: batch(record(value=Raw(b"\xff" * 12)), codec=c)),
    *both("attributes of a record", "plain", lambda c: batch(record(attributes=-1), codec=c)),
    *both("headers", "plain", lambda c: batch(record(headers=[(b"a", b"1"), (b"", None)]), codec=c)),
    *both("a header without a name", "plain", lambda c: batch(record(headers=[(None, b"1")]), codec=c)),
    *both("a header's value of length -3", "plain", lambda c: batch(record(headers=[(b"a", Raw(varint(-3)))]), codec=c)),
    *both("a header less than said", "plain", lambda c: batch(record(headers=[(b"a", b"1")], count=2), codec=c)),
    *both("headers below 0", "plain", lambda c: batch(record(count=-1), codec=c)),
    *both("two billion headers", "plain", lambda c: batch(record(count=2**31 - 1), codec=c)),
    # Keys.
    *both("without keys", "compact", lambda c: batch(record(key=None), record(1), record(2, key=None), codec=c)),
    *both("without a key and of the future", "compact", lambda c: batch(record(key=None), record(1, ts=2 * DAY), codec=c)),
    *both("with keys", "compact", three),
    # Headers of batches.
    *both("a control batch", "plain", lambda c: three(c, bits=0x20)),
    *both("a delete horizon", "plain", lambda c: three(c, bits=0x40)),
    *both("bits that mean nothing", "plain", lambda c: three(c, bits=0x7F80)),
    *both("a producer without a sequence", "plain", lambda c: three(c, producer=(5, 0, -1))),
    *both("a producer without an epoch", "plain", lambda c: three(c, producer=(6, -1, 0))),
    *both("a sequence without a producer", "plain", lambda c: three(c, producer=(-1, -1, 5))),
    *both("a wrong checksum", "plain", lambda c: three(c, crc=1)),
    ("a transactional batch without a producer", "plain", three(bits=0x10)),
    ("message format 0", "plain", three(magic=0)),
    ("message format 3", "plain", three(magic=3)),
    ("codec 5", "plain", three(bits=5)),
    ("codec 7", "plain", three(bits=7)),
    ("not what gzip writes", "plain", batch(record(), codec=GZIP, body=b"no gzip at all, by no means")),
    ("not what zstd writes", "plain", batch(record(), codec=ZSTD, body=b"no zstd at all, by no means")),
    ("gzip that is cut off", "plain", batch(record(), codec=GZIP, body=gzip.compress(record(value=bytes(5000)))[:-12])),
    # What lies in the field of the records.
    ("nothing", "plain", b""),
    ("two batches", "plain", three() + three()),
    ("a batch and three bytes", "plain", three() + b"xyz"),
    ("a batch and half of another", "plain", three() + three()[:60]),
    ("half a batch", "plain", three()[:70]),
    ("a length beyond the bytes", "plain", three(length=5)),
    ("a length below the bytes", "plain", three(length=-5)),
    # What the topic makes of it.
    ("gaps, compressed anew", "gzip", three(deltas=(0, 0, 0), top=-1)),
    ("no greatest time, compressed anew", "gzip", three(ZSTD, top=-1)),
    ("no greatest time, opened", "uncompressed", three(ZSTD, top=-1)),
    ("small as it came, large as it is kept", "small", batch(record(value=bytes(3000)), codec=GZIP)),
    ("larger than allowed", "small", batch(record(value=bytes(3000)))),
]

def refused(code):
    return {"code": code, "blamed": [], "append time": False, "kept": None}


INVALID_RECORD, UNSUPPORTED_CODEC, TOO_LARGE = refused(87), refused(76), refused(10)
# What `three` is when it is right.
TAKEN = {"bits": 0, "last": 2, "greatest": "now+5", "records": [(i, f"now+{t}", b"k", b"v", []) for i, t in enumerate((0, 5, 3))]}

# Where we answer otherwise, on purpose.
OURS = {
    # The records' own times hold there, and of these the greatest is kept. Kafka keeps the header's.
    ("the producer says LogAppendTime", "plain"): TAKEN,
    ("the producer says LogAppendTime, of the future", "plain"): TAKEN,
    # Kafka stores such offsets as they are, or refuses with "unknown error" what is compressed. Here they are made right.
    ("all offsets are 0", "plain"): TAKEN,
    ("offsets from 1 on", "plain"): TAKEN,
    ("offsets that go back", "plain"): TAKEN,
    ("offsets with a gap", "plain"): TAKEN,
    # Compaction would take the first record's time for the time at which its tombstones may go.
    ("a delete horizon", "plain"): TAKEN,
    # Kafka does not compare these lengths in compressed batches, and its consumers cannot read them.
    ("a length past the record", "plain"): INVALID_RECORD,
    ("a length past the record, another behind it", "plain"): INVALID_RECORD,
    ("a length short of the record", "plain"): INVALID_RECORD,
    # A batch that is in the log already: Kafka tells its time also where the records have their own.
    ("a producer without an epoch", "plain"): {"append time": False},
    # Half of the producer's records would be gone without a word.
    ("a batch and half of another", "plain"): INVALID_RECORD,
    # A code that says what is wrong, and none that has a producer try again.
    ("two billion records, gzip", "plain"): TOO_LARGE,
    ("two billion records, zstd", "plain"): TOO_LARGE,
    ("message format 3", "plain"): INVALID_RECORD,
    ("codec 5", "plain"): UNSUPPORTED_CODEC,
    ("codec 7", "plain"): UNSUPPORTED_CODEC,
    ("not what gzip writes", "plain"): INVALID_RECORD,
    ("not what zstd writes", "plain"): INVALID_RECORD,
    ("gzip that is cut off", "plain"): INVALID_RECORD,
}


def right(name, topic, theirs):
    """What we have to answer, where Kafka answers `theirs`."""
    bare, _, codec = name.rpartition(", ")
    codec = {"gzip": GZIP, "zstd": ZSTD}.get(codec, PLAIN)
    change = OURS.get((name, topic)) or (OURS.get((bare, topic)) if codec else None) or {}
    if change is TAKEN:
        change = {"code": 0, "blamed": [], "kept": {"codec": codec, **TAKEN}}
    return {**theirs, **change} if change else theirs


class Broker:
    """Raw requests over one connection at a time; a broker may end it."""

    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.at, self.socket = (host, int(port)), None

    def ask(self, key, version, body):
        """The answer behind its correlation id, or None when the broker ended the connection."""
        if self.socket is None:
            self.socket = socket.create_connection(self.at, 60)
        request = p(">hhih", key, version, 7, 4) + b"odds" + body
        try:
            self.socket.sendall(p(">i", len(request)) + request)
            (n,) = struct.unpack(">i", self.take(4))
            return Reader(self.take(n)[4:])
        except (ConnectionError, EOFError):
            self.socket.close()
            self.socket = None
            return None

    def take(self, n):
        out = bytearray()
        while len(out) < n:
            more = self.socket.recv(n - len(out))
            if not more:
                raise EOFError
            out += more
        return bytes(out)

    def produce(self, topic, records, version=8, transactional_id=None):
        """Code, the records blamed, whether something is said, log append time or not."""
        id = p(">h", -1) if transactional_id is None else p(">h", len(transactional_id)) + transactional_id
        at = p(">i", 1) + p(">h", len(topic)) + topic.encode() + p(">iii", 1, 0, len(records)) + records
        r = self.ask(0, version, id + p(">hi", -1, 5000) + at)
        if r is None:
            return "the connection ended"
        r.take("i"), r.text(), r.take("ii")
        code, offset, append_time = r.take("hqq")
        r.take("q") if version >= 5 else None
        blamed, said = [], None
        if version >= 8:
            blamed = [(r.take("i")[0], r.text())[0] for _ in range(r.take("i")[0])]
            said = r.text()
        return {"code": code, "offset": offset, "append time": append_time >= 0, "blamed": blamed, "said": said}

    def stored(self, topic, offset):
        """What lies at an offset: the batch's header, and each record's place, time and parts."""
        at = p(">i", 1) + p(">h", len(topic)) + topic.encode() + p(">iiqi", 1, 0, offset, 1 << 20)
        r = self.ask(1, 4, p(">iiiib", -1, 5000, 1, 1 << 20, 0) + at)
        r.take("ii"), r.text(), r.take("iihqq")
        for _ in range(max(0, r.take("i")[0])):
            r.take("qq")
        (n,) = r.take("i")
        return unpack(r.data[r.at : r.at + n])


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, form):
        out = struct.unpack_from(">" + form, self.data, self.at)
        self.at += struct.calcsize(">" + form)
        return out

    def text(self):
        (n,) = self.take("h")
        self.at += max(n, 0)
        return None if n < 0 else self.data[self.at - n : self.at].decode()

    def varint(self):
        n = shift = 0
        while True:
            b = self.data[self.at]
            self.at += 1
            n |= (b & 127) << shift
            shift += 7
            if b < 128:
                return n >> 1 ^ -(n & 1)

    def part(self):
        n = self.varint()
        self.at += max(n, 0)
        return None if n < 0 else self.data[self.at - n : self.at]


def unpack(data):
    """The first batch, with times as what they are since NOW, so that two brokers' are the same."""
    r = Reader(data)
    offset, length, _, _, crc = r.take("qiibI")
    assert crc == crc32c(data[21 : length + 12]), "the stored batch has a wrong checksum"
    bits, last, base, top, _, _, _, count = r.take("hiqqqhii")
    body = data[61 : length + 12]
    codec = bits & 7
    plain = {PLAIN: bytes, GZIP: gzip.decompress, ZSTD: zstd.decompress}[codec](body)
    records = Reader(plain)
    out = []
    for _ in range(count):
        end = records.varint() + records.at
        records.take("b")
        ts, delta = base + records.varint(), records.varint()
        key, value = records.part(), records.part()
        headers = [(records.part(), records.part()) for _ in range(records.varint())]
        assert records.at == end
        out.append((delta, when(ts), key, value if value is None or len(value) < 100 else len(value), headers))
    assert records.at == len(plain)
    kept = "append" if bits & 8 and abs(top - time.time() * 1000) < 60_000 else when(top)
    return {"codec": codec, "bits": bits & 0x78, "last": last, "greatest": kept, "records": out}


def when(ts):
    return ts if ts < DAY else f"now{ts - NOW:+}"


def outcome(broker, topic, records):
    got = broker.produce(topic, records)
    if got == "the connection ended":
        return got
    try:
        kept = broker.stored(topic, got["offset"]) if got["code"] == 0 else None
    except (AssertionError, IndexError, struct.error):
        kept = "nobody can read it"
    return {"code": got["code"], "blamed": got["blamed"], "append time": got["append time"], "kept": kept}


def make_topics(address, prefix="odd-"):
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient({"bootstrap.servers": address})
    made = admin.create_topics([NewTopic(prefix + n, 1, 1, config=c) for n, c in TOPICS.items()])
    b = Broker(address)
    for name, f in made.items():
        f.result(60)
        until(lambda name=name: b.produce(name, three())["code"] not in BEING_MADE)


def test_an_odd_batch_is_answered_as_kafka_answers_it(kafka, shared):
    for at in (kafka.address, shared.address):
        make_topics(at)
    theirs, ours, wrong = Broker(kafka.address), Broker(shared.address), []
    for name, topic, records in ROWS:
        want, got = (outcome(b, f"odd-{topic}", records) for b in (theirs, ours))
        want = right(name, topic, want)
        if want != got:
            wrong.append(f"{name} ({topic}):\n  right {want}\n  ours  {got}")
    assert not wrong, f"{len(wrong)} of {len(ROWS)}\n" + "\n".join(wrong)


def test_a_plain_batch_may_come_with_a_transactional_id(shared):
    """brod writes an absent id as "", and the batch alone says whether it is transactional."""
    make_topics(shared.address, "id-")
    b = Broker(shared.address)
    codes = [b.produce("id-plain", three(), version, id)["code"] for version in (3, 8) for id in (None, b"", b"x")]
    assert codes == [0] * 6
    assert b.produce("id-plain", three(bits=0x10, producer=(9, 0, 0)), transactional_id=b"x")["code"] != 0


def test_a_request_above_the_limit_is_answered(tmp_path):
    """A topic may allow what no request can carry; a producer that is only cut off would send it again and again."""
    server = Server(tmp_path / "data", ["-c", "socket.request.max.bytes=100000", "-c", "auto.create.topics.enable=true"])
    try:
        make_topics(server.address, "limit-")
        b = Broker(server.address)
        got = b.produce("limit-plain", batch(record(value=bytes(150_000))))
        assert got["code"] == 10 and "socket.request.max.bytes is 100000" in got["said"], got
        before = b.socket
        assert b.produce("limit-plain", batch(record(value=bytes(50_000))))["code"] == 0 and b.socket is before
    finally:
        server.stop()


if __name__ == "__main__":
    make_topics(sys.argv[1])
    for name, topic, records in ROWS:
        b = Broker(sys.argv[1])
        try:
            got = outcome(b, f"odd-{topic}", records)
            said = b.produce(f"odd-{topic}", records)["said"] if got != "the connection ended" and got["code"] else ""
        except Exception as e:
            got, said = f"unreadable: {e!r}", ""
        print(f"{name} ({topic}): {got} {said or ''}"[:420])
