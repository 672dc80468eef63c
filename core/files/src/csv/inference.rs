//! Infers the type of a CSV column: number, date, boolean or text.
//!
//! A type is a candidate if all values parse as it. Ambiguous spellings (1,234 and 01/02/2024) are
//! resolved by the other columns; otherwise the column stays text, with a warning. A few outliers
//! among thousands of values make their rows invalid. Without `strict`, they are null in a query
//! and widen the type for a load, so the other values keep their meaning. More of them make the
//! column text.

use super::versions::Versions;
use crate::event_time::GuessedUnits;
use crate::number::{self, Decimal};
use crate::options::Options;
use crate::time::{self, Order};
use wellhead_expr::{Type, calendar};
use wellhead_formats::topic_schema::{SqlType, common_type};

/// Strings that mean null in any column that is not text.
const NULLS: &[&str] = &[
    "na", "n/a", "null", "none", "nan", "nil", "-", "--", "?", "(null)", ".", "#n/a", "#div/0!",
    "#value!", "#ref!", "#name?", "#num!", "#null!", "..", "...", "…", ":", "n.a.", "<na>",
];
/// A column has at most this many outliers, and at most one per `VALUES_PER_OUTLIER` values.
const OUTLIERS_MAX: u64 = 10;
const VALUES_PER_OUTLIER: u64 = 1_000;
/// A column is text after this many unparsable values.
const TEXT_THRESHOLD: u64 = 200;

pub fn is_null(text: &str) -> bool {
    text.len() <= 8 && NULLS.iter().any(|n| n.eq_ignore_ascii_case(text))
}

/// The types and formats that a value parses as.
#[derive(Clone, Copy, Debug, Default)]
struct Interpretations {
    bool: bool,
    point: bool,
    comma: bool,
    day_first: bool,
    month_first: bool,
}

#[derive(Clone, Debug, Default)]
struct NumberStats {
    /// The count of values that are numbers with this decimal separator.
    fit: u64,
    not_int: bool,
    /// A double would lose digits.
    loses_digits: bool,
    /// A value has a nonzero fraction.
    fraction: bool,
    /// A value is not a spreadsheet's serial date between 2000 and 2049.
    not_days: bool,
}
impl NumberStats {
    /// Returns the normalized number.
    fn observe(&mut self, text: &str, decimal: Decimal) -> Option<String> {
        let plain = number::normalize(text, decimal)?;
        let fit = number::classify(&plain)?;
        self.fit += 1;
        self.not_int |= !fit.int;
        self.loses_digits |= !fit.float;
        self.fraction |= plain.contains('e')
            || plain.split_once('.').is_some_and(|(_, f)| f.bytes().any(|b| b != b'0'));
        self.not_days |= !plain.parse().is_ok_and(|day: i64| (36_526..54_790).contains(&day));
        Some(plain.into_owned())
    }
}

/// Statistics of the sampled values of a column.
#[derive(Clone, Debug, Default)]
pub struct ColumnStats {
    values: u64,
    /// Further values, which took the fast path.
    pub covered: u64,
    bools: u64,
    point: NumberStats,
    comma: NumberStats,
    day_first: u64,
    month_first: u64,
    /// A number whose value depends on the decimal separator.
    number_differs: Option<String>,
    /// A number with spaces between its digits, and the fewest and most digits of all.
    spaced: Option<String>,
    digits: Option<(usize, usize)>,
    /// A date whose value depends on the order of day and month.
    date_differs: Option<String>,
    /// A date such as 17/06/09, which has another value if it begins with the year.
    year_differs: Option<String>,
    /// A date cannot begin with the year.
    not_year_first: bool,
    /// A date had a time of day.
    has_time: bool,
    /// A time had digits below a millisecond.
    pub has_microseconds: bool,
    pub has_infinity: bool,
    pub versions: Versions,
    /// The first unparsable value, with its line.
    first_unparsed: Option<(u64, String)>,
    pub last_unparsed_line: u64,
    unparsed_count: u64,
    /// A value is an identifier with leading zeros, such as 0047, which a number would lose.
    has_identifier: bool,
    /// The first value that means null.
    pub null: Option<String>,
    /// The first currency symbol next to a number.
    pub currency: Option<char>,
    /// A different currency symbol in the same column.
    other_currency: Option<char>,
    /// Present for a column that is declared as a timestamp without a unit.
    pub time_units: Option<GuessedUnits>,
}

/// The decimal separator and date order of the whole file.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileLocale {
    pub decimal: Option<Decimal>,
    pub order: Option<Order>,
}

/// The inferred type of a column.
#[derive(Clone, Debug, PartialEq)]
pub struct InferredType {
    pub ty: Type,
    pub decimal: Decimal,
    pub order: Order,
    /// Dates without a time of day.
    pub date: bool,
    pub ambiguity: Option<Ambiguity>,
}

impl InferredType {
    pub fn has_outliers(&self) -> bool {
        matches!(self.ambiguity, Some(Ambiguity::Outlier(..)))
    }

    pub fn sql_type(&self) -> SqlType {
        if self.date && self.ty == Type::Timestamp { SqlType::Date } else { (&self.ty).into() }
    }

    /// Widens the type to hold the outliers.
    pub fn widen(&mut self) {
        self.ty = common_type(&SqlType::from(&self.ty), &SqlType::String).physical();
    }
}

/// A warning about a column, usually why it stays text.
#[derive(Clone, Debug, PartialEq)]
pub enum Ambiguity {
    Number(String),
    Date(String),
    /// A date such as 17/06/09.
    Year(String),
    /// A number such as 1.10, whose last zero matters.
    Version(String),
    /// Digits that may be a phone number.
    Identifier(String),
    Unparsed(u64, String),
    /// The first of a few words among values of the type.
    Outlier(u64, String),
    /// Amounts in two currencies, which numbers could not tell apart.
    Currencies(char, char),
    /// Numbers in a workbook's text cells.
    TextCells,
    PrecisionLoss,
}

impl ColumnStats {
    /// Records one trimmed value.
    pub fn observe(&mut self, text: &str, line: u64, options: &Options) {
        if text.is_empty() || text == "\\N" || options.nulls.iter().any(|n| n == text) {
            return;
        }
        if is_null(text) {
            self.null.get_or_insert_with(|| text.to_owned());
            return;
        }
        self.values += 1;
        if let Some(units) = &mut self.time_units
            && let Ok(n) = text.parse()
        {
            units.observe(n);
        }
        if self.unparsed_count > TEXT_THRESHOLD && self.unparsed_count == self.values - 1 {
            self.unparsed_count += 1;
            return;
        }
        let r = self.read(text);
        self.bools += u64::from(r.bool);
        self.day_first += u64::from(r.day_first);
        self.month_first += u64::from(r.month_first);
        if !(r.bool || r.point || r.comma || r.day_first || r.month_first) {
            self.unparsed_count += 1;
            self.last_unparsed_line = line;
            self.has_identifier |=
                text.starts_with('0') && text.bytes().all(|b| b.is_ascii_digit());
            self.first_unparsed.get_or_insert_with(|| (line, text.chars().take(60).collect()));
        }
    }

    /// The fast path of long files. Returns true if the cell cannot change the column's type, and
    /// so need not be observed.
    pub fn covers(&self, cell: &[u8]) -> bool {
        if self.values <= TEXT_THRESHOLD || self.time_units.is_some() {
            return false;
        }
        if self.unparsed_count > TEXT_THRESHOLD {
            return true;
        }
        if self.all(self.day_first) && self.all(self.month_first) {
            let is_iso = str::from_utf8(cell).ok().and_then(calendar::parse).is_some();
            return is_iso
                && (self.has_time || cell.len() == "2024-01-31".len())
                && (self.has_microseconds || !calendar::has_sub_millisecond_digits(cell));
        }
        let is_digits = |part: &[u8]| !part.is_empty() && part.iter().all(u8::is_ascii_digit);
        let mut parts = cell.trim_prefix(b"-").splitn(2, |b| *b == b'.');
        let has_fractions = self.point.fraction && !self.all(self.comma.fit);
        self.all(self.point.fit)
            && self.point.not_days
            && self.spaced.is_none()
            && cell.len() <= number::FLOAT_DIGITS
            && parts.next().is_some_and(|whole| is_digits(whole) && !matches!(whole, [b'0', _, ..]))
            && parts.next().is_none_or(|fraction| has_fractions && is_digits(fraction))
    }

    fn read(&mut self, text: &str) -> Interpretations {
        let mut r = Interpretations {
            bool: text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false"),
            ..Interpretations::default()
        };
        let (point, comma) =
            (self.point.observe(text, Decimal::Point), self.comma.observe(text, Decimal::Comma));
        (r.point, r.comma) = (point.is_some(), comma.is_some());
        if r.point || r.comma {
            let is_infinite = |plain: &String| {
                plain.contains(['e', 'i']) && plain.parse().is_ok_and(f64::is_infinite)
            };
            self.has_infinity |= point.iter().chain(&comma).any(is_infinite);
            if r.point && r.comma && point != comma {
                self.number_differs.get_or_insert_with(|| text.to_owned());
            }
            let digits = text.bytes().filter(u8::is_ascii_digit).count();
            let (least, most) = self.digits.unwrap_or((digits, digits));
            self.digits = Some((least.min(digits), most.max(digits)));
            if self.spaced.is_none() && number::is_spaced(text) {
                self.spaced = Some(text.to_owned());
            }
            if let Some(sign) = text.chars().find(|c| number::CURRENCIES.contains(c))
                && *self.currency.get_or_insert(sign) != sign
            {
                self.other_currency = Some(sign);
            }
            return r;
        }
        let (day, month) =
            (time::parse(text, Order::DayFirst), time::parse(text, Order::MonthFirst));
        (r.day_first, r.month_first) = (day.is_some(), month.is_some());
        self.has_time |= day.or(month).is_some_and(|w| !w.date);
        self.has_microseconds |= calendar::has_sub_millisecond_digits(text.as_bytes());
        if day.is_some() && month.is_some() && day != month {
            self.date_differs.get_or_insert_with(|| text.to_owned());
        }
        if (r.day_first || r.month_first) && !self.not_year_first {
            let year = time::parse(text, Order::YearFirst);
            self.not_year_first = year.is_none();
            if year != day {
                self.year_differs.get_or_insert_with(|| text.to_owned());
            }
        }
        r
    }

    /// Whether `n` counts all values but the outliers.
    fn all(&self, n: u64) -> bool {
        let are_outliers = self.unparsed_count <= OUTLIERS_MAX
            && self.unparsed_count * VALUES_PER_OUTLIER <= self.values + self.covered
            && !self.has_identifier;
        n > 0 && n == self.values - if are_outliers { self.unparsed_count } else { 0 }
    }
    pub fn is_empty(&self) -> bool {
        self.values == 0 && self.null.is_none()
    }
    /// Whether all cells are empty or markers such as `NA`.
    pub fn has_only_nulls(&self) -> bool {
        self.values == 0
    }
    pub fn fits_decimal_point(&self) -> bool {
        self.all(self.point.fit)
    }
    /// Whether all values parse as one type other than text.
    pub fn typed(&self) -> bool {
        self.unparsed_count == 0
            && [self.bools, self.point.fit, self.comma.fit, self.day_first, self.month_first]
                .iter()
                .any(|n| self.all(*n))
    }
    /// Whether all values are integers, and some are written with a decimal point.
    pub fn whole(&self) -> bool {
        self.all(self.point.fit) && self.point.not_int && !self.point.fraction
    }
    /// Whether all values could be a spreadsheet's serial dates.
    pub fn days(&self) -> bool {
        self.all(self.point.fit) && !self.point.not_days
    }
    /// A date that may end or begin with its year, if all dates may.
    fn ambiguous_year(&self) -> Option<&str> {
        self.year_differs.as_deref().filter(|_| !self.not_year_first)
    }
    /// Whether a value could be one of this column's.
    pub fn fits(&self, text: &str) -> bool {
        let mut with = self.clone();
        with.observe(text, 0, &Options::default());
        with.typed()
    }

    /// This column's evidence for the file's number and date formats.
    fn votes(&self) -> FileLocale {
        let one = |a: u64, b: u64| self.all(a) != self.all(b);
        FileLocale {
            decimal: one(self.point.fit, self.comma.fit)
                .then(|| if self.all(self.comma.fit) { Decimal::Comma } else { Decimal::Point }),
            order: one(self.day_first, self.month_first).then(|| {
                if self.all(self.day_first) { Order::DayFirst } else { Order::MonthFirst }
            }),
        }
    }

    pub fn infer(&self, locale: FileLocale) -> InferredType {
        let own = self.votes();
        let decimal = own.decimal.or(locale.decimal);
        // The column's vote compares only the day with the month.
        let year_first = locale.order.filter(|o| *o == Order::YearFirst && !self.not_year_first);
        let order = year_first.or(own.order).or(locale.order);
        let mut m = InferredType {
            ty: Type::String,
            decimal: decimal.unwrap_or_default(),
            order: order.unwrap_or_default(),
            date: !self.has_time,
            ambiguity: None,
        };

        if self.all(self.bools) {
            m.ty = Type::Bool;
        } else if self.all(self.point.fit) || self.all(self.comma.fit) {
            match &self.number_differs {
                Some(text) if decimal.is_none() => {
                    m.ambiguity = Some(Ambiguity::Number(text.clone()));
                }
                _ if self.other_currency.is_some() => {
                    m.ambiguity = self
                        .currency
                        .zip(self.other_currency)
                        .map(|(a, b)| Ambiguity::Currencies(a, b));
                }
                // Quantities vary in length, but a country's phone numbers do not.
                _ if self.spaced.is_some()
                    && self.digits.is_some_and(|(least, most)| least == most) =>
                {
                    m.ambiguity = self.spaced.clone().map(Ambiguity::Identifier);
                }
                _ => {
                    (m.ty, m.ambiguity) = number_type(if m.decimal == Decimal::Comma {
                        &self.comma
                    } else {
                        &self.point
                    });
                }
            }
        } else if self.all(self.day_first) || self.all(self.month_first) {
            match &self.date_differs {
                Some(text) if order.is_none() => m.ambiguity = Some(Ambiguity::Date(text.clone())),
                _ if let (Some(text), None) = (self.ambiguous_year(), locale.order) => {
                    m.ambiguity = Some(Ambiguity::Year(text.to_owned()));
                }
                _ => m.ty = Type::Timestamp,
            }
        } else if let Some((line, text)) = &self.first_unparsed
            && self.unparsed_count * 2 <= self.values
            && !self.has_identifier
        {
            m.ambiguity = Some(Ambiguity::Unparsed(*line, text.clone()));
        }

        if m.ty != Type::String
            && let Some((line, text)) = &self.first_unparsed
        {
            m.ambiguity = Some(Ambiguity::Outlier(*line, text.clone()));
        }
        m
    }
}

fn number_type(n: &NumberStats) -> (Type, Option<Ambiguity>) {
    match (n.not_int, n.loses_digits) {
        (false, _) => (Type::Int, None),
        (true, false) => (Type::Float, None),
        (true, true) => (Type::String, Some(Ambiguity::PrecisionLoss)),
    }
}

/// The locale on which all columns agree.
pub fn agreed_locale<'a>(columns: impl IntoIterator<Item = &'a ColumnStats>) -> FileLocale {
    let votes = columns.into_iter().map(|column| {
        let votes = column.votes();
        FileLocale { order: votes.order.filter(|_| column.ambiguous_year().is_none()), ..votes }
    });
    let votes: Vec<FileLocale> = votes.collect();
    fn unanimous<T: PartialEq + Copy>(mut votes: impl Iterator<Item = T>) -> Option<T> {
        let first = votes.next()?;
        votes.all(|v| v == first).then_some(first)
    }
    FileLocale {
        decimal: unanimous(votes.iter().filter_map(|v| v.decimal)),
        order: unanimous(votes.iter().filter_map(|v| v.order)),
    }
}

/// The locale of a file's columns. Options take precedence, and a comma separator implies a decimal
/// point.
pub fn file_locale(columns: &[ColumnStats], separator: u8, options: &Options) -> FileLocale {
    let agreed = agreed_locale(columns);
    let decimal = agreed.decimal.or((separator == b',').then_some(Decimal::Point));
    FileLocale { decimal: options.decimal.or(decimal), order: options.dates.or(agreed.order) }
}

/// The parts of `shared` that change how a file is read. It is the locale on which this file and
/// others agree, so it contradicts none of these columns.
pub fn missing_locale(
    columns: &[ColumnStats],
    separator: u8,
    options: &Options,
    shared: FileLocale,
) -> FileLocale {
    let own = file_locale(columns, separator, options);
    let needs_decimal =
        options.decimal.is_none() && columns.iter().any(|c| c.number_differs.is_some());
    let is_ambiguous = |c: &ColumnStats| c.date_differs.is_some() || c.ambiguous_year().is_some();
    let needs_order = own.order.is_none() && columns.iter().any(is_ambiguous);
    FileLocale {
        decimal: shared.decimal.filter(|decimal| needs_decimal && own.decimal != Some(*decimal)),
        order: shared.order.filter(|_| needs_order),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn columns(
        table: &[&[&str]],
        separator: u8,
        options: &Options,
    ) -> Vec<(Type, Option<Ambiguity>)> {
        let guesses: Vec<ColumnStats> = table
            .iter()
            .map(|column| {
                let mut g = ColumnStats::default();
                column.iter().enumerate().for_each(|(i, c)| g.observe(c, i as u64 + 1, options));
                g
            })
            .collect();
        let locale = file_locale(&guesses, separator, options);
        guesses.iter().map(|g| g.infer(locale)).map(|m| (m.ty, m.ambiguity)).collect()
    }
    fn one(values: &[&str], separator: u8) -> (Type, Option<Ambiguity>) {
        columns(&[values], separator, &Options::default()).remove(0)
    }

    #[test]
    fn types_of_columns() {
        for (values, want) in [
            (&["1", "20", ""][..], Type::Int),
            (&["1", "2.5"], Type::Float),
            (&["NA", "3", "n/a"], Type::Int),
            (&["1,034.25", "7"], Type::Float),
            (&["TRUE", "false"], Type::Bool),
            (&["2024-03-01", "2024-03-01T10:00:00Z"], Type::Timestamp),
            (&["1 Mar 2024"], Type::Timestamp),
            (&["0047", "12"], Type::String),
            (&["", ""], Type::String),
            (&["NA", "Oslo"], Type::String),
            (&["1.25E+01", "inf"], Type::Float),
            (&["$10", "$20"], Type::Int),
            (&["832", "73 822", "2 133 111"], Type::Int),
        ] {
            assert_eq!(one(values, b','), (want, None), "{values:?}");
        }
        assert_eq!(
            one(&["12", "13", "about 12"], b','),
            (Type::String, Some(Ambiguity::Unparsed(3, "about 12".into())))
        );
        assert_eq!(
            one(&["555 123 456", "555 987 654"], b','),
            (Type::String, Some(Ambiguity::Identifier("555 123 456".into())))
        );
        assert_eq!(
            one(&["12345678901234567.25"], b','),
            (Type::String, Some(Ambiguity::PrecisionLoss))
        );
    }

    #[test]
    fn one_invalid_value_does_not_make_a_column_text() {
        let mut values = vec!["12"; 2_000];
        values[41] = "about 12";
        assert_eq!(
            one(&values, b','),
            (Type::Int, Some(Ambiguity::Outlier(42, "about 12".into())))
        );
        values[41] = "0012";
        assert_eq!(one(&values, b',').0, Type::String, "a code would lose its zeros");
        values[..20].fill("x");
        assert_eq!(one(&values, b',').0, Type::String);
    }

    #[test]
    fn ambiguous_columns_stay_text_until_resolved() {
        let (dates, n) = (&["01/02/2024", "03/04/2024"][..], &["1.234", "5.678"][..]);
        assert_eq!(one(dates, b','), (Type::String, Some(Ambiguity::Date("01/02/2024".into()))));
        assert_eq!(one(&["05/05/2024"], b','), (Type::Timestamp, None), "the same day either way");
        assert_eq!(one(n, b';'), (Type::String, Some(Ambiguity::Number("1.234".into()))));
        assert_eq!(one(n, b','), (Type::Float, None));
        // Another column resolves the ambiguity.
        let none = Options::default();
        assert_eq!(columns(&[dates, &["31/12/2024"]], b',', &none)[0], (Type::Timestamp, None));
        assert_eq!(columns(&[n, &["1,5"]], b';', &none)[0], (Type::Int, None));
        assert_eq!(columns(&[n, &["1.5"]], b';', &none)[0], (Type::Float, None));
        // Or an option.
        let reported =
            Options { dates: Some(Order::MonthFirst), decimal: Some(Decimal::Comma), ..none };
        assert_eq!(
            columns(&[dates, n], b',', &reported),
            [(Type::Timestamp, None), (Type::Int, None)]
        );
    }
}
