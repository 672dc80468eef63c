"""Continues the queries that `wellhead sql` ran in its own process, up to release 0.5.0.

The scripts in `programs/` are their statements in PostgreSQL's dialect. Each query has the option
`application = 'ID'`, for which `adopt` finds the id.
"""

import re

import wellhead
from confluent_kafka.admin import AdminClient
from wellhead import dbapi

import kit
from wire import PATIENCE_S

PLACEHOLDER = "'ID'"


def applications(address: str) -> list[str]:
    """Their ids, once the members of a killed command have expired."""
    admin = AdminClient({"bootstrap.servers": address})
    ids = [name for name in kit.group_names(admin) if name.startswith("wellhead-sql-")]

    def is_stopped(id_: str) -> bool:
        members = admin.describe_consumer_groups([id_])[id_].result(PATIENCE_S).members
        # The member of a stored query is static.
        return all(member.group_instance_id for member in members)

    kit.until(lambda: all(map(is_stopped, ids)))
    return ids


def adopt(address: str, script: str, *shell_options: str) -> None:
    """Runs a script, and waits until its queries have caught up. It can be repeated."""
    ids = applications(address)
    with wellhead.connect(address) as db:
        for statement in filter(str.strip, script.split(";\n")):
            if PLACEHOLDER in statement:
                execute_with_one_of(db, statement, ids)
            else:
                db.execute(statement)
    names = re.findall(rf"(\w+) WITH \(.*{PLACEHOLDER}", script)
    kit.catch_up(address, *names, options=shell_options)


def execute_with_one_of(db: wellhead.Connection, statement: str, ids: list[str]) -> None:
    """The cluster must refuse the ids of the other queries, or the results are wrong."""
    refusals = []
    for id_ in ids:
        try:
            db.execute(statement.replace(PLACEHOLDER, f"'{id_}'"))
            return
        except dbapi.Error as e:
            assert "cannot adopt" in str(e), e
            refusals.append(str(e))
    raise AssertionError("\n".join([f"no application fits {statement}", *refusals]))
