//! Detects a text's encoding and transcodes it to UTF-8.
//!
//! The order of evidence is a byte-order mark, alternating zeros (UTF-16), valid UTF-8, and then a
//! guessed code page, which is reported. If the sample is ASCII, detection is repeated at the first
//! non-ASCII byte.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{
    CoderResult, Decoder, Encoding, ISO_8859_2, ISO_8859_4, UTF_8, UTF_16BE, UTF_16LE,
    WINDOWS_1250, WINDOWS_1252, WINDOWS_1254, WINDOWS_1257, WINDOWS_1258,
};
use std::io::{self, BufRead, BufReader, Read};
use std::sync::{Arc, OnceLock};

/// Bytes that are looked at when a text stops being ASCII.
const SAMPLE_BYTES: usize = 64 * 1024;
/// Bytes that a letter fits in, whatever the decoder wants to have free.
const OUTPUT_BYTES_MIN: usize = 32;
/// The number of non-ASCII letters needed to distinguish Latin code pages.
const FEW_LETTERS: usize = 10;

/// Why an encoding is taken to be a text's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    Declared,
    ByteOrderMark,
    /// Nothing but ASCII so far.
    Ascii,
    Valid,
    /// UTF-8, but for so many bytes.
    InvalidBytes(usize),
    Zeros,
    Guessed,
}

#[derive(Clone, Copy, Debug)]
pub struct DetectedEncoding {
    pub encoding: &'static Encoding,
    pub evidence: Evidence,
}

/// Finds the encoding of a text that begins so. Err names one that is not read.
pub fn find(
    head: &[u8],
    declared: Option<&'static Encoding>,
) -> Result<DetectedEncoding, &'static str> {
    if head.starts_with(&[0xff, 0xfe, 0, 0]) || head.starts_with(&[0, 0, 0xfe, 0xff]) {
        return Err("UTF-32 is not supported: save the file as UTF-8");
    }
    if let Some((encoding, _)) = Encoding::for_bom(head) {
        return Ok(DetectedEncoding { encoding, evidence: Evidence::ByteOrderMark });
    }
    if let Some(encoding) = declared {
        return Ok(DetectedEncoding { encoding, evidence: Evidence::Declared });
    }
    if let Some(encoding) = zeros(&head[..head.len().min(4096)]) {
        return Ok(DetectedEncoding { encoding, evidence: Evidence::Zeros });
    }
    if head.is_ascii() {
        return Ok(DetectedEncoding { encoding: UTF_8, evidence: Evidence::Ascii });
    }
    let (valid, strays) = count(head);
    Ok(if strays == 0 {
        DetectedEncoding { encoding: UTF_8, evidence: Evidence::Valid }
    } else if valid > strays {
        DetectedEncoding { encoding: UTF_8, evidence: Evidence::InvalidBytes(strays) }
    } else {
        DetectedEncoding { encoding: guess(head), evidence: Evidence::Guessed }
    })
}

/// Whether a text's letters have two bytes or more each, so that zeros are among them.
pub fn is_wide(head: &[u8]) -> bool {
    Encoding::for_bom(head).is_some_and(|(e, _)| e != UTF_8)
        || zeros(&head[..head.len().min(4096)]).is_some()
}

/// UTF-16 without a mark: of letters that ASCII has, every second byte is zero.
fn zeros(head: &[u8]) -> Option<&'static Encoding> {
    let pairs = head.len() / 2;
    let count = |odd: usize| head.iter().skip(odd).step_by(2).filter(|b| **b == 0).count();
    let (even, odd) = (count(0), count(1));
    match pairs {
        0 | 1 => None,
        _ if odd * 10 >= pairs * 7 && even * 10 < pairs => Some(UTF_16LE),
        _ if even * 10 >= pairs * 7 && odd * 10 < pairs => Some(UTF_16BE),
        _ => None,
    }
}

/// Letters beyond ASCII that are UTF-8, and bytes that are none. A letter that the end cuts off
/// counts for neither.
fn count(mut bytes: &[u8]) -> (usize, usize) {
    let beyond = |t: &[u8]| t.iter().filter(|b| **b >= 0xc0).count();
    let (mut valid, mut strays) = (0, 0);
    loop {
        match std::str::from_utf8(bytes) {
            Ok(t) => return (valid + beyond(t.as_bytes()), strays),
            Err(e) => {
                valid += beyond(&bytes[..e.valid_up_to()]);
                let Some(n) = e.error_len() else { return (valid, strays) };
                strays += n;
                bytes = &bytes[e.valid_up_to() + n..];
            }
        }
    }
}

/// Whether a byte is a symbol of windows-1252 beside no letter: a currency sign, a fraction or a
/// superscript. Other code pages have letters there ("£512" would be "Ł512").
fn is_western_symbol(bytes: &[u8], at: usize) -> bool {
    let no_letter =
        |i: usize| bytes.get(i).is_none_or(|b| b.is_ascii() && !b.is_ascii_alphabetic());
    matches!(bytes[at], 0x80 | 0xa2 | 0xa3 | 0xa5 | 0xb1..=0xb3 | 0xb9 | 0xbc..=0xbe)
        && no_letter(at.wrapping_sub(1))
        && no_letter(at + 1)
}

fn guess(bytes: &[u8]) -> &'static Encoding {
    let is_letter = |at: &usize| !bytes[*at].is_ascii() && !is_western_symbol(bytes, *at);
    let letters = (0..bytes.len()).filter(is_letter).take(FEW_LETTERS).count();
    if letters == 0 {
        return WINDOWS_1252;
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    let guess = detector.guess(None, Utf8Detection::Deny);
    // A few letters are weak evidence, and Western European is by far the most common Latin code
    // page.
    let few = letters < FEW_LETTERS;
    let latin = [WINDOWS_1250, WINDOWS_1254, WINDOWS_1257, WINDOWS_1258, ISO_8859_2, ISO_8859_4]
        .contains(&guess);
    let price = |at: usize| {
        bytes[at] == 0xa3 && bytes[at + 1].is_ascii_digit() && is_western_symbol(bytes, at)
    };
    if [WINDOWS_1250, ISO_8859_2].contains(&guess) && (0..bytes.len() - 1).any(price) {
        return WINDOWS_1252;
    }
    if !few || !latin {
        return guess;
    }
    let western = detector.guess(Some(b"de"), Utf8Detection::Deny);
    let (text, _) = western.decode_without_bom_handling(bytes);
    // "£12" is money, and "£ódŸ" was "Łódź".
    let letter = |c: Option<char>| c.is_some_and(char::is_alphabetic);
    let sound = |(i, c): (usize, char)| {
        c.is_ascii()
            || c.is_alphabetic()
            || !(letter(text[..i].chars().next_back())
                || letter(text[i + c.len_utf8()..].chars().next()))
    };
    if text.char_indices().all(sound) { western } else { guess }
}

enum Mode {
    /// UTF-8 so far, since it is ASCII.
    Ascii,
    /// Passed through, invalid bytes included: the row reader reports their position.
    Utf8,
    Other(Decoder),
}

/// A text's bytes as UTF-8, without a byte-order mark.
pub struct Utf8Reader<R> {
    from: R,
    mode: Mode,
    /// Read and not passed on yet.
    raw: Vec<u8>,
    at: usize,
    ended: bool,
    /// The last letter was given.
    finished: bool,
    /// Letters that were decoded for a reader that had no room for one.
    small: Vec<u8>,
    /// Converts CR line endings to LF.
    pub carriage_returns: bool,
    /// The code page that was guessed behind a long stretch of ASCII.
    late: Arc<OnceLock<&'static Encoding>>,
}

impl<R: Read> Utf8Reader<R> {
    pub fn new(
        from: R,
        found: DetectedEncoding,
        late: Arc<OnceLock<&'static Encoding>>,
    ) -> Utf8Reader<R> {
        let mode = match found.evidence {
            Evidence::Ascii => Mode::Ascii,
            _ if found.encoding == UTF_8 => Mode::Utf8,
            _ => Mode::Other(found.encoding.new_decoder_with_bom_removal()),
        };
        let mut new = Utf8Reader {
            from,
            mode,
            raw: Vec::new(),
            at: 0,
            ended: false,
            finished: false,
            small: Vec::new(),
            carriage_returns: false,
            late,
        };
        if matches!(new.mode, Mode::Utf8) {
            // The mark, if there is one; an error comes again with the next read.
            let _ = new.fill(3);
            new.at = if new.raw.starts_with(&[0xef, 0xbb, 0xbf]) { 3 } else { 0 };
        }
        new
    }
    /// Reads until so many bytes are there, or the end.
    fn fill(&mut self, bytes: usize) -> io::Result<()> {
        self.raw.drain(..std::mem::take(&mut self.at));
        while self.raw.len() < bytes && !self.ended {
            let have = self.raw.len();
            self.raw.resize(bytes, 0);
            let read = self.from.read(&mut self.raw[have..]);
            self.raw.truncate(have + read.as_ref().map_or(0, |n| *n));
            match read {
                Ok(n) => self.ended = n == 0,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }
    fn pass(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let left = &self.raw[self.at..];
        if left.is_empty() {
            return self.from.read(out);
        }
        let n = left.len().min(out.len());
        out[..n].copy_from_slice(&left[..n]);
        self.at += n;
        Ok(n)
    }
    /// As `decode`, for room of any size.
    fn decoded(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.small.is_empty() && out.len() >= OUTPUT_BYTES_MIN {
            return self.decode(out);
        }
        if self.small.is_empty() {
            let mut some = [0; OUTPUT_BYTES_MIN];
            let n = self.decode(&mut some)?;
            self.small.extend_from_slice(&some[..n]);
        }
        let n = self.small.len().min(out.len());
        out[..n].copy_from_slice(&self.small[..n]);
        self.small.drain(..n);
        Ok(n)
    }
    fn decode(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while !self.finished {
            if self.at == self.raw.len() {
                self.fill(SAMPLE_BYTES.min(out.len().max(64)))?;
            }
            let Mode::Other(decoder) = &mut self.mode else {
                unreachable!("only another encoding is decoded")
            };
            let (result, read, written, _) =
                decoder.decode_to_utf8(&self.raw[self.at..], out, self.ended);
            self.at += read;
            self.finished = self.ended && result == CoderResult::InputEmpty;
            if written > 0 {
                return Ok(written);
            }
            assert!(result != CoderResult::OutputFull, "there is room for a letter");
        }
        Ok(0)
    }
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let n = match self.mode {
            Mode::Other(_) => self.decoded(out)?,
            Mode::Utf8 => self.pass(out)?,
            Mode::Ascii => {
                let n = self.pass(out)?;
                let ascii = out[..n].iter().position(|b| !b.is_ascii()).unwrap_or(n);
                if ascii < n {
                    // Examine the remainder as a whole, taking back its first bytes.
                    let mut rest = out[ascii..n].to_vec();
                    rest.extend_from_slice(&self.raw[self.at..]);
                    (self.raw, self.at) = (rest, 0);
                    // An error comes again, behind what was read.
                    let _ = self.fill(SAMPLE_BYTES);
                    let found = find(&self.raw, None)
                        .unwrap_or(DetectedEncoding { encoding: UTF_8, evidence: Evidence::Valid });
                    self.mode = if found.encoding == UTF_8 {
                        Mode::Utf8
                    } else {
                        let _ = self.late.set(found.encoding);
                        Mode::Other(found.encoding.new_decoder_without_bom_handling())
                    };
                    if ascii == 0 {
                        return self.read(out);
                    }
                }
                ascii
            }
        };
        if self.carriage_returns {
            out[..n].iter_mut().filter(|b| **b == b'\r').for_each(|b| *b = b'\n');
        }
        Ok(n)
    }
}

/// Strips a byte-order mark, and transcodes to UTF-8 if it indicates UTF-16. Other input is
/// unchanged. Blocks until the first bytes arrive.
pub fn strip_bom(mut from: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    let head = from.fill_buf()?;
    match Encoding::for_bom(head) {
        None => {}
        Some((encoding, mark)) if encoding == UTF_8 => from.consume(mark),
        Some((encoding, _)) => {
            let found = DetectedEncoding { encoding, evidence: Evidence::ByteOrderMark };
            return Ok(Box::new(BufReader::with_capacity(
                SAMPLE_BYTES,
                Utf8Reader::new(from, found, Arc::default()),
            )));
        }
    }
    Ok(from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(
        bytes: &[u8],
        declared: Option<&'static Encoding>,
    ) -> (Evidence, String, Option<&'static Encoding>) {
        let found =
            find(&bytes[..bytes.len().min(1000)], declared).expect("an encoding that is read");
        let late = Arc::new(OnceLock::new());
        let mut text = Vec::new();
        let decode = Utf8Reader::new(bytes, found, late.clone());
        // A few bytes at a time, so that letters lie across them.
        let mut decode = decode;
        let mut piece = [0; 3];
        while let n @ 1.. = decode.read(&mut piece).expect("memory can be read") {
            text.extend_from_slice(&piece[..n]);
        }
        (found.evidence, String::from_utf8_lossy(&text).into_owned(), late.get().copied())
    }

    #[test]
    fn marks_zeros_and_code_pages() {
        let text = "Tromsø, Ærø, Café Zoë, Malmö\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let latin = WINDOWS_1252.encode(text).0.into_owned();
        let marked = |mark: &[u8], bytes: &[u8]| [mark, bytes].concat();
        for (bytes, why) in [
            (text.as_bytes().to_vec(), Evidence::Valid),
            (marked(&[0xef, 0xbb, 0xbf], text.as_bytes()), Evidence::ByteOrderMark),
            (marked(&[0xff, 0xfe], &utf16), Evidence::ByteOrderMark),
            (utf16, Evidence::Zeros),
            (latin, Evidence::Guessed),
        ] {
            assert_eq!(read(&bytes, None), (why, text.to_owned(), None));
        }
        let greek = encoding_rs::WINDOWS_1253.encode("Αθήνα").0.into_owned();
        assert_eq!(read(&greek, Some(encoding_rs::WINDOWS_1253)).1, "Αθήνα");
        assert!(find(&[0xff, 0xfe, 0, 0, b'a', 0, 0, 0], None).is_err());
    }

    #[test]
    fn few_letters_default_to_western_european() {
        for (text, page) in [
            ("Tromsø", "windows-1252"),
            ("Malmö", "windows-1252"),
            ("a,-£5,000.00", "windows-1252"),
            ("Łódź, Kraków, Gdańsk", "windows-1250"),
            ("Москва", "windows-1251"),
        ] {
            let encoding = Encoding::for_label(page.as_bytes()).expect(page);
            assert_eq!(guess(&encoding.encode(text).0).name(), page, "{text}");
        }
    }

    #[test]
    fn a_byte_that_does_not_belong_stays_where_it_is() {
        let (why, text, _) = read(b"Troms\xc3\xb8, \xc3\x86r\xc3\xb8, Malm\xf6\n", None);
        assert_eq!(
            (why, text.as_str()),
            (Evidence::InvalidBytes(1), "Tromsø, Ærø, Malm\u{fffd}\n")
        );
    }

    #[test]
    fn a_code_page_may_show_late() {
        let mut bytes = b"Oslo\n".repeat(300);
        bytes.extend_from_slice(b"Troms\xf8 og \xc5lesund\n");
        let (why, text, late) = read(&bytes, None);
        assert_eq!((why, late), (Evidence::Ascii, Some(WINDOWS_1252)));
        assert!(text.ends_with("Oslo\nTromsø og Ålesund\n"), "{}", &text[1490..]);
        let mut bytes = b"Oslo\n".repeat(300);
        bytes.extend_from_slice("Tromsø\n".as_bytes());
        assert_eq!(read(&bytes, None).1, format!("{}Tromsø\n", "Oslo\n".repeat(300)));
    }
}
