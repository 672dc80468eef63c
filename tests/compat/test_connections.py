"""A release's tables, pipelines and typed events survive an upgrade, and a restore."""

from decimal import Decimal

import pytest
import wellhead
from wellhead import dbapi

from kit import HERE, group_names
from make_connections import Deposited, Withdrawn, accounts, start
from test_data import unpack

FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("connections-*.tar.gz"))
SOURCES = [
    ("node", "data"),
    ("node", "bucket"),
    pytest.param(("cluster", "data"), marks=pytest.mark.cluster),
    pytest.param(("cluster", "bucket"), marks=pytest.mark.cluster),
]


def test_the_first_release_with_these_features_has_a_fixture():
    assert "connections-v5" in FIXTURES


@pytest.fixture(scope="module", params=FIXTURES)
def fixture(request):
    return request.param


@pytest.fixture(scope="module", params=SOURCES, ids="-".join)
def opened(request, fixture, tmp_path_factory):
    """The running deployment, and the versions of its event store's keys."""
    (kind, source), root = request.param, tmp_path_factory.mktemp("connections")
    versions, bucket = unpack(fixture, root)[kind], root / kind / "bucket"
    if source == "data":
        with start(root / kind / "data", bucket, kind) as d:
            group_names(d.admin)  # waits for the coordinators
            yield d, versions
    else:
        with start(root / "restored", bucket) as d:
            d.command("cluster", "restore", "--resume", "--execute")
            yield d, versions


@pytest.fixture
def db(opened):
    with wellhead.connect(opened[0].address) as connection:
        yield connection


def test_a_table_keeps_its_rows_types_and_constraints(db):
    rows = db.execute("SELECT item, price, tags ->> 0 FROM prices ORDER BY item").fetchall()
    assert rows == [("jam", Decimal("4.00"), None), ("tea", Decimal("3.25"), "hot")]
    with pytest.raises(dbapi.IntegrityError, match="two rows with the key"):
        db.execute("INSERT INTO prices VALUES ('tea', 1)")
    with pytest.raises(dbapi.IntegrityError, match="CHECK"):
        db.execute("INSERT INTO prices VALUES ('ham', 0)")


def test_the_views_resume_from_their_state(db):
    db.execute("INSERT INTO orders VALUES ('tea', 4, '9000-01-01')")

    assert sorted(db.execute("SELECT * FROM sold")) == [("jam", 3), ("tea", 6)]
    assert db.execute("SELECT total FROM revenue").fetchall() == [(Decimal("31.50"),)]
    assert sorted(db.execute("SELECT * FROM pending")) == [("jam", 1), ("tea", 2)]
    with pytest.warns(dbapi.Warning, match="query ratios has had failed values"):
        assert db.execute("SELECT total FROM ratios").fetchall() == [(6 + 4 + 3,)]


def test_events_keep_their_types_and_an_erased_key_stays_new(opened):
    d, versions = opened
    with accounts(d) as store:
        found = store.read("ann")
        assert found.events == [Deposited(5), Withdrawn(5)]
        assert found.version == wellhead.Version(versions["ann"])

        assert store.read("bob").events == []
        store.append("bob", [Deposited(1)], expected=wellhead.NEW)
