//! A validating JSON scanner (RFC 8259) that finds value boundaries without converting values.
//!
//! Skipped values are validated as strictly as used ones, including UTF-8. The one exception is an
//! unpaired surrogate (`"\ud800"`), which is only rejected when the string is unescaped. Nesting is
//! tracked in the bits of an integer, so the scanner does not recurse.

/// The maximum nesting depth of arrays and objects, including the outermost.
pub const DEPTH_MAX: u32 = 128;

/// A syntax error and its byte offset.
#[derive(Debug, Clone, PartialEq)]
pub struct SyntaxError {
    pub at: usize,
    pub what: &'static str,
}
impl std::fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at byte {}", self.what, self.at)
    }
}

pub struct Scanner<'a> {
    pub bytes: &'a [u8],
    pub at: usize,
    /// Whether the input needs UTF-8 validation at the end.
    pub saw_non_ascii: bool,
    /// Whether it accepts the numbers of [`non_finite`], and whether it has met one.
    pub allows_non_finite: bool,
    pub saw_non_finite: bool,
}

/// JSON lacks these numbers, but Python's encoder writes them.
const NON_FINITE: [(&[u8], f64); 3] =
    [(b"NaN", f64::NAN), (b"Infinity", f64::INFINITY), (b"-Infinity", f64::NEG_INFINITY)];

/// The word and the value, if the text begins with `NaN`, `Infinity` or `-Infinity`.
pub fn non_finite(text: &[u8]) -> Option<(&'static [u8], f64)> {
    NON_FINITE.into_iter().find(|(word, _)| text.starts_with(word))
}

const ONES: u64 = 0x0101_0101_0101_0101;
pub const HIGH_BITS: u64 = 0x8080_8080_8080_8080;

/// Loads eight bytes little-endian, padded with zeros past the end.
#[inline]
pub fn load(bytes: &[u8], at: usize) -> u64 {
    if let Some(b) = bytes.get(at..).and_then(|b| b.first_chunk::<8>()) {
        return u64::from_le_bytes(*b);
    }
    tail(bytes, at)
}
#[inline]
fn tail(bytes: &[u8], at: usize) -> u64 {
    // Shifting the last eight bytes is faster than a byte loop, and most records are long enough.
    if at >= bytes.len() {
        return 0;
    }
    if let Some(b) = bytes.last_chunk::<8>() {
        return u64::from_le_bytes(*b) >> (8 * (at + 8 - bytes.len()));
    }
    bytes[at..].iter().rev().fold(0, |w, b| w << 8 | u64::from(*b))
}

/// Sets the high bit of each byte that equals `c`. Borrows propagate upward, so only the lowest set
/// bit is reliable.
#[inline]
fn equal(w: u64, c: u8) -> u64 {
    let x = w ^ (ONES * c as u64);
    x.wrapping_sub(ONES) & !x & HIGH_BITS
}
/// Sets the high bit of each quote, backslash or control character. Only the lowest set bit is
/// reliable.
#[inline]
pub fn special(w: u64) -> u64 {
    (w.wrapping_sub(ONES * 0x20) & !w & HIGH_BITS) | equal(w, b'"') | equal(w, b'\\')
}
/// Sets the high bit of exactly the bytes that are not digits.
#[inline]
pub fn non_digit_mask(w: u64) -> u64 {
    // Clear the high bits first, so that the additions cannot carry between bytes.
    let low = w & !HIGH_BITS;
    let over = (low + ONES * (0x80 - 0x3a)) & HIGH_BITS;
    let under = !(low + ONES * (0x80 - 0x30)) & HIGH_BITS;
    (over | under | w) & HIGH_BITS
}

impl<'a> Scanner<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Scanner<'a> {
        Scanner {
            bytes,
            at: 0,
            saw_non_ascii: false,
            allows_non_finite: false,
            saw_non_finite: false,
        }
    }
    pub fn error<T>(&self, what: &'static str) -> Result<T, SyntaxError> {
        Err(SyntaxError {
            at: self.at.min(self.bytes.len()),
            what: if self.at >= self.bytes.len() { "ends too early" } else { what },
        })
    }
    #[inline]
    pub fn peek(&self) -> u8 {
        // NUL is invalid in JSON, so it can represent the end of input.
        self.bytes.get(self.at).copied().unwrap_or(0)
    }
    #[inline]
    pub fn skip_whitespace(&mut self) {
        while matches!(self.peek(), b' ' | b'\n' | b'\t' | b'\r') {
            self.at += 1;
        }
    }
    /// Skips a string after its opening quote. Returns whether it has escapes.
    #[inline]
    pub fn string(&mut self) -> Result<bool, SyntaxError> {
        let mut escaped = false;
        loop {
            let w = load(self.bytes, self.at);
            let stop = special(w);
            if stop == 0 {
                self.saw_non_ascii |= w & HIGH_BITS != 0;
                self.at += 8;
                continue;
            }
            let below = stop.isolate_lowest_one().wrapping_sub(1);
            self.saw_non_ascii |= w & HIGH_BITS & below != 0;
            self.at += (stop.trailing_zeros() / 8) as usize;
            match self.peek() {
                b'"' => {
                    self.at += 1;
                    return Ok(escaped);
                }
                b'\\' => {
                    escaped = true;
                    self.escape()?;
                }
                _ => return self.error("a control character in a string"),
            }
        }
    }
    fn escape(&mut self) -> Result<(), SyntaxError> {
        match self.bytes.get(self.at + 1) {
            Some(b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't') => self.at += 2,
            Some(b'u') => {
                let hex = self.bytes.get(self.at + 2..self.at + 6);
                if !hex.is_some_and(|h| h.iter().all(u8::is_ascii_hexdigit)) {
                    return self.error("an escape \\u without four hexadecimal digits");
                }
                self.at += 6;
            }
            _ => return self.error("an invalid escape"),
        }
        Ok(())
    }
    #[inline]
    fn digits(&mut self) -> usize {
        let from = self.at;
        loop {
            let stop = non_digit_mask(load(self.bytes, self.at));
            if stop != 0 {
                self.at += (stop.trailing_zeros() / 8) as usize;
                return self.at - from;
            }
            self.at += 8;
        }
    }
    /// Skips a number.
    #[inline]
    pub fn number(&mut self) -> Result<(), SyntaxError> {
        if self.peek() == b'-' {
            self.at += 1;
        }
        let zero = self.peek() == b'0';
        let from = self.at;
        let n = self.digits();
        if n == 0 {
            return self.error("a number without digits");
        }
        if zero && n > 1 {
            self.at = from;
            return self.error("a number that begins with a zero");
        }
        if self.peek() == b'.' {
            self.at += 1;
            if self.digits() == 0 {
                return self.error("a number without digits after its point");
            }
        }
        if matches!(self.peek(), b'e' | b'E') {
            self.at += 1;
            if matches!(self.peek(), b'+' | b'-') {
                self.at += 1;
            }
            if self.digits() == 0 {
                return self.error("a number without digits in its exponent");
            }
        }
        Ok(())
    }
    #[inline]
    fn word(&mut self, word: &'static [u8]) -> Result<(), SyntaxError> {
        if self.bytes[self.at..].starts_with(word) {
            self.at += word.len();
            return Ok(());
        }
        self.error("a value was expected")
    }
    /// Skips a scalar. Returns whether it is a string with escapes.
    #[inline]
    pub fn scalar(&mut self) -> Result<bool, SyntaxError> {
        let first = self.peek();
        if first == b'"' {
            self.at += 1;
            return self.string();
        }
        match first {
            b'N' | b'I' | b'-'
                if self.allows_non_finite
                    && let Some((word, _)) = non_finite(&self.bytes[self.at..]) =>
            {
                self.at += word.len();
                self.saw_non_finite = true;
            }
            b'-' | b'0'..=b'9' => self.number()?,
            b't' => self.word(b"true")?,
            b'f' => self.word(b"false")?,
            b'n' => self.word(b"null")?,
            _ => return self.error("a value was expected"),
        }
        Ok(false)
    }
    /// Consumes a field name and its colon. Returns the raw name and whether it has escapes.
    #[inline]
    pub fn name(&mut self) -> Result<(&'a [u8], bool), SyntaxError> {
        if self.peek() != b'"' {
            return self.error("a field name was expected");
        }
        self.at += 1;
        let from = self.at;
        let escaped = self.string()?;
        let name = &self.bytes[from..self.at - 1];
        self.skip_whitespace();
        if self.peek() != b':' {
            return self.error("a colon was expected");
        }
        self.at += 1;
        self.skip_whitespace();
        Ok((name, escaped))
    }
    /// Skips a value at nesting level `depth`. Returns whether it is a string with escapes.
    #[inline]
    pub fn value(&mut self, depth: u32) -> Result<bool, SyntaxError> {
        if !matches!(self.peek(), b'{' | b'[') {
            return self.scalar();
        }
        self.nested(depth)?;
        Ok(false)
    }
    /// Skips an array or object. `objects` is a bit stack of open brackets, innermost lowest.
    fn nested(&mut self, depth: u32) -> Result<(), SyntaxError> {
        let mut objects: u128 = 0;
        let mut open = 0;
        loop {
            // A value begins here.
            let bracket = self.peek();
            if matches!(bracket, b'{' | b'[') {
                if depth + open >= DEPTH_MAX {
                    return self.error("arrays and objects are nested more than 128 deep");
                }
                self.at += 1;
                self.skip_whitespace();
                let object = bracket == b'{';
                if self.peek() == if object { b'}' } else { b']' } {
                    self.at += 1;
                } else {
                    open += 1;
                    objects = objects << 1 | u128::from(object);
                    if object {
                        self.name()?;
                    }
                    continue;
                }
            } else {
                self.scalar()?;
            }

            // A value ended here.
            loop {
                if open == 0 {
                    return Ok(());
                }
                self.skip_whitespace();
                let object = objects & 1 == 1;
                match (self.peek(), object) {
                    (b',', _) => {
                        self.at += 1;
                        self.skip_whitespace();
                        if object {
                            self.name()?;
                        }
                        break;
                    }
                    (b'}', true) | (b']', false) => {
                        self.at += 1;
                        open -= 1;
                        objects >>= 1;
                    }
                    (_, true) => return self.error("a comma or } was expected"),
                    (_, false) => return self.error("a comma or ] was expected"),
                }
            }
        }
    }
    /// Checks that only whitespace remains and that the input is UTF-8.
    #[inline]
    pub fn end(&mut self) -> Result<(), SyntaxError> {
        self.skip_whitespace();
        if self.at < self.bytes.len() {
            return self.error("trailing characters after the value");
        }
        self.utf8()
    }
    #[inline]
    pub fn utf8(&self) -> Result<(), SyntaxError> {
        if self.saw_non_ascii
            && let Err(e) = std::str::from_utf8(self.bytes)
        {
            return Err(SyntaxError { at: e.valid_up_to(), what: "not UTF-8" });
        }
        Ok(())
    }
}
