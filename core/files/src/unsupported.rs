//! Recognizes unsupported file types by their first bytes, to say how to convert them.

/// Magic bytes of binary formats.
const BINARY: &[(&[u8], &str)] = &[
    (b"\xd0\xcf\x11\xe0", "it is an old or encrypted Office file: save it as plain .xlsx or CSV"),
    (b"ARROW1", "it is an Arrow file, which is not supported: write it as Parquet"),
    (b"\xff\xff\xff\xff", "it is an Arrow stream, which is not supported: write it as Parquet"),
    (b"FEA1", "it is a Feather file, which is not supported: write it as Parquet"),
    (b"PARE", "it is an encrypted Parquet file: write it without encryption"),
    (b"ORC", "it is an ORC file, which is not supported: write it as Parquet"),
    (b"SQLite format 3", "it is an SQLite database: export its table as CSV"),
    (b"\x89HDF", "it is an HDF5 file, which is not supported: write its table as Parquet or CSV"),
    (b"\x93NUMPY", "it is a NumPy array: write it as CSV"),
    (b"\x80\x04\x95", "it is a Python pickle: write its table as Parquet or CSV"),
    (b"\x80\x05\x95", "it is a Python pickle: write its table as Parquet or CSV"),
    (b"%PDF", "it is a PDF"),
    (b"\x89PNG", "it is a picture"),
    (b"\xff\xd8\xff", "it is a picture"),
    (b"7z\xbc\xaf", "it is a 7-Zip archive: unpack it first"),
    (b"Rar!", "it is a RAR archive: unpack it first"),
    (b"\x1f\x9d", "it is compressed with Unix compress: decompress it first"),
    (b"\x04\x22\x4d\x18", "it is compressed with lz4: decompress it first"),
    (b"\xff\x06\x00\x00sNaPpY", "it is compressed with snappy: decompress it first"),
    (b"\x5d\x00\x00", "it is compressed with legacy lzma: decompress it first"),
];
/// Prefixes of text formats, in lowercase.
const TEXT: &[(&str, &str)] = &[
    ("<!doctype html", WEB_PAGE),
    ("<html", WEB_PAGE),
    ("<table", WEB_PAGE),
    ("<?xml", "it is XML, which is not supported: save it as CSV or JSON"),
    ("%pdf-", "it is a PDF"),
    ("version https://git-lfs", "it is a Git LFS pointer: run `git lfs pull` to download the file"),
];
const WEB_PAGE: &str =
    "it is a web page, possibly a login or error page; if it contains a table, save that as CSV";
/// The offset of the magic bytes in a tar archive.
const TAR_MARK: usize = 257;
/// Bytes that are looked at.
const SAMPLE_BYTES: usize = 4096;
/// Text may have one control byte in this many, since fixed-width columns are padded with zeros.
const CONTROL_OF: usize = 10;

/// Identifies an unsupported binary format by its first bytes. None for text and supported formats.
pub fn binary(head: &[u8]) -> Option<&'static str> {
    let look = &head[..head.len().min(SAMPLE_BYTES)];
    let control = look.iter().filter(|b| **b < 9 || (14..27).contains(*b)).count();
    if control == 0 {
        return None;
    }
    if head.get(TAR_MARK..).is_some_and(|rest| rest.starts_with(b"ustar")) {
        return Some("it is a tar archive: unpack it and name the files in it");
    }
    let known = BINARY.iter().find(|(mark, _)| head.starts_with(mark)).map(|(_, what)| *what);
    known.or((control * CONTROL_OF > look.len()).then_some(
        "it is a binary file of an unknown format; supported are csv, xlsx, json, parquet, avro \
         and text. If it is UTF-16 without a byte-order mark, name that with the option encoding; \
         if it is UTF-32, save it as UTF-8",
    ))
}

/// Identifies a text format that is not tabular.
pub fn text(head: &str) -> Option<&'static str> {
    let begin: String = head.trim_start().chars().take(30).flat_map(char::to_lowercase).collect();
    TEXT.iter().find(|(mark, _)| begin.starts_with(mark)).map(|(_, what)| *what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_formats_are_identified() {
        let mut tar = b"t.csv".to_vec();
        tar.resize(TAR_MARK, 0);
        tar.extend_from_slice(b"ustar\x0000");
        for (head, says) in [
            (&b"ARROW1\0\0"[..], "Arrow"),
            (b"%PDF-1.7\n\x00", "PDF"),
            (&tar, "tar"),
            (b"\x01\x02\x03\x04", "binary file"),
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
