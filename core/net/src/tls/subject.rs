//! The subject of a certificate as Java writes it (RFC 2253), since Kafka's principals are that
//! text.

use x509_parser::x509::AttributeTypeAndValue;

/// Java's names of attributes; others are told by their number.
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

/// None: the bytes are no certificate.
pub fn subject(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let relative: Vec<_> = certificate.subject().iter_rdn().collect();
    let parts =
        relative.iter().rev().map(|rdn| rdn.iter().map(attribute).collect::<Vec<_>>().join("+"));
    Some(parts.collect::<Vec<_>>().join(","))
}

fn attribute(a: &AttributeTypeAndValue<'_>) -> String {
    let number = a.attr_type().to_id_string();
    match (NAMES.iter().find(|(n, _)| *n == number), a.as_str()) {
        (Some((_, name)), Ok(value)) => format!("{name}={}", escaped(value)),
        _ => {
            // As hexadecimal DER.
            let data = a.attr_value().data;
            let (tag, length) = (a.attr_value().tag().0, data.len().min(0x7f));
            format!("{number}=#{tag:02x}{length:02x}{}", data_encoding::HEXLOWER.encode(data))
        }
    }
}

fn escaped(value: &str) -> String {
    let mut out = String::with_capacity(value.len());
    for (i, c) in value.char_indices() {
        let at_an_end = c == ' ' && (i == 0 || i + 1 == value.len()) || c == '#' && i == 0;
        if at_an_end || matches!(c, ',' | '+' | '"' | '\\' | '<' | '>' | ';') {
            out.push('\\');
        }
        out.push(c);
    }
    out
}
