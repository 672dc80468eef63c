//! Removes what the CSV parser would misread: comment lines, and spaces before an opening quote.
//!
//! Line ends are kept, so that line numbers stay those of the file.

use super::dialect::{self, SEPARATORS};
use super::read::ROW_BYTES_MAX;
use crate::read_options::ReadOptions;
use crate::rows::Text;
use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Cursor, Read};

/// Filters `text` and `head`, its beginning, alike. Most files need no filter.
pub fn prepare<'a>(
    head: &'a str,
    whole: bool,
    mut text: Text,
    options: &ReadOptions,
) -> (Cow<'a, str>, Text) {
    let mut head = Cow::Borrowed(head);
    let separators = options.base.separator.map_or_else(|| SEPARATORS.to_vec(), |s| vec![s]);
    let quote = options.base.quote.unwrap_or(Some(b'"'));

    if options.comment.is_some() {
        let filter = Filter {
            separators: separators.clone(),
            quote,
            comment: options.comment,
            ..Filter::default()
        };
        head = filter.clone().apply(&head).into();
        text = filter.wrap(text);
    }

    let Some(sign) = quote.map(char::from) else { return (head, text) };
    let padded_quote = format!(" {sign}");
    let padded = head.contains(&padded_quote);
    for separator in separators.into_iter().filter(|s| *s != b' ') {
        let cut = char::from(separator);
        let begins_field = |at: usize| head[..at].trim_end_matches(' ').ends_with([cut, '\n']);
        let in_head = padded && head.match_indices(&padded_quote).any(|(at, _)| begins_field(at));
        // A padded header predicts padded quotes beyond the head.
        let expected =
            !whole && head.lines().next().is_some_and(|line| line.contains(&format!("{cut} ")));
        if !in_head && !expected {
            continue;
        }

        let filter =
            Filter { separators: vec![separator], quote, unpad: true, ..Filter::default() };
        let unpadded = filter.clone().apply(&head);
        let confirms =
            |d: dialect::Dialect| d.separator == separator && d.quote.map(|q| q.character) == quote;
        if (expected || unpadded != head)
            && dialect::find(&unpadded, whole, options).is_some_and(confirms)
        {
            return (unpadded.into(), filter.wrap(text));
        }
    }
    (head, text)
}

#[derive(Clone, Default)]
struct Filter {
    separators: Vec<u8>,
    quote: Option<u8>,
    comment: Option<u8>,
    unpad: bool,
    /// The previous line ended inside a quoted field.
    in_quotes: bool,
}

impl Filter {
    fn apply(mut self, text: &str) -> String {
        let mut out = Vec::with_capacity(text.len());
        text.split_inclusive('\n').for_each(|line| self.line(line.as_bytes(), &mut out));
        String::from_utf8(out).expect("only spaces and whole lines were removed")
    }

    fn wrap(self, from: Text) -> Text {
        let filtered = Filtered { filter: self, from, line: Vec::new(), out: Cursor::default() };
        Box::new(BufReader::new(filtered))
    }

    fn line(&mut self, mut rest: &[u8], out: &mut Vec<u8>) {
        if !self.in_quotes && self.comment.is_some_and(|c| unpadded(rest).starts_with(&[c])) {
            out.push(b'\n');
            return;
        }
        // One field per turn.
        while !rest.is_empty() {
            let mut end = 0;
            let field = unpadded(rest);
            if !self.in_quotes && self.quote.is_some_and(|q| field.starts_with(&[q])) {
                // After spaces, quotes around only a part of the field are text.
                self.in_quotes = field.len() == rest.len()
                    || self
                        .after_closing_quote(field, 1)
                        .is_none_or(|at| self.ends_field(&field[at..]));
                if self.in_quotes && self.unpad {
                    rest = field;
                }
                end = rest.len() - field.len() + 1;
            }
            if self.in_quotes {
                let closed = self.after_closing_quote(rest, end);
                self.in_quotes = closed.is_none();
                end = closed.unwrap_or(rest.len());
            }
            let separator = rest[end..].iter().position(|b| self.separators.contains(b));
            end = separator.map_or(rest.len(), |at| end + at + 1);
            out.extend_from_slice(&rest[..end]);
            rest = &rest[end..];
        }
    }

    /// Skips doubled quotes and those that a backslash escapes.
    fn after_closing_quote(&self, line: &[u8], mut at: usize) -> Option<usize> {
        let quote = self.quote?;
        loop {
            at += line[at..].iter().position(|b| *b == quote)? + 1;
            if line[..at - 1].ends_with(b"\\") && !self.ends_field(&line[at..]) {
                continue;
            }
            if line.get(at) != Some(&quote) {
                return Some(at);
            }
            at += 1;
        }
    }

    fn ends_field(&self, rest: &[u8]) -> bool {
        unpadded(rest).first().is_none_or(|b| b"\r\n".contains(b) || self.separators.contains(b))
    }
}

fn unpadded(bytes: &[u8]) -> &[u8] {
    &bytes[bytes.iter().take_while(|b| **b == b' ').count()..]
}

struct Filtered {
    filter: Filter,
    from: Text,
    line: Vec<u8>,
    out: Cursor<Vec<u8>>,
}

impl Read for Filtered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.out.fill_buf()?.is_empty() {
            self.line.clear();
            self.from.by_ref().take(ROW_BYTES_MAX).read_until(b'\n', &mut self.line)?;
            self.out.get_mut().clear();
            self.out.set_position(0);
            self.filter.line(&self.line, self.out.get_mut());
        }
        self.out.read(buffer)
    }
}
