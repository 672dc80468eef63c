"""A connection's tables on three nodes."""

import pytest
from conftest import until
from nodes import Nodes

import wellhead


@pytest.mark.slow
def test_keys_and_views_survive_the_loss_of_their_leader(tmp_path):
    nodes = Nodes(tmp_path, 3)
    try:
        nodes.together()
        with wellhead.connect(",".join(n.address for n in nodes.all), timeout=120) as db:
            db.execute("""
                CREATE TABLE stock (id int PRIMARY KEY, n int);
                CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM stock;
                INSERT INTO stock VALUES (1, 1), (2, 2)""")
            assert db.execute("SELECT n FROM total").fetchall() == [(3,)]
            [(leader, _)] = nodes.each_partition("stock", lambda _, in_sync: len(in_sync) == 3)
            nodes.all[leader - 1].kill()
            until(lambda: len(nodes.up()) == 2, 60)

            with pytest.raises(wellhead.dbapi.IntegrityError, match=r"key \(1\)"):
                db.execute("INSERT INTO stock VALUES (1, 5)")
            assert db.execute("UPDATE stock SET n = n * 10").rowcount == 2
            assert db.execute("SELECT n FROM total").fetchall() == [(30,)]
    finally:
        nodes.stop()
