//! Files that are often meant for a table and are none: each is named by its first bytes, with the
//! way out.

/// First bytes of files that are no text.
const BINARY: &[(&[u8], &str)] = &[
    (b"\xd0\xcf\x11\xe0", "it is an old or encrypted Office file: save it as plain .xlsx or CSV"),
    (b"ARROW1", "it is an Arrow file, which is not read: write it as Parquet"),
    (b"\xff\xff\xff\xff", "it is a stream of Arrow, which is not read: write it as Parquet"),
    (b"FEA1", "it is a Feather file, which is not read: write it as Parquet"),
    (b"PARE", "it is an encrypted Parquet file: write it without encryption"),
    (b"ORC", "it is an ORC file, which is not read: write it as Parquet"),
    (b"SQLite format 3", "it is a database of SQLite: export its table as CSV"),
    (b"\x89HDF", "it is an HDF5 file, which is not read: write its table as Parquet or CSV"),
    (b"\x93NUMPY", "it is an array of NumPy: write it as CSV"),
    (b"\x80\x04\x95", "it is a pickle of Python: write its table as Parquet or CSV"),
    (b"\x80\x05\x95", "it is a pickle of Python: write its table as Parquet or CSV"),
    (b"%PDF", "it is a PDF"),
    (b"\x89PNG", "it is a picture"),
    (b"\xff\xd8\xff", "it is a picture"),
    (b"7z\xbc\xaf", "it is packed by 7-Zip: unpack it first"),
    (b"Rar!", "it is packed by RAR: unpack it first"),
    (b"\x1f\x9d", "it is packed by compress: unpack it first"),
    (b"\x04\x22\x4d\x18", "it is packed by lz4: unpack it first"),
    (b"\xff\x06\x00\x00sNaPpY", "it is packed by snappy: unpack it first"),
    (b"\x5d\x00\x00", "it is packed by the lzma of old: unpack it first"),
];
/// The same of text, in small letters.
const TEXT: &[(&str, &str)] = &[
    ("<!doctype html", WEB_PAGE),
    ("<html", WEB_PAGE),
    ("<table", WEB_PAGE),
    ("<?xml", "it is XML, which is not read: save it as CSV or JSON"),
    ("%pdf-", "it is a PDF"),
    (
        "version https://git-lfs",
        "it is where Git LFS has the file and not the file: `git lfs pull` brings it",
    ),
];
const WEB_PAGE: &str = "it is a web page and no data: perhaps one that asks for a login or says \
                        what went wrong; a table in it is saved as CSV by a spreadsheet";
/// Where an archive of tar says that it is one.
const TAR_MARK: usize = 257;
/// Bytes that are looked at.
const SAMPLE_BYTES: usize = 4096;
/// One of so many bytes may be one that no text has: columns of fixed width are filled with zeros.
const CONTROL_OF: usize = 10;

/// What a file is that begins so, unless it is text in some encoding or a format that is read.
pub fn binary(head: &[u8]) -> Option<&'static str> {
    let look = &head[..head.len().min(SAMPLE_BYTES)];
    let control = look.iter().filter(|b| **b < 9 || (14..27).contains(*b)).count();
    if control == 0 {
        return None;
    }
    if head.get(TAR_MARK..).is_some_and(|rest| rest.starts_with(b"ustar")) {
        return Some("it is an archive of tar: unpack it and name the files in it");
    }
    let known = BINARY.iter().find(|(mark, _)| head.starts_with(mark)).map(|(_, what)| *what);
    known.or((control * CONTROL_OF > look.len())
        .then_some("it is no text, and no format that is read: csv, json, parquet, avro or text"))
}

/// What a text is that is no table.
pub fn text(head: &str) -> Option<&'static str> {
    let begin: String = head.trim_start().chars().take(30).flat_map(char::to_lowercase).collect();
    TEXT.iter().find(|(mark, _)| begin.starts_with(mark)).map(|(_, what)| *what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_are_named() {
        let mut tar = b"t.csv".to_vec();
        tar.resize(TAR_MARK, 0);
        tar.extend_from_slice(b"ustar\x0000");
        for (head, says) in [
            (&b"ARROW1\0\0"[..], "Arrow"),
            (b"%PDF-1.7\n\x00", "PDF"),
            (&tar, "tar"),
            (b"\x01\x02\x03\x04", "no text"),
            (b"ORC,a\n1,2\n", ""),
            (b"a,b\n1,x\0\0\n2,yyy\n3,zzz\n4,zzz\n", ""),
        ] {
            assert!(
                binary(head).unwrap_or_default().contains(says)
                    && binary(head).is_some() != says.is_empty(),
                "{head:?}"
            );
        }
        assert!(text("\n<!DOCTYPE HTML>\n<html>").is_some_and(|w| w.contains("web page")));
        assert!(text("%PDF-1.4\n1 0 obj\n").is_some_and(|w| w.contains("PDF")));
        assert!(
            text("version https://git-lfs.github.com/spec/v1\noid sha256:4d\n")
                .is_some_and(|w| w.contains("git lfs pull"))
        );
        assert_eq!(text("a,<b>\n"), None);
    }
}
