"""The administration of streams applications on a secured node."""

from pathlib import Path

from testkit import PATIENCE_S, Server

from wellhead import streams

ANN = {
    "security.protocol": "sasl_plaintext",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": "ann",
    "sasl.password": "ann-secret",
}
AS_ANN = [f"-X{name}={value}" for name, value in ANN.items()]


def test_a_refused_reset_leaves_the_application_whole(tmp_path: Path) -> None:
    config = {"group.initial.rebalance.delay.ms": 0}
    with Server(tmp_path / "data", "--sasl", config=config) as node:

        def as_owner(*args: str, stdin: str = "") -> str:
            return node.run(*args, "--data", node.data, stdin=stdin).stdout

        def reset(status: int) -> str:
            return node.run("streams", "reset", "shop", *AS_ANN, status=status).stderr

        as_owner("user", "add", "ann", stdin=ANN["sasl.password"])
        as_owner("acl", "grant", "ann", "read", "group:shop")
        as_owner("acl", "grant", "ann", "all", "orders", "shop-*")
        node.run("produce", "orders", *AS_ANN, stdin='{"item": "tea"}\n')
        app = streams.App("shop", node.address, config=ANN)
        app.stream("orders", {"item": str}).group_by("item").agg(n=streams.count())
        with app:
            app.catch_up(PATIENCE_S)

        assert "needs the permission delete on the group shop" in reset(1)
        assert "shop-streams-commits" in node.run("topic", "list", *AS_ANN).stdout

        as_owner("acl", "grant", "ann", "delete", "group:shop")
        reset(0)
        assert "shop-" not in node.run("topic", "list", *AS_ANN).stdout
