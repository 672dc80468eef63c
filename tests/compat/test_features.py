"""The transactions, queues and stored queries of a release continue after an upgrade."""

import tarfile

import pytest
import wellhead

from cluster import Cluster
from kit import HERE, WELLHEAD, Server, run
from make_features import NO_EXPIRY, begin_transaction, sql, wait_for_total
from make_topics import until
from wire import PATIENCE_S


@pytest.fixture(scope="module", params=sorted(f.name for f in HERE.glob("features-*.tar.gz")))
def root(request, tmp_path_factory):
    root = tmp_path_factory.mktemp("features")
    with tarfile.open(HERE / request.param) as tar:
        tar.extractall(root, filter="data")
    return root


@pytest.fixture(scope="module", params=["node", pytest.param("cluster", marks=pytest.mark.cluster)])
def address(request, root):
    if request.param == "node":
        with Server(root / "data", *NO_EXPIRY) as server:
            yield server.address
    else:
        with Cluster(WELLHEAD, root / "cluster", *NO_EXPIRY) as cluster:
            cluster.open()
            yield cluster.address


def test_aborted_and_open_transactions_stay_invisible(address):
    def read(isolation):
        options = ["-o", "beginning", "-e", "-X", f"isolation.level={isolation}"]
        return run(WELLHEAD, "-b", address, "consume", "ledger", *options).split()

    begin_transaction(address, "new").commit_transaction(PATIENCE_S)
    until("the commit marker", lambda: "new" in read("read_committed"))
    assert read("read_committed") == ["committed", "new"]
    assert read("read_uncommitted") == ["committed", "aborted", "open", "new"]


def test_a_queue_delivers_only_the_unfinished_job(address):
    delivered = []
    with wellhead.JobQueue("jobs", address) as queue:
        queue.work(lambda job: delivered.append(job.value()), until_empty=True)
    assert delivered == [b"waiting"]


def test_a_stored_query_resumes_from_its_state(address):
    sql(address, "INSERT INTO orders VALUES ('tea', 10)")
    wait_for_total(address, 15)
