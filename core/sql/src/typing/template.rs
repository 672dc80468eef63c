//! PostgreSQL's date templates, such as `YYYY-MM-DD HH24:MI`, translated to strftime patterns.

use super::literals::{int, string};
use super::{Typed, call, cast, dates, physical};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::logical::SqlType;

/// The fields and their specifiers. A field precedes those that it starts with.
#[rustfmt::skip]
const FIELDS: &[(&str, char)] = &[
    ("YYYY", 'Y'), ("YY", 'y'), ("IYYY", 'G'), ("Q", COMPUTED), ("MONTH", 'B'), ("MON", 'b'),
    ("MM", 'm'), ("IW", 'V'), ("DDD", 'j'), ("DD", 'd'), ("DAY", 'A'), ("DY", 'a'), ("ID", 'u'),
    ("HH24", 'H'), ("HH12", 'I'), ("HH", 'I'), ("MI", 'M'), ("SS", 'S'), ("MS", 'g'), ("US", 'f'),
    ("AM", 'p'), ("PM", 'p'), ("TZ", 'Z'), ("WW", COMPUTED), ("W", COMPUTED), ("D", COMPUTED),
];
/// For the numbers that strftime has no specifier for.
const COMPUTED: char = 'q';
/// Full names are padded to the longest one.
const NAME_CHARS: i64 = 9;

/// A part of a template.
#[derive(Default)]
struct Piece {
    pattern: String,
    /// `upper` or `lower`.
    case: Option<&'static str>,
    is_padded: bool,
    /// The name of a computed field.
    number: Option<&'static str>,
}

impl Piece {
    fn is_plain(&self) -> bool {
        self.case.is_none() && !self.is_padded && self.number.is_none()
    }

    fn format(&self, time: Typed) -> Result<Typed> {
        if let Some(field) = self.number {
            let text = cast(computed(field, time)?, &SqlType::String)?;
            let width = int(2);
            return if self.is_padded {
                call("lpad", vec![text, width, string("0")])
            } else {
                Ok(text)
            };
        }
        let mut text = call("strftime", vec![time, string(&self.pattern)])?;
        if let Some(case) = self.case {
            text = call(case, vec![text])?;
        }
        if self.is_padded { call("rpad", vec![text, int(NAME_CHARS)]) } else { Ok(text) }
    }
}

/// Weeks begin on the first day of their year or month, and Sunday is day 1.
fn computed(field: &str, time: Typed) -> Result<Typed> {
    let plus = |function, n| call("+", vec![call(function, vec![time.clone()])?, int(n)]);
    match field {
        "WW" => call("div", vec![plus("dayofyear", 6)?, int(7)]),
        "W" => call("div", vec![plus("day", 6)?, int(7)]),
        "D" => plus("dayofweek", 1),
        _ => call("quarter", vec![time]),
    }
}

pub(super) fn to_char(mut args: Vec<Typed>) -> Result<Typed> {
    let time = dates::as_timestamp(args.remove(0));
    if time.ty.is_numeric() || time.is_interval() {
        let why = format!("to_char formats dates and times, not {}: CAST it to string", time.ty);
        return Err(Error::sql(SqlState::UndefinedFunction, why));
    }
    let Some(template) = args[0].text() else {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "the template of to_char must be a string literal",
        ));
    };
    let pieces = parse(template)?;
    time.check_copies("to_char", pieces.len())?;
    let texts = pieces.into_iter().map(|piece| piece.format(time.clone()));
    let mut texts = texts.collect::<Result<Vec<_>>>()?;
    if texts.len() == 1 { Ok(texts.remove(0)) } else { call("||", texts) }
}

pub(super) fn to_date(mut args: Vec<Typed>) -> Result<Typed> {
    let time = match &args[..] {
        // As in DataFusion, a number is days since 1970.
        [days] if days.ty == SqlType::Int => {
            call("+", vec![cast(int(0), &SqlType::Date)?, args.remove(0)])?
        }
        [_] => args.remove(0),
        // In a Java pattern without hours, `mm` is a template's month rather than the minute.
        [_, pattern] if pattern.text().is_some_and(|p| p.contains("mm") && !p.contains('M')) => {
            parse_by_template(args)?
        }
        _ => to_timestamp(args)?,
    };
    Ok(physical::call("_to_date", vec![cast(time, &SqlType::Date)?])?.with_type(SqlType::Date))
}

/// A pattern is a template only if it is not valid in Java, as `YYYY` and `DD` are not.
pub(super) fn to_timestamp(args: Vec<Typed>) -> Result<Typed> {
    physical::call("to_timestamp", args.clone()).or_else(|e| {
        let is_java = args[1].text().is_none_or(|pattern| pattern.contains(":mm"));
        if is_java { Err(e) } else { parse_by_template(args).map_err(|_| e) }
    })
}

fn parse_by_template(mut args: Vec<Typed>) -> Result<Typed> {
    let pieces = parse(args[1].text().unwrap_or_default())?;
    args[1] = string(&pieces.into_iter().map(|piece| piece.pattern).collect::<String>());
    physical::call("to_timestamp", args)
}

/// Returns at least one piece. A text with `%` is a strftime pattern already.
fn parse(template: &str) -> Result<Vec<Piece>> {
    if template.contains('%') || template.is_empty() {
        return Ok(vec![Piece { pattern: template.to_owned(), ..Piece::default() }]);
    }
    let (mut pieces, mut rest) = (Vec::<Piece>::new(), template);
    while !rest.is_empty() {
        let Some((piece, after)) = field(rest).or_else(|| literal_text(rest)) else {
            let known: Vec<_> = FIELDS.iter().map(|(name, _)| *name).collect();
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!(
                    "the template '{template}' has an unsupported field at '{rest}': use {}, and put \
                 other letters in double quotes",
                    known.join(" ")
                ),
            ));
        };
        match pieces.last_mut() {
            Some(last) if last.is_plain() && piece.is_plain() => last.pattern += &piece.pattern,
            _ => pieces.push(piece),
        }
        rest = after;
    }
    Ok(pieces)
}

fn field(text: &str) -> Option<(Piece, &str)> {
    let starts = |text: &str, name: &str| {
        text.get(..name.len()).is_some_and(|head| head.eq_ignore_ascii_case(name))
    };
    let (fill_mode, text) = if starts(text, "FM") { (true, &text[2..]) } else { (false, text) };
    let &(name, specifier) = FIELDS.iter().find(|(name, _)| starts(text, name))?;
    let (written, rest) = text.split_at(name.len());
    let case = match written {
        _ if !"BbAapZ".contains(specifier) => None,
        _ if written == name => Some("upper"),
        _ => written.starts_with(char::is_lowercase).then_some("lower"),
    };
    let piece = Piece {
        pattern: format!("%{}{specifier}", if fill_mode { "-" } else { "" }),
        case,
        is_padded: !fill_mode && ("BA".contains(specifier) || name == "WW"),
        number: (specifier == COMPUTED).then_some(name),
    };
    // SSSS is the second of the day.
    (name != "SS" || !starts(rest, "S")).then_some((piece, rest))
}

fn literal_text(text: &str) -> Option<(Piece, &str)> {
    let (literal, rest) = match text.chars().next()? {
        '"' => text[1..].split_once('"')?,
        c if c.is_ascii_alphabetic() => return None,
        c => text.split_at(c.len_utf8()),
    };
    Some((Piece { pattern: literal.to_owned(), ..Piece::default() }, rest))
}
