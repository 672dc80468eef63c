"""`COPY ... (ESCAPE_FORMULAS)`, by the rule of `core/query/src/formulas.rs`."""

import re
from typing import Any

from ._large import datafusion
from ._large import pyarrow as pa

_FORMULA = r"^([\t\r\n]|\s*[-=+@\uff1d\uff0b\uff0d\uff20])"
_NEGATIVE_NUMBER = r"^-([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?$"


def escape_formulas(rows: datafusion.DataFrame) -> datafusion.DataFrame:
    """Puts an apostrophe before each name and text that a spreadsheet would evaluate."""
    return rows.select(*(_values(field).alias(_name(field.name)) for field in rows.schema()))


def _name(name: str) -> str:
    is_formula = re.match(_FORMULA, name) and not re.match(_NEGATIVE_NUMBER, name)
    return "'" + name if is_formula else name


def _values(field: Any) -> datafusion.Expr:
    f, lit = datafusion.functions, datafusion.lit
    column = datafusion.col('"' + field.name.replace('"', '""') + '"')
    stored = getattr(field.type, "storage_type", field.type)
    if "string" not in str(stored):
        return column
    text = column.cast(pa.string())
    is_formula = f.regexp_like(text, lit(_FORMULA)) & ~f.regexp_like(text, lit(_NEGATIVE_NUMBER))
    return f.when(is_formula, f.concat(lit("'"), text)).otherwise(text)
