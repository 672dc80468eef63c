"""TPC-H kept current under changes, beside Apache Flink. Each result must equal DuckDB's."""

import itertools
import json
import math
import re
import sys
from collections.abc import Iterable, Sequence
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import common
from common import REPO, Figures, Wellhead, section
from settings import OPTIONS, shortened
from sql_engines import TIMEOUT_S, Job, Source
from sql_suite import Case, Outcome, Suite, measure_queries

sys.path.append(str(REPO / "python" / "tests"))
from tpch_schema import LIMITS, TABLES, columns, declaration

SCALE = 0.5
#: Below this scale factor, partsupp has duplicate keys.
SCALE_MIN = 0.01
WARM_UP_ROWS = 200_000
#: The specification's validation parameters. Q11 divides its fraction by the scale factor, and Q18
#: needs a lower quantity than 300 to select any order at a small one.
QUERIES = {
    "q1": "90",
    "q2": "15|BRASS|EUROPE",
    "q3": "BUILDING|1995-03-15",
    "q4": "1993-07-01",
    "q5": "ASIA|1994-01-01",
    "q6": "1994-01-01|0.06|24",
    "q7": "FRANCE|GERMANY",
    "q8": "BRAZIL|AMERICA|ECONOMY ANODIZED STEEL",
    "q9": "green",
    "q10": "1993-10-01",
    "q11": "GERMANY|{fraction:.8f}",
    "q12": "MAIL|SHIP|1994-01-01",
    "q13": "special|requests",
    "q14": "1995-09-01",
    "q15": "1996-01-01",
    "q16": "Brand#45|MEDIUM POLISHED|49|14|23|45|19|3|36|9",
    "q17": "Brand#23|MED BOX",
    "q18": "280",
    "q19": "Brand#12|Brand#23|Brand#34|1|10|20",
    "q20": "forest|1994-01-01|CANADA",
    "q21": "SAUDI ARABIA",
    "q22": "13|31|23|29|30|18|17",
}
#: For all engines. Flink joins in the written order, so that must have no cross product. Its
#: planner fails on the filter in the subquery of Q22.
REWRITES = {
    r"part, supplier, (partsupp|lineitem),": r"part, \1, supplier,",
    r"\bvalue\b": "worth",
    r"sum\(l_quantity\) from": "sum(l_quantity) as quantity from",
    r"avg\(c_acctbal\) from customer where (.*?'\))": (
        r"avg(case when \1 then c_acctbal end) from customer"
    ),
    r" day \(3\)": " day",
}


def scale_factor() -> float:
    return max(SCALE_MIN, round(SCALE * OPTIONS.scale, 6))


def statements(folder: Path, name: str) -> list[str]:
    """The views, then the query. A result is ordered only for its limit."""
    text = " ".join((folder / f"{name[1:]}.sql").read_text().replace(":s", "0").split())
    parameters = QUERIES[name].format(fraction=0.0001 / scale_factor()).split("|")
    text = re.sub(r":(\d+)", r"{\1}", text).format(None, *parameters)
    for pattern, replacement in REWRITES.items():
        text = re.sub(pattern, replacement, text)
    *views, select = (statement for statement in text.split(";") if "select" in statement)
    limit = LIMITS.get(int(name[1:]))
    return [*views, f"{select} limit {limit}" if limit else select.split("order by")[0]]


def column_list(name: str) -> str:
    return str(declaration(name)).split("(", 1)[1][:-1]


def generate(suite: Suite, name: str) -> None:
    """Writes a table's rows, then replaces a tenth of them and deletes a twentieth."""
    key, rest = list(columns(name, "*")), [c for c in columns(name) if c not in columns(name, "*")]
    path, listed = suite.broker.folder / f"{name}.tbl", ", ".join(key)
    suite.db.execute(f"""
        CREATE TABLE {name} ({", ".join(map(" ".join, columns(name).items()))});
        COPY {name} FROM '{path}' (DELIMITER '|');
        CREATE OR REPLACE TABLE numbered AS
            SELECT *, hash({listed}) % 20 AS lot, row_number() OVER (ORDER BY {listed}) AS n
            FROM {name};
        CREATE OR REPLACE TABLE updated AS
            SELECT {", ".join(f"a.{c}" for c in key)}, {", ".join(f"b.{c}" for c in rest)}
            FROM numbered a JOIN numbered b ON b.n = a.n + 1
            WHERE a.lot < 2 AND '{name}' NOT IN ('nation', 'region') ORDER BY a.n;
        CREATE OR REPLACE TABLE deleted AS
            FROM numbered WHERE lot = 2 AND '{name}' NOT IN ('nation', 'region')""")
    path.unlink()
    record_key = f"to_json(struct_pack({listed})) || '\t'"
    record = f"{record_key} || to_json(struct_pack({', '.join(columns(name))}))"
    # Flink's bounded source needs a record to end.
    for prefix, rows in (("first", 1), ("warm-up", shortened(WARM_UP_ROWS))):
        lines = f"SELECT {record} FROM (FROM {name} LIMIT {rows})"
        suite.produce(f"{prefix}-{name}", lines, has_keys=True)
    changes = f"""SELECT {record} FROM {name} UNION ALL SELECT {record} FROM updated
        UNION ALL SELECT {record_key} FROM deleted"""
    suite.produce(f"all-{name}", changes, has_keys=True)
    changed = f"SELECT {listed} FROM updated UNION ALL SELECT {listed} FROM deleted"
    suite.db.execute(f"""DELETE FROM {name} WHERE ({listed}) IN ({changed});
        INSERT INTO {name} BY NAME FROM updated""")


def tables_of(script: list[str]) -> list[str]:
    return [name for name in TABLES if re.search(rf"\b{name}\b", " ".join(script))]


def job(script: list[str], prefix: str) -> Job:
    sources = [Source("TABLE", t, column_list(t), f"{prefix}-{t}") for t in tables_of(script)]
    return Job(sources, script[:-1], script[-1], "MATERIALIZED VIEW", is_changelog=True)


def check(db: Any, name: str, script: list[str], sides: list[str]) -> int:
    """Returns the number of result rows. The engines round quotients differently."""
    for view in script[:-1]:
        db.execute(view.replace("create", "create or replace"))
    cursor = db.execute(script[-1])
    names, expected = [column[0] for column in cursor.description], cursor.fetchall()
    types = [str(column[1]) for column in cursor.description]

    def normalized(values: Any) -> list[Any]:
        texts, numbers = [], []
        for value, kind in zip(values, types):
            if kind == "DATE" and isinstance(value, int):
                texts.append(str(date(1970, 1, 1) + timedelta(milliseconds=value)))
            elif kind in ("VARCHAR", "DATE"):
                texts.append(str(value))
            else:
                numbers.append(float(value))
        return [texts, numbers]

    def comparable(rows: Iterable[Sequence[Any]]) -> list[list[Any]]:
        # The sum of no rows is a null in DuckDB, and no row in Flink.
        return sorted(normalized(row) for row in rows if list(row) != [None])

    near = partial(math.isclose, rel_tol=1e-4)
    for side in sides:
        rows = [json.loads(row) for (row,) in db.execute(f"SELECT v FROM {side}").fetchall()]
        found = comparable([row[column] for column in names] for row in rows)
        for ours, theirs in itertools.zip_longest(found, comparable(expected)):
            is_same = ours and theirs and ours[0] == theirs[0]
            if not (is_same and all(map(near, ours[1], theirs[1]))):
                raise SystemExit(f"{name}: {side} has {ours} where DuckDB has {theirs}")
    return len(expected)


def measure_query(suite: Suite, name: str) -> Outcome:
    if not suite.inputs:
        generator = Wellhead.binary.with_name("wellhead-tpch")
        common.run([generator, scale_factor()], TIMEOUT_S, cwd=suite.broker.folder)
    script = statements(suite.broker.folder, name)
    for table in tables_of(script):
        if f"all-{table}" not in suite.inputs:
            generate(suite, table)
    events = sum(suite.inputs[f"all-{table}"] for table in tables_of(script))
    case = Case(name, name, events, *(job(script, p) for p in ("all", "warm-up", "first")))
    return suite.measure(case, partial(check, suite.db, name, script, [*suite.engines]))


def tpch(f: Figures, names: list[str]) -> None:
    table = measure_queries(f, "tpch", names, measure_query)
    text = (
        "Thousands of events per CPU second, while each query is maintained over a backlog of "
        f"changes at scale factor {scale_factor():g}: all rows of its tables, then updates of a "
        "tenth and deletes of a twentieth. Wellhead runs a materialized view. Otherwise the sides "
        "run as for [Nexmark](#nexmark), on one broker (fsync), and the CPU time of a job with one "
        "record per table is subtracted. For Flink's sake, Q2, Q8 and Q9 list their tables in an "
        "order without a cross product, and Q22 averages a CASE. Each side's committed result "
        "must equal DuckDB's."
    )
    section("TPC-H under changes", [text, "", *table])
