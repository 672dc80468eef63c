//! Detects the CSV dialect from the shape of the first rows: separator, quoting, preamble and
//! header. `inference` detects the column types.

use super::inference::ColumnStats;
use crate::options::Options;
use crate::read_options::ReadOptions;
use csv::{ByteRecord, ReaderBuilder};

/// The separators that are detected.
pub const SEPARATORS: &[u8] = b",;\t|";
/// The number of rows that detection reads.
const SAMPLE_ROWS: usize = 1_000;
/// The maximum number of rows above a header. A longer preamble counts as a table.
const PREAMBLE_ROWS_MAX: usize = 50;
/// The limit of columns. Detection reads one more, so that the caller can refuse a wider table.
pub const COLUMNS_MAX: usize = 16_384;

/// The quote character and its escaping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quote {
    pub character: u8,
    /// A backslash escapes the quote, as Spark and MySQL write it. A doubled quote is always
    /// accepted.
    pub escaped: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dialect {
    pub separator: u8,
    pub quote: Option<Quote>,
    /// Rows above the header, or above the first row of values.
    pub skipped_rows: usize,
    /// The text of the first skipped row that has values.
    pub first_skipped: Option<String>,
    /// The header lacks the first column's name, so its names were moved right by one.
    pub shifted: bool,
    /// The fewest fields of a valid row: the header's, where later rows have more.
    pub min_fields: usize,
    pub header: bool,
    /// False if the first row could be either a header or values.
    pub header_certain: bool,
    /// A row of units follows the header.
    pub units: bool,
    /// The column names, which are generated if there is no header.
    pub names: Vec<String>,
    /// The original and the new name of each renamed column.
    pub renamed: Vec<(String, String)>,
    /// The text is inside a Markdown code fence, whose lines are skipped.
    pub fenced: bool,
}

impl Dialect {
    /// The number of rows before the first data row.
    pub fn leading_rows(&self) -> usize {
        self.skipped_rows + usize::from(self.header) + usize::from(self.units)
    }
}

type Row = Vec<String>;

pub fn reader<R: std::io::Read>(from: R, separator: u8, quote: Option<Quote>) -> csv::Reader<R> {
    ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .quoting(quote.is_some())
        .quote(quote.map_or(b'"', |q| q.character))
        .escape(quote.filter(|q| q.escaped).map(|_| b'\\'))
        .buffer_capacity(64 * 1024)
        .from_reader(from)
}

/// The first rows of a text. The last one is dropped if the text is truncated.
fn rows(text: &str, whole: bool, separator: u8, quote: Option<Quote>) -> Vec<Row> {
    let mut reader = reader(text.as_bytes(), separator, quote);
    let (mut out, mut record): (Vec<Row>, _) = (Vec::new(), ByteRecord::new());
    while out.len() < SAMPLE_ROWS && reader.read_byte_record(&mut record).unwrap_or(false) {
        out.push(
            record
                .iter()
                .take(COLUMNS_MAX + 1)
                .map(|c| super::trimmed(&String::from_utf8_lossy(c)).to_owned())
                .collect(),
        );
    }
    if !whole && out.len() > 1 && reader.is_done() {
        out.pop();
    }
    out
}

/// Whether a backslash escapes quotes: otherwise a quoted field would end without a separator after
/// it.
fn escaped(text: &str, by: u8, separators: &[u8]) -> bool {
    let bytes = text.as_bytes();
    let ends =
        |b: Option<&u8>| b.is_none_or(|b| matches!(b, b'\n' | b'\r') || separators.contains(b));
    let (mut within, mut at) = (false, 0);
    while let Some(b) = bytes.get(at) {
        let next = bytes.get(at + 1);
        if *b != by {
            // A quote inside an unquoted field is an ordinary character.
        } else if !within {
            within = at == 0 || ends(bytes.get(at - 1));
        } else if next == Some(&by) {
            at += 1;
        } else if ends(next) {
            within = false;
        } else if bytes[at - 1] == b'\\' {
            return true;
        }
        at += 1;
    }
    false
}

fn filled(row: &[String]) -> usize {
    row.iter().filter(|c| !c.is_empty()).count()
}

/// How well rows agree on a number of columns.
#[derive(Debug)]
struct Shape {
    width: usize,
    /// The share of rows with this width, per thousand.
    share: usize,
    /// The number of rows before the first with this width.
    skipped_rows: usize,
}

fn shape(rows: &[Row]) -> Shape {
    let full: Vec<usize> = rows.iter().filter(|r| filled(r) > 0).map(|r| r.len()).collect();
    let mut widths: Vec<usize> = full.clone();
    widths.sort_unstable();
    let (mut width, mut most) = (1, 0);
    for run in widths.chunk_by(|a, b| a == b) {
        // The wider one wins a tie. A width of 1 is the fallback for text that is not a table.
        if run[0] > 1 && run.len() >= most {
            (width, most) = (run[0], run.len());
        }
    }
    Shape {
        width,
        share: most * 1000 / full.len().max(1),
        skipped_rows: full.iter().position(|w| *w == width).unwrap_or(0),
    }
}

/// Whether single quotes enclose every field, as mysqldump writes them. Otherwise they are ordinary
/// characters.
fn in_apostrophes(text: &str, separators: &[u8]) -> bool {
    let enclosed = |l: &str| {
        let cuts = separators.iter().any(|s| l.contains(&format!("'{}'", char::from(*s))));
        l.len() > 1 && l.starts_with('\'') && l.ends_with('\'') && cuts
    };
    let mut lines = text.lines().take(100).map(str::trim_end).filter(|l| !l.is_empty()).peekable();
    lines.peek().is_some() && lines.all(enclosed)
}

/// The separator and quote that give the most consistent row width.
fn detect_separator(text: &str, whole: bool, options: &Options) -> (u8, Option<Quote>, Vec<Row>) {
    let separators: Vec<u8> = options.separator.map_or_else(|| SEPARATORS.to_vec(), |s| vec![s]);
    let quotes: Vec<Option<u8>> = match options.quote {
        Some(q) => vec![q],
        None if in_apostrophes(text, &separators) => vec![Some(b'\'')],
        None => vec![Some(b'"'), None],
    };
    let quotes = quotes.into_iter().map(|q| {
        q.map(|character| Quote { character, escaped: escaped(text, character, &separators) })
    });

    let mut best: Option<(Shape, u8, Option<Quote>, Vec<Row>)> = None;
    for quote in quotes {
        for separator in &separators {
            let rows = rows(text, whole, *separator, quote);
            let shape = shape(&rows);
            let better = match &best {
                None => true,
                // Keep quoting unless it makes the widths inconsistent, or merges valid rows.
                Some((b, _, q, with)) if *q != quote => {
                    let more = shape.share >= b.share.max(990) && rows.len() > with.len();
                    shape.width > 1 && (shape.share > b.share + 200 || more)
                }
                Some((b, ..)) if b.width == 1 || shape.width == 1 => {
                    shape.width > b.width && shape.share >= 500
                }
                Some((b, ..))
                    if (shape.share > b.share) == (shape.width > b.width)
                        && shape.share != b.share =>
                {
                    shape.share > b.share
                }
                Some((b, ..)) if shape.share.abs_diff(b.share) > 150 => shape.share > b.share,
                Some((b, ..)) => (b.skipped_rows, shape.width) > (shape.skipped_rows, b.width),
            };
            if better {
                best = Some((shape, *separator, quote, rows));
            }
        }
    }

    let (shape, separator, quote, found) = best.expect("there is a separator to try");
    // A one-word header, and a comma and a space in every row, mean a single text column ("Smith,
    // John").
    let prose = shape.width == 2
        && shape.skipped_rows == 1
        && options.separator.is_none()
        && found.first().is_some_and(|r| !r[0].contains(' '))
        && text
            .lines()
            .skip(1)
            .take(100)
            .filter(|l| !l.trim().is_empty())
            .all(|l| l.contains(&format!("{} ", char::from(separator))));

    // A separator that occurs in only one later row is text too.
    let stray = options.separator.is_none()
        && shape.skipped_rows > 1
        && found.iter().filter(|r| r.len() > 1).count() == 1;
    if prose || stray {
        return detect_separator(
            text,
            whole,
            &Options { separator: Some(b'\t'), ..options.clone() },
        );
    }
    (separator, quote, found)
}

/// Whether nearly all rows have the same several columns.
pub fn is_table(text: &str, whole: bool, options: &Options) -> bool {
    let (_, _, rows) = detect_separator(text, whole, options);
    let shape = shape(&rows);
    rows.len() > 1 && shape.width > 1 && shape.share >= 900
}

/// Detects the dialect from a text's first rows. None if it has no rows.
pub fn find(text: &str, whole: bool, all: &ReadOptions) -> Option<Dialect> {
    let mut options = all.base.clone();
    // Excel's separator hint: "sep=;".
    let first = text.lines().next().unwrap_or("").trim();
    let sep_hint = first.to_ascii_lowercase().strip_prefix("sep=").map(|s| s.as_bytes().to_vec());
    let fenced = first.starts_with("```");
    let mut skipped_rows = usize::from(sep_hint.is_some() || fenced);
    if let Some([s]) = sep_hint.as_deref() {
        options.separator.get_or_insert(*s);
    }
    let (separator, quote, rows) = detect_separator(
        if skipped_rows > 0 {
            &text[text.find('\n').map_or(text.len(), |i| i + 1)..]
        } else {
            text
        },
        whole,
        &options,
    );
    let rows: Vec<Row> =
        if fenced { rows.into_iter().filter(|r| !r[0].starts_with("```")).collect() } else { rows };
    rows.iter().find(|r| filled(r) > 0)?;
    let mut rows = rows;
    let detect = options.skip.is_none();
    let mut start = if detect {
        second_table_start(text, skipped_rows, separator, quote, &rows).unwrap_or(0)
    } else {
        0
    };
    let width = shape(&rows[start..]).width;
    let mut shifted = false;
    if detect {
        start += first_row(&rows[start..], width, &options);
        shifted = options.header != Some(false) && has_row_names(&rows[start..], width);
    }
    if shifted {
        rows[start].insert(0, String::new());
    }
    let first_skipped =
        rows[..start].iter().find(|r| filled(r) > 0).map(|r| r.join(" ").trim().to_owned());
    skipped_rows += start;
    let rows = &rows[start..];

    let body = |from: usize| column_stats(&rows[from..], width, &options);
    let below = body(1);
    let head = &rows[0];
    let (header, header_certain) = match options.header {
        Some(declared) => (declared, true),
        None if head.iter().any(|name| all.is_known_column(name)) => (true, true),
        None => is_header(head, rows, &below),
    };
    // A row of units is the only text in otherwise typed columns, and is empty in text columns.
    let units = header && rows.len() > 2 && !is_comment(&rows[1], width) && {
        let (next, rest) = (&rows[1], body(2));
        let cells = || next.iter().zip(below.iter().zip(&rest));
        let no_value = |cell: &String| cell.is_empty() || cell == "-";
        let units = cells()
            .any(|(cell, (with, without))| !no_value(cell) && !with.typed() && without.typed())
            && cells().all(|(cell, (_, without))| {
                no_value(cell) || (without.typed() && !without.fits(cell))
            });
        // A row of long column names has a distinct word for each of several typed columns.
        let typed = || cells().filter(|(_, (_, without))| without.typed());
        let words = typed().count() > 1
            && typed().all(|(cell, (_, without))| !no_value(cell) && !without.fits(cell));
        units
            || (words && next.iter().collect::<std::collections::HashSet<_>>().len() == next.len())
    };
    let (names, renamed) = names(
        if header { head.as_slice() } else { &[] },
        width,
        &rows[usize::from(header)..],
        &options,
    );
    // Below its units, a column has a type that its name does not fit.
    let header_certain = header_certain || units;
    let units = all.units.unwrap_or(units);
    let min_fields = if head.len() > 1 { head.len().min(names.len()) } else { names.len() };
    Some(Dialect {
        separator,
        quote,
        skipped_rows,
        first_skipped,
        shifted,
        min_fields,
        header,
        header_certain,
        units,
        names,
        renamed,
        fenced,
    })
}

fn is_comment(row: &[String], width: usize) -> bool {
    row[0].starts_with('#') && row.len() != width
}

fn column_stats(rows: &[Row], width: usize, options: &Options) -> Vec<ColumnStats> {
    let mut columns = vec![ColumnStats::default(); width];
    // The fields of a longer row may be in the wrong columns.
    let fits = |row: &Row| row.iter().skip(width).all(String::is_empty);
    for row in rows.iter().filter(|r| !is_comment(r, width) && fits(r)) {
        for (cell, column) in row.iter().zip(&mut columns) {
            column.observe(cell, 0, options);
        }
    }
    columns
}

/// The index of the table's first row. Short or sparse rows at the top are not a title if their
/// values fit the columns below them, as when a program began to write another field.
fn first_row(rows: &[Row], width: usize, options: &Options) -> usize {
    let title = title_rows(rows, width);
    if title == 0 {
        return 0;
    }

    let columns = column_stats(&rows[title..], width, options);
    let in_table = |row: &Row| row.len() > 1 && !is_comment(row, width);
    let fits = |row: &&Row| {
        let typed = || row.iter().zip(&columns).filter(|(cell, c)| c.typed() && !cell.is_empty());
        in_table(row) && typed().count() > 0 && typed().all(|(cell, c)| c.fits(cell))
    };
    let below = column_stats(&rows[title + 1..], width, options);
    let (header, is_certain) = is_header(&rows[title], &rows[title..], &below);
    let typed = columns.iter().any(ColumnStats::typed);
    if header && (is_certain || typed) {
        return title;
    }
    let first = title - rows[..title].iter().rev().take_while(fits).count();
    // Without a header so far, the full rows of one length above are the header and its rows.
    let Some(length) = rows[..first].last().map(Vec::len) else { return 0 };
    if header && length + 1 != width {
        return first;
    }
    let full = |row: &&Row| in_table(row) && row.len() == length && filled(row) == length;
    first - rows[..first].iter().rev().take_while(full).count()
}

/// Whether every row begins with a unique name for which the header has no field, as R writes it.
fn has_row_names(rows: &[Row], width: usize) -> bool {
    let body = || rows[1..].iter().filter(|r| filled(r) > 0 && !is_comment(r, width));
    let mut names = std::collections::HashSet::new();
    width > 2
        && rows[0].len() + 1 == width
        && rows[0].iter().all(|name| !name.is_empty() && name.parse::<f64>().is_err())
        && body().all(|r| r.len() + 1 != width && names.insert(&r[0]))
        && body().any(|r| r.get(width - 1).is_some_and(|last| !last.is_empty()))
}

/// The number of rows before a second, longer table, which follows an empty line and has another
/// width.
fn second_table_start(
    text: &str,
    lines: usize,
    separator: u8,
    quote: Option<Quote>,
    rows: &[Row],
) -> Option<usize> {
    let mut at = 0;
    for (i, line) in text.split_inclusive('\n').enumerate().take(PREAMBLE_ROWS_MAX) {
        if i >= lines && line.trim().is_empty() {
            let begin: usize = text.split_inclusive('\n').take(lines).map(str::len).sum();
            let n = self::rows(&text[begin..at], true, separator, quote).len();
            let (first, second) = rows.split_at_checked(n)?;
            let below = shape(second);
            let other = n > 0
                && second.len() > n
                && below.width > 1
                && below.share > 900
                && first.iter().all(|r| r.len() != below.width);
            if other {
                return Some(n);
            }
        }
        at += line.len();
    }
    None
}

/// The number of rows above the table: titles, empty lines, comments and column group names.
fn title_rows(rows: &[Row], width: usize) -> usize {
    let mut full: Vec<usize> =
        rows.iter().filter(|r| r.len() == width).map(|r| filled(r)).filter(|n| *n > 0).collect();
    full.sort_unstable();
    let typical = full.get(full.len() / 2).copied().unwrap_or(1);
    let begins = |row: &[String]| {
        let n = filled(row);
        let is_comment_row = is_comment(row, width);
        // A header may begin with an unnamed index column, but a title fills the first cell.
        let index = row.len() == width && row[0].is_empty() && (n + 1 == width || n * 2 >= typical);
        !is_comment_row && n > 0 && (row.len() >= width || n >= width) && (n * 2 > typical || index)
    };
    rows.iter().take(PREAMBLE_ROWS_MAX).position(|r| begins(r)).unwrap_or(0)
}

/// Whether the first row is a header, and whether that is certain.
fn is_header(head: &[String], rows: &[Row], below: &[ColumnStats]) -> (bool, bool) {
    if rows.len() == 1 {
        let has_values = head.iter().any(|c| c.starts_with(|c: char| c.is_ascii_digit()));
        return (!has_values, has_values);
    }
    let number = |c: &String| c.parse::<f64>().is_ok();
    // Years as names: "country,2019,2020".
    let years: Vec<i64> =
        head.iter().filter_map(|c| c.parse().ok()).filter(|y| (1800..2200).contains(y)).collect();
    let year = |c: &String| c.parse().is_ok_and(|y: i64| (1800..2200).contains(&y));
    let alone = head.iter().zip(&rows[1]).all(|(name, value)| !year(name) || !year(value));
    if years.len() > 1
        && alone
        && years.windows(2).all(|w| w[0] < w[1])
        && head.iter().filter(|c| number(c)).count() == years.len()
    {
        return (true, false);
    }
    let typed = || below.iter().zip(head).filter(|(b, _)| b.typed());
    if typed().any(|(b, cell)| !cell.is_empty() && !b.fits(cell)) {
        return (true, true);
    }
    if typed().any(|(_, cell)| !cell.is_empty()) {
        return (false, true);
    }
    // All columns are text. A value may repeat further down, but a name does not.
    let repeats = head
        .iter()
        .enumerate()
        .any(|(i, c)| !c.is_empty() && rows[1..].iter().any(|r| r.get(i) == Some(c)));
    (!repeats && !head.iter().any(number), false)
}

/// The header's names, made unique. A last column without a name or values comes from trailing
/// separators, and is dropped.
fn names(
    head: &[String],
    width: usize,
    rows: &[Row],
    options: &Options,
) -> (Vec<String>, Vec<(String, String)>) {
    let mut width = width.max(head.len());
    let bare = |i: usize| {
        head.get(i).is_none_or(String::is_empty)
            && rows.iter().all(|r| r.get(i).is_none_or(String::is_empty))
    };
    while width > 1 && bare(width - 1) && options.names.len() < width {
        width -= 1;
    }
    let (mut names, mut renamed): (Vec<String>, Vec<_>) = (Vec::new(), Vec::new());
    let mut taken = std::collections::HashSet::new();
    let mut next_suffix = std::collections::HashMap::new();
    for i in 0..width {
        let given = options.names.get(i).or(head.get(i)).cloned().unwrap_or_default();
        let mut name = if given.is_empty() { format!("column{}", i + 1) } else { given.clone() };
        let n = next_suffix.entry(given.clone()).or_insert(2);
        while !taken.insert(name.clone()) {
            name = format!("{}_{n}", if given.is_empty() { "column" } else { &given });
            *n += 1;
        }
        if name != given && !head.is_empty() {
            renamed.push((given, name.clone()));
        }
        names.push(name);
    }
    (names, renamed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Dialect {
        find(text, true, &ReadOptions::default()).expect("a table")
    }
    fn names(text: &str) -> String {
        let d = of(text);
        format!("{} {}{}", d.skipped_rows, if d.header { "" } else { "none " }, d.names.join(","))
    }

    #[test]
    fn separators_and_quotes() {
        for (text, separator, quote) in [
            ("a,b\n1,2\n", b',', Some(b'"')),
            ("a;b\n1,5;2,5\n3,5;4\n", b';', Some(b'"')),
            ("name;price\nx;12,50\ny;1,25\n", b';', Some(b'"')),
            ("a\tb\nx, y\t2\nz, w\t3\n", b'\t', Some(b'"')),
            ("a|b|c\n1|2|3\n", b'|', Some(b'"')),
            ("Sales\nname;price\nx;12,50\ny;1,25\n", b';', Some(b'"')),
            ("sep=;\na;b,c\n1;2\n", b';', Some(b'"')),
            ("size\tname\n\"5 inch\tx\n6\ty\n7\tz\n\"8 inch\tw\n9\tv\n", b'\t', None),
        ] {
            let d = of(text);
            assert_eq!((d.separator, d.quote.map(|q| q.character)), (separator, quote), "{text}");
        }
    }

    #[test]
    fn a_backslash_before_a_quote() {
        for (text, escaped) in [
            ("a,b\n\"he said \\\"x\\\"\",1\n", true),
            ("a;b\n1;\"5\\\" pipe\"\n", true),
            ("a,b\n\"C:\\dir\\\",1\n\"he said \"\"x\"\"\",2\n", false),
            ("a,b\n5\\\" pipe,1\n\"x\",2\n", false),
        ] {
            assert_eq!(of(text).quote.map(|q| q.escaped), Some(escaped), "{text}");
        }
    }

    #[test]
    fn headers_and_preambles() {
        for (text, want) in [
            ("city,people\nOslo,700000\nBergen,280000\n", "0 city,people"),
            ("Oslo,700000\nBergen,280000\n", "0 none column1,column2"),
            ("city,country\nOslo,NO\nBergen,NO\n", "0 city,country"),
            ("Oslo,NO\nBergen,NO\nMalmö,SE\n", "0 none column1,column2"),
            ("Report,,\n,,\na,b,c\n1,2,3\n4,5,6\n", "2 a,b,c"),
            ("# Exported: 2015-04-21\n# Source: x\na,b,c\n1,2,3\n", "2 a,b,c"),
            (
                "Details,,,Values,,,\nid,shop,city,amount,price,day,paid\n1,a,b,2,3,4,5\n",
                "1 id,shop,city,amount,price,day,paid",
            ),
            (",a\n0,5.1\n1,4.9\n", "0 column1,a"),
            ("mpg,cyl\nMazda,21,6\nFiat,32,4\n", "0 column1,mpg,cyl"),
            ("1990,2001\n1991,2004\n", "0 none column1,column2"),
            ("country,2019,2020\nNO,1,2\nSE,3,4\n", "0 country,2019,2020"),
            (
                "lat,lon,zone,name\n59.9,10.7,1,GMT\n\ntime,rain\n2024-01-01,1\n2024-01-02,2\n\
                 2024-01-03,0\n",
                "2 time,rain",
            ),
            (
                "Table 1\nDay, place\n;;2021;2022\n01001;Flensburg;91;92\n01002;Kiel;246;247\n",
                "2 column1,column2,2021,2022",
            ),
            ("a,b,a\n1,2,3\n", "0 a,b,a_2"),
            ("a,b,\n1,2,\n3,4,\n", "0 a,b"),
            ("id,shop\n", "0 id,shop"),
            ("name\nSmith, John\nDoe, Jane\n", "0 name"),
            ("```csv\na,b\n1,2\n```\n", "1 a,b"),
            ("n\n1\n2\n", "0 n"),
        ] {
            assert_eq!(names(text), want, "{text}");
        }
    }

    #[test]
    fn a_row_of_units_is_no_row() {
        let d = of("name,weight,length\n,kg,m\na,1.5,2\nb,2.5,3\n");
        assert!(d.units);
        assert!(
            of("G,NAME,D1,D2\nPlace,Name of \
                it,People,Margin\n1x,Autauga,46500,123\n2x,Baldwin,187000,211\n")
            .units
        );
        assert!(!of("name,weight\na,1\nb,2\n").units);
        assert!(!of("name,weight\na,heavy\nb,2\nc,3\n").units, "a name beside it: a row of values");
    }
}
