"""Expressions over columns. What they mean is the engine's; here they are written down."""

import datetime as _dt
import difflib
import re
from decimal import Decimal
from enum import Enum
from typing import Any, Collection, Dict, Iterable, List, Optional, Tuple, Union
from uuid import UUID

from .._log_once import warn_once
from .._wellhead import _parse_expr
from ._times import is_moment, is_span, moment_ms, ms, span_ms
from ._types import type_name

#: What is taken where a value of a row is wanted: an expression, or a constant.
IntoExpr = Union["Expr", str, bytes, bool, int, float, Decimal, _dt.datetime, _dt.date, _dt.timedelta, None]

_Json = Any
# `Expr.str` hides the type of that name inside the class.
_Str = str

_YEAR, _DAY_OR_MONTH = r"(?:19|20)\d\d", r"(?:0?[1-9]|[12]\d|3[01])"
#: Dates, which SQL would read as subtractions or divisions.
_DATE = re.compile(
    rf"{_YEAR}([-/]){_DAY_OR_MONTH}\1{_DAY_OR_MONTH}(?:[ T]\d\d:.*)?"
    rf"|{_DAY_OR_MONTH}([-/]){_DAY_OR_MONTH}\2{_YEAR}"
)
#: Months, phone numbers and postal codes, which may also be meant as numbers.
_CODE = re.compile(r"\d+(?:-\d+)+|0\d+")


def _literal(value: Any) -> _Json:
    if value is None:
        return {"lit": "null"}
    if isinstance(value, bool):
        return {"lit": {"bool": value}}
    if isinstance(value, int):
        return {"lit": {"int": value}}
    if isinstance(value, float):
        if value != value or value in (float("inf"), float("-inf")):
            # JSON has no such numbers; the engine reads their names.
            return {"cast": {"expr": {"lit": {"string": str(value)}}, "to": "float"}}
        return {"lit": {"float": value}}
    if isinstance(value, Decimal):
        return {"lit": {"decimal": str(value)}}
    if isinstance(value, str):
        return {"lit": {"string": value}}
    if isinstance(value, (bytes, bytearray, memoryview)):
        return {"lit": {"bytes": list(bytes(value))}}
    if is_span(value):
        length = span_ms(value)
        return {"lit": "null" if length is None else {"int": length}}
    if is_moment(value):
        at = moment_ms(value)
        return {"lit": "null" if at is None else {"timestamp": at}}
    if isinstance(value, (Enum, UUID)):
        return _literal(value.value if isinstance(value, Enum) else str(value))
    if hasattr(value, "item"):
        return _literal(value.item())  # numpy's numbers
    if callable(value):
        raise TypeError(
            f"expected an expression, not the function {getattr(value, '__name__', value)}: write "
            'col("price") > 100 or the SQL "price > 100". To run Python code, use map_batches(), '
            "or App.register_function() and App.sql()"
        )
    raise TypeError(
        f"{value!r} is not a valid literal: expected bool, int, float, Decimal, str, bytes, "
        "datetime, timedelta or None"
    )


def _json(value: Any) -> _Json:
    """An operand: an expression stays, all else is a constant."""
    return value._json if isinstance(value, Expr) else _literal(value)


def call(name: str, *args: Any) -> "Expr":
    """Calls a SQL function by name: `call("coalesce", col("a"), 0)`."""
    return Expr({"call": {"name": name, "args": [_json(a) for a in args]}})


class Expr:
    """An expression that is evaluated for each row. Create one with `col`, `lit` or `when`.

    `&`, `|` and `~` mean AND, OR and NOT, and `== None` means IS NULL. Nothing is evaluated until
    the application runs. An invalid expression raises ValueError when it is passed to an operator.
    """

    __slots__ = ("_json", "_name")
    _json: _Json
    _name: Optional[_Str]

    def __init__(self, json: _Json, name: Optional[_Str] = None) -> None:
        self._json = json
        self._name = name

    @property
    def name(self) -> Optional[_Str]:
        """The default output column name: the alias, or the name of the referenced column."""
        if self._name is not None:
            return self._name
        if isinstance(self._json, dict) and "col" in self._json:
            return str(self._json["col"])
        return None

    def alias(self, name: _Str) -> "Expr":
        """Returns a copy with this output column name."""
        return Expr(self._json, name)

    def __repr__(self) -> _Str:
        return f"<expr {_text(self._json)}{'' if self._name is None else f' AS {self._name}'}>"

    def __bool__(self) -> bool:
        raise TypeError(
            "an expression has no truth value: write & for and, | for or, ~ for not, and "
            "is_in()/between() for chains"
        )

    # Comparison with == makes an expression, so two of them cannot be told apart by a set or dict.
    __hash__ = None  # type: ignore[assignment]

    def __eq__(self, other: Any) -> "Expr":  # type: ignore[override]
        return self.is_null() if other is None else call("=", self, other)

    def __ne__(self, other: Any) -> "Expr":  # type: ignore[override]
        return self.is_not_null() if other is None else call("!=", self, other)

    def __lt__(self, other: Any) -> "Expr":
        return call("<", self, other)

    def __le__(self, other: Any) -> "Expr":
        return call("<=", self, other)

    def __gt__(self, other: Any) -> "Expr":
        return call(">", self, other)

    def __ge__(self, other: Any) -> "Expr":
        return call(">=", self, other)

    def __and__(self, other: Any) -> "Expr":
        return call("and", self, other)

    def __rand__(self, other: Any) -> "Expr":
        return call("and", other, self)

    def __or__(self, other: Any) -> "Expr":
        return call("or", self, other)

    def __ror__(self, other: Any) -> "Expr":
        return call("or", other, self)

    def __invert__(self) -> "Expr":
        return call("not", self)

    def __add__(self, other: Any) -> "Expr":
        return call("||" if isinstance(other, str) else "+", self, other)

    def __radd__(self, other: Any) -> "Expr":
        return call("||" if isinstance(other, str) else "+", other, self)

    def __sub__(self, other: Any) -> "Expr":
        return call("-", self, other)

    def __rsub__(self, other: Any) -> "Expr":
        return call("-", other, self)

    def __mul__(self, other: Any) -> "Expr":
        return call("*", self, other)

    def __rmul__(self, other: Any) -> "Expr":
        return call("*", other, self)

    def __truediv__(self, other: Any) -> "Expr":
        return call("/", self, other)

    def __rtruediv__(self, other: Any) -> "Expr":
        return call("/", other, self)

    def __floordiv__(self, other: Any) -> "Expr":
        """Integer division. It truncates toward zero as in SQL, whereas Python's rounds down."""
        return call("div", self, other)

    def __mod__(self, other: Any) -> "Expr":
        """The remainder, with the sign of the dividend as in SQL."""
        return call("%", self, other)

    def __pow__(self, other: Any) -> "Expr":
        return call("pow", self, other)

    def __neg__(self) -> "Expr":
        return call("neg", self)

    def __abs__(self) -> "Expr":
        return call("abs", self)

    def is_null(self) -> "Expr":
        """Whether the value is null."""
        return call("is_null", self)

    def is_not_null(self) -> "Expr":
        """Whether the value is not null."""
        return call("is_not_null", self)

    def fill_null(self, value: Any) -> "Expr":
        """Replaces null with `value`."""
        return call("coalesce", self, value)

    def is_in(self, values: Iterable[Any]) -> "Expr":
        """Whether the value equals one of `values`. None matches null."""
        values = list(values)
        present = [value for value in values if value is not None]
        if len(present) == len(values):
            return call("in", self, *values)
        return self.is_null() | call("in", self, *present) if present else self.is_null()

    def between(self, low: Any, high: Any) -> "Expr":
        """Whether the value is between `low` and `high`, inclusive."""
        return call("between", self, low, high)

    def cast(self, to: Any) -> "Expr":
        """Casts to a Python type, a type name or a `Type`. A failed cast gives null."""
        return Expr({"cast": {"expr": self._json, "to": type_name(to)}}, self._name)

    def abs(self) -> "Expr":
        """The absolute value."""
        return call("abs", self)

    def round(self, digits: int = 0) -> "Expr":
        """Rounds to `digits` decimal places, with halves away from zero."""
        return call("round", self, digits)

    def floor(self) -> "Expr":
        """Rounds down to a whole number."""
        return call("floor", self)

    def ceil(self) -> "Expr":
        """Rounds up to a whole number."""
        return call("ceil", self)

    def field(self, name: str) -> "Expr":
        """A field of a struct or JSON object, or a map's value for this key."""
        return call("json_get", self, '$["' + name.replace('"', '""') + '"]')

    @property
    def str(self) -> "Strings":
        """String functions."""
        return Strings(self)

    @property
    def dt(self) -> "Times":
        """Timestamp functions."""
        return Times(self)

    @property
    def json(self) -> "Json":
        """JSON functions."""
        return Json(self)

    @property
    def list(self) -> "Lists":
        """List functions."""
        return Lists(self)


class Strings:
    """String functions: `col("name").str.lower()`."""

    __slots__ = ("_e",)

    def __init__(self, e: Expr) -> None:
        self._e = e

    def lower(self) -> Expr:
        """Converts to lower case."""
        return call("lower", self._e)

    def upper(self) -> Expr:
        """Converts to upper case."""
        return call("upper", self._e)

    def trim(self) -> Expr:
        """Removes leading and trailing whitespace."""
        return call("strip", self._e)

    def length(self) -> Expr:
        """The number of characters."""
        return call("length", self._e)

    def contains(self, part: Any) -> Expr:
        """Whether `part` occurs in the string."""
        return call("contains", self._e, part)

    def starts_with(self, part: Any) -> Expr:
        """Whether `part` is a prefix."""
        return call("starts_with", self._e, part)

    def ends_with(self, part: Any) -> Expr:
        """Whether `part` is a suffix."""
        return call("ends_with", self._e, part)

    def like(self, pattern: Any) -> Expr:
        """SQL LIKE: `%` matches any string, and `_` any character."""
        return call("like", self._e, pattern)

    def replace(self, old: Any, new: Any) -> Expr:
        """Replaces every occurrence of `old` with `new`."""
        return call("replace", self._e, old, new)

    def slice(self, start: int, length: Optional[int] = None) -> Expr:
        """The substring of `length` characters at the zero-based index `start`."""
        args = [start + 1] if length is None else [start + 1, length]
        return call("substr", self._e, *args)

    def split(self, by: Any) -> Expr:
        """Splits the string into a list at each separator."""
        return call("split", self._e, by)

    def matches(self, pattern: Any) -> Expr:
        """Whether the string contains a match of the regular expression."""
        return call("regexp_matches", self._e, pattern)


class Times:
    """Timestamp functions, in UTC: `col("ts").dt.truncate("hour")`."""

    __slots__ = ("_e",)

    def __init__(self, e: Expr) -> None:
        self._e = e

    def truncate(self, unit: str) -> Expr:
        """Truncates to the second, minute, hour, day, week (Monday), month, quarter or year."""
        return call("date_trunc", unit, self._e)

    def bucket(self, length: Any) -> Expr:
        """Rounds down to a multiple of `length`, such as "10m", since the Unix epoch."""
        return call("time_bucket", ms(length, "bucket"), self._e)

    def _part(self, part: str) -> Expr:
        return call("date_part", part, self._e)

    def year(self) -> Expr:
        """The calendar year."""
        return self._part("year")

    def month(self) -> Expr:
        """The month, from 1 to 12."""
        return self._part("month")

    def day(self) -> Expr:
        """The day of the month, from 1."""
        return self._part("day")

    def hour(self) -> Expr:
        """The hour, from 0 to 23."""
        return self._part("hour")

    def minute(self) -> Expr:
        """The minute of the hour."""
        return self._part("minute")

    def second(self) -> Expr:
        """The second of the minute."""
        return self._part("second")

    def epoch_ms(self) -> Expr:
        """Milliseconds since 1970."""
        return call("epoch_ms", self._e)


class Json:
    """JSON functions: `col("body").json.text("user.name")`."""

    __slots__ = ("_e",)

    def __init__(self, e: Expr) -> None:
        self._e = e

    def get(self, path: str) -> Expr:
        """The JSON value at a path such as `a.b[0]`."""
        return call("json_get", self._e, path)

    def text(self, path: str) -> Expr:
        """The string, number or boolean at a path, as a string. Null for objects and arrays."""
        return call("json_value", self._e, path)

    def length(self) -> Expr:
        """The number of elements."""
        return call("json_length", self._e)


class Lists:
    """List functions."""

    __slots__ = ("_e",)

    def __init__(self, e: Expr) -> None:
        self._e = e

    def length(self) -> Expr:
        """The number of elements."""
        return call("length", self._e)

    def get(self, index: Any) -> Expr:
        """The element at the zero-based `index`."""
        return call("list_get", self._e, index)

    def contains(self, value: Any) -> Expr:
        """Whether an element equals `value`."""
        return call("list_contains", self._e, value)


def col(name: str) -> Expr:
    """A column, or one of `_timestamp`, `_topic`, `_partition`, `_offset`."""
    if not isinstance(name, str):
        raise TypeError(f"expected a column name, not {name!r}")
    return Expr({"col": name})


def lit(value: Any) -> Expr:
    """A constant."""
    return value if isinstance(value, Expr) else Expr(_literal(value))


def expr(text: str) -> Expr:
    """Parses a SQL expression, such as `price * qty > 100`. Raises ValueError if it is invalid."""
    import json

    return Expr(json.loads(_parse_expr(text)))


class When:
    """A CASE expression: `when(condition).then(value)` ... `.otherwise(value)`.

    The first true condition selects the value. Without `otherwise`, the default is null.
    """

    __slots__ = ("_done", "_open")

    def __init__(self, done: List[Tuple[_Json, _Json]], open: _Json) -> None:
        self._done = done
        self._open = open

    def then(self, value: Any) -> "Then":
        """Sets the value for the preceding condition."""
        return Then(self._done + [(self._open, _json(value))])


class Then(Expr):
    """A CASE expression that can be used as it is, or extended with `when` or `otherwise`."""

    __slots__ = ("_cases",)

    def __init__(self, cases: List[Tuple[_Json, _Json]]) -> None:
        super().__init__({"case": {"when": [list(c) for c in cases], "otherwise": None}})
        self._cases = cases

    def when(self, condition: Any) -> When:
        """Adds a condition for the rows that no earlier one matches."""
        return When(self._cases, condition_json(condition))

    def otherwise(self, value: Any) -> Expr:
        """Sets the value for the rows that no condition matches."""
        return Expr({"case": {"when": [list(c) for c in self._cases], "otherwise": _json(value)}})


def when(condition: Any) -> When:
    """Starts a CASE expression: `when(col("n") > 9).then("many").otherwise("few")`.

    A string condition is parsed as SQL.
    """
    return When([], condition_json(condition))


def condition_json(condition: Any, columns: Collection[str] = ()) -> _Json:
    """Where a condition is wanted a text is SQL, but for one that is a column's name."""
    if isinstance(condition, str):
        return (col(condition) if condition in columns else expr(condition))._json
    return _json(condition)


def column_expr(value: Any, columns: Collection[str]) -> Expr:
    """Where a column is wanted a text is its name, whatever that looks like (`2020`, `net-price`);
    one that names none of these columns is
    an expression of SQL."""
    if isinstance(value, Expr):
        return value
    if not isinstance(value, str):
        return Expr(_literal(value))
    if value in columns or value.isidentifier():
        return col(value)
    if _DATE.fullmatch(value):
        raise ValueError(
            f"{value!r} looks like a date, but a string here is a column name or SQL: write "
            f"lit({value!r}) for the text, or pass a datetime.date"
        )
    if _CODE.fullmatch(value):
        warn_once(
            f"{value!r} is evaluated as SQL, which gives a number: write lit({value!r}) for the "
            f"text, or expr({value!r}) for the number"
        )
    try:
        return expr(value)
    except ValueError as e:
        near = difflib.get_close_matches(value, columns, 1)
        hint = f"; did you mean the column {near[0]!r}?" if near else ""
        have = ", ".join(columns)
        raise ValueError(f"{value!r} is neither a column ({have}) nor an expression: {e}{hint}") from None


def named(
    given: Iterable[Any], more: Dict[str, Any], columns: Collection[str]
) -> List[Tuple[str, _Json]]:
    """Expressions over these columns, with the names that they get."""
    out: List[Tuple[str, _Json]] = []
    for g in given:
        e = column_expr(g, columns)
        if e.name is None:
            raise ValueError(f"{_text(e._json)} needs a name: write name=... or .alias(...)")
        out.append((e.name, e._json))
    for name, g in more.items():
        out.append((name, column_expr(g, columns)._json))
    return out


def _text(j: _Json) -> str:
    """For messages; the engine writes its own."""
    if "col" in j:
        return str(j["col"])
    if "lit" in j:
        v = j["lit"]
        return "NULL" if v == "null" else repr(next(iter(v.values())))
    if "call" in j:
        name, args = j["call"]["name"], [_text(a) for a in j["call"]["args"]]
        if len(args) == 2 and not name.replace("_", "").isalnum() or name in ("and", "or"):
            return "(" + f" {name} ".join(args) + ")"
        return f"{name}({', '.join(args)})"
    if "cast" in j:
        return f"cast({_text(j['cast']['expr'])} as {j['cast']['to']})"
    cases = " ".join(f"when {_text(c)} then {_text(v)}" for c, v in j["case"]["when"])
    other = j["case"]["otherwise"]
    return f"case {cases}{'' if other is None else ' else ' + _text(other)} end"
