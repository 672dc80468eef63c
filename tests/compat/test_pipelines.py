"""A release's chains of queries, table history, dead letters, schemas and events survive."""

from collections import Counter
from collections.abc import Iterator

import pytest
import wellhead

from kit import HERE, group_names
from make_features import Deployment, start
from make_pipelines import AFTER, BEFORE, EVENTS, LONG_NOTE, dead_letters, order, place_orders
from test_data import Json, unpack
from test_features import assert_eventually

FIXTURES = sorted(f.name.removesuffix(".tar.gz") for f in HERE.glob("pipelines-*.tar.gz"))


def test_the_first_release_with_these_features_has_a_fixture() -> None:
    assert "pipelines-v4" in FIXTURES


@pytest.fixture(scope="module", params=FIXTURES)
def fixture(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module", params=["node", pytest.param("cluster", marks=pytest.mark.cluster)])
def opened(
    request: pytest.FixtureRequest, fixture: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[Deployment, Json]]:
    """The running deployment, and the versions of its event store's keys."""
    root = tmp_path_factory.mktemp("pipelines")
    versions = unpack(fixture, root)[request.param]
    with start(root / request.param) as deployment:
        group_names(deployment.admin)  # waits for the coordinators
        yield deployment, versions


def test_a_chain_resumes_from_its_state(opened):
    """The old input is deleted, and the second minute's window was open."""
    d, _ = opened
    place_orders(d, AFTER)
    sold, minutes = Counter(), Counter()
    for id_, item, n, _ in map(order, [*BEFORE, *AFTER]):
        sold[item] += n
        minutes[item, id_ // 60] += n > 2
    expected = [
        [{"item": item, "n": sold[item]} for item in ("jam", "tea")],
        [{"total": 4 * sold["tea"] + 7 * sold["jam"]}],
        [{"item": "tea", "n": sold["tea"]}],
        [{"item": item, "n": minutes[item, m]} for item in ("jam", "tea") for m in (0, 1)],
    ]
    queries = [
        "SELECT item, n FROM sold ORDER BY item",
        "SELECT total FROM revenue",
        "SELECT item, n FROM above",
        "SELECT item, n FROM minutes ORDER BY item, window_start",
    ]
    assert_eventually(lambda: list(map(d.sql, queries)), expected)


def test_a_table_keeps_its_history(opened):
    d, _ = opened
    query = "SELECT price FROM prices FOR SYSTEM_TIME AS OF TIMESTAMP '{}' WHERE item = 'tea'"
    assert d.sql(query.format("2025-03-01")) == [{"price": 3}]
    assert d.sql(query.format("2025-07-01")) == [{"price": 4}]


def test_a_dead_letter_can_be_replayed(opened):
    d, _ = opened
    assert_eventually(lambda: dead_letters(d), 1)
    d.command("topic", "alter", "short_notes", "-c", "max.message.bytes=10000")
    d.sql("REPLAY short_notes")
    expected = [{"text": "fits"}, {"text": LONG_NOTE}]
    assert_eventually(lambda: d.sql("SELECT text FROM short_notes"), expected)


def test_a_topic_keeps_its_schema(opened):
    """Inferred from the JSON record, the column would be no date."""
    d, _ = opened
    assert d.sql("SELECT typeof(day) AS type FROM holidays") == [{"type": "date"}]


def test_the_versions_of_an_event_store_stay_valid(opened):
    d, versions = opened
    with wellhead.EventStore("accounts", d.address) as store:
        for first, key in enumerate(("even", "odd")):
            version = wellhead.Version(versions[key])
            assert tuple(store.read(key)) == ([{"n": n} for n in range(first, EVENTS, 2)], version)
            store.append(key, [{"n": -1}], expected=version)
            assert store.read(key, after=version).events == [{"n": -1}]
            with pytest.raises(wellhead.VersionConflict):
                store.append(key, [{"n": -2}], expected=version)
