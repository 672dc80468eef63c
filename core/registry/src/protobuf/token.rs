//! The words, texts and signs of a `.proto` file, with their places; comments and spaces left out.

#[derive(Debug, Clone, PartialEq)]
pub enum Token {
    /// Letters, digits, `_`, `-` and dots together.
    Word(String),
    Text(String),
    Sign(char),
    End,
}

pub struct Tokens {
    /// Each with its line and column.
    all: Vec<(Token, usize, usize)>,
    at: usize,
}

impl Tokens {
    pub fn read(text: &str) -> Result<Tokens, String> {
        let mut scanner =
            Scanner { chars: text.char_indices().peekable(), text, line: 1, begin: 0 };
        let mut all: Vec<(Token, usize, usize)> = Vec::new();
        loop {
            let (token, line, column) = scanner.next()?;
            let end = token == Token::End;
            match (all.last_mut(), token) {
                // Texts side by side are one.
                (Some((Token::Text(before), ..)), Token::Text(more)) => before.push_str(&more),
                (_, token) => all.push((token, line, column)),
            }
            if end {
                return Ok(Tokens { all, at: 0 });
            }
        }
    }

    pub fn peek(&self) -> &Token {
        self.all.get(self.at).map_or(&Token::End, |t| &t.0)
    }
    pub fn next(&mut self) -> Token {
        let token = self.peek().clone();
        self.at += 1;
        token
    }
    /// The place of the token that comes next, with why it cannot stand there.
    pub fn wrong(&self, why: &str) -> String {
        let (_, line, column) =
            self.all.get(self.at).or(self.all.last()).unwrap_or(&(Token::End, 1, 1));
        format!("Syntax error at {line}:{column}: {why}, found {}", self.peek().shown())
    }
    pub fn take(&mut self, sign: char) -> bool {
        let found = *self.peek() == Token::Sign(sign);
        self.at += usize::from(found);
        found
    }
    pub fn need(&mut self, sign: char) -> Result<(), String> {
        if self.take(sign) { Ok(()) } else { Err(self.wrong(&format!("expected '{sign}'"))) }
    }
    pub fn word(&mut self, what: &str) -> Result<String, String> {
        match self.peek() {
            Token::Word(word) => {
                let word = word.clone();
                self.at += 1;
                Ok(word)
            }
            _ => Err(self.wrong(&format!("expected {what}"))),
        }
    }
    pub fn text(&mut self) -> Result<String, String> {
        match self.next() {
            Token::Text(text) => Ok(text),
            _ => {
                self.at -= 1;
                Err(self.wrong("expected a text in quotation marks"))
            }
        }
    }
    pub fn number(&mut self) -> Result<i32, String> {
        let word = self.word("a number")?;
        let (sign, digits) = word.strip_prefix('-').map_or((1, &*word), |d| (-1, d));
        let hex = digits.strip_prefix("0x").or(digits.strip_prefix("0X"));
        let number = hex.map_or_else(|| digits.parse::<i64>(), |h| i64::from_str_radix(h, 16));
        let number = number.ok().and_then(|n| i32::try_from(sign * n).ok());
        number.ok_or_else(|| {
            self.at -= 1;
            self.wrong("expected a number")
        })
    }
}

impl Token {
    fn shown(&self) -> String {
        match self {
            Token::Word(word) => format!("\"{word}\""),
            Token::Text(_) => "a text".into(),
            Token::Sign(sign) => format!("'{sign}'"),
            Token::End => "the end of the file".into(),
        }
    }
}

struct Scanner<'a> {
    chars: std::iter::Peekable<std::str::CharIndices<'a>>,
    text: &'a str,
    line: usize,
    /// Where the line begins.
    begin: usize,
}

impl Scanner<'_> {
    fn step(&mut self) -> Option<char> {
        let (at, c) = self.chars.next()?;
        if c == '\n' {
            self.line += 1;
            self.begin = at + 1;
        }
        Some(c)
    }
    fn wrong(&mut self, why: &str) -> String {
        let at = self.chars.peek().map_or(self.text.len(), |(i, _)| *i);
        format!("Syntax error at {}:{}: {why}", self.line, at - self.begin + 1)
    }

    fn next(&mut self) -> Result<(Token, usize, usize), String> {
        loop {
            let Some((at, c)) = self.chars.peek().copied() else {
                return Ok((Token::End, self.line, self.text.len() - self.begin + 1));
            };

            let place = (self.line, at - self.begin + 1);
            let word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
            let token = match c {
                ' ' | '\t' | '\r' | '\n' | '\u{feff}' => {
                    self.step();
                    continue;
                }
                '/' => {
                    self.comment()?;
                    continue;
                }
                '"' | '\'' => Token::Text(self.quoted()?),
                c if word(c) || c == '+' => {
                    let rest = &self.text[at..];
                    // An exponent has its sign within the word.
                    let mut before = ' ';
                    let end = rest.find(|c| {
                        let more = word(c) || c == '+' && matches!(before, 'e' | 'E' | ' ');
                        before = c;
                        !more
                    });
                    let word = &rest[..end.unwrap_or(rest.len())];
                    for _ in word.chars() {
                        self.step();
                    }
                    Token::Word(word.to_owned())
                }
                '{' | '}' | '[' | ']' | '(' | ')' | '<' | '>' | '=' | ';' | ',' | ':' => {
                    self.step();
                    Token::Sign(c)
                }
                other => return Err(self.wrong(&format!("{other:?} has no meaning here"))),
            };
            return Ok((token, place.0, place.1));
        }
    }

    fn comment(&mut self) -> Result<(), String> {
        self.step();
        match self.step() {
            Some('/') => while self.step().is_some_and(|c| c != '\n') {},
            Some('*') => {
                let mut before = ' ';
                loop {
                    match self.step() {
                        None => return Err(self.wrong("unterminated comment")),
                        Some('/') if before == '*' => break,
                        Some(c) => before = c,
                    }
                }
            }
            _ => return Err(self.wrong("unexpected '/'")),
        }
        Ok(())
    }

    fn quoted(&mut self) -> Result<String, String> {
        let quote = self.step();
        let mut out = String::new();
        loop {
            match self.step() {
                None => return Err(self.wrong("unterminated string")),
                c if c == quote => return Ok(out),
                Some('\\') => out.push(self.escaped()?),
                Some(c) => out.push(c),
            }
        }
    }
    fn escaped(&mut self) -> Result<char, String> {
        let c = self.step().ok_or("unterminated string")?;
        let digits = match c {
            'a' => return Ok('\u{7}'),
            'b' => return Ok('\u{8}'),
            'f' => return Ok('\u{c}'),
            'n' => return Ok('\n'),
            'r' => return Ok('\r'),
            't' => return Ok('\t'),
            'v' => return Ok('\u{b}'),
            'x' | 'X' => (16, 2, 0),
            '0'..='7' => (8, 2, c as u32 - '0' as u32),
            other => return Ok(other),
        };
        let (radix, most, mut value) = digits;
        for _ in 0..most {
            let Some(digit) = self.chars.peek().and_then(|(_, c)| c.to_digit(radix)) else { break };
            value = value * radix + digit;
            self.step();
        }
        char::from_u32(value).ok_or_else(|| self.wrong("no character has this number"))
    }
}
