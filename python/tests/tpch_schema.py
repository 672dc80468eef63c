"""The TPC-H tables, which bench/compare/tpch.py uses too."""

TYPES = {"*": "bigint", "#": "bigint", "$": "decimal(15,2)", "@": "date"}
#: The prefix and the columns of each table. `*` marks the key, and unmarked columns are text.
TABLES = {
    "region": "r *regionkey name comment",
    "nation": "n *nationkey name #regionkey comment",
    "part": "p *partkey name mfgr brand type #size container $retailprice comment",
    "supplier": "s *suppkey name address #nationkey phone $acctbal comment",
    "partsupp": "ps *partkey *suppkey #availqty $supplycost comment",
    "customer": "c *custkey name address #nationkey phone $acctbal mktsegment comment",
    "orders": """o *orderkey #custkey orderstatus $totalprice @orderdate orderpriority clerk
        #shippriority comment""",
    "lineitem": """l *orderkey #partkey #suppkey *linenumber $quantity $extendedprice $discount $tax
        returnflag linestatus @shipdate @commitdate @receiptdate shipinstruct shipmode comment""",
}
#: The specification states these limits beside the texts.
LIMITS = {2: 100, 3: 10, 10: 20, 18: 100, 21: 100}


def columns(table: str, mark: str = "") -> dict[str, str]:
    prefix, *names = TABLES[table].split()
    marked = [name for name in names if name.startswith(mark)]
    return {f"{prefix}_{name.lstrip('*#$@')}": TYPES.get(name[0], "varchar") for name in marked}


def declaration(table: str) -> str:
    listed = ", ".join(map(" ".join, columns(table).items()))
    return f"CREATE TABLE {table} ({listed}, PRIMARY KEY ({', '.join(columns(table, '*'))}))"
