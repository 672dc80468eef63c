//! HTTP Basic authentication (RFC 7617).

use crate::Secret;
use crate::plain::PlainCredentials;
use data_encoding::BASE64;

/// The value of `Authorization`.
pub fn write(login: &[u8]) -> String {
    format!("Basic {}", BASE64.encode(login))
}

/// None if the header is malformed, or the user name or password is empty.
pub fn read(value: &str) -> Option<PlainCredentials> {
    let (scheme, coded) = value.trim().split_once(' ')?;
    let text = String::from_utf8(BASE64.decode(coded.trim().as_bytes()).ok()?).ok()?;
    let (user, password) = text.split_once(':')?;
    let there = scheme.eq_ignore_ascii_case("basic") && !user.is_empty() && !password.is_empty();
    there.then(|| PlainCredentials { user: user.to_owned(), password: Secret(password.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips() {
        // RFC 7617, 2.
        assert_eq!(write(b"Aladdin:open sesame"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        let words = read("basic  QWxhZGRpbjpvcGVuIHNlc2FtZQ==").expect("two words");
        assert_eq!((words.user.as_str(), words.password.0.as_str()), ("Aladdin", "open sesame"));
        assert_eq!(read(&write(b"a:b:c")).expect("two words").password.0, "b:c");
        for wrong in [
            "",
            "Basic",
            "Basic ?",
            "Bearer QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
            &write(b"ann"),
            &write(b"ann:"),
            &write(b":x"),
            &write(b"\xff:x"),
        ] {
            assert!(read(wrong).is_none(), "{wrong}");
        }
    }
}
