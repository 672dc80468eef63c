"""Differential tests of whole SQL statements: every engine must give DuckDB's result.

WELLHEAD_SEED=1000..1500 runs other seeds.
Seeds from 1000000 on draw nested statements.
"""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from testkit import seeds

import wellhead

pytest.importorskip("duckdb")
pytest.importorskip("pyarrow")

from differential.commits import check_commits, follows_input
from differential.engines import difference, in_duckdb, in_one_off_query, in_test_driver
from differential.nested import FIRST_SEED, draw_case
from differential.processes import Topics, check_in_processes
from one_off import ENGINES

# The listed seeds below FIRST_SEED each failed once. A change to the draws needs new ones.
DRIVER_SEEDS = [
    *range(56),
    *range(FIRST_SEED, FIRST_SEED + 42),
    64,  # migration of min() of JSON
    441,  # exact percentiles
    528,  # a window after a left join
    2744,  # Connect's logical types
    2821,  # INSERT INTO a derived stream
]
ONE_OFF_SEEDS = [*range(28), *range(FIRST_SEED, FIRST_SEED + 14)]
PROCESS_SEEDS = [
    46,  # a chain of outer joins
    58,  # a join with a table that was written with murmur2
    162,  # EMIT FINAL after a repartition, with kills and idle partitions
    343,  # the state of one key exceeds a record
    1582,  # input lost to retention
    1778,  # int to float
    2240,  # an added aggregate
    31130,  # EMIT FINAL in idle partitions, without a repartition
    FIRST_SEED + 4,  # a window Top-N
]
COMMIT_SEEDS = seeds(
    [
        *range(14),
        *range(FIRST_SEED, FIRST_SEED + 8),
        FIRST_SEED + 29,  # a full join without a TTL
    ],
)


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    config = {"wellhead.durability": "page-cache", "group.initial.rebalance.delay.ms": 0}
    with wellhead.Broker(tmp_path_factory.mktemp("data"), listen="127.0.0.1:0", config=config) as b:
        yield b.bootstrap_servers


@pytest.mark.parametrize("seed", seeds(DRIVER_SEEDS))
def test_driver(seed: int) -> None:
    case = draw_case(seed)
    print(case)
    found = difference(case, in_test_driver(case), in_duckdb(case))
    assert not found, found


@pytest.mark.parametrize("seed", seeds(ONE_OFF_SEEDS))
def test_one_off_engines(seed: int, bootstrap: str) -> None:
    case, prefix = draw_case(seed), f"once{seed}-"
    Topics(case, bootstrap, prefix).write(case.records)
    print(case.query.one_off(prefix))
    expected = in_duckdb(case)
    for engine in ENGINES:
        found = difference(case, in_one_off_query(case, engine, bootstrap, prefix), expected)
        assert not found, f"{engine}: {found}"


@pytest.mark.parametrize("seed", seeds(PROCESS_SEEDS))
def test_processes(seed: int, bootstrap: str) -> None:
    case = draw_case(seed)
    check_in_processes(case, Topics(case, bootstrap, f"run{seed}-"), in_duckdb(case))


@pytest.mark.parametrize("seed", [seed for seed in COMMIT_SEEDS if follows_input(draw_case(seed))])
def test_every_commit(seed: int, tmp_path: Path) -> None:
    case = draw_case(seed)
    config = {"wellhead.durability": "page-cache"}
    with wellhead.Broker(tmp_path, listen="127.0.0.1:0", config=config) as broker:
        case = replace(case, before=case.query, edit=None)
        check_commits(case, Topics(case, broker.bootstrap_servers, ""))
