//! The subject of a certificate as Java writes it (RFC 2253), since Kafka's principals are that
//! text.

use super::x509::der;
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::x509::AttributeTypeAndValue;

/// Java's attribute keywords. Other attributes are written as OIDs.
const NAMES: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// None if the bytes are not a certificate.
pub fn subject(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let relative: Vec<_> = certificate.subject().iter_rdn().collect();
    let parts =
        relative.iter().rev().map(|rdn| rdn.iter().map(attribute).collect::<Vec<_>>().join("+"));
    Some(parts.collect::<Vec<_>>().join(","))
}

fn attribute(a: &AttributeTypeAndValue<'_>) -> String {
    let (oid, value) = (a.attr_type().to_id_string(), a.attr_value());
    let keyword = NAMES.iter().find(|(n, _)| *n == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(value)) {
        return format!("{keyword}={}", escaped(&text));
    }
    let tag = value.tag().0 as u8 | u8::from(value.header.is_constructed()) << 5;
    format!(
        "{}=#{}",
        keyword.unwrap_or(&oid),
        data_encoding::HEXLOWER.encode(&der(tag, value.data))
    )
}

fn text(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => String::from_utf16be(value.data).ok(),
        _ => None,
    }
}

fn escaped(value: &str) -> String {
    const BLANK: [char; 2] = [' ', '\r'];
    let inner =
        value.len() - value.trim_start_matches(BLANK).len()..value.trim_end_matches(BLANK).len();
    let mut out = String::with_capacity(value.len());
    for (i, c) in value.char_indices() {
        match c {
            '\0' => out.push_str("\\00"),
            c if !inner.contains(&i) || ",=+<>#;\"\\".contains(c) => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use x509_parser::oid_registry::OID_X509_COMMON_NAME;

    #[test]
    fn attributes_are_spelled_as_by_x500_principal() {
        let spell = |tag, data: &[u8]| {
            attribute(&AttributeTypeAndValue::new(
                OID_X509_COMMON_NAME,
                Any::from_tag_and_data(tag, data),
            ))
        };
        assert_eq!(spell(Tag::Utf8String, b"  a=b #c,\0  "), r"CN=\ \ a\=b \#c\,\00\ \ ");
        // Java 17 misreads these two types as UTF-8, which can give two subjects the same name.
        assert_eq!(spell(Tag::T61String, b"J\xf6rg"), "CN=Jörg");
        assert_eq!(spell(Tag::BmpString, b"\0J\0\xf6"), "CN=Jö");
        assert_eq!(spell(Tag::OctetString, &[1; 200]), format!("CN=#0481c8{}", "01".repeat(200)));
    }
}
