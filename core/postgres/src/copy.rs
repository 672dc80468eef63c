//! `COPY ... TO STDOUT`: its options, and the text of its rows.

use crate::command::Tokens;
use crate::error::{SqlError, SqlResult};
use sqlparser::tokenizer::Token;
use wellhead_base::SqlState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyFormat {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOut {
    pub query: String,
    pub format: CopyFormat,
    pub has_header: bool,
    delimiter: Option<u8>,
    null: Option<String>,
}

impl CopyOut {
    /// Parses what follows COPY.
    pub fn parse(t: &mut Tokens<'_>) -> SqlResult<CopyOut> {
        let query = if t.accept_token(&Token::LParen) {
            t.enclosed()?.to_owned()
        } else {
            let table = t.text_of(Tokens::name)?;
            let columns = if t.accept_token(&Token::LParen) { t.enclosed()? } else { "*" };
            format!("SELECT {columns} FROM {table}")
        };
        if t.accept("FROM") {
            return Err(refused("COPY FROM is not supported: use INSERT, or `wellhead load`"));
        } else if !t.accept("TO STDOUT") {
            let why = "COPY can write only TO STDOUT: this server opens no files or URLs";
            return Err(SqlError::new(SqlState::InsufficientPrivilege, why));
        }

        let format = CopyFormat::Text;
        let mut copy = CopyOut { query, format, has_header: false, delimiter: None, null: None };
        t.accept("WITH");
        let is_list = t.accept_token(&Token::LParen);
        while !(*t.peek() == Token::EOF && !is_list || is_list && t.accept_token(&Token::RParen)) {
            copy.parse_option(t)?;
            t.accept_token(&Token::Comma);
        }
        Ok(copy)
    }

    fn parse_option(&mut self, t: &mut Tokens<'_>) -> SqlResult<()> {
        let mut name = t.name()?;
        if name == "format" {
            name = t.value()?.to_lowercase();
        }
        t.accept("AS");
        match name.as_str() {
            "text" => self.format = CopyFormat::Text,
            "csv" => self.format = CopyFormat::Csv,
            "binary" => self.format = CopyFormat::Binary,
            "header" => {
                self.has_header = !t.accept("FALSE") && !t.accept("OFF");
                let _ = t.accept("TRUE") || t.accept("ON");
            }
            "null" => self.null = Some(t.value()?),
            "delimiter" => match *t.value()?.as_bytes() {
                [byte] if !byte.is_ascii_alphanumeric() && !b"\\\"\r\n.".contains(&byte) => {
                    self.delimiter = Some(byte);
                }
                _ => return Err(refused("the delimiter must be one character, such as ; or |")),
            },
            _ => {
                return Err(refused(format!(
                    "the option {name} is not supported: use FORMAT, HEADER, DELIMITER or NULL"
                )));
            }
        }
        Ok(())
    }

    pub fn delimiter(&self) -> u8 {
        self.delimiter.unwrap_or(if self.format == CopyFormat::Csv { b',' } else { b'\t' })
    }

    fn null(&self) -> &[u8] {
        let default = if self.format == CopyFormat::Csv { "" } else { "\\N" };
        self.null.as_deref().unwrap_or(default).as_bytes()
    }

    /// Writes a field of the formats text and CSV.
    pub fn write_field(&self, text: Option<&[u8]>, out: &mut Vec<u8>) {
        let Some(text) = text else { return out.extend(self.null()) };
        let delimiter = self.delimiter();
        if self.format == CopyFormat::Text {
            for &byte in text {
                match b"\x08\x0c\n\r\t\x0b\\".iter().position(|special| *special == byte) {
                    Some(at) => out.extend([b'\\', b"bfnrtv\\"[at]]),
                    None if byte == delimiter => out.extend([b'\\', byte]),
                    None => out.push(byte),
                }
            }
            return;
        }

        let is_special = |byte: &u8| *byte == delimiter || b"\"\r\n".contains(byte);
        if text != self.null() && text != b"\\." && !text.iter().any(is_special) {
            return out.extend(text);
        }
        out.push(b'"');
        for &byte in text {
            out.extend(std::iter::repeat_n(byte, if byte == b'"' { 2 } else { 1 }));
        }
        out.push(b'"');
    }
}

fn refused(why: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FeatureNotSupported, why)
}
