"""The directories of a cluster that a release stored open whole, at new addresses."""

from pathlib import Path

import pytest

import adoption
import kit
from cluster import Cluster, Json, http, logins, lost
from kit import HERE, PROGRAMS, WELLHEAD, differences
from make_cluster import avro, load, register, values
from make_topics import send
from test_data import Check, go_on_numbering, unpack, write_on

pytestmark = pytest.mark.cluster

# Each check has a fresh copy of the fixture in `root`, and gives what is not as expected.


def check_clean(root: Path, expected: Json) -> list[str]:
    want = expected["clean"]["everything"]
    with Cluster(WELLHEAD, root / "clean") as c:
        c.open()
        if found := differences(want, c.everything(), "opened"):
            return found
        producer, numbered = expected["clean"]["producer"], want["topics"]["numbered"]
        found += go_on_numbering(c.leader("numbered"), producer, numbered)
        write_on(c.address, want["topics"])
        # What the others have of each node's partitions is read, too.
        settings = want.pop("broker")
        for node in c.nodes:
            node.end()
            c.settle()
            there = c.everything()
            del there["broker"]
            found += differences(want, there, f"without node {node.number}")
            node.start(WELLHEAD)
            c.settle()
        found += differences(settings, c.everything()["broker"], "started again/broker")
        return found + logins(c.nodes[2]) + go_on_registering(c, want["registry"])


def go_on_registering(c: Cluster, schemas: Json) -> list[str]:
    """A known schema keeps its id, a new one gets a new id, and the settings hold."""
    subjects = [s for s in schemas.values() if isinstance(s, dict)]
    last = max(v["id"] for s in subjects for number, v in s.items() if number.isdigit())
    at, other = f"{c.nodes[2].registry}/subjects", {"schema": '"int"'}
    found = {
        "known": register(c.nodes[0], "orders-value", avro("Order", *"abc")),
        "a new id": register(c.nodes[1], "orders-value", avro("Order", *"abcd")) > last,
        "does not fit": http("POST", f"{at}/orders-value/versions", other)[0],
        "read only": http("POST", f"{at}/sizes-value/versions", other)[0],
    }
    known = schemas["orders-value"]["3"]["id"]
    want = {"known": known, "a new id": True, "does not fit": 409, "read only": 422}
    return differences(want, found, "registering")


def check_programs(root: Path, expected: Json) -> list[str]:
    """Queries go on from their state, as their input is gone, and a file is not loaded twice."""
    with Cluster(WELLHEAD, root / "clean") as c:
        for node in c.nodes:
            url = f"http://root:root%27s@{node.registry}"
            node.properties.append(f"wellhead.queries.schema.registry.url={url}")
        c.open()
        c.finalize()
        found: Json = {"loaded": load(c)}
        if "more_sales" in expected["clean"]:
            # One partition at a time: a query defines no order between the rows of two partitions.
            for partition in (0, 1):
                rows = [row for row in expected["clean"]["more_sales"] if row[0] == partition]
                send(c.address, "sales", rows)
                script = (PROGRAMS / "cluster.sql").read_text()
                adoption.adopt(c.address, script, f"--registry={url}")
            found |= kit.tables(c.address, ["per_shop"]) | {"dear": values(c, "dear")}
        return differences(expected["clean"]["programs"], found, "programs")


def check_killed(root: Path, expected: Json) -> list[str]:
    """Every acknowledged record is there, also without the node that led it."""
    want, acknowledged = expected["killed"]["everything"], expected["killed"]["acknowledged"]
    with Cluster(WELLHEAD, root / "killed") as c:
        c.open()
        there = c.everything()
        del there["topics"]["written"]["partitions"], there["broker"]
        found = differences(want, there, "opened") + lost(c.address, "written", 6, acknowledged)
        c.nodes[1].end()
        c.settle()
        return found + lost(c.address, "written", 6, acknowledged) + logins(c.nodes[0])


FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("cluster-*.tar.gz"))


@pytest.mark.parametrize("check", [check_clean, check_programs, check_killed])
@pytest.mark.parametrize("fixture", FIXTURES)
def test_a_stored_cluster_opens_whole(fixture: str, check: Check, tmp_path: Path) -> None:
    found = check(tmp_path, unpack(fixture, tmp_path))
    assert not found, "\n".join([f"{len(found)} differences:", *found[:20]])
