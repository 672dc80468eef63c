//! One CSV line (RFC 4180) per record, with the fields in column order.
//!
//! - An unquoted field contains no quote or line break. Surrounding spaces are kept only in string
//!   columns.
//! - A quoted field may contain anything, with quotes doubled. Spaces outside the quotes are
//!   ignored.
//! - An empty field is null, and `""` is an empty string.
//! - A leading byte-order mark and one trailing LF, CRLF or CR are accepted, but not written.
//! - Too few fields make the record unreadable. Extra fields are validated and skipped.
//!
//! Values use the text format's representation. The `csv` crate is not used because it cannot
//! distinguish null from `""`, and silently accepts malformed lines.

use super::rows::RowBuilder;
use super::{Decoded, Decoder, Encoder, check_columns, text};
use arrow_array::{Array, ArrayRef};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};

pub(super) struct CsvCodec {
    fields: Vec<Field>,
    delimiter: u8,
    /// An unescaped field when decoding, or a value before quoting when encoding.
    scratch: Vec<u8>,
}

impl CsvCodec {
    pub fn new(delimiter: char, fields: &[Field]) -> Result<CsvCodec> {
        let byte = u8::try_from(delimiter)
            .ok()
            .filter(|b| b.is_ascii() && !matches!(b, b'"' | b'\n' | b'\r'));
        let Some(delimiter) = byte else {
            return Err(Error::invalid_arg(format!(
                "{delimiter:?} is not a valid CSV delimiter: use one ASCII character other \
                 than a quote or line break"
            )));
        };
        Ok(CsvCodec { fields: fields.to_vec(), delimiter, scratch: Vec::new() })
    }
    fn row(&mut self, line: &[u8], rows: &mut RowBuilder) -> Result<(), String> {
        let line = std::str::from_utf8(super::strip_bom(line)).map_err(|e| super::not_utf8(&e))?;
        let line = line.trim_suffix('\n');
        let line = line.trim_suffix('\r');
        let bytes = line.as_bytes();

        let (mut at, mut n) = (0, 0);
        loop {
            let spaces =
                bytes[at..].iter().take_while(|b| **b == b' ' && self.delimiter != b' ').count();
            let quoted = bytes.get(at + spaces) == Some(&b'"');
            // Delimiters, quotes and line breaks are ASCII, so these are character boundaries.
            let field = if quoted {
                at = self.quoted(bytes, at + spaces + 1)?;
                at += bytes[at..]
                    .iter()
                    .take_while(|b| **b == b' ' && self.delimiter != b' ')
                    .count();
                std::str::from_utf8(&self.scratch).map_err(|e| super::not_utf8(&e))?
            } else {
                let rest = &bytes[at..];
                let end = rest
                    .iter()
                    .position(|b| *b == self.delimiter || matches!(b, b'"' | b'\n' | b'\r'))
                    .unwrap_or(rest.len());
                let from = at;
                at += end;
                &line[from..at]
            };

            match bytes.get(at) {
                Some(b) if *b != self.delimiter => {
                    return Err(match b {
                        b'\n' | b'\r' => format!("a second line begins at byte {at}"),
                        _ if quoted => {
                            format!(
                                "unexpected text after the closing quote of field {} at byte {at}",
                                n + 1
                            )
                        }
                        _ => format!("unexpected quote in unquoted field {} at byte {at}", n + 1),
                    });
                }
                _ => {}
            }

            if let Some(column) = rows.columns.get_mut(n) {
                let field =
                    if *column.ty() == Type::String { field } else { field.trim_matches(' ') };
                if field.is_empty() && !quoted {
                    column.null();
                } else {
                    text::read(field, column).map_err(|e| {
                        format!("field {} (\"{}\"): {e}", n + 1, self.fields[n].name)
                    })?;
                }
            }

            n += 1;
            if at == bytes.len() {
                break;
            }
            at += 1;
        }

        if n < self.fields.len() {
            let others = [',', ';', '\t', '|'].into_iter().filter(|d| *d as u8 != self.delimiter);
            let other = others
                .map(|d| (line.matches(d).count(), d))
                .max()
                .filter(|(count, _)| count + 1 >= self.fields.len());
            let hint = other.map_or_default(|(_, d)| format!(": is its delimiter {d:?}?"));
            return Err(format!(
                "found {n} field{}, but {} columns are declared{hint}",
                if n == 1 { "" } else { "s" },
                self.fields.len()
            ));
        }
        Ok(())
    }
    /// Unescapes the quoted field at `at` into `scratch`, and returns the offset after it.
    fn quoted(&mut self, bytes: &[u8], mut at: usize) -> Result<usize, String> {
        self.scratch.clear();
        loop {
            let rest = &bytes[at..];
            let Some(end) = rest.iter().position(|b| *b == b'"') else {
                return Err("the line ends within quotes".to_owned());
            };
            self.scratch.extend_from_slice(&rest[..end]);
            at += end + 1;
            if bytes.get(at) != Some(&b'"') {
                return Ok(at);
            }
            self.scratch.push(b'"');
            at += 1;
        }
    }
}

impl Decoder for CsvCodec {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for p in payloads {
            let outcome = p.map_or(Ok(()), |line| self.row(line, &mut rows));
            rows.end(outcome);
        }
        rows.finish()
    }
}

impl Encoder for CsvCodec {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let rows = check_columns(&self.fields, columns)?;
        for row in 0..rows {
            for (i, (f, column)) in self.fields.iter().zip(columns).enumerate() {
                if i > 0 {
                    out.push(self.delimiter);
                }
                if column.is_null(row) {
                    continue;
                }
                self.scratch.clear();
                text::write(&f.ty, column, row, &mut self.scratch);
                let special = |b: &u8| *b == self.delimiter || matches!(b, b'"' | b'\n' | b'\r');
                if !self.scratch.is_empty() && !self.scratch.iter().any(special) {
                    out.extend_from_slice(&self.scratch);
                    continue;
                }
                out.push(b'"');
                for b in &self.scratch {
                    if *b == b'"' {
                        out.push(b'"');
                    }
                    out.push(*b);
                }
                out.push(b'"');
            }
            ends.push(out.len());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;
    use arrow_array::cast::AsArray;
    use proptest::prelude::*;

    fn texts(n: usize) -> Vec<Field> {
        (0..n).map(|i| Field::new(format!("c{i}"), Type::String)).collect()
    }
    fn read(delimiter: char, fields: &[Field], line: &str) -> Result<Vec<Option<String>>, String> {
        let mut d = Format::Csv { delimiter }
            .decoder(fields)
            .expect("a decoder")
            .decode(&[Some(line.as_bytes())]);
        if let Some((_, why)) = d.bad.pop() {
            assert!(d.columns.iter().all(|c| c.is_null(0)), "a bad row is null");
            return Err(why);
        }
        Ok(d.columns
            .iter()
            .map(|c| c.is_valid(0).then(|| c.as_string::<i32>().value(0).to_owned()))
            .collect())
    }

    #[test]
    fn lines() {
        for (delimiter, line, want) in [
            (',', "a,b", Ok([Some("a"), Some("b")])),
            (',', "a, b \n", Ok([Some("a"), Some(" b ")])),
            (',', "a,b\r\n", Ok([Some("a"), Some("b")])),
            (',', "a,b\r", Ok([Some("a"), Some("b")])),
            (',', "\u{feff}a,b", Ok([Some("a"), Some("b")])),
            (',', "a, \"b, c\" ", Ok([Some("a"), Some("b, c")])),
            (' ', "a \"b c\"", Ok([Some("a"), Some("b c")])),
            (',', "\"a,\"\"x\"\"\r\nb\",é", Ok([Some("a,\"x\"\r\nb"), Some("é")])),
            (',', ",\"\"", Ok([None, Some("")])),
            (',', ",", Ok([None, None])),
            (';', "1,5;2", Ok([Some("1,5"), Some("2")])),
            ('\t', "a\tb", Ok([Some("a"), Some("b")])),
            (',', "a,b,c,\"d\"", Ok([Some("a"), Some("b")])),
            (',', "a", Err("found 1 field, but 2 columns are declared")),
            (',', "", Err("found 1 field, but 2 columns are declared")),
            (',', "a;b", Err("found 1 field, but 2 columns are declared: is its delimiter ';'?")),
            (',', "a,b\nc", Err("a second line begins at byte 3")),
            (',', "a,b,\"c", Err("the line ends within quotes")),
            (',', "a,x\"y\"", Err("unexpected quote in unquoted field 2 at byte 3")),
            (',', "\"a\" x,b", Err("unexpected text after the closing quote of field 1 at byte 4")),
        ] {
            let want =
                want.map(|w| w.map(|c| c.map(str::to_owned)).to_vec()).map_err(str::to_owned);
            assert_eq!(read(delimiter, &texts(2), line), want, "{line:?}");
        }
    }

    #[test]
    fn types_and_refusals() {
        let fs = [Field::new("n", Type::Int), Field::new("t", Type::Timestamp)];
        let mut d = Format::Csv { delimiter: ',' }.decoder(&fs).expect("a decoder");
        let got = d.decode(&[
            Some(b"5,2023-11-14T22:13:20Z"),
            Some(b", 1700000000000 "),
            Some(b"x,"),
            None,
        ]);
        assert_eq!(
            got.bad,
            [(2, "field 1 (\"n\"): \"x\" is not an integer of 64 bits".to_owned())]
        );
        assert_eq!(super::super::integers(&got.columns[1])[..2], [1_700_000_000_000; 2]);
        assert_eq!(
            (0..4).map(|r| got.columns[0].is_valid(r)).collect::<Vec<_>>(),
            [true, false, false, false]
        );
        for delimiter in ['"', '\n', 'é'] {
            assert!(Format::Csv { delimiter }.decoder(&fs).is_err());
        }
    }

    proptest! {
        #[test]
        fn values_round_trip(
            rows in proptest::collection::vec(
                proptest::array::uniform3(any::<Option<String>>()),
                1..6,
            ),
            delimiter in proptest::sample::select(&[',', ';', '\t', '|', ' '][..]),
        ) {
            let fs = texts(3);
            let columns: Vec<ArrayRef> = (0..3)
                .map(|i| {
                    std::sync::Arc::new(arrow_array::StringArray::from(
                        rows.iter().map(|r| r[i].clone()).collect::<Vec<_>>(),
                    )) as ArrayRef
                })
                .collect();
            let (mut out, mut ends) = (Vec::new(), Vec::new());
            let format = Format::Csv { delimiter };
            format.encoder(&fs)?.encode(&columns, &mut out, &mut ends)?;
            let mut from = 0;
            let payloads: Vec<Option<&[u8]>> =
                ends.iter().map(|e| Some(&out[std::mem::replace(&mut from, *e)..*e])).collect();
            let d = format.decoder(&fs)?.decode(&payloads);
            prop_assert_eq!(d.bad, vec![]);
            prop_assert_eq!(d.columns, columns);
        }

        #[test]
        fn any_bytes(
            line in proptest::collection::vec(
                prop_oneof![proptest::sample::select(&b"\",\r\n1a\xff"[..]), any::<u8>()],
                0..30,
            ),
        ) {
            let d = Format::Csv { delimiter: ',' }.decoder(&texts(2))?.decode(&[Some(&line), None]);
            for (row, _) in &d.bad {
                prop_assert!(d.columns.iter().all(|c| c.is_null(*row)));
            }
        }
    }
}
