//! Gzip from other clients: concatenated members and trailing bytes.

use super::*;

#[test]
fn members_are_concatenated_and_trailing_bytes_ignored() {
    let part = |text: &[u8]| {
        let mut out = Vec::new();
        compress(Codec::Gzip, LEVEL_DEFAULT, text, &mut out).unwrap();
        out
    };
    let (one, two) = (part(b"one"), part(b"two"));
    let mut out = Vec::new();
    for (input, text) in [
        ([&one[..], &two].concat(), &b"onetwo"[..]),
        ([&one[..], &[0; 512]].concat(), b"one"),
        ([&one[..], &two, &[0]].concat(), b"onetwo"),
        ([&one[..], b"bytes behind it"].concat(), b"one"),
    ] {
        decompress(Codec::Gzip, &input, &mut out, 100).unwrap();
        assert_eq!(out, text);
    }
    // A second member that breaks off is a loss, and no filling.
    let cut = [&one[..], &two[..two.len() - 1]].concat();
    assert_eq!(
        decompress(Codec::Gzip, &cut, &mut out, 100),
        Err(BatchError::BadCompression("gzip"))
    );
    let nothing = [0; 20];
    assert_eq!(
        decompress(Codec::Gzip, &nothing, &mut out, 100),
        Err(BatchError::BadCompression("gzip"))
    );
}
