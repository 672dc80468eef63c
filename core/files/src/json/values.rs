//! Splits JSON lines, concatenated values or an array into values with their line numbers. It does
//! not validate them. A value has a size limit, which bounds memory.
//!
//! `serde_json`'s stream reader cannot do this: it stops at the first malformed value, comment or
//! `NaN`, and does not yield an array's elements one by one.

use crate::rows::Text;
use std::io::{self, BufRead};

/// The most bytes of one value.
const VALUE_BYTES_MAX: usize = 64 << 20;

/// How values stand in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Each has a line for itself. A broken one ends with its line.
    Lines,
    /// Over many lines, with nothing or commas between.
    Stream,
    Array,
}

/// Where brackets and texts stand, byte by byte.
#[derive(Clone, Copy, Debug, Default)]
struct Nesting {
    depth: usize,
    text: bool,
    escape: bool,
}
impl Nesting {
    /// Whether a value of brackets ends with this byte.
    fn ends(&mut self, b: u8) -> bool {
        if self.text {
            if self.escape {
                self.escape = false;
            } else if b == b'\\' {
                self.escape = true;
            } else if b == b'"' {
                self.text = false;
            }
            return false;
        }
        match b {
            b'"' => self.text = true,
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => {
                self.depth = self.depth.saturating_sub(1);
                return self.depth == 0;
            }
            _ => {}
        }
        false
    }
    fn whole(bytes: &[u8]) -> bool {
        let mut n = Nesting::default();
        let last = bytes.iter().position(|b| n.ends(*b));
        last.map_or(!n.text && n.depth == 0, |at| at + 1 == bytes.len())
    }
}

/// A line that holds no value: a remark, or the fence around code.
pub fn is_comment(line: &[u8]) -> bool {
    line.starts_with(b"//") || line.starts_with(b"```") || line.starts_with(b"#")
}

pub fn layout(head: &str) -> Layout {
    let mut lines =
        head.lines().map(str::trim).filter(|l| !l.is_empty() && !is_comment(l.as_bytes()));
    let first = lines.next().unwrap_or("");
    let next = lines.next();
    let whole = Nesting::whole(first.trim_end_matches(',').as_bytes());
    if first.starts_with('[') && !(whole && next.is_some_and(|n| n.starts_with('['))) {
        Layout::Array
    } else if whole {
        Layout::Lines
    } else {
        Layout::Stream
    }
}

pub struct ValueSplitter {
    from: Text,
    layout: Layout,
    /// The line that comes next.
    line: u64,
    /// Of an array: whether its bracket was read.
    open: bool,
    /// Nothing behind the array is a value.
    alone: bool,
    ended: bool,
}

impl ValueSplitter {
    pub fn new(from: Text, layout: Layout) -> ValueSplitter {
        ValueSplitter { from, layout, line: 1, open: false, alone: false, ended: false }
    }
    /// The elements of an array that begins here, in this line of a larger text, and nothing behind
    /// them.
    pub fn within(from: Text, line: u64) -> ValueSplitter {
        ValueSplitter { line, alone: true, ..ValueSplitter::new(from, Layout::Array) }
    }

    /// Appends the next value's text to `out` and gives the line in which it begins. None at the
    /// end.
    pub fn next(&mut self, out: &mut Vec<u8>) -> io::Result<Option<u64>> {
        if self.layout == Layout::Lines { self.next_line(out) } else { self.next_nested(out) }
    }

    /// Passes on the text after the last value.
    pub fn read_rest(&mut self, each: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let mut buffer = [0; 4096];
        loop {
            match io::Read::read(&mut self.from, &mut buffer) {
                Ok(0) => return Ok(()),
                Ok(len) => each(&buffer[..len]),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
    }

    fn next_line(&mut self, out: &mut Vec<u8>) -> io::Result<Option<u64>> {
        let begin = out.len();
        loop {
            out.truncate(begin);
            let line = self.line;
            if io::Read::take(&mut self.from, VALUE_BYTES_MAX as u64 + 1).read_until(b'\n', out)?
                == 0
            {
                return Ok(None);
            }
            if out.len() - begin > VALUE_BYTES_MAX {
                return Err(too_long(line));
            }
            self.line += 1;
            while out.len() > begin && out[out.len() - 1].is_ascii_whitespace() {
                out.pop();
            }
            let text = out[begin..].trim_ascii_start();
            if !text.is_empty() && !is_comment(text) {
                return Ok(Some(line));
            }
        }
    }

    fn next_nested(&mut self, out: &mut Vec<u8>) -> io::Result<Option<u64>> {
        let (begin, mut first, mut n) = (out.len(), 0, Nesting::default());
        let mut comment = false;
        while !self.ended {
            let buffer = match self.from.fill_buf() {
                Ok(b) => b,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                Err(e) => return Err(e),
            };
            if buffer.is_empty() {
                self.ended = true;
                let cut = self.layout == Layout::Array && self.open;
                // A truncated value counts as unreadable, as does an unterminated array.
                return Ok((out.len() > begin || cut).then_some(if first > 0 {
                    first
                } else {
                    self.line
                }));
            }

            let (mut used, mut whole) = (0, false);
            for b in buffer {
                used += 1;
                self.line += u64::from(*b == b'\n');
                if comment {
                    comment = *b != b'\n';
                } else if out.len() > begin {
                    // A number or a word ends where something else begins.
                    let bare = n.depth == 0 && !n.text;
                    if bare && (b.is_ascii_whitespace() || matches!(b, b',' | b']' | b'}')) {
                        whole = true;
                        self.open &= *b != b']';
                        self.ended = self.alone && !self.open;
                        break;
                    }
                    out.push(*b);
                    let text = n.text;
                    whole = n.ends(*b) || (text && !n.text && n.depth == 0);
                } else if self.layout == Layout::Array && !self.open && *b == b'[' {
                    self.open = true;
                } else if self.layout == Layout::Array && self.open && *b == b']' {
                    self.open = false;
                    self.ended = self.alone;
                    if self.ended {
                        break;
                    }
                } else if matches!(b, b'/' | b'`' | b'#') {
                    comment = true;
                } else if !b.is_ascii_whitespace() && *b != b',' {
                    first = self.line;
                    out.push(*b);
                    n.ends(*b);
                }
                if whole {
                    break;
                }
            }

            self.from.consume(used);
            if whole {
                return Ok(Some(first));
            }
            if out.len() - begin > VALUE_BYTES_MAX {
                return Err(too_long(first));
            }
        }
        Ok(None)
    }
}

fn too_long(line: u64) -> io::Error {
    let why = format!(
        "the value that begins in line {line} exceeds the limit of {} MiB per row",
        VALUE_BYTES_MAX >> 20
    );
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(text: &str) -> (Layout, Vec<(u64, String)>) {
        let layout = layout(text);
        let mut runs = [1, 7, 1000].map(|capacity| {
            let from = io::BufReader::with_capacity(capacity, io::Cursor::new(text.to_owned()));
            let (mut values, mut got, mut out) =
                (ValueSplitter::new(Box::new(from), layout), Vec::new(), Vec::new());
            while let Some(line) = values.next(&mut out).expect("memory can be read") {
                got.push((line, String::from_utf8(std::mem::take(&mut out)).expect("text")));
            }
            got
        });
        assert!(runs.windows(2).all(|w| w[0] == w[1]), "whatever the buffer holds");
        (layout, std::mem::take(&mut runs[0]))
    }

    #[test]
    fn values_and_their_lines() {
        use Layout::{Array, Lines, Stream};
        for (text, layout, want) in [
            ("{\"a\":1}\n\n {\"a\":2} \n", Lines, &[(1, "{\"a\":1}"), (3, " {\"a\":2}")][..]),
            ("// remark\n{\"a\":1,}\n{\"a\":2}", Lines, &[(2, "{\"a\":1,}"), (3, "{\"a\":2}")]),
            (
                "{\n\"a\": \"}\\\"\"\n}\n{\"a\":2}\n",
                Stream,
                &[(1, "{\n\"a\": \"}\\\"\"\n}"), (4, "{\"a\":2}")],
            ),
            ("[{\"a\":1},\n{\"a\":[2]}\n]\n", Array, &[(1, "{\"a\":1}"), (2, "{\"a\":[2]}")]),
            (
                "[1, \"x,\", true,\n null]",
                Array,
                &[(1, "1"), (1, "\"x,\""), (1, "true"), (2, "null")],
            ),
            ("[1,2]\n[3,4]\n", Lines, &[(1, "[1,2]"), (2, "[3,4]")]),
            ("[{\"a\":1},\n{\"a\":", Array, &[(1, "{\"a\":1}"), (2, "{\"a\":")]),
            ("[{\"a\":1},\n", Array, &[(1, "{\"a\":1}"), (2, "")]),
            ("[]", Array, &[]),
            ("", Lines, &[]),
        ] {
            let want: Vec<(u64, String)> =
                want.iter().map(|(l, v)| (*l, (*v).to_owned())).collect();
            assert_eq!(all(text), (layout, want), "{text}");
        }
    }
}
