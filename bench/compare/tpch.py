"""TPC-H kept current under changes, beside Apache Flink. Each result must equal DuckDB's."""

import itertools
import json
import math
import os
import re
import statistics
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import common
from broker import drop
from common import OURS, REPO, Figures, Wellhead, section, spread, table
from harness import resident, wellhead
from nexmark import FLINK, FLINK_KAFKA, FLINK_SINK, FLINK_SOURCE, flink_command
from settings import OPTIONS

sys.path.append(str(REPO / "python" / "tests"))
from tpch_schema import LIMITS, TABLES, columns, declaration

SCALE = 0.05
#: The specification's validation parameters. Q11 divides its fraction by the scale, and Q18 needs
#: a lower quantity than 300 to select any order.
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
    "q11": f"GERMANY|{0.0001 / SCALE}",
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
TOPIC_NUMBERS = itertools.count()

Rows = list[dict[str, Any]]
# Runs views and a query over the topics with a prefix into an output topic. Returns the CPU
# seconds, and the result if the last argument asks for it.
Engine = Callable[[list[str], str, str, bool], tuple[float, Rows]]


def statements(folder: Path, name: str) -> list[str]:
    """The views, then the query. A result is ordered only for its limit."""
    text = " ".join((folder / f"{name[1:]}.sql").read_text().replace(":s", "0").split())
    text = re.sub(r":(\d+)", r"{\1}", text).format(None, *QUERIES[name].split("|"))
    for pattern, replacement in REWRITES.items():
        text = re.sub(pattern, replacement, text)
    *views, select = (statement for statement in text.split(";") if "select" in statement)
    limit = LIMITS.get(int(name[1:]))
    return [*views, f"{select} limit {limit}" if limit else select.split("order by")[0]]


def generate(db: Any, broker: Wellhead, name: str) -> int:
    """Writes a table's rows, then replaces a tenth of them and deletes a twentieth."""
    key, rest = list(columns(name, "*")), [c for c in columns(name) if c not in columns(name, "*")]
    path, listed = broker.folder / "changes.json", ", ".join(key)
    db.execute(f"""
        {declaration(name)}; COPY {name} FROM '{broker.folder / name}.tbl' (DELIMITER '|');
        CREATE OR REPLACE TABLE numbered AS
            SELECT *, hash({listed}) % 20 AS lot, row_number() OVER (ORDER BY {listed}) AS n
            FROM {name};
        CREATE OR REPLACE TABLE updated AS
            SELECT {", ".join(f"a.{c}" for c in key)}, {", ".join(f"b.{c}" for c in rest)}
            FROM numbered a JOIN numbered b ON b.n = a.n + 1
            WHERE a.lot < 2 AND '{name}' NOT IN ('nation', 'region') ORDER BY a.n;
        CREATE OR REPLACE TABLE deleted AS
            FROM numbered WHERE lot = 2 AND '{name}' NOT IN ('nation', 'region')""")
    record_key = f"to_json(struct_pack({listed})) || '\t'"
    value = f"to_json(struct_pack({', '.join(columns(name))}))"
    changes = f"""SELECT {record_key} || {value} FROM {name}
        UNION ALL SELECT {record_key} || {value} FROM updated
        UNION ALL SELECT {record_key} FROM deleted"""
    db.execute(f"COPY ({changes}) TO '{path}' (FORMAT csv, HEADER 0, QUOTE '')")
    (count,) = db.fetchone()
    db.execute(f"""INSERT OR REPLACE INTO {name} BY NAME FROM updated;
        DELETE FROM {name} WHERE ({listed}) IN (SELECT ({listed}) FROM deleted)""")
    # Flink's bounded source needs a record to end.
    first = path.with_name("first.json")
    with path.open() as lines:
        first.write_text(lines.readline())
    for prefix, file in (("all", path), ("first", first)):
        common.topic(broker, f"{prefix}-{name}", 1)
        wellhead(broker.address, "produce", f"{prefix}-{name}", "-Z", "-K", "\t", file)
    return int(count)


def tables_of(script: list[str]) -> list[str]:
    return [name for name in TABLES if re.search(rf"\b{name}\b", " ".join(script))]


def run_wellhead(
    address: str, script: list[str], prefix: str, output: str, reads: bool
) -> tuple[float, Rows]:
    options = "key_format = 'json'"
    lines = [
        f"{declaration(name)} WITH (topic = '{prefix}-{name}', {options})"
        for name in tables_of(script)
    ]
    lines += script[:-1]
    lines += [f"CREATE MATERIALIZED VIEW {output} WITH ({options}) AS {script[-1]}"]
    lines += [f"SELECT * FROM {output}"] * reads
    one_core = ["taskset", "-c", min(os.sched_getaffinity(0))]
    command = [*one_core, Wellhead.binary, "-b", address, "--json", "sql", "-e", ";".join(lines)]
    text, _, cpu_s = common.timed(command)
    return cpu_s, [json.loads(line) for line in text.splitlines() if line.startswith("{")]


def run_flink(
    request: Callable[[str], float],
    address: str,
    script: list[str],
    prefix: str,
    output: str,
    reads: bool,
) -> tuple[float, Rows]:
    kafka = FLINK_KAFKA.format(address=address)
    lines = [
        declaration(name).replace("varchar", "string")[:-1]
        + f""" NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = '{prefix}-{name}',
        'key.format' = 'json', 'value.format' = 'json', {kafka}, {FLINK_SOURCE})"""
        for name in tables_of(script)
    ]
    lines += script[:-1]
    lines += [
        f"""CREATE TABLE {output} WITH ('connector' = 'kafka', 'topic' = '{output}',
        'value.format' = 'debezium-json', {kafka}, {FLINK_SINK}) AS {script[-1]}"""
    ]
    cpu_s, counts = request(" ".join(";".join(lines).split())), Counter[str]()
    for line in wellhead(address, "consume", output, "-e").splitlines() if reads else []:
        change = json.loads(line)
        counts[json.dumps(change["after"] or change["before"])] += 1 if change["after"] else -1
    return cpu_s, [json.loads(row) for row in counts.elements()]


def check(db: Any, script: list[str], rows: Rows, what: str) -> int:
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

    found = sorted(normalized(row[name] for name in names) for row in rows)
    for ours, theirs in itertools.zip_longest(found, sorted(map(normalized, expected))):
        near = partial(math.isclose, rel_tol=1e-4)
        if not (ours and theirs and ours[0] == theirs[0] and all(map(near, ours[1], theirs[1]))):
            raise SystemExit(f"{what} has {ours} where DuckDB has {theirs}")
    return len(expected)


def measure_query(
    f: Figures, db: Any, broker: Wellhead, engines: dict[str, Engine], name: str
) -> list[object]:
    script, figure = statements(broker.folder, name), f"tpch {name}"

    def once(side: str, prefix: str, reads: bool = False) -> tuple[float, Rows]:
        output = f"result_{next(TOPIC_NUMBERS)}"
        common.topic(broker, output, 1)
        result = engines[side](script, prefix, output, reads)
        drop(broker, output)
        return result

    rows = [check(db, script, once(side, "all", True)[1], f"{name} of {side}") for side in engines]
    start_s = {side: once(side, "first")[0] for side in engines}
    for side in [*engines] * f.rounds:
        f.note(figure, side, cpu_s=once(side, "all")[0] - start_s[side], start_s=start_s[side])
    ratio = f.ratio(figure, "cpu_s", {"side": FLINK}, {"side": OURS})
    times = [spread(f.values(figure, "cpu_s", side=side)) for side in (OURS, FLINK)]
    return [name, f"{rows[0]:,}", *times, spread([ratio]) if ratio else ""]


def tpch(f: Figures, names: list[str]) -> None:
    import duckdb

    scale = round(SCALE * OPTIONS.scale, 6)
    properties = {"log.retention.ms": -1, "wellhead.durability": "page-cache"}
    with Wellhead(**properties) as broker, duckdb.connect() as db, ExitStack() as stack:
        generator = Wellhead.binary.with_name("wellhead-tpch")
        common.run([generator, scale], cwd=broker.folder)
        changes = sum(generate(db, broker, name) for name in TABLES)
        engines: dict[str, Engine] = {OURS: partial(run_wellhead, broker.address)}
        if OPTIONS.has_rivals and (jars := common.jars(FLINK, FLINK)):
            request = stack.enter_context(resident(*flink_command(jars)))
            engines[FLINK] = partial(run_flink, request, broker.address)
            for _ in range(3):
                engines[FLINK](statements(broker.folder, "q3"), "all", "warm_up", False)
        rows = [measure_query(f, db, broker, engines, name) for name in names]
    ratios = [f.ratio(f"tpch {n}", "cpu_s", {"side": FLINK}, {"side": OURS}) for n in names]
    if all(ratios):
        rows.append(["geometric mean", "", "", "", spread([statistics.geometric_mean(ratios)])])
    text = (
        f"CPU seconds to maintain each query over a backlog of changes at scale factor {scale}: "
        f"all rows, then updates of a tenth and deletes of a twentieth ({changes:,} JSON records). "
        "Wellhead runs a materialized view. Otherwise the engines run as for [Nexmark](#nexmark), "
        "and the CPU time of a job with one record per table is subtracted. For Flink's sake, Q2, "
        "Q8 and Q9 list their tables in an order without a cross product, and Q22 averages a CASE. "
        "Each engine's result must equal DuckDB's."
    )
    head = ["query", "result rows", OURS, FLINK, "ratio"]
    section("TPC-H under changes", [text, "", *table(head, rows)])
