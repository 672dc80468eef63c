//! Infers the fields of JSON objects. It uses the decoder's scanner and number parsers, so the
//! decoder reads every observed object. The types do not depend on the order of the objects.

use super::outliers::{TypeCounts, is_foreign};
use super::widen::common_type;
use super::{Column, SqlType};
use std::collections::HashMap;
use wellhead_expr::calendar;
use wellhead_expr::decode::scan::{Scanner, SyntaxError};
use wellhead_expr::decode::{self, json};

/// Objects with more names than this are maps rather than rows.
const FIELDS_MAX: usize = 4_096;
/// A float holds every integer up to this magnitude.
pub const EXACT_INT_MAX: u64 = 1 << 53;
/// Larger integers are counted as this type, which combines with int but not with float.
const WIDE_INT: SqlType = SqlType::Decimal { precision: 19, scale: 0 };

/// The fields of the observed objects, in the order of their first appearance.
#[derive(Clone, Debug, Default)]
pub struct JsonFields {
    pub fields: Vec<JsonField>,
    /// Fields beyond the limit were ignored.
    pub is_truncated: bool,
    indexes: HashMap<Box<[u8]>, usize>,
    /// Counts the changes of fields and types.
    pub(super) revision: u64,
    /// The current object's members. They count only once it proves well-formed.
    members: Vec<Member>,
}

/// The byte ranges of a name and its value.
#[derive(Clone, Debug)]
struct Member {
    name: std::ops::Range<usize>,
    is_name_escaped: bool,
    value: std::ops::Range<usize>,
}

/// What the values of one field have in common.
#[derive(Clone, Debug)]
pub struct JsonField {
    pub name: String,
    /// The position and kind of the value that left json as the only common type.
    pub first_mixed: Option<(u64, &'static str)>,
    /// The beginning of the first string that is no ISO 8601 time.
    pub first_text: Option<String>,
    pub has_fraction: bool,
    has_microseconds: bool,
    has_int: bool,
    /// An integer that a float would round.
    has_wide_int: bool,
    observed: SqlType,
    stored: SqlType,
    fits_stored: bool,
    counts: TypeCounts,
}

impl JsonFields {
    /// Starts with stored columns, which keep their types while all values fit.
    pub(super) fn widening(stored: &[Column]) -> JsonFields {
        let mut fields = JsonFields::default();
        for column in stored {
            fields.push(&column.name, column.usual_type.as_ref().unwrap_or(&column.ty).clone());
        }
        fields
    }

    /// Returns false, and changes nothing, unless `text` is a well-formed object.
    pub fn observe(&mut self, text: &[u8], position: u64) -> bool {
        let text = crate::format::strip_bom(text);
        if split_object(text, &mut self.members).is_err() {
            return false;
        }
        let (mut next, mut unescaped) = (0, Vec::new());
        for i in 0..self.members.len() {
            let member = self.members[i].clone();
            let mut name = &text[member.name];
            if member.is_name_escaped {
                unescaped.clear();
                if json::unescape(name, &mut unescaped).is_err() {
                    continue;
                }
                name = &unescaped;
            }
            if let Some(index) = self.index(name, next) {
                let has_changed = self.fields[index].observe(&text[member.value], position);
                self.revision += u64::from(has_changed);
                next = index + 1;
            }
        }
        true
    }

    /// Finds or adds a field. Fields usually keep their order, so `guess` saves the lookup.
    fn index(&mut self, name: &[u8], guess: usize) -> Option<usize> {
        if self.fields.get(guess).is_some_and(|f| f.name.as_bytes() == name) {
            return Some(guess);
        }
        if let Some(index) = self.indexes.get(name) {
            return Some(*index);
        }
        if self.fields.len() >= FIELDS_MAX {
            self.is_truncated = true;
            return None;
        }
        self.push(&String::from_utf8_lossy(name), SqlType::Null);
        Some(self.fields.len() - 1)
    }

    fn push(&mut self, name: &str, stored: SqlType) {
        self.indexes.insert(name.as_bytes().into(), self.fields.len());
        self.revision += 1;
        self.fields.push(JsonField::new(name, stored));
    }
}

impl JsonField {
    fn new(name: &str, stored: SqlType) -> JsonField {
        JsonField {
            name: name.to_owned(),
            first_mixed: None,
            first_text: None,
            has_fraction: false,
            has_microseconds: false,
            has_int: false,
            has_wide_int: false,
            observed: SqlType::Null,
            fits_stored: stored != SqlType::Null,
            stored,
            counts: TypeCounts::default(),
        }
    }

    /// The type that reads all values. Where only nulls were seen it is json, which reads anything.
    pub fn ty(&self) -> SqlType {
        if self.fits_stored {
            return self.stored.clone();
        }
        self.column_type(common_type(&self.stored, &self.observed))
    }

    /// The type of all values but the outliers, if there are any.
    #[doc(hidden)]
    pub fn usual_type(&self) -> Option<SqlType> {
        if self.fits_stored {
            return None;
        }
        let usual = match self.counts.usual_type(self.stored.clone()) {
            // A fraction is never an outlier among integers.
            ty if ty == WIDE_INT && !matches!(self.stored, SqlType::Decimal { .. }) => {
                (!self.counts.contains(&SqlType::Float)).then_some(SqlType::Int)?
            }
            SqlType::Float => SqlType::Float,
            ty => self.column_type(ty),
        };
        is_foreign(&self.ty(), &usual).then_some(usual)
    }

    /// The usual type and the first outlier, for a file whose positions are lines.
    #[doc(hidden)]
    pub fn describe_outliers(&self) -> Option<String> {
        let usual = self.usual_type()?;
        let first = self.counts.first_outlier(&usual)?;
        let result = match usual {
            SqlType::String => "text",
            SqlType::Date | SqlType::Timestamp if self.counts.contains(&SqlType::Int) => {
                "null, or as milliseconds since 1970 if they are integers"
            }
            _ => "null",
        };
        Some(format!(
            "{usual}, but line {} has {}, and such values are read as {result}",
            first.first_position, first.first_excerpt
        ))
    }

    /// A warning about mixed values that the decoder does not report as outliers.
    pub(super) fn warning(&self, writers_disagree: bool) -> Option<&'static str> {
        match self.usual_type() {
            Some(SqlType::Date | SqlType::Timestamp) if self.counts.contains(&SqlType::Int) => {
                Some("has integers among its times, which are read as milliseconds since 1970")
            }
            None if writers_disagree || !self.fits_stored && self.first_mixed.is_some() => Some(
                "has values of several types, so it is json, which is text in a data frame; \
                 convert it with TRY_CAST",
            ),
            _ => None,
        }
    }

    fn column_type(&self, common: SqlType) -> SqlType {
        let exact = |ty| match ty {
            SqlType::Null => SqlType::Json,
            SqlType::Float if self.has_wide_int => SqlType::Json,
            ty => ty,
        };
        match common {
            SqlType::List(of) if matches!(*of, SqlType::List(_)) => SqlType::Json,
            SqlType::List(of) => SqlType::List(Box::new(exact(*of))),
            ty => exact(ty),
        }
    }

    /// See [`Column::has_microseconds`]. `is_known`: a writer has stored that.
    pub(super) fn has_microseconds(&self, is_known: bool) -> bool {
        (is_known || self.has_microseconds) && !self.has_int && self.usual_type().is_none()
    }

    pub fn has_only_nulls(&self) -> bool {
        self.observed == SqlType::Null
    }

    /// Returns whether the type may have changed.
    fn observe(&mut self, value: &[u8], position: u64) -> bool {
        let before = (self.has_wide_int, self.fits_stored);
        let ty = self.value_type(value);
        let fits = self.stored != SqlType::Null && (ty == self.stored || self.fits(value, &ty));
        self.fits_stored &= fits;

        let is_wide = || json::int(value).is_some_and(|n| n.unsigned_abs() > EXACT_INT_MAX);
        let counted = match &ty {
            SqlType::Null => &ty,
            _ if fits && self.stored != SqlType::Int => &self.stored,
            SqlType::Int if self.has_wide_int && is_wide() => &WIDE_INT,
            _ => &ty,
        };
        self.counts.add(counted, value, position);

        if ty != self.observed {
            let common = common_type(&self.observed, &ty);
            if common != self.observed {
                if common == SqlType::Json && !self.has_only_nulls() {
                    self.first_mixed = Some((position, json_kind(value)));
                }
                self.observed = common;
                return true;
            }
        }
        before != (self.has_wide_int, self.fits_stored)
    }

    /// Whether the stored type reads a value of another inferred type without loss.
    fn fits(&self, value: &[u8], ty: &SqlType) -> bool {
        let is_midnight = |ms| ms % calendar::DAY_MS == 0;
        match (&self.stored, ty) {
            (SqlType::Json, _) | (_, SqlType::Null) | (SqlType::Timestamp, SqlType::Int) => true,
            (SqlType::Float, SqlType::Int) => !self.has_wide_int,
            (SqlType::Date, SqlType::Int) => json::int(value).is_some_and(is_midnight),
            (SqlType::Date, _) => {
                let text = str::from_utf8(value).unwrap_or_default();
                calendar::parse(text.trim_matches('"')).is_some_and(is_midnight)
            }
            // The decoder would round a longer number.
            (SqlType::Decimal { precision, scale }, SqlType::Int | SqlType::Float) => {
                fits_decimal(value, *precision, *scale)
                    || decode::Column::new(&self.stored.physical(), 1).decimal_text(value).is_ok()
            }
            (stored, _) => {
                json::append(value, &mut decode::Column::new(&stored.physical(), 1)).is_ok()
            }
        }
    }

    fn value_type(&mut self, value: &[u8]) -> SqlType {
        if value[0] == b'[' { self.list_type(value) } else { self.element_type(value) }
    }

    fn list_type(&mut self, array: &[u8]) -> SqlType {
        let mut of = SqlType::Null;
        let visited = json::children(array, |_, element| {
            of = common_type(&of, &self.element_type(element));
            Ok(())
        });
        debug_assert!(visited.is_ok(), "the array is well-formed");
        SqlType::List(Box::new(of))
    }

    fn element_type(&mut self, value: &[u8]) -> SqlType {
        match value[0] {
            b'n' => SqlType::Null,
            b't' | b'f' => SqlType::Bool,
            b'{' => SqlType::Json,
            b'[' => SqlType::List(Box::new(SqlType::Json)),
            b'"' => self.string_type(&value[1..value.len() - 1]),
            _ if value[1..].iter().all(u8::is_ascii_digit) => {
                let Some(n) = json::int(value) else { return SqlType::Json };
                self.has_int = true;
                self.has_wide_int |= n.unsigned_abs() > EXACT_INT_MAX;
                SqlType::Int
            }
            _ => {
                let Some(x) = json::float(value) else { return SqlType::Json };
                self.has_fraction = self.has_fraction || x.fract() != 0.0;
                SqlType::Float
            }
        }
    }

    fn string_type(&mut self, raw: &[u8]) -> SqlType {
        let mut unescaped = Vec::new();
        if raw.contains(&b'\\') && json::unescape(raw, &mut unescaped).is_err() {
            return SqlType::Json;
        }
        let text = if unescaped.is_empty() { raw } else { &unescaped };
        if text.get(4) == Some(&b'-')
            && str::from_utf8(text).ok().and_then(calendar::parse).is_some()
        {
            self.has_microseconds =
                self.has_microseconds || calendar::has_sub_millisecond_digits(text);
            let is_date = text.trim_ascii().len() == "2024-01-31".len();
            return if is_date { SqlType::Date } else { SqlType::Timestamp };
        }
        self.first_text
            .get_or_insert_with(|| String::from_utf8_lossy(text).chars().take(60).collect());
        SqlType::String
    }
}

/// Whether a well-formed value is of another kind than its column. A fraction among integers is
/// not: it only needs a wider type.
pub(crate) fn is_outlier(value: &[u8], column: &SqlType) -> bool {
    let mut field = JsonField::new("", SqlType::Null);
    match field.value_type(value) {
        SqlType::Int if field.has_wide_int => is_foreign(&WIDE_INT, column),
        ty => is_foreign(&ty, column),
    }
}

/// Accepts the usual spelling of a decimal without allocating.
fn fits_decimal(number: &[u8], precision: u8, scale: u8) -> bool {
    let parts = number.trim_prefix(b"-").split(|b| *b == b'.');
    parts.zip([precision - scale, scale]).all(|(digits, max)| {
        digits.len() <= usize::from(max) && digits.iter().all(u8::is_ascii_digit)
    })
}

/// The kind of a well-formed value, for messages.
fn json_kind(value: &[u8]) -> &'static str {
    match value.first() {
        Some(b't' | b'f') => "true or false",
        Some(b'"') => "a string",
        Some(b'[') => "an array",
        Some(b'{') => "an object",
        _ => "a number",
    }
}

fn split_object(text: &[u8], members: &mut Vec<Member>) -> Result<(), SyntaxError> {
    members.clear();
    let mut scan = Scanner::new(text);
    let take = |scan: &mut Scanner, byte: u8| {
        scan.skip_whitespace();
        let is_next = scan.peek() == byte;
        scan.at += usize::from(is_next);
        scan.skip_whitespace();
        is_next
    };
    if !take(&mut scan, b'{') {
        return scan.error("a { was expected");
    }
    while !take(&mut scan, b'}') {
        if !members.is_empty() && !take(&mut scan, b',') {
            return scan.error("a comma or } was expected");
        }
        let name_start = scan.at + 1;
        let (name, is_name_escaped) = scan.name()?;
        let (name, value_start) = (name_start..name_start + name.len(), scan.at);
        scan.value(1)?;
        members.push(Member { name, is_name_escaped, value: value_start..scan.at });
    }
    scan.end()
}
