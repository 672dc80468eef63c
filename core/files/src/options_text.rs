//! The text of read options that `load` hashes into its checkpoints. If it changed, files would be
//! loaded again. It looks like `Debug` output because the first releases hashed that.

use crate::number::Decimal;
use crate::options::{DeclaredType, Format, Options};
use crate::read_options::ReadOptions;
use crate::time::Order;
use std::fmt::Display;
use wellhead_expr::Type;

impl ReadOptions {
    /// Identifies the options that affect the rows.
    pub fn fingerprint(&self) -> String {
        let parts = [
            Some(stored_text(&self.base)),
            self.comment.map(|sign| format!(" comment={sign}")),
            self.units.map(|units| format!(" units={units}")),
            self.time_unit.map(|unit| format!(" time_unit={}", unit.symbol())),
            self.sheet.as_ref().map(|sheet| format!(" sheet={sheet}")),
            self.totals.map(|totals| format!(" totals={totals}")),
        ];
        parts.into_iter().flatten().collect()
    }

    /// These options, and then the same without each combination of those that confirm a guess. An
    /// earlier load may have made that guess itself.
    #[doc(hidden)]
    pub fn with_fewer_confirmations(&self) -> Vec<ReadOptions> {
        let removals: [fn(&mut ReadOptions); 10] = [
            |o| o.base.encoding = None,
            |o| o.base.header = None,
            |o| o.base.skip = None,
            |o| o.base.names.clear(),
            |o| o.base.dates = None,
            |o| o.base.member = None,
            |o| o.units = None,
            |o| o.totals = None,
            |o| o.time_unit = None,
            |o| o.sheet = None,
        ];
        let mut all = vec![self.clone()];
        for remove in removals {
            let mut fewer = all.clone();
            fewer.iter_mut().for_each(remove);
            if fewer[0].fingerprint() != self.fingerprint() {
                all.append(&mut fewer);
            }
        }
        all
    }
}

fn stored_text(options: &Options) -> String {
    let format = options.format.map(|format| match format {
        Format::Csv => "Csv",
        Format::Json => "Json",
        Format::Parquet => "Parquet",
        Format::Avro => "Avro",
        Format::Text => "Text",
    });
    let encoding = options.encoding.map(|e| format!("Encoding {{ name: \"{}\", .. }}", e.name()));
    let decimal = options.decimal.map(|decimal| match decimal {
        Decimal::Point => "Point",
        Decimal::Comma => "Comma",
    });
    let mut types = options.types.iter().map(|(name, declared)| match declared {
        DeclaredType::Type(ty) => format!("({}, Type({}))", quoted(name), type_text(ty)),
        DeclaredType::Serial => format!("({}, Serial)", quoted(name)),
    });
    let dates = options.dates.map(|order| match order {
        Order::DayFirst => "DayFirst",
        Order::MonthFirst => "MonthFirst",
        Order::YearFirst => "YearFirst",
    });

    let fields = [
        ("format", optional(format)),
        ("encoding", optional(encoding)),
        ("separator", optional(options.separator)),
        ("quote", optional(options.quote.map(optional))),
        ("decimal", optional(decimal)),
        ("header", optional(options.header)),
        ("skip", optional(options.skip)),
        ("names", list(&mut options.names.iter().map(|name| quoted(name)))),
        ("types", list(&mut types)),
        ("dates", optional(dates)),
        ("member", optional(options.member.as_deref().map(quoted))),
        ("nulls", list(&mut options.nulls.iter().map(|null| quoted(null)))),
        ("spaces", options.spaces.to_string()),
        // It does not affect the rows.
        ("strict", "false".to_owned()),
        ("rows", options.rows.to_string()),
    ];
    format!("Options {{ {} }}", fields.map(|(name, value)| format!("{name}: {value}")).join(", "))
}

fn type_text(ty: &Type) -> String {
    match ty {
        Type::Bool => "Bool".into(),
        Type::Int => "Int".into(),
        Type::Float => "Float".into(),
        Type::String => "String".into(),
        Type::Bytes => "Bytes".into(),
        Type::Timestamp => "Timestamp".into(),
        Type::Micros { .. } | Type::Numeric => ty.to_string(),
        Type::Json => "Json".into(),
        Type::Decimal { precision, scale } => {
            format!("Decimal {{ precision: {precision}, scale: {scale} }}")
        }
        Type::List(of) => format!("List({})", type_text(of)),
        Type::Map(key, value) => format!("Map({}, {})", type_text(key), type_text(value)),
        Type::Struct(fields) => {
            let mut fields = fields.iter().map(|f| {
                format!("Field {{ name: {}, ty: {} }}", quoted(&f.name), type_text(&f.ty))
            });
            format!("Struct({})", list(&mut fields))
        }
    }
}

pub fn optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "None".to_owned(), |value| format!("Some({value})"))
}

/// A string literal, as `Debug` wrote it in Rust 1.95.
pub fn quoted(text: &str) -> String {
    let mut literal = String::from('"');
    for c in text.chars() {
        // Later versions escape the Hangul fillers, but not the half-width voicing marks.
        match c {
            '\'' | '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}' => literal.push(c),
            '\u{ff9e}' | '\u{ff9f}' => literal.extend(c.escape_unicode()),
            _ => literal.extend(c.escape_debug()),
        }
    }
    literal + "\""
}

fn list(items: &mut dyn Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use crate::ReadOptions;

    fn fingerprint(settings: &[(&str, &str)]) -> String {
        let mut options = ReadOptions::default();
        settings.iter().for_each(|(name, value)| options.set(name, value).unwrap());
        options.fingerprint()
    }

    #[test]
    fn escapes_do_not_follow_the_compiler() {
        assert_eq!(super::quoted("ｺｰﾄ\u{ff9e}ﾊ\u{ff9f}"), r#""ｺｰﾄ\u{ff9e}ﾊ\u{ff9f}""#);
        let fillers = "\u{115f}\u{1160}\u{3164}\u{ffa0}";
        assert_eq!(super::quoted(fillers), format!("\"{fillers}\""));
        let invisible = "\0\u{ad}\u{200b}\u{3000}\u{fe0f}\u{feff}";
        assert_eq!(super::quoted(invisible), r#""\0\u{ad}\u{200b}\u{3000}\u{fe0f}\u{feff}""#);
    }

    #[test]
    fn the_text_is_that_of_the_releases() {
        assert_eq!(
            fingerprint(&[]),
            "Options { format: None, encoding: None, separator: None, quote: None, decimal: None, \
             header: None, skip: None, names: [], types: [], dates: None, member: None, nulls: [], \
             spaces: false, strict: false, rows: 0 }"
        );

        let all = [
            ("file_format", "csv"),
            ("encoding", "cp1252"),
            ("separator", ";"),
            ("quote", "'"),
            ("decimal", ","),
            ("header", "yes"),
            ("skip", "2"),
            ("names", "a\"b'\\,größe\t\u{a0}e\u{301}"),
            ("type", "a=serial,b=decimal(10,2),c=map<string,list<int>>,d=date,e=bool,f=float"),
            ("type", "g=struct<x: json, y: bytes>"),
            ("dates", "mdy"),
            ("member", "a.b"),
            ("null", "-"),
            ("spaces", "yes"),
            ("strict", "yes"),
            ("comment", "#"),
            ("units", "no"),
            ("time_unit", "s"),
            ("sheet", "Q1"),
        ];

        let expected = concat!(
            r#"Options { format: Some(Csv), encoding: Some(Encoding { name: "windows-1252", "#,
            r#".. }), separator: Some(59), quote: Some(Some(39)), decimal: Some(Comma), header: "#,
            r#"Some(true), skip: Some(2), names: ["a\"b'\\", "größe\t\u{a0}e\u{301}"], types: "#,
            r#"[("a", Serial), ("b", Type(Decimal { precision: 10, scale: 2 })), ("c", "#,
            r#"Type(Map(String, List(Int)))), ("d", Type(Timestamp)), ("e", Type(Bool)), ("f", "#,
            r#"Type(Float)), ("g", Type(Struct([Field { name: "x", ty: Json }, Field { name: "#,
            r#""y", ty: Bytes }])))], dates: Some(MonthFirst), member: Some("a.b"), "#,
            r#"nulls: ["-"], "#,
            "spaces: true, strict: false, rows: 0 } comment=35 units=false time_unit=s sheet=Q1",
        );
        assert_eq!(fingerprint(&all), expected);

        for (name, value, text) in [
            ("file_format", "json", "format: Some(Json)"),
            ("file_format", "parquet", "format: Some(Parquet)"),
            ("file_format", "avro", "format: Some(Avro)"),
            ("file_format", "text", "format: Some(Text)"),
            ("quote", "none", "quote: Some(None)"),
            ("decimal", ".", "decimal: Some(Point)"),
            ("dates", "dmy", "dates: Some(DayFirst)"),
            ("dates", "ymd", "dates: Some(YearFirst)"),
        ] {
            assert!(fingerprint(&[(name, value)]).contains(text), "{text}");
        }
    }
}
